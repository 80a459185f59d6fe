//! A snapshot of a claim beside `cp -a --reflink`: `make bench-snapshot`.
//!
//! XFS and the control group are real. Kubernetes is a table in memory. Both sides flush before and after, and have the inodes cached.

#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "a snapshot needs no repository")]
#[path = "../../crates/repository/tests/repository/site.rs"]
mod site;

use std::time::Instant;

use site::Site;

const RUNS: usize = 3;

fn find_median(mut all: Vec<f64>) -> f64 {
    all.sort_by(f64::total_cmp);
    all[all.len() / 2]
}

fn main() {
    println!(
        "medians of {RUNS}{:>32}{:>10}  ratio    frozen",
        "cp", "ours"
    );
    for (name, bytes, each) in [
        ("1 GiB in 8 files", "1G", "128M"),
        ("1,300 files, as PostgreSQL has", "40M", "32k"),
        ("100,000 files of 1 KiB", "100000k", "1k"),
    ] {
        let mut site = Site::new(env!("CARGO_TARGET_TMPDIR").as_ref(), "8G", &["db"]);
        site.add_pod(&["db"]);
        site.start_container("exec sleep infinity");
        site.run(&format!(
            "head -c {bytes} /dev/urandom | split -a 4 -b {each} - db/; sync -f db/"
        ));
        let mut all = [const { Vec::new() }; 3];
        for run in 0..RUNS {
            let began = Instant::now();
            site.run(&format!(
                "sync -f db/; cp -a --reflink=always db/. mnt/drbd1/copy-{run}; sync -f db/"
            ));
            let (between, frozen) = (
                Instant::now(),
                site.take_snapshot(&run.to_string()).unwrap(),
            );
            all.iter_mut()
                .zip([between - began, between.elapsed(), frozen])
                .for_each(|(all, time)| all.push(time.as_secs_f64()));
        }
        let [alone, ours, frozen] = all.map(find_median);
        println!(
            "{name:<34}{alone:>8.3} s{ours:>8.3} s{:>7.2}{frozen:>8.3} s",
            ours / alone
        );
    }
}

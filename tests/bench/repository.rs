//! A backup to a repository beside restic alone, on the same 1,000 files of random bytes: `make bench-repository`.
//!
//! XFS, the control group and restic are real. Kubernetes is a table in memory, and the datastore has one key. The arguments
//! are sizes in GiB.

#![allow(clippy::unwrap_used)]

#[path = "../../crates/repository/tests/repository/site.rs"]
mod site;

use std::time::Instant;

use site::Site;

fn time<T>(site: &Site, work: impl FnOnce() -> T) -> (f64, T) {
    // Both read from the disk. A clone shares no cached page with its source.
    site.run("rm -rf repo cache var; restic init; umount mnt/drbd1; sync; dd if=image iflag=nocache count=0; mount -o loop image mnt/drbd1");
    let began = Instant::now();
    let result = work();
    (began.elapsed().as_secs_f64(), result)
}

fn main() {
    println!(" GiB  restic    ours  ratio  frozen  second backup sends  our peak memory");
    for size in std::env::args().filter_map(|word| word.parse::<u64>().ok()) {
        let mut site = Site::new(
            env!("CARGO_TARGET_TMPDIR").as_ref(),
            &format!("{}G", size + 4),
            &["db"],
        );
        site.add_pod(&["db"]);
        site.start_container("exec sleep infinity");
        site.run(&format!(
            "head -c {size}G /dev/urandom | split -a 3 -b {} - db/",
            (size << 30).div_ceil(1000)
        ));
        let (alone, _) = time(&site, || site.run("restic backup mnt/drbd1/claims"));
        let (ours, sent) = time(&site, || site.back_up());
        let weigh = || {
            site.run("echo -n $(du -sb repo | cut -f1)")
                .parse::<f64>()
                .unwrap()
        };
        let (first, _, second) = (weigh(), site.back_up(), weigh());
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .unwrap()
            .trim();
        println!(
            "{size:>4}{alone:>6.1} s{ours:>6.1} s{:>7.2}{:>6.2} s{:>19.3} %{peak:>17}",
            ours / alone,
            sent.longest_freeze.as_secs_f64(),
            100.0 * (second - first) / first
        );
    }
}

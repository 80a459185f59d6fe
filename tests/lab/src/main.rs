//! The lab: two real nodes in User Mode Linux, real in everything but their hardware.
//!
//! Reading order: [`cluster`] names the nodes, [`image`] makes what they boot from, [`supervisor`]
//! owns an instance, [`launch`] are the processes around one kernel, [`control`] is the line into a
//! node, [`client`] is a running lab from the outside. [`form`] makes a cluster of two fresh nodes;
//! [`scenario`], [`campaign`] and [`demo`] are what the lab is for, and [`lanes`] runs the first two on several
//! labs.

mod agent;
mod ansible;
mod application;
mod artefacts;
mod bench;
mod campaign;
mod cli;
mod client;
mod clock;
mod cluster;
mod control;
mod copies;
mod demo;
mod drbd;
mod encryption;
mod ending;
mod etcd;
mod fill;
mod form;
mod host;
mod image;
mod interrupt;
mod journal;
mod lanes;
mod launch;
mod logs;
mod members;
mod microk8s;
mod net;
mod places;
mod processor;
mod progress;
mod readme;
mod release;
mod released;
mod scenario;
mod server;
mod shell;
mod skip;
mod snap;
mod snapd;
mod soak;
mod supervisor;
mod trouble;
mod tutorial;
mod unfit;
mod up;
mod wait;
mod wiretap;
mod witness;
mod worker;

use std::process::ExitCode;

fn main() -> ExitCode {
    match cli::main() {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(1)),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the work on both nodes at once. Waits for both, and returns the first error.
fn both<T: Send>(
    work: impl Fn(cluster::Node) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<[T; 2]> {
    let [one, two] = cluster::NODES;
    std::thread::scope(|scope| {
        let other = scope.spawn(|| work(two));
        let first = work(one);
        let second = other
            .join()
            .map_err(|_| anyhow::anyhow!("the work on {two} panicked"))?;
        Ok([first?, second?])
    })
}

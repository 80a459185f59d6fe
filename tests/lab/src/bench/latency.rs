//! How long one write takes on a cluster that does nothing else.

use crate::cluster::Node;
use crate::demo::http;
use crate::net;
use anyhow::{Result, bail};
use std::time::{Duration, Instant};

/// Writes that count, through each node. The 99th percentile is the third slowest.
const WRITES: usize = 200;

/// Writes before those, which open connections and load code.
const WARM_UP: usize = 10;

const WRITE_LIMIT: Duration = Duration::from_secs(4);

/// Names with their milliseconds.
pub type Latencies = [(&'static str, f64); 4];

/// Creates one small key at a time, through both nodes in turn, so that a busy moment of the host slows both.
pub fn measure(supervisor: u32, voter: Node) -> Result<Latencies> {
    let thread = std::thread::spawn(move || {
        net::enter(supervisor)?;
        let (mut near, mut far) = (Vec::new(), Vec::new());
        for number in 0..WARM_UP + WRITES {
            near.push(write(voter, number)?);
            far.push(write(voter.peer(), number)?);
        }
        let (near, far) = (&mut near[WARM_UP..], &mut far[WARM_UP..]);
        Ok([
            ("  through the voter, median", percentile(near, 50)),
            ("  through the voter, p99", percentile(near, 99)),
            ("  through the spare, median", percentile(far, 50)),
            ("  through the spare, p99", percentile(far, 99)),
        ])
    });
    thread
        .join()
        .unwrap_or_else(|_| bail!("the writer panicked"))
}

/// The milliseconds until a write is acknowledged. A refused one is repeated once, and both attempts count.
fn write(node: Node, number: usize) -> Result<f64> {
    let path = format!("/kv/idle-{node}-{number}");
    let put = || http::request(node, "PUT", &path, "value", WRITE_LIMIT);
    let began = Instant::now();
    put().or_else(|_| put())?;
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}

/// The least value that so many percent do not exceed.
fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() * percent).div_ceil(100) - 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_value_of_its_rank() {
        let mut values: Vec<f64> = (1..=200).rev().map(f64::from).collect();
        assert_eq!(percentile(&mut values, 50), 100.0);
        assert_eq!(percentile(&mut values, 99), 198.0);
        assert_eq!(percentile(&mut [7.0], 50), 7.0);
    }
}

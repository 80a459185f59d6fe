//! Which processor a node's kernel runs on, and its share of that.
//!
//! User Mode Linux and each of its programs are processes that wait for each other: one hands over to the
//! other at every system call. Across two processors the other has to be woken there, which takes longer than
//! the call itself: on one, a system call and a page fault cost about half.

use anyhow::{Context, Result};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::{Pid, setsid};
use std::{fs, io};

/// Keeps this process, and what it starts, on one of the processors that it may use: nodes side by side are spread over
/// all of them. `place` counts the nodes, those of all labs.
pub fn keep_to_one(place: usize) -> Result<()> {
    let this = Pid::from_raw(0);
    let allowed = sched_getaffinity(this).context("ask for this process's processors")?;
    let allowed: Vec<usize> = (0..CpuSet::count())
        .filter(|&cpu| allowed.is_set(cpu).unwrap_or(false))
        .collect();
    let mut one = CpuSet::new();
    one.set(allowed[turn(place, allowed.len())])
        .and_then(|()| sched_setaffinity(this, &one))
        .context("choose a processor")
}

/// Begins a session that has this process's nice value. With autogroups, Linux shares a processor among sessions, and a
/// process's own value counts only within its session.
pub fn start_session() -> Result<()> {
    setsid().context("start a session")?;
    let nice = rustix::process::getpriority_process(None).context("ask for the nice value")?;
    match fs::write("/proc/self/autogroup", nice.to_string()) {
        // A container may refuse it. The lab runs all the same.
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            eprintln!("this session does not get the nice value {nice}: {error}");
        }
        Ok(()) | Err(_) => {}
    }
    Ok(())
}

/// Each lab begins with another processor, as their voters are mostly the first node.
const fn turn(place: usize, count: usize) -> usize {
    (place + place / count) % count
}

/// The place of a node in the lab of this name: those that run side by side end with a number from 1.
#[must_use]
pub fn place(instance: &str, node: usize) -> usize {
    let digits = instance.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let number: usize = instance[digits.len()..].parse().unwrap_or(1);
    2 * number.saturating_sub(1) + node
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_spread_evenly_and_first_nodes_too() {
        let places = |lab: &str| [0, 1].map(|node| place(lab, node));
        assert_eq!(places("default"), [0, 1]);
        assert_eq!(places("smoke-2"), [2, 3]);
        let two: Vec<usize> = (0..4).map(|place| turn(place, 2)).collect();
        assert_eq!(two, [0, 1, 1, 0]);
        let four: Vec<usize> = (0..4).map(|place| turn(place, 4)).collect();
        assert_eq!(four, [0, 1, 2, 3]);
        assert_eq!(turn(7, 1), 0);
    }
}

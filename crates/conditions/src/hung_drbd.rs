//! Finds a command of DRBD that the kernel holds. On 8.4 all resources share locks there, and no time-out frees them.

use std::fs;
use std::path::Path;

use two_node_ha_node::{Paths, boot};
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;

/// In seconds. No caller waits that long for one.
const LONGEST: u64 = 120;
/// The unit of times in /proc, in a second.
const TICKS: u64 = 100;

/// The condition for the oldest such command. It runs no program, since that might hang, too.
pub fn check(paths: &Paths) -> Option<Condition> {
    let proc = paths.at(Path::new("/proc"));
    let now = boot::read_uptime(paths).ok()?;
    let read = |entry: fs::DirEntry| {
        let pid: u32 = entry.file_name().to_str()?.parse().ok()?;
        read_command(&entry.path()).map(|(began, line)| (now.saturating_sub(began), pid, line))
    };
    let (age, pid, line) = fs::read_dir(proc).ok()?.flatten().filter_map(read).max()?;
    (age > LONGEST).then(|| {
        Kind::degraded("drbd-command-hangs", "A command of DRBD hangs")
            .raise(format!("a command of DRBD hangs: `{}` has run for over {LONGEST} s, and a promotion may wait for it", printable(&line)))
            .with_remedy(format!("`cat /proc/{pid}/stack` and `journalctl -k` show what it waits for"))
    })
}

/// The second of its start and its command line, for a drbdsetup that is meant to end by itself.
fn read_command(process: &Path) -> Option<(u64, String)> {
    // Unlike `stat`, this waits for no process that is loading a program from a suspended volume.
    fs::read(process.join("comm"))
        .ok()
        .filter(|name| name.starts_with(b"drbdsetup"))?;
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    let (_, fields) = stat.rsplit_once(") ")?;
    let began: u64 = fields.split(' ').nth(19)?.parse().ok()?;
    let line = fs::read_to_string(process.join("cmdline"))
        .ok()?
        .replace('\0', " ");
    let follows = line.contains(" wait-") || line.contains(" events") && !line.contains(" --now");
    // A zombie has no command line.
    (!follows && !line.is_empty()).then(|| (began / TICKS, line.trim().into()))
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn only_an_old_command_that_should_have_ended_hangs() {
        let find = |line: &str, began: u64| {
            let root = tempfile::tempdir().unwrap();
            let (process, name) = (root.path().join("proc/7"), line.split(' ').next().unwrap());
            fs::create_dir_all(&process).unwrap();
            fs::write(root.path().join("proc/uptime"), "1000.25 3.5\n").unwrap();
            fs::write(
                process.join("stat"),
                format!(
                    "7 ({name}) D 1 7 7 0 -1 4194304 90 0 0 0 0 0 0 0 20 0 1 0 {began}00 5 6\n"
                ),
            )
            .unwrap();
            fs::write(process.join("comm"), name).unwrap();
            fs::write(process.join("cmdline"), line.replace(' ', "\0")).unwrap();
            check(&Paths::rooted(root.path().into()))
        };
        for line in ["drbdsetup-84 disconnect r1", "drbdsetup events2 --now"] {
            assert!(
                expect_raised("drbd-command-hangs", find(line, 800).as_slice())
                    .what
                    .contains(line)
            );
            assert_eq!(find(line, 900), None);
        }
        for line in [
            "drbdsetup events2 all",
            "drbdsetup wait-sync 0",
            "man drbdsetup",
        ] {
            assert_eq!(find(line, 1), None);
        }
    }
}

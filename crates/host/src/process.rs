//! Identifies a process, so that a later process with the same PID is never killed.

use std::io;
use std::path::Path;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// A process, identified by its PID and start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    pub pid: i32,
    /// The start time, in clock ticks since the boot (proc(5), `starttime`).
    started: u64,
}

impl Process {
    /// Reads the process in `/proc/PID`. `None` if it is gone, a zombie or a thread of the kernel, which hold nothing.
    pub fn at(proc: &Path, pid: i32) -> Option<Self> {
        let stat = crate::proc_text::read(proc.join(pid.to_string()).join("stat")).ok()?;
        let (state, started) = state_and_start(&stat)?;
        (!matches!(state, "Z" | "X") && !is_kernel_thread(&stat)).then_some(Self { pid, started })
    }

    /// Sends SIGKILL, unless the PID has been reused. A process that is gone is not an error.
    pub fn kill(&self, proc: &Path) -> io::Result<()> {
        kill_if(self.pid, || Self::at(proc, self.pid) == Some(*self))
    }
}

/// Whether a process is dead but still listed: its main thread has exited, and no other thread will run again. False
/// for a process that `/proc` does not have.
pub fn has_ended(proc: &Path, pid: i32) -> bool {
    let stat = crate::proc_text::read(proc.join(pid.to_string()).join("stat")).unwrap_or_default();
    state_and_start(&stat).is_some_and(|(state, _)| matches!(state, "Z" | "X"))
}

/// The UID of the pod that a process belongs to, from the names that the kubelet gives to control groups:
/// `kubepods-besteffort-pod1b2c…_….slice` with systemd's driver, `pod1b2c…-…` with the other.
pub fn find_pod(groups: &str) -> Option<String> {
    let names = groups.lines().flat_map(|line| line.split('/'));
    names
        .filter_map(|name| {
            let (_, uid) = name
                .strip_suffix(".slice")
                .unwrap_or(name)
                .rsplit_once("pod")?;
            let uid = uid.replace('_', "-");
            let is_uid = uid.len() >= 32 && uid.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
            is_uid.then_some(uid)
        })
        .next()
}

/// Sends SIGKILL if `still` confirms that `pid` is the intended process. A pidfd is opened before that check, so that
/// the signal cannot hit a later process with the same PID.
pub fn kill_if(pid: i32, still: impl FnOnce() -> bool) -> io::Result<()> {
    signal_if(pid, Signal::KILL, still)
}

/// The same with any signal.
pub fn signal_if(pid: i32, signal: Signal, still: impl FnOnce() -> bool) -> io::Result<()> {
    use rustix::io::Errno;
    let Some(target) = Pid::from_raw(pid) else {
        return Ok(());
    };
    match pidfd_open(target, PidfdFlags::empty()) {
        Ok(pinned) => {
            if !still() {
                return Ok(());
            }
            match pidfd_send_signal(&pinned, signal) {
                Ok(()) | Err(Errno::SRCH) => Ok(()),
                Err(error) => Err(error.into()),
            }
        }
        Err(Errno::SRCH | Errno::INVAL) => Ok(()),
        // The kernel does not have this call, or is out of descriptors or memory.
        Err(_) if still() => match rustix::process::kill_process(target, signal) {
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        },
        Err(_) => Ok(()),
    }
}

/// Whether `stat` has `PF_KTHREAD` among its flags, which are the ninth field.
fn is_kernel_thread(stat: &str) -> bool {
    let flags = || {
        stat.rsplit_once(") ")?
            .1
            .split(' ')
            .nth(6)?
            .parse::<u32>()
            .ok()
    };
    flags().is_some_and(|flags| flags & libc::PF_KTHREAD.cast_unsigned() != 0)
}

/// Parses state and start time from `stat` (proc(5)). The name, in parentheses, may contain anything.
fn state_and_start(stat: &str) -> Option<(&str, u64)> {
    let (_, after) = stat.rsplit_once(") ")?;
    let mut fields = after.split(' ');
    let state = fields.next()?;
    // The state is the third field, the start the 22nd.
    let started = fields.nth(18)?.parse().ok()?;
    Some((state, started))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_a_parenthesis_in_it_does_not_hide_the_state() {
        let stat = "7 (a) Z 1) S 1 7 7 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 4711 0 0 18446744073709551615";
        assert_eq!(state_and_start(stat), Some(("S", 4711)));
        assert_eq!(state_and_start("7 (x"), None);
        assert!(!is_kernel_thread(stat) && is_kernel_thread(&stat.replace("4194304", "2129984")));
    }

    #[test]
    fn a_number_that_is_another_processs_by_now_is_not_killed() {
        let mut child = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        let proc = Path::new("/proc");
        let mut process = Process::at(proc, pid).unwrap();
        process.started -= 1;
        process.kill(proc).unwrap();
        // It takes a moment until a kill shows.
        std::thread::sleep(std::time::Duration::from_millis(100));
        assert!(child.try_wait().unwrap().is_none(), "it was killed");
        process.started += 1;
        process.kill(proc).unwrap();
        child.wait().unwrap();
        // A process that is gone is no error.
        process.kill(proc).unwrap();
    }

    #[test]
    fn a_process_whose_name_is_cut_within_a_character_is_found() {
        let proc = tempfile::tempdir().unwrap();
        std::fs::create_dir(proc.path().join("7")).unwrap();
        let stat = b"7 (caf\xc3) S 1 7 7 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 4711 0 0 0";
        std::fs::write(proc.path().join("7/stat"), stat).unwrap();
        assert!(Process::at(proc.path(), 7).is_some());
    }

    #[test]
    fn a_zombie_holds_nothing() {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        while Process::at(Path::new("/proc"), pid).is_some() {
            std::thread::yield_now();
        }
        child.wait().unwrap();
    }
}

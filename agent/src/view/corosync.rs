//! Follows the links on which Corosync reaches the peer, by `corosync-cmapctl`.

use std::io;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::pty::{posix_openpt, ptsname_r, unlockpt};

use super::{Follower, Part};

/// The pause before the program is started again. It ends at once while Corosync is stopped.
const RETRY: Duration = Duration::from_secs(5);

/// Runs as long as the agent. Corosync compares the keys every 1.5 s.
pub fn follow_links(follower: &Follower, peer_id: u32, links: &Part<[bool; 2]>, tell: impl Fn()) {
    loop {
        let mut program = Command::new("corosync-cmapctl");
        let keys = [0, 1].map(|link| format!("stats.knet.node{peer_id}.link{link}.connected"));
        program.args(["-m", "stats", "-t"]).args(keys);
        if let Err(error) = follow_once(follower, program, links, &tell) {
            tracing::debug!(%error, "corosync-cmapctl cannot be run");
        }
        std::thread::sleep(RETRY);
    }
}

/// The program prints its first line once Corosync has accepted the keys.
fn follow_once(
    follower: &Follower,
    mut program: Command,
    links: &Part<[bool; 2]>,
    tell: &impl Fn(),
) -> io::Result<()> {
    // In a pipe, its lines would wait until a buffer is full.
    let terminal = posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC)?;
    unlockpt(&terminal)?;
    let its_end = nix::fcntl::open(
        ptsname_r(&terminal)?.as_str(),
        OFlag::O_WRONLY | OFlag::O_NOCTTY | OFlag::O_CLOEXEC,
        nix::sys::stat::Mode::empty(),
    )?;
    // It ends with its input.
    program.stdin(Stdio::piped()).stdout(its_end);
    let followed = follower.follow(program, terminal, |_| {
        links.note_change();
        tell();
    });
    links.note_loss();
    tell();
    followed
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn the_links_are_kept_while_the_program_runs_and_not_once_it_is_killed() {
        let (follower, links) = (Follower::default(), Part::default());
        let (send, told) = channel();
        // Like the real one, it buffers its output unless that is a terminal.
        let mut program = Command::new("sh");
        program.args(["-c", "test -t 1 && echo 'Type \"q\" to finish'; read -r _"]);
        let read = |now| links.read(|| Ok::<_, ()>([now, true])).unwrap()[0];
        std::thread::scope(|scope| {
            scope.spawn(|| follow_once(&follower, program, &links, &|| send.send(()).unwrap()));
            told.recv().unwrap();
            let kept = [true, true, false].map(read);
            follower.end();
            told.recv().unwrap();
            assert_eq!(kept, [true; 3]);
            assert_eq!([false, false, true].map(read), [false, false, true]);
        });
    }
}

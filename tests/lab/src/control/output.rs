//! Forwards the complete output of a program in a node.

use super::wire::CHUNK;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;

/// Forwards the pipe's data until all writers have closed it, or until the program has ended (which hangs up `running`)
/// and its own output is read. A daemon that the program left behind may keep the pipe open for ever.
pub fn send_on(pipe: &mut File, running: &UnixStream, mut send: impl FnMut(Vec<u8>)) {
    let mut buffer = [0; CHUNK];
    loop {
        // The kernel polls in this order, so a finished program's output is in the pipe when the pipe is polled.
        let mut both = [
            PollFd::new(running.as_fd(), PollFlags::POLLIN),
            PollFd::new(pipe.as_fd(), PollFlags::POLLIN),
        ];
        match poll(&mut both, PollTimeout::NONE) {
            Ok(_) => {}
            Err(Errno::EINTR) => continue,
            Err(_) => return,
        }
        let [ended, ready] = both.map(|fd| fd.any().unwrap_or(true));
        if !ready && ended {
            return;
        }
        if ready {
            match pipe.read(&mut buffer) {
                Ok(0) => return,
                Ok(n) => send(buffer[..n].to_vec()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;
    use std::os::fd::OwnedFd;

    /// A pipe with something in it, its other end, and a program.
    fn spoken() -> (File, UnixStream, [UnixStream; 2]) {
        let (mut writer, reader) = UnixStream::pair().unwrap();
        writer.write_all(&[7; 3 * CHUNK]).unwrap();
        let (program, running) = UnixStream::pair().unwrap();
        (
            File::from(OwnedFd::from(reader)),
            writer,
            [program, running],
        )
    }

    fn all(mut pipe: File, running: &UnixStream) -> usize {
        let mut sent = 0;
        send_on(&mut pipe, running, |bytes| sent += bytes.len());
        sent
    }

    #[test]
    fn what_a_program_wrote_is_sent_on_however_long_it_has_ended_and_whoever_keeps_its_pipe_open() {
        let (pipe, _daemon, [program, running]) = spoken();
        drop(program);
        assert_eq!(all(pipe, &running), 3 * CHUNK);
    }

    #[test]
    fn a_program_that_closes_its_output_and_goes_on_is_not_waited_for() {
        let (pipe, writer, [_program, running]) = spoken();
        drop(writer);
        assert_eq!(all(pipe, &running), 3 * CHUNK);
    }
}

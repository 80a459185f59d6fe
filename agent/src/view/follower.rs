//! A program that prints a line for each event, for as long as the agent runs.

use std::io::{self, BufRead as _, BufReader, Read};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use crate::thread::locked;

/// Its process has to end with the agent: otherwise systemd finds a leftover process, and logs that at each stop.
#[derive(Debug, Clone, Default)]
pub struct Follower(Arc<Mutex<Option<Child>>>);

impl Follower {
    /// Runs the program until it ends, and passes on the lines of `output`, which is the other end of its standard output.
    pub fn follow(
        &self,
        mut program: Command,
        output: impl Read,
        mut take_line: impl FnMut(&str),
    ) -> io::Result<()> {
        let child = program
            .env_remove("NOTIFY_SOCKET")
            .env_remove("WATCHDOG_USEC")
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        // It holds the program's end of the output open.
        drop(program);
        *locked(&self.0) = Some(child);
        let lines = BufReader::new(output).lines().map_while(Result::ok);
        lines.for_each(|line| take_line(&line));
        self.end();
        Ok(())
    }

    pub fn end(&self) {
        if let Some(mut child) = locked(&self.0).take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

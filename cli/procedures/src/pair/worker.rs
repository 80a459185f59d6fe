//! The process that holds a node's lock and carries out the tasks of one command: `two-node-ha init-node --worker`.
//!
//! It reads a request from each line of its input. However the command ends, that input ends, or the empty lines stop by
//! which the command shows that it is alive. The worker then kills the program that it runs, revokes its token, and only
//! then frees the lock.

use std::io::{self, BufRead as _, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use two_node_ha_command::{Call, Error, Interrupt, Output, Runner, System};
use two_node_ha_host::wait;
use two_node_ha_node::Paths;

use super::locking::{HOLDER, lock};
use crate::tasks::{Answer, Ask, Task, answer};

/// Begins the line of an answer. All other output is for the person.
pub(super) const ANSWER: &str = "two-node-ha-answer ";
/// The time between two signs of life.
pub(super) const ALIVE: Duration = Duration::from_secs(5);
/// After this long without a line, the other end counts as off.
pub(super) const SILENCE: Duration = Duration::from_secs(100);
/// Maximum size of a request, whose longest part is the configuration.
pub const LONGEST: u64 = 8 << 20;

/// The first answer says whether the node is locked.
pub fn serve(hostname: &str, paths: &Paths) {
    thread::spawn(|| {
        while writeln!(io::stdout()).is_ok() {
            thread::sleep(ALIVE);
        }
    });
    let _lock = match lock(paths) {
        Ok(lock) => lock,
        Err(why) => return reply(&Err(why)),
    };
    reply(&Ok(Answer::Done));
    let ended = Interrupt::default();
    let lines = requests(&ended).into_iter().take_while(|_| !ended.is_set());
    answer_all(lines, reply, |ask| match &ask.task {
        Task::Command(words) => run_own_command(words, &ended),
        task if task.runs_to_its_end() => answer(ask, hostname, paths, &System::new()),
        _ => wait::unless(&ended, || answer(ask, hostname, paths, &Until(&ended))),
    });
}

/// Ends by revoking the tokens that it has handed out.
fn answer_all(
    lines: impl Iterator<Item = String>,
    reply: fn(&Result<Answer, String>),
    mut take: impl FnMut(&Ask) -> Result<Answer, String>,
) {
    let mut revocations = Vec::new();
    for line in lines {
        let Ok(ask) = serde_json::from_str::<Ask>(&line) else {
            reply(&Err(
                "it does not know the request: install the same two-node-ha on both".into(),
            ));
            continue;
        };
        let answered = take(&ask);
        if let (Task::JoinToken, Ok(Answer::Text(token))) = (&ask.task, &answered) {
            let task = Task::RevokeToken(token.clone());
            revocations.push(Ask { task, ..ask });
        }
        reply(&answered);
    }
    for ask in revocations {
        if let Err(why) = take(&ask) {
            errln!("warning: the token for the join may still be valid: {why}");
        }
    }
}

fn reply(answer: &Result<Answer, String>) {
    // Not by `out!`, which escapes for a terminal. If this fails the command has ended, and so will the input.
    let _ = writeln!(io::stdout(), "\n{ANSWER}{}", serde_json::json!(answer));
}

/// The lines of standard input that are not empty. Raises `ended` after the last one.
fn requests(ended: &Interrupt) -> Receiver<String> {
    let ((read, lines), (pass_on, requests)) = (channel(), channel());
    thread::spawn(move || {
        loop {
            let mut line = String::new();
            let _ = io::stdin().lock().take(LONGEST).read_line(&mut line);
            if !line.ends_with('\n') || read.send(line).is_err() {
                return;
            }
        }
    });
    let ended = ended.clone();
    thread::spawn(move || {
        while let Ok(line) = lines.recv_timeout(SILENCE) {
            if line != "\n" && pass_on.send(line).is_err() {
                break;
            }
        }
        ended.set(true);
    });
    requests
}

/// Runs this program under the worker's lock, with its output going to the person.
fn run_own_command(words: &[String], ended: &Interrupt) -> Result<Answer, String> {
    let line = format!("`two-node-ha {}`", words.join(" "));
    let failed = |error: io::Error| format!("running {line}: {error}");
    let mut child = Command::new(std::env::current_exe().map_err(failed)?)
        .args(words)
        .env(HOLDER, std::process::id().to_string())
        .stdin(Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(failed)?;
    loop {
        match child.try_wait().map_err(failed)? {
            Some(status) if status.success() => return Ok(Answer::Done),
            Some(status) => return Err(format!("{line} ended with {status}")),
            None if ended.is_set() => child.kill().map_err(failed)?,
            None => {}
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Runs programs until the command has ended.
#[derive(Debug)]
struct Until<'a>(&'a Interrupt);

impl Runner for Until<'_> {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        if self.0.is_set() {
            let call = call.to_string();
            return Err(Error::Interrupted { call });
        }
        System::new().run(&call.clone().interrupted_by(self.0))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        System::new().read(path)
    }

    fn connect(&self, from: Option<IpAddr>, to: SocketAddr, within: Duration) -> io::Result<()> {
        System::new().connect(from, to, within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_reaches_the_network() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        Until(&Interrupt::default())
            .connect(
                None,
                listener.local_addr().unwrap(),
                Duration::from_secs(60),
            )
            .unwrap();
    }

    #[test]
    fn a_token_is_revoked_when_the_input_ends_and_not_before() {
        let lines = ["join-token", "look"]
            .map(|task| serde_json::json!({"version": "", "toml": "", "task": task}).to_string());
        let mut taken = Vec::new();
        answer_all(
            lines.into_iter(),
            |_| {},
            |ask| {
                taken.push(ask.task.clone());
                Ok(Answer::Text("hunter2".into()))
            },
        );
        assert_eq!(
            taken,
            [
                Task::JoinToken,
                Task::Look,
                Task::RevokeToken("hunter2".into())
            ]
        );
        assert!(taken[2].runs_to_its_end());
    }
}

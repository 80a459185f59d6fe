//! An ssh login on the peer for commands of an administrator. The agents use a channel of their own (`peer`).

use std::io::{BufRead as _, BufReader, IsTerminal as _, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use two_node_ha_command::{Call, Runner, System, describe_error};
use two_node_ha_disk::private_directory;
use two_node_ha_host::shell::quoted;
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::excerpt;
use two_node_ha_site::output::each_line;
use two_node_ha_site::waiting::waiting_for;

use super::caller::{Caller, has_root_keys};
use super::refusal;
use super::sudo::{Sudo, ask_password};
use super::transport::{Channel, Remote, Transport};
use super::worker_client::{self, ARGUMENTS};

/// Name prefix of a connection's control socket. The PID follows, and after a dot a number for each login.
const SOCKET: &str = "ssh-";
/// A marker line that separates the output of the peer's login scripts from that of our command.
const GREETING: &str = "two-node-ha-login";
/// The limit for the output of a login script, in bytes.
const LONGEST: u64 = 1 << 20;
/// The time for a password and for the login scripts.
const LOGIN: Duration = Duration::from_secs(300);
/// The time for sudo to answer.
const SUDO: Duration = Duration::from_secs(30);

/// How many logins this process has opened.
static LOGINS: AtomicU32 = AtomicU32::new(0);

/// The real transport.
pub(super) struct Ssh;

impl Transport for Ssh {
    fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        worker_client::start(Command::new(program).args(ARGUMENTS), b"")
    }

    fn log_in(&self, destination: &str, paths: &Paths) -> Result<Box<dyn Remote>, String> {
        Ok(Box::new(Login::open(destination, paths)?))
    }
}

/// One connection for all calls, so that a password is asked for once.
#[derive(Debug)]
struct Login {
    destination: String,
    socket: PathBuf,
    user: String,
    sudo: Sudo,
    host: String,
    /// The ssh master process. The remote program waits for EOF on its input, which arrives however this process exits,
    /// so no login is left behind.
    master: Child,
    /// The place of the socket, if ssh does not run as root.
    _directory: Option<tempfile::TempDir>,
}

impl Login {
    /// Logs in as root, or as a user who may use sudo.
    fn open(destination: &str, paths: &Paths) -> Result<Self, String> {
        let caller = Caller::find().filter(|_| paths.root() == Path::new("/"));
        let [first, second] = match has_root_keys() {
            true => [None, caller.as_ref()],
            false => [caller.as_ref(), None],
        };
        let mut login = Self::connect(destination, paths, first).or_else(|why| {
            // To the other user, a key that has changed would look like a new one.
            if caller.is_none() || why.contains(refusal::UNKNOWN_HOST) {
                return Err(why);
            }
            errln!(
                "trying `ssh {destination}` as {} instead",
                second.map_or("root", Caller::name)
            );
            // The user can act on the advice about their own login.
            Self::connect(destination, paths, second)
                .map_err(|again| if first.is_some() { why } else { again })
        })?;
        if !matches!(login.sudo, Sudo::Needless) {
            let Self { user, host, .. } = &login;
            let run = |sudo: &Sudo| {
                System::new()
                    .run(&login.call_with(sudo, &["true"], SUDO))
                    .map_err(|error| describe_error(&error))
            };
            login.sudo = Sudo::find(user, run, || ask_password(user, host)).map_err(|why| {
                format!("`ssh {destination}` logs in as a user who is not root, and {why}")
            })?;
        }
        Ok(login)
    }

    /// Runs ssh as this user, or as root.
    fn connect(destination: &str, paths: &Paths, caller: Option<&Caller>) -> Result<Self, String> {
        let run = paths.run();
        private_directory(&run).map_err(|error| format!("creating {}: {error}", run.display()))?;
        for socket in left_behind(&run) {
            close(&socket, destination);
        }
        let mut ssh = Command::new("ssh");
        let directory = caller.map(|caller| caller.prepare(&mut ssh)).transpose();
        let directory =
            directory.map_err(|error| format!("creating a directory for ssh in /tmp: {error}"))?;
        // The socket belongs to this process: another command may have a login of its own.
        let socket = directory
            .as_ref()
            .map_or(&*run, |own| own.path())
            .join(format!(
                "{SOCKET}{}.{}",
                std::process::id(),
                LOGINS.fetch_add(1, Ordering::Relaxed)
            ));
        let mut master = ssh
            .args(["-o", "ControlMaster=yes", "-o", "ControlPersist=no"])
            .args(["-o", "ConnectTimeout=10"])
            // A command may take hours. ssh ends after two minutes without an answer of the peer's sshd.
            .args([
                "-o",
                "ServerAliveInterval=15",
                "-o",
                "ServerAliveCountMax=8",
            ])
            .arg("-S")
            .arg(&socket)
            .args(["--", destination])
            .arg(greet_and_wait())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("running ssh: {error}"))?;
        // ssh asks for a password on the terminal itself, and no line may land in its prompt.
        let complaints = master.stderr.take();
        let complaining = std::thread::spawn(move || {
            let last = std::cell::Cell::new(String::new());
            each_line(complaints, |line| {
                errln!("{line}");
                last.set(line.into());
            });
            last.into_inner()
        });
        let (output, (say, greeting)) = (master.stdout.take(), std::sync::mpsc::channel());
        std::thread::spawn(move || say.send(output.map_or(Err(None), greeted)));
        let what = format!("`ssh {destination}` to log in");
        let _waiting = (!std::io::stdin().is_terminal()).then(|| waiting_for(what));
        let greeted = greeting.recv_timeout(LOGIN).unwrap_or(Err(None));
        // From here on, dropping `Login` closes the connection on any failure.
        let (id, host) = greeted.clone().unwrap_or_default();
        let login = Self {
            destination: destination.to_owned(),
            socket,
            sudo: if id.starts_with("uid=0(") {
                Sudo::Needless
            } else {
                Sudo::WithoutPassword
            },
            user: id.split(['(', ')']).nth(1).unwrap_or_default().into(),
            _directory: directory,
            host,
            master,
        };
        if let Err(answer) = greeted {
            drop(login);
            // Let ssh's own error, which has the reason, be printed before ours.
            let cause = refusal::explain(&complaining.join().unwrap_or_default(), destination);
            let answer = answer
                .map(|line| format!(": it answers \"{line}\""))
                .unwrap_or_default();
            return Err(format!(
                "`ssh {destination}` does not log in{answer}. {cause}"
            ));
        }
        Ok(login)
    }

    fn call_with(&self, sudo: &Sudo, words: &[&str], deadline: Duration) -> Call {
        let line: Vec<String> = sudo
            .list_words()
            .iter()
            .chain(words)
            .map(|word| quoted(word))
            .collect();
        let call = Call::new("ssh", deadline)
            .args(["-S".as_ref(), self.socket.as_os_str()])
            // Without its master, ssh would connect anew, to a host that has proved nothing.
            .args(["-o", "ProxyCommand=false", "-T"])
            .args(["-o", "BatchMode=yes", &self.destination])
            .args([line.join(" ")]);
        match sudo {
            Sudo::WithPassword(line) => call.input(line.0.clone()),
            Sudo::Needless | Sudo::WithoutPassword => call,
        }
    }
}

impl Remote for Login {
    fn host(&self) -> &str {
        &self.host
    }

    fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
        let call = self.call(&[&["two-node-ha"], &ARGUMENTS[..]].concat(), Duration::MAX);
        let first = call.input.map(|input| input.0).unwrap_or_default();
        worker_client::start(Command::new(call.program).args(call.args), &first)
    }

    fn call(&self, words: &[&str], deadline: Duration) -> Call {
        self.call_with(&self.sudo, words, deadline)
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        drop(self.master.stdin.take());
        close(&self.socket, &self.destination);
        // `close` has no effect if ssh has not created its control socket yet. At a prompt, SIGKILL would leave echo off.
        let _ = kill_process(Pid::from_child(&self.master), Signal::TERM);
        let _ = self.master.wait();
    }
}

/// The master's line for the user's shell, which need not be a POSIX one. It ends with its input.
fn greet_and_wait() -> String {
    format!("echo {GREETING}; id; uname -n; exec sh -c 'while read -r line; do :; done'")
}

/// Reads the line of `id` and the host name, which follow the greeting. The output of a login script comes before it, and is
/// skipped. Without a greeting, the error has the last line of that output: a shell such as nologin says there why it refuses.
fn greeted(from: impl Read) -> Result<(String, String), Option<String>> {
    let lines = BufReader::new(from.take(LONGEST)).split(b'\n');
    let mut lines = lines
        .map_while(Result::ok)
        .map(|line| String::from_utf8_lossy(&line).trim().to_owned());
    let mut last = None;
    for line in lines.by_ref() {
        if line == GREETING {
            return lines.next().zip(lines.next()).ok_or(None);
        } else if !line.is_empty() {
            last = Some(line);
        }
    }
    Err(last.map(|line| excerpt(line.as_bytes())))
}

/// Ends the connection behind this socket.
fn close(socket: &Path, destination: &str) {
    let call = Call::new("ssh", Duration::from_secs(10))
        .args([
            "-O".as_ref(),
            "exit".as_ref(),
            "-S".as_ref(),
            socket.as_os_str(),
        ])
        .args([destination]);
    // A failure has no consequence: the connection ends by itself.
    let _ = System::new().run(&call);
    let _ = std::fs::remove_file(socket);
}

/// The sockets of commands that were killed.
fn left_behind(run: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(run).into_iter().flatten().flatten();
    let gone = |entry: &std::fs::DirEntry| {
        let name = entry.file_name();
        let process = name.to_str().and_then(|name| name.strip_prefix(SOCKET));
        let process = process.and_then(|rest| rest.split('.').next());
        process.is_some_and(|process| !Path::new("/proc").join(process).exists())
    };
    entries.filter(gone).map(|entry| entry.path()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_scripts_output_is_not_taken_for_an_answer() {
        let said = |text: &str| greeted(text.as_bytes());
        let answer = Ok(("0".to_owned(), "hatwo".to_owned()));
        assert_eq!(said("two-node-ha-login\n0\nhatwo\n"), answer);
        assert_eq!(
            said("Welcome!\n1000\ntwo-node-ha-login\n0\nhatwo\nmore"),
            answer
        );
        for silent in ["", "\n", "two-node-ha-login\n0\n"] {
            assert_eq!(said(silent), Err(None), "{silent}");
        }
    }

    #[test]
    fn the_master_waits_for_the_end_of_its_input_without_cat() {
        let programs = tempfile::tempdir().unwrap();
        for name in ["id", "uname", "sh"] {
            std::os::unix::fs::symlink(Path::new("/bin").join(name), programs.path().join(name))
                .unwrap();
        }
        let call = Call::new("/bin/sh", LOGIN)
            .args(["-c", &format!("({}) && ! read -r rest", greet_and_wait())])
            .env("PATH", programs.path())
            .input("one\ntwo\n");
        let output = System::new().run(&call).unwrap();
        assert!(
            output.success() && greeted(&*output.stdout).is_ok(),
            "{output:?}"
        );
    }

    #[test]
    fn the_connection_of_a_command_that_was_killed_is_known_from_that_of_one_that_runs() {
        let run = tempfile::tempdir().unwrap();
        let ours = format!("{SOCKET}{}.1", std::process::id());
        // More than Linux has numbers for.
        for name in [ours.as_str(), "ssh-99999999", "agent.sock"] {
            std::fs::write(run.path().join(name), "").unwrap();
        }
        assert_eq!(left_behind(run.path()), [run.path().join("ssh-99999999")]);
    }
}

//! How a login gets the rights of root on its host.

use std::fs::File;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use two_node_ha_command::{Input, Output};
use two_node_ha_planner::printable::printable;

/// Gives the first line of its input to sudo, and the rest to the program. Neither can read the other's part, whether sudo
/// asks once, never, or again. `printf` is built in, so the password is in no argument list.
const WITH_PASSWORD: &str = r#"IFS= read -r p; printf '%s\n' "$p" | LC_MESSAGES=C sudo -S -p '' sh -c 'exec "$@" <"/proc/$0/fd/0"' $$ "$@"; exit $?"#;
const TRIES: usize = 3;

/// The user whose password was last accepted, and that password. The witness is likely to have the same.
static ACCEPTED: Mutex<Option<(String, Input)>> = Mutex::new(None);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{0}")]
    Ssh(String),
    #[error(
        "sudo wants a password, and there is no terminal to ask on. Run this on one, or allow it there with `visudo`: NOPASSWD"
    )]
    NoTerminal,
    #[error("no password was read ({0}). Run this again")]
    Unread(String),
    #[error("sudo has refused the password {TRIES} times. Run this again")]
    WrongPassword,
    #[error(
        "sudo refuses ({0}). Add that user to the group sudo there, or name another one: --ssh USER@HOST"
    )]
    Refused(String),
}

#[derive(Debug, Clone)]
pub(super) enum Sudo {
    Needless,
    WithoutPassword,
    /// The password, as a line.
    WithPassword(Input),
}

impl Sudo {
    /// The words before those of a program.
    pub fn list_words(&self) -> &'static [&'static str] {
        match self {
            Self::Needless => &[],
            Self::WithoutPassword => &["sudo", "-n"],
            Self::WithPassword(_) => &["sh", "-c", WITH_PASSWORD, "sh"],
        }
    }

    /// Finds the way for a user who is not root. `run` tries one, and `ask` reads a password.
    pub fn find(
        user: &str,
        run: impl Fn(&Self) -> Result<Output, String>,
        mut ask: impl FnMut() -> Result<Input, Error>,
    ) -> Result<Self, Error> {
        let refused = |output: Output| {
            Error::Refused(printable(String::from_utf8_lossy(&output.stderr).trim()).to_string())
        };
        let first = run(&Self::WithoutPassword).map_err(Error::Ssh)?;
        if first.success() {
            return Ok(Self::WithoutPassword);
        } else if first.exit != two_node_ha_command::Exit::Code(1) {
            return Err(refused(first));
        }
        let mut accepted = ACCEPTED.lock().unwrap_or_else(PoisonError::into_inner);
        let known = accepted
            .clone()
            .filter(|(name, _)| name == user)
            .map(|(_, password)| Ok(password));
        for password in known
            .into_iter()
            .chain(std::iter::repeat_with(&mut ask).take(TRIES))
        {
            let password = password?;
            let sudo = Self::WithPassword(password.clone());
            let output = run(&sudo).map_err(Error::Ssh)?;
            if output.success() {
                *accepted = Some((user.into(), password));
                return Ok(sudo);
            }
            let said = String::from_utf8_lossy(&output.stderr);
            // The last words are those of sudo-rs.
            if [
                "sudoers",
                "not allowed",
                "may not run",
                "have a tty",
                "I'm afraid",
            ]
            .iter()
            .any(|words| said.contains(words))
            {
                return Err(refused(output));
            }
            errln!("sudo does not accept that password.");
        }
        Err(Error::WrongPassword)
    }
}

pub(super) fn ask_password(user: &str, host: &str) -> Result<Input, Error> {
    let terminal = File::open("/dev/tty").map_err(|_| Error::NoTerminal)?;
    let prompt = printable(&format!("[sudo] password for {user} on {host}:")).to_string();
    let mut ask = Command::new("systemd-ask-password");
    let ask = ask
        .args(["--timeout=300", "--echo=no", "--emoji=no", &prompt])
        .stdin(terminal)
        .stderr(Stdio::piped());
    let output = ask
        .output()
        .map_err(|error| Error::Unread(format!("running systemd-ask-password: {error}")))?;
    match output.status.success() && output.stdout.ends_with(b"\n") {
        true => Ok(Input(output.stdout)),
        false => Err(Error::Unread(
            String::from_utf8_lossy(&output.stderr).trim().into(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use two_node_ha_command::{Call, Exit, Runner as _, System};

    use super::*;

    #[test]
    fn sudo_gets_only_the_password_and_the_program_only_the_rest() {
        for (reads, seen) in [("cat >&2", " a\\n'$b \n"), (":", "")] {
            let script = format!("sudo() {{ {reads}; shift 3; \"$@\"; }}; {WITH_PASSWORD}");
            let call = Call::new("sh", Duration::from_secs(600)).args([
                "-c",
                "cat | \"$@\"",
                "sh",
                "sh",
                "-c",
                &script,
                "sh",
                "cat",
            ]);
            let output = System::new()
                .run(&call.input(" a\\n'$b \n").input("task\n"))
                .unwrap();
            assert_eq!(
                (&*output.stdout, &*output.stderr),
                (&b"task\n"[..], seen.as_bytes())
            );
        }
    }

    #[test]
    fn a_password_is_asked_for_until_it_is_right_and_then_not_again_for_that_user() {
        let find = |user, right: u8, refusal: &str| {
            let asked = Cell::new(0);
            let run = |sudo: &Sudo| {
                let is_right = matches!(sudo, Sudo::WithPassword(line) if line.0 == [right]);
                Ok(Output {
                    exit: Exit::Code((!is_right).into()),
                    stdout: Vec::new(),
                    stderr: refusal.into(),
                })
            };
            let found = Sudo::find(user, run, || {
                Ok(Input(vec![asked.replace(asked.get() + 1)]))
            });
            (found.is_ok(), asked.get())
        };
        assert_eq!(find("admin", 1, "Sorry, try again."), (true, 2));
        assert_eq!(find("admin", 1, "Sorry, try again."), (true, 0));
        assert_eq!(
            find("guest", 1, "guest is not in the sudoers file."),
            (false, 1)
        );
        assert_eq!(find("admin", 9, "Sorry, try again."), (false, 3));
    }
}

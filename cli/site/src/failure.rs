//! Why one of the operator's commands has failed.

use std::error::Error;
use std::fmt;
use std::io;

use two_node_ha_host::connection;

/// The reason for a failure, with the flags that control how it is printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    reason: String,
    /// Whether the reason consists of configuration diagnostics: complete lines that include their severity.
    diagnostics: bool,
    /// Whether the cause is a permission error of a non-root user.
    denied: bool,
}

impl Failure {
    /// Converts an error, and checks its causes for a permission error.
    pub fn of(error: impl Error + 'static) -> Self {
        Self {
            denied: is_denied(&error),
            ..error.to_string().into()
        }
    }

    /// Creates a failure for a permission error.
    pub fn denied(reason: String) -> Self {
        Self {
            denied: true,
            ..reason.into()
        }
    }

    /// The diagnostics of a configuration, each line ended by a newline.
    pub fn diagnostics(text: String, denied: bool) -> Self {
        Self {
            reason: text,
            diagnostics: true,
            denied,
        }
    }

    /// The same with one more line, which says what to type.
    pub fn with_help(self, help: &str) -> Self {
        Self {
            reason: format!("{}\nhelp: {help}\n", self.reason.trim_end()),
            ..self
        }
    }

    /// The lines for standard error.
    pub fn lines(&self, is_root: bool) -> String {
        let mut lines = match self.diagnostics {
            true => self.reason.clone(),
            false => format!("error: {}\n", self.reason.trim_end()),
        };
        if self.denied && !is_root {
            lines += "help: this needs root privileges: `sudo two-node-ha …`\n";
        }
        lines
    }
}

impl From<connection::Error> for Failure {
    fn from(error: connection::Error) -> Self {
        match error {
            connection::Error::Denied(why) => Self::denied(why),
            connection::Error::Failed(why) => why.into(),
        }
    }
}

/// Whether an error, or one of its causes, is a permission error.
fn is_denied(error: &(dyn Error + 'static)) -> bool {
    let cause = error.downcast_ref::<io::Error>();
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
        || error.source().is_some_and(is_denied)
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self {
            reason,
            diagnostics: false,
            denied: false,
        }
    }
}

impl From<&str> for Failure {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_asked_for_where_the_kernel_refused_and_not_where_a_text_says_so() {
        let denied = || io::Error::from(io::ErrorKind::PermissionDenied);
        let copy = two_node_ha_copies::Error::Io(two_node_ha_disk::FileError {
            doing: "read",
            path: "/copies".into(),
            source: denied(),
        });
        for failure in [
            Failure::of(denied()),
            Failure::of(copy),
            Failure::denied("x".into()),
        ] {
            assert!(failure.lines(false).contains("sudo two-node-ha"));
            assert!(!failure.lines(true).contains("sudo two-node-ha"));
        }
        let ssh = Failure::from("ssh to hatwo: Permission denied (publickey).");
        assert_eq!(ssh.lines(false), format!("error: {ssh}\n"));
    }

    #[test]
    fn diagnostics_that_begin_with_a_warning_are_printed_as_they_are() {
        let text = "warning: a\n\nerror: b\n";
        let failure = Failure::diagnostics(text.into(), false);
        assert_eq!(failure.lines(true), text);
        let lines = failure.with_help("type this").lines(true);
        assert_eq!(lines, "warning: a\n\nerror: b\nhelp: type this\n");
    }
}

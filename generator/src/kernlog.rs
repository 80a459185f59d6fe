//! Logs to `/dev/kmsg`, because journald may not be running yet when generators run.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Writes to the kernel's log.
pub struct KernLog {
    kmsg: PathBuf,
}

impl KernLog {
    /// `kmsg` is the path of `/dev/kmsg`, or of a substitute in tests.
    pub fn new(kmsg: &Path) -> Self {
        Self {
            kmsg: kmsg.to_owned(),
        }
    }

    /// Writes an error, one record for each of its lines: the kernel takes one record per write, with the syslog
    /// priority in front (`devkmsg_write` in its printk.c). Without a `/dev/kmsg` that can be written, the error goes
    /// to standard error.
    ///
    /// Opening the file for each message is cheap enough, since a normal run logs nothing.
    pub fn error(&self, message: &str) {
        let mut file = OpenOptions::new().append(true).open(&self.kmsg).ok();
        for line in message.lines().filter(|line| !line.is_empty()) {
            let record = format!("<3>two-node-ha-generator: {line}\n");
            let written = file
                .as_mut()
                .is_some_and(|kmsg| kmsg.write_all(record.as_bytes()).is_ok());
            if !written {
                // If this fails as well, there is no place left for the message.
                let _ = writeln!(std::io::stderr(), "two-node-ha-generator: {line}");
            }
        }
    }
}

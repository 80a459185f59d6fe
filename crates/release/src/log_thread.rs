//! Logs and notifies systemd from a separate thread. On a full or broken disk, journald stops reading and blocks its
//! clients, and a release must never block.

use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use sd_notify::NotifyState;

/// How long to wait at the end for the last lines.
const LAST_LINES: Duration = Duration::from_secs(1);

enum Line {
    Status(String),
    Info(String),
    Warn(String),
    Error(String),
    /// A warning whose text has to be read from a disk.
    WarnWith(Box<dyn FnOnce() -> String + Send>),
}

/// The handle of the thread.
#[derive(Debug)]
pub struct LogThread {
    lines: Option<Sender<Line>>,
    thread: Option<JoinHandle<()>>,
}

impl LogThread {
    /// Starts the thread. Without a thread nothing is logged, and the release goes on.
    pub fn start() -> Self {
        let (lines, receiver) = channel();
        let write = move || {
            for line in receiver {
                write(line);
            }
        };
        let thread = thread::Builder::new().name("log".into()).spawn(write).ok();
        Self {
            lines: Some(lines),
            thread,
        }
    }

    /// Sets systemd's `STATUS=`.
    pub fn status(&self, text: String) {
        self.line(Line::Status(text));
    }

    pub fn info(&self, text: String) {
        self.line(Line::Info(text));
    }

    pub fn warn(&self, text: String) {
        self.line(Line::Warn(text));
    }

    /// Logs a warning whose text is built on the log thread, because building it may be slow.
    pub fn warn_with(&self, words: impl FnOnce() -> String + Send + 'static) {
        self.line(Line::WarnWith(Box::new(words)));
    }

    pub fn error(&self, text: String) {
        self.line(Line::Error(text));
    }

    fn line(&self, line: Line) {
        if let Some(lines) = &self.lines {
            // The thread may not have started.
            let _ = lines.send(line);
        }
    }
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.lines = None;
        let deadline = Instant::now() + LAST_LINES;
        while self
            .thread
            .as_ref()
            .is_some_and(|thread| !thread.is_finished())
        {
            if Instant::now() > deadline {
                return;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
}

fn write(line: Line) {
    match line {
        Line::Status(text) => {
            if let Err(error) = sd_notify::notify(&[NotifyState::Status(&text)]) {
                tracing::debug!(%error, "systemd could not be notified");
            }
        }
        Line::Info(text) => tracing::info!("{text}"),
        Line::Warn(text) => tracing::warn!("{text}"),
        Line::Error(text) => tracing::error!("{text}"),
        Line::WarnWith(words) => tracing::warn!("{}", words()),
    }
}

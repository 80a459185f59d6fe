//! A thread that sleeps until a file appears in a directory.

use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};

/// Does the work once at the start, and again after each new file.
pub(super) fn start(
    name: &str,
    directory: &Path,
    work: impl Fn() + Send + 'static,
) -> Result<(), String> {
    let news = Inotify::init(InitFlags::IN_CLOEXEC)
        .and_then(|news| {
            news.add_watch(directory, AddWatchFlags::IN_CREATE)
                .map(|_| news)
        })
        .map_err(|error| format!("watching {}: {error}", directory.display()))?;
    let turns = move || {
        loop {
            work();
            if news.read_events().is_err_and(|error| error != Errno::EINTR) {
                std::thread::sleep(Duration::from_secs(1));
            }
        }
    };
    std::thread::Builder::new()
        .name(name.into())
        .spawn(turns)
        .map(drop)
        .map_err(|error| format!("starting the thread {name}: {error}"))
}

//! Failpoints for tests: the power of a simulated node can be cut before any change of the disk.
//!
//! A test installs a [`Supply`] for its own thread; without one, operations run normally. After a cut, all operations
//! of the affected node fail. With [`Loss::Unsynced`] the cut also rolls back unsynced changes, as POSIX allows: a
//! directory entry is durable once one of its directories is synced, and a file's content once the file is synced.
//! Unsynced files are truncated to half their length. Cut points that would only reproduce another cut's disk state are
//! skipped.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::change::{Change, TEMPORARY_PREFIX};
use crate::fault::Fault;

/// Which changes a power cut rolls back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// All changes stay.
    Nothing,
    /// Changes that were not synced are lost.
    Unsynced,
}

/// Called after each change, with the node that has made it.
pub type Watch = dyn Fn(usize, &Change<'_>);

/// Called before each change, with the node that makes it. The hook can simulate what happens elsewhere meanwhile, or
/// refuse the change, as a full disk does.
pub type Hook = dyn Fn(usize, &Change<'_>) -> io::Result<()>;

/// A fake statvfs: given a node and a directory, returns the device number and any fault, such as a full disk.
pub type SpaceReport = dyn Fn(usize, &Path) -> (u64, Option<Fault>);

/// The simulated power supply of a test's nodes.
pub struct Supply {
    loss: Loss,
    /// Number of the change before which the power is cut, counted from 1.
    cut_at: Option<u64>,
    changes: u64,
    /// The node that makes the current changes.
    node: usize,
    /// The node whose power was cut.
    off: Option<usize>,
    /// Directory with the files that are needed to take changes back.
    undo_directory: PathBuf,
    kept: u64,
    names: Vec<(usize, NameChange)>,
    contents: Vec<(usize, File)>,
    immutable: BTreeSet<PathBuf>,
    watch: Option<Rc<Watch>>,
    hook: Option<Rc<Hook>>,
    space: Option<Rc<SpaceReport>>,
    last: String,
}

/// A change of a directory entry that can be taken back.
#[derive(Debug)]
enum NameChange {
    Renamed(PathBuf, PathBuf, Previous),
    Exchanged(PathBuf, PathBuf),
    /// A created path and its inode. The undo checks the inode, so that it never removes a later file of the same name.
    Made(PathBuf, u64),
    Removed(PathBuf, Previous),
}

/// The state of a path before a change.
#[derive(Debug)]
enum Previous {
    Nothing,
    Link(PathBuf),
    /// A regular file, hard-linked into the undo directory.
    File(PathBuf),
}

thread_local! {
    static SUPPLY: RefCell<Option<Supply>> = const { RefCell::new(None) };
}

fn with_supply<T>(use_it: impl FnOnce(&mut Supply) -> T) -> Option<T> {
    SUPPLY.with(|supply| supply.borrow_mut().as_mut().map(use_it))
}

/// Installs a power supply for this thread. The power stays on until [`cut_at`] sets a cut.
pub fn plug_in(undo_directory: &Path, loss: Loss, watch: Rc<Watch>, flags: BTreeSet<PathBuf>) {
    fs::create_dir_all(undo_directory).unwrap();
    let supply = Supply {
        loss,
        cut_at: None,
        changes: 0,
        node: 0,
        off: None,
        undo_directory: undo_directory.to_path_buf(),
        kept: 0,
        names: Vec::new(),
        contents: Vec::new(),
        immutable: flags,
        watch: Some(watch),
        hook: None,
        space: None,
        last: String::new(),
    };
    SUPPLY.with(|slot| *slot.borrow_mut() = Some(supply));
}

/// Removes this thread's power supply: later operations run without simulation.
pub fn unplug() {
    SUPPLY.with(|slot| *slot.borrow_mut() = None);
}

/// Whether this thread has a power supply.
#[must_use]
pub fn is_plugged_in() -> bool {
    with_supply(|_| ()).is_some()
}

/// Runs `work` with a new power supply that is cut before the `nth` change. Returns the result of `work` and the
/// prevented change; `None` if there were fewer changes.
pub fn cut_before<T>(
    nth: u64,
    loss: Loss,
    undo_directory: &Path,
    work: impl FnOnce() -> T,
) -> (T, Option<String>) {
    plug_in(undo_directory, loss, Rc::new(|_, _| ()), BTreeSet::new());
    cut_at(Some(nth));
    let result = work();
    let cut = off().map(|(_, change)| change);
    unplug();
    (result, cut)
}

/// Calls `hook` before each later change.
pub fn before_each(hook: Option<Rc<Hook>>) {
    with_supply(|s| s.hook = hook);
}

/// Lets `ask` report the faults of file systems. Without it they have none.
pub fn report_space(ask: Option<Rc<SpaceReport>>) {
    with_supply(|s| s.space = ask);
}

/// The simulated result of statvfs(2); `None` without a power supply.
pub(crate) fn space(directory: &Path) -> Option<(u64, Option<Fault>)> {
    let (ask, node) = with_supply(|s| (s.space.clone(), s.node))?;
    Some(ask.map_or((0, None), |ask| ask(node, directory)))
}

/// The paths with the immutable flag.
pub fn flags() -> BTreeSet<PathBuf> {
    with_supply(|s| s.immutable.clone()).unwrap_or_default()
}

/// Cuts the power before the `nth` change from now on.
pub fn cut_at(nth: Option<u64>) {
    with_supply(|s| (s.changes, s.cut_at) = (0, nth));
}

/// The node whose power was cut, and the change that the cut has prevented.
pub fn off() -> Option<(usize, String)> {
    with_supply(|s| s.off.map(|node| (node, s.last.clone()))).flatten()
}

/// Restores the node's power. All its changes that survived the cut are durable.
pub fn back() {
    with_supply(|s| {
        s.off = None;
        s.names.clear();
        s.contents.clear();
    });
}

/// Runs `work` with all its changes made by `node`.
pub fn as_node<T>(node: usize, work: impl FnOnce() -> T) -> T {
    let before = with_supply(|s| std::mem::replace(&mut s.node, node));
    let result = work();
    if let Some(before) = before {
        with_supply(|s| s.node = before);
    }
    result
}

/// Reads or sets the simulated immutable flag, because the real flag needs a privilege. `None` without a power supply.
pub(crate) fn flag(path: &Path, set: Option<bool>) -> Option<io::Result<Option<bool>>> {
    let change = Change::Other("flag", path);
    with_supply(|_| ())?;
    if let Some(set) = set {
        let noted = apply(change, || {
            with_supply(|s| match set {
                true => s.immutable.insert(path.to_path_buf()),
                false => s.immutable.remove(path),
            });
            Ok(())
        });
        if let Err(error) = noted {
            return Some(Err(error));
        }
    }
    with_supply(|s| Ok(Some(s.immutable.contains(path))))
}

/// Keeps a temporary file when it is dropped, as a power cut would leave it behind.
pub(crate) fn keep_after_cut(mut file: tempfile::NamedTempFile) -> tempfile::NamedTempFile {
    file.disable_cleanup(with_supply(|_| ()).is_some());
    file
}

/// Makes a change unless the node's power is off.
pub fn apply<T>(change: Change<'_>, change_disk: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let Some(on) = with_supply(|s| s.admit(&change)) else {
        return change_disk();
    };
    if !on {
        return Err(io::Error::other("the power is off"));
    }
    if let Some((Some(hook), node)) = with_supply(|s| (s.hook.clone(), s.node)) {
        hook(node, &change)?;
    }
    let before = with_supply(|s| s.previous(&change)).flatten();
    let result = change_disk();
    if result.is_ok() {
        with_supply(|s| s.record(&change, before));
    }
    let watch = with_supply(|s| (s.watch.clone(), s.node));
    if let Some((Some(watch), node)) = watch {
        watch(node, &change);
    }
    result
}

impl Supply {
    /// Counts the change, and cuts the power if it is due. Returns whether the current node has power.
    fn admit(&mut self, change: &Change<'_>) -> bool {
        if self.off == Some(self.node) {
            return false;
        }
        if !self.is_cut_point(change) {
            return true;
        }
        self.changes += 1;
        if self.cut_at == Some(self.changes) {
            self.off = Some(self.node);
            self.last = describe(change);
            self.cut(change);
            return false;
        }
        true
    }

    /// Whether a power cut before this change is worth simulating. False if another cut point gives the same disk
    /// state.
    fn is_cut_point(&self, change: &Change<'_>) -> bool {
        match change {
            // A cut before a sync is equivalent to a cut before the next change or, if unsynced changes are lost, to an
            // earlier cut.
            Change::Sync(_) | Change::SyncDirectory(_) | Change::SyncAll(_) => return false,
            // Only its own process uses a temporary file, so one cut before the rename to its final name is enough.
            Change::Write(file) => {
                let path = path_of(file);
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                if name.starts_with(TEMPORARY_PREFIX) {
                    return false;
                }
            }
            _ => {}
        }
        let hit = |node: &usize| *node == self.node;
        self.loss == Loss::Nothing
            || self.names.iter().any(|(node, _)| hit(node))
            || self.contents.iter().any(|(node, _)| hit(node))
    }

    fn cut(&mut self, change: &Change<'_>) {
        if let Change::RemoveTree(path) = change {
            remove_half(path);
        }
        if self.loss == Loss::Nothing {
            return;
        }
        let hit = self.node;
        for (node, file) in std::mem::take(&mut self.contents) {
            if node == hit {
                let half = file.metadata().unwrap().len() / 2;
                file.set_len(half).unwrap();
            }
        }
        for (node, name) in std::mem::take(&mut self.names).into_iter().rev() {
            if node == hit {
                name.undo();
            }
        }
    }

    /// Saves what is needed to take the change back.
    fn previous(&mut self, change: &Change<'_>) -> Option<Previous> {
        if self.loss == Loss::Nothing {
            return None;
        }
        match change {
            Change::Rename(_, path) | Change::Remove(path) => Some(self.save(path)),
            _ => None,
        }
    }

    fn save(&mut self, path: &Path) -> Previous {
        match fs::symlink_metadata(path) {
            Ok(meta) if meta.is_symlink() => Previous::Link(fs::read_link(path).unwrap()),
            Ok(meta) if meta.is_dir() => Previous::Nothing,
            Ok(_) => {
                self.kept += 1;
                let saved = self.undo_directory.join(self.kept.to_string());
                fs::hard_link(path, &saved).unwrap();
                Previous::File(saved)
            }
            Err(_) => Previous::Nothing,
        }
    }

    fn record(&mut self, change: &Change<'_>, before: Option<Previous>) {
        // `/run` is a tmpfs and is empty after a power cut.
        let gone = |path: &Path| path.components().any(|c| c.as_os_str() == "run");
        let passing = match change {
            Change::Make(path) | Change::Remove(path) | Change::Rename(_, path) => gone(path),
            _ => false,
        };
        if self.loss == Loss::Nothing || passing {
            return;
        }
        let node = self.node;
        let before = before.unwrap_or(Previous::Nothing);
        match change {
            Change::Rename(from, to) => {
                self.names
                    .push((node, NameChange::Renamed(real(from), real(to), before)));
            }
            Change::Exchange(one, other) => {
                self.names
                    .push((node, NameChange::Exchanged(real(one), real(other))));
            }
            Change::Make(path) => {
                let inode = fs::symlink_metadata(path).unwrap().ino();
                self.names.push((node, NameChange::Made(real(path), inode)));
            }
            Change::Remove(path) => {
                self.names
                    .push((node, NameChange::Removed(real(path), before)));
            }
            Change::Write(file) => {
                let known = |(whose, other): &(usize, File)| {
                    *whose == node && identity(other) == identity(file)
                };
                if !self.contents.iter().any(known) {
                    self.contents.push((node, file.try_clone().unwrap()));
                }
            }
            Change::Sync(file) => {
                let synced = identity(file);
                self.contents.retain(|(_, other)| identity(other) != synced);
            }
            Change::SyncDirectory(path) => {
                let path = fs::canonicalize(path).unwrap();
                self.names.retain(|(_, name)| !name.is_in(&path));
            }
            Change::SyncAll(path) => {
                let path = fs::canonicalize(path).unwrap();
                self.names.retain(|(_, name)| !name.is_below(&path));
                self.contents
                    .retain(|(_, file)| !path_of(file).starts_with(&path));
            }
            Change::RemoveTree(_) | Change::Other(..) => {}
        }
    }
}

impl NameChange {
    fn paths(&self) -> Vec<&Path> {
        match self {
            Self::Renamed(a, b, _) | Self::Exchanged(a, b) => vec![a, b],
            Self::Made(path, _) | Self::Removed(path, _) => vec![path],
        }
    }

    fn is_in(&self, directory: &Path) -> bool {
        self.paths()
            .iter()
            .any(|path| path.parent() == Some(directory))
    }

    fn is_below(&self, directory: &Path) -> bool {
        self.paths().iter().all(|path| path.starts_with(directory))
    }

    /// Takes the change back. If a parent directory has already been taken back, there is nothing left to do.
    fn undo(self) {
        match self {
            Self::Renamed(from, to, before) => {
                if fs::rename(&to, &from).is_ok() {
                    before.put_back(&to);
                }
            }
            Self::Exchanged(one, other) => {
                let aside = one.with_extension("undone");
                if fs::rename(&one, &aside).is_ok() {
                    fs::rename(&other, &one).unwrap();
                    fs::rename(&aside, &other).unwrap();
                }
            }
            Self::Made(path, inode) => {
                if let Ok(meta) = fs::symlink_metadata(&path) {
                    if meta.ino() == inode && meta.is_dir() {
                        fs::remove_dir_all(&path).unwrap();
                    } else if meta.ino() == inode {
                        fs::remove_file(&path).unwrap();
                    }
                }
            }
            Self::Removed(path, before) => {
                if fs::symlink_metadata(&path).is_err() {
                    before.put_back(&path);
                }
            }
        }
    }
}

impl Previous {
    fn put_back(self, path: &Path) {
        // The parent directory may no longer exist.
        let _ = match self {
            Self::Nothing => Ok(()),
            Self::Link(target) => symlink(target, path),
            Self::File(saved) => fs::hard_link(saved, path),
        };
    }
}

/// The paths whose content or entries a change concerns.
pub fn paths(change: &Change<'_>) -> Vec<PathBuf> {
    match change {
        Change::Rename(one, other) | Change::Exchange(one, other) => {
            vec![one.to_path_buf(), other.to_path_buf()]
        }
        Change::Make(path)
        | Change::Remove(path)
        | Change::RemoveTree(path)
        | Change::SyncDirectory(path)
        | Change::SyncAll(path)
        | Change::Other(_, path) => vec![path.to_path_buf()],
        Change::Write(file) | Change::Sync(file) => vec![path_of(file)],
    }
}

/// A change as text, for the message of a failed test.
pub fn describe(change: &Change<'_>) -> String {
    let (what, path) = match change {
        Change::Rename(_, to) => ("rename to", to.to_path_buf()),
        Change::Exchange(one, _) => ("exchange", one.to_path_buf()),
        Change::Make(path) => ("make", path.to_path_buf()),
        Change::Remove(path) => ("remove", path.to_path_buf()),
        Change::RemoveTree(path) => ("remove all of", path.to_path_buf()),
        Change::Write(file) => ("write", path_of(file)),
        Change::Sync(file) => ("sync", path_of(file)),
        Change::SyncDirectory(path) | Change::SyncAll(path) => ("sync", path.to_path_buf()),
        Change::Other(what, path) => (*what, path.to_path_buf()),
    };
    format!("{what} {}", path.display())
}

fn identity(file: &File) -> (u64, u64) {
    let meta = file.metadata().unwrap();
    (meta.dev(), meta.ino())
}

/// The path with its parent directory resolved, because links may lead to the same file.
fn real(path: &Path) -> PathBuf {
    let parent = fs::canonicalize(path.parent().unwrap()).unwrap();
    parent.join(path.file_name().unwrap())
}

fn path_of(file: &File) -> PathBuf {
    use std::os::fd::AsRawFd;
    fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap()
}

/// Removes half of a directory's entries, as an interrupted removal does.
fn remove_half(path: &Path) {
    let Ok(entries) = fs::read_dir(path) else {
        return;
    };
    let mut all: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    all.sort();
    for path in all.iter().take(all.len().div_ceil(2)) {
        if path.is_dir() && !path.is_symlink() {
            fs::remove_dir_all(path).unwrap();
        } else {
            fs::remove_file(path).unwrap();
        }
    }
}

//! Repairs a dqlite state directory. A whole copy of the directory is repaired and verified, and then replaces the
//! original in one rename. The original is never written to, and is kept.
//!
//! Everything happens in a folder beside the directory, `NAME.repair-DATE`, on the same file system:
//!
//! | | |
//! |---|---|
//! | `journal.json` | the phase of the repair |
//! | `state` | the copy while it is being made; the original after the exchange |
//!
//! A crash before the exchange leaves the directory as it was, and one after the exchange leaves the repaired one. The
//! next call for the same directory deletes an unfinished copy, or records the end of the repair.

mod busy;
mod exchange;
mod journal;

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use two_node_ha_command::Interrupt;
use two_node_ha_disk::{FileError, io_error};
use two_node_ha_dqlite::repair::{ApplyError, Plan, PlanError, apply};
use two_node_ha_dqlite::{Report, ScanError, Verdict, assess, scan};

pub use exchange::{Fingerprint, fingerprint, undo};
pub use journal::is_aside;
use journal::{Inode, Journal, Phase};
use two_node_ha_disk::{self as disk, effects, tree};

/// Why a directory was not repaired.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] FileError),
    #[error("no copy could be made, and nothing was changed: {0}")]
    Copy(#[from] disk::Error),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("the copy could not be repaired, and nothing was changed: {0}")]
    Apply(#[from] ApplyError),
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The repaired copy differs from what the plan promises. The copy is kept.
    #[error(
        "the repaired copy in {} is not what was expected ({}), and nothing was changed: please \
         report this, with the output of `two-node-ha raft inspect` of both",
        copy.display(), detail
    )]
    Unexpected { copy: PathBuf, detail: String },
    #[error(
        "{} is in use: {user}. Stop it, and make sure that nothing starts it again (for the snap: `snap stop k8s`, \
         and on a node of the cluster `crm node standby` first)",
        dir.display()
    )]
    Busy {
        dir: PathBuf,
        /// The process that uses the directory, as text.
        user: String,
    },
    #[error(
        "{} is a mount point, so that no copy can take its place: repair a copy of it, or mount it \
         elsewhere",
        .0.display()
    )]
    MountPoint(PathBuf),
    #[error("{} has changed while its copy was repaired: nothing was done, try again", .0.display())]
    Changed(PathBuf),
    #[error(
        "a copy of {} needs {needed} bytes more than the {free} that are free beside it: nothing \
         was done",
        dir.display()
    )]
    NoRoom {
        dir: PathBuf,
        /// The missing space, in bytes.
        needed: u64,
        /// The free space, in bytes.
        free: u64,
    },
    #[error("{} is invalid: {detail}. It was not touched", path.display())]
    Journal { path: PathBuf, detail: String },
    #[error("{}: {detail}", aside.display())]
    NothingToUndo {
        /// The folder beside the directory.
        aside: PathBuf,
        detail: String,
    },
}

/// The result of a repair.
#[derive(Debug)]
pub struct Repaired {
    /// The directory as it is now.
    pub report: Report,
    /// The folder with the original in it.
    pub aside: PathBuf,
}

impl Repaired {
    pub fn original(&self) -> PathBuf {
        self.aside.join(STATE)
    }
}

/// What the clean-up found of an interrupted repair.
#[derive(Debug)]
pub enum Leftover {
    /// The repair had changed nothing. Its unfinished copy was deleted.
    Cleared(PathBuf),
    /// The repair had completed, but had not recorded that yet.
    Finished(PathBuf),
}

const STATE: &str = "state";

/// Resolves symlinks in `dir`. Fails for a mount point, which a rename cannot replace.
pub fn place(dir: &Path) -> Result<PathBuf, Error> {
    let real = dir.canonicalize().map_err(io_error("find", dir))?;
    let own = fs::metadata(&real).map_err(io_error("look at", &real))?;
    let parent = real
        .parent()
        .ok_or_else(|| Error::MountPoint(real.clone()))?;
    let above = fs::metadata(parent).map_err(io_error("look at", parent))?;
    if own.dev() != above.dev() {
        return Err(Error::MountPoint(real));
    }
    Ok(real)
}

/// Held during a repair. Without it, a concurrent repair could mistake this one's files for leftovers and delete them.
#[derive(Debug)]
pub struct Lock {
    _held: Flock<File>,
}

/// Locks out other repairs in the same folder. The lock leaves no file behind.
pub fn lock(dir: &Path) -> Result<Lock, Error> {
    // The lock is on the parent: the directory itself is replaced by the exchange.
    let parent = dir.parent().unwrap_or(dir);
    let folder = File::open(parent).map_err(io_error("open", parent))?;
    match Flock::lock(folder, FlockArg::LockExclusiveNonblock) {
        Ok(held) => Ok(Lock { _held: held }),
        Err((_, Errno::EWOULDBLOCK)) => Err(Error::Busy {
            dir: dir.to_owned(),
            user: format!("another repair in {} is under way", parent.display()),
        }),
        Err((_, errno)) => Err(io_error("lock", parent)(errno.into()).into()),
    }
}

/// Fails if a process uses the directory, and names the process.
pub fn not_in_use(dir: &Path) -> Result<(), Error> {
    match busy::user(dir).map_err(io_error("see who uses", dir))? {
        None => Ok(()),
        Some(user) => Err(Error::Busy {
            dir: dir.to_owned(),
            user,
        }),
    }
}

/// Cleans up after interrupted repairs of this directory. The caller has its [`lock`].
pub fn clear_up(dir: &Path) -> Result<Vec<Leftover>, Error> {
    let mut leftovers = Vec::new();
    for (aside, journal) in journal::all(dir)? {
        match journal.as_ref().map(|journal| (journal, journal.phase)) {
            Some((_, Phase::Done | Phase::Undone)) => {}
            Some((journal, Phase::Exchanging)) if exchange::is_done(dir, journal)? => {
                exchange::settle(dir, &aside, journal)?;
                leftovers.push(Leftover::Finished(aside));
            }
            Some((_, Phase::Building | Phase::Exchanging)) | None => {
                tree::remove_if_there(&aside).map_err(io_error("remove", &aside))?;
                leftovers.push(Leftover::Cleared(aside));
            }
        }
    }
    Ok(leftovers)
}

/// Carries out a plan. The caller holds the directory's [`lock`]. `progress` receives the bytes copied so far, and
/// `interrupt` cancels the copying.
///
/// An error or a cancellation before the exchange leaves the directory unchanged. After a later error the repaired copy
/// is in place, and the next [`clear_up`] records that.
pub fn repair(
    dir: &Path,
    plan: &Plan,
    interrupt: &Interrupt,
    progress: &mut dyn FnMut(u64),
) -> Result<Repaired, Error> {
    not_in_use(dir)?;
    let before = fingerprint(dir)?;
    room_for(dir)?;
    let original = Inode::of(dir)?;
    let aside = journal::new_aside(dir)?;
    let mut journal = Journal::new(dir, original, plan);
    journal.write(&aside)?;
    let copy = aside.join(STATE);
    let result = match build(dir, &copy, plan, (interrupt, progress)) {
        // The directory changed during the repair, so the plan and the copy are stale.
        _ if fingerprint(dir)? != before => Err(Error::Changed(dir.to_owned())),
        result => result.and_then(|()| not_in_use(dir)),
    };
    if let Err(error) = result {
        if !matches!(error, Error::Unexpected { .. }) {
            let _ = tree::remove_if_there(&aside);
        }
        return Err(error);
    }
    journal.phase = Phase::Exchanging;
    journal.other = Some(Inode::of(&copy)?);
    journal.write(&aside)?;
    if let Err(error) = effects::exchange(&copy, dir) {
        let _ = tree::remove_if_there(&aside);
        return Err(io_error("exchange for its copy", dir)(error).into());
    }
    exchange::settle(dir, &aside, &journal)?;
    let report = assess(&plan.scope.of(scan(dir)?));
    Ok(Repaired { report, aside })
}

/// Makes the copy and repairs it.
fn build(
    dir: &Path,
    copy: &Path,
    plan: &Plan,
    (interrupt, progress): (&Interrupt, &mut dyn FnMut(u64)),
) -> Result<(), Error> {
    tree::copy(dir, copy, interrupt, progress)?;
    let mut applied = Ok(());
    effects::apply(effects::Change::Other("repair", copy), || {
        applied = apply(copy, plan);
        Ok(())
    })
    .map_err(io_error("repair", copy))?;
    applied?;
    let report = assess(&plan.scope.of(scan(copy)?));
    // Do not compare the whole report: its list of non-dqlite files may include sockets, which the copy lacks.
    if report.verdict == Verdict::Sound
        && (report.last_index, report.last_term) == (plan.after.last_index, plan.after.last_term)
        && report.segments == plan.after.segments
        && report.configuration == plan.after.configuration
    {
        return Ok(());
    }
    Err(Error::Unexpected {
        copy: copy.to_owned(),
        detail: format!(
            "{:?}, last index {} of term {}, instead of {} of term {}",
            report.verdict,
            report.last_index,
            report.last_term,
            plan.after.last_index,
            plan.after.last_term
        ),
    })
}

/// Checks that a copy fits beside the directory, with a reserve.
fn room_for(dir: &Path) -> Result<(), Error> {
    const SPARE: u64 = 16 << 20;
    let parent = dir.parent().unwrap_or(dir);
    let room = nix::sys::statvfs::statvfs(parent)
        .map_err(|errno| io_error("look at the free space of", parent)(errno.into()))?;
    let free = room.blocks_available().saturating_mul(room.fragment_size());
    let size = tree::size(dir)
        .map_err(io_error("read", dir))?
        .saturating_add(SPARE);
    match size.checked_sub(free) {
        None | Some(0) => Ok(()),
        Some(needed) => Err(Error::NoRoom {
            dir: dir.to_owned(),
            needed,
            free,
        }),
    }
}

#[cfg(test)]
pub mod tests;

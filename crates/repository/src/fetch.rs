//! Reads a backup. That takes no lock, so it works beside a dead node's, and on a repository that is read-only.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use two_node_ha_disk::{effects, io_error, list_if_there, private_directory, tree};
use two_node_ha_host::lock;
use two_node_ha_versioned::Versioned as _;

use crate::catalog::Backup;
use crate::error::Error;
use crate::inventory::measure;
use crate::manifest::{DATASTORE, MANIFEST, Manifest, Saved, choose_size, is_claim_name};
use crate::restic::Restic;

/// The largest manifest.
const LARGEST: u64 = 16 << 20;

/// Returns the backup of the datastore, in a file without a name, and the list of the claims. The caller has the lock for backups.
pub fn open(restic: &Restic<'_>, backup: &Backup) -> Result<(File, Manifest), Error> {
    let inbox = restic.scratch().join("inbox");
    tree::remove_if_there(&inbox)
        .and_then(|()| private_directory(&inbox))
        .map_err(io_error("create", &inbox))?;
    // Not by `latest`, which fails if any other snapshot is damaged.
    let snapshot = backup.datastore_snapshot.as_deref().unwrap_or("none");
    let fetched = restic.read(
        &[
            "restore",
            "--no-lock",
            "--no-cache",
            snapshot,
            "--target",
            ".",
        ],
        &inbox,
        &|| Ok(()),
    );
    let [datastore, manifest] = [DATASTORE, MANIFEST].map(|name| File::open(inbox.join(name)));
    tree::remove_if_there(&inbox).map_err(io_error("delete", &inbox))?;
    fetched?;
    let unsound = |name: &str, why: &dyn ToString| {
        Error::Unsound(format!("{name} in {}", backup.name), why.to_string())
    };
    let text = manifest
        .and_then(|file| io::read_to_string(file.take(LARGEST)))
        .map_err(|why| unsound(MANIFEST, &why))?;
    let manifest =
        Manifest::from_json(text.as_bytes()).map_err(|why| unsound(MANIFEST, &why.clause()))?;
    if !manifest
        .claims
        .iter()
        .map(|one| &one.claim)
        .chain(manifest.missing.keys())
        .all(|name| is_claim_name(name))
    {
        return Err(unsound(MANIFEST, &"it has a name that no claim can have"));
    }
    Ok((datastore.map_err(|why| unsound(DATASTORE, &why))?, manifest))
}

/// Raises what the claims need by the holes that restic may fill. Even with `--sparse` it fills the small ones.
pub fn allow_for_holes(restic: &Restic<'_>, claims: &mut [Saved]) -> Result<(), Error> {
    let makes_holes = makes_holes(restic)?;
    for one in claims {
        one.needs =
            one.needs
                .max(measure_filled(one).min(if makes_holes { one.size } else { u64::MAX }));
    }
    Ok(())
}

fn measure_filled(saved: &Saved) -> u64 {
    choose_size(
        saved.files,
        saved.bytes.saturating_add(saved.files.saturating_mul(4096)),
    )
}

/// Since restic 0.15.
fn makes_holes(restic: &Restic<'_>) -> Result<bool, Error> {
    Ok(
        io::read_to_string(restic.ask(&["restore", "--help"], Restic::PATIENCE)?)
            .is_ok_and(|help| help.contains("--sparse")),
    )
}

/// Makes `data`, which no pod has, what the claim was. The files are compared and flushed when it returns.
pub fn fill(restic: &Restic<'_>, backup: &Backup, saved: &Saved, data: &Path) -> Result<(), Error> {
    let unsound = |why| Error::Unsound(format!("copy of {} in {}", saved.claim, backup.name), why);
    let snapshot = backup
        .claims_snapshot
        .as_ref()
        .ok_or_else(|| unsound("the snapshot of the claims is gone".into()))?;
    let watch = &|| {
        if lock::is_held(&restic.paths.storage_leaving()).unwrap_or(false) {
            Err(Error::StorageLeft)
        } else {
            Ok(())
        }
    };
    let aside = data.with_file_name("fetched");
    clear(data)
        .and_then(|()| tree::remove_if_there(&aside))
        .map_err(io_error("empty", data))?;

    let pattern = saved.locate(Path::new("/")).display().to_string();
    let mut words = vec![
        "restore",
        "--no-lock",
        "--verify",
        snapshot,
        "--include",
        &pattern,
        "--target",
        ".",
    ];
    // Otherwise what a database has preallocated stays so.
    words.extend(
        (measure_filled(saved) > saved.needs && makes_holes(restic)?).then_some("--sparse"),
    );
    restic.run(&words, data, watch)?;
    let (top, wanted) = (saved.locate(data), (saved.files, saved.bytes));
    let found = measure(&top, watch)?;
    if (found.0, found.1) != wanted || !top.symlink_metadata().is_ok_and(|top| top.is_dir()) {
        return Err(unsound(format!(
            "it has {} files with {} bytes, and had {} with {}",
            found.0, found.1, wanted.0, wanted.1
        )));
    }
    // It was made below `data`, so it has that quota.
    effects::rename(&top, &aside)
        .and_then(|()| clear(data))
        .and_then(|()| effects::rename(&aside, data))
        .and_then(|()| Ok(rustix::fs::syncfs(File::open(data)?)?))
        .map_err(|why| io_error("put the files into", data)(why).into())
}

fn clear(directory: &Path) -> io::Result<()> {
    list_if_there(directory)?.iter().try_for_each(|entry| {
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}

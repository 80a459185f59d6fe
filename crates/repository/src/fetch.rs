//! Reads the snapshot of a backup's datastore. That takes no lock, so it works beside a dead node's, and on a repository
//! that is read-only.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::path::Path;

use two_node_ha_config::rounded_size;
use two_node_ha_disk::io_error;
use two_node_ha_disk::space::measure_spare;
use two_node_ha_versioned::Versioned as _;

use crate::catalog::Backup;
use crate::cause::shorten;
use crate::error::Error;
use crate::manifest::{DATASTORE, DESCRIPTIONS, MANIFEST, Manifest, is_claim_name};
use crate::program::Output;
use crate::restic::Restic;

/// Every file that is taken out of that snapshot, with its largest size. The claims' own files have their quotas.
const LIMITS: [(&str, u64); 3] = [
    (MANIFEST, 16 << 20),
    (DATASTORE, 64 << 30),
    (DESCRIPTIONS, 16 << 30),
];
/// A later version may add files. They are passed over, up to this size in all.
const OTHERS: u64 = 64 << 30;

/// Its files have no names.
#[derive(Debug)]
pub struct Opened {
    pub datastore: File,
    pub manifest: Manifest,
    /// Of the claims' files. A backup of version 0.4.0 has none.
    pub descriptions: Option<File>,
}

pub fn open(restic: &Restic<'_>, backup: &Backup) -> Result<Opened, Error> {
    let unsound = |name: &str, why: &dyn ToString| {
        Error::Unsound(
            format!("{name} in {}", backup.name),
            shorten(&why.to_string()),
        )
    };
    // Not by `latest`, which fails if any other snapshot is damaged.
    let snapshot = backup.datastore_snapshot.as_deref().unwrap_or("none");
    let mut files = BTreeMap::new();
    let mut unpack = |from: &mut dyn Read| {
        files = take_files(from, &restic.scratch(), &unsound)?;
        Ok(())
    };
    let words = ["dump", "--quiet", "--no-lock", "--no-cache", snapshot, "/"];
    restic.call(
        &words,
        Path::new("/"),
        &|| Ok(()),
        Output::Consumed(&mut unpack),
    )?;
    let mut take = |name| {
        files
            .remove(name)
            .ok_or_else(|| unsound(name, &"it is missing"))
    };
    let text = io::read_to_string(take(MANIFEST)?).map_err(|why| unsound(MANIFEST, &why))?;
    let manifest =
        Manifest::from_json(text.as_bytes()).map_err(|why| unsound(MANIFEST, &why.clause()))?;
    let names = manifest.claims.iter().map(|one| &one.claim);
    if !names
        .chain(manifest.missing.keys())
        .all(|name| is_claim_name(name))
    {
        return Err(unsound(MANIFEST, &"it has a name that no claim can have"));
    }
    let is_described = manifest.claims.iter().any(|one| one.description.is_some());
    Ok(Opened {
        datastore: take(DATASTORE)?,
        descriptions: is_described.then(|| take(DESCRIPTIONS)).transpose()?,
        manifest,
    })
}

/// Each size is checked before the first byte is written.
fn take_files(
    from: &mut dyn Read,
    scratch: &Path,
    unsound: &dyn Fn(&str, &dyn ToString) -> Error,
) -> Result<BTreeMap<&'static str, File>, Error> {
    let (mut files, mut others) = (BTreeMap::new(), 0_u64);
    let unreadable = |why: io::Error| unsound("snapshot", &why);
    for member in tar::Archive::new(from).entries().map_err(unreadable)? {
        let mut member = member.map_err(unreadable)?;
        let path = member.path_bytes().into_owned();
        let Some((name, limit)) = LIMITS.into_iter().find(|(name, _)| name.as_bytes() == path)
        else {
            others = others
                .saturating_add(member.size())
                .saturating_add(OTHERS / 1000);
            if others > OTHERS {
                return Err(unsound(
                    "snapshot",
                    &"it has files that belong to no backup",
                ));
            }
            continue;
        };
        let spare = measure_spare(scratch).map_err(io_error("measure", scratch))?;
        if !member.header().entry_type().is_file() || member.size() > limit {
            let why = format!("it is no regular file of at most {}", rounded_size(limit));
            return Err(unsound(name, &why));
        } else if member.size() > spare {
            return Err(Error::NoScratch(name, member.size(), scratch.into()));
        }
        let copied = tempfile::tempfile_in(scratch).and_then(|mut file| {
            io::copy(&mut member, &mut file)?;
            file.rewind().map(|()| file)
        });
        files.insert(name, copied.map_err(io_error("fetch a file to", scratch))?);
    }
    Ok(files)
}

//! The return as the spare of the peer's epoch. A new spare directory is built from the voter's bundle, beside
//! the old one, and exchanged with it.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use two_node_ha_disk::{atomic, effects, space, tree};
use two_node_ha_dqlite::{NodeInfo, Role};
use two_node_ha_node::database::{CLUSTER_FILES, is_raft_file, raft_directory};
use two_node_ha_planner::Database;
use two_node_ha_protocol::peer::{LARGE_FILE, SMALL_FILE};

use super::identity::{copy_identity_files, replace_info};
use crate::effect::{Error, StepContext, files};

impl StepContext<'_> {
    pub(super) fn rebuild(&self, database: Database, bundle: &Path) -> Result<(), Error> {
        let spare = self.paths.spare(database);
        let new = tree::staging_name(&spare);
        // After a crash this directory is either a new one that was not yet exchanged, or the old one.
        let ready = spare.with_file_name(format!(".{database}.ready"));
        if ready.exists() {
            self.quarantine(&ready, database)?;
        }
        files::remove_tree(&new)?;
        // Raft's files are left out: their terms and entries belong to an earlier epoch.
        copy_identity_files(&spare, &new)?;
        let raft = raft_directory(database, &new);
        let me = NodeInfo {
            role: Role::Spare,
            ..self.identity(database)?
        };
        self.note_identity(database, &me)?;
        self.mend(database, &me, &new)?;
        files::private_directory(&raft)?;
        replace_info(&raft, &me)?;
        for name in CLUSTER_FILES {
            let from = bundle.join(format!("{database}.{name}"));
            match std::fs::read(&from) {
                Ok(content) => files::write(&new.join(name), &content)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(Error::io("reading", &from)(error)),
            }
        }
        // A voter with version 0.5.0 sends the tarballs of `k8sd cluster-recover` if version 0.1 has begun its epoch.
        let tarball = bundle.join(format!("{database}.tar.gz"));
        match (tarball.exists(), database) {
            // k8sd unpacks its tarball when it starts, and with it the members' addresses and the trust store
            // (k8s-snap, cluster_recover.go).
            (true, Database::K8sd) => copy_private(&tarball, &new.join("recovery_db.tar.gz"))?,
            (true, _) => unpack(&tarball, &raft)?,
            (false, _) => {
                self.create_spare_without_log(database, bundle, &raft, &me)?;
                self.replace_trust_store(database, bundle, &new)?;
            }
        }
        files::sync_directory(&raft)?;
        files::sync_directory(&new)?;
        // The exchange leaves this node with an identity at every moment. Before it the new directory is renamed,
        // because a directory under the staging name is removed by the next attempt.
        files::rename_new(&new, &ready)?;
        files::exchange(&ready, &spare)?;
        self.quarantine(&ready, database)
    }
}

/// Copies a file, with the mode 0600 from the first byte.
fn copy_private(from: &Path, to: &Path) -> Result<(), Error> {
    let copy = || -> io::Result<()> {
        let mut source = File::open(from)?;
        let target = effects::create_private(to)?;
        effects::write(&mut source, &target)?;
        effects::sync(&target)
    };
    copy().map_err(Error::io("writing", to))
}

/// The largest number of entries in an archive. Raft keeps some ten files and closes a segment for each 8 MiB, so this
/// is a log of half a terabyte.
const MOST_ENTRIES: usize = 1 << 16;

/// The largest size of an archive beyond its files, in bytes: headers and padding.
const AROUND: u64 = 2 * 512 * MOST_ENTRIES as u64;

/// Unpacks raft's files and `cluster.yaml` from a recovery tarball. Everything else in it is the peer's own.
///
/// Only the last component of each name is used, so that no entry can be written outside. An archive of half a megabyte
/// may contain as many gigabytes: only small files are read into memory, and the rest is limited by the free space.
fn unpack(tarball: &Path, into: &Path) -> Result<(), Error> {
    let room = space::free_for_received_data(into).map_err(Error::io("looking at", into))?;
    unpack_within(tarball, into, room.min(LARGE_FILE))
}

fn unpack_within(tarball: &Path, into: &Path, most: u64) -> Result<(), Error> {
    let too_much = |what: String| io::Error::new(io::ErrorKind::StorageFull, what);
    let unpack = || -> io::Result<usize> {
        let stream = GzDecoder::new(File::open(tarball)?).take(most.saturating_add(AROUND));
        let mut archive = tar::Archive::new(stream);
        let mut unpacked = 0;
        let mut left = most;
        // Raw, because the library would otherwise read long names into memory, whatever their size. Raft has none.
        for (number, entry) in archive.entries()?.raw(true).enumerate() {
            if number >= MOST_ENTRIES {
                return Err(too_much(format!("it has more than {MOST_ENTRIES} entries")));
            }
            let mut entry = entry?;
            if !entry.header().entry_type().is_file() {
                continue;
            }
            let path: PathBuf = entry.path()?.into_owned();
            let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
                continue;
            };
            if name == "cluster.yaml" {
                let mut text = Vec::new();
                (&mut entry).take(SMALL_FILE + 1).read_to_end(&mut text)?;
                if text.len() as u64 > SMALL_FILE {
                    return Err(too_much(format!(
                        "its {name} has more than {SMALL_FILE} bytes"
                    )));
                }
                atomic::replace(&into.join(name), &text)?;
            } else if is_raft_file(name) && name != "dqlite-lock" {
                left = left.checked_sub(entry.size()).ok_or_else(|| {
                    too_much(format!(
                        "{name} is more than the {most} bytes that may be unpacked"
                    ))
                })?;
                let target = effects::create_private(&into.join(name))?;
                let written = effects::write(&mut entry, &target)?;
                if written < entry.size() {
                    return Err(io::Error::new(
                        io::ErrorKind::UnexpectedEof,
                        format!("{name} is cut off"),
                    ));
                }
                effects::sync(&target)?;
                unpacked += 1;
            }
        }
        Ok(unpacked)
    };
    match unpack().map_err(Error::io("unpacking", tarball))? {
        0 => Err(Error::peer(format!(
            "{} holds none of raft's files",
            tarball.display()
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::testing::tarball;

    #[test]
    fn only_rafts_files_and_the_members_come_out_of_a_bundle_and_none_leads_outside() {
        let dir = tempfile::tempdir().unwrap();
        let into = dir.path().join("into");
        std::fs::create_dir(&into).unwrap();
        let tarball = tarball(
            dir.path(),
            &[
                ("k8s-dqlite/cluster.yaml", "members"),
                ("./open-1", "entries"),
                ("../../0000000000000001-0000000000000002", "segment"),
                ("info.yaml", "the other's"),
                ("cluster.key", "the other's"),
            ],
        );
        unpack(&tarball, &into).unwrap();
        let mut names: Vec<_> = std::fs::read_dir(&into)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert_eq!(
            names,
            [
                "0000000000000001-0000000000000002",
                "cluster.yaml",
                "open-1"
            ]
        );
    }

    /// An archive with entries of these names, kinds and sizes, all zeros.
    fn bomb(dir: &Path, entries: &[(&str, tar::EntryType, u64)]) -> PathBuf {
        let path = dir.join("bomb.tar.gz");
        let file = File::create(&path).unwrap();
        let gz = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
        let mut builder = tar::Builder::new(gz);
        for (name, kind, size) in entries {
            let mut header = tar::Header::new_gnu();
            header.set_path(name).unwrap();
            header.set_entry_type(*kind);
            header.set_size(*size);
            header.set_cksum();
            builder.append(&header, io::repeat(0).take(*size)).unwrap();
        }
        builder.into_inner().unwrap().finish().unwrap();
        path
    }

    #[test]
    fn of_an_archive_no_more_is_unpacked_than_there_is_room_for_however_small_it_is() {
        let file = tar::EntryType::Regular;
        for (entries, why) in [
            (
                vec![("cluster.yaml", file, SMALL_FILE + 1)],
                "its cluster.yaml has more than",
            ),
            (
                vec![("open-1", file, 33 << 20)],
                "open-1 is more than the 33554432 bytes",
            ),
            (
                vec![("open-1", file, 30 << 20), ("open-2", file, 3 << 20)],
                "open-2 is more than the",
            ),
            // The size of skipped entries is limited, too.
            (vec![("other", file, 97 << 20), ("open-1", file, 1)], ""),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let tarball = bomb(dir.path(), &entries);
            let most = 32 << 20;
            assert!(fs::metadata(&tarball).unwrap().len() < 1 << 20);
            let error = unpack_within(&tarball, dir.path(), most)
                .unwrap_err()
                .to_string();
            assert!(error.contains(why), "{error}");
        }
        let dir = tempfile::tempdir().unwrap();
        let whole = bomb(
            dir.path(),
            &[
                ("cluster.yaml", file, SMALL_FILE),
                ("open-1", file, 1 << 20),
            ],
        );
        unpack_within(&whole, dir.path(), 1 << 20).unwrap();
        let many: Vec<_> = (0..=MOST_ENTRIES).map(|_| ("other", file, 0)).collect();
        let error = unpack(&bomb(dir.path(), &many), dir.path()).unwrap_err();
        assert!(
            error.to_string().contains("more than 65536 entries"),
            "{error}"
        );
    }

    #[test]
    fn a_long_name_is_no_way_to_fill_the_memory() {
        let dir = tempfile::tempdir().unwrap();
        let (long, file) = (tar::EntryType::GNULongName, tar::EntryType::Regular);
        for kind in [long, tar::EntryType::XHeader] {
            // A name of 96 MiB, which the library would read for the next entry.
            let tarball = bomb(dir.path(), &[("name", kind, 96 << 20), ("open-1", file, 4)]);
            let before = memory();
            unpack_within(&tarball, dir.path(), 96 << 20).unwrap();
            assert!(
                memory() < before + (64 << 10),
                "{kind:?}: from {before} to {} KiB",
                memory()
            );
            fs::remove_file(dir.path().join("open-1")).unwrap();
        }
    }

    /// The peak memory use of this process, in KiB.
    fn memory() -> u64 {
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let most = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .unwrap();
        most.trim().trim_end_matches(" kB").parse().unwrap()
    }

    #[test]
    fn a_bundle_without_raft_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let tarball = tarball(dir.path(), &[("cluster.yaml", "members")]);
        let error = unpack(&tarball, dir.path()).unwrap_err();
        assert!(
            error.to_string().contains("none of raft's files"),
            "{error}"
        );
    }

    #[test]
    fn headers_and_padding_do_not_count_against_the_room() {
        let dir = tempfile::tempdir().unwrap();
        let mut entries = vec![("other", tar::EntryType::Regular, 1); MOST_ENTRIES];
        entries[MOST_ENTRIES - 1].0 = "open-1";
        let room = MOST_ENTRIES as u64;
        unpack_within(&bomb(dir.path(), &entries), dir.path(), room).unwrap();
    }

    #[test]
    fn an_archive_that_ends_within_a_segment_is_refused_with_the_segments_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = tarball(dir.path(), &[("open-1", "entries")]);
        let whole = fs::read(&path).unwrap();
        let file = File::create(&path).unwrap();
        let mut cut = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
        // The header, and three bytes of the segment.
        io::copy(&mut GzDecoder::new(&whole[..]).take(512 + 3), &mut cut).unwrap();
        cut.finish().unwrap();
        let why = unpack(&path, dir.path()).unwrap_err().to_string();
        assert!(why.contains("open-1 is cut off"), "{why}");
    }
}

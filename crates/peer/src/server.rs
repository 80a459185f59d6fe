//! Answers the peer's requests. They arrive on a socket that only the forced command's account may open;
//! `two-node-ha peer serve` does nothing but carry bytes to it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use sha2::{Digest, Sha256};
use two_node_ha_disk::{SparseReader, beneath};
use two_node_ha_planner::Database;
use two_node_ha_planner::images::Digest as ImageDigest;
use two_node_ha_planner::record::StrayEntries;
use two_node_ha_planner::report::hex;
use two_node_ha_protocol::peer::{BundleFile, LONGEST_LINE, Request, Response};

/// A file that the peer may fetch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OfferedFile {
    pub database: Database,
    /// The name under which it is sent.
    pub name: String,
    /// The base directory. Symlinks below it are not followed: while the peer had the volume, it could have planted one
    /// that points to any file on this node.
    pub root: PathBuf,
    /// The file's path below `root`.
    pub relative_path: PathBuf,
}

/// The agent's interface to this server.
pub trait Agent {
    /// Answers a request for anything but files.
    fn answer(&self, request: Request) -> Response;
    /// The files of the bundle of `epoch`, if this node has it and is its voter. An error says why not.
    fn bundle(&self, epoch: u64) -> Result<Vec<OfferedFile>, String>;
    /// The stray entries that the recovery of the current epoch brought onto the volume.
    fn stray_entries(&self) -> BTreeMap<Database, StrayEntries>;
    /// Raft's files of a database that is stopped here. An error says why there are none.
    fn log(&self, database: Database) -> Result<Vec<OfferedFile>, String>;
    /// These blobs with their sizes, if they are parts of an image that the peer is to keep. An error says why not.
    fn open_blobs(
        &self,
        image: &ImageDigest,
        blobs: &[ImageDigest],
    ) -> Result<Vec<(File, u64)>, String>;
}

/// Serves a login that has one request, and one response.
pub fn serve(stream: UnixStream, agent: &dyn Agent) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(&stream)
        .take(LONGEST_LINE)
        .read_line(&mut line)?;
    let mut out = io::BufWriter::new(&stream);
    match Request::read(&line) {
        Err(reason) => respond(&mut out, &Response::Refused { reason })?,
        Ok(Request::Bundle { epoch, .. }) => {
            send(
                &mut out,
                (epoch, agent.stray_entries()),
                agent.bundle(epoch),
            )?;
        }
        // A log has no epoch.
        Ok(Request::Log { database, .. }) => {
            send(&mut out, (0, BTreeMap::new()), agent.log(database))?;
        }
        Ok(Request::Blobs { image, blobs, .. }) => match agent.open_blobs(&image, &blobs) {
            Err(reason) => respond(&mut out, &Response::Refused { reason })?,
            Ok(files) => {
                respond(&mut out, &Response::Taken)?;
                out.flush()?;
                for (file, size) in files {
                    io::copy(&mut file.take(size), &mut &stream)?;
                }
            }
        },
        Ok(request) => respond(&mut out, &agent.answer(request))?,
    }
    out.flush()
}

/// Announces files, and sends them.
fn send(
    out: &mut impl Write,
    (epoch, stray): (u64, BTreeMap<Database, StrayEntries>),
    files: Result<Vec<OfferedFile>, String>,
) -> io::Result<()> {
    match files.and_then(open) {
        Err(reason) => respond(out, &Response::Refused { reason }),
        Ok(opened) => {
            let files = opened.iter().map(|(file, _)| file.clone()).collect();
            let announced = Response::Bundle {
                epoch,
                files,
                astray: stray,
            };
            respond(out, &announced)?;
            for (file, content) in opened {
                io::copy(&mut content.take(file.length), out)?;
            }
            Ok(())
        }
    }
}

fn respond(out: &mut impl Write, response: &Response) -> io::Result<()> {
    serde_json::to_writer(&mut *out, response)?;
    out.write_all(b"\n")
}

/// How many zero bytes are sent after the data of an open segment. dqlite rejects padding that is shorter than a batch
/// header.
const ZEROS: u64 = 4096;

/// How much of a file is sent. dqlite allocates three open segments of 8 MiB in advance. The part without data is left
/// out: the segment is shorter, and has the same entries.
fn length(name: &str, file: &File) -> io::Result<u64> {
    let length = file.metadata()?.len();
    if !name.starts_with("open-") {
        return Ok(length);
    }
    Ok(length.min(SparseReader::end_of_data(file)?.saturating_add(ZEROS)))
}

/// Opens the files of a bundle, and computes their lengths and SHA-256 digests.
fn open(bundle: Vec<OfferedFile>) -> Result<Vec<(BundleFile, File)>, String> {
    bundle
        .into_iter()
        .map(|offered| {
            let measured = || -> io::Result<_> {
                let longest = BundleFile::longest(&offered.name);
                let mut file = beneath::open(&offered.root, &offered.relative_path, longest)?;
                let length = length(&offered.name, &file)?.min(longest);
                let mut digest = Sha256::new();
                let length = io::copy(&mut (&mut file).take(length), &mut digest)?;
                file.rewind()?;
                Ok((length, hex(&digest.finalize()), file))
            };
            let path = offered.root.join(&offered.relative_path);
            let (length, sha256, file) =
                measured().map_err(|error| format!("reading {}: {error}", path.display()))?;
            let announced = BundleFile {
                database: offered.database,
                name: offered.name,
                length,
                sha256,
            };
            Ok((announced, file))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::FileExt;

    use two_node_ha_protocol::peer::VERSION;

    /// A node whose database is stopped, with these files.
    struct Stopped(tempfile::TempDir);

    impl Agent for Stopped {
        fn answer(&self, request: Request) -> Response {
            panic!("nobody asked for {request:?}")
        }

        fn bundle(&self, _: u64) -> Result<Vec<OfferedFile>, String> {
            panic!("nobody asked for it")
        }

        fn stray_entries(&self) -> BTreeMap<Database, StrayEntries> {
            panic!("nobody asked for it")
        }

        fn open_blobs(
            &self,
            _: &ImageDigest,
            _: &[ImageDigest],
        ) -> Result<Vec<(File, u64)>, String> {
            panic!("nobody asked for it")
        }

        fn log(&self, database: Database) -> Result<Vec<OfferedFile>, String> {
            let names = ["closed", "open-1", "open-2", "open-3"];
            let offered = |name: &str| OfferedFile {
                database,
                name: name.into(),
                root: self.0.path().into(),
                relative_path: name.into(),
            };
            Ok(names.map(offered).into())
        }
    }

    #[test]
    fn of_open_segments_only_what_was_written_is_sent() {
        let node = Stopped(tempfile::tempdir().unwrap());
        let used = vec![7; 100_000];
        for (name, content) in [
            ("closed", &b"short"[..]),
            ("open-1", &used),
            ("open-2", &[]),
            ("open-3", &[]),
        ] {
            let file = File::create(node.0.path().join(name)).unwrap();
            if name != "closed" {
                file.set_len(8 << 20).unwrap();
            }
            file.write_all_at(content, 0).unwrap();
        }
        let (here, there) = UnixStream::pair().unwrap();
        let asks = std::thread::spawn(move || {
            let request = Request::Log {
                version: VERSION,
                database: Database::K8sDqlite,
            };
            serde_json::to_writer(&there, &request).unwrap();
            (&there).write_all(b"\n").unwrap();
            let mut all = Vec::new();
            (&there).read_to_end(&mut all).unwrap();
            all
        });
        serve(here, &node).unwrap();
        let all = asks.join().unwrap();
        assert!(all.len() < 150_000, "{} bytes for 100005", all.len());
        let mut rest = &all[..];
        let mut line = String::new();
        rest.read_line(&mut line).unwrap();
        let Ok(Response::Bundle { files, .. }) = serde_json::from_str(&line) else {
            panic!("{line}");
        };
        // Every version reads them so: this many bytes of each, with this digest.
        for file in files {
            let (content, after) = rest.split_at(usize::try_from(file.length).unwrap());
            assert_eq!(hex(&Sha256::digest(content)), file.sha256, "{}", file.name);
            let whole = fs::read(node.0.path().join(&file.name)).unwrap();
            let (sent, left_out) = whole.split_at(content.len());
            assert!(sent == content, "{}", file.name);
            assert!(left_out.iter().all(|byte| *byte == 0), "{}", file.name);
            // The end of the file must not look like a batch that was cut off.
            let zeros = content.iter().rev().take_while(|byte| **byte == 0);
            assert!(
                file.name == "closed" || zeros.count() >= 16,
                "{}",
                file.name
            );
            rest = after;
        }
        assert!(rest.is_empty());
    }
}

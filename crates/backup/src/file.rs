//! The file: a tar archive in gzip, written and read as a stream. Its members, in this order:
//!
//! | name | content |
//! |---|---|
//! | `backup.json` | the [`Manifest`] |
//! | `two-node-ha.toml` | the configuration, for a person who has lost both nodes |
//! | `keys/N` | [`Entry`] after entry in protobuf, each behind its length, in ascending order |
//! | `end.json` | how many keys there are, and the SHA-256 of all members before it |
//!
//! Members of other names are passed over. The archive is also read without gzip.

use std::io::{self, Read, Write};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use flate2::read::GzDecoder;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use two_node_ha_versioned::{Unreadable, Versioned};

use crate::error::{Error, damaged};
use crate::gzip::Packer;
use crate::keys::{Cursor, END, Entry, FIRST, KeyStore};
use crate::summary::Summary;

const MANIFEST: &str = "backup.json";
const CONFIGURATION: &str = "two-node-ha.toml";
const KEYS: &str = "keys/";
const TRAILER: &str = "end.json";

/// A member with keys ends once it has this many bytes.
const PIECE: usize = 1 << 20;
/// So many of them wait to be packed, while the datastore builds its next page.
const WAITING: usize = 4;
/// The largest member. etcd accepts values of 1.5 MiB by default.
const LARGEST: u64 = 64 << 20;
/// The largest manifest, which takes thirty times that in memory, and the longest key, of which ten are kept.
const SMALL: u64 = 1 << 20;
/// What may follow the trailer: tar's padding.
const PADDING: u64 = 64 << 10;

/// Where and when a backup was made.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// `cluster.name`
    pub cluster: String,
    /// The node that has made it.
    pub node: String,
    /// Unix time of its beginning.
    pub time: u64,
    /// `etcd` or `k8s-dqlite`.
    pub datastore: String,
    /// The version of the snap, such as `v1.35.1`, if snapd has told it.
    pub kubernetes: Option<String>,
    /// The public keys by which the API server checks tokens of service accounts: each a SubjectPublicKeyInfo in base64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub token_keys: Vec<String>,
}

/// The first member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// Where and when the backup was made.
    #[serde(flatten)]
    pub origin: Origin,
    /// The revision of the datastore that all keys are from.
    pub revision: i64,
}

impl Versioned for Manifest {
    const VERSION: u32 = 1;
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Trailer {
    keys: u64,
    sha256: String,
}

/// What a complete backup has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Contents {
    /// Its first member.
    #[serde(flatten)]
    pub manifest: Manifest,
    /// How many keys.
    pub keys: u64,
    /// What they say of the cluster.
    #[serde(flatten)]
    pub summary: Summary,
}

impl Contents {
    /// Fails for a backup of nothing. Only the one from before a restore may be such.
    pub fn require_keys(self) -> Result<Self, Error> {
        if self.keys == 0 {
            Err(Error::Empty)
        } else {
            Ok(self)
        }
    }
}

/// Writes a backup with every write that the datastore has acknowledged before the call.
pub fn write(
    store: &dyn KeyStore,
    origin: Origin,
    configuration: &[u8],
    to: impl Write + Send,
) -> Result<Contents, Error> {
    let manifest = Manifest {
        format: Manifest::VERSION,
        origin,
        revision: store.revision().map_err(Error::Datastore)?,
    };
    let mut archive = Archive {
        tar: tar::Builder::new(Packer::new(to).map_err(Error::Writing)?),
        digest: Sha256::new(),
        time: manifest.origin.time,
    };
    archive.add(MANIFEST, &json(&manifest)?)?;
    archive.add(CONFIGURATION, configuration)?;
    let (sender, pieces) = sync_channel::<Vec<u8>>(WAITING);
    let (keys, summary) = thread::scope(|scope| {
        let pack = || {
            (1_u64..)
                .zip(pieces)
                .try_for_each(|(number, piece)| archive.add(&format!("{KEYS}{number:06}"), &piece))
        };
        let packer = thread::Builder::new()
            .spawn_scoped(scope, pack)
            .map_err(Error::Writing)?;
        let read = read_pieces(Cursor::new(store, manifest.revision), sender);
        packer
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        read
    })?;
    let sha256 = format!("{:x}", archive.digest.finalize_reset());
    archive.add(TRAILER, &json(&Trailer { keys, sha256 })?)?;
    let finished = archive.tar.into_inner().and_then(Packer::finish);
    finished
        .and_then(|mut to| to.flush())
        .map_err(Error::Writing)?;
    Ok(Contents {
        manifest,
        keys,
        summary,
    })
}

/// Ends early if the receiver has gone, which then has the error.
fn read_pieces(mut cursor: Cursor<'_>, to: SyncSender<Vec<u8>>) -> Result<(u64, Summary), Error> {
    let (mut keys, mut summary) = (0, Summary::default());
    loop {
        let mut piece = Vec::with_capacity(2 * PIECE);
        while piece.len() < PIECE {
            match cursor.next_if(|_| true)? {
                Some(entry) if entry.lasts() => {
                    entry
                        .encode_length_delimited(&mut piece)
                        .map_err(|error| Error::Writing(error.into()))?;
                    summary.add(&entry);
                    keys += 1;
                }
                Some(_) => {}
                None => break,
            }
        }
        if piece.is_empty() || to.send(piece).is_err() {
            return Ok((keys, summary));
        }
    }
}

fn json(value: &impl Serialize) -> Result<Vec<u8>, Error> {
    serde_json::to_vec_pretty(value).map_err(|error| Error::Writing(error.into()))
}

struct Archive<W: Write> {
    tar: tar::Builder<Packer<W>>,
    digest: Sha256,
    time: u64,
}

impl<W: Write> Archive<W> {
    fn add(&mut self, name: &str, content: &[u8]) -> Result<(), Error> {
        self.digest.update(content);
        let mut header = tar::Header::new_ustar();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.time);
        self.tar
            .append_data(&mut header, name, content)
            .map_err(Error::Writing)
    }
}

/// Copies a backup without gzip, and without dates in the headers of its keys. Two such copies differ only where the keys do.
pub fn write_plain(from: impl Read, to: impl Write) -> io::Result<()> {
    let mut plain = tar::Builder::new(to);
    for member in tar::Archive::new(GzDecoder::new(from)).entries()? {
        let member = member?;
        let mut header = member.header().clone();
        if header.path_bytes().starts_with(KEYS.as_bytes()) {
            header.set_mtime(0);
            header.set_cksum();
        }
        plain.append(&header, member)?;
    }
    plain.into_inner()?.flush()
}

/// Reads a backup, and passes its keys to `each`. Damage may show only at the end: read a file once before acting on it.
pub fn read(
    from: impl Read,
    mut each: impl FnMut(Entry) -> Result<(), Error>,
) -> Result<Contents, Error> {
    let mut archive = open(from)?;
    // Raw, because tar would read a long name of any size into memory.
    let mut members = archive.entries().map_err(damaged)?.raw(true).map(member);
    let (manifest, first) = parse_first(members.next())?;
    let mut digest = Sha256::new_with_prefix(first);
    let (mut keys, mut last, mut summary) = (0, Vec::new(), Summary::default());
    let trailer = loop {
        let next = members.next();
        let (name, content) = next
            .ok_or_else(|| damaged(format!("it has no {TRAILER}")))?
            .map_err(damaged)?;
        if name == TRAILER.as_bytes() {
            break serde_json::from_slice::<Trailer>(&content).map_err(damaged)?;
        }
        digest.update(&content);
        let mut rest = &content[..];
        while name.starts_with(KEYS.as_bytes()) && !rest.is_empty() {
            let entry = Entry::decode_length_delimited(&mut rest).map_err(damaged)?;
            if entry.key <= last || !(FIRST..END).contains(&&entry.key[..]) || !entry.lasts() {
                return Err(damaged("a key is out of its place"));
            }
            if entry.key.len() as u64 > SMALL {
                return Err(damaged("the name of a key has more than 1 MiB"));
            }
            last.clone_from(&entry.key);
            keys += 1;
            summary.add(&entry);
            each(entry)?;
        }
    };
    let sha256 = format!("{:x}", digest.finalize());
    if trailer != (Trailer { keys, sha256 }) {
        return Err(damaged("its checksum is wrong"));
    }
    // gzip has its own checksum at the very end.
    io::copy(&mut archive.into_inner().take(PADDING), &mut io::sink()).map_err(damaged)?;
    Ok(Contents {
        manifest,
        keys,
        summary,
    })
}

/// Reads only the first member, which shows no damage of the others.
pub fn read_manifest(from: impl Read) -> Result<Manifest, Error> {
    let mut archive = open(from)?;
    let first = archive.entries().map_err(damaged)?.raw(true).next();
    Ok(parse_first(first.map(member))?.0)
}

fn open<'a>(mut from: impl Read + 'a) -> Result<tar::Archive<Box<dyn Read + 'a>>, Error> {
    let mut start = Vec::new();
    from.by_ref()
        .take(MANIFEST.len() as u64)
        .read_to_end(&mut start)
        .map_err(|error| Error::Foreign(error.to_string()))?;
    let is_plain = start == MANIFEST.as_bytes();
    let whole = io::Cursor::new(start).chain(from);
    let unpacked: Box<dyn Read> = if is_plain {
        Box::new(whole)
    } else {
        Box::new(GzDecoder::new(whole))
    };
    Ok(tar::Archive::new(unpacked))
}

/// Also returns its bytes.
fn parse_first(
    member: Option<io::Result<(Vec<u8>, Vec<u8>)>>,
) -> Result<(Manifest, Vec<u8>), Error> {
    let first = match member {
        Some(Ok((name, content))) if name == MANIFEST.as_bytes() => content,
        Some(Err(error)) => return Err(Error::Foreign(error.to_string())),
        _ => return Err(Error::Foreign(format!("it does not begin with {MANIFEST}"))),
    };
    let manifest = Manifest::from_json(&first).map_err(|why| match why {
        Unreadable::Malformed(why) => damaged(format!("{MANIFEST}: {why}")),
        newer => Error::Newer(newer),
    })?;
    Ok((manifest, first))
}

/// The name and the content of a member.
fn member(entry: io::Result<tar::Entry<'_, impl Read>>) -> io::Result<(Vec<u8>, Vec<u8>)> {
    let mut entry = entry?;
    let largest = if *entry.path_bytes() == *MANIFEST.as_bytes() {
        SMALL
    } else {
        LARGEST
    };
    if entry.size() > largest {
        return Err(io::Error::other(format!(
            "a member has more than {} MiB",
            largest >> 20
        )));
    }
    let mut content = Vec::with_capacity(entry.size() as usize);
    entry.read_to_end(&mut content)?;
    Ok((entry.path_bytes().into_owned(), content))
}

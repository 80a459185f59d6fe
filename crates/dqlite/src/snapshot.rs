//! Snapshots: the databases and the configuration at one index of the log.
//!
//! Layout and rules: `uv_snapshot.c`, `compress.c` and `fsm.c` of dqlite. The data is read once, in pieces, through the
//! decompressor. Reading needs memory for a few blocks of the LZ4 frame, which have 4 MiB at most.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use lz4_flex::frame::FrameDecoder;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::bytes::Bytes;
use crate::configuration::{ConfigurationFault, Server, decode_configuration};
use crate::crc::Crc;
use crate::metadata::FORMAT;

/// dqlite's size limit for the configuration in a meta file, in bytes.
const LONGEST_CONFIGURATION: u64 = 1024 * 1024;
/// Size of the meta file's header: format, checksum, index and size of the configuration.
const META_HEADER: usize = 32;
/// The first bytes of an LZ4 frame.
const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
/// Size limit for a database's name, in bytes.
const LONGEST_NAME: u64 = 64 * 1024;

/// The content of a meta file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meta {
    /// Index of the entry with the configuration.
    pub configuration_index: u64,
    /// The members.
    pub servers: Vec<Server>,
}

/// Why a meta file is invalid. With any of these faults dqlite refuses to start.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MetaFault {
    /// The file has another format.
    #[error("it has format {0}, not 1")]
    Format(u64),
    /// The file ends too early.
    #[error("it ends too early")]
    Short,
    /// The size of the configuration is zero or above the limit.
    #[error("it claims to hold a configuration of {0} bytes")]
    Length(u64),
    /// The checksum is wrong.
    #[error("its checksum is wrong")]
    Checksum,
    /// The configuration is invalid.
    #[error(transparent)]
    Configuration(#[from] ConfigurationFault),
}

/// Reads a meta file. The outer error is an I/O error.
pub fn read_meta<R: Read>(source: R) -> io::Result<Result<Meta, MetaFault>> {
    let mut content = Vec::new();
    source
        .take(META_HEADER as u64 + LONGEST_CONFIGURATION)
        .read_to_end(&mut content)?;
    Ok(decode_meta(&content))
}

/// Decodes a meta file. Like dqlite, it ignores bytes after the configuration.
///
/// # Errors
/// dqlite would refuse the meta file.
pub fn decode_meta(content: &[u8]) -> Result<Meta, MetaFault> {
    let mut bytes = Bytes(content);
    let mut word = || bytes.u64().ok_or(MetaFault::Short);
    let (format, checksum, configuration_index, len) = (word()?, word()?, word()?, word()?);
    if format != FORMAT {
        return Err(MetaFault::Format(format));
    }
    if len == 0 || len > LONGEST_CONFIGURATION {
        return Err(MetaFault::Length(len));
    }
    let configuration = usize::try_from(len)
        .ok()
        .and_then(|len| bytes.take(len))
        .ok_or(MetaFault::Short)?;
    let mut crc = Crc::new();
    crc.update(&content[16..META_HEADER]);
    crc.update(configuration);
    // The checksum field has 64 bits, but dqlite compares only the low 32.
    if u64::from(crc.value()) != checksum & u64::from(u32::MAX) {
        return Err(MetaFault::Checksum);
    }
    Ok(Meta {
        configuration_index,
        servers: decode_configuration(configuration)?,
    })
}

/// A database in a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// The database's name.
    pub name: String,
    /// Size of the main file in bytes.
    pub main: u64,
    /// Size of the write-ahead log in bytes; 0 since dqlite 1.17.
    pub wal: u64,
}

/// The content of a data file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Data {
    /// Whether the data is compressed; without LZ4, libdqlite writes it uncompressed.
    pub compressed: bool,
    /// Size of the decompressed data in bytes.
    pub size: u64,
    /// The databases.
    pub databases: Vec<Database>,
}

/// Why a data file is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DataFault {
    /// The file is empty. dqlite then ignores the whole snapshot.
    #[error("it is empty")]
    Empty,
    /// The LZ4 frame is damaged.
    #[error("its LZ4 frame is damaged: {0}")]
    Frame(String),
    /// The LZ4 frame ends too early.
    #[error("its LZ4 frame ends too early")]
    FrameShort,
    /// The LZ4 frame lacks the content's size, which dqlite needs, or the checksum.
    #[error("its LZ4 frame lacks the content's size or checksum: dqlite did not write it")]
    FrameForeign,
    /// The decompressed data has another format.
    #[error("its content has format {0}, not 1")]
    Format(u64),
    /// The decompressed data ends too early.
    #[error("its content ends within a database")]
    Short,
    /// The name of a database is too long or has no end.
    #[error("a database's name is too long, or does not end")]
    Name,
    /// The size of a database is not a multiple of its page size.
    #[error("the size of database {0} is not a whole number of pages")]
    Pages(String),
}

/// Reads a data file. The outer error is an I/O error.
pub fn read_data<R: BufRead>(mut source: R) -> io::Result<Result<Data, DataFault>> {
    let start = source.fill_buf()?;
    if start.is_empty() {
        return Ok(Err(DataFault::Empty));
    }
    if start.len() < 4 || start[..4] != MAGIC {
        let mut content = CountingReader::new(source);
        return content.read_databases().map(|databases| {
            Ok(Data {
                compressed: false,
                size: content.taken,
                databases: databases?,
            })
        });
    }
    // Bits of the frame descriptor's flags (byte 4): 8 means that the content's size is there, 4 its checksum.
    if start.get(4).is_some_and(|flags| flags & 0b1100 != 0b1100) {
        return Ok(Err(DataFault::FrameForeign));
    }
    let mut content = CountingReader::new(FrameDecoder::new(ErrorRecorder {
        inner: source,
        ended: false,
        failed: None,
    }));
    let databases = content.read_databases().and_then(|databases| {
        if databases.is_ok() {
            // Read to the end of the frame to verify its checksum. The decoder does not report a truncated frame here;
            // `ErrorRecorder` detects that.
            content.skip(u64::MAX)?;
        }
        Ok(databases)
    });
    let size = content.taken;
    let watched = content.source.into_inner();
    match (databases, watched.failed) {
        (_, Some(error)) => Err(error),
        (_, None) if watched.ended => Ok(Err(DataFault::FrameShort)),
        (Err(error), None) => Ok(Err(DataFault::Frame(error.to_string()))),
        (Ok(Err(fault)), None) => Ok(Err(fault)),
        (Ok(Ok(databases)), None) => Ok(Ok(Data {
            compressed: true,
            size,
            databases,
        })),
    }
}

/// The decompressed content of a valid data file.
pub(crate) fn content(source: File) -> io::Result<Box<dyn Read>> {
    let mut source = BufReader::new(source);
    let start = source.fill_buf()?;
    Ok(if start.starts_with(&MAGIC) {
        Box::new(FrameDecoder::new(source))
    } else {
        Box::new(source)
    })
}

/// Records end of file and I/O errors, because the decoder does not distinguish them from damaged content.
struct ErrorRecorder<R> {
    inner: R,
    ended: bool,
    failed: Option<io::Error>,
}

impl<R: Read> Read for ErrorRecorder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        match self.inner.read(out) {
            Ok(0) if !out.is_empty() => {
                self.ended = true;
                Ok(0)
            }
            Err(e) if e.kind() != io::ErrorKind::Interrupted => {
                let kind = e.kind();
                self.failed = Some(e);
                Err(kind.into())
            }
            other => other,
        }
    }
}

/// Reads the decompressed content and counts its bytes.
struct CountingReader<R> {
    source: R,
    taken: u64,
}

impl<R: BufRead> CountingReader<R> {
    fn new(source: R) -> Self {
        Self { source, taken: 0 }
    }

    /// Passes up to `most` bytes to `see`, until `see` uses less than it was given. Returns the number of used bytes.
    fn for_each_piece(
        &mut self,
        most: u64,
        mut see: impl FnMut(&[u8]) -> usize,
    ) -> io::Result<u64> {
        let mut left = most;
        while left > 0 {
            let some = match self.source.fill_buf() {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                other => other?,
            };
            let len = usize::try_from(left).unwrap_or(usize::MAX).min(some.len());
            if len == 0 {
                break;
            }
            let used = see(&some[..len]);
            self.source.consume(used);
            left -= used as u64;
            if used < len {
                break;
            }
        }
        let taken = most - left;
        self.taken += taken;
        Ok(taken)
    }

    fn skip(&mut self, most: u64) -> io::Result<u64> {
        self.for_each_piece(most, <[u8]>::len)
    }

    fn read_up_to(&mut self, most: u64) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        self.for_each_piece(most, |some| {
            out.extend_from_slice(some);
            some.len()
        })?;
        Ok(out)
    }

    fn read_word(&mut self) -> io::Result<Option<u64>> {
        Ok(Bytes(&self.read_up_to(8)?).u64())
    }

    /// Reads a NUL-terminated string, padded to whole words.
    fn read_text(&mut self) -> io::Result<Option<String>> {
        let mut out = Vec::new();
        while out.len() as u64 <= LONGEST_NAME {
            let word = self.read_up_to(8)?;
            if word.len() < 8 {
                break;
            }
            out.extend_from_slice(&word);
            if let Some(end) = out.iter().position(|byte| *byte == 0) {
                out.truncate(end);
                return Ok(Some(String::from_utf8_lossy(&out).into_owned()));
            }
        }
        Ok(None)
    }

    fn read_databases(&mut self) -> io::Result<Result<Vec<Database>, DataFault>> {
        let (Some(format), Some(count)) = (self.read_word()?, self.read_word()?) else {
            return Ok(Err(DataFault::Short));
        };
        if format != FORMAT {
            return Ok(Err(DataFault::Format(format)));
        }
        let mut databases = Vec::new();
        for _ in 0..count {
            let Some(name) = self.read_text()? else {
                return Ok(Err(DataFault::Name));
            };
            let (Some(main), Some(wal)) = (self.read_word()?, self.read_word()?) else {
                return Ok(Err(DataFault::Short));
            };
            // SQLite's header has the page size at byte 16, big-endian.
            let header = self.read_up_to(main.min(100))?;
            let page = match header.get(16..18) {
                Some([0, 1]) => 65536,
                Some(size) => u64::from(size[0]) << 8 | u64::from(size[1]),
                None => 512,
            };
            if page == 0 || main % page != 0 {
                return Ok(Err(DataFault::Pages(name)));
            }
            let rest = (main - header.len() as u64).saturating_add(wal);
            if self.skip(rest)? < rest {
                return Ok(Err(DataFault::Short));
            }
            databases.push(Database { name, main, wal });
        }
        Ok(Ok(databases))
    }
}

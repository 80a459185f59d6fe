//! A description as bytes: a line with the format, each [`Entry`] in protobuf behind four bytes with its length, and a
//! length of zero. Lines before the first are passed over, since a login script may print them.

use std::io::{self, BufRead, Read as _, Write};

use prost::Message as _;

use crate::entry::Entry;
use crate::error::Error;

const FORMAT: &str = "two-node-ha files ";
const VERSION: u32 = 1;
/// The largest entry, and the most text before the format.
const LARGEST: u32 = 16 << 20;

fn refuse(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

#[derive(Debug)]
pub struct Writer<W>(W);

impl<W: Write> Writer<W> {
    pub fn new(mut to: W) -> Result<Self, Error> {
        writeln!(to, "\n{FORMAT}{VERSION}")?;
        Ok(Self(to))
    }

    pub fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        let bytes = entry.encode_to_vec();
        let length = u32::try_from(bytes.len()).ok().filter(|it| *it <= LARGEST);
        let too_large = || refuse(format!("{} has over 16 MiB of attributes", entry.show()));
        self.0
            .write_all(&length.ok_or_else(too_large)?.to_le_bytes())?;
        Ok(self.0.write_all(&bytes)?)
    }

    pub fn finish(mut self) -> Result<(), Error> {
        self.0.write_all(&[0; 4])?;
        Ok(self.0.flush()?)
    }
}

/// Yields only paths that stay below the top, in the order of a [`Walk`](crate::Walk).
#[derive(Debug)]
pub struct Reader<R> {
    /// `None` after the end, or an error.
    from: Option<R>,
    last: Option<Entry>,
}

impl<R: BufRead> Reader<R> {
    pub fn new(mut from: R) -> Result<Self, Error> {
        let mut start = from.by_ref().take(LARGEST.into()).split(b'\n');
        let version = loop {
            let line = start.next().ok_or_else(|| refuse("there is none"))??;
            if let Some(version) = line.strip_prefix(FORMAT.as_bytes()) {
                break version.to_vec();
            }
        };
        if version != VERSION.to_string().as_bytes() {
            return Err(refuse("a newer two-node-ha has written it: install that one").into());
        }
        Ok(Self {
            from: Some(from),
            last: None,
        })
    }

    fn read(&mut self, from: &mut R) -> io::Result<Option<Entry>> {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let mut bytes = match u32::from_le_bytes(length) {
            0 if self.last.is_some() => return Ok(None),
            length @ 1..=LARGEST => vec![0; length as usize],
            _ => return Err(refuse("an entry has an impossible size")),
        };
        from.read_exact(&mut bytes)?;
        let entry = Entry::decode(&bytes[..])?;
        let is_in_place = match &self.last {
            None => entry.path.is_empty() && entry.is_directory(),
            Some(last) => is_below(&entry.path) && last.as_path() < entry.as_path(),
        };
        if !is_in_place || !entry.first_name.is_empty() && !is_below(&entry.first_name) {
            return Err(refuse(format!("{} is out of its place", entry.show())));
        }
        self.last = Some(Entry {
            path: entry.path.clone(),
            ..Entry::default()
        });
        Ok(Some(entry))
    }
}

fn is_below(path: &[u8]) -> bool {
    let mut names = path.split(|byte| *byte == b'/');
    names.all(|name| !matches!(name, b"" | b"." | b"..") && !name.contains(&0))
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut from = self.from.take()?;
        let entry = self.read(&mut from).transpose()?;
        self.from = entry.is_ok().then_some(from);
        Some(entry.map_err(Error::Stream))
    }
}

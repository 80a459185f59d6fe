//! The descriptions of the claims' files, one after the other in a file. The manifest says where each begins.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use two_node_ha_trees::{GoOn, Reader, Writer};

use crate::error::Error;
use crate::manifest::Saved;
use crate::program::Watch;

/// Reads a file from an offset, whoever else reads it.
pub struct Section<'a>(&'a File, u64);

impl Read for Section<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read_at(buffer, self.1)?;
        self.1 += length as u64;
        Ok(length)
    }
}

pub type Description<'a> = Reader<BufReader<Section<'a>>>;

pub fn read_at(file: &File, offset: u64) -> Result<Description<'_>, Error> {
    Ok(Reader::new(BufReader::new(Section(file, offset)))?)
}

pub fn read<'a>(file: Option<&'a File>, saved: &Saved) -> Result<Description<'a>, Error> {
    let missing = || {
        Error::Unsound(
            format!("description of {}", saved.claim),
            "it is missing".into(),
        )
    };
    let (file, offset) = file.zip(saved.description).ok_or_else(missing)?;
    read_at(file, offset)
}

/// Begins one at the end of the file, and returns its offset.
pub fn append(mut file: &File) -> Result<(u64, Writer<BufWriter<&File>>), Error> {
    let end = file.seek(io::SeekFrom::End(0));
    let end = end.map_err(two_node_ha_trees::Error::Stream)?;
    Ok((end, Writer::new(BufWriter::new(file))?))
}

/// For work on trees, which asks at each file whether to go on. If the watch has ended it, the error is the watch's.
pub fn watched<T>(
    watch: Watch<'_>,
    work: impl FnOnce(GoOn<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let state = RefCell::new((Instant::now(), watch().err()));
    let done = work(&|| {
        let (looked, failure) = &mut *state.borrow_mut();
        if failure.is_none() && looked.elapsed() > Duration::from_millis(20) {
            (*looked, *failure) = (Instant::now(), watch().err());
        }
        failure.is_none()
    });
    state.into_inner().1.map_or(done, Err)
}

//! Reads the large files in parallel.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::sync::Mutex;
use std::thread;

use crate::listing::Version;
use crate::name::FileKind;
use crate::segment::{Segment, read_headers, read_segment};
use crate::snapshot::{Data, DataFault, read_data};

/// Maximum number of reader threads. Beyond this, memory bandwidth is the bottleneck.
const MOST_READERS: usize = 4;
/// Minimum size in bytes for which additional readers pay off.
const WORTHWHILE: u64 = 4 << 20;

/// A closed segment or a snapshot's data file that has to be read.
#[derive(Debug)]
pub(crate) struct Job {
    pub file: String,
    pub name: FileKind,
    pub version: Version,
    pub source: File,
    /// Whether to read only a segment's headers and configurations, without verifying the other data.
    pub headers: bool,
}

/// The content of a large file.
#[derive(Debug, Clone)]
pub(crate) enum LargeFile {
    /// The content of a segment.
    Segment(Box<Segment>),
    /// The content of a snapshot's data file.
    Data(Result<Data, DataFault>),
}

/// Returns true as soon as reading is to be cancelled.
pub type IsCancelled<'a> = dyn Fn() -> bool + Sync + 'a;

/// The readers of the large files.
pub(crate) struct Readers<'a> {
    /// Maximum number of readers.
    pub most: usize,
    /// Every read fails once this returns true.
    pub is_cancelled: &'a IsCancelled<'a>,
}

impl Default for Readers<'_> {
    fn default() -> Self {
        Self {
            most: MOST_READERS,
            is_cancelled: &|| false,
        }
    }
}

/// Reads all files, in any order.
pub(crate) fn read(jobs: Vec<Job>, by: &Readers<'_>) -> Vec<(Job, io::Result<LargeFile>)> {
    let total: u64 = jobs.iter().map(|job| job.version.size).sum();
    let readers = if total < WORTHWHILE {
        1
    } else {
        thread::available_parallelism().map_or(1, |processors| processors.get().min(by.most))
    };
    // Snapshots are read one after the other, because each decompressor needs much memory.
    let is_snapshot = |job: &Job| matches!(job.name, FileKind::Snapshot(_));
    let (snapshots, segments): (Vec<_>, Vec<_>) = jobs.into_iter().partition(is_snapshot);
    let queue = Mutex::new(segments);
    let done = Mutex::new(Vec::new());
    let next = || queue.lock().ok().and_then(|mut queue| queue.pop());
    let finish = |job: Job| {
        let read = read_one(&job, by.is_cancelled);
        if let Ok(mut done) = done.lock() {
            done.push((job, read));
        }
    };
    thread::scope(|scope| {
        for _ in 1..readers {
            // If no thread can be started, the current one reads everything.
            let _ = thread::Builder::new().spawn_scoped(scope, || {
                while let Some(job) = next() {
                    finish(job);
                }
            });
        }
        snapshots.into_iter().for_each(finish);
        while let Some(job) = next() {
            finish(job);
        }
    });
    done.into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn read_one(job: &Job, is_cancelled: &IsCancelled<'_>) -> io::Result<LargeFile> {
    let source = Cancellable {
        source: &job.source,
        is_cancelled,
    };
    Ok(match job.name {
        FileKind::Snapshot(_) => {
            LargeFile::Data(read_data(BufReader::with_capacity(64 * 1024, source))?)
        }
        FileKind::Yaml
        | FileKind::Join
        | FileKind::Metadata(_)
        | FileKind::Closed { .. }
        | FileKind::Open { .. }
        | FileKind::Meta(_)
        | FileKind::Other => {
            let size = job.version.size;
            let segment = if job.headers {
                read_headers(source, size)
            } else {
                read_segment(source, size)
            };
            LargeFile::Segment(Box::new(segment?))
        }
    })
}

/// The error of a cancelled read.
pub(crate) fn cancelled() -> io::Error {
    io::Error::other("the read was cancelled")
}

/// A file whose reads fail after cancellation.
struct Cancellable<'a> {
    source: &'a File,
    is_cancelled: &'a IsCancelled<'a>,
}

impl Read for Cancellable<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if (self.is_cancelled)() {
            return Err(cancelled());
        }
        self.source.read(out)
    }
}

impl Seek for Cancellable<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.source.seek(to)
    }
}

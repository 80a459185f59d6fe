//! The blobs of an image, read from the files of containerd's content store. `ctr images export` would send all of them
//! each time, also the layers that the peer has.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;
use std::time::SystemTime;

use serde::Deserialize;
use two_node_ha_planner::images::{Blob, Description, Digest, MOST};
use two_node_ha_planner::keepers::images::is_transient;

use super::{Containerd, Error, failed_to};

/// containerd's limit for an index or a manifest.
const LARGEST: u64 = 4 << 20;
/// An index may refer to another index.
const DEEPEST: usize = 4;

/// An index or a manifest.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    media_type: Option<String>,
    manifests: Option<Vec<Entry>>,
    config: Option<Blob>,
    #[serde(default)]
    layers: Vec<Blob>,
}

#[derive(Deserialize)]
struct Entry {
    #[serde(flatten)]
    blob: Blob,
    platform: Option<Platform>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

impl Platform {
    fn name(&self) -> String {
        let parts = [&self.os, &self.architecture]
            .into_iter()
            .chain(&self.variant);
        Vec::from_iter(parts.map(|part| &**part)).join("/")
    }

    /// The lowest is what containerd prefers on this machine. `None` for one that does not run here, or an attestation.
    fn rank(&self) -> Option<usize> {
        let runs: &[&str] = match std::env::consts::ARCH {
            "x86_64" => &["amd64", "386"],
            "aarch64" => &["arm64", "arm"],
            other => &[other],
        };
        let is_raised = self.architecture == "amd64"
            && self.variant.as_ref().is_some_and(|level| level != "v1");
        let place = runs.iter().position(|one| *one == self.architecture);
        place.filter(|_| self.os == "linux" && !is_raised)
    }
}

impl Containerd<'_> {
    fn locate(&self, blob: &Digest) -> PathBuf {
        self.root
            .join("io.containerd.content.v1.content/blobs")
            .join(blob.path())
    }

    /// When this node got an image, in seconds since 1970. containerd gives a blob the time at which it has stored it.
    pub(super) fn read_arrival(&self, image: &Digest) -> Option<u64> {
        let stored = self.locate(image).metadata().ok()?.modified().ok()?;
        Some(
            stored
                .duration_since(SystemTime::UNIX_EPOCH)
                .ok()?
                .as_secs(),
        )
    }

    pub fn describe(&self, image: &Digest) -> Result<Description, Error> {
        self.describe_below(image, DEEPEST)
    }

    fn describe_below(&self, image: &Digest, depth: usize) -> Result<Description, Error> {
        let (path, mut text) = (self.locate(image), Vec::new());
        let incomplete = || Error::Incomplete(image.clone());
        let file = File::open(&path).map_err(failed_to("opening", &path))?;
        file.take(LARGEST)
            .read_to_end(&mut text)
            .map_err(failed_to("reading", &path))?;
        let document: Document = serde_json::from_slice(&text).map_err(|_| incomplete())?;
        let kind = if document.manifests.is_some() {
            "index"
        } else {
            "manifest"
        };
        let target = Blob {
            media_type: (document.media_type)
                .unwrap_or_else(|| format!("application/vnd.oci.image.{kind}.v1+json")),
            digest: image.clone(),
            size: text.len() as u64,
        };
        let Some(mut entries) = document.manifests else {
            let config = document.config.filter(|_| document.layers.len() < MOST);
            return Ok(Description {
                target,
                parts: [config.ok_or_else(incomplete)?]
                    .into_iter()
                    .chain(document.layers)
                    .collect(),
                platform: None,
                machine: std::env::consts::ARCH.into(),
            });
        };
        // A pull has fetched only one platform's manifest.
        let rank = |entry: &Entry| {
            entry
                .platform
                .as_ref()
                .map_or(Some(usize::MAX), Platform::rank)
        };
        entries.retain(|entry| {
            depth > 0 && rank(entry).is_some() && self.locate(&entry.blob.digest).exists()
        });
        let entry = entries
            .into_iter()
            .min_by_key(rank)
            .ok_or_else(incomplete)?;
        let below = self.describe_below(&entry.blob.digest, depth - 1)?;
        Ok(Description {
            target,
            parts: [below.target].into_iter().chain(below.parts).collect(),
            platform: entry
                .platform
                .map(|platform| platform.name())
                .or(below.platform),
            machine: below.machine,
        })
    }

    /// Opens blobs of one image, each with its size. No other file can be named.
    pub fn open_blobs(&self, image: &Digest, wanted: &[Digest]) -> Result<Vec<(File, u64)>, Error> {
        let Description {
            target, mut parts, ..
        } = self.describe(image)?;
        parts.push(target);
        let mut seen = BTreeSet::new();
        let open = |digest: &Digest| {
            let part = parts
                .iter()
                .find(|part| part.digest == *digest && seen.insert(digest.clone()));
            let size = part.ok_or_else(|| Error::Unrelated(digest.clone()))?.size;
            match File::open(self.locate(digest)) {
                Ok(file) if file.metadata().is_ok_and(|file| file.len() == size) => {
                    Ok((file, size))
                }
                _ => Err(Error::LayerAbsent {
                    image: image.clone(),
                    layer: digest.clone(),
                    pull: self.advise_repair(image)?,
                }),
            }
        };
        wanted.iter().map(open).collect()
    }

    /// The command that fetches this very image again. Its tag may mean another one in the registry by now.
    fn advise_repair(&self, image: &Digest) -> Result<String, Error> {
        let store = self.list()?;
        let named = store
            .iter()
            .find(|(name, one)| one.digest == *image && !is_transient(name));
        let repository = named
            .and_then(|(name, _)| name.split_once('@').or(name.rsplit_once(':')))
            .map_or("REPOSITORY", |(repository, _)| repository);
        let pull = self.advise_pull(&self.read_settings()?)?;
        Ok(format!("{pull} {repository}@{image}"))
    }

    /// The blobs of that image that this node lacks, each once.
    pub fn list_lacking(&self, image: &Description) -> Result<Vec<Blob>, Error> {
        let listed = self.run(&["content", "list", "--quiet"])?;
        let mut have = BTreeSet::from_iter(listed.split_whitespace().map(str::to_owned));
        let all = [&image.target].into_iter().chain(&image.parts);
        Ok(all
            .filter(|blob| have.insert(blob.digest.to_string()))
            .cloned()
            .collect())
    }
}

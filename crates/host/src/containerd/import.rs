//! Feeds an image to `ctr images import`, as an OCI archive that is made on the way. The archive names no image but
//! [`INCOMING`], and containerd files each blob under the digest of its content, so the sender cannot replace another image.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::json;
use two_node_ha_command::Call;
use two_node_ha_planner::images::{Blob, Description};
use two_node_ha_planner::keepers::images::INCOMING;
use two_node_ha_planner::printable::printable;

use super::{Containerd, Error, failed_to};

const BLOCK: usize = 512;
/// The bytes of one read.
const PIECE: usize = 256 << 10;

/// The running `ctr`. It is killed when this is dropped, and its lease then keeps the blobs that it has stored.
#[derive(Debug)]
pub struct Import {
    call: Call,
    child: Child,
}

impl Containerd<'_> {
    /// Starts the import, and returns the input of `ctr`.
    pub fn begin_import(&self, image: &Description) -> Result<(Import, ChildStdin), Error> {
        let snapshotter = self.read_settings()?.snapshotter;
        let options = [("platform", &image.platform), ("snapshotter", &snapshotter)];
        let options = options
            .iter()
            .filter_map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?)));
        let call = self
            .call()
            .args(["images", "import"])
            .args(self.choose_local()?)
            .args(options)
            .args(["-"]);
        // If `ctr` outlived the agent, it would see its input end, and give up the layers that it has.
        let started = Command::new("/usr/bin/setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .arg(&call.program)
            .args(&call.args)
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn();
        let child = started.map_err(failed_to("starting", call.program.as_ref()))?;
        let mut import = Import { call, child };
        let input = import.child.stdin.take();
        Ok((
            import,
            input.ok_or_else(|| Error::Failed("ctr has no input".into()))?,
        ))
    }
}

impl Import {
    /// The result, once `ctr` has ended.
    pub fn poll(&mut self) -> Option<Result<(), Error>> {
        let status = match self.child.try_wait().transpose()? {
            Ok(status) if status.success() => return Some(Ok(())),
            Ok(status) => status.to_string(),
            Err(error) => return Some(Err(Error::Failed(format!("`{}`: {error}", self.call)))),
        };
        let mut said = Vec::new();
        if let Some(errors) = self.child.stderr.take() {
            let _ = errors.take(64 << 10).read_to_end(&mut said);
        }
        let said = String::from_utf8_lossy(&said);
        let last = printable(said.lines().next_back().unwrap_or("it printed no error"));
        Some(Err(Error::Failed(format!(
            "`ctr images import` ended with {status}: {last}"
        ))))
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The archive of an image. It leaves out the blobs that containerd has.
#[derive(Debug, Clone)]
pub struct Archive {
    pub target: Blob,
    pub blobs: Vec<Blob>,
    /// How many bytes of the blobs have been written.
    pub progress: Arc<AtomicU64>,
}

impl Archive {
    /// Writes it. `from` has the blobs, one after the other.
    pub fn write(&self, from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
        let mut piece = vec![0; PIECE];
        for blob in &self.blobs {
            write_header(to, &format!("blobs/{}", blob.digest.path()), blob.size)?;
            let mut left = blob.size;
            while left > 0 {
                let piece =
                    &mut piece[..usize::try_from(left).map_or(PIECE, |left| left.min(PIECE))];
                from.read_exact(piece)?;
                to.write_all(piece)?;
                left -= piece.len() as u64;
                self.progress
                    .fetch_add(piece.len() as u64, Ordering::Relaxed);
            }
            pad(to, blob.size)?;
        }
        let mut target = json!(self.target);
        target["annotations"] = json!({"io.containerd.image.name": INCOMING});
        for (name, content) in [
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            (
                "index.json",
                json!({"schemaVersion": 2, "manifests": [target]}),
            ),
        ] {
            let text = content.to_string();
            write_header(to, name, text.len() as u64)?;
            to.write_all(text.as_bytes())?;
            pad(to, text.len() as u64)?;
        }
        to.write_all(&[0; 2 * BLOCK])
    }
}

/// `tar::Builder` would end the archive when it is dropped after an error, and pad a blob that ends early.
fn write_header(to: &mut dyn Write, name: &str, size: u64) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    // The name of a blob with SHA-512 does not fit, and containerd does not read it.
    header.set_path(name.get(..99).unwrap_or(name))?;
    header.set_size(size);
    header.set_mode(0o444);
    header.set_cksum();
    to.write_all(header.as_bytes())
}

fn pad(to: &mut dyn Write, size: u64) -> io::Result<()> {
    to.write_all(&[0; BLOCK][..(size.wrapping_neg() % BLOCK as u64) as usize])
}

//! Test environment: a backing file with real loop devices.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Command;

use two_node_ha_loopdev::{AttachRequest, Attached, Error, Host, attach, status};

/// A backing file, a directory for the stable names, and a name in `/dev`. All are removed at the end, even if the test
/// fails.
pub struct Bench {
    /// Directory of the backing file and the stable names.
    pub dir: tempfile::TempDir,
    /// The real system, except for the stable names and udev.
    pub host: Host,
    /// The backing file, 1 MiB.
    pub file: PathBuf,
    /// The stable name below `/dev`.
    pub link: String,
}

impl Bench {
    /// Creates the environment. Returns `None`, with a message, if there are no loop devices.
    pub fn new(name: &str) -> Option<Self> {
        let control = OpenOptions::new().write(true).open("/dev/loop-control");
        if let Err(error) = control {
            two_node_ha_sample::skip::report(&format!(
                "no loop devices here (/dev/loop-control: {error})"
            ));
            return None;
        }
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(name);
        fs::write(&file, vec![0x5a; 1 << 20]).unwrap();
        let host = Host {
            map: dir.path().join("map"),
            udev: dir.path().join("no-udev"),
            ..Host::default()
        };
        let unique = dir.path().file_name().unwrap().to_str().unwrap();
        let link = format!("two-node-ha-test{unique}");
        Some(Self {
            dir,
            host,
            file,
            link,
        })
    }

    /// Attaches the file with the stable name and direct I/O.
    pub fn attach(&self) -> Result<Attached, Error> {
        let request = AttachRequest {
            file: self.file.clone(),
            link: Some(self.link.clone()),
            direct_io: true,
        };
        attach(&self.host, &request, &mut |_, _| {})
    }

    /// The devices that the file is attached to.
    pub fn devices(&self) -> Vec<PathBuf> {
        let mut devices = Vec::new();
        for device in status(&self.host).unwrap() {
            if device.backing_file.starts_with(self.dir.path()) {
                devices.push(device.device);
            }
        }
        devices
    }

    /// The path of the stable name.
    pub fn link(&self) -> PathBuf {
        Path::new("/dev").join(&self.link)
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        for device in self.devices() {
            let _ = Command::new("losetup").arg("-d").arg(device).status();
        }
        let _ = fs::remove_file(self.link());
    }
}

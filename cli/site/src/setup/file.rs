//! The files that DRBD, Corosync, sbd and multipathd read.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use similar::TextDiff;
use two_node_ha_config::Config;
use two_node_ha_disk::atomic;
use two_node_ha_node::Paths;
use two_node_ha_render::{corosync, multipath, witness};

use super::reader::Reader;
use super::rendered::{self, secret};

/// The file for multipathd.
pub const MULTIPATH: &str = "/etc/multipath/conf.d/two-node-ha.conf";

/// A file that this project writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The file's path on the node.
    pub path: PathBuf,
    pub mode: u32,
    pub text: String,
    /// The program that reads it on both nodes together.
    pub reader: Option<Reader>,
    /// The command that makes the file take effect while the cluster is not formed yet.
    pub first: Option<String>,
}

/// How the file on disk compares with a [`Wanted`] file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// The file is right.
    Right,
    /// The file is missing.
    Missing,
    /// The content is right, but the file has this wrong mode.
    Mode(u32),
    /// The file differs, and has this content.
    Differs(String),
}

/// The files that this node needs.
pub fn wanted(config: &Config, paths: &Paths) -> Result<Vec<Wanted>, String> {
    let secret = secret::wanted(config, paths)?;
    Ok(wanted_with(config, paths, secret.as_deref()))
}

/// The file for DRBD, with this secret.
pub fn resource(config: &Config, secret: Option<&str>) -> Wanted {
    let resource = &config.volume.resource;
    Wanted {
        path: format!("/etc/drbd.d/{resource}.res").into(),
        mode: match secret {
            Some(_) => 0o600,
            None => 0o644,
        },
        text: rendered::drbd(config, None, secret),
        reader: Some(Reader::Drbd),
        first: Some(format!(
            "drbdadm create-md {resource}    # once, on a new volume"
        )),
    }
}

/// The file for the storage's resource, once the storage was added to this node.
pub fn of_storage(config: &Config, paths: &Paths, secret: Option<&str>) -> Option<Wanted> {
    let own = config
        .for_storage()
        .filter(|_| paths.storage_added().exists())?;
    Some(resource(&own, secret))
}

/// The file for Corosync.
pub fn corosync(config: &Config) -> Wanted {
    Wanted {
        path: "/etc/corosync/corosync.conf".into(),
        mode: 0o644,
        text: corosync::render(config),
        reader: Some(Reader::Corosync),
        first: Some("systemctl restart corosync pacemaker    # once both have the same key".into()),
    }
}

/// The files that the witness needs; none without one.
pub fn of_witness(config: &Config) -> Vec<Wanted> {
    let texts = config
        .witness
        .iter()
        .flat_map(|one| witness::render(config, one));
    let wanted = |(path, text): (&str, String)| Wanted {
        path: path.into(),
        mode: 0o644,
        text,
        reader: None,
        first: None,
    };
    witness::PATHS.into_iter().zip(texts).map(wanted).collect()
}

/// The files that this node needs, with this secret for DRBD.
pub fn wanted_with(config: &Config, paths: &Paths, secret: Option<&str>) -> Vec<Wanted> {
    let mut files = vec![resource(config, secret), corosync(config)];
    files.extend(of_witness(config));
    files.extend(of_storage(config, paths, secret));
    let installed = |path: &&str| paths.at(Path::new(path)).exists();
    if ["/usr/sbin/multipathd", "/sbin/multipathd"]
        .iter()
        .any(installed)
    {
        files.push(Wanted {
            path: MULTIPATH.into(),
            mode: 0o644,
            text: multipath::render(),
            reader: None,
            first: None,
        });
    }
    files
}

impl Wanted {
    /// Compares the file with the one on the disk.
    pub fn state(&self, paths: &Paths) -> Result<State, String> {
        let path = paths.at(&self.path);
        let why = |error: io::Error| format!("reading {}: {error}", path.display());
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(State::Missing),
            Err(error) => return Err(why(error)),
        };
        if bytes != self.text.as_bytes() {
            return Ok(State::Differs(String::from_utf8_lossy(&bytes).into_owned()));
        }
        let mode = fs::metadata(&path).map_err(why)?.mode() & 0o777;
        Ok(if mode == self.mode {
            State::Right
        } else {
            State::Mode(mode)
        })
    }

    /// The lines in which `there` differs from this file, as diff(1) prints them, without the secret of DRBD.
    pub fn difference(&self, there: &str) -> String {
        let (old, new) = (without_secret(there), without_secret(&self.text));
        if old == new {
            return "(only the shared secret differs)\n".into();
        }
        let name = self.path.display().to_string();
        TextDiff::from_lines(&old, &new)
            .unified_diff()
            .context_radius(2)
            .header(&name, "as /etc/two-node-ha.toml has it")
            .to_string()
    }

    /// Writes the file. An existing file that this project did not write is backed up beside it, once. Returns the path
    /// of the backup.
    pub fn write(&self, paths: &Paths) -> Result<Option<PathBuf>, String> {
        let path = paths.at(&self.path);
        let parent = path.parent().unwrap_or(Path::new("/"));
        fs::create_dir_all(parent)
            .map_err(|error| format!("creating {}: {error}", parent.display()))?;
        let kept = self.keep(&path)?;
        atomic::replace_with_mode(&path, self.text.as_bytes(), self.mode)
            .map_err(|error| format!("writing {}: {error}", path.display()))?;
        Ok(kept)
    }

    fn keep(&self, path: &Path) -> Result<Option<PathBuf>, String> {
        let kept = original(path);
        let keeping = |error: io::Error| format!("keeping {}: {error}", path.display());
        let meta = match fs::metadata(path) {
            Ok(meta) => meta,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(keeping(error)),
        };
        let content = fs::read(path).map_err(keeping)?;
        if is_ours(&content) {
            return Ok(None);
        }
        let made = atomic::create_like(&kept, &content, &meta).map_err(keeping)?;
        Ok(made.then_some(kept))
    }
}

/// Removes the file if this project has written it, and restores the file from before.
pub fn take_back(path: &Path) -> Result<(), String> {
    let taking = |error: io::Error| format!("taking {} away: {error}", path.display());
    match fs::read(path) {
        Ok(content) if is_ours(&content) => {}
        // Keep a file that this project did not write.
        Ok(_) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(taking(error)),
    }
    let kept = original(path);
    match kept.exists() {
        true => two_node_ha_disk::rename(&kept, path),
        false => two_node_ha_disk::remove_file_if_there(path),
    }
    .map_err(taking)
}

/// The path of the original file's backup.
fn original(path: &Path) -> PathBuf {
    let mut kept = path.as_os_str().to_owned();
    kept.push(".orig");
    kept.into()
}

/// Whether this project has written the file, as its first line says.
pub fn is_ours(content: &[u8]) -> bool {
    content.starts_with(b"# Written by `two-node-ha ")
}

/// Redacts each `shared-secret` value up to the end of its statement. Redacting by line would not do: the quoted value
/// may contain any character, and may begin on the next line.
fn without_secret(text: &str) -> String {
    const WORD: &str = "shared-secret";
    let mut shown = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(WORD) {
        shown += before;
        shown += WORD;
        shown += " …";
        rest = &after[value_end(after)..];
    }
    shown + rest
}

/// Returns the offset of the first `;` outside quotes, or the length of the text if there is none.
fn value_end(text: &str) -> usize {
    let (mut quoted, mut escaped) = (false, false);
    let ends = |c: char| {
        let plain = !escaped;
        escaped = quoted && plain && c == '\\';
        quoted ^= c == '"' && plain;
        c == ';' && !quoted
    };
    text.find(ends).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    use two_node_ha_planner::world;

    fn scratch() -> (tempfile::TempDir, Paths, Vec<Wanted>) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let files = wanted(&world::config(), &paths).unwrap();
        (root, paths, files)
    }

    #[test]
    fn the_file_is_written_correctly_and_the_original_is_kept_once() {
        let (_root, paths, files) = scratch();
        assert_eq!(files.len(), 2, "there is no multipathd here");
        for file in &files {
            let path = paths.at(&file.path);
            assert_eq!(file.state(&paths), Ok(State::Missing));
            assert_eq!(file.write(&paths), Ok(None));
            assert_eq!(file.state(&paths), Ok(State::Right));
            let orig = PathBuf::from(format!("{}.orig", path.display()));
            // Ours, changed by hand: what was there first is somewhere else already, or nowhere.
            fs::write(&path, format!("{}#\n", file.text)).unwrap();
            assert_eq!(file.write(&paths), Ok(None));
            fs::write(&path, "by hand").unwrap();
            assert_eq!(file.write(&paths), Ok(Some(orig.clone())));
            fs::write(&path, "by hand again").unwrap();
            assert_eq!(file.write(&paths), Ok(None));
            assert_eq!(fs::read_to_string(orig).unwrap(), "by hand");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).unwrap();
            assert_eq!(file.state(&paths), Ok(State::Mode(0o666)));
        }
    }

    #[test]
    fn undoing_a_write_restores_the_original_and_never_removes_foreign_files() {
        let (_root, paths, files) = scratch();
        for file in &files {
            let path = paths.at(&file.path);
            file.write(&paths).unwrap();
            take_back(&paths.at(&file.path)).unwrap();
            assert_eq!(file.state(&paths), Ok(State::Missing));
            fs::write(&path, "by hand").unwrap();
            file.write(&paths).unwrap();
            for _ in 0..2 {
                take_back(&paths.at(&file.path)).unwrap();
                assert_eq!(fs::read_to_string(&path).unwrap(), "by hand");
            }
        }
    }

    #[test]
    fn a_difference_shows_both_lines_and_never_a_secret() {
        let (_root, _paths, files) = scratch();
        let file = Wanted {
            text: "net {\n  shared-secret \"neu\";\n  protocol C;\n}\n".into(),
            ..files[0].clone()
        };
        let shown = file.difference("net {\n  shared-secret \"alt\";\n  protocol A;\n}\n");
        assert!(shown.contains("-  protocol A;\n+  protocol C;"), "{shown}");
        let alone = file.difference(&file.text.replace("neu", "alt"));
        assert!(alone.contains("only the shared secret"), "{alone}");
        for text in [shown, alone] {
            assert!(!text.contains("neu") && !text.contains("alt\""), "{text}");
        }
    }

    #[test]
    fn a_secret_is_hidden_wherever_it_stands_in_a_file_that_somebody_wrote_by_hand() {
        for text in [
            "net { protocol C; shared-secret \"hunter2; }\"; }",
            "shared-secret hunter2; protocol C;",
            "shared-secret\n  \"hunter2\";",
            "shared-secret \"a\"; } b { net { shared-secret hunter2; }",
            "shared-secret \"hunter2",
        ] {
            let shown = without_secret(text);
            assert!(!shown.contains("hunter2"), "{shown}");
            assert_eq!(shown.contains("protocol C;"), text.contains("protocol C;"));
        }
    }
}

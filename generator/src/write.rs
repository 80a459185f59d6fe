//! Writes a finished tree. Files are written to a staging directory and then renamed into place, so that systemd never
//! loads a partial file.

use std::ffi::OsStr;
use std::fmt;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use crate::tree::{Entry, Tree};
use crate::unit::{HEADER, NO_PAUSE};

/// The staging directory. systemd ignores it because of the leading dot.
const STAGE: &str = ".two-node-ha-generator";

/// An operation that failed, with its path.
#[derive(Debug)]
pub struct WriteError {
    doing: &'static str,
    path: PathBuf,
    error: io::Error,
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}: {}", self.doing, self.path, self.error)
    }
}

impl std::error::Error for WriteError {}

/// Turns an I/O error into one that names the operation and the path.
fn at<'a>(doing: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> WriteError + 'a {
    move |error| WriteError {
        doing,
        path: path.to_owned(),
        error,
    }
}

/// Writes `tree` below `dir`, which is created if it is missing. If anything fails, no file of `tree` is left. The
/// function also fails, before anything is written, if a path in `tree` would leave `dir`.
pub fn write(dir: &Path, tree: &Tree) -> Result<(), WriteError> {
    let mut placed = Vec::with_capacity(tree.len());
    let result = place(dir, tree, &mut placed);
    if result.is_err() {
        for path in placed {
            let _ = fs::remove_file(path);
        }
    }
    result
}

/// Writes `tree` over existing files. Unlike `write`, it removes nothing on failure: an old or a new gate is better
/// than none.
pub fn replace(dir: &Path, tree: &Tree) -> Result<(), WriteError> {
    place(dir, tree, &mut Vec::new())
}

/// Writes `tree`. `placed` collects the paths that have been written.
fn place(dir: &Path, tree: &Tree, placed: &mut Vec<PathBuf>) -> Result<(), WriteError> {
    for (path, _) in tree.iter() {
        check(path).map_err(at("write", Path::new(path)))?;
    }
    make_dir(dir)?;
    let stage = dir.join(STAGE);
    // A generator that was killed may have left the directory.
    remove_stage(&stage);
    let result = stage_all(&stage, tree).and_then(|()| place_all(&stage, dir, tree, placed));
    remove_stage(&stage);
    result
}

/// Accepts only relative paths of one or two plain components: `UNIT`, `UNIT.d/DROP-IN`, `UNIT.wants/UNIT`.
fn check(path: &str) -> io::Result<()> {
    let components: Vec<Component<'_>> = Path::new(path).components().collect();
    let plain = matches!(
        components[..],
        [Component::Normal(_)] | [Component::Normal(_), Component::Normal(_)]
    );
    if plain && !path.ends_with('/') {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidInput,
        "not a path below the generator's directory",
    ))
}

fn make_dir(dir: &Path) -> Result<(), WriteError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(dir)
        .map_err(at("create the directory", dir))
}

fn remove_stage(stage: &Path) {
    // A symbolic link at this path is not followed. A failure surfaces when the directory is created again.
    if fs::remove_dir(stage).is_err_and(|e| e.kind() != io::ErrorKind::NotFound) {
        let _ = fs::remove_dir_all(stage);
    }
}

/// Writes all files into the staging directory, where a full file system is detected before anything is live. Each
/// staged file is named after its index in `tree`.
fn stage_all(stage: &Path, tree: &Tree) -> Result<(), WriteError> {
    DirBuilder::new()
        .mode(0o755)
        .create(stage)
        .map_err(at("create the directory", stage))?;
    for (i, (_, entry)) in tree.iter().enumerate() {
        let path = stage.join(i.to_string());
        match entry {
            Entry::File { content } => OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o644)
                .open(&path)
                .and_then(|mut file| file.write_all(content.as_bytes()))
                .map_err(at("write", &path))?,
            Entry::Symlink { target } => symlink(target, &path).map_err(at("link", &path))?,
        }
    }
    Ok(())
}

fn place_all(
    stage: &Path,
    dir: &Path,
    tree: &Tree,
    placed: &mut Vec<PathBuf>,
) -> Result<(), WriteError> {
    for (i, (path, _)) in tree.iter().enumerate() {
        let live = dir.join(path);
        if let Some((parent, _)) = path.rsplit_once('/') {
            let parent = dir.join(parent);
            match DirBuilder::new().mode(0o755).create(&parent) {
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {
                    // A symbolic link in place of the parent would redirect the file out of the output directory.
                    let meta = fs::symlink_metadata(&parent).map_err(at("look at", &parent))?;
                    if !meta.is_dir() {
                        return Err(at("write below", &parent)(io::Error::from(
                            io::ErrorKind::NotADirectory,
                        )));
                    }
                }
                other => other.map_err(at("create the directory", &parent))?,
            }
        }
        fs::rename(stage.join(i.to_string()), &live).map_err(at("put in place", &live))?;
        placed.push(live);
    }
    Ok(())
}

/// Removes the files that an earlier run with another configuration has left in `dir`, and that none of `trees` has.
///
/// systemd empties the directory before each run; this is for people who run the generator by hand. Our units are
/// recognised by their names, drop-ins by their first line, and masks by their targets: all our masks are of DRBD's
/// units, and no other generator writes such masks.
pub fn remove_stale(dir: &Path, trees: &[&Tree]) -> Result<(), WriteError> {
    let entries = match fs::read_dir(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other.map_err(at("list", dir))?,
    };
    let kept = |path: &str| trees.iter().any(|tree| tree.contains(path));
    for entry in entries {
        let entry = entry.map_err(at("list", dir))?;
        let name = entry.file_name();
        let Some(name) = name.to_str() else { continue };
        let path = entry.path();
        let kind = entry.file_type().map_err(at("look at", &path))?;
        let stale = if kind.is_dir() {
            let inside = match name.rsplit_once('.') {
                Some((_, "d")) => list_names(&path, |name| {
                    name.contains("two-node-ha") || name == NO_PAUSE
                })?,
                Some((_, "wants")) => list_names(&path, |name| name.starts_with("two-node-ha-"))?,
                _ => continue,
            };
            inside
                .into_iter()
                .filter(|file| !kept(&format!("{name}/{file}")))
                .map(|file| path.join(file))
                .filter(|file| name.ends_with(".wants") || is_ours(file))
                .collect()
        } else if kept(name) {
            continue;
        } else if kind.is_symlink() {
            let mask = name.starts_with("drbd")
                && fs::read_link(&path).is_ok_and(|target| target == Path::new("/dev/null"));
            if mask { vec![path.clone()] } else { continue }
        } else if name.starts_with("two-node-ha-") && is_ours(&path) {
            vec![path.clone()]
        } else {
            continue;
        };
        for file in &stale {
            fs::remove_file(file).map_err(at("remove the stale", file))?;
        }
        if kind.is_dir() && !stale.is_empty() {
            // This fails harmlessly if other generators still have files in the directory.
            let _ = fs::remove_dir(&path);
        }
    }
    Ok(())
}

fn list_names(dir: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>, WriteError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(at("list", dir))? {
        let name = entry.map_err(at("list", dir))?.file_name();
        if let Some(name) = OsStr::to_str(&name) {
            if is_wanted(name) {
                names.push(name.to_owned());
            }
        }
    }
    Ok(names)
}

fn is_ours(file: &Path) -> bool {
    fs::read(file).is_ok_and(|content| content.starts_with(HEADER.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unit::DROP_IN;

    fn tree(files: &[(&str, &str)]) -> Tree {
        let mut tree = Tree::default();
        for (path, content) in files {
            tree.file((*path).to_owned(), (*content).to_owned());
        }
        tree
    }

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(dir)
            .unwrap()
            .map(|e| e.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_tree_is_written_with_its_parents_and_nothing_else_is_left() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("run/generator");
        let mut tree = tree(&[("a.service", "A"), ("b.service.d/x.conf", "B")]);
        tree.symlink("c.wants/a.service".to_owned(), "../a.service".to_owned());
        write(&dir, &tree).unwrap();
        assert_eq!(names(&dir), ["a.service", "b.service.d", "c.wants"]);
        assert_eq!(
            fs::read_to_string(dir.join("b.service.d/x.conf")).unwrap(),
            "B"
        );
        assert_eq!(
            fs::read_to_string(dir.join("c.wants/a.service")).unwrap(),
            "A"
        );
    }

    #[test]
    fn a_path_that_leaves_the_directory_is_refused_before_anything_is_written() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("normal");
        for bad in [
            "../x",
            "/etc/x",
            "a/../../x",
            "a/b/c",
            "",
            ".",
            "x/",
            "a/./../b",
        ] {
            assert!(
                write(&dir, &tree(&[("a.service", "A"), (bad, "X")])).is_err(),
                "{bad:?}"
            );
            assert!(!dir.exists(), "{bad:?}");
        }
    }

    #[test]
    fn a_linked_parent_is_refused_and_what_was_placed_before_is_taken_back() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("normal");
        let outside = base.path().join("outside");
        fs::create_dir_all(&dir).unwrap();
        fs::create_dir(&outside).unwrap();
        symlink(&outside, dir.join("z.service.d")).unwrap();
        let error = write(&dir, &tree(&[("a.service", "A"), ("z.service.d/x", "X")])).unwrap_err();
        assert!(error.to_string().contains("z.service.d"), "{error}");
        assert_eq!(names(&dir), ["z.service.d"]);
        assert_eq!(names(&outside), [""; 0]);
    }

    #[test]
    fn an_existing_file_is_replaced_and_a_stage_left_by_a_killed_run_is_cleared() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(STAGE)).unwrap();
        fs::write(dir.path().join(STAGE).join("0"), "half").unwrap();
        fs::write(dir.path().join("a.service"), "old").unwrap();
        write(dir.path(), &tree(&[("a.service", "new")])).unwrap();
        assert_eq!(names(dir.path()), ["a.service"]);
        assert_eq!(
            fs::read_to_string(dir.path().join("a.service")).unwrap(),
            "new"
        );
    }

    #[test]
    fn a_sweep_takes_our_stale_files_and_leaves_those_of_others() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path();
        let ours = format!("{HEADER}x");
        let drop_in = format!("snap.k8s.x.service.d/{DROP_IN}");
        let theirs = format!("other.service.d/{DROP_IN}");
        let mut old = tree(&[
            ("two-node-ha-config-error.service", &ours),
            (&drop_in, &ours),
            (&theirs, "# somebody else's\n"),
            ("snap.k8s.y.service.d/other.conf", "other"),
            ("two-node-ha-by-hand.service", "# by hand\n"),
        ]);
        let link = |tree: &mut Tree, path: &str, target: &str| {
            tree.symlink(path.to_owned(), target.to_owned());
        };
        link(&mut old, "drbd@old.service", "/dev/null");
        link(&mut old, "drbd.service", "/dev/null");
        link(&mut old, "other.service", "/dev/null");
        link(
            &mut old,
            "multi-user.target.wants/two-node-ha-k8s.service",
            "/x",
        );
        link(&mut old, "multi-user.target.wants/other.service", "/x");
        write(dir, &old).unwrap();

        let mut new = Tree::default();
        link(&mut new, "drbd.service", "/dev/null");
        remove_stale(dir, &[&new]).unwrap();
        assert_eq!(
            names(dir),
            [
                "drbd.service",
                "multi-user.target.wants",
                "other.service",
                "other.service.d",
                "snap.k8s.y.service.d",
                "two-node-ha-by-hand.service",
            ]
        );
        assert_eq!(
            names(&dir.join("multi-user.target.wants")),
            ["other.service"]
        );
    }
}

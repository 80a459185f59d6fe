//! A snap as `snap download` saves it, with its assertions, for a site that reaches no store.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_host::snap::installed::Offered;

use crate::pair::Pair;
use crate::tasks::{HERE, Nodes, THERE};

/// Where the other node has its copy while the command runs.
const COPIES: &str = "/var/cache/two-node-ha-snap";
/// The limit for a file of assertions. `snap download` writes some kilobytes.
const LONGEST: u64 = 1 << 20;
/// The time for snapd to read a snap, or to install it.
pub const READING: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, clap::Args)]
pub struct Source {
    /// Take the snap from this file on this node, as `snap download` saves it, and not from the store
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The assertions of that snap; by default the file beside it that ends in .assert
    #[arg(long, value_name = "FILE", requires = "file")]
    assert: Option<PathBuf>,
}

/// The two files on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapFile {
    pub snap: String,
    pub assertions: String,
    pub offered: Offered,
}

impl Source {
    /// Reads the files on this node, and changes nothing. snapd checks the signatures later.
    pub fn read(&self, nodes: &Nodes<'_>, instance: &str) -> Result<Option<SnapFile>, String> {
        let Some(file) = &self.file else {
            return Ok(None);
        };
        let beside = file.with_extension("assert");
        let read = || {
            let snap = resolve(file)?;
            let assertions = resolve(self.assert.as_ref().unwrap_or(&beside))?;
            let mut text = String::new();
            (File::open(&assertions).and_then(|file| file.take(LONGEST).read_to_string(&mut text)))
                .map_err(|error| format!("reading {assertions}: {error}"))?;
            let info = nodes.run(HERE, &["snap", "info", "--verbose", &snap], READING)?;
            let offered =
                identify(instance, &info, &text).map_err(|why| format!("{snap} {why}"))?;
            Ok(Some(SnapFile {
                snap,
                assertions,
                offered,
            }))
        };
        read().map_err(|why: String| {
            format!(
                "nothing was done: {why}. `snap download {} --channel=CHANNEL` saves a .snap and an .assert; copy both",
                strip_key(instance)
            )
        })
    }
}

/// `snap` takes a word without a slash for a name in the store.
fn resolve(path: &Path) -> Result<String, String> {
    let name = path.display();
    let whole = (path.canonicalize()).map_err(|error| format!("reading {name}: {error}"))?;
    (whole.into_os_string().into_string()).map_err(|_| format!("the name of {name} is not UTF-8"))
}

/// The name of a snap that is installed as `NAME_KEY`.
fn strip_key(instance: &str) -> &str {
    instance.split_once('_').map_or(instance, |(name, _)| name)
}

fn find_field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    (text.lines()).find_map(|line| {
        line.strip_prefix(name)?
            .strip_prefix(':')?
            .split_whitespace()
            .next()
    })
}

/// `info` is the output of `snap info --verbose FILE`. Only an assertion has the revision.
fn identify(instance: &str, info: &str, assertions: &str) -> Result<Offered, String> {
    let field =
        |name| find_field(info, name).ok_or_else(|| format!("has no {name}, says `snap info`"));
    let (name, digest) = (field("name")?, field("sha3-384")?);
    if name != strip_key(instance) {
        return Err(format!("is the snap {name}, and the pair runs {instance}"));
    }
    if assertions.contains('\r') {
        return Err(
            "has assertions with the line ends of Windows, which break their signatures".into(),
        );
    }
    let revision = (assertions.split("\n\n"))
        .filter(|one| find_field(one, "snap-sha3-384") == Some(digest))
        .find_map(|one| find_field(one, "snap-revision"))
        .ok_or("is not the file that its assertions describe: it is damaged, or they are of another revision")?;
    Ok(Offered {
        version: field("version")?.into(),
        revision: revision.into(),
    })
}

impl SnapFile {
    /// Has snapd verify the assertions, and keep them. That changes no snap.
    pub fn acknowledge(&self, nodes: &Nodes<'_>, which: usize) -> Result<(), String> {
        (nodes.run(which, &["snap", "ack", &self.assertions], READING)).map(drop)
    }

    /// The command that installs it over the present revision. snapd checks the file against the assertions.
    pub fn list_install_words<'a>(&'a self, instance: &'a str) -> [&'a str; 6] {
        [
            "snap",
            "install",
            "--classic",
            "--name",
            instance,
            &self.snap,
        ]
    }

    /// Gives the other node both files for the time of `work`, which gets them as they are named there.
    pub fn lend_to_peer<T, E: From<String>>(
        &self,
        pair: &Pair<'_>,
        work: impl FnOnce(&Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let nodes = pair.nodes();
        let copy = Self {
            snap: format!("{COPIES}/copy.snap"),
            assertions: format!("{COPIES}/copy.assert"),
            offered: self.offered.clone(),
        };
        let send = |from: &str, to| {
            let sent = File::open(from).and_then(|mut file| pair.send_file(&mut file, to));
            sent.map_err(|error: io::Error| {
                format!("copying {from} to {}: {error}", nodes.names[THERE])
            })
        };
        let prepare = || {
            nodes.run(THERE, &["mkdir", "-p", "-m", "700", COPIES], READING)?;
            send(&self.assertions, &copy.assertions)?;
            copy.acknowledge(&nodes, THERE)?;
            send(&self.snap, &copy.snap)
        };
        let result = prepare().map_err(E::from).and_then(|()| work(&copy));
        if let Err(why) = nodes.run(THERE, &["rm", "-rf", COPIES], READING) {
            errln!("warning: {COPIES} is left: {why}");
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INFO: &str = "path:       \"/root/k8s_4400.snap\"\nname:       k8s\nsummary:    Canonical Kubernetes\n\
        version:    v1.35.2 classic\ndescription: |\n  name: other\nsha3-384:   new\n";
    const ASSERTIONS: &str = "type: snap-declaration\nsnap-name: k8s\n\nsigned\n\n\
        type: snap-revision\nsnap-sha3-384: old\nsnap-revision: 4321\n\nsigned\n\n\
        type: snap-revision\nsnap-sha3-384: new\nsnap-revision: 4400\n\nsigned\n";

    #[test]
    fn the_revision_is_that_of_the_assertion_with_the_files_digest() {
        for instance in ["k8s", "k8s_two"] {
            let Offered { version, revision } = identify(instance, INFO, ASSERTIONS).unwrap();
            assert_eq!((&*version, &*revision), ("v1.35.2", "4400"));
        }
    }

    #[test]
    fn another_snap_a_damaged_one_and_converted_assertions_are_named() {
        for (refused, cause) in [
            (identify("microk8s", INFO, ASSERTIONS), "is the snap k8s"),
            (
                identify("k8s", &INFO.replace("new", "cut"), ASSERTIONS),
                "damaged",
            ),
            (
                identify("k8s", INFO, &ASSERTIONS.replace('\n', "\r\n")),
                "Windows",
            ),
        ] {
            assert!(refused.unwrap_err().contains(cause), "{cause}");
        }
    }
}

//! The whole example file of a released package, with every default written out, for the lab's nodes.

use crate::cluster::NODES;
use crate::snap::Datastore;
use crate::{host, up};
use anyhow::{Context as _, Result, ensure};
use std::path::Path;

/// Reads the example out of the package.
pub fn of(package: &Path, plan: &up::Plan) -> Result<String> {
    let script = "dpkg-deb --fsys-tarfile \"$1\" |
        tar --extract --to-stdout ./usr/share/doc/two-node-ha/two-node-ha.toml.example";
    let args = [
        "-euc".as_ref(),
        script.as_ref(),
        "sh".as_ref(),
        package.as_os_str(),
    ];
    let example = host::run("sh", &args)
        .with_context(|| format!("read the example in {}", package.display()))?;
    for_the_lab(&example, plan.snap.datastore, plan.room.volume)
}

/// Uncomments every default, and replaces the example's machines with the lab's. The defaults of `[k8s]` are those of
/// k8s-dqlite, so for another datastore that table is left to `init`.
fn for_the_lab(example: &str, datastore: Datastore, mib: u32) -> Result<String> {
    let mut text = String::new();
    let (mut device, mut has_defaults) = (0, true);
    for line in example.lines() {
        if line.starts_with('[') {
            has_defaults = line != "[k8s]" || datastore == Datastore::K8sDqlite;
        }
        let line = default_of(line).filter(|_| has_defaults).unwrap_or(line);
        let key = line.split(" = ").next().unwrap_or(line);
        let node = NODES[usize::from(device == 2)];
        text += &match key {
            "agent" => {
                device += 1;
                "agent = \"fence_lab\"".to_owned()
            }
            "params" => format!("params = {{ port = \"{node}\", outlet = \"yes\" }}"),
            "size" => format!("size = \"{mib}MiB\""),
            "token" => "token = \"10s\"".to_owned(),
            "delay" => "delay = \"1s\"".to_owned(),
            _ => line
                .replace("10.0.0.", "10.77.0.")
                .replace("192.0.2.", "10.77.0."),
        };
        text.push('\n');
    }
    ensure!(
        device == 2,
        "the example has {device} fence devices, and not one for each node"
    );
    let mut addresses = text.lines().filter(|line| line.starts_with("address = "));
    ensure!(
        addresses.all(|line| line.contains("10.77.0.")),
        "a node of the example has an address outside the lab"
    );
    Ok(text)
}

/// `key = value` of a line `#key = value`.
fn default_of(line: &str) -> Option<&str> {
    let line = line.strip_prefix('#')?;
    let (key, _) = line.split_once(" = ")?;
    let is_key = !key.is_empty()
        && key
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    is_key.then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_default_is_written_out_and_each_node_has_the_labs_fence_device() {
        let example = "# Text.\n#key_1 = \"a\"\n## off = 1\naddress = \"10.0.0.1\"\n\
            [[fencing.device]]\nagent = \"x\"\nparams = { a = \"b\" }\n\
            [[fencing.device]]\nagent = \"x\"\nparams = { a = \"b\" }\n";
        let for_the_lab = |example: &str| for_the_lab(example, Datastore::K8sDqlite, 192);
        let text = for_the_lab(example).unwrap();
        assert_eq!(
            text,
            "# Text.\nkey_1 = \"a\"\n## off = 1\naddress = \"10.77.0.1\"\n\
             [[fencing.device]]\nagent = \"fence_lab\"\nparams = { port = \"haone\", outlet = \"yes\" }\n\
             [[fencing.device]]\nagent = \"fence_lab\"\nparams = { port = \"hatwo\", outlet = \"yes\" }\n"
        );
        let with = |network| for_the_lab(&example.replace("10.0.0.", network));
        assert_eq!(with("192.0.2.").unwrap(), text);
        assert!(with("203.0.113.").is_err());
        assert!(for_the_lab("").is_err());
    }

    #[test]
    fn another_datastore_gets_no_default_of_k8s_dqlite() {
        let example = "[k8s]\n#datastore = \"k8s-dqlite\"\n[volume]\n#size = \"1GiB\"\n\
            agent = \"x\"\nagent = \"x\"\n";
        let on = |datastore| for_the_lab(example, datastore, 640).unwrap();
        assert!(on(Datastore::K8sDqlite).contains("\ndatastore"));
        assert!(!on(Datastore::Etcd).contains("\ndatastore"));
        assert!(on(Datastore::Etcd).contains("\nsize = \"640MiB\""));
    }
}

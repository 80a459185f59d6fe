//! The whole example file of a released package, with every default written out, for the lab's nodes.

use crate::cluster::NODES;
use crate::host;
use anyhow::{Context as _, Result, ensure};
use std::path::Path;

/// Reads the example out of the package.
pub fn of(package: &Path) -> Result<String> {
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
    for_the_lab(&example)
}

/// Uncomments every default, and replaces the example's machines with the lab's.
fn for_the_lab(example: &str) -> Result<String> {
    let mut text = String::new();
    let mut device = 0;
    for line in example.lines() {
        let line = default_of(line).unwrap_or(line);
        let key = line.split(" = ").next().unwrap_or(line);
        let node = NODES[usize::from(device == 2)];
        text += &match key {
            "agent" => {
                device += 1;
                "agent = \"fence_lab\"".to_owned()
            }
            "params" => format!("params = {{ port = \"{node}\", outlet = \"yes\" }}"),
            "size" => "size = \"192MiB\"".to_owned(),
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
}

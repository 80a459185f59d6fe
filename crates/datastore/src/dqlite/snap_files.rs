//! Checks whether files that the snap writes in place, without syncing them, are complete.
//!
//! k8sd truncates `daemon.yaml` and writes it again. If it is killed in between, or the power is cut before the data is
//! on the disk, only the beginning of the file is left, or nothing, and k8sd does not start with that. Each check
//! recognises such a file by its missing end.

use serde::Deserialize;

/// The largest size that is accepted, in bytes. All of these files are much smaller.
const LARGEST: usize = 1 << 20;

/// Checks whether the file with this name is complete. The error says what is missing.
pub(super) fn check(name: &str, content: &[u8]) -> Result<(), String> {
    let file = name.rsplit('/').next().unwrap_or(name);
    match file.rsplit_once('.') {
        _ if file == "daemon.yaml" => daemon(content).map(drop),
        Some((_, "crt" | "key")) => pem(content),
        Some((_, "yaml")) if name.starts_with("truststore/") => trusted(content),
        _ => Ok(()),
    }
}

/// The node as `daemon.yaml` describes it (microcluster, internal/config/daemon.go).
#[derive(Debug, PartialEq, Eq)]
pub struct Daemon {
    /// The member's name, which may differ from the node's name in Pacemaker.
    pub name: String,
    /// The address that it listens on, as `host:port`.
    pub address: String,
}

/// Reads a complete `daemon.yaml`. The error says what is missing.
pub fn daemon(content: &[u8]) -> Result<Daemon, String> {
    let member = read_member(content)?;
    Ok(Daemon {
        name: require(member.name, "name")?,
        address: require(member.address, "address")?,
    })
}

/// The text of a `daemon.yaml`. The values are quoted because an IPv6 address begins with a bracket.
pub(super) fn daemon_text(name: &str, address: &str) -> String {
    format!("name: \"{name}\"\naddress: \"{address}\"\nservers: {{}}\n")
}

/// Checks that the last block of a certificate or key has an end. A text without any block passes.
fn pem(content: &[u8]) -> Result<(), String> {
    const BEGIN: &str = "-----BEGIN ";
    let text = text(content)?;
    if BEGIN.starts_with(text) {
        return Err("it is empty, or has only its opening".into());
    }
    let Some((_, last)) = text.rsplit_once(BEGIN) else {
        return Ok(());
    };
    let Some((label, rest)) = last.split_once("-----") else {
        return Err("its last block has an invalid beginning".into());
    };
    if rest.trim_end().ends_with(&format!("-----END {label}-----")) {
        Ok(())
    } else {
        Err(format!("its last block, {label}, does not end"))
    }
}

/// Checks a member of the trust store for its name, address and certificate. A text without any of them passes.
fn trusted(content: &[u8]) -> Result<(), String> {
    let text = text(content)?;
    if !text.ends_with('\n') {
        return Err("it does not end with a newline".into());
    }
    let is_one = ["name:", "address:", "certificate:"].map(|key| text.contains(key));
    if is_one == [false; 3] {
        return Ok(());
    }
    let member = read_member(content)?;
    require(member.name, "name")?;
    require(member.address, "address")?;
    pem(require(member.certificate, "certificate")?.as_bytes())
}

/// The keys of `daemon.yaml` and of a file in the trust store that are checked.
#[derive(Deserialize)]
struct Member {
    name: Option<String>,
    address: Option<String>,
    certificate: Option<String>,
}

fn require(value: Option<String>, key: &str) -> Result<String, String> {
    let value = value.filter(|value| !value.is_empty());
    value.ok_or_else(|| format!("it has no `{key}`"))
}

fn read_member(content: &[u8]) -> Result<Member, String> {
    let text = text(content)?;
    // A complete YAML file ends with a line break.
    if !text.ends_with('\n') {
        return Err("it does not end with a newline".into());
    }
    serde_saphyr::from_str(text)
        .map_err(|error| format!("it is not YAML: {}", error.without_snippet()))
}

fn text(content: &[u8]) -> Result<&str, String> {
    if content.is_empty() {
        return Err("it is empty".into());
    }
    if content.len() > LARGEST {
        return Err(format!("it is longer than {LARGEST} bytes"));
    }
    std::str::from_utf8(content).map_err(|_| "it is not text".into())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub const DAEMON: &str = "name: haone\naddress: 10.0.0.1:6400\nservers: {}\n";
    pub const PEM: &str = "-----BEGIN CERTIFICATE-----\nMIIB\n8/w=\n-----END CERTIFICATE-----\n";
    const TRUSTED: &str = "name: haone\naddress: 10.0.0.1:6400\ncertificate: |\n  \
                           -----BEGIN CERTIFICATE-----\n  MIIB\n  -----END CERTIFICATE-----\n";

    /// The number of bytes from which on the beginning of a file serves as well as the whole.
    fn needs(name: &str, whole: &str) -> usize {
        match name {
            // Without `servers` k8sd still starts; it only listens on fewer addresses.
            "daemon.yaml" => whole.find("servers").unwrap(),
            // The last line break may be missing.
            "server.crt" | "cluster.key" => whole.len() - 1,
            _ => whole.len(),
        }
    }

    #[test]
    fn a_file_that_was_cut_off_anywhere_is_known_by_what_it_lacks() {
        let key = PEM.replace("CERTIFICATE", "EC PRIVATE KEY");
        let chain = PEM.to_owned() + PEM;
        for (name, whole) in [
            ("daemon.yaml", DAEMON),
            ("daemon.yaml", &daemon_text("haone", "[fd00::1]:6400")),
            ("server.crt", PEM),
            ("cluster.key", &key),
            ("truststore/haone.yaml", TRUSTED),
        ] {
            for length in 0..=whole.len() {
                let cut = &whole.as_bytes()[..length];
                let is_whole = length == whole.len()
                    || length >= needs(name, whole)
                        && (name != "daemon.yaml" || cut.ends_with(b"\n"));
                assert_eq!(check(name, cut).is_ok(), is_whole, "{name}, {length} bytes");
            }
        }
        check("server.crt", chain.as_bytes()).unwrap();
    }

    #[test]
    fn the_name_and_the_address_are_read_however_they_are_quoted_and_from_nowhere_else() {
        let daemon = |text: &str| daemon(text.as_bytes()).map(|d| (d.name, d.address));
        let expected = Ok(("haone".to_owned(), "[fd00::1]:6400".to_owned()));
        assert_eq!(daemon(&daemon_text("haone", "[fd00::1]:6400")), expected);
        let theirs = "servers:\n  x:\n    address: 1.2.3.4:5\n    name: y\naddress: '[fd00::1]:6400'\n\
                      name: haone\n";
        assert_eq!(daemon(theirs), expected);
        let flat = "servers: {}\nname: haone\naddress: '[fd00::1]:6400'\n";
        assert_eq!(daemon(flat), expected);
        for wrong in [
            "servers:\n  x:\n    address: 1.2.3.4:5\n    name: y\n",
            "name: haone\n",
            "name:\naddress: \"\"\n",
            "- name: haone\n- address: 1.2.3.4:5\n",
            "name: [\naddress\n",
            "\0\0\0\0\n",
        ] {
            daemon(wrong).unwrap_err();
        }
    }

    #[test]
    fn other_files_are_not_checked() {
        for (name, content) in [
            ("server.crt", "Bag Attributes\n"),
            ("truststore/x.yaml", "x\n"),
            ("failure-domain", ""),
            ("database/cluster.yaml", ""),
        ] {
            check(name, content.as_bytes()).unwrap();
        }
    }

    #[test]
    fn a_file_is_refused_from_the_first_byte_beyond_the_limit() {
        check("server.crt", &vec![b'x'; LARGEST]).unwrap();
        check("server.crt", &vec![b'x'; LARGEST + 1]).unwrap_err();
    }
}

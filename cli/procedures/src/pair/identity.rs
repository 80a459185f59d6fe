//! Whether a host is this pair's peer.
//!
//! Sites that are built from one image share their names, and often their addresses and host keys. The key of the peer's
//! agent was made on that machine for this pair, so the host has to sign a random text with it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::PEER_HOME;
use two_node_ha_node::Paths;
use two_node_ha_peer::keys::KEY;
use two_node_ha_planner::printable::printable;
use two_node_ha_site::Site;
use two_node_ha_site::setup::rendered::secret;

use super::transport::Remote;

const QUICK: Duration = Duration::from_secs(60);
/// Keeps the signature from being valid for anything else.
const NAMESPACE: &str = "two-node-ha-peer";

pub(super) fn prove(site: &Site, host: &dyn Remote) -> Result<(), String> {
    let admitted = site
        .paths
        .at(Path::new(PEER_HOME))
        .join(".ssh/authorized_keys");
    let admitted = fs::read_to_string(&admitted)
        .map_err(|error| format!("reading {}: {error}", admitted.display()))?;
    let failed = |error| format!("preparing its proof: {error}");
    let challenge = secret::make().map_err(failed)?;
    let key = Paths::rooted("/".into()).peer_keys().join(KEY);
    let sign = [
        "ssh-keygen",
        "-Y",
        "sign",
        "-n",
        NAMESPACE,
        "-f",
        &key.to_string_lossy(),
    ];
    let signed = succeed(&site.runner, &host.call(&sign, QUICK).input(&*challenge))
        .map_err(|why| format!("it cannot sign with {}: {}", key.display(), printable(&why)))?;
    // A login script may have printed something first.
    let signed = String::from_utf8_lossy(&signed.stdout);
    let signed = &signed[signed.find("-----BEGIN").unwrap_or(0)..];

    let scratch = tempfile::tempdir_in(site.paths.run()).map_err(failed)?;
    let [signers, signature] = ["signers", "signature"].map(|name| scratch.path().join(name));
    fs::write(&signers, as_signers(&admitted)).map_err(failed)?;
    fs::write(&signature, signed).map_err(failed)?;
    let verify = Call::new("ssh-keygen", QUICK)
        .args(["-Y", "verify", "-n", NAMESPACE, "-I", "peer"])
        .args([Path::new("-f"), &signers, Path::new("-s"), &signature]);
    let verified = site.runner.0.run(&verify.input(challenge));
    if verified.map_err(|error| error.to_string())?.success() {
        return Ok(());
    }
    Err("its agent has another key than the one that this node admits".into())
}

/// The keys of `authorized_keys` as allowed signers. There are several during a rotation.
fn as_signers(admitted: &str) -> String {
    let signer = |line: &str| {
        let mut words = line
            .split_whitespace()
            .skip_while(|word| *word != "ssh-ed25519");
        Some(format!("peer {} {}\n", words.next()?, words.next()?))
    };
    admitted.lines().filter_map(signer).collect()
}

/// What a person can tell a machine by.
pub(super) fn describe(site: &Site, host: &dyn Remote) -> String {
    let ask = |words: &[&str]| {
        let said = succeed(&site.runner, &host.call(words, QUICK)).ok()?.stdout;
        Some(
            String::from_utf8_lossy(&said)
                .lines()
                .last()?
                .trim()
                .to_owned(),
        )
    };
    let [addresses, id] = [["hostname", "-I"], ["systemd-id128", "machine-id"]]
        .map(|words| ask(&words).unwrap_or_else(|| "unknown".into()));
    format!("{} (addresses {addresses}; machine-id {id})", host.host())
}

#[cfg(test)]
mod tests {
    use two_node_ha_peer::next_key;
    use two_node_ha_planner::world::config;

    use super::super::transport::Channel;
    use super::*;

    /// A host whose files are below a directory, and whose login script prints.
    struct Below(Paths);

    impl Remote for Below {
        fn host(&self) -> &str {
            "hatwo"
        }

        fn call(&self, words: &[&str], deadline: Duration) -> Call {
            let (key, before) = words.split_last().unwrap();
            let call = Call::new("sh", deadline).args(["-c", "echo Welcome; exec \"$@\"", "sh"]);
            call.args(before).args([self.0.at(Path::new(key))])
        }

        fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
            Err("the proof needs no worker".into())
        }
    }

    #[test]
    fn only_the_host_with_an_admitted_key_is_the_peer_also_during_a_rotation() {
        two_node_ha_sample::skip_without!(SSH);
        let root = tempfile::tempdir().unwrap();
        let paths = |name| Paths::rooted(root.path().join(name));
        let site = Site::new(paths("here"), config()).unwrap();
        let [peer, twin, empty] = ["peer", "twin", "empty"].map(|name| Below(paths(name)));
        let ssh = site.paths.at(Path::new(PEER_HOME)).join(".ssh");
        for directory in [
            &ssh,
            &site.paths.run(),
            &peer.0.peer_keys(),
            &twin.0.peer_keys(),
        ] {
            fs::create_dir_all(directory).unwrap();
        }
        fs::write(ssh.join("authorized_keys"), "").unwrap();
        let make = |host: &Below| next_key::make(&host.0, "hatwo", &site.runner).unwrap();
        let admit = |key: String| {
            next_key::admit(&site.paths, "hatwo", &[site.peer.address], &key).unwrap()
        };
        admit(make(&peer));
        make(&twin);
        for host in [&peer, &twin] {
            next_key::put_to_use(&host.0).unwrap();
        }
        admit(make(&peer));
        assert_eq!(prove(&site, &peer), Ok(()));
        next_key::put_to_use(&peer.0).unwrap();
        assert_eq!(prove(&site, &peer), Ok(()));
        assert!(prove(&site, &twin).unwrap_err().contains("another key"));
        let why = prove(&site, &empty).unwrap_err();
        assert!(
            why.contains("cannot sign") && why.contains("No such file"),
            "{why}"
        );
    }
}

//! Replaces this node's ssh key in three steps, between any two of which the agents reach each other: the next key is
//! made, the peer admits it beside the old one, and it is put into use.

use std::io;
use std::net::IpAddr;
use std::path::Path;

use two_node_ha_command::Runner;
use two_node_ha_config::PEER_HOME;
use two_node_ha_disk::{atomic, remove_file_if_there, rename};
use two_node_ha_node::Paths;

use super::keys::{self, KEY};

const NEXT: &str = "next";

fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("replacing {}: {error}", path.display())
}

/// Makes the next key, and returns its public half.
pub fn make(paths: &Paths, node: &str, runner: &dyn Runner) -> Result<String, String> {
    let next = paths.peer_keys().join(NEXT);
    remove_file_if_there(&next).map_err(failed(&next))?;
    keys::generate(&next, node, runner)
        .and_then(|()| keys::public_key(&next))
        .map_err(|error| error.to_string())
}

/// Admits a key of the peer beside those that are admitted.
pub fn admit(paths: &Paths, peer: &str, from: &[IpAddr], key: &str) -> Result<(), String> {
    let line = keys::authorization(peer, from, key).map_err(|error| error.to_string())?;
    let file = paths.at(Path::new(PEER_HOME)).join(".ssh/authorized_keys");
    let before = std::fs::read_to_string(&file).map_err(failed(&file))?;
    atomic::replace_with_mode(&file, (line + &before).as_bytes(), 0o644).map_err(failed(&file))
}

/// Puts the next key into use.
pub fn put_to_use(paths: &Paths) -> Result<(), String> {
    let (next, key) = (paths.peer_keys().join(NEXT), paths.peer_keys().join(KEY));
    let public = |private: &Path| private.with_extension("pub");
    if !next.exists() && public(&key).exists() {
        return Ok(());
    }
    // ssh-keygen does not sync. And ssh works without a public half, but not with that of another key.
    two_node_ha_disk::effects::sync_all(&paths.peer_keys())
        .and_then(|()| remove_file_if_there(&public(&key)))
        .and_then(|()| rename(&next, &key))
        .and_then(|()| rename(&public(&next), &public(&key)))
        .map_err(failed(&key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_key_is_admitted_beside_the_old_one_with_the_same_restrictions() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let file = paths.at(Path::new(PEER_HOME)).join(".ssh/authorized_keys");
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        let from = ["192.0.2.2".parse().unwrap()];
        let old = keys::authorization("hatwo", &from, "ssh-ed25519 OLD").unwrap();
        std::fs::write(&file, &old).unwrap();
        assert!(admit(&paths, "hatwo", &from, "ssh-ed25519 A\nssh-ed25519 B").is_err());
        admit(&paths, "hatwo", &from, "ssh-ed25519 NEW").unwrap();
        let both = old.replace("OLD", "NEW") + &old;
        assert_eq!(std::fs::read_to_string(file).unwrap(), both);
    }
}

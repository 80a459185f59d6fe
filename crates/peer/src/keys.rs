//! `two-node-ha peer setup`: authorises the peer's ssh key for a single forced command, and stores the peer's host keys
//! in `known_hosts`. The resulting channel needs no sudo, no shell and none of root's keys.

use std::fmt::Write as _;
use std::fs::{Permissions, set_permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::unistd::Group;
use serde::{Deserialize, Serialize};
use two_node_ha_command::{Call, Runner};
use two_node_ha_config::{Config, Node, PEER_HOME};
use two_node_ha_disk::{FileError, io_error};
use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::printable;
use two_node_ha_versioned::Versioned;

/// This node's private key, in [`Paths::peer_keys`].
pub const KEY: &str = "id_ed25519";
/// The peer's host keys, in [`Paths::peer_keys`].
pub const KNOWN_HOSTS: &str = "known_hosts";
/// The account's group, which may read the account's home.
const GROUP: &str = "two-node-ha";
/// Longest text that a node accepts from the other. Each host key takes some hundred bytes, and sshd has a handful.
pub const LONGEST: u64 = 64 << 10;
/// The only command that the peer's key may run here.
const FORCED: &str = "restrict,command=\"/usr/bin/two-node-ha peer serve\"";

/// The version of a [`KeyExchange`].
pub const VERSION: u32 = 1;

/// The text that one node gives to the other. Nothing in it is secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyExchange {
    pub format: u32,
    /// The node that exported the keys.
    pub node: String,
    /// `ssh-ed25519 AAAA…`
    pub public_key: String,
    /// The host keys of its sshd, each `type base64`.
    pub host_keys: Vec<String>,
}

impl Versioned for KeyExchange {
    const VERSION: u32 = VERSION;
    const REMEDY: &'static str = "install the same two-node-ha on both nodes";
}

/// Why the keys could not be exchanged.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read or written.
    #[error(transparent)]
    Io(#[from] FileError),
    /// ssh-keygen failed.
    #[error("making a key: {0}")]
    Keygen(String),
    /// sshd has no host key yet.
    #[error("no public host key in {0}: install openssh-server, or make them with `ssh-keygen -A`")]
    NoHostKey(PathBuf),
    /// The text is not a valid key export of the peer.
    #[error("this is not what `two-node-ha peer setup --export` prints on the other node: {0}")]
    NotABundle(String),
}

/// Makes this node's key if there is none, and returns what the peer must know.
pub fn export(paths: &Paths, node: &str, runner: &dyn Runner) -> Result<KeyExchange, Error> {
    let directory = paths.peer_keys();
    private_directory(&directory).map_err(io_error("create", &directory))?;
    let key = directory.join(KEY);
    if !key.exists() {
        generate(&key, node, runner)?;
    }
    let public_key = public_key(&key)?;
    let ssh = paths.at(Path::new("/etc/ssh"));
    let mut host_keys = Vec::new();
    let mut entries: Vec<PathBuf> = std::fs::read_dir(&ssh)
        .map_err(io_error("read", &ssh))?
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .collect();
    entries.sort();
    for path in entries {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("ssh_host_") && name.ends_with("_key.pub") {
            let text = std::fs::read_to_string(&path).map_err(io_error("read", &path))?;
            host_keys.extend(key_and_type(&text));
        }
    }
    if host_keys.is_empty() {
        return Err(Error::NoHostKey(ssh));
    }
    Ok(KeyExchange {
        format: VERSION,
        node: node.to_owned(),
        public_key,
        host_keys,
    })
}

/// Makes a key, with its public half beside it.
pub(super) fn generate(key: &Path, node: &str, runner: &dyn Runner) -> Result<(), Error> {
    let comment = format!("two-node-ha@{node}");
    let call = Call::new("ssh-keygen", Duration::from_secs(30))
        .args(["-q", "-t", "ed25519", "-N", "", "-C", &comment, "-f"])
        .args([key]);
    let output = runner
        .run(&call)
        .map_err(|error| Error::Keygen(error.to_string()))?;
    match output.success() {
        true => Ok(()),
        false => Err(Error::Keygen(output.first_error_line())),
    }
}

/// The public half of a key: `ssh-ed25519 AAAA…`.
pub(super) fn public_key(key: &Path) -> Result<String, Error> {
    let path = key.with_extension("pub");
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            key_and_type(&text).ok_or_else(|| Error::Keygen(format!("{} is empty", path.display())))
        }
        Err(source) => Err(io_error("read", &path)(source).into()),
    }
}

/// The line of `authorized_keys` for a key of the peer.
pub(super) fn authorization(peer: &str, from: &[IpAddr], key: &str) -> Result<String, Error> {
    require_key(key)?;
    let from: Vec<String> = from.iter().map(IpAddr::to_string).collect();
    let from = match from.as_slice() {
        [] => String::new(),
        from => format!("from=\"{}\",", from.join(",")),
    };
    Ok(format!("{from}{FORCED} {key} two-node-ha@{peer}\n"))
}

fn require_key(key: &str) -> Result<(), Error> {
    match key_and_type(key).as_deref() == Some(key) {
        true => Ok(()),
        false => Err(Error::NotABundle(format!("{key:?} is not an ssh key"))),
    }
}

/// The addresses that the peer's requests come from: all of the peer's configured addresses. [`import`] puts them into
/// the key's `from=`. There are none if `peer.ssh_options` route the requests differently, because only the operator
/// knows the addresses then.
pub fn sources(config: &Config, peer: &Node) -> Vec<IpAddr> {
    let elsewhere = |option: &String| {
        let option = option.to_ascii_lowercase();
        option.starts_with("proxy") || option.starts_with("bind")
    };
    if config.peer.ssh_options.iter().any(elsewhere) {
        return Vec::new();
    }
    let mut all = vec![peer.address, peer.drbd_address];
    all.extend(&peer.corosync_addresses);
    // Convert IPv4-mapped addresses (`::ffff:10.0.0.1`) to plain IPv4, the form that `from=` is matched against.
    for address in &mut all {
        *address = address.to_canonical();
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// Installs the peer's exported keys. Its host keys go into `known_hosts`. Its public key goes into `authorized_keys`,
/// restricted to the forced command and, unless `from` is empty, to those source addresses.
pub fn import(paths: &Paths, peer: &str, from: &[IpAddr], text: &str) -> Result<(), Error> {
    // The text is from the other machine, and the parser's error quotes it.
    let exchange = KeyExchange::from_json(text.as_bytes())
        .map_err(|why| Error::NotABundle(printable(&why.clause()).into_owned()))?;
    if exchange.node != peer {
        return Err(Error::NotABundle(format!(
            "it is from {:?}, and this node's peer is {peer:?}",
            exchange.node
        )));
    }
    exchange
        .host_keys
        .iter()
        .try_for_each(|key| require_key(key))?;
    let line = authorization(peer, from, &exchange.public_key)?;
    let directory = paths.peer_keys();
    private_directory(&directory).map_err(io_error("create", &directory))?;
    let mut known_hosts = String::new();
    for key in &exchange.host_keys {
        let _ = writeln!(known_hosts, "{peer} {key}");
    }
    let path = directory.join(KNOWN_HOSTS);
    atomic::replace(&path, known_hosts.as_bytes()).map_err(io_error("write", &path))?;

    // Root owns the file and the directories, so that the account cannot extend its own rights. sshd reads the file as
    // the account, so it is readable: a public key is no secret. Existing directories belong to the package or the
    // operator, and keep their mode, except that others may not write there.
    let home = paths.at(Path::new(PEER_HOME));
    let ssh = home.join(".ssh");
    for directory in [&home, &ssh] {
        match std::fs::create_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                deny_writing_to_others(directory)
            }
            Err(error) => return Err(io_error("create", directory)(error).into()),
            Ok(()) => let_account_read(directory),
        }
        .map_err(io_error("set the mode of", directory))?;
    }
    let path = ssh.join("authorized_keys");
    Ok(atomic::replace_with_mode(&path, line.as_bytes(), 0o644)
        .map_err(io_error("write", &path))?)
}

/// Makes a new directory readable by the ssh account: through the group that the package creates, or world-readable if
/// that group is missing.
fn let_account_read(directory: &Path) -> io::Result<()> {
    let group = Group::from_name(GROUP).ok().flatten();
    let mode = match group {
        Some(group) => {
            chown(directory, None, Some(group.gid.as_raw()))?;
            0o750
        }
        None => 0o755,
    };
    set_permissions(directory, Permissions::from_mode(mode))
}

/// Removes group and world write permission from a directory. sshd ignores `authorized_keys` otherwise (`StrictModes`).
fn deny_writing_to_others(directory: &Path) -> io::Result<()> {
    let Ok(there) = std::fs::metadata(directory) else {
        return Ok(());
    };
    let mode = there.permissions().mode() & 0o7777;
    if there.is_dir() && mode & 0o022 != 0 {
        tracing::warn!(
            "others could write to {} (mode {mode:o}); now only its owner can",
            directory.display()
        );
        set_permissions(directory, Permissions::from_mode(mode & !0o022))?;
    }
    Ok(())
}

/// The first two fields of a public key line, if they look like a key.
fn key_and_type(line: &str) -> Option<String> {
    let mut fields = line.split_whitespace();
    let (kind, key) = (fields.next()?, fields.next()?);
    let plain = |text: &str, extra: &[char]| {
        text.chars()
            .all(|c| c.is_ascii_alphanumeric() || extra.contains(&c))
    };
    (plain(kind, &['-', '@', '.']) && plain(key, &['+', '/', '='])).then(|| format!("{kind} {key}"))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};

    use std::net::{Ipv4Addr, Ipv6Addr};

    use two_node_ha_planner::world;

    use super::*;

    const FROM: [IpAddr; 2] = [
        IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2)),
        IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 2)),
    ];

    fn exchange(node: &str, key: &str) -> String {
        serde_json::to_string(&KeyExchange {
            format: VERSION,
            node: node.into(),
            public_key: key.into(),
            host_keys: vec!["ssh-ed25519 AAAAhost".into()],
        })
        .unwrap()
    }

    #[test]
    fn the_peers_output_is_read_in_the_form_of_its_version() {
        let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
        let text = here.read(1, "peer-setup.json");
        let (_dir, paths) = scratch();
        import(&paths, "hatwo", &FROM, &text).unwrap();
        assert_eq!(text.trim_end(), exchange("hatwo", "ssh-ed25519 AAAAkey"));
        let newer = r#"{"format": 2, "nodes": []}"#;
        let why = import(&paths, "hatwo", &FROM, newer)
            .unwrap_err()
            .to_string();
        assert!(
            why.contains("format 2, and this version knows 1: install the same"),
            "{why}"
        );
    }

    fn scratch() -> (tempfile::TempDir, Paths) {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("var/lib")).unwrap();
        let paths = Paths::rooted(dir.path().to_path_buf());
        (dir, paths)
    }

    #[test]
    fn the_peers_key_may_only_run_the_forced_command() {
        let (dir, paths) = scratch();
        import(
            &paths,
            "hatwo",
            &FROM,
            &exchange("hatwo", "ssh-ed25519 AAAAkey"),
        )
        .unwrap();
        let keys = dir
            .path()
            .join("var/lib/two-node-ha-peer/.ssh/authorized_keys");
        assert_eq!(
            std::fs::read_to_string(keys).unwrap(),
            "from=\"10.0.0.2,fd00::2\",restrict,command=\"/usr/bin/two-node-ha peer serve\" ssh-ed25519 AAAAkey \
             two-node-ha@hatwo\n"
        );
        assert_eq!(
            std::fs::read_to_string(paths.peer_keys().join(KNOWN_HOSTS)).unwrap(),
            "hatwo ssh-ed25519 AAAAhost\n"
        );
    }

    #[test]
    fn the_peers_key_is_accepted_only_from_its_configured_addresses() {
        let mut config = world::config();
        let mut peer = config.peer_node().unwrap().clone();
        peer.drbd_address = "fd00:1::2".parse().unwrap();
        peer.corosync_addresses = vec![peer.address, "::ffff:10.1.0.2".parse().unwrap()];
        let all = |config: &Config| {
            let sources = sources(config, &peer);
            sources.iter().map(IpAddr::to_string).collect::<Vec<_>>()
        };
        assert_eq!(all(&config), ["10.0.0.2", "10.1.0.2", "fd00:1::2"]);
        for elsewhere in [
            "ProxyJump=gate",
            "proxycommand=nc %h",
            "BindAddress=10.9.0.2",
        ] {
            config.peer.ssh_options = vec!["Compression=yes".into(), elsewhere.into()];
            assert_eq!(all(&config), [""; 0], "{elsewhere}");
        }
        config.peer.ssh_options = vec!["Compression=yes".into()];
        assert_eq!(all(&config).len(), 3);
        let (dir, paths) = scratch();
        let text = exchange("hatwo", "ssh-ed25519 AAAAkey");
        import(&paths, "hatwo", &[], &text).unwrap();
        let keys = dir
            .path()
            .join("var/lib/two-node-ha-peer/.ssh/authorized_keys");
        let keys = std::fs::read_to_string(keys).unwrap();
        assert!(keys.starts_with("restrict,command="), "{keys}");
    }

    #[test]
    fn directories_that_are_there_are_never_opened_wider_and_closed_where_others_may_write() {
        for (there, then) in [
            (0o750, 0o750),
            (0o700, 0o700),
            (0o711, 0o711),
            (0o775, 0o755),
            (0o777, 0o755),
        ] {
            let (dir, paths) = scratch();
            let ssh = dir.path().join("var/lib/two-node-ha-peer/.ssh");
            let home = ssh.parent().unwrap();
            std::fs::create_dir_all(&ssh).unwrap();
            for directory in [home, &ssh] {
                set_permissions(directory, Permissions::from_mode(there)).unwrap();
            }
            let text = exchange("hatwo", "ssh-ed25519 AAAAkey");
            import(&paths, "hatwo", &FROM, &text).unwrap();
            for directory in [home, &ssh] {
                let mode = std::fs::metadata(directory).unwrap().permissions().mode();
                assert_eq!(mode & 0o7777, then, "{there:o}");
            }
        }
    }

    #[test]
    fn a_key_that_would_smuggle_a_second_line_is_refused() {
        let (_dir, paths) = scratch();
        for key in [
            "ssh-ed25519 AAAA\nssh-ed25519 BBBB",
            "x y z",
            "ssh-ed25519",
            "\"a\" b",
        ] {
            assert!(
                import(&paths, "hatwo", &FROM, &exchange("hatwo", key)).is_err(),
                "{key:?}"
            );
        }
    }

    #[test]
    fn another_nodes_bundle_is_refused() {
        let (_dir, paths) = scratch();
        let text = exchange("haone", "ssh-ed25519 AAAAkey");
        assert!(matches!(
            import(&paths, "hatwo", &FROM, &text),
            Err(Error::NotABundle(_))
        ));
    }

    #[test]
    fn a_key_may_be_renewed_and_an_account_that_cannot_be_made_is_named() {
        let (dir, paths) = scratch();
        let home = dir.path().join("var/lib/two-node-ha-peer");
        for key in ["ssh-ed25519 AAAAkey", "ssh-ed25519 AAAAnew"] {
            import(&paths, "hatwo", &FROM, &exchange("hatwo", key)).unwrap();
            let keys = std::fs::read_to_string(home.join(".ssh/authorized_keys")).unwrap();
            assert!(keys.contains(key), "{keys}");
        }
        std::fs::remove_dir_all(&home).unwrap();
        std::fs::write(&home, "").unwrap();
        let again = import(
            &paths,
            "hatwo",
            &FROM,
            &exchange("hatwo", "ssh-ed25519 AAAAkey"),
        );
        let why = again.unwrap_err().to_string();
        let expected = format!("cannot create {}: ", home.join(".ssh").display());
        assert!(why.starts_with(&expected), "{why}");
    }

    /// A machine whose sshd has one host key, among other files.
    fn with_host_key() -> (tempfile::TempDir, Paths) {
        let (dir, paths) = scratch();
        let ssh = dir.path().join("etc/ssh");
        std::fs::create_dir_all(&ssh).unwrap();
        for (name, text) in [
            ("ssh_host_ed25519_key", "not to be told\n"),
            (
                "ssh_host_ed25519_key.pub",
                "ssh-ed25519 AAAAhost root@haone\n",
            ),
            ("another_key.pub", "ssh-ed25519 AAAAother somebody\n"),
            ("sshd_config", "PermitRootLogin no\n"),
        ] {
            std::fs::write(ssh.join(name), text).unwrap();
        }
        (dir, paths)
    }

    fn keygen(code: i32, stderr: &'static str) -> Scripted {
        let line = "ssh-keygen -q -t ed25519 -N  -C two-node-ha@haone -f ";
        Scripted::new().answer_with(line, move |call| {
            let key = PathBuf::from(call.args.last().unwrap());
            if code == 0 {
                std::fs::write(&key, "secret\n").unwrap();
                let public = "ssh-ed25519 AAAAmine two-node-ha@haone\n";
                std::fs::write(key.with_extension("pub"), public).unwrap();
            }
            Ok(Output {
                exit: Exit::Code(code),
                stdout: Vec::new(),
                stderr: stderr.into(),
            })
        })
    }

    #[test]
    fn the_peer_gets_the_public_keys_alone_and_the_same_each_time() {
        let (_dir, paths) = with_host_key();
        let runner = keygen(0, "");
        for _ in 0..2 {
            assert_eq!(
                export(&paths, "haone", &runner).unwrap(),
                KeyExchange {
                    format: VERSION,
                    node: "haone".into(),
                    public_key: "ssh-ed25519 AAAAmine".into(),
                    host_keys: vec!["ssh-ed25519 AAAAhost".into()],
                }
            );
            assert_eq!(runner.calls().len(), 1);
        }
    }

    #[test]
    fn the_error_of_ssh_keygen_explains_a_missing_key() {
        let (_dir, paths) = with_host_key();
        let why = export(&paths, "haone", &keygen(1, "No space left\n")).unwrap_err();
        assert_eq!(why.to_string(), "making a key: No space left");
    }

    #[test]
    fn a_missing_host_key_is_reported_with_its_remedy() {
        let (dir, paths) = with_host_key();
        let key = dir.path().join("etc/ssh/ssh_host_ed25519_key.pub");
        std::fs::remove_file(key).unwrap();
        let why = export(&paths, "haone", &keygen(0, "")).unwrap_err();
        assert!(why.to_string().contains("`ssh-keygen -A`"), "{why}");
    }
}

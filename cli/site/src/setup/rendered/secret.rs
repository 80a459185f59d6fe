//! The secret that the two DRBDs share. Without a secret DRBD accepts every peer.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_config::Config;
use two_node_ha_disk::atomic;
use two_node_ha_host::random;
use two_node_ha_node::Paths;

/// The file that `init` makes, unless the configuration names another.
pub const PATH: &str = "/etc/two-node-ha.drbd-secret";
/// SHARED_SECRET_MAX of the kernel's drbd_limits is 64, including the terminating NUL.
const LONGEST: usize = 63;

/// The file with the secret, on each node.
pub fn path(config: &Config) -> &Path {
    let named = config.drbd.shared_secret_file.as_deref();
    named.unwrap_or(Path::new(PATH))
}

/// The shared secret to configure. `None` on a node that was set up by an older version, which generated none.
pub fn wanted(config: &Config, paths: &Paths) -> Result<Option<String>, String> {
    match (there(config, paths)?, &config.drbd.shared_secret_file) {
        (None, Some(named)) => Err(format!(
            "cannot read DRBD's shared secret: there is no {}, which drbd.shared_secret_file names; \
             `two-node-ha init` makes it, the same on both nodes",
            named.display()
        )),
        (secret, _) => Ok(secret),
    }
}

/// The remedy for a missing secret.
pub const REMEDY: &str =
    "two-node-ha init, on one of the nodes: it gives both a secret, and interrupts nothing";

/// The risk of a DRBD without a secret.
pub fn risk(config: &Config) -> String {
    format!(
        "any host that reaches port {} while the other node is down is accepted as that node, and receives the \
         whole volume",
        config.drbd.port
    )
}

/// Returns a warning with a remedy if the secret file does not exist. An unreadable or invalid file gives `None`.
pub fn lacking(config: &Config, paths: &Paths) -> Option<String> {
    there(config, paths).ok()?.is_none().then(|| {
        let named = wanted(config, paths).err();
        named.unwrap_or_else(|| format!("DRBD has no secret: {}. {REMEDY}", risk(config)))
    })
}

/// Reads the secret from the first line of its file; `None` if there is no file. Fails if other users can access it.
pub fn there(config: &Config, paths: &Paths) -> Result<Option<String>, String> {
    let file = path(config);
    let name = file.display();
    let why = |e: io::Error| format!("cannot read DRBD's shared secret {name}: {e}");
    let mut handle = match File::open(paths.at(file)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        handle => handle.map_err(why)?,
    };
    let mode = handle.metadata().map_err(why)?.mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(format!(
            "{name} holds DRBD's shared secret, but others may use it (mode {mode:04o}); run: chmod 0600 {name}"
        ));
    }
    let mut text = String::new();
    handle.read_to_string(&mut text).map_err(why)?;
    let secret = text.lines().next().unwrap_or_default();
    fits(secret).map_err(|why| format!("the first line of {name} {why}"))?;
    Ok(Some(secret.to_owned()))
}

fn fits(secret: &str) -> Result<(), String> {
    if secret.is_empty() || secret.len() > LONGEST {
        return Err(format!("must hold 1 to {LONGEST} bytes"));
    }
    let odd = |c: &char| c.is_control() || matches!(c, '"' | '\\');
    match secret.chars().find(odd) {
        Some(c) => Err(format!("holds {c:?}, which drbd.conf cannot quote")),
        None => Ok(()),
    }
}

/// Makes a secret of 240 random bits from the kernel.
pub fn make() -> io::Result<String> {
    Ok(random::draw::<30>()?
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect())
}

/// Writes the secret into its file, which only root can read from its creation on.
pub fn write(config: &Config, paths: &Paths, secret: &str) -> Result<(), String> {
    let file = path(config);
    let failed = |why: &str| format!("writing DRBD's shared secret {}: {why}", file.display());
    fits(secret).map_err(|why| failed(&why))?;
    atomic::replace(&paths.at(file), format!("{secret}\n").as_bytes())
        .map_err(|error| failed(&error.to_string()))
}

/// Whether any fence device has a parameter that may be secret, meaning any that is not on the allowlist below.
pub fn is_told_to_devices(config: &Config) -> bool {
    const HARMLESS: [&str; 12] = [
        "ip", "ipaddr", "ipport", "username", "login", "port", "plug", "lanplus", "ssl", "method",
        "action", "timeout",
    ];
    let harmless = |name: &str| HARMLESS.contains(&name) || name.ends_with("_script");
    let devices = config.fencing.devices.iter();
    let mut names = devices.flat_map(|device| device.params.keys());
    names.any(|name| !harmless(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_sample::FENCED;

    #[test]
    fn a_secret_that_is_made_is_read_again_by_its_owner_alone_and_no_two_are_the_same() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        std::fs::create_dir(root.path().join("etc")).unwrap();
        let mut config = parse(FENCED, "sample", Host::Node("alpha")).unwrap();
        assert_eq!(wanted(&config, &paths), Ok(None));
        let secret = make().unwrap();
        assert_ne!(secret, make().unwrap());
        write(&config, &paths, &secret).unwrap();
        assert_eq!(wanted(&config, &paths), Ok(Some(secret.clone())));
        let made = paths.at(Path::new(PATH));
        assert_eq!(made.metadata().unwrap().mode() & 0o777, 0o600);
        // One that the configuration names has to be there.
        config.drbd.shared_secret_file = Some("/etc/another".into());
        let why = wanted(&config, &paths).unwrap_err();
        assert!(
            why.contains("/etc/another") && why.contains("two-node-ha init"),
            "{why}"
        );
        write(&config, &paths, &secret).unwrap();
        assert_eq!(wanted(&config, &paths), Ok(Some(secret)));
        for wrong in ["", "a\"b", "a\nb", &"x".repeat(64)] {
            assert!(write(&config, &paths, wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_password_of_a_fence_device_is_a_secret_and_the_script_that_prints_it_is_none() {
        let with = |params: &str| {
            let agent = format!("agent = \"fence_x\"\nparams = {{ {params} }}\n");
            let text = FENCED.replacen("agent = \"fence_x\"\n", &agent, 1);
            is_told_to_devices(&parse(&text, "sample", Host::Any).unwrap())
        };
        assert!(with("ip = \"10.1.0.1\", password = \"x\""));
        assert!(with("snmp_priv_passwd = \"x\""));
        assert!(!with(
            "ip = \"10.1.0.1\", password_script = \"/etc/ha/bmc\""
        ));
    }
}

//! Checks who may read secrets, and who may change the files that root executes or trusts.

use std::io;
use std::path::Path;

use two_node_ha_config::{Backing, Config};
use two_node_ha_disk::access::{Exposure, find_exposure, find_write_exposure};
use two_node_ha_site::setup::rendered::secret;

use super::{Finding, Node};

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    const CHECK: &str = "private files";
    let mut all: Vec<Finding> = files(node.config)
        .into_iter()
        .filter_map(|file| found(CHECK, &file, &node.paths.at(file.path)))
        .collect();
    if all.is_empty() {
        let nobody = "only root can read the secrets, or change the files that root relies on";
        all.push(Finding::good(CHECK, nobody));
    }
    all.extend(drbd(node));
    all
}

/// A file that only root may change.
struct File<'a> {
    path: &'a Path,
    /// The file's name in messages, such as its key in the configuration.
    what: &'a str,
    /// Whether only root may read it.
    secret: bool,
}

fn files(config: &Config) -> Vec<File<'_>> {
    let told = secret::is_told_to_devices(config) || config.notify.webhook.is_some();
    let file = |what, path, secret| File { path, what, secret };
    let mut all = vec![
        file(
            "the configuration",
            Path::new(two_node_ha_config::PATH),
            told,
        ),
        file(
            "the configuration accepted last",
            Path::new(two_node_ha_config::ACCEPTED),
            told,
        ),
        file("DRBD's shared secret", secret::path(config), true),
    ];
    let alert = config.hooks.alert_command.as_deref();
    all.extend(alert.map(|path| file("hooks.alert_command", path, false)));
    if let Backing::File { path, .. } = &config.volume.backing {
        // Check only write access here. The `backing file` check covers read access.
        all.push(file("volume.backing_file", path, false));
    }
    for device in &config.fencing.devices {
        let scripts = device
            .params
            .iter()
            .filter(|(name, value)| name.ends_with("_script") && value.starts_with('/'));
        // The script prints the password, and usually contains it.
        all.extend(scripts.map(|(name, value)| file(name, Path::new(value), true)));
    }
    // Both devices may have the same script.
    all.sort_by_key(|file| file.path);
    all.dedup_by_key(|file| file.path);
    all
}

fn found(check: &'static str, file: &File<'_>, path: &Path) -> Option<Finding> {
    let doubt = match file.secret {
        true => find_exposure(path),
        false => find_write_exposure(path),
    };
    let said = |doubt: &Exposure| match doubt.path == path {
        true => format!("{}: {doubt}", file.what),
        false => format!("{}, {}: {doubt}", file.what, path.display()),
    };
    match doubt {
        Ok(None) => None,
        Ok(Some(doubt)) => Some(Finding::bad(check, said(&doubt), doubt.remedy())),
        // Other checks say whether the file is needed.
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            let found = format!("{} could not be checked: {error}", path.display());
            Some(Finding::warning(check, found, "run this as root"))
        }
    }
}

/// Warns if DRBD has no shared secret, and so accepts any host. An unreadable or invalid secret is left to the
/// `written files` check.
fn drbd(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "drbd secret";
    match secret::wanted(node.config, node.paths).ok()? {
        Some(_) => Some(Finding::good(CHECK, "there")),
        None => Some(Finding::warning(
            CHECK,
            format!("there is none: {}", secret::risk(node.config)),
            secret::REMEDY,
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_node::Paths;
    use two_node_ha_sample::FENCED;

    use super::super::Grade::{Bad, Good, Warning};
    use super::super::tests::of;
    use super::*;

    fn examined(config: &Config, paths: &Paths) -> Vec<Finding> {
        examine(&Node {
            config,
            paths,
            runner: &Scripted::new(),
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        })
    }

    #[test]
    fn each_file_that_others_can_change_or_that_tells_them_a_secret_is_named_with_what_to_type() {
        let password = "agent = \"fence_x\"\nparams = { password_script = \"/etc/ha/bmc\" }\n";
        let text = FENCED.replace("agent = \"fence_x\"\n", password)
            + "[hooks]\nalert_command = \"/etc/ha/alert\"\n";
        let config = parse(&text, "sample", Host::Node("alpha")).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().canonicalize().unwrap());
        assert_eq!(of(&examined(&config, &paths), "private files").0, Good);
        for (path, right, wrong, grade) in [
            ("/etc/two-node-ha.toml", 0o644, 0o664, Bad),
            ("/etc/two-node-ha.toml", 0o600, 0o606, Bad),
            ("/var/lib/two-node-ha/accepted.toml", 0o600, 0o620, Bad),
            ("/etc/ha/bmc", 0o700, 0o755, Bad),
            ("/etc/ha/alert", 0o755, 0o757, Bad),
            ("/etc/two-node-ha.drbd-secret", 0o600, 0o640, Bad),
            ("/srv/drbd0", 0o600, 0o620, Bad),
        ] {
            let file = paths.at(Path::new(path));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "x").unwrap();
            let mode = |mode| fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
            mode(wrong);
            let (found, remedy) = of(&examined(&config, &paths), "private files");
            assert_eq!(found, grade, "{path}");
            assert!(
                remedy.starts_with("chmod go") && remedy.ends_with(path),
                "{remedy}"
            );
            mode(right);
            assert_eq!(
                of(&examined(&config, &paths), "private files").0,
                Good,
                "{path}"
            );
        }
    }

    #[test]
    fn a_configuration_that_others_can_read_is_named_where_a_password_is_in_it_and_only_there() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(paths.config(), "").unwrap();
        fs::set_permissions(paths.config(), Permissions::from_mode(0o644)).unwrap();
        for (params, grade) in [("ip = \"10.1.0.1\"", Good), ("password = \"hunter2\"", Bad)] {
            let agent = format!("agent = \"fence_x\"\nparams = {{ {params} }}\n");
            let text = FENCED.replacen("agent = \"fence_x\"\n", &agent, 1);
            let config = parse(&text, "sample", Host::Node("alpha")).unwrap();
            assert_eq!(of(&examined(&config, &paths), "private files").0, grade);
        }
    }

    #[test]
    fn a_missing_drbd_secret_is_reported_with_its_remedy() {
        let config = parse(FENCED, "sample", Host::Node("alpha")).unwrap();
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let (grade, remedy) = of(&examined(&config, &paths), "drbd secret");
        assert_eq!(grade, Warning);
        assert!(remedy.starts_with("two-node-ha init"), "{remedy}");
        fs::create_dir(root.path().join("etc")).unwrap();
        secret::write(&config, &paths, "s").unwrap();
        assert_eq!(of(&examined(&config, &paths), "drbd secret").0, Good);
    }
}

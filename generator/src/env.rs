//! The command line and the environment that systemd gives a generator, and the variables that a test may add.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Why the generator has nothing to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Skip {
    /// This is a user's service manager, to which none of our units belong.
    UserScope,
    /// This is the initial RAM disk. The real root, and with it the configuration, comes later.
    Initrd,
}

/// The command line and the environment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Env {
    /// The generator's normal-priority output directory, which overrides `/usr` but not `/etc`. The early and late
    /// directories are unused, so an administrator's own unit or mask overrides ours.
    pub normal: PathBuf,
    /// `TWO_NODE_HA_ROOT`: the root of all files that are read, for tests; default `/`.
    pub root: PathBuf,
    /// `TWO_NODE_HA_NODE`: the name of this node, whatever its host name.
    pub node: Option<String>,
}

impl Env {
    /// Reads the command line (without the program's name) and the environment. The error is a text for the user: the
    /// arguments are not one or three directories, or a variable is not Unicode.
    pub fn read(
        mut arguments: impl Iterator<Item = OsString>,
        var: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Self, String> {
        let normal = arguments.next();
        let (Some(normal), 0 | 2) = (normal, arguments.count()) else {
            return Err(
                "usage: two-node-ha-generator NORMAL-DIR [EARLY-DIR LATE-DIR]\n\
                 systemd runs this program; to see its output, give it an empty directory"
                    .to_owned(),
            );
        };
        let node = match var("TWO_NODE_HA_NODE").filter(|v| !v.is_empty()) {
            None => None,
            Some(name) => Some(
                name.into_string()
                    .map_err(|name| format!("TWO_NODE_HA_NODE={name:?} is not UTF-8"))?,
            ),
        };
        Ok(Self {
            normal: PathBuf::from(normal),
            root: var(two_node_ha_node::ROOT_VARIABLE)
                .filter(|v| !v.is_empty())
                .map_or_else(|| PathBuf::from("/"), PathBuf::from),
            node,
        })
    }

    /// Detects a user manager or the initrd from systemd's environment variables. systemd before 251 does not set them;
    /// there, `/etc/initrd-release` identifies the initrd.
    pub fn skip(&self, var: impl Fn(&str) -> Option<OsString>) -> Option<Skip> {
        if var("SYSTEMD_SCOPE").is_some_and(|scope| scope == "user") {
            return Some(Skip::UserScope);
        }
        let initrd = match var("SYSTEMD_IN_INITRD") {
            Some(answer) => answer == "1",
            None => self.rooted("/etc/initrd-release").exists(),
        };
        initrd.then_some(Skip::Initrd)
    }

    /// The machine's memory in MiB.
    pub fn read_memory(&self) -> Option<u32> {
        let table = std::fs::read_to_string(self.rooted("/proc/meminfo")).ok()?;
        let total = table.strip_prefix("MemTotal:")?.split_whitespace().next()?;
        u32::try_from(total.parse::<u64>().ok()? / 1024).ok()
    }

    /// An absolute path below the root.
    pub fn rooted(&self, path: &str) -> PathBuf {
        rooted(&self.root, path)
    }
}

fn rooted(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(args: &[&str], vars: &'static [(&'static str, &'static str)]) -> Result<Env, String> {
        Env::read(args.iter().map(OsString::from), lookup(vars))
    }

    fn lookup(
        vars: &'static [(&'static str, &'static str)],
    ) -> impl Fn(&str) -> Option<OsString> + Copy {
        move |name| {
            vars.iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| OsString::from(value))
        }
    }

    #[test]
    fn one_or_three_directories_are_taken_and_nothing_else() {
        assert_eq!(env(&["/n"], &[]).unwrap().normal, Path::new("/n"));
        assert_eq!(
            env(&["/n", "/e", "/l"], &[]).unwrap().normal,
            Path::new("/n")
        );
        for wrong in [&[][..], &["/n", "/e"], &["/n", "/e", "/l", "/x"]] {
            assert!(env(wrong, &[]).unwrap_err().contains("usage"));
        }
    }

    #[test]
    fn the_user_scope_and_the_initrd_are_skipped() {
        let empty = tempfile::tempdir().unwrap();
        let mut env = env(&["/n"], &[]).unwrap();
        env.root = empty.path().to_owned();
        let skip = |vars| env.skip(lookup(vars));
        assert_eq!(skip(&[("SYSTEMD_SCOPE", "user")]), Some(Skip::UserScope));
        assert_eq!(skip(&[("SYSTEMD_SCOPE", "system")]), None);
        assert_eq!(skip(&[("SYSTEMD_IN_INITRD", "1")]), Some(Skip::Initrd));
        assert_eq!(skip(&[("SYSTEMD_IN_INITRD", "0")]), None);
        assert_eq!(skip(&[]), None);
    }

    #[test]
    fn without_systemds_variables_the_initrd_is_known_by_its_release_file() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        std::fs::write(root.path().join("etc/initrd-release"), "").unwrap();
        let mut env = env(&["/n"], &[]).unwrap();
        env.root = root.path().to_owned();
        assert_eq!(env.skip(lookup(&[])), Some(Skip::Initrd));
    }
}

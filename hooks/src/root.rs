//! The root directory of all paths.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Error, Output, Runner};
use two_node_ha_drbd::ReadOnly;
use two_node_ha_node::ROOT_VARIABLE;

/// The root directory of all paths: `/`, except in tests.
#[derive(Debug, Clone)]
pub struct Root(PathBuf);

impl Root {
    /// Reads [`ROOT_VARIABLE`], which the kernel and drbdadm never set.
    pub fn from_env() -> Self {
        Self(
            std::env::var_os(ROOT_VARIABLE)
                .unwrap_or_else(|| "/".into())
                .into(),
        )
    }

    /// `TWO_NODE_HA_HOOK_DEADLINE_MS`: a deadline for tests, which overrides the configuration. Ignored unless a test
    /// root is set.
    pub fn deadline(&self) -> Option<Duration> {
        if self.is_real() {
            return None;
        }
        let value = std::env::var("TWO_NODE_HA_HOOK_DEADLINE_MS").ok();
        let given = value.and_then(|value| value.parse().ok());
        given.map(Duration::from_millis).or(self.real_time_limit())
    }

    /// `TWO_NODE_HA_HOOK_SIMULATED_TIME`: whether a test has given the handler a clock of its own. Ignored unless a
    /// test root is set.
    pub fn simulates_time(&self) -> bool {
        !self.is_real() && std::env::var_os("TWO_NODE_HA_HOOK_SIMULATED_TIME").is_some()
    }

    /// In simulated time, the limit that the handler and each of its programs have in place of their own.
    pub fn real_time_limit(&self) -> Option<Duration> {
        self.simulates_time().then_some(Duration::from_secs(300))
    }

    /// `TWO_NODE_HA_HOOK_PANIC`: a failpoint for tests. Ignored unless a test root is set.
    pub fn panics(&self) -> bool {
        !self.is_real() && std::env::var_os("TWO_NODE_HA_HOOK_PANIC").is_some()
    }

    /// `TWO_NODE_HA_HOOK_HANG`: a failpoint for tests, which keeps the handler from answering. Ignored unless a test
    /// root is set.
    pub fn hangs(&self) -> bool {
        !self.is_real() && std::env::var_os("TWO_NODE_HA_HOOK_HANG").is_some()
    }

    /// Whether this is the machine's own root.
    pub fn is_real(&self) -> bool {
        self.0 == Path::new("/")
    }

    pub fn dir(&self) -> &Path {
        &self.0
    }

    /// `TWO_NODE_HA_HOOK_PROGRAMS`: a directory whose programs replace the machine's, for tests. Ignored unless a test
    /// root is set.
    pub fn programs(&self) -> Option<PathBuf> {
        self.test_path("TWO_NODE_HA_HOOK_PROGRAMS")
    }

    /// `TWO_NODE_HA_HOOK_CIB`: a file that Pacemaker's tools use as the CIB, for tests. Ignored unless a test root is
    /// set.
    pub fn cib(&self) -> Option<PathBuf> {
        self.test_path("TWO_NODE_HA_HOOK_CIB")
    }

    fn test_path(&self, variable: &str) -> Option<PathBuf> {
        let value = std::env::var_os(variable).filter(|_| self.0 != Path::new("/"))?;
        Some(value.into())
    }

    /// An absolute path, below the root.
    pub fn path(&self, path: &str) -> PathBuf {
        self.0
            .join(Path::new(path).strip_prefix("/").unwrap_or(Path::new(path)))
    }
}

/// Runs this machine's programs. Below another root it runs only the programs there: a test must neither query the DRBD
/// nor write to the terminals of the machine that it runs on.
impl Runner for Root {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let mut call = call.clone();
        if !self.is_real() && Path::new(&call.program).is_relative() {
            call.program = self.0.join("usr/bin").join(&call.program).into();
        }
        call.deadline = self.real_time_limit().unwrap_or(call.deadline);
        ReadOnly::rooted("/").run(&call)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        ReadOnly::rooted(&self.0).read(path)
    }
}

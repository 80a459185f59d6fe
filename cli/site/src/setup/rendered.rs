//! Adapts the generated configuration to the installed version of DRBD.

pub mod secret;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use two_node_ha_config::Config;
use two_node_ha_render::drbd::{self, Generation};

/// Renders DRBD's resource file for the given DRBD version, or else for the version that runs here.
pub fn drbd(config: &Config, generation: Option<Generation>, secret: Option<&str>) -> String {
    // Without a loaded module, the question starts several programs.
    static RUNNING: LazyLock<Generation> =
        LazyLock::new(|| running_drbd().unwrap_or(Generation::V84));
    drbd::render(config, generation.unwrap_or_else(|| *RUNNING), secret)
}

/// The version (8.4 or 9) of the DRBD module that is loaded, or that would be loaded.
fn running_drbd() -> Option<Generation> {
    let proc = fs::read_to_string(Path::new("/proc/drbd")).ok();
    proc.as_deref().and_then(from_proc).or_else(|| {
        let out = Command::new("drbdadm")
            .arg("--version")
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .output()
            .ok()?;
        from_drbdadm(&String::from_utf8_lossy(&out.stdout))
    })
}

/// Parses `version: 8.4.11 (api:1/proto:86-101)`.
fn from_proc(text: &str) -> Option<Generation> {
    let version = text.lines().find_map(|l| l.strip_prefix("version: "))?;
    match version.split('.').next()? {
        "8" => Some(Generation::V84),
        "9" => Some(Generation::V9),
        _ => None,
    }
}

/// Parses `DRBD_KERNEL_VERSION_CODE=0x08040b`; the code is 0 if no module is known.
fn from_drbdadm(text: &str) -> Option<Generation> {
    let code = text
        .lines()
        .find_map(|l| l.strip_prefix("DRBD_KERNEL_VERSION_CODE=0x"))?;
    match u32::from_str_radix(code.trim(), 16).ok()? >> 16 {
        8 => Some(Generation::V84),
        9 => Some(Generation::V9),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_generation_is_read_from_the_module() {
        let proc = "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: C7B8F7076B8D6DB066D84D9\n";
        assert_eq!(from_proc(proc), Some(Generation::V84));
        assert_eq!(
            from_proc("version: 9.2.8 (api:2/proto:86-122)\n"),
            Some(Generation::V9)
        );
        assert_eq!(from_proc(""), None);
    }

    #[test]
    fn the_generation_is_read_from_drbdadm() {
        let out = |code| {
            format!(
                "DRBDADM_API_VERSION=2\nDRBD_KERNEL_VERSION_CODE={code}\nDRBDADM_VERSION=9.22.0\n"
            )
        };
        assert_eq!(from_drbdadm(&out("0x08040b")), Some(Generation::V84));
        assert_eq!(from_drbdadm(&out("0x090208")), Some(Generation::V9));
        assert_eq!(from_drbdadm(&out("0x000000")), None);
    }
}

//! The user who has typed `sudo`. The keys for ssh are usually theirs, and not root's.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

use nix::unistd::{Uid, User};
use tempfile::TempDir;

const AGENT: &str = "SSH_AUTH_SOCK";

pub(super) struct Caller(User);

impl Caller {
    pub fn find() -> Option<Self> {
        let uid = Uid::from_raw(env::var("SUDO_UID").ok()?.parse().ok()?);
        User::from_uid(uid)
            .ok()?
            .filter(|_| Uid::effective().is_root() && !uid.is_root())
            .map(Self)
    }

    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Has ssh run as this user, and returns a directory for its socket.
    pub fn prepare(&self, ssh: &mut Command) -> io::Result<TempDir> {
        let User {
            name,
            uid,
            gid,
            dir,
            ..
        } = &self.0;
        ssh.uid(uid.as_raw())
            .gid(gid.as_raw())
            .env("HOME", dir)
            .env("USER", name)
            .env("LOGNAME", name);
        ssh.envs(
            env::var_os(AGENT)
                .or_else(find_agent)
                .map(|socket| (AGENT, socket)),
        );
        let private = fs::Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new()
            .prefix("two-node-ha-")
            .permissions(private)
            .tempdir_in("/tmp")?;
        std::os::unix::fs::chown(&directory, Some(uid.as_raw()), None)?;
        Ok(directory)
    }
}

/// Whether root has been given what ssh needs, so that its own login is tried first.
pub(super) fn has_root_keys() -> bool {
    let mut files = fs::read_dir("/root/.ssh")
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.file_name());
    env::var_os(AGENT).is_some()
        || files.any(|name| name == "config" || name.as_bytes().starts_with(b"id_"))
}

/// sudo does not pass the agent's socket on, but has it in its own environment.
fn find_agent() -> Option<OsString> {
    let at = |pid: &u32, file| Path::new("/proc").join(pid.to_string()).join(file);
    let parent = |pid: &u32| {
        let status = fs::read_to_string(at(pid, "status")).ok()?;
        status
            .lines()
            .find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
    };
    let is_sudo = |pid: &u32| fs::read(at(pid, "comm")).is_ok_and(|name| name.starts_with(b"sudo"));
    let sudo = std::iter::successors(Some(parent_id()), parent).find(is_sudo)?;
    let variables = fs::read(at(&sudo, "environ")).ok()?;
    let socket = variables
        .split(|byte| *byte == 0)
        .find_map(|one| one.strip_prefix(b"SSH_AUTH_SOCK="))?;
    Some(OsStr::from_bytes(socket).into())
}

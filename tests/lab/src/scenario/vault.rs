//! Repositories that outlast the nodes: a disk that is plugged into one of them, and rclone's servers for SFTP and S3.

use super::administrator::configure;
use super::{COMMAND, SETTLE};
use crate::application::api::until;
use crate::client::Lab;
use crate::cluster::{HOST_BYTE, LINKS, NODES, Node};
use crate::{both, host, image, net};
use anyhow::{Context, Result};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Directory,
    Sftp,
    S3,
}

pub const KINDS: [Kind; 3] = [Kind::S3, Kind::Sftp, Kind::Directory];
pub const PASSWORD: &str = "/etc/two-node-ha.restic";

/// The servers end when it is dropped.
pub struct Vault {
    top: PathBuf,
    servers: Vec<Child>,
}

impl Vault {
    /// Configures both nodes. No repository is made yet.
    pub fn start(lab: &Lab, keep: u32) -> Result<Self> {
        let (rclone, supervisor) = (image::rclone(lab.places())?, lab.status()?.supervisor);
        let mut vault = Self {
            top: lab.places().instance.join("vault"),
            servers: Vec::new(),
        };
        for old in NODES
            .map(|node| locate_disk(lab, node))
            .iter()
            .chain([&vault.top])
            .filter(|old| old.exists())
        {
            fs::remove_dir_all(old)?;
        }
        fs::create_dir_all(&vault.top)?;
        for (words, port) in [
            ("s3 --auth-key lab,no-secret", 9000),
            ("sftp --no-auth", 22),
        ] {
            let (address, mut server) = (
                format!("{}.{HOST_BYTE}:{port}", LINKS[0]),
                Command::new(&rclone),
            );
            server
                .arg("serve")
                .args(words.split(' '))
                .args(["--addr", &address, "."])
                .current_dir(&vault.top)
                .env_clear()
                .env("HOME", &vault.top);
            vault.servers.push(net::inside(supervisor, || {
                Ok(server.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)
            })?);
            until("a server for backups", || {
                net::inside(supervisor, || Ok(std::net::TcpStream::connect(&address)?))
            })?;
        }
        hand_out_secrets(lab)?;
        configure(
            lab,
            Some(&format!(
                "[backup]\nschedule = 'weekly'\nkeep = {keep}\nrepository = '/host/disk'\npassword_file = '{PASSWORD}'\nenvironment_file = '{PASSWORD}-env'\nfreeze_timeout = '30s'"
            )),
        )?;
        Ok(vault)
    }

    /// The files of the locks in the S3 bucket.
    pub fn count_locks(&self) -> usize {
        fs::read_dir(self.top.join("bucket/locks")).map_or(0, Iterator::count)
    }

    /// Stalls the line to S3 with `-STOP`, and frees it with `-CONT`.
    pub fn signal(&self, signal: &str) -> Result<()> {
        host::run("kill", &[signal, &self.servers[0].id().to_string()]).map(drop)
    }
}

impl Drop for Vault {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill().and_then(|()| server.wait());
        }
    }
}

fn locate_disk(lab: &Lab, node: Node) -> PathBuf {
    lab.places().host_dir(node.name()).join("disk")
}

/// What the manual says to keep elsewhere.
pub fn hand_out_secrets(lab: &Lab) -> Result<()> {
    let script = format!(
        "ssh-keyscan -T 30 {}.{HOST_BYTE} >/etc/ssh/ssh_known_hosts; umask 077; echo lab >{PASSWORD}
        printf 'AWS_ACCESS_KEY_ID=lab\\nAWS_SECRET_ACCESS_KEY=no-secret\\n' >{PASSWORD}-env; sync", LINKS[0]);
    both(|node| lab.sh(node, &script, COMMAND)).map(drop)
}

impl Kind {
    /// Returns the location for restic, as this node can use it.
    pub fn attach(self, lab: &Lab, node: Node) -> Result<String> {
        if self == Self::Directory && locate_disk(lab, node.peer()).exists() {
            fs::rename(locate_disk(lab, node.peer()), locate_disk(lab, node))?;
        }
        Ok(match self {
            Self::Directory => "/host/disk".into(),
            Self::Sftp => format!("sftp:lab@{}.{HOST_BYTE}:/folder", LINKS[0]),
            Self::S3 => format!("s3:http://{}.{HOST_BYTE}:9000/bucket", LINKS[0]),
        })
    }
}

/// Commands read the file itself, so this needs no `apply`.
pub fn choose(lab: &Lab, location: &str) -> Result<()> {
    eprintln!("the repository is {location}");
    both(|node| lab.sh(node, &format!(r#"sed -i 's|^repository =.*|repository = "{location}"|' /etc/two-node-ha.toml; sync"#), COMMAND)).map(drop)
}

pub fn create(lab: &Lab, voter: Node, location: &str) -> Result<()> {
    choose(lab, location)?;
    lab.sh(voter, "two-node-ha backup --restic init", SETTLE)
        .map(drop)
}

/// Returns its name.
pub fn back_up(lab: &Lab, voter: Node) -> Result<String> {
    let made: Value = serde_json::from_str(&lab.sh(voter, "two-node-ha backup --json", SETTLE)?)?;
    eprintln!("measured: {}", made["repository"]);
    Ok(made["repository"]["name"]
        .as_str()
        .context("the backup has no name")?
        .into())
}

//! The tables about the application: `[workloads]` and `[[address]]`.

use std::net::IpAddr;
use std::time::Duration;

use toml::de::DeTable;

use crate::names;
use crate::reader::{Fault, Reader};

/// `[workloads]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Workloads {
    /// When the pods of a lost node are started elsewhere.
    pub failover: PodFailover,
    /// How long `maintenance on NODE` waits for pods to leave. Zero: the node is not drained.
    pub drain_timeout: Duration,
    /// Whether each node keeps the images of the pods that would move to it.
    pub keep_images: bool,
}

/// When the pods of a lost node are started elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodFailover {
    /// Once a fence device or a person has confirmed that the node is off.
    Fenced,
    /// Only when Kubernetes does it by itself.
    Never,
}

/// One `[[address]]`, which follows the voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FloatingAddress {
    /// The address.
    pub ip: IpAddr,
    /// The length of its network's prefix.
    pub prefix: u8,
    /// The interface. Default: the one with a route to that network.
    pub nic: Option<String>,
}

impl FloatingAddress {
    /// The id of its resource in Pacemaker, where a colon would mean an instance of a clone.
    #[must_use]
    pub fn resource(&self) -> String {
        format!("address_{}", self.ip).replace(':', "-")
    }

    /// The address in such an id.
    #[must_use]
    pub fn of_resource(id: &str) -> Option<IpAddr> {
        id.strip_prefix("address_")?.replace('-', ":").parse().ok()
    }
}

pub(crate) fn workloads<'t>(r: &mut Reader<'_>, root: &'t DeTable<'t>) -> Workloads {
    let s = r.section(Some(root), "workloads");
    let day = Duration::from_secs(86_400);
    Workloads {
        failover: match r.choice(&s, "failover") {
            Some("never") => PodFailover::Never,
            _ => PodFailover::Fenced,
        },
        drain_timeout: r
            .duration(&s, "drain_timeout", Duration::ZERO, day)
            .unwrap_or_default(),
        keep_images: r.boolean(&s, "keep_images").unwrap_or_default(),
    }
}

/// The valid addresses. The reader has an error for each other one.
pub(crate) fn addresses<'t>(r: &mut Reader<'_>, root: &'t DeTable<'t>) -> Vec<FloatingAddress> {
    let sections = r.sections(root.get("address"), "address");
    let read = |s| {
        let nic = r.text(s, "nic", interface);
        let (ip, prefix) = r.converted(s, "ip", with_prefix)?;
        Some(FloatingAddress { ip, prefix, nic })
    };
    sections.iter().filter_map(read).collect()
}

fn with_prefix(text: &str) -> Result<(IpAddr, u8), Fault> {
    let (ip, prefix) = text.split_once('/').unwrap_or((text, ""));
    let ip = names::address(ip)?;
    let (usual, longest) = if ip.is_ipv4() { (24, 32) } else { (64, 128) };
    let prefix = prefix
        .parse()
        .ok()
        .filter(|prefix| (1..=longest).contains(prefix))
        .ok_or_else(|| {
            Fault::from(format!(
                "`{text}` does not end with a prefix length from /1 to /{longest}"
            ))
            .help(format!(
                "write it as `ip address` shows it, for example \"{ip}/{usual}\""
            ))
        })?;
    if let (IpAddr::V4(v4), ..=30) = (ip, prefix) {
        let hosts = u32::MAX >> prefix;
        if [0, hosts].contains(&(v4.to_bits() & hosts)) {
            return Err(format!(
                "`{text}` is the first or last address of its network, which no host can have"
            )
            .into());
        }
    }
    Ok((ip, prefix))
}

/// Stricter than the kernel, because the resource agent is a shell script.
fn interface(text: &str) -> Result<(), Fault> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if text.len() < 16
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(plain)
    {
        return Ok(());
    }
    Err(format!(
        "`{text}` is not the name of an interface: up to 15 letters, digits, `-`, `_` and `.`"
    )
    .into())
}

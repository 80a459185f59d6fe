//! The changes of addresses that were typed, and whose they are.

use std::net::IpAddr;
use std::str::FromStr;

use two_node_ha_config::{Config, PATH};

/// `OLD=NEW`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub old: IpAddr,
    pub new: IpAddr,
}

impl FromStr for Change {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = |(old, new): (&str, &str)| {
            Some(Self {
                old: old.parse().ok()?,
                new: new.parse().ok()?,
            })
        };
        let change = text.split_once('=').and_then(read);
        change.ok_or("two addresses without a prefix length, as in 192.0.2.1=198.51.100.1")
    }
}

/// The arguments that undo these changes.
pub fn reversed(changes: &[Change]) -> String {
    let all: Vec<_> = changes
        .iter()
        .map(|Change { old, new }| format!("{new}={old}"))
        .collect();
    all.join(" ")
}

/// The changes that the configuration has yet to get for the named node, as pairs of old and new. Fails if any of them
/// fits neither node: each has to have its old or its new address there, and not both.
pub fn pending(
    changes: &[Change],
    config: &Config,
    name: &str,
) -> Result<Vec<(IpAddr, IpAddr)>, String> {
    let owner = |address| {
        config
            .nodes
            .iter()
            .find(|node| node.addresses().contains(&address))
    };
    let typed: Vec<_> = changes.iter().flat_map(|one| [one.old, one.new]).collect();
    let mut pending = Vec::new();
    for &Change { old, new } in changes {
        if let Some(twice) = [old, new]
            .iter()
            .find(|one| typed.iter().filter(|other| other == one).count() > 1)
        {
            return Err(format!(
                "{twice} is named twice. To swap two addresses, go by way of a third one"
            ));
        }
        match (owner(old), owner(new)) {
            (None, None) => return Err(format!("no [[node]] in {PATH} has the address {old}")),
            (Some(_), Some(node)) => {
                return Err(format!("{new} is an address of {} already", node.name));
            }
            (Some(node), None) if node.name == name => pending.push((old, new)),
            _ => {}
        }
    }
    Ok(pending)
}

//! Follows the kernel's reports of addresses and interfaces. Netlink answers at once, so no value is kept.

use std::net::IpAddr;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_network::{Change, Changes, can_bind};

use super::Source;
use crate::thread::spawn;

pub fn watch(config: &Config, tell: impl Fn(Source) + Send + 'static) -> Result<(), String> {
    let node = config.this_node().ok_or("this host is neither node")?;
    let changes =
        Changes::follow().map_err(|error| format!("watching the network's addresses: {error}"))?;
    let mut addresses = Addresses {
        ours: node.addresses(),
        of_drbd: node.drbd_address,
        was_deleted: !can_bind(node.drbd_address),
    };
    (addresses.ours).extend(config.addresses.iter().map(|one| one.ip));
    spawn("netlink", move || {
        loop {
            let sources = match changes.receive() {
                Ok(all) => all
                    .into_iter()
                    .flat_map(|one| addresses.judge(one))
                    .collect(),
                // Reports were dropped.
                Err(_) => {
                    std::thread::sleep(Duration::from_secs(1));
                    vec![&Source::Addresses, &Source::Interfaces]
                }
            };
            sources.into_iter().copied().for_each(&tell);
        }
    })
}

struct Addresses {
    ours: Vec<IpAddr>,
    of_drbd: IpAddr,
    was_deleted: bool,
}

impl Addresses {
    /// Only the report tells a loss from a renewal: the kernel sends it while the address can still be bound, or not yet.
    fn judge(&mut self, change: Change) -> &'static [Source] {
        let (Change::Added(ip) | Change::Deleted(ip)) = change else {
            return &[Source::Interfaces];
        };
        let is_deleted = change == Change::Deleted(ip);
        if ip == self.of_drbd
            && (std::mem::replace(&mut self.was_deleted, is_deleted) || is_deleted)
        {
            &[Source::DrbdAddress, Source::Addresses]
        } else if self.ours.contains(&ip) {
            &[Source::Addresses]
        } else {
            // Each pod's interface gets an address, too.
            &[]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_and_the_return_count_and_neither_a_renewal_nor_another_address() {
        let [own, other] = [1, 9].map(|host| IpAddr::from([192, 0, 2, host]));
        let mut addresses = Addresses {
            ours: vec![own],
            of_drbd: own,
            was_deleted: false,
        };
        let (added, deleted) = (Change::Added(own), Change::Deleted(own));
        let changes = [added, Change::Deleted(other), deleted, added, added];
        assert_eq!(
            changes.map(|one| addresses.judge(one).len()),
            [1, 0, 2, 2, 1]
        );
    }
}

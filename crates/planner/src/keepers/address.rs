//! Keeps the node's own addresses usable while their link has no carrier.
//!
//! systemd-networkd removes a link's addresses with its carrier, and a direct cable has none while the peer is off. DRBD,
//! Corosync and the datastore cannot start without theirs. So such an address is held on the loopback device meanwhile.
//!
//! Linux answers ARP for it on every link. An address that is missing on a link that works may be another machine's by now,
//! and so is one that this node has never had.

use core::net::IpAddr;
use std::time::Duration;

use super::{Next, take};

const AGAIN: Duration = Duration::from_secs(5);

/// Where an address is, apart from the loopback device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    OnLink,
    NoCarrier,
    /// Its last link works, or is gone.
    Removed,
    /// This node has never had it, or it is no longer in the configuration.
    Foreign,
}

#[derive(Debug, Clone)]
pub struct Address {
    pub ip: IpAddr,
    pub place: Place,
    pub is_held: bool,
    /// Whether DRBD needs it to call fence-peer again, for writes that wait for a peer that is down.
    pub frees_writes: bool,
}

#[derive(Debug, Clone)]
pub struct View {
    pub addresses: Vec<Address>,
    /// Whether the next boot knows the link of each.
    pub is_recorded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Hold(IpAddr),
    Release(IpAddr),
    Record,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Hold(ip) => format!("keep {ip} on lo"),
            Self::Release(ip) => format!("take {ip} off lo"),
            Self::Record => "record the link of each address".into(),
        }
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    for one in &view.addresses {
        let need = match one.place {
            Place::NoCarrier => Some("its link has lost it with the carrier"),
            Place::Removed if one.frees_writes => Some("DRBD needs it to free the writes"),
            Place::Removed | Place::OnLink | Place::Foreign => None,
        };
        match (need, one.is_held) {
            (Some(why), false) => return take(Step::Hold(one.ip), why),
            (None, true) => return take(Step::Release(one.ip), "it is not needed there any more"),
            _ => {}
        }
    }
    let is_lost = |one: &&Address| matches!(one.place, Place::NoCarrier | Place::Removed);
    match view.addresses.iter().find(is_lost) {
        _ if !view.is_recorded => take(Step::Record, "a boot without a carrier needs that"),
        Some(one) => Next::Wait(format!("{} is not on its link", one.ip), AGAIN),
        None => Next::Rest("no link has lost its address"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_held_only_without_a_carrier_or_for_writes_that_wait() {
        let ip = IpAddr::from([192, 0, 2, 1]);
        for (place, frees_writes, is_wanted) in [
            (Place::NoCarrier, false, true),
            (Place::Removed, true, true),
            (Place::Removed, false, false),
            (Place::Foreign, true, false),
            (Place::OnLink, true, false),
        ] {
            // A full disk must not keep it from that.
            let step = |is_held| match decide(&View {
                addresses: vec![Address {
                    ip,
                    place,
                    is_held,
                    frees_writes,
                }],
                is_recorded: false,
            }) {
                Next::Take(step, _) => step,
                other => panic!("{other:?}"),
            };
            assert_eq!(step(is_wanted), Step::Record, "{place:?}");
            assert_eq!(
                step(!is_wanted),
                if is_wanted {
                    Step::Hold(ip)
                } else {
                    Step::Release(ip)
                }
            );
        }
    }
}

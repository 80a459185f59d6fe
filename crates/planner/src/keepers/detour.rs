//! With a second cable, routes the traffic between the nodes around the link that is dead.
//!
//! DRBD, the agents, the datastores and the pod network each know one address of the peer. A host route to that address over
//! the other link keeps them all connected. Corosync's packets take no detour, so it goes on testing each link.

use std::time::Duration;

use super::{Next, take};

pub const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// The link of `node.address`, by which clients come.
    Uplink,
    Cable,
}

impl Link {
    pub const BOTH: [Self; 2] = [Self::Uplink, Self::Cable];

    #[must_use]
    pub fn other(self) -> Self {
        Self::BOTH[1 - self as usize]
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uplink => "the link through the switch",
            Self::Cable => "the second cable",
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct State {
    pub has_carrier: bool,
    /// Whether Corosync reaches the peer on it.
    pub is_connected: bool,
    pub is_bypassed: bool,
}

/// In the order of [`Link::BOTH`].
pub type View = [State; 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Bypass(Link),
    Restore(Link),
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Bypass(link) => format!("route the traffic to the peer around {}", link.name()),
            Self::Restore(link) => {
                format!("route the traffic to the peer over {} again", link.name())
            }
        }
    }
}

/// If Corosync reaches the peer on neither link, it may be stopped on either node. A detour then stays as long as it can.
fn needs_detour(own: State, other: State) -> bool {
    other.has_carrier
        && (!own.has_carrier || !own.is_connected && (other.is_connected || own.is_bypassed))
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let needs = |link: Link| needs_detour(view[link as usize], view[link.other() as usize]);
    let has = |link: Link| view[link as usize].is_bypassed;
    let find = |wanted: &dyn Fn(Link) -> bool| Link::BOTH.into_iter().find(|link| wanted(*link));
    // Two detours would lead into each other.
    if let Some(link) = find(&|link| has(link) && (!needs(link) || has(link.other()))) {
        take(Step::Restore(link), "the detour is of no use any more")
    } else if let Some(link) = find(&|link| !has(link) && needs(link)) {
        take(Step::Bypass(link), "it does not reach the peer")
    } else if let Some(link) = find(&has) {
        Next::Wait(
            format!("{} does not reach the peer, and is bypassed", link.name()),
            INTERVAL,
        )
    } else {
        Next::Wait("no link is bypassed".into(), INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_every_state_the_routes_settle_on_a_link_that_works() {
        for bits in 0..64 {
            let mut view = [0, 3].map(|shift| State {
                has_carrier: bits >> shift & 1 == 1,
                is_connected: bits >> shift & 2 == 2,
                is_bypassed: bits >> shift & 4 == 4,
            });
            let before = view;
            for _ in 0..3 {
                match decide(&view) {
                    Next::Take(Step::Bypass(link), _) => view[link as usize].is_bypassed = true,
                    Next::Take(Step::Restore(link), _) => view[link as usize].is_bypassed = false,
                    _ => {}
                }
            }
            assert!(matches!(decide(&view), Next::Wait(..)), "{before:?}");
            assert!(!view.iter().all(|link| link.is_bypassed), "{before:?}");
            let works = |link: State| link.has_carrier && link.is_connected;
            for [own, other] in [view, [view[1], view[0]]] {
                if works(own) || !other.has_carrier {
                    assert!(!own.is_bypassed, "{before:?}");
                } else if works(other) || !own.has_carrier {
                    assert!(own.is_bypassed, "{before:?}");
                }
            }
        }
    }

    #[test]
    fn a_corosync_that_stops_neither_makes_a_detour_nor_ends_one() {
        for is_bypassed in [false, true] {
            let idle = State {
                has_carrier: true,
                ..State::default()
            };
            assert!(matches!(
                decide(&[
                    State {
                        is_bypassed,
                        ..idle
                    },
                    idle
                ]),
                Next::Wait(..)
            ));
        }
    }
}

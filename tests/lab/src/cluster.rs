//! The two nodes and their network: constants of every instance, since each has its own namespace.

use anyhow::{Result, bail};

/// One of the two nodes, or the third machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Node {
    /// The first, `haone`.
    One,
    /// The second, `hatwo`.
    Two,
    /// `witness`, which is off unless the pair has one.
    Witness,
}

/// Both, in order.
pub const NODES: [Node; 2] = [Node::One, Node::Two];

/// The nodes and the witness.
pub const MACHINES: [Node; 3] = [Node::One, Node::Two, Node::Witness];

/// Networks between the nodes. Each has a bridge `labK`, taps `labK-N` and guest interfaces `vecK`;
/// all that the nodes do goes over the first, unless a scenario configures the second.
pub const LINKS: [&str; 2] = ["10.77.0", "10.78.0"];

/// Prefix length of each network.
pub const PREFIX: u8 = 24;

/// The host's own last byte on each link, for clients that write to the cluster from outside.
pub const HOST_BYTE: u8 = 254;

impl Node {
    /// The node's host name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::One => "haone",
            Self::Two => "hatwo",
            Self::Witness => "witness",
        }
    }

    /// The last byte of its addresses.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two => 2,
            Self::Witness => 99,
        }
    }

    /// Its place in [`MACHINES`].
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The other node.
    #[must_use]
    pub const fn peer(self) -> Self {
        match self {
            Self::One => Self::Two,
            Self::Two | Self::Witness => Self::One,
        }
    }

    /// The node's address on the first link.
    #[must_use]
    pub fn address(self) -> String {
        format!("{}.{}", LINKS[0], self.number())
    }

    /// The node of that name.
    pub fn parse(name: &str) -> Result<Self> {
        MACHINES.into_iter().find(|n| n.name() == name).map_or_else(
            || {
                bail!(
                    "no node is called {name:?}: there are {} and {}",
                    Self::One,
                    Self::Two
                )
            },
            Ok,
        )
    }
}

impl std::fmt::Display for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

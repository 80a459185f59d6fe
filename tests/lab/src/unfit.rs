//! Ways to keep a node that runs from serving, for the scenarios and the campaign, and the second cable that some need.

use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::scenario::{COMMAND, SETTLE};
use crate::{agent, application};
use anyhow::{Context as _, Result};

const CONFIG: &str = "/etc/two-node-ha.toml";

/// Two scripts for a node with the `k8s` snap.
#[derive(Debug, Clone, Copy)]
pub struct Sickness {
    pub cause: &'static str,
    pub cure: &'static str,
}

macro_rules! with_unknown_flag {
    ($service:literal) => {
        Sickness {
            cause: concat!(
                "echo --no-such-flag=1 >>/var/snap/k8s/common/args/",
                $service,
                "; systemctl restart snap.k8s.",
                $service,
                " || true"
            ),
            cure: concat!(
                "sed -i /no-such-flag/d /var/snap/k8s/common/args/",
                $service,
                "; systemctl reset-failed snap.k8s.",
                $service,
                "; systemctl restart snap.k8s.",
                $service
            ),
        }
    };
}

pub const KUBELET: Sickness = with_unknown_flag!("kubelet");
pub const API_SERVER: Sickness = with_unknown_flag!("kube-apiserver");

pub const CERTIFICATES: Sickness = Sickness {
    cause: "/snap/bin/k8s refresh-certs --expires-in 5s",
    cure: "/snap/bin/k8s refresh-certs --expires-in 1y --extra-sans 10.77.0.100",
};

pub const PORT: Sickness = Sickness {
    cause: "ip link set vec0 down",
    cure: "ip link set vec0 up",
};

pub const DRAIN: Sickness = Sickness {
    cause: "/snap/bin/k8s kubectl drain $(hostname) --ignore-daemonsets --delete-emptydir-data",
    cure: "/snap/bin/k8s kubectl uncordon $(hostname)",
};

/// The `k8s` snap leaves the kubelet's thresholds as they are.
pub const FULL_DISK: Sickness = Sickness {
    cause: "sed -i s/^evictionHard/#evictionHard/ /usr/lib/two-node-ha-lab/kubelet.yaml
        systemctl restart snap.k8s.kubelet
        fallocate --length $(df --output=size,avail -B1 / | awk 'END { printf \"%.0f\", $2 - 0.03 * $1 }') /filler",
    cure: "rm -f /filler
        sed -i s/^#evictionHard/evictionHard/ /usr/lib/two-node-ha-lab/kubelet.yaml
        systemctl restart snap.k8s.containerd snap.k8s.kubelet",
};

/// Gives a running pair the second cable, or takes it away.
pub fn set_cable(lab: &Lab, is_wanted: bool) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.read(voter, CONFIG)?.context("no configuration")?;
    let mut config = before.clone();
    for node in NODES {
        let address = format!("address = \"{}\"", node.address());
        let both = format!(
            "{address}\ncable_address = \"{}.{}\"",
            LINKS[1],
            node.number()
        );
        config = config.replace(&both, &address);
        if is_wanted {
            config = config.replace(&address, &both);
        }
    }
    if config == before {
        return Ok(());
    }
    for node in [voter.peer(), voter] {
        lab.write(node, CONFIG, config.as_bytes())?;
        lab.sh(node, "two-node-ha apply --yes", SETTLE)?;
    }
    wait_until_well(lab, voter)
}

pub fn wait_until_well(lab: &Lab, node: Node) -> Result<()> {
    application::api::until("a pair that is well", || {
        lab.sh(node, "two-node-ha status 2>&1", COMMAND)
    })
    .map(drop)
}

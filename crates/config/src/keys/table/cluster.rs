//! The keys of the cluster: the nodes, their common volume, DRBD, Corosync, Pacemaker and its fence devices.

use super::{PORT, key};
use crate::keys::Key;
use crate::keys::Kind::{
    Address, Addresses, Boolean, Choice, Duration, Integer, Params, Path, Size, Text, Texts,
};

/// Digests of the Linux kernel that DRBD may use to compare blocks.
const VERIFY_ALGS: &[&str] = &[
    "sha256", "crc32c", "md5", "sha1", "sha224", "sha384", "sha512", "sha3-256", "sha3-512",
];

/// The tables from `cluster` to `fencing.device`.
pub(super) const KEYS: &[Key] = &[
    // [cluster]
    key(
        "cluster.name",
        Text,
        "The name of the cluster in Corosync.",
    )
    .default("\"ha\"")
    .script("cluster_name: ha"),
    // [[node]]
    key(
        "node.name",
        Text,
        "The node's name in Corosync, Pacemaker and Kubernetes.",
    )
    .required("\"haone\"")
    .script("haone, hatwo"),
    key(
        "node.hostname",
        Text,
        "The output of `uname -n` on the node, by which each node finds itself in this file.",
    )
    .more(
        "The environment variable TWO_NODE_HA_NODE and the option `--node` take precedence over the host \
         name.",
    )
    .derived("the node's name", "\"haone\""),
    key(
        "node.address",
        Address,
        "The node's address for Kubernetes, dqlite and ssh. Both nodes use the same family, IPv4 \
         or IPv6.",
    )
    .required("\"192.0.2.1\"")
    .script("HAONE_ADDR, HATWO_ADDR"),
    key(
        "node.cable_address",
        Address,
        "The node's address on a second cable, which goes straight to the other node. The pair then survives \
         the loss of the switch, of one port or of that cable.",
    )
    .more(
        "The address is of the same family as node.address, and in a subnet of its own. DRBD replicates over \
         the cable, and Corosync uses both links. While one link is dead, the agents route all traffic \
         between the nodes over the other link, and a voter that clients cannot reach hands its role over to \
         the spare. See two-node-ha(8), section SECOND CABLE.",
    )
    .optional("\"203.0.113.1\""),
    key(
        "node.drbd_address",
        Address,
        "The address that DRBD replicates over, if replication has a network of its own. Both nodes use the \
         same family, which may differ from that of node.address.",
    )
    .derived("the node's cable_address, or else its address", "\"192.0.2.1\""),
    key(
        "node.corosync_addresses",
        Addresses,
        "The addresses of Corosync's links, one or two. With a second network, one broken cable \
         does not look like a dead node. Both ends of a link use the same family; the two links \
         may differ.",
    )
    .derived("the node's address, and its cable_address", "[\"192.0.2.1\"]"),
    key(
        "node.id",
        Integer(1, 31),
        "The node's number in Corosync and DRBD 9.",
    )
    .derived("1 for the first node of the file, 2 for the second", "1")
    .script("nodeid: 1, nodeid: 2"),
    // [volume]
    key(
        "volume.resource",
        Text,
        "The name of the DRBD resource.",
    )
    .default("\"r0\"")
    .script("DRBD_RES_NAME"),
    key(
        "volume.device",
        Path,
        "The DRBD device: /dev/drbd and its minor number.",
    )
    .default("\"/dev/drbd0\"")
    .script("device /dev/drbd0"),
    key(
        "volume.backing_file",
        Path,
        "A file that holds this node's copy, attached to a loop device at boot. Exactly one of \
         this and volume.backing_device is given.",
    )
    .optional("\"/opt/drbd0-backstore\"")
    .script("/opt/drbd0-backstore"),
    key(
        "volume.backing_device",
        Path,
        "A partition or logical volume that holds this node's copy. Exactly one of this and \
         volume.backing_file is given.",
    )
    .optional("\"/dev/disk/by-partlabel/drbd0\""),
    key(
        "volume.loop_symlink",
        Path,
        "The stable name of the loop device. Only with volume.backing_file.",
    )
    .default("\"/dev/lodrbd\"")
    .script("mknod /dev/lodrbd b 7 200"),
    key(
        "volume.size",
        Size,
        "The size of the backing file. The whole file is allocated, because a write to a sparse file would \
         fail once the disk is full. Only with volume.backing_file. With etcd the default is 4GiB. \
         two-node-ha apply grows the volume to a larger size, and refuses a smaller one.",
    )
    .default("\"2000MiB\"")
    .script("dd bs=1M count=2000"),
    key(
        "volume.direct_io",
        Boolean,
        "Whether the loop device bypasses the page cache, if the file system below it supports \
         that. Only with volume.backing_file.",
    )
    .default("true"),
    key(
        "volume.mount_point",
        Path,
        "Where Pacemaker mounts the volume on the primary.",
    )
    .default("\"/mnt/drbd0\"")
    .script("DRBD_MOUNT_DIR"),
    key("volume.fstype", Choice(&["ext4", "xfs"]), "The file system on the volume.")
        .default("\"ext4\"")
        .script("mkfs.ext4, fstype=ext4"),
    key(
        "volume.mount_options",
        Texts,
        "Mount options. The databases need no programs, device nodes or set-user-ID files, and an \
         ext4 that finds an error in itself must stop writing. `[]` sets no options.",
    )
    .derived(
        "nosuid, nodev, noexec, and with ext4 errors=remount-ro",
        "[\"nosuid\", \"nodev\", \"noexec\", \"errors=remount-ro\"]",
    ),
    // [drbd]
    key("drbd.port", PORT, "TCP port of the replication link.")
        .default("7788")
        .script("address …:7788"),
    key(
        "drbd.encrypt",
        Boolean,
        "Whether the replication of both volumes is encrypted and authenticated, by the kernel's \
         IPsec. Firewalls between the nodes have to let ESP pass, which is IP protocol 50.",
    )
    .more(
        "Set it to false only if a tunnel of your own protects DRBD's addresses. A change needs \
         `two-node-ha apply` on both nodes, and interrupts nothing. See two-node-ha(8), section ENCRYPTION.",
    )
    .default("true"),
    key(
        "drbd.after_sb_0pri",
        Choice(&["disconnect", "discard-zero-changes"]),
        "What DRBD does after a split brain if neither node is primary: `disconnect` waits for a \
         person, `discard-zero-changes` makes a side that wrote nothing follow the other.",
    )
    .default("\"disconnect\""),
    key(
        "drbd.after_sb_1pri",
        Choice(&[
            "disconnect",
            "discard-secondary",
            "consensus",
            "call-pri-lost-after-sb",
        ]),
        "What DRBD does after a split brain if one node is primary. Everything but `disconnect` \
         discards writes without asking.",
    )
    .default("\"disconnect\""),
    key(
        "drbd.after_sb_2pri",
        Choice(&["disconnect", "call-pri-lost-after-sb"]),
        "What DRBD does after a split brain if both nodes are primary. Everything but `disconnect` \
         discards writes without asking.",
    )
    .default("\"disconnect\""),
    key(
        "drbd.verify",
        Choice(&["off", "weekly", "monthly"]),
        "How often the two replicas of the volume are compared, block by block, while the database runs. DRBD \
         can consider replicas equal that differ, and nothing else finds the difference before a failover.",
    )
    .more(
        "two-node-ha-verify.timer starts `two-node-ha verify` on the node that has the volume. The \
         comparison keeps to the rates of a resync.",
    )
    .default("\"monthly\""),
    key(
        "drbd.verify_alg",
        Choice(VERIFY_ALGS),
        "The digest by which an online verification compares the two copies.",
    )
    .default("\"sha256\""),
    key(
        "drbd.cram_hmac_alg",
        Choice(&["sha256", "md5", "sha1", "sha224", "sha384", "sha512"]),
        "The digest with which the nodes prove that they know the shared secret.",
    )
    .default("\"sha256\""),
    key(
        "drbd.shared_secret_file",
        Path,
        "A file of mode 0600 whose first line, of at most 63 characters, is the secret that both \
         nodes must know. Without this key it is /etc/two-node-ha.drbd-secret, which `two-node-ha \
         init` creates. If there is no such file, DRBD accepts every peer.",
    )
    .optional("\"/etc/two-node-ha.drbd-secret\""),
    key(
        "drbd.resync_max_rate",
        Size,
        "How much a resync may transfer per second, so that it does not crowd out the database.",
    )
    .optional("\"100MiB\""),
    key(
        "drbd.resync_min_rate",
        Size,
        "How much a resync may transfer per second while the database writes; a resync transfers more if \
         there is capacity left. Until a resync ends, there is nothing to fail over to.",
    )
    .more(
        "This is `c-min-rate` of drbd.conf(5). If drbd.resync_max_rate is lower, so is the \
         default. With DRBD's own default of 250 KiB, a spare that missed 40 MiB would need three \
         minutes. After a power cut of the voter, DRBD copies everything that its activity log \
         covers, which is up to 5 GiB of a volume. On a network of 100 Mbit/s, or on disks that \
         write slowly, a lower rate leaves more to the database.",
    )
    .default("\"40MiB\""),
    // [corosync]
    key(
        "corosync.transport",
        Choice(&["knet", "udpu"]),
        "`knet` encrypts and authenticates packets. `udpu` does neither: anybody on the network \
         can stop the cluster.",
    )
    .more(
        "The key of `knet` is created by corosync-keygen(8).",
    )
    .default("\"knet\"")
    .script("transport:udpu"),
    key(
        "corosync.port",
        PORT,
        "UDP port. A second link uses the next one.",
    )
    .default("5405")
    .script("mcastport: 5405"),
    key(
        "corosync.crypto_cipher",
        Choice(&["aes256", "aes192", "aes128", "none"]),
        "The cipher of `knet`. With `udpu` it is `none`.",
    )
    .default("\"aes256\"")
    .script("secauth: off"),
    key(
        "corosync.crypto_hash",
        Choice(&["sha256", "sha384", "sha512", "none"]),
        "The digest that authenticates the packets of `knet`. With `udpu` it is `none`.",
    )
    .default("\"sha256\"")
    .script("secauth: off"),
    key(
        "corosync.token",
        Duration,
        "How long a node may be silent until it counts as lost.",
    )
    .more("DRBD gives a silent peer up after the same time.")
    .default("\"3s\""),
    key(
        "corosync.consensus",
        Duration,
        "How long the remaining node then waits for the other node's consent to the new membership; not \
         longer than corosync.token.",
    )
    .more(
        "Corosync's own default is 1.2 times the token, so that many nodes agree on one \
         membership. With two nodes it may be shorter; see corosync.conf(5).",
    )
    .derived("a fifth of token, from 200ms to 2s", "\"600ms\""),
    // [pacemaker]
    key(
        "pacemaker.drbd_resource",
        Text,
        "The name of the DRBD resource in Pacemaker.",
    )
    .default("\"drbd_res\"")
    .script("primitive drbd_res"),
    key(
        "pacemaker.drbd_clone",
        Text,
        "The name of the DRBD resource's promotable clone.",
    )
    .default("\"drbd_master_slave\"")
    .script("ms drbd_master_slave"),
    key(
        "pacemaker.fs_resource",
        Text,
        "The name of the file system resource.",
    )
    .default("\"fs_res\"")
    .script("primitive fs_res"),
    key(
        "pacemaker.failover_resource",
        Text,
        "The name of the resource that holds the voter's role.",
    )
    .default("\"ha_k8s_failover_service\"")
    .script("primitive ha_k8s_failover_service"),
    key(
        "pacemaker.monitor_promoted",
        Duration,
        "The interval at which Pacemaker checks DRBD on the primary.",
    )
    .default("\"29s\"")
    .script("op monitor interval=29s role=Master"),
    key(
        "pacemaker.monitor_unpromoted",
        Duration,
        "The interval at which Pacemaker checks DRBD on the secondary. Pacemaker requires that the two \
         intervals differ.",
    )
    .default("\"31s\"")
    .script("op monitor interval=31s role=Slave"),
    key(
        "pacemaker.promote_timeout",
        Duration,
        "How long a promotion may take, fencing included; longer than hooks.fence_peer_deadline.",
    )
    .default("\"90s\""),
    key(
        "pacemaker.failover_start_timeout",
        Duration,
        "How long a node may take to become the voter; above peer.silent_timeout, 4min for the recovery of both databases and k8s.ready_timeout together.",
    )
    .more(
        "A shorter time is raised to that.",
    )
    .default("\"8min\"")
    .script("op start interval=0 timeout=120"),
    key(
        "pacemaker.failover_stop_timeout",
        Duration,
        "How long a demotion may take before the node is fenced for it; longer than 1min.",
    )
    .more(
        "After 45 s the agent is no longer waited for, and the processes that use the volume are \
         killed. A shorter time is raised to that minimum.",
    )
    .default("\"1min 30s\"")
    .script("op stop interval=0 timeout=30"),
    key(
        "pacemaker.migration_threshold",
        Integer(1, 1_000_000),
        "After how many failures of the voter on one node Pacemaker tries the other node.",
    )
    .more(
        "After as many failures on a node, a fence device is no longer started there either.",
    )
    .default("3"),
    key(
        "pacemaker.failure_timeout",
        Duration,
        "How long after the last failure Pacemaker forgets a resource's failures; with 0 it never does.",
    )
    .more(
        "Failures of the volume and of the voter are forgotten at once on a node that is a good spare again, \
         because no other node could take over if the voter dies. Failures of DRBD are forgotten after two \
         minutes, or earlier if this time is shorter: while Pacemaker keeps DRBD away from a node, writes \
         have no replica.",
    )
    .default("\"10min\""),
    key(
        "pacemaker.no_quorum_policy",
        Choice(&["stop", "ignore"]),
        "What a node without quorum does. `ignore` lets both nodes start separately.",
    )
    .more(
        "One of two nodes keeps its quorum when the other one is lost, so `stop` does not prevent a failover. \
         With a witness, a node that loses its quorum is reset instead.",
    )
    .default("\"stop\"")
    .script("property no-quorum-policy=ignore"),
    // [fencing]
    key(
        "fencing.mode",
        Choice(&["stonith", "constraint", "none"]),
        "`stonith` powers the lost node off. `constraint` only forbids the lost node to become primary, and a \
         node that is cut off does not learn of the ban. `none` loses the writes of one side in a partition.",
    )
    .more(
        "With `stonith`, a primary that loses its peer writes nothing until the peer is known to be off, or \
         to be alive and kept from a promotion. If fencing fails, writes stay suspended until a person helps. \
         No acknowledged write is lost.\n\nWith `constraint`, the ban is in the cluster's configuration, and \
         the primary continues to write meanwhile. If both networks fail, both nodes may become primary, and \
         the writes of one side will be discarded. A dead Corosync cannot be told from a dead node.\n\nWith \
         `none`, DRBD asks nobody: every partition makes two primaries, and the writes of one side will be \
         discarded.\n\nThe answers to DRBD, and the evidence for each, are in two-node-ha-hook(8), section \
         FENCING. A change of this key takes effect after `two-node-ha apply` on both nodes.",
    )
    .default("\"stonith\"")
    .script("property stonith-enabled=false"),
    key(
        "fencing.promote_without_fencing",
        Boolean,
        "With `constraint` or `none`: whether a node may become the voter while the other one may still be \
         the voter. With `false`, the agent waits for a person.",
    )
    .more(
        "`two-node-ha status` says when the agent waits for that reason. With `true`, a partition of the \
         network can cost the writes of one side.",
    )
    .default("false"),
    key(
        "fencing.voter_head_start",
        Duration,
        "How long the spare waits before it fences the voter, so that the voter's role stays where it is if \
         only the network fails; 0 is no head start. A takeover after the voter's death takes that much \
         longer.",
    )
    .more(
        "The head start should be twice the longest fencing.device.delay. Pacemaker calls it \
         `priority-fencing-delay`.",
    )
    .default("\"0\""),
    // [[fencing.device]]
    key(
        "fencing.device.name",
        Text,
        "The name of the device in Pacemaker.",
    )
    .derived("fence_ and the node, with -2 and so on for its further devices", "\"fence_haone\""),
    key(
        "fencing.device.agent",
        Text,
        "The fence agent.",
    )
    .required("\"fence_ipmilan\""),
    key(
        "fencing.device.node",
        Text,
        "The node that the device powers off.",
    )
    .required("\"haone\""),
    key(
        "fencing.device.params",
        Params,
        "The agent's parameters, passed on unchanged. `pcs stonith describe AGENT` or `crm ra info \
         stonith:AGENT` lists them.",
    )
    .default("{}"),
    key(
        "fencing.device.level",
        Integer(1, 9),
        "Devices of one node with the same level have to switch it off together, such as the outlets of its \
         two power supplies. If one of these devices fails, the devices of the next level are tried.",
    )
    .default("1"),
    key(
        "fencing.device.delay",
        Duration,
        "A head start for this node, so that the two nodes do not fence each other at the same \
         time.",
    )
    .more(
        "Of several devices of a node, the longest delay counts, once.",
    )
    .default("\"0\""),
    // [witness]
    key(
        "witness.address",
        Address,
        "The machine that runs corosync-qnetd. With a witness, fence devices are optional.",
    )
    .more(
        "`two-node-ha init` or `two-node-ha apply` sets the witness up. Each pair of one witness needs a \
         cluster.name of its own. See two-node-ha-witness(7).",
    )
    .optional("\"192.0.2.9\""),
    key("witness.port", PORT, "The TCP port of corosync-qnetd.").default("5403"),
    key("witness.watchdog", Path, "The device of the watchdog.").derived(
        "the first hardware watchdog that is free, or else softdog",
        "\"/dev/watchdog0\"",
    ),
    key(
        "witness.timeout",
        Duration,
        "After this time the watchdog resets a node that hangs. A lost node counts as fenced a little \
         later: by default after 13s, and with 5s after 10s.",
    )
    .more(
        "From 5s to 25s. The witness has to answer within 0.4 times this time-out. A longer time-out \
         tolerates a slower network, and makes a takeover longer.",
    )
    .derived("corosync.token and 5s", "\"8s\""),
];

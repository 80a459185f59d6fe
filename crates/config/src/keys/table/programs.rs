//! The keys of the programs on the cluster: the k8s snap, the agent and its connection to the peer, DRBD's handlers,
//! the metrics, the application.

use super::{PORT, key};
use crate::keys::Kind::{Boolean, Choice, Duration, Integer, Path, Text, Texts};
use crate::keys::{Key, Kind};

/// The possible reactions when DRBD reports a loss, such as that of a disk or of quorum.
const LOSS: Kind = Choice(&["none", "demote", "reboot"]);

/// The tables from `k8s` to `address`.
pub(super) const KEYS: &[Key] = &[
    // [k8s]
    key(
        "k8s.distribution",
        Choice(&["k8s", "microk8s"]),
        "Canonical Kubernetes or MicroK8s. `two-node-ha init` adds the key if it finds only MicroK8s.",
    )
    .more(
        "The defaults that are given here are those of the k8s snap. two-node-ha-microk8s(7) has those of \
         MicroK8s, and names the keys that cannot be set for it.",
    )
    .default("\"k8s\""),
    key(
        "k8s.datastore",
        Choice(&["k8s-dqlite", "etcd"]),
        "The datastore with which the Kubernetes cluster was formed. `two-node-ha init` adds the key \
         if it finds etcd.",
    )
    .more(
        "With `etcd`, the service etcd takes the place of k8s-dqlite in the defaults of k8s.services and \
         k8s.datastore_services. A cluster cannot change its datastore.",
    )
    .default("\"k8s-dqlite\""),
    key("k8s.snap", Text, "The name of the snap.").default("\"k8s\""),
    key(
        "k8s.snap_channel",
        Text,
        "The channel of the snap. `two-node-ha check` warns if its track is not supported; nothing \
         else uses the key.",
    )
    .more(
        "The channel is changed by `two-node-ha refresh --channel`.",
    )
    .default("\"1.35-classic/stable\"")
    .script("K8S_SNAP_CHANNEL"),
    key(
        "k8s.services",
        Texts,
        "The snap's services, in the order of their start. None of them starts before the node's role is settled.",
    )
    .default("[\"k8sd\", \"containerd\", \"k8s-dqlite\", \"kube-apiserver\", \"kubelet\", \"kube-controller-manager\", \"kube-proxy\", \"kube-scheduler\"]")
    .script("snap services k8s"),
    key(
        "k8s.datastore_services",
        Texts,
        "The services that write a database.",
    )
    .default("[\"k8s-dqlite\", \"k8sd\"]"),
    key(
        "k8s.k8s_dqlite_dir",
        Path,
        "State directory of k8s-dqlite.",
    )
    .default("\"/var/snap/k8s/common/var/lib/k8s-dqlite\""),
    key("k8s.etcd_dir", Path, "Data directory of etcd.")
        .default("\"/var/snap/k8s/common/var/lib/etcd/data\""),
    key(
        "k8s.pki_dir",
        Path,
        "The directory with etcd/ca.crt and apiserver-etcd-client.crt and .key, with which the agent \
         connects to etcd.",
    )
    .default("\"/etc/kubernetes/pki\""),
    key("k8s.k8sd_dir", Path, "State directory of k8sd.")
        .default("\"/var/snap/k8s/common/var/lib/k8sd/state\""),
    key(
        "k8s.kubeconfig",
        Path,
        "The kubeconfig file for the API server of this node.",
    )
    .default("\"/etc/kubernetes/admin.conf\""),
    key("k8s.k8s_dqlite_port", PORT, "TCP port of k8s-dqlite's database.").default("9000"),
    key("k8s.etcd_port", PORT, "TCP port of etcd's clients.").default("2379"),
    key("k8s.k8sd_port", PORT, "TCP port of k8sd.").default("6400"),
    key(
        "k8s.ready_timeout",
        Duration,
        "How long a started voter may take until its databases answer.",
    )
    .more(
        "The databases count as answering when the datastore has answered a read and raft names this node as \
         the only voter of dqlite's databases.",
    )
    .default("\"1min 30s\""),
    // [peer]
    key(
        "peer.ssh_user",
        Text,
        "The account on the other node, which gives access to the agent there and to nothing else.",
    )
    .default("\"two-node-ha\"")
    .script("SSH_USERNAME"),
    key("peer.ssh_port", PORT, "TCP port of ssh.").default("22"),
    key(
        "peer.ssh_options",
        Texts,
        "Options for ssh as in ssh_config(5), such as `Compression=yes`. Options that weaken the \
         check of the other node's key are refused.",
    )
    .default("[]")
    .script("SSH_OPTS"),
    key(
        "peer.connect_timeout",
        Duration,
        "How long a connection may take.",
    )
    .default("\"5s\""),
    key(
        "peer.silent_timeout",
        Duration,
        "How long a node that is about to become the voter waits for the other node's agent, if that node is \
         in the cluster and its agent is silent. After this time, Pacemaker fences the node with the silent \
         agent.",
    )
    .default("\"1min\""),
    // [agent]
    key(
        "agent.log_level",
        Choice(&["error", "warn", "info", "debug"]),
        "How much the agent logs.",
    )
    .default("\"info\"")
    .script("DEBUG"),
    key(
        "agent.watchdog",
        Duration,
        "After how long systemd restarts an agent that hangs; with 0 it never does.",
    )
    .default("\"10min\""),
    key(
        "agent.health_interval",
        Duration,
        "How often the datastore of a running voter is read. Three reads in a row without an answer make the \
         failover unit fail. With 0, the datastore is not read.",
    )
    .more(
        "When that unit has failed, Pacemaker stops the voter and starts it again, here or on the other node. \
         A read may take 5 seconds, so a datastore that hangs is found within three intervals and 5 seconds. \
         Reads do not count while DRBD suspends all writes, nor for two minutes while the machine thrashes for lack of memory.\n\nOnce a minute, the agents check on both nodes \
         whether k8s-dqlite still reports changes to its watches, and restart k8s-dqlite if it does not. \
         After a good answer the agent also frees space on the volume, moves away what dqlite has left \
         behind, and ends the move that brought the voter here.",
    )
    .default("\"10s\""),
    key(
        "agent.move_after",
        Duration,
        "How long the voter may be unable to serve before its role moves to a spare that can serve. With 0, \
         the role never moves for that reason. A time below 6 s is raised to that.",
    )
    .more(
        "If a drain evicts a pod with a PersistentVolumeClaim on the storage, the role moves at once. A pair \
         that was set up before 0.5.0 moves the role by itself only after `two-node-ha apply`. See \
         two-node-ha(8), section FITNESS.",
    )
    .default("\"20s\""),
    key(
        "agent.keep_backups",
        Integer(1, 1000),
        "How many replaced versions of each database are kept, and how many copies from before a takeover.",
    )
    .more(
        "The copies from before a takeover are on the volume. While less than a quarter of the volume is \
         free, the oldest copies are deleted, and only the newest is certain to stay.",
    )
    .default("3"),
    key(
        "agent.repair",
        Choice(&["automatic", "never"]),
        "Whether a takeover repairs a damaged database on the volume if the repair loses nothing. The damaged \
         original is kept.",
    )
    .more(
        "With `never` the node is blocked and says what to type, as it always does if a repair would lose \
         something.",
    )
    .default("\"automatic\""),
    // [hooks]
    key(
        "hooks.fence_peer_deadline",
        Duration,
        "How long the fence-peer handler may take to answer; less than pacemaker.promote_timeout.",
    )
    .default("\"1min\""),
    key(
        "hooks.resync_deadline",
        Duration,
        "How long the handlers of a resync may take to answer; less than the 42 s after which DRBD \
         drops the link.",
    )
    .default("\"20s\""),
    key(
        "hooks.no_copy",
        Choice(&["proceed", "refuse"]),
        "Whether a resync may overwrite data of which no copy could be kept.",
    )
    .more(
        "With `refuse` DRBD drops the connection instead, and until somebody frees space, the \
         other node's data is the only copy. Pacemaker connects again when it next starts the \
         resource, and the resync is refused again. Data that is not worth a copy, such as that of \
         a disk that was never used, is no reason to refuse.",
    )
    .default("\"proceed\""),
    key(
        "hooks.copies",
        Integer(0, 1000),
        "How many copies of this node's data from before a resync are kept; 0 makes none.",
    )
    .more(
        "See two-node-ha-copies(8). The oldest copy is deleted when the resync that followed the \
         newest one has ended. A copy that somebody asked for is neither counted nor deleted.",
    )
    .default("1"),
    key(
        "hooks.copy_dir",
        Path,
        "The directory of these copies. On btrfs and XFS, a copy of the backing file takes no \
         time.",
    )
    .more(
        "On other file systems all data is written, and a copy may need as much space as the \
         volume holds data. 15 % of the file system are always kept free.",
    )
    .derived(
        ".two-node-ha-copies beside backing_file; /var/lib/two-node-ha/copies with backing_device",
        "\"/opt/.two-node-ha-copies\"",
    ),
    key(
        "hooks.alert_command",
        Path,
        "A program that is run on a split brain, with the resource's name as its argument.",
    )
    .optional("\"/usr/local/sbin/page-someone\""),
    key(
        "hooks.alert_attribute",
        Text,
        "A node attribute of Pacemaker that is set to the handler's name on a split brain.",
    )
    .more(
        "Rules and alerts of the cluster can use it; see attrd_updater(8).",
    )
    .optional("\"two-node-ha-alert\""),
    key(
        "hooks.on_local_io_error",
        LOSS,
        "What follows when the backing device of this node fails.",
    )
    .more(
        "`none` leaves it to DRBD, which continues with the other node's disk, and to Pacemaker's \
         monitor. `demote` makes the agent ask Pacemaker to take the primary away from this node \
         for an hour. `reboot` resets the node at once, as in a power cut: nothing is synced and \
         nothing is stopped.\n\n\
         The other keys that begin with `on_` have the same three actions.",
    )
    .default("\"none\""),
    key(
        "hooks.on_pri_lost",
        LOSS,
        "What follows when the other node's data won over this primary's.",
    )
    .default("\"none\""),
    key(
        "hooks.on_pri_lost_after_sb",
        LOSS,
        "What follows when a policy for split brains decided against this primary's data. It must \
         be `reboot` if that policy is `call-pri-lost-after-sb`.",
    )
    .more(
        "The policies are drbd.after_sb_1pri and drbd.after_sb_2pri. DRBD continues as if the \
         handler had taken this node down.",
    )
    .default("\"none\""),
    key(
        "hooks.on_pri_on_incon_degr",
        LOSS,
        "What follows when a primary has no good data left in reach.",
    )
    .default("\"none\""),
    key(
        "hooks.on_out_of_sync",
        LOSS,
        "What follows when an online verification found differences.",
    )
    .more(
        "No action makes the copies equal; on the voter's node, `two-node-ha verify --mend` does.",
    )
    .default("\"none\""),
    key(
        "hooks.on_quorum_lost",
        LOSS,
        "What follows when DRBD 9 has lost its own quorum, which is not Corosync's.",
    )
    .default("\"none\""),
    // [metrics]
    key(
        "metrics.textfile",
        Path,
        "A file to which this node's metrics are written twice a minute, for the textfile \
         collector of Prometheus's node exporter.",
    )
    .more(
        "two-node-ha-metrics.timer writes it. The collector reads only names that end in `.prom`. \
         See two-node-ha(8), section MONITORING.",
    )
    .optional("\"/var/lib/prometheus/node-exporter/two-node-ha.prom\""),
    // [workloads]
    key(
        "workloads.failover",
        Choice(&["fenced", "never"]),
        "Whether the pods of a node start on the other node as soon as their node is confirmed to be off.",
    )
    .more(
        "A fence device confirms that, or a person with `two-node-ha alone`. With `never`, Kubernetes \
         moves a Deployment after about six minutes, and a StatefulSet not at all. See \
         two-node-ha(8), section WORKLOADS.",
    )
    .default("\"fenced\""),
    key(
        "workloads.drain_timeout",
        Duration,
        "How long `two-node-ha maintenance on NODE` waits for the node's pods to leave.",
    )
    .more("With `0s` the node is neither cordoned nor drained.")
    .default("\"5min\""),
    key(
        "workloads.keep_images",
        Boolean,
        "Whether each node keeps the container images of the pods that would move to it.",
    )
    .more(
        "A node copies the images from the other node, and pins them against the kubelet's garbage \
         collection. With `false`, a takeover may need your registry, and `status` does not look at images. \
         See two-node-ha(8), section IMAGES.",
    )
    .default("true"),
    // [[address]]
    key(
        "address.ip",
        Text,
        "A free address in a network of both nodes, with the length of that network's prefix.",
    )
    .more(
        "Pacemaker moves this virtual IP right after a fencing, before the datastore is back. For kubectl, \
         the certificates of both API servers have to name the address; `two-node-ha doctor` checks that.",
    )
    .required("\"192.0.2.100/24\""),
    key(
        "address.nic",
        Text,
        "The interface, with the same name on both nodes. Without this key, the interface in the address's \
         network is used.",
    )
    .optional("\"eth0\""),
];

//! The table of all keys. The check for unknown keys, the defaults, the example file and the manual page use it.

mod retired;
mod table;

pub(crate) use retired::retired;
pub use table::KEYS;

/// The type of a key's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A string, validated by a check specific to the key.
    Text,
    /// One of these strings.
    Choice(&'static [&'static str]),
    /// A string such as `1min 30s`.
    Duration,
    /// A string such as `2000MiB`.
    Size,
    /// A string: an absolute path.
    Path,
    /// A string: an IPv4 or IPv6 address.
    Address,
    /// An array of addresses.
    Addresses,
    /// An array of strings.
    Texts,
    /// A whole number in this range, ends included.
    Integer(u32, u32),
    /// `true` or `false`.
    Boolean,
    /// A table of strings, whole numbers and booleans, whose keys are not part of this schema.
    Params,
}

impl Kind {
    /// The type in words: "a duration", "an array of strings", …
    #[must_use]
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Text | Self::Choice(_) => "a string",
            Self::Duration => "a duration with its unit",
            Self::Size => "a size with its unit",
            Self::Path => "an absolute path",
            Self::Address => "an IP address",
            Self::Addresses => "an array of IP addresses",
            Self::Texts => "an array of strings",
            Self::Integer(..) => "a whole number",
            Self::Boolean => "true or false",
            Self::Params => "a table",
        }
    }
}

/// A key of `/etc/two-node-ha.toml`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key {
    /// Table and key, such as `volume.mount_point`; `node`, `fencing.device` and `address` are arrays of tables.
    pub path: &'static str,
    /// The type of the key's value.
    pub kind: Kind,
    /// Whether the key is mandatory.
    pub required: bool,
    /// The default as TOML; `None` if there is none, or if it follows from other values ([`Key::derived`]).
    pub default: Option<&'static str>,
    /// Describes a computed default for the manual, such as "the node's address".
    pub derived: Option<&'static str>,
    /// An example value as TOML: the default, if there is one.
    pub example: &'static str,
    /// The purpose of the key, in a sentence or two. Backticks mark literal text.
    pub doc: &'static str,
    /// The rest of the manual's text, which follows `doc`. An empty line separates paragraphs; if there are several,
    /// `doc` forms a separate paragraph.
    pub more: &'static str,
    /// The equivalent setting in Canonical's two-node HA guide or its script `two-node-ha.sh`, which this project
    /// replaces.
    pub script: Option<&'static str>,
    /// The position of the last dot in `path`. Computed at compile time to save work at boot.
    dot: usize,
}

impl Key {
    /// The table: `fencing.device` of `fencing.device.agent`.
    #[must_use]
    pub fn table(&self) -> &'static str {
        &self.path[..self.dot]
    }

    /// The name within its table: `agent` of `fencing.device.agent`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        &self.path[self.dot + 1..]
    }

    /// Whether a diagnostic may show the key's value. A fence device's parameters are passwords, a command, a URL or
    /// an ssh option can contain secrets, and users may write the secret itself in place of its file's name. So
    /// a new key with a text, or with the name of a file, is secret unless it is listed here.
    #[must_use]
    pub fn is_public(&self) -> bool {
        let plain_texts = [
            "cluster.name",
            "node.name",
            "node.hostname",
            "volume.resource",
            "volume.mount_options",
            "pacemaker.drbd_resource",
            "pacemaker.drbd_clone",
            "pacemaker.fs_resource",
            "pacemaker.failover_resource",
            "fencing.device.name",
            "fencing.device.agent",
            "fencing.device.node",
            "k8s.snap",
            "k8s.snap_channel",
            "k8s.services",
            "k8s.datastore_services",
            "peer.ssh_user",
            "hooks.alert_attribute",
            "address.ip",
            "address.nic",
            "storage.resource",
            "storage.class",
        ];
        match self.kind {
            Kind::Text | Kind::Texts => plain_texts.contains(&self.path),
            Kind::Path => !self.path.ends_with("_file") || self.name() == "backing_file",
            kind => kind != Kind::Params,
        }
    }

    const fn new(path: &'static str, kind: Kind, doc: &'static str) -> Self {
        let mut dot = path.len() - 1;
        while path.as_bytes()[dot] != b'.' {
            dot -= 1;
        }
        Self {
            path,
            dot,
            kind,
            required: false,
            default: None,
            derived: None,
            example: "",
            doc,
            more: "",
            script: None,
        }
    }

    const fn more(mut self, doc: &'static str) -> Self {
        self.more = doc;
        self
    }

    const fn required(mut self, example: &'static str) -> Self {
        self.required = true;
        self.example = example;
        self
    }

    const fn default(mut self, toml: &'static str) -> Self {
        self.default = Some(toml);
        self.example = toml;
        self
    }

    const fn derived(mut self, words: &'static str, example: &'static str) -> Self {
        self.derived = Some(words);
        self.example = example;
        self
    }

    /// Sets the example value of an optional key that has no default.
    const fn optional(mut self, example: &'static str) -> Self {
        self.example = example;
        self
    }

    const fn script(mut self, what: &'static str) -> Self {
        self.script = Some(what);
        self
    }
}

/// A table of `/etc/two-node-ha.toml`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Table {
    /// The table's name, such as `volume` or `fencing.device`.
    pub name: &'static str,
    /// Whether the table is written `[[name]]`, once for each item.
    pub array: bool,
    /// The purpose of the table.
    pub doc: &'static str,
}

const fn table(name: &'static str, doc: &'static str) -> Table {
    Table {
        name,
        array: false,
        doc,
    }
}

const fn tables(name: &'static str, doc: &'static str) -> Table {
    Table {
        name,
        array: true,
        doc,
    }
}

/// All tables, in the order of the example.
pub const TABLES: &[Table] = &[
    table("cluster", "The cluster as a whole."),
    tables(
        "node",
        "The two nodes: exactly two of these tables, the same in both nodes' files.",
    ),
    table(
        "volume",
        "The DRBD device, its backing file or device, and its file system.",
    ),
    table("drbd", "Replication."),
    table("corosync", "Messages and membership of the two nodes."),
    table("pacemaker", "Names and times of the cluster's resources."),
    table(
        "fencing",
        "How a node that does not answer is kept from writing.",
    ),
    tables(
        "fencing.device",
        "A device that powers a node off. With mode = \"stonith\" each node needs one, unless there is a witness.",
    ),
    table(
        "witness",
        "A third machine that decides which node goes on; the other one is reset by its watchdog. There is none by default.",
    ),
    table("k8s", "The snap, its services and its directories."),
    table("peer", "The ssh channel between the two agents."),
    table("agent", "The agent itself."),
    table("hooks", "DRBD's handlers."),
    table("metrics", "Metrics for monitoring."),
    table(
        "workloads",
        "The pods of a node that is off or in maintenance.",
    ),
    tables(
        "address",
        "An address that follows the voter, for clients outside the cluster. There is none by default.",
    ),
    table("backup", "Backups of the datastore and of the claims."),
    table("notify", "Messages to a person when something is wrong."),
    table(
        "storage",
        "A second replicated volume, for the claims of applications: see two-node-ha-storage(7). There is none by default.",
    ),
];

/// The key of that path.
#[must_use]
pub fn key(path: &str) -> Option<&'static Key> {
    KEYS.iter().find(|k| k.path == path)
}

/// The keys of one table, which are adjacent in [`KEYS`].
pub(crate) fn keys_of(table: &str) -> &'static [Key] {
    let first = KEYS.iter().position(|k| k.table() == table).unwrap_or(0);
    let count = KEYS[first..]
        .iter()
        .take_while(|k| k.table() == table)
        .count();
    &KEYS[first..first + count]
}

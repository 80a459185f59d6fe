//! The messages between the two agents: one request and one response, each a line of JSON. The files of a bundle follow
//! their response, each with the announced length.
//!
//! On a standing connection each line begins with a number and a space, and responses come in any order. No files travel
//! there. An agent of 0.5.0 refuses such a line, without a number.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use two_node_ha_config::Facts;
use two_node_ha_planner::Database;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::encryption;
use two_node_ha_planner::images::{Description, Digest, Name, Needed};
use two_node_ha_planner::keepers::lead::Holding;
use two_node_ha_planner::printable::Printable;
use two_node_ha_planner::record::{Resolution, StrayEntries};
use two_node_ha_planner::report::Report;
use two_node_ha_planner::returning::Stage;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step as SplitStep;
use two_node_ha_versioned::{Unreadable, Versioned};

use crate::status::Status;

/// Version of the protocol, which is raised if an older agent could misunderstand a message. Each request has the
/// version, and an agent refuses a newer one. Responses carry no version, so they must be readable by the version that
/// sent the request.
///
/// An older agent ignores new fields in a response, but refuses an unknown request. So a new request is only sent if
/// the peer's report shows that the peer knows it.
pub const VERSION: u32 = 1;

/// The limit of a line in bytes. Agents send no longer ones.
pub const LONGEST_LINE: u64 = 1 << 20;

/// The limit of a small file in a bundle, in bytes, for the sender and the receiver: a list of members, a certificate,
/// a key. They have some kilobytes.
pub const SMALL_FILE: u64 = 1 << 20;

/// The limit of one of raft's files, or of an archive of them, in bytes, for the sender and the receiver. A volume for
/// the database has some gigabytes, and dqlite keeps a database in memory. The receiver is also limited by its free
/// space.
pub const LARGE_FILE: u64 = 64 << 30;

/// A request of one agent to the other. Reading it makes all texts [`Printable`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
#[serde(tag = "request", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Request {
    /// Asks for the peer's report.
    Report {
        /// [`VERSION`]
        version: u32,
    },
    /// Has the peer stop its databases, because this node is about to become the voter. The response follows once they
    /// are stopped.
    StopSpare {
        /// [`VERSION`]
        version: u32,
        /// The node that asks.
        node: String,
        /// The epoch that the volume has now. An agent that knows a higher one refuses.
        epoch: u64,
    },
    /// Asks for the files that this node needs to be the spare of this epoch.
    Bundle {
        /// [`VERSION`]
        version: u32,
        /// The epoch of the last report.
        epoch: u64,
    },
    /// Asks for raft's files of this database, which the peer has stopped. This node is about to become the voter, and
    /// the peer's log may have entries that the volume lacks.
    Log {
        /// [`VERSION`]
        version: u32,
        /// The database.
        database: Database,
    },
    /// Asks for blobs of an image that the peer has named in [`Response::Images`]. They follow a [`Response::Taken`] in this
    /// order, each with the size that the image's description gives.
    Blobs {
        /// [`VERSION`]
        version: u32,
        /// The digest of the image.
        image: Digest,
        /// Those of its blobs that this node lacks.
        blobs: Vec<Digest>,
    },
    /// Asks for the peer's report as one side of a split brain.
    Side {
        /// [`VERSION`]
        version: u32,
        /// Whether the databases' logs have to be read, too.
        logs: bool,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Has the peer execute this step of the resolution of a split brain. The response follows once the step is done.
    Resolve {
        /// [`VERSION`]
        version: u32,
        /// The step.
        step: SplitStep,
        /// The resolution that the operator has chosen.
        resolution: Resolution,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Sends this node's configuration; the peer's came with its report. Only sent to an agent whose report has a
    /// configuration, since an older one does not know this request.
    Configuration {
        /// [`VERSION`]
        version: u32,
        /// The values of the configuration that are compared.
        config: Facts,
    },
    /// Asks whether both copies of the storage are the same. The response is [`Response::Taken`], or a refusal.
    ConfirmStorage {
        /// [`VERSION`]
        version: u32,
    },
    /// Asks the voter for the claims on the storage. Sent only on a user's command.
    Claims {
        /// [`VERSION`]
        version: u32,
    },
    /// Has the peer do something about the votes, a node that leaves, a lost disk, pods, images, keys, or `apply`. An older agent refuses those
    /// that it does not know.
    Order {
        /// [`VERSION`]
        version: u32,
        /// What to do.
        order: Order,
    },
    /// Tells the peer to observe again, because something has changed on this node.
    Wake {
        /// [`VERSION`]
        version: u32,
    },
    /// Asks for the peer's output of `two-node-ha status`. Sent only on a user's command, so a refusal by an older
    /// agent is simply shown to that user.
    Status {
        /// [`VERSION`]
        version: u32,
    },
}

/// What a [`Request::Order`] asks for. The response is [`Response::Taken`], unless another one is named.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// The response is [`Response::LastNode`].
    AskLastNode,
    /// Count the witness as nothing, so that the node that asks can leave each node one vote.
    WaiveWitness,
    /// Stop Corosync and Pacemaker, for a maintenance of the whole cluster.
    Pause,
    /// Start them again.
    Resume,
    /// The node that asks is shutting down. The response is [`Response::Ticket`].
    AskTicket,
    /// No container, kubelet or leader runs on the node that asks, and none starts before its next boot.
    NoteHalt {
        /// What [`Self::AskTicket`] has returned.
        ticket: String,
        /// The boot that ends, as in [`Response::Boot`].
        boot: Option<String>,
    },
    /// The response is [`Response::Boot`].
    AskBoot,
    /// The node that asks has just booted, and stays out of the cluster while the peer is taking over. The response is
    /// [`Response::Takeover`]. It comes when the takeover has ended, and at the latest after 90 s. Asking more often would
    /// take the processor from the takeover: that node has no agent yet, so each request is a login.
    AwaitTakeover,
    /// The node that asks is the voter, and cannot serve. The peer decides by itself whether it takes over. A refusal says
    /// why it has not so far.
    Relieve {
        /// What does not work.
        reason: String,
        /// Whether the voter was drained.
        drain: bool,
        /// Whether its uplink has a carrier, and reaches nobody.
        cut_off: bool,
        /// What its clients lack for certain.
        #[serde(default)]
        loss: two_node_ha_planner::fitness::Loss,
    },
    /// End the containers of these pods without the kubelet. The node that asks has the storage, and has read that the pods
    /// have claims and are terminating on the peer. [`Response::Taken`] says that no process of theirs runs, or will run.
    EndPods {
        /// The pods.
        uids: Vec<String>,
        /// The longest of their grace periods, in seconds.
        grace: u64,
        /// Whether the kubelet has had its time. If not, the peer refuses unless it knows that its kubelet has failed.
        overdue: bool,
    },
    /// The response is [`Response::Holding`].
    AskHolding {
        /// Whether the storage is meant, and not the datastore's volume.
        storage: bool,
    },
    /// A person accepts the loss of the writes on the disk that the peer has lost. A peer that has its copy refuses.
    GiveUpCopy {
        /// Whether the storage is meant, and not the datastore's volume.
        storage: bool,
    },
    /// Names the images of the pods that would move to the peer. The response is [`Response::Images`].
    ExchangeImages {
        /// `None` if the node does not know its pods yet.
        images: Option<Vec<Needed>>,
    },
    /// The response is [`Response::Description`], for an image that the peer has named.
    DescribeImage {
        /// The digest of the image.
        image: Digest,
    },
    /// The response is [`Response::Digests`]. Sent only on a user's command.
    AskDigests {
        /// The images.
        names: Vec<Name>,
    },
    /// The response is [`Response::Encryption`].
    Encryption(encryption::Request),
    /// A part of the `apply` that is typed on the node that asks. The response is [`Response::Applied`].
    Apply {
        /// The input of `two-node-ha init-node --for-peer`, which decides what is allowed.
        task: String,
    },
}

/// Begins the reason for which an agent refuses a request that it does not know. Every version keeps these words.
const NO_REQUEST: &str = "this is no request";

/// What a [`Response::Refused`] means. On the wire it is only a text, also from the first version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The agent is older than the request.
    UnknownRequest,
    /// The agent has understood it.
    Other,
}

impl Refusal {
    /// Reads a reason.
    #[must_use]
    pub fn read(reason: &str) -> Self {
        if reason.starts_with(NO_REQUEST) {
            Self::UnknownRequest
        } else {
            Self::Other
        }
    }
}

impl Versioned for Request {
    const VERSION: u32 = VERSION;
    const FIELD: &'static str = "version";
}

impl Request {
    /// Parses a request from a line.
    ///
    /// # Errors
    ///
    /// A text for the administrator of the node that asks.
    pub fn read(line: &str) -> Result<Self, String> {
        Self::from_json(line.as_bytes()).map_err(|why| match why {
            Unreadable::Malformed(why) => format!("{NO_REQUEST}: {why}"),
            Unreadable::Newer { found, known, .. } => format!(
                "the peer speaks version {found} of the protocol, this node {known}: install the same \
                 two-node-ha on both"
            ),
        })
    }
}

/// The response of the other agent. Reading it makes all texts [`Printable`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
#[serde(tag = "response", rename_all = "kebab-case")]
pub enum Response {
    /// The response to [`Request::Report`].
    Report(Report),
    /// The response to [`Request::StopSpare`]: the databases are stopped, and stay so until a voter is known.
    Stopped,
    /// The response to [`Request::Bundle`]: the list of the files that follow.
    Bundle {
        /// The epoch in which they were made.
        epoch: u64,
        /// The files, in the order in which they follow.
        files: Vec<BundleFile>,
        /// The stray entries that this epoch adopted.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        astray: BTreeMap<Database, StrayEntries>,
    },
    /// The response to [`Request::Claims`].
    Claims {
        /// Sorted by their claims.
        entries: Vec<Entry>,
    },
    /// The response to [`Request::Side`].
    Side(Box<Side>),
    /// The response to [`Request::Resolve`]: the step is done.
    Taken,
    /// The response to [`Order::AskLastNode`].
    LastNode {
        /// Whether the node is alone, and has a quorum without the witness.
        is: bool,
    },
    /// The response to [`Order::AskTicket`].
    Ticket {
        /// It expires when the node that has asked may start its kubelet again.
        ticket: String,
    },
    /// The response to [`Order::AskBoot`].
    Boot {
        /// The kernel's identifier of the present boot, which a kubelet reports, too.
        id: String,
    },
    /// The response to [`Order::AwaitTakeover`].
    Takeover {
        /// `None` if the node that has asked may come back.
        stage: Option<Stage>,
    },
    /// The response to [`Order::AskHolding`].
    Holding(Holding),
    /// The response to [`Order::ExchangeImages`].
    Images {
        /// As in that order.
        images: Option<Vec<Needed>>,
    },
    /// The response to [`Order::DescribeImage`].
    Description(Description),
    /// The response to [`Order::AskDigests`].
    Digests {
        /// What each name means now. An image that the node lacks is left out.
        digests: BTreeMap<Name, Digest>,
    },
    /// The response to [`Order::Encryption`].
    Encryption {
        /// What that request names.
        answer: encryption::Answer,
    },
    /// The response to [`Order::Apply`].
    Applied {
        /// The output of that command.
        answer: String,
    },
    /// The response to [`Request::Configuration`].
    Compared,
    /// The response to [`Request::Wake`].
    Woken,
    /// The response to [`Request::Status`].
    Status(Box<Status>),
    /// The request was refused.
    Refused {
        /// The reason, as a text for the administrator.
        reason: String,
    },
}

impl BundleFile {
    /// The limit for a file of that name, in bytes.
    #[must_use]
    pub fn longest(name: &str) -> u64 {
        let small = [".yaml", ".crt", ".key"];
        match small.iter().any(|end| name.ends_with(end)) {
            true => SMALL_FILE,
            false => LARGE_FILE,
        }
    }
}

/// One file of a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BundleFile {
    /// The database that it belongs to.
    pub database: Database,
    /// The file's name, without separators.
    pub name: String,
    /// The file's length in bytes.
    pub length: u64,
    /// The SHA-256 digest of its content, in hexadecimal.
    pub sha256: String,
}

/// Implements `Serialize` and `Deserialize` so that deserializing always escapes the peer's text through [`Printable`].
/// `#[serde(remote = "Self")]` makes the derives generate inherent functions, which these impls wrap.
macro_rules! read_as_printable {
    ($message:ident) => {
        impl<'de> Deserialize<'de> for $message {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let Printable(value) = Printable::<serde_json::Value>::deserialize(from)?;
                Self::deserialize(value).map_err(serde::de::Error::custom)
            }
        }

        impl Serialize for $message {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                Self::serialize(self, to)
            }
        }
    };
}

read_as_printable!(Request);
read_as_printable!(Response);

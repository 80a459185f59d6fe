//! Fixed durations of the phases of stopping and starting the voter.
//!
//! Pacemaker's time-outs of the failover unit have to be longer than what they wait for. Otherwise Pacemaker would
//! fence a node for a normal stop, or give up a normal start. The other phases have configurable durations.

use std::time::Duration;

/// After this time without a message, an agent counts as hung.
pub const AGENT_SILENT: Duration = Duration::from_secs(20);

/// Maximum time for the agent to release the volume, even if it still reports progress.
pub const AGENT_RELEASE: Duration = Duration::from_secs(45);

/// How long the failover unit, when it stops, waits for an absent agent, which may be restarting.
pub const AGENT_GONE_AT_STOP: Duration = Duration::from_secs(5);

/// The time budget for a release without the agent. Such a release kills the databases at once and other users of the
/// volume after 5 s, then waits until two consecutive scans find no process.
pub const WAY_DOWN: Duration = Duration::from_secs(15);

/// The share of Pacemaker's start time-out budgeted for recovering one database; a recovery is not aborted after it. A
/// recovery usually takes a second, but reads k8sd's whole database and may have to repair damage.
pub const RECOVERY: Duration = Duration::from_secs(120);

/// How long the agent may take to stop. The agent first finishes its current step; the longest step is a recovery.
pub const AGENT_STOP: Duration = Duration::from_secs(150);

/// How long a shutdown waits for the pods without a claim on the storage.
pub const SHUTDOWN_PODS: Duration = Duration::from_secs(60);

/// How long a voter's shutdown waits for a spare that is shutting down, too.
pub const SHUTDOWN_SPARE: Duration = Duration::from_secs(90);

/// The limit of both together, with room for the requests. The pods with claims add `storage.stop_timeout`.
pub const SHUTDOWN_DRAIN: Duration = Duration::from_secs(180);

/// The grace of the containers that are left when the kubelet has ended. It is Kubernetes' default.
pub const SHUTDOWN_CONTAINERS: Duration = Duration::from_secs(30);

/// How long k8sd's start waits for pods after a change of role, where that start restarts the pod network.
pub const K8SD_AFTER_PODS: Duration = Duration::from_secs(180);

/// How long a node that boots stays out of the cluster while its peer is taking over.
pub const RETURN: Duration = Duration::from_secs(150);

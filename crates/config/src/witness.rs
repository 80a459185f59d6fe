//! `[witness]`: a third vote for the quorum, with a watchdog on each node.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use toml::de::DeTable;

use crate::reader::{Fault, Reader};

const SHORTEST: Duration = Duration::from_secs(5);
/// The fencer has to end its wait within Pacemaker's `stonith-timeout` of a minute.
const LONGEST: Duration = Duration::from_secs(25);
/// How often sbd looks at the cluster, and how long it bears a Corosync that does not answer.
const SBD_INTERVAL: Duration = Duration::from_secs(1);
const SBD_PATIENCE: Duration = Duration::from_secs(4);

/// `[witness]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// The machine that runs corosync-qnetd.
    pub address: IpAddr,
    /// Its port.
    pub port: u16,
    /// The watchdog's device. Default: the best one that a node has at its start.
    pub watchdog: Option<PathBuf>,
    /// The watchdog's time-out, in whole seconds. The other times follow from it.
    pub timeout: Duration,
    /// `corosync.token`
    token: Duration,
}

impl Witness {
    /// Where corosync-qnetd listens.
    #[must_use]
    pub fn endpoint(&self) -> SocketAddr {
        SocketAddr::new(self.address, self.port)
    }

    /// The quorum device's `timeout`. The witness gives a silent node up after 1.2 times this.
    #[must_use]
    pub fn silence(&self) -> Duration {
        self.timeout / 2
    }

    /// How long a new membership waits for the vote. That outlasts the witness's wait for a dead node. Corosync answers
    /// nobody meanwhile, so it has to end before the watchdog's time-out.
    #[must_use]
    pub fn vote_wait(&self) -> Duration {
        self.timeout * 3 / 4
    }

    /// How long a node that starts looks for its peer before it asks the witness. Corosync's link may count as up only after
    /// [`Self::vote_wait`].
    #[must_use]
    pub fn peer_wait(&self) -> Duration {
        self.timeout + self.vote_wait()
    }

    /// How long a node may take to say whether it should win.
    #[must_use]
    pub fn heuristic_wait(&self) -> Duration {
        self.timeout / 4
    }

    /// After this time a lost node counts as reset, in whole seconds. It begins once this node has the vote. The other one
    /// may notice its loss later, by Corosync's token, sbd's patience or the witness's heartbeats. Its watchdog begins only then.
    #[must_use]
    pub fn fencing_wait(&self) -> Duration {
        let notices = self.token.max(SBD_PATIENCE).max(self.timeout / 4) + SBD_INTERVAL;
        round_up(self.timeout + notices).min(self.start_delay())
    }

    /// How long Pacemaker waits at each start. A node that was reset counts as fenced by then.
    #[must_use]
    pub fn start_delay(&self) -> Duration {
        self.timeout * 2
    }
}

fn round_up(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs() + u64::from(time.subsec_nanos() > 0))
}

pub(crate) fn read<'t>(
    r: &mut Reader<'_>,
    root: &'t DeTable<'t>,
    token: Duration,
) -> Option<Witness> {
    root.get("witness")?;
    let s = r.section(Some(root), "witness");
    let (address, port) = (r.address(&s, "address"), r.port(&s, "port"));
    if !r.given("witness.address", 0) && r.absence_is_error("witness.address") {
        let fault = Fault::from("[witness] has no `address`")
            .help("write the IP address of the machine that runs corosync-qnetd");
        r.error_at("witness.address", 0, fault);
    }
    let watchdog = r.path(&s, "watchdog", device);
    let timeout = r.duration(&s, "timeout", SHORTEST, LONGEST);
    let timeout = timeout.unwrap_or((token + SHORTEST).min(LONGEST));
    // An error in the address is not to be followed by others about missing fence devices.
    let address = address.unwrap_or(IpAddr::from([0; 4]));
    Some(Witness {
        address,
        port: port.unwrap_or_default(),
        watchdog,
        timeout: round_up(timeout),
        token,
    })
}

/// The path goes into a unit and into a file for the shell.
fn device(text: &str) -> Result<(), Fault> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.');
    if text.starts_with("/dev/") && text != "/dev/null" && text.chars().all(is_plain) {
        return Ok(());
    }
    Err(Fault::from(format!("`{text}` is not a watchdog's device"))
        .help("such as \"/dev/watchdog0\"; `sbd query-watchdog` lists them"))
}

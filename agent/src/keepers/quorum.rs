//! The keeper of the votes, in a pair with a witness.

use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_host::systemctl;
use two_node_ha_pacemaker::{PeerMembership, consent, fence, query};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::quorum::{
    DEVICE, Device, PeerAgent, RESET_AFTER, Resume, Step, View, Votes, decide,
};
use two_node_ha_protocol::peer::Order;
use two_node_ha_quorum as quorum;
use two_node_ha_quorum::COMMAND;
use two_node_ha_quorum::pause;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

/// How often an agent that has refused the question about its votes, or has missed an order to resume, is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(15);
/// For so long, a node that is alone with a quorum goes by the votes that it has read, unless the members change. Reading
/// them takes the processor from a takeover.
const REREAD: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Quorum {
    /// Since when this node has been without a quorum, or the votes uneven, and with which votes here and on the peer.
    since: Option<(Duration, [u32; 2])>,
    /// Whether this Corosync has had a quorum.
    had_quorum: bool,
    asked_peer: Option<Duration>,
    ordered_resume: Option<Duration>,
    /// What was last read, and until when it holds.
    read: Option<(Device, Votes, Duration)>,
}

impl Quorum {
    fn ask_peer(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.asked_peer = Some(cx.now);
        quorum::get_to_know_peer(cx.paths, cx.outside.peer, cx.config).map_err(Error::local)?;
        self.asked_peer = None;
        Ok(())
    }

    fn resume_peer(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.ordered_resume = Some(cx.now);
        quorum::order(cx.outside.peer, cx.config, Order::Resume).map_err(Error::local)?;
        pause::forget_resume(cx.paths).map_err(Error::local)
    }

    /// `None` unless Corosync runs.
    fn read_votes(&mut self, cx: &Context<'_>) -> Result<Option<(Device, Votes)>, Error> {
        self.read.take_if(|(_, votes, until)| {
            cx.now >= *until || !quorum::is_same_ring(cx.paths, votes)
        });
        if let Some((device, votes, _)) = &self.read {
            return Ok(Some((*device, votes.clone())));
        }
        let Some(device) = read_device(cx)? else {
            return Ok(None);
        };
        let votes = quorum::read_votes(cx.outside.runner, COMMAND).map_err(Error::local)?;
        if votes.quorate && votes.peer().is_none() {
            self.read = Some((device, votes.clone(), cx.now + REREAD));
        }
        Ok(Some((device, votes)))
    }
}

impl Keeper for Quorum {
    type View = Option<View>;
    type Step = Step;
    const NAME: Name = Name::Quorum;
    const READS: &[Source] = &[Source::ClusterUnits, Source::OWN_DRBD];
    const PAUSE: Duration = Duration::from_secs(2);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<Option<View>, Error> {
        let (runner, since) = (cx.outside.runner, self.since.take());
        let Some(witness) = cx
            .config
            .witness
            .as_ref()
            .filter(|_| quorum::has_witness(cx.paths))
        else {
            return Ok(None);
        };
        let Some((device, votes)) = self.read_votes(cx)? else {
            self.had_quorum = false;
            return Ok(None);
        };
        self.had_quorum |= votes.quorate;
        let is_uneven = votes.peer().is_some() && !votes.are_even();
        // Votes that change show that the peer's agent is at work.
        let tally = [votes.own(), votes.peer().unwrap_or_default()].map(|member| member.votes);
        let since = since.filter(|(_, before)| *before == tally);
        self.since = (!votes.quorate || is_uneven).then(|| since.unwrap_or((cx.now, tally)));
        let began = self.since.map_or(cx.now, |(since, _)| since);
        let waited = cx.now.saturating_sub(began);
        let was_asked = self.asked_peer.is_some_and(|at| cx.now < at + ASK_AGAIN);
        let has_only_copy = quorum::has_only_copy(cx.paths, cx.config);
        let needs_witness = votes.quorate && votes.peer().is_none() && !votes.is_last_node();
        Ok(Some(View {
            is_fencing: has_only_copy && needs_witness && is_fencing(cx),
            is_reset_overdue: self.had_quorum
                && !votes.quorate
                && waited >= RESET_AFTER
                && is_controller_stuck(cx),
            is_witness_waived: votes.are_even()
                && quorum::is_witness_waived(runner).map_err(Error::local)?,
            has_only_copy,
            is_drbd_apart: cx.board.is_drbd_apart.load(Ordering::SeqCst),
            has_consent: consent::is_given(&cx.paths.run(), quorum::CONSENT),
            // The quorum device looks for the peer for less than two time-outs, and then for the witness during one more.
            has_waited: waited
                >= witness.timeout
                    * if device == Device::Runs || is_uneven {
                        2
                    } else {
                        4
                    },
            peer_agent: match cx.paths.peer_returns_votes().exists() {
                true => PeerAgent::Helps,
                false if was_asked => PeerAgent::Unsure,
                false => PeerAgent::NotAsked,
            },
            is_pause_deferred: cx.paths.peer_to_pause().exists(),
            resume: match self.ordered_resume {
                _ if !cx.paths.peer_to_resume().exists() => Resume::Needless,
                Some(at) if cx.now < at + ASK_AGAIN => Resume::Tried,
                Some(_) | None => Resume::Due,
            },
            votes,
            device,
        }))
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        // A step goes by the votes of this moment, and changes them.
        let _turn = cx.board.vote_change();
        self.read = None;
        let view = self.observe(cx)?;
        self.read = None;
        if !matches!(decide(&view), Next::Take(now, _) if now == *step) {
            return Err(Error::guard("the members or the votes have changed"));
        }
        let (runner, peer) = (cx.outside.runner, cx.outside.peer);
        match step {
            Step::TakeSecondVote => quorum::take_second_vote(runner),
            Step::EvenVotes => quorum::even_votes(runner, peer, cx.config),
            Step::OutweighPeer(votes) => quorum::set_own_votes(runner, *votes),
            Step::CountWitness => quorum::count_witness(runner),
            Step::StartDevice => quorum::start_device(runner),
            Step::StopDevice => quorum::stop_device(runner),
            Step::Reset => return super::stall::reset(cx),
            Step::AskPeer => return self.ask_peer(cx),
            Step::PausePeer => return pause_peer(cx),
            Step::ResumePeer => return self.resume_peer(cx),
            Step::ForgetResume => return pause::forget_resume(cx.paths).map_err(Error::local),
        }
        .map_err(Error::local)
    }
}

/// The maintenance may have been ended with crm, which a peer whose Pacemaker has yet to start cannot know.
fn pause_peer(cx: &Context<'_>) -> Result<(), Error> {
    let cib = fence::local_cib(cx.outside.runner, COMMAND).map_err(Error::local)?;
    if cib.maintenance_mode {
        quorum::order(cx.outside.peer, cx.config, Order::Pause).map_err(Error::local)?;
    }
    pause::forget_deferred(cx.paths).map_err(Error::local)
}

/// A Pacemaker that runs and does not answer, or has not missed the peer yet, may be about to fence it.
fn is_fencing(cx: &Context<'_>) -> bool {
    match fence::local_cib(cx.outside.runner, COMMAND) {
        Ok(cib) => {
            let is_unfenced = matches!(
                cib.peer_state(cx.peer_name()),
                PeerMembership::UncleanOffline | PeerMembership::Online
            );
            is_unfenced && cib.fencing_enabled && !cib.maintenance_mode
        }
        Err(error) => !matches!(error, query::Error::NotRunning(_)),
    }
}

/// Whether Pacemaker would reset this node, and still counts it as a member with a quorum.
fn is_controller_stuck(cx: &Context<'_>) -> bool {
    fence::local_cib(cx.outside.runner, COMMAND).is_ok_and(|cib| {
        let is_member = cib.peer_state(cx.node_name()) == PeerMembership::Online;
        cib.resets_without_quorum && cib.quorum == Some(true) && is_member
    })
}

/// `None` unless Corosync runs. The device is left to systemd while that has a job for one of the two.
fn read_device(cx: &Context<'_>) -> Result<Option<Device>, Error> {
    let names = ["corosync.service", DEVICE];
    let units = systemctl::show(cx.outside.runner, "ActiveState,Job", names, COMMAND)
        .map_err(Error::local)?;
    let [corosync, device] = &units[..] else {
        return Ok(None);
    };
    Ok(corosync
        .has("ActiveState", "active")
        .then(|| match device.get("ActiveState") {
            Some("active") => Device::Runs,
            Some("activating") => Device::Starting,
            _ if !device.has("Job", "") || !corosync.has("Job", "") => Device::Starting,
            _ => Device::Stopped,
        }))
}

//! Carries out the peer's orders. None of them concerns the machine, so none waits for the loop.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_copies::lead;
use two_node_ha_host::containerd::{self, Containerd};
use two_node_ha_host::snap;
use two_node_ha_network::encryption::{Answer, Encryption, Request, pair};
use two_node_ha_node::{Paths, boot};
use two_node_ha_planner::images::Digest;
use two_node_ha_planner::keepers::fitness::AskForRelief;
use two_node_ha_planner::keepers::lead::{Holding, Lead};
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum as quorum;
use two_node_ha_quorum::pause;

use super::shared::Shared;
use crate::keepers::Name;
use crate::keepers::lead::holding;
use crate::keepers::read_clock;
use crate::view::Source;

/// A task of `apply` may write a whole backing file.
const TASK: Duration = Duration::from_secs(24 * 3600);

impl Shared {
    /// An error is the reason of the refusal.
    pub(super) fn carry_out(&self, order: Order, runner: &dyn Runner) -> Result<Response, String> {
        let require_witness = || match self.config.witness {
            Some(_) => Ok(()),
            None => Err(format!(
                "the agent on {} runs without [witness]",
                self.node.name
            )),
        };
        match order {
            Order::AskLastNode => {
                require_witness()?;
                let is = quorum::read_votes(runner, quorum::COMMAND)?.is_last_node();
                return Ok(Response::LastNode { is });
            }
            Order::WaiveWitness => {
                require_witness()?;
                let _turn = self.keepers.try_vote_change().ok_or_else(|| {
                    format!("the agent on {} is changing the votes", self.node.name)
                })?;
                quorum::obey_waiver(runner)?;
                self.keepers.wake_each(Name::Quorum);
            }
            Order::Pause => {
                require_witness()?;
                pause::begin(&self.paths, runner).map_err(|error| error.to_string())?;
            }
            Order::Resume => pause::end(&self.paths, runner).map_err(|error| error.to_string())?,
            Order::AskTicket => {
                let peer = self.config.peer_node().ok_or(super::NO_NODE)?;
                let ticket = self
                    .workloads
                    .issue_ticket(quorum::read_join(runner, peer.id)?);
                return Ok(Response::Ticket { ticket });
            }
            Order::AskBoot => {
                let id = boot::read_id(&self.paths).map_err(|error| error.to_string())?;
                return Ok(Response::Boot { id });
            }
            Order::AwaitTakeover => {
                let stage = self.await_takeover();
                return Ok(Response::Takeover { stage });
            }
            Order::Relieve {
                reason,
                drain,
                cut_off,
                loss,
            } => {
                let request = AskForRelief {
                    reason,
                    is_drain: drain,
                    is_cut_off: cut_off,
                    loss,
                };
                self.keepers.health().request = Some((request, read_clock()));
                self.keepers.wake_each(Name::Relief);
                // That is the decision on the request before, and this one counts all the same.
                if let Some(why) = self.keepers.health().hindrance.clone() {
                    return Err(why);
                }
            }
            Order::EndPods {
                uids,
                grace,
                overdue,
            } => self
                .storage()?
                .end_pods_for_peer(runner, &uids, grace, overdue)
                .map_err(|error| error.to_string())?,
            Order::AskHolding { storage } => {
                return Ok(Response::Holding(self.read_holding(storage, runner)?.0));
            }
            Order::GiveUpCopy { storage } => self.give_up_copy(storage, runner)?,
            Order::ExchangeImages { images } => {
                let images = self.keepers.images().exchange(images, &self.config);
                self.keepers.wake_each(Name::Images);
                return Ok(Response::Images { images });
            }
            Order::DescribeImage { image } => {
                let described =
                    self.read_offered(&image, runner, |containerd| containerd.describe(&image));
                return described.map(Response::Description);
            }
            Order::AskDigests { names } => {
                let digests = Containerd::find(runner, &self.config, &self.paths)
                    .and_then(|containerd| containerd.find_digests(&names))
                    .map_err(|error| error.to_string())?;
                return Ok(Response::Digests { digests });
            }
            Order::Encryption(request) => {
                let answer = self.answer_on_encryption(&request, runner)?;
                return Ok(Response::Encryption { answer });
            }
            Order::Apply { task } => {
                let call = Call::new("/proc/self/exe", TASK).args(["init-node", "--for-peer"]);
                let output = succeed(runner, &call.input(task))?;
                let answer = String::from_utf8_lossy(output.stdout.trim_ascii()).into();
                return Ok(Response::Applied { answer });
            }
            Order::NoteHalt { ticket, boot } => {
                self.workloads.set_ended_boot(boot);
                if !self.workloads.note_halt(&ticket) {
                    return Err("the ticket has expired".into());
                }
                tracing::info!("the peer is shutting down, and has ended its containers");
            }
        }
        Ok(Response::Taken)
    }

    /// The peer's key gives no way to the rest of this node's network.
    fn answer_on_encryption(
        &self,
        request: &Request,
        runner: &dyn Runner,
    ) -> Result<Answer, String> {
        let (config, paths) = (&*self.config, &self.paths);
        let own = Encryption {
            config,
            paths,
            runner,
        };
        if let Request::PrepareProbe { link, port, .. } | Request::Knock { link, port, .. } =
            request
        {
            let is_ours =
                pair::list_links(config).contains(link) || own.find_link().ok() == Some(*link);
            if !is_ours || !pair::PROBE_PORTS.contains(port) {
                return Err(format!(
                    "the agent's configuration has no link from {} to {} to probe. Type `two-node-ha apply` there",
                    link.own, link.peer
                ));
            }
        }
        let answer = own.answer(request).map_err(|error| error.to_string());
        self.keepers.note_change(Source::Encryption);
        answer
    }

    /// Lets the peer read an image, if a pod that would move there has it.
    pub(super) fn read_offered<T>(
        &self,
        image: &Digest,
        runner: &dyn Runner,
        read: impl FnOnce(&Containerd<'_>) -> Result<T, containerd::Error>,
    ) -> Result<T, String> {
        let node = &self.node.name;
        if !self.keepers.images().offers(image) {
            return Err(format!(
                "no pod that would move from {node} has the image {image}"
            ));
        }
        let read = Containerd::find(runner, &self.config, &self.paths)
            .and_then(|containerd| read(&containerd));
        read.map_err(|error| format!("on {node}, {error}"))
    }

    /// Also returns the paths of that volume.
    fn read_holding(&self, storage: bool, runner: &dyn Runner) -> Result<(Holding, Paths), String> {
        let mut all = self.config.per_volume();
        let config = all
            .find(|config| config.volume.is_storage() == storage)
            .ok_or_else(|| format!("the agent on {} runs without [storage]", self.node.name))?;
        let paths = self.paths.for_volume(&config.volume);
        Ok((
            holding::read(&paths, &config, &self.keepers, runner)?,
            paths,
        ))
    }

    fn give_up_copy(&self, storage: bool, runner: &dyn Runner) -> Result<(), String> {
        let (own, paths) = self.read_holding(storage, runner)?;
        if !own.copy.is_lacking() {
            return Err(format!("{} has its disk again", self.node.name));
        }
        if !storage {
            snap::empty_api_cache(runner, &self.config)?;
        }
        lead::write(&paths.lead(), Lead::Behind).map_err(|error| error.to_string())?;
        // Only an advice depends on it.
        let _ = two_node_ha_disk::atomic::replace(&paths.given_up(), b"");
        tracing::warn!(
            storage,
            "a person has given up the writes on this node's lost disk"
        );
        self.keepers.wake_each(Name::Lead);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use two_node_ha_command::scripted::Scripted;

    use super::*;
    use crate::daemon::peer_files::node_with_messages;
    use crate::keepers::tests::describe_drbd;

    #[test]
    fn the_peer_reads_only_an_image_of_a_pod_that_would_move_to_it() {
        use crate::keepers::images::tests::{digest, need};
        let (shared, _dir) = node_with_messages(channel().0, &[]);
        shared.keepers.images().own = Some(vec![need('a')]);
        let may_read = |digit| {
            shared
                .read_offered(&digest(digit), &Scripted::new(), |_| Ok(()))
                .is_ok()
        };
        assert!(may_read('a') && !may_read('b'));
    }

    #[test]
    fn the_peer_has_only_the_pairs_own_links_probed() {
        let (shared, _dir) = node_with_messages(channel().0, &[]);
        let ours = pair::list_links(&shared.config)[0];
        let other = two_node_ha_network::encryption::Link {
            peer: [192, 0, 2, 9].into(),
            ..ours
        };
        let may_knock = |link, port| {
            let order = Order::Encryption(Request::Knock {
                link,
                port,
                millis: 1,
            });
            shared.carry_out(order, &Scripted::new()).is_ok()
        };
        assert!(may_knock(ours, 225) && !may_knock(ours, 6443) && !may_knock(other, 225));
    }

    #[test]
    fn the_witness_is_not_waived_while_the_keeper_changes_the_votes() {
        let (mut shared, _dir) = node_with_messages(channel().0, &[]);
        shared.config = two_node_ha_planner::world::witness_config().into();
        let _turn = shared.keepers.try_vote_change();
        let refusal = shared.carry_out(Order::WaiveWitness, &Scripted::new());
        assert!(refusal.unwrap_err().ends_with("is changing the votes"));
    }

    #[test]
    fn only_a_copy_that_is_still_lost_is_given_up() {
        let (shared, _dir) = node_with_messages(channel().0, &[]);
        std::fs::create_dir_all(shared.paths.state()).unwrap();
        lead::write(&shared.paths.lead(), Lead::Ahead).unwrap();
        for (disk, after) in [("UpToDate", Lead::Ahead), ("Diskless", Lead::Behind)] {
            let state = describe_drbd(&format!("Secondary {disk} Connecting Outdated"));
            let runner = Scripted::new()
                .file("/sys/module/drbd/version", "8.4.11")
                .answer("drbdsetup", 0, state)
                .answer("systemctl try-restart", 0, "");
            let answer = shared.carry_out(Order::GiveUpCopy { storage: false }, &runner);
            assert_eq!(answer.is_ok(), after == Lead::Behind, "{answer:?}");
            assert_eq!(lead::read(&shared.paths.lead()), Some(after));
            assert_eq!(shared.paths.given_up().exists(), answer.is_ok());
        }
    }
}

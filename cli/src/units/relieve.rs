//! `two-node-ha relieve`: the move that the spare's agent has decided on, with the guards of both nodes' state.

use std::time::{Duration, Instant};

use two_node_ha_config::LogLevel;
use two_node_ha_health::conditions::{
    CANNOT_FENCE, FENCING_OFF, SPARE_UNFIT, WITNESS_AWAY, WITNESS_UNAPPLIED,
};
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::store::last_move::LastMove;
use two_node_ha_host::store::{self, Record as _};
use two_node_ha_host::wait;
use two_node_ha_node::clock;
use two_node_ha_planner::condition::{Condition, Kind, Severity};
use two_node_ha_planner::fitness::VOTER_UNFIT;
use two_node_ha_planner::images::{IMAGE_MISSING, IMAGES_UNCHECKED};
use two_node_ha_procedures::commands::r#move::{Progress, hand_over_with};
use two_node_ha_procedures::pair;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::followers::Followers;

use super::logging;

const WITHIN: Duration = Duration::from_secs(600);
/// The checks of a move may wait for Kubernetes. After so long, both nodes are asked again.
const STALE: Duration = Duration::from_secs(5);
/// The conditions of a command that is to go on where the voter is.
const UNFINISHED: [&str; 5] = [
    "restoring",
    "rotating",
    "readdressing",
    "import-unfinished",
    "claim-restore-unfinished",
];

/// What is wrong because the voter is unfit, or is no worse after a move. The agent has asked Kubernetes about the pods itself.
const HARMLESS: [Kind; 7] = [
    IMAGES_UNCHECKED,
    VOTER_UNFIT,
    SPARE_UNFIT,
    CANNOT_FENCE,
    FENCING_OFF,
    WITNESS_AWAY,
    WITNESS_UNAPPLIED,
];

#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The voter was drained, so a move that succeeds does not delay the next one
    #[arg(long)]
    drain: bool,
    /// No client reaches the voter, so the role moves even if this node lacks an image
    #[arg(long)]
    cut_off: bool,
    /// Which pod cannot follow, for the record of the move
    #[arg(long, value_name = "WHY")]
    stranded: Option<String>,
    /// A claim whose pod the voter has evicted, for the record of the move
    #[arg(long, value_name = "CLAIM")]
    evicted: Vec<String>,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error("the voter no longer says that it cannot serve")]
    Recovered,
    #[error("{0}")]
    Hindered(String),
}

pub fn run(args: &Args) -> Result<(), Failure> {
    logging::start_in_journal("two-node-ha", LogLevel::Info);
    go(args, &site(&args.selection)?)
}

pub fn go(args: &Args, site: &Site) -> Result<(), Failure> {
    let _lock = pair::lock_and_ask_peer(site)?;
    let reason = find_reason(&picture_of(site), args.cut_off).map_err(Failure::of)?;
    let checked = Instant::now();
    let mut record = LastMove::begin(&site.paths, &site.peer.name, &reason, clock::now());
    (record.stranded, record.evicted) = (args.stranded.clone(), args.evicted.clone());
    let keep = |record: &LastMove| {
        record
            .write(&site.paths.last_move())
            .map_err(|error: store::Error| Failure::of(error))
    };
    let mut report = |progress| match progress {
        Progress::Begins => {
            if checked.elapsed() > STALE {
                find_reason(&picture_of(site), args.cut_off).map_err(Failure::of)?;
            }
            // Without the record, a move that fails would be repeated at once.
            keep(&record)?;
            tracing::warn!(
                "{}, because {} cannot serve: {reason}",
                two_node_ha_timeline::AUTOMATIC_MOVE,
                record.from
            );
            Ok(())
        }
        Progress::Arrived => {
            record.epoch = Some(site.agent().status()?.epoch);
            record.count -= u32::from(args.drain);
            keep(&record)
        }
    };
    hand_over_with(
        site,
        &site.me.name,
        wait::deadline(WITHIN),
        match args.cut_off {
            true => |_, _| Ok(Followers::default()),
            false => Followers::check_images,
        },
        &mut report,
    )
    .map(drop)
}

/// What the voter lacks now, if this node may take its role for that.
fn find_reason(pair: &PairStatus, is_cut_off: bool) -> Result<String, Refusal> {
    let mut all = pair.conditions();
    // Pods on the storage may still serve their clients, and a move would end them.
    if is_cut_off || pair.config.storage.is_none() {
        all.retain(|one| !one.is(IMAGE_MISSING));
    }
    let mut theirs = pair
        .peer()
        .status
        .iter()
        .flat_map(|status| &status.conditions);
    let is_hindrance = |one: &&Condition| {
        let is_bad = matches!(
            one.severity,
            Severity::Blocked | Severity::Degraded | Severity::Unknown
        );
        is_bad && !HARMLESS.iter().any(|kind| one.is(*kind)) || UNFINISHED.contains(&&*one.id)
    };
    if let Some(hindrance) = all.iter().find(is_hindrance) {
        return Err(Refusal::Hindered(hindrance.describe()));
    }
    let flaw = theirs
        .find(|one| one.is(VOTER_UNFIT))
        .ok_or(Refusal::Recovered)?;
    Ok(flaw.what.clone())
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::Outlook;
    use two_node_ha_health::situations::{agents, of, resyncing_agents};
    use two_node_ha_planner::fitness::SPARE_CANNOT_SERVE;

    use super::*;
    use two_node_ha_protocol::control::Status;

    /// As the spare sees it.
    fn with_unfit_voter(mut agents: [Status; 2], more: Option<(usize, Condition)>) -> PairStatus {
        agents[0].raise(VOTER_UNFIT.raise("its kubelet does not run"));
        more.into_iter()
            .for_each(|(node, condition)| agents[node].raise(condition));
        let mut pair = of(agents);
        (pair.nodes[0].here, pair.nodes[1].here) = (false, true);
        pair
    }

    #[test]
    fn an_unfit_voter_is_not_well_and_may_be_moved() {
        let pair = with_unfit_voter(agents(), None);
        assert_eq!(
            pair.outlook(),
            (
                Outlook::Blocked,
                "haone is the voter, and ITS KUBELET DOES NOT RUN.".into()
            )
        );
        assert!(pair.has_spare());
        assert_eq!(
            find_reason(&pair, false).unwrap(),
            "its kubelet does not run"
        );
    }

    #[test]
    fn a_missing_image_keeps_the_role_only_where_a_move_would_end_pods_that_clients_reach() {
        let mut pair = with_unfit_voter(
            agents(),
            Some((1, IMAGE_MISSING.raise("it lacks an image"))),
        );
        assert!(find_reason(&pair, false).is_ok());
        pair.config.storage = two_node_ha_planner::world::storage();
        let names_the_image =
            |is_cut_off| format!("{:?}", find_reason(&pair, is_cut_off)).contains("image");
        assert_eq!([false, true].map(names_the_image), [true, false]);
    }

    #[test]
    fn nothing_moves_unless_the_voter_is_still_unfit_and_the_spare_ready() {
        let mut recovered = with_unfit_voter(agents(), None);
        recovered.nodes[0].status = Ok(agents()[0].clone());
        assert_eq!(find_reason(&recovered, false), Err(Refusal::Recovered));
        let mut maintained = with_unfit_voter(agents(), None);
        maintained.cluster.as_mut().unwrap().maintenance_mode = true;
        let mut barred = with_unfit_voter(agents(), None);
        barred.cluster.as_mut().unwrap().nodes[1].failed_too_often =
            [barred.config.pacemaker.failover_resource.clone()].into();
        let importing = Condition {
            id: UNFINISHED[3].into(),
            severity: Severity::Warning,
            ..SPARE_UNFIT.raise("an import")
        };
        for pair in [
            maintained,
            barred,
            with_unfit_voter(resyncing_agents(), None),
            with_unfit_voter(
                agents(),
                Some((
                    1,
                    SPARE_CANNOT_SERVE.raise("its API server does not answer"),
                )),
            ),
            with_unfit_voter(agents(), Some((0, importing))),
        ] {
            assert!(
                matches!(find_reason(&pair, false), Err(Refusal::Hindered(_))),
                "{:?}",
                pair.conditions()
            );
        }
    }
}

//! The keeper of the storage's DRBD resource. Its steps have the guards of the datastore's.

use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_disk::remove_file_if_there;
use two_node_ha_host::live;
use two_node_ha_pacemaker::fence::run_on_constraints;
use two_node_ha_pacemaker::{ban, ban_against, lock, parse_ban, parse_fencing_constraints};
use two_node_ha_planner::keepers::storage::{AGAIN, Constraints, Step, View, decide};
use two_node_ha_planner::split_brain;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::{Error, drbd_reconnect, stale_constraint};

#[derive(Debug, Default)]
pub struct Storage {
    /// When fence-peer was last asked.
    asked: Option<Duration>,
    ban_failed: Option<Duration>,
}

impl Keeper for Storage {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Storage;
    const READS: &[Source] = &[Source::OWN_DRBD];
    const PAUSE: Duration = AGAIN;
    /// DRBD's events come in bursts, and its own call of a handler comes first.
    const SETTLING: Duration = Duration::from_secs(2);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let (paths, runner) = (cx.paths, cx.outside.runner);
        let mut view = View {
            constraints: read_constraints(cx),
            drbd: cx.summarise_drbd(cx.config),
            has_split_mark: paths.storage_split().exists(),
            has_disconnect_mark: paths.own_disconnect().exists(),
            is_resolving: paths.resolution().exists(),
            is_handler_running: lock::is_held(&paths.run(), &cx.config.volume.resource),
            has_just_asked: self.asked.is_some_and(|asked| cx.now < asked + AGAIN),
            peer: None,
            has_ban_failed: self
                .ban_failed
                .is_some_and(|failed| cx.now < failed + AGAIN),
            has_news: cx.board.storage_news.load(Ordering::SeqCst) > 0,
            doubted: find_doubted(cx),
        };
        view.peer = view
            .waits_for_fencing()
            .then(|| live::peer_node(runner, cx.peer_name()).ok())
            .flatten();
        if let Ok(all) = &view.constraints {
            let flag = &cx.board.is_storage_excluded;
            flag.store(all.is_excluded, Ordering::Relaxed);
        }
        Ok(view)
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (paths, runner, here) = (cx.paths, cx.outside.runner, cx.node_name());
        let change = |verb, xml: String| {
            run_on_constraints(runner, &[verb, "--xml-text", &xml])
                .map(drop)
                .map_err(Error::local)
        };
        match step {
            Step::ClearMarks if !cx.summarise_drbd(cx.config).connected => {
                Err(Error::guard("it is disconnected again"))
            }
            Step::ClearMarks => [paths.storage_split(), paths.own_disconnect()]
                .iter()
                .try_for_each(|mark| {
                    remove_file_if_there(mark).map_err(Error::io("removing", mark))
                }),
            Step::AskFencePeer => {
                self.asked = Some(cx.now);
                drbd_reconnect::call_handler_again(runner, paths, cx.config)
            }
            Step::Ban(node) => {
                let xml = ban(&ban_id(here, node), &cx.config.pacemaker.drbd_clone, node);
                change("--create", xml).inspect_err(|_| self.ban_failed = Some(cx.now))
            }
            Step::Unban(node) if find_doubted(cx).as_ref() == Some(node) => {
                Err(Error::guard("it is in doubt again"))
            }
            Step::Unban(node) => change("--delete", ban_against(&ban_id(here, node), node)),
            Step::RemoveConstraint(id) => {
                stale_constraint::remove(runner, &paths.run(), cx.config, here, id)
                    .map_err(Error::guard)
            }
        }
    }
}

fn find_doubted(cx: &Context<'_>) -> Option<String> {
    cx.board.storage_trust().doubt.as_ref()?.copy.clone()
}

fn read_constraints(cx: &Context<'_>) -> Result<Constraints, String> {
    let (xml, here, peer) = (
        &run_on_constraints(cx.outside.runner, &["--query"])?,
        cx.node_name(),
        cx.peer_name(),
    );
    let fencing = parse_fencing_constraints(xml, &cx.config.volume.resource)
        .map_err(|error| error.to_string())?;
    let (against, own): (Vec<_>, Vec<_>) = fencing.into_iter().partition(|one| one.forbids(here));
    let bans =
        |id: &str, node| parse_ban(xml, id).is_ok_and(|banned| banned.as_deref() == Some(node));
    Ok(Constraints {
        own_bans: [here, peer]
            .into_iter()
            .filter(|node| bans(&ban_id(here, node), *node))
            .map(Into::into)
            .collect(),
        is_excluded: !against.is_empty()
            || list_foreign_bans(cx.config, here, peer)
                .iter()
                .any(|id| bans(id, here)),
        own_fencing: own.into_iter().map(|one| one.id).collect(),
    })
}

/// Each agent bans for its own doubt, so that two with different records do not undo each other's work.
fn ban_id(by: &str, of: &str) -> String {
    format!("two-node-ha-storage-of-{of}-doubted-by-{by}")
}

/// The bans that others than this agent may have placed on its copy.
fn list_foreign_bans(config: &Config, here: &str, peer: &str) -> [String; 2] {
    [
        ban_id(peer, here),
        split_brain::ban_id(&config.volume.resource),
    ]
}

/// For a person who accepts this node's copy as it is.
pub fn lift_foreign_bans(
    runner: &dyn Runner,
    config: &Config,
    here: &str,
    peer: &str,
) -> Result<(), String> {
    let lift = |id: &String| {
        run_on_constraints(runner, &["--delete", "--xml-text", &ban_against(id, here)]).map(drop)
    };
    list_foreign_bans(config, here, peer)
        .iter()
        .try_for_each(lift)
}

//! `two-node-ha notify`: tells a person what `status` says.

mod event;
mod forms;
mod send;

use two_node_ha_host::holder;
use two_node_ha_host::store::notified::{Memory, Trouble, UNDELIVERED};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Severity};
use two_node_ha_planner::printable::printable;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, choose};
use two_node_ha_site::failure::Failure;

use crate::commands::notify::send::{Message, send};
use crate::picture::PairStatus;
use crate::{Outlook, picture_of};

/// Tell a person if something is wrong, by notify.command and notify.webhook
///
/// A timer runs this each minute. A message has the text of `status`, and is sent only if one is due. The voter
/// also tells Kubernetes whether the spare can take over.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Send a test message now, with the current state
    #[arg(long)]
    test: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    let paths = Paths::from_env();
    // `load` would warn of a broken file each minute. The message has the agent's warning.
    let config = choose(&args.selection, &paths)?.config;
    let site = Site::new(paths, config)?;
    let is_on = site.config.notify.is_on();
    if args.test && !is_on {
        return Err("nothing was sent: set `command` or `webhook` in the table [notify] of the configuration, \
                    on both nodes, and run `two-node-ha apply`; see two-node-ha(8), section NOTIFICATIONS".into());
    }
    if !is_on && !holder::is_held(&site.paths).unwrap_or(false) {
        return Ok(());
    }
    let picture = picture_of(&site);
    let sent = if is_on {
        tell_person(args, &site, &picture)
    } else {
        Ok(())
    };
    if !args.test && picture.is_voter_here() {
        let record = || Ok(event::record(&*site.kube()?, &picture)?);
        if let Err(why) = event::skip_while_well(
            &site.paths,
            &picture,
            two_node_ha_node::clock::now(),
            record,
        ) {
            errln!(
                "Kubernetes was not told whether the spare can take over, and the next run tries again: {why}"
            );
        }
    }
    sent
}

fn tell_person(args: &Args, site: &Site, picture: &PairStatus) -> Result<(), Failure> {
    let (paths, settings, now) = (&site.paths, &site.config.notify, uptime()?);
    let (trouble, mut memory) = (trouble(picture), Memory::of(paths));
    let mut failures = Vec::new();
    if args.test || memory.is_due(trouble.as_ref(), is_in_charge(picture), now, settings) {
        let message = message(&site.config.cluster.name, picture, args.test);
        for (way, result) in send(&message, settings, paths, &site.runner) {
            match result {
                Ok(()) => {
                    outln!("sent by {way}: {}", message.subject);
                    if !args.test {
                        memory.note_sent(trouble.clone(), now);
                    }
                }
                Err(why) => failures.push(format!("{way}: {why}")),
            }
        }
        memory.failure = (!failures.is_empty()).then(|| failures.join("; "));
    }
    memory
        .keep(paths)
        .map_err(|error| format!("writing {}: {error}", paths.notified().display()))?;
    match memory.condition() {
        Some(condition) if !failures.is_empty() => Err(condition.to_string().into()),
        _ => Ok(()),
    }
}

/// Seconds since the boot, which no change of the clock disturbs.
fn uptime() -> Result<u64, String> {
    let machine = two_node_ha_node::Paths::rooted("/".into());
    two_node_ha_node::boot::read_uptime(&machine).map_err(|error| error.to_string())
}

/// The voter reports for both nodes, unless its agent is silent or its messages do not arrive.
fn is_in_charge(picture: &PairStatus) -> bool {
    let Some(voter) = picture
        .voter()
        .filter(|voter| !voter.here && voter.status.is_ok())
    else {
        return true;
    };
    let is_voters = |one: &Condition| one.node.as_ref().is_none_or(|node| *node == voter.name);
    let all = picture.conditions();
    all.iter().any(|one| one.is(UNDELIVERED) && is_voters(one))
}

fn trouble(picture: &PairStatus) -> Option<Trouble> {
    let mut lasting = picture.conditions();
    lasting.retain(|condition| condition.severity != Severity::Busy);
    // Without the text, which counts seconds and percent.
    let topic = |one: &Condition| format!("{} {:?} {}", one.id, one.node, one.runbook);
    let outlook = picture.outlook().0;
    (!lasting.is_empty()).then(|| Trouble {
        urgent: matches!(outlook, Outlook::Blocked | Outlook::NoAgent) || picture.voter().is_none(),
        topics: lasting.iter().map(topic).collect(),
    })
}

/// What a person is sent about this state.
pub fn message(cluster: &str, picture: &PairStatus, test: bool) -> Message {
    let severity = match trouble(picture) {
        _ if test => "test",
        Some(trouble) if trouble.urgent => "blocked",
        Some(_) => "warning",
        None => "well",
    };
    let node = picture.me().name.clone();
    let subject = format!(
        "two-node-ha {cluster}, {severity}: {}",
        printable(&picture.outlook().1)
    );
    let mut text = format!("{subject}\n\n");
    for condition in picture.conditions() {
        let (what, advice) = (condition.describe(), condition.advice());
        text += &format!("{}\n  -> {}\n", printable(&what), printable(&advice));
    }
    text += &format!("Sent by {node}. `two-node-ha status` shows the state now.\n");
    Message {
        cluster: cluster.to_owned(),
        node,
        severity,
        subject,
        text,
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::State;

    use super::*;
    use crate::situations::{agents, healthy, of, on, resyncing, silent};

    fn warned(condition: Condition) -> PairStatus {
        let mut agents = agents();
        agents[0].raise(condition);
        of(agents)
    }

    fn undelivered(why: &str) -> Condition {
        let mut memory = Memory::default();
        memory.failure = Some(why.into());
        memory.condition().unwrap()
    }

    #[test]
    fn a_condition_is_a_trouble_and_stays_the_same_one_whatever_its_text() {
        assert_eq!(trouble(&healthy()), None);
        assert!(!trouble(&resyncing()).unwrap().urgent);
        let first = trouble(&warned(undelivered("no route"))).unwrap();
        assert_eq!(
            Some(&first),
            trouble(&warned(undelivered("refused"))).as_ref()
        );
        let other = Condition {
            id: "other".into(),
            ..undelivered("no route")
        };
        assert_ne!(Some(&first), trouble(&warned(other)).as_ref());
    }

    #[test]
    fn a_message_has_the_reason_and_the_remedy_of_the_status_and_no_escape_sequence() {
        let mut agents = agents();
        agents[1].state = State::Blocked;
        agents[1].reasons = vec!["it is \x1b[2Jstuck".into()];
        agents[1].remedy = Some("type this".into());
        let message = message("ha", &on("haone", of(agents)), false);
        assert_eq!(
            message.subject,
            "two-node-ha ha, blocked: haone is the voter. hatwo CANNOT TAKE OVER: it is blocked."
        );
        let text = message.text;
        assert!(
            text.contains("stuck\n  -> type this; see") && !text.contains('\x1b'),
            "{text}"
        );
    }

    #[test]
    fn the_spare_reports_only_if_the_voter_cannot() {
        assert!(is_in_charge(&on("haone", healthy())));
        let mut spare = on("hatwo", healthy());
        assert!(!is_in_charge(&spare));
        silent(&mut spare, "haone");
        assert!(is_in_charge(&spare));
        let spare = warned(undelivered("no route"));
        assert!(is_in_charge(&spare));
    }
}

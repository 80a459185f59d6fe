//! The voter loses its power, is fenced, and is back in Corosync before the survivor's DRBD asks whether it
//! is dead. Pacemaker lets it in only when the survivor's promotion has ended, and that waits for the answer.

use super::{COMMAND, SETTLE, Scenario, Stage, link};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::progress;
use crate::up;
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use two_node_ha_drbd::Decision;

pub const SCENARIO: Scenario = Scenario {
    name: "back-at-once",
    proves: "a node that is fenced and back before the takeover has ended does not hold it up",
    run,
};

/// Delays the survivor's fence-peer, as a busy node would. The script waits until the cluster sees the peer but has not
/// admitted it, within the promotion's time-out.
const LATE: &str = "/run/back-at-once.sh";

/// The file with the peer's cluster state at the start of fence-peer.
const BEGAN: &str = "/run/back-at-once";

fn late(peer: Node) -> String {
    format!(
        r#"end=$(($(date +%s) + 70))
back() {{
    seen=$(cibadmin --query --local --scope status | grep '<node_state [^>]*uname="{peer}"') || return 1
    case $seen in
        *' crmd="offline"'* | *' crmd="0"'* | *' join="member"'*) return 1 ;;
    esac
}}
until back || [ "$(date +%s)" -ge $end ]; do sleep 0.5; done
echo "$seen" >{BEGAN}
exec /usr/sbin/two-node-ha-hook fence-peer
"#
    )
}

/// Makes DRBD call that script in place of the handler. DRBD reads its configuration at each call.
fn replace() -> String {
    format!(
        "sed -i.kept 's,\\bfence-peer \"[^\"]*\",fence-peer \"sh {LATE}\",' /etc/drbd.d/r0.res
         grep -q ' fence-peer \"sh {LATE}\"' /etc/drbd.d/r0.res
         rm -f {BEGAN}"
    )
}

/// Ends [`replace`].
const RESTORE: &str = "mv /etc/drbd.d/r0.res.kept /etc/drbd.d/r0.res";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let dead = agent::voter(lab, SETTLE)?;
    let survivor = dead.peer();
    agent::spare(lab, survivor, SETTLE)?;
    let before = lab.status()?;
    let end = link::end_of_journal(lab, survivor)?;
    lab.write(survivor, LATE, late(dead).as_bytes())?;
    lab.sh(survivor, &replace(), COMMAND)?;
    let writer = Writer::start(before.supervisor, "back");
    let first = writer
        .wait_count(20, Duration::from_secs(120))
        .and_then(|()| lab.auto_boot(true))
        .and_then(|()| lab.cut(dead))
        .and_then(|cut| Ok((cut, writer.wait_after(cut, SETTLE)?)));
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    lab.sh(survivor, RESTORE, COMMAND)?;
    let ended = first.and_then(|(cut, first)| {
        let stood = first.acked.duration_since(cut).unwrap_or_default();
        eprintln!("writes stood still for {}", progress::seconds(stood));
        ensure!(first.by == survivor, "{} took the first write", first.by);
        not_held_up(lab, survivor, dead, &end)?;
        up::hands(lab, dead)?;
        agent::spare(lab, dead, SETTLE).map(drop)
    });
    lab.auto_boot(false)?;
    ended?;
    super::whole_again(lab, survivor, &before, 1)?;
    stage.check_writes()
}

/// Checks that fence-peer began while the peer was joining and recognized the fencing at once, and that nothing failed
/// or timed out.
fn not_held_up(lab: &Lab, survivor: Node, dead: Node, end: &str) -> Result<()> {
    let began = lab.read(survivor, BEGAN)?.unwrap_or_default();
    ensure!(
        began.contains(" join=\"down\"")
            && !began.contains(" crmd=\"0\"")
            && !began.contains(" crmd=\"offline\""),
        "{dead} was not back in time for the handler, so nothing was tried: {began:?}"
    );
    let records = format!(
        "journalctl -o json --after-cursor='{end}' TWO_NODE_HA_HANDLER=fence-peer --output-fields=\
         TWO_NODE_HA_DECISION,TWO_NODE_HA_EXIT_CODE,TWO_NODE_HA_DURATION_US"
    );
    let records = lab.sh(survivor, &records, COMMAND)?;
    let first = records
        .lines()
        .next()
        .context("fence-peer has answered nothing")?;
    let first: serde_json::Value = serde_json::from_str(first)?;
    let field = |name: &str| first[name].as_str().unwrap_or_default().to_owned();
    let decision = Decision::parse(&field("TWO_NODE_HA_DECISION"));
    let took = Duration::from_micros(field("TWO_NODE_HA_DURATION_US").parse()?);
    eprintln!(
        "fence-peer has answered {decision} after {}",
        progress::seconds(took)
    );
    ensure!(
        (&decision, field("TWO_NODE_HA_EXIT_CODE").as_str()) == (&Decision::Fenced, "7"),
        "fence-peer has answered otherwise first: {records}"
    );
    let waited = format!(
        "journalctl -q -o cat --no-pager --after-cursor='{end}' -t two-node-ha-hook | grep 'waiting: {dead} ' || true"
    );
    let waited = lab.sh(survivor, &waited, COMMAND)?;
    ensure!(
        waited.is_empty(),
        "fence-peer has waited for {dead}: {waited}"
    );
    let failed = lab.run(
        survivor,
        &["crm_mon", "--one-shot", "--failcounts"],
        COMMAND,
    )?;
    ensure!(
        !failed.contains("fail-count="),
        "something has failed on {survivor} in the takeover:\n{failed}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::NODES;
    use std::process::Command;

    #[test]
    fn the_script_is_one_that_a_shell_can_parse() {
        let script = late(NODES[0]);
        let checked = Command::new("sh")
            .args(["-n", "-c", &script])
            .output()
            .unwrap();
        assert!(checked.status.success(), "{checked:?}");
        assert!(script.contains("uname=\"haone\""), "{script}");
    }
}

//! A node that has a quorum by the witness, and a copy that may be older than its peer's.

use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{State, plan};

fn alone() -> Observation {
    let mut o = booted();
    (o.drbd.up_to_date, o.drbd.connected, o.drbd.equal) = (false, false, false);
    o.drbd.summary = "Secondary Consistent, peer Connecting".into();
    o.peer_report = Asked::Silent("no route to host".into());
    o
}

#[test]
fn a_node_whose_copy_may_be_older_waits_and_says_what_to_type() {
    let decision = plan(&alone(), &witness_config());
    assert_eq!(decision.state, State::SecondaryWait);
    assert_eq!(decision.steps, []);
    assert!(decision.reasons[1].contains("Secondary Consistent"));
    let said = expect_raised("copy-may-be-older", &decision.conditions).to_string();
    assert!(said.contains("switch hatwo on") && said.contains("`two-node-ha alone`"));
}

#[test]
fn that_is_not_said_without_a_witness_or_of_any_other_copy() {
    assert_eq!(plan(&alone(), &config()).conditions, []);
    let changes: [fn(&mut Drbd); 3] = [
        |drbd| drbd.up_to_date = true,
        |drbd| drbd.connected = true,
        |drbd| drbd.role = Role::Unknown,
    ];
    for change in changes {
        let mut o = alone();
        change(&mut o.drbd);
        assert_eq!(plan(&o, &witness_config()).conditions, [], "{:?}", o.drbd);
    }
}

#[test]
fn it_is_said_while_the_peer_is_asked_again() {
    let mut o = alone();
    o.peer_report = Asked::NotYet;
    expect_raised("copy-may-be-older", &plan(&o, &witness_config()).conditions);
}

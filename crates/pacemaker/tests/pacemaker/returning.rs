//! A node that was down and comes back, from its reappearance until it has joined.

use std::time::Duration;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_command::{Exit, Output};
use two_node_ha_pacemaker::fence::{self, Returning};
use two_node_ha_pacemaker::parse_cib;

const CIB: &str = include_str!("../fixtures/cib.2.1.5.xml");
const LIMIT: Duration = Duration::from_secs(5);

/// The CIB with this state of beta, and with this content.
fn cib(attributes: &str, below: &str) -> String {
    let state = |line: &str| match line.contains("<node_state") && line.contains("\"beta\"") {
        true => format!("<node_state id=\"2\" uname=\"beta\" {attributes}>{below}</node_state>\n"),
        false => format!("{line}\n"),
    };
    CIB.lines().map(state).collect()
}

/// Fenced, and joining again.
const BACK: &str = "in_ccm=\"1764000000\" crmd=\"1764000001\" join=\"down\" expected=\"down\"";
const ATTRIBUTES: &str = "<transient_attributes id=\"2\"/>";
const TERMINATE: &str = "<transient_attributes id=\"2\"><instance_attributes id=\"s\">\
                         <nvpair id=\"t\" name=\"terminate\" value=\"true\"/></instance_attributes>\
                         </transient_attributes>";
const RAN: &str = "<lrm id=\"2\"><lrm_resources/></lrm>";

/// The record of DRBD: operation, number and result of each action.
fn drbd(actions: &[(&str, i64, i64)]) -> String {
    let all: String = actions
        .iter()
        .map(|(operation, call, code)| {
            format!("<lrm_rsc_op operation=\"{operation}\" call-id=\"{call}\" rc-code=\"{code}\"/>")
        })
        .collect();
    format!(
        "<lrm id=\"2\"><lrm_resources><lrm_resource id=\"drbd_res\" type=\"drbd\">{all}</lrm_resource>\
         <lrm_resource id=\"fence_alpha\" type=\"fence_ipmilan\"/></lrm_resources></lrm>"
    )
}

#[test]
fn a_node_that_was_down_returns_from_when_it_is_seen_again_until_it_has_joined() {
    const FENCED: Option<Returning> = Some(Returning::Fenced);
    const STOPPED: Option<Returning> = Some(Returning::Stopped);
    let flushed = "in_ccm=\"true\" crmd=\"online\" join=\"down\" expected=\"member\"";
    let lost_again = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"";
    let down = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"down\"";
    for (attributes, below, returns) in [
        (BACK, String::new(), FENCED),
        (BACK, ATTRIBUTES.to_owned(), FENCED),
        // Somebody has requested another fencing.
        (BACK, TERMINATE.to_owned(), None),
        (flushed, String::new(), FENCED),
        (lost_again, String::new(), FENCED),
        // The node had left cleanly.
        (
            BACK,
            drbd(&[("promote", 7, 0), ("stop", 12, 0), ("demote", 9, 0)]),
            STOPPED,
        ),
        (BACK, drbd(&[("monitor", 3, 7)]), STOPPED),
        (lost_again, drbd(&[("stop", 12, 0)]), STOPPED),
        // The peer's Pacemaker was restarted, and DRBD runs on, or may.
        (BACK, drbd(&[("stop", 7, 0), ("start", 12, 0)]), None),
        (BACK, drbd(&[("stop", 12, 1)]), None),
        (BACK, drbd(&[("monitor", 12, 8)]), None),
        (BACK, drbd(&[("stop", 12, 0), ("start", -1, 193)]), None),
        (BACK, drbd(&[]), None),
        (BACK, RAN.to_owned(), None),
        // The node is down, which says more.
        (down, String::new(), None),
        // The node has joined.
        (
            "in_ccm=\"1\" crmd=\"1\" join=\"member\" expected=\"member\"",
            String::new(),
            None,
        ),
        (
            "in_ccm=\"0\" crmd=\"0\" join=\"member\" expected=\"member\"",
            String::new(),
            None,
        ),
        (
            "in_ccm=\"1\" crmd=\"1\" join=\"member\" expected=\"down\"",
            String::new(),
            None,
        ),
        (
            "in_ccm=\"1\" crmd=\"1\" join=\"banned\" expected=\"member\"",
            String::new(),
            None,
        ),
        // A cluster that was just started has not written it yet.
        (
            "in_ccm=\"1\" crmd=\"1\" expected=\"member\"",
            String::new(),
            None,
        ),
        (
            "crmd=\"1\" join=\"down\" expected=\"member\"",
            String::new(),
            None,
        ),
    ] {
        let cib = parse_cib(&cib(attributes, &below)).unwrap();
        assert_eq!(cib.returns("beta"), returns, "{attributes} {below}");
        assert_eq!((cib.returns("alpha"), cib.returns("gamma")), (None, None));
    }
    // Another entry of the name that was never seen, or that has run something, may be the real node.
    let text = cib(BACK, "");
    let entry = "<node id=\"7\" uname=\"beta\"/></nodes>";
    let unseen = text.replace("</nodes>", entry);
    assert_eq!(parse_cib(&unseen).unwrap().returns("beta"), None);
    for (state, returns) in [
        (
            "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"down\"",
            true,
        ),
        (
            "in_ccm=\"0\" crmd=\"0\" join=\"member\" expected=\"member\"",
            false,
        ),
    ] {
        let other = format!("<node_state id=\"7\" uname=\"beta\" {state}/></status>");
        let both = unseen.replace("</status>", &other);
        let is = parse_cib(&both).unwrap().returns("beta");
        assert_eq!(is.is_some(), returns, "{state}");
    }
    let no_dc = text.replace(" dc-uuid=\"1\"", "");
    assert_eq!(parse_cib(&no_dc).unwrap().returns("beta"), None);
}

#[test]
fn a_joining_node_is_down_by_its_record_or_by_fencer_and_later_cib() {
    let event = |status: &str, action: &str| {
        format!(
            "<pacemaker-result api-version=\"2.25\" request=\"x\"><fence_event target=\"beta\" \
             action=\"{action}\" client=\"c\" origin=\"alpha\" status=\"{status}\" delegate=\"alpha\"/>\
             <status code=\"0\" message=\"OK\"/></pacemaker-result>"
        )
    };
    let off = || {
        cib(BACK, "").replace(
            "name=\"stonith-enabled\" value=\"true\"",
            "name=\"stonith-enabled\" value=\"false\"",
        )
    };
    let joined = || cib(BACK, RAN);
    let left = || cib(BACK, &drbd(&[("stop", 12, 0)]));
    for (before, after, said, fenced) in [
        (
            cib(BACK, ""),
            cib(BACK, ""),
            event("success", "reboot"),
            true,
        ),
        (cib(BACK, ""), cib(BACK, ""), event("success", "on"), false),
        (
            cib(BACK, ""),
            cib(BACK, ""),
            event("failed", "reboot"),
            false,
        ),
        (
            cib(BACK, ""),
            cib(BACK, ""),
            event("pending", "reboot"),
            false,
        ),
        (cib(BACK, ""), joined(), event("success", "reboot"), false),
        (joined(), cib(BACK, ""), event("success", "reboot"), false),
        (off(), off(), event("success", "reboot"), false),
        (left(), left(), String::new(), true),
    ] {
        let looks = std::cell::Cell::new(0);
        let runner = Scripted::new()
            .answer_with("cibadmin --query --local", move |_| {
                looks.set(looks.get() + 1);
                Ok(Output {
                    exit: Exit::Code(0),
                    stdout: if looks.get() == 1 {
                        before.clone()
                    } else {
                        after.clone()
                    }
                    .into(),
                    stderr: Vec::new(),
                })
            })
            .answer("stonith_admin", 0, said.clone());
        let down = fence::counts_as_down(&runner, "beta", LIMIT).unwrap();
        assert_eq!(down, fenced, "{said}");
    }
}

#[test]
fn a_node_that_has_left_cleanly_or_is_lost_or_joins_is_not_fenced() {
    let is_fenced = |attributes, below| {
        parse_cib(&cib(attributes, below))
            .unwrap()
            .is_fenced("beta")
    };
    let down = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"down\"";
    let lost = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"";
    assert!(is_fenced(down, ""));
    assert!(!is_fenced(down, RAN));
    assert!(!is_fenced(lost, ""));
    assert!(!is_fenced(BACK, ""));
}

//! When a node that is off leaves the Services.

use super::*;

#[test]
fn a_fenced_node_leaves_the_services_once_and_a_refusal_is_tried_again() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let asked = std::cell::Cell::new(0);
    let refuse_first = |request: &str| {
        (request.ends_with("/endpointslices") && asked.replace(asked.get() + 1) == 0).then_some(409)
    };
    let api = ScriptedApi {
        on_request: Some(&refuse_first),
        ..marked()
    };
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    for wanted in [1, 2, 2] {
        mover.turn(&api, Instant::now());
        assert_eq!(asked.get(), wanted);
    }
}

#[test]
fn a_node_that_was_back_between_two_turns_leaves_the_services_again() {
    let root = tempfile::tempdir().unwrap();
    let (config, first, state) = (config(), pacemaker("success", ""), started(&root));
    let second = with_history(
        "action='off' target='beta' status='success' client='c' origin='alpha' completed='dusk'/>\
         <fence_event action='off' target='beta' status='success'",
        "",
    );
    let asked = std::cell::Cell::new(0);
    let count = |request: &str| {
        asked.set(asked.get() + u32::from(request.ends_with("/endpointslices")));
        None
    };
    let api = ScriptedApi {
        on_request: Some(&count),
        ..marked()
    };
    let mut mover = Mover::new(&config, &first, &state).unwrap();
    mover.turn(&api, Instant::now());
    state.contact();
    mover.turn(&api, Instant::now());
    assert_eq!(asked.get(), 1);
    mover.runner = &second;
    mover.turn(&api, Instant::now());
    assert_eq!(asked.get(), 2);
}

#[test]
fn a_new_voter_mends_the_services_before_it_reads_the_pods_but_only_with_evidence() {
    for (status, has_contact, second) in [
        ("success", false, "endpointslices"),
        ("pending", false, "pods"),
        ("success", true, "pods"),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (config, runner, state) = (config(), pacemaker(status, ""), started(&root));
        let asked = std::cell::RefCell::new(Vec::new());
        let note = |request: &str| {
            asked.borrow_mut().push(request.to_owned());
            if has_contact {
                state.contact();
            }
            None
        };
        let api = ScriptedApi {
            on_request: Some(&note),
            ..cluster()
        };
        let mut mover = Mover::new(&config, &runner, &state).unwrap();
        mover.stand_by(false);
        mover.turn(&api, Instant::now());
        // A list comes in pages.
        asked.borrow_mut().dedup();
        assert!(asked.borrow()[1].ends_with(second), "{status}: {asked:?}");
    }
}

#[test]
fn a_voter_that_has_gone_on_keeps_looking_for_the_fencing() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("pending", ""), started(&root));
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    assert_eq!(mover.turn(&cluster(), Instant::now()), Next::UntilFenced);
}

#[test]
fn a_node_is_set_unready_whatever_the_controllers_have_changed_in_it() {
    let (root, mut api) = (tempfile::tempdir().unwrap(), marked());
    api.nodes[1]["status"]["conditions"][0]["status"] = json!("True");
    turn(&started(&root), &api);
    let [(request, patch), delete] = api.changes.take().try_into().unwrap();
    assert_eq!(
        [request, delete.0],
        [&format!("{PATCH_BETA}/status"), DELETE]
    );
    assert_eq!(patch["status"]["conditions"][0]["status"], "Unknown");
    assert_eq!(patch["metadata"], Value::Null);
}

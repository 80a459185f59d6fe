//! When a node that is off leaves the Services.

use two_node_ha_kube::{Api, ApiError};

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
fn a_new_voter_acts_on_the_servers_cache_but_only_with_evidence_that_is_newer() {
    /// A server that has not found the datastore yet.
    struct Starting<'a>(ScriptedApi<'a>, &'a Scripted);

    impl Api for Starting<'_> {
        fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
            if query.contains(&("continue", "")) && !query.contains(&("resourceVersion", "0")) {
                return Ok(Vec::new());
            }
            assert_eq!(
                self.1.calls().len(),
                0,
                "{path} is read after Pacemaker was asked"
            );
            self.0.get(path, query)
        }

        fn change(
            &self,
            method: two_node_ha_kube::Method,
            path: &str,
            body: &Value,
        ) -> Result<(), ApiError> {
            self.0.change(method, path, body)
        }
    }

    for (status, has_contact, changes) in [
        ("success", false, 3),
        ("pending", false, 0),
        ("success", true, 0),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (config, before, state) = (config(), pacemaker(status, ""), started(&root));
        let mut mover = Mover::new(&config, &before, &state).unwrap();
        mover.stand_by(false);
        let runner = pacemaker(status, "");
        mover.runner = &runner;
        let contact = |_: &str| has_contact.then(|| state.contact()).and(None);
        let api = ScriptedApi {
            leases: vec![lease("kube-scheduler", "beta_1")],
            on_request: Some(&contact),
            ..cluster()
        };
        let api = Starting(api, &runner);
        mover.turn(&api, Instant::now());
        let requests = api.0.requests();
        assert_eq!(requests.len(), changes, "{status}: {requests:?}");
        assert!(
            requests
                .first()
                .is_none_or(|first| first.ends_with("/kube-scheduler"))
        );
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

//! The storage's turn on the watches, and with many claims.

use two_node_ha_kube::watch::Change;
use two_node_ha_kube::{KubeClient, stakes};
use two_node_ha_planner::fitness::Loss;

use super::*;
use crate::view::kubernetes::scale::compare;
use crate::view::kubernetes::tests::Cluster;

#[test]
fn no_data_is_deleted_and_none_is_made_on_the_word_of_a_watch() {
    let (site, cluster) = (Site::new(), Cluster::start(world::config()));
    let ScriptedApi {
        mut volumes,
        mut claims,
        ..
    } = site.api();
    cluster.server.lock().put("persistentvolumes", &volumes[1]);
    (cluster.server.lock()).put("persistentvolumeclaims", &claims[0]);
    let api = cluster.watch();
    Survey::read(&api).unwrap();
    cluster.wait_for_watches(4);
    volumes[1]["spec"]["persistentVolumeReclaimPolicy"] = json!("Retain");
    claims[0]["spec"]["volumeName"] = json!("theirs");
    cluster.put_unseen("persistentvolumes", &volumes[1]);
    cluster.put_unseen("persistentvolumeclaims", &claims[0]);
    let old = Survey::read(&api).unwrap();
    assert!(old.volumes[0].is_given_up && old.claims[0].waits);
    site.provision(&api, |it| it.take_turn(&old)).unwrap();
    assert!(site.has_rows("pvc-goes") && site.size("pvc-new").is_none());
}

#[test]
fn the_voter_is_woken_by_what_concerns_the_claims() {
    let mut config = world::config();
    config.storage = world::storage();
    let paths = Paths::rooted("/nowhere".into());
    let (state, messages, _) = StorageState::new(&config, &paths, Arc::default()).unwrap();
    for (is_voter, collection, concerns_claims, is_woken) in [
        (true, Collection::Claims, true, true),
        (true, Collection::Pods, true, true),
        (true, Collection::Pods, false, false),
        (true, Collection::Leases, true, false),
        (false, Collection::Claims, true, false),
    ] {
        *locked(&state.is_voter) = is_voter;
        state.note_change(Change {
            collection,
            concerns_claims,
        });
        assert_eq!(messages.try_recv().is_ok(), is_woken, "{collection:?}");
    }
}

fn make_directories(point: &Path, claims: usize) {
    let limits = Limits::default();
    let mut all = Directories::read(point, &limits).unwrap();
    for name in (0..claims).map(|nth| format!("db-{nth}")) {
        all.provide(&name, &format!("shop/{name}"), 1 << 20, false)
            .unwrap();
    }
}

/// `status` prints what such a turn has found. The first one lists everything, and the second has the watches.
#[test]
fn scale_of_status() {
    let work = |config: &Config, paths: &Paths| {
        let mut on_beta = config.clone();
        on_beta.nodes.reverse();
        let (state, ..) = StorageState::new(&on_beta, paths, Arc::default()).unwrap();
        let api = state.keepers.view.kubernetes.watch(config, paths).unwrap();
        for _ in 0..2 {
            let report = state.take_turn(&api, &Nobody, Presence::Served).unwrap();
            assert!(report.usage.unwrap().claims >= 20);
        }
    };
    let test = (module_path!(), "scale_of_status");
    compare(test, [10, 16], make_directories, work, |_, _| ());
}

#[test]
fn scale_of_claims_list() {
    let work = |config: &Config, paths: &Paths| {
        let provisioner = Provisioner {
            api: &KubeClient::new(config, paths).unwrap(),
            storage: config.storage.as_ref().unwrap(),
            runner: &Scripted::new(),
            quota: &Limits::default(),
            is_served: &|| true,
            snapshots: &Default::default(),
            is_cloning: &|| false,
        };
        let all = provisioner.carry_out(&ClaimsOrder::Look).unwrap();
        assert!(all.len() >= 20 && all.iter().all(|one| one.pods.len() == 1));
        serde_json::to_string(&all).unwrap();
    };
    let test = (module_path!(), "scale_of_claims_list");
    compare(test, [3, 9], make_directories, work, |_, _| ());
}

#[test]
fn scale_of_weighing_a_move() {
    let work = |config: &Config, paths: &Paths| {
        let survey = Survey::read(&KubeClient::new(config, paths).unwrap()).unwrap();
        let stakes = stakes::weigh(&survey, config, Loss::Everything);
        assert_eq!(stakes.served_after, survey.claims.len());
    };
    let test = (module_path!(), "scale_of_weighing_a_move");
    compare(test, [4, 10], |_, _| (), work, |_, _| ());
}

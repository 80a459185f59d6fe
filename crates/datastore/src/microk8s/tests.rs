use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_host::snap::membership::{self, Here};

use super::lease_times;
use crate::testing::microk8s::{Installation, LEADER};

#[test]
fn only_the_snaps_own_lease_times_are_raised_and_given_back() {
    let node = Installation::new();
    let own = LEADER.replace("30s", "45s");
    node.write("current/args/kube-scheduler", &own);
    let file = node.at("current/args/kube-controller-manager");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o660)).unwrap();
    let raise = || lease_times::raise(&node.paths, &node.config);
    assert_eq!((raise(), raise()), (Ok(true), Ok(false)));
    let text = || fs::read_to_string(&file).unwrap();
    let with = |deadline, duration| {
        let first = LEADER.lines().next().unwrap();
        format!(
            "{first}\n--leader-elect-renew-deadline={deadline}\n--leader-elect-lease-duration={duration}\n"
        )
    };
    assert_eq!(text(), with("120s", "130s"));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o660);
    lease_times::restore(&node.paths, &node.config).unwrap();
    assert_eq!(text(), with("30s", "60s"));
    assert_eq!(
        fs::read_to_string(node.at("current/args/kube-scheduler")).unwrap(),
        own
    );
}

#[test]
fn a_join_shows_no_token_and_has_to_end_at_the_configured_address() {
    let node = Installation::new();
    node.write("current/args/cluster-agent", "--bind 0.0.0.0:25001\n");
    let runner = Scripted::new().answer(
        "snap run microk8s add-node --format token-check",
        0,
        "secret/check\n",
    );
    let [one, two] = &node.config.nodes;
    let here = Here {
        config: &node.config,
        paths: &node.paths,
        runner: &runner,
        node: two,
        peer: one,
    };
    let microk8s = membership::of(&node.config);
    let invitation = microk8s.invite(here).unwrap();
    assert_eq!(invitation, "10.0.0.2:25001/secret/check");
    let join = |code, last: u8| {
        let runner = &Scripted::new().answer("snap run microk8s join", code, "");
        let mut node = one.clone();
        node.address = [10, 0, 0, last].into();
        microk8s.join(
            Here {
                runner,
                node: &node,
                ..here
            },
            &invitation,
            &Default::default(),
        )
    };
    assert!(!join(1, 1).unwrap_err().contains("secret"));
    assert_eq!(join(0, 1), Ok(()));
    assert!(
        join(0, 3)
            .unwrap_err()
            .contains("remove-node 10.0.0.1 --force")
    );
}

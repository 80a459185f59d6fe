//! The commands in the manual pages against what the programs that get them require.

use two_node_ha_docs::read;

const RUNBOOK: &str = "man/two-node-ha-runbook.7";

/// Fails unless an entry of the runbook has these texts, in this order.
fn require_in_entry(name: &str, texts: &[&str]) {
    let page = read(RUNBOOK).replace("\\-", "-");
    let entry = page
        .split("\n.Ss ")
        .find_map(|text| text.strip_prefix(name));
    let mut rest = entry.unwrap_or_default();
    for text in texts {
        let Some((_, after)) = rest.split_once(text) else {
            panic!("{name:?} lacks {text:?}, or has it too early");
        };
        rest = after;
    }
}

#[test]
fn no_renewal_shortens_the_twenty_years_of_the_snaps_certificates() {
    for page in [RUNBOOK, "man/two-node-ha.8"] {
        let text = read(page);
        let count = |words| text.matches(words).count();
        assert_eq!(count("--expires-in"), count("--expires-in 20y"), "{page}");
    }
}

#[test]
fn an_address_is_added_to_one_certificate_and_beside_the_others() {
    assert!(read("man/two-node-ha.8").contains("--certificates apiserver"));
    assert!(read("man/two-node-ha-microk8s.7").contains("another number for each address"));
}

/// An enabled containerd can start at the boot, and create the directory again for which the join is refused.
#[test]
fn a_removed_node_boots_with_k8sd_alone_before_it_joins() {
    require_in_entry(
        "This node was removed while it was off",
        &[
            "snap stop --disable k8s\n",
            "systemctl enable snap.k8s.k8sd",
            "systemctl reboot\n.Ed",
        ],
    );
}

#[test]
fn a_node_whose_k8sd_has_missed_its_removal_is_cleaned_by_hand() {
    require_in_entry(
        "A state directory is not usable",
        &["This node was removed while it was off"],
    );
}

#[test]
fn a_join_is_given_what_it_does_not_take_from_the_cluster() {
    require_in_entry(
        "This node is in no Kubernetes cluster",
        &["-name", "-address", "-file", "patch version"],
    );
}

#[test]
fn a_new_machine_gets_the_same_patch_version() {
    require_in_entry(
        "A node cannot leave or join Kubernetes",
        &[
            "patch version",
            "snap known",
            "--assert",
            "--file",
            "snap ack",
            "snap install",
        ],
    );
}

#[test]
fn microk8s_is_forced_to_remove_a_node_that_dqlite_may_still_have() {
    require_in_entry(
        "This node is in no Kubernetes cluster",
        &["microk8s remove-node haone --force"],
    );
}

#[test]
fn snapd_is_told_which_change_to_abort() {
    require_in_entry("The snap is being refreshed", &["snap abort Ar ID"]);
}

#[test]
fn a_restart_of_the_volume_spares_a_voter_that_has_moved() {
    require_in_entry(
        "The volume is mounted read-only",
        &[
            "--restart --resource fs_res --node haone",
            "--delete-parameter target-role",
        ],
    );
}

#[test]
fn a_forced_reboot_is_said_to_unmount() {
    require_in_entry(
        "A file system is full",
        &["unmounts", "systemctl reboot --force"],
    );
}

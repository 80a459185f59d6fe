use std::cell::Cell;
use std::os::unix::fs::MetadataExt as _;

use two_node_ha_planner::world;

use super::pair::{self, Pair};
use super::scripted_kernel::ScriptedKernel;
use super::*;

struct Node {
    _root: tempfile::TempDir,
    config: Config,
    paths: Paths,
    kernel: ScriptedKernel,
}

impl Node {
    fn own(&self) -> Encryption<'_> {
        Encryption {
            config: &self.config,
            paths: &self.paths,
            runner: &self.kernel,
        }
    }

    fn protects(&self, port: u16) -> [bool; 2] {
        self.kernel
            .protects(&self.own().find_link().unwrap().own.to_string(), port)
    }

    fn boot(&mut self) {
        self.kernel = ScriptedKernel::default();
        let _ = fs::remove_dir_all(self.paths.run());
    }
}

fn nodes() -> [Node; 2] {
    [0, 1].map(|which| {
        let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
        (config.this, config.storage) = (Some(which), world::storage());
        Node {
            paths: Paths::rooted(root.path().into()),
            _root: root,
            config,
            kernel: ScriptedKernel::default(),
        }
    })
}

/// The work ends after so many requests.
fn cut<T>(nodes: &[Node; 2], requests: usize, work: impl FnOnce(&Pair<'_>) -> T) -> T {
    let left = Cell::new(requests);
    let ask = |which: usize, request| {
        left.set((left.get().checked_sub(1)).ok_or(pair::Error::Silent("cut".into()))?);
        let answer = nodes[which].own().answer(&request);
        answer.map_err(|error| pair::Error::Failed(error.to_string()))
    };
    let names = ["haone", "hatwo"];
    work(&Pair { names, ask: &ask })
}

fn both<T>(nodes: &[Node; 2], work: impl FnOnce(&Pair<'_>) -> T) -> T {
    cut(nodes, usize::MAX, work)
}

fn encrypted() -> [Node; 2] {
    let nodes = nodes();
    assert_eq!(both(&nodes, |pair| pair.begin()).unwrap(), Stage::Required);
    nodes
}

/// Both kernels have the same two keys, and no other.
fn keys(nodes: &[Node; 2]) -> Vec<String> {
    let [one, other] = nodes.each_ref().map(|node| {
        let mut states = node.kernel.tables().states.clone();
        states.sort();
        states
    });
    assert!(one == other && one.len() == 2, "{one:#?} {other:#?}");
    one
}

#[test]
fn both_volumes_get_encrypted_wherever_the_first_try_was_cut() {
    for requests in 0..14 {
        let nodes = nodes();
        let _ = cut(&nodes, requests, |pair| pair.begin());
        assert_eq!(both(&nodes, |pair| pair.begin()).unwrap(), Stage::Required);
        keys(&nodes);
        for node in &nodes {
            assert_eq!([node.protects(7788), node.protects(7789)], [[true; 2]; 2]);
            assert!(!node.paths.next_replication_key().exists());
        }
    }
}

#[test]
fn chacha_is_used_only_if_both_nodes_lack_aes_instructions_and_may_use_it() {
    for (flags, fips, cipher) in [
        ("fpu", "0", "chacha20"),
        ("fpu aes", "0", "gcm(aes)"),
        ("fpu", "1", "gcm(aes)"),
    ] {
        let nodes = encrypted();
        for (node, (flags, fips)) in nodes.iter().zip([("fpu", "0"), (flags, fips)]) {
            let proc = node.paths.at(Path::new("/proc"));
            fs::create_dir_all(proc.join("sys/crypto")).unwrap();
            fs::write(proc.join("cpuinfo"), format!("flags : {flags}\n")).unwrap();
            fs::write(proc.join("sys/crypto/fips_enabled"), fips).unwrap();
            node.own().answer(&Request::Renew).unwrap();
        }
        both(&nodes, |pair| pair.exchange()).unwrap();
        assert!(
            keys(&nodes).iter().all(|state| state.contains(cipher)),
            "{flags} {fips}"
        );
    }
}

#[test]
fn a_key_is_private_new_each_time_and_in_no_list_of_arguments() {
    let nodes = encrypted();
    let old = keys(&nodes);
    nodes
        .iter()
        .for_each(|node| _ = node.own().answer(&Request::Renew).unwrap());
    let mode = nodes[0]
        .paths
        .next_replication_key()
        .metadata()
        .unwrap()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    both(&nodes, |pair| pair.exchange()).unwrap();
    let material = |state: &String| state.split("(aes)) ").nth(1).unwrap().to_owned();
    let all: std::collections::BTreeSet<_> =
        old.iter().chain(&keys(&nodes)).map(material).collect();
    assert_eq!(all.len(), 4);
    let arguments = nodes[0].kernel.tables().arguments.join("\n");
    assert!(!arguments.contains("aead"), "{arguments}");
}

#[test]
fn a_key_that_the_kernel_may_have_sent_with_is_never_given_to_it_again() {
    let nodes = encrypted();
    nodes[0].own().answer(&Request::Renew).unwrap();
    let first = nodes[0].own().read_next_key();
    nodes[0].kernel.tables().refuses_states = true;
    let why = both(&nodes, |pair| pair.exchange())
        .unwrap_err()
        .to_string();
    assert!(
        why.contains("Requested type not found") && why.contains("esp4"),
        "{why}"
    );
    assert!(first.is_some() && nodes[0].own().read_next_key().is_none());
}

#[test]
fn after_a_boot_no_clear_text_passes_before_the_keys_are_there() {
    for damage in [false, true] {
        let mut nodes = encrypted();
        nodes[1].boot();
        if damage {
            fs::write(nodes[1].paths.encryption(), "").unwrap();
        }
        assert_eq!(nodes[1].own().inspect().unwrap(), Protection::default());
        nodes[1].own().protect().unwrap();
        assert!(
            nodes[1].protects(7788) == [true; 2] && nodes[1].own().inspect().unwrap().has_policies
        );
        both(&nodes, |pair| pair.exchange()).unwrap();
        keys(&nodes);
    }
}

#[test]
fn a_stranger_is_kept_from_drbds_port_too() {
    let nodes = encrypted();
    let policies = nodes[0].kernel.tables().policies.join("\n");
    assert!(
        policies.contains("src 0.0.0.0/0 dst 10.0.0.1/32 proto 6 dport 7788 dir in"),
        "{policies}"
    );
}

#[test]
fn the_addresses_in_drbds_file_count_although_the_configuration_has_others() {
    let mut nodes = encrypted();
    for node in &mut nodes {
        node.boot();
        let file = node.paths.at("/etc/drbd.d/r0.res".as_ref());
        let on = |host, byte| {
            format!("    on {host} {{\n        address   ipv6 [fd00::{byte}]:7000;\n    }}\n")
        };
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, on("haone", 1) + &on("hatwo", 2)).unwrap();
    }
    both(&nodes, |pair| pair.exchange()).unwrap();
    assert!(keys(&nodes)[0].contains("src fd00::1 dst fd00::2"));
    assert_eq!(
        [
            nodes[1].protects(7000),
            nodes[1].kernel.protects("10.0.0.2", 7788)
        ],
        [[true; 2]; 2]
    );
    fs::remove_file(nodes[0].paths.at("/etc/drbd.d/r0.res".as_ref())).unwrap();
    let why = both(&nodes, |pair| pair.exchange())
        .unwrap_err()
        .to_string();
    assert!(why.contains("fd00::2 and fd00::1 on one node"), "{why}");
}

#[test]
fn switching_it_off_takes_both_nodes_and_leaves_nothing() {
    let mut nodes = encrypted();
    for (which, stage) in [(0, Stage::Required), (1, Stage::Clear)] {
        nodes[which].config.drbd.encrypt = false;
        assert_eq!(both(&nodes, |pair| pair.exchange()).unwrap(), stage);
    }
    for node in &nodes {
        let tables = node.kernel.tables();
        assert!(
            tables.states.is_empty()
                && tables.policies.is_empty()
                && !node.paths.encryption().exists()
        );
    }
}

#[test]
fn a_peer_without_encryption_gets_clear_text_only_if_the_configuration_says_so() {
    let mut nodes = encrypted();
    for (is_wanted, stage) in [(true, Stage::Required), (false, Stage::Clear)] {
        nodes[0].config.drbd.encrypt = is_wanted;
        let ask = |which, request| match which {
            0 => Ok(nodes[0].own().answer(&request).unwrap()),
            _ => Err(pair::Error::Older("hatwo".into())),
        };
        let names = ["haone", "hatwo"];
        assert_eq!(Pair { names, ask: &ask }.exchange().is_err(), is_wanted);
        assert_eq!(read_stage(&nodes[0].paths), stage);
    }
}

#[test]
fn a_probe_names_the_rule_that_is_missing_and_leaves_only_what_expires() {
    let nodes = nodes();
    let link = pair::list_links(&nodes[0].config)[0];
    both(&nodes, |pair| pair.probe(link)).unwrap();
    nodes[0].kernel.tables().is_blocked = true;
    let why = both(&nodes, |pair| pair.probe(link))
        .unwrap_err()
        .to_string();
    assert!(
        why.contains("On haone, with ufw: `ufw allow proto esp from 10.0.0.2`"),
        "{why}"
    );
    for node in &nodes {
        let tables = node.kernel.tables();
        assert!(
            tables
                .states
                .iter()
                .chain(&tables.policies)
                .all(|one| one.contains("time-hard"))
        );
        assert_eq!(read_stage(&node.paths), Stage::Clear);
    }
}

#[test]
fn with_a_second_cable_both_links_are_probed() {
    let mut config = world::config();
    for (node, host) in config.nodes.iter_mut().zip(1..) {
        node.cable_address = Some([10, 9, 0, host].into());
    }
    assert_eq!(pair::list_links(&config).len(), 2);
    config.nodes[0].drbd_address = [10, 8, 0, 1].into();
    assert_eq!(
        pair::list_links(&config).len(),
        1,
        "that network has no detour"
    );
}

#[test]
fn the_record_has_the_form_of_its_version() {
    let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
    let nodes = encrypted();
    let text = fs::read_to_string(nodes[0].paths.encryption()).unwrap();
    here.assert_current(Recorded::VERSION, "encryption.json", &text);
    let stored = Recorded::from_json(here.read(1, "encryption.json").as_bytes());
    assert_eq!(stored.unwrap().stage, Stage::Required);
}

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::thread;

use two_node_ha_command::Interrupt;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::{Config, Database, Distribution};
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::world::{TOML, config};

use super::*;

/// Runs a test on haone, whose snap ends with this code.
fn on_haone(config: &Config, code: i32, test: impl Fn(&Node<'_>, &Scripted)) {
    let root = tempfile::tempdir().unwrap();
    let paths = &Paths::rooted(root.path().into());
    let runner = &Scripted::new()
        .answer("snap", code, "Node x does not exist in Kubernetes.")
        .answer("sync", 0, "");
    fs::create_dir_all(paths.run()).unwrap();
    test(
        &Node {
            config,
            toml: TOML,
            paths,
            runner,
        },
        runner,
    );
}

fn raft(node: &Node<'_>, database: Database) -> PathBuf {
    let raft = raft_directory(database, &node.paths.state_directory(node.config, database));
    fs::create_dir_all(&raft).unwrap();
    raft
}

fn microk8s() -> Config {
    let mut config = config();
    config.k8s.distribution = Distribution::MICROK8S;
    config
}

#[test]
fn only_the_voter_removes_its_peer_and_only_the_lists_of_members_say_that_it_has() {
    let at_once = Interrupt::default();
    at_once.set(true);
    for (config, code) in [(config(), 0), (microk8s(), 1)] {
        on_haone(&config, code, |node, runner| {
            assert!(node.remove_peer().is_err() && runner.calls().is_empty());
            let _role = holder::take(node.paths).unwrap();
            let list = |database, members| {
                let all = (1..=members)
                    .map(|n| format!("- ID: {n}\n  Address: 192.0.2.{n}:9000\n  Role: 0\n"));
                fs::write(
                    raft(node, database).join("cluster.yaml"),
                    all.collect::<String>(),
                )
                .unwrap();
            };
            config
                .k8s
                .databases()
                .for_each(|database| list(database, 2));
            for database in config.k8s.databases() {
                let why = wait::unless(&at_once, || node.remove_peer()).unwrap_err();
                assert!(
                    why.contains(&format!("{database} has the members [192")),
                    "{why}"
                );
                list(database, 1);
            }
            node.remove_peer().unwrap();
        });
    }
}

/// A k8sd that is ready, and answers the next request with this status. Returns that request.
fn k8sd(node: &Node<'_>, status: u16, joins: bool) -> thread::JoinHandle<String> {
    let raft = raft(node, Database::K8sd);
    let listener = UnixListener::bind(raft.with_file_name("control.socket")).unwrap();
    let info = format!(
        "ID: 7\nAddress: {}:6400\nRole: 2\n",
        node.config.nodes[0].address
    );
    thread::spawn(move || {
        loop {
            let (mut stream, mut request) = (listener.accept().unwrap().0, [0; 4096]);
            let length = stream.read(&mut request).unwrap();
            if request.starts_with(b"GET") {
                stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n{}").unwrap();
                continue;
            }
            if joins {
                fs::write(raft.join("info.yaml"), info).unwrap();
            }
            write!(
                stream,
                "HTTP/1.0 {status} X\r\n\r\n{{\"error\": \"bad hunter2\"}}"
            )
            .unwrap();
            return String::from_utf8_lossy(&request[..length]).into_owned();
        }
    })
}

#[test]
fn the_token_of_a_join_is_in_no_argument_and_no_error_and_only_a_member_has_joined() {
    for (status, joins) in [(200, true), (200, false), (500, false), (404, false)] {
        let mut config = config();
        config.k8s.k8sd_port = 7400;
        on_haone(&config, 0, |node, runner| {
            let k8sd = k8sd(node, status, joins);
            let joined = node.join("hunter2", &JoinSettings::default());
            assert_eq!(joined.is_ok(), joins);
            assert!(!format!("{joined:?} {:?}", runner.calls()).contains("hunter2"));
            let request = k8sd.join().unwrap();
            let address = format!("\"address\":\"{}:7400\"", node.config.nodes[0].address);
            assert!(
                request.contains("\"token\":\"hunter2\"") && request.contains(&address),
                "{request}"
            );
            // k8sd would refuse a second join.
            assert!(!joins || node.join("hunter2", &JoinSettings::default()).is_ok());
        });
    }
}

#[test]
fn a_join_that_has_failed_lasts_until_k8sd_has_undone_it() {
    on_haone(&config(), 1, |node, _| {
        let (k8sd, raft, joining) = (
            k8sd(node, 500, true),
            raft(node, Database::K8sd),
            node.paths.joining(),
        );
        let undoing = thread::spawn(move || {
            k8sd.join().unwrap();
            thread::sleep(Duration::from_millis(200));
            let is_held = lock::is_held(&joining).unwrap();
            fs::remove_dir_all(&raft).unwrap();
            is_held
        });
        node.join("hunter2", &JoinSettings::default()).unwrap_err();
        assert!(undoing.join().unwrap());
    });
}

#[test]
fn a_token_is_revoked_and_those_of_others_stay() {
    let old = "/core/1.0/tokens/hatwo ";
    for (deletes_at, lists, is_gone) in [
        (old, true, true),
        ("/core/control/tokens/hatwo ", true, true),
        ("/core/elsewhere", true, false),
        (old, false, false),
    ] {
        on_haone(&config(), 0, |node, _| {
            let listener =
                UnixListener::bind(raft(node, Database::K8sd).with_file_name("control.socket"))
                    .unwrap();
            thread::spawn(move || {
                let mut tokens = vec![
                    serde_json::json!({"name": "worker"}),
                    serde_json::json!({"name": "hatwo"}),
                ];
                for mut stream in listener.incoming().flatten() {
                    let mut request = [0; 4096];
                    let length = stream.read(&mut request).unwrap();
                    let is = |wanted: &str| request[..length].starts_with(wanted.as_bytes());
                    let is_known = is(&format!("DELETE {deletes_at}")) && tokens.pop().is_some()
                        || lists && is("GET /core/control/tokens ");
                    let (status, body) = (
                        if is_known { 200 } else { 404 },
                        serde_json::json!({"metadata": tokens}),
                    );
                    write!(stream, "HTTP/1.0 {status} X\r\n\r\n{body}").unwrap();
                }
            });
            assert_eq!(
                node.revoke_token("hunter2").is_ok(),
                is_gone,
                "{deletes_at}"
            );
        });
    }
    on_haone(&microk8s(), 0, |node, _| {
        let file = node
            .paths
            .root()
            .join("var/snap/k8s/current/credentials/cluster-tokens.txt");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "first|17\nhunter2\nlast\n").unwrap();
        node.revoke_token("192.0.2.1:25000/hunter2/check").unwrap();
        assert_eq!(fs::read_to_string(file).unwrap(), "first|17\nlast\n");
    });
}

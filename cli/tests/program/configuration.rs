//! The real program on a node whose `/etc/two-node-ha.toml` is broken or missing: `check` and `render` refuse the file,
//! and the commands of the running system use the configuration that was accepted last.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::process::{Command, Output, Stdio};

const CONFIG: &str = r#"
[[node]]
name = "alpha"
address = "10.0.0.1"
[[node]]
name = "beta"
address = "10.0.0.2"
[volume]
backing_file = "/srv/drbd0"
[[fencing.device]]
node = "alpha"
agent = "fence_x"
params = { password = "correct horse" }
[[fencing.device]]
node = "beta"
agent = "fence_x"
params = { password = "correct horse" }
"#;

struct Node(tempfile::TempDir);

impl Node {
    fn new(etc: Option<&str>, accepted: Option<&str>) -> Self {
        let node = Self(tempfile::tempdir().unwrap());
        for (path, text) in [
            ("etc/two-node-ha.toml", etc),
            ("var/lib/two-node-ha/accepted.toml", accepted),
        ] {
            let path = node.0.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            if let Some(text) = text {
                fs::write(&path, text).unwrap();
                fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
            }
        }
        node
    }

    fn run(&self, args: &[&str]) -> (Option<i32>, String, String) {
        self.run_as(Some("alpha"), args)
    }

    /// Runs it as the node of that name, or as the node that it identifies itself as.
    fn run_as(&self, node: Option<&str>, args: &[&str]) -> (Option<i32>, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
        command.env_remove("TWO_NODE_HA_NODE");
        if let Some(node) = node {
            command.env("TWO_NODE_HA_NODE", node);
        }
        let Output {
            status,
            stdout,
            stderr,
        } = command
            .args(args)
            .env("TWO_NODE_HA_ROOT", self.0.path())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (status.code(), text(stdout), text(stderr))
    }
}

/// A configuration with a line of nonsense and another password.
fn broken() -> String {
    CONFIG
        .replace("[volume]", "[volume]\nthis is nonsense")
        .replace("correct horse", "battery staple")
}

#[test]
fn a_command_of_the_running_system_goes_on_with_the_accepted_configuration_and_says_so() {
    for etc in [Some(broken()), None] {
        let node = Node::new(etc.as_deref(), Some(CONFIG));
        let (code, out, said) = node.run(&["copies", "list"]);
        assert_eq!(code, Some(0), "{said}");
        assert!(out.starts_with("no copies of r0"), "{out}");
        assert!(said.contains("THE CONFIGURATION CANNOT BE USED"), "{said}");
        assert!(said.contains("was accepted on 2"), "{said}");
        assert_eq!(said.contains("The lines that differ"), etc.is_some());
        for secret in ["correct horse", "battery staple"] {
            assert!(!said.contains(secret), "{said}");
        }
    }
}

#[test]
fn a_variable_is_called_unset_only_if_the_command_does_not_get_it_from_its_unit() {
    for (table, line, warns) in [
        ("backup", "up $BUCKET $CREDENTIALS_DIRECTORY/key", false),
        ("backup", "up $BUCKET $TOKEN", true),
        // This command gets a clean environment.
        ("notify", "up $BUCKET", true),
    ] {
        let text = format!("{CONFIG}[{table}]\ncommand = '{line}'\n");
        let node = Node::new(Some(&text), None);
        let drop_ins = node
            .0
            .path()
            .join(format!("etc/systemd/system/two-node-ha-{table}.service.d"));
        fs::create_dir_all(&drop_ins).unwrap();
        fs::write(
            drop_ins.join("override.conf"),
            "[Service]\nEnvironment=BUCKET=k8s\n",
        )
        .unwrap();
        let (code, _, said) = node.run(&["check"]);
        assert_eq!(code, Some(0), "{said}");
        assert_eq!(said.contains("that nothing sets"), warns, "{line}: {said}");
    }
}

#[test]
fn with_nothing_accepted_or_a_damaged_one_it_says_what_is_wrong_with_both() {
    let half = &CONFIG[..CONFIG.len() / 2];
    for accepted in [None, Some(half)] {
        let node = Node::new(Some(&broken()), accepted);
        let (code, _, said) = node.run(&["copies", "list"]);
        assert_eq!(code, Some(1));
        assert!(said.contains("not TOML"), "{said}");
        assert_eq!(
            said.contains("accepted.toml is invalid"),
            accepted.is_some()
        );
    }
    let node = Node::new(None, None);
    let (_, _, said) = node.run(&["copies", "list"]);
    assert!(said.contains("two-node-ha.toml.example"), "{said}");
}

#[test]
fn check_and_render_judge_the_file_in_etc_and_a_file_that_is_named_is_judged_by_itself() {
    let node = Node::new(Some(&broken()), Some(CONFIG));
    for args in [&["check"][..], &["render", "corosync"]] {
        let (code, out, said) = node.run(args);
        assert_eq!(code, Some(1), "{args:?}");
        assert!(out.is_empty(), "{args:?}: {out}");
        assert!(said.contains("not TOML"), "{args:?}: {said}");
    }
    let named = node.0.path().join("named.toml");
    fs::write(&named, "nonsense").unwrap();
    let (code, ..) = node.run(&["copies", "list", "--config", named.to_str().unwrap()]);
    assert_eq!(code, Some(1));
}

#[test]
fn an_agent_without_any_configuration_ends_with_the_status_that_is_not_tried_again() {
    let node = Node::new(Some(&broken()), None);
    let (code, _, said) = node.run(&["agent"]);
    assert_eq!(code, Some(78));
    assert!(said.contains("not TOML"), "{said}");
}

#[test]
fn status_says_that_the_file_is_broken_although_the_agent_has_run_since_before() {
    let node = Node::new(Some(&broken()), Some(CONFIG));
    let run = node.0.path().join("run/two-node-ha");
    fs::create_dir_all(&run).unwrap();
    let agent = UnixListener::bind(run.join("agent.sock")).unwrap();
    fs::set_permissions(run.join("agent.sock"), fs::Permissions::from_mode(0o600)).unwrap();
    let answers = std::thread::spawn(move || {
        use std::io::{BufRead, BufReader, Write};
        let (mut stream, _) = agent.accept().unwrap();
        let mut line = String::new();
        BufReader::new(stream.try_clone().unwrap())
            .read_line(&mut line)
            .unwrap();
        assert!(line.contains("status"), "{line}");
        let answer = r#"{"response":"status","format":1,"node":"alpha","peer":"beta",
            "state":"primary-running","settled":true,"reasons":["x"],"warnings":[],
            "remedy":null,"doing":null,"epoch":1,"owner":"alpha",
            "drbd":{"role":"primary","up_to_date":true,"connected":true,"peer_role":"secondary",
            "summary":"x"},"mount":"read-write","request":"hold","services":"running",
            "peer_state":"x"}"#;
        stream
            .write_all(answer.replace('\n', " ").as_bytes())
            .unwrap();
        stream.write_all(b"\n").unwrap();
    });
    let (code, out, said) = node.run(&["status"]);
    answers.join().unwrap();
    // There is no other node that could take over.
    assert_eq!(code, Some(4), "{said}");
    assert!(out.contains("primary-running"), "{out}");
    assert!(said.contains("THE CONFIGURATION CANNOT BE USED"), "{said}");
    assert!(!said.contains("battery staple"), "{said}");
}

#[test]
fn a_renamed_host_stays_the_same_node_and_names_the_remedy() {
    let node = Node::new(Some(CONFIG), None);
    let at = |path: &str| node.0.path().join(path);
    fs::create_dir_all(at("proc/sys/kernel")).unwrap();
    let run = |hostname: &str, args: &[&str]| {
        fs::write(at("proc/sys/kernel/hostname"), format!("{hostname}\n")).unwrap();
        node.run_as(None, args)
    };
    // No agent has run here yet, so that the node is not known.
    let (code, _, said) = run("vm-17", &["copies", "list"]);
    assert_eq!(code, Some(1), "{said}");

    fs::write(at("var/lib/two-node-ha/accepted-node"), "alpha\n").unwrap();
    for args in [&["copies", "list"][..], &["check"], &["check", "--agent"]] {
        let (code, _, said) = run("vm-17", args);
        assert_eq!(code, Some(0), "{args:?}: {said}");
        assert!(said.contains("continues as `alpha`"), "{args:?}: {said}");
        assert!(said.contains("hostnamectl set-hostname alpha"), "{said}");
        assert!(said.contains("hostname = \"vm-17\""), "{said}");
        let (code, _, said) = run("alpha", args);
        assert_eq!((code, said.contains("name")), (Some(0), false), "{said}");
    }

    // The name is the peer's: nothing is guessed.
    for args in [&["copies", "list"][..], &["check"], &["check", "--agent"]] {
        let (code, _, said) = run("beta", args);
        assert_eq!(code, Some(1), "{args:?}: {said}");
        assert!(said.contains("hostnamectl set-hostname alpha"), "{said}");
    }
    let (code, ..) = run("beta", &["agent"]);
    assert_eq!(code, Some(78));
}

#[test]
fn the_agents_choice_of_configuration_shows_whether_it_would_start() {
    for (etc, accepted, would) in [
        (CONFIG.to_owned(), None, true),
        (broken(), Some(CONFIG), true),
        (broken(), None, false),
    ] {
        let node = Node::new(Some(&etc), accepted);
        let (code, _, said) = node.run(&["check", "--agent"]);
        assert_eq!(code == Some(0), would, "{said}");
    }
}

#[test]
fn a_password_that_others_may_read_is_an_error_and_stops_nothing_that_runs() {
    let node = Node::new(Some(CONFIG), None);
    let file = node.0.path().join("etc/two-node-ha.toml");
    assert_eq!(node.run(&["check"]).0, Some(0));
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let (code, _, said) = node.run(&["check"]);
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("chmod 600"), "{said}");
    assert!(!said.contains("correct horse"), "{said}");
    assert_eq!(node.run(&["check", "--agent"]).0, Some(0));
}

#[test]
fn check_finds_microk8s_in_a_file_that_does_not_name_it() {
    let node = Node::new(Some(CONFIG), None);
    let summary = || node.run(&["check"]).1;
    assert!(
        summary().contains("kubernetes: Canonical Kubernetes with k8s-dqlite\n"),
        "{}",
        summary()
    );
    fs::create_dir_all(node.0.path().join("snap/microk8s/current")).unwrap();
    let found =
        "kubernetes: MicroK8s with k8s-dqlite; `two-node-ha init` adds distribution = \"microk8s\"";
    assert!(summary().contains(found), "{}", summary());
}

#[test]
fn check_shows_the_storage_and_names_a_disk_that_it_shares_with_the_volume() {
    let toml = CONFIG.replace(
        "backing_file = \"/srv/drbd0\"",
        "backing_device = \"/dev/one\"",
    ) + "[storage]\nbacking_device = \"/dev/other\"\nreclaim = \"delete\"\n";
    for (second, is_shared) in [("dm-0", true), ("dm-1", false)] {
        let node = Node::new(Some(&toml), None);
        let kernel = node.0.path().join("proc/sys/kernel");
        fs::create_dir_all(&kernel).unwrap();
        fs::write(kernel.join("hostname"), "alpha").unwrap();
        let dev = node.0.path().join("dev");
        fs::create_dir(&dev).unwrap();
        for (disk, name) in [("dm-0", "one"), (second, "other")] {
            fs::write(dev.join(disk), "").unwrap();
            std::os::unix::fs::symlink(disk, dev.join(name)).unwrap();
        }
        let (_, summary, warnings) = node.run(&["check"]);
        let storage = summary
            .lines()
            .find(|line| line.contains("storage: "))
            .unwrap();
        assert!(
            ["/dev/other", "7789", "class", "DELETES"]
                .iter()
                .all(|word| storage.contains(word)),
            "{storage}"
        );
        for said in [warnings, node.run(&["doctor", "--json"]).1] {
            assert_eq!(said.contains("lead to the same disk"), is_shared, "{said}");
        }
    }
}

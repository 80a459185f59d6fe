//! Texts of other programs on a terminal, and logins on the peer.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

use two_node_ha_sample::FENCED;

const PROGRAM: &str = env!("CARGO_BIN_EXE_two-node-ha");

#[test]
fn escape_sequences_in_a_name_do_not_control_the_terminal() {
    // script(1) gives a program a terminal.
    let line = format!("{PROGRAM} check '/nowhere/\u{1b}]0;root\u{7}\u{1b}[2J'");
    let typed = Command::new("script")
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .output()
        .unwrap();
    let shown = String::from_utf8_lossy(&typed.stdout);
    assert!(
        shown.contains("\\u{1b}]0;root\\u{7}\\u{1b}[2J"),
        "{typed:?}"
    );
    assert!(!shown.contains('\u{1b}'), "{typed:?}");
}

/// Runs `init` with this script in the place of ssh.
fn init(root: &Path, ssh: &str) -> Output {
    let programs = root.join("programs");
    fs::create_dir_all(&programs).unwrap();
    for (file, text) in [
        ("etc/two-node-ha.toml", FENCED),
        ("proc/sys/kernel/hostname", "alpha\n"),
        ("programs/ssh", ssh),
    ] {
        let path = root.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
    }
    fs::set_permissions(programs.join("ssh"), Permissions::from_mode(0o755)).unwrap();
    Command::new(PROGRAM)
        .args(["init", "--yes", "--ssh", "root@beta"])
        .env("TWO_NODE_HA_ROOT", root)
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .output()
        .unwrap()
}

#[test]
fn a_shell_that_refuses_the_login_is_quoted() {
    let root = tempfile::tempdir().unwrap();
    let ssh = "#!/bin/sh\nprintf 'Please login as the user ubuntu.\\033[2J\\n\\n'\nexit 142\n";
    let ended = init(root.path(), ssh);
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(
        said.contains(r#"it answers "Please login as the user ubuntu.\u{1b}[2J""#),
        "{said}"
    );
}

#[test]
fn the_configuration_is_sent_to_nobody_but_the_other_node() {
    let root = tempfile::tempdir().unwrap();
    let heard = root.path().join("heard");
    let ssh = format!(
        "#!/bin/sh\necho \"$@\" >> {0}.calls\ncase \"$*\" in *uname*) echo two-node-ha-login; echo 'uid=0(root)'; echo gamma;; esac\n\
         exec cat >> {0}\n",
        heard.display()
    );
    let ended = init(root.path(), &ssh);
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert!(
        said.contains("leads to gamma, and the other node is beta"),
        "{said}"
    );
    assert_eq!(fs::read_to_string(&heard).unwrap(), "");
    let calls = fs::read_to_string(root.path().join("heard.calls")).unwrap();
    assert!(!calls.contains("init-node"), "{calls}");
}

#[test]
fn an_ssh_that_does_not_log_in_is_answered_with_what_to_type() {
    let root = tempfile::tempdir().unwrap();
    let ended = init(root.path(), "#!/bin/sh\necho no route >&2\nexit 255\n");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert!(said.starts_with("no route\n"), "{said}");
    assert!(said.contains("--ssh USER@HOST"), "{said}");
}

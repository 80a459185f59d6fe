//! The forwarder as a process, which the unit of etcd controls.

use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use two_node_ha_node::{Paths, ROOT_VARIABLE};

struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_forwarder_that_hangs_is_killed_and_keeps_no_port() {
    let root = tempfile::tempdir().unwrap();
    let socket = Paths::rooted(root.path().into()).forwarder_socket();
    std::fs::create_dir_all(socket.parent().unwrap()).unwrap();
    let command = |words: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
        command
            .env(ROOT_VARIABLE, root.path())
            .env_remove("NOTIFY_SOCKET")
            .args(words.split(' '));
        command
    };
    let mut forwarder = Killed(
        command("forwarder run --port 0 --local 127.0.0.2 --peer 127.0.0.3")
            .spawn()
            .unwrap(),
    );
    let began = Instant::now();
    while UnixStream::connect(&socket).is_err() {
        assert!(began.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(10));
    }
    kill(
        Pid::from_raw(forwarder.0.id().try_into().unwrap()),
        Signal::SIGSTOP,
    )
    .unwrap();
    let output = command("forwarder listen").output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("was killed"),
        "{output:?}"
    );
    assert_eq!(
        forwarder.0.wait().unwrap().signal(),
        Some(Signal::SIGKILL as i32)
    );
}

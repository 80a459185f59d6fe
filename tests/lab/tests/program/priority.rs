//! A node's kernel has the lab's priority.

use std::process::Command;

#[test]
fn a_kernel_that_starts_a_session_keeps_the_labs_nice_value() {
    two_node_ha_sample::skip_without!(ROOT);
    // As User Mode Linux does. Without autogroups, the process's own value counts.
    let kernel = r#"POSIX::setsid; print open(GROUP, "/proc/self/autogroup") ? <GROUP> : "nice " . getpriority(0, 0)"#;
    let output = Command::new("nice")
        .args(["--adjustment=39", env!("CARGO_BIN_EXE_two-node-ha-lab")])
        .args(["internal-keeper", "0", "/usr/lib/x86_64-linux-gnu", ""])
        .args(["perl", "-MPOSIX", "-e", kernel])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.trim_end().ends_with("nice 19"), "{output:?}");
}

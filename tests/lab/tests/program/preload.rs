//! The library that is preloaded into a node's kernel. `preload.c` takes the kernel's place.

use std::process::Command;

fn check(name: &str) {
    let script = r#"cc -shared -fPIC -O2 -o preload.so "$0"/host/preload/*.c -ldl
        cc -Wall -Wextra -Werror -o kernel "$0"/tests/program/preload.c
        LD_PRELOAD=./preload.so ./kernel "$1" ubda=disk"#;
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let output = Command::new("sh")
        .args(["-ec", script, env!("CARGO_MANIFEST_DIR"), name])
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_disk_has_what_was_written_last_be_it_zeros_or_data() {
    check("contents");
}

#[test]
fn zeros_stay_a_hole_in_the_disk_and_in_no_other_file() {
    check("holes");
}

#[test]
fn only_a_flush_of_the_disk_does_not_wait_for_the_host() {
    check("flush");
}

#[test]
fn a_packet_without_memory_is_dropped_and_the_next_one_arrives() {
    check("packets");
}

#[test]
fn each_timer_gets_its_signal_and_no_two_in_one_millisecond() {
    check("timer");
}

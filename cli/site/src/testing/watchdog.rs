//! Watchdogs in a node's `/sys`.

use std::fs;
use std::path::Path;

pub fn write(root: &Path, file: &str, text: &str) {
    fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
    fs::write(root.join(file), text).unwrap();
}

pub fn add(root: &Path, number: u32, identity: &str, state: &str) {
    let directory = root.join(format!("sys/class/watchdog/watchdog{number}"));
    if identity != "Software Watchdog" {
        write(&directory, "device/uevent", "");
    }
    write(&directory, "identity", &format!("{identity}\n"));
    write(&directory, "state", &format!("{state}\n"));
}

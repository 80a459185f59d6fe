//! Packs what `packaging/install` reads, since `cargo install` keeps nothing but programs.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{env, io};

const SOURCES: [&str; 6] = [
    "README.md",
    "man",
    "packaging",
    "two-node-ha.toml.example",
    "udev-rules",
    "units",
];

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    let mut archive = tar::Builder::new(File::create(out.join("sources.tar"))?);
    archive.mode(tar::HeaderMode::Deterministic);
    for name in SOURCES {
        let path = Path::new("../..").join(name);
        println!("cargo::rerun-if-changed={}", path.display());
        match path.is_dir() {
            true => archive.append_dir_all(name, path)?,
            false => archive.append_path_with_name(path, name)?,
        }
    }
    archive.finish()
}

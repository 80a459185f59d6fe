//! `two-node-ha raft` on archives, on names with escape sequences, and `raft rollback`.

use crate::real;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use flate2::Compression;
use flate2::write::GzEncoder;
use real::{Fixture, GENERATIONS};

fn raft(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
    command.arg("raft").args(arguments).output().unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn said(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// An archive of some folders, made by `tar`.
fn packed(fixture: &Fixture, name: &str, options: &[&str], folders: &[&str]) -> PathBuf {
    let archive = fixture.dir(name).0;
    let mut tar = Command::new("tar");
    tar.args(options).arg("-cf").arg(&archive);
    tar.arg("-C").arg(fixture.dir("").0).args(folders);
    assert!(tar.status().unwrap().success());
    archive
}

/// A function that writes a part of an archive.
type Part<'a> = &'a dyn Fn(&mut dyn Write);

/// An archive of the parts, compressed.
fn gzipped(dir: &Path, parts: &[Part<'_>]) -> String {
    let path = dir.join("made.tar.gz");
    let mut gzip = GzEncoder::new(std::fs::File::create(&path).unwrap(), Compression::fast());
    for part in parts {
        part(&mut gzip);
    }
    gzip.finish().unwrap();
    path.to_str().unwrap().to_owned()
}

fn header(kind: tar::EntryType, name: &str, size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_path(name).unwrap();
    header.set_entry_type(kind);
    header.set_mode(0o600);
    header.set_size(size);
    header.set_cksum();
    header
}

fn zeros(out: &mut dyn Write, mebibytes: usize) {
    let zeros = vec![0; 1 << 20];
    for _ in 0..mebibytes {
        out.write_all(&zeros).unwrap();
    }
}

#[test]
fn an_archive_is_judged_as_the_directory_in_it_is() {
    for generation in GENERATIONS {
        let fixture = Fixture::unpack(generation, "clobbered-rename");
        let dir = fixture.dir("state").0;
        let dir = dir.to_str().unwrap();
        for options in [
            &["--gzip"][..],
            &[],
            &["--sparse"],
            &["--gzip", "--sparse", "--format=gnu"],
        ] {
            let archive = packed(&fixture, "a.tar", options, &["state"]);
            let archive = archive.to_str().unwrap();
            for command in ["verify", "inspect"] {
                let (one, other) = (raft(&[command, dir]), raft(&[command, archive]));
                assert_eq!(one.status.code(), other.status.code(), "{other:?}");
                assert_eq!(text(&one).replace(dir, archive), text(&other));
            }
            let compared = raft(&["compare", dir, archive]);
            assert_eq!(compared.status.code(), Some(0), "{compared:?}");
        }
    }
}

#[test]
fn of_an_archive_with_several_directories_one_is_named() {
    let fixture = Fixture::unpack("1.18", "handover");
    let archive = packed(&fixture, "a.tar", &[], &["old", "new"]);
    let archive = archive.to_str().unwrap();
    for arguments in [
        &["verify", archive][..],
        &["verify", "--inside", "nowhere", archive],
    ] {
        let refused = raft(arguments);
        assert_eq!(refused.status.code(), Some(3), "{refused:?}");
        assert!(said(&refused).contains("--inside: new, old"), "{refused:?}");
    }
    let old = raft(&["verify", "--inside", "./old/", archive]);
    assert_eq!(old.status.code(), Some(0), "{old:?}");
    assert!(
        text(&old).starts_with(&format!("{archive} (old): sound")),
        "{old:?}"
    );
    // As sources, all of them serve.
    let dir = fixture.dir("old").0;
    let repair = raft(&[
        "repair",
        "--dry-run",
        "--source",
        archive,
        dir.to_str().unwrap(),
    ]);
    assert!(
        text(&repair).contains("(old): ") && text(&repair).contains("(new): "),
        "{repair:?}"
    );
}

#[test]
fn an_unsupported_compression_is_refused_with_a_remedy() {
    let place = tempfile::tempdir().unwrap();
    for (tool, magic) in [
        ("xz", &[0xfd, b'7', b'z', b'X', b'Z', 0][..]),
        ("zstd", &[0x28, 0xb5, 0x2f, 0xfd]),
        ("bzip2", b"BZh9"),
        ("lz4", &[0x04, 0x22, 0x4d, 0x18]),
    ] {
        let path = place.path().join("state.tar.other");
        std::fs::write(&path, [magic, &[0; 600]].concat()).unwrap();
        let path = path.to_str().unwrap();
        for arguments in [
            &["verify", path][..],
            &["inspect", path],
            &["compare", path, path],
        ] {
            let output = raft(arguments);
            assert_eq!(output.status.code(), Some(3), "{output:?}");
            let words = said(&output);
            assert!(words.contains(&format!("`{tool} -dc ")), "{words}");
            assert!(words.contains(path) && text(&output).is_empty());
        }
    }
}

#[test]
fn an_invalid_or_damaged_archive_is_an_error_that_names_it() {
    let fixture = Fixture::unpack("1.18", "healthy");
    let whole = std::fs::read(packed(&fixture, "a.tar", &["--gzip"], &["state"])).unwrap();
    let plain = std::fs::read(packed(&fixture, "b.tar", &[], &["state"])).unwrap();
    let mut flipped = plain.clone();
    flipped[700] ^= 1;
    let damaged: [&[u8]; 5] = [
        &whole[..whole.len() / 2],
        &plain[..plain.len() / 3],
        &flipped,
        &[b'x'; 2000],
        &[],
    ];
    for (number, content) in damaged.into_iter().enumerate() {
        let path = fixture.dir("broken.tar").0;
        std::fs::write(&path, content).unwrap();
        let output = raft(&["verify", path.to_str().unwrap()]);
        // A bit within a file is the verdict's business.
        if number == 2 {
            continue;
        }
        assert_eq!(output.status.code(), Some(3), "{number}: {output:?}");
        assert!(said(&output).contains("broken.tar"), "{output:?}");
    }
    let pipe = fixture.dir("pipe").0;
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let output = raft(&["verify", pipe.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(3), "{output:?}");
}

#[test]
fn a_small_archive_makes_neither_memory_nor_disk_large() {
    use tar::EntryType;
    let place = tempfile::tempdir().unwrap();
    const HUGE: u64 = 1 << 40;
    let long = |kind, mebibytes: usize| {
        move |out: &mut dyn Write| {
            let header = header(kind, "././@LongLink", (mebibytes as u64) << 20);
            out.write_all(header.as_bytes()).unwrap();
            zeros(out, mebibytes);
        }
    };
    let a_long_name = long(EntryType::GNULongName, 64);
    let a_pax_record = long(EntryType::XHeader, 64);
    let a_hole = |out: &mut dyn Write| {
        let mut header = header(EntryType::GNUSparse, "state/open-1", 0);
        let gnu = header.as_gnu_mut().unwrap();
        gnu.realsize = *b"00000000000\0";
        gnu.set_real_size(HUGE);
        header.set_cksum();
        out.write_all(header.as_bytes()).unwrap();
    };
    let a_size_in_pax = |out: &mut dyn Write| {
        let record = format!("23 size={HUGE}\n");
        let header = header(EntryType::XHeader, "pax", record.len() as u64);
        out.write_all(header.as_bytes()).unwrap();
        let mut block = record.into_bytes();
        block.resize(512, 0);
        out.write_all(&block).unwrap();
    };
    let many = |out: &mut dyn Write| {
        for number in 0..30_000 {
            let name = format!("state/{number}");
            let header = header(EntryType::Directory, &name, 0);
            out.write_all(header.as_bytes()).unwrap();
        }
    };
    let deep = |out: &mut dyn Write| {
        let name = "a/".repeat(50);
        let header = header(EntryType::Directory, &name, 0);
        out.write_all(header.as_bytes()).unwrap();
    };
    let end = |out: &mut dyn Write| out.write_all(&[0; 1024]).unwrap();
    let bombs: [(Part<'_>, &str); 6] = [
        (&a_long_name, "a name in it has 67108864 bytes"),
        (&a_pax_record, "a name in it has 67108864 bytes"),
        (&a_hole, "more than 16384 MiB"),
        (&a_size_in_pax, "more than 8 GiB"),
        (&many, "more than 20000 files"),
        (&deep, "nested too deeply"),
    ];
    for (bomb, words) in bombs {
        let path = gzipped(place.path(), &[bomb, &end]);
        assert!(std::fs::metadata(&path).unwrap().len() < 1 << 20);
        // Address space, which is more than memory: the program itself takes some.
        let output = Command::new("bash")
            .args(["-c", "ulimit -v 262144; exec \"$0\" raft verify \"$1\""])
            .arg(env!("CARGO_BIN_EXE_two-node-ha"))
            .arg(&path)
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(3), "{words}: {output:?}");
        assert!(said(&output).contains(words), "{words}: {output:?}");
    }
}

#[test]
fn nothing_of_a_file_reaches_the_terminal_raw() {
    let fixture = Fixture::unpack("1.18", "snapshots");
    let state = fixture.dir("state");
    let names = [
        "a\x1b]0;x\x07",
        "b\nLOSS      all of it",
        "c\u{9b}31m",
        "d\u{202e}e",
    ];
    for name in names {
        state.write(name, b"x");
    }
    let strange = |c: char| c.is_control() && c != '\n' || c == '\u{202e}';
    let odd = fixture.dir("odd\x1b[31m").0;
    std::fs::rename(&state.0, &odd).unwrap();
    let dir = odd.to_str().unwrap();
    let nowhere = format!("{dir}\u{9b}");
    for arguments in [
        &["inspect", dir][..],
        &["inspect", "--json", dir],
        &["verify", dir],
        &["compare", dir, dir],
        &["repair", "--dry-run", dir],
        &["rollback", dir, "--to", "x\u{9b}y"],
        &["verify", &nowhere],
        &["repair", &nowhere],
        &["undo", "--yes", dir],
    ] {
        let output = raft(arguments);
        for shown in [text(&output), said(&output)] {
            assert!(!shown.chars().any(strange), "{arguments:?}: {shown:?}");
            assert!(!shown.lines().any(|line| line.starts_with("LOSS")));
        }
    }
    let json: serde_json::Value =
        serde_json::from_slice(&raft(&["inspect", "--json", dir]).stdout).unwrap();
    let other = json["other"].as_array().unwrap();
    for name in names {
        assert!(other.contains(&name.into()), "{other:?}");
    }
}

#[test]
fn a_rollback_shows_its_plan_keeps_the_original_and_names_the_way_back() {
    for generation in GENERATIONS {
        let fixture = Fixture::unpack(generation, "snapshots");
        let state = fixture.dir("state");
        let older = state.snapshot(1);
        let place = state.0.canonicalize().unwrap();
        let dir = place.to_str().unwrap();
        let before = state.files();
        let last = state.report().last_index;

        let dry = raft(&["rollback", dir, "--to", &older, "--dry-run"]);
        assert_eq!(dry.status.code(), Some(2), "{dry:?}");
        let shown = text(&dry);
        for words in [
            &format!("back to   {older}: "),
            &format!(
                "LOST      at least {} entries, index 33 to {last}",
                last - 32
            ),
            "sound, up to index 32",
            "- leave open-4 out",
        ] {
            assert!(shown.contains(words), "{words} is not in {shown}");
        }
        let unconfirmed = raft(&["rollback", dir, "--to", &older]);
        assert_eq!(unconfirmed.status.code(), Some(1));
        assert_eq!(text(&unconfirmed), shown);
        assert!(said(&unconfirmed).contains("--yes"));
        let unknown = raft(&["rollback", dir, "--to", "snapshot-1-1-1", "--yes"]);
        assert_eq!(unknown.status.code(), Some(1));
        assert!(said(&unknown).contains(&older), "{unknown:?}");
        assert!(state.files() == before);

        // As a shell completes it.
        let meta = format!("{dir}/{older}.meta");
        let done = raft(&["rollback", dir, "--to", &meta, "--yes", "--json"]);
        assert_eq!(done.status.code(), Some(0), "{done:?}");
        let json: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
        assert_eq!(
            (&json["lost"]["first"], &json["repaired"]),
            (&33.into(), &true.into())
        );
        assert_eq!(raft(&["verify", dir]).status.code(), Some(0));
        let again = raft(&["rollback", dir, "--to", &older, "--yes"]);
        assert_eq!(again.status.code(), Some(0), "{again:?}");
        let undone = raft(&["undo", "--yes", json["folder"].as_str().unwrap()]);
        assert_eq!(undone.status.code(), Some(0), "{undone:?}");
        assert!(state.files() == before);
    }
}

#[test]
fn an_open_segment_that_fits_a_gap_is_offered_and_taken_on_request() {
    let fixture = Fixture::unpack("1.18", "snapshots");
    let state = fixture.dir("state");
    let open = state.open();
    let content = state.read(&open);
    let starts = state.batches(&open);
    let at = |nth: usize| usize::try_from(starts[nth]).unwrap();
    let all = starts.len() - 1;
    state.remove(&open);
    state.write("open-1", &content[..at(2)]);
    let rest = [&content[..8], &content[at(2)..at(all)]].concat();
    state.write(&format!("{:016}-{:016}", 51, 48 + all), &rest);
    let place = state.0.canonicalize().unwrap();
    let dir = place.to_str().unwrap();

    let verify = raft(&["verify", dir]);
    assert_eq!(verify.status.code(), Some(2), "{verify:?}");
    let offer = text(&verify);
    let offer = offer
        .lines()
        .find(|line| line.starts_with("offer "))
        .unwrap();
    assert!(
        offer.contains("open-1") && offer.contains("--offered"),
        "{offer}"
    );
    let without = raft(&["repair", "--yes", dir]);
    assert_eq!(without.status.code(), Some(2), "{without:?}");
    assert!(
        text(&without)
            .lines()
            .any(|line| line.starts_with("offer "))
    );
    let with = raft(&["repair", "--yes", "--offered", dir]);
    assert_eq!(with.status.code(), Some(0), "{with:?}");
    assert!(text(&with).contains("entries carry no index"), "{with:?}");
    assert!(text(&with).contains(&format!("up to index {}", 48 + all)));
}

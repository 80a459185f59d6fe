//! What comes back is what was there, in the room that was measured.

use std::env::temp_dir;
use std::fs;

use two_node_ha_repository::catalog::Backup;
use two_node_ha_repository::fetch::{self, Opened};
use two_node_ha_repository::fill::Filling;
use two_node_ha_repository::manifest::Saved;
use two_node_ha_repository::{Error, Restic};
use two_node_ha_sample::skip_without;
use two_node_ha_trees::random::{expect_same, grow, make_acl, set_attribute, write_small_holes};

use super::site::Site;

pub fn open_last(site: &Site) -> (Backup, Opened) {
    let restic = site.open(&|_| ()).unwrap();
    let backup = restic
        .list(Restic::PATIENCE)
        .unwrap()
        .backups
        .pop()
        .unwrap();
    let opened = fetch::open(&restic, &backup).unwrap();
    (backup, opened)
}

/// Into `room/data`, on a file system of the size that was measured. Returns that size.
fn restore(site: &Site, (backup, opened): &(Backup, Opened), saved: &Saved) -> Result<u64, Error> {
    let filling = Filling {
        restic: &site.open(&|_| ())?,
        backup,
        descriptions: opened.descriptions.as_ref(),
    };
    let size = filling.measure(saved)?.ample;
    site.run(&format!(
        "umount -q room || mkdir -p room; mount -t tmpfs -o size={size} room room; mkdir room/data"
    ));
    filling.fill(saved, &site.at("room/data")).map(|()| size)
}

#[test]
fn random_trees_come_back_with_all_that_they_had() {
    skip_without!(ROOT, XFS, RESTIC);
    let names = ["a", "b", "c", "d"];
    let site = Site::new(&temp_dir(), "900M", &names);
    (0..)
        .zip(names)
        .for_each(|(seed, name)| grow(&site.at(name).canonicalize().unwrap(), seed, 50));
    site.back_up();
    let (backup, opened) = open_last(&site);
    let filling = Filling {
        restic: &site.open(&|_| ()).unwrap(),
        backup: &backup,
        descriptions: opened.descriptions.as_ref(),
    };
    site.run("mkdir -p mnt/drbd1/new/data");
    for (saved, name) in opened.manifest.claims.iter().zip(names) {
        filling.fill(saved, &site.at("mnt/drbd1/new/data")).unwrap();
        expect_same(
            &site.at(name).canonicalize().unwrap(),
            &site.at("mnt/drbd1/new/data"),
        );
    }
}

#[test]
fn a_file_with_small_holes_comes_back_in_the_room_that_was_measured_also_from_a_backup_of_0_4_0() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    write_small_holes(&site.at("db/table"), 2000);
    write_small_holes(&site.at("db/small"), 100);
    site.run("ln db/table db/link; fallocate -l 3M db/ahead; sync -f db/");
    site.back_up();
    let last = open_last(&site);
    let saved = Saved {
        size: 48 << 20,
        ..last.1.manifest.claims[0].clone()
    };
    assert!(restore(&site, &last, &saved).unwrap() < 24 << 20);
    expect_same(
        &site.at("db").canonicalize().unwrap(),
        &site.at("room/data"),
    );
    site.run("[ $(stat -c %b room/data/ahead) -ge 6144 ]");
    let undescribed = Saved {
        description: None,
        // 0.4.0 has added up the lengths of all names.
        bytes: ["table", "link", "small", "ahead"]
            .map(|name| site.at("db").join(name).metadata().unwrap().len())
            .iter()
            .sum(),
        ..saved
    };
    assert!(restore(&site, &last, &undescribed).unwrap() > 125 << 20);
    expect_same(
        &site.at("db").canonicalize().unwrap(),
        &site.at("room/data"),
    );
    let why = restore(
        &site,
        &last,
        &Saved {
            files: 5,
            ..undescribed
        },
    )
    .unwrap_err();
    assert!(why.to_string().contains("it has 4 files"), "{why}");
}

#[test]
fn many_files_with_holes_need_the_room_that_this_restic_takes() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    site.run("for n in {1..20}; do echo $n >db/$n; truncate -s 10M db/$n; done");
    site.back_up();
    let (backup, opened) = open_last(&site);
    let saved = Saved {
        size: 48 << 20,
        ..opened.manifest.claims[0].clone()
    };
    let filling = Filling {
        restic: &site.open(&|_| ()).unwrap(),
        backup: &backup,
        descriptions: opened.descriptions.as_ref(),
    };
    let least = filling.measure(&saved).unwrap().least;
    assert_eq!(
        least == saved.size,
        site.run("restic restore --help").contains("--sparse")
    );
    site.run(&format!(
        "mkdir room; mount -t tmpfs -o size={least} room room; mkdir room/data"
    ));
    filling.fill(&saved, &site.at("room/data")).unwrap();
    expect_same(
        &site.at("db").canonicalize().unwrap(),
        &site.at("room/data"),
    );
}

#[test]
fn a_restore_that_restic_calls_good_is_refused_if_a_byte_or_a_file_differs() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    site.run("echo old >db/file; touch -d @7 db/file");
    site.back_up();
    let last = open_last(&site);
    site.wrap_restic(
        r#"if [ $1 = restore ]; then $top/real "$@"; cd claims/shop/db; . $top/harm; exit; fi"#,
    );
    for (harm, words) in [
        (
            "echo new >file; touch -d @7 file",
            "./file has other content",
        ),
        ("rm file", "./file is missing"),
        ("touch $(printf '\\033')", "./\\u{1b} does not belong"),
    ] {
        fs::write(site.at("harm"), harm).unwrap();
        let why = restore(&site, &last, &last.1.manifest.claims[0]).unwrap_err();
        assert!(why.to_string().contains(words), "{why}");
    }
}

#[test]
fn what_cp_drops_from_a_clone_is_mended_or_else_the_backup_lacks_the_claim() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    site.run("echo a >db/one; ln db/one db/two; echo b >db/other");
    set_attribute(
        &site.at("db/one"),
        b"system.posix_acl_access",
        &make_acl(33),
    );
    site.run(r#"cp /usr/bin/cp real-cp; printf '#!/bin/sh\n%s/real-cp -dRT --preserve=timestamps --no-preserve=links "$4" "$5"; cd "$5"; . %s/harm' $PWD $PWD >poor
        chmod +x poor; mount --bind poor /usr/bin/cp; touch harm"#);
    site.back_up();
    let last = open_last(&site);
    restore(&site, &last, &last.1.manifest.claims[0]).unwrap();
    expect_same(
        &site.at("db").canonicalize().unwrap(),
        &site.at("room/data"),
    );
    site.run("echo rm other >harm");
    let why = site.send(&|_| ()).unwrap().failure.unwrap().to_string();
    assert!(why.contains("./other is missing"), "{why}");
}

#[test]
fn a_name_that_a_pod_has_chosen_is_escaped_and_shortened_and_what_no_backup_has_is_said() {
    skip_without!(ROOT, XFS, RESTIC, EXT4);
    let site = Site::new(&temp_dir(), "400M", &["db", "other"]);
    site.run(
        r"touch other/log; chattr +a other/log; cd db; mkdir $'\e[2J'; cd $'\e[2J'
        for _ in {1..42}; do mkdir $(printf 'd%.0s' {1..100}); cd d*; done",
    );
    let said = std::cell::RefCell::new(String::new());
    let sent = site.send(&|line| said.borrow_mut().push_str(line)).unwrap();
    let why = sent.failure.unwrap().to_string();
    assert!(
        why.contains("\\u{1b}[2J") && !why.contains('\x1b') && why.len() < 400,
        "{why}"
    );
    assert_eq!(sent.backup.claims, 1);
    assert!(
        said.borrow()
            .contains("no backup has chattr's flag i or a of ./log"),
        "{said:?}"
    );
}

#[test]
fn a_file_of_a_backup_that_is_too_large_or_no_regular_one_is_refused() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &[]);
    for (day, files, words) in [
        (1, "truncate -s 17M claims.json", "at most 16"),
        (
            2,
            "echo {} >claims.json; ln -sf /etc/shadow datastore.tar",
            "no regular file",
        ),
    ] {
        site.run(&format!("mkdir -p made; cd made; {files}; restic backup --tag two-node-ha,datastore,backup=2027010{day}T000000Z,uid=1 *"));
        let restic = site.open(&|_| ()).unwrap();
        let backup = restic
            .list(Restic::PATIENCE)
            .unwrap()
            .backups
            .pop()
            .unwrap();
        let why = fetch::open(&restic, &backup).unwrap_err().to_string();
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn a_backup_in_the_layout_of_version_0_4_0_is_listed_and_restored() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &[]);
    let manifest = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
    fs::write(site.at("claims.json"), manifest.read(1, "claims.json")).unwrap();
    site.run(
        "mkdir -p claims/shop/db; echo abc >claims/shop/db/a; echo de >claims/shop/db/b; touch datastore.tar
        tags=two-node-ha,backup=20270101T000000Z,uid=1
        restic backup --tag $tags,claims claims; restic backup --tag $tags,datastore,has=1 datastore.tar claims.json",
    );
    let last = open_last(&site);
    restore(&site, &last, &last.1.manifest.claims[0]).unwrap();
    expect_same(&site.at("claims/shop/db"), &site.at("room/data"));
}

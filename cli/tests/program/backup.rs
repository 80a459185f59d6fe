//! Backups that must not pass for good ones.

use std::fs;
use std::process::Command;

use two_node_ha_backup::{Change, KeyStore, Origin, Page};
use two_node_ha_sample::{UNFENCED, skip_without};

struct Node(tempfile::TempDir);

impl Node {
    fn new(table: &str) -> Self {
        let node = Self(tempfile::tempdir().unwrap());
        node.run("mkdir -p etc var/lib/two-node-ha proc/sys/kernel; echo alpha >proc/sys/kernel/hostname");
        fs::write(
            node.0.path().join("etc/two-node-ha.toml"),
            format!("{UNFENCED}\n[backup]\nschedule = 'daily'\n{table}\n"),
        )
        .unwrap();
        node
    }

    fn run(&self, script: &str) -> (Option<i32>, String) {
        let output = Command::new("sh")
            .args([
                "-ec",
                &format!("exec 2>&1; {script}"),
                env!("CARGO_BIN_EXE_two-node-ha"),
            ])
            .env(
                "SNAPSHOT",
                concat!(
                    env!("CARGO_MANIFEST_DIR"),
                    "/../crates/backup/tests/fixtures/snapshot-3.6.db.gz"
                ),
            )
            .env("TWO_NODE_HA_ROOT", self.0.path())
            .env("TWO_NODE_HA_NODE", "alpha")
            .current_dir(&self.0)
            .output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    #[track_caller]
    fn expect(&self, script: &str, code: i32, words: &str) {
        let said = self.run(script);
        assert!(
            said.0 == Some(code) && said.1.contains(words),
            "{script}: {said:?}"
        );
    }

    fn write_empty_backup(&self, origin: Origin) {
        two_node_ha_backup::write(
            &Empty,
            origin,
            b"",
            fs::File::create(self.0.path().join("file")).unwrap(),
        )
        .unwrap();
    }
}

struct Empty;

impl KeyStore for Empty {
    fn revision(&self) -> Result<i64, String> {
        Ok(1)
    }

    fn page(&self, _: &[u8], _: i64) -> Result<Page, String> {
        Ok(Page::default())
    }

    fn change(&self, _: Vec<Change>) -> Result<(), String> {
        panic!("a backup writes nothing")
    }
}

#[test]
fn a_backup_without_keys_is_neither_checked_nor_restored() {
    let node = Node::new("");
    node.write_empty_backup(Origin::default());
    for command in [
        "backup --check file",
        "backup --check - <file",
        "restore --dry-run file",
    ] {
        node.expect(&format!("\"$0\" {command}"), 1, "no key of Kubernetes");
    }
}

#[test]
fn a_manifest_of_megabytes_is_refused_before_it_is_read() {
    let node = Node::new("");
    node.write_empty_backup(Origin {
        token_keys: vec![String::new(); 200_000],
        ..Origin::default()
    });
    node.expect("\"$0\" backup --check file", 1, "more than 1 MiB");
}

#[test]
fn a_packed_snapshot_is_read_unless_it_is_cut_or_grows_without_measure() {
    skip_without!(XZ, ZSTD, BZIP2);
    let node = Node::new("");
    for packer in ["gzip", "xz", "zstd", "bzip2"] {
        node.expect(
            &format!("zcat \"$SNAPSHOT\" | {packer} >file; touch -d 2020-02-15 file; \"$0\" backup --check file"),
            0,
            "as of 2020-02",
        );
        node.expect(
            "truncate -s -2 file; \"$0\" backup --check file",
            1,
            "Unpack it",
        );
    }
    node.expect(
        "(zcat \"$SNAPSHOT\"; head -c 200M /dev/zero) | zstd >file; \"$0\" backup --check file",
        1,
        "a thousand times",
    );
}

#[test]
fn nothing_is_written_beneath_a_share_that_is_not_mounted_and_the_failure_is_recorded() {
    let node = Node::new("directory = '/mnt/nas/k8s'");
    node.expect(
        "echo 'nas:/x /mnt/nas nfs nofail' >etc/fstab; \"$0\" backup",
        1,
        "/mnt/nas is not mounted",
    );
    node.expect(
        "[ ! -e mnt ]; cat var/lib/two-node-ha/*backup*",
        0,
        "is not mounted",
    );
    node.expect("\"$0\" backup mnt/nas/file", 1, "is not mounted");
}

#[test]
fn a_second_backup_is_refused_and_leaves_the_record_to_the_first() {
    let node = Node::new("");
    let paths = two_node_ha_node::Paths::rooted(node.0.path().into());
    fs::create_dir_all(paths.run()).unwrap();
    let _first = two_node_ha_host::lock::take(&paths, &paths.backup_lock()).unwrap();
    node.expect("\"$0\" backup", 1, "another backup");
    assert!(!paths.last_backup().exists());
}

#[test]
fn check_warns_of_a_variable_that_nobody_sets() {
    Node::new("command = 'rclone copy $BACKUP_FILE remote:k8s'").expect(
        "\"$0\" check --node alpha etc/two-node-ha.toml",
        0,
        "$BACKUP_NAME",
    );
}

#[test]
fn a_repository_is_made_only_on_request_and_is_listed() {
    skip_without!(RESTIC);
    let node =
        Node::new("repository = '/repo'\npassword_file = '/password'\nenvironment_file = '/keys'");
    node.expect("$0 restore", 1, "backup.password_file cannot be read");
    node.expect(
        "umask 077; echo a >password; echo b >keys; $0 restore",
        1,
        "number 1, that is not NAME=VALUE",
    );
    node.expect(
        "echo RESTIC_PASSWORD_COMMAND=false >keys; $0 restore",
        1,
        "`two-node-ha backup --restic init`",
    );
    node.expect(
        "$0 backup --restic init --quiet; $0 restore --json",
        0,
        r#""repository":[]"#,
    );
    node.expect(
        "$0 restore 20270101T000000Z --only datastore",
        1,
        "has no backup 20270101T000000Z",
    );
    node.expect(
        "$0 restore password --claim db",
        1,
        "only a backup in the repository has claims",
    );
    node.expect(
        "$0 restore 20270101T000000Z --claim db --as ../x",
        2,
        "no claim can have this name",
    );
    node.expect("$0 restore --yes", 2, "<BACKUP");
}

const PASSWORD: &str = "password_file = '/etc/password'";

#[test]
fn check_refuses_a_mistake_of_the_repository_with_which_a_running_pair_goes_on() {
    for (table, words) in [
        (
            format!("repository = '/srv/r'\n{PASSWORD}\nenvironment_file = '/etc/password'"),
            "whole file for the password",
        ),
        (
            format!("repository = 'sftp:backup@nas:2222:/srv'\n{PASSWORD}"),
            "sftp://USER@HOST:2222//PATH",
        ),
        (
            format!("repository = 'rest:http://backup:Sesame/1@127.0.0.1:9/'\n{PASSWORD}"),
            "percent-encode",
        ),
    ] {
        let node = Node::new(&table);
        node.expect("chmod 600 etc/*.toml; $0 check", 1, words);
        node.expect("$0 check --agent", 0, "");
    }
}

#[test]
fn check_warns_of_each_path_that_does_not_last_and_names_a_url_without_quotes() {
    for (table, code, words) in [
        (
            format!("repository = '/tmp/restic'\n{PASSWORD}"),
            0,
            "files in /tmp do not last",
        ),
        (
            "repository = '/srv/r'\npassword_file = '/run/password'".into(),
            0,
            "files in /run do not last",
        ),
        (
            format!("repository = '/srv/r'\n{PASSWORD}\nenvironment_file = '/dev/shm/keys'"),
            0,
            "files in /dev do not last",
        ),
        (
            format!("repository = s3:https://nas/k8s\n{PASSWORD}"),
            1,
            "must be quoted",
        ),
    ] {
        Node::new(&table).expect("$0 check", code, words);
    }
}

#[test]
fn a_password_in_a_url_needs_a_private_file_and_is_never_printed() {
    skip_without!(RESTIC);
    let node = Node::new(&format!(
        "repository = 'rest:http://backup:Sesame/1@127.0.0.1:9/'\n{PASSWORD}"
    ));
    node.expect("chmod 644 etc/*.toml; $0 check", 1, "chmod 600");
    node.run("umask 077; echo secret >etc/password");
    for command in [
        "check",
        "check --json",
        "restore",
        "backup --restic snapshots",
    ] {
        let (code, said) = node.run(&format!("$0 {command}"));
        assert!(
            code == Some(1) && said.contains("percent-encode") && !said.contains("Sesame"),
            "{said}"
        );
    }
    let hook = Node::new("[notify]\nwebhook = 'https://me:Sesame@chat.example.org/'");
    hook.expect("chmod 644 etc/*.toml; $0 check", 1, "chmod 600");
}

#[test]
fn no_repository_is_made_with_a_file_of_variables_for_its_password_or_in_a_misread_place() {
    skip_without!(RESTIC);
    let node = Node::new(&format!(
        "repository = '/repo'\n{PASSWORD}\nenvironment_file = '/etc/keys'"
    ));
    node.run("umask 077; echo RESTIC_PASSWORD=secret | tee etc/password >etc/keys");
    node.expect("$0 backup --restic init", 1, "NAME=VALUE");
    node.expect(
        "echo secret >etc/password; $0 backup --restic init",
        0,
        "RESTIC_PASSWORD in backup.environment_file is passed over",
    );
    node.expect(
        "sed -i s,/repo,b2:bucket/k8s, etc/*.toml; $0 backup --restic init",
        1,
        "b2:BUCKET:PATH",
    );
}

#[test]
fn the_room_for_claims_is_given_only_to_a_restore() {
    let node = Node::new("");
    node.expect("$0 restore --size 1GiB", 2, "required");
    node.expect("$0 restore --cancel --size 1GiB", 2, "cannot be used with");
}

//! Files that copying programs get wrong go through an import, a backup and a restore, on XFS with quotas.

use super::administrator::{configure, expect_refusal, interrupt, wait_for_condition, warns};
use super::vault::{self, Kind, Vault};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::application::api::{Api, until};
use crate::application::shop::{self, CLAIMS};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, server};
use anyhow::{Result, ensure};
use serde_json::json;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-exact",
    proves: "ACLs, a file with small holes and a full claim are the same after an import from the other node, and after a restore; a restore can be given up",
    run,
};

const SOURCE: &str = "/srv/odd";
const DATA: &str = "/mnt/drbd1/claims/odd/data";
const VOLUMES: &str = "/api/v1/persistentvolumes";

/// The table is 125 MiB long, and takes 8 MiB. The ACL is `u:33:rwx,g::r-x,o::-`.
const MAKE: &str = r#"
import os, struct
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *one) for one in [(1, 7, -1), (2, 7, 33), (4, 5, -1), (16, 7, -1), (32, 0, -1)])
os.mkdir("uploads")
open(b"uploads/\xff", "w").close()
os.link(b"uploads/\xff", "link")
os.symlink(b"uploads/\xff", "way")
for path, which in (b"uploads/\xff", "access"), ("uploads", "access"), ("uploads", "default"):
    os.setxattr(path, "system.posix_acl_" + which, acl)
for name, pages in ("table", 2000), ("index", 100):
    with open(name, "wb") as file:
        file.truncate(pages << 16)
        for page in range(pages):
            os.pwrite(file.fileno(), os.urandom(4096), page << 16)
"#;

/// A line for each file, with the whole MiB that it takes.
const LIST: &str = r#"
import os, zlib
for top, directories, files in sorted(os.walk(b".")):
    for path in sorted(os.path.join(top, name) for name in directories + files):
        own, is_link = os.lstat(path), os.path.islink(path)
        names = [name for name in sorted(os.listxattr(path, follow_symlinks=False)) if "SGI" not in name]
        content = os.readlink(path) if is_link else os.path.isfile(path) and zlib.crc32(open(path, "rb").read())
        print(path, own.st_mode, own.st_uid, own.st_nlink, own.st_mtime_ns, (own.st_blocks + 1024) >> 11, content, [(name, os.getxattr(path, name)) for name in names])
"#;

fn run_python(lab: &Lab, node: Node, directory: &str, program: &str) -> Result<String> {
    let script = format!("cd {directory}; python3 <<'END'\n{program}\nEND");
    lab.sh(node, &script, SETTLE)
}

fn create_claim(api: Api, host: Node) -> Result<()> {
    let rule = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [host.name()]});
    let volume = json!({"metadata": {"name": "odd"}, "spec": {
        "local": {"path": SOURCE}, "storageClassName": "theirs", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "16Mi"},
        "persistentVolumeReclaimPolicy": "Retain", "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}},
    }});
    api.send("POST", VOLUMES, &volume)?;
    let mut claim = shop::claim("odd", "16Mi");
    claim["spec"]["storageClassName"] = "theirs".into();
    api.send("POST", CLAIMS, &claim)?;
    shop::wait_for_size(api, "odd", "16Mi").map(drop)
}

/// On a server, sudo on the other node wants its password before rsync's own input.
fn import(lab: &Lab, voter: Node) -> Result<()> {
    let import = "two-node-ha claims import odd --yes";
    if !lab.snap().is_server() {
        return shop::type_for_both(lab, voter, import);
    }
    server::make_key(lab, voter)?;
    let shown = server::type_as_admin(lab, voter, &server::add_agent(import))?;
    eprint!("{shown}");
    ensure!(
        shown.contains("password for admin on "),
        "sudo has wanted no password there"
    );
    Ok(())
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (api, host) = (Api::of(lab, voter)?, voter.peer());
    let type_in = |script: &str| lab.sh(voter, script, SETTLE).map(|said| eprint!("{said}"));
    let expect = |wanted: &str| {
        let found = run_python(lab, voter, DATA, LIST)?;
        ensure!(
            found == wanted,
            "the claim has\n{found}in place of\n{wanted}"
        );
        Ok(())
    };
    lab.sh(host, &format!("mkdir {SOURCE}"), COMMAND)?;
    run_python(lab, host, SOURCE, MAKE)?;
    create_claim(api, host)?;
    import(lab, voter)?;
    expect(&run_python(lab, host, SOURCE, LIST)?)?;

    type_in(&format!(
        "cd {DATA}; head -c 16M /dev/urandom 2>&1 >rest | grep -E 'No space|quota'; sync -f ."
    ))?;
    let full = run_python(lab, voter, DATA, LIST)?;
    let _vault = Vault::start(lab, 2)?;
    vault::create(lab, voter, &Kind::Directory.attach(lab, voter)?)?;
    let restore = format!(
        "two-node-ha restore {} --yes --claim odd",
        vault::back_up(lab, voter)?
    );
    type_in(&format!(
        "cd {DATA}; rm -r rest uploads table; echo later >index"
    ))?;
    let later = run_python(lab, voter, DATA, LIST)?;

    let give_up = || {
        wait_for_condition(lab, voter, "claim-restore-unfinished", "odd")?;
        type_in(
            "two-node-ha restore --cancel --dry-run; two-node-ha restore --cancel --claim odd --yes",
        )?;
        warns(lab, voter, "A restore has not finished", false)?;
        expect(&later)
    };
    expect_refusal(lab, voter, &format!("{restore} --size 1TiB"), "--cancel")?;
    give_up()?;
    interrupt(lab, voter, &restore, "fetching the sparse")?;
    give_up()?;
    let (path, policy) = (format!("{VOLUMES}/odd"), "persistentVolumeReclaimPolicy");
    let own = json!({"metadata": {"labels": {"tier": "odd"}}, "spec": {policy: "Delete"}});
    let before = api.send("PATCH", &path, &own)?;
    type_in(&restore)?;
    expect(&full)?;
    let (after, all) = (api.get(&path)?, api.get(VOLUMES)?.to_string());
    ensure!(
        [
            "/metadata/labels",
            "/spec/hostPath",
            &format!("/spec/{policy}")
        ]
        .iter()
        .all(|key| after.pointer(key) == before.pointer(key))
            && !all.contains("restoring-"),
        "the volume was {before}, and now there are {all}"
    );
    type_in(&format!(
        "fallocate -l 3M {DATA}/more && exit 1; two-node-ha claims list; rm -r /mnt/drbd1/claims/before-*"
    ))?;

    let uid = api.get(&format!("{CLAIMS}/odd"))?["metadata"]["uid"].clone();
    api.delete(&format!(
        "{VOLUMES}/imported-{}",
        uid.as_str().unwrap_or_default()
    ))?;
    api.delete(&format!("{CLAIMS}/odd"))?;
    until("the data to be deleted", || {
        lab.sh(voter, &format!("[ ! -e {DATA} ]"), COMMAND)
    })?;
    lab.sh(host, &format!("rm -r {SOURCE}"), COMMAND)?;
    configure(lab, None)
}

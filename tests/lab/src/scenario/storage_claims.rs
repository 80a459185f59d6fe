//! The life of a claim.

use super::administrator::{type_remedy, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::application::Clerk;
use crate::application::api::{Api, until};
use crate::application::shop::{CLAIMS, claim, type_for_both, wait_for_size};
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-claims",
    proves: "a claim fills up alone and is enlarged, what cannot be served gets an event, only the policy Delete deletes data, and after a restore a claim adopts its own",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    let voter = agent::voter(lab, SETTLE)?;
    let api = Api::of(lab, voter)?;
    let inside =
        |script: String| lab.sh(voter, &format!("cd /mnt/drbd1/claims; {script}"), COMMAND);
    let make = |name| {
        api.send("POST", CLAIMS, &claim(name, "4Mi"))
            .and_then(|_| wait_for_size(api, name, "4Mi"))
    };
    lab.sh(
        voter,
        "two-node-ha backup /root/before-claims.tar.gz",
        SETTLE,
    )?;
    let (small, kept, newer) = (make("small")?, make("kept")?, make("newer")?);

    inside(format!("echo rows >{newer}/data/file"))?;
    let fill = format!("dd if=/dev/zero of={small}/data/file bs=64k count=96");
    inside(format!("{fill} 2>&1 | grep 'No space left'"))?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    let mut block = claim("block", "1Mi");
    block["spec"]["volumeMode"] = "Block".into();
    for (claim, words) in [
        (block, "cannot serve a block volume"),
        (claim("huge", "1Gi"), "it needs 1024 MiB more"),
    ] {
        api.send("POST", CLAIMS, &claim)?;
        until(words, || {
            let events = api
                .get("/api/v1/namespaces/default/events?fieldSelector=reason=ProvisioningFailed")?;
            ensure!(events.to_string().contains(words), "{events}");
            Ok(())
        })?;
    }
    wait_for_condition(lab, voter, "claim-full", "default/small")?;
    api.send(
        "PATCH",
        &format!("{CLAIMS}/small"),
        &json!({"spec": claim("small", "8Mi")["spec"]}),
    )?;
    wait_for_size(api, "small", "8Mi")?;
    inside(fill)?;

    let retain = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    api.send(
        "PATCH",
        &format!("/api/v1/persistentvolumes/{kept}"),
        &retain,
    )?;
    for name in ["kept", "small"] {
        api.delete(&format!("{CLAIMS}/{name}"))?;
    }
    until("the data to be deleted", || {
        inside(format!("[ ! -e {small} ] && [ ! -e ../deleted ]"))
    })?;
    type_for_both(
        lab,
        voter,
        "two-node-ha restore --yes /root/before-claims.tar.gz; rm /root/before-claims.tar.gz",
    )?;
    inside(format!("rm -r {kept}"))?;
    until("the claim to be made again", || {
        api.send("POST", CLAIMS, &claim("newer", "4Mi"))
    })?;
    wait_for_condition(lab, voter, "claim-refused", "default/newer")?;
    type_remedy(lab, voter, "data-without-claim")?;
    inside(format!(
        "grep rows {}/data/file",
        wait_for_size(api, "newer", "4Mi")?
    ))?;
    api.delete(&format!("{CLAIMS}/newer"))?;
    clerk.finish(lab).map(drop)
}

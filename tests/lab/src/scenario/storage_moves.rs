//! The storage follows the voter, with real containers on it.

use super::{COMMAND, SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::agent;
use crate::application::api::{Api, PODS, is_ready, until};
use crate::application::shop::{self, CLAIMS};
use crate::application::{Clerk, IMAGE};
use crate::demo::writer::Writer;
use crate::journal::epoch;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::time::SystemTime;

pub const MOVES: Scenario = Scenario {
    name: "storage-moves",
    proves: "PostgreSQL on a claim follows planned moves and power cuts with every committed row, and never runs twice",
    run: moves,
};

pub const RELEASE: Scenario = Scenario {
    name: "storage-release",
    proves: "without an agent the storage is unmounted beneath running pods, no container runs without its claim, and nobody is fenced",
    run: release,
};

fn moves(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    for run in 0..2 * stage.length.choose(1, 10) {
        let (is_cut, from, before) = (run % 2 == 1, agent::voter(lab, SETTLE)?, lab.status()?);
        let to = from.peer();
        let writer = Writer::paced(
            before.supervisor,
            &format!("stored{run}"),
            std::time::Duration::from_millis(500),
        );
        writer.wait_count(2, SETTLE)?;
        let began = SystemTime::now();
        if is_cut {
            lab.cut(from)?;
        } else {
            lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)?;
        }
        let row = epoch(clerk.wait_for_row(to, began)?);
        let acks = writer.stop();
        let mut times: Vec<_> = acks.iter().map(|ack| epoch(ack.acked)).collect();
        times.sort_by(f64::total_cmp);
        let gap = times
            .windows(2)
            .max_by(|a, b| (a[1] - a[0]).total_cmp(&(b[1] - b[0])))
            .context("no write")?;
        eprintln!(
            "measured: {}: the first row came after {:.1} s, {:.1} s after the API's first write",
            if is_cut { "cut" } else { "move" },
            row - epoch(began),
            row - gap[1]
        );
        stage.acks.extend(acks);
        switch_on(lab, from)?;
        agent::spare(lab, from, SETTLE)?;
        ensure!(
            is_cut || lab.status()?.fencings.len() == before.fencings.len(),
            "a move has fenced a node"
        );
        shop::wait_for_replica(lab, to)?;
        crate::application::settle(lab)?;
    }
    clerk.finish(lab)?;
    stage.check_writes()
}

fn release(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let api = Api::of(lab, voter)?;
    let wait_for = |name: &str, wanted: fn(&Value) -> bool| {
        until(&format!("the pod {name}"), || {
            let pod = api.get(&format!("{PODS}/{name}"))?;
            ensure!(wanted(&pod), "its status is {}", pod["status"]);
            Ok(())
        })
    };
    api.send("POST", CLAIMS, &shop::claim("idle", "1Mi"))?;
    shop::wait_for_size(api, "idle", "1Mi")?;
    let claim = json!({"name": "data", "persistentVolumeClaim": {"claimName": "idle"}});
    let pods = [
        ("idle", &claim, ""),
        ("part", &claim, "part"),
        (
            "host",
            &json!({"name": "data", "hostPath": {"path": "/"}}),
            "",
        ),
    ];
    for (name, volume, part) in pods {
        let mount = json!({"name": "data", "mountPath": "/data", "subPath": part});
        let pod = json!({"metadata": {"name": name}, "spec": {
            "nodeName": voter.name(), "hostNetwork": true, "volumes": [volume],
            "containers": [{"name": name, "image": IMAGE, "imagePullPolicy": "Never", "volumeMounts": [mount]}],
        }});
        api.send("POST", PODS, &pod)?;
        wait_for(name, is_ready)?;
    }

    // DRBD goes down only if nothing has the storage any more.
    let stop = "systemctl stop two-node-ha-k8s
        crm_resource --resource storage_drbd_clone --meta --set-parameter target-role --parameter-value Stopped
        while [ -e /sys/block/drbd1 ]; do sleep 1; done
        systemctl start two-node-ha-k8s";
    lab.sh(voter, stop, SETTLE)?;
    for name in ["idle", "part", "shop-0"] {
        wait_for(name, |pod| {
            pod["status"]["containerStatuses"][0]["state"]
                .to_string()
                .contains("CreateContainer")
        })?;
    }
    wait_for("host", |pod| {
        is_ready(pod) && pod["status"]["containerStatuses"][0]["restartCount"] == 0
    })?;
    lab.sh(voter, "[ -z \"$(ls -A /mnt/drbd1)\" ] && crm_resource --resource storage_drbd_clone --meta --delete-parameter target-role", COMMAND)?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    wait_for("part", is_ready)?;

    let to = voter.peer();
    shop::wait_for_replica(lab, voter)?;
    lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)?;
    whole_again(lab, to, &before, 0)?;
    api.delete(&format!("{PODS}/host"))?;
    api.delete(&format!("{CLAIMS}/idle"))?;
    clerk.finish(lab).map(drop)
}

//! An administrator takes a node with pods out of service, and puts it back.

use super::{SETTLE, Scenario, Stage};
use crate::application::api::{Api, until};
use crate::{agent, application};
use anyhow::{Result, ensure};
use serde_json::json;

pub const SCENARIO: Scenario = Scenario {
    name: "drained",
    proves: "`maintenance on NODE` cordons and drains the node, and `off` lifts only its own cordon",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let node = agent::voter(lab, SETTLE)?;
    let other = node.peer();
    let api = Api::of(lab, other)?;
    let is_cordoned = || {
        until("the Node", || {
            Ok(api.node(node)?["spec"]["unschedulable"] == true)
        })
    };
    let maintenance = |word| {
        let said = lab.try_run(
            other,
            &["two-node-ha", "maintenance", word, node.name()],
            SETTLE,
        )?;
        ensure!(
            said.code == 0
                && said
                    .err
                    .lines()
                    .all(|line| line.starts_with("waiting for ")),
            "maintenance {word}: {said:?}"
        );
        eprint!("{}", said.out);
        Ok(said.out)
    };

    application::gather(lab, node)?;
    maintenance("on")?;
    let mut left = until("the pods", || api.pods())?;
    left.retain(|pod| pod.node == Some(node));
    ensure!(
        matches!(&left[..], [only] if only.app == "network"),
        "{node} has {left:?}"
    );
    ensure!(is_cordoned()?, "{node} is not cordoned");
    until("the application", || {
        application::serving_on(lab, api, &[other])
    })?;
    maintenance("off")?;
    application::is_untouched(&api.node(node)?)?;

    api.change_node(node, |_| json!({"unschedulable": true}))?;
    maintenance("on")?;
    let said = maintenance("off")?;
    ensure!(
        is_cordoned()? && said.contains("stays cordoned"),
        "somebody else's cordon is gone"
    );
    api.change_node(node, |_| json!({"unschedulable": null}))
}

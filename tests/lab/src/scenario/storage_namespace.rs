//! A deleted namespace comes back, beside clients of another one.

use super::administrator::{expect_refusal, kubectl};
use super::vault::{self, Kind, Vault};
use super::{COMMAND, SETTLE, Scenario, Stage, administrator};
use crate::application::Clerk;
use crate::application::api::{Api, each, is_ready, until};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::{agent, net};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::io::Write as _;
use std::net::TcpStream;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-deleted",
    proves: "a deleted namespace comes back with its owners, its claim's files and its Services, and serves; nothing is overwritten, and no other client is refused",
    run,
};

const DOCS: &str = "/api/v1/namespaces/docs";
const WIDGET: &str = "/apis/example.org/v1/namespaces/docs/widgets/blue";
const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
";

/// Asks the endpoint that Kubernetes has for this Service.
fn wait_for_answer(lab: &Lab, api: Api, service: &str, words: &str) -> Result<()> {
    until(&format!("the Service {service}"), || {
        let slices = api.get(&format!("/apis/discovery.k8s.io/v1/namespaces/docs/endpointslices?labelSelector=kubernetes.io/service-name={service}"))?;
        let slice = &slices["items"][0];
        let address = slice["endpoints"][0]["addresses"][0]
            .as_str()
            .context("it has no endpoint")?;
        let answer = net::inside(lab.status()?.supervisor, || {
            let mut stream =
                TcpStream::connect(format!("{address}:{}", slice["ports"][0]["port"]))?;
            stream.set_read_timeout(Some(COMMAND))?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
            Ok(std::io::read_to_string(stream)?)
        })?;
        ensure!(answer.contains(words), "{answer}");
        Ok(())
    })
}

fn install(lab: &Lab, voter: Node, api: Api) -> Result<()> {
    kubectl(lab, voter, "apply --validate=false", DEFINITION)?;
    until("the application", || {
        kubectl(
            lab,
            voter,
            "apply --validate=false",
            include_str!("storage_namespace.yaml"),
        )
    })?;
    let owner = json!({"apiVersion": "example.org/v1", "kind": "Widget", "name": "blue", "uid": api.get(WIDGET)?["metadata"]["uid"]});
    api.send(
        "POST",
        &format!("{DOCS}/configmaps"),
        &json!({"metadata": {"name": "owned", "ownerReferences": [owner]}}),
    )?;
    until("the pods", || {
        let pods = api.get(&format!("{DOCS}/pods"))?;
        ensure!(
            each(&pods["items"]).filter(|pod| is_ready(pod)).count() == 3,
            "{pods}"
        );
        Ok(())
    })?;
    let claim = api.get(&format!("{DOCS}/persistentvolumeclaims/data-archive-0"))?;
    let volume = claim["spec"]["volumeName"]
        .as_str()
        .context("the claim has no volume")?;
    lab.sh(
        voter,
        &format!("echo receipts >/mnt/drbd1/claims/{volume}/data/index.html"),
        COMMAND,
    )
    .map(drop)
}

fn delete(api: Api) -> Result<()> {
    api.delete(DOCS)?;
    until("the namespace and its volume to be gone", || {
        let left = [
            api.get("/api/v1/namespaces")?,
            api.get("/api/v1/persistentvolumes")?,
        ];
        ensure!(!json!(left).to_string().contains("\"docs\""), "one is left");
        Ok(())
    })
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (api, _vault) = (Api::of(lab, voter)?, Vault::start(lab, 2)?);
    let type_in = |script: &str| {
        lab.sh(voter, script, SETTLE)
            .inspect(|said| eprint!("{said}"))
    };
    install(lab, voter, api)?;
    vault::create(lab, voter, &Kind::Directory.attach(lab, voter)?)?;
    vault::back_up(lab, voter)?;
    let read_service = |name: &str| {
        api.get(&format!("{DOCS}/services/{name}"))
            .map(|mut own| own["spec"].take())
    };
    let [web, archive] = [read_service("web")?, read_service("archive")?];
    delete(api)?;
    let taker = json!({"metadata": {"name": "taker"}, "spec": {"clusterIP": archive["clusterIP"], "ports": [{"port": 80}]}});
    until("another Service with the old address", || {
        api.send("POST", "/api/v1/namespaces/default/services", &taker)
    })?;

    let restore = "two-node-ha restore latest --namespace docs";
    expect_refusal(
        lab,
        voter,
        "two-node-ha restore latest --namespace dogs --yes",
        "does not have it",
    )?;
    let plan = type_in(&format!("{restore} --dry-run"))?;
    ensure!(
        plan.contains("widgets.example.org/blue") && api.get(DOCS).is_err(),
        "the dry run lacks a name, or has restored"
    );
    let (clerk, writer) = (
        Clerk::start(lab)?,
        Writer::faithful(lab.status()?.supervisor, "beside", voter.peer()),
    );
    writer.wait_count(10, SETTLE)?;
    let refused = writer.refused();
    type_in(&format!("{restore} --yes"))?;
    eprintln!(
        "measured: the longest time without a write was {:.1?}, and without a row {:.1?}",
        writer.find_longest_gap(),
        clerk.find_longest_gap()
    );
    ensure!(
        writer.refused() == refused,
        "a client was refused: {}",
        writer.refusal()
    );
    let acks = writer.stop();
    clerk.finish(lab)?;
    wait_for_answer(lab, api, "web", "no-secret")?;
    wait_for_answer(lab, api, "archive", "receipts")?;
    ensure!(
        read_service("web")? == web && read_service("archive")? != archive,
        "the Services have the wrong addresses"
    );
    api.get(&format!("{DOCS}/pods/bare"))?;
    let owned = api.get(&format!("{DOCS}/configmaps/owned"))?;
    ensure!(
        owned["metadata"]["ownerReferences"][0]["uid"] == api.get(WIDGET)?["metadata"]["uid"],
        "{owned}"
    );

    // Into the namespace that exists.
    api.send(
        "PATCH",
        &format!("{DOCS}/secrets/password"),
        &json!({"stringData": {"index.html": "changed"}}),
    )?;
    api.delete("/apis/apps/v1/namespaces/docs/deployments/web")?;
    until("the Deployment's pod to be gone", || {
        ensure!(
            each(&api.get(&format!("{DOCS}/pods"))?["items"]).count() == 2,
            "it is left"
        );
        Ok(())
    })?;
    type_in(&format!("{restore} --yes"))?;
    wait_for_answer(lab, api, "web", "changed")?;

    api.delete("/api/v1/namespaces/default/services/taker")?;
    api.delete(DOCS)?;
    administrator::configure(lab, None)?;
    stage.acks.extend(acks);
    stage.check_writes()
}

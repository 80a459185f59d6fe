//! Both nodes are lost, and the new cluster has another address for DNS and another key for tokens.

use super::administrator::expect_refusal;
use super::backed_up::{FILE, RESTORE, begin_anew};
use super::sickness::follow;
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::client::Lab;
use crate::cluster::Node::One;
use crate::{both, form};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "new-cluster",
    proves: "after a restore into a new cluster, DNS has the kubelets' address and an old token gets in; or, if so wanted, only a new one",
    run,
};

const KUBECTL: &str = "/snap/bin/k8s kubectl --namespace=kube-system";
const KUBELET: &str = "/var/snap/k8s/common/args/kubelet";
const OLD: &str = "10.152.183.207";
const SECRET: &str = r#"{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
    "metadata": {"name": "ci", "annotations": {"kubernetes.io/service-account.name": "ci"}}}"#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    enable_dns(lab, OLD)?;
    lab.sh(One, &format!("{KUBECTL} create serviceaccount ci; echo '{SECRET}' | {KUBECTL} create --validate=false -f -"), COMMAND)?;
    let old = wait_for_token(lab)?;
    let said = follow(
        lab,
        One,
        &format!("two-node-ha backup {FILE}; two-node-ha backup --check {FILE}"),
    )?;
    ensure!(said.contains(OLD), "the address of DNS is not said");

    let saved = std::mem::take(&mut stage.acks);
    begin_anew(stage)?;
    let lab = &stage.lab;
    enable_dns(lab, "10.152.183.21")?;
    form::log_in(lab, One)?;
    expect_refusal(
        lab,
        One,
        RESTORE,
        &format!("`k8s set dns.service-ip={OLD}`"),
    )?;
    enable_dns(lab, OLD)?;

    stop_stateful_sets(lab)?;
    follow(lab, One, &format!("{RESTORE} --new-tokens"))?;
    ensure!(
        gets_in(lab, &old)? == [false; 2],
        "the old token is accepted"
    );
    ensure!(
        gets_in(lab, &wait_for_token(lab)?)? == [true; 2],
        "the Secret has no valid token"
    );
    follow(
        lab,
        One,
        "two-node-ha restore --yes /var/backups/two-node-ha/*-before-restore.tar.gz",
    )?;

    ensure!(
        follow(lab, One, RESTORE)?.contains("ANOTHER CLUSTER"),
        "the plan does not say that it is another cluster"
    );
    ensure!(
        gets_in(lab, &old)? == [true; 2] && wait_for_token(lab)? == old,
        "the old token is refused"
    );
    let same = format!(
        "grep -Fx -e --cluster-dns=$({KUBECTL} get service coredns -o jsonpath={{.spec.clusterIP}}) {KUBELET}"
    );
    both(|node| lab.sh(node, &same, COMMAND))?;
    lab.run(One, &["rm", FILE], COMMAND)?;
    form::log_out(lab)?;
    stage.acks = saved;
    stage.check_writes()
}

/// The lab has deployed its application in the new cluster, too. The manual says to do this then.
fn stop_stateful_sets(lab: &Lab) -> Result<()> {
    let stop = "k8s kubectl scale statefulset --all --replicas=0; k8s kubectl wait --for=delete --timeout=5m pod/db-0 pod/store-0";
    follow(lab, One, stop).map(drop)
}

/// What `k8s disable dns`, `k8s set dns.service-ip` and `k8s enable dns` leave. The lab's k8sd has no features.
fn enable_dns(lab: &Lab, address: &str) -> Result<()> {
    let service = format!(
        "{KUBECTL} delete --ignore-not-found service coredns; {KUBECTL} create service clusterip coredns --clusterip={address} --tcp=53"
    );
    lab.sh(One, &service, COMMAND)?;
    both(|node| {
        lab.sh(
            node,
            &format!("sed -i /cluster-dns/d {KUBELET}; echo --cluster-dns={address} >>{KUBELET}"),
            COMMAND,
        )
    })
    .map(drop)
}

fn wait_for_token(lab: &Lab) -> Result<String> {
    let read = format!(
        "until {KUBECTL} get secret ci -o jsonpath={{.data.token}} | base64 -d | grep .; do sleep 1; done"
    );
    Ok(lab.sh(One, &read, SETTLE)?.trim().to_owned())
}

/// Whether each node's API server knows the token's owner.
fn gets_in(lab: &Lab, token: &str) -> Result<[bool; 2]> {
    let ask = format!(
        "until {KUBECTL} get --raw /readyz; do sleep 1; done
        {KUBECTL} config view --raw | sed '/client-key/d; s/client-certificate.*/token: {token}/' >/run/ci.conf
        /snap/k8s/current/bin/kubectl --kubeconfig=/run/ci.conf auth whoami 2>&1 || true; rm /run/ci.conf"
    );
    both(|node| {
        let said = lab.sh(node, &ask, SETTLE)?;
        let is_known = said.contains("system:serviceaccount:kube-system:ci");
        ensure!(
            is_known || said.contains("Unauthorized"),
            "{node} says: {said}"
        );
        Ok(is_known)
    })
}

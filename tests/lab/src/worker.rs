//! A worker beside the pair: the third machine with a real kubelet, containerd and kube-proxy. In place of the snap's
//! proxy for the API servers it has the address that follows the voter.

use crate::application::ADDRESS;
use crate::application::api::{Api, each};
use crate::client::Lab;
use crate::cluster::Node;
use crate::scenario::SETTLE;
use crate::{up, witness};
use anyhow::{Context, Result};

pub const WORKER: Node = Node::Witness;

/// A taint keeps all pods off it but those of the DaemonSets.
pub fn join(lab: &Lab, plan: &up::Plan, member: Node) -> Result<()> {
    if !lab.status()?.witness.on {
        witness::boot_new(lab, plan)?;
        up::hands(lab, WORKER)?;
        up::settled(lab, WORKER)?;
    }
    lab.sh(WORKER, "mkdir -p -m 0700 /etc/kubernetes/pki", SETTLE)?;
    for file in ["admin.conf", "pki/ca.crt", "pki/admin.crt", "pki/admin.key"] {
        let path = format!("/etc/kubernetes/{file}");
        let text = lab
            .read(member, &path)?
            .with_context(|| format!("{member} has no {path}"))?;
        lab.write(
            WORKER,
            &path,
            text.replace("127.0.0.1", &ADDRESS.to_string()).as_bytes(),
        )?;
    }
    let script = format!(
        r#"lab=/usr/lib/two-node-ha-lab
        start() {{
            name=$1; shift
            systemd-run --collect --unit "worker-$name" -E LD_PRELOAD=$lab/lib/go_clock.so "/snap/k8s/current/bin/$name" \
                --kubeconfig /etc/kubernetes/admin.conf "$@"
        }}
        systemctl start snap.k8s.containerd
        start kubelet --config $lab/kubelet.yaml --node-ip {} --register-with-taints lab/worker=:NoSchedule
        start kube-proxy --cluster-cidr 10.1.0.0/16"#,
        WORKER.address()
    );
    lab.sh(WORKER, &script, SETTLE).map(drop)
}

pub fn stop(lab: &Lab) -> Result<()> {
    let script =
        "systemctl stop 'worker-*' snap.k8s.containerd; /usr/lib/two-node-ha-lab/remove-containers";
    lab.sh(WORKER, script, SETTLE).map(drop)
}

/// Deletes its Node and its pods.
pub fn forget(api: Api) -> Result<()> {
    api.delete(&format!("/api/v1/nodes/{WORKER}"))?;
    for pod in each(
        &api.get(&format!(
            "/api/v1/pods?fieldSelector=spec.nodeName%3D{WORKER}"
        ))?["items"],
    ) {
        let [namespace, name] =
            ["namespace", "name"].map(|field| pod["metadata"][field].as_str().unwrap_or_default());
        api.delete(&format!(
            "/api/v1/namespaces/{namespace}/pods/{name}?gracePeriodSeconds=0"
        ))?;
    }
    Ok(())
}

//! Checks that no certificate expires soon.

use two_node_ha_config::Config;
use two_node_ha_copies::time;
use two_node_ha_host::certificates::{self, REMEDY};
use two_node_ha_node::Paths;

use super::{Finding, Node};

const CHECK: &str = "certificates";

pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    judge(node.paths, node.config, time::now())
}

fn judge(paths: &Paths, config: &Config, now: u64) -> Option<Finding> {
    let all = certificates::all(paths, config);
    let first = all.first()?;
    let mut due = certificates::due(&all, now).iter();
    let remedy = match due.find_map(|one| certificates::renewal(&one.file, paths, config)) {
        Some(advice) => format!("{advice}; {REMEDY}"),
        None => REMEDY.to_owned(),
    };
    Some(match certificates::expiring(&all, now) {
        Some(what) if first.at <= now => Finding::bad(CHECK, what, remedy),
        Some(what) => Finding::warning(CHECK, what, remedy),
        None => Finding::good(CHECK, format!("all valid until {}", time::text(first.at))),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::doctor::Grade::{Bad, Good, Warning};

    #[test]
    fn a_certificate_of_microk8s_is_renewed_by_its_name() {
        let root = tempfile::tempdir().unwrap();
        let (paths, config) = (
            Paths::rooted(root.path().into()),
            two_node_ha_planner::world::microk8s_config(),
        );
        let file = root
            .path()
            .join("var/snap/microk8s/current/certs/server.crt");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(
            &file,
            include_str!("../../../crates/host/tests/fixtures/certificates/with-names.crt"),
        )
        .unwrap();
        let remedy = || {
            judge(&paths, &config, u64::MAX / 2)
                .unwrap()
                .remedy
                .unwrap()
        };
        assert_eq!(
            remedy(),
            format!(
                "`microk8s refresh-certs --cert server.crt`, which restarts the node's control plane and kubelet; {REMEDY}"
            )
        );
        fs::rename(&file, file.with_file_name("ca.crt")).unwrap();
        assert_eq!(remedy(), REMEDY);
    }

    #[test]
    fn a_certificate_is_a_warning_and_then_a_fault_with_the_command_that_keeps_its_names() {
        let root = tempfile::tempdir().unwrap();
        let (paths, mut config) = (
            Paths::rooted(root.path().into()),
            two_node_ha_planner::world::config(),
        );
        config.nodes[0].address = [192, 0, 2, 1].into();
        let file = paths.at(&config.k8s.pki_dir).join("apiserver.crt");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(
            &file,
            include_str!("../../../crates/host/tests/fixtures/certificates/with-names.crt"),
        )
        .unwrap();
        let end = certificates::all(&paths, &config)[0].at;
        let before = |days: u64| judge(&paths, &config, end - days * 86_400).unwrap();
        assert_eq!(
            [40, 1, 0].map(|days| before(days).grade),
            [Good, Warning, Bad]
        );
        let command = "`k8s refresh-certs --expires-in 20y --extra-sans haone --extra-sans k8s.example.org \
                       --extra-sans 2001:db8::7`, which renews nine certificates and restarts the node's control \
                       plane, kubelet, kube-proxy and containerd";
        // The snap does not renew an administrator's own file, which here comes first.
        fs::copy(&file, file.with_file_name("alice.crt")).unwrap();
        assert_eq!(before(0).remedy.unwrap(), format!("{command}; {REMEDY}"));
        fs::rename(&file, file.with_file_name("client-ca.crt")).unwrap();
        assert_eq!(before(0).remedy.unwrap(), REMEDY);
    }
}

//! Asks the API server on this node whether it is ready. The snap's own kubectl has the certificates for that and
//! connects only to this node's server, while `k8s kubectl` would ask k8sd first.

use std::time::Duration;

use two_node_ha_command::{Call, Runner};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

/// Requests `/readyz`. The error says why there was no answer in time, or what the answer was.
pub(super) fn ask(
    runner: &dyn Runner,
    config: &Config,
    paths: &Paths,
    within: Duration,
) -> Result<(), String> {
    let kubeconfig = paths.at(&config.k8s.kubeconfig);
    let call = Call::new(paths.at(&config.k8s.kubectl_path), within).args([
        format!("--kubeconfig={}", kubeconfig.display()),
        format!("--request-timeout={}s", within.as_secs().max(1)),
        "get".into(),
        "--raw=/readyz".into(),
    ]);
    let output = runner.run(&call).map_err(|error| error.to_string())?;
    if output.success() {
        return Ok(());
    }
    Err(output.first_error_line())
}

//! Asks a fence device for the power state of its node, as Pacemaker does.

use std::time::Duration;

use two_node_ha_command::{Call, Exit, Runner, describe_error};
use two_node_ha_config::FenceDevice;

/// Timeout for a fence agent. A BMC can take several seconds to answer.
const CONTROLLER: Duration = Duration::from_secs(30);

/// The power state that a fence device reports, or the reason why there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The node or its power outlet is on.
    On,
    /// The node is off.
    Off,
    /// An agent of cluster-glue, which only Pacemaker can run.
    NotAskable,
    /// The device did not report the state, for this reason.
    Refused(String),
    /// The fence agent cannot be run, for this reason.
    Missing(String),
}

/// Asks the device whether its node is on, and changes nothing.
pub fn ask(runner: &dyn Runner, device: &FenceDevice) -> Answer {
    if device.agent.starts_with("external/") {
        return Answer::NotAskable;
    }
    // Parameters go to standard input, where no other user sees a password.
    let call = |options: String| Call::new(&device.agent, CONTROLLER).input(options);
    let metadata = match runner.run(&call("action=metadata\n".into())) {
        Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
        Err(error @ two_node_ha_command::Error::Deadline { .. }) => {
            return Answer::Refused(describe_error(&error));
        }
        Err(error) => return Answer::Missing(describe_error(&error)),
    };
    match runner.run(&call(options(device, &metadata))) {
        // The exit codes of fence-agents.
        Ok(output) => match output.exit {
            Exit::Code(0) => Answer::On,
            Exit::Code(2) => Answer::Off,
            _ => Answer::Refused(output.first_error_line()),
        },
        Err(error) => Answer::Refused(describe_error(&error)),
    }
}

/// Builds the fence agent's input as Pacemaker does (`make_args` in lib/fencing/st_actions.c): the node name, its
/// outlet (usually as `port` or `plug`), and all parameters except `pcmk_*`.
fn options(device: &FenceDevice, metadata: &str) -> String {
    let (node, params) = (&device.node, &device.params);
    let action = params.get("pcmk_status_action");
    let action = action.map_or("status", String::as_str);
    let mut text = format!("action={action}\nnodename={node}\n");
    let knows = |name: &&str| {
        let [double, single] = ['"', '\''].map(|q| format!("name={q}{name}{q}"));
        metadata.contains(&double) || metadata.contains(&single)
    };
    let outlet = match params.get("pcmk_host_argument").map(String::as_str) {
        Some("none") => None,
        Some(name) => Some(name),
        None => ["port", "plug"].into_iter().find(knows),
    };
    if let Some(name) = outlet {
        text += &format!("{name}={}\n", device.plug());
    }
    for (name, value) in params {
        if Some(name.as_str()) != outlet && !name.starts_with("pcmk_") {
            text += &format!("{name}={value}\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};

    use super::*;

    fn device(agent: &str, params: &str) -> FenceDevice {
        let device = format!("agent = \"{agent}\"\nparams = {{ {params} }}");
        let text = two_node_ha_sample::FENCED.replacen("agent = \"fence_x\"", &device, 1);
        parse(&text, "t", Host::Any)
            .unwrap()
            .fencing
            .devices
            .remove(0)
    }

    #[test]
    fn the_fence_agent_gets_the_outlet_under_its_own_parameter_name() {
        let told = |params, metadata| options(&device("fence_x", params), metadata);
        let plug = "<parameter name=\"plug\" unique=\"0\">";
        let both = "<parameter name='plug'><parameter name='port'>";
        assert_eq!(
            told("pcmk_host_map = \"beta:1;alpha:7\", ip = \"x\"", plug),
            "action=status\nnodename=alpha\nplug=7\nip=x\n"
        );
        assert_eq!(
            told("port = 3", both),
            "action=status\nnodename=alpha\nport=3\n"
        );
        assert_eq!(
            told("", both),
            "action=status\nnodename=alpha\nport=alpha\n"
        );
        assert_eq!(told("", ""), "action=status\nnodename=alpha\n");
    }

    #[test]
    fn an_agent_of_cluster_glue_is_not_run() {
        let nothing = Scripted::new();
        let answer = ask(&nothing, &device("external/ipmi", ""));
        assert_eq!(answer, Answer::NotAskable);
    }

    #[test]
    fn a_slow_fence_agent_is_not_called_missing() {
        let answer = ask(&Scripted::new().hang(""), &device("fence_ipmilan", ""));
        assert!(matches!(answer, Answer::Refused(_)), "{answer:?}");
    }
}

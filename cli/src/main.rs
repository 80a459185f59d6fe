//! `two-node-ha`: the agent and the operator's commands.

fn main() -> std::process::ExitCode {
    two_node_ha::main()
}

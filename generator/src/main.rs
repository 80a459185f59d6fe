//! The systemd generator: it turns the configuration file into the units of this boot.
//!
//! systemd runs the generator at boot and at every daemon-reload, before it loads units, and waits for it. So it starts
//! no other process and uses no D-Bus: every request to systemd waits meanwhile, a failover's too. A reload discards
//! all generated units, even on a running voter, so if the file is unusable, they are regenerated from the last
//! accepted configuration.

mod env;
mod escape;
mod generate;
mod kernlog;
mod salvage;
mod source;
mod tree;
mod unit;
mod write;

use std::process::ExitCode;

use env::Env;
use generate::{Origin, Output, Problem};
use kernlog::KernLog;
use salvage::Salvage;
use source::Source;
use tree::Tree;
use two_node_ha_config::PATH;
use write::WriteError;

fn main() -> ExitCode {
    let env = match Env::read(std::env::args_os().skip(1), |name| std::env::var_os(name)) {
        Ok(env) => env,
        Err(usage) => {
            eprintln!("{usage}");
            return ExitCode::FAILURE;
        }
    };
    if env.skip(|name| std::env::var_os(name)).is_some() {
        return ExitCode::SUCCESS;
    }
    let log = KernLog::new(&env.rooted("/dev/kmsg"));
    let before = write_default_gates(&env, &log);
    let output = output(&env, source::find(&env, &log), &log);
    match write(&env, &output, before) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log.error(&format!(
                "{error}; the units of two-node-ha are not complete on this boot"
            ));
            ExitCode::FAILURE
        }
    }
}

/// Generates the units for `source`. Treats a configuration as invalid if one of its values cannot be written into a
/// unit.
fn output(env: &Env, source: Source, log: &KernLog) -> Output {
    match source {
        Source::None => Output::default(),
        Source::Valid(config) => generate::valid(&config, origin(env)).unwrap_or_else(|refused| {
            let problem = Problem::other(refused.to_string());
            invalid(env, &problem, &Salvage::of(&config), log)
        }),
        Source::Accepted { config, fallback } => {
            let problem = Problem::new(fallback.broken.clone());
            match generate::accepted(&config, &fallback, origin(env)) {
                Ok(output) => {
                    log.error(&problem.lines(PATH));
                    log.error(&format!(
                        "{PATH}: the units are generated from {}",
                        fallback.accepted_in_words()
                    ));
                    output
                }
                Err(_) => invalid(env, &problem, &Salvage::of(&config), log),
            }
        }
        Source::Invalid { problem, text } => invalid(env, &problem, &Salvage::read(&text), log),
    }
}

/// Generates the files for an invalid configuration. The errors go to the kernel's log.
fn invalid(env: &Env, problem: &Problem, salvage: &Salvage, log: &KernLog) -> Output {
    log.error(&problem.lines(PATH));
    generate::invalid(problem, salvage, origin(env))
}

fn origin(env: &Env) -> Origin<'_> {
    Origin {
        source: PATH,
        node: env.node.as_deref(),
        memory: env.read_memory(),
    }
}

/// Writes the gates of the default services before any configuration is opened. Then no datastore starts by itself,
/// whatever happens to this process while it reads: a disk that does not respond, systemd's time-out, a bug. The
/// configuration's own gates replace them. `None` if nothing is configured.
fn write_default_gates(env: &Env, log: &KernLog) -> Option<Tree> {
    if !source::is_configured(env) {
        return None;
    }
    let gates = generate::default_gates(origin(env));
    match write::write(&env.normal, &gates) {
        Ok(()) => Some(gates),
        Err(error) => {
            log.error(&format!("before the configuration is read: {error}"));
            None
        }
    }
}

/// Writes the gates first, so that they exist even if the file system then fills up. Skips gates that are identical to
/// the default ones already written (`before`).
fn write(env: &Env, output: &Output, before: Option<Tree>) -> Result<(), WriteError> {
    let Output { gates, units } = output;
    write::remove_stale(&env.normal, &[gates, units])?;
    if gates.len() + units.len() == 0 {
        return Ok(());
    }
    match before {
        Some(before) => write::replace(&env.normal, &gates.beyond(&before))?,
        None => write::write(&env.normal, gates)?,
    }
    write::write(&env.normal, units)
}

//! The units of a configuration that cannot be used: one of them fails, and says why.

use two_node_ha_config::{ConfigError, Fallback, NoUsableConfig};

use super::{Origin, k8s, volume};
use crate::salvage::Salvage;
use crate::tree::Tree;
use crate::unit::{DROP_IN, Unit};

const CONFIG_ERROR: &str = "two-node-ha-config-error.service";

/// The recovery instructions for the operator if no agent is running.
const THEN_START: &str = "Correct the file, look at it with `two-node-ha check`, then run\n\
     `systemctl daemon-reload` and `systemctl start two-node-ha-k8s`, or reboot.";
/// The recovery instructions for the operator if an agent is running.
const THEN_RESTART: &str = "Correct the file, look at it with `two-node-ha check`, then run\n\
     `systemctl daemon-reload` and `systemctl restart two-node-ha-k8s`.";

/// Why the configuration cannot be used.
#[derive(Debug, Clone)]
pub struct Problem {
    broken: ConfigError,
    /// Why the accepted configuration, if one exists, cannot serve as a fallback.
    accepted: Option<String>,
}

impl From<NoUsableConfig> for Problem {
    fn from(NoUsableConfig { broken, accepted }: NoUsableConfig) -> Self {
        Self { broken, accepted }
    }
}

impl Problem {
    /// The error of the file in `/etc`, without an accepted configuration.
    pub fn new(broken: ConfigError) -> Self {
        Self {
            broken,
            accepted: None,
        }
    }

    /// A problem without a line number: a value that cannot be written into a unit.
    pub fn other(why: String) -> Self {
        Self::new(ConfigError::Unusable(why))
    }

    /// The full error report. It never quotes the configuration, because it goes into a world-readable unit file.
    pub fn report(&self) -> String {
        let note = self.accepted.as_ref().map_or_else(String::new, |why| {
            format!("note: nor can the configuration that was accepted last be used: {why}\n")
        });
        format!("{}{note}", self.broken.public())
    }

    /// One line for each error, for the kernel's log.
    pub fn lines(&self, source: &str) -> String {
        let mut out = String::new();
        match &self.broken {
            ConfigError::Invalid(diagnostics) => {
                for d in diagnostics.items() {
                    let (line, column, message) = (d.line, d.column, d.public());
                    out.push_str(&format!("{source}:{line}:{column}: {message}\n"));
                }
            }
            ConfigError::Unusable(why) | ConfigError::OtherDisk(why) => {
                out.push_str(&format!("{source}: {why}\n"))
            }
            ConfigError::Missing { .. } => out.push_str(&format!("{source}: it is not there\n")),
        }
        if let Some(why) = &self.accepted {
            out.push_str(&format!("{source}: {why}\n"));
        }
        out
    }
}

/// Writes the failing unit, and the units that keep the agent and DRBD's own units from starting.
pub fn write(tree: &mut Tree, problem: &Problem, salvage: &Salvage, origin: Origin<'_>) {
    let what = "Kubernetes stays off";
    let report = format!("{}\n{THEN_START}\n", problem.report());
    failing_unit(tree, what, &report, origin);

    // The agent is not enabled, but the failover unit could still pull it in, so make it require the failing unit. A
    // running agent is unaffected: a half-edited file must not undo a failover.
    let mut agent = Unit::new(
        origin.source,
        "No agent while the configuration is invalid.",
    );
    agent.set("Requires", CONFIG_ERROR);
    agent.set("After", CONFIG_ERROR);
    tree.file(format!("{}.d/{DROP_IN}", k8s::AGENT), agent.finish());

    // `masks` fails only for an overlong resource name, which `Salvage` rejects. Even then, the error unit would matter
    // more than the masks.
    let _ = volume::masks(tree, &salvage.resource);
}

/// Adds the unit that reports the error, for a node that keeps running on the last accepted configuration.
pub fn write_beside(tree: &mut Tree, fallback: &Fallback, origin: Origin<'_>) {
    let mut report = format!(
        "{}\nNothing that runs is changed: this node continues with {}\n({}).\n\n",
        fallback.broken.public(),
        fallback.accepted_in_words(),
        fallback.accepted,
    );
    let changed = fallback.changed();
    if !changed.is_empty() {
        report.push_str(&changed);
        report.push('\n');
    }
    match fallback.broken {
        ConfigError::Missing { .. } => report.push_str(&format!(
            "To put it back: `cp {accepted} {source}`, then `systemctl daemon-reload`.\n\
             To take two-node-ha off this node: two-node-ha remove\n\
             see two-node-ha-runbook(7), \"A node is to go on without two-node-ha\".\n",
            accepted = fallback.accepted,
            source = origin.source,
        )),
        // That file is valid, and waits for `apply`.
        ConfigError::OtherDisk(_) => return,
        ConfigError::Unusable(_) | ConfigError::Invalid(_) => {
            report.push_str(THEN_RESTART);
            report.push('\n');
        }
    }
    failing_unit(tree, "the last accepted one is used", &report, origin);
}

/// Writes a unit that prints the error and fails. The text is embedded as the standard input of `cat`, so the unit
/// needs neither the configuration nor our programs, and shows exactly the error that the generator saw.
fn failing_unit(tree: &mut Tree, what: &str, report: &str, origin: Origin<'_>) {
    let mut unit = Unit::new(
        origin.source,
        "Fails on purpose, so that `systemctl --failed` and the journal show the error.",
    );
    unit.set(
        "Description",
        &format!("two-node-ha: the configuration is invalid, {what}"),
    );
    unit.set(
        "Documentation",
        "man:two-node-ha.toml(5) man:two-node-ha-generator(8)",
    );
    unit.section("Service");
    unit.set("Type", "oneshot");
    unit.set("ExecStart", "/bin/cat");
    unit.set("ExecStart", "/bin/false");
    unit.set("SyslogIdentifier", "two-node-ha-config");
    unit.set("SyslogLevel", "err");
    unit.comment("A line of the file that begins with <1> is not a priority.");
    unit.set("SyslogLevelPrefix", "no");
    unit.set("StandardOutput", "journal+console");
    unit.set("StandardInput", "data");
    for line in input_text(report) {
        unit.set("StandardInputText", &line);
    }
    tree.file(CONFIG_ERROR.to_owned(), unit.finish());
    tree.symlink(
        format!("multi-user.target.wants/{CONFIG_ERROR}"),
        format!("../{CONFIG_ERROR}"),
    );
}

/// Values of `StandardInputText=`, one for each line: systemd adds the newline. systemd undoes the C escapes first and
/// the specifiers second, so the C escapes are the outer ones.
fn input_text(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines() {
        if line.is_empty() {
            // An empty `StandardInputText=` would reset the text, so append the blank line to the previous one.
            if let Some(last) = lines.last_mut() {
                last.push_str("\\n");
            }
            continue;
        }
        let mut out = String::with_capacity(line.len() + 8);
        for (i, c) in line.char_indices() {
            match c {
                '\\' => out.push_str("\\\\"),
                '%' => out.push_str("%%"),
                '\t' => out.push_str("\\t"),
                // systemd removes blanks at the ends of a value.
                ' ' if i == 0 || i + 1 == line.len() => out.push_str("\\x20"),
                // Control characters could be interpreted by a terminal, and no unit file can have them.
                c if c.is_control() => out.push('\u{fffd}'),
                c => out.push(c),
            }
        }
        lines.push(out);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_survives_what_systemd_does_to_it() {
        let text = " --> 100%\\n\n\n\tx\u{1b}[31m ";
        assert_eq!(
            input_text(text),
            ["\\x20--> 100%%\\\\n\\n", "\\tx\u{fffd}[31m\\x20"]
        );
    }

    #[test]
    fn no_line_can_reset_the_text_or_end_in_a_continuation() {
        for line in input_text("\n\na\n\n\\\n%\n\\\\") {
            assert!(!line.is_empty());
            let trailing = line.chars().rev().take_while(|c| *c == '\\').count();
            assert_eq!(trailing % 2, 0, "{line:?}");
        }
    }
}

//! The model as commands of pcs 0.11 and 0.12, which change a copy of the CIB and push it in one step.
//!
//! Every user of a machine can read the arguments of its programs (`ps`), and pcs accepts a fence device's parameters
//! only as arguments. So the devices are added to the copy as XML, which `cibadmin` reads from its standard input.

use super::operations::{assignments, operation, pairs};
use super::{Constraint, FENCE, Model, Resource, cib};

/// The end of the here-document. No line of the XML is this word, since line breaks in values are escaped.
const END: &str = "END";

/// A shell script.
#[must_use]
pub fn render(m: &Model) -> String {
    let mut out = String::from("#!/bin/sh\n");
    out += &super::super::header(
        "pacemaker --format pcs",
        "a shell on one node of a cluster that has none of these resources yet.",
    );
    out +=
        "set -eu\numask 077\ncib=$(mktemp)\ntrap 'rm -f \"$cib\"' EXIT\npcs cluster cib \"$cib\"\n";
    for r in m.resources.iter().filter(|r| r.class != FENCE) {
        create(&mut out, r);
    }
    if let Some(devices) = cib::fence_devices(m) {
        out += "# Not by pcs: everybody could read the passwords among its arguments.\n";
        out +=
            "CIB_file=\"$cib\" cibadmin --modify --allow-create --scope configuration --xml-pipe ";
        out += &format!("<<'{END}'\n{devices}{END}\n");
    }
    for clone in &m.clones {
        line(
            &mut out,
            &format!("resource promotable {} {}", clone.of, clone.id),
            |out| {
                // pcs sets `promotable` itself.
                let meta: Vec<_> = clone
                    .meta
                    .iter()
                    .filter(|(name, _)| name != "promotable")
                    .cloned()
                    .collect();
                pairs(out, "meta", &meta);
            },
        );
    }
    for c in &m.constraints {
        let words = match c {
            Constraint::Colocation {
                id,
                what,
                what_role,
                with,
                role,
            } => {
                let [own, role] =
                    [what_role, role].map(|role| role.map(|r| format!("{r} ")).unwrap_or_default());
                format!("constraint colocation add {own}{what} with {role}{with} INFINITY id={id}")
            }
            Constraint::Order {
                id,
                kind,
                first: (first, action),
                then: (then, next),
            } => {
                format!("constraint order {action} {first} then {next} {then} kind={kind} id={id}")
            }
            Constraint::NeedsScore {
                id,
                clone,
                primitive,
            } => format!(
                "constraint location {clone} rule constraint-id={id} role=Promoted score=-INFINITY 'not_defined master-{primitive}'"
            ),
            Constraint::Never { id, what, node } => {
                format!("constraint location add {id} {what} {node} -- -INFINITY")
            }
        };
        line(&mut out, &words, |_| {});
    }
    for level in &m.levels {
        let devices = level.devices.join(" ");
        let mut words = format!("stonith level add {} {} {devices}", level.index, level.node);
        // pcs knows only devices that are resources.
        if level.id.ends_with(super::fencing::WATCHDOG) {
            words += " --force";
        }
        line(&mut out, &words, |_| {});
    }
    line(&mut out, "property set", |out| {
        assignments(out, &m.properties);
    });
    out += "pcs cluster cib-push \"$cib\" --config\n";
    out
}

fn line(out: &mut String, words: &str, more: impl FnOnce(&mut String)) {
    *out += "pcs -f \"$cib\" ";
    *out += words;
    more(out);
    out.push('\n');
}

fn create(out: &mut String, r: &Resource) {
    let provider = r.provider.map(|p| format!(":{p}")).unwrap_or_default();
    let words = format!("resource create {} {}{provider}:{}", r.id, r.class, r.agent);
    line(out, &words, |out| {
        assignments(out, &r.params);
        if !r.operations.is_empty() {
            *out += " op";
        }
        for o in &r.operations {
            operation(out, "", o);
        }
        pairs(out, "meta", &r.meta);
    });
}

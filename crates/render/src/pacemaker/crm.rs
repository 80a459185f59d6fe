//! The model as a file for `crm configure load update FILE`, with crmsh 4.4 and 5.0.

use super::operations::{assignments, operation, pairs};
use super::{Constraint, Model, Resource};

/// Renders the lines for crmsh.
///
/// # Errors
///
/// If a value is not ASCII: crmsh (tried with 4.4 and 5.0) writes such letters into the CIB as the text `&#233;`, so
/// that a password silently becomes another one.
pub fn render(m: &Model) -> Result<String, String> {
    for r in &m.resources {
        if let Some((name, _)) = r.params.iter().find(|(_, value)| !value.is_ascii()) {
            return Err(format!(
                "crmsh garbles values with letters outside of ASCII, as {name} of {} has; use --format cib-xml",
                r.id
            ));
        }
    }
    // The header omits `--format`: crmsh turns comments into XML comments, which must not contain `--`.
    let mut out = super::super::header(
        "pacemaker",
        "a file for `crm configure load update FILE` on one node.",
    );
    for r in &m.resources {
        primitive(&mut out, r);
    }
    for clone in &m.clones {
        out += &format!("clone {} {}", clone.id, clone.of);
        pairs(&mut out, "meta", &clone.meta);
        out.push('\n');
    }
    for c in &m.constraints {
        out += &match c {
            Constraint::Colocation {
                id,
                what,
                what_role,
                with,
                role,
            } => {
                let [own, role] =
                    [what_role, role].map(|role| role.map(|r| format!(":{r}")).unwrap_or_default());
                format!("colocation {id} INFINITY: {what}{own} {with}{role}\n")
            }
            Constraint::Order {
                id,
                kind,
                first: (first, action),
                then: (then, next),
            } => format!("order {id} {kind}: {first}:{action} {then}:{next}\n"),
            Constraint::NeedsScore {
                id,
                clone,
                primitive,
            } => format!(
                "location {id} {clone} rule $role=Promoted -INFINITY: not_defined master-{primitive}\n"
            ),
            Constraint::Never { id, what, node } => {
                format!("location {id} {what} -INFINITY: {node}\n")
            }
        };
    }
    if !m.levels.is_empty() {
        out += "fencing_topology";
        // One line for each node, with its levels in order.
        for levels in m.levels.chunk_by(|a, b| a.node == b.node) {
            let devices: Vec<_> = levels.iter().map(|l| l.devices.join(",")).collect();
            out += &format!(" \\\n    {}: {}", levels[0].node, devices.join(" "));
        }
        out.push('\n');
    }
    out += "property cib-bootstrap-options:";
    assignments(&mut out, &m.properties);
    out.push('\n');
    Ok(out)
}

fn primitive(out: &mut String, r: &Resource) {
    let provider = r.provider.map(|p| format!(":{p}")).unwrap_or_default();
    *out += &format!("primitive {} {}{provider}:{}", r.id, r.class, r.agent);
    pairs(out, "params", &r.params);
    for o in &r.operations {
        operation(out, "op ", o);
    }
    pairs(out, "meta", &r.meta);
    out.push('\n');
}

//! The `configuration` of the CIB as XML, for users of crmsh and of pcs alike.
//!
//! The output is meant for `cibadmin --modify --allow-create --scope configuration --xml-pipe`, which adds and changes
//! elements by their ids and leaves all others alone. The output must never be used with `--replace`, which would
//! delete the constraint by which a DRBD handler keeps an outdated node from becoming primary. Elements of an earlier
//! configuration stay; `two-node-ha apply` deletes them.

use super::{Constraint, FENCE, Model, Operation, Pair, Resource, time};

// The `cibadmin` example uses short options, because an XML comment must not contain `--`.
const HEADER: &str = "\
<!--
  Written by `two-node-ha render pacemaker` from /etc/two-node-ha.toml. To be applied on one node,
  while the cluster runs, by
    two-node-ha render pacemaker | cibadmin -M -c -o configuration -p
-->
";

/// An XML document.
#[must_use]
pub fn render(m: &Model) -> String {
    let mut x = Xml::new();
    x.out += HEADER;
    x.open("configuration", &[]);

    x.open("crm_config", &[]);
    let set = "cib-bootstrap-options";
    x.pairs("cluster_property_set", set, &m.properties);
    x.close("crm_config");

    x.open("resources", &[]);
    for resource in &m.resources {
        if let Some(clone) = m.clones.iter().find(|clone| clone.of == resource.id) {
            x.open("clone", &[("id", &clone.id)]);
            let id = format!("{}-meta_attributes", clone.id);
            x.pairs("meta_attributes", &id, &clone.meta);
            primitive(&mut x, resource);
            x.close("clone");
        } else {
            primitive(&mut x, resource);
        }
    }
    x.close("resources");

    x.open("constraints", &[]);
    for c in &m.constraints {
        constraint(&mut x, c);
    }
    x.close("constraints");

    if !m.levels.is_empty() {
        x.open("fencing-topology", &[]);
        for level in &m.levels {
            let attributes = [
                ("id", level.id.as_str()),
                ("target", &level.node),
                ("index", &level.index.to_string()),
                ("devices", &level.devices.join(",")),
            ];
            x.empty("fencing-level", &attributes);
        }
        x.close("fencing-topology");
    }
    x.close("configuration");
    x.out
}

/// A `configuration` with the fence devices alone; `None` if there are none.
pub(super) fn fence_devices(m: &Model) -> Option<String> {
    let mut devices = m.resources.iter().filter(|r| r.class == FENCE).peekable();
    devices.peek()?;
    let mut x = Xml::new();
    x.open("configuration", &[]);
    x.open("resources", &[]);
    for device in devices {
        primitive(&mut x, device);
    }
    x.close("resources");
    x.close("configuration");
    Some(x.out)
}

fn primitive(x: &mut Xml, r: &Resource) {
    let mut attributes = vec![("id", r.id.as_str()), ("class", r.class)];
    attributes.extend(r.provider.map(|p| ("provider", p)));
    attributes.push(("type", &r.agent));
    x.open("primitive", &attributes);
    if !r.params.is_empty() {
        let id = format!("{}-instance_attributes", r.id);
        x.pairs("instance_attributes", &id, &r.params);
    }
    if !r.meta.is_empty() {
        x.pairs(
            "meta_attributes",
            &format!("{}-meta_attributes", r.id),
            &r.meta,
        );
    }
    x.open("operations", &[]);
    for o in &r.operations {
        operation(x, &r.id, o);
    }
    x.close("operations");
    x.close("primitive");
}

fn operation(x: &mut Xml, resource: &str, o: &Operation) {
    let interval = time(o.interval);
    let id = format!("{resource}-{}-{interval}", o.name);
    let timeout = time(o.timeout);
    let mut attributes = vec![
        ("id", id.as_str()),
        ("name", o.name),
        ("interval", &interval),
        ("timeout", &timeout),
    ];
    attributes.extend(o.role.map(|r| ("role", r)));
    attributes.extend(o.on_fail.map(|f| ("on-fail", f)));
    x.empty("op", &attributes);
}

fn constraint(x: &mut Xml, c: &Constraint) {
    match c {
        Constraint::Colocation {
            id,
            what,
            what_role,
            with,
            role,
        } => {
            let mut attributes = vec![
                ("id", id.as_str()),
                ("score", "INFINITY"),
                ("rsc", what),
                ("with-rsc", with),
            ];
            attributes.extend(what_role.map(|r| ("rsc-role", r)));
            attributes.extend(role.map(|r| ("with-rsc-role", r)));
            x.empty("rsc_colocation", &attributes);
        }
        Constraint::Order {
            id,
            kind,
            first: (first, action),
            then: (then, next),
        } => x.empty(
            "rsc_order",
            &[
                ("id", id),
                ("kind", kind),
                ("first", first),
                ("first-action", action),
                ("then", then),
                ("then-action", next),
            ],
        ),
        Constraint::NeedsScore {
            id,
            clone,
            primitive,
        } => {
            let (rule, score) = (format!("{id}-rule"), format!("master-{primitive}"));
            x.open("rsc_location", &[("id", id), ("rsc", clone)]);
            x.open(
                "rule",
                &[
                    ("id", &rule),
                    ("role", super::PROMOTED),
                    ("score", "-INFINITY"),
                ],
            );
            x.empty(
                "expression",
                &[
                    ("id", &format!("{rule}-expression")),
                    ("attribute", &score),
                    ("operation", "not_defined"),
                ],
            );
            x.close("rule");
            x.close("rsc_location");
        }
        Constraint::Never { id, what, node } => x.empty(
            "rsc_location",
            &[
                ("id", id),
                ("rsc", what),
                ("node", node),
                ("score", "-INFINITY"),
            ],
        ),
    }
}

/// Writes elements, indented.
struct Xml {
    out: String,
    depth: usize,
}

impl Xml {
    fn new() -> Self {
        Self {
            out: String::new(),
            depth: 0,
        }
    }

    fn tag(&mut self, name: &str, attributes: &[(&str, &str)], end: &str) {
        self.out.extend(std::iter::repeat_n("  ", self.depth));
        self.out.push('<');
        self.out.push_str(name);
        for (name, value) in attributes {
            self.out.push(' ');
            self.out.push_str(name);
            self.out.push_str("=\"");
            self.out += &two_node_ha_pacemaker::escape_attribute(value);
            self.out.push('"');
        }
        self.out.push_str(end);
    }

    fn open(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes, ">\n");
        self.depth += 1;
    }

    fn empty(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes, "/>\n");
    }

    fn close(&mut self, name: &str) {
        self.depth = self.depth.saturating_sub(1);
        self.out.extend(std::iter::repeat_n("  ", self.depth));
        self.out.push_str("</");
        self.out.push_str(name);
        self.out.push_str(">\n");
    }

    /// Writes a set of `nvpair`s, each with its own id.
    fn pairs(&mut self, element: &str, id: &str, pairs: &[Pair]) {
        self.open(element, &[("id", id)]);
        for (name, value) in pairs {
            let id = format!("{id}-{name}");
            self.empty("nvpair", &[("id", &id), ("name", name), ("value", value)]);
        }
        self.close(element);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_value_reads_back_as_it_was(value in "[^\\x00-\\x08\\x0b\\x0c\\x0e-\\x1f\u{fffe}\u{ffff}]*") {
            let mut x = Xml::new();
            x.empty("a", &[("b", &value)]);
            let document = roxmltree::Document::parse(&x.out).map_err(|e| TestCaseError::fail(e.to_string()))?;
            prop_assert_eq!(document.root_element().attribute("b"), Some(value.as_str()));
        }
    }
}

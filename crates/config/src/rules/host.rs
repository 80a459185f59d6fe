//! Which of the two nodes this host is.

use crate::identity;
use crate::places::ACCEPTED_NODE;
use crate::reader::{Fault, Reader};
use crate::schema::{Config, Host};

/// The node's index; reports an error if this host is neither node.
pub(crate) fn find(r: &mut Reader<'_>, c: &Config, host: Host<'_>) -> Option<usize> {
    match host {
        Host::Any => None,
        Host::Node(name) => by_name(r, c, name),
        Host::Hostname(name) => by_hostname(r, c, name),
        Host::Known { hostname, node } => match c.nodes.iter().position(|n| n.name == node) {
            Some(known) => as_before(r, c, hostname, known),
            // The nodes were renamed in the file.
            None => by_hostname(r, c, hostname),
        },
    }
}

fn both(c: &Config) -> String {
    format!("`{}` and `{}`", c.nodes[0].name, c.nodes[1].name)
}

fn by_name(r: &mut Reader<'_>, c: &Config, name: &str) -> Option<usize> {
    let this = c.nodes.iter().position(|n| n.name == name);
    if this.is_none() && r.usable(&["node.name"]) {
        let fault = Fault::from(format!("there is no node `{name}` in this file"))
            .public("the node name given for this host is not in this file")
            .help(format!("the nodes are {}", both(c)));
        r.error_at("node.name", 0, fault);
    }
    this
}

/// Returns the node that an agent last used on this host, unless the host now has the other node's name.
fn as_before(r: &mut Reader<'_>, c: &Config, hostname: &str, known: usize) -> Option<usize> {
    let node = &c.nodes[known];
    if node.hostname == hostname {
        return Some(known);
    }
    let other = &c.nodes[1 - known];
    if other.hostname == hostname {
        let fault = Fault::from(format!(
            "this host has run as `{}`, and has the name of `{}` now",
            node.name, other.name
        ))
        .public("this host has run as one of the nodes, and has the name of the other now")
        .help(format!(
            "give it its name back: `hostnamectl set-hostname {}`; if it is to be `{}` from now on, remove \
             {ACCEPTED_NODE} first",
            node.hostname, other.name
        ));
        r.error_at("node.name", 1 - known, fault);
        return None;
    }
    let fault = Fault::from(format!(
        "this host is called `{hostname}`, which is neither of the two nodes; it continues as `{}`, as before",
        node.name
    ))
    .public("this host's name matches neither of the two nodes")
    .help(identity::remedy(node, hostname));
    r.warning_at("node.name", known, fault);
    Some(known)
}

/// The node with that host name.
fn by_hostname(r: &mut Reader<'_>, c: &Config, name: &str) -> Option<usize> {
    let this = c.nodes.iter().position(|n| n.hostname == name);
    if this.is_none() && r.usable(&["node.name", "node.hostname"]) {
        let short = |n: &str| n.split('.').next().unwrap_or_default().to_ascii_lowercase();
        let near = c
            .nodes
            .iter()
            .position(|n| short(&n.hostname) == short(name));
        let help = match near {
            Some(i) => format!(
                "if this host is `{}`, write hostname = \"{name}\" in its [[node]]",
                c.nodes[i].name
            ),
            None => format!("the nodes are {}; name one of them with --node", both(c)),
        };
        let fault = Fault::from(format!(
            "this host is called `{name}`, which is neither of the two nodes"
        ))
        .public("this host's name matches neither of the two nodes")
        .help(help);
        let at = if r.given("node.hostname", near.unwrap_or(0)) {
            "node.hostname"
        } else {
            "node.name"
        };
        r.error_at(at, near.unwrap_or(0), fault);
    }
    this
}

//! Reads the XML of `crm_mon`.

use roxmltree::{Document, Node as Element, ParsingOptions};
use thiserror::Error;

use crate::status::{FailedOperation, FenceEvent, FenceStatus, Node, ResourceInstance, Status};

/// Maximum number of XML nodes, far above any status of two nodes.
const NODES_LIMIT: u32 = 1_000_000;

/// Exit code of Pacemaker's tools when the cluster does not run on this node (`ENOTCONN`).
pub(crate) const NOT_CONNECTED: i32 = 102;

/// Why there is no status.
#[derive(Debug, Error)]
pub enum Error {
    /// The cluster does not run on this node, or not yet.
    #[error("Pacemaker is not running on this node, or has not joined yet: {0}")]
    NotRunning(String),
    /// crm_mon reported a failure.
    #[error("crm_mon failed with code {code}: {message}")]
    Failed {
        /// Pacemaker's exit code.
        code: i32,
        /// Pacemaker's message.
        message: String,
    },
    /// The output is not XML.
    #[error("the output is not XML: {0}")]
    Xml(#[from] roxmltree::Error),
    /// The output is XML, but of another kind than expected.
    #[error("the output is invalid: {0}")]
    Schema(String),
}

/// Parses the text into a tree.
pub(crate) fn document(xml: &str) -> Result<Document<'_>, Error> {
    let options = ParsingOptions {
        nodes_limit: NODES_LIMIT,
        ..ParsingOptions::default()
    };
    Ok(Document::parse_with_options(xml, options)?)
}

/// Reads the output of `crm_mon --output-as=xml -1`.
///
/// # Errors
///
/// If the text is not a valid status, or if it says that crm_mon failed or is not connected.
pub fn parse_crm_mon(xml: &str) -> Result<Status, Error> {
    let document = document(xml)?;
    let root = document.root_element();
    // Before Pacemaker 2.0.3 the root element was `crm_mon`. No supported system is that old.
    if !root.has_tag_name("pacemaker-result") {
        let name = root.tag_name().name();
        return Err(Error::Schema(format!(
            "it begins with <{name}>, not <pacemaker-result>"
        )));
    }
    let complaints = complaints(root);
    let code = child(root, "status")
        .and_then(|s| s.attribute("code"))
        .unwrap_or("0");
    let code: i32 = number("status", "code", code)?;
    if code == NOT_CONNECTED {
        return Err(Error::NotRunning(complaints));
    }
    if code != 0 {
        return Err(Error::Failed {
            code,
            message: complaints,
        });
    }
    // Pacemaker 2.1.5 without a cluster connection was seen to return code 0 and only <errors>.
    let (Some(summary), Some(nodes)) = (child(root, "summary"), child(root, "nodes")) else {
        return Err(Error::NotRunning(complaints));
    };

    let mut status = Status {
        nodes: all(nodes, "node", node)?,
        ..Status::default()
    };
    if let Some(dc) = child(summary, "current_dc").filter(|dc| flag(*dc, "present")) {
        status.dc = dc.attribute("name").map(str::to_owned);
        status.with_quorum = optional_flag(dc, "with_quorum");
    }
    if let Some(options) = child(summary, "cluster_options") {
        status.stonith_enabled = optional_flag(options, "stonith-enabled")
            .or_else(|| optional_flag(options, "fencing-enabled"));
        status.maintenance_mode = flag(options, "maintenance-mode");
        status.no_quorum_policy = options.attribute("no-quorum-policy").map(str::to_owned);
    }
    for node in &mut status.nodes {
        let list_own = |section| {
            let all = child(root, section)
                .into_iter()
                .flat_map(|all| all.children());
            all.filter(|one| one.attribute("name") == Some(&node.name))
                .flat_map(|own| own.children())
        };
        node.promotable = list_own("node_attributes")
            .filter_map(read_promotable)
            .collect();
        node.failed_too_often = list_own("node_history")
            .filter_map(read_failed_too_often)
            .collect();
    }
    if let Some(resources) = child(root, "resources") {
        collect(resources, None, None, &mut status.resources)?;
    }
    if let Some(failures) = child(root, "failures") {
        status.failures = all(failures, "failure", failure)?;
    }
    if let Some(bans) = child(root, "bans") {
        let ids = bans.children().filter_map(|ban| ban.attribute("id"));
        status.bans = ids.map(str::to_owned).collect();
    }
    if let Some(history) = child(root, "fence_history") {
        status.fence_history = all(history, "fence_event", fence_event)?;
    }
    Ok(status)
}

/// The text of `<errors>`, else the status's message.
fn complaints(root: Element<'_, '_>) -> String {
    let Some(status) = child(root, "status") else {
        return String::new();
    };
    let errors: Vec<_> = status
        .descendants()
        .filter(|e| e.has_tag_name("error"))
        .filter_map(|e| e.text())
        .map(str::trim)
        .collect();
    if errors.is_empty() {
        status.attribute("message").unwrap_or_default().to_owned()
    } else {
        errors.join("; ")
    }
}

/// Collects the resources in clones and groups; unknown elements are skipped.
fn collect(
    parent: Element<'_, '_>,
    clone: Option<&str>,
    group: Option<&str>,
    instances: &mut Vec<ResourceInstance>,
) -> Result<(), Error> {
    for element in parent.children().filter(Element::is_element) {
        match element.tag_name().name() {
            "resource" => resource(element, clone, instances)?,
            // Clones contain groups, groups contain resources, and nothing is nested deeper.
            "clone" if clone.is_none() && group.is_none() => {
                collect(element, Some(required(element, "id")?), None, instances)?;
            }
            "group" if group.is_none() => {
                collect(element, clone, Some(required(element, "id")?), instances)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn resource(
    element: Element<'_, '_>,
    clone: Option<&str>,
    instances: &mut Vec<ResourceInstance>,
) -> Result<(), Error> {
    let instance = ResourceInstance {
        id: required(element, "id")?.to_owned(),
        agent: required(element, "resource_agent")?.to_owned(),
        active: flag(element, "active"),
        failed: flag(element, "failed"),
        blocked: flag(element, "blocked"),
        managed: flag(element, "managed"),
        changing: matches!(element.attribute("role"), Some("Starting" | "Stopping")),
        promoted: matches!(element.attribute("role"), Some("Promoted" | "Master")),
        node: None,
        clone: clone.map(str::to_owned),
    };
    let nodes = all(element, "node", |node| {
        Ok(required(node, "name")?.to_owned())
    })?;
    if nodes.is_empty() {
        instances.push(instance);
    } else {
        instances.extend(nodes.into_iter().map(|node| ResourceInstance {
            node: Some(node),
            ..instance.clone()
        }));
    }
    Ok(())
}

fn node(element: Element<'_, '_>) -> Result<Node, Error> {
    Ok(Node {
        name: required(element, "name")?.to_owned(),
        id: required(element, "id")?.to_owned(),
        online: required_flag(element, "online")?,
        // Pacemaker also says that of every node that is joining.
        standby: (flag(element, "standby") || flag(element, "standby_onfail"))
            && !flag(element, "pending"),
        unclean: required_flag(element, "unclean")?,
        pending: flag(element, "pending"),
        maintenance: flag(element, "maintenance"),
        expected_up: required_flag(element, "expected_up")?,
        promotable: Vec::new(),
        failed_too_often: Vec::new(),
    })
}

/// The resource, if this node attribute is a promotion score above 0.
fn read_promotable(attribute: Element<'_, '_>) -> Option<String> {
    let resource = attribute.attribute("name")?.strip_prefix("master-")?;
    let score = attribute.attribute("value")?;
    (score != "0" && !score.starts_with('-')).then(|| resource.to_owned())
}

/// The resource, if its history has as many failures as it may have. A threshold of 0 is none.
fn read_failed_too_often(history: Element<'_, '_>) -> Option<String> {
    let read = |name| match history.attribute(name)? {
        "INFINITY" => Some(u32::MAX),
        number => number.parse().ok(),
    };
    let has_reached = (1..=read("fail-count")?).contains(&read("migration-threshold")?);
    history
        .attribute("id")
        .filter(|_| has_reached)
        .map(str::to_owned)
}

fn failure(element: Element<'_, '_>) -> Result<FailedOperation, Error> {
    let operation = element
        .attribute("op_key")
        .or_else(|| element.attribute("id"));
    Ok(FailedOperation {
        operation: operation.unwrap_or_default().to_owned(),
        node: required(element, "node")?.to_owned(),
        exit_reason: element
            .attribute("exitreason")
            .unwrap_or_default()
            .to_owned(),
    })
}

pub(crate) fn fence_event(element: Element<'_, '_>) -> Result<FenceEvent, Error> {
    Ok(FenceEvent {
        target: required(element, "target")?.to_owned(),
        action: required(element, "action")?.to_owned(),
        status: FenceStatus::parse(required(element, "status")?),
        delegate: element.attribute("delegate").map(str::to_owned),
        completed: element.attribute("completed").map(str::to_owned),
        reason: element.attribute("exit-reason").map(str::to_owned),
    })
}

fn child<'a, 'i>(parent: Element<'a, 'i>, name: &str) -> Option<Element<'a, 'i>> {
    parent.children().find(|element| element.has_tag_name(name))
}

fn all<'a, 'i: 'a, T>(
    parent: Element<'a, 'i>,
    name: &str,
    read: impl Fn(Element<'a, 'i>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    parent
        .children()
        .filter(|element| element.has_tag_name(name))
        .map(read)
        .collect()
}

pub(crate) fn required<'a>(element: Element<'a, '_>, name: &str) -> Result<&'a str, Error> {
    element.attribute(name).ok_or_else(|| {
        Error::Schema(format!(
            "<{}> has no attribute `{name}`",
            element.tag_name().name()
        ))
    })
}

/// Reads an attribute that must not be guessed: fencing depends on it.
fn required_flag(element: Element<'_, '_>, name: &str) -> Result<bool, Error> {
    required(element, name)?;
    optional_flag(element, name).ok_or_else(|| {
        Error::Schema(format!(
            "`{name}` of <{}> is not a boolean",
            element.tag_name().name()
        ))
    })
}

fn flag(element: Element<'_, '_>, name: &str) -> bool {
    optional_flag(element, name).unwrap_or(false)
}

fn optional_flag(element: Element<'_, '_>, name: &str) -> Option<bool> {
    match element.attribute(name) {
        Some("true" | "1") => Some(true),
        Some("false" | "0") => Some(false),
        _ => None,
    }
}

fn number(element: &str, name: &str, value: &str) -> Result<i32, Error> {
    value.parse().map_err(|_| {
        Error::Schema(format!(
            "`{name}` of <{element}> is `{value}`, not a number"
        ))
    })
}

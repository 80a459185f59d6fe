//! Recognises the change that gives a mounted volume or a running DRBD our resource agent, and nothing else.
//!
//! Pacemaker restarts a resource whose agent has changed, unless it forgets that resource and finds it again. Meanwhile
//! it has to leave all resources alone, since it would stop those that depend on the forgotten one.

use roxmltree::Node as Element;

use crate::drift::Drift;

/// The id of the defaults that have Pacemaker leave the resources alone.
const SUSPENSION: &str = "two-node-ha-swap";
const PROVIDER: &str = "two-node-ha";
/// Our resource agents that take over a resource as it runs.
const AGENTS: [&str; 2] = ["drbd", "volume"];
/// The parameters that only `ocf:heartbeat:Filesystem` has.
pub(crate) const OF_FILESYSTEM: [&str; 3] = ["term_signals", "force_unmount", "fast_stop"];

/// A `<configuration>` that has Pacemaker leave all resources alone until `end`, a time in the form of ISO 8601.
#[must_use]
pub fn render_suspension(end: &str) -> String {
    format!(
        "<configuration><rsc_defaults><meta_attributes id=\"{SUSPENSION}\" score=\"INFINITY\">\
         <rule id=\"{SUSPENSION}-rule\" score=\"INFINITY\">\
         <date_expression id=\"{SUSPENSION}-lifetime\" operation=\"lt\" end=\"{end}\"/></rule>\
         <nvpair id=\"{SUSPENSION}-is-managed\" name=\"is-managed\" value=\"false\"/>\
         </meta_attributes></rsc_defaults></configuration>"
    )
}

/// The patch that takes [`render_suspension`] back.
#[must_use]
pub fn render_resumption() -> String {
    format!(
        "<diff format=\"2\"><change operation=\"delete\" \
         path=\"/cib/configuration/rsc_defaults/meta_attributes[@id='{SUSPENSION}']\"/></diff>"
    )
}

/// Whether this difference gives a resource one of our resource agents.
#[must_use]
pub fn is_new_agent(drift: &Drift) -> bool {
    drift.what == "provider" && drift.wanted.as_deref() == Some(PROVIDER)
}

/// Returns the resources whose agents can be swapped while they run, or whose swap may have been interrupted. The differences
/// of a swap then no longer count as restarts.
pub(crate) fn find(
    cib: Element<'_, '_>,
    model: Element<'_, '_>,
    drifts: &mut Vec<Drift>,
) -> Vec<String> {
    let left = (cib.descendants()).find(|one| one.attribute("id") == Some(SUSPENSION));
    let is_part = |drift: &Drift| match drift.what.as_str() {
        "provider" => true,
        "type" => drift.now.as_deref() == Some("Filesystem"),
        name => OF_FILESYSTEM.contains(&name),
    };
    let ours = (model.descendants()).filter(|one| {
        one.attribute("type")
            .is_some_and(|agent| AGENTS.contains(&agent))
    });
    let (mut swapped, is_begun) = (Vec::new(), !drifts.iter().any(is_new_agent));
    for id in ours.filter_map(|one| one.attribute("id")) {
        let mut own = Vec::from_iter(
            drifts
                .iter_mut()
                .filter(|one| one.owner.as_deref() == Some(id)),
        );
        let is_due = left.is_some() || own.iter().any(|one| is_new_agent(one));
        if is_due && own.iter().all(|one| !one.restarts || is_part(one)) {
            own.iter_mut().for_each(|one| one.restarts = false);
            swapped.push(id.to_owned());
        }
    }
    drifts.extend(
        left.filter(|_| is_begun && !swapped.is_empty())
            .map(|left| Drift {
                what: format!("{SUSPENSION}, which an interrupted `apply` has left,"),
                ..Drift::surplus(left)
            }),
    );
    swapped
}

//! Recognises the change that gives a mounted volume another resource agent, and nothing else.
//!
//! Pacemaker restarts a resource whose agent has changed, unless it forgets that resource and finds it again. Meanwhile
//! it has to leave all resources alone, since it would stop those that depend on the forgotten one.

use roxmltree::Node as Element;

use crate::drift::Drift;

/// The id of the defaults that have Pacemaker leave the resources alone.
const SUSPENSION: &str = "two-node-ha-swap";
/// Our resource agent for the volume.
const AGENT: &str = "volume";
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

/// Whether this difference gives the volume our resource agent.
#[must_use]
pub fn is_new_agent(drift: &Drift) -> bool {
    drift.what == "type" && drift.wanted.as_deref() == Some(AGENT)
}

/// Returns the resource whose agent can be swapped while it runs, or whose swap was interrupted. The differences of a swap
/// then no longer count as restarts.
pub(crate) fn find(
    cib: Element<'_, '_>,
    model: Element<'_, '_>,
    drifts: &mut Vec<Drift>,
) -> Option<String> {
    let mut wanted = model.descendants();
    let volume = wanted.find(|one| one.attribute("type") == Some(AGENT))?;
    let id = volume.attribute("id")?;
    let is_own = |drift: &Drift| drift.owner.as_deref() == Some(id);
    let is_part = |drift: &Drift| match drift.what.as_str() {
        "provider" => true,
        "type" => drift.now.as_deref() == Some("Filesystem"),
        name => OF_FILESYSTEM.contains(&name),
    };
    let mut restarting = drifts.iter().filter(|one| is_own(one) && one.restarts);
    if !restarting.all(is_part) {
        return None;
    }
    if drifts.iter().any(is_new_agent) {
        let own = drifts.iter_mut().filter(|one| is_own(one));
        own.for_each(|one| one.restarts = false);
    } else {
        let mut all = cib.descendants();
        let left = all.find(|one| one.attribute("id") == Some(SUSPENSION))?;
        drifts.push(Drift {
            what: format!("{SUSPENSION}, which an interrupted `apply` has left,"),
            ..Drift::surplus(left)
        });
    }
    Some(id.to_owned())
}

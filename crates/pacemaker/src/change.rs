//! The single change that brings a cluster's configuration to a wanted one. Missing elements are added, differing ones
//! are changed, and elements of this project that are no longer wanted are deleted. Everything else stays.

use std::collections::{HashMap, HashSet};

use roxmltree::{Node as Element, NodeId};

use crate::drift::{Drift, carries_datastore, of};
use crate::obsolete::{Obsolete, is_resource, key, outermost};
use crate::parse::{Error, document};
use crate::patch::Patch;
use crate::swap;

/// The result of [`change`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The differences, one by one; none if everything is as wanted.
    pub drifts: Vec<Drift>,
    /// Deleted resources that hold the volume or the voter. These resources have to be stopped first: Pacemaker would
    /// start their replacements beside them.
    pub stops: Vec<String>,
    /// The resources that get another agent while they run: see [`swap`].
    pub swaps: Vec<String>,
    /// The reasons why the change cannot be made.
    pub held: Vec<Blocker>,
    /// The whole change, for `cibadmin --patch --xml-pipe`. The patch may contain the passwords of fence devices.
    pub patch: String,
}

/// Somebody else's constraint or fencing level that names a resource which is to be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// The constraint's id.
    pub constraint: String,
    /// The resource's id.
    pub resource: String,
}

/// Computes the change that adds all of `wanted` (a `<configuration>`) to `cib` (a whole CIB or its `<configuration>`),
/// and removes the elements that this project added for an earlier configuration.
///
/// # Errors
///
/// If one of them is not XML, or `cib` has no `<configuration>`.
pub fn change(cib: &str, wanted: &str) -> Result<Change, Error> {
    let (cib, model) = (document(cib)?, document(wanted)?);
    let configuration = cib
        .descendants()
        .find(|element| element.has_tag_name("configuration"))
        .ok_or_else(|| Error::Schema("it has no <configuration>".into()))?;
    let obsolete = Obsolete::new(configuration, model.root_element());
    let former = obsolete.former_resources();
    let (follow, held) = obsolete.constraints_naming(&former);
    let mut gone = former.clone();
    gone.extend(obsolete.leftovers(&former));
    gone.extend(follow);
    let mut gone = outermost(gone);

    let within = |all: &[Element<'_, '_>]| -> HashSet<NodeId> {
        all.iter()
            .flat_map(|e| e.descendants())
            .map(|e| e.id())
            .collect()
    };
    let leaves = within(&gone);
    let stays = configuration
        .descendants()
        .filter(|e| !leaves.contains(&e.id()));
    let mut work = Work {
        there: stays.filter_map(|e| Some((key(e)?, e))).collect(),
        text: wanted,
        drifts: gone.iter().map(|e| Drift::surplus(*e)).collect(),
        patch: Patch::default(),
        replaced: Vec::new(),
    };
    work.compare(model.root_element(), configuration);
    // Also delete elements whose id a new element reuses, such as an old `master` that becomes a `clone`.
    gone.extend(std::mem::take(&mut work.replaced));
    for element in outermost(gone) {
        work.patch.delete(element);
    }
    let stops = former
        .iter()
        .filter(|resource| resource.descendants().any(carries_datastore));
    let id = |element: &Element<'_, '_>| element.attribute("id").unwrap_or_default().to_owned();
    Ok(Change {
        swaps: swap::find(configuration, model.root_element(), &mut work.drifts),
        stops: stops.map(|resource| id(&topmost(*resource))).collect(),
        held: held
            .iter()
            .map(|constraint| Blocker {
                constraint: id(constraint),
                resource: former
                    .iter()
                    .map(id)
                    .find(|id| names(*constraint, id))
                    .unwrap_or_default(),
            })
            .collect(),
        drifts: work.drifts,
        patch: work.patch.text(),
    })
}

/// The outermost clone around the resource, or the resource itself: the element that constraints can name.
fn topmost<'a, 'i>(resource: Element<'a, 'i>) -> Element<'a, 'i> {
    let around = resource.ancestors().filter(|e| is_resource(*e));
    around.last().unwrap_or(resource)
}

fn names(constraint: Element<'_, '_>, resource: &str) -> bool {
    let mut attributes = constraint.descendants().flat_map(|e| e.attributes());
    // A fencing level has several devices in one attribute.
    attributes.any(|attribute| attribute.value().split(',').any(|name| name == resource))
}

struct Work<'a, 'i> {
    /// The existing CIB elements that are kept.
    there: HashMap<(&'a str, &'a str), Element<'a, 'i>>,
    /// The text of the wanted configuration.
    text: &'a str,
    drifts: Vec<Drift>,
    patch: Patch<'a, 'i>,
    replaced: Vec<Element<'a, 'i>>,
}

impl<'a, 'i> Work<'a, 'i> {
    /// Compares the children of `wanted` with those of `there`.
    fn compare(&mut self, wanted: Element<'a, 'i>, there: Element<'a, 'i>) {
        for child in wanted.children().filter(Element::is_element) {
            let tag = child.tag_name().name();
            let Some(key) = key(child) else {
                // An element without an id is a section, such as `<resources>`, and is matched by its tag.
                match there.children().find(|e| e.has_tag_name(tag)) {
                    Some(section) => self.compare(child, section),
                    None => {
                        self.create(there, child);
                        let inner = child.children().filter(Element::is_element);
                        self.drifts
                            .extend(inner.map(|e| of(e, None, e.attribute("value"), None)));
                    }
                }
                continue;
            };
            let Some(now) = self.there.get(&key).copied() else {
                let replaces = self.create(there, child);
                let drift = of(child, None, child.attribute("value"), None);
                self.drifts.push(Drift {
                    restarts: drift.restarts || replaces,
                    ..drift
                });
                continue;
            };
            let mut changed = Vec::new();
            for attribute in child.attributes() {
                let (name, value) = (attribute.name(), attribute.value());
                let is = now.attribute(name);
                if is != Some(value) {
                    self.drifts.push(of(child, is, Some(value), Some(name)));
                    changed.push((name, value));
                }
            }
            if !changed.is_empty() {
                self.patch.modify(now, &changed);
            }
            self.compare(child, now);
        }
    }

    /// Creates an element; returns whether it replaces a resource.
    fn create(&mut self, within: Element<'a, 'i>, element: Element<'a, 'i>) -> bool {
        self.patch.create(within, element, self.text);
        let ids: HashSet<&str> = element
            .descendants()
            .filter_map(|e| Some(key(e)?.1))
            .collect();
        let others = self.there.iter().filter(|((_, id), _)| ids.contains(id));
        let others: Vec<_> = others.map(|(_, element)| *element).collect();
        let replaces = others.iter().any(|e| is_resource(*e));
        self.replaced.extend(others);
        replaces
    }
}

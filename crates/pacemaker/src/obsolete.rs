//! The elements that this project has added to a cluster's configuration and no longer wants.
//!
//! These elements are recognised by the ids that `two-node-ha render` gives in this version and in all earlier ones, in
//! each of its three formats. Other owners' elements have other ids and stay, with one exception: a parameter that
//! somebody has added by hand to a fence device of ours cannot be told from one of an earlier configuration.

use std::collections::HashSet;

use roxmltree::Node as Element;

use crate::manual_constraint::expires;
use crate::swap::OF_FILESYSTEM;

/// The constraints that are always rendered. The resources that they name are ours.
const CONSTRAINTS: [&str; 4] = [
    "fs_drbd_colo",
    "fs_failover_colo",
    "fs_after_drbd",
    "failover_after_fs",
];

/// The constraints of the storage, which go with it.
const OF_STORAGE: [&str; 5] = [
    "storage_with_voter",
    "storage_not_stale",
    "storage_after_voter",
    "storage_fs_with_drbd",
    "storage_fs_after_drbd",
];

/// The attributes by which a constraint names a resource.
const NAMES: [&str; 4] = ["rsc", "with-rsc", "first", "then"];

/// A property that is only rendered if the configuration asks for it.
const PROPERTY: &str = "cib-bootstrap-options-priority-fencing-delay";

/// The configuration of a cluster, compared with a wanted one.
pub(crate) struct Obsolete<'a, 'i> {
    /// `<configuration>` of the CIB.
    cib: Element<'a, 'i>,
    /// The ids of the wanted resources.
    wanted: HashSet<&'a str>,
    /// The wanted `<configuration>`.
    model: Element<'a, 'i>,
}

impl<'a, 'i> Obsolete<'a, 'i> {
    pub(crate) fn new(cib: Element<'a, 'i>, model: Element<'a, 'i>) -> Self {
        let ids = model.descendants().filter(|e| is_resource(*e));
        Self {
            cib,
            wanted: ids.filter_map(|e| e.attribute("id")).collect(),
            model,
        }
    }

    /// Resources that were renamed, or that the configuration no longer has, each with the clone around it.
    pub(crate) fn former_resources(&self) -> Vec<Element<'a, 'i>> {
        let mut names: HashSet<&str> = HashSet::new();
        for constraint in self.constraints() {
            let id = constraint.attribute("id").unwrap_or_default();
            if CONSTRAINTS.contains(&id) {
                names.extend(NAMES.iter().filter_map(|name| constraint.attribute(*name)));
            }
            names.extend(placed_resource(constraint));
        }
        let resources = self.cib.descendants().filter(|e| is_resource(*e));
        let former = resources.filter(|resource| {
            let id = resource.attribute("id").unwrap_or_default();
            // A clone wraps a single resource, so any unwanted resource inside one of our clones is obsolete.
            let around = resource.parent().filter(|e| is_resource(*e));
            let in_ours = around
                .and_then(|around| around.attribute("id"))
                .is_some_and(|around| self.wanted.contains(around));
            !self.wanted.contains(id)
                && (names.contains(id) || in_ours || self.replaces_wanted(*resource))
        });
        outermost(former.collect())
    }

    /// Whether the resource has the same purpose as a wanted one: the same DRBD resource, the same device, the voter.
    /// Two such resources at once harm each other, whoever has made them; a rename by an earlier version has left such
    /// duplicates.
    fn replaces_wanted(&self, resource: Element<'_, '_>) -> bool {
        let of = |resource: Element<'_, '_>| {
            let agent =
                ["provider", "type"].map(|name| resource.attribute(name).map(str::to_owned));
            let place = match resource.attribute("type")? {
                "drbd" => parameter(resource, "drbd_resource")?,
                "Filesystem" | "volume" => {
                    return Some(([None, None], parameter(resource, "device")?));
                }
                "voter" => String::new(),
                _ => return None,
            };
            Some((agent, place))
        };
        let place = of(resource);
        let mut ours = self
            .model
            .descendants()
            .filter(|e| e.has_tag_name("primitive"));
        place.is_some() && ours.any(|ours| of(ours) == place)
    }

    /// Values, operations and fencing levels that are no longer rendered, in elements that still are.
    pub(crate) fn leftovers(&self, former: &[Element<'a, 'i>]) -> Vec<Element<'a, 'i>> {
        let rendered: HashSet<(&str, &str)> = self.model.descendants().filter_map(key).collect();
        let mut all: Vec<_> = self
            .cib
            .descendants()
            .filter(|e| key(*e).is_some_and(|key| !rendered.contains(&key)))
            .filter(|e| match e.tag_name().name() {
                "nvpair" => self.was_rendered(*e),
                "op" => self
                    .resource_around(*e)
                    .is_some_and(|r| is_our_operation(r, *e)),
                _ => false,
            })
            .collect();
        all.extend(self.levels(former, &rendered));
        all
    }

    fn resource_around(&self, element: Element<'a, 'i>) -> Option<Element<'a, 'i>> {
        let around = element.ancestors().find(|e| e.has_tag_name("primitive"))?;
        let wanted = self.wanted.contains(around.attribute("id")?);
        wanted.then_some(around)
    }

    /// Whether this project may have rendered the `nvpair`, and the current version may omit it.
    fn was_rendered(&self, pair: Element<'a, 'i>) -> bool {
        let [id, name] = ["id", "name"].map(|name| pair.attribute(name).unwrap_or_default());
        if id == PROPERTY {
            return true;
        }
        let (Some(set), Some(resource)) = (pair.parent(), self.resource_around(pair)) else {
            return false;
        };
        let set = set.tag_name().name();
        let owner = resource.attribute("id").unwrap_or_default();
        // Look up the resource agent in the wanted configuration: in earlier versions the voter was a systemd resource.
        let mut today = self.model.descendants();
        let today = today.find(|e| e.has_tag_name("primitive") && e.attribute("id") == Some(owner));
        let Some(today) = today else { return false };
        let may_go = match (today.attribute("class"), today.attribute("type"), set) {
            (Some("stonith"), _, "instance_attributes") => true,
            (_, Some("volume"), "instance_attributes") => {
                name == "options" || OF_FILESYSTEM.contains(&name)
            }
            (_, Some("IPaddr2"), "instance_attributes") => name == "nic",
            (_, Some("voter"), "meta_attributes") => name == "priority",
            _ => false,
        };
        may_go && id == format!("{owner}-{set}-{name}")
    }

    /// The obsolete fencing levels among those that contain only our devices. They are kept if the node also has a
    /// level with somebody else's device, which would otherwise become its only way to be fenced. A level that names a
    /// deleted device would fail, so it is always deleted.
    fn levels(
        &self,
        former: &[Element<'a, 'i>],
        rendered: &HashSet<(&str, &str)>,
    ) -> Vec<Element<'a, 'i>> {
        let former: HashSet<&str> = former.iter().filter_map(|e| e.attribute("id")).collect();
        let of_others = |target: Option<&str>| {
            let mut of_node = self
                .all_levels()
                .filter(|l| l.attribute("target") == target);
            of_node.any(|level| !self.is_our_level(level, &former))
        };
        self.all_levels()
            .filter(|level| key(*level).is_some_and(|key| !rendered.contains(&key)))
            .filter(|level| self.is_our_level(*level, &former))
            .filter(|level| lacks_device(*level, &former) || !of_others(level.attribute("target")))
            .collect()
    }

    fn all_levels(&self) -> impl Iterator<Item = Element<'a, 'i>> {
        let all = self.cib.descendants();
        all.filter(|e| e.has_tag_name("fencing-level") && e.attribute("target").is_some())
    }

    fn is_our_level(&self, level: Element<'_, '_>, former: &HashSet<&str>) -> bool {
        let target = level.attribute("target").unwrap_or_default();
        // crmsh and pcs choose the id themselves.
        let has_witness = self
            .model
            .descendants()
            .any(|e| e.attribute("name") == Some("stonith-watchdog-timeout"));
        level.attribute("id") == Some(&format!("fl-{target}-watchdog"))
            || has_witness && devices(level).eq(["watchdog"])
            || devices(level).all(|device| self.wanted.contains(device) || former.contains(device))
    }

    fn constraints(&self) -> impl Iterator<Item = Element<'a, 'i>> {
        let section = self.cib.children().find(|e| e.has_tag_name("constraints"));
        let all = section.into_iter().flat_map(|section| section.children());
        all.filter(Element::is_element)
    }

    /// Finds the constraints and fencing levels that refer to a resource in `gone`. Returns those that may be deleted
    /// with it, and those that belong to somebody else. Elements of the wanted configuration are in neither list.
    pub(crate) fn constraints_naming(
        &self,
        gone: &[Element<'a, 'i>],
    ) -> (Vec<Element<'a, 'i>>, Vec<Element<'a, 'i>>) {
        let within = gone
            .iter()
            .flat_map(|e| e.descendants().filter(|e| is_resource(*e)));
        let gone: HashSet<&str> = within.filter_map(|e| e.attribute("id")).collect();
        let names = |constraint: &Element<'_, '_>| {
            constraint.descendants().any(|e| {
                let attributes: &[&str] = match e.tag_name().name() {
                    "resource_ref" => &["id"],
                    _ => &NAMES,
                };
                let mut named = attributes.iter().filter_map(|name| e.attribute(*name));
                named.any(|name| gone.contains(name) && !self.wanted.contains(name))
            })
        };
        let levels = self
            .all_levels()
            .filter(|level| lacks_device(*level, &gone) && !self.is_our_level(*level, &gone));
        let rendered: HashSet<(&str, &str)> = self.model.descendants().filter_map(key).collect();
        self.constraints()
            .filter(names)
            .chain(levels)
            .filter(|e| key(*e).is_some_and(|key| !rendered.contains(&key)))
            .partition(|constraint| placed_resource(*constraint).is_some() || expires(*constraint))
    }
}

/// The fence device, address or part of the storage that a constraint of ours places.
fn placed_resource<'a>(constraint: Element<'a, '_>) -> Option<&'a str> {
    if OF_STORAGE.contains(&constraint.attribute("id")?) {
        return constraint.attribute("rsc").or(constraint.attribute("then"));
    }
    let resource = constraint.attribute("rsc")?;
    let suffix = constraint.attribute("id")?.strip_prefix(resource)?;
    let is_address = suffix == "_with_voter" && resource.starts_with("address_");
    (suffix == "_elsewhere" || is_address).then_some(resource)
}

/// The tag and id that identify a CIB element. `None` for references such as `<resource_ref>`, whose `id` names another
/// element.
pub(crate) fn key<'a>(element: Element<'a, '_>) -> Option<(&'a str, &'a str)> {
    let tag = element.tag_name().name();
    let refers = matches!(tag, "resource_ref" | "obj_ref" | "role_ref");
    element
        .attribute("id")
        .filter(|_| !refers)
        .map(|id| (tag, id))
}

pub(crate) fn is_resource(element: Element<'_, '_>) -> bool {
    matches!(element.tag_name().name(), "primitive" | "clone" | "master")
}

/// Removes the elements that are nested in another element of the list.
pub(crate) fn outermost<'a, 'i>(mut all: Vec<Element<'a, 'i>>) -> Vec<Element<'a, 'i>> {
    let chosen: HashSet<_> = all.iter().map(Element::id).collect();
    let mut seen = HashSet::new();
    all.retain(|e| {
        let within = e
            .ancestors()
            .skip(1)
            .any(|around| chosen.contains(&around.id()));
        !within && seen.insert(e.id())
    });
    all
}

/// The devices of a fencing level.
fn devices<'a>(level: Element<'a, '_>) -> impl Iterator<Item = &'a str> {
    level.attribute("devices").unwrap_or_default().split(',')
}

/// Whether the level has one of these deleted devices.
fn lacks_device(level: Element<'_, '_>, former: &HashSet<&str>) -> bool {
    devices(level).any(|device| former.contains(device))
}

fn parameter(resource: Element<'_, '_>, name: &str) -> Option<String> {
    let sets = resource
        .children()
        .filter(|e| e.has_tag_name("instance_attributes"));
    let mut pairs = sets.flat_map(|set| set.children());
    let pair = pairs.find(|pair| pair.attribute("name") == Some(name))?;
    pair.attribute("value").map(str::to_owned)
}

/// Whether this project rendered the operation, possibly with another interval or in another form. An operation with
/// parameters of its own, such as a deeper check, is somebody else's.
fn is_our_operation(resource: Element<'_, '_>, op: Element<'_, '_>) -> bool {
    const RENDERED: [&str; 6] = ["id", "name", "interval", "timeout", "role", "on-fail"];
    let [owner, id, name, interval] = [
        resource.attribute("id"),
        op.attribute("id"),
        op.attribute("name"),
        op.attribute("interval"),
    ]
    .map(Option::unwrap_or_default);
    // Whether any version rendered this interval. DRBD's monitor intervals are configurable, so any value may be ours.
    let ever = match (name, resource.attribute("type")) {
        ("monitor", Some("drbd")) => true,
        ("monitor", Some("Filesystem" | "volume")) => interval == "20s",
        ("monitor", Some("voter" | "two-node-ha-k8s-failover")) => interval == "15s",
        ("monitor", _) => interval == "60s",
        ("start" | "stop" | "promote" | "demote" | "notify", _) => true,
        _ => false,
    };
    // The second form is that of pcs.
    let ids = [
        format!("{owner}-{name}-{interval}"),
        format!("{owner}-{name}-interval-{interval}"),
    ];
    ever && ids.iter().any(|ours| ours == id)
        && !op.children().any(|e| e.is_element())
        && op.attributes().all(|a| RENDERED.contains(&a.name()))
}

//! The constraints that DRBD's fence-peer handlers place in the CIB.
//!
//! A handler on a primary that has lost its peer places a `rsc_location` whose rule forbids the promoted role on every
//! node but its own (drbd-utils, `crm-fence-peer.sh`). The unfence handler deletes the constraint once both disks are
//! up to date again, some time after the end of the resync.
//!
//! Ids and structure are those of drbd-utils' scripts, so that the script's unfence finds our constraints, and ours
//! finds the script's.
//!
//! [`crate::fence`] explains the mark, a version tag that makes concurrent deletion safe.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::time::SystemTime;

use roxmltree::Node as Element;
use serde::{Deserialize, Serialize};

use crate::parse::Error;
use crate::patch::escaped;
use crate::xml::constraints;

/// The beginning of the ids of these constraints; the name of the DRBD resource follows.
const PREFIX: &str = "drbd-fence-by-handler-";

/// One constraint of a fence-peer handler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingConstraint {
    /// The constraint's id: `drbd-fence-by-handler-RESOURCE-CLONE`.
    pub id: String,
    /// The clone that the constraint applies to.
    pub clone: String,
    /// The nodes that may still be promoted.
    pub allowed: Vec<String>,
    /// The mark: a version tag that changes whenever the constraint is placed or renewed. It is stored as the id of the
    /// first rule expression that exempts a node; `None` if there is no such expression.
    pub mark: Option<String>,
}

impl FencingConstraint {
    /// The constraint that allows only `node` to be promoted, as drbd-utils' script would place it.
    #[must_use]
    pub fn new(resource: &str, clone: &str, node: &str) -> Self {
        Self {
            id: format!("{PREFIX}{resource}-{clone}"),
            clone: clone.to_owned(),
            allowed: vec![node.to_owned()],
            mark: Some(format!("{PREFIX}{resource}-expr-{clone}")),
        }
    }

    /// Returns a copy of the constraint with a new, unique mark.
    #[must_use]
    pub fn marked(&self) -> Self {
        self.marked_with(&random_word())
    }

    /// Returns a copy of the constraint with `word` in its mark.
    #[must_use]
    pub fn marked_with(&self, word: &str) -> Self {
        Self {
            mark: Some(format!("{}-expr-{word}-{}", self.stem(), self.clone)),
            ..self.clone()
        }
    }

    /// The id prefix before the clone's name, as `crm-fence-peer.sh` builds it: `drbd-fence-by-handler-r0`, for
    /// example.
    fn stem(&self) -> &str {
        self.id
            .strip_suffix(&self.clone)
            .and_then(|stem| stem.strip_suffix('-'))
            .unwrap_or(&self.id)
    }

    /// Whether the constraint keeps this node from being promoted.
    #[must_use]
    pub fn forbids(&self, node: &str) -> bool {
        !self.allowed.iter().any(|allowed| allowed == node)
    }

    /// Whether this node is the only one that may still be promoted.
    #[must_use]
    pub fn allows_only(&self, node: &str) -> bool {
        !self.allowed.is_empty() && self.allowed.iter().all(|allowed| allowed == node)
    }

    /// The element that creates the constraint. `role` is the schema's name for a promoted instance
    /// ([`crate::Cib::promoted_role`]).
    #[must_use]
    pub fn element(&self, role: &str) -> String {
        let clone = escaped(&self.clone);
        let id = escaped(&self.id);
        let stem = escaped(self.stem());
        let mut expressions = String::new();
        for (index, node) in self.allowed.iter().enumerate() {
            // Follow drbd-utils' ids: crm-fence-peer.sh writes one unnumbered expression, whereas crm-fence-peer.9.sh
            // numbers them.
            let name = match (index, &self.mark) {
                (0, Some(mark)) => escaped(mark),
                (0, None) => format!("{stem}-expr-{clone}"),
                (_, _) => format!("{stem}-expr-{index}-{clone}"),
            };
            expressions += &format!(
                "<expression attribute=\"#uname\" operation=\"ne\" value=\"{}\" id=\"{name}\"/>",
                escaped(node)
            );
        }
        format!(
            "<rsc_location rsc=\"{clone}\" id=\"{id}\"><rule role=\"{}\" score=\"-INFINITY\" \
             id=\"{stem}-rule-{clone}\">{expressions}</rule></rsc_location>",
            escaped(role)
        )
    }

    /// An XPath that matches this constraint only while its mark (version tag) is unchanged.
    #[must_use]
    pub fn path(&self) -> String {
        self.path_with_marks_of(std::slice::from_ref(self))
    }

    /// The XPath of this constraint, which matches only while the constraint has the mark of a constraint in `any`.
    pub(crate) fn path_with_marks_of(&self, any: &[Self]) -> String {
        let exceptions = ".//expression[@attribute='#uname' and @operation='ne']/@id";
        let marks: Vec<_> = any
            .iter()
            .map(|one| match &one.mark {
                Some(mark) => format!("{exceptions}={}", quoted(mark)),
                None => format!("not({exceptions})"),
            })
            .collect();
        let marks = match marks.as_slice() {
            [mark] => mark.clone(),
            marks => format!("({})", marks.join(" or ")),
        };
        format!(
            "/cib/configuration/constraints/rsc_location[@id={} and {marks}]",
            quoted(&self.id)
        )
    }

    /// The XML that an operator passes to `cibadmin --delete` to remove the constraint unconditionally.
    #[must_use]
    pub fn name(&self) -> String {
        format!(
            "<rsc_location rsc=\"{}\" id=\"{}\"/>",
            escaped(&self.clone),
            escaped(&self.id)
        )
    }
}

/// Reads the handlers' constraints for this DRBD resource from a `<constraints>` section, or from a whole CIB.
///
/// # Errors
///
/// The text is not XML, or is neither a `<constraints>` section nor a CIB.
pub fn parse_fencing_constraints(
    xml: &str,
    resource: &str,
) -> Result<Vec<FencingConstraint>, Error> {
    let mut found = section(xml)?;
    found.retain(|constraint| belongs(&constraint.id, resource));
    Ok(found)
}

/// Reads the handlers' constraints for all DRBD resources.
pub(crate) fn section(xml: &str) -> Result<Vec<FencingConstraint>, Error> {
    constraints(xml, all)
}

/// Whether the constraint of this id was placed for this DRBD resource.
pub(crate) fn belongs(id: &str, resource: &str) -> bool {
    // With the dash, r1 does not match the constraint of r10.
    id.strip_prefix(PREFIX)
        .and_then(|rest| rest.strip_prefix(resource))
        .is_some_and(|rest| rest.starts_with('-'))
}

/// The handlers' constraints for all resources, from a `<constraints>` section.
pub(crate) fn all(section: Element<'_, '_>) -> Vec<FencingConstraint> {
    section
        .children()
        .filter(|element| element.has_tag_name("rsc_location"))
        .filter_map(|element| {
            let id = element.attribute("id")?;
            (id.starts_with(PREFIX) && element.children().any(bans_promotion)).then(|| {
                FencingConstraint {
                    id: id.to_owned(),
                    clone: element.attribute("rsc").unwrap_or_default().to_owned(),
                    allowed: exceptions(element, "value"),
                    mark: exceptions(element, "id").into_iter().next(),
                }
            })
        })
        .collect()
}

/// Whether the rule forbids the promoted role (`Master` in CIBs from before Pacemaker 2.1).
fn bans_promotion(rule: Element<'_, '_>) -> bool {
    rule.has_tag_name("rule")
        && matches!(rule.attribute("role"), Some("Master" | "Promoted"))
        && rule.attribute("score") == Some("-INFINITY")
}

/// Collects `attribute` from every rule expression that exempts a node.
fn exceptions(location: Element<'_, '_>, attribute: &str) -> Vec<String> {
    location
        .descendants()
        .filter(|element| {
            element.has_tag_name("expression")
                && element.attribute("attribute") == Some("#uname")
                && element.attribute("operation") == Some("ne")
        })
        .filter_map(|element| element.attribute(attribute).map(str::to_owned))
        .collect()
}

/// A unique random string. `RandomState` is seeded by the kernel without blocking for entropy, so it cannot delay a
/// handler at boot.
fn random_word() -> String {
    let unique = (SystemTime::now(), std::process::id());
    format!("{:016x}", RandomState::new().hash_one(unique))
}

/// Quotes the text as an XPath string literal. XPath has no escape sequences.
fn quoted(text: &str) -> String {
    if !text.contains('\'') {
        format!("'{text}'")
    } else if !text.contains('"') {
        format!("\"{text}\"")
    } else {
        format!("concat('{}')", text.replace('\'', "',\"'\",'"))
    }
}

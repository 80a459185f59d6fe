//! The constraints that `crm_resource --move` and `--ban` leave in the CIB.

use roxmltree::Node as Element;

use crate::parse::Error;
use crate::xml::constraints;

/// The id prefix of the constraints that `crm_resource` creates.
const PREFIX: &str = "cli-";

/// A constraint that an administrator has created with `crm_resource`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManualConstraint {
    /// The constraint's id: `cli-prefer-RESOURCE`, or `cli-ban-RESOURCE-on-NODE`.
    pub id: String,
    /// The node that the constraint names.
    pub node: String,
    /// When the constraint expires (`--lifetime`), as Pacemaker writes it; `None` if it does not.
    pub until: Option<String>,
}

impl ManualConstraint {
    /// Whether the constraint moves that resource to that node, for a limited time.
    #[must_use]
    pub fn moves(&self, resource: &str, node: &str) -> bool {
        self.id == format!("{PREFIX}prefer-{resource}") && self.node == node && self.until.is_some()
    }
}

/// Reads these constraints from a `<constraints>` section, or from a whole CIB.
///
/// # Errors
///
/// The text is not XML, or is neither a `<constraints>` section nor a CIB.
pub fn parse_manual_constraints(xml: &str) -> Result<Vec<ManualConstraint>, Error> {
    constraints(xml, |section| {
        let locations = section
            .children()
            .filter(|element| element.has_tag_name("rsc_location"));
        locations.filter_map(manual_constraint).collect()
    })
}

/// Whether the element is a `crm_resource` constraint with a lifetime.
pub(crate) fn expires(constraint: Element<'_, '_>) -> bool {
    manual_constraint(constraint).is_some_and(|manual| manual.until.is_some())
}

fn manual_constraint(location: Element<'_, '_>) -> Option<ManualConstraint> {
    let id = location.attribute("id")?;
    // A constraint that expires has a rule, which names the node.
    let within = |name: &str, attribute: &str| {
        let mut all = location.descendants();
        all.find(|element| element.has_tag_name(name))?
            .attribute(attribute)
            .map(str::to_owned)
    };
    let node = location.attribute("node").map(str::to_owned);
    id.starts_with(PREFIX).then(|| ManualConstraint {
        id: id.to_owned(),
        node: node
            .or_else(|| within("expression", "value"))
            .unwrap_or_default(),
        until: within("date_expression", "end"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_for_a_while_is_distinguished_from_one_for_good_and_from_a_ban() {
        let xml = "<constraints>\
            <rsc_location id=\"cli-prefer-fs_res\" rsc=\"fs_res\" role=\"Started\">\
            <rule id=\"cli-prefer-rule-fs_res\" score=\"INFINITY\" boolean-op=\"and\">\
            <expression id=\"cli-prefer-expr-fs_res\" attribute=\"#uname\" operation=\"eq\" value=\"hatwo\" \
            type=\"string\"/><date_expression id=\"cli-prefer-lifetime-end-fs_res\" operation=\"lt\" \
            end=\"2026-12-20 23:59:59Z\"/></rule></rsc_location>\
            <rsc_location id=\"cli-prefer-other\" rsc=\"other\" role=\"Started\" node=\"haone\" score=\"INFINITY\"/>\
            <rsc_location id=\"by-somebody\" rsc=\"fs_res\" node=\"haone\" score=\"INFINITY\"/></constraints>";
        let [moved, for_good] =
            <[ManualConstraint; 2]>::try_from(parse_manual_constraints(xml).unwrap()).unwrap();
        assert!(moved.moves("fs_res", "hatwo"), "{moved:?}");
        assert!(!moved.moves("fs_res", "haone"));
        assert_eq!(moved.until.as_deref(), Some("2026-12-20 23:59:59Z"));
        assert_eq!((for_good.node.as_str(), &for_good.until), ("haone", &None));
        assert!(!for_good.moves("other", "haone"));
        assert!(parse_manual_constraints("<other/>").is_err());
    }
}

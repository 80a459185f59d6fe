//! A constraint of this project that keeps one node from being promoted, because its copy may lack writes.

use crate::parse::Error;
use crate::patch::escaped;
use crate::xml::constraints;

/// The constraint as XML. The constraint has no rule and equals what `crm_resource --ban --promoted` creates, under an
/// id that `crm_resource --clear` does not match.
#[must_use]
pub fn ban(id: &str, promotable: &str, node: &str) -> String {
    format!(
        "<rsc_location id=\"{}\" rsc=\"{}\" role=\"Promoted\" node=\"{}\" score=\"-INFINITY\"/>",
        escaped(id),
        escaped(promotable),
        escaped(node)
    )
}

/// The id of the ban by which a node keeps its peer's older copy of a DRBD resource from being promoted.
#[must_use]
pub fn lead_ban_id(resource: &str, by: &str) -> String {
    format!("two-node-ha-{resource}-is-newer-on-{by}")
}

/// The XML for deleting the ban only if it still applies to `node`. Pacemaker matches every given attribute, so a ban
/// that now applies to the other node is kept.
#[must_use]
pub fn ban_against(id: &str, node: &str) -> String {
    format!(
        "<rsc_location id=\"{}\" node=\"{}\"/>",
        escaped(id),
        escaped(node)
    )
}

/// The node that the constraint with this id names, in a `<constraints>` section or in a whole CIB; `None` if there is
/// no such constraint.
///
/// # Errors
///
/// The text is not XML, or is neither a `<constraints>` section nor a CIB.
pub fn parse_ban(xml: &str, id: &str) -> Result<Option<String>, Error> {
    constraints(xml, |section| {
        section
            .children()
            .find(|element| {
                element.has_tag_name("rsc_location") && element.attribute("id") == Some(id)
            })
            .map(|element| element.attribute("node").unwrap_or_default().to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_constraint_is_found_again_by_its_id_and_no_other_is_taken_for_it() {
        let xml = format!(
            "<cib><configuration><constraints>{}{}</constraints></configuration></cib>",
            ban("two-node-ha-split-brain-r0", "drbd_master_slave", "hatwo"),
            ban(
                "cli-ban-drbd_master_slave-on-haone",
                "drbd_master_slave",
                "haone"
            ),
        );
        let of = |id: &str| parse_ban(&xml, id).unwrap();
        assert_eq!(of("two-node-ha-split-brain-r0").as_deref(), Some("hatwo"));
        assert_eq!(of("two-node-ha-split-brain-r1"), None);
        assert_eq!(parse_ban("<constraints/>", "x").unwrap(), None);
        assert!(parse_ban("<other/>", "x").is_err());
        assert!(parse_ban("nonsense", "x").is_err());
    }
}

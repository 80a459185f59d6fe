//! Properties of any text that is read as a CIB.

use two_node_ha_pacemaker::{
    FencingConstraint, PeerMembership, parse_cib, parse_fencing_constraints,
};

/// Any text is read without a panic and without a contradiction.
pub fn cib(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let Ok(cib) = parse_cib(&text) else {
        return;
    };
    for node in &cib.nodes {
        let name = &node.name;
        // Without a DC no record can be relied on.
        assert!(cib.dc.is_some() || cib.peer_state(name) == PeerMembership::Unknown);
    }
    for clone in &cib.clones {
        let found: Vec<_> = cib.fencing(&clone.resource).cloned().collect();
        // Both ways of reading agree. (A comment or a template may have a second <constraints>.)
        if text.matches("<constraints").count() == 1 {
            assert_eq!(
                parse_fencing_constraints(&text, &clone.resource).ok(),
                Some(found)
            );
        }
        // A constraint that is made for this clone is read back as it was.
        let made = FencingConstraint::new(&clone.resource, &clone.id, "alpha");
        let whole = format!(
            "<constraints>{}</constraints>",
            made.element(cib.promoted_role())
        );
        let read = parse_fencing_constraints(&whole, &clone.resource);
        // XML turns white space into blanks, which no real name has.
        if !clone.id.contains(char::is_whitespace) && !clone.resource.contains(char::is_whitespace)
        {
            assert_eq!(read.ok(), Some(vec![made]));
        }
    }
}

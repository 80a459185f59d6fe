//! Formats a takeover as plain text.

use std::fmt::Write as _;

use crate::Takeover;

/// The title, and a line for each milestone: seconds since the start, seconds since the previous milestone, the
/// component and the event. `began` is the time of the beginning in the reader's time zone.
#[must_use]
pub fn text(takeover: &Takeover, began: &str) -> String {
    let both = takeover.of_both();
    let widest = |name: fn(&crate::Milestone) -> &str| {
        let names = takeover.waits().map(|(moment, ..)| name(moment).len());
        names.max().unwrap_or(0)
    };
    let (node_width, who_width) = (widest(|m| &m.node), widest(|m| m.who.name()));
    let mut text = format!("{}\n\n      at   waited\n", takeover.title(began));
    for (moment, at, waited) in takeover.waits() {
        let mark = if takeover.is_long(waited) { '*' } else { ' ' };
        // Writing to a string cannot fail.
        let _ = write!(text, "{at:8.3} {waited:8.3} {mark} ");
        if both {
            let _ = write!(text, "{:node_width$}  ", moment.node);
        }
        let _ = writeln!(text, "{:who_width$}  {}", moment.who.name(), moment.what);
    }
    text.push_str("\n* a tenth of the total, or more\n");
    if takeover.wall {
        text.push_str("This spans two nodes or two boots, whose clocks may differ.\n");
    }
    text
}

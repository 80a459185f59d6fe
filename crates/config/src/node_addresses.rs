//! Changes the nodes' addresses in the text of a configuration, and leaves every other byte as it is.

use std::net::IpAddr;
use std::ops::Range;

use toml::de::{DeTable, DeValue};

/// The text with each first address of a pair replaced by the second one, in the `[[node]]` tables only.
#[must_use]
pub fn with_addresses(text: &str, changes: &[(IpAddr, IpAddr)]) -> String {
    replaced(text, |address| {
        let (_, new) = changes.iter().find(|(old, _)| *old == address)?;
        Some(format!("\"{new}\""))
    })
}

/// The text without the nodes' addresses, for a comparison.
#[must_use]
pub fn without_addresses(text: &str) -> String {
    replaced(text, |_| Some(String::new()))
}

fn replaced(text: &str, by: impl Fn(IpAddr) -> Option<String>) -> String {
    let body = text.trim_start_matches('\u{feff}');
    let (mut changed, mut done) = (text[..text.len() - body.len()].to_owned(), 0);
    for (span, address) in addresses(body) {
        if let Some(new) = by(address) {
            changed.extend([&body[done..span.start], &new]);
            done = span.end;
        }
    }
    changed + &body[done..]
}

/// The values that are addresses of nodes, with their quotes, in the order of the text.
fn addresses(text: &str) -> Vec<(Range<usize>, IpAddr)> {
    let Ok(root) = DeTable::parse(text) else {
        return Vec::new();
    };
    let nodes = root
        .get_ref()
        .get("node")
        .and_then(|nodes| nodes.get_ref().as_array());
    let mut all = Vec::new();
    for node in nodes.into_iter().flatten() {
        for key in [
            "address",
            "cable_address",
            "drbd_address",
            "corosync_addresses",
        ] {
            let Some(value) = node.get_ref().get(key) else {
                continue;
            };
            let values = match value.get_ref() {
                DeValue::Array(links) => &links[..],
                _ => std::slice::from_ref(value),
            };
            all.extend(
                values
                    .iter()
                    .filter_map(|one| Some((one.span(), one.get_ref().as_str()?.parse().ok()?))),
            );
        }
    }
    all.sort_by_key(|(span, _)| span.start);
    all
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_the_values_of_nodes_change_however_the_file_is_written() {
        let changes = [
            ("192.0.2.1", "198.51.100.1"),
            ("2001:db8::1", "2001:db8:1::1"),
        ]
        .map(|(old, new)| (old.parse().unwrap(), new.parse().unwrap()));
        let rest = "\n[[fencing.device]]\nparams = { ip = \"192.0.2.1\" }\n";
        for (before, after) in [
            (
                "\u{feff}[[node]]\r\ndrbd_address = '2001:DB8:0::1'\r\naddress = \"192.0.2.1\" # 192.0.2.1\r",
                "\u{feff}[[node]]\r\ndrbd_address = \"2001:db8:1::1\"\r\naddress = \"198.51.100.1\" # 192.0.2.1\r",
            ),
            (
                "node = [{ address = '192.0.2.10', corosync_addresses = [\"192.0.2.1\", '10.0.0.1'] }]",
                "node = [{ address = '192.0.2.10', corosync_addresses = [\"198.51.100.1\", '10.0.0.1'] }]",
            ),
        ] {
            let (before, after) = (format!("{before}{rest}"), format!("{after}{rest}"));
            assert_eq!(with_addresses(&before, &changes), after);
            assert_eq!(without_addresses(&before), without_addresses(&after));
            assert_ne!(
                without_addresses(&before),
                without_addresses(&before.replace("ip =", "host ="))
            );
        }
    }
}

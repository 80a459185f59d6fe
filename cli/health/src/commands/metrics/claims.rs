//! The metrics of each claim on the storage. The kubelet has none for a `hostPath`.

use std::fmt::Write as _;

use two_node_ha_planner::claims::listing::Entry;

use super::gauges::{Text, make_plain};

type Read = fn(&Entry) -> Option<u64>;

const FAMILIES: [(&str, &str, Read); 4] = [
    (
        "claim_size_bytes",
        "The size of a claim on the storage.",
        |one| Some(one.size),
    ),
    ("claim_used_bytes", "What it uses of that.", |one| {
        Some(one.content.as_ref()?.bytes)
    }),
    ("claim_max_files", "How many files it may have.", |one| {
        Some(one.content.as_ref()?.max_files)
    }),
    ("claim_used_files", "How many it has.", |one| {
        Some(one.content.as_ref()?.files)
    }),
];

/// The label is not `namespace`, which Prometheus has for the exporter's own.
pub(super) fn write(out: &mut Text, all: &[Entry]) {
    for (name, help, read) in FAMILIES.iter().filter(|_| !all.is_empty()) {
        out.head(name, help);
        for (one, value) in all.iter().filter_map(|one| Some((one, read(one)?))) {
            let [claim, state, volume] =
                [&one.claim, one.state.name(), &one.volume].map(make_plain);
            let _ = writeln!(
                out.0,
                "two_node_ha_{name}{{claim=\"{claim}\",state=\"{state}\",volume=\"{volume}\"}} {value}"
            );
        }
    }
}

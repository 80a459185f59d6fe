//! Checks that no certificate expires soon.

use two_node_ha_copies::time;

use super::{Finding, Node};
use crate::certificates::{self, Expiry, REMEDY};

const CHECK: &str = "certificates";

pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    judge(&certificates::all(node.paths, node.config), time::now())
}

fn judge(all: &[Expiry], now: u64) -> Option<Finding> {
    let first = all.first()?;
    Some(match certificates::expiring(all, now) {
        Some(what) if first.at <= now => Finding::bad(CHECK, what, REMEDY),
        Some(what) => Finding::warning(CHECK, what, REMEDY),
        None => Finding::good(CHECK, format!("all valid until {}", time::text(first.at))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Grade::{Bad, Good, Warning};

    #[test]
    fn a_certificate_is_a_warning_before_it_expires_and_a_fault_afterwards() {
        let all = [Expiry {
            at: 40 * 86_400,
            file: "/a".into(),
        }];
        let grades = [0, 39, 40].map(|day| judge(&all, day * 86_400).unwrap().grade);
        assert_eq!(grades, [Good, Warning, Bad]);
    }
}

//! How many keys are asked for next. Both datastores limit a page only by keys, build all of it in memory, and count the
//! remaining keys of the range for each.

use two_node_ha_backup::END;

use super::listing::Listed;

/// The keys of a first page.
const FEW: usize = 4;
/// The bytes of a page of etcd.
const ETCD: usize = 3 << 20;
/// The same for k8s-dqlite, which counts slowly, and has all its data in memory anyway.
const DQLITE: usize = 12 << 20;
/// Large values may follow small ones, so etcd is asked for no more keys than this, or than a share of those that are
/// left of their kind.
const MANY: usize = 64;
const SHARE: usize = 24;

#[derive(Debug)]
pub(super) struct NextPage {
    pub limit: usize,
    /// Only etcd is asked for less than all that is left: k8s-dqlite before 1.5 takes the end for a prefix.
    pub end: Vec<u8>,
}

impl NextPage {
    pub fn first() -> Self {
        Self {
            limit: FEW,
            end: END.to_vec(),
        }
    }

    /// The page after this one, which has brought `listed`.
    pub fn after(&self, listed: &Listed, is_etcd: bool) -> Self {
        let Some(last) = listed.entries.last().filter(|_| listed.more) else {
            return Self::first();
        };
        let got = listed.entries.len();
        // With what an entry takes in memory beside its bytes.
        let sizes = listed
            .entries
            .iter()
            .map(|entry| entry.key.len() + entry.value.len() + 128);
        // The end of a page says most about what follows.
        let recent = sizes.clone().rev().take(FEW).min().unwrap_or_default();
        let size = recent.max(sizes.sum::<usize>() / got);
        let (limit, end) = match is_etcd {
            true => {
                let left = usize::try_from(listed.count)
                    .ok()
                    .filter(|_| self.end != END)
                    .unwrap_or_default();
                (
                    (ETCD / size).min(2 * got).min(MANY.max(left / SHARE)),
                    end_of_kind(&last.key),
                )
            }
            false => ((DQLITE / size).min(16 * got), END.to_vec()),
        };
        Self {
            limit: limit.max(1),
            end,
        }
    }
}

/// The first key behind `/registry/KIND/`, `/registry/GROUP/KIND/`, or `/OTHER/`.
fn end_of_kind(key: &[u8]) -> Vec<u8> {
    let parts: Vec<_> = key.splitn(5, |&byte| byte == b'/').collect();
    let depth = match parts[..] {
        [_, b"registry", group, _, _] if group.contains(&b'.') => 4,
        [_, b"registry", _, _, ..] => 3,
        [_, _, _, ..] => 2,
        _ => 1,
    };
    [&parts[..depth].join(&b'/'), END].concat()
}

#[cfg(test)]
mod tests {
    use two_node_ha_backup::Entry;

    use super::*;

    /// Reads runs of keys with a prefix, a count and a size. Returns the bytes of each page.
    fn pages(runs: &[(&str, usize, usize)], is_etcd: bool) -> Vec<usize> {
        let run = |&(prefix, count, size)| {
            (0..count).map(move |n| (format!("/registry/{prefix}{n:06}").into_bytes(), size))
        };
        let all: Vec<_> = runs.iter().flat_map(run).collect();
        let (mut rest, mut next, mut pages) = (&all[..], NextPage::first(), Vec::new());
        while !rest.is_empty() {
            let count = rest.partition_point(|(key, _)| *key < next.end);
            let page;
            (page, rest) = rest.split_at(count.min(next.limit));
            let entry = |(key, size): &(Vec<u8>, usize)| Entry {
                key: key.clone(),
                value: vec![0; *size],
                ..Entry::default()
            };
            let listed = Listed {
                entries: page.iter().map(entry).collect(),
                count: count as i64,
                more: count > page.len(),
                ..Listed::default()
            };
            pages.push(page.iter().map(|(_, size)| size).sum());
            next = next.after(&listed, is_etcd);
        }
        pages
    }

    #[test]
    fn large_values_of_another_kind_come_in_small_pages() {
        for (small, large) in [
            ("pods/a/", "secrets/a/"),
            ("scan.io/jobs/a/", "scan.io/reports/a/"),
        ] {
            let all = pages(&[(small, 20_000, 100), (large, 500, 900_000)], true);
            assert!(all.iter().all(|&bytes| bytes < 8 << 20), "{all:?}");
        }
    }

    #[test]
    fn large_values_behind_small_ones_of_their_kind_cost_at_most_two_larger_pages() {
        for small in 2000..2064 {
            let mut all = pages(
                &[("secrets/a/", small, 100), ("secrets/b/", 500, 900_000)],
                true,
            );
            all.retain(|&bytes| bytes > ETCD);
            assert!(
                all.len() <= 2 && all.iter().all(|&bytes| bytes < 64 << 20),
                "{all:?}"
            );
        }
    }

    #[test]
    fn k8s_dqlite_counts_many_small_keys_only_a_few_times() {
        assert!(pages(&[("pods/a/", 100_000, 2500)], false).len() <= 25);
    }
}

//! Which older backups stay for `backup.keep_daily`, `keep_weekly` and `keep_monthly`.
//!
//! The policy is that of `restic forget`. restic itself cannot apply it: it knows neither a node's files, nor the order of
//! backups whose clock was wrong.

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

/// The days, weeks and months since some beginning, for a name such as `20270101T031500Z`.
fn count_periods(name: &str) -> Option<[u64; 3]> {
    let (year, month, day) = (name.get(..4)?, name.get(4..6)?, name.get(6..8)?);
    let date = humantime::parse_rfc3339(&format!("{year}-{month}-{day}T00:00:00Z")).ok()?;
    let days = date.duration_since(UNIX_EPOCH).ok()?.as_secs() / 86_400;
    // 1970 began on a Thursday.
    Some([days, (days + 3) / 7, name.get(..6)?.parse().ok()?])
}

/// `names` are those of whole backups, the newest first.
pub fn select_kept<'a>(
    names: impl Iterator<Item = &'a str>,
    settings: &two_node_ha_config::Backup,
) -> BTreeSet<&'a str> {
    let dated = Vec::from_iter(names.filter_map(|name| Some((name, count_periods(name)?))));
    let counts = [
        settings.keep_daily,
        settings.keep_weekly,
        settings.keep_monthly,
    ];
    let names = dated.iter().map(|(name, _)| *name);
    let mut kept =
        BTreeSet::from_iter(names.filter(|name| Some(*name) < settings.spared_before.as_deref()));
    for (kind, count) in counts.into_iter().enumerate() {
        // A clock that was set back has a period twice. That must not push an older period out.
        let mut seen = BTreeSet::new();
        let last_of_each = dated
            .iter()
            .filter(|(_, periods)| seen.insert(periods[kind]));
        let candidates = last_of_each.chain(dated.last()).zip(0..count);
        kept.extend(candidates.map(|((name, _), _)| *name));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 28 December 2026 and 4 January 2027 are Mondays.
    const NAMES: [&str; 9] = [
        "20270105T120000Z",
        "20270105T000000Z",
        "20270104T000000Z",
        "20270103T235959Z",
        "20261231T000000Z",
        "20261228T000000Z",
        "20261227T000000Z",
        "20261002T000000Z",
        "20261001T000000Z",
    ];

    fn select(names: &[&str], counts: [u32; 3]) -> Vec<usize> {
        let mut settings = two_node_ha_planner::world::config().backup;
        [
            settings.keep_daily,
            settings.keep_weekly,
            settings.keep_monthly,
        ] = counts;
        let kept = select_kept(names.iter().copied(), &settings);
        Vec::from_iter((0..names.len()).filter(|at| kept.contains(names[*at])))
    }

    /// restic 0.14 keeps the same, except for the oldest.
    #[test]
    fn the_last_backup_of_each_period_stays_and_the_oldest_while_periods_are_left() {
        assert_eq!(select(&NAMES, [0, 0, 0]), [0; 0]);
        assert_eq!(select(&NAMES, [3, 0, 0]), [0, 2, 3]);
        assert_eq!(select(&NAMES, [0, 3, 0]), [0, 3, 6]);
        assert_eq!(select(&NAMES, [0, 0, 3]), [0, 4, 7]);
        assert_eq!(select(&NAMES, [0, 0, 4]), [0, 4, 7, 8]);
        assert_eq!(select(&NAMES, [2, 2, 2]), [0, 2, 3, 4]);
    }

    #[test]
    fn a_clock_that_has_jumped_costs_one_period_and_a_name_without_a_date_none() {
        let names = [
            NAMES[0],
            "20000101T000000Z",
            NAMES[1],
            "20279999T000000Z",
            NAMES[2],
            NAMES[3],
        ];
        assert_eq!(select(&names, [3, 0, 0]), [0, 1, 4]);
    }
}

//! Whether a backup goes into the datastore that is there, into an empty one, or does not fit at all.

use two_node_ha_backup::Weight;
use two_node_ha_config::{Config, Database, rounded_size};
use two_node_ha_datastore::etcd::snap::how_to_raise;
use two_node_ha_datastore::room::{for_log, how_to_gain};
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::control::Room;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Way {
    /// Only the differences are written.
    InPlace,
    /// The datastore is replaced by an empty one, for this reason.
    Anew(String),
}

/// What limits the datastore.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub request: u64,
    pub quota: u64,
    /// How much of the database is in use.
    pub in_use: u64,
    /// `None` if no agent has said it.
    pub room: Option<Room>,
}

/// `differences` is what would be written in place, or why that is impossible.
pub fn choose(
    whole: &Weight,
    differences: Result<&Weight, String>,
    limits: &Limits,
    config: &Config,
) -> Result<Way, String> {
    let why = match differences {
        Ok(weight) if fits_in_place(weight, limits, config) => {
            return check_requests(weight, limits, config).map(|()| Way::InPlace);
        }
        Ok(_) => "the datastore has no room for the differences".to_owned(),
        Err(why) => why,
    };
    check_requests(whole, limits, config)?;
    if whole.stored >= limits.quota {
        return Err(format!(
            "the backup takes about {} in etcd, whose quota is {}. Raise that: {}",
            rounded_size(whole.stored),
            rounded_size(limits.quota),
            how_to_raise(config, "quota-backend-bytes", 2 * whole.stored)
        ));
    }
    let room = limits.room.ok_or_else(|| {
        format!("{why}, and no node says that it has the volume mounted. See `two-node-ha status`")
    })?;
    let empty = 2 * for_log(config.k8s.datastore());
    let (needed, there) = (
        empty + measure_growth(whole, 0, 0, config),
        room.free + room.unshared,
    );
    if needed > there {
        return Err(format!(
            "the backup takes about {} on the volume, which has {} for the datastore: {}",
            rounded_size(needed),
            rounded_size(there),
            how_to_gain(&room, needed - there + empty, config)
        ));
    }
    if room.files + empty > room.own_disk_free {
        return Err(format!(
            "{why}, and its files have to be kept: make room for {} in /var/lib/two-node-ha on the node that has the volume",
            rounded_size(room.files + empty)
        ));
    }
    Ok(Way::Anew(why))
}

/// For writes that only add to a datastore in service, which would stop for all if it were full.
pub fn require_fit(weight: &Weight, limits: &Limits, config: &Config) -> Result<(), String> {
    check_requests(weight, limits, config)?;
    fits_in_place(weight, limits, config).then_some(()).ok_or_else(|| {
        format!("the datastore lacks room for about {} more; see two-node-ha-runbook(7), \"The volume has little room\"", rounded_size(weight.stored))
    })
}

fn fits_in_place(weight: &Weight, limits: &Limits, config: &Config) -> bool {
    // Between two batches, dqlite has to have room for the next piece of its log.
    let (datastore, is_one_batch) = (
        config.k8s.datastore(),
        weight.writes < 1024 && weight.sent < 1 << 20,
    );
    let reserve = if datastore == Database::Etcd || is_one_batch {
        0
    } else {
        for_log(datastore)
    };
    limits.in_use + weight.stored < limits.quota
        && (limits.room).is_none_or(|room| {
            measure_growth(weight, limits.in_use, room.database, config) + reserve <= room.free
        })
}

/// The bytes that these writes take on the volume, beside a database of the size `file`, of which `in_use` is in use.
fn measure_growth(weight: &Weight, in_use: u64, file: u64, config: &Config) -> u64 {
    /// dqlite logs whole pages: about so many bytes for a small object.
    const PAGES: u64 = 12 << 10;
    /// k8s-dqlite keeps 4096 entries of its log behind a snapshot, and makes one after 512.
    const ENTRIES: u64 = 4096 + 512;
    let size = in_use + weight.stored;
    weight.sent
        + match config.k8s.datastore() {
            Database::Etcd => size.saturating_sub(file),
            // It keeps two snapshots while it writes a third.
            _ => weight.writes.min(ENTRIES) * PAGES + (3 * size).saturating_sub(2 * file),
        }
}

fn check_requests(weight: &Weight, limits: &Limits, config: &Config) -> Result<(), String> {
    let too_large: Vec<_> = weight
        .largest
        .iter()
        .filter(|(size, _)| *size > limits.request)
        .collect();
    let Some((largest, _)) = too_large.first() else {
        return Ok(());
    };
    let datastore = config.k8s.datastore();
    let mut text = format!(
        "{datastore} takes no value of more than {}, and the largest in the backup are:\n",
        rounded_size(limits.request)
    );
    for (size, key) in &too_large {
        text += &format!(
            "{:>10}  {}\n",
            rounded_size(*size),
            printable(&String::from_utf8_lossy(key))
        );
    }
    Err(match datastore {
        Database::Etcd => format!(
            "{text}Raise the limit: {}",
            how_to_raise(config, "max-request-bytes", *largest)
        ),
        _ => format!("{text}Restore it into a cluster on etcd"),
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    const MB: u64 = 1_000_000;

    fn way(is_sick: bool, change: impl FnOnce(&mut Limits, &mut Room)) -> Result<Way, String> {
        let weight = |size| Weight {
            writes: 1,
            sent: size,
            stored: size,
            largest: vec![(MB, b"/large".to_vec())],
        };
        let mut room = Room {
            total: 600 * MB,
            free: 300 * MB,
            files: 250 * MB,
            unshared: 250 * MB,
            database: 100 * MB,
            own_disk_free: 900 * MB,
        };
        let mut limits = Limits {
            request: MB,
            quota: 200 * MB,
            in_use: 100 * MB,
            room: None,
        };
        change(&mut limits, &mut room);
        let differences = weight(10 * MB);
        let differences = if is_sick {
            Err("sick".into())
        } else {
            Ok(&differences)
        };
        choose(
            &weight(50 * MB),
            differences,
            &Limits {
                room: Some(room),
                ..limits
            },
            &etcd_config(),
        )
    }

    #[test]
    fn many_small_objects_need_their_pages_and_three_snapshots_on_dqlite() {
        let weight = Weight {
            writes: 4000,
            sent: 10 * MB,
            stored: 10 * MB,
            largest: Vec::new(),
        };
        let fits = |free| {
            let room = Some(Room {
                free,
                own_disk_free: 900 * MB,
                ..Room::default()
            });
            let limits = Limits {
                request: MB,
                quota: u64::MAX,
                in_use: 0,
                room,
            };
            choose(
                &weight,
                Ok(&weight),
                &limits,
                &two_node_ha_planner::world::config(),
            )
            .is_ok()
        };
        assert_eq!([105 * MB, 125 * MB].map(fits), [false, true]);
    }

    #[test]
    fn a_namespace_that_would_reach_etcds_quota_is_refused() {
        let weight = Weight {
            stored: 10 * MB,
            ..Weight::default()
        };
        let limits = |in_use| Limits {
            request: MB,
            quota: 100 * MB,
            in_use,
            room: None,
        };
        assert_eq!(
            [89 * MB, 90 * MB]
                .map(|used| require_fit(&weight, &limits(used), &etcd_config()).is_ok()),
            [true, false]
        );
    }

    #[test]
    fn only_a_sick_or_full_datastore_is_replaced() {
        assert_eq!(way(false, |_, _| {}), Ok(Way::InPlace));
        for found in [
            way(true, |_, _| {}),
            way(false, |limits, _| limits.quota = 105 * MB),
            way(false, |_, room| room.free = MB),
        ] {
            assert!(matches!(found, Ok(Way::Anew(_))), "{found:?}");
        }
    }

    #[test]
    fn what_would_fail_is_refused_with_what_to_type() {
        for (found, words) in [
            (way(false, |limits, _| limits.request -= 1), "/large\nRaise"),
            (
                way(true, |limits, _| limits.request -= 1),
                "--max-request-bytes=1048576",
            ),
            (
                way(false, |limits, _| limits.quota = 40 * MB),
                "--quota-backend-bytes=",
            ),
            (
                way(true, |_, room| (room.free, room.unshared) = (0, 200 * MB)),
                "two-node-ha apply",
            ),
            (
                way(true, |_, room| room.own_disk_free = 300 * MB),
                "in /var/lib/two-node-ha",
            ),
        ] {
            assert!(
                found.as_ref().is_err_and(|why| why.contains(words)),
                "{found:?}"
            );
        }
    }
}

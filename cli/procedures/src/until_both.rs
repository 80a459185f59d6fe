//! Waiting for a state of both nodes.

use std::cell::Cell;
use std::time::{Duration, Instant};

use two_node_ha_health::conditions::witness::VoteWait;
use two_node_ha_health::conditions::{SPARE_UNFIT, is_failed_disk, is_lost_copy};
use two_node_ha_health::gather::choose_rest;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::wait::{self, Lasting};
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::followers::STARTING;

/// The shortest polling interval. Each poll queries both agents and Pacemaker.
const BETWEEN: Duration = Duration::from_secs(2);
/// How long Pacemaker may take to start DRBD with a disk that was repaired.
const ATTACHING: Duration = Duration::from_secs(30);

/// Waits until both nodes are as wanted. Prints an outlook that lasts, and the last one.
pub fn until_both(
    site: &Site,
    within: Duration,
    mut wanted: impl FnMut(&PairStatus) -> bool,
) -> Result<(), Failure> {
    let mut lasting = Lasting::default();
    let rest = Cell::new(Duration::ZERO);
    let pause = |left| std::thread::sleep(BETWEEN.max(rest.get()).min(left));
    let arrived = wait::until_woken(wait::deadline(within), pause, || {
        let (began, picture) = (Instant::now(), picture_of(site));
        rest.set(choose_rest(&picture, began.elapsed()));
        let (words, has_arrived) = (picture.outlook().1, wanted(&picture));
        if lasting.is_due(&words, has_arrived, Instant::now()) {
            outln!("  {words}");
        }
        Ok::<_, Failure>(has_arrived.then_some(()))
    })?;
    arrived.ok_or_else(|| {
        format!(
            "the operation has not finished within {} s, and continues: `two-node-ha status --watch`\n{}",
            within.as_secs(), lasting.last()
        )
        .into()
    })
}

/// Waits until the voter has a spare, and for the witness's vote and the spare's kubelet if those are about to come. A
/// failed disk ends the wait.
pub fn until_spare(site: &Site, within: Duration) -> Result<(), Failure> {
    let (mut vote, mut since) = (VoteWait::default(), None);
    let (mut failed_since, mut failed) = (None, None);
    until_both(site, within, |pair| {
        let disk =
            (pair.conditions().into_iter()).find(|one| is_lost_copy(one) || is_failed_disk(one));
        failed_since = disk
            .as_ref()
            .map(|_| failed_since.unwrap_or_else(Instant::now));
        failed = disk.filter(|_| failed_since.is_some_and(|since| since.elapsed() > ATTACHING));
        failed.is_some()
            || pair.has_spare()
                && vote.is_over(pair, Instant::now())
                && (!pair.conditions().iter().any(|one| one.is(SPARE_UNFIT))
                    || since.get_or_insert_with(Instant::now).elapsed() > STARTING)
    })?;
    failed.map_or(Ok(()), |disk| {
        Err(format!("the pair gets no spare, because {disk}").into())
    })
}

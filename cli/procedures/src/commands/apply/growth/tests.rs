use two_node_ha_config::Backing;
use two_node_ha_planner::world;

use super::*;

fn volume(mib: u64) -> Volume {
    let mut volume = world::config().volume;
    if let Backing::File { size, .. } = &mut volume.backing {
        *size = mib << 20;
    }
    volume
}

/// hatwo has the volume mounted, and is changed.
fn planned(mib: u64, change: fn(&mut Measured)) -> Result<Vec<Step>, String> {
    let mut seen = [false, true].map(Measured::sample);
    change(&mut seen[1]);
    let steps = plan(&volume(mib), ["haone", "hatwo"], &seen)?;
    Ok(steps.into_iter().map(|(step, _)| step).collect())
}

#[test]
fn a_growth_goes_on_from_the_sizes_that_are_there() {
    let all = [Step::Files, Step::Drbd, Step::FileSystem, Step::Agents];
    assert_eq!(planned(2048, |node| node.is_accepted = false).unwrap(), all);
    assert_eq!(
        planned(2048, |node| node.sizes.disk = 2 << 30).unwrap(),
        all[..3]
    );
    assert_eq!(
        planned(1024, |node| node.replica = Replica::Resyncing).unwrap(),
        all[1..3]
    );
}

#[test]
fn a_growth_that_could_not_end_does_not_begin() {
    for (refused, words) in [
        (planned(1025, |_| ()), "at least 16MiB"),
        (planned(2048, |node| node.room = 2 << 30), "lacks 256 MiB"),
        (
            planned(2048, |node| node.has_configuration = false),
            "hatwo: it has another",
        ),
        (
            planned(2048, |node| node.replica = Replica::Missing),
            "both copies",
        ),
        (
            planned(2048, |node| node.replica = Replica::Verifying),
            "comparing",
        ),
        (
            planned(2048, |node| node.sizes.file_system = None),
            "mounted",
        ),
    ] {
        let why = refused.unwrap_err();
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn a_smaller_size_is_refused_with_the_line_to_write() {
    let sizes = Measured::sample(true).sizes;
    refuse_to_shrink(&volume(1024), &sizes).unwrap();
    let why = refuse_to_shrink(&volume(1023), &sizes).unwrap_err();
    assert!(why.contains("`size = \"1GiB\"`"), "{why}");
}

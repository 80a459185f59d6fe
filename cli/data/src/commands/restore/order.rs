//! The order of a restore. Wherever it is cut, no control plane sees a half-restored datastore (I14), and the data from
//! before is kept.

use two_node_ha_procedures::tasks::{Nodes, Task};

/// Where the data from before is, if no backup could be made of it.
pub const QUARANTINE: &str = "/var/lib/two-node-ha/quarantine on the node that had the volume";

/// How the marks end once the datastore may have been replaced by an empty one.
pub const EMPTIED: &str = "\nThe datastore is replaced.";

/// The work on the datastore.
pub trait Data {
    /// Whether this run, or one that it finishes, replaces the datastore.
    fn empties(&self) -> bool {
        false
    }

    /// Finds what would make the work fail, while the API is still on.
    fn check(&self, _nodes: &Nodes<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Makes the nodes and the datastore ready for the writes.
    fn prepare(&self, _nodes: &Nodes<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Makes a backup, and returns where it is.
    fn keep(&self) -> Result<String, String>;

    /// Makes the datastore equal to the backup that is being restored.
    fn write(&self) -> Result<(), String>;

    /// Whether the revisions have begun anew, so that programs that watch the API may see no change.
    fn leaves_watchers_behind(&self) -> bool {
        false
    }

    /// Ends the pods that would run beside those of the backup. An API server that runs has the kubelets start those at once.
    fn end_replacements(&self, _nodes: &Nodes<'_>) -> Result<(), String> {
        Ok(())
    }
}

/// Returns where the data from before is kept.
pub fn restore(
    nodes: &Nodes<'_>,
    marks: [Option<String>; 2],
    data: &dyn Data,
) -> Result<String, String> {
    data.check(nodes)
        .map_err(|why| format!("nothing was done: {why}"))?;
    let marks = marks.map(Option::unwrap_or_default);
    // With a text in both marks, writes may have been made. With one, the last restore has not begun them or has ended.
    let earlier = Some(marks[0].trim_end_matches(EMPTIED).to_owned())
        .filter(|_| !marks.contains(&String::new()));
    let hold = |text: &str| nodes.both(|_| Task::HoldControlPlane(text.to_owned()));
    let release = || nodes.both(|_| Task::ReleaseControlPlane);
    let kept = match earlier {
        // The run before may have ended before the quarantine, and the old datastore may have started since.
        Some(kept) if kept == QUARANTINE => match data.keep()? {
            now if now == QUARANTINE => kept,
            now => format!("{kept}; if it is not there, in {now}"),
        },
        Some(kept) => kept,
        None => {
            outln!("stopping Kubernetes' API on both nodes, and keeping what the datastore has");
            hold("").and_then(|_| data.keep()).map_err(|why| match release() {
                Ok(_) => format!("nothing was restored: {why}"),
                Err(also) => format!("nothing was restored: {why}\n{also}\nThe API may be off: run the command again"),
            })?
        }
    };
    hold(&[kept.as_str(), if data.empties() { EMPTIED } else { "" }].concat())
        .and_then(|_| data.prepare(nodes)).and_then(|()| data.write())
        .and_then(|()| data.end_replacements(nodes))
        .and_then(|()| release())
        .map_err(|why| {
            let back = if kept.starts_with(QUARANTINE) { String::new() } else { format!("; or, to go back, run it with {kept}") };
            format!("{why}\nThe restore has not finished, and Kubernetes' API stays off. Run the command again{back}")
        })?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use two_node_ha_procedures::tasks::{Answer, NodeInterface};

    use super::*;

    #[derive(Default)]
    struct World {
        marks: [Option<String>; 2],
        /// Of two writes.
        written: usize,
        /// `written` at each backup.
        kept: Vec<usize>,
        are_replacements_ended: bool,
        /// So many effects succeed.
        left: Option<usize>,
        /// Only one effect fails, as on a full disk. Otherwise all later ones do, as after a power cut.
        once: bool,
    }

    fn effect(world: &Mutex<World>, change: impl FnOnce(&mut World)) -> Result<(), String> {
        let mut world = world.lock().unwrap();
        if world.left == Some(0) {
            world.left = world.left.filter(|_| !world.once);
            return Err("cut".into());
        }
        world.left = world.left.map(|left| left - 1);
        change(&mut world);
        let is_held = world.marks.iter().all(Option::is_some);
        assert!(
            world.written != 1 || is_held,
            "half a restore is in service"
        );
        assert!(
            world.written == 0 || is_held || world.are_replacements_ended,
            "a pod runs twice"
        );
        assert!(
            world.written == 0 || world.kept.first() == Some(&0),
            "nothing was kept"
        );
        Ok(())
    }

    struct Side<'a>(usize, &'a Mutex<World>);

    impl NodeInterface for Side<'_> {
        fn ask(&self, task: &Task) -> Result<Answer, String> {
            let mark = match task {
                Task::HoldControlPlane(text) => Some(text.clone()),
                Task::ReleaseControlPlane => None,
                _ => panic!("no part of a restore"),
            };
            effect(self.1, |world| world.marks[self.0] = mark).map(|()| Answer::Done)
        }
    }

    impl Data for Mutex<World> {
        fn keep(&self) -> Result<String, String> {
            effect(self, |world| {
                assert!(
                    world.marks.iter().all(Option::is_some),
                    "a later write is lost"
                );
                world.kept.push(world.written);
            })?;
            Ok("kept".into())
        }

        fn write(&self) -> Result<(), String> {
            (1..=2).try_for_each(|n| effect(self, |world| world.written = world.written.max(n)))
        }

        fn end_replacements(&self, _: &Nodes<'_>) -> Result<(), String> {
            effect(self, |world| world.are_replacements_ended = true)
        }
    }

    fn run(world: &Mutex<World>) -> Result<String, String> {
        let sides = [Side(0, world), Side(1, world)];
        let marks = world.lock().unwrap().marks.clone();
        restore(
            &Nodes::new(["alpha", "beta"], [&sides[0], &sides[1]]),
            marks,
            world,
        )
    }

    #[test]
    fn a_datastore_that_was_to_go_into_the_quarantine_and_has_started_again_is_kept() {
        let marks = [(); 2].map(|()| Some([QUARANTINE, EMPTIED].concat()));
        let world = Mutex::new(World {
            marks,
            ..World::default()
        });
        assert!(run(&world).unwrap().ends_with("in kept"));
    }

    #[test]
    fn half_a_restore_is_never_in_service_and_never_passes_for_the_data_from_before() {
        for (cut, once) in (0..10).flat_map(|cut| [(cut, false), (cut, true)]) {
            let world = Mutex::new(World {
                left: Some(cut),
                once,
                ..World::default()
            });
            assert!(run(&world).is_err(), "{cut}");
            if once && cut < 3 {
                assert_eq!(
                    world.lock().unwrap().marks,
                    [None, None],
                    "the API stays off"
                );
            }
            world.lock().unwrap().left = None;
            run(&world).unwrap();
            let world = world.into_inner().unwrap();
            assert_eq!((world.written, world.marks), (2, [None, None]));
            assert!(!world.kept.contains(&1), "{cut}");
        }
    }
}

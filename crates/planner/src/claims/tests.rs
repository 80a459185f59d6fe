use super::*;

fn claim(uid: &str, wanted: u64) -> Claim {
    Claim {
        uid: uid.into(),
        waits: true,
        wanted,
        name: uid.into(),
        access: Some(Access::default()),
        ..Claim::default()
    }
}

/// A directory of 10 bytes whose volume is given up, and 5 bytes that are free.
fn released() -> View {
    let volume = Volume {
        name: "pvc-a".into(),
        path: Some("/c/pvc-a/data".into()),
        claim_uid: "a".into(),
        is_ours: true,
        is_given_up: true,
        ..Volume::default()
    };
    View {
        root: "/c".into(),
        volumes: vec![volume],
        claims: Vec::new(),
        directories: [(
            "pvc-a".into(),
            Directory {
                claim: "/db".into(),
                size: 10,
                ..Directory::default()
            },
        )]
        .into(),
        free: 5,
        ..View::default()
    }
}

#[test]
fn data_is_deleted_only_for_our_own_volume_that_is_given_up() {
    let view = released();
    assert_eq!(plan(&view), [ClaimStep::Delete(&view.volumes[0])]);
    let changes: [fn(&mut View); 7] = [
        |view| view.volumes.clear(),
        |view| view.volumes[0].is_ours = false,
        |view| view.volumes[0].is_given_up = false,
        |view| view.volumes[0].name = "a-copy-by-hand".into(),
        |view| view.volumes[0].path = Some("/elsewhere/pvc-a/data".into()),
        |view| view.claims.push(claim("a", 10)),
        |view| {
            view.volumes.push(Volume {
                path: Some("/c//./pvc-a/data/part".into()),
                ..Volume::default()
            })
        },
    ];
    for change in changes {
        let mut view = released();
        change(&mut view);
        assert_eq!(plan(&view), [], "{view:?}");
    }
}

#[test]
fn room_is_promised_once_and_a_refusal_holds_up_no_other_claim() {
    let block = Claim {
        unsupported: Some("a block volume"),
        ..claim("e", 1)
    };
    let foreign = Claim {
        waits: false,
        ..claim("f", 1)
    };
    let claims = vec![
        block,
        claim("b", 3),
        claim("c", 3),
        claim("d", 2),
        claim("a", 10),
        foreign,
    ];
    let view = View {
        claims,
        volumes: Vec::new(),
        ..released()
    };
    let served: Vec<_> = plan(&view)
        .iter()
        .map(|step| matches!(step, ClaimStep::Provide(_)))
        .collect();
    assert_eq!(served, [false, true, false, true, true]);
}

#[test]
fn a_claim_grows_by_what_is_free() {
    let asking = |wanted| View {
        claims: vec![Claim {
            waits: false,
            granted: Some(10),
            ..claim("a", wanted)
        }],
        ..released()
    };
    assert_eq!(plan(&asking(10)), []);
    assert!(matches!(
        plan(&asking(15))[..],
        [ClaimStep::Enlarge(_, _, "pvc-a", 15)]
    ));
    assert!(matches!(plan(&asking(16))[..], [ClaimStep::Refuse(..)]));
    let mut by_volume = asking(10);
    by_volume.volumes[0].size = 12;
    assert!(matches!(
        plan(&by_volume)[..],
        [ClaimStep::Enlarge(_, _, _, 12)]
    ));
}

fn refusal(view: &View) -> Option<String> {
    match plan(view).pop().unwrap() {
        ClaimStep::Refuse(_, why) => Some(why),
        _ => None,
    }
}

#[test]
fn no_claim_begins_empty_beside_its_data() {
    let restored = View {
        volumes: Vec::new(),
        claims: vec![claim("db", 1)],
        ..released()
    };
    assert!(
        refusal(&restored)
            .unwrap()
            .contains("`two-node-ha claims import /db`")
    );
    let changes: [fn(&mut View); 4] = [
        |view| view.volumes = released().volumes,
        |view| view.claims[0].is_scratch = true,
        |view| view.directories.get_mut("pvc-a").unwrap().is_empty = true,
        |view| {
            drop(
                view.directories
                    .insert("pvc-db".into(), Directory::default()),
            )
        },
    ];
    for change in changes {
        let mut view = restored.clone();
        change(&mut view);
        assert_eq!(refusal(&view), None, "{view:?}");
    }
}

#[test]
fn a_refusal_names_the_room_of_released_volumes_or_the_annotation() {
    let mut view = View {
        claims: vec![claim("b", 6)],
        ..released()
    };
    assert!(
        refusal(&view)
            .unwrap()
            .contains("1 MiB are kept for claims that are gone")
    );
    view.claims[0].access = None;
    assert!(refusal(&view).unwrap().contains("two-node-ha/owner"));
}

/// The same, with the claim that has the volume.
fn bound() -> View {
    View {
        claims: vec![Claim {
            waits: false,
            ..claim("a", 10)
        }],
        free: 20,
        ..released()
    }
}

#[test]
fn a_clone_gets_its_volume_only_once_it_is_complete_and_goes_with_its_claim() {
    let mut view = bound();
    view.volumes[0].claim.1 = "a".into();
    let clone = |source: &str, size| Claim {
        source: Some(source.into()),
        ..claim("b", size)
    };
    for (refused, words) in [
        (clone("/gone", 10), "no bound claim"),
        (clone("/a", 9), "less than"),
        (clone("/a", 21), "MiB more"),
    ] {
        view.claims.truncate(1);
        view.claims.push(refused);
        assert!(
            matches!(&plan(&view)[..], [ClaimStep::Refuse(_, why)] if why.contains(words)),
            "{words}"
        );
    }
    view.claims[1] = clone("/a", 10);
    let own = |is_importing| Directory {
        claim: "/b".into(),
        size: 10,
        is_importing,
        ..Directory::default()
    };
    view.directories.insert("cloning-b".into(), own(true));
    assert_eq!(plan(&view), [ClaimStep::Start(Chore::Clone("/b".into()))]);
    view.directories.insert("cloning-b".into(), own(false));
    assert_eq!(
        plan(&view),
        [ClaimStep::AdoptClone(&view.claims[1], "cloning-b")]
    );
    view.claims.pop();
    assert_eq!(plan(&view), [ClaimStep::DiscardClone("cloning-b")]);
    view.is_cloning = true;
    assert_eq!(plan(&view), []);
}

#[test]
fn snapshots_of_the_schedule_give_way_to_a_claim_unless_one_may_be_in_use() {
    let snapshot = |scheduled| Snapshot {
        scheduled,
        room: 10,
        ..Snapshot::default()
    };
    let mut view = View {
        claims: vec![claim("new", 15)],
        free: 5,
        unpromised: 35,
        snapshots: [false, true, true].map(snapshot).into(),
        ..View::default()
    };
    assert_eq!(
        plan(&view),
        [ClaimStep::GiveWay(&view.claims[0], &view.snapshots[2..])]
    );
    for (wanted, is_cloning) in [(26, false), (15, true)] {
        (view.claims[0].wanted, view.is_cloning) = (wanted, is_cloning);
        assert!(
            matches!(&plan(&view)[..], [ClaimStep::Refuse(_, why)] if why.contains("snapshots list"))
        );
    }
}

#[test]
fn no_snapshot_gives_way_beside_an_interrupted_rollback() {
    let view = View {
        claims: vec![claim("new", 15)],
        unpromised: 20,
        snapshots: vec![Snapshot {
            scheduled: true,
            room: 10,
            ..Snapshot::default()
        }],
        directories: [("restoring-1".into(), Directory::default())].into(),
        ..View::default()
    };
    assert!(matches!(plan(&view)[..], [ClaimStep::Refuse(..)]));
}

#[test]
fn a_group_is_applied_once_and_not_against_an_annotation() {
    let (mut view, group) = (
        bound(),
        FsGroup {
            group: 7,
            ..FsGroup::default()
        },
    );
    view.groups.insert("/a".into(), group.clone());
    assert_eq!(
        plan(&view),
        [ClaimStep::Start(Chore::SetGroup(
            "pvc-a".into(),
            group.clone()
        ))]
    );
    let mut done = view.clone();
    done.directories.get_mut("pvc-a").unwrap().group = Some(group);
    assert_eq!(plan(&done), []);
    view.claims[0].access = Access::parse(Some("999"), None);
    assert!(matches!(plan(&view)[..], [ClaimStep::SetAccess(..)]));
}

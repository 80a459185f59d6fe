use super::*;
use crate::condition::expect_raised;
use crate::images::is_kept_as_newer;

const SHOP: &str = "localhost/shop:1";

fn digest(digit: char) -> Digest {
    Digest::try_from(format!("sha256:{}", String::from_iter([digit; 64]))).unwrap()
}

fn need(name: &str, digit: char, rank: Rank) -> Needed {
    Needed {
        name: name.to_owned().try_into().unwrap(),
        digest: Some(digest(digit)),
        arrived: Some(200),
        rank,
        pod: "default/shop-0".into(),
        runs: true,
    }
}

fn store(all: &[(&str, char, Pin)]) -> Store {
    let entry = |&(name, digit, pin): &(&str, char, Pin)| {
        let digest = digest(digit);
        let arrived = Some(100);
        (
            name.to_owned(),
            Stored {
                digest,
                arrived,
                pin,
            },
        )
    };
    all.iter().map(entry).collect()
}

/// It has no image, and the voter has one pod with a claim.
fn spare() -> View {
    View {
        own: Some(Vec::new()),
        theirs: Some(vec![need(SHOP, 'a', Rank::WithClaimOnVoter)]),
        ..View::default()
    }
}

fn agree(name: &str, digit: char) -> Agreed {
    [(name.to_owned().try_into().unwrap(), digest(digit))].into()
}

fn step(view: &View) -> Option<Step> {
    match decide(view) {
        Next::Take(step, _) => Some(step),
        _ => None,
    }
}

fn fetch(name: &str, digit: char) -> Option<Step> {
    Some(Step::Fetch(
        name.to_owned().try_into().unwrap(),
        digest(digit),
    ))
}

#[test]
fn an_image_is_copied_named_and_pinned_and_is_missing_until_it_has_its_name() {
    let mut view = spare();
    assert_eq!(step(&view), fetch(SHOP, 'a'));
    view.store = store(&[(INCOMING, 'a', Pin::Absent), ("sha256:1", 'a', Pin::Absent)]);
    view.transfer = Some((digest('a'), Stage::Partial));
    assert_eq!(step(&view), fetch(SHOP, 'a'), "it may be half unpacked");
    let missing = expect_raised("image-missing", &view.find_conditions("haone", "ctr"));
    assert_eq!(
        missing.headline(),
        "it lacks the image of the pod default/shop-0"
    );
    view.transfer = Some((digest('a'), Stage::Complete));
    assert!(matches!(step(&view), Some(Step::Tag { name, .. }) if name.as_str() == SHOP));
    view.store.extend(store(&[(SHOP, 'a', Pin::Absent)]));
    assert_eq!(view.find_conditions("haone", "ctr"), []);
    assert_eq!(step(&view), Some(Step::Pin(vec![SHOP.into()])));
    view.store.extend(store(&[(SHOP, 'a', Pin::Ours)]));
    assert_eq!(step(&view), Some(Step::Record(agree(SHOP, 'a'))));
    view.agreed = agree(SHOP, 'a');
    assert_eq!(step(&view), Some(Step::CleanUp));
    view.transfer = None;
    assert_eq!(step(&view), None);
}

#[test]
fn of_two_nodes_with_different_images_under_one_name_at_most_one_gives_way() {
    let ranks = [Rank::WithoutClaim, Rank::WithClaim, Rank::WithClaimOnVoter];
    let gives_way = |own, theirs| {
        let view = View {
            own: Some(vec![need(SHOP, 'b', own)]),
            theirs: Some(vec![need(SHOP, 'a', theirs)]),
            store: store(&[(SHOP, 'b', Pin::Ours)]),
            ..View::default()
        };
        step(&view) == fetch(SHOP, 'a')
    };
    for (own, theirs) in ranks
        .into_iter()
        .flat_map(|own| ranks.map(|theirs| (own, theirs)))
    {
        assert_eq!(gives_way(own, theirs), own < theirs, "{own:?} {theirs:?}");
    }
    let unused = View {
        store: store(&[(SHOP, 'b', Pin::Ours)]),
        ..spare()
    };
    assert_eq!(step(&unused), fetch(SHOP, 'a'));
    assert!(
        unused.find_conditions("haone", "ctr")[0]
            .what
            .contains("has another version")
    );
}

#[test]
fn a_transfer_gives_way_and_an_image_that_is_here_does_not() {
    let mut view = spare();
    view.obstacle = Some("the resync of r1 is over".into());
    assert_eq!(step(&view), None);
    assert!(
        view.find_conditions("haone", "ctr")[0]
            .advice()
            .contains("once the resync of r1 is over")
    );
    view.store = store(&[("sha256:1", 'a', Pin::Absent)]);
    assert!(matches!(step(&view), Some(Step::Tag { from, .. }) if from == "sha256:1"));
}

#[test]
fn a_transfer_that_has_begun_goes_on_first_unless_it_is_spoilt_stuck_or_needless() {
    let mut view = spare();
    let web = need("localhost/web:1", 'b', Rank::WithoutClaim);
    view.theirs.as_mut().unwrap().insert(0, web);
    assert_eq!(
        step(&view),
        fetch(SHOP, 'a'),
        "a pod with a claim comes first"
    );
    view.transfer = Some((digest('b'), Stage::Partial));
    assert_eq!(step(&view), fetch("localhost/web:1", 'b'));
    let changed = |change: fn(&mut View)| {
        let mut view = view.clone();
        change(&mut view);
        step(&view)
    };
    let clean_up = Some(Step::CleanUp);
    assert_eq!(
        changed(|view| view.transfer = Some((digest('b'), Stage::Spoilt))),
        clean_up
    );
    assert_eq!(
        changed(|view| view.setbacks = [(digest('b'), "no".into())].into()),
        clean_up
    );
    assert_eq!(changed(|view| view.theirs = spare().theirs), clean_up);
    assert_eq!(changed(|view| view.theirs = None), None);
}

#[test]
fn an_image_that_cannot_be_copied_says_why_and_does_not_hold_up_the_others() {
    let mut view = spare();
    let web = need("localhost/web:1", 'b', Rank::WithoutClaim);
    view.theirs.as_mut().unwrap().push(web);
    view.setbacks.insert(digest('a'), "no room".into());
    assert_eq!(step(&view), fetch("localhost/web:1", 'b'));
    view.setbacks.insert(digest('b'), "no layer".into());
    assert!(matches!(decide(&view), Next::Blocked(..)));
    let all = view.find_conditions("haone", "ctr");
    assert!(
        expect_raised("image-missing", &all)
            .what
            .ends_with("no room")
    );
    assert!(
        expect_raised("image-not-copied", &all)
            .what
            .ends_with("no layer")
    );
}

#[test]
fn an_image_that_neither_node_has_is_missing_only_if_its_pod_runs() {
    for runs in [true, false] {
        let mut view = spare();
        let one = &mut view.theirs.as_mut().unwrap()[0];
        (one.digest, one.runs) = (None, runs);
        assert_eq!(step(&view), None);
        assert_eq!(
            view.find_conditions("haone", "ctr").len(),
            usize::from(runs)
        );
    }
}

#[test]
fn a_node_pins_its_own_images_only_for_pods_with_claims_and_leaves_other_pins_alone() {
    for (rank, pin, pins) in [
        (Rank::WithClaimOnVoter, Pin::Absent, true),
        (Rank::WithClaimOnVoter, Pin::Foreign, false),
        (Rank::WithoutClaim, Pin::Absent, false),
    ] {
        let view = View {
            own: Some(vec![need(SHOP, 'a', rank)]),
            store: store(&[(SHOP, 'a', pin)]),
            ..View::default()
        };
        assert_eq!(step(&view).is_some(), pins, "{rank:?} {pin:?}");
    }
}

#[test]
fn no_pin_is_removed_while_the_pods_of_a_node_are_not_known() {
    let view = View {
        theirs: Some(Vec::new()),
        store: store(&[(SHOP, 'a', Pin::Ours)]),
        expired: vec![SHOP.into()],
        ..spare()
    };
    assert_eq!(step(&view), Some(Step::Unpin(vec![SHOP.into()])));
    assert_eq!(
        step(&View {
            own: None,
            ..view.clone()
        }),
        None
    );
    assert_eq!(
        step(&View {
            theirs: None,
            ..view
        }),
        None
    );
}

#[test]
fn a_tag_is_replaced_only_if_the_peers_is_known_to_be_newer() {
    // The peer got its image `a` at 200.
    for (agreed, arrived, is_replaced) in [
        (Some('b'), Some(300), true),
        (Some('a'), Some(100), false),
        (Some('c'), Some(100), true),
        (Some('c'), Some(300), false),
        (None, Some(100), true),
        (None, Some(200), false),
        (None, None, false),
    ] {
        let mut view = spare();
        view.store = store(&[(SHOP, 'b', Pin::Ours), ("sha256:1", 'a', Pin::Absent)]);
        view.store.get_mut(SHOP).unwrap().arrived = arrived;
        view.agreed = agreed.map(|digit| agree(SHOP, digit)).unwrap_or_default();
        let all = view.find_conditions("haone", "ctr");
        let is_kept = |name| is_kept_as_newer(&need(name, 'a', Rank::WithClaim).name, &all);
        if is_replaced {
            assert!(
                matches!(step(&view), Some(Step::Tag { .. })),
                "{agreed:?} {arrived:?}"
            );
            expect_raised("image-missing", &all);
        } else {
            assert_eq!(step(&view), None, "{agreed:?} {arrived:?}");
            assert_eq!([expect_raised("image-newer", &all)], &all[..]);
        }
        assert_eq!(
            [is_kept(SHOP), is_kept("localhost/shop:11")],
            [!is_replaced, false]
        );
    }
}

#[test]
fn a_tag_that_was_deleted_here_is_forgotten() {
    let view = View {
        agreed: agree(SHOP, 'a'),
        ..spare()
    };
    assert_eq!(step(&view), Some(Step::Record(Agreed::new())));
}

#[test]
fn on_a_full_disk_only_the_images_of_pods_with_claims_stay_pinned() {
    const WEB: &str = "localhost/web:1";
    let with = |space, shop, web| {
        let mut view = View {
            space,
            store: store(&[(SHOP, 'a', shop), (WEB, 'b', web)]),
            ..spare()
        };
        let theirs = view.theirs.as_mut().unwrap();
        theirs.push(need(WEB, 'b', Rank::WithoutClaim));
        view.agreed = view.update_agreed();
        view
    };
    let pin = |name: &str| Some(Step::Pin(vec![name.into()]));
    for (space, shop, web, expected) in [
        (
            Space::Exhausted,
            Pin::Ours,
            Pin::Ours,
            Some(Step::Unpin(vec![WEB.into()])),
        ),
        (Space::Exhausted, Pin::Ours, Pin::Foreign, None),
        (Space::Exhausted, Pin::Absent, Pin::Absent, pin(SHOP)),
        (Space::Scarce, Pin::Ours, Pin::Ours, None),
        (Space::Scarce, Pin::Ours, Pin::Absent, None),
        (Space::Ample, Pin::Ours, Pin::Absent, pin(WEB)),
    ] {
        assert_eq!(
            step(&with(space, shop, web)),
            expected,
            "{space:?} {shop:?} {web:?}"
        );
    }
    let mut view = with(Space::Exhausted, Pin::Ours, Pin::Ours);
    expect_raised("images-give-way", &view.find_conditions("haone", "ctr"));
    for own in [None, Some(vec![need(WEB, 'b', Rank::WithClaim)])] {
        view.own = own;
        assert_eq!(step(&view), None, "a pod with a claim may need it here");
    }
}

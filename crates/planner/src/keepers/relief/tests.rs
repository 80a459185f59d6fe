use super::*;
use crate::fitness::Loss;
use crate::world::relief::create_view;

fn create_request(loss: Loss) -> View {
    let mut view = create_view(Fitness::Fit, true);
    view.request.loss = loss;
    view
}

#[test]
fn the_role_moves_only_if_the_spare_would_serve_more() {
    let stakes = |served, served_after, is_node_lost, is_stranded: bool| Stakes {
        served,
        served_after,
        is_node_lost,
        stranded: is_stranded.then(|| "shop/usb is tied".into()),
        evicted: Vec::new(),
    };
    for (case, loss, asked_for, stakes, hindrance) in [
        (
            "a dead kubelet's pods serve",
            Loss::Nothing,
            900,
            stakes(1, 1, true, false),
            Some("still in their Services"),
        ),
        (
            "they are out of their Services",
            Loss::Nothing,
            0,
            stakes(0, 1, true, false),
            None,
        ),
        (
            "one of two can follow",
            Loss::Nothing,
            0,
            stakes(0, 1, true, true),
            None,
        ),
        (
            "none can follow",
            Loss::Nothing,
            0,
            stakes(0, 0, true, true),
            Some("shop/usb"),
        ),
        (
            "one would start and one end",
            Loss::Nothing,
            0,
            stakes(1, 1, false, true),
            Some("shop/usb"),
        ),
        (
            "no claim, and a ready Node",
            Loss::Nothing,
            900,
            stakes(0, 0, false, false),
            Some("still in their Services"),
        ),
        (
            "no claim, and a lost Node",
            Loss::Nothing,
            0,
            stakes(0, 0, true, false),
            None,
        ),
        (
            "only the API served",
            Loss::Api,
            0,
            stakes(0, 0, false, false),
            None,
        ),
        (
            "the pods serve without the API",
            Loss::Api,
            119,
            stakes(1, 1, false, false),
            Some("still in their Services"),
        ),
        (
            "and that lasts",
            Loss::Api,
            120,
            stakes(1, 1, false, false),
            None,
        ),
        (
            "the API would cost a pod",
            Loss::Api,
            900,
            stakes(1, 0, false, true),
            Some("shop/usb"),
        ),
        (
            "a read-only disk",
            Loss::Disk,
            0,
            stakes(1, 1, false, false),
            None,
        ),
        (
            "nobody reaches the voter",
            Loss::Everything,
            0,
            stakes(0, 0, false, true),
            None,
        ),
    ] {
        let found = View {
            asked_for: Duration::from_secs(asked_for),
            stakes: Some(stakes),
            ..create_request(loss)
        }
        .find_hindrance();
        assert_eq!(found.is_some(), hindrance.is_some(), "{case}: {found:?}");
        assert!(
            found
                .unwrap_or_default()
                .contains(hindrance.unwrap_or_default()),
            "{case}"
        );
    }
}

#[test]
fn an_outage_waits_only_after_a_move_that_has_failed_or_a_cause_that_keeps_following_the_role() {
    for (loss, count, has_arrived, minutes, waits) in [
        (Loss::Api, 2, true, 0, false),
        (Loss::Api, 3, true, 0, true),
        (Loss::Api, 1, false, 4, true),
        (Loss::Everything, 9, true, 0, false),
        (Loss::Everything, 9, false, 4, true),
        (Loss::Everything, 9, false, 5, false),
    ] {
        let ago = Duration::from_secs(60 * minutes);
        let view = View {
            moves: Some(Moves {
                count,
                ago,
                has_arrived,
            }),
            ..create_request(loss)
        };
        assert_eq!(view.find_hindrance().is_some(), waits, "{view:?}");
    }
}

#[test]
fn a_spare_whose_certificate_is_about_to_expire_relieves_only_a_voter_that_nobody_reaches() {
    for (loss, left, stays) in [
        (Loss::Api, 3599, true),
        (Loss::Api, 3600, false),
        (Loss::Everything, 60, false),
    ] {
        let view = View {
            certificates_left: Some(Duration::from_secs(left)),
            ..create_request(loss)
        };
        assert_eq!(view.find_hindrance().is_some(), stays, "{view:?}");
    }
}

//! The messages between programs: the current format of each, and those of earlier versions.

mod messages;

use messages::*;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use serde::Serialize;
use serde::de::DeserializeOwned;
use two_node_ha_dqlite::{Fingerprints, Position};
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{End, Known, Mount, Voters};
use two_node_ha_planner::printable::Printable;
use two_node_ha_planner::record::{Doubt, VolumeOwner};
use two_node_ha_planner::report::{Report, SpareLog};
use two_node_ha_planner::split_brain::generation::Generation;
use two_node_ha_planner::split_brain::{Cluster, Log, Side};
use two_node_ha_protocol::{control, peer};
use two_node_ha_sample::contract::{Fixtures, fixtures};

fn here() -> Fixtures {
    fixtures(env!("CARGO_MANIFEST_DIR"))
}

/// The messages as they are sent, one a line.
fn lines<T: Serialize>(messages: &[T]) -> String {
    messages
        .iter()
        .map(|message| line(message) + "\n")
        .collect()
}

fn line(message: &impl Serialize) -> String {
    serde_json::to_string(message).unwrap()
}

fn read<T: DeserializeOwned>(text: &str) -> Vec<T> {
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect()
}

#[test]
fn the_messages_have_the_form_of_their_version() {
    let version = peer::VERSION;
    let assert_current = |version, name, text: &str| here().assert_current(version, name, text);
    assert_current(
        version,
        "peer-requests.jsonl",
        &lines(&peer_requests(version)),
    );
    assert_current(version, "peer-responses.jsonl", &lines(&peer_responses()));
    let version = control::VERSION;
    assert_current(
        version,
        "control-requests.jsonl",
        &lines(&control_requests()),
    );
    assert_current(
        version,
        "control-responses.jsonl",
        &lines(&control_responses()),
    );
    let status = serde_json::to_string(&status()).unwrap();
    assert_current(control::Status::VERSION, "status.json", &status);
}

#[test]
fn a_command_asks_the_peer_through_its_agent() {
    let question = control::PeerQuestion {
        ssh_arguments: vec!["-p".into(), "22".into()],
        request: peer::Request::Status { version: 1 },
        may_share: true,
        within: std::time::Duration::from_millis(2500),
    };
    let requests = [
        control::Request::AskPeer(Box::new(question)),
        control::Request::Proceed,
    ];
    let answer = Box::new(peer::Response::Status(Box::new(status_with_a_past())));
    let responses = [
        control::Response::PeerAnswered { answer },
        control::Response::PeerSilent { complaint: None },
    ];
    let (asked, said) = (lines(&requests), lines(&responses));
    assert_eq!(read::<control::Request>(&asked), requests);
    assert_eq!(read::<control::Response>(&said), responses);
    here().assert_current(control::VERSION, "control-peer.jsonl", &(asked + &said));
}

#[test]
fn a_node_tells_its_whole_status_to_a_person_on_the_other() {
    let messages = lines(&[peer::Response::Status(Box::new(status_with_a_past()))]);
    here().assert_current(peer::VERSION, "peer-status.jsonl", &messages);
    let read: Vec<peer::Response> = read(&messages);
    assert_eq!(
        read,
        [peer::Response::Status(Box::new(status_with_a_past()))]
    );
    let asked = r#"{"request":"status","version":1}"#;
    assert_eq!(
        peer::Request::read(asked),
        Ok(peer::Request::Status { version: 1 })
    );
}

#[test]
fn the_orders_have_their_form() {
    use peer::Order::{AskBoot, AskLastNode, AskTicket, NoteHalt, Pause, Resume, WaiveWitness};
    use two_node_ha_planner::keepers::lead::{Holding, Lead, OwnCopy};
    let ticket = || "noon".to_owned();
    let orders = [
        AskLastNode,
        WaiveWitness,
        Pause,
        Resume,
        AskTicket,
        NoteHalt {
            ticket: ticket(),
            boot: Some("six".into()),
        },
        AskBoot,
        peer::Order::AskHolding { storage: true },
        peer::Order::GiveUpCopy { storage: false },
        peer::Order::EndPods {
            uids: vec!["eight".into()],
            grace: 30,
            overdue: true,
        },
    ];
    let requests = orders.map(|order| peer::Request::Order { version: 1, order });
    let responses = [
        peer::Response::LastNode { is: true },
        peer::Response::Ticket { ticket: ticket() },
        peer::Response::Boot { id: "seven".into() },
        peer::Response::Holding(Holding {
            copy: OwnCopy::Failed,
            lead: Some(Lead::Ahead),
        }),
    ];
    let stored = here().read(1, "peer-orders.jsonl");
    assert_eq!(stored, lines(&requests) + &lines(&responses));
    assert_eq!(read::<peer::Request>(&lines(&requests)), requests);
    assert_eq!(read::<peer::Response>(&lines(&responses)), responses);
}

#[test]
fn the_messages_about_the_encryption_have_their_form() {
    use two_node_ha_planner::encryption::{Answer, Key, Link, Offer, Request, Stage};
    let link = Link {
        own: [192, 0, 2, 1].into(),
        peer: [192, 0, 2, 2].into(),
    };
    let (key, port) = (
        |spi| Key {
            spi,
            material: [7; 32],
            salt: [7; 4],
        },
        225,
    );
    let offer = Offer {
        link,
        is_wanted: true,
        prefers_chacha: false,
        stage: Stage::Sending,
        receives: vec![300],
        next: Some(key(301)),
        retired: vec![302],
    };
    let requests = [
        Request::Meet(Some(offer.clone())),
        Request::PrepareProbe {
            link,
            port,
            inbound: key(303),
            outbound: key(304),
        },
        Request::Knock {
            link,
            port,
            millis: 200,
        },
        Request::AskArrival(303),
    ]
    .map(|request| peer::Request::Order {
        version: 1,
        order: peer::Order::Encryption(request),
    });
    let responses = [Answer::Offer(offer), Answer::Done, Answer::Whether(true)]
        .map(|answer| peer::Response::Encryption { answer });
    here().assert_current(
        peer::VERSION,
        "peer-encryption.jsonl",
        &(lines(&requests) + &lines(&responses)),
    );
    assert_eq!(read::<peer::Request>(&lines(&requests)), requests);
    assert_eq!(read::<peer::Response>(&lines(&responses)), responses);
}

#[test]
fn the_messages_of_a_node_that_returns_have_their_form() {
    use two_node_ha_planner::returning::Stage::{Datastore, Fencing, Pods};
    let order = peer::Order::AwaitTakeover;
    let requests = [peer::Request::Order { version: 1, order }];
    let responses = [Some(Fencing), Some(Datastore), Some(Pods), None]
        .map(|stage| peer::Response::Takeover { stage });
    let all = lines(&requests) + &lines(&responses);
    here().assert_current(1, "peer-return.jsonl", &all);
    assert_eq!(read::<peer::Request>(&lines(&requests)), requests);
    assert_eq!(read::<peer::Response>(&lines(&responses)), responses);
}

#[test]
fn the_messages_about_images_have_their_form() {
    use two_node_ha_planner::images::{Blob, Description, Digest, Name, Needed, Rank};
    let name = || Name::try_from("postgres:17".to_owned()).unwrap();
    let digest = || Digest::try_from(format!("sha256:{}", "5e".repeat(32))).unwrap();
    let images = Some(vec![Needed {
        name: name(),
        digest: Some(digest()),
        arrived: None,
        rank: Rank::WithClaimOnVoter,
        pod: "default/shop-0".into(),
        runs: true,
    }]);
    let orders = [
        peer::Order::ExchangeImages {
            images: images.clone(),
        },
        peer::Order::DescribeImage { image: digest() },
        peer::Order::AskDigests {
            names: vec![name()],
        },
    ];
    let mut requests = Vec::from(orders.map(|order| peer::Request::Order { version: 1, order }));
    requests.push(peer::Request::Blobs {
        version: 1,
        image: digest(),
        blobs: vec![digest()],
    });
    let blob = |media_type: &str| Blob {
        media_type: media_type.into(),
        digest: digest(),
        size: 7,
    };
    let responses = [
        peer::Response::Images { images },
        peer::Response::Description(Description {
            target: blob("application/vnd.oci.image.index.v1+json"),
            parts: vec![blob("application/vnd.oci.image.manifest.v1+json")],
            platform: Some("linux/amd64".into()),
            machine: "x86_64".into(),
        }),
        peer::Response::Digests {
            digests: [(name(), digest())].into(),
        },
    ];
    here().assert_current(
        1,
        "peer-images.jsonl",
        &(lines(&requests) + &lines(&responses)),
    );
    assert_eq!(read::<peer::Request>(&lines(&requests)), requests);
    assert_eq!(read::<peer::Response>(&lines(&responses)), responses);
}

#[test]
fn messages_of_the_previous_agent_version_are_understood() {
    let requests: Vec<_> = here()
        .read(1, "peer-requests.jsonl")
        .lines()
        .map(|line| peer::Request::read(line).unwrap())
        .collect();
    assert_eq!(requests, peer_requests(1));
    let responses: Vec<peer::Response> = read(&here().read(1, "peer-responses.jsonl"));
    assert_eq!(responses, peer_responses());
    // This report is from an agent that had no log, configuration or fencing to report yet.
    let first: Vec<peer::Response> = read(&here().read(1, "peer-report-first.json"));
    let peer::Response::Report(first) = &first[0] else {
        panic!("{first:?}")
    };
    assert!(first.config.is_empty() && first.logs.is_empty() && first.peer_config_digest.is_none());
}

#[test]
fn messages_of_the_previous_command_and_agent_versions_are_understood() {
    let requests: Vec<_> = here()
        .read(1, "control-requests.jsonl")
        .lines()
        .map(|line| control::Request::read(line).unwrap())
        .collect();
    assert_eq!(requests, control_requests());
    // Earlier versions called a suspended DRBD `frozen` in the status.
    for (name, format) in [
        ("control-responses-before.jsonl", 1),
        ("control-responses.jsonl", control::Status::VERSION),
    ] {
        let responses: Vec<_> = here()
            .read(1, name)
            .lines()
            .map(|line| control::Response::read(line).unwrap())
            .collect();
        let mut expected = control_responses();
        expected[0] = control::Response::Status(Box::new(control::Status { format, ..status() }));
        assert_eq!(responses, expected, "{name}");
    }
}

#[test]
fn a_status_that_was_printed_by_the_version_before_is_read() {
    for format in 1..=control::Status::VERSION {
        let read: control::Status =
            serde_json::from_str(&here().read(format, "status.json")).unwrap();
        assert_eq!(read, control::Status { format, ..status() });
    }
}

#[test]
fn a_newer_peer_gets_both_versions_and_a_remedy() {
    let newer = peer::VERSION + 1;
    // The same applies to a request that does not exist yet.
    for line in [
        format!(r#"{{"request":"report","version":{newer}}}"#),
        format!(r#"{{"request":"swap-roles","version":{newer},"nodes":[]}}"#),
    ] {
        assert_eq!(
            peer::Request::read(&line).unwrap_err(),
            format!(
                "the peer speaks version {newer} of the protocol, this node {}: install the same \
                 two-node-ha on both",
                peer::VERSION
            )
        );
    }
    for nonsense in ["{}", "", "[]", r#"{"request":"swap-roles","version":1}"#] {
        let why = peer::Request::read(nonsense).unwrap_err();
        assert!(why.contains("this is no request"), "{nonsense}: {why}");
    }
}

#[test]
fn a_newer_command_is_refused_and_a_current_one_may_omit_its_version() {
    let newer = control::VERSION + 1;
    let line = format!(r#"{{"request":"swap-roles","version":{newer},"nodes":[]}}"#);
    let why = control::Request::read(&line).unwrap_err();
    assert!(
        why.contains(&format!("uses protocol version {newer}"))
            && why.contains("systemctl restart two-node-ha-k8s"),
        "{why}"
    );
    let line = format!(
        r#"{{"request":"side","version":{},"logs":true}}"#,
        control::VERSION
    );
    assert_eq!(
        control::Request::read(&line),
        Ok(control::Request::Side {
            logs: true,
            storage: false
        })
    );
    for nonsense in ["{}", "", "[]", r#"{"request":"status","version":"one"}"#] {
        let why = control::Request::read(nonsense).unwrap_err();
        assert!(why.contains("this is no request"), "{nonsense}: {why}");
    }
    let why = control::Response::read(r#"{"response":"swapped"}"#).unwrap_err();
    assert!(
        why.contains("swapped") && why.contains("systemctl restart"),
        "{why}"
    );
}

#[test]
fn no_peer_message_carries_line_breaks_or_terminal_controls() {
    let evil = "busy\nREADY=1\nMAINPID=1\u{1b}]0;x\u{7}";
    let shown = "busy\\nREADY=1\\nMAINPID=1\\u{1b}]0;x\\u{7}";
    let refused = peer::Response::Refused {
        reason: evil.into(),
    };
    let heard: peer::Response = serde_json::from_str(&line(&refused)).unwrap();
    assert_eq!(
        heard,
        peer::Response::Refused {
            reason: shown.into()
        }
    );
    let mut said = vec![
        line(&peer::Response::Side(Box::new(Side {
            node: evil.into(),
            summary: evil.into(),
            generation: Err(evil.into()),
            mount: Mount::Foreign(evil.into()),
            cluster: Cluster::Silent(evil.into()),
            evidence: vec![evil.into()],
            resolution: Known::Unreadable(evil.into()),
            ..side()
        }))),
        line(&peer::Response::Report(Report {
            node: evil.into(),
            fenced: Some(evil.into()),
            config: [(evil.to_owned(), evil.to_owned())].into(),
            ..report()
        })),
    ];
    // This covers every text that a message has, including future ones.
    for message in peer_responses() {
        let mut value = serde_json::to_value(message).unwrap();
        append_to_texts(&mut value, evil);
        said.push(value.to_string());
    }
    for said in said {
        // A text that the message cannot have is refused, in a message without control characters.
        match serde_json::from_str::<peer::Response>(&said) {
            Ok(heard) => assert_no_controls(&serde_json::to_value(heard).unwrap()),
            Err(why) => assert!(!why.to_string().contains(char::is_control), "{why}"),
        }
    }
}

/// Appends the text to every text except the message's own name.
fn append_to_texts(value: &mut serde_json::Value, evil: &str) {
    match value {
        serde_json::Value::String(text) => text.push_str(evil),
        serde_json::Value::Array(values) => {
            values.iter_mut().for_each(|v| append_to_texts(v, evil))
        }
        serde_json::Value::Object(fields) => {
            let others = fields.iter_mut().filter(|(key, _)| *key != "response");
            others.for_each(|(_, v)| append_to_texts(v, evil));
        }
        serde_json::Value::Null | serde_json::Value::Bool(_) | serde_json::Value::Number(_) => {}
    }
}

fn assert_no_controls(value: &serde_json::Value) {
    match value {
        serde_json::Value::String(text) => assert!(!text.contains(char::is_control), "{text:?}"),
        serde_json::Value::Array(values) => values.iter().for_each(assert_no_controls),
        serde_json::Value::Object(fields) => {
            for (key, value) in fields {
                assert!(!key.contains(char::is_control), "{key:?}");
                assert_no_controls(value);
            }
        }
        serde_json::Value::Null | serde_json::Value::Bool(_) | serde_json::Value::Number(_) => {}
    }
}

prop_compose! {
    fn any_side()(
        words in vec(".*", 6),
        numbers in vec(any::<u64>(), 4),
        entries in vec(any::<u32>(), 0..5),
        (held, parsed) in any::<(bool, bool)>(),
        mount in prop_oneof![
            Just(Mount::None), Just(Mount::ReadWrite), Just(Mount::ReadOnly),
            ".*".prop_map(Mount::Foreign),
        ],
        cluster in prop_oneof![
            Just(Cluster::Absent),
            ".*".prop_map(Cluster::Silent),
            option::of(".*").prop_map(|banned| Cluster::Here { banned }),
        ],
        resolution in prop_oneof![
            Just(Known::Absent), Just(Known::Present(resolution())), ".*".prop_map(Known::Unreadable),
        ],
    ) -> Side {
        let generation = Generation {
            current: numbers[0], bitmap: numbers[1], history: numbers.clone(),
        };
        let prints = Fingerprints {
            last_term: numbers[2], last_index: numbers[3], first: numbers[0], entries,
        };
        Side {
            node: words[0].clone(),
            summary: words[1].clone(),
            generation: if parsed { Ok(generation) } else { Err(words[2].clone()) },
            writes: parsed.then(|| words[3].clone()),
            mount, held, cluster, resolution,
            volume: held.then(|| VolumeOwner { epoch: numbers[0], owner: words[4].clone() }),
            highest_epoch: numbers[1],
            logs: [(Database::K8sd, Log::Read(prints))].into(),
            evidence: words,
            ..side()
        }
    }
}

prop_compose! {
    fn any_report()(
        words in vec(".*", 4),
        (epoch, index) in any::<(u64, u64)>(),
        (voter, wants_voter, original) in any::<(bool, bool, Option<bool>)>(),
        config in btree_map(".*", ".*", 0..4),
    ) -> Report {
        let end = End {
            last: Position { term: epoch, index },
            voters: Voters { here: voter, elsewhere: !voter },
        };
        Report {
            node: words[0].clone(),
            epoch, voter, wants_voter,
            original_voter: original,
            logs: [(Database::K8sDqlite, SpareLog { epoch, end })].into(),
            fenced: voter.then(|| words[1].clone()),
            doubt: wants_voter.then(|| Doubt {
                mark: epoch,
                copy: original.map(|_| words[3].clone()),
                found_kib: original.map(|_| index),
                by_verification: voter,
            }),
            peer_config_digest: wants_voter.then(|| words[2].clone()),
            config,
            ..report()
        }
    }
}

proptest! {
    #[test]
    fn any_message_round_trips(
        side in any_side(),
        report in any_report(),
        (node, reason) in (".*", ".*"),
        epoch in any::<u64>(),
        step in select(split_steps()),
    ) {
        for request in [
            peer::Request::StopSpare { version: peer::VERSION, node, epoch },
            peer::Request::Resolve { version: peer::VERSION, step: step.clone(), resolution: resolution(), storage: false },
            peer::Request::Configuration { version: peer::VERSION, config: report.config.clone() },
        ] {
            let Printable(plain): Printable<serde_json::Value> = serde_json::from_str(&line(&request)).unwrap();
            let heard = peer::Request::read(&line(&request)).unwrap();
            prop_assert_eq!(serde_json::to_value(&heard).unwrap(), plain);
            prop_assert_eq!(peer::Request::read(&line(&heard)), Ok(heard));
        }
        for response in [
            peer::Response::Side(Box::new(side.clone())),
            peer::Response::Report(report),
            peer::Response::Refused { reason: reason.clone() },
        ] {
            let heard: peer::Response = serde_json::from_str(&line(&response)).unwrap();
            let Printable(plain): Printable<serde_json::Value> = serde_json::from_str(&line(&response)).unwrap();
            prop_assert_eq!(serde_json::to_value(&heard).unwrap(), plain);
            let again: peer::Response = serde_json::from_str(&line(&heard)).unwrap();
            prop_assert_eq!(again, heard);
        }
        let request = control::Request::Resolve { step, resolution: resolution(), storage: false };
        prop_assert_eq!(control::Request::read(&line(&request)), Ok(request));
        for response in [
            control::Response::Side(Box::new(side)),
            control::Response::Unhealthy { reason },
        ] {
            prop_assert_eq!(control::Response::read(&line(&response)), Ok(response));
        }
    }
}

#[test]
fn a_request_that_is_not_known_is_told_from_one_that_is_refused_with_a_quote_of_that() {
    use two_node_ha_protocol::peer::{Refusal, Request};
    let unknown = Request::read(r#"{"version": 1, "request": "of-tomorrow"}"#).unwrap_err();
    assert_eq!(Refusal::read(&unknown), Refusal::UnknownRequest);
    assert_eq!(
        Refusal::read(&format!("hatwo says: {unknown}")),
        Refusal::Other
    );
}

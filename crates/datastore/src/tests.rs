//! Tests the questions against servers that answer correctly, wrongly, or not at all.

mod etcd_client;
mod etcd_files;

use std::cell::Cell;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::server::SendResponse;
use http::{HeaderMap, Response};
use prost::Message;
use two_node_ha_command::Interrupt;
use two_node_ha_config::Distribution;
use two_node_ha_planner::Database;

use super::confirm::{Missing, confirm};
use super::dqlite::watches::{self, WatchRequest, WatchResponse};
use super::grpc::{self, RangeRequest, RangeResponse, ResponseHeader};
use super::{Datastore, k8sd};

const LONG: Duration = Duration::from_secs(20);
const SHORT: Duration = Duration::from_millis(200);

struct Place {
    socket: PathBuf,
    _dir: tempfile::TempDir,
}

fn place() -> Place {
    let dir = tempfile::tempdir().unwrap();
    Place {
        socket: dir.path().join("k8s-dqlite.sock"),
        _dir: dir,
    }
}

/// Serves one connection without any protocol.
fn raw(serve: impl FnOnce(UnixStream) + Send + 'static) -> Place {
    let place = place();
    let listener = UnixListener::bind(&place.socket).unwrap();
    std::thread::spawn(move || serve(listener.accept().unwrap().0));
    place
}

/// Serves one gRPC call. `serve` gets the path, the headers and the message.
fn grpc(
    serve: impl FnOnce(&str, &HeaderMap, &[u8], SendResponse<Bytes>) + Send + 'static,
) -> Place {
    raw(move |stream| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            stream.set_nonblocking(true).unwrap();
            let stream = tokio::net::UnixStream::from_std(stream).unwrap();
            let mut connection = h2::server::handshake(stream).await.unwrap();
            let (request, respond) = connection.accept().await.unwrap().unwrap();
            let (head, mut body) = request.into_parts();
            let collect = async move {
                let mut message = Vec::new();
                while let Some(chunk) = body.data().await {
                    message.extend_from_slice(&chunk.unwrap());
                }
                message
            };
            // The body arrives only while the connection is polled.
            let mut collect = std::pin::pin!(collect);
            let message = std::future::poll_fn(|context| {
                let _ = connection.poll_closed(context);
                collect.as_mut().poll(context)
            })
            .await;
            serve(head.uri.path(), &head.headers, &message, respond);
            // Until the client hangs up.
            let _ = std::future::poll_fn(|context| connection.poll_closed(context)).await;
        });
    })
}

fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
    let mut map = HeaderMap::new();
    for (name, value) in pairs {
        map.insert(*name, value.parse().unwrap());
    }
    map
}

fn head(pairs: &[(&'static str, &'static str)]) -> Response<()> {
    let mut response = Response::new(());
    *response.headers_mut() = headers(pairs);
    response
}

const GRPC: (&str, &str) = ("content-type", "application/grpc");

fn answered() -> Bytes {
    grpc::frame(&RangeResponse {
        header: Some(ResponseHeader { revision: 42 }),
    })
}

#[test]
fn a_datastore_that_answers_a_read_of_one_key_works_whether_the_key_is_there_or_not() {
    let place = grpc(|path, headers, message, mut respond| {
        assert_eq!(path, "/etcdserverpb.KV/Range");
        assert_eq!(headers["te"], "trailers");
        assert_eq!(headers["content-type"], "application/grpc");
        assert_eq!(headers["grpc-timeout"], "20000000u");
        // k8s-dqlite refuses requests with anything but the key.
        let request = RangeRequest::decode(&message[5..]).unwrap();
        assert_eq!(request.key, b"/registry/health");
        assert_eq!(message.len(), 5 + 2 + request.key.len());
        let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
        body.send_data(answered(), false).unwrap();
        body.send_trailers(headers_ok()).unwrap();
    });
    assert_eq!(grpc::read(&place.socket, LONG), Ok(()));
}

fn headers_ok() -> HeaderMap {
    headers(&[("grpc-status", "0")])
}

#[test]
fn an_answer_in_pieces_is_one_answer() {
    let place = grpc(|_, _, _, mut respond| {
        let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
        for byte in answered() {
            body.send_data(Bytes::copy_from_slice(&[byte]), false)
                .unwrap();
        }
        body.send_trailers(headers_ok()).unwrap();
    });
    assert_eq!(grpc::read(&place.socket, LONG), Ok(()));
}

#[test]
fn an_error_is_no_answer_wherever_grpc_puts_it_and_its_reason_is_reported() {
    let reason = ("grpc-message", "context%20deadline exceeded, 50%");
    let in_trailers = || {
        grpc(move |_, _, _, mut respond| {
            let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
            body.send_trailers(headers(&[("grpc-status", "2"), reason]))
                .unwrap();
        })
    };
    let trailers_only = || {
        grpc(move |_, _, _, mut respond| {
            let head = head(&[GRPC, ("grpc-status", "2"), reason]);
            respond.send_response(head, true).unwrap();
        })
    };
    let read_in_parts = |socket: &Path, within| {
        two_node_ha_host::socket::ask(within, async {
            let connection = grpc::Connection::open(socket).await?;
            Ok(connection.read_in_parts(&(), within, |_| Ok(true)).await?)
        })
    };
    type Ask = fn(&Path, Duration) -> Result<(), String>;
    for ask in [grpc::read as Ask, read_in_parts] {
        for place in [in_trailers(), trailers_only()] {
            let why = ask(&place.socket, LONG).unwrap_err();
            assert!(why.contains("context deadline exceeded, 50%"), "{why}");
            assert!(why.contains("status 2"), "{why}");
        }
    }
}

#[test]
fn an_answer_that_is_none_to_a_read_is_no_answer() {
    type Serve = fn(SendResponse<Bytes>);
    let cases: [(&str, Serve); 6] = [
        ("HTTP status code 404", |mut respond| {
            let mut head = head(&[]);
            *head.status_mut() = http::StatusCode::NOT_FOUND;
            respond.send_response(head, true).unwrap();
        }),
        ("missing grpc-status", |mut respond| {
            let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
            body.send_data(answered(), true).unwrap();
        }),
        ("gRPC status 13", |mut respond| {
            let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
            let whole = answered();
            body.send_data(whole.slice(..whole.len() - 1), false)
                .unwrap();
            body.send_trailers(headers_ok()).unwrap();
        }),
        ("Missing response", |mut respond| {
            // Success without a message.
            respond
                .send_response(head(&[GRPC, ("grpc-status", "0")]), true)
                .unwrap();
        }),
        ("not a response to a read", |mut respond| {
            let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
            body.send_data(grpc::frame(&RangeResponse { header: None }), false)
                .unwrap();
            body.send_trailers(headers_ok()).unwrap();
        }),
        ("compressed", |mut respond| {
            let mut body = respond.send_response(head(&[GRPC]), false).unwrap();
            body.send_data(Bytes::from_static(&[1, 0, 0, 0, 0]), false)
                .unwrap();
            body.send_trailers(headers_ok()).unwrap();
        }),
    ];
    for (says, serve) in cases {
        let place = grpc(move |_, _, _, respond| serve(respond));
        let why = grpc::read(&place.socket, LONG).unwrap_err();
        assert!(why.contains(says), "{says}: {why}");
    }
}

/// A stream of watches that answers each request with the next of these revisions, and then no more.
fn progress(revisions: &[i64]) -> Place {
    let frame = |&revision| {
        let header = Some(ResponseHeader { revision });
        grpc::frame(&WatchResponse { header })
    };
    watch_stream(revisions.iter().map(frame).collect())
}

/// A stream of watches that answers each request with the next of these frames.
fn watch_stream(frames: Vec<Bytes>) -> Place {
    raw(move |stream| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            stream.set_nonblocking(true).unwrap();
            let stream = tokio::net::UnixStream::from_std(stream).unwrap();
            let mut connection = h2::server::handshake(stream).await.unwrap();
            let (request, mut respond) = connection.accept().await.unwrap().unwrap();
            assert_eq!(request.uri().path(), "/etcdserverpb.Watch/Watch");
            // The server must not give up before one turn and both waits for an answer are over.
            let limit = request.headers()["grpc-timeout"].to_str().unwrap();
            assert!(limit.trim_end_matches('u').parse::<u32>().unwrap() >= 7_100_000);
            let mut questions = request.into_body();
            let answers = async move {
                let mut body = None;
                let mut frames = frames.iter();
                while let Some(Ok(question)) = questions.data().await {
                    let question = WatchRequest::decode(&question[5..]).unwrap();
                    assert!(question.progress.is_some());
                    let Some(answer) = frames.next() else {
                        continue;
                    };
                    let body = body.get_or_insert_with(|| {
                        respond.send_response(head(&[GRPC]), false).unwrap()
                    });
                    // Split within the prefix, and within the message.
                    for piece in [answer.slice(..3), answer.slice(3..6), answer.slice(6..)] {
                        body.send_data(piece, false).unwrap();
                    }
                }
            };
            let mut answers = std::pin::pin!(answers);
            std::future::poll_fn(|context| {
                let _ = connection.poll_closed(context);
                answers.as_mut().poll(context)
            })
            .await;
        });
    })
}

#[test]
fn watches_are_alive_after_a_revision_and_unknown_without_a_report() {
    std::thread::scope(|scope| {
        for (place, within, expected) in [
            (progress(&[42]), Duration::ZERO, Ok(true)),
            // The first turns of the loop take longer.
            (progress(&[0, 0, 42]), LONG, Ok(true)),
            (progress(&[0, 0, 0]), Duration::from_secs(2), Ok(false)),
            // Versions 1.2 and 1.3 ignore the request.
            (progress(&[]), LONG, Err("does not report the progress")),
        ] {
            scope.spawn(move || {
                // Moved as a whole, because its drop removes the directory.
                let place = place;
                let seen = watches::are_updated(&place.socket, within);
                match (&seen, expected) {
                    (Err(why), Err(says)) => assert!(why.contains(says), "{why}"),
                    (seen, expected) => assert_eq!(seen.as_ref().ok(), expected.ok().as_ref()),
                }
            });
        }
    });
}

#[test]
fn a_report_of_progress_is_refused_if_it_is_compressed_or_longer_than_a_kibibyte() {
    for (compressed, length, accepted) in [(0, 1024_u16, true), (0, 1028, false), (1, 4, false)] {
        // A message may repeat its field, which has four bytes here.
        let header = Some(ResponseHeader { revision: 42 });
        let field = WatchResponse { header }.encode_to_vec();
        let mut frame = vec![compressed];
        frame.extend(u32::from(length).to_be_bytes());
        frame.extend(field.iter().cycle().take(length.into()));
        let place = watch_stream(vec![frame.into()]);
        let seen = watches::are_updated(&place.socket, LONG);
        assert_eq!(seen.is_ok(), accepted, "{length} bytes: {seen:?}");
    }
}

#[test]
fn a_server_that_speaks_another_protocol_or_hangs_up_is_no_datastore() {
    let chatter = raw(|mut stream| {
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        let _ = stream.read(&mut [0; 1024]);
    });
    let gone = raw(drop);
    for place in [chatter, gone] {
        let began = Instant::now();
        grpc::read(&place.socket, LONG).unwrap_err();
        assert!(began.elapsed() < LONG / 2, "it was waited for");
    }
}

/// A stopped process, or one that waits for a disk: the kernel accepts the connection, and nothing follows.
#[test]
fn a_server_that_never_answers_costs_no_more_than_the_deadline() {
    let place = place();
    let _listener = UnixListener::bind(&place.socket).unwrap();
    type Ask = fn(&Path, Duration) -> Result<(), String>;
    for ask in [grpc::read as Ask, k8sd::ask as Ask] {
        let began = Instant::now();
        let why = ask(&place.socket, SHORT).unwrap_err();
        assert!(why.contains("nothing within 0.2 s"), "{why}");
        let took = began.elapsed();
        assert!(took >= SHORT && took < LONG / 2, "{took:?}");
    }
}

#[test]
fn a_queue_that_is_full_costs_no_more_than_the_deadline() {
    let place = place();
    let listener = UnixListener::bind(&place.socket).unwrap();
    // SAFETY: the descriptor belongs to the listener, which lives until the end; only its queue is shortened.
    assert_eq!(unsafe { libc::listen(listener.as_raw_fd(), 1) }, 0);
    let began = Instant::now();
    // Each read leaves its connection in the queue.
    let why = loop {
        let why = grpc::read(&place.socket, SHORT / 10).unwrap_err();
        if !why.contains("nothing within") {
            break why;
        }
        assert!(began.elapsed() < LONG, "the queue never fills");
    };
    assert!(why.contains("connecting to"), "{why}");
}

#[test]
fn a_socket_that_nobody_listens_on_is_refused_at_once_and_named() {
    let place = place();
    for stale in [false, true] {
        if stale {
            drop(UnixListener::bind(&place.socket).unwrap());
        }
        type Ask = fn(&Path, Duration) -> Result<(), String>;
        for ask in [grpc::read as Ask, k8sd::ask as Ask] {
            let why = ask(&place.socket, LONG).unwrap_err();
            assert!(why.contains("k8s-dqlite.sock"), "{why}");
        }
    }
}

#[test]
fn k8sd_is_asked_over_its_socket() {
    let place = raw(|mut stream| {
        let mut request = [0; 1024];
        let read = stream.read(&mut request).unwrap();
        assert!(request[..read].starts_with(b"GET /core/1.0 HTTP/1.1\r\n"));
        stream
            .write_all(b"HTTP/1.0 200 OK\r\n\r\n{\"metadata\": {\"ready\": true}}")
            .unwrap();
    });
    assert_eq!(k8sd::ask(&place.socket, LONG), Ok(()));
}

/// A datastore whose answers are fields.
#[derive(Debug)]
struct Told {
    read: Result<(), String>,
    k8sd: Result<(), String>,
    sole: fn(Database) -> Result<bool, String>,
    api: Result<(), String>,
    reads: Cell<u32>,
}

impl Default for Told {
    fn default() -> Self {
        Self {
            read: Ok(()),
            k8sd: Ok(()),
            sole: |_| Ok(true),
            api: Ok(()),
            reads: Cell::new(0),
        }
    }
}

impl Datastore for Told {
    fn read(&self, _: Duration) -> Result<(), String> {
        self.reads.set(self.reads.get() + 1);
        self.read.clone()
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        self.k8sd.clone()
    }

    fn sole_voter(&self, database: Database) -> Result<bool, String> {
        (self.sole)(database)
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        self.api.clone()
    }
}

fn confirmed(told: &Told, within: Duration) -> Result<(), Missing> {
    confirm(
        told,
        Distribution::K8S_DQLITE,
        within,
        &Interrupt::default(),
        &mut |_| {},
    )
    .map_err(|not| not.missing)
}

#[test]
fn a_voter_is_confirmed_by_its_datastore_and_by_raft_and_by_nothing_else() {
    let silent = || Err::<(), _>("nothing within 5.0 s".to_owned());
    assert_eq!(confirmed(&Told::default(), Duration::ZERO), Ok(()));
    // A k8sd that never starts or is just closing a segment of its log, and an API server that is not ready.
    for works in [
        Told {
            k8sd: silent(),
            api: silent(),
            ..Told::default()
        },
        Told {
            sole: |database| match database {
                Database::K8sDqlite | Database::Etcd => Ok(true),
                Database::K8sd => Err("a segment is being closed".into()),
            },
            ..Told::default()
        },
    ] {
        assert_eq!(confirmed(&works, Duration::ZERO), Ok(()));
    }
    let cases = [
        Told {
            read: silent(),
            ..Told::default()
        },
        Told {
            sole: |database| Ok(database != Database::K8sd),
            ..Told::default()
        },
        Told {
            sole: |database| Ok(database != Database::K8sDqlite),
            ..Told::default()
        },
        Told {
            sole: |_| Err("a segment is being closed".into()),
            ..Told::default()
        },
    ];
    let expected = [
        Missing::Read("nothing within 5.0 s".into()),
        Missing::Elsewhere(Database::K8sd),
        Missing::Elsewhere(Database::K8sDqlite),
        Missing::Unsaid(Database::K8sDqlite, "a segment is being closed".into()),
    ];
    for (told, missing) in cases.iter().zip(expected) {
        assert_eq!(confirmed(told, Duration::ZERO), Err(missing));
    }
}

#[test]
fn a_confirmation_reports_what_is_missing_and_retries_until_its_deadline() {
    let told = Told {
        read: Err("connection refused".into()),
        ..Told::default()
    };
    let mut said = Vec::new();
    let (began, within) = (Instant::now(), Duration::from_millis(700));
    let error = confirm(
        &told,
        Distribution::K8S_DQLITE,
        within,
        &Interrupt::default(),
        &mut |text: &str| {
            said.push(text.to_owned());
        },
    )
    .unwrap_err();
    assert!(began.elapsed() >= within);
    assert_eq!(told.reads.take() as usize, said.len() + 1);
    // How many tries fit into a deadline depends on the machine, so these are ended by their number.
    let interrupt = Interrupt::default();
    let mut count = |text: &str| {
        said.push(text.to_owned());
        interrupt.set(told.reads.get() == 2);
    };
    confirm(
        &told,
        Distribution::K8S_DQLITE,
        LONG,
        &interrupt,
        &mut count,
    )
    .unwrap_err();
    assert_eq!(told.reads.get(), 3);
    let sentence = "waiting for the voter: the datastore does not answer a read: \
                    connection refused";
    assert!(said.iter().all(|text| text == sentence), "{said:?}");
    let error = error.to_string();
    assert!(error.contains("connection refused"), "{error}");
    assert!(error.contains("journalctl"), "{error}");
}

#[test]
fn a_confirmation_gives_way_to_a_release_at_once() {
    let silent = Told {
        read: Err("nothing within 5.0 s".into()),
        ..Told::default()
    };
    let interrupt = Interrupt::default();
    let mut looked = 0;
    let error = confirm(
        &silent,
        Distribution::K8S_DQLITE,
        LONG,
        &interrupt,
        &mut |_: &str| {
            looked += 1;
            interrupt.set(looked == 2);
        },
    );
    assert_eq!(error.unwrap_err().missing, Missing::Role);
    assert_eq!(silent.reads.get(), 3);
}

//! Checks whether the watches of k8s-dqlite receive what is written.
//!
//! One loop feeds all watches and the expiry of leases, by looking for new rows once a second. From version 1.6 on, a
//! query that takes more than 20 s ends this loop (`pkg/backend/internal/backend/watcher.go`, `poll`), while reads and
//! writes go on.
//!
//! Each turn of the loop gives the current revision to each stream of watches, and a stream reports it when asked for
//! its progress. A new stream that still reports 0 has not seen a turn. So the check writes nothing, and creates no
//! watch that events would wake.
//!
//! Versions 1.2 and 1.3 do not answer that request. Their loop survives a slow query.

use std::path::Path;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use http::StatusCode;
use prost::Message;
use tokio::time::{Instant, sleep, timeout};

use crate::grpc::{self, ResponseHeader};
use crate::socket;

const PATH: &str = "/etcdserverpb.Watch/Watch";
/// One turn of the loop, and a little more.
const TURN: Duration = Duration::from_millis(1100);
/// The time limit of an answer, which is given from memory.
const ANSWER: Duration = Duration::from_secs(3);
/// The largest answer that is accepted: two numbers.
const LARGEST: usize = 1 << 10;

/// etcd's WatchRequest that asks for the progress (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub struct WatchRequest {
    /// An empty message.
    #[prost(message, optional, tag = "3")]
    pub progress: Option<ProgressRequest>,
}

/// etcd's WatchProgressRequest (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub struct ProgressRequest {}

/// etcd's WatchResponse with the only field that is checked (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub struct WatchResponse {
    /// The revision in the header is the progress of the watches.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}

/// Whether a new stream of watches receives a revision within that time.
pub fn are_updated(socket: &Path, within: Duration) -> Result<bool, String> {
    let most = within + TURN + ANSWER * 2;
    socket::ask(
        most,
        grpc::with_connection(socket, |sender| wait_for_progress(sender, within, most)),
    )
}

async fn wait_for_progress(
    sender: SendRequest<Bytes>,
    within: Duration,
    most: Duration,
) -> Result<bool, String> {
    let mut sender = sender.ready().await.map_err(grpc::describe)?;
    let (answer, mut questions) = sender
        .send_request(grpc::request(PATH, most)?, false)
        .map_err(grpc::describe)?;
    let began = Instant::now();
    sleep(TURN).await;
    ask(&mut questions)?;
    let silent = |_| "it does not report the progress of its watches".to_owned();
    let answer = timeout(ANSWER, answer).await.map_err(silent)?;
    let (head, body) = answer.map_err(grpc::describe)?.into_parts();
    if head.status != StatusCode::OK {
        return Err(format!("it answered with HTTP {}", head.status));
    }
    if let Some(outcome) = grpc::read_status(&head.headers)? {
        outcome?;
    }
    let mut answers = Answers {
        body,
        read: BytesMut::new(),
    };
    loop {
        if timeout(ANSWER, answers.next()).await.map_err(silent)?? > 0 {
            return Ok(true);
        }
        if began.elapsed() >= within {
            return Ok(false);
        }
        sleep(TURN).await;
        ask(&mut questions)?;
    }
}

fn ask(questions: &mut SendStream<Bytes>) -> Result<(), String> {
    let question = WatchRequest {
        progress: Some(ProgressRequest {}),
    };
    questions
        .send_data(grpc::frame(&question), false)
        .map_err(grpc::describe)
}

/// The server's side of the stream.
struct Answers {
    body: RecvStream,
    read: BytesMut,
}

impl Answers {
    /// The revision in the next answer.
    async fn next(&mut self) -> Result<i64, String> {
        loop {
            if let Some(mut message) = self.message()? {
                let answer = WatchResponse::decode(&mut message);
                let answer = answer.map_err(|error| format!("its answer is invalid: {error}"))?;
                return Ok(answer.header.unwrap_or_default().revision);
            }
            let Some(chunk) = self.body.data().await else {
                let trailers = self.body.trailers().await.map_err(grpc::describe)?;
                grpc::read_status(&trailers.unwrap_or_default())?.unwrap_or(Ok(()))?;
                return Err("it ends the stream of its watches".into());
            };
            let chunk = chunk.map_err(grpc::describe)?;
            let _ = self.body.flow_control().release_capacity(chunk.len());
            self.read.extend_from_slice(&chunk);
        }
    }

    /// Takes the first message from the data that was read, once it is complete.
    fn message(&mut self) -> Result<Option<Bytes>, String> {
        let Some((head, rest)) = self.read.split_first_chunk::<{ grpc::PREFIX }>() else {
            return Ok(None);
        };
        let [compressed, length @ ..] = *head;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if compressed != 0 || length > LARGEST {
            return Err("its answer is compressed, or incomplete".into());
        }
        if rest.len() < length {
            return Ok(None);
        }
        self.read.advance(grpc::PREFIX);
        Ok(Some(self.read.split_to(length).freeze()))
    }
}

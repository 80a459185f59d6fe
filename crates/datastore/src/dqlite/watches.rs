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

use http::uri::PathAndQuery;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic_prost::ProstCodec;
use two_node_ha_host::socket;

use crate::grpc::{self, Connection, ResponseHeader};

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
    socket::ask(most, async {
        Ok(wait_for_progress(socket, within, most).await?)
    })
}

async fn wait_for_progress(
    socket: &Path,
    within: Duration,
    most: Duration,
) -> Result<bool, grpc::Error> {
    let mut client = Connection::open(socket).await?.into_client(LARGEST);
    let (questions, asked) = mpsc::unbounded_channel();
    let request = grpc::make_request(UnboundedReceiverStream::new(asked), most);
    let ask_after_turn = async || {
        sleep(TURN).await;
        let progress = Some(ProgressRequest {});
        // A stream that has ended shows in the answer.
        let _ = questions.send(WatchRequest { progress });
    };
    let (began, path) = (Instant::now(), PathAndQuery::from_static(PATH));
    let silent = |_| "it does not report the progress of its watches".to_owned();
    // The server sends its headers with its first answer.
    let opened = client.streaming(request, path, ProstCodec::default());
    let (opened, ()) = tokio::join!(timeout(TURN + ANSWER, opened), ask_after_turn());
    let mut answers = opened.map_err(silent)??.into_inner();
    loop {
        let answer: WatchResponse = timeout(ANSWER, answers.message())
            .await
            .map_err(silent)??
            .ok_or("it ends the stream of its watches".to_owned())?;
        let is_updated = answer.header.unwrap_or_default().revision > 0;
        if is_updated || began.elapsed() >= within {
            return Ok(is_updated);
        }
        ask_after_turn().await;
    }
}

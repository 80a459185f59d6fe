//! Calls of etcd's API, which k8s-dqlite speaks too, and the read of one key.
//!
//! k8s-dqlite rejects features that the API server does not use (pkg/limited/server.go): sort orders, bounds on
//! revisions, keys-only requests and serializable reads. So every read that it answers went through the leader. A
//! single-key read omits `range_end`, and versions 1.1 to 1.8 accept it with any `limit`. The key is
//! `/registry/health`, which k8s-dqlite creates for health checks. The read succeeds even if the key is missing.

use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Code, Status};
use tonic_prost::ProstCodec;
use two_node_ha_host::socket;

pub(super) const READ: &str = "/etcdserverpb.KV/Range";
pub(super) const KEY: &[u8] = b"/registry/health";
/// The largest answer that is accepted: one small value.
const LARGEST: usize = 1 << 20;
/// What the datastore may send ahead.
const WINDOW: u32 = 4 << 20;
/// The size of what precedes each message: a flag for compression, and the message's length.
pub(super) const PREFIX: usize = 5;

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    /// The server's status other than OK, or the library's for a broken answer.
    #[error("{} (gRPC status {})", .0.message(), i32::from(.0.code()))]
    Status(#[from] Status),
    #[error("{0}")]
    NoAnswer(String),
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Self::NoAnswer(why)
    }
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.to_string()
    }
}

/// etcd's RangeRequest with the only field that is needed (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
}

/// etcd's RangeResponse with the only field that is checked (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeResponse {
    /// Every answer has a header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}

/// etcd's ResponseHeader (rpc.proto).
#[derive(Clone, PartialEq, Message)]
pub(super) struct ResponseHeader {
    /// The datastore's revision.
    #[prost(int64, tag = "3")]
    pub revision: i64,
}

/// A connection, which the runtime serves as long as that lives. It is never made anew, so no call is sent twice.
#[derive(Clone)]
pub(super) struct Connection(SendRequest<Body>);

impl tower_service::Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = hyper::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// Reads the key from the server on `socket`. The error says why there was no successful answer in time.
pub(super) fn read(socket: &Path, within: Duration) -> Result<(), String> {
    socket::ask(within, async {
        Connection::open(socket).await?.read_key(within).await
    })
}

impl Connection {
    pub(super) async fn open(socket: &Path) -> Result<Self, String> {
        Self::over(socket::connect(socket).await?).await
    }

    pub(super) async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> Result<Self, String> {
        let (sender, connection) = Builder::new(TokioExecutor::new())
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(WINDOW)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(describe)?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// A client that accepts no message of more than `largest` bytes.
    pub(super) fn into_client(self, largest: usize) -> Grpc<Self> {
        Grpc::with_origin(self, Uri::from_static("http://localhost"))
            .max_decoding_message_size(largest)
    }

    /// Reads [`KEY`] through the leader.
    pub(super) async fn read_key(self, within: Duration) -> Result<(), String> {
        let request = RangeRequest { key: KEY.to_vec() };
        let response: RangeResponse = self.ask(READ, request, within).await?;
        match response.header {
            Some(_) => Ok(()),
            None => Err("its answer is not a response to a read".into()),
        }
    }

    /// Sends one message, and receives one.
    pub(super) async fn ask<R: Message + Default + 'static>(
        self,
        path: &str,
        message: impl Message + 'static,
        within: Duration,
    ) -> Result<R, Error> {
        let path = PathAndQuery::try_from(path).map_err(|error| error.to_string())?;
        let (mut client, request) = (self.into_client(LARGEST), make_request(message, within));
        let answer = client.unary(request, path, ProstCodec::default()).await?;
        Ok(answer.into_inner())
    }

    /// Sends one read, and passes the answer's bytes to `take` as they arrive. That returns whether it wants more, and has
    /// to notice a missing end. tonic would hold the whole answer in memory.
    pub(super) async fn read_in_parts(
        mut self,
        range: &impl Message,
        within: Duration,
        mut take: impl FnMut(&[u8]) -> Result<bool, String>,
    ) -> Result<(), Error> {
        let check = |headers: &http::HeaderMap| {
            let failure = Status::from_header_map(headers).filter(|it| it.code() != Code::Ok);
            failure.map_or(Ok(()), Err)
        };
        let request = Request::post(format!("http://localhost{READ}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("grpc-timeout", format!("{}m", within.as_millis()))
            .body(Body::new(Full::new(frame(range))))
            .map_err(|error| error.to_string())?;
        let mut answer = self.0.send_request(request).await.map_err(describe)?;
        check(answer.headers())?;
        while let Some(part) = answer.frame().await.transpose().map_err(describe)? {
            part.trailers_ref().map_or(Ok(()), check)?;
            if !part.data_ref().map_or(Ok(true), |bytes| take(bytes))? {
                break;
            }
        }
        Ok(())
    }
}

/// The server learns the time limit, so that abandoned calls do not pile up there.
pub(super) fn make_request<M>(message: M, within: Duration) -> tonic::Request<M> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(within);
    request
}

/// A message with the prefix that gRPC requires.
pub(super) fn frame(message: &impl Message) -> Bytes {
    let length = u32::try_from(message.encoded_len()).unwrap_or(u32::MAX);
    [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()]
        .concat()
        .into()
}

fn describe(error: hyper::Error) -> String {
    let why = two_node_ha_command::describe_error(&error);
    format!("it does not speak etcd's API: {why}")
}

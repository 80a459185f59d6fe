//! Calls of etcd's API, which k8s-dqlite speaks too, and the read of one key. A gRPC call is one POST over
//! HTTP/2, with a length before each message and the status in the trailers.
//!
//! k8s-dqlite rejects features that the API server does not use (pkg/limited/server.go): sort orders, bounds on
//! revisions, keys-only requests and serializable reads. So every read that it answers went through the leader. A
//! single-key read omits `range_end`, and versions 1.1 to 1.8 accept it with any `limit`. The key is
//! `/registry/health`, which k8s-dqlite creates for health checks. The read succeeds even if the key is missing.

use std::path::Path;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::RecvStream;
use h2::client::SendRequest;
use http::{HeaderMap, Method, Request, Response, StatusCode, Version};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};

use super::socket;

pub(super) const READ: &str = "/etcdserverpb.KV/Range";
pub(super) const KEY: &[u8] = b"/registry/health";
/// The largest answer that is accepted: one small value.
const LARGEST: usize = 1 << 20;
/// The size of what precedes each message: a flag for compression, and the message's length.
pub(super) const PREFIX: usize = 5;

/// Why a call has no result.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Error {
    /// The server has answered with a status other than OK.
    #[error("it answered: {message} (gRPC status {code})")]
    Status { code: u32, message: String },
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

/// Reads the key from the server on `socket`. The error says why there was no successful answer in time.
pub(super) fn read(socket: &Path, within: Duration) -> Result<(), String> {
    socket::ask(
        within,
        with_connection(socket, |sender| read_key(sender, within)),
    )
}

/// Connects to `socket`, and serves the connection during the call.
pub(super) async fn with_connection<T, C: Future<Output = Result<T, String>>>(
    socket: &Path,
    call: impl FnOnce(SendRequest<Bytes>) -> C,
) -> Result<T, String> {
    over(socket::connect(socket).await?, call).await
}

/// Speaks HTTP/2 over `stream` during the call.
pub(super) async fn over<T, C: Future<Output = Result<T, String>>>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    call: impl FnOnce(SendRequest<Bytes>) -> C,
) -> Result<T, String> {
    let (sender, connection) = h2::client::handshake(stream).await.map_err(describe)?;
    // The connection makes progress only while it is polled. It ends first if the server hangs up without an answer.
    let mut connection = std::pin::pin!(connection);
    let mut call = std::pin::pin!(call(sender));
    std::future::poll_fn(|context| {
        let ended = connection.as_mut().poll(context);
        match (call.as_mut().poll(context), ended) {
            (std::task::Poll::Ready(answer), _) => std::task::Poll::Ready(answer),
            (std::task::Poll::Pending, std::task::Poll::Ready(Err(error))) => {
                std::task::Poll::Ready(Err(describe(error)))
            }
            (std::task::Poll::Pending, std::task::Poll::Ready(Ok(()))) => {
                std::task::Poll::Ready(Err("it hung up without an answer".into()))
            }
            (std::task::Poll::Pending, std::task::Poll::Pending) => std::task::Poll::Pending,
        }
    })
    .await
}

/// Reads [`KEY`] through the leader.
pub(super) async fn read_key(sender: SendRequest<Bytes>, within: Duration) -> Result<(), String> {
    let response: RangeResponse =
        call(sender, READ, &RangeRequest { key: KEY.to_vec() }, within).await?;
    match response.header {
        Some(_) => Ok(()),
        None => Err("its answer is not a response to a read".into()),
    }
}

/// Sends one message, and receives one.
pub(super) async fn call<R: Message + Default>(
    sender: SendRequest<Bytes>,
    path: &str,
    message: &impl Message,
    within: Duration,
) -> Result<R, Error> {
    let mut answer = BytesMut::new();
    call_in_parts(sender, path, message, within, |part| {
        answer.extend_from_slice(part);
        match answer.len() > LARGEST {
            true => Err(format!("its answer is longer than {LARGEST} bytes")),
            false => Ok(true),
        }
    })
    .await?;
    Ok(unframe(&mut answer.freeze())?)
}

/// Sends one message, and passes the answer to `take` as it arrives. That returns whether it wants more.
pub(super) async fn call_in_parts(
    sender: SendRequest<Bytes>,
    path: &str,
    message: &impl Message,
    within: Duration,
    take: impl FnMut(&[u8]) -> Result<bool, String>,
) -> Result<(), Error> {
    let mut sender = sender.ready().await.map_err(describe)?;
    let (answer, mut body) = sender
        .send_request(request(path, within)?, false)
        .map_err(describe)?;
    body.send_data(frame(message), true).map_err(describe)?;
    check_answer(answer.await.map_err(describe)?, take).await
}

/// The head of a gRPC call.
pub(super) fn request(path: &str, within: Duration) -> Result<Request<()>, String> {
    Request::builder()
        .method(Method::POST)
        .version(Version::HTTP_2)
        .uri(format!("http://localhost{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        // Pass the timeout to the server, so that abandoned calls do not pile up there.
        .header(
            "grpc-timeout",
            format!("{}m", within.as_millis().clamp(1, 99_999_999)),
        )
        .body(())
        .map_err(|error| format!("making the request: {error}"))
}

/// A message with the prefix that gRPC requires.
pub(super) fn frame(message: &impl Message) -> Bytes {
    let mut frame = BytesMut::with_capacity(PREFIX + message.encoded_len());
    frame.put_u8(0);
    frame.put_u32(u32::try_from(message.encoded_len()).unwrap_or(u32::MAX));
    frame.extend_from_slice(&message.encode_to_vec());
    frame.freeze()
}

async fn check_answer(
    answer: Response<RecvStream>,
    mut take: impl FnMut(&[u8]) -> Result<bool, String>,
) -> Result<(), Error> {
    let (head, mut body) = answer.into_parts();
    if head.status != StatusCode::OK {
        return Err(format!("it answered with HTTP {}", head.status).into());
    }
    // An error response without a body may carry its status in the headers (gRPC's "Trailers-Only").
    let early = read_status(&head.headers)?;
    if let Some(Err(why)) = early {
        return Err(why);
    }
    while let Some(chunk) = body.data().await {
        let chunk = chunk.map_err(describe)?;
        let _ = body.flow_control().release_capacity(chunk.len());
        if !take(&chunk)? {
            return Ok(());
        }
    }
    let trailers = body.trailers().await.map_err(describe)?.unwrap_or_default();
    read_status(&trailers)?
        .or(early)
        .ok_or_else(|| "its answer has no outcome (grpc-status)".to_owned())?
}

/// The gRPC status in headers or trailers, if there is one. The outer error is a status that cannot be read.
pub(super) fn read_status(headers: &HeaderMap) -> Result<Option<Result<(), Error>>, String> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let Some(status) = headers.get("grpc-status") else {
        return Ok(None);
    };
    let code: u32 = status
        .to_str()
        .ok()
        .and_then(|status| status.parse().ok())
        .ok_or_else(|| format!("its outcome (grpc-status) is {status:?}"))?;
    Ok(Some(match code {
        0 => Ok(()),
        code => Err(Error::Status {
            code,
            message: text("grpc-message").map_or_else(|| "no reason given".into(), decode_percent),
        }),
    }))
}

/// Decodes the percent-encoding of a status message (gRPC over HTTP/2, Responses).
fn decode_percent(reason: &str) -> String {
    let mut out = Vec::new();
    let mut rest = reason.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let code = after
            .get(..2)
            .filter(|_| byte == b'%')
            .and_then(|digits| std::str::from_utf8(digits).ok())
            .and_then(|digits| u8::from_str_radix(digits, 16).ok());
        out.push(code.unwrap_or(byte));
        rest = if code.is_some() { &after[2..] } else { after };
    }
    String::from_utf8_lossy(&out).into_owned()
}

fn unframe<R: Message + Default>(frame: &mut Bytes) -> Result<R, String> {
    if frame.len() < PREFIX {
        return Err("its answer is cut off".into());
    }
    if frame.get_u8() != 0 {
        return Err("its answer is compressed, which nobody asked for".into());
    }
    if usize::try_from(frame.get_u32()) != Ok(frame.len()) {
        return Err("its answer is cut off".into());
    }
    R::decode(frame).map_err(|error| format!("its answer is not a response to a read: {error}"))
}

pub(super) fn describe(error: h2::Error) -> String {
    format!("it does not speak etcd's API: {error}")
}

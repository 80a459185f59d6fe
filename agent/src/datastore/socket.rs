//! One question over a socket, with a time limit.

use std::time::Duration;

/// Runs one question until its end or its time limit. Its runtime exists only for this call, on this thread, so nothing
/// of it is left afterwards.
pub(super) fn ask<T>(
    within: Duration,
    question: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .build()
        .map_err(|error| format!("no runtime for the question: {error}"))?;
    let answer = runtime.block_on(async { tokio::time::timeout(within, question).await });
    answer.unwrap_or_else(|_| Err(format!("nothing within {:.1} s", within.as_secs_f64())))
}

/// Connects to a Unix socket. A full queue is refused at once: the server has not accepted a connection for long.
pub(super) async fn connect(socket: &std::path::Path) -> Result<tokio::net::UnixStream, String> {
    tokio::net::UnixStream::connect(socket)
        .await
        .map_err(|error| format!("connecting to {}: {error}", socket.display()))
}

//! A single call over a socket, with a timeout.

use std::time::Duration;

use tokio::runtime::Runtime;

/// Blocks until the future completes or times out. It runs on a temporary single-threaded tokio runtime, so no task or
/// thread outlives the call.
pub fn ask<T>(
    within: Duration,
    question: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    ask_on(&runtime()?, within, question)
}

pub fn runtime() -> Result<Runtime, String> {
    tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .build()
        .map_err(|error| format!("no runtime for the question: {error}"))
}

/// Like [`ask`], on a runtime that keeps a connection.
pub fn ask_on<T>(
    runtime: &Runtime,
    within: Duration,
    question: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let answer = runtime.block_on(async { tokio::time::timeout(within, question).await });
    answer.unwrap_or_else(|_| Err(format!("nothing within {:.1} s", within.as_secs_f64())))
}

/// Connects to a Unix socket. Fails at once if the listen backlog is full, which means that the server is stuck.
pub async fn connect(socket: &std::path::Path) -> Result<tokio::net::UnixStream, String> {
    tokio::net::UnixStream::connect(socket)
        .await
        .map_err(|error| format!("connecting to {}: {error}", socket.display()))
}

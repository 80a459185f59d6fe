//! Speaks to k8sd over its control socket. Whether its database is open, `GET /core/1.0` answers from the node's own
//! state (microcluster, internal/rest/resources/api_1.0.go). That takes 0.15 s, whatever the other members do.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::socket;

/// The largest answer that is accepted, in bytes.
const LARGEST: u64 = 1 << 16;

#[derive(Deserialize)]
struct Answer {
    metadata: Option<Server>,
}

#[derive(Deserialize)]
struct Server {
    ready: Option<bool>,
}

/// Asks the server on `socket`. The error says why there was no answer in time, or what the answer was.
pub(super) fn ask(socket: &Path, within: Duration) -> Result<(), String> {
    check_answer(&exchange(socket, "GET /core/1.0", "", within)?)
}

/// Has k8sd do something. `request` is the method and the path. Returns `false` if there is no such thing.
pub fn order(socket: &Path, request: &str, json: &str, within: Duration) -> Result<bool, String> {
    let answer = exchange(socket, request, json, within)?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    let body: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    match head.split_whitespace().nth(1) {
        Some("200") => Ok(true),
        Some("404") => Ok(false),
        _ => Err(body["error"]
            .as_str()
            .unwrap_or("k8sd has ended without an answer")
            .into()),
    }
}

fn exchange(socket: &Path, request: &str, json: &str, within: Duration) -> Result<String, String> {
    // With HTTP/1.0 the response is not chunked, and ends when the connection closes.
    let request = format!(
        "{request} HTTP/1.0\r\nHost: control.socket\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{json}",
        json.len()
    );
    let answer = socket::ask(within, async {
        let mut stream = socket::connect(socket).await?;
        let lost = |error: std::io::Error| format!("speaking on {}: {error}", socket.display());
        stream.write_all(request.as_bytes()).await.map_err(lost)?;
        let mut answer = Vec::new();
        stream
            .take(LARGEST)
            .read_to_end(&mut answer)
            .await
            .map_err(lost)?;
        Ok(answer)
    })?;
    Ok(String::from_utf8_lossy(&answer).into())
}

fn check_answer(answer: &str) -> Result<(), String> {
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((answer, ""));
    let line = head.lines().next().unwrap_or_default();
    let mut words = line.split_whitespace();
    match (words.next(), words.next()) {
        (Some(version), Some("200")) if version.starts_with("HTTP/1.") => {}
        (Some(version), Some(_)) if version.starts_with("HTTP/1.") => {
            return Err(format!("it answered {line:?}"));
        }
        _ => return Err("what it answered is not HTTP".into()),
    }
    match serde_json::from_str::<Answer>(body) {
        Ok(Answer {
            metadata: Some(Server { ready: Some(false) }),
        }) => Err("its database is not open yet".into()),
        // An older k8sd has no `ready` field, so any answer from it counts as ready.
        Ok(_) => Ok(()),
        Err(error) => Err(format!("its answer cannot be read: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::check_answer;

    #[test]
    fn k8sd_is_there_when_it_answers_and_its_database_is_open() {
        let ok = |body: &str| check_answer(&format!("HTTP/1.0 200 OK\r\nA: b\r\n\r\n{body}"));
        assert_eq!(
            ok(r#"{"type": "sync", "metadata": {"name": "haone", "ready": true}}"#),
            Ok(())
        );
        assert_eq!(ok(r#"{"metadata": {"name": "haone"}}"#), Ok(()));
        let closed = ok(r#"{"metadata": {"name": "haone", "ready": false}}"#).unwrap_err();
        assert!(closed.contains("not open"), "{closed}");
    }

    #[test]
    fn anything_else_than_success_is_no_answer() {
        for (answer, says) in [
            ("HTTP/1.1 503 Service Unavailable\r\n\r\nnot yet", "503"),
            ("HTTP/1.1 200 OK\r\n\r\n<html>", "cannot be read"),
            ("", "not HTTP"),
            ("+OK ready", "not HTTP"),
        ] {
            let said = check_answer(answer).unwrap_err();
            assert!(said.contains(says), "{answer:?}: {said}");
        }
    }
}

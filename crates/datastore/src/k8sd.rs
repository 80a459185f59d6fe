//! Speaks to k8sd over its control socket. Whether its database is open, `GET /core/1.0` answers from the node's own
//! state (microcluster, internal/rest/resources/api_1.0.go). That takes 0.15 s, whatever the other members do.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use two_node_ha_host::http::{self, Response};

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
    check_answer(http::ask(socket, "GET /core/1.0", "", within)?)
}

fn check_answer(response: Response) -> Result<(), String> {
    let body = response.into_success().map_err(|error| error.to_string())?;
    match serde_json::from_slice::<Answer>(&body) {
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
    use super::Response;

    fn check_answer(status: u16, body: &str) -> Result<(), String> {
        let body = body.into();
        super::check_answer(Response { status, body })
    }

    #[test]
    fn k8sd_is_there_when_it_answers_and_its_database_is_open() {
        let ok = |body: &str| check_answer(200, body);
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
        for (status, answer, says) in [(503, "not yet", "503"), (200, "<html>", "cannot be read")] {
            let said = check_answer(status, answer).unwrap_err();
            assert!(said.contains(says), "{answer:?}: {said}");
        }
    }
}

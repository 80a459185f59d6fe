//! The interface to the API server.

use http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use two_node_ha_planner::printable::printable;

use super::metadata::{each, text};

/// Objects in one answer. It bounds the memory for a list.
const PAGE: &str = "100";

/// A failed request.
#[derive(Debug, thiserror::Error)]
#[error("{request}: {why}")]
pub struct ApiError {
    /// Method and path.
    pub request: String,
    /// The HTTP status, if the server has answered.
    pub status: Option<u16>,
    pub why: String,
}

impl ApiError {
    pub(super) fn new(
        method: &Method,
        path: &str,
        status: Option<u16>,
        why: impl ToString,
    ) -> Self {
        Self {
            request: format!("{method} {path}"),
            status,
            why: printable(&why.to_string()).into_owned(),
        }
    }

    /// Whether the server has not answered, or could not serve the request.
    pub fn is_silence(&self) -> bool {
        self.status.is_none_or(|status| status >= 500)
    }

    /// Whether the object has changed or gone since it was read.
    pub fn is_outdated(&self) -> bool {
        matches!(self.status, Some(404 | 409))
    }
}

impl From<ApiError> for String {
    fn from(error: ApiError) -> Self {
        error.to_string()
    }
}

/// Sends requests. Tests replace it.
pub trait Api {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError>;

    /// The body of a `PATCH` is a strategic merge patch.
    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError>;

    /// A client for another thread, if there can be one.
    fn for_thread(&self) -> Option<Box<dyn Api + Send>> {
        None
    }

    /// The server itself, if this answers from watches. A guard asks that.
    fn find_unwatched(&self) -> Option<&dyn Api> {
        None
    }
}

/// Reads from the server's cache, which answers while the datastore is away. What it returns may be old.
pub struct FromCache<'a>(pub &'a dyn Api);

impl Api for FromCache<'_> {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        // A later page must not name a version.
        let is_first = query.contains(&("continue", ""));
        let version = is_first.then_some(("resourceVersion", "0"));
        self.0.get(path, &[query, version.as_slice()].concat())
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.0.change(method, path, body)
    }
}

pub(super) fn read<T: DeserializeOwned>(
    api: &dyn Api,
    path: &str,
    query: &[(&str, &str)],
) -> Result<T, ApiError> {
    serde_json::from_slice(&api.get(path, query)?).map_err(|error| {
        ApiError::new(
            &Method::GET,
            path,
            None,
            format!("the answer cannot be read: {error}"),
        )
    })
}

/// The kinds that the server has in this `apiVersion`.
pub fn list_kinds(api: &dyn Api, version: &str) -> Result<Vec<String>, ApiError> {
    let root = if version.contains('/') { "apis" } else { "api" };
    match read::<Value>(api, &format!("/{root}/{version}"), &[]) {
        Err(error) if error.status == Some(404) => Ok(Vec::new()),
        found => Ok(each(&found?["resources"])
            .map(|one| text(&one["kind"]))
            .collect()),
    }
}

/// All objects of a collection.
pub(super) fn list<T: DeserializeOwned>(api: &dyn Api, path: &str) -> Result<Vec<T>, ApiError> {
    select(api, path, "")
}

/// Those with certain values in their fields.
pub(super) fn select<T: DeserializeOwned>(
    api: &dyn Api,
    path: &str,
    fields: &str,
) -> Result<Vec<T>, ApiError> {
    let mut all = Vec::new();
    visit(api, path, fields, |one| all.push(one))?;
    Ok(all)
}

/// The same, one by one. Returns the version of the list.
pub(super) fn visit<T: DeserializeOwned>(
    api: &dyn Api,
    path: &str,
    fields: &str,
    mut take: impl FnMut(T),
) -> Result<String, ApiError> {
    #[derive(Deserialize)]
    struct Page<T> {
        metadata: Position,
        items: Option<Vec<T>>,
    }
    #[derive(Deserialize)]
    struct Position {
        #[serde(default, rename = "continue")]
        next: String,
        #[serde(default, rename = "resourceVersion")]
        version: String,
    }
    let mut next = String::new();
    loop {
        let page: Page<T> = read(
            api,
            path,
            &[
                ("limit", PAGE),
                ("continue", &next),
                ("fieldSelector", fields),
            ],
        )?;
        page.items.into_iter().flatten().for_each(&mut take);
        next = page.metadata.next;
        if next.is_empty() {
            return Ok(page.metadata.version);
        }
    }
}

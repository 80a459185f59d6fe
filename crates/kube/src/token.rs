//! Secrets with the token of a service account.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::api::{self, Api, ApiError};
use super::metadata::Metadata;

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct TokenSecret {
    metadata: Metadata,
    data: Data,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    token: String,
}

pub fn list(api: &dyn Api) -> Result<Vec<TokenSecret>, ApiError> {
    api::select(
        api,
        "/api/v1/secrets",
        "type=kubernetes.io/service-account-token",
    )
}

impl TokenSecret {
    pub fn name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// The id of the key that has signed the token, if that names one.
    pub fn key_id(&self) -> Option<String> {
        let token = STANDARD.decode(&self.data.token).ok()?;
        let header = URL_SAFE_NO_PAD
            .decode(token.split(|&byte| byte == b'.').next()?)
            .ok()?;
        let header: Value = serde_json::from_slice(&header).ok()?;
        header["kid"]
            .as_str()
            .filter(|id| !id.is_empty())
            .map(str::to_owned)
    }

    /// Removes the token. Kubernetes makes a new one only where there is none.
    pub fn renew(&self, api: &dyn Api) -> Result<(), ApiError> {
        let Metadata {
            namespace, name, ..
        } = &self.metadata;
        api.change(
            Method::PATCH,
            &format!("/api/v1/namespaces/{namespace}/secrets/{name}"),
            &json!({"data": {"token": null}}),
        )
    }
}

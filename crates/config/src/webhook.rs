//! The URL of a webhook, by RFC 3986. It may be a secret, so no error quotes it.

use percent_encoding::percent_decode_str;

/// The parts of such a URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    /// The URL without user, password and fragment.
    pub url: String,
    /// In lower case.
    pub host: String,
    /// With the query.
    pub path: String,
    /// `user:password`, decoded.
    pub login: Option<Vec<u8>>,
}

impl Webhook {
    /// Splits a URL.
    ///
    /// # Errors
    /// If nothing could be sent to it.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = text
            .split_once("://")
            .ok_or("a webhook begins with https:// or http://")?;
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (login, place) = authority
            .rsplit_once('@')
            .map_or((None, authority), |(login, place)| (Some(login), place));
        let (host, port) = place
            .rsplit_once(':')
            .filter(|_| !place.ends_with(']'))
            .unwrap_or((place, ""));
        if host.is_empty() || !(port.is_empty() || port.parse::<u16>().is_ok()) {
            return Err(
                "the webhook has no valid host and port; in a password, write / ? # as %2F %3F %23",
            );
        }
        let decode = |login: &str| {
            percent_decode_str(login)
                .chain((!login.contains(':')).then_some(b':'))
                .collect()
        };
        Ok(Self {
            url: format!("{}://{place}{path}", scheme.to_ascii_lowercase()),
            host: host.to_ascii_lowercase(),
            path: path.to_owned(),
            login: login.map(decode),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_decoded_and_leaves_the_url() {
        for (text, url, login) in [
            (
                "HTTPS://me:a%40b%2f@Chat:8/x@y?z#f",
                "https://Chat:8/x@y?z",
                Some("me:a@b/"),
            ),
            ("http://me:50%@x@[::1]", "http://[::1]", Some("me:50%@x")),
            ("http://token@[::1]:80/", "http://[::1]:80/", Some("token:")),
            ("http://chat/a%40", "http://chat/a%40", None),
        ] {
            let parsed = Webhook::parse(text).unwrap();
            assert_eq!(
                (&*parsed.url, parsed.login.as_deref()),
                (url, login.map(str::as_bytes))
            );
        }
        for text in [
            "http://me:a/b@chat",
            "http://me:a#b@chat",
            "http://me@/",
            "http://chat:99999",
        ] {
            assert!(Webhook::parse(text).is_err(), "{text}");
        }
    }
}

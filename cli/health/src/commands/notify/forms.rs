//! A message in the form that the service behind a webhook shows. Some take any JSON, and show only their own.

use serde::Serialize;
use serde_json::json;
use two_node_ha_config::Webhook;

/// One message. A webhook gets it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    pub cluster: String,
    /// The sender.
    pub node: String,
    /// `blocked`, `warning`, `well` or `test`.
    pub severity: &'static str,
    /// One line.
    pub subject: String,
    /// The whole message, which begins with the subject.
    pub text: String,
}

impl Message {
    /// The content's type, and the content. Our own fields stay wherever a service lets them.
    pub(super) fn for_webhook(&self, to: &Webhook) -> (&'static str, String) {
        let cut = |longest| self.text.chars().take(longest).collect::<String>();
        let mut body = json!(self);
        match to.host.as_str() {
            "ntfy.sh" => return ("text/plain; charset=utf-8", cut(3500)),
            // It refuses other fields, and has no way to escape a mention.
            "chat.googleapis.com" => body = json!({"text": cut(4000).replace('<', "‹")}),
            "api.telegram.org" => body["text"] = cut(4000).into(),
            "hooks.slack.com" => {
                body["text"] = two_node_ha_timeline::escape_markup(&self.text).into()
            }
            // Discord.
            _ if to.path.starts_with("/api/") && to.path.contains("/webhooks/") => {
                body["content"] = cut(1900).into();
                body["allowed_mentions"] = json!({"parse": []});
            }
            // A workflow of Microsoft Teams. Unlike a TextBlock, a TextRun has no markup.
            _ if to.path.contains("/triggers/manual/paths/invoke") => {
                let block = |line| json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]});
                let text = cut(8000);
                let blocks: Vec<_> = text
                    .lines()
                    .filter(|line| !line.is_empty())
                    .map(block)
                    .collect();
                body["type"] = "message".into();
                body["attachments"] = json!([{
                    "contentType": "application/vnd.microsoft.card.adaptive",
                    "content": {"type": "AdaptiveCard", "version": "1.2", "body": blocks},
                }]);
            }
            _ => {}
        }
        ("application/json", body.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn each_service_finds_the_text_where_it_looks_for_it() {
        let message = Message {
            cluster: "ha".into(),
            node: "haone".into(),
            severity: "test",
            subject: String::new(),
            text: "<!all>".into(),
        };
        let sent = |url| {
            message
                .for_webhook(&Webhook::parse(&format!("https://{url}")).unwrap())
                .1
        };
        for (url, place, text, has_our_fields) in [
            (
                "example.org/workflows/1/triggers/manual/paths/invoke?sig=2",
                "/attachments/0/content/body/0/inlines/0/text",
                "<!all>",
                true,
            ),
            ("discord.com/api/webhooks/1/2", "/content", "<!all>", true),
            ("hooks.slack.com/services/1", "/text", "&lt;!all&gt;", true),
            (
                "chat.googleapis.com/v1/spaces/1/messages",
                "/text",
                "‹!all>",
                false,
            ),
            ("example.org/hooks/1", "/text", "<!all>", true),
        ] {
            let body: Value = serde_json::from_str(&sent(url)).unwrap();
            assert_eq!(
                (body.pointer(place), body["node"] == "haone"),
                (Some(&text.into()), has_our_fields),
                "{url}"
            );
        }
        assert_eq!(sent("ntfy.sh/shop"), "<!all>");
    }
}

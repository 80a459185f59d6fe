//! Sends a message by the configured command and webhook. Both may contain secrets, so no error quotes them.

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use two_node_ha_command as command;
use two_node_ha_command::{Call, Runner};
use two_node_ha_config::{Notify, Webhook};
use two_node_ha_host::shell;
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::printable;
use two_node_ha_tls as tls;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

pub use super::forms::Message;

const WITHIN: Duration = Duration::from_secs(60);
/// The authorities that Debian and Ubuntu trust, with the administrator's own.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// Tries each way that is configured. Returns their keys with their results.
pub fn send(
    message: &Message,
    settings: &Notify,
    paths: &Paths,
    runner: &dyn Runner,
) -> Vec<(&'static str, Result<(), String>)> {
    let (command, webhook) = (settings.command.as_ref(), settings.webhook.as_ref());
    let all = [
        command.map(|line| ("notify.command", run(line, message, runner))),
        webhook.map(|url| ("notify.webhook", post(url, message, paths))),
    ];
    all.into_iter().flatten().collect()
}

/// The message is never part of the line, so the shell does not interpret it.
fn run(line: &str, message: &Message, runner: &dyn Runner) -> Result<(), String> {
    let call = Call::new(shell::PLAIN.0, WITHIN)
        .args(shell::PLAIN.1)
        .args(["eval \"$NOTIFY_COMMAND\""])
        .env("NOTIFY_COMMAND", line)
        .env("HOME", "/root")
        .env("SUBJECT", &message.subject)
        .env("SEVERITY", message.severity)
        .input(message.text.as_str());
    command::succeed(runner, &call)
        .map(drop)
        .map_err(|why| printable(&why.replace(&call.to_string(), "the command")).into_owned())
}

fn post(url: &str, message: &Message, paths: &Paths) -> Result<(), String> {
    let to = Webhook::parse(url)?;
    let mut tls = TlsConfig::builder().unversioned_rustls_crypto_provider(tls::cryptography());
    let mut proxy = None;
    if to.url.starts_with("https:") {
        proxy = ureq::Proxy::try_from_env();
        tls = tls.root_certs(authorities(&paths.at(Path::new(AUTHORITIES)))?);
    }
    let agent: ureq::Agent = ureq::Agent::config_builder()
        .tls_config(tls.build())
        .proxy(proxy)
        // A redirect would turn the POST into a GET without the message.
        .max_redirects(0)
        .http_status_as_error(false)
        .timeout_global(Some(WITHIN))
        .user_agent("two-node-ha")
        .build()
        .into();
    let (kind, body) = message.for_webhook(&to);
    let mut request = agent.post(&to.url).content_type(kind);
    if let Some(login) = &to.login {
        request = request.header("authorization", format!("Basic {}", STANDARD.encode(login)));
    }
    match request.send(body) {
        Ok(answer) if answer.status().is_success() => Ok(()),
        Ok(mut answer) => {
            let mut said = Vec::new();
            // Without its body it is still a refusal.
            let _ = answer
                .body_mut()
                .as_reader()
                .take(16 << 10)
                .read_to_end(&mut said);
            let text = format!(
                "the server has answered {}: {}",
                answer.status(),
                reason(&said, &to)
            );
            Err(text.trim_end_matches([':', ' ']).to_owned())
        }
        Err(ureq::Error::BadUri(_) | ureq::Error::Http(_)) => Err("it is not a valid URL".into()),
        Err(error) => Err(printable(&error.to_string()).into_owned()),
    }
}

/// The beginning of a server's answer, without what it repeats of the URL.
fn reason(said: &[u8], to: &Webhook) -> String {
    let login = to.login.clone().unwrap_or_default();
    let (plain, encoded) = (String::from_utf8_lossy(&login), STANDARD.encode(&login));
    let of_path = to
        .path
        .split(['/', '?', '&', '=', ':'])
        .filter(|part| part.len() >= 6);
    let mut secrets: Vec<_> = of_path
        .chain(plain.splitn(2, ':'))
        .chain([&*encoded])
        .filter(|one| one.len() > 2)
        .collect();
    secrets.sort_by_key(|one| std::cmp::Reverse(one.len()));
    let text = secrets.iter().fold(
        String::from_utf8_lossy(said).into_owned(),
        |text, secret| text.replace(secret, "…"),
    );
    printable(&text.split_whitespace().collect::<Vec<_>>().join(" "))
        .chars()
        .take(300)
        .collect()
}

fn authorities(file: &Path) -> Result<RootCerts, String> {
    let pem = std::fs::read(file).map_err(|error| {
        format!("reading {AUTHORITIES}: {error}; `apt-get install ca-certificates` makes it")
    })?;
    let all = CertificateDer::pem_slice_iter(&pem).map_while(Result::ok);
    let all: Vec<_> = all
        .map(|der| Certificate::from_der(&der).to_owned())
        .collect();
    Ok(RootCerts::new_with_certs(&all))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::TcpListener;

    use two_node_ha_command::System;

    use super::*;

    fn message() -> Message {
        Message {
            cluster: "ha".into(),
            node: "haone".into(),
            severity: "warning",
            subject: "$(false) `false` \"; exit 9".into(),
            text: "two\nlines".into(),
        }
    }

    #[test]
    fn a_command_gets_the_message_as_text_and_its_failure_does_not_quote_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("got");
        let line = format!(
            "{{ echo \"$SEVERITY $SUBJECT\"; cat; }} >{}",
            file.display()
        );
        run(&line, &message(), &System::new()).unwrap();
        let got = std::fs::read_to_string(file).unwrap();
        assert_eq!(got, format!("warning {}\ntwo\nlines", message().subject));
        let failing = "TOKEN=hunter2; echo no route >&2; exit 7";
        let why = run(failing, &message(), &System::new()).unwrap_err();
        assert!(
            why.contains("no route") && !why.contains("hunter2"),
            "{why}"
        );
    }

    #[test]
    fn only_the_last_stage_of_a_pipeline_decides_whether_a_command_has_failed() {
        for (line, succeeds) in [
            ("grep blocked | sort", true),
            ("yes | head -n 1", true),
            ("[[ $SEVERITY == warn* ]]", true),
            ("sort | grep blocked", false),
        ] {
            let ended = run(line, &message(), &System::new());
            assert_eq!(ended.is_ok(), succeeds, "{line}: {ended:?}");
        }
    }

    #[test]
    fn a_webhook_gets_json_and_only_a_success_counts() {
        for (status, arrives) in [(204, true), (302, false), (500, false)] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("http://me:a%40b@{}/hunter2", listener.local_addr().unwrap());
            let server = std::thread::spawn(move || {
                let (mut stream, mut got) = (listener.accept().unwrap().0, Vec::new());
                while !got.ends_with(b"}") {
                    let mut byte = [0];
                    stream.read_exact(&mut byte).unwrap();
                    got.extend(byte);
                }
                stream.write_all(format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\nno channel\n/hunter2 a@b").as_bytes()).unwrap();
                String::from_utf8(got).unwrap()
            });
            let posted = post(&url, &message(), &Paths::rooted("/nowhere".into()));
            assert_eq!(posted.is_ok(), arrives, "{posted:?}");
            assert!(!format!("{posted:?}").contains("hunter2"));
            assert!(status != 500 || posted.unwrap_err().ends_with(": no channel /… …"));
            let got = server.join().unwrap();
            assert!(
                got.contains(&format!("Basic {}", STANDARD.encode("me:a@b"))),
                "{got}"
            );
            assert!(got.starts_with("POST /hunter2 ") && got.ends_with(r#""text":"two\nlines"}"#));
        }
    }
}

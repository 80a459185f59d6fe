//! The location of a repository, as restic reads it, and the passwords in URLs.

use crate::reader::Fault;

const ENCODE: &str =
    "percent-encode it: %2F for /, %3F for ?, %23 for #, %25 for %, %20 for a space";
const WITH_PORT: &str = "write sftp:USER@HOST:/PATH, or with a port sftp://USER@HOST:2222//PATH";

/// What may be the password of a URL in this text: from the colon behind the user to the last `@`.
#[must_use]
pub fn find_possible_password(text: &str) -> Option<&str> {
    let url = text.split_once("://").map(|(_, rest)| rest);
    let bare = ["sftp:", "rest:", "s3:"]
        .iter()
        .find_map(|kind| text.strip_prefix(kind));
    let (login, _) = url.or(bare)?.rsplit_once('@')?;
    let (user, password) = login.split_once(':')?;
    // `sftp:host:/a@b`, `sftp:me@host:a@b` and `https://host/a:b@c` have only paths.
    let is_remote_path = url.is_none()
        && text.starts_with("sftp:")
        && (password.starts_with('/') || user.contains('@'));
    (!is_remote_path && !user.contains(['/', '[', ' ']) && !password.is_empty()).then_some(password)
}

/// The same, unless it can be read as a port and a path with an `@`, as restic then does.
pub(crate) fn find_password(text: &str) -> Option<&str> {
    let is_port = |password: &&str| {
        let parts = password.split_once(['/', '?']);
        parts.is_some_and(|(port, _)| port.parse::<u16>().is_ok())
    };
    find_possible_password(text).filter(|password| !is_port(password))
}

/// Whether restic would take a part of the password for the host, and print it.
pub(crate) fn has_unreadable_password(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:~!$&'()*+,;=%@".contains(c);
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    find_password(text).is_some_and(|password| {
        !password.chars().all(is_plain) || !password.split('%').skip(1).all(is_escape)
    })
}

/// restic takes whatever else for a directory below the current one.
pub(crate) fn check_kind(text: &str) -> Result<(), Fault> {
    let kinds = [
        "/", "local:/", "sftp:", "s3:", "rest:", "rclone:", "b2:", "azure:", "gs:", "swift:",
    ];
    let has_kind = |kind: &&str| text.starts_with(kind) && text != *kind;
    match kinds.iter().any(has_kind) && text.trim() == text {
        true => Ok(()),
        false => Err(Fault::from("this is no repository of restic")
            .help("write an absolute path, sftp:USER@HOST:/PATH, or s3:https://HOST/BUCKET")),
    }
}

/// What restic would refuse, or take for another place than the writer means. It never quotes the text.
pub(crate) fn find_mistake(text: &str) -> Option<Fault> {
    let (kind, rest) = text.split_once(':').filter(|_| !text.starts_with('/'))?;
    let (what, help) = match kind {
        "sftp" if find_password(text).is_some() => (
            "ssh takes no password from the location",
            "leave it out, and let root log in there with a key",
        ),
        "s3" if find_password(text).is_some() => (
            "restic takes no keys of S3 from the location",
            "put AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY into backup.environment_file",
        ),
        "rest" if has_unreadable_password(text) => (
            "the password has a character that a URL cannot have there",
            ENCODE,
        ),
        "sftp" => find_in_sftp(rest)?,
        "rest" if rest.starts_with("http+unix:///") => return None,
        "rest" => split_url(rest).is_none().then_some((
            "this is no URL of a server",
            "write rest:https://HOST:PORT/PATH",
        ))?,
        "s3" => (!is_s3(rest)).then_some((
            "it needs both the server and the bucket",
            "write s3:https://HOST/BUCKET, or for Amazon s3:s3.REGION.amazonaws.com/BUCKET",
        ))?,
        "b2" => (!is_bucket(rest.split(':').next()?))
            .then_some(("a bucket has no such name", "write b2:BUCKET:PATH"))?,
        "azure" | "gs" => (!rest
            .split_once(':')
            .is_some_and(|(bucket, _)| is_bucket(bucket)))
        .then_some((
            "a colon has to follow the bucket",
            "write gs:BUCKET:/PATH, or azure:CONTAINER:/PATH",
        ))?,
        "swift" => rest
            .split_once(":/")
            .is_none_or(|(name, _)| name.is_empty())
            .then_some((
                "a colon and a slash have to follow the container",
                "write swift:CONTAINER:/PATH",
            ))?,
        _ => return None,
    };
    Some(Fault::from(what).help(help))
}

fn find_in_sftp(rest: &str) -> Option<(&'static str, &'static str)> {
    let path = match rest.strip_prefix("//") {
        Some(url) => split_authority(url).and_then(|path| path.strip_prefix('/')),
        None if rest.split(':').next()?.contains('[') => {
            let help = "write sftp://USER@[ADDRESS]//PATH";
            return Some(("an address of IPv6 needs the form of a URL", help));
        }
        None => (rest.split_once(':'))
            .filter(|(host, _)| !host.is_empty() && !host.ends_with('@') && !host.contains('/'))
            .map(|(_, path)| path),
    };
    let Some(path) = path else {
        return Some(("it needs both the host and the path", WITH_PORT));
    };
    let behind = path.trim_start_matches(|c: char| c.is_ascii_digit());
    let has_port =
        behind.len() < path.len() && (behind.starts_with(':') || behind.starts_with("//"));
    if has_port || ["22/", "2222/"].iter().any(|port| path.starts_with(port)) {
        Some((
            "restic takes this port for a directory, and ssh goes to port 22",
            WITH_PORT,
        ))
    } else if path.starts_with('~') {
        let help = "a path without a slash at its start is below the user's home";
        Some(("restic takes no ~ in a path", help))
    } else {
        None
    }
}

fn is_s3(rest: &str) -> bool {
    let bucket = match rest.strip_prefix("//") {
        _ if rest.starts_with("http") => split_url(rest),
        // `s3://bucket/path`, as Amazon's own tools write it, lacks the server.
        Some(url) if !url.split('/').next().unwrap_or(url).contains(['.', ':']) => None,
        Some(url) => split_authority(url),
        None => split_authority(rest),
    };
    bucket.is_some_and(|path| path.strip_prefix('/').is_some_and(|it| !it.is_empty()))
}

fn is_bucket(name: &str) -> bool {
    !name.is_empty() && !name.contains(['/', ' '])
}

/// Returns the path.
fn split_url(url: &str) -> Option<&str> {
    split_authority(
        url.strip_prefix("http://")
            .or(url.strip_prefix("https://"))?,
    )
}

/// Returns what follows `[USER@]HOST[:PORT]`.
fn split_authority(text: &str) -> Option<&str> {
    let (authority, path) = text.split_at(text.find('/').unwrap_or(text.len()));
    let server = authority.rsplit('@').next()?;
    let (host, port) = match server.strip_prefix('[') {
        Some(address) => address.split_once(']')?,
        None => server.split_at(server.find(':').unwrap_or(server.len())),
    };
    let is_port = port.is_empty() || port.strip_prefix(':')?.parse::<u16>().is_ok();
    (!host.is_empty() && !host.contains([' ', '?', '#']) && is_port).then_some(path)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_spelling_of_restics_manual_is_taken() {
        for text in [
            "/srv/restic-repo",
            "sftp://nas:2222//home/me@example.org/k8s",
            "rest:https://nas:8000/me@example.org/",
            "rest:https://me@example.org:pass@nas/",
            "/srv/a:b@c",
            "local:/srv/repo",
            "sftp:user@host:/srv/restic-repo",
            "sftp:foo:relative",
            "sftp:user@domain@host:/srv",
            "sftp:host:/srv/a@b",
            "sftp:host:2026/k8s",
            "sftp://user@[::1]:2222//srv/restic-repo",
            "sftp://host/relative",
            "rest:http://host:8000/",
            "rest:https://host",
            "rest:https://user:pass@host:8000/my_backup_repo/",
            "rest:https://user:p@s%2Fs:w@host/",
            "rest:http+unix:///tmp/rest.socket:/my_backup_repo/",
            "s3:s3.us-east-1.amazonaws.com/bucket_name/restic",
            "s3://s3.amazonaws.com/bucket",
            "s3:http://localhost:9000/restic",
            "s3:minio/bucket",
            "swift:container_name:/path",
            "b2:bucketname:path/to/repo",
            "b2:bucketname",
            "azure:foo:/",
            "gs:foo:/",
            "rclone:b2prod:yggdrasil/foo/bar/baz",
            "rclone:x",
        ] {
            assert_eq!(
                (check_kind(text), find_mistake(text)),
                (Ok(()), None),
                "{text}"
            );
        }
    }

    #[test]
    fn what_restic_would_refuse_or_misread_is_named_with_the_right_spelling() {
        for (text, help) in [
            (
                "sftp:backup@nas:2222:/srv/k8s",
                "sftp://USER@HOST:2222//PATH",
            ),
            ("sftp:backup@nas:2222//srv/k8s", ":2222//"),
            ("sftp:backup@nas:22/srv/k8s", ":2222//"),
            ("sftp:backup@nas/srv/k8s", "sftp:USER@HOST:/PATH"),
            ("sftp://backup@nas:/srv/k8s", "sftp:USER@HOST:/PATH"),
            ("sftp://backup@nas:2222:/srv/k8s", ":2222//"),
            ("sftp://backup@nas", "sftp:USER@HOST:/PATH"),
            ("sftp:backup@[2001:db8::1]:/srv", "[ADDRESS]"),
            ("sftp:nas:~/k8s", "home"),
            ("sftp:backup:Sesame@nas:/srv", "key"),
            ("sftp://backup:Sesame@nas//srv", "key"),
            (
                "rest:http://backup:Sesame/1@127.0.0.1:8000/k8s",
                "percent-encode",
            ),
            ("rest:http://backup:1234#x@host/", "percent-encode"),
            ("rest:http://backup:100%@host/", "percent-encode"),
            (
                "rest:http://me@example.org:Sesame/1@host/",
                "percent-encode",
            ),
            ("s3:key:Sesame@host:9000/bucket", "environment_file"),
            ("rest:host:8000/k8s", "rest:https://"),
            ("rest:https://host:port/", "rest:https://"),
            ("s3://bucket/k8s", "amazonaws"),
            ("s3:bucket", "BUCKET"),
            ("s3:https://host/", "BUCKET"),
            ("s3:https://key:Sesame@host/bucket", "environment_file"),
            ("b2:bucket/k8s", "b2:BUCKET:PATH"),
            ("gs://bucket/k8s", "gs:BUCKET:/PATH"),
            ("azure:container", "azure:CONTAINER:/PATH"),
            ("swift:container", "swift:CONTAINER:/PATH"),
        ] {
            let found = find_mistake(text).and_then(|fault| fault.help);
            assert!(
                found.as_ref().is_some_and(|it| it.contains(help)),
                "{text}: {found:?}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_password_is_found_whole_whatever_it_has(password in "[ -~äß]{1,12}") {
            let text = format!("rest:https://backup:{password}@host:8000/k8s");
            prop_assert_eq!(find_possible_password(&text), Some(&*password));
            prop_assert!(find_mistake(&text).is_some() || !password.contains(['/', '?', '#', ' ']) || password.starts_with(|c: char| c.is_ascii_digit() || c == '+'));
        }
    }
}

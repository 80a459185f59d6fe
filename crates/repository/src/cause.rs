//! Finds the cause in what a program has said when it failed, and what to do about it.

use two_node_ha_planner::printable::printable;

const NO_SPACE: &[&str] = &[
    "no space left",
    "disk quota exceeded",
    "insufficient storage",
];
const REFUSED: &[&str] = &[
    "403",
    "forbidden",
    "access denied",
    "accessdenied",
    "permission denied",
];

/// How the runtime of Go begins its last words. A dump of all stacks follows them.
const CRASH: [&str; 5] = [
    "runtime: ",
    "runtime/cgo: ",
    "fatal error: ",
    "panic: ",
    "SIGABRT: ",
];
const NO_MEMORY: [&str; 4] = [
    "out of memory",
    "cannot allocate memory",
    "failed to reserve",
    "pthread_create failed",
];

/// restic's words in lower case, and the advice. The first that fits counts: restic asks "Is there a repository" after
/// nearly every failure to open one. Only its newer versions have exit codes for some.
const CAUSES: [(&[&str], &str); 12] = [
    (
        &["wrong password"],
        "Put the repository's password into backup.password_file",
    ),
    (
        NO_SPACE,
        "Make room in the repository: two-node-ha-backup(7), \"If the repository is full\"",
    ),
    (
        &["host key verification", "remote host identification"],
        "Log in there once by ssh, as root, from each node",
    ),
    (
        &[
            "no such host",
            "could not resolve",
            "name resolution",
            "server misbehaving",
            "dial tcp: lookup",
        ],
        "Check the server's name in backup.repository, and this node's DNS",
    ),
    (
        &[
            "connection refused",
            "connection timed out",
            "i/o timeout",
            "no route to host",
            "network is unreachable",
        ],
        "Check that the server runs, and that this node reaches its port; a proxy belongs into backup.environment_file",
    ),
    (
        &["x509:"],
        "Check the server's certificate and this node's clock. For a CA of your own: update-ca-certificates(8), on both nodes",
    ),
    (
        &[
            "gave http response to https",
            "does not look like a tls handshake",
        ],
        "The server has no TLS there: check https:// and the port in backup.repository",
    ),
    (
        &["permission denied (", "unable to start the sftp"],
        "Root has to get in there without a question, from each node",
    ),
    (
        &["request time and the", "requesttimetooskewed"],
        "Set this node's clock: `timedatectl`",
    ),
    (
        &[
            "401",
            "unauthorized",
            "access key",
            "accesskey",
            "signature",
            "no credentials",
        ],
        "Check the login in backup.repository, or the keys in backup.environment_file",
    ),
    (
        REFUSED,
        "Check the rights of this login on the repository, and its keys",
    ),
    (
        &["is there a repository"],
        "If it is new: `two-node-ha backup --restic init`. Otherwise check backup.repository",
    ),
];

/// Whether the line has these words, and not only as a part of an id or of a number.
fn has_sign(line: &str, sign: &str) -> bool {
    let line = line.to_ascii_lowercase();
    match sign.parse::<u16>() {
        Ok(_) => line.contains(&format!("({sign})")) || line.contains(&format!(": {sign} ")),
        Err(_) => line.contains(sign),
    }
}

/// The lines that say most, and the advice for restic's `command`.
pub fn find<'a>(command: &str, lines: &'a [String]) -> (Vec<&'a str>, Option<&'static str>) {
    // The names in a dump, and a failure that restic has got over before, would be taken for the cause.
    if let Some(crash) = find_crash(lines) {
        let lacks_memory = NO_MEMORY.iter().any(|sign| has_sign(crash, sign));
        let advice = "Give restic more memory: see `free`, `ulimit -v`, and the limits of its unit";
        return (vec![crash], lacks_memory.then_some(advice));
    }
    let found = CAUSES.iter().find_map(|(signs, advice)| {
        let has_any = |line: &&String| signs.iter().any(|sign| has_sign(line, sign));
        Some((
            lines.iter().position(|line| has_any(&line))?,
            *signs,
            *advice,
        ))
    });
    let Some((at, signs, advice)) = found else {
        return (list_last(lines), None);
    };
    let advice = match command {
        "restore" if signs == NO_SPACE => "Give the claim more room for its files with --size",
        "forget" | "prune" if signs == REFUSED => {
            "If the server allows no deletion, set backup.append_only = true, and let the server delete"
        }
        _ => advice,
    };
    // That question follows the line with the reason.
    let is_question = lines[at].starts_with("Is there");
    let first = at.saturating_sub(usize::from(is_question));
    (vec![&lines[first]], Some(advice))
}

fn find_crash(lines: &[String]) -> Option<&str> {
    let mut lines = lines.iter().map(String::as_str);
    lines.find(|line| CRASH.iter().any(|start| line.starts_with(start)))
}

pub fn list_last(lines: &[String]) -> Vec<&str> {
    let last = &lines[lines.len().saturating_sub(4)..];
    last.iter().map(String::as_str).collect()
}

/// A program's line for a message. It may have a name that a pod has chosen, and the reason is at its end.
pub fn shorten(line: &str) -> String {
    const END: usize = 150;
    let (start, rest) = line.split_at(line.char_indices().nth(END).map_or(line.len(), |it| it.0));
    match rest.char_indices().nth_back(END) {
        Some((at, _)) => format!("{}…{}", printable(start), printable(&rest[at..])),
        None => printable(line).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_goes_by_the_cause_and_not_by_restics_last_question() {
        for (command, said, advice) in [
            (
                "snapshots",
                "Head: dial tcp: lookup nas: no such host",
                "DNS",
            ),
            (
                "snapshots",
                "x509: certificate signed by unknown authority",
                "CA of your own",
            ),
            (
                "snapshots",
                "unexpected HTTP response (401): 401 Unauthorized",
                "login",
            ),
            (
                "snapshots",
                "stat /srv/401/config: no such file or directory",
                "--restic init",
            ),
            (
                "backup",
                "write /srv/a: no space left on device",
                "repository is full",
            ),
            ("restore", "write /mnt/a: no space left on device", "--size"),
            ("backup", "server response: 403 Forbidden (403)", "rights"),
            (
                "forget",
                "server response: 403 Forbidden (403)",
                "append_only",
            ),
        ] {
            let lines =
                [said, "Is there a repository at the following location?"].map(String::from);
            let (shown, found) = find(command, &lines);
            assert!(
                shown == [said] && found.unwrap().contains(advice),
                "{said}: {shown:?} {found:?}"
            );
        }
    }

    #[test]
    fn a_crash_is_told_by_its_first_line_and_not_by_its_dump() {
        for (first, lacks_memory) in [
            (
                "runtime: out of memory: cannot allocate 4194304-byte block",
                true,
            ),
            ("fatal error: failed to reserve page summary memory", true),
            (
                "runtime/cgo: pthread_create failed: Resource temporarily unavailable",
                true,
            ),
            ("panic: runtime error: index out of range", false),
        ] {
            let lines = [
                "Save(<data/1a>) returned error, retrying after 1s: connection refused",
                first,
                "SIGABRT: abort",
                "goroutine 1 [running]:",
                "minio.getSignature({0xc0, 0x20})",
                "rflags 0x246",
                "gs     0x0",
            ]
            .map(String::from);
            let (shown, advice) = find("backup", &lines);
            assert_eq!(shown, [first]);
            assert_eq!(
                advice.map(|it| it.contains("memory")),
                lacks_memory.then_some(true)
            );
        }
    }

    #[test]
    fn a_long_line_keeps_its_reason_and_loses_its_escape_sequences() {
        let short = shorten(&format!(
            "open \x1b[2J{}: file name too long",
            "d".repeat(9000)
        ));
        assert!(
            short.starts_with("open \\u{1b}[2J")
                && short.ends_with("too long")
                && short.len() < 320
        );
    }
}

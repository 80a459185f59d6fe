//! Asks snapd over its socket whether it is refreshing the snap, or starting or stopping its services.
//!
//! Only snapd's list of changes covers the whole refresh, from the first service stop to the last start. The other
//! signs (snapd's inhibition lock, missing units, a missing `current` link) appear only after the services have
//! stopped.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

use crate::http::{self, Pending, Response};
use crate::links::revision::is_unlinked;

const SOCKET: &str = "/run/snapd.socket";
/// How long an answer is waited for. snapd usually takes milliseconds, but seconds while it has systemd reload, and a
/// takeover must not wait for that.
const WAIT: Duration = Duration::from_millis(500);
/// The same if the last answer did not come in time.
const WAIT_AGAIN: Duration = Duration::from_millis(50);
/// How long an answer stands while snapd gives no newer one.
const ANSWER_LASTS: Duration = Duration::from_secs(60);
/// How long a snapd that does not answer in time counts as being at work on the services.
const SILENCE: Duration = Duration::from_secs(15);
/// A refresh counts as stuck if none of its tasks has ended for this many seconds. One task may stop eight services
/// that take 30 s each.
const STUCK: i64 = 600;
/// The same for the tasks after the start of the services ([`End::LastTask`]). A restart may take 30 s. A longer wait
/// would prolong the outage: MicroK8s' configure hook may itself wait for the API, which waits for the agent.
const STUCK_IN_HOOK: i64 = 45;
/// The same for `snap start`, `snap stop` and `snap restart`, which are one task.
const STUCK_IN_SERVICES: i64 = 300;

/// The interface to snapd.
#[derive(Debug, Default)]
pub struct Snapd(Mutex<Heard>);

/// What is known of snapd.
#[derive(Debug, Default)]
struct Heard {
    /// The last answer, and when it was asked for.
    last: Option<(Instant, Vec<Change>)>,
    /// The question that snapd has not answered yet, and when it was asked.
    open: Option<(Instant, Pending)>,
    /// Since when no question was answered in time.
    silent_since: Option<Instant>,
}

/// What snapd is doing to the snap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    None,
    /// It starts, stops or restarts services.
    Services,
    /// It has begun to stop the services for a refresh, which has not reached its [`End`].
    Refresh,
}

/// The point at which the agent regards a refresh as over.
#[derive(Debug, Clone, Copy)]
enum End {
    /// The start of the services.
    Start,
    /// Its last task. After the start, MicroK8s' configure hook has snapd restart kubelite. A stop of kubelite at that
    /// moment cancels the restart, and the whole change fails.
    LastTask,
}

#[derive(Debug, Deserialize)]
struct Answer {
    #[serde(default)]
    result: Vec<Change>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Change {
    spawn_time: String,
    #[serde(default)]
    tasks: Vec<Task>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Task {
    kind: String,
    summary: String,
    status: String,
    #[serde(default)]
    ready_time: Option<String>,
}

impl Snapd {
    /// What snapd is doing. Unless that is `wanted`, snapd is asked only to follow a refresh to its end.
    pub fn work(&self, paths: &Paths, config: &Config, wanted: bool) -> Work {
        self.work_at(paths, config, wanted, Instant::now())
    }

    fn work_at(&self, paths: &Paths, config: &Config, wanted: bool, at: Instant) -> Work {
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.map_or(0, |since| {
            i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
        });
        // To link a revision, the agent stops kubelite.
        let end = if is_unlinked(paths, config) {
            End::LastTask
        } else {
            End::Start
        };
        let known = |heard: &Heard| match &heard.last {
            Some((asked, changes)) if at - *asked < ANSWER_LASTS => {
                work(changes, &config.k8s.snap, end, now)
            }
            Some(_) | None => Work::None,
        };
        if !wanted && known(&heard) != Work::Refresh {
            *heard = Heard::default();
            return Work::None;
        }
        match heard.ask(&paths.at(Path::new(SOCKET)), at) {
            Ok(()) => heard.silent_since = None,
            // No snapd runs.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::ConnectionRefused
                ) =>
            {
                *heard = Heard::default();
            }
            Err(error) => {
                tracing::debug!(%error, "snapd does not say what it is doing");
                if at - *heard.silent_since.get_or_insert(at) < SILENCE {
                    return known(&heard).max(Work::Services);
                }
            }
        }
        known(&heard)
    }
}

impl Heard {
    /// Takes a late answer, and asks anew. While a question is open, this fails without waiting.
    fn ask(&mut self, socket: &Path, at: Instant) -> std::io::Result<()> {
        self.receive(Duration::ZERO)?;
        let wait = self.silent_since.map_or(WAIT, |_| WAIT_AGAIN);
        let request = "GET /v2/changes?select=in-progress";
        self.open = Some((at, http::send(socket, request, "")?));
        self.receive(wait)
    }

    fn receive(&mut self, within: Duration) -> std::io::Result<()> {
        let Some((asked, mut question)) = self.open.take() else {
            return Ok(());
        };
        let Some(response) = question.receive(within)? else {
            self.open = Some((asked, question));
            return Err(ErrorKind::TimedOut.into());
        };
        self.last = Some((asked, changes(response)?));
        Ok(())
    }
}

fn changes(response: Response) -> std::io::Result<Vec<Change>> {
    Ok(serde_json::from_slice::<Answer>(&response.into_success()?)?.result)
}

/// What these changes do to `snap`. `now` is the Unix time.
fn work(changes: &[Change], snap: &str, end: End, now: i64) -> Work {
    let all = changes.iter().map(|change| change.work(snap, end, now));
    all.max().unwrap_or(Work::None)
}

impl Change {
    fn work(&self, snap: &str, end: End, now: i64) -> Work {
        // A change may concern several snaps. The summary is translated, but always contains the quoted name.
        let quoted = format!("\"{snap}\"");
        let status = |kind: &str| {
            let mut all = self.tasks.iter();
            let task = all.find(|task| task.kind == kind && task.summary.contains(&quoted));
            task.map(|task| task.status.as_str())
        };
        let stopped = match status("stop-snap-services") {
            // Not begun, or completely undone.
            None | Some("Do" | "Undone" | "Hold" | "Error") => false,
            Some(_) => true,
        };
        let ended = self
            .tasks
            .iter()
            .filter_map(|task| task.ready_time.as_deref());
        let last = ended
            .chain([self.spawn_time.as_str()])
            .filter_map(seconds)
            .max();
        let patience = match (status("start-snap-services"), end) {
            (Some("Done"), End::Start) => 0,
            (Some("Done"), End::LastTask) => STUCK_IN_HOOK,
            _ => STUCK,
        };
        let moved_within = |limit| last.is_some_and(|last| now.saturating_sub(last).abs() < limit);
        // A task that has not begun may be queued behind a hook, which may wait for the API.
        let controls = |task: &Task| {
            task.kind == "service-control"
                && task.status == "Doing"
                && task.summary.contains(&quoted)
        };
        if stopped && moved_within(patience) {
            Work::Refresh
        } else if self.tasks.iter().any(controls) && moved_within(STUCK_IN_SERVICES) {
            Work::Services
        } else {
            Work::None
        }
    }
}

/// Converts a time in the form of RFC 3339 to seconds since 1970.
fn seconds(text: &str) -> Option<i64> {
    // humantime knows only UTC.
    let local = humantime::parse_rfc3339_weak(text.get(..19)?).ok()?;
    let local = i64::try_from(local.duration_since(UNIX_EPOCH).ok()?.as_secs()).ok()?;
    let zone = text
        .get(19..)?
        .trim_start_matches(|c: char| c == '.' || c.is_ascii_digit());
    let offset = match zone.split_at_checked(1)? {
        ("Z", "") => 0,
        (sign @ ("+" | "-"), rest) => {
            let (hours, minutes) = rest.split_once(':')?;
            let offset = hours.parse::<i64>().ok()? * 3600 + minutes.parse::<i64>().ok()? * 60;
            if sign == "+" { offset } else { -offset }
        }
        _ => return None,
    };
    Some(local - offset)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::os::unix::net::UnixListener;

    use two_node_ha_planner::world;

    use super::*;

    /// 2026-08-21T10:00:00Z
    const NOW: i64 = 1_787_306_400;

    /// An answer of snapd 2.76 with these states of the tasks that stop and start the services.
    fn answer(stop: &str, start: &str, snap: &str) -> String {
        let task = |kind: &str, words: &str, status: &str| {
            format!(
                r#"{{"id":"1","kind":"{kind}","summary":"{words} snap \"{snap}\" (18) services","status":"{status}",
                   "progress":{{"label":"","done":1,"total":1}},"spawn-time":"2026-08-21T11:40:00.123456789+02:00",
                   "ready-time":"2026-08-21T11:59:30.5+02:00"}}"#
            )
        };
        format!(
            "HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n{{\"type\":\"sync\",\"status-code\":200,\
             \"status\":\"OK\",\"result\":[{{\"id\":\"9\",\"kind\":\"refresh-snap\",\"summary\":\"Refresh\",\
             \"status\":\"Doing\",\"ready\":false,\"spawn-time\":\"2026-08-21T11:40:00+02:00\",\
             \"tasks\":[{},{}]}}]}}",
            task("stop-snap-services", "Stop", stop),
            task("start-snap-services", "Start", start),
        )
    }

    /// The answer, with tasks that have just ended.
    fn recent(said: &str) -> String {
        let date = std::process::Command::new("date")
            .arg("--iso-8601=seconds")
            .output();
        let now = String::from_utf8(date.unwrap().stdout).unwrap();
        said.replace("2026-08-21T11:59:30.5+02:00", now.trim())
    }

    /// Answers one question.
    fn reply(listener: &UnixListener, said: &str) {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = BufReader::new(&stream).lines();
        request.find(|line| line.as_ref().unwrap().is_empty());
        stream.write_all(said.as_bytes()).unwrap();
        stream.shutdown(std::net::Shutdown::Both).unwrap();
    }

    fn changes(answer: &[u8]) -> std::io::Result<Vec<Change>> {
        let (head, body) = str::from_utf8(answer)
            .unwrap()
            .split_once("\r\n\r\n")
            .unwrap();
        super::changes(Response {
            status: head.split(' ').nth(1).unwrap().parse().unwrap(),
            body: body.into(),
        })
    }

    fn is_refreshing(answer: &[u8], snap: &str, end: End, now: i64) -> bool {
        work(&changes(answer).unwrap_or_default(), snap, end, now) == Work::Refresh
    }

    #[test]
    fn a_restart_of_the_services_counts_while_it_runs_and_is_not_stuck() {
        for (status, snap, after, expected) in [
            ("Doing", "k8s", 0, Work::Services),
            ("Do", "k8s", 0, Work::None),
            ("Done", "k8s", 0, Work::None),
            ("Doing", "microk8s", 0, Work::None),
            ("Doing", "k8s", STUCK_IN_SERVICES, Work::None),
        ] {
            let said = answer(status, "Do", snap).replace("stop-snap-services", "service-control");
            let found = work(
                &changes(said.as_bytes()).unwrap(),
                "k8s",
                End::Start,
                NOW + after,
            );
            assert_eq!(found, expected, "{status} {snap} {after}");
        }
    }

    #[test]
    fn a_refresh_lasts_from_the_first_stop_to_the_last_start_and_its_undoing_counts() {
        for (stop, start, is) in [
            // The snap is being downloaded.
            ("Do", "Do", false),
            ("Doing", "Do", true),
            ("Done", "Do", true),
            ("Done", "Doing", true),
            ("Done", "Done", false),
            ("Undo", "Undone", true),
            ("Undoing", "Hold", true),
            ("Undone", "Hold", false),
        ] {
            let said = answer(stop, start, "k8s");
            assert_eq!(
                is_refreshing(said.as_bytes(), "k8s", End::Start, NOW),
                is,
                "{stop} {start}"
            );
        }
        let other = answer("Done", "Do", "firefox");
        assert!(!is_refreshing(other.as_bytes(), "k8s", End::Start, NOW));
        assert!(!is_refreshing(
            b"HTTP/1.0 500 no\r\n\r\nno",
            "k8s",
            End::Start,
            NOW
        ));
    }

    #[test]
    fn a_refresh_that_is_stuck_is_not_waited_for_and_a_clock_that_was_set_does_not_make_one() {
        let said = answer("Done", "Do", "k8s");
        for (after, is) in [
            (0, true),
            (STUCK - 60, true),
            (STUCK, false),
            (-86_400, false),
        ] {
            assert_eq!(
                is_refreshing(said.as_bytes(), "k8s", End::Start, NOW + after),
                is,
                "{after}"
            );
        }
    }

    #[test]
    fn a_hook_that_may_wait_for_the_api_is_not_waited_for_long() {
        // The last task has ended 30 s before `NOW`.
        let said = answer("Done", "Done", "microk8s");
        let waits = |after| is_refreshing(said.as_bytes(), "microk8s", End::LastTask, NOW + after);
        assert!(waits(0));
        assert!(!waits(15));
    }

    #[test]
    fn a_revert_to_a_revision_without_the_link_lasts_until_the_hook_has_restarted_kubelite() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = world::microk8s_config();
        std::fs::create_dir(root.path().join("run")).unwrap();
        let listener = UnixListener::bind(root.path().join("run/snapd.socket")).unwrap();
        let said = recent(&answer("Done", "Done", "microk8s"));
        std::thread::spawn(move || (0..2).for_each(|_| reply(&listener, &said)));
        let database = config.k8s.datastore();
        let backend = paths.state_directory(&config, database);
        std::fs::create_dir_all(&backend).unwrap();
        assert_eq!(Snapd::default().work(&paths, &config, true), Work::Refresh);
        // With the link, snapd's start has started everything, and a takeover must not wait for a hook.
        std::fs::remove_dir(&backend).unwrap();
        std::os::unix::fs::symlink(paths.role_link(&config, database), backend).unwrap();
        assert_eq!(Snapd::default().work(&paths, &config, true), Work::None);
    }

    #[test]
    fn a_time_is_read_in_any_zone_and_in_a_leap_year() {
        for (text, expected) in [
            ("1970-01-01T00:00:00Z", Some(0)),
            ("2024-02-29T23:59:59.999Z", Some(1_709_251_199)),
            ("2024-03-01T01:59:59+02:00", Some(1_709_251_199)),
            ("2026-08-21T10:00:00Z", Some(NOW)),
            ("yesterday", None),
            ("2026-08-21T10:00:00", None),
        ] {
            assert_eq!(seconds(text), expected, "{text}");
        }
    }

    #[test]
    fn a_slow_or_failing_snapd_is_not_taken_for_idle_and_not_waited_for_without_end() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let (snapd, config, began) = (Snapd::default(), world::config(), Instant::now());
        let after = |time| snapd.work_at(&paths, &config, true, began + time);
        assert_eq!(after(Duration::ZERO), Work::None, "there is no snapd");
        std::fs::create_dir(root.path().join("run")).unwrap();
        let listener = UnixListener::bind(root.path().join("run/snapd.socket")).unwrap();
        listener.set_nonblocking(true).unwrap();
        assert_eq!(after(Duration::ZERO), Work::Services);
        assert_eq!(after(SILENCE), Work::None);
        reply(&listener, &recent(&answer("Done", "Do", "k8s")));
        listener.accept().expect_err("one question at a time");
        assert_eq!(after(SILENCE), Work::Refresh, "a late answer counts");
        reply(&listener, "HTTP/1.0 500 no\r\n\r\n{}");
        assert_eq!(after(SILENCE), Work::Refresh, "and outlasts a failure");
        assert_eq!(after(ANSWER_LASTS), Work::None);
    }
}

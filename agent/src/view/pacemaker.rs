//! Shares the readings of the CIB and of the cluster's status. Pacemaker has no events for other programs, so nothing is
//! kept: each caller gets a reading that has begun after its question, and one program answers all who wait.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Instant;

use two_node_ha_command::{Call, Error, Output, Runner};

use crate::thread::locked;

/// By command line.
#[derive(Debug, Default)]
pub struct Readings {
    all: Mutex<HashMap<String, Reading>>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct Reading {
    /// How many have begun.
    count: u64,
    is_running: bool,
    /// The last answer, and the number of its reading.
    answer: Option<(u64, Output)>,
}

impl Readings {
    /// A runner whose questions to Pacemaker are shared.
    pub fn share<'a>(&'a self, runner: &'a dyn Runner) -> impl Runner + 'a {
        Sharing(self, runner)
    }

    /// The wait for another caller's reading counts against the call's deadline.
    fn read(&self, call: &Call, runner: &dyn Runner) -> Result<Output, Error> {
        let (line, began, mut all) = (call.to_string(), Instant::now(), locked(&self.all));
        let older = all.entry(line.clone()).or_default().count;
        let find_newer = |reading: &Reading| {
            let answer = reading.answer.as_ref().filter(|(count, _)| *count > older);
            answer.map(|(_, output)| output.clone())
        };
        let waited = self.ended.wait_timeout_while(all, call.deadline, |all| {
            all[&line].is_running && find_newer(&all[&line]).is_none()
        });
        let (mut all, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let reading = all.entry(line.clone()).or_default();
        if let Some(output) = find_newer(reading) {
            return Ok(output);
        } else if reading.is_running {
            return Err(Error::Deadline {
                call: line,
                deadline: call.deadline,
            });
        }
        (reading.count, reading.is_running) = (reading.count + 1, true);
        drop(all);
        let answer = runner.run(&Call {
            deadline: call.deadline.saturating_sub(began.elapsed()),
            ..call.clone()
        });
        let mut all = locked(&self.all);
        let reading = all.entry(line).or_default();
        reading.is_running = false;
        reading.answer = (answer.as_ref().ok()).map(|output| (reading.count, output.clone()));
        self.ended.notify_all();
        answer
    }
}

#[derive(Debug)]
struct Sharing<'a>(&'a Readings, &'a dyn Runner);

impl Runner for Sharing<'_> {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let is_query = call.program == "cibadmin" && call.args.iter().any(|one| one == "--query");
        match is_query || call.program == "crm_mon" {
            true => self.0.read(call, self.1),
            false => self.1.run(call),
        }
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.1.read(path)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use two_node_ha_command::scripted::Scripted;

    use super::*;

    const FAR: Duration = Duration::from_secs(3600);

    fn ask(readings: &Readings, runner: &Scripted, within: Duration) -> Option<String> {
        let call = Call::new("cibadmin", within).args(["--query"]);
        String::from_utf8(readings.share(runner).run(&call).ok()?.stdout).ok()
    }

    #[test]
    fn nobody_gets_a_reading_that_began_before_the_question_and_none_runs_beside_another() {
        let readings = &Readings::default();
        let ((started, has_started), (end, may_end)) = (channel(), channel::<()>());
        std::thread::scope(|scope| {
            let first = scope.spawn(move || {
                let slow = Scripted::new().answer_with("cibadmin", move |call| {
                    started.send(()).unwrap();
                    let _ = may_end.recv();
                    Scripted::new().answer("cibadmin", 0, "old").run(call)
                });
                ask(readings, &slow, FAR)
            });
            has_started.recv().unwrap();
            let quick = || Scripted::new().answer("cibadmin", 0, "new");
            let second = scope.spawn(move || ask(readings, &quick(), FAR));
            let beside = ask(readings, &quick(), Duration::from_millis(50));
            drop(end);
            assert_eq!(beside, None);
            assert_eq!(first.join().unwrap().as_deref(), Some("old"));
            assert_eq!(second.join().unwrap().as_deref(), Some("new"));
        });
        let later = Scripted::new().hang("cibadmin");
        assert_eq!(ask(readings, &later, FAR), None);
    }
}

//! Which lines of a keeper go to the journal: each once, and each action that changes something again.

use std::collections::BTreeSet;
use std::time::Duration;

/// How many different lines are remembered.
const LINES: usize = 64;
/// The same step after so long has a new cause.
const SAME_CAUSE: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Logged {
    lines: BTreeSet<String>,
    /// The step that has succeeded last, and when it first did.
    done: Option<(String, Duration)>,
}

impl Logged {
    /// Returns whether the line is new.
    pub(super) fn insert(&mut self, line: &str) -> bool {
        if self.lines.len() == LINES {
            self.lines.clear();
        }
        self.lines.insert(line.to_owned())
    }

    /// Forgets all lines unless the step only repeats the last one. Some keepers never rest.
    pub(super) fn begin_step(&mut self, step: &str, now: Duration) {
        let is_news = |(done, at): &mut (String, Duration)| done != step || now >= *at + SAME_CAUSE;
        if self.done.take_if(is_news).is_some() {
            self.lines.clear();
        }
    }

    pub(super) fn note_success(&mut self, step: &str, now: Duration) {
        self.done.get_or_insert_with(|| (step.to_owned(), now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which of these steps are logged. Each has its second, and whether it succeeds.
    fn list_logged(steps: &[(&'static str, u64, bool)]) -> Vec<&'static str> {
        let (mut logged, mut all) = (Logged::default(), Vec::new());
        for &(step, second, succeeds) in steps {
            let now = Duration::from_secs(second);
            logged.begin_step(step, now);
            all.extend(logged.insert(step).then_some(step));
            if succeeds {
                logged.note_success(step, now);
            }
        }
        all
    }

    #[test]
    fn a_step_is_logged_again_after_another_one_or_after_ten_minutes() {
        let twice = [
            ("bypass", 0, true),
            ("restore", 5, true),
            ("bypass", 50, true),
        ];
        assert_eq!(list_logged(&twice), ["bypass", "restore", "bypass"]);
        let same = [0, 5, 599, 600, 605].map(|second| ("attach", second, true));
        assert_eq!(list_logged(&same), ["attach", "attach"]);
    }

    #[test]
    fn steps_that_fail_in_turn_are_logged_once() {
        let failing = [0, 1, 2, 3, 4].map(|at| (["ask", "resume"][at % 2], at as u64 * 700, false));
        assert_eq!(list_logged(&failing), ["ask", "resume"]);
    }
}

//! Implements the OCF actions in terms of the failover unit's state. All I/O goes through the `Unit` trait.

use two_node_ha_node::FAILOVER_UNIT;

use super::unit::{Ended, State, Unit};

/// The exit codes of a resource agent that are used here (OCF Resource Agent API 1.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// The action has succeeded.
    Success = 0,
    /// The action has failed here, and may succeed later or on the peer.
    Generic = 1,
    /// There is no such action.
    Unimplemented = 3,
    /// A program or file is missing on this node: Pacemaker does not try again here.
    Installed = 5,
    /// The resource is off without a failure.
    NotRunning = 7,
}

/// The answer to Pacemaker.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    pub code: Code,
    /// The reason, for `crm_mon`.
    pub reason: Option<String>,
}

impl Answer {
    /// The answer of a successful action.
    pub fn good() -> Self {
        Self {
            code: Code::Success,
            reason: None,
        }
    }

    /// Any other answer, with its reason.
    pub fn bad(code: Code, reason: String) -> Self {
        Self {
            code,
            reason: Some(reason),
        }
    }
}

/// Starts the unit: successful once the voter works.
pub fn start(unit: &dyn Unit) -> Answer {
    let asked = unit.start();
    match (asked, unit.state()) {
        (Ok(Ended::Done), Ok(State::Active)) => Answer::good(),
        // Prefer the unit's own status text: systemd knows only that the unit has failed.
        (ended, state) => {
            let code = match state {
                Ok(State::NotThere) => Code::Installed,
                _ => Code::Generic,
            };
            Answer::bad(code, why(unit, "start", &ended, &state))
        }
    }
}

/// Stops the unit: successful once no database uses the volume.
pub fn stop(unit: &dyn Unit) -> Answer {
    let asked = unit.stop();
    match (asked, unit.state()) {
        // A failed unit is off, too: systemd reports the failure only after `ExecStopPost=`, which ends when the volume
        // is free. A unit that does not exist has no process.
        (_, Ok(State::Inactive | State::NotThere)) => Answer::good(),
        // Reset the failed state, or systemd would report this node as degraded for as long as the peer is the voter.
        // Pacemaker and systemd's journal still have the reason for the failure.
        (_, Ok(State::Failed)) => {
            unit.reset_failed();
            Answer::good()
        }
        (ended, state) => Answer::bad(Code::Generic, why(unit, "stop", &ended, &state)),
    }
}

/// Whether this node has the role. The action waits for a unit that is starting or stopping, up to the time-out of
/// Pacemaker.
pub fn monitor(unit: &dyn Unit, probe: bool) -> Answer {
    loop {
        return match unit.state() {
            Ok(State::Active) => Answer::good(),
            Ok(State::Changing) => {
                unit.pause();
                continue;
            }
            // "Not running" is a normal result for a probe, so give no exit reason.
            Ok(State::Inactive | State::Failed | State::NotThere) if probe => Answer {
                code: Code::NotRunning,
                reason: None,
            },
            state @ Ok(_) => Answer::bad(
                Code::NotRunning,
                why(unit, "monitor", &Ok(Ended::Done), &state),
            ),
            Err(error) => Answer::bad(Code::Generic, error),
        };
    }
}

fn why(
    unit: &dyn Unit,
    action: &str,
    ended: &Result<Ended, String>,
    state: &Result<State, String>,
) -> String {
    // Pacemaker keeps so many bytes of a reason, and half a command would mislead.
    const KEPT: usize = 127;
    let refer = |reason: String| {
        Some(format!("{reason}; see `journalctl -u {FAILOVER_UNIT}`"))
            .filter(|whole| whole.len() <= KEPT)
            .unwrap_or(reason)
    };
    match (ended, state) {
        (Err(error), _) | (_, Err(error)) => refer(format!("{action}: {error}")),
        (_, Ok(State::NotThere)) => format!(
            "{action}: there is no {FAILOVER_UNIT} on this node; see `two-node-ha check`, then \
             `systemctl daemon-reload`"
        ),
        (Ok(ended), Ok(state)) => {
            let job = match ended {
                Ended::Done => String::new(),
                Ended::Otherwise(result) => format!(" (systemd's job ended as {result})"),
            };
            let status = unit.status();
            let status = if status.is_empty() {
                String::new()
            } else {
                format!("{status}; ")
            };
            refer(format!("{status}the role's unit is {state}{job}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::VecDeque;

    use super::*;

    /// A unit with a past and a future: what is asked is written down, states follow each other.
    #[derive(Debug)]
    struct Told {
        states: RefCell<VecDeque<Result<State, String>>>,
        job: Result<Ended, String>,
        says: &'static str,
        asked: RefCell<Vec<&'static str>>,
    }

    impl Told {
        fn new(states: &[State]) -> Self {
            Self {
                states: RefCell::new(states.iter().map(|state| Ok(*state)).collect()),
                job: Ok(Ended::Done),
                says: "",
                asked: RefCell::default(),
            }
        }

        fn job(mut self, job: Result<Ended, String>) -> Self {
            self.job = job;
            self
        }

        fn says(mut self, says: &'static str) -> Self {
            self.says = says;
            self
        }
    }

    impl Unit for Told {
        fn state(&self) -> Result<State, String> {
            self.asked.borrow_mut().push("state");
            self.states.borrow_mut().pop_front().expect("one more look")
        }
        fn start(&self) -> Result<Ended, String> {
            self.asked.borrow_mut().push("start");
            self.job.clone()
        }
        fn stop(&self) -> Result<Ended, String> {
            self.asked.borrow_mut().push("stop");
            self.job.clone()
        }
        fn reset_failed(&self) {
            self.asked.borrow_mut().push("forget");
        }
        fn status(&self) -> String {
            self.says.into()
        }
        fn pause(&self) {
            self.asked.borrow_mut().push("pause");
        }
    }

    #[test]
    fn a_start_is_good_only_when_the_unit_is_active_after_it() {
        let unit = Told::new(&[State::Active]);
        assert_eq!(start(&unit), Answer::good());
        assert_eq!(*unit.asked.borrow(), ["start", "state"]);
        for state in [State::Inactive, State::Failed, State::Changing] {
            let answer = start(&Told::new(&[state]));
            assert_eq!(answer.code, Code::Generic, "{state}");
        }
        // A job that was replaced by a stop, and an older process of the unit still there.
        let replaced = Told::new(&[State::Active]).job(Ok(Ended::Otherwise("canceled".into())));
        assert_eq!(start(&replaced).code, Code::Generic);
    }

    #[test]
    fn crm_mon_shows_what_the_unit_says_of_its_failure() {
        let unit = Told::new(&[State::Failed])
            .job(Ok(Ended::Otherwise("failed".into())))
            .says("blocked: the volume's log has parted from this node's");
        let reason = start(&unit).reason.unwrap();
        assert!(
            reason.starts_with(
                "blocked: the volume's log has parted from this node's; the role's unit is failed \
                 (systemd's job ended as failed)"
            ),
            "{reason}"
        );
        assert!(
            !reason.contains("journalctl"),
            "Pacemaker would cut the command: {reason}"
        );
        assert!(
            start(&Told::new(&[State::Failed]))
                .reason
                .unwrap()
                .ends_with("journalctl -u two-node-ha-k8s-failover.service`")
        );
    }

    #[test]
    fn a_node_without_the_unit_is_not_tried_again_and_counts_as_stopped() {
        let refused = || Err("Unit two-node-ha-k8s-failover.service not found.".to_owned());
        let unit = Told::new(&[State::NotThere]).job(refused());
        assert_eq!(start(&unit).code, Code::Installed);
        let unit = Told::new(&[State::NotThere]).job(refused());
        assert_eq!(stop(&unit), Answer::good());
        assert_eq!(
            monitor(&Told::new(&[State::NotThere]), true).code,
            Code::NotRunning
        );
    }

    #[test]
    fn a_stop_is_good_only_when_the_unit_is_not_on_its_way_any_more() {
        assert_eq!(stop(&Told::new(&[State::Inactive])), Answer::good());
        let failed = Told::new(&[State::Failed]);
        assert_eq!(stop(&failed), Answer::good());
        assert_eq!(*failed.asked.borrow(), ["stop", "state", "forget"]);
        for state in [State::Changing, State::Active] {
            let answer = stop(&Told::new(&[state]));
            assert_eq!(answer.code, Code::Generic, "{state}");
        }
        // A job that was taken over by another stop ends otherwise; what counts is the unit.
        let merged = Told::new(&[State::Inactive]).job(Ok(Ended::Otherwise("canceled".into())));
        assert_eq!(stop(&merged), Answer::good());
        // Nothing known is nothing stopped: Pacemaker would unmount.
        let mut unknown = Told::new(&[]);
        unknown.states = RefCell::new(VecDeque::from([Err("no bus".to_owned())]));
        assert_eq!(stop(&unknown).code, Code::Generic);
    }

    #[test]
    fn a_monitor_waits_until_a_changing_unit_has_settled() {
        let unit = Told::new(&[State::Changing, State::Changing, State::Active]);
        assert_eq!(monitor(&unit, false), Answer::good());
        assert_eq!(
            *unit.asked.borrow(),
            ["state", "pause", "state", "pause", "state"]
        );
        let unit = Told::new(&[State::Changing, State::Inactive]);
        assert_eq!(monitor(&unit, true).code, Code::NotRunning);
    }

    #[test]
    fn a_stopped_units_probe_gives_no_reason_but_a_lost_role_does() {
        for state in [State::Inactive, State::Failed] {
            let probe = monitor(&Told::new(&[state]), true);
            assert_eq!((probe.code, probe.reason), (Code::NotRunning, None));
            let look = monitor(&Told::new(&[state]).says("k8s-dqlite is down"), false);
            assert_eq!(look.code, Code::NotRunning);
            let reason = look.reason.unwrap();
            assert!(reason.starts_with("k8s-dqlite is down; "), "{reason}");
        }
    }

    #[test]
    fn an_unanswered_monitor_does_not_report_a_stopped_role() {
        let mut unit = Told::new(&[]);
        unit.states = RefCell::new(VecDeque::from([Err("no bus".to_owned())]));
        assert_eq!(monitor(&unit, true).code, Code::Generic);
    }
}

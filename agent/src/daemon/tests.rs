//! The loop, with a worker that the test plays.

use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use two_node_ha_planner::Step;
use two_node_ha_planner::machine::{Outcome, PeerPorts, Task};
use two_node_ha_planner::observation::{
    Known, LinkTarget, Observation, PeerNode, Request, Services,
};
use two_node_ha_planner::record::Phase;
use two_node_ha_planner::world;
use two_node_ha_planner::world::first_epoch;

use super::worker::{Job, JobResult};
use super::*;

/// Asks no questions, and counts how often evidence is to be completed.
#[derive(Default)]
struct NoQuestions {
    evidence: std::rc::Rc<std::cell::Cell<usize>>,
}

impl Questions for NoQuestions {
    fn ask_peer(&self) {}
    fn ask_pacemaker(&self) {}
    fn ask_promotion(&self, _: u64) {}
    fn wake_peer(&self) {}
    fn complete_evidence(&self) {
        self.evidence.set(self.evidence.get() + 1);
    }
    fn record_takeover(&self, _: u64) {}
    fn clear_failures(&self) {}
}

/// The states that the loop has set for the ports.
type PortStates = std::rc::Rc<std::cell::RefCell<Vec<PeerPorts>>>;

struct RecordedPorts(PortStates);

impl Ports for RecordedPorts {
    fn set(&self, ports: PeerPorts) {
        self.0.borrow_mut().push(ports);
    }
}

/// Passes the jobs to the test.
struct TestQueue(Sender<Job>);

impl Jobs for TestQueue {
    fn add(&mut self, job: Job) {
        let _ = self.0.send(job);
    }
}

struct Bench {
    daemon: Daemon,
    shared: Arc<Shared>,
    jobs: Receiver<Job>,
    ports: PortStates,
    evidence: std::rc::Rc<std::cell::Cell<usize>>,
    messages: Sender<Message>,
    _dir: tempfile::TempDir,
}

impl Bench {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = Arc::new(world::config());
        let (messages, received) = channel();
        let (queue, jobs) = channel();
        let ports = PortStates::default();
        let questions = NoQuestions::default();
        let evidence = std::rc::Rc::clone(&questions.evidence);
        let shared = Arc::new(Shared::new(
            Arc::clone(&config),
            Paths::rooted(dir.path().to_path_buf()),
            config.this_node().unwrap().clone(),
            messages.clone(),
        ));
        let interfaces = Interfaces {
            questions: Box::new(questions),
            jobs: Box::new(TestQueue(queue)),
            ports: Box::new(RecordedPorts(PortStates::clone(&ports))),
            interrupt: Interrupt::default(),
            clock: Box::new(|| Duration::ZERO),
        };
        let daemon = Daemon::new(config, Arc::clone(&shared), interfaces, received).unwrap();
        Self {
            daemon,
            shared,
            jobs,
            ports,
            evidence,
            messages,
            _dir: dir,
        }
    }

    /// The worker finishes a job.
    fn finishes(&mut self, result: JobResult) {
        self.daemon.handle(Message::JobDone(result));
        self.daemon.turn();
    }

    /// The worker finishes an observation, which is `o`.
    fn observes(&mut self, o: &Observation) {
        assert_eq!(self.jobs.try_recv(), Ok(Job::Observe));
        self.finishes(JobResult::Observed(Box::new(world::observed(o))));
    }
}

/// haone is the voter: it owns the volume's epoch, and its services run on the volume.
fn voter() -> Observation {
    let mut o = world::booted();
    let mut epoch = first_epoch("hatwo").taken_over_by("haone");
    for phase in epoch.databases.values_mut() {
        *phase = Phase::Done;
    }
    o.journal.volume = Some(two_node_ha_planner::record::VolumeOwner {
        epoch: epoch.epoch,
        owner: "haone".into(),
    });
    world::given_the_volume(&mut o, Known::Present(epoch));
    world::each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.services, o.token) = (Services::Running, true);
    o
}

#[test]
fn during_a_step_the_loop_receives_and_a_release_interrupts_at_once() {
    let mut bench = Bench::new();
    let (stream, _there) = std::os::unix::net::UnixStream::pair().unwrap();
    let id = bench.shared.hold(stream, false);
    bench.daemon.turn();
    bench.observes(&voter());
    assert_eq!(
        bench.jobs.try_recv(),
        Ok(Job::Execute(Task::Take(Step::ConfirmVoter)))
    );
    assert!(bench.shared.status().unwrap().doing.is_some());
    bench.messages.send(Input::Changed.into()).unwrap();
    bench.daemon.turn();
    assert!(!bench.daemon.interrupt.is_set());
    bench.shared.release(id);
    bench.daemon.turn();
    assert!(bench.daemon.interrupt.is_set());
    assert!(bench.jobs.try_recv().is_err(), "one job at a time");
    // The next task begins without the interrupt.
    bench.finishes(JobResult::Executed(Ok(Outcome::VoterConfirmed)));
    let mut o = voter();
    o.request = Request::Release;
    bench.observes(&o);
    assert_eq!(
        bench.jobs.try_recv(),
        Ok(Job::Execute(Task::Take(Step::StopServices)))
    );
    assert!(!bench.daemon.interrupt.is_set());
}

#[test]
fn during_a_job_only_the_workers_progress_feeds_the_watchdog() {
    let mut bench = Bench::new();
    bench.messages.send(Input::Changed.into()).unwrap();
    bench.messages.send(Input::WokenByPeer.into()).unwrap();
    bench.daemon.turn();
    assert!(bench.daemon.busy);
    let before = bench.daemon.notify.alive_count();
    for input in [Input::Changed, Input::WokenByPeer] {
        bench.messages.send(input.into()).unwrap();
    }
    bench.daemon.receive_one(Duration::ZERO);
    bench.daemon.receive_one(Duration::ZERO);
    bench.daemon.receive_one(Duration::ZERO);
    assert_eq!(bench.daemon.notify.alive_count(), before);
    let progress = Message::Progress("copying".into());
    bench.messages.send(progress).unwrap();
    bench.daemon.receive_one(Duration::ZERO);
    assert_eq!(bench.daemon.notify.alive_count(), before + 1);
    let mut idle = Bench::new();
    idle.daemon.receive_one(Duration::ZERO);
    assert!(
        idle.daemon.notify.alive_count() > 0,
        "an idle worker is not stuck"
    );
}

#[test]
fn an_agent_that_is_to_end_ends_after_the_job_and_begins_no_other() {
    let mut bench = Bench::new();
    bench.daemon.turn();
    assert_eq!(bench.jobs.try_recv(), Ok(Job::Observe));
    bench.messages.send(Message::Terminate).unwrap();
    let saw = JobResult::Observed(Box::new(world::observed(&voter())));
    bench.messages.send(Message::JobDone(saw)).unwrap();
    bench.daemon.run_loop();
    assert!(matches!(bench.daemon.result, Some(Ok(()))));
    assert!(bench.jobs.try_recv().is_err());
}

#[test]
fn an_agent_that_starts_completes_the_evidence_that_the_one_before_it_has_not() {
    let mut bench = Bench::new();
    bench.messages.send(Message::Terminate).unwrap();
    let saw = JobResult::Observed(Box::new(world::observed(&voter())));
    bench.messages.send(Message::JobDone(saw)).unwrap();
    bench.daemon.run_loop();
    assert_eq!(bench.evidence.get(), 1);
}

#[test]
fn a_worker_that_is_gone_ends_the_agent_which_says_so() {
    let (sender, received) = channel();
    let _thread = worker::start(|| panic!("a test"), sender).unwrap();
    let event = received.recv_timeout(Duration::from_secs(20)).unwrap();
    assert!(matches!(event, Message::WorkerLost), "{event:?}");
    let mut bench = Bench::new();
    bench.daemon.turn();
    bench.messages.send(event).unwrap();
    bench.daemon.run_loop();
    let Some(Err(why)) = &bench.daemon.result else {
        panic!("it goes on");
    };
    assert!(why.contains("systemd starts the agent again"), "{why}");
}

#[test]
fn a_step_of_a_resolution_is_a_job_between_two_others_and_answered_when_it_is_done() {
    let mut bench = Bench::new();
    let (reply, answer) = channel();
    let resolution = Box::new(Resolution::new("haone", "hatwo", false).marked("one"));
    bench.daemon.turn();
    let step = Resolving::Begin;
    let message = Message::Resolve {
        step: step.clone(),
        resolution: resolution.clone(),
        reply,
    };
    bench.messages.send(message).unwrap();
    bench.daemon.turn();
    let mut o = world::booted();
    (o.drbd.connected, o.drbd.equal, o.drbd.alone) = (false, false, true);
    bench.observes(&o);
    let task = Task::Resolve(step, resolution);
    assert_eq!(bench.jobs.try_recv(), Ok(Job::Execute(task)));
    let doing = bench.shared.status().unwrap().doing;
    assert_eq!(
        doing.as_deref(),
        Some("note on haone that the data of hatwo is given up")
    );
    answer.try_recv().unwrap_err();
    bench.finishes(JobResult::Executed(Ok(Outcome::Done)));
    assert_eq!(answer.try_recv(), Ok(Ok(())));
    assert_eq!(bench.jobs.try_recv(), Ok(Job::Observe));
}

#[test]
fn a_handlers_event_stays_until_this_node_was_demoted_for_it() {
    let mut bench = Bench::new();
    let left = tempfile::tempdir().unwrap();
    let mut event = two_node_ha_events::Event::new(two_node_ha_drbd::Handler::LocalIoError);
    event.decision = two_node_ha_drbd::Decision::Demote;
    let file = two_node_ha_events::write(left.path(), &event).unwrap();
    let mut taken = two_node_ha_events::take_all(left.path()).unwrap();
    let pending = Box::new(taken.events.remove(0));
    bench.messages.send(Message::Handler(pending)).unwrap();
    bench.daemon.turn();
    bench.observes(&voter());
    let task = Task::Demote("local-io-error".into());
    assert_eq!(bench.jobs.try_recv(), Ok(Job::Execute(task)));
    assert!(file.exists());
    bench.finishes(JobResult::Executed(Ok(Outcome::Done)));
    assert!(!file.exists());
}

#[test]
fn the_ports_of_a_dead_peer_are_set_while_a_step_is_taken_and_no_job_is_given_for_it() {
    let mut bench = Bench::new();
    let mut o = voter();
    (o.drbd.connected, o.drbd.equal) = (false, false);
    bench.daemon.turn();
    bench.observes(&o);
    bench.jobs.try_recv().unwrap();
    assert!(bench.daemon.busy);
    let down = Input::PacemakerAnswered(Ok(PeerNode::Down));
    for input in [down, Input::PeerAlive] {
        bench.messages.send(input.into()).unwrap();
        bench.daemon.turn();
    }
    assert_eq!(*bench.ports.borrow(), [PeerPorts::Refused, PeerPorts::Open]);
    assert!(bench.jobs.try_recv().is_err());
}

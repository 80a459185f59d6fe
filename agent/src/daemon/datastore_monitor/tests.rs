//! The monitor's thread, with datastores that answer as the test says.

use super::*;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

const LONG: Duration = Duration::from_secs(20);
const SOON: Duration = Duration::from_millis(20);
/// How long a test waits to see that nothing happens.
const QUIET: Duration = Duration::from_millis(200);

/// Reports the start of each read, and waits for the test to give the answer.
#[derive(Debug)]
struct TestDatastore {
    begun: Sender<()>,
    answers: Receiver<Result<(), String>>,
    elsewhere: Arc<AtomicBool>,
    defragmenting: Arc<AtomicBool>,
    /// The page faults so far, which only a test raises.
    faults: Arc<AtomicU64>,
}

impl Datastore for TestDatastore {
    fn read(&self, _: Duration) -> Result<(), String> {
        let _ = self.begun.send(());
        self.answers.recv().unwrap_or(Ok(()))
    }

    fn count_major_faults(&self) -> Option<u64> {
        Some(self.faults.load(Ordering::SeqCst))
    }

    fn is_defragmenting(&self) -> bool {
        self.defragmenting.swap(false, Ordering::SeqCst)
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn sole_voter(&self, _: Database) -> Result<bool, String> {
        Ok(!self.elsewhere.load(Ordering::SeqCst))
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }
}

/// Counts the questions to k8sd, and answers as the test says.
#[derive(Debug)]
struct K8sd(Cell<u32>, Cell<bool>);

impl Datastore for K8sd {
    fn read(&self, _: Duration) -> Result<(), String> {
        panic!("nobody asked for it")
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        self.0.set(self.0.get() + 1);
        self.1.get().then_some(()).ok_or("no answer".into())
    }

    fn sole_voter(&self, _: Database) -> Result<bool, String> {
        panic!("nobody asked for it")
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn other_services_are_polled_with_backoff_until_they_answer() {
    let (mut side_services, k8sd) = (
        SideServices::default(),
        K8sd(Cell::new(0), Cell::new(false)),
    );
    for _ in 0..100 {
        side_services.check(&k8sd, 1);
    }
    assert_eq!(k8sd.0.get(), 7, "1, 2, 4, … 64");
    assert!(side_services.logged);
    k8sd.1.set(true);
    for _ in 0..1000 {
        side_services.check(&k8sd, 1);
    }
    assert_eq!(k8sd.0.get(), 8);
    // Another voter is confirmed here later.
    side_services.check(&k8sd, 2);
    side_services.check(&k8sd, 2);
    assert_eq!(k8sd.0.get(), 9);
    assert!(!side_services.logged, "it was in time");
}

struct Bench {
    faults: Arc<AtomicU64>,
    monitor: DatastoreMonitor,
    elsewhere: Arc<AtomicBool>,
    defragmenting: Arc<AtomicBool>,
    begun: Receiver<()>,
    answer: Sender<Result<(), String>>,
    inputs: Receiver<Input>,
}

impl Bench {
    fn new() -> Self {
        let monitor = DatastoreMonitor::new(SOON);
        let (begin, begun) = channel();
        let (answer, answers) = channel();
        let (sender, inputs) = channel();
        let elsewhere = Arc::new(AtomicBool::new(false));
        let defragmenting = Arc::new(AtomicBool::new(false));
        let faults = Arc::default();
        let datastore = TestDatastore {
            faults: Arc::clone(&faults),
            defragmenting: Arc::clone(&defragmenting),
            begun: begin,
            answers,
            elsewhere: Arc::clone(&elsewhere),
        };
        let sender = move |input| {
            let _ = sender.send(input);
        };
        monitor.start(Box::new(datastore), sender, |_| {}).unwrap();
        Self {
            faults,
            monitor,
            elsewhere,
            defragmenting,
            begun,
            answer,
            inputs,
        }
    }

    /// The next read starts, and ends with this answer.
    fn read(&self, answer: Result<(), &str>) {
        self.begun.recv_timeout(LONG).unwrap();
        self.answer.send(answer.map_err(str::to_owned)).unwrap();
    }

    fn running(&self, round: u64, reported: ReportedAnswers) {
        self.monitor.set(Mode::Running {
            round,
            reported,
            doubted: false,
        });
    }

    fn idle(&self) {
        self.begun.recv_timeout(QUIET).unwrap_err();
    }
}

#[test]
fn only_the_answers_that_the_machine_asked_for_are_reported() {
    let bench = Bench::new();
    bench.running(1, ReportedAnswers::Misses);
    for _ in 0..3 {
        bench.read(Ok(()));
    }
    bench.defragmenting.store(true, Ordering::SeqCst);
    bench.read(Err("excused"));
    bench.begun.recv_timeout(LONG).unwrap();
    bench.faults.store(1 << 40, Ordering::SeqCst);
    bench.answer.send(Err("thrashing".into())).unwrap();
    bench.read(Err("nothing within 5.0 s"));
    let miss = Input::DatastoreAnswered {
        round: 1,
        answer: Err("nothing within 5.0 s".into()),
        elsewhere: false,
    };
    assert_eq!(bench.inputs.recv_timeout(LONG).unwrap(), miss);
    bench.running(1, ReportedAnswers::Any);
    bench.read(Ok(()));
    let answer = Input::DatastoreAnswered {
        round: 1,
        answer: Ok(()),
        elsewhere: false,
    };
    assert_eq!(bench.inputs.recv_timeout(LONG).unwrap(), answer);
    bench.running(1, ReportedAnswers::Misses);
    bench.read(Ok(()));
    bench.begun.recv_timeout(LONG).unwrap();
    bench.inputs.try_recv().unwrap_err();
}

#[test]
fn a_datastore_that_answers_while_raft_has_another_voter_is_reported_within_an_interval() {
    let bench = Bench::new();
    bench.running(1, ReportedAnswers::Misses);
    bench.elsewhere.store(true, Ordering::SeqCst);
    bench.read(Ok(()));
    let input = bench.inputs.recv_timeout(LONG).unwrap();
    assert!(matches!(
        input,
        Input::DatastoreAnswered {
            answer: Ok(()),
            elsewhere: true,
            ..
        }
    ));
}

#[test]
fn without_a_voter_nothing_is_read_and_pending_reads_go_unreported() {
    for mode in [Mode::None, Mode::Excused] {
        let bench = Bench::new();
        bench.idle();
        bench.running(1, ReportedAnswers::Misses);
        bench.begun.recv_timeout(LONG).unwrap();
        bench.monitor.set(mode);
        bench.answer.send(Err("killed".into())).unwrap();
        bench.idle();
        bench.inputs.try_recv().unwrap_err();
        // The answer is not passed on either if the datastore has to answer again by then.
        bench.running(3, ReportedAnswers::Any);
        bench.begun.recv_timeout(LONG).unwrap();
        bench.monitor.set(mode);
        bench.running(5, ReportedAnswers::Any);
        bench.answer.send(Err("killed".into())).unwrap();
        bench.begun.recv_timeout(LONG).unwrap();
        bench.inputs.try_recv().unwrap_err();
    }
}

/// A datastore that answers. The test says whether its watches are alive.
#[derive(Debug)]
struct WithWatches(Arc<AtomicBool>);

impl Datastore for WithWatches {
    fn read(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn sole_voter(&self, _: Database) -> Result<bool, String> {
        Ok(true)
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn watches(&self, _: Duration) -> Result<bool, String> {
        Ok(self.0.load(Ordering::SeqCst))
    }
}

#[test]
fn dead_and_revived_watches_are_reported_on_voter_and_spare() {
    for spare in [true, false] {
        let alive = Arc::new(AtomicBool::new(true));
        let mut monitor = DatastoreMonitor::new(SOON);
        monitor.watches = SOON;
        let (sender, inputs) = channel();
        let sender = move |input| {
            let _ = sender.send(input);
        };
        let datastore = Box::new(WithWatches(Arc::clone(&alive)));
        monitor.start(datastore, sender, |_| {}).unwrap();
        let mode = |doubted| match spare {
            true => Mode::Spare { round: 1, doubted },
            false => Mode::Running {
                round: 1,
                reported: ReportedAnswers::Misses,
                doubted,
            },
        };
        monitor.set(mode(false));
        inputs.recv_timeout(QUIET).unwrap_err();
        alive.store(false, Ordering::SeqCst);
        let answer = |input| match input {
            Input::WatchesAnswered { round: 1, answer } => answer,
            other => panic!("{other:?}"),
        };
        answer(inputs.recv_timeout(LONG).unwrap()).unwrap_err();
        monitor.set(mode(true));
        alive.store(true, Ordering::SeqCst);
        while answer(inputs.recv_timeout(LONG).unwrap()).is_err() {}
    }
}

#[test]
fn unknown_watches_are_not_dead_and_are_checked_an_hour_later() {
    let k8sd = K8sd(Cell::new(0), Cell::new(true));
    let mut watches = WatchChecks::new(Duration::ZERO);
    for _ in 0..UNREPORTED {
        assert_eq!(watches.check(&k8sd), None);
    }
    assert!(watches.due > Instant::now() + WATCHES_UNREPORTED / 2);
}

#[test]
fn an_interval_of_zero_reads_nothing() {
    let monitor = DatastoreMonitor::new(Duration::ZERO);
    let (begun, none) = channel();
    let (_, answers) = channel();
    monitor
        .start(
            Box::new(TestDatastore {
                faults: Arc::default(),
                defragmenting: Arc::default(),
                begun,
                answers,
                elsewhere: Arc::default(),
            }),
            |_| {},
            |_| {},
        )
        .unwrap();
    monitor.set(Mode::Running {
        round: 1,
        reported: ReportedAnswers::Any,
        doubted: false,
    });
    none.recv().unwrap_err();
}

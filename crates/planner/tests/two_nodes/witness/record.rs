//! Why the witness keeps no record of who has gone on alone. This models the best protocol that we know, not the product.
//!
//! While the pair is well, the witness draws a random *word*, and each node stores it: the node is then *armed*. A node
//! erases the word on the witness before it writes without its peer. So an armed node that boots alone, and finds its own
//! word there, has the newest data. If the login to the witness fails, the nodes of a healthy pair disarm, and tell each other.
//!
//! That holds as long as the witness never goes back in time, and as long as a takeover may wait for the login. Neither is
//! acceptable, and the tests below have the counterexamples. The quorum is left out: it only keeps two running nodes apart.

use std::collections::{HashSet, VecDeque};

use super::super::model::{N, other};

/// The faults in one history.
const FAULTS: u8 = 5;
/// The words that are drawn in one history.
const WORDS: u8 = 3;

/// A change to the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Variant {
    /// A survivor writes first, and erases the word afterwards.
    ErasesLater,
    /// A node that starts alone leaves the word.
    StartKeepsWord,
    /// The word is always the same, as "both" would be.
    ConstantWord,
    /// A node arms although it has no peer.
    ArmsAlone,
    /// A node whose disk fails is still armed when its power fails. No protocol avoids that in the first moment, since DRBD
    /// writes on without a handler. A person who types `alone` cannot know of such a failure either.
    DiskFailsUnnoticed,
    /// A downgrade leaves the nodes armed.
    DowngradeKeepsArms,
    /// A survivor that cannot erase the word takes over all the same.
    NeverWaits,
    /// The witness keeps the word only in its memory, so that it is lost with the witness's power.
    OnlyInMemory,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    // The protocol's steps, and repairs.
    AskForWord,
    DrawWord,
    Arm(N),
    Disarm(N),
    GoOnAlone(N),
    EraseWord(N),
    StartAlone(N),
    Boot(N),
    Resync,
    LoginWorks,
    TakeImage,
    // The faults.
    PowerFails(N),
    DiskFails(N),
    Downgrade(N),
    LoginFails,
    WitnessBoots,
    WitnessIsReinstalled,
    DiskImageIsRestored,
    /// The witness is a virtual machine, and goes back to a snapshot that includes its memory.
    MemoryImageIsRestored,
}
use Event::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Harm {
    /// A node has started by itself without an acknowledged write.
    LostWrite,
    /// A node that takes over today has to wait.
    NoTakeover,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Activity {
    Off,
    /// It has booted, and has not met its peer.
    Waits,
    #[default]
    InPair,
    /// It has lost its peer, and has every write.
    Survives,
    ServesAlone,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Node {
    activity: Activity,
    lacks_writes: bool,
    word: Option<u8>,
    knows_peer_disarmed: bool,
    /// Its version knows nothing of the word.
    is_old: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct World {
    nodes: [Node; 2],
    word: Option<u8>,
    /// The word in the witness's last image.
    image: Option<u8>,
    /// A request for a new word is on its way, for any time.
    is_asked: bool,
    drawn: u8,
    login_fails: bool,
    faults: u8,
}

impl World {
    /// The world after the event, if that can happen.
    fn after(mut self, event: Event, variants: &[Variant]) -> Option<Self> {
        let has = |variant| variants.contains(&variant);
        let is = |n: N, activity| self.nodes[n].activity == activity;
        let is_pair = is(0, Activity::InPair) && is(1, Activity::InPair);
        let is_new_pair = is_pair && self.nodes.iter().all(|node| !node.is_old);
        let logs_in = |n: N| !self.login_fails && !self.nodes[n].is_old && !is(n, Activity::Off);
        match event {
            AskForWord if is_new_pair && !self.login_fails => self.is_asked = true,
            DrawWord if self.is_asked && self.drawn < WORDS => {
                (self.is_asked, self.drawn) = (false, self.drawn + 1);
                self.word = Some(if has(Variant::ConstantWord) {
                    0
                } else {
                    self.drawn
                });
            }
            Arm(n) if logs_in(n) && (is_new_pair || has(Variant::ArmsAlone)) => {
                self.nodes[other(n)].knows_peer_disarmed = false;
                self.nodes[n].word = Some(self.word?);
            }
            Disarm(n) if is_pair && self.login_fails => self.disarm(n),
            GoOnAlone(n) if is(n, Activity::Survives) => {
                if logs_in(n) && !has(Variant::ErasesLater) {
                    self.word = None;
                } else if self.must_wait(n) && !has(Variant::NeverWaits) {
                    return None;
                }
                self.serve_alone(n);
            }
            EraseWord(n) if is(n, Activity::ServesAlone) && logs_in(n) => self.word = None,
            StartAlone(n)
                if is(n, Activity::Waits) && is(other(n), Activity::Off) && logs_in(n) =>
            {
                self.word.filter(|word| self.nodes[n].word == Some(*word))?;
                self.word.take_if(|_| !has(Variant::StartKeepsWord));
                self.serve_alone(n);
            }
            Boot(n) if is(n, Activity::Off) => self.nodes[n].activity = Activity::Waits,
            Resync if !is(0, Activity::Off) && !is(1, Activity::Off) => {
                for node in &mut self.nodes {
                    (node.activity, node.lacks_writes) = (Activity::InPair, false);
                }
            }
            LoginWorks => self.login_fails = false,
            TakeImage => self.image = self.word,
            PowerFails(n) if !is(n, Activity::Off) => {
                (self.nodes[n].activity, self.nodes[n].knows_peer_disarmed) =
                    (Activity::Off, false);
                if is_pair {
                    self.nodes[other(n)].activity = Activity::Survives;
                }
            }
            // The disk works again after the next boot.
            DiskFails(n) if is_pair => {
                self.nodes[n]
                    .word
                    .take_if(|_| !has(Variant::DiskFailsUnnoticed));
                self.nodes[n].activity = Activity::Waits;
                self.serve_alone(other(n));
            }
            Downgrade(n) if is_pair => {
                self.nodes[n].is_old = true;
                if !has(Variant::DowngradeKeepsArms) {
                    (0..2).for_each(|n| self.disarm(n));
                }
            }
            LoginFails => self.login_fails = true,
            WitnessBoots | DiskImageIsRestored if has(Variant::OnlyInMemory) => self.word = None,
            WitnessIsReinstalled => self.word = None,
            DiskImageIsRestored | MemoryImageIsRestored => self.word = self.image,
            _ => return None,
        }
        Some(self)
    }

    fn disarm(&mut self, n: N) {
        self.nodes[n].word = None;
        self.nodes[other(n)].knows_peer_disarmed = true;
    }

    fn serve_alone(&mut self, n: N) {
        self.nodes[n].activity = Activity::ServesAlone;
        self.nodes[other(n)].lacks_writes = true;
    }

    /// Whether the peer may be armed with a word that this node cannot erase.
    fn must_wait(&self, n: N) -> bool {
        self.login_fails && !self.nodes[n].knows_peer_disarmed && !self.nodes[n].is_old
    }

    fn has(&self, harm: Harm, variants: &[Variant]) -> bool {
        (0..2).any(|n| match (harm, self.nodes[n].activity) {
            (Harm::LostWrite, Activity::ServesAlone) => self.nodes[n].lacks_writes,
            (Harm::NoTakeover, Activity::Survives) => self.after(GoOnAlone(n), variants).is_none(),
            _ => false,
        })
    }
}

/// A shortest history with that harm, from a pair that is armed. The witness may suffer these faults, besides the usual ones.
fn find(harm: Harm, variants: &[Variant], of_witness: &[Event]) -> Option<Vec<Event>> {
    let for_both = |events: &[fn(N) -> Event]| -> Vec<Event> {
        events
            .iter()
            .flat_map(|event| [event(0), event(1)])
            .collect()
    };
    let mut steps = vec![AskForWord, DrawWord, Resync, LoginWorks, TakeImage];
    steps.extend(for_both(&[
        Arm, Disarm, GoOnAlone, EraseWord, StartAlone, Boot,
    ]));
    let mut faults = for_both(&[PowerFails, DiskFails, Downgrade]);
    faults.extend(
        [LoginFails, WitnessBoots, WitnessIsReinstalled]
            .iter()
            .chain(of_witness),
    );

    let arming = [AskForWord, DrawWord, Arm(0), Arm(1)];
    let first = arming
        .into_iter()
        .try_fold(World::default(), |world, event| {
            world.after(event, variants)
        });
    let first = first.expect("a healthy pair arms");
    let (mut seen, mut open) = (
        HashSet::from([first]),
        VecDeque::from([(first, Vec::new())]),
    );
    while let Some((world, history)) = open.pop_front() {
        if world.has(harm, variants) {
            return Some(history);
        }
        for event in steps.iter().chain(&faults) {
            let Some(mut next) = world.after(*event, variants) else {
                continue;
            };
            next.faults += u8::from(faults.contains(event));
            if next.faults <= FAULTS && seen.insert(next) {
                open.push_back((next, [&history[..], &[*event]].concat()));
            }
        }
    }
    None
}

#[test]
fn the_word_loses_no_write_while_the_witness_never_goes_back_and_each_rule_is_needed() {
    assert_eq!(find(Harm::LostWrite, &[], &[]), None);
    for variant in [
        Variant::ErasesLater,
        Variant::StartKeepsWord,
        Variant::ConstantWord,
        Variant::ArmsAlone,
        Variant::DiskFailsUnnoticed,
        Variant::DowngradeKeepsArms,
    ] {
        assert!(
            find(Harm::LostWrite, &[variant], &[]).is_some(),
            "{variant:?}"
        );
    }
}

/// Node 0 and the witness are then exactly as after a power cut of both nodes. A word that is renewed every few seconds
/// only shortens the time in which the image has to be taken. A person knows that node 1 has run alone, and `alone` asks.
#[test]
fn a_witness_that_is_restored_from_an_image_lets_an_older_copy_start_in_silence() {
    let history = |restoration| {
        let mut all = vec![
            TakeImage,
            PowerFails(0),
            GoOnAlone(1),
            Boot(0),
            PowerFails(1),
        ];
        all.extend([restoration, StartAlone(0)]);
        Some(all)
    };
    let in_memory = [Variant::OnlyInMemory];
    let (disk, memory) = (DiskImageIsRestored, MemoryImageIsRestored);
    assert_eq!(find(Harm::LostWrite, &[], &[disk]), history(disk));
    assert_eq!(find(Harm::LostWrite, &in_memory, &[disk]), None);
    assert_eq!(
        find(Harm::LostWrite, &in_memory, &[memory]),
        history(memory)
    );
}

#[test]
fn a_login_that_fails_just_before_a_node_costs_either_the_takeover_or_a_write() {
    assert_eq!(
        find(Harm::NoTakeover, &[], &[]),
        Some(vec![PowerFails(0), LoginFails])
    );
    assert_eq!(find(Harm::NoTakeover, &[Variant::NeverWaits], &[]), None);
    assert!(find(Harm::LostWrite, &[Variant::NeverWaits], &[]).is_some());
}

use std::collections::{HashSet, VecDeque};

use super::*;

/// Two nodes, and the offers that are under way to each.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    sides: [Side; 2],
    /// Whether a node has booted since the peer began to send with its present key.
    has_booted: [bool; 2],
    under_way: Vec<(usize, Offer)>,
    drawn: Spi,
    /// The keys that were ever sent with.
    used: Vec<Spi>,
}

fn side(which: u8, stage: Stage, is_wanted: bool) -> Side {
    let address = |host| IpAddr::from([192, 0, 2, host]);
    let keys = |spi| Vec::from_iter((stage != Stage::Clear).then_some(spi));
    Side {
        link: Link {
            own: address(which),
            peer: address(1 - which),
        },
        is_wanted,
        prefers_chacha: false,
        stage,
        receives: keys(Spi::from(1 - which)),
        sends: keys(Spi::from(which)),
        next: None,
    }
}

impl World {
    fn new(stage: Stage, wishes: [bool; 2]) -> Self {
        Self {
            sides: [side(0, stage, wishes[0]), side(1, stage, wishes[1])],
            has_booted: [false; 2],
            under_way: Vec::new(),
            drawn: 1,
            used: vec![0, 1],
        }
    }

    fn draw(&mut self, which: usize) {
        self.drawn += 1;
        self.sides[which].next.get_or_insert(Key {
            spi: self.drawn,
            material: [0; 32],
            salt: [0; 4],
        });
    }

    /// Takes all effects of the offer, checks the pair after each, and returns the answer.
    fn meet(&mut self, which: usize, theirs: &Offer) -> Offer {
        while let Some(effect) = self.sides[which].decide(theirs) {
            self.sides[which].note(&effect);
            match effect {
                Effect::Draw => self.draw(which),
                Effect::Send(key) => {
                    assert!(!self.used.contains(&key.spi), "{key:?} twice: {self:#?}");
                    self.used.push(key.spi);
                }
                Effect::Receive(_) | Effect::Forget(_) | Effect::Enter(_) => {}
            }
            assert!(
                self.does_replicate() || self.has_booted.contains(&true),
                "{self:#?}"
            );
        }
        self.sides[which].make_offer(Some(theirs))
    }

    fn does_replicate(&self) -> bool {
        [0, 1].into_iter().all(|from| {
            let (sender, receiver) = (&self.sides[from], &self.sides[1 - from]);
            match sender.stage >= Stage::Sending {
                true => matches!(&sender.sends[..], [spi] if receiver.receives.contains(spi)),
                false => receiver.stage < Stage::Required,
            }
        })
    }

    fn boot(&mut self, which: usize) {
        let side = &mut self.sides[which];
        (side.receives, side.sends, side.next) = (Vec::new(), Vec::new(), None);
        // Its logins end with it.
        self.under_way.retain(|(to, _)| *to != which);
        self.has_booted[which] = true;
    }

    /// An undisturbed exchange that one node begins. Returns how many offers it has sent.
    fn exchange(&mut self, which: usize) -> usize {
        let mut own = self.sides[which].make_offer(None);
        for count in 1..=8 {
            let theirs = self.meet(1 - which, &own);
            let next = self.meet(which, &theirs);
            if next == std::mem::replace(&mut own, next.clone()) {
                return count;
            }
        }
        panic!("it does not end: {self:#?}");
    }

    /// Whether each node has one key for each direction, or none.
    fn is_settled_at(&self, stage: Stage) -> bool {
        let keys = usize::from(stage != Stage::Clear);
        self.does_replicate()
            && self.sides.iter().all(|side| {
                (side.stage, side.sends.len(), side.receives.len()) == (stage, keys, keys)
            })
    }

    /// An offer can be lost, which is the same as one that is never delivered.
    fn list_successors(&self, may_boot: bool) -> Vec<Self> {
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut Self)| {
            let mut next = self.clone();
            change(&mut next);
            all.push(next);
        };
        for which in 0..2 {
            if self.under_way.len() < 2 {
                add(&|world| {
                    let offer = world.sides[which].make_offer(None);
                    world.under_way.push((1 - which, offer));
                });
            }
            if self.sides[which].stage != Stage::Clear && self.sides[which].next.is_none() {
                add(&|world| world.draw(which));
            }
            if may_boot && !self.has_booted[which] {
                add(&|world| world.boot(which));
            }
        }
        for at in 0..self.under_way.len() {
            add(&|world| {
                let (to, offer) = world.under_way.remove(at);
                let answer = world.meet(to, &offer);
                world.under_way.push((1 - to, answer));
            });
        }
        all
    }

    /// Tries every order of nine events. After each, one exchange by either node has to reach that stage.
    fn explore(self, may_boot: bool, end: Stage) {
        let (mut seen, mut queue) = (HashSet::new(), VecDeque::from([(self, 0)]));
        while let Some((world, depth)) = queue.pop_front() {
            for which in 0..2 {
                let mut settled = world.clone();
                settled.exchange(which);
                assert!(settled.is_settled_at(end), "{world:#?} {settled:#?}");
            }
            for next in world.list_successors(may_boot) {
                if depth < 8 && seen.insert(next.clone()) {
                    queue.push_back((next, depth + 1));
                }
            }
        }
        assert!(seen.len() > 100, "{}", seen.len());
    }
}

fn begun() -> World {
    let mut world = World::new(Stage::Clear, [true; 2]);
    world.sides[0].stage = Stage::Accepting;
    world
}

#[test]
fn no_order_of_offers_interrupts_the_replication_or_uses_a_key_twice() {
    begun().explore(false, Stage::Required);
    World::new(Stage::Required, [true; 2]).explore(false, Stage::Required);
    World::new(Stage::Required, [false; 2]).explore(false, Stage::Clear);
}

#[test]
fn after_any_boots_a_login_in_one_direction_is_enough() {
    begun().explore(true, Stage::Required);
    World::new(Stage::Required, [true; 2]).explore(true, Stage::Required);
    World::new(Stage::Required, [false; 2]).explore(true, Stage::Clear);
}

#[test]
fn one_nodes_configuration_neither_ends_nor_begins_the_encryption() {
    World::new(Stage::Required, [true, false]).explore(true, Stage::Required);
    for wishes in [[true; 2], [true, false]] {
        let mut clear = World::new(Stage::Clear, wishes);
        clear.exchange(0);
        assert!(clear.is_settled_at(Stage::Clear), "nobody has probed");
    }
    let mut unwanted = begun();
    unwanted.sides[1].is_wanted = false;
    unwanted.exchange(0);
    assert_eq!(unwanted.sides[1].stage, Stage::Clear);
}

#[test]
fn a_new_machine_follows_a_peer_that_takes_no_clear_text() {
    for (is_wanted, stage) in [(true, Stage::Required), (false, Stage::Sending)] {
        let mut world = World::new(Stage::Required, [true; 2]);
        (world.sides[1], world.has_booted[1]) = (side(1, Stage::Clear, is_wanted), true);
        world.exchange(0);
        assert!(world.does_replicate() && world.sides[1].stage == stage);
    }
}

#[test]
fn a_new_machine_stops_sending_clear_text_before_it_has_a_key() {
    let offer = side(0, Stage::Required, true).make_offer(None);
    for is_wanted in [true, false] {
        let first = side(1, Stage::Clear, is_wanted).decide(&offer);
        assert!(
            matches!(first, Some(Effect::Enter(Stage::Sending))),
            "{first:?}"
        );
    }
}

#[test]
fn a_key_is_not_printed() {
    let key = Key {
        spi: 0x1000,
        material: [77; 32],
        salt: [77; 4],
    };
    assert_eq!(format!("{:?}", Effect::Send(key)), "Send(the key 0x1000)");
}

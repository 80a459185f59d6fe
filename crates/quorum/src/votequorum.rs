//! How two Corosyncs 3.1 count their votes, with the quorum device 3.0. A node with a vote that loses its quorum fails the
//! test. The lab has the real programs.

use std::cell::{Cell, RefCell};
use std::hash::{Hash, Hasher};
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, Error, Exit, Output, Runner};
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_protocol::peer::{Order, Request, Response};

/// What one Corosync knows. Both nodes are in each list.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Table {
    votes: [u32; 2],
    expected: [u32; 2],
    witness: u32,
    quorum: u32,
    is_quorate: bool,
    has_device: bool,
    /// `quorum.device.votes`
    key: u32,
}

const STARTED: Table = Table {
    votes: [1; 2],
    expected: [2; 2],
    witness: 1,
    quorum: 2,
    is_quorate: false,
    has_device: false,
    key: 1,
};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    /// The members. The first node is always one.
    tables: Vec<Table>,
    has_witness: bool,
    ring: u64,
}

impl State {
    fn is_cast(&self, n: usize) -> bool {
        self.has_witness && self.tables[n].has_device
    }

    /// The votes that count on this node, and the quorum that they would need.
    fn calculate(&self, n: usize, expected: Option<u32>) -> (u32, u32) {
        let (table, members) = (&self.tables[n], self.tables.len());
        let total =
            table.votes[..members].iter().sum::<u32>() + table.witness * u32::from(self.is_cast(n));
        let highest = expected.unwrap_or(table.expected[0].max(table.expected[members - 1]));
        (total, highest.max(total) / 2 + 1)
    }

    fn recalculate(&mut self, n: usize, may_decrease: bool) {
        let members = self.tables.len();
        let table = &mut self.tables[n];
        let all = table.votes[..members].iter().sum::<u32>() + table.witness;
        let has_risen = all > table.expected[n];
        table.expected[n] = table.expected[n].max(all);
        let (total, quorum) = self.calculate(n, None);
        let table = &mut self.tables[n];
        table.quorum = if may_decrease {
            quorum
        } else {
            quorum.max(table.quorum)
        };
        let was = std::mem::replace(&mut table.is_quorate, total >= table.quorum);
        assert!(
            table.is_quorate || !was || table.votes[n] == 0,
            "node {n} loses its quorum: {table:?}"
        );
        if has_risen {
            self.tell_device(n);
        }
    }

    /// The quorum device hears of other expected votes, and ends unless everybody has one vote.
    fn tell_device(&mut self, n: usize) {
        let members = self.tables.len();
        let table = &mut self.tables[n];
        if table.has_device
            && (table.witness != 1 || table.votes[..members].iter().any(|votes| *votes != 1))
        {
            table.has_device = false;
            self.announce(n, &self.tables[n].clone(), false);
        }
    }

    /// A node's message about itself, and the one about the witness.
    fn announce(&mut self, from: usize, sent: &Table, with_witness: bool) {
        for n in 0..self.tables.len() {
            let table = &mut self.tables[n];
            table.votes[from] = sent.votes[from];
            if sent.is_quorate && !table.is_quorate {
                table.expected[n] = sent.expected[from];
            }
            table.expected[from] = if sent.is_quorate {
                sent.expected[from]
            } else {
                table.expected[n]
            };
            if with_witness {
                table.witness = table.witness.max(sent.witness);
            }
            self.recalculate(n, false);
        }
    }

    fn set_votes(&mut self, of: usize, votes: u32) {
        self.tables
            .iter_mut()
            .for_each(|table| table.votes[of] = votes);
        (0..self.tables.len()).for_each(|n| self.recalculate(n, true));
    }

    fn set_expected(&mut self, expected: u32) {
        for n in 0..self.tables.len() {
            self.tables[n].expected = [expected; 2];
            self.recalculate(n, true);
            self.tell_device(n);
        }
    }

    fn read_keys(&mut self, n: usize) {
        let table = &mut self.tables[n];
        let before = (table.votes[n], table.expected[n]);
        (table.votes[n], table.expected[n], table.witness) = (1, 2, table.key);
        let sent = table.clone();
        self.announce(n, &sent, true);
        if before.0 != sent.votes[n] {
            self.set_votes(n, sent.votes[n]);
        }
        if before.1 != sent.expected[n] {
            self.set_expected(sent.expected[n]);
        }
    }

    fn show(&self, n: usize) -> String {
        let table = &self.tables[n];
        let member = |m: usize| {
            let vote = if self.is_cast(m) { "A,V,NMW" } else { "NR" };
            format!(
                "{} {} {vote} name{}\n",
                m + 1,
                table.votes[m],
                if m == n { " (local)" } else { "" }
            )
        };
        format!(
            "Ring ID: 1.{:x}\nQuorate: {}\nExpected votes: {}\nMembership information\n{}",
            self.ring,
            if table.is_quorate { "Yes" } else { "No" },
            table.expected[n],
            (0..self.tables.len()).map(member).collect::<String>()
        )
    }

    /// `None` is a refusal.
    fn run(&mut self, n: usize, words: &[&str]) -> Option<String> {
        let number = |word: &str| word.parse::<u32>().unwrap_or_else(|_| panic!("{words:?}"));
        match words {
            ["corosync-quorumtool", "-s", "-i"] => return Some(self.show(n)),
            ["corosync-qdevice-tool", "-s"] => {}
            ["corosync-quorumtool", "-e", expected] => {
                let (total, quorum) = self.calculate(n, Some(number(expected)));
                if number(expected) < total || self.tables[n].is_quorate && quorum > total {
                    return None;
                }
                self.set_expected(number(expected));
            }
            ["corosync-quorumtool", "-v", votes, node @ ..] => {
                let of = node.last().map_or(n, |id| number(id) as usize - 1);
                let before = std::mem::replace(&mut self.tables[n].votes[of], number(votes));
                let (total, quorum) = self.calculate(n, None);
                self.tables[n].votes[of] = before;
                (quorum <= total).then(|| self.set_votes(of, number(votes)))?;
            }
            ["corosync-cmapctl", "-s", key, "u32", value] if key.starts_with("quorum.") => {
                let is_same = *key == "quorum.device.votes"
                    && std::mem::replace(&mut self.tables[n].key, number(value)) == number(value);
                if !is_same {
                    self.read_keys(n);
                }
            }
            ["corosync-cmapctl", "-g", key] => {
                return Some(format!("{key} (u32) = {}", self.tables[n].key));
            }
            ["systemctl", "show", ..] => {
                let device = if self.tables[n].has_device {
                    "active"
                } else {
                    "inactive"
                };
                return Some(format!(
                    "ActiveState=active\nJob=\n\nActiveState={device}\nJob=\n"
                ));
            }
            ["cibadmin", ..] => return Some("<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>".into()),
            ["systemctl", "start", ..] => {
                self.tables[n].has_device = true;
                self.tell_device(n);
            }
            other => panic!("{other:?}"),
        }
        Some(String::new())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    state: RefCell<State>,
    /// How many more programs run.
    left: Cell<Option<usize>>,
}

impl Hash for Pair {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.borrow().hash(hasher);
    }
}

impl Pair {
    /// The first node has started alone, and has the witness's vote.
    pub fn started_alone() -> Self {
        let mut state = State {
            tables: vec![Table {
                has_device: true,
                ..STARTED
            }],
            has_witness: true,
            ring: 5,
        };
        state.recalculate(0, false);
        Self {
            state: state.into(),
            left: Cell::new(None),
        }
    }

    pub fn well() -> Self {
        let pair = Self::started_alone();
        pair.join();
        pair.state.borrow_mut().tables[1].has_device = true;
        pair
    }

    pub fn after_loss() -> Self {
        let pair = Self::well();
        pair.leave();
        pair
    }

    /// The second node starts, and joins.
    pub fn join(&self) {
        let mut state = self.state.borrow_mut();
        state.tables[0].votes[1] = 1;
        state.tables.push(STARTED);
        state.ring += 4;
        for (n, sent) in state.tables.clone().iter().enumerate() {
            state.announce(n, sent, true);
        }
    }

    /// Gives each node the other one's id.
    pub fn swap_nodes(&self) {
        let mut state = self.state.borrow_mut();
        state.tables.reverse();
        for table in &mut state.tables {
            table.votes.reverse();
            table.expected.reverse();
        }
    }

    pub fn leave(&self) {
        let mut state = self.state.borrow_mut();
        state.tables.truncate(1);
        state.ring += 4;
        state.recalculate(0, false);
    }

    pub fn lose_witness(&self) {
        let mut state = self.state.borrow_mut();
        state.has_witness = false;
        (0..state.tables.len()).for_each(|n| state.recalculate(n, false));
    }

    pub fn has_device(&self, n: usize) -> bool {
        self.state.borrow().is_cast(n)
    }

    /// From the `nth` program on, none runs.
    pub fn fail_at(&self, nth: Option<usize>) {
        self.left.set(nth.map(|nth| nth - 1));
    }

    /// Whether the next program would fail for that reason.
    pub fn is_cut(&self) -> bool {
        self.left.get() == Some(0)
    }

    pub fn on(&self, n: usize) -> Node<'_> {
        Node(self, n)
    }
}

/// The programs and the agent of one node.
#[derive(Debug)]
pub struct Node<'a>(&'a Pair, usize);

impl Runner for Node<'_> {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let (Self(pair, n), line) = (self, call.to_string());
        let left = pair
            .left
            .replace(pair.left.get().map(|left| left.saturating_sub(1)));
        let words: Vec<_> = line.split(' ').collect();
        let answer = (left != Some(0))
            .then(|| pair.state.borrow_mut().run(*n, &words))
            .flatten();
        Ok(Output {
            exit: Exit::Code(answer.is_none().into()),
            stdout: answer.unwrap_or_default().into(),
            stderr: Vec::new(),
        })
    }

    fn read(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        panic!("{} is read", path.display())
    }
}

impl Peer for Node<'_> {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        if !matches!(
            request,
            Request::Order {
                order: Order::WaiveWitness,
                ..
            }
        ) {
            return Ok(Response::LastNode { is: false });
        }
        let waived = super::obey_waiver(self);
        Ok(waived.map_or_else(
            |why| Response::Refused { reason: why.into() },
            |()| Response::Taken,
        ))
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

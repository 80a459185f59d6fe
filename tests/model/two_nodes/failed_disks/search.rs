//! Every order of events, with one fault more in each round. Each world is visited once, with its fewest faults.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use super::super::agents::fingerprint;
use super::super::explore::Plain;
use super::super::model::{N, NAMES};
use super::assumptions::Assumption;
use super::events::{CERTAIN, Event, POSSIBLE};
use super::promises::Broken;
use super::world::{Mutant, World};

#[derive(Debug, Clone, Copy)]
pub struct Search<'a> {
    pub start: World,
    pub mutant: Mutant,
    pub faults: &'a [Event],
    pub most_faults: usize,
    pub assumptions: &'a [Assumption],
    /// Whether each world also has to lead to a voter and a replica.
    pub checks_debts: bool,
}

#[derive(Debug)]
pub struct Explored {
    pub worlds: usize,
    /// The first violation, and the events that lead to it.
    pub found: Option<(Broken, String)>,
}

/// A world, and the event by which it was first reached from an earlier one.
struct Visit {
    world: World,
    from: Option<(usize, Event, N)>,
}

#[derive(Default)]
struct Graph {
    visits: Vec<Visit>,
    indices: HashMap<u64, usize, BuildHasherDefault<Plain>>,
}

impl Graph {
    fn add(&mut self, world: World, from: Option<(usize, Event, N)>) -> usize {
        *self.indices.entry(fingerprint(&world)).or_insert_with(|| {
            self.visits.push(Visit { world, from });
            self.visits.len() - 1
        })
    }

    /// The first world from `first` on whose debt no events pay. The edges lead from later to earlier worlds, and
    /// the worlds before `first` are known to pay theirs.
    fn find_unpaid(&self, first: usize, mut edges: Vec<(usize, usize)>) -> Option<(Broken, usize)> {
        let mut debts: Vec<_> = self.visits[first..]
            .iter()
            .map(|visit| visit.world.find_debt())
            .collect();
        edges.sort_unstable();
        let mut paid: Vec<_> = (0..self.visits.len())
            .filter(|at| *at < first || debts[at - first].is_none())
            .collect();
        while let Some(to) = paid.pop() {
            let leading = edges[edges.partition_point(|edge| edge.0 < to)..].iter();
            for (_, from) in leading.take_while(|edge| edge.0 == to) {
                paid.extend(debts[from - first].take().map(|_| *from));
            }
        }
        let find = |broken| {
            Some((
                broken,
                first + debts.iter().position(|debt| *debt == Some(broken))?,
            ))
        };
        find(Broken::NoVoter).or_else(|| find(Broken::NoReplica))
    }

    fn tell(&self, mut at: usize) -> String {
        let mut lines = Vec::new();
        while let Some((from, event, n)) = self.visits[at].from {
            lines.push(describe(event, n, &self.visits[at].world));
            at = from;
        }
        lines.into_iter().rev().collect()
    }
}

/// A line with an event, and both nodes after it.
pub fn describe(event: Event, n: N, world: &World) -> String {
    let [a, b] = world.nodes.map(|node| {
        let role = if node.is_primary() { "Primary " } else { "" };
        let disks = node
            .drbd
            .map_or("down".into(), |it| format!("{:?}/{:?}", it.own, it.peer));
        let isolated = if node.is_isolated { " isolated" } else { "" };
        format!("{role}{disks} {:?}{isolated}", node.record)
    });
    format!(
        "{} {:<17} {:?} | {a} | {b}\n",
        NAMES[n],
        format!("{event:?}"),
        world.link
    )
}

impl Search<'_> {
    pub fn run(&self) -> Explored {
        let mut graph = Graph::default();
        graph.add(self.start, None);
        let (mut first, mut found) = (0, None);
        for round in 0..=self.most_faults {
            found = self.close(&mut graph, first);
            let end = graph.visits.len();
            if found.is_some() || round == self.most_faults {
                break;
            }
            for at in first..end {
                self.expand(&mut graph, at, self.faults, |_| {});
            }
            first = end;
        }
        Explored {
            worlds: graph.visits.len(),
            found: found.map(|(broken, at)| {
                let (_, sequel) = self.settle(graph.visits[at].world, &CERTAIN);
                (broken, format!("{}and then:\n{sequel}", graph.tell(at)))
            }),
        }
    }

    /// Lets the first of these events happen that leads to a new world, until none does or a write is lost.
    pub fn settle(&self, mut world: World, events: &[Event]) -> (World, String) {
        let (mut seen, mut story) = (vec![world], String::new());
        while world.find_loss().is_none() {
            let Some((event, n, then)) = self
                .follow(world, events)
                .find(|next| !seen.contains(&next.2))
            else {
                break;
            };
            story += &describe(event, n, &then);
            seen.push(then);
            world = then;
        }
        (world, story)
    }

    /// Those of the events that may happen, on either node, and the world after each.
    fn follow(&self, world: World, events: &[Event]) -> impl Iterator<Item = (Event, N, World)> {
        let all = events.iter().flat_map(|event| [(*event, 0), (*event, 1)]);
        all.filter_map(move |(event, n)| {
            let then = world.apply(event, n, self.mutant)?;
            let is_excluded = self
                .assumptions
                .iter()
                .any(|it| it.excludes(&world, event, n, self.mutant));
            (!is_excluded).then_some((event, n, then))
        })
    }

    /// Adds all that follows without a fault from the worlds from `first` on.
    fn close(&self, graph: &mut Graph, first: usize) -> Option<(Broken, usize)> {
        let mut edges = Vec::new();
        let mut at = first;
        while let Some(visit) = graph.visits.get(at) {
            if let Some(broken) = visit.world.find_loss() {
                return Some((broken, at));
            }
            self.expand(graph, at, &CERTAIN, |to| edges.push((to, at)));
            self.expand(graph, at, &POSSIBLE, |_| {});
            at += 1;
        }
        self.checks_debts.then(|| graph.find_unpaid(first, edges))?
    }

    fn expand(&self, graph: &mut Graph, at: usize, events: &[Event], mut reach: impl FnMut(usize)) {
        for (event, n, then) in self.follow(graph.visits[at].world, events) {
            reach(graph.add(then, Some((at, event, n))));
        }
    }
}

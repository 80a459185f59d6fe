//! Draws a round's faults. The draw depends only on the seed and the round's number, so a round can be replayed without
//! its predecessors.

use super::faults::{self, Fault, lasting};
use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use std::time::Duration;

/// One round in this many has a second fault.
const SECOND: u32 = 4;

/// The longest delay of the second fault: about the duration of a takeover.
const APART: f64 = 40.0;

/// One fault in a round.
pub struct Blow {
    pub fault: &'static Fault,
    /// The delay from the round's start.
    pub after: Duration,
    /// The fault's own random generator, which picks moment, target and duration.
    pub dice: Rng,
}

/// Draws the round of that number, from 1. Each of the faults comes once before any comes again.
pub fn round(seed: u64, number: u32, names: &[String]) -> Result<Vec<Blow>> {
    let mut deck = faults::choose(names)?;
    let first = deal(&mut deck, seed, number)?;
    let mut dice = dice(seed, 1, number);
    let mut blows = vec![Blow {
        fault: first,
        after: Duration::ZERO,
        dice: dice.fork(),
    }];
    let others: Vec<_> = deck
        .iter()
        .filter(|other| !std::ptr::eq(**other, first) && other.has_company() && first.has_company())
        .collect();
    // These values are always drawn, so that the random sequence does not depend on the outcome.
    let (second, after, own) = (dice.u32(..SECOND), dice.f64() * APART, dice.fork());
    if let (0, Some(other)) = (second, dice.choice(others)) {
        blows.push(Blow {
            fault: other,
            after: Duration::from_secs_f64(after),
            dice: own,
        });
    }
    Ok(blows)
}

/// Draws a round whose first fault is still unrepaired when the second strikes. One of the two is a disk's.
pub fn overlap(seed: u64, number: u32) -> Result<Vec<Blow>> {
    let first = deal(&mut lasting::ALL.each_ref(), seed, number)?;
    let mut dice = dice(seed, 1, number);
    let second = dice
        .choice(lasting::list_followers(first))
        .context("no second fault")?;
    // Often the pair has settled by then, and sometimes it has not.
    let after = Duration::from_secs_f64(dice.f64().mul_add(APART, 5.0));
    let blows = [(first, Duration::ZERO), (second, after)].map(|(fault, after)| Blow {
        fault,
        after,
        dice: dice.fork(),
    });
    Ok(blows.into())
}

/// Shuffles the deck for the round's turn through it, and returns the round's fault.
fn deal(deck: &mut [&'static Fault], seed: u64, number: u32) -> Result<&'static Fault> {
    ensure!(number > 0, "rounds are counted from 1");
    let count = u32::try_from(deck.len()).context("so many faults")?;
    let (turn, place) = ((number - 1) / count, (number - 1) % count);
    dice(seed, 0, turn).shuffle(deck);
    Ok(deck[place as usize])
}

/// A random generator for one purpose and number.
fn dice(seed: u64, purpose: u64, number: u32) -> Rng {
    // Adjacent seeds must give unrelated sequences, so each value is mixed before the next is added.
    let mix = |seed: u64, by: u64| Rng::with_seed(seed ^ by).u64(..);
    Rng::with_seed(mix(mix(seed, purpose), u64::from(number)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn told(seed: u64, number: u32) -> Vec<(&'static str, Duration, u64)> {
        let blows = round(seed, number, &[]).unwrap();
        let told = |mut blow: Blow| (blow.fault.name, blow.after, blow.dice.u64(..));
        blows.into_iter().map(told).collect()
    }

    #[test]
    fn a_round_is_the_same_when_it_is_drawn_again_and_another_by_another_seed() {
        let all = |seed| {
            (1..=60)
                .map(|number| told(seed, number))
                .collect::<Vec<_>>()
        };
        assert_eq!(all(7), all(7));
        let same = all(7)
            .into_iter()
            .zip(all(8))
            .filter(|(one, other)| one == other);
        assert_eq!(same.count(), 0);
    }

    #[test]
    fn each_fault_comes_once_before_any_comes_again() {
        let count = faults::choose(&[]).unwrap().len();
        for turn in 0..3 {
            let numbers = (1..=count).map(|place| u32::try_from(turn * count + place).unwrap());
            let first: BTreeSet<_> = numbers.map(|number| told(3, number)[0].0).collect();
            assert_eq!(first.len(), count);
        }
    }

    #[test]
    fn some_rounds_have_two_faults_and_never_the_same_twice() {
        let rounds: Vec<_> = (1..=200).map(|number| told(1, number)).collect();
        let two = rounds.iter().filter(|round| round.len() == 2);
        assert!((20..80).contains(&two.clone().count()));
        assert!(two.clone().all(|round| round[0].0 != round[1].0));
        assert!(two.flatten().all(|(name, ..)| *name != "left-alone"));
        assert_eq!(round(1, 5, &["moved".to_owned()]).unwrap().len(), 1);
    }

    #[test]
    fn each_round_of_an_overlap_has_a_lasting_fault_and_a_disk() {
        let mut pairs = BTreeSet::new();
        for number in 1..=300 {
            let names: Vec<_> = overlap(1, number)
                .unwrap()
                .iter()
                .map(|blow| blow.fault.name)
                .collect();
            assert!(lasting::ALL.iter().any(|fault| fault.name == names[0]));
            assert!(names[0] != names[1] && names.iter().any(|name| name.ends_with("-diskless")));
            pairs.insert(names);
        }
        assert!(pairs.contains(&vec!["spare-off", "voter-diskless"]));
        assert!(pairs.contains(&vec!["spare-diskless", "both-cut"]));
    }

    #[test]
    fn a_fault_that_there_is_not_is_refused_with_those_that_there_are() {
        let refused = round(1, 1, &["no-such".to_owned()]).map(drop).unwrap_err();
        assert!(refused.to_string().contains("voter-cut"), "{refused}");
    }
}

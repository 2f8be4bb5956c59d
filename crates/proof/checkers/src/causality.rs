//! Causal consistency with convergent conflict handling ("causal+"), for registers.
//!
//! A write depends on all that its client has read or written before, and on what those writes
//! depend on. Each value is written once, so a read names its write, and the check is polynomial
//! (Bouajjani et al. 2017, *On Verifying Causal Consistency*). It looks for their bad patterns:
//!
//! | Pattern | A read shows |
//! |---|---|
//! | `ThinAirRead`, `CyclicCO` | a value whose write has not begun |
//! | `WriteCOInitRead` | no value, although it depends on a write of the key |
//! | `WriteCORead` | a value, although it depends on a write that overwrote it |
//! | `CyclicCF` | one order of concurrent writes, and other reads show the opposite |
//!
//! Feed a write at its call and a read at its reply. Time and memory grow with the square of the
//! number of writes. Not here: the four weaker guarantees of a session ([`sessions`]).

pub mod sessions;
mod write_set;

use std::collections::BTreeMap;

use crate::convergence::{Objection, Outcome, violation};
use write_set::WriteSet;

/// The most writes in a history.
pub const WRITES_MAX: usize = 20_000;

/// Checks one history of registers.
#[derive(Default)]
pub struct Causality {
    writes: Vec<Write>,
    /// By key and value: the place in `writes`.
    places: BTreeMap<String, BTreeMap<String, usize>>,
    /// By client: the writes that its next operation depends on.
    pasts: BTreeMap<u64, WriteSet>,
}

struct Write {
    client: u64,
    key: String,
    value: String,
    past: WriteSet,
    /// The past, and the writes that lost to this one in some read.
    earlier: WriteSet,
}

/// What a read found under one key.
#[derive(Clone, Debug)]
pub struct Found {
    /// The key.
    pub key: String,
    /// `None`: it has no value.
    pub value: Option<String>,
}

impl Causality {
    /// A client begins a write. If its outcome is unknown, the client's later operations do not
    /// depend on it.
    pub fn write(
        &mut self,
        client: u64,
        key: String,
        value: String,
        outcome: Outcome,
    ) -> Result<(), Objection> {
        let place = next_place(self.writes.len())?;
        if self.places.entry(key.clone()).or_default().insert(value.clone(), place).is_some() {
            return Err(Objection::Undecided(format!("{key} = {value} is written twice")));
        }
        let past = self.pasts.entry(client).or_default();
        self.writes.push(Write { client, key, value, past: past.clone(), earlier: past.clone() });
        if outcome == Outcome::Acknowledged {
            past.insert(place);
        }
        Ok(())
    }

    /// A client is told the values of one or more keys, as one snapshot.
    pub fn read(&mut self, client: u64, snapshot: &[Found]) -> Result<(), Objection> {
        let past = self.pasts.entry(client).or_default();
        let mut sources = Vec::new();
        for Found { key, value } in snapshot {
            let source = value.as_ref().and_then(|value| self.places.get(key)?.get(value).copied());
            if let (Some(value), None) = (value, source) {
                let sentence = format!("c{client} read {key} = {value}, which no client wrote");
                return violation(sentence, &[client]);
            }
            if let Some(source) = source {
                past.insert(source);
                past.extend(&self.writes[source].past);
            }
            sources.push(source);
        }
        for (Found { key, value }, source) in snapshot.iter().zip(sources) {
            let conflicting_writes =
                self.places.get(key).into_iter().flat_map(BTreeMap::values).copied();
            for conflicting in
                conflicting_writes.filter(|it| past.contains(*it) && Some(*it) != source)
            {
                match source {
                    Some(source) if !self.writes[conflicting].past.contains(source) => {
                        self.writes[source].earlier.insert(conflicting);
                    }
                    _ => {
                        let Write { client: writer, value: newer, .. } = &self.writes[conflicting];
                        let sentence = format!(
                            "c{client} read {key} = {}, although c{writer}'s later write \
                             {key} = {newer} is in its causal past",
                            value.as_deref().unwrap_or("nothing")
                        );
                        return violation(sentence, &[client, *writer]);
                    }
                }
            }
        }
        Ok(())
    }

    /// Looks for one order of all writes that explains every read.
    pub fn finish(&self) -> Result<(), Objection> {
        let mut ordered = WriteSet::default();
        let mut rest: Vec<usize> = (0..self.writes.len()).collect();
        let blocker = |write: usize, ordered: &_| self.writes[write].earlier.first_outside(ordered);
        while let Some(&first) = rest.first() {
            let before = rest.len();
            rest.retain(|write| {
                let is_blocked = blocker(*write, &ordered).is_some();
                if !is_blocked {
                    ordered.insert(*write);
                }
                is_blocked
            });
            if rest.len() == before {
                // Each remaining write waits for another, so this many steps end on a cycle.
                let step = |write| blocker(write, &ordered).expect("it is blocked");
                let one = (0..before).fold(first, |write, _| step(write));
                let [one, other] = [one, step(one)].map(|write| &self.writes[write]);
                let sentence = format!(
                    "the reads put {} = {} both before and after {} = {}",
                    one.key, one.value, other.key, other.value
                );
                return violation(sentence, &[one.client, other.client]);
            }
        }
        Ok(())
    }
}

fn next_place(writes: usize) -> Result<usize, Objection> {
    if writes < WRITES_MAX {
        return Ok(writes);
    }
    Err(Objection::Undecided(format!("the history has more than {WRITES_MAX} writes")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `1 w x=1` is a write of client 1, `1 ? x=1` one of unknown outcome, `2 r x=1 y=` a read.
    fn said(history: &str) -> String {
        let mut checker = Causality::default();
        let fed = history.split("; ").try_for_each(|operation| {
            let words: Vec<&str> = operation.split(' ').collect();
            let client = words[0].parse().unwrap();
            let pairs = words[2..].iter().map(|pair| pair.split_once('=').unwrap());
            let found = pairs.map(|(key, value)| Found {
                key: key.to_owned(),
                value: (!value.is_empty()).then(|| value.to_owned()),
            });
            let found: Vec<Found> = found.collect();
            let Found { key, value } = found[0].clone();
            match words[1] {
                "r" => checker.read(client, &found),
                "w" => checker.write(client, key, value.unwrap(), Outcome::Acknowledged),
                _ => checker.write(client, key, value.unwrap(), Outcome::Unknown),
            }
        });
        match fed.and_then(|()| checker.finish()) {
            Ok(()) => "held".to_owned(),
            Err(Objection::Violation { sentence, .. } | Objection::Undecided(sentence)) => sentence,
        }
    }

    #[test]
    fn stale_reads_and_concurrent_writes_are_allowed() {
        for history in [
            "1 w x=1; 1 w x=2; 2 r x=; 2 r x=1; 2 r x=2",
            "1 w x=1; 2 w y=1; 1 r y=; 2 r x=",
            "1 w x=1; 2 w x=2; 2 r x=1; 3 r x=2; 3 r x=1",
            "1 w x=1; 1 w y=1; 2 r x=; 2 r y=1",
            "1 ? x=1; 1 w y=1; 2 r y=1; 2 r x=; 2 r x=1",
        ] {
            assert_eq!(said(history), "held", "{history}");
        }
    }

    #[test]
    fn each_bad_pattern_is_found() {
        for (history, words) in [
            ("1 r x=1; 1 w x=1", "no client wrote"),
            ("1 w x=1; 2 r x=1; 2 w y=1; 3 r y=1; 3 r x=", "c3 read x = nothing"),
            ("1 w x=1; 1 w x=2; 1 w y=1; 2 r y=1; 2 r x=1", "c1's later write x = 2"),
            ("1 w x=1; 1 ? y=1; 2 r y=1; 2 r x=", "c2 read x = nothing"),
            ("1 w x=1; 1 w y=1; 2 r x= y=1", "c2 read x = nothing"),
            ("1 w x=1; 2 w x=2; 1 r x=2; 2 r x=1", "both before and after"),
        ] {
            assert!(said(history).contains(words), "{history}: {}", said(history));
        }
    }

    #[test]
    fn a_repeated_value_or_too_many_writes_leave_it_undecided() {
        assert_eq!(said("1 w x=1; 2 w x=1"), "x = 1 is written twice");
        assert!(next_place(WRITES_MAX - 1).is_ok() && next_place(WRITES_MAX).is_err());
    }
}

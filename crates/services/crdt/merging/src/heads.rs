//! Heads: what a member derives of the elements of a key, so that no reader has to count them. A
//! change of an element changes the head with it. Members never send heads.
//!
//! Beside them are the order of each sorted set, the order of deadlines, and the number of keys.

use crate::change::{get_dot, put_dot};
use crate::element_state::{ElementState, Item};
use crate::key_layout::{self, Element, Kind};
use crate::limits::{LEFT_TO_OTHERS_MS, ORPHANED_MS};
use crate::merger::Merger;
use crate::records::corrupt;
use crate::time_left::TimeLeft;
use bytes::{BufMut, Bytes, BytesMut};
use crdt_leaderless::{Dot, Origin};
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use store::codec::{get_u32, get_u64, put_count};
use store::{DecodeError, EngineSnapshot, StoreFailure};

/// The duration of a deadline that never passes. PERSIST sets it.
pub(crate) const NEVER: u64 = u64::MAX;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// How many elements of each kind clients see, as in [`Kind::SHOWN`].
    counts: [u64; 4],
    /// When each deadline passes by this member's steady clock, by the changes that set them.
    timers: BTreeMap<Dot, u64>,
    /// The key's place in the order of deadlines.
    due_ms: Option<u64>,
}

/// How many keys a database has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCount {
    pub keys: u64,
    /// Those with deadlines.
    pub expiring: u64,
}

impl Head {
    pub(crate) fn exists(&self) -> bool {
        self.elements() > 0
    }

    pub(crate) fn elements(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The kind that clients see, and how many elements they see.
    pub(crate) fn shown(&self) -> Option<(Kind, u64)> {
        Kind::SHOWN.into_iter().zip(self.counts).find(|(_, count)| *count > 0)
    }

    /// When the last deadline passes here. `None` if the key stays.
    pub(crate) fn ends_ms(&self) -> Option<u64> {
        self.timers.values().max().copied().filter(|ends| *ends != NEVER)
    }

    /// The change that has written the deadline that passes last.
    pub(crate) fn last_timer(&self) -> Option<Dot> {
        let last = self.timers.iter().max_by_key(|(dot, ends)| (**ends, **dot));
        last.map(|(dot, _)| *dot)
    }

    /// When the deadline passes here that this change has written.
    pub(crate) fn timer(&self, dot: Dot) -> Option<u64> {
        self.timers.get(&dot).copied()
    }

    /// When housekeeping has to look at the key.
    fn wakes_ms(&self, own: Origin, now_ms: u64) -> Option<u64> {
        let (dot, ends) = self.timers.iter().max_by_key(|(dot, ends)| (**ends, **dot))?;
        match *ends {
            NEVER if self.exists() => None,
            // Its value may be on its way.
            NEVER => Some(now_ms.saturating_add(ORPHANED_MS)),
            // One member is enough to remove the key.
            ends if dot.origin == own => Some(ends),
            ends => Some(ends.saturating_add(LEFT_TO_OTHERS_MS)),
        }
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(44 + 24 * self.timers.len());
        self.counts.into_iter().for_each(|count| out.put_u64(count));
        out.put_u64(self.due_ms.unwrap_or(0));
        put_count(&mut out, self.timers.len());
        for (dot, ends_ms) in &self.timers {
            put_dot(&mut out, *dot);
            out.put_u64(*ends_ms);
        }
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Head, DecodeError> {
        let (input, mut head) = (&mut record, Head::default());
        for count in &mut head.counts {
            *count = get_u64(input)?;
        }
        head.due_ms = Some(get_u64(input)?).filter(|due_ms| *due_ms > 0);
        for _ in 0..get_u32(input)? {
            head.timers.insert(get_dot(input)?, get_u64(input)?);
        }
        Ok(head)
    }
}

pub(crate) fn read_head(snapshot: &dyn EngineSnapshot, key: &[u8]) -> Result<Head, StoreFailure> {
    let record = snapshot.get(&key_layout::head(key))?;
    let head = record.map(Head::decode).transpose().map_err(|_| corrupt("the head of a key"))?;
    Ok(head.unwrap_or_default())
}

pub(crate) fn read_count(
    snapshot: &dyn EngineSnapshot,
    database: u8,
) -> Result<KeyCount, StoreFailure> {
    let Some(mut record) = snapshot.get(&key_layout::count(database))? else {
        return Ok(KeyCount::default());
    };
    let count = get_u64(&mut record)
        .and_then(|keys| Ok(KeyCount { keys, expiring: get_u64(&mut record)? }));
    count.map_err(|_| corrupt("the number of keys"))
}

impl Merger {
    /// Derives what has become of a key from a change of one of its elements.
    pub(crate) fn derive(
        &mut self,
        name: &Bytes,
        old: &ElementState,
        new: &ElementState,
    ) -> Result<(), StoreFailure> {
        let Element { key, kind, field } = Element::of(name).ok_or(corrupt("an element"))?;
        if kind == Kind::Scored {
            self.move_in_order(&key, &field, old.score(), new.score());
        }
        if kind == Kind::Deadline {
            return self.derive_timers(&key, old, new);
        }
        if old.exists() == new.exists() {
            return Ok(());
        }
        let before = read_head(self.overlay(), &key)?;
        let mut head = before.clone();
        let counts = Kind::SHOWN.into_iter().zip(&mut head.counts);
        for (_, count) in counts.filter(|(counted, _)| *counted == kind) {
            *count = if new.exists() { *count + 1 } else { count.saturating_sub(1) };
        }
        self.put_head(&key, &before, head)
    }

    fn derive_timers(
        &mut self,
        key: &Bytes,
        old: &ElementState,
        new: &ElementState,
    ) -> Result<(), StoreFailure> {
        if old.items.keys().eq(new.items.keys()) {
            return Ok(());
        }
        let before = read_head(self.overlay(), key)?;
        let mut head = before.clone();
        head.timers.retain(|dot, _| new.items.contains_key(dot));
        // By the change that has set the deadline.
        let set_by =
            |(dot, item): (&Dot, &Item)| (TimeLeft::read(item.value.as_ref()).set_by(*dot), *dot);
        let known: Vec<(Dot, Dot)> = old.items.iter().map(set_by).collect();
        for (dot, item) in &new.items {
            let left = TimeLeft::read(item.value.as_ref());
            let mut ends_ms = self.time_ms().saturating_add(left.ms);
            if planted(Bug::ForeignClock) {
                let date = item.stamp.wall.0.saturating_add(left.ms);
                ends_ms = self.time_ms() + date.saturating_sub(self.date().0);
            }
            let same = known.iter().filter(|(set_by, _)| *set_by == left.set_by(*dot));
            let same = same.filter_map(|(_, known)| before.timers.get(known).copied());
            let ends_ms = same.fold(ends_ms, u64::min);
            head.timers.entry(*dot).or_insert(if left.ms == NEVER { NEVER } else { ends_ms });
        }
        self.put_head(key, &before, head)
    }

    fn put_head(&mut self, key: &Bytes, old: &Head, mut new: Head) -> Result<(), StoreFailure> {
        new.due_ms = new.wakes_ms(self.start.origin, self.time_ms());
        let database = key[0];
        if old.due_ms != new.due_ms {
            let [from, to] = [old.due_ms, new.due_ms]
                .map(|due_ms| due_ms.map(|due_ms| key_layout::due(due_ms, key)));
            if let Some(to) = to.as_ref().filter(|to| **to < self.due_from) {
                self.due_from = to.clone();
            }
            from.into_iter().for_each(|from| self.overlay().delete(from));
            to.into_iter().for_each(|to| self.overlay().put(to, Bytes::new()));
        }
        let overlay = self.overlay();
        let expires = |head: &Head| head.exists() && head.ends_ms().is_some();
        let is = [(old.exists(), new.exists()), (expires(old), expires(&new))];
        if is.iter().any(|(was, is)| was != is) {
            let count = read_count(overlay, database)?;
            let [keys, expiring] = [count.keys, count.expiring];
            let changed =
                [keys, expiring].into_iter().zip(is).map(|(count, change)| match change {
                    (false, true) => count + 1,
                    (true, false) => count.saturating_sub(1),
                    _ => count,
                });
            let record: Vec<u8> = changed.flat_map(u64::to_be_bytes).collect();
            overlay.put(key_layout::count(database), record.into());
        }
        let is_empty = !new.exists() && new.timers.is_empty();
        match is_empty {
            true => overlay.delete(key_layout::head(key)),
            false => overlay.put(key_layout::head(key), new.encode()),
        }
        Ok(())
    }

    fn move_in_order(&mut self, key: &Bytes, field: &Bytes, from: Option<f64>, to: Option<f64>) {
        let name = |score: f64| key_layout::order(key, score, field);
        let [from, to] = [from, to].map(|score| score.map(name));
        if from != to {
            let overlay = self.overlay();
            from.into_iter().for_each(|from| overlay.delete(from));
            to.into_iter().for_each(|to| overlay.put(to, Bytes::new()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heads_are_read_as_written_and_show_one_kind() {
        let dot = |origin| Dot { origin: Origin(origin), number: 1 };
        let timers = [(dot(1), 50), (dot(2), 70)].into();
        let mut head = Head { counts: [0, 3, 0, 2], timers, due_ms: Some(70) };
        assert_eq!(Head::decode(head.encode()).as_ref(), Ok(&head));
        assert_eq!((head.shown(), head.ends_ms()), (Some((Kind::Field, 3)), Some(70)));
        assert_eq!(head.wakes_ms(Origin(2), 0), Some(70));
        assert_eq!(head.wakes_ms(Origin(1), 0), Some(70 + LEFT_TO_OTHERS_MS));
        head.timers.insert(dot(1), NEVER);
        assert_eq!((head.ends_ms(), head.wakes_ms(Origin(1), 0)), (None, None));
        head.counts = [0; 4];
        assert_eq!(head.wakes_ms(Origin(1), 5), Some(5 + ORPHANED_MS));
    }
}

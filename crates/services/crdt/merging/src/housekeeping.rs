//! Housekeeping: removes keys whose deadlines have passed, and ends the log's entries, and the sums
//! and marks that no member needs any more.

use crate::key_layout::{self, DUE, LAYOUT, SETTLED, name_in};
use crate::limits::{HOUSEKEEPING_STEP, REMOVED_AT_ONCE};
use crate::merger::Merger;
use crate::reader::read_element;
use bytes::Bytes;
use clocks::{NodeId, WallTime};
use crdt_leaderless::{Origin, Vector};
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeSet;
use std::ops::Bound;
use store::{EngineSnapshot, StoreFailure};

impl Merger {
    /// A step of housekeeping. `members` are all members, and `others` is what each other one has;
    /// `None` if one has not said so yet. Returns whether the next step will find more to end, so
    /// that what a busy member leaves behind does not add up.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn tidy(
        &mut self,
        members: &BTreeSet<NodeId>,
        others: Option<&[&Vector]>,
        now: WallTime,
    ) -> Result<bool, StoreFailure> {
        self.begin(now);
        self.expire()?;
        let mut everywhere = if others.is_some() { self.seen.clone() } else { Vector::default() };
        others.unwrap_or_default().iter().for_each(|other| everywhere.meet(other));
        self.archived.iter().for_each(|archived| everywhere.meet(archived));
        let mut has_more = self.trim_to_limit(&everywhere)?;
        let names = self.settled_names()?;
        let is_full = names.len() == HOUSEKEEPING_STEP;
        if !names.is_empty() && self.has_unended_origins() {
            self.end_origins()?;
        }
        for name in names {
            let before = read_element(self.overlay(), &name)?;
            self.end_marks(&name, members, others)?;
            let old = read_element(self.overlay(), &name)?;
            let mut new = old.clone();
            for (origin, sum) in old.sums.iter().filter(|(_, sum)| sum.is_settled()) {
                if *origin == self.start.origin {
                    self.end_sum(name.clone(), sum.life)?;
                    new.sums.remove(origin);
                } else if self.is_over(*origin, members, others) || planted(Bug::EarlyEnd) {
                    new.sums.remove(origin);
                }
            }
            let now = read_element(self.overlay(), &name)?;
            self.put_state(&name, &now, &new)?;
            has_more |= is_full && new != before;
        }
        self.end();
        Ok(has_more)
    }

    /// Removes keys whose last deadline has passed, as DEL does. Notes whether some are left.
    pub(crate) fn expire(&mut self) -> Result<(), StoreFailure> {
        let to = LAYOUT.key(DUE, &self.time_ms().saturating_add(1).to_be_bytes());
        let from = LAYOUT.key(DUE, b"").max(self.due_from.clone()).min(to.clone());
        let found = self.overlay().scan(Bound::Included(&from[..]), Bound::Excluded(&to[..]));
        let keys_max = Threshold::ExpiredAvailableKeys.of(REMOVED_AT_ONCE);
        let due = found.take(keys_max).map(|pair| Ok(pair?.0));
        let due = due.collect::<Result<Vec<_>, StoreFailure>>()?;
        self.due_from = due.first().cloned().unwrap_or(to);
        let keys: Vec<Bytes> = due.iter().map(|due| name_in(due).slice(8..)).collect();
        let mut most = REMOVED_AT_ONCE;
        self.has_expired = Threshold::ExpiredAvailableKeys.crossed_if(keys.len() == keys_max);
        for key in keys {
            if !self.remove_expired(&key, &mut most)? {
                self.has_expired = true;
                break;
            }
        }
        self.end();
        Ok(())
    }

    /// The next elements with reset sums or marks.
    fn settled_names(&mut self) -> Result<Vec<Bytes>, StoreFailure> {
        let from = key_layout::settled(&self.settled_after);
        let to = LAYOUT.after(SETTLED);
        let found = self.overlay().scan(Bound::Excluded(&from[..]), Bound::Excluded(&to[..]));
        let names = found.take(HOUSEKEEPING_STEP).map(|pair| Ok(name_in(&pair?.0)));
        let names = names.collect::<Result<Vec<_>, StoreFailure>>()?;
        let is_last = names.len() < HOUSEKEEPING_STEP;
        self.settled_after = names.last().filter(|_| !is_last).cloned().unwrap_or_default();
        Ok(names)
    }

    /// Whether no member can get another change of this origin.
    fn is_over(
        &self,
        origin: Origin,
        members: &BTreeSet<NodeId>,
        others: Option<&[&Vector]>,
    ) -> bool {
        let (Some(others), Some(past)) = (others, self.origins.get(&origin)) else { return false };
        let is_same = others.iter().all(|other| other.of(origin) == past.number);
        let all_know = past.ended_by.is_some_and(|dot| others.iter().all(|other| other.has(dot)));
        is_same && (all_know || !members.contains(&past.member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Deadline, KeyWrite, Kind, Start};
    use clocks::Monotonic;
    use std::sync::Arc;
    use std::time::Duration;
    use store::{Engine, MemEngine};

    #[test]
    fn all_that_a_busy_member_leaves_behind_is_ended_step_by_step() {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let mut merger = Merger::open(engine, start, Monotonic(0)).expect("it is empty");
        for number in 0..5 * HOUSEKEEPING_STEP {
            merger.begin(WallTime(1));
            let elements = vec![(Kind::Text, Bytes::new(), Action::Add(1))];
            let key = format!("\x08placed{number}").into();
            let write = KeyWrite { key, elements, deadline: Deadline::Kept };
            merger.write_key(write).expect("memory works");
            merger.end();
        }
        let members = [start.member].into();
        let mut steps = 1;
        while merger.tidy(&members, Some(&[]), WallTime(1)).expect("memory works") {
            steps += 1;
        }
        assert_eq!((merger.record.log_bytes, steps), (0, 6));
    }

    #[test]
    fn large_expired_keys_go_in_steps_and_leave_nothing_without_a_deadline() {
        const KEY: &[u8] = b"\x08placedkey";
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let mut merger = Merger::open(engine, start, Monotonic(0)).expect("it is empty");
        let write = |merger: &mut Merger, numbers: std::ops::Range<usize>, deadline| {
            merger.begin(WallTime(1));
            let add =
                |number| (Kind::Member, format!("{number:08}").into(), Action::Set("".into()));
            let elements = numbers.map(add).collect();
            let write = KeyWrite { key: KEY.into(), elements, deadline };
            merger.write_key(write).expect("memory works");
            merger.end();
        };
        write(&mut merger, 1..5 * REMOVED_AT_ONCE, Deadline::Kept);
        write(&mut merger, 0..0, Deadline::After(10));
        merger.pass_time(Monotonic::default().after(Duration::from_millis(20)));
        merger.expire().expect("memory works");
        // It comes from a member where the key has not expired yet.
        write(&mut merger, 0..1, Deadline::Kept);
        let mut steps = 1;
        while merger.go_on().expect("memory works") {
            steps += 1;
        }
        assert_eq!((steps, merger.expiring.len()), (5, 0));
        assert_eq!(merger.keys().find(KEY), Ok(None));
    }

    #[test]
    fn the_order_of_deadlines_is_read_from_the_first_one_that_is_left() {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let mut merger = Merger::open(engine, start, Monotonic(0)).expect("it is empty");
        let pass = |merger: &mut Merger, time_ms| {
            merger.pass_time(Monotonic::default().after(Duration::from_millis(time_ms)));
            merger.expire().expect("memory works");
        };
        let write = |merger: &mut Merger, key: &str, left_ms| {
            merger.begin(WallTime(1));
            let elements = vec![(Kind::Text, Bytes::new(), Action::Set("value".into()))];
            let key = Bytes::from(format!("\x08placed{key}"));
            let write = KeyWrite { key, elements, deadline: Deadline::After(left_ms) };
            merger.write_key(write).expect("memory works");
            merger.end();
        };
        write(&mut merger, "first", 10);
        pass(&mut merger, 20);
        pass(&mut merger, 20);
        assert_eq!(merger.due_from, key_layout::due(21, b""));
        // The clock of an earlier start was ahead.
        merger.due_from = key_layout::due(90, b"");
        write(&mut merger, "second", 10);
        pass(&mut merger, 40);
        assert_eq!(merger.keys().count(8).map(|count| count.keys), Ok(0));
    }
}

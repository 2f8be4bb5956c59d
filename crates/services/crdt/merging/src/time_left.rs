//! Time Left: the value of a deadline. Each write to a key that has one writes it again, so that an
//! expiry elsewhere does not take it away.
//!
//! A deadline that is written again names the change that has set it, and members measure on from
//! that. Otherwise each write would add the delay between two members, and a counter that several
//! of them increment all the time would outlive its deadline by far.
//!
//! EXPIRE has to write the values again, too. A member that is cut off can know an earlier
//! deadline, and remove what it has seen when that passes. But values that are written again
//! survive a DEL elsewhere, so a session would return that ends while another node prolongs it. So
//! EXPIRE leaves the values alone as long as the earlier deadline is not near.

use crate::change::{get_dot, put_dot};
use bytes::{BufMut, Bytes, BytesMut};
use crdt_leaderless::Dot;
use store::codec::get_u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeLeft {
    pub(crate) ms: u64,
    /// The change that has set the deadline, if this one only writes it again.
    pub(crate) since: Option<Dot>,
    /// Members that know only earlier deadlines may remove the values so long before this one.
    pub(crate) early_ms: u64,
}

impl TimeLeft {
    pub(crate) fn new(ms: u64) -> TimeLeft {
        TimeLeft { ms, since: None, early_ms: 0 }
    }

    /// Reads the value of a deadline.
    pub(crate) fn read(value: Option<&Bytes>) -> TimeLeft {
        let mut value = value.cloned().unwrap_or_default();
        let ms = get_u64(&mut value).unwrap_or(0);
        let since = get_dot(&mut value).ok().filter(|dot| dot.number > 0);
        TimeLeft { ms, since, early_ms: get_u64(&mut value).unwrap_or(0) }
    }

    pub(crate) fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(32);
        out.put_u64(self.ms);
        if self != TimeLeft::new(self.ms) {
            put_dot(&mut out, self.since.unwrap_or_default());
            out.put_u64(self.early_ms);
        }
        out.freeze()
    }

    /// The deadline that EXPIRE sets if no member removes the values for so long anyway. `None` if
    /// they have to be written again with it.
    pub(crate) fn prolonged(spared_ms: u64, new_ms: u64) -> Option<TimeLeft> {
        let early_ms = new_ms.saturating_sub(spared_ms);
        let is_enough = spared_ms > 0 && spared_ms >= new_ms / 2;
        is_enough.then_some(TimeLeft { early_ms, ..TimeLeft::new(new_ms) })
    }

    /// The change that has set the deadline. `dot` is the one that has written this value.
    pub(crate) fn set_by(self, dot: Dot) -> Dot {
        self.since.unwrap_or(dot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Deadline, KeyWrite, Kind, Merger, Removal, Start, answer};
    use clocks::{Monotonic, NodeId, WallTime};
    use crdt_leaderless::{Answer, Origin, Question, ReadUpTo, Step};
    use std::sync::Arc;
    use std::time::Duration;
    use store::{Engine, MemEngine};

    /// How long a change is on its way.
    const DELAY_MS: u64 = 10;
    const KEY: &[u8] = b"\x08placedkey";

    struct Pair([(Arc<dyn Engine>, Merger); 2]);

    impl Pair {
        fn new() -> Pair {
            Pair([1, 2].map(|member| {
                let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
                let start =
                    Start { member: NodeId(member), origin: Origin(member), is_founder: true };
                let merger = Merger::open(Arc::clone(&engine), start, Monotonic(0));
                (engine, merger.expect("it is empty"))
            }))
        }

        fn pass_time(&mut self, now_ms: u64) {
            let now = Monotonic::default().after(Duration::from_millis(now_ms));
            self.0.iter_mut().for_each(|(_, merger)| merger.pass_time(now));
        }

        /// Changes the key at a member.
        fn change(&mut self, at: usize, change: impl FnOnce(&mut Merger)) {
            let merger = &mut self.0[at].1;
            merger.begin(WallTime(1));
            change(merger);
            let batch = merger.finish().expect("memory works").expect("it has changed");
            merger.publish(batch).expect("memory works");
        }

        fn write(&mut self, at: usize, action: Option<Action>, deadline: Deadline) {
            let elements = action.map(|action| (Kind::Text, Bytes::new(), action));
            let elements = elements.into_iter().collect();
            let write = KeyWrite { key: KEY.into(), elements, deadline };
            self.change(at, |merger| merger.write_key(write).expect("memory works"));
        }

        /// Sends what a member has changed to the other one.
        fn send(&mut self, from: usize) {
            loop {
                let known = self.0[1 - from].1.seen().clone();
                let asked = Question::Changes { read: ReadUpTo::default(), has: known.clone() };
                let answer = answer(&self.0[from].0, 7, &asked).expect("memory works");
                let Answer::Changes { entries, has, .. } = answer else { panic!("it is whole") };
                if known.covers(&has) {
                    return;
                }
                let (member, step) = (NodeId(from as u64 + 1), Step::Merge { entries, has });
                self.change(1 - from, |merger| assert_eq!(merger.take(member, step), Ok(true)));
            }
        }

        fn ends_ms(&mut self, at: usize) -> Option<u64> {
            let found = self.0[at].1.keys().find(KEY).expect("memory works");
            found.map(|key| key.ends_ms.expect("it has a deadline"))
        }
    }

    #[test]
    fn a_clock_that_was_ahead_decides_no_later_conflict() {
        let mut pair = Pair::new();
        let set = |pair: &mut Pair, at, date_ms, value: &'static str| {
            let elements = vec![(Kind::Text, Bytes::new(), Action::Set(value.into()))];
            let write = KeyWrite { key: KEY.into(), elements, deadline: Deadline::Ended };
            pair.change(at, |merger| {
                merger.begin(WallTime(date_ms));
                merger.write_key(write).expect("memory works");
            });
        };
        set(&mut pair, 0, 12 * 3_600_000, "ahead");
        pair.send(0);
        (1000..1005).for_each(|date_ms| set(&mut pair, 0, date_ms, "earlier"));
        set(&mut pair, 1, 4000, "later");
        for from in [0, 1] {
            pair.send(from);
            let value = pair.0[1 - from].1.keys().element(KEY, Kind::Text, b"");
            assert_eq!(value, Ok(Some("later".into())));
        }
    }

    #[test]
    fn a_counter_that_two_members_increment_all_the_time_expires_in_time() {
        let mut pair = Pair::new();
        pair.write(0, Some(Action::Add(1)), Deadline::After(500));
        for turn in 1..100 {
            pair.pass_time(turn * DELAY_MS);
            let to = turn as usize % 2;
            pair.send(1 - to);
            let ends_ms = pair.ends_ms(to).expect("no member has removed it");
            assert!(ends_ms <= 500 + DELAY_MS, "in turn {turn}, it ends at {ends_ms} ms");
            pair.write(to, Some(Action::Add(1)), Deadline::Kept);
        }
    }

    #[test]
    fn a_deleted_key_stays_away_though_another_member_prolongs_it() {
        let mut pair = Pair::new();
        pair.write(0, Some(Action::Set("session".into())), Deadline::After(1000));
        pair.send(0);
        pair.pass_time(100);
        let mut removal = Removal::of_key(KEY);
        pair.change(0, |merger| assert_eq!(merger.remove(&mut removal, &mut 9), Ok(true)));
        pair.write(1, None, Deadline::After(1000));
        pair.send(0);
        pair.send(1);
        assert_eq!([0, 1].map(|at| pair.ends_ms(at)), [None, None]);
    }

    #[test]
    fn a_key_outlives_the_deadlines_that_a_member_knows_that_is_cut_off() {
        let mut pair = Pair::new();
        pair.write(0, Some(Action::Set("session".into())), Deadline::After(1000));
        pair.send(0);
        for now_ms in [400, 800] {
            pair.pass_time(now_ms);
            pair.write(1, None, Deadline::After(1000));
        }
        pair.pass_time(1001);
        pair.change(0, |merger| merger.expire().expect("memory works"));
        assert_eq!(pair.ends_ms(0), None);
        pair.send(0);
        pair.send(1);
        assert_eq!([0, 1].map(|at| pair.ends_ms(at)), [Some(2001), Some(1800)]);
    }

    #[test]
    fn a_key_outlives_a_shorter_deadline_that_came_at_the_same_time() {
        let mut pair = Pair::new();
        pair.write(0, Some(Action::Set("session".into())), Deadline::After(1000));
        pair.send(0);
        pair.write(0, None, Deadline::After(1000));
        pair.write(1, None, Deadline::After(200));
        pair.send(1);
        pair.write(0, None, Deadline::After(1000));
        pair.pass_time(201);
        pair.change(1, |merger| merger.expire().expect("memory works"));
        pair.send(1);
        assert_eq!(pair.ends_ms(0), Some(1000));
    }
}

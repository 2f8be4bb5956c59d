//! Stamps: the time and the position of a changefeed's records.
//!
//! Commits carry no date, so a commit's time is when the relay first saw it. Each round stores the
//! last time and number, and so neither decreases within a partition, whatever the clocks of the
//! writers and of the next relay say. A round that is taken over may get a later time: each
//! partition keeps only one of its two forms.

use crate::effect::Effect;
use crate::feed_record::{Stamp, Tail};
use crate::limits::SIGHTINGS_MAX;
use crate::message::Message;
use sql_rows::{FeedPosition, Timestamp};
use std::collections::VecDeque;

/// A message as the outbox holds it. The records of a pack share their position.
pub(crate) struct Unstamped {
    pub(crate) position: FeedPosition,
    pub(crate) message: Message,
    /// `None` once it is whole.
    pub(crate) tail: Option<Tail>,
}

/// The last that were given out. The default stands for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastStamp {
    pub(crate) time_ms: i64,
    pub(crate) number: u64,
}

/// The clock of the rows' group at past moments, the oldest first.
#[derive(Default)]
pub(crate) struct Sightings(VecDeque<(Timestamp, i64)>);

impl Sightings {
    pub(crate) fn note(&mut self, clock: Timestamp, now_ms: i64) {
        if self.0.len() == SIGHTINGS_MAX {
            self.0 = self.0.drain(..).skip(1).step_by(2).collect();
        }
        let (last_clock, last_ms) = self.0.back().copied().unwrap_or_default();
        if last_clock < clock {
            self.0.push_back((clock, now_ms.max(last_ms)));
        }
    }

    /// No record of an earlier commit is left.
    pub(crate) fn forget_before(&mut self, commit: Timestamp) {
        self.0.drain(..self.0.partition_point(|(clock, _)| *clock < commit));
    }

    /// Stamps a new round. Postponed records get the first numbers, so that another relay can count
    /// back to those of the others.
    pub(crate) fn stamp(
        &self,
        effects: &mut [Unstamped],
        last: &mut LastStamp,
        is_postponed: impl Fn(&Message) -> bool,
    ) {
        let least_ms = last.time_ms;
        let time_ms = |commit: Timestamp| {
            let first = self.0.get(self.0.partition_point(|(clock, _)| *clock < commit));
            first.or(self.0.back()).map_or(least_ms, |(_, seen_ms)| least_ms.max(*seen_ms))
        };
        for postponed_only in [true, false] {
            for effect in effects.iter_mut().filter(|effect| effect.tail.is_some()) {
                if !postponed_only || is_postponed(&effect.message) {
                    effect.stamp(time_ms(effect.position.at), last);
                }
            }
        }
    }
}

/// Stamps the round that another relay has recorded with `last`.
pub(crate) fn stamp_again(effects: &mut [Unstamped], last: LastStamp) {
    let count = effects.iter().filter(|effect| effect.takes_number()).count() as u64;
    let mut before = LastStamp { number: last.number.saturating_sub(count), ..last };
    effects.iter_mut().for_each(|effect| effect.stamp(last.time_ms, &mut before));
}

impl Unstamped {
    fn takes_number(&self) -> bool {
        self.tail.is_some() && matches!(self.message.effect, Effect::Send { value: Some(_), .. })
    }

    fn stamp(&mut self, time_ms: i64, last: &mut LastStamp) {
        last.number += u64::from(self.takes_number());
        let Some(tail) = self.tail.take() else { return };
        last.time_ms = last.time_ms.max(time_ms);
        let position = Some([self.position.at.0, last.number]);
        tail.complete(&mut self.message.effect, Stamp { time_ms, position });
    }

    pub(crate) fn into_whole(self) -> (FeedPosition, Message) {
        assert!(self.tail.is_none(), "a record is stamped before it is sent or postponed");
        (self.position, self.message)
    }
}

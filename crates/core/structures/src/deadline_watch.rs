//! Deadline Watch: at the leader, asks for the deletion of keys that have expired.
//!
//! A key is gone once a logged decision deletes it, so all members agree on when. The group's time
//! is the leader's monotonic clock, added up over all leaders. While keys have deadlines it is
//! logged from time to time, so that a new leader does not begin far behind.

use crate::command::Request;
use crate::limits::{EXPIRY_RETRY, TIME_INTERVAL};
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, Term};
use std::time::Duration;
use store::{LeaderSide, Parcel, Proposable};

/// The next deadline and the group's time, in milliseconds. For the leader's side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NextDeadline {
    pub(crate) deadline_ms: Option<u64>,
    pub(crate) time_ms: u64,
}

#[derive(Default)]
pub(crate) struct DeadlineWatch {
    due: Option<Monotonic>,
}

impl LeaderSide for DeadlineWatch {
    fn on_lead(&mut self, _: Term, _: LogIndex, now: Monotonic) {
        // The time may have stood still for long.
        self.due = self.due.map(|due| due.min(now.after(TIME_INTERVAL)));
    }

    fn on_applied(&mut self, _: LogIndex, told: Option<&Parcel>, now: Monotonic) {
        let Some(next) = told.and_then(Parcel::open::<NextDeadline>) else { return };
        self.due = next.deadline_ms.map(|deadline| {
            let left = Duration::from_millis(deadline.saturating_sub(next.time_ms));
            now.after(left.min(TIME_INTERVAL))
        });
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.due
    }

    fn on_time(&mut self, now: Monotonic) -> Option<Bytes> {
        let is_due = self.due.is_some_and(|due| due <= now);
        is_due.then(|| Request::default().to_bytes())
    }

    fn on_proposed(&mut self, _: Option<LogIndex>, now: Monotonic) {
        self.due = Some(now.after(EXPIRY_RETRY));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(deadline_ms: Option<u64>) -> Parcel {
        Parcel::new(NextDeadline { deadline_ms, time_ms: 1000 })
    }

    #[test]
    fn it_asks_at_the_deadline_and_again_until_it_hears_of_another_one() {
        let (mut watch, second) = (DeadlineWatch::default(), Duration::from_secs(1));
        watch.on_applied(1, Some(&told(Some(2000))), Monotonic(0));
        assert_eq!(watch.on_time(Monotonic(0)), None);
        let due = Monotonic(0).after(second);
        assert_eq!(watch.deadline(), Some(due));
        assert!(watch.on_time(due).is_some());
        watch.on_proposed(Some(2), due);
        assert_eq!(watch.on_time(due), None);
        assert!(watch.on_time(due.after(EXPIRY_RETRY)).is_some());
        watch.on_applied(2, Some(&told(None)), due);
        assert_eq!(watch.deadline(), None);
    }

    #[test]
    fn far_deadlines_have_the_time_logged() {
        let mut watch = DeadlineWatch::default();
        watch.on_applied(1, Some(&told(Some(u64::MAX))), Monotonic(7));
        assert_eq!(watch.deadline(), Some(Monotonic(7).after(TIME_INTERVAL)));
    }
}

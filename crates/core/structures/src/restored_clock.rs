//! Restored Clock: after a restore, the group's time advances by the age of the backup. Keys that
//! have expired since then stay expired.
//!
//! Members are restored at different moments and must begin with equal states. So a restore only
//! stores the date of the state, and the first leader logs the new time. That is a decision like
//! any other, and the record counts only until the next decision: a release that does not know it
//! can apply the log, and lead.

use crate::command::{Change, Decision};
use crate::decisions::Input;
use crate::progress::Progress;
use crate::reader::Reader;
use crate::space::Space;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{Monotonic, Term, WallTime};
use store::codec::get_u64;
use store::{
    Allowance, Batch, Decider, EngineError, EngineSnapshot, Layout, Parcel, StateView, StoreFailure,
};

/// In [`Space::Counters`]: the number of the last decision in the backup, and its date (u64 each).
const RECORD: &[u8] = b"restored";

/// The parameter of `Machine::refound` for a group whose decider is a [`RestoredClock`]: the date
/// at which the group's time had the value in the backup.
#[derive(Clone, Copy, Debug)]
pub struct RestoredFrom(pub WallTime);

impl RestoredFrom {
    pub(crate) fn store(
        self,
        batch: &mut Batch,
        progress: &mut Progress,
    ) -> Result<(), EngineError> {
        // The backup of a restored cluster may still have the time of the backup before it.
        if progress.number == 0 || date_in(&batch.overlay, batch.layout, *progress)?.is_some() {
            return Ok(());
        }
        progress.lost = progress.lost.max(progress.round);
        let mut record = BytesMut::with_capacity(16);
        record.put_u64(progress.number);
        record.put_u64(self.0.0);
        batch.overlay.put(batch.layout.key(Space::Counters as u8, RECORD), record.freeze());
        Ok(())
    }
}

/// The date of a restored state on which nothing was decided yet.
pub(crate) fn date_in(
    state: &dyn EngineSnapshot,
    layout: Layout,
    progress: Progress,
) -> Result<Option<WallTime>, EngineError> {
    // A restore ends the round. Few other states have no open round, so readers seldom look.
    if progress.number == 0 || progress.lost < progress.round {
        return Ok(None);
    }
    let mut record = state.get(&layout.key(Space::Counters as u8, RECORD))?.unwrap_or_default();
    Ok(match (get_u64(&mut record), get_u64(&mut record)) {
        (Ok(number), Ok(date)) if number == progress.number => Some(WallTime(date)),
        _ => None,
    })
}

/// The changes that advance, by so many milliseconds, the clocks in a group's records that do not
/// follow the group's time.
pub type OtherClocks = fn(&Reader, u64) -> Result<Vec<Change>, StoreFailure>;

/// Advances the time of a restored group, and then leaves all requests to another decider.
pub struct RestoredClock {
    decider: Box<dyn Decider>,
    /// `None` while the date is in doubt.
    wall_clock: fn() -> Option<WallTime>,
    other_clocks: OtherClocks,
    is_advanced: bool,
}

impl RestoredClock {
    #[must_use]
    pub fn before(
        decider: Box<dyn Decider>,
        wall_clock: fn() -> Option<WallTime>,
        other_clocks: OtherClocks,
    ) -> Box<dyn Decider> {
        Box::new(RestoredClock { decider, wall_clock, other_clocks, is_advanced: false })
    }
}

impl Decider for RestoredClock {
    fn begin(&mut self, term: Term) {
        self.decider.begin(term);
    }

    fn allow(&mut self, allowance: &Allowance) {
        self.decider.allow(allowance);
    }

    fn inherit(&mut self, legacy: Parcel) {
        self.decider.inherit(legacy);
    }

    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> Result<Bytes, StoreFailure> {
        if self.is_advanced {
            return self.decider.decide(state, request, now);
        }
        let reader = Reader::of(state)?;
        let Some(date) = reader.restored_date() else {
            self.is_advanced = true;
            return self.decider.decide(state, request, now);
        };
        // No state admits this one, so the request's member sends it again.
        let (changes, answer) = (Vec::new(), Bytes::new());
        let mut decision = Decision { round: 0, number: 0, time_ms: 0, changes, answer };
        // The leader's side asks at once in a restored group.
        if Input::decode(request) == Input::DueTimers
            && let Some(now) = (self.wall_clock)()
        {
            let age_ms = now.0.saturating_sub(date.0);
            let Progress { number, lost, time_ms, .. } = reader.progress();
            (decision.round, decision.number) = (lost + 1, number + 1);
            decision.time_ms = time_ms.saturating_add(age_ms);
            decision.changes = (self.other_clocks)(&reader, age_ms)?;
        }
        Ok(decision.encode())
    }
}

//! Reads the records of a group, on any thread. Each one counts in the thread's frame.

use crate::frame;
use crate::joined_name::with_joined;
use crate::progress::Progress;
use crate::restored_clock::date_in;
use bytes::{Buf, Bytes};
use clocks::{GroupId, LogIndex, WallTime};
use std::ops::Bound;
use std::sync::Arc;
use store::{
    Engine, EngineError, KEY_BYTES_MAX, PREFIX_LENGTH, Pair, StateView, StoreFailure, Wanted,
};

/// The state at one moment. It holds a snapshot of the engine, so drop it soon.
#[derive(Clone)]
pub struct Reader {
    state: StateView,
    progress: Progress,
    /// The date of a restored state whose time has not been advanced yet.
    restored: Option<WallTime>,
    /// What the engine's keys have before the names of records.
    prefix: [u8; PREFIX_LENGTH - 1],
    /// Whether a record uses fuel. If not, only its time and memory count.
    charges: bool,
}

impl Reader {
    /// The state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Reader, StoreFailure> {
        Reader::of(&StateView::open(engine, group)?)
    }

    /// The same for a reader that is about to read these records: see [`Reader::prefetch`].
    ///
    /// # Errors
    /// As for [`Reader::open`].
    pub fn open_for(
        engine: &Arc<dyn Engine>,
        group: GroupId,
        wanted: Vec<Wanted>,
    ) -> Result<Reader, StoreFailure> {
        let snapshot = engine.snapshot();
        snapshot.prefetch(group, 0, wanted);
        Reader::of(&StateView::within(snapshot.into(), group)?)
    }

    /// Whether each read takes a round trip to another member.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.state.snapshot().is_remote(self.state.layout().group)
    }

    /// Asks that member for many records at once. It changes no result.
    pub fn prefetch(&self, wanted: Vec<Wanted>) {
        self.state.snapshot().prefetch(self.state.layout().group, 0, wanted);
    }

    /// Reads this view.
    ///
    /// # Errors
    /// If this version cannot read the state.
    pub fn of(state: &StateView) -> Result<Reader, StoreFailure> {
        let progress = Progress::decode(state.own_record().clone());
        let progress = progress.map_err(|_| state.corrupt("the progress of its decisions"))?;
        let mut prefix = [0; PREFIX_LENGTH - 1];
        prefix.copy_from_slice(&state.layout().prefix(0, 0)[..PREFIX_LENGTH - 1]);
        let restored = date_in(state.snapshot(), state.layout(), progress)?;
        Ok(Reader { state: state.clone(), progress, restored, prefix, charges: true })
    }

    /// For reads of keys. Just after a restore, it has the time that the leader is about to log.
    #[must_use]
    pub fn advanced_if_restored(mut self, wall_clock: fn() -> WallTime) -> Reader {
        let age_ms = self.restored.map_or(0, |date| wall_clock().0.saturating_sub(date.0));
        (self.progress.time_ms, self.restored) =
            (self.progress.time_ms.saturating_add(age_ms), None);
        self
    }

    /// The date of a restored state whose time has yet to advance. `None` for any other state.
    pub(crate) fn restored_date(&self) -> Option<WallTime> {
        self.restored
    }

    /// For a caller that lays changes over these records, and uses fuel for what comes of that.
    #[must_use]
    pub fn beneath_changes(&self) -> Reader {
        Reader { charges: false, ..self.clone() }
    }

    #[must_use]
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// The last entry of the log that this state holds.
    #[must_use]
    pub fn applied(&self) -> LogIndex {
        self.state.applied().index
    }

    /// The feature level whose rules apply to the group.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.state.feature_level()
    }

    /// The error for a record that cannot be read.
    #[must_use]
    pub fn corrupt(&self, record: &'static str) -> StoreFailure {
        self.state.corrupt(record)
    }

    /// The value of a record. The first byte of its name is the [`crate::Space`]. Clients may ask
    /// for names that are longer than any record's.
    ///
    /// # Errors
    /// If the engine fails, or the frame ends the request.
    pub fn get(&self, name: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let found = with_joined(&self.prefix, name, |key| match key.len() {
            ..=KEY_BYTES_MAX => self.state.snapshot().get(key),
            _ => Ok(None),
        })?;
        self.count(found.as_ref().map_or(0, Bytes::len))?;
        Ok(found)
    }

    /// The records from one name up to another, which is not included.
    pub fn scan(
        &self,
        from: &[u8],
        to: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + '_> {
        if from >= to {
            return Box::new(std::iter::empty());
        }
        let (from, to) = (self.key(from), self.key(to));
        let Some((from, to)) = bounds(&from, &to) else { return Box::new(std::iter::empty()) };
        let pairs = self.state.snapshot().scan(from, to);
        self.counted(pairs)
    }

    /// As `scan`, in descending order.
    pub fn scan_back(
        &self,
        from: &[u8],
        to: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + '_> {
        if from >= to {
            return Box::new(std::iter::empty());
        }
        let (from, to) = (self.key(from), self.key(to));
        let Some((from, to)) = bounds(&from, &to) else { return Box::new(std::iter::empty()) };
        let pairs = self.state.snapshot().scan_back(from, to);
        self.counted(pairs)
    }

    /// A scan that finds nothing counts too.
    fn counted<'a>(&'a self, pairs: Pairs<'a>) -> Pairs<'a> {
        if let Err(stopped) = self.count(0) {
            return Box::new(std::iter::once(Err(stopped)));
        }
        Box::new(pairs.map(|pair| {
            let (name, value) = named(pair?);
            self.count(name.len() + value.len())?;
            Ok((name, value))
        }))
    }

    fn count(&self, bytes: usize) -> Result<(), EngineError> {
        Ok(if self.charges { frame::charge_record(bytes) } else { frame::charge(0) }?)
    }

    fn key(&self, name: &[u8]) -> Bytes {
        self.state.layout().key(name[0], &name[1..])
    }
}

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;
type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The keys from one up to another, which is not included, as bounds that the engine takes. What
/// follows a key that is too long follows its beginning. `None` if there are no such keys.
fn bounds<'a>(from: &'a [u8], to: &'a [u8]) -> Option<Bounds<'a>> {
    let cut = |key: &'a [u8]| key.get(..KEY_BYTES_MAX).filter(|_| key.len() > KEY_BYTES_MAX);
    let first = cut(from).map_or(Bound::Included(from), Bound::Excluded);
    let last = cut(to).map_or(Bound::Excluded(to), Bound::Included);
    (cut(from).is_none() || cut(from) != cut(to)).then_some((first, last))
}

/// The name of a record, from its engine key.
fn named((mut key, value): Pair) -> Pair {
    key.advance(PREFIX_LENGTH - 1);
    (key, value)
}

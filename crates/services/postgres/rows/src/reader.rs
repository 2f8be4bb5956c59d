//! Reads the rows of a group as they were at one timestamp, on any thread.

use crate::commit::{Holder, Timestamp};
use crate::fence::Fence;
use crate::garbage::aside::can_be_aside;
use crate::key_layout::{self, ASIDE, DECISIONS, HELD_ROWS, NOW, PIECES};
use crate::limits::{KEY_BYTES_MAX, SHARED_STORAGES};
use crate::lock_mark::is_lock_mark;
use crate::main_record::MainRecord;
use crate::pledges::Pledges;
use crate::row_counts::RowCount;
use crate::shards::shard_table::ShardTable;
use crate::span::Span;
use crate::stages::{Stages, Versions, latest};
use crate::two_phase::held_transactions::{Held, decode_row, heads, holder_of_head};
use crate::two_phase::participant::Decision;
use crate::version::Version;
use bytes::{Buf, Bytes};
use clocks::GroupId;
use mutants::{Bug, planted};
use std::cmp::Ordering;
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, OnceLock};
use store::{DecodeError, Engine, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// The order in which rows are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Ascending,
    Descending,
}

/// Key and value.
pub type Row = (Bytes, Bytes);

/// Why rows cannot be read at a timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The horizon has passed the timestamp.
    TooOld,
    /// The group may still commit at the timestamp. [`crate::Command::Advance`] ends that.
    Behind,
    /// It depends on the outcome of this transaction what a row is at the timestamp.
    Held(Holder),
    /// The node must stop.
    Failed(StoreFailure),
}

impl From<StoreFailure> for ReadError {
    fn from(failure: StoreFailure) -> ReadError {
        ReadError::Failed(failure)
    }
}

impl From<store::EngineError> for ReadError {
    fn from(error: store::EngineError) -> ReadError {
        ReadError::Failed(error.into())
    }
}

/// A decision that the group keeps until all participants know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    pub transaction: u128,
    pub at: Timestamp,
    pub participants: Vec<GroupId>,
}

/// Holds a snapshot of the engine, so drop it soon. Another reader can go on at the same timestamp.
pub struct Reader {
    pub(crate) view: StateView,
    pub(crate) main: MainRecord,
    stages: OnceLock<Stages>,
    pub(crate) pledges: OnceLock<Pledges>,
}

impl Reader {
    /// The group's state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Reader, StoreFailure> {
        Reader::of(StateView::open(engine, group)?)
    }

    /// The state in a view.
    ///
    /// # Errors
    /// If this version cannot read it.
    pub fn of(view: StateView) -> Result<Reader, StoreFailure> {
        let main = MainRecord::decode(view.own_record().clone());
        let main = main.map_err(|_| view.corrupt("the main record of its rows"))?;
        Ok(Reader { view, main, stages: OnceLock::new(), pledges: OnceLock::new() })
    }

    pub(crate) fn has_stages(&self) -> bool {
        !self.main.stages.is_empty()
    }

    pub(crate) fn has_held(&self) -> bool {
        self.main.held > 0
    }

    pub(crate) fn heads(&self) -> Result<&Stages, StoreFailure> {
        if let Some(stages) = self.stages.get() {
            return Ok(stages);
        }
        let stages = Stages::open(&self.view, &self.main.stages)?;
        Ok(self.stages.get_or_init(|| stages))
    }

    /// A row whose value cannot be read, which only its user knows. The node must stop.
    #[must_use]
    pub fn corrupt(&self, record: &'static str) -> StoreFailure {
        self.view.corrupt(record)
    }

    /// The feature level whose rules the group follows.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.view.feature_level()
    }

    /// The last commit that this reader sees.
    #[must_use]
    pub fn clock(&self) -> Timestamp {
        self.main.clock
    }

    /// No transaction that is decided by now writes here after this. `None` while one is prepared:
    /// another group may have committed it at any later timestamp.
    #[must_use]
    pub fn last_decided(&self) -> Option<Timestamp> {
        (!self.has_held()).then_some(self.main.clock)
    }

    /// Versions that were replaced at or before this may be gone.
    #[must_use]
    pub fn horizon(&self) -> Timestamp {
        self.main.horizon
    }

    /// How often the group was restored or repaired, and so may have lost acknowledged commits.
    #[must_use]
    pub fn restores(&self) -> u32 {
        self.main.restores
    }

    /// Set while the group waits for a repair. Its rows may disagree with those of other groups.
    #[must_use]
    pub fn fence(&self) -> Option<Fence> {
        self.main.repair.fence
    }

    /// What [`crate::RepairCommand::SavePlan`] has stored.
    #[must_use]
    pub fn repair_plan(&self) -> &Bytes {
        &self.main.repair.plan
    }

    /// Whether the group has a decision on this transaction, and has not forgotten it.
    pub(crate) fn has_decided(&self, transaction: u128) -> Result<bool, StoreFailure> {
        let key = key_layout::decision(self.view.layout(), transaction);
        Ok(self.view.snapshot().get(&key)?.is_some())
    }

    /// The last commit of several groups here that this one has decided. Zero: there was none.
    pub(crate) fn decided_by(&self, group: GroupId) -> Timestamp {
        self.main.decided.get(&group).copied().unwrap_or_default()
    }

    /// The last commit with this participant whose decision was forgotten here, because all
    /// participants knew it.
    pub(crate) fn forgotten_for(&self, participant: GroupId) -> Timestamp {
        self.main.forgotten.get(&participant).copied().unwrap_or_default()
    }

    /// Nothing more will be written to these rows at or before this timestamp.
    ///
    /// Feeds and copies for moves go on from here, and need to know it of their own rows only. A
    /// prepared part that writes none of them does not count: it may stay for as long as another
    /// group has no majority. Not for the end of a move, which also waits for what has only read
    /// the rows ([`Reader::unresolved`]), nor for backups, which compare all prepared parts
    /// (`refounding`).
    ///
    /// # Errors
    /// If the engine fails.
    pub fn settled(&self, rows: &Span) -> Result<Timestamp, StoreFailure> {
        let unfolded = self.first_unfolded(rows)?;
        let mut settled = unfolded.map_or(self.main.clock, |at| Timestamp(at.0 - 1));
        for held in self.held_rows(rows, |_| true) {
            let (_, prepared) = held?;
            settled = settled.min(Timestamp(prepared.0 - 1));
        }
        Ok(settled)
    }

    /// Shared rows are the same at every timestamp from this one to [`Reader::clock`], in all
    /// groups.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn shared_since(&self) -> Result<Timestamp, StoreFailure> {
        Ok(if self.holds_shared_rows()? { self.main.clock } else { self.main.shared })
    }

    /// The last commit of shared rows that is resolved here.
    #[must_use]
    pub fn last_shared_commit(&self) -> Timestamp {
        self.main.shared
    }

    /// Whether a change of shared rows is prepared here. Another group may have committed it at a
    /// later timestamp than this one has reached.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn holds_shared_rows(&self) -> Result<bool, StoreFailure> {
        if self.main.held == 0 {
            return Ok(false);
        }
        for storage in SHARED_STORAGES {
            if self.holder(&Span::prefix(&storage.to_be_bytes()), self.main.clock)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The transactions that are prepared here, and the earliest timestamp of each.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn held(&self) -> Result<Vec<(Holder, Timestamp)>, StoreFailure> {
        self.decode_heads(holder_of_head)
    }

    /// A prepared transaction that has read or will write some of these rows, and can commit at
    /// this timestamp or before.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn unresolved(&self, rows: &Span, at: Timestamp) -> Result<Option<Holder>, StoreFailure> {
        for held in self.parts()? {
            if held.prepared <= at && held.reads.iter().any(|read| read.meets(rows)) {
                return Ok(Some(held.holder));
            }
        }
        for held in self.held_rows(rows, |_| true) {
            let (holder, prepared) = held?;
            if prepared <= at {
                return Ok(Some(holder));
            }
        }
        Ok(None)
    }

    /// The prepared parts.
    pub(crate) fn parts(&self) -> Result<Vec<Held>, StoreFailure> {
        self.decode_heads(Held::decode)
    }

    fn decode_heads<T>(
        &self,
        decode: impl Fn(Bytes) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, StoreFailure> {
        if self.main.held == 0 {
            return Ok(Vec::new());
        }
        let corrupt = |_| self.view.corrupt("a held transaction");
        heads(&self.view)?.into_iter().map(|head| decode(head).map_err(corrupt)).collect()
    }

    /// The committed transactions that some participants may not know to be committed.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn committed(&self) -> Result<Vec<Committed>, StoreFailure> {
        let mut all = Vec::new();
        let bounds = self.view.layout().space_bounds(DECISIONS);
        let (from, to) = as_slices(&bounds);
        for pair in self.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let corrupt = || self.view.corrupt("a decision");
            let decision = Decision::decode(record).map_err(|_| corrupt())?;
            if let Decision::Committed { at, participants } = decision {
                let transaction = key[PREFIX_LENGTH..].try_into().map_err(|_| corrupt())?;
                let transaction = u128::from_be_bytes(transaction);
                all.push(Committed { transaction, at, participants });
            }
        }
        Ok(all)
    }

    /// In the first group with rows: the other ones.
    #[must_use]
    pub fn groups(&self) -> &[GroupId] {
        &self.main.groups
    }

    /// Changes whenever [`Reader::shards`] does.
    #[must_use]
    pub fn places(&self) -> u32 {
        self.main.places
    }

    /// The rows that have moved, here or away.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn shards(&self) -> Result<ShardTable, StoreFailure> {
        ShardTable::open(&self.view)
    }

    /// The last change of a row, also one that is only prepared. Zero if the row never existed, or
    /// was deleted long ago.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn changed_at(&self, key: &[u8]) -> Result<Timestamp, StoreFailure> {
        let row = || Span::key(&Bytes::copy_from_slice(key));
        if self.main.held > 0
            && let Some((_, prepared)) = self.holder(&row(), Timestamp(u64::MAX))?
        {
            return Ok(prepared);
        }
        let newest = self.over_stages(key, self.newest(key)?, Timestamp(u64::MAX))?;
        Ok(newest.map_or(Timestamp(0), |version| version.at))
    }

    /// A transaction that will write to this span, and can commit at `at` or before.
    pub(crate) fn holder(
        &self,
        span: &Span,
        at: Timestamp,
    ) -> Result<Option<(Holder, Timestamp)>, StoreFailure> {
        if planted(Bug::HeldRowsRead) {
            return Ok(None);
        }
        let is_early = |held: &Result<(_, Timestamp), _>| match held {
            Ok((_, prepared)) => *prepared <= at,
            Err(_) => true,
        };
        // Lock marks change no row, so readers pass them.
        self.held_rows(span, |key| !is_lock_mark(key)).find(is_early).transpose()
    }

    /// For each key of a span that counts, and that a prepared transaction will write: the
    /// transaction, and its earliest timestamp.
    fn held_rows(
        &self,
        span: &Span,
        counts: fn(&[u8]) -> bool,
    ) -> impl Iterator<Item = Result<(Holder, Timestamp), StoreFailure>> {
        let pairs = (self.main.held > 0).then(|| {
            let (layout, span) = (self.view.layout(), span.with_short_bounds());
            let bound = |key| layout.key(HELD_ROWS, key);
            let bounds = (Bound::Included(bound(&span.start)), Bound::Excluded(bound(&span.end)));
            let (from, to) = as_slices(&bounds);
            self.view.snapshot().scan(from, to)
        });
        let decode = |record| decode_row(record).map_err(|_| self.view.corrupt("a held row"));
        let staged = match self.main.held > 0 && self.has_stages() {
            true => self.prepared_stages(span).map_or_else(
                |failure| vec![Err(failure)],
                |prepared| prepared.into_iter().map(Ok).collect(),
            ),
            false => Vec::new(),
        };
        let pairs = pairs.into_iter().flatten().filter(move |pair| match pair {
            Ok((key, _)) => counts(&key[PREFIX_LENGTH..]),
            Err(_) => true,
        });
        staged.into_iter().chain(pairs.map(move |pair| decode(pair?.1)))
    }

    fn check_held(&self, span: &Span, at: Timestamp) -> Result<(), ReadError> {
        match self.holder(span, at)? {
            Some((holder, _)) => Err(ReadError::Held(holder)),
            None => Ok(()),
        }
    }

    /// The value of a row at a timestamp.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn get(&self, key: &[u8], at: Timestamp) -> Result<Option<Bytes>, ReadError> {
        self.check(at)?;
        if self.main.held > 0 {
            self.check_held(&Span::key(&Bytes::copy_from_slice(key)), at)?;
        }
        match self.newest_at(key, at)? {
            Some(version) => Ok(self.seen(key, version, at)?),
            None => Ok(None),
        }
    }

    /// The first `limit` rows of a span at a timestamp. Fewer mean that there are no more.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn scan(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
        at: Timestamp,
    ) -> Result<Vec<Row>, ReadError> {
        let scan =
            |span: &Span| self.first_rows(self.newest_versions(span, direction, at), limit, at);
        let key_at = |rows: &Vec<Row>, position: usize| Some(rows.get(position)?.0.clone());
        self.checked_scan(span, direction, limit, at, scan, key_at)
    }

    /// The keys of the first `limit` pieces in a span at a timestamp. Fewer mean that there are no
    /// more.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn piece_keys(
        &self,
        span: &Span,
        limit: usize,
        at: Timestamp,
    ) -> Result<Vec<Bytes>, ReadError> {
        self.check(at)?;
        let span = span.with_short_bounds();
        if span.is_empty() {
            return Ok(Vec::new());
        }
        self.check_held(&span, at)?;
        let versions = self.layered_versions(PIECES, &span, Direction::Ascending, at)?;
        let pieces = self.first_rows(versions, limit, at)?;
        Ok(pieces.iter().map(|(key, _)| Bytes::copy_from_slice(key)).collect())
    }

    fn first_rows(
        &self,
        versions: Versions<'_>,
        limit: usize,
        at: Timestamp,
    ) -> Result<Vec<Row>, StoreFailure> {
        let seen = |pair: Result<(Bytes, Version), StoreFailure>| {
            let (key, newest) = pair?;
            Ok(self.seen(&key, newest, at)?.map(|value| (key, value)))
        };
        versions.map(seen).filter_map(Result::transpose).take(limit).collect()
    }

    /// The rows of a span, if they can be read at the timestamp. `scan` finds them, unless some lie
    /// in a stage.
    pub(crate) fn checked_scan<Rows: From<Vec<Row>>>(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
        at: Timestamp,
        scan: impl FnOnce(&Span) -> Result<Rows, StoreFailure>,
        key_at: impl FnOnce(&Rows, usize) -> Option<Bytes>,
    ) -> Result<Rows, ReadError> {
        self.check(at)?;
        let span = span.with_short_bounds();
        if span.is_empty() || limit == 0 {
            return Ok(Vec::new().into());
        }
        let rows = match self.is_layered(&span, at)? {
            true => self
                .first_rows(self.layered_versions(NOW, &span, direction, at)?, limit, at)?
                .into(),
            false => scan(&span)?,
        };
        if self.main.held > 0 {
            self.check_held(&direction.until(span, key_at(&rows, limit - 1)), at)?;
        }
        Ok(rows)
    }

    /// The key and the newest version of each row in a span, with the deletions that matter to a
    /// reader at `at`.
    pub(crate) fn newest_versions(
        &self,
        span: &Span,
        direction: Direction,
        at: Timestamp,
    ) -> Versions<'_> {
        let versions = |space| Box::new(self.newest_in(space, span, direction));
        match self.needs_aside(at) && !planted(Bug::AsideSkipped) {
            true => latest(versions(NOW), versions(ASIDE), direction),
            false => versions(NOW),
        }
    }

    /// The same for the rows and their pieces, ascending, and for any reader.
    pub(crate) fn newest_with_pieces(&self, span: &Span) -> Versions<'_> {
        let direction = Direction::Ascending;
        let pieces = Box::new(self.newest_in(PIECES, span, direction));
        latest(self.newest_versions(span, direction, self.horizon()), pieces, direction)
    }

    /// The versions in one of these spaces.
    pub(crate) fn newest_in(
        &self,
        space: u8,
        span: &Span,
        direction: Direction,
    ) -> impl Iterator<Item = Result<(Bytes, Version), StoreFailure>> + use<'_> {
        let pairs = (!span.is_empty()).then(|| {
            let bounds = key_layout::in_space(self.view.layout(), space, span);
            let (from, to) = as_slices(&bounds);
            match direction {
                Direction::Ascending => self.view.snapshot().scan(from, to),
                Direction::Descending => self.view.snapshot().scan_back(from, to),
            }
        });
        pairs.into_iter().flatten().map(|pair| {
            let (mut key, record) = pair?;
            key.advance(PREFIX_LENGTH);
            let newest = Version::newest(&key, record).map_err(|_| self.view.corrupt("a row"))?;
            Ok((key, newest))
        })
    }

    /// Lends what [`Reader::newest_versions`] returns, as long as `wants_more` says so. The span
    /// has no staged writes.
    pub(crate) fn visit_newest(
        &self,
        span: &Span,
        direction: Direction,
        at: Timestamp,
        mut wants_more: impl FnMut(&[u8], Version<&[u8]>) -> Result<bool, StoreFailure>,
    ) -> Result<(), StoreFailure> {
        if span.is_empty() {
            return Ok(());
        }
        if at < self.main.aside_until {
            for pair in self.newest_versions(span, direction, at) {
                let (key, version) = pair?;
                if !wants_more(&key, version.as_borrowed())? {
                    break;
                }
            }
            return Ok(());
        }
        let [start, end] = [&span.start, &span.end].map(|key| self.view.layout().key(NOW, key));
        let (from, to) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
        let first = match direction {
            Direction::Ascending => Ordering::Less,
            Direction::Descending => Ordering::Greater,
        };
        let mut result = Ok(());
        self.view.snapshot().visit(from, to, first, &mut |key, record| {
            let version = Version::borrowed(key, record).map_err(|_| self.view.corrupt("a row"));
            match version.and_then(|version| wants_more(&key[PREFIX_LENGTH..], version)) {
                Ok(true) => return ControlFlow::Continue(()),
                ended => result = ended.map(drop),
            }
            ControlFlow::Break(())
        })?;
        result
    }

    /// Number and size of a storage's rows, as of the last commit.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn count(&self, storage: u32) -> Result<RowCount, StoreFailure> {
        let key = key_layout::counts(self.view.layout(), storage.to_be_bytes());
        let record = self.view.snapshot().get(&key)?;
        let count = record.map_or(Ok(RowCount::default()), RowCount::decode);
        self.with_unfolded(storage, count.map_err(|_| self.view.corrupt("a count of rows"))?)
    }

    pub(crate) fn check(&self, at: Timestamp) -> Result<(), ReadError> {
        if at > self.main.clock && !planted(Bug::GroupsReadBehind) {
            return Err(ReadError::Behind);
        }
        if at < self.main.horizon { Err(ReadError::TooOld) } else { Ok(()) }
    }

    /// A row's newest version, unless it is a deletion that the horizon has passed.
    pub(crate) fn newest(&self, key: &[u8]) -> Result<Option<Version>, StoreFailure> {
        self.newest_for(key, self.horizon())
    }

    /// A row's newest version, unless it is a deletion that does not matter to a reader at `at`.
    pub(crate) fn newest_for(
        &self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<Option<Version>, StoreFailure> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        let (state, layout) = (self.view.snapshot(), self.view.layout());
        let mut record = state.get(&key_layout::now(layout, key))?;
        if record.is_none() && self.needs_aside(at) && can_be_aside(key) {
            record = state.get(&key_layout::aside(layout, key))?;
        }
        Version::found(key, record).map_err(|_| self.view.corrupt("a row"))
    }

    /// Reads a version that was replaced.
    pub(crate) fn version(&self, record: Bytes) -> Result<Version, StoreFailure> {
        Version::decode(record).map_err(|_| self.view.corrupt("a row"))
    }

    /// The size of a row's value at a timestamp, whatever is prepared.
    pub(crate) fn size_at(&self, key: &[u8], at: Timestamp) -> Result<Option<usize>, StoreFailure> {
        let Some(newest) = self.newest_at(key, at)? else { return Ok(None) };
        Ok(self.seen(key, newest, at)?.map(|value| value.len()))
    }

    /// The value at `at` of the row whose newest version this is.
    pub(crate) fn seen(
        &self,
        key: &[u8],
        newest: Version,
        at: Timestamp,
    ) -> Result<Option<Bytes>, StoreFailure> {
        if newest.at <= at { Ok(newest.value) } else { self.seen_before(key, &newest, at) }
    }

    /// The same, if that version is later than `at`.
    pub(crate) fn seen_before<Value>(
        &self,
        key: &[u8],
        newest: &Version<Value>,
        at: Timestamp,
    ) -> Result<Option<Bytes>, StoreFailure> {
        if !newest.replaced_another {
            return Ok(None);
        }
        Ok(self.replaced_version(key, at)?.and_then(|version| version.value))
    }

    /// The latest of a row's replaced versions up to `at`.
    pub(crate) fn replaced_version(
        &self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<Option<Version>, StoreFailure> {
        let bounds = key_layout::past_until(self.view.layout(), key, at);
        let (from, to) = as_slices(&bounds);
        let pair = self.view.snapshot().scan(from, to).next().transpose()?;
        pair.map(|(_, record)| self.version(record)).transpose()
    }
}

impl Direction {
    /// The part of a span that was read, up to the last row if there may be more.
    pub(crate) fn until(self, span: Span, last: Option<Bytes>) -> Span {
        match (last, self) {
            (None, _) => span,
            (Some(last), Direction::Ascending) => Span { end: Span::key(&last).end, ..span },
            (Some(last), Direction::Descending) => Span { start: last, ..span },
        }
    }
}

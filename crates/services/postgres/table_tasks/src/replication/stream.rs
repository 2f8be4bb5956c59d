//! Change Stream: reads a change log from a slot's position on, in the order of its commits.
//!
//! It reads this member's copy of the log's group, up to the timestamp before which nothing can
//! commit any more. Transactions that share a timestamp are sent as one. They cannot have written
//! the same row.
//!
//! Invariant: it ends with an error rather than pass a row that the log no longer has.

use super::HeldSlot;
use super::held_slot::Progress;
use super::log_view::{LogPlace, LogView};
use crate::Tables;
use crate::limits::{BOUNDARIES_MAX, LOG_POLL, STREAM_BATCH_BYTES, STREAM_IDLE};
use bytes::Bytes;
use clocks::LogIndex;
use mutants::{Bug, Threshold, planted};
use sql_replication::{
    ChangeLog, Encoder, Loss, Lsn, Message, Position, SlotError, StreamError, pack_time,
};
use sql_rows::Timestamp;
use std::collections::VecDeque;
use std::sync::Arc;
use store::StoreFailure;
use tasks::SharedHost;
use tasks::join::first_of;

pub struct ChangeStream {
    host: SharedHost,
    tables: Arc<Tables>,
    slot: HeldSlot,
    place: LogPlace,
    /// Another thread has it during a read.
    cursor: Arc<std::sync::Mutex<Cursor>>,
    /// Positions that the slot can move to once they are confirmed, ascending.
    boundaries: VecDeque<Position>,
    position: Position,
    /// The last entry of the log's group that this member had applied before the last read.
    seen: LogIndex,
    is_behind: bool,
}

struct Cursor {
    log: ChangeLog,
    /// Behind the last whole commit that was read.
    position: Position,
    /// Commits that end at or before this are passed.
    from: u64,
    /// The next commits with their unread rows, up to `indexed_until`.
    commits: VecDeque<(Timestamp, VecDeque<Bytes>)>,
    indexed_until: Timestamp,
    /// If the first commit is begun: where its next row lies.
    next_row: Option<u64>,
    /// `None` stops at the first commit that is not passed.
    encoder: Option<Encoder>,
}

/// Whether there may be more to read at once.
type Read = Result<bool, SlotError>;

impl Tables {
    /// The stream of a slot. It has the commits that end behind `from` and the confirmed position.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn open_stream(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, slot): (u32, HeldSlot),
        from: Lsn,
        publications: Vec<String>,
    ) -> Result<ChangeStream, SlotError> {
        let (end, log) = self.end_of_log(host, database).await?;
        let log = log.ok_or_else(|| "the database has no publication".to_owned())?;
        if from > end {
            return Err(SlotError::Ahead(end));
        }
        let encoder = Some(Encoder::new(publications));
        Ok(ChangeStream::new((host, self), slot, log, (from, encoder)))
    }

    /// Confirms all commits up to a position, or up to the end of the log. Returns the position.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn advance_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, slot): (u32, HeldSlot),
        to: Lsn,
    ) -> Result<Lsn, SlotError> {
        let (end, log) = self.end_of_log(host, database).await?;
        let Some(log) = log else { return Ok(Lsn(slot.progress().restart.at.0)) };
        let (to, confirmed) = (to.min(end), log.lsn(slot.progress().confirmed));
        if to < confirmed {
            return Err(SlotError::Behind(confirmed));
        }
        let mut stream = ChangeStream::new((host, self), slot, log, (to, None));
        while stream.position() < to && !crate::lock(&stream.cursor).is_stopped() {
            stream.read().await?;
            stream.changed().await;
        }
        let progress = Progress { restart: stream.position, confirmed: log.bytes_before(to) };
        stream.slot.set_progress(progress);
        stream.slot.save().await.map(|()| to)
    }
}

impl ChangeStream {
    fn new(
        (host, tables): (&SharedHost, &Arc<Tables>),
        slot: HeldSlot,
        log: ChangeLog,
        (from, encoder): (Lsn, Option<Encoder>),
    ) -> ChangeStream {
        let Progress { restart: position, confirmed } = slot.progress();
        let cursor = Cursor {
            log,
            position,
            from: confirmed.max(log.bytes_before(from)),
            commits: VecDeque::new(),
            indexed_until: position.at,
            next_row: None,
            encoder,
        };
        ChangeStream {
            host: Arc::clone(host),
            tables: Arc::clone(tables),
            slot,
            place: LogPlace::of(log),
            cursor: Arc::new(cursor.into()),
            boundaries: VecDeque::new(),
            position,
            seen: 0,
            is_behind: true,
        }
    }

    #[must_use]
    pub fn slot(&self) -> &HeldSlot {
        &self.slot
    }

    /// All transactions that end at or before this position were returned or passed.
    #[must_use]
    pub fn position(&self) -> Lsn {
        self.place.log.lsn(self.position.bytes)
    }

    /// The next messages, which may be none. They can end within a transaction. The stream has to
    /// end if this future is dropped.
    ///
    /// # Errors
    /// See [`SlotError`]. The stream has to end.
    pub async fn read(&mut self) -> Result<Vec<Message>, SlotError> {
        self.slot.check()?;
        self.seen = self.place.group.map_or(0, |group| self.host.visible(group));
        let cursor = Arc::clone(&self.cursor);
        let read = move |view: &LogView<'_>| crate::lock(&cursor).read(view);
        let read = self.place.look((&*self.host, &self.tables), read).await?;
        self.is_behind = read.transpose()?.unwrap_or(false);
        let mut cursor = crate::lock(&self.cursor);
        if cursor.position.bytes > self.position.bytes {
            if self.boundaries.len() >= BOUNDARIES_MAX {
                self.boundaries.pop_back();
            }
            self.boundaries.push_back(cursor.position);
        }
        self.position = cursor.position;
        Ok(cursor.encoder.as_mut().map(Encoder::take).unwrap_or_default())
    }

    /// Returns when another read may find more, or the slot should be checked again.
    pub async fn changed(&self) {
        if self.is_behind {
            return;
        }
        // A busy group does not wake it with each commit.
        self.host.pause(LOG_POLL).await;
        if let Some(group) = self.place.group.filter(|group| self.host.engine().holds(*group)) {
            first_of(self.host.applied_beyond(group, self.seen), self.host.pause(STREAM_IDLE))
                .await;
        }
    }

    /// The subscriber has stored all transactions that end at or before this position.
    pub fn confirm(&mut self, lsn: Lsn) {
        let mut progress = self.slot.progress();
        let bytes = self.place.log.bytes_before(lsn).min(self.position.bytes);
        progress.confirmed = progress.confirmed.max(bytes);
        let is_passed = |boundary: &mut Position| {
            boundary.bytes <= progress.confirmed || planted(Bug::UnconfirmedTrimmed)
        };
        while let Some(boundary) = self.boundaries.pop_front_if(is_passed) {
            progress.restart = boundary;
        }
        self.slot.set_progress(progress);
    }
}

impl Cursor {
    fn is_stopped(&self) -> bool {
        self.encoder.is_none() && !self.commits.is_empty()
    }

    fn read(&mut self, view: &LogView<'_>) -> Result<Read, StoreFailure> {
        if view.head().trimmed_until > self.position.at {
            return Ok(Err(SlotError::Lost(Loss::Limit)));
        }
        let settled = view.settled()?;
        if self.commits.is_empty() {
            let index = view.index(self.indexed_until, settled)?;
            let commits = index.commits.into_iter();
            self.commits = commits.map(|(at, keys)| (at, keys.into_iter().collect())).collect();
            self.indexed_until = index.until;
        }
        let mut room = Threshold::FeedBytes.of(STREAM_BATCH_BYTES) as u64;
        while !self.commits.is_empty() && room > 0 {
            match self.read_commit(view, &mut room)? {
                Ok(()) if room == 0 && self.encoder.is_none() => return Ok(Ok(false)),
                Ok(()) => {}
                Err(error) => return Ok(Err(error)),
            }
        }
        if self.commits.is_empty() {
            self.position.at = self.indexed_until;
        }
        Ok(Ok(!self.commits.is_empty() || self.indexed_until < settled))
    }

    /// Reads as much of the first commit as there is room for.
    fn read_commit(
        &mut self,
        view: &LogView<'_>,
        room: &mut u64,
    ) -> Result<Result<(), SlotError>, StoreFailure> {
        let (at, keys) = self.commits.front_mut().expect("there is one");
        let (log, at, mut next) = (self.log, *at, self.next_row.unwrap_or(self.position.bytes));
        let end = next + keys.iter().map(|key| ChangeLog::weight(key)).sum::<u64>();
        if end > self.from {
            let Some(encoder) = &mut self.encoder else {
                *room = 0;
                return Ok(Ok(()));
            };
            while let Some(key) = keys.pop_front_if(|_| *room > 0) {
                let Some(row) = view.reader.last_value(&key)? else {
                    return Ok(Err("a row of the change log is missing".to_owned().into()));
                };
                if self.next_row.is_none() {
                    // Subscribers take ids below 3 for special ones.
                    encoder.begin(log.lsn(end), pack_time(&row), (at.0 as u32).max(3));
                }
                if let Err(error) = encoder.add(log.lsn(next), row) {
                    return Ok(Err(failure(error)));
                }
                let weight = ChangeLog::weight(&key);
                (next, *room) = (next + weight, room.saturating_sub(weight));
                self.next_row = Some(next);
            }
            if !keys.is_empty() {
                return Ok(Ok(()));
            }
            if let Err(error) = encoder.commit() {
                return Ok(Err(failure(error)));
            }
        }
        self.commits.pop_front();
        (self.position, self.next_row) = (Position { at, bytes: end }, None);
        Ok(Ok(()))
    }
}

fn failure(error: StreamError) -> SlotError {
    match error {
        StreamError::Damaged(why) => format!("the change log is damaged: {why}").into(),
        StreamError::ColumnLists(table) => SlotError::Unsupported(format!(
            "cannot use different column lists for the table with OID {table} in different \
             publications"
        )),
    }
}

//! Notices: how members learn that a client who waits at them is served, or that a run has changed.
//!
//! They are records like all others, so a member that reads one finds what it names. Only the last
//! ones are kept. A member that missed some has its clients ask again. Tasks for its workers would
//! be lost until their time is up, so those are kept apart if the member has not heard them.

use crate::exchange::{Notice, Served};
use crate::limits::{NOTICES_BYTES, NOTICES_KEPT, UNHEARD_MS};
use crate::names::{self, last_number};
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use std::collections::VecDeque;
use store::{StoreFailure, after_prefix};
use structures::Reader;

/// What a member has missed or has to tell.
#[derive(Debug, Default)]
pub struct NoticeBatch {
    /// Everything up to this decision is known now.
    pub seen: u64,
    /// Some are gone, but for their tasks.
    pub missed: bool,
    pub notices: Vec<Notice>,
}

/// The notices since a decision. There may be more if `seen` is not the state's last decision.
///
/// # Errors
/// The node must stop.
pub fn since(reader: &Reader, seen: u64) -> Result<NoticeBatch, StoreFailure> {
    let last = reader.progress().number;
    let mut batch = NoticeBatch { seen: last, ..NoticeBatch::default() };
    if seen >= last {
        return Ok(batch);
    }
    for pair in reader.scan(&names::notice(seen + 1), &after_prefix(names::NOTICES)) {
        let kept = Kept::decode(pair?.1).map_err(|_| reader.corrupt("a notice"))?;
        batch.missed |= kept.forgotten > seen;
        batch.notices.extend(kept.notice);
    }
    if batch.missed {
        for pair in reader.scan(&names::unheard(seen + 1), &after_prefix(names::UNHEARD)) {
            batch.notices.push(Notice::decode(pair?.1).map_err(|_| reader.corrupt("a notice"))?);
        }
    }
    Ok(batch)
}

#[derive(Clone, PartialEq, Message)]
struct Kept {
    #[prost(message, optional, tag = "1")]
    notice: Option<Notice>,
    /// Notices up to this decision had been deleted by then.
    #[prost(uint64, tag = "2")]
    forgotten: u64,
}

/// The notices that are kept, as the leader knows them.
#[derive(Debug, Default)]
pub(crate) struct NoticeBoard {
    /// The oldest first.
    kept: VecDeque<Entry>,
    bytes: usize,
    forgotten: u64,
}

#[derive(Debug)]
struct Entry {
    decision: u64,
    bytes: usize,
    /// What the notice gives to workers.
    tasks: Vec<Served>,
}

/// What a decision does to the notices, if it counts.
#[derive(Debug, Default)]
pub(crate) struct Posted {
    deleted: usize,
    added: Option<Entry>,
}

impl Entry {
    fn of(decision: u64, bytes: usize, notice: Option<Notice>) -> Entry {
        let mut tasks = notice.unwrap_or_default().served;
        tasks.retain(|served| served.answer.as_ref().is_some_and(|one| !one.given.is_empty()));
        Entry { decision, bytes, tasks }
    }

    /// Deletes the notice, and keeps those of its tasks that have not been heard.
    fn delete(&self, work: &mut Work<'_>) {
        work.draft.delete(names::notice(self.decision));
        let is_unheard = |task: &&Served| !work.lines.has_seen(task.face, self.decision);
        let served: Vec<Served> = self.tasks.iter().filter(is_unheard).cloned().collect();
        if !served.is_empty() && work.has_level_5() {
            let name = names::unheard(self.decision);
            work.put(name.clone(), &Notice { served, ..Notice::default() });
            work.expire(name, 0, 0, work.now_ms + UNHEARD_MS);
        }
    }
}

impl NoticeBoard {
    pub(crate) fn open(reader: &Reader) -> Result<NoticeBoard, StoreFailure> {
        let mut board = NoticeBoard::default();
        for pair in reader.scan(names::NOTICES, &after_prefix(names::NOTICES)) {
            let (name, record) = pair?;
            let (bytes, kept) = (record.len(), Kept::decode(record).unwrap_or_default());
            let added = Some(Entry::of(last_number(&name), bytes, kept.notice));
            board.learn(Posted { deleted: 0, added });
            board.forgotten = kept.forgotten;
        }
        Ok(board)
    }

    /// Logs what a decision tells, and deletes the oldest notices if there are too many.
    pub(crate) fn post(&self, work: &mut Work<'_>, decision: u64) {
        let notice = std::mem::take(&mut work.notice);
        if notice == Notice::default() {
            return;
        }
        let (mut deleted, mut bytes, mut forgotten) = (0, self.bytes, self.forgotten);
        for oldest in &self.kept {
            if self.kept.len() - deleted < NOTICES_KEPT && bytes <= NOTICES_BYTES {
                break;
            }
            oldest.delete(work);
            (deleted, bytes, forgotten) = (deleted + 1, bytes - oldest.bytes, oldest.decision);
        }
        let kept = Kept { notice: Some(notice), forgotten };
        let record: Bytes = kept.encode_to_vec().into();
        let added = Some(Entry::of(decision, record.len(), kept.notice));
        work.lines.learned.posted = Posted { deleted, added };
        work.draft.put(names::notice(decision), record);
    }

    /// The decision is logged.
    pub(crate) fn learn(&mut self, posted: Posted) {
        for oldest in self.kept.drain(..posted.deleted) {
            (self.bytes, self.forgotten) = (self.bytes - oldest.bytes, oldest.decision);
        }
        self.bytes += posted.added.as_ref().map_or(0, |added| added.bytes);
        self.kept.extend(posted.added);
    }
}

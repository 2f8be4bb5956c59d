//! The log machine's part in backups: it holds and releases the high-water mark for a cut, and
//! reads committed entries back.
//!
//! Invariant: a hold ends by itself, so a coordinator that dies delays commits only for its lapse.

use super::{LogMachine, LogReader};
use crate::applier::to_apply;
use crate::limits::{CUT_REQUESTS_MAX, HOLD_MAX};
use crate::{
    ApplierEvent, CutAsk, CutReply, LogEffect, Reply, RequestError, RequestId, StateAtCut,
};
use clocks::{GroupId, LogIndex, LogPosition, Monotonic};
use consensus::{Committed, Entry, ReadToken};
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use store::Refusal;
use wal::Disk;

/// The requests of backups in one group.
#[derive(Default)]
pub(crate) struct Cuts {
    /// By attempt.
    holds: BTreeMap<u64, Hold>,
    releases: BTreeMap<RequestId, Release>,
    /// The deadlines of all requests that wait, for a release or for the disk.
    waiting: BTreeMap<RequestId, Monotonic>,
    /// The archive needs the entries after this one.
    pub(super) archived: LogIndex,
}

struct Hold {
    last: LogPosition,
    until: Monotonic,
}

struct Release {
    mark: LogPosition,
    /// The read that confirms the leadership, until it has.
    unconfirmed: Option<ReadToken>,
    is_handed_over: bool,
    state: Option<StateAtCut>,
}

impl Cuts {
    pub(crate) fn is_idle(&self) -> bool {
        self.holds.is_empty() && self.waiting.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        if self.is_idle() {
            return None;
        }
        self.holds.values().map(|hold| hold.until).chain(self.waiting.values().copied()).min()
    }

    /// Ends a batch for the applier at the next mark whose state is wanted.
    pub(super) fn truncate(&self, entries: &mut Vec<Entry>) {
        for Release { mark, .. } in self.releases.values() {
            if let Ok(last) = entries.binary_search_by_key(mark, |entry| entry.position) {
                entries.truncate(last + 1);
            }
        }
    }
}

impl LogMachine {
    pub(super) fn on_cut_request(
        &mut self,
        request: RequestId,
        group: GroupId,
        ask: CutAsk,
        deadline: Monotonic,
        now: Monotonic,
        disk: &mut dyn Disk,
    ) {
        let Some(log) = self.groups.get_mut(&group) else {
            return self.reply(request, Err(RequestError::Refused(Refusal::WRONG_GROUP)));
        };
        if log.cuts.holds.len() + log.cuts.waiting.len() >= CUT_REQUESTS_MAX {
            return self.reply(request, Err(RequestError::Overloaded));
        }
        log.cuts.waiting.insert(request, deadline);
        let answer = match ask {
            CutAsk::Hold { .. } | CutAsk::Release { .. } if !log.raft.has_committed_own_term() => {
                Err(RequestError::NotLeader)
            }
            CutAsk::Hold { attempt, lapse } => {
                let (last, until) = (log.raft.last_position(), now.after(lapse.min(HOLD_MAX)));
                log.cuts.holds.insert(attempt, Hold { last, until });
                self.limit_commits(group, now);
                Ok(CutReply::Held(last))
            }
            CutAsk::Release { attempt } => return self.release(request, group, attempt, now),
            CutAsk::ReadLog { max_bytes, .. } | CutAsk::InspectLog { max_bytes, .. } => {
                match self.find_entries(group, &ask) {
                    Ok(Some(Committed::OnDisk { from, to })) => {
                        let reader = LogReader::Backup(request, from..=to);
                        return self.read_log(group, reader, from, max_bytes, now, disk);
                    }
                    Ok(Some(Committed::Entries(entries))) => Ok(entries_reply(entries)),
                    Ok(Some(Committed::Nothing)) => Ok(CutReply::Entries(Vec::new())),
                    Ok(None) => Ok(CutReply::EntriesLost),
                    Err(error) => Err(error),
                }
            }
            CutAsk::CheckFenced if self.fence.is_set && !self.has_writes() => Ok(CutReply::Noted),
            CutAsk::CheckFenced => Err(RequestError::Behind),
            CutAsk::Archived(indexes) => {
                for log in self.groups.values_mut() {
                    log.cuts.archived = indexes.get(&log.group).copied().unwrap_or(0);
                }
                Ok(CutReply::Noted)
            }
        };
        self.answer_cut(request, group, answer);
    }

    /// Whether this node may still acknowledge a change of data.
    fn has_writes(&self) -> bool {
        self.groups.values().any(|log| {
            let mut sent =
                log.waiting.sequences().into_iter().filter_map(|it| log.waiting.find(it));
            log.admission.queued() > 0 || sent.any(|(command, _)| command.changes_data())
        })
    }

    fn release(&mut self, request: RequestId, group: GroupId, attempt: u64, now: Monotonic) {
        let log = self.log(group);
        let mark = log.raft.committed_position();
        let unconfirmed = (!planted(Bug::CutLeaderUnconfirmed)).then(|| log.new_read_token());
        let is_refused = unconfirmed.is_some_and(|token| log.raft.read_index(now, token).is_err());
        let release = Release { mark, unconfirmed, is_handed_over: false, state: None };
        log.cuts.releases.insert(request, release);
        log.cuts.holds.remove(&attempt);
        if is_refused {
            self.answer_cut(request, group, Err(RequestError::Overloaded));
        }
        self.limit_commits(group, now);
        self.inspect_released_marks(group);
    }

    fn find_entries(
        &self,
        group: GroupId,
        ask: &CutAsk,
    ) -> Result<Option<Committed>, RequestError> {
        let log = &self.groups[&group];
        match *ask {
            CutAsk::ReadLog { after, through, max_bytes } => {
                self.find_committed(group, after, through, max_bytes)
            }
            CutAsk::InspectLog { from, max_bytes } if !log.is_leaving() => {
                let (first, last) = (log.raft.first_index(), log.raft.last_position().index);
                Ok(Some(log.raft.entries(from.max(first), last, max_bytes)))
            }
            _ => Ok(None),
        }
    }

    /// Where the entries between two positions are. `None` if this log does not have them.
    fn find_committed(
        &self,
        group: GroupId,
        after: LogPosition,
        through: Option<LogPosition>,
        max_bytes: usize,
    ) -> Result<Option<Committed>, RequestError> {
        let log = &self.groups[&group];
        let committed = match planted(Bug::UncommittedArchived) {
            true => log.raft.last_position(),
            false => log.raft.committed_position(),
        };
        let through = through.unwrap_or(committed);
        if log.is_leaving() || committed < through.max(after) {
            return Err(RequestError::Behind);
        }
        let holds = |position: LogPosition| log.raft.position_at(position.index) == Some(position);
        let is_there = holds(after) && holds(through);
        Ok(is_there.then(|| log.raft.entries(after.index + 1, through.index, max_bytes)))
    }

    /// Ends holds that have lapsed, and requests that are late or whose leadership has ended.
    pub(super) fn expire_cuts(&mut self, group: GroupId, now: Monotonic) {
        let log = &self.groups[&group];
        if log.cuts.is_idle() {
            return;
        }
        let error = |(request, deadline): (&RequestId, &Monotonic)| {
            let release = log.cuts.releases.get(request);
            if release.is_some_and(|release| log.leading() != Some(release.mark.term)) {
                return Some((*request, RequestError::NotLeader));
            }
            (*deadline <= now).then_some((*request, RequestError::TimedOut))
        };
        for (request, error) in log.cuts.waiting.iter().filter_map(error).collect::<Vec<_>>() {
            self.answer_cut(request, group, Err(error));
        }
        self.limit_commits(group, now);
    }

    fn limit_commits(&mut self, group: GroupId, now: Monotonic) {
        let log = self.log(group);
        let term = log.leading();
        log.cuts.holds.retain(|_, hold| hold.until > now && Some(hold.last.term) == term);
        log.raft.limit_commits(log.cuts.holds.values().map(|hold| hold.last.index).min());
    }

    /// Asks the applier for its state, if the entries that it has got end at a released mark.
    pub(super) fn inspect_released_marks(&mut self, group: GroupId) {
        let log = self.groups.get_mut(&group).expect("the group is one of ours");
        for (&request, release) in &mut log.cuts.releases {
            if !release.is_handed_over && release.mark.index == log.raft.last_handed_over() {
                release.is_handed_over = true;
                let inspect = ApplierEvent::Inspect { group, request };
                self.effects.push_back(LogEffect::Applier(inspect));
            }
        }
    }

    pub(super) fn on_inspected(&mut self, group: GroupId, request: RequestId, state: StateAtCut) {
        let Some(release) = self.log(group).cuts.releases.get_mut(&request) else { return };
        assert_eq!(state.position, release.mark, "the applier takes its events in order");
        release.state = Some(state);
        self.finish_release(request, group);
    }

    /// A read has confirmed the leadership. Returns whether it was that of a release.
    pub(super) fn confirm_release(&mut self, group: GroupId, token: ReadToken) -> bool {
        let mut releases = self.log(group).cuts.releases.iter_mut();
        let found = releases.find(|(_, release)| release.unconfirmed == Some(token));
        let Some((&request, release)) = found else { return false };
        release.unconfirmed = None;
        self.finish_release(request, group);
        true
    }

    fn finish_release(&mut self, request: RequestId, group: GroupId) {
        let release = &self.groups[&group].cuts.releases[&request];
        if let (None, Some(state)) = (release.unconfirmed, release.state.clone()) {
            self.answer_cut(request, group, Ok(CutReply::Released(state)));
        }
    }

    /// `entries` came from the disk. There are none if they are released or damaged.
    pub(super) fn on_read_for_backup(
        &mut self,
        request: RequestId,
        group: GroupId,
        entries: Vec<Entry>,
    ) {
        let reply = if entries.is_empty() { CutReply::EntriesLost } else { entries_reply(entries) };
        self.answer_cut(request, group, Ok(reply));
    }

    fn answer_cut(
        &mut self,
        request: RequestId,
        group: GroupId,
        answer: Result<CutReply, RequestError>,
    ) {
        let cuts = &mut self.log(group).cuts;
        cuts.releases.remove(&request);
        if cuts.waiting.remove(&request).is_some() {
            self.reply(request, answer.map(|reply| Reply::Cut(Box::new(reply))));
        }
    }
}

fn entries_reply(entries: Vec<Entry>) -> CutReply {
    CutReply::Entries(entries.into_iter().map(to_apply).collect())
}

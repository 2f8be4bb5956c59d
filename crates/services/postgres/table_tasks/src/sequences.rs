//! Sequences that count in memory: the part of the member whose sessions want numbers.
//!
//! One counter at the leader of the row's group (`sequence_leader`) keeps the numbers of all
//! members in one order. Another member has one call under way, and collects the requests that
//! arrive meanwhile for the next one. If no counter answers, the session uses the sequence's row.

use crate::latch::Latch;
use crate::limits::{COUNTER_CALL, COUNTER_INTERVAL, COUNTER_TIMEOUT, REQUESTS_PER_CALL};
use crate::{Tables, lock};
use clocks::GroupId;
use mutants::{Bug, planted};
use sql_rows::Span;
use sql_transactions::Route;
use sql_transactions::{
    SequenceAction, SequenceAnswer, SequenceCall, SequenceReply, SequenceRequest, SequenceRow,
};
use std::collections::VecDeque;
use std::sync::Arc;
use tasks::SharedHost;

/// The first byte of a call for a group other than the first. The group and the call follow.
pub(crate) const KIND: u8 = 67;

/// The requests of this member that wait for a call to one group.
#[derive(Default)]
pub(crate) struct Calls {
    waiting: VecDeque<Batch>,
    /// A task sends them.
    is_calling: bool,
}

/// The requests of one call. If it is dropped, their answers count as lost.
struct Batch {
    call: SequenceCall,
    answers: Arc<Latch<Option<Answers>>>,
}

/// One for each request. `None`: it had no effect.
type Answers = Vec<Option<SequenceAnswer>>;

/// Lets the next request begin another task, if that of this one is dropped.
struct Calling(Option<Arc<Tables>>, GroupId);

impl Tables {
    /// Has the counters answer these requests, in their order. All members must be of feature
    /// level [`sql_transactions::COUNTERS_LEVEL`].
    pub async fn count(
        self: &Arc<Tables>,
        host: &SharedHost,
        requests: &[SequenceRequest],
    ) -> Vec<SequenceAnswer> {
        let mut answers = Vec::with_capacity(requests.len());
        let give_up = host.now().after(COUNTER_TIMEOUT);
        let are_together = |one: &SequenceRequest, other: &SequenceRequest| {
            self.group_of(one.sequence) == self.group_of(other.sequence)
        };
        let of_groups: Vec<_> = requests.chunk_by(are_together).collect();
        for some in
            of_groups.into_iter().flat_map(|all| all.chunks(REQUESTS_PER_CALL)).collect::<Vec<_>>()
        {
            let mut known = self.count_once(host, some).await;
            while known.contains(&None) && host.now() < give_up {
                host.pause(COUNTER_INTERVAL).await;
                let open = some.iter().zip(&known).filter(|(_, known)| known.is_none());
                let open: Vec<_> = open.map(|(request, _)| request.clone()).collect();
                let later = self.count_once(host, &open).await;
                let places = known.iter_mut().filter(|known| known.is_none());
                places.zip(later).for_each(|(known, later)| *known = later);
            }
            answers.extend(known.into_iter().map(|one| one.unwrap_or(SequenceAnswer::UseRow)));
        }
        answers
    }

    /// Has the exact values written to those of these rows that belong to sequences. If that fails,
    /// the rows keep their marks.
    pub async fn write_back_sequences(self: &Arc<Tables>, host: &SharedHost, rows: &[Span]) {
        let sequences = rows.iter().filter_map(|span| SequenceRow::sequence_of(&span.start));
        let request = |sequence| SequenceRequest { sequence, action: SequenceAction::WriteBack };
        self.count(host, &sequences.map(request).collect::<Vec<_>>()).await;
    }

    /// The group that has the row of a sequence, as far as this member knows.
    pub(crate) fn group_of(&self, sequence: u32) -> Option<GroupId> {
        let Some(routes) = self.routes().filter(|routes| routes.groups().len() > 1) else {
            return self.first();
        };
        let (Route::In(group) | Route::MovingTo(group)) = routes.of(&SequenceRow::key(sequence));
        Some(group)
    }

    async fn count_once(self: &Arc<Tables>, host: &SharedHost, all: &[SequenceRequest]) -> Answers {
        let Some(group) = all.first().and_then(|request| self.group_of(request.sequence)) else {
            return vec![Some(SequenceAnswer::UseRow); all.len()];
        };
        if planted(Bug::OldHomeCounts)
            && let [only] = all
            && let Some(answer) = self.count_at_old_home(only)
        {
            return vec![Some(answer)];
        }
        if host.leads(group).is_some() {
            return match self.count_here(host, group, all).await {
                SequenceReply::Answers(answers) => answers,
                SequenceReply::Elsewhere(_) => vec![None; all.len()],
            };
        }
        let (answers, place) = self.enqueue(host, group, all);
        // Lost numbers leave a gap. Those that were given back may be with others by now.
        let after_loss = |request: &SequenceRequest| {
            matches!(request.action, SequenceAction::GiveBack(_)).then_some(SequenceAnswer::Done)
        };
        match answers.wait().await {
            Some(answers) => answers[place..][..all.len()].to_vec(),
            None => all.iter().map(after_loss).collect(),
        }
    }

    /// Returns the answers of the call that gets the requests, and their place in it.
    fn enqueue(
        self: &Arc<Tables>,
        host: &SharedHost,
        group: GroupId,
        requests: &[SequenceRequest],
    ) -> (Arc<Latch<Option<Answers>>>, usize) {
        let mut all = lock(&self.sequence_calls);
        let calls = all.entry(group).or_default();
        let has_room = |batch: &Batch| batch.call.0.len() + requests.len() <= REQUESTS_PER_CALL;
        if !calls.waiting.back().is_some_and(has_room) {
            calls
                .waiting
                .push_back(Batch { call: SequenceCall(Vec::new()), answers: Latch::new() });
        }
        let batch = calls.waiting.back_mut().expect("there is one");
        let queued = (Arc::clone(&batch.answers), batch.call.0.len());
        batch.call.0.extend_from_slice(requests);
        let is_calling = std::mem::replace(&mut calls.is_calling, true);
        drop(all);
        if !is_calling {
            host.spawn(Box::pin(Calling(Some(Arc::clone(self)), group).run(Arc::clone(host))));
        }
        queued
    }

    /// `None`: the answers are lost.
    async fn call_counters(
        &self,
        host: &SharedHost,
        group: GroupId,
        call: &SequenceCall,
    ) -> Option<Answers> {
        let Some(leader) = self.likely_leader(&**host, group) else {
            return Some(vec![None; call.0.len()]);
        };
        let content = match self.first() == Some(group) {
            true => call.encode(),
            false => [&[KIND][..], &group.0.to_be_bytes(), &call.encode()].concat().into(),
        };
        let reply = host.within(COUNTER_CALL, host.call(leader, content)).await.flatten();
        let (leader, answers) = match reply.and_then(|reply| SequenceReply::decode(reply).ok()) {
            Some(SequenceReply::Answers(answers)) => (Some(leader), Some(answers)),
            Some(SequenceReply::Elsewhere(other)) => (other, Some(vec![None; call.0.len()])),
            None => (None, None),
        };
        self.note_leader(group, leader);
        answers.filter(|answers| answers.len() == call.0.len())
    }
}

impl Calling {
    /// Sends calls until no request waits.
    async fn run(mut self, host: SharedHost) {
        let group = self.1;
        while let Some(tables) = self.0.clone() {
            let batch = {
                let mut all = lock(&tables.sequence_calls);
                let calls = all.entry(group).or_default();
                let Some(batch) = calls.waiting.pop_front() else {
                    (calls.is_calling, self.0) = (false, None);
                    return;
                };
                batch
            };
            batch.answers.set(tables.call_counters(&host, group, &batch.call).await);
        }
    }
}

impl Drop for Calling {
    fn drop(&mut self) {
        if let Some(tables) = &self.0 {
            let unsent = lock(&tables.sequence_calls).remove(&self.1);
            drop(unsent);
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        self.answers.set(None);
    }
}

//! Takes a cut at each interval, and queues those that are worth publishing.

use super::{Activity, Coordinator};
use crate::limits::UNCUT_WRITE_MAX;
use crate::uploads::work;
use crate::{Cutter, Error, Gather, TakenCut};
use clocks::Monotonic;

#[derive(Clone)]
pub(super) struct QueuedCut {
    pub(super) cut: TakenCut,
    pub(super) begun: Monotonic,
    /// When it had ended, by the cluster's clock.
    pub(super) time_ms: u64,
    /// That of the leaderless state. Once its changes are uploaded, it is a group of `cut` instead.
    pub(super) version: Option<Vec<u8>>,
    /// This coordinator has taken no cut for a while before it, so its positions may be old.
    pub(super) follows_pause: bool,
}

impl QueuedCut {
    /// Whether a request has changed anything since an earlier cut. Leaders log their clocks also
    /// while no client writes.
    fn has_changes_since(&self, earlier: &QueuedCut) -> bool {
        let is_new = |(group, request): (&u32, &u64)| {
            earlier.cut.groups.get(group).is_none_or(|then| *request > then.position.index)
        };
        self.version != earlier.version
            || !self.has_terms_of(earlier)
            || self.cut.last_requests.iter().any(is_new)
    }

    pub(super) fn has_terms_of(&self, other: &QueuedCut) -> bool {
        let [own, others] = [self, other]
            .map(|one| one.cut.groups.iter().map(|(group, at)| (*group, at.position.term)));
        own.eq(others)
    }

    fn note_idle_groups(&mut self, before: &QueuedCut) {
        let elapsed_ms = self.time_ms.saturating_sub(before.time_ms);
        for (group, now) in &mut self.cut.groups {
            let then = before.cut.groups.get(group).filter(|then| then.position == now.position);
            now.idle_ms = then.map_or(0, |then| then.idle_ms + elapsed_ms);
        }
    }
}

impl Coordinator<'_> {
    pub(super) async fn take_cuts(&self, gather: &Gather) {
        let mut cutter = Cutter::with_keyspaces(self.limits.keyspaces);
        let (mut taken, mut queued): (Option<QueuedCut>, Option<QueuedCut>) = (None, None);
        loop {
            let attempt = self.take_cut(&mut cutter, gather).await;
            let Some(mut cut) = self.outcome(Activity::Cutting, attempt) else {
                let has_lasted = self.has_lasted(&self.state().failures[&Activity::Cutting]);
                let least = self.limits.cut_interval * u32::from(has_lasted);
                self.host.pause(cutter.pause().max(least)).await;
                continue;
            };
            if let Some(before) = &taken {
                cut.note_idle_groups(before);
                cut.follows_pause = cut.begun.since(before.begun) > UNCUT_WRITE_MAX;
            }
            match queued.as_ref().filter(|queued| !self.is_due(&cut, queued)) {
                Some(queued) => {
                    let mut state = self.state();
                    if state.complete_until >= Some(queued.begun) {
                        state.complete_until = Some(cut.begun);
                    }
                }
                None => self.enqueue(queued.insert(cut.clone()).clone()),
            }
            self.host.sleep(taken.insert(cut).begun.after(self.limits.cut_interval)).await;
        }
    }

    async fn take_cut(&self, cutter: &mut Cutter, gather: &Gather) -> Result<QueuedCut, Error> {
        let (settings, begun) = (&self.archiver.settings, self.host.now());
        let cut = cutter.take(self.host, &[]).await?;
        let version = match settings.leaderless.clone() {
            Some(state) if gather().await => {
                work(self.host, move |engine| state.version(engine)).await?
            }
            Some(_) => {
                let why = "the leader has not caught up with the active-active databases";
                return Err(Error::Unavailable(why.to_owned()));
            }
            None => None,
        };
        // Rounded up, so that it comes after every write that it has.
        let time_ms = self.archiver.time_ms(self.host) + 1;
        Ok(QueuedCut { cut, begun, time_ms, version, follows_pause: true })
    }

    fn is_due(&self, cut: &QueuedCut, queued: &QueuedCut) -> bool {
        let is_wanted = self.archiver.state().cut_wanted >= Some(queued.begun);
        is_wanted
            || cut.has_changes_since(queued)
            || cut.begun.since(queued.begun) >= self.limits.idle_interval
    }

    /// Has the next cut queued, even if nothing changes.
    pub(super) fn want_cut(&self) {
        self.archiver.state().cut_wanted = Some(self.host.now());
    }

    fn enqueue(&self, cut: QueuedCut) {
        let queue = &mut self.state().queue;
        if queue.len() >= self.limits.queued_cuts {
            *queue = std::mem::take(queue).into_iter().step_by(2).collect();
        }
        queue.push_back(cut);
        self.has_cuts.notify_one();
    }
}

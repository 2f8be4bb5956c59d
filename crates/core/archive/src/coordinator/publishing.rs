//! Has the logs uploaded up to the queued cuts, and then creates the manifest that names them.
//!
//! Several cuts share a manifest if the store is slow or was away. Without cuts the uploads go on,
//! so that a group without a majority does not make the others lose their logs.

use super::cutting::QueuedCut;
use super::draft::Draft;
use super::{Activity, Coordinator, Head, TOLERATED_INTERVALS};
use crate::archiver::Identity;
use crate::calls::{Answer, Call, call, leader_of, members, unexpected};
use crate::entries::Run;
use crate::limits::{
    FOUNDATIONS_INTERVAL, PROMOTION_INTERVAL, UPLOAD_TIMEOUT, UPLOADING_GROUPS, UPTIME_STEP_MAX,
};
use crate::manifest::encode;
use crate::sealing::HEADER_BYTES;
use crate::uploads::{LogOrder, work};
use crate::{Error, GroupAtCut, Leaderless, Position, Span, Stream, layout};
use bytes::Bytes;
use clocks::{GroupId, Monotonic, NodeId};
use mutants::{Bug, planted};
use std::collections::VecDeque;
use std::sync::Arc;
use store::{Content, ToApply};
use tasks::join::{UnderWay, first_of};

/// Cuts with the same groups in the same terms, the oldest first.
type Batch = VecDeque<QueuedCut>;

/// Spans and their inline bytes. `None`: no member has the entries.
type Uploaded = Option<(Vec<Span>, Bytes)>;

impl Coordinator<'_> {
    pub(super) async fn publish(&self) {
        loop {
            let loaded = self.load_head().await;
            if let Some(head) = self.outcome(Activity::Publishing, loaded) {
                let head = Arc::new(head);
                if let Some(seal) = head.manifest.seal() {
                    self.obey_seal(seal).await;
                } else {
                    first_of(self.continue_from(Arc::clone(&head)), self.hand_over(&head.manifest))
                        .await;
                    self.want_cut();
                }
            }
            self.host.pause(self.limits.cut_interval).await;
        }
    }

    async fn load_head(&self) -> Result<Head, Error> {
        let archive = self.archiver.archive();
        let (id, keys) = (archive.prepare(self.host.random()).await?, archive.keys.ids());
        let (identity, manifest) = (Identity { archive: id, keys }, archive.head().await?);
        self.check_owner(&manifest).inspect_err(|_| self.state().head = None)?;
        let header = archive.header(&layout::MANIFESTS.name(manifest.number)).await?;
        Ok(Head { identity, manifest, header, since: self.host.now() })
    }

    /// Returns once the archive has another head: a second coordinator or a promotion was faster,
    /// the store has lost its content, or the cluster was set back.
    async fn continue_from(&self, first: Arc<Head>) {
        let (mut head, mut batch, mut checked) = (Arc::clone(&first), Batch::new(), first.since);
        let mut next_check = first.since;
        let before = self.state().head.replace(Arc::clone(&head));
        if before.is_some_and(|before| before.identity != head.identity) {
            self.state().bases.retain(|_, written| written.is_none());
        }
        loop {
            if batch.is_empty() {
                let Some(next) = self.next_batch(&first, &head).await else { return };
                batch = next;
            }
            if let Some(cut) = batch.front()
                && let Some(why) = self.discontinuity(&first, &head, cut, &mut next_check).await
            {
                tracing::warn!("archive: {why}, so all groups get new bases");
                return self.restart(&head, cut).await;
            }
            let since = self.host.now();
            if since.since(checked) >= self.limits.upload_time {
                if self.is_replaced(&head).await {
                    return;
                }
                checked = since;
            }
            let mut draft = self.draft_after(&head, since);
            let uploaded = self.upload(&head.identity, &mut draft, &mut batch).await;
            let is_uploaded = self.outcome(Activity::Uploading, uploaded).is_some();
            let newest = self.add_bases_and_cuts(&mut draft, &mut batch);
            if newest.is_some() || draft.manifest.streams != head.manifest.streams {
                let header @ Some(_) = self.create(&head, &draft).await else { return };
                let (identity, manifest) = (head.identity.clone(), draft.manifest);
                head = Arc::new(Head { identity, manifest, header, since });
                self.on_published(&head, newest);
            }
            if !is_uploaded {
                self.host.pause(self.limits.cut_interval).await;
            }
        }
    }

    fn draft_after(&self, head: &Head, now: Monotonic) -> Draft {
        let mut draft = Draft::after(&head.manifest, now.since(head.since).min(UPTIME_STEP_MAX));
        draft.manifest.term = self.term.0;
        if let Ok(directories) = self.directories() {
            draft.manifest.directories = directories;
        }
        draft
    }

    /// Why a cut cannot build on the archive, if it cannot.
    async fn discontinuity(
        &self,
        first: &Head,
        head: &Head,
        cut: &QueuedCut,
        next_check: &mut Monotonic,
    ) -> Option<String> {
        if self.is_behind(cut, &first.manifest) || self.repeats_term(&first.manifest) {
            return Some("the cluster was set back".to_owned());
        }
        if self.host.now() >= *next_check {
            match self.check_foundations(&head.manifest).await {
                Ok(()) => *next_check = self.host.now().after(FOUNDATIONS_INTERVAL),
                Err(missing @ Error::Missing { .. }) => return Some(missing.to_string()),
                // The next manifest reports that the store is away.
                Err(_) => {}
            }
        }
        None
    }

    /// Earlier cuts stay, and all streams go on here.
    async fn restart(&self, head: &Head, queued: &QueuedCut) {
        let mut draft = self.draft_after(head, self.host.now());
        let empty = Stream { epoch: draft.manifest.number, ..Stream::default() };
        let of_group = |(group, at): (&u32, &GroupAtCut)| {
            (*group, Stream { kind: at.kind, end: at.position, ..empty.clone() })
        };
        draft.manifest.streams = queued.cut.groups.iter().map(of_group).collect();
        let leaderless = self.archiver.settings.leaderless.as_ref().zip(queued.version.clone());
        draft.manifest.streams.extend(leaderless.map(|(state, version)| {
            (state.group().0, Stream { kind: state.kind(), version, ..empty })
        }));
        draft.manifest.is_in_gap = true;
        self.create(head, &draft).await;
    }

    /// Waits for cuts, and drops those that another coordinator has superseded before `first` was
    /// read. The batch is empty while no cut can be taken. `None`: `head` has a successor.
    async fn next_batch(&self, first: &Head, head: &Head) -> Option<Batch> {
        let mut looked = head.since;
        let is_old = |queued: &mut QueuedCut| {
            queued.begun <= first.since && self.is_behind(queued, &first.manifest)
        };
        loop {
            let mut batch = Batch::new();
            while self.state().queue.pop_front_if(is_old).is_some() {
                self.want_cut();
            }
            while batch.len() < self.limits.manifest_cuts {
                let fits =
                    |next: &mut QueuedCut| batch.back().is_none_or(|it| it.has_terms_of(next));
                let Some(cut) = self.state().queue.pop_front_if(fits) else { break };
                batch.push_back(cut);
            }
            if !batch.is_empty() {
                return Some(batch);
            }
            let timeout = self.limits.cut_interval * TOLERATED_INTERVALS;
            let is_late = self.host.within(timeout, self.has_cuts.notified()).await.is_none();
            if is_late && self.host.now().since(looked) >= PROMOTION_INTERVAL {
                looked = self.host.now();
                if self.is_superseded(head).await {
                    return None;
                }
            }
            if is_late && self.state().failures.contains_key(&Activity::Cutting) {
                return Some(batch);
            }
        }
    }

    /// Adds what gets uploaded in time to the draft, also if some group fails.
    async fn upload(
        &self,
        identity: &Identity,
        draft: &mut Draft,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        let until = self.host.now().after(self.limits.upload_time);
        let mut orders = self.log_orders(identity, draft, batch.back());
        let (mut uploads, mut result) = (UnderWay::new(), Ok(()));
        loop {
            while uploads.len() < UPLOADING_GROUPS
                && let Some(order) = orders.pop_front()
            {
                uploads.push(async move { (self.order_log(&order).await, order) });
            }
            let Some((uploaded, order)) = uploads.next().await else { break };
            match uploaded {
                Ok(Some((spans, inline))) => {
                    let has_pieces = spans.iter().any(|span| span.piece.is_some());
                    draft.add_spans(spans, &inline);
                    let after = draft.stream(order.group).end;
                    if has_pieces && Some(after) != order.through && self.host.now() < until {
                        orders.push_back(LogOrder { after, ..order });
                    }
                }
                Ok(None) => {
                    order.through.into_iter().for_each(|end| draft.restart(order.group, end))
                }
                Err(error) if order.through.is_some() => result = Err(error),
                // The failure of the cuts says the same.
                Err(_) => {}
            }
        }
        if let Some(state) = &self.archiver.settings.leaderless {
            let until = self.host.now().after(self.limits.upload_time);
            for queued in batch.iter_mut() {
                if self.host.now() >= until {
                    break;
                }
                self.upload_changes(identity, state, draft, queued).await?;
            }
        }
        result
    }

    /// Gives the draft the groups of the target, and orders what their logs lack.
    fn log_orders(
        &self,
        identity: &Identity,
        draft: &mut Draft,
        target: Option<&QueuedCut>,
    ) -> VecDeque<LogOrder> {
        for (group, at) in target.iter().flat_map(|target| &target.cut.groups) {
            draft.add_group(*group, at, identity.keys[0], 0);
        }
        let (manifest, mut orders) = (draft.manifest.number, VecDeque::new());
        for (&group, stream) in &draft.manifest.streams {
            let at = |target: &QueuedCut| target.cut.groups.get(&group).copied();
            let through = target.map(|target| at(target).unwrap_or_default().position);
            let is_behind = through.is_none_or(|through| stream.end < through);
            if is_behind && self.archiver.leaderless(group).is_none() {
                let (identity, after) = (identity.clone(), stream.end);
                orders.push_back(LogOrder { identity, manifest, group, after, through });
            }
        }
        orders
    }

    /// A member that misses a call may have the entries, so they count as lost only after some
    /// rounds. But one that stays down or behind must not keep the group from getting a new base.
    async fn order_log(&self, order: &LogOrder) -> Result<Uploaded, Error> {
        let mut candidates = members(self.host)?;
        for _ in 1..TOLERATED_INTERVALS {
            let uploaded = self.ask_in_turn(order, &mut candidates).await?;
            if uploaded.is_some() || candidates.is_empty() {
                return Ok(uploaded);
            }
            self.host.pause(self.limits.cut_interval).await;
        }
        self.ask_in_turn(order, &mut candidates).await
    }

    /// Asks the group's leader, and then the others: a new leader's log may begin too late. Leaves
    /// those in `candidates` that may still have the entries.
    async fn ask_in_turn(
        &self,
        order: &LogOrder,
        candidates: &mut Vec<NodeId>,
    ) -> Result<Uploaded, Error> {
        let leader = leader_of(self.host, order.group);
        candidates.sort_by_key(|member| Ok(*member) != leader);
        candidates.retain(|member| order.through.is_some() || Ok(*member) == leader);
        let (upload, mut result) = (Call::UploadLog(order.clone()), leader.clone().map(|_| None));
        for member in std::mem::take(candidates) {
            let calling = call(self.host, member, &upload, UPLOAD_TIMEOUT);
            match first_of(calling, async { Err(self.unreachable(member).await) }).await {
                Ok((Answer::Uploaded(spans), inline)) if continues(order, &spans, &inline) => {
                    let piece = spans.first().and_then(|span| span.piece.clone());
                    match self.check_arrived(member, piece.as_slice()).await {
                        Err(error) if !planted(Bug::ManifestBeforePieces) => result = Err(error),
                        _ => return Ok(Some((spans, inline))),
                    }
                }
                Ok((Answer::EntriesLost, _)) => {}
                Ok((Answer::UploadFailed(why), _)) => result = Err(Error::Unavailable(why)),
                Ok(_) => result = result.and(Err(unexpected())),
                Err(_) if Ok(member) != leader => candidates.push(member),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    /// Uploads the changes of the leaderless state up to a cut, and gives it a position there.
    async fn upload_changes(
        &self,
        identity: &Identity,
        state: &Arc<dyn Leaderless>,
        draft: &mut Draft,
        queued: &mut QueuedCut,
    ) -> Result<(), Error> {
        let Some(version) = queued.version.clone() else { return Ok(()) };
        let (GroupId(group), manifest) = (state.group(), draft.manifest.number);
        let at = GroupAtCut { kind: state.kind(), ..GroupAtCut::default() };
        draft.add_group(group, &at, identity.keys[0], queued.time_ms);
        while draft.stream(group).version != version {
            let (stream, bytes) = (draft.stream(group).clone(), self.limits.piece_bytes);
            let (state, through, after) = (Arc::clone(state), version.clone(), stream.end);
            // After a restart, the base covers the rest of this manifest.
            let is_restarted = stream.epoch == manifest && stream.base.is_none();
            let read = move |engine: &_| state.changes(engine, &stream.version, &through, bytes);
            let page = if is_restarted { None } else { work(self.host, read).await? };
            let Some(page) = page else {
                draft.restart(group, after);
                draft.stream(group).version.clone_from(&version);
                break;
            };
            let entry = [&queued.time_ms.to_be_bytes()[..], &page.changes].concat();
            let position = Position { term: 0, index: after.index + 1 }.into();
            let mut run = Run::after(after);
            run.push(&ToApply { position, content: Content::Command(entry.into()) });
            let order =
                LogOrder { identity: identity.clone(), manifest, group, after, through: None };
            let (spans, inline) = self.archiver.store_runs(self.host, &order, vec![run]).await?;
            draft.add_spans(spans, &inline);
            draft.stream(group).version = page.version;
        }
        queued.cut.groups.insert(group, GroupAtCut { position: draft.stream(group).end, ..at });
        queued.version = None;
        Ok(())
    }

    /// Returns when the newest cut began that the draft has taken.
    fn add_bases_and_cuts(&self, draft: &mut Draft, batch: &mut Batch) -> Option<Monotonic> {
        // A base serves only the cuts that began after it, since those have all of its entries.
        let begun = batch.front().filter(|first| draft.reaches(first))?.begun;
        for (group, written) in self.bases_before(begun) {
            draft.add_base(group, written);
        }
        let mut newest = None;
        while let Some(mut queued) = batch.pop_front_if(|queued| draft.reaches(queued)) {
            let begun = queued.begun;
            // Its first cuts may have been dropped.
            queued.follows_pause |= newest.is_none() && self.state().complete_until.is_none();
            if draft.add_cut(queued, &self.limits) {
                newest = Some(begun);
            } else if draft.manifest.streams.values().all(|stream| stream.base.is_some()) {
                self.want_cut();
            }
        }
        newest
    }

    /// Tries until the manifest exists, and returns its header. `None` if it is not this draft, or
    /// if the store does not have `head` any more.
    async fn create(&self, head: &Head, draft: &Draft) -> Option<Bytes> {
        let [before, name] =
            [&head.manifest, &draft.manifest].map(|it| layout::MANIFESTS.name(it.number));
        let (archive, content) = (self.archiver.archive(), encode(&draft.manifest, &draft.inline));
        let sealed = self.archiver.seal(self.host, &name, content).await.ok()?;
        loop {
            let creating = async {
                if archive.header(&before).await? != head.header {
                    return Ok(false);
                }
                self.state().has_written = true;
                archive.create(&name, sealed.clone()).await
            };
            match self.outcome(Activity::Publishing, creating.await) {
                Some(is_ours) => return is_ours.then(|| sealed.slice(..HEADER_BYTES)),
                None if self.is_replaced(head).await => return None,
                None => self.host.pause(self.limits.cut_interval).await,
            }
        }
    }

    async fn is_replaced(&self, head: &Head) -> bool {
        let id = self.archiver.archive().id().await;
        let is_replaced = id.is_ok_and(|id| id != Some(head.identity.archive));
        if is_replaced {
            tracing::warn!("archive: its objects were deleted or replaced");
        }
        is_replaced
    }

    fn on_published(&self, head: &Arc<Head>, newest: Option<Monotonic>) {
        if let Some(published) = newest.zip(head.manifest.last_cut) {
            self.archiver.state().published = Some(published);
        }
        let mut state = self.state();
        state.complete_until = state.complete_until.max(newest);
        state.head = Some(Arc::clone(head));
    }
}

/// Whether a member's answer fits the order.
fn continues(order: &LogOrder, spans: &[Span], inline: &[u8]) -> bool {
    let afters = std::iter::once(order.after).chain(spans.iter().map(|span| span.through));
    let attached = spans.iter().find(|span| span.piece.is_none()).map_or(0, |span| span.bytes);
    attached == inline.len()
        && spans
            .iter()
            .zip(afters)
            .all(|(span, after)| (span.group, span.after) == (order.group, after))
}

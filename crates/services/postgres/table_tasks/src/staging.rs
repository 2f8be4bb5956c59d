//! Staging: logs the bulk of a large transaction, one entry at a time (`sql_rows`, stages).
//!
//! A stage holds its keys, so two of them can wait for each other. The older one waits; the younger
//! one discards all that it has first (wait-die; Rosenkrantz et al. 1978). The keys can be read
//! again, so a stage that is lost costs time and no transaction. Not here: what follows the commit
//! (`stage_cleanup`).

mod entries;

use crate::attempts::Attempts;
use crate::commit::{Blocker, Ending, IfBlocked, Refused, refusal, refused};
use crate::limits::{CROWDED_INTERVAL, STAGE_RESENDS, STAGED_WAIT};
use crate::settlement::WaitReason;
use crate::stage_cleanup::{OpenStages, Pace};
use crate::{Tables, is_notification};
use bytes::Bytes;
use clocks::GroupId;
use entries::{Content, Entries, Entry};
use outbox::NOTIFICATION_STORAGE;
use replica::RequestError;
use sql_rows::{
    Command, Commit, IngestEntry, Outcome, PledgeName, Read, Reader, Reservation, Span,
    StageCommand, StageEntry, StageHolder, StagedKey, Timestamp,
};
use sql_transactions::spill::SpillError;
use sql_transactions::{Bulk, Home, KeyStream, NewStorages, Phase, Progress, Route};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Proposal;
use tasks::limits::CLUSTER_TIMEOUT;
use tasks::{Host, SharedHost};

/// The bulk of one transaction on its way to the log. Dropping it discards what is not committed.
pub struct Staging {
    bulk: Bulk,
    progress: Arc<Progress>,
    /// It keeps its age when it restarts, so that it comes first in the end.
    began: u64,
    /// The commit comes after this.
    last_read: Timestamp,
    /// The pledge that its commit ends.
    ends: Option<PledgeName>,
    /// Once all keys are staged.
    stages: Option<OpenStages>,
}

/// Why a transaction is not staged. Nothing of it is left in any group.
#[derive(Debug)]
pub enum Unstaged {
    Ended(Ending),
    /// Try again once this is gone.
    Blocked(Blocker),
}

/// Why an attempt to stage has ended.
enum Setback {
    Unstaged(Unstaged),
    /// Wait for this, then try again.
    Wait(WaitReason),
    /// Rows have moved, or others took the transaction for dead.
    Again,
    /// A group cannot tell that a new storage is unused.
    NotIngested,
}

impl From<Ending> for Setback {
    fn from(ending: Ending) -> Setback {
        Setback::Unstaged(Unstaged::Ended(ending))
    }
}

impl From<SpillError> for Setback {
    fn from(error: SpillError) -> Setback {
        Ending::Refused(Refused::Spill(error)).into()
    }
}

impl Staging {
    #[must_use]
    pub fn new(host: &dyn Host, bulk: Bulk, progress: Arc<Progress>) -> Staging {
        let began = host.wall_ms().unsigned_abs();
        Staging { bulk, progress, began, last_read: Timestamp::default(), ends: None, stages: None }
    }

    /// The same for the end of a prepared transaction, which waits for no reservation.
    #[must_use]
    pub fn ending(self, pledge: PledgeName) -> Staging {
        Staging { ends: Some(pledge), ..self }
    }

    /// Whether the bulk has a notification.
    #[must_use]
    pub fn notifies(&self) -> bool {
        let mut all = self.keys_within(&Span::prefix(&NOTIFICATION_STORAGE.to_be_bytes()));
        all.next().is_some_and(|first| first.is_ok_and(|first| is_notification(&first.key)))
    }

    fn keys_within(&self, span: &Span) -> KeyStream {
        Arc::clone(&self.bulk.keys).within(span)
    }
}

impl Tables {
    /// Stages all keys, unless that is done. It takes as long as they need, and can be dropped.
    ///
    /// # Errors
    /// See [`Unstaged`].
    pub async fn stage(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        staging: &mut Staging,
    ) -> Result<(), Unstaged> {
        let ended = |why: String| Unstaged::Ended(refused(why));
        let mut give_up = None;
        while staging.stages.is_none() {
            match self.stage_once(host, attempts, staging).await {
                Ok(stages) => {
                    staging.stages = Some(stages);
                    break;
                }
                Err(Setback::Unstaged(unstaged)) => {
                    if matches!(unstaged, Unstaged::Blocked(_)) {
                        self.give_back(host, attempts).await;
                    }
                    return Err(unstaged);
                }
                Err(Setback::Wait(wait_reason)) => {
                    self.settle(&**host, wait_reason).await.map_err(ended)?
                }
                Err(Setback::Again) => {}
                Err(Setback::NotIngested) => staging.bulk.new_storages = NewStorages::default(),
            }
            if staging.progress.rows() > 0 {
                // Only the time counts in which it gets nowhere.
                give_up = None;
            }
            if host.now() > *give_up.get_or_insert(host.now().after(CLUSTER_TIMEOUT)) {
                return Err(ended("the transaction could not be committed in time".to_owned()));
            }
            self.look_again(&**host).await.map_err(ended)?;
        }
        Ok(())
    }

    /// Commits a transaction that is staged, with the `rest` of it. Its stages end in any case.
    ///
    /// # Errors
    /// Nothing was written. Stage it again once the blocker is gone.
    pub async fn commit_staged(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        staging: &mut Staging,
        rest: &Commit,
    ) -> Result<Ending, Blocker> {
        let Some(stages) = staging.stages.take() else { return Err(Blocker::LostStage) };
        let mut commit = rest.clone();
        let watch = commit.reads.pop_if(|last| Home::watched_by(last).is_some());
        commit.reads.extend(staging.bulk.ranges.iter().cloned());
        if commit.start() < staging.last_read {
            let nothing = Span { start: Bytes::new(), end: Bytes::new() };
            commit.reads.push(Read { span: nothing, since: staging.last_read });
        }
        commit.reads.extend(watch);
        let names = stages.names();
        let ended = self.commit_or(host, attempts, (commit, &names), IfBlocked::WaitBriefly).await;
        ended.map_err(|blocked| blocked.by)
    }

    async fn stage_once(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        staging: &mut Staging,
    ) -> Result<OpenStages, Setback> {
        staging.progress.begin(Some(Phase::Staging));
        // A transaction that will be refused learns it before it logs anything.
        self.renew_ranges(&**host, attempts, staging).await?;
        let routes = self.routes().ok_or_else(|| refused("the tables were never read"))?;
        let mut spans: BTreeMap<GroupId, Vec<Span>> = BTreeMap::new();
        for (span, route) in routes.all() {
            match route {
                Route::In(group) => spans.entry(group).or_default().push(span),
                Route::MovingTo(_) if staging.keys_within(&span).next().is_none() => {}
                Route::MovingTo(group) => return Err(Setback::Wait(WaitReason::Moving(group))),
            }
        }
        let stages = OpenStages::begin(self, host);
        // In the order of the groups, so that none waits in a circle for a group to have room.
        for (group, spans) in spans {
            let keys = Arc::clone(&staging.bulk.keys);
            let keys = spans.into_iter().flat_map(move |span| Arc::clone(&keys).within(&span));
            let entries = Entries::new(Box::new(keys), staging.bulk.new_storages.clone());
            self.stage_group(host, attempts, staging, (&stages, group), entries).await?;
        }
        self.renew_ranges(&**host, attempts, staging).await?;
        Ok(stages)
    }

    async fn stage_group(
        &self,
        host: &SharedHost,
        attempts: &Attempts,
        staging: &mut Staging,
        (stages, group): (&OpenStages, GroupId),
        mut entries: Entries,
    ) -> Result<(), Setback> {
        loop {
            // They may lie in temporary files.
            let read = host.read(move |_| (entries.next(), entries)).await;
            let next;
            (next, entries) = read.ok_or_else(|| refused("the node stops"))?;
            staging.last_read = staging.last_read.max(entries.last_read());
            let Some(Entry { content, rows }) = next? else { return Ok(()) };
            let (pace, began) = (Pace::begin(&**host, group), staging.began);
            let (transaction, number) = (stages.transaction, stages.next_entry(group));
            let entry = match content {
                Content::Staged(keys) => {
                    let ends = staging.ends.map(PledgeName::number);
                    let reserver = ends.unwrap_or_else(|| attempts.number(&**host));
                    let ends_pledge = ends.is_some();
                    StageCommand::Add(StageEntry {
                        transaction,
                        number,
                        began,
                        reserver,
                        ends_pledge,
                        keys,
                    })
                }
                Content::Ingested(rows) => {
                    let since = staging.bulk.new_storages.since;
                    StageCommand::Ingest(IngestEntry { transaction, number, began, since, rows })
                }
            };
            self.add_entry(&**host, attempts, group, (began, transaction), entry).await?;
            staging.progress.add_rows(rows);
            pace.rest(&**host).await;
        }
    }

    /// Sends an entry until the group takes it.
    async fn add_entry(
        &self,
        host: &dyn Host,
        attempts: &Attempts,
        group: GroupId,
        age: (u64, u128),
        entry: StageCommand,
    ) -> Result<(), Setback> {
        let is_ingested = matches!(entry, StageCommand::Ingest(_));
        let is_younger = |other: &StageHolder| age < (other.began, other.transaction);
        let command = Proposal::from(Command::Stage(entry));
        let blocked = |by| Err(Setback::Unstaged(Unstaged::Blocked(by)));
        let mut resends = 0;
        loop {
            let sent = host.write_within::<Command>(None, group, command.clone(), CLUSTER_TIMEOUT);
            let wait_reason = match sent.await {
                Ok(Outcome::Done) => return Ok(()),
                Ok(Outcome::Held(holder)) => WaitReason::Held(group, holder),
                Ok(Outcome::Staged(other)) if is_younger(&other) => WaitReason::Staged(other),
                Ok(Outcome::Staged(other)) => return blocked(Blocker::Stage(other)),
                Ok(Outcome::Reserved(other)) => match self.ends_soon(host, other).await {
                    true => continue,
                    false => return blocked(Blocker::Reservation(other)),
                },
                Ok(Outcome::Crowded) => {
                    self.holds.note_crowded(host.now());
                    host.pause(CROWDED_INTERVAL).await;
                    continue;
                }
                Ok(Outcome::Elsewhere | Outcome::Aborted) => return Err(Setback::Again),
                Ok(Outcome::Changed) if is_ingested => return Err(Setback::NotIngested),
                Ok(outcome) => {
                    if outcome == Outcome::Changed {
                        attempts.on_refusal(&reads_of(&command));
                    }
                    return Err(refusal(outcome).into());
                }
                Err(RequestError::TimedOut | RequestError::OutcomeUnknown)
                    if resends < STAGE_RESENDS =>
                {
                    resends += 1;
                    continue;
                }
                Err(error) => return Err(Ending::Refused(Refused::By(error)).into()),
            };
            self.settle(host, wait_reason).await.map_err(refused)?;
        }
    }

    /// Waits for a moment with its stages kept. Most reservations are those of short statements,
    /// which also give them up when they meet a stage.
    pub(crate) async fn ends_soon(&self, host: &dyn Host, reservation: Reservation) -> bool {
        host.within(STAGED_WAIT, self.outwait(host, reservation)).await == Some(Ok(()))
    }

    /// Checks the ranges that the transaction has read, at this member and beside the applier.
    async fn renew_ranges(
        &self,
        host: &dyn Host,
        attempts: &Attempts,
        staging: &mut Staging,
    ) -> Result<(), Setback> {
        let Some(routes) = self.routes().filter(|_| !staging.bulk.ranges.is_empty()) else {
            return Ok(());
        };
        let mut pieces: BTreeMap<Option<GroupId>, Vec<Read>> = BTreeMap::new();
        for Read { span, since } in &staging.bulk.ranges {
            for (span, route) in routes.cut(span) {
                let group = if let Route::In(group) = route { Some(group) } else { None };
                pieces.entry(group).or_default().push(Read { span, since: *since });
            }
        }
        let renewed = host.read(move |engine| {
            for (group, reads) in &mut pieces {
                // What cannot be read here is left to the commit.
                let reader = group.and_then(|group| Reader::open(engine, group).ok());
                if reader.is_some_and(|reader| reader.renew(reads) == Ok(false)) {
                    return None;
                }
            }
            Some(pieces.into_values().flatten().collect())
        });
        match renewed.await.ok_or_else(|| refused("the node stops"))? {
            Some(ranges) => staging.bulk.ranges = ranges,
            None => {
                let reads = staging.bulk.ranges.clone();
                attempts.on_refusal(&Commit { reads, ..Commit::default() });
                return Err(Ending::Conflict.into());
            }
        }
        Ok(())
    }
}

/// What an entry depends on.
fn reads_of(entry: &Proposal) -> Commit {
    let Some(Command::Stage(StageCommand::Add(entry))) = entry.of() else {
        unreachable!("it is an entry of a stage");
    };
    let read = |one: &StagedKey| Some(Read { span: Span::key(&one.key), since: one.since? });
    Commit { reads: entry.keys.iter().filter_map(read).collect(), ..Commit::default() }
}

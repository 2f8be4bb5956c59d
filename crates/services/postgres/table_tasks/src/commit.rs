//! Commit: sends a transaction to the groups whose rows it has read or written.
//!
//! Within one group, that is one entry of its log. Over several groups it is a two-phase commit
//! (`sql_transactions`), of which the client waits for the decision only. A large transaction is
//! staged first (`staging`).
//!
//! If the cluster has several groups, a commit takes a stamp (`stamps`), unless it has a
//! [watch](Home::watch): its sender then knows that no snapshot of its database is ahead of it.

use crate::attempts::Attempts;
use crate::limits::{
    CLUSTER_TIMEOUT, FORGET_INTERVAL, PARTS_UNDER_WAY, TELLING_MAX, TIMEOUT, TRANSACTION_BYTES_MAX,
};
use crate::settlement::WaitReason;
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use mutants::{Bug, planted};
use replica::RequestError;
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{
    Command, Commit, Outcome, Parts, PledgeName, Reservation, StageHolder, Staged, Timestamp, Write,
};
use sql_rows::{Read, Span, is_movable, is_shared};
use sql_transactions::Home;
use sql_transactions::spill::SpillError;
use sql_transactions::{TwoPhaseCommit, Verdict};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use store::Proposal;
use tasks::join::{UnderWay, all};
use tasks::{Host, SharedHost};

const PLEDGED: &str = "a prepared transaction holds some of its rows";
const TOO_SLOW: &str = "the transaction could not be committed in time";

/// How a commit has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    Committed(Timestamp),
    /// Another transaction came first. Nothing was or will be written.
    Conflict,
    /// Nothing was or will be written.
    Refused(Refused),
    Unknown,
}

/// Why nothing was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The transaction writes so many bytes.
    TooLarge(usize),
    KeyTooLong,
    /// What it has read may have changed: nothing so old is known any more.
    TooOld,
    /// A group did not take it.
    By(RequestError),
    /// Its temporary files cannot be read.
    Spill(SpillError),
    /// One sentence.
    Because(String),
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Refused::TooLarge(bytes) => write!(f, "it writes {bytes} bytes"),
            Refused::KeyTooLong => f.write_str("a key is too long"),
            Refused::TooOld => f.write_str("what it has read is too old"),
            Refused::By(error) => error.fmt(f),
            Refused::Spill(_) => f.write_str("its temporary files cannot be read"),
            Refused::Because(why) => f.write_str(why),
        }
    }
}

/// What a transaction may have to wait for long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    Reservation(Reservation),
    /// That of another transaction.
    Stage(StageHolder),
    Pledge(GroupId, PledgeName),
    /// Others have taken its own stage for dead.
    LostStage,
}

impl Blocker {
    /// `None` unless a session waits for it as for the lock of a row.
    #[must_use]
    pub fn as_wait(self) -> Option<WaitReason> {
        match self {
            Blocker::Stage(stage) => Some(WaitReason::Staged(stage)),
            Blocker::Pledge(group, name) => Some(WaitReason::Pledged(group, name)),
            Blocker::Reservation(_) | Blocker::LostStage => None,
        }
    }
}

/// A transaction that has written nothing, and can be sent again.
#[derive(Debug)]
pub struct Blocked {
    pub commit: Commit,
    pub by: Blocker,
}

/// Transactions over several groups that were decided here.
#[derive(Clone, Default)]
pub(crate) struct Finished(Arc<Decided>);

#[derive(Default)]
struct Decided {
    /// Those that all participants know, for each group that has decided some.
    known: Mutex<BTreeMap<GroupId, Vec<u128>>>,
    /// How many are being told to their participants.
    telling: AtomicUsize,
}

/// Why an attempt did not commit.
enum Unfinished {
    /// For good.
    Ending(Ending),
    /// Try again after this.
    Wait(WaitReason),
    /// The rows are elsewhere now.
    Moved,
    /// Others have taken it for dead.
    Aborted,
}

/// What the attempts of a commit know of its stamp.
#[derive(Default)]
struct Stamping {
    is_needed: bool,
    /// One stamp serves all attempts, unless a group's clock has passed it.
    taken: Option<Timestamp>,
}

/// What a commit does that meets a [`Blocker`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfBlocked {
    Wait,
    WaitForReservations,
    /// For a moment, and only for reservations.
    WaitBriefly,
    Return,
}

/// How far a transaction had come when a request failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Nothing can take effect.
    Parts,
    Commit,
}

impl Tables {
    /// Commits a transaction. If another one came first, the next attempt of its statement may
    /// reserve what this one has read.
    pub async fn commit(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        commit: Commit,
    ) -> Ending {
        let ending = self.commit_or(host, attempts, (commit, &[]), IfBlocked::Wait).await;
        ending.unwrap_or_else(|_| unreachable!("it has waited"))
    }

    /// As [`Tables::commit`], for a caller that has its own way to wait for stages.
    ///
    /// # Errors
    /// It has met one.
    pub async fn commit_unless_staged(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        commit: Commit,
    ) -> Result<Ending, Box<Blocked>> {
        self.commit_or(host, attempts, (commit, &[]), IfBlocked::WaitForReservations).await
    }

    /// The same for a caller that also has its own way to wait for locked tables.
    ///
    /// # Errors
    /// It has met a reservation, a stage or a pledge.
    pub async fn commit_unless_blocked(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        commit: Commit,
    ) -> Result<Ending, Box<Blocked>> {
        self.commit_or(host, attempts, (commit, &[]), IfBlocked::Return).await
    }

    pub(crate) async fn commit_or(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        (commit, stages): (Commit, &[(GroupId, Staged)]),
        if_blocked: IfBlocked,
    ) -> Result<Ending, Box<Blocked>> {
        let weight = commit.weight();
        if weight > TRANSACTION_BYTES_MAX {
            return Ok(Ending::Refused(Refused::TooLarge(weight)));
        }
        // What is sent is shared, and copied only for another attempt, or if several groups get it.
        let mut whole = Proposal::from(Command::Commit(commit));
        let is_small = weight <= self.part_bytes && stages.is_empty();
        let (mut give_up, mut stamping) = (host.now().after(CLUSTER_TIMEOUT), Stamping::default());
        loop {
            let content = commit_in(&whole);
            let blocked = |by| Err(Box::new(Blocked { commit: content.clone(), by }));
            let Some(routes) = self.routes() else {
                return Ok(refused("the tables were never read"));
            };
            let attempt = match routes.groups() {
                [only] if is_small && !attempts.are_reserving() => {
                    ending_in(*only, send(&**host, *only, whole.clone()).await)
                }
                _ => match routes.split_staged(content.clone(), stages) {
                    Ok(parts) => {
                        stamping.is_needed = self.uses_stamps() && needs_stamp(content);
                        Box::pin(self.in_groups(host, attempts, parts, &mut stamping)).await
                    }
                    Err(group) => Err(Unfinished::Wait(WaitReason::Moving(group))),
                },
            };
            let waited = match attempt {
                Ok(timestamp) => return Ok(Ending::Committed(timestamp)),
                Err(Unfinished::Aborted) if !stages.is_empty() => {
                    return blocked(Blocker::LostStage);
                }
                Err(Unfinished::Ending(Ending::Conflict))
                    if self.may_have_moved(&**host, content) =>
                {
                    whole = Command::Commit(without_watch(content)).into();
                    Ok(())
                }
                Err(Unfinished::Aborted | Unfinished::Ending(Ending::Conflict)) => {
                    attempts.on_refusal(content);
                    return Ok(Ending::Conflict);
                }
                Err(Unfinished::Ending(ending)) => return Ok(ending),
                Err(Unfinished::Wait(wait_reason)) => {
                    match self.wait_for(host, attempts, wait_reason, if_blocked, &mut give_up).await
                    {
                        Ok(waited) => waited,
                        Err(by) => return blocked(by),
                    }
                }
                Err(Unfinished::Moved) => Ok(()),
            };
            let looked = match waited {
                Ok(()) => self.look_again(&**host).await,
                failed => failed,
            };
            match looked {
                Ok(()) if host.now() < give_up => {}
                Ok(()) => return Ok(refused(TOO_SLOW)),
                Err(why) => return Ok(refused(why)),
            }
        }
    }

    /// Whether a commit that was refused just now may have failed only by its watch of a home.
    fn may_have_moved(&self, host: &dyn Host, commit: &Commit) -> bool {
        let Some(watch) = commit.reads.last() else { return false };
        let Some(database) = Home::watched_by(watch) else { return false };
        // One of these has checked the watch, and this member has applied the refusal.
        let groups = match self.database(database).home() {
            Some(home) => [home.group].into_iter().chain(self.first()).collect(),
            None => self.routes().map(|routes| routes.groups().to_vec()).unwrap_or_default(),
        };
        self.has_level(host, HOMES_LEVEL)
            && groups.into_iter().any(|group| {
                self.newest_head(host, group).is_none_or(|it| it.0.shared_since > watch.since)
            })
    }

    /// Waits for what a commit has met, unless the caller wants to do that itself.
    async fn wait_for(
        &self,
        host: &SharedHost,
        attempts: &Attempts,
        wait_reason: WaitReason,
        if_blocked: IfBlocked,
        give_up: &mut Monotonic,
    ) -> Result<Result<(), String>, Blocker> {
        match wait_reason {
            WaitReason::Reserved(other) => {
                self.give_back(host, attempts).await;
                match if_blocked {
                    IfBlocked::Wait | IfBlocked::WaitForReservations => {
                        let left = give_up.since(host.now());
                        Ok(host.within(left, self.outwait(&**host, other)).await.unwrap_or(Ok(())))
                    }
                    IfBlocked::WaitBriefly if self.ends_soon(&**host, other).await => Ok(Ok(())),
                    IfBlocked::WaitBriefly | IfBlocked::Return => Err(Blocker::Reservation(other)),
                }
            }
            WaitReason::Staged(other) => {
                self.give_back(host, attempts).await;
                if if_blocked != IfBlocked::Wait {
                    return Err(Blocker::Stage(other));
                }
                let waited = self.outwait_stage(&**host, other).await;
                *give_up = host.now().after(CLUSTER_TIMEOUT);
                Ok(waited)
            }
            WaitReason::Pledged(group, name) => {
                self.give_back(host, attempts).await;
                if if_blocked != IfBlocked::Wait {
                    return Err(Blocker::Pledge(group, name));
                }
                // No task of the server waits for as long as a client likes.
                let is_gone = Box::pin(self.remove_leftover(&**host, group, name)).await;
                Ok(is_gone.and_then(|is_gone| is_gone.then_some(()).ok_or(PLEDGED.to_owned())))
            }
            wait_reason => Ok(self.settle(&**host, wait_reason).await),
        }
    }

    async fn in_groups(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        parts: BTreeMap<GroupId, Commit>,
        stamping: &mut Stamping,
    ) -> Result<Timestamp, Unfinished> {
        if parts.len() > 1 {
            return Box::pin(self.in_several_groups(host, attempts, parts, stamping)).await;
        }
        let (group, part) = parts.into_iter().next().expect("there is one");
        let (mut above, give_up) = (part.start(), host.now().after(CLUSTER_TIMEOUT));
        while host.now() < give_up {
            let small = self.in_parts(&**host, attempts, (group, part.clone())).await;
            let command = Command::Commit(small.map_err(|error| failed(error, Step::Parts))?);
            if stamping.is_needed && stamping.taken.is_none() && !planted(Bug::CommitUnstamped) {
                let stamp = self.commit_stamp(host, above).await;
                stamping.taken = Some(stamp.map_err(|why| Unfinished::Ending(refused(why)))?);
            }
            let began = host.now();
            let answer = send(&**host, group, command.stamped(stamping.taken).into()).await;
            self.stamps.note_commit_time(host.now().since(began));
            let Ok(Outcome::Ahead(clock)) = answer else { return ending_in(group, answer) };
            (above, stamping.taken) = (clock, None);
        }
        Err(Unfinished::Ending(refused(TOO_SLOW)))
    }

    async fn in_several_groups(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        parts: BTreeMap<GroupId, Commit>,
        stamping: &Stamping,
    ) -> Result<Timestamp, Unfinished> {
        let mut small = BTreeMap::new();
        for (group, part) in parts {
            let part = self.in_parts(&**host, attempts, (group, part)).await;
            small.insert(group, part.map_err(|error| failed(error, Step::Parts))?);
        }
        let may_send = |part: &Commit| {
            part.stage.is_some()
                || part.parts.is_some()
                || part.writes.iter().any(|write| is_of_first_group(&write.key))
        };
        let outbox = self.first().filter(|first| small.get(first).is_some_and(may_send));
        let mut commit = TwoPhaseCommit::new(host.random(), small).with_stamp(stamping.is_needed);
        let lost = self.decide(host, &mut commit).await;
        match commit.verdict() {
            // Messages leave in the order of their timestamps, so the first group must know this
            // one before the client sends its next transaction, perhaps to another home.
            Some(Verdict::Committed(_)) => {
                tell_now(&**host, &mut commit, |group| Some(group) == outbox).await;
            }
            // A prepared part counts as a change of its rows. It would fail the session's next
            // attempt, or the next holder of its locks.
            Some(Verdict::Refused(_)) => {
                host.within(TIMEOUT, tell_now(&**host, &mut commit, |_| true)).await;
            }
            _ => {}
        }
        self.finished.tell(host, &commit);
        match commit.verdict() {
            Some(Verdict::Committed(timestamp)) => Ok(timestamp),
            Some(Verdict::Behind(group, holder)) => {
                Err(Unfinished::Wait(WaitReason::Held(group, holder)))
            }
            Some(Verdict::Refused(outcome)) => Err(unfinished(outcome)),
            Some(Verdict::Lost) => Err(failed(lost, Step::Parts)),
            Some(Verdict::Unknown) => Err(failed(lost, Step::Commit)),
            // It waited in vain for another transaction.
            None => Err(Unfinished::Ending(Ending::Conflict)),
        }
    }

    /// Runs a two-phase commit up to its verdict. Returns why the last request got no answer.
    async fn decide(
        self: &Arc<Tables>,
        host: &SharedHost,
        commit: &mut TwoPhaseCommit,
    ) -> RequestError {
        let mut lost = RequestError::TimedOut;
        loop {
            if let Some(above) = commit.awaits_stamp() {
                match self.commit_stamp(host, above).await {
                    Ok(stamp) => commit.on_stamp(stamp),
                    Err(_) => commit.give_up(),
                }
            }
            let requests = commit.requests();
            if requests.is_empty() {
                // The older of two transactions keeps what it has.
                match commit.waits_for() {
                    Some((group, holder)) => match self.outlast(&**host, group, holder).await {
                        Ok(()) => continue,
                        Err(_) => commit.give_up(),
                    },
                    None => return lost,
                }
            }
            for (group, answer) in ask(&**host, requests).await {
                match answer {
                    Ok(outcome) => commit.on_answer(group, Some(outcome)),
                    Err(error) => {
                        commit.on_answer(group, None);
                        lost = error;
                    }
                }
            }
        }
    }

    /// Logs many writes that are not staged ahead of their commit, which then only names them.
    async fn in_parts(
        &self,
        host: &dyn Host,
        attempts: &Attempts,
        (group, mut commit): (GroupId, Commit),
    ) -> Result<Commit, RequestError> {
        if commit.weight() <= self.part_bytes {
            attempts.claim(&mut commit);
            return Ok(commit);
        }
        let transaction = attempts.number(host);
        let (mut count, mut under_way) = (0, UnderWay::new());
        for writes in parts(commit.writes, self.part_bytes) {
            if under_way.len() >= PARTS_UNDER_WAY {
                under_way.next().await.transpose()?;
            }
            let command = Command::Part { transaction, number: count, writes };
            under_way.push(host.write(group, command));
            count += 1;
        }
        while let Some(sent) = under_way.next().await {
            sent?;
        }
        let parts = Some(Parts { transaction, count });
        Ok(Commit { reads: commit.reads, writes: Vec::new(), parts, stage: commit.stage })
    }

    /// Learns where rows are now.
    pub(crate) async fn look_again(&self, host: &dyn Host) -> Result<(), String> {
        let missing = self.catch_up(host).await?.missing;
        let opened = self.open_soon(host, &missing).await;
        opened.map(drop).map_err(|error| error.to_string())
    }
}

fn is_of_first_group(key: &[u8]) -> bool {
    !is_movable(key) && !is_shared(key) && !sql_rows::is_pledge(key)
}

fn commit_in(proposal: &Proposal) -> &Commit {
    match proposal.of() {
        Some(Command::Commit(commit)) => commit,
        _ => unreachable!("it is a commit"),
    }
}

/// Wide snapshots rely on the stamps of all changes of shared rows.
fn needs_stamp(commit: &Commit) -> bool {
    commit.reads.last().and_then(Home::watched_by).is_none()
        || commit.writes.iter().any(|write| is_shared(&write.key))
}

/// It still follows the snapshot that its watch came from.
fn without_watch(commit: &Commit) -> Commit {
    let (mut commit, nothing) = (commit.clone(), Span { start: Bytes::new(), end: Bytes::new() });
    let watch = commit.reads.pop();
    commit.reads.extend(watch.map(|watch| Read { span: nothing, ..watch }));
    commit
}

async fn send(host: &dyn Host, group: GroupId, commit: Proposal) -> Result<Outcome, RequestError> {
    let again = planted(Bug::CommitRepeated).then(|| commit.clone());
    let mut answer = host.write_within::<Command>(None, group, commit, CLUSTER_TIMEOUT).await;
    if let (Some(again), Err(_)) = (again, &answer) {
        answer = host.write_within::<Command>(None, group, again, CLUSTER_TIMEOUT).await;
    }
    answer
}

/// What the answer to a commit in one group means.
fn ending_in(
    group: GroupId,
    answer: Result<Outcome, RequestError>,
) -> Result<Timestamp, Unfinished> {
    match answer {
        Ok(Outcome::Committed(timestamp)) => Ok(timestamp),
        Ok(Outcome::Held(holder)) => Err(Unfinished::Wait(WaitReason::Held(group, holder))),
        Ok(outcome) => Err(unfinished(outcome)),
        Err(error) => Err(failed(error, Step::Commit)),
    }
}

pub(crate) type Answer = (GroupId, Result<Outcome, RequestError>);

/// Sends requests to their groups at once, and collects the answers.
pub(crate) async fn ask(host: &dyn Host, requests: Vec<(GroupId, Command)>) -> Vec<Answer> {
    let send = async |(group, command)| (group, host.write::<Command>(group, command).await);
    all(requests.into_iter().map(send)).await
}

/// Tells some participants how a transaction has ended, before its client learns it.
async fn tell_now(host: &dyn Host, commit: &mut TwoPhaseCommit, is_due: impl Fn(GroupId) -> bool) {
    let mut resolutions = commit.resolutions();
    resolutions.retain(|(group, _)| is_due(*group));
    let told = ask(host, resolutions).await.into_iter().filter(|(_, answer)| answer.is_ok());
    told.for_each(|(group, _)| commit.note_told(group));
}

impl Finished {
    /// Has the participants of a transaction told how it has ended, unless too many are. Recovery
    /// tells them then.
    fn tell(&self, host: &SharedHost, commit: &TwoPhaseCommit) {
        let (resolutions, record) = (commit.resolutions(), commit.record());
        if self.0.telling.fetch_add(1, Ordering::Relaxed) >= TELLING_MAX {
            self.0.telling.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        let (telling, finished) = (Arc::clone(host), self.clone());
        host.spawn(Box::pin(async move {
            finished.resolve(&*telling, resolutions, record).await;
            finished.0.telling.fetch_sub(1, Ordering::Relaxed);
        }));
    }

    /// Tells the participants, and then has the decision forgotten, together with others.
    async fn resolve(
        &self,
        host: &dyn Host,
        resolutions: Vec<(GroupId, Command)>,
        record: Option<(GroupId, u128)>,
    ) {
        let answers = ask(host, resolutions).await;
        let all_know =
            answers.iter().all(|(_, answer)| answer.is_ok()) || planted(Bug::DecisionForgotten);
        let Some((decided_in, transaction)) = record.filter(|_| all_know) else { return };
        let is_first = {
            let mut known = lock(&self.0.known);
            let of_group = known.entry(decided_in).or_default();
            of_group.push(transaction);
            of_group.len() == 1
        };
        if is_first {
            host.pause(FORGET_INTERVAL).await;
            let all = lock(&self.0.known).remove(&decided_in).unwrap_or_default();
            // If this fails, recovery finds them.
            let _ = host.write(decided_in, Command::Forget(all)).await;
        }
    }
}

fn unfinished(outcome: Outcome) -> Unfinished {
    match outcome {
        Outcome::Elsewhere => Unfinished::Moved,
        Outcome::Aborted => Unfinished::Aborted,
        Outcome::Reserved(other) => Unfinished::Wait(WaitReason::Reserved(other)),
        Outcome::Staged(other) => Unfinished::Wait(WaitReason::Staged(other)),
        Outcome::Pledged(group, name) => Unfinished::Wait(WaitReason::Pledged(group, name)),
        outcome => Unfinished::Ending(refusal(outcome)),
    }
}

/// What a group's refusal means for the client.
pub(crate) fn refusal(outcome: Outcome) -> Ending {
    match outcome {
        Outcome::Changed => Ending::Conflict,
        Outcome::KeyTooLong => Ending::Refused(Refused::KeyTooLong),
        _ => Ending::Refused(Refused::TooOld),
    }
}

pub(crate) fn refused(why: impl Into<String>) -> Ending {
    Ending::Refused(Refused::Because(why.into()))
}

fn failed(error: RequestError, step: Step) -> Unfinished {
    Unfinished::Ending(match error {
        RequestError::TimedOut | RequestError::OutcomeUnknown | RequestError::Stopping
            if step == Step::Commit =>
        {
            Ending::Unknown
        }
        RequestError::Refused(sql_rows::FENCED) => refused(crate::repair::CLOSED),
        error => Ending::Refused(Refused::By(error)),
    })
}

/// Cuts writes into parts of about this size. A larger row is a part of its own.
fn parts(writes: Vec<Write>, part_bytes: usize) -> impl Iterator<Item = Vec<Write>> {
    let mut writes = writes.into_iter().peekable();
    std::iter::from_fn(move || {
        let mut part = vec![writes.next()?];
        let mut bytes = part[0].weight();
        while let Some(write) = writes.next_if(|next| bytes + next.weight() <= part_bytes) {
            bytes += write.weight();
            part.push(write);
        }
        Some(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::PART_BYTES;

    #[test]
    fn parts_hold_all_writes_in_order_and_are_small() {
        let sizes = [10, PART_BYTES / 2, PART_BYTES / 2, 3 * PART_BYTES / 2, 10, 10];
        let write = |(number, size): (u8, &usize)| Write {
            key: Bytes::copy_from_slice(&[number]),
            value: Some(vec![0; *size].into()),
        };
        let writes: Vec<Write> = (0..).zip(&sizes).map(write).collect();
        let cut: Vec<Vec<Write>> = parts(writes.clone(), PART_BYTES).collect();
        assert_eq!(cut.iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 1, 2]);
        assert_eq!(cut.concat(), writes);
    }
}

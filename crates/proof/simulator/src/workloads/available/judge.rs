//! The judge of the available databases: it knows what each member has synced, and holds batches,
//! answers and acknowledgements against that.
//!
//! Not here: what the changes of an element add up to (`history`).

use super::history::{Changes, Holding, RegisterHistory};
use crate::cluster::witness::Violation;
use bytes::Bytes;
use clocks::{LogIndex, NodeId};
use crdt_leaderless::{Answer, Dot, Vector};
use crdt_merging::inspection::{self, LoggedEntry};
use determinism::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, EngineSnapshot};

pub(super) type Checked = Result<(), Violation>;

const DURABLE: &str = "an acknowledged write is on w disks";

#[derive(Default)]
pub(super) struct AvailableJudge {
    pub(super) registers: RegisterHistory,
    /// Commands that clients of sessions leave for each other.
    pub(super) follow_ups: Vec<String>,
    changes: Changes,
    /// By their first changes.
    entries: BTreeMap<Dot, Written>,
    /// All that any member has synced.
    written: Vector,
    /// Former members too.
    members: BTreeMap<NodeId, Synced>,
    /// The voters, as of the latest entry of the consistent core that a member has applied.
    voters: BTreeSet<NodeId>,
    voters_at: LogIndex,
    /// The writes through the view that were acknowledged: of each origin, the last one.
    viewed: Vector,
    /// A member counts changes as merged of which it has only a part: it was comparing with a
    /// member that is gone, and no other one had them.
    pub(super) has_lost_changes: bool,
    /// Whether a member has gone back to an older disk.
    has_older_disks: bool,
}

#[derive(Clone)]
struct Written {
    at: Instant,
    entry: LoggedEntry,
    /// What its writer had merged before.
    causes: Vector,
}

/// What is known of one member.
#[derive(Default)]
struct Synced {
    has: Vector,
    /// What it has acknowledged to clients.
    acknowledged: Vector,
    /// Comparisons may have brought it effects of these changes.
    horizon: Vector,
    /// Whether its state followed from `has` alone after its last batch.
    was_exact: bool,
}

/// A batch that has become durable.
pub(super) struct Batch<'a> {
    pub(super) member: NodeId,
    /// The members as its keeper knows them.
    pub(super) members: &'a BTreeSet<NodeId>,
    pub(super) record: Bytes,
    /// What the member has with it.
    pub(super) has: Vector,
    /// `None` if the process ends before its engine gets the batch.
    pub(super) state: Option<&'a dyn EngineSnapshot>,
    pub(super) now: Instant,
}

/// An answer to a client.
pub(super) struct Acknowledged {
    pub(super) member: NodeId,
    /// What it rests on.
    pub(super) changes: Vector,
    pub(super) copies: usize,
    pub(super) is_view: bool,
}

pub(super) fn require(
    holds: bool,
    invariant: &'static str,
    detail: impl FnOnce() -> String,
) -> Checked {
    if holds { Ok(()) } else { Err(Violation { invariant, detail: detail() }) }
}

impl AvailableJudge {
    fn of(&mut self, member: NodeId) -> &mut Synced {
        self.members.entry(member).or_default()
    }

    /// The members that have synced a change.
    fn holders(&self, dot: Dot) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(move |(_, one)| one.has.has(dot)).map(|(member, _)| *member)
    }

    pub(super) fn acknowledged_by(&self, member: NodeId) -> Vector {
        self.members.get(&member).map(|one| one.acknowledged.clone()).unwrap_or_default()
    }

    /// Whether a comparison has shown changes that none of these members has in full. The member
    /// that was comparing may have passed on their effects before it left, too.
    pub(super) fn has_shown_lost_changes(&self, members: &BTreeSet<NodeId>) -> bool {
        let is_kept = |dot| self.holders(dot).any(|holder| members.contains(&holder));
        self.has_lost_changes || !self.members.values().all(|one| one.horizon.dots().all(is_kept))
    }

    /// A process opens what the last one left.
    pub(super) fn on_opened(&mut self, member: NodeId, has: &Vector) -> Checked {
        let synced = &self.of(member).has;
        require(has == synced, "a member starts with what it has synced", || {
            format!("member {member} has {has:?} and not {synced:?}")
        })
    }

    /// A process opens an older copy of its disk, so it has lost what it has acknowledged since.
    pub(super) fn on_older_disk(&mut self, member: NodeId, has: &Vector) {
        self.has_older_disks = true;
        let synced = self.of(member);
        synced.acknowledged.meet(has);
        (synced.has, synced.was_exact) = (has.clone(), false);
    }

    pub(super) fn on_batch(&mut self, batch: &Batch<'_>) -> Checked {
        let contents = inspection::batch(batch.record.clone()).expect("it was just written");
        let Synced { has: before, horizon, was_exact, .. } = self.of(batch.member);
        let is_whole = |state| inspection::is_whole(state).expect("memory does not fail");
        let is_exact = batch.has.covers(horizon) && batch.state.is_some_and(is_whole);
        let has_become_exact = !std::mem::replace(was_exact, is_exact) && is_exact;
        let mut logged = std::mem::replace(before, batch.has.clone());
        let holding = batch.state.map(|state| Holding { state, has: &batch.has, is_exact });
        for (place, entry) in contents.entries.iter().enumerate() {
            match self.entries.get(&entry.first).filter(|known| known.entry == *entry) {
                Some(known) => self.check_merge(known, &contents.entries[place + 1..], batch)?,
                None => {
                    require(!self.written.has(entry.first), "a number names one change", || {
                        format!("member {} gives {:?} again", batch.member, entry.first)
                    })?;
                    let next = self.written.of(entry.first.origin) + 1;
                    self.changes.has_gaps |= entry.first.number > next;
                    self.written.advance(entry.last);
                    let written =
                        Written { at: batch.now, entry: entry.clone(), causes: logged.clone() };
                    self.entries.insert(entry.first, written);
                    self.changes.add(entry, holding.as_ref(), batch.now)?;
                }
            }
            logged.advance(entry.last);
        }
        self.changes.has_gaps |= !self.written.covers(&batch.has);
        // A comparison has brought the rest.
        let is_adopted = |dot: &Dot| !logged.has(*dot) && self.written.has(*dot);
        let is_lost =
            batch.has.dots().filter(is_adopted).any(|dot| !self.is_with_others(dot, batch));
        self.has_lost_changes |= is_lost;
        let Some(holding) = holding.filter(|_| !self.has_lost_changes) else { return Ok(()) };
        let check = |name| self.changes.check(name, &holding).map_err(at(batch.member));
        if has_become_exact || logged != batch.has {
            return self.changes.names().try_for_each(check);
        }
        let changes = contents.entries.iter().flat_map(|entry| &entry.changes);
        let names: BTreeSet<&Bytes> =
            changes.map(|change| &change.element).chain(&contents.elements).collect();
        names.into_iter().try_for_each(check)
    }

    fn is_with_others(&self, dot: Dot, batch: &Batch<'_>) -> bool {
        self.holders(dot).any(|one| one != batch.member && batch.members.contains(&one))
    }

    /// A member has merged an entry of another one, and then the `later` ones.
    fn check_merge(&self, known: &Written, later: &[LoggedEntry], batch: &Batch<'_>) -> Checked {
        let (member, first) = (batch.member, known.entry.first);
        let is_cause = |entry: &LoggedEntry| known.causes.has(entry.first);
        let has_causes = batch.has.covers(&known.causes) && !later.iter().any(is_cause);
        require(has_causes, "causes are merged before their effects", || {
            format!("member {member} merges {first:?} before {:?}", known.causes)
        })?;
        let is_sent = self.is_with_others(first, batch) || self.has_older_disks;
        require(is_sent, "changes come from members alone", || {
            format!("member {member} merges {first:?}, which none of {:?} has", batch.members)
        })
    }

    /// A member answers another one.
    pub(super) fn on_answer(&mut self, member: NodeId, asker: NodeId, answer: &Answer) -> Checked {
        let has = match answer {
            Answer::Changes { has, .. } | Answer::Trimmed { has, .. } => has,
            Answer::State { has, .. } => has,
            Answer::NotReady | Answer::Yes | Answer::No => return Ok(()),
        };
        let synced = self.of(member);
        require(synced.has.covers(has), "a member shows only what it has synced", || {
            format!("member {member} shows {has:?} and has synced {:?}", synced.has)
        })?;
        if matches!(answer, Answer::State { .. }) {
            let mut shown = synced.horizon.clone();
            shown.join(has);
            self.of(asker).horizon.join(&shown);
        }
        Ok(())
    }

    pub(super) fn on_acknowledged(&mut self, acknowledged: &Acknowledged) -> Checked {
        let Acknowledged { member, changes, copies, is_view } = acknowledged;
        self.of(*member).acknowledged.join(changes);
        if *is_view {
            self.viewed.join(changes);
        }
        let found = self.members.values().filter(|one| one.has.covers(changes)).count();
        // A member may have gone back to an older disk since it told of its copy.
        let needed = if self.has_older_disks { 1.min(*copies) } else { *copies };
        require(found >= needed || *changes == Vector::default(), DURABLE, || {
            format!("member {member} acknowledges {changes:?} with {found} of {copies} copies")
        })
    }

    /// A member that is to be removed says that others have what it had `acknowledged` before.
    pub(super) fn on_handed_over(&self, member: NodeId, acknowledged: &Vector) -> Checked {
        let lacking = acknowledged.dots().find(|dot| self.holders(*dot).all(|one| one == member));
        require(lacking.is_none(), "a member that leaves hands over its writes", || {
            format!("only member {member} has {lacking:?}")
        })
    }

    /// A member has applied the consistent core up to this index, and finds these voters.
    pub(super) fn on_voters(&mut self, index: LogIndex, voters: &BTreeSet<NodeId>) -> Checked {
        if index <= self.voters_at {
            return Ok(());
        }
        self.voters_at = index;
        let before = std::mem::replace(&mut self.voters, voters.clone());
        let is_on_quorum = |dot: &Dot| {
            2 * self.holders(*dot).filter(|holder| before.contains(holder)).count() > before.len()
        };
        let lacking = self.viewed.dots().find(|dot| before != *voters && !is_on_quorum(dot));
        require(lacking.is_none(), "members change once a quorum has caught up", || {
            format!("{before:?} become {voters:?}, and no majority of them has {lacking:?}")
        })
    }

    /// Holds a restored copy against the changes that it has.
    pub(super) fn check_copy(&self, state: &dyn EngineSnapshot, has: &Vector) -> Checked {
        let wrong = inspection::misderived(state).expect("memory does not fail");
        require(wrong.is_none(), "what is derived follows from the elements", || {
            format!("a restored copy: {wrong:?}")
        })?;
        let holding = Holding { state, has, is_exact: has.covers(&self.horizon()) };
        let mut names = self.changes.names().filter(|_| !self.has_lost_changes);
        names.try_for_each(|name| self.changes.check(name, &holding))
    }

    /// Comparisons may have brought some member effects of these changes.
    fn horizon(&self) -> Vector {
        let mut horizon = Vector::default();
        self.members.values().for_each(|one| horizon.join(&one.horizon));
        horizon
    }

    /// The databases in which `has` is not exactly what was written before an instant.
    pub(super) fn databases_apart(
        &self,
        has: &Vector,
        instant: Instant,
    ) -> impl Iterator<Item = u8> {
        let is_apart = move |one: &&Written| has.has(one.entry.first) != (one.at < instant);
        let changes = self.entries.values().filter(is_apart).flat_map(|one| &one.entry.changes);
        changes.map(|change| change.database)
    }

    /// New members begin with a copy that has `has`. `ahead` is this judge at a later time.
    pub(super) fn on_restored(
        &mut self,
        ahead: &AvailableJudge,
        members: &[NodeId],
        has: &Vector,
    ) -> Checked {
        let is_new =
            |one: &&Written| has.has(one.entry.first) && !self.written.has(one.entry.first);
        let mut new: Vec<&Written> = ahead.entries.values().filter(is_new).collect();
        new.sort_by_key(|written| written.at);
        for written in new {
            self.written.advance(written.entry.last);
            self.entries.insert(written.entry.first, written.clone());
            self.changes.add(&written.entry, None, written.at)?;
        }
        self.changes.has_gaps |= ahead.changes.has_gaps;
        self.viewed.meet(has);
        self.voters = members.iter().copied().collect();
        let horizon = self.horizon();
        for member in members {
            let (has, acknowledged, horizon) = (has.clone(), has.clone(), horizon.clone());
            *self.of(*member) = Synced { has, acknowledged, horizon, was_exact: false };
        }
        Ok(())
    }

    /// Judges the end of a run, at which `check_merged` holds for these copies.
    pub(super) fn check_final(&self, copies: &BTreeMap<NodeId, Arc<dyn Engine>>) -> Checked {
        for (member, engine) in copies {
            let (state, synced) = (engine.snapshot(), &self.members[member]);
            let mut kept = self.viewed.clone();
            copies.keys().for_each(|other| kept.join(&self.members[other].acknowledged));
            require(synced.has.covers(&kept), "acknowledged writes reach all members", || {
                format!("member {member} has {:?} and not {kept:?}", synced.has)
            })?;
            let wrong = inspection::misderived(&*state).expect("memory does not fail");
            require(wrong.is_none(), "what is derived follows from the elements", || {
                format!("member {member}: {wrong:?}")
            })?;
            let holding = Holding { state: &*state, has: &synced.has, is_exact: synced.was_exact };
            let mut names = self.changes.names().filter(|_| !self.has_lost_changes);
            names.try_for_each(|name| self.changes.check(name, &holding)).map_err(at(*member))?;
        }
        self.registers.check()
    }
}

/// Whether all members of the member table run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    All,
    /// But a former one has left during a comparison. What its last changes have removed or marked
    /// is remembered for good, since they never arrive.
    AllAfterLoss,
    /// The others keep what an absent member may need, and cannot end a comparison with it.
    SomeAbsent,
}

/// All members have the same elements, and remember nothing of what is removed.
pub(super) fn check_merged(
    copies: &BTreeMap<NodeId, Arc<dyn Engine>>,
    presence: Presence,
) -> Checked {
    let mut first = None;
    for (member, engine) in copies {
        let state = engine.snapshot();
        let found = inspection::inventory(&*state).expect("memory does not fail");
        let may_remember = presence == Presence::SomeAbsent;
        let has_forgotten = found.leftovers == 0 || presence != Presence::All;
        require(has_forgotten, "the memory of removals ends", || {
            format!("member {member} keeps {} records", found.leftovers)
        })?;
        let Some(first) = &first else {
            first = Some(found);
            continue;
        };
        let is_same = found.has == first.has && (may_remember || found.elements == first.elements);
        require(found.is_ready && is_same, "copies merge to the same", || {
            let mut pairs = found.elements.iter().zip(&first.elements);
            let differing = pairs.find(|(one, other)| one != other);
            format!("member {member}: {differing:?}, {:?} and {:?}", found.has, first.has)
        })?;
    }
    Ok(())
}

/// Names the member that a violation was found at.
fn at(member: NodeId) -> impl Fn(Violation) -> Violation {
    move |found| Violation { detail: format!("member {member}: {}", found.detail), ..found }
}

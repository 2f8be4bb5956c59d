//! Mover: at the leader of a group, hands its ranges to the groups where they are wanted, one at a
//! time, by live migration. Valkey's atomic slot migration also copies, catches up and hands over.
//!
//! | Step | If the mover dies afterwards |
//! |---|---|
//! | Group 0 logs the move with its number. | The next leader finds it. |
//! | The source begins an attempt, and the target expects it. | A new attempt begins. |
//! | The mover copies a snapshot, then what has changed, until little is left. | The same. |
//! | **Fence**: the source stops serving, and records what the target has. | The next mover goes
//! on. | | The mover sends the rest, and the target owns the range. | Nodes follow the fence. | |
//! Group 0 switches the map, the source drops its copy, group 0 ends the move. | These are
//! repeated. |
//!
//! Safety does not rely on there being one mover: each step names its attempt, and groups refuse
//! late ones. Between fence and takeover the range waits, also for a group without a majority.

use crate::controller::wait_for_map;
use crate::groups::{self, CORE, Unserved, catch_up, change_map, decide, slot_groups, take_steps};
use crate::limits::{LOOK_INTERVAL, PART_BYTES, PASSES_MAX, REST_BYTES};
use crate::repair::audit;
use clocks::{GroupId, Term};
use cluster::{RangeMove, SlotCommand};
use mutants::{Bug, planted};
use redis_commands::ranges::{
    Attempt, Copied, Order, Pass, Phase, RangeRecord, Step, missing_scripts, missing_settings,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use store::{Engine, StoreFailure};
use structures::Reader;
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// How much a mover sends at once.
#[derive(Clone, Copy, Debug)]
pub struct PartSizes {
    pub part_bytes: usize,
    /// The range is fenced after a pass with less.
    pub rest_bytes: usize,
}

impl Default for PartSizes {
    fn default() -> PartSizes {
        PartSizes { part_bytes: PART_BYTES, rest_bytes: REST_BYTES }
    }
}

/// Runs at every member, and never returns. Each group has a task of its own, so one that waits
/// for a target delays no other.
pub async fn move_ranges(host: SharedHost, sizes: PartSizes) {
    let mut known = BTreeSet::new();
    wait_for_map(&*host).await;
    loop {
        let applied = host.visible(CORE);
        for group in slot_groups(&*host).unwrap_or_default() {
            if known.insert(group) {
                host.spawn(Box::pin(move_from(Arc::clone(&host), group, sizes)));
            }
        }
        host.applied_beyond(CORE, applied).await;
    }
}

async fn move_from(host: SharedHost, group: GroupId, sizes: PartSizes) {
    let (host, mut audited, mut failure) = (&*host, None, None);
    loop {
        let applied = host.visible(CORE);
        let Some(term) = host.leads(group) else {
            host.pause(LOOK_INTERVAL).await;
            continue;
        };
        match lead(host, group, term, &mut audited, sizes).await {
            Ok(()) => {
                failure = None;
                first_of(host.applied_beyond(CORE, applied), host.pause(LOOK_INTERVAL)).await;
            }
            Err(why) => {
                if failure.replace(why.clone()).as_ref() != Some(&why) {
                    tracing::warn!(%group, "a move of slots is tried again: {why}");
                }
                host.pause(LOOK_INTERVAL).await;
            }
        }
    }
}

/// Moves the next range, if one is to leave. `audited` is the last term with an audit.
async fn lead(
    host: &dyn Host,
    group: GroupId,
    term: Term,
    audited: &mut Option<Term>,
    sizes: PartSizes,
) -> Result<(), Unserved> {
    if *audited != Some(term) {
        audit(host, group).await?;
        *audited = Some(term);
    }
    let Some(map) = groups::map(host)? else { return Ok(()) };
    let begun = map.places().find_map(|(range, place)| {
        place.moving().filter(|moving| moving.from == group).map(|moving| (range, moving))
    });
    if let Some((range, moving)) = begun {
        return move_range(host, range, moving, sizes).await;
    }
    let mut own = map.places().filter(|(_, place)| place.owner == group && place.work.is_none());
    if let Some((range, _)) = own.find(|(_, place)| place.wanted != group) {
        change_map(host, SlotCommand::Begin { range }).await?;
    }
    Ok(())
}

/// Carries out a move from wherever it stands. Any member can do it; the source's leader reads its
/// own copy.
///
/// # Errors
/// See [`Unserved`]. The move can be tried again.
pub async fn move_range(
    host: &dyn Host,
    range: u8,
    moving: RangeMove,
    sizes: PartSizes,
) -> Result<(), Unserved> {
    let (mover, RangeMove { number, from, to }) = (Mover { host, range, moving, sizes }, moving);
    // In this order: the source drops its copy only after the target owns the range.
    let mut source = mover.step(from, Step::Look).await?;
    let mut target = mover.step(to, Step::Look).await?;
    if source.attempt.number.max(target.attempt.number) > number {
        return Err(Unserved::Superseded);
    }
    let has_arrived = |target: &RangeRecord| target.since == number && target.is_complete();
    if source.is_served() && !target.is_complete() {
        (source, target) = mover.copy().await?;
    }
    if !has_arrived(&target) && !mover.hand_over(&source, &target).await? {
        // A group has gone back in time.
        tracing::warn!(range, %from, %to, "the groups of a move of slots disagree");
        return Ok(change_map(host, SlotCommand::Doubt { ranges: vec![range], above: 0 }).await?);
    }
    change_map(host, SlotCommand::Switch { range, number }).await?;
    mover.step(from, Step::Drop { number, to }).await?;
    change_map(host, SlotCommand::End { range, number }).await?;
    tracing::debug!(range, %from, %to, "a range of slots has moved");
    Ok(())
}

struct Mover<'a> {
    host: &'a dyn Host,
    range: u8,
    moving: RangeMove,
    sizes: PartSizes,
}

/// Whether clients wait for a pass. It then goes on while disks are short of space.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Awaited {
    No,
    Yes,
}

impl Mover<'_> {
    /// Copies the range while it is served, and fences it. Returns the records of both groups.
    async fn copy(&self) -> Result<(RangeRecord, RangeRecord), Unserved> {
        let RangeMove { number, from, to } = self.moving;
        let attempt = self.step(from, Step::Leave { number, to }).await?.attempt;
        let mut target = self.step(to, Step::Expect { attempt }).await?;
        let (mut copied, mut after) = (Copied::default(), None);
        for passes in 0..=PASSES_MAX {
            let bytes = self.pass(attempt, after, &mut copied, Awaited::No).await?;
            after = Some(copied.through);
            if passes == 0 {
                self.copy_scripts_and_settings().await?;
            }
            if bytes < self.sizes.rest_bytes {
                break;
            }
        }
        target.phase = Phase::Arriving { parts: copied.parts };
        Ok((self.step(from, Step::Fence { attempt, copied }).await?, target))
    }

    /// Sends the rest of a fenced range, and has the target serve it. Returns false if the two
    /// records do not fit together.
    async fn hand_over(
        &self,
        source: &RangeRecord,
        target: &RangeRecord,
    ) -> Result<bool, Unserved> {
        let (RangeMove { number, from, to }, attempt) = (self.moving, source.attempt);
        let (Phase::Fenced { copied, handover, .. }, Phase::Arriving { parts }) =
            (source.phase, target.phase)
        else {
            return Ok(false);
        };
        if attempt.number != number || target.attempt != attempt || parts < copied.parts {
            return Ok(false);
        }
        // Another mover may have sent some of the rest. These records no longer change.
        let mut sent = Copied { parts, ..copied };
        if !planted(Bug::LastPassSkipped) {
            self.pass(attempt, Some(copied.through), &mut sent, Awaited::Yes).await?;
        }
        if planted(Bug::SourceDeletesEarly) {
            self.step(from, Step::Drop { number, to }).await?;
        }
        self.step(to, Step::Own { attempt, parts: sent.parts, handover }).await?;
        Ok(true)
    }

    /// Sends what has changed after a decision of the source, or everything. Returns its bytes.
    async fn pass(
        &self,
        attempt: Attempt,
        after: Option<u64>,
        copied: &mut Copied,
        awaited: Awaited,
    ) -> Result<usize, Unserved> {
        let (range, from, most) = (self.range, self.moving.from, self.sizes.part_bytes);
        let open = if awaited == Awaited::Yes { Pass::open_last } else { Pass::open };
        let open = move |engine: &_| open(Reader::open(engine, from)?, range, attempt, after);
        let (mut pass, mut bytes) = (self.read(open).await?.ok_or(Unserved::Superseded)?, 0);
        loop {
            let changes;
            (changes, pass) = self.read(move |_| Ok((pass.next_part(most)?, pass))).await?;
            if changes.is_empty() {
                copied.through = pass.through();
                return Ok(bytes);
            }
            for (name, value) in &changes {
                bytes += name.len() + value.as_ref().map_or(0, |value| value.len());
            }
            let part = Step::Part { attempt, part: copied.parts, changes };
            self.take(self.moving.to, awaited == Awaited::No, part).await?;
            copied.parts += 1;
        }
    }

    /// Clients rely on both in whichever group has their keys.
    async fn copy_scripts_and_settings(&self) -> Result<(), Unserved> {
        let (RangeMove { from, to, .. }, most) = (self.moving, self.sizes.part_bytes);
        catch_up(self.host, to).await?;
        let mut next = Some(Default::default());
        while let Some(digest) = next.take() {
            let read = self.read(move |engine| {
                let (source, target) = (Reader::open(engine, from)?, Reader::open(engine, to)?);
                let settings = missing_settings(&source, &target)?;
                Ok((missing_scripts([&source, &target], digest, most)?, settings))
            });
            let (missing, settings) = read.await?;
            if let Some(settings) = settings {
                decide(self.host, to, false, Order::Settings(settings)).await?;
            }
            if !missing.scripts.is_empty() {
                decide(self.host, to, true, Order::Scripts(missing.scripts)).await?;
            }
            next = missing.next;
        }
        Ok(())
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<T, Unserved> {
        let stops = || Unserved::Failed("the node stops".to_owned());
        Ok(self.host.read(read).await.ok_or_else(stops)??)
    }

    async fn step(&self, group: GroupId, step: Step) -> Result<RangeRecord, Unserved> {
        self.take(group, false, step).await
    }

    async fn take(
        &self,
        group: GroupId,
        takes_space: bool,
        step: Step,
    ) -> Result<RangeRecord, Unserved> {
        let stepped = take_steps(self.host, group, takes_space, vec![(self.range, step)]).await?[0];
        if stepped.is_taken { Ok(stepped.record) } else { Err(Unserved::Superseded) }
    }
}

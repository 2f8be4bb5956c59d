//! Settlement: ends what keeps a transaction from reading or committing.
//!
//! A coordinator that died leaves prepared parts behind. A transaction that meets one waits for a
//! moment. Then it has the deciding group abort the other transaction, if that is not committed.

use crate::limits::{REMOTE_INTERVAL, SHARD_INTERVAL, TIMEOUT};
use crate::waiting::look;
use crate::{Tables, lock, unread};
use clocks::GroupId;
use sql_rows::{Command, Holder, Outcome, PledgeName, Reservation, StageHolder, Timestamp};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tasks::Host;

/// What a read or a commit has met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// The group could still commit at this timestamp.
    Behind(GroupId, Timestamp),
    /// This transaction may have written the rows.
    Held(GroupId, Holder),
    /// A statement has reserved rows that the transaction writes.
    Reserved(Reservation),
    /// A large transaction has staged rows that this one writes.
    Staged(StageHolder),
    /// A prepared SQL transaction has pledged rows that this one writes or locks.
    Pledged(GroupId, PledgeName),
    /// The rows have not arrived in this group.
    Moving(GroupId),
    /// The group does not answer.
    Silent(GroupId),
    /// The member whose copy was read is gone.
    OutOfReach,
}

/// What the last read of a session has met.
pub type LastWaitReason = Arc<Mutex<Option<WaitReason>>>;

impl Tables {
    /// Returns once the read can be tried again.
    ///
    /// # Errors
    /// One sentence: why waiting does not help.
    pub async fn settle(&self, host: &dyn Host, wait_reason: WaitReason) -> Result<(), String> {
        match wait_reason {
            WaitReason::Behind(group, at) => self.advance(host, group, at).await,
            WaitReason::Held(group, holder) => self.outlast(host, group, holder).await,
            WaitReason::Reserved(reservation) => self.outwait(host, reservation).await,
            WaitReason::Staged(stage) => self.outwait_stage(host, stage).await,
            WaitReason::Pledged(group, name) => {
                Box::pin(self.outwait_pledge(host, group, name)).await;
                Ok(())
            }
            WaitReason::Moving(group) => {
                host.pause(SHARD_INTERVAL).await;
                host.barrier(group).await.map_err(|error| unread(&error))
            }
            WaitReason::Silent(group) => self.await_answer(host, group).await,
            WaitReason::OutOfReach => {
                let opened = self.open_soon(host, &BTreeSet::new()).await;
                opened.map(drop).map_err(|error| error.to_string())
            }
        }
    }

    /// Waits until a group has resolved a transaction, and resolves it after a while.
    pub(crate) async fn outlast(
        &self,
        host: &dyn Host,
        group: GroupId,
        holder: Holder,
    ) -> Result<(), String> {
        // It may have left parts in many groups, and a decision never changes.
        let is_decided = *lock(&self.decided) == Some(holder.transaction);
        let give_up = host.now().after(if is_decided { Duration::ZERO } else { TIMEOUT });
        loop {
            let seen = host.visible(group);
            let engine = host.engine();
            let held = look(host, group, |reader| reader.held()).await?;
            if !held.iter().any(|(one, _)| one.transaction == holder.transaction) {
                return Ok(());
            }
            let left = give_up.since(host.now());
            if !engine.holds(group) && !left.is_zero() {
                // Nobody tells this member when the group goes on.
                host.pause(left.min(REMOTE_INTERVAL)).await;
                continue;
            }
            if host.within(left, host.applied_beyond(group, seen)).await.is_none() {
                resolve(host, group, holder).await?;
                *lock(&self.decided) = Some(holder.transaction);
                return Ok(());
            }
        }
    }
}

/// Has a transaction decided that others wait for, and tells the group.
pub(crate) async fn resolve(host: &dyn Host, group: GroupId, holder: Holder) -> Result<(), String> {
    let Holder { transaction, start, decided_in } = holder;
    let decide = Command::Decide { transaction, start, at: None };
    let at = match host.write(decided_in, decide).await.map_err(|error| error.to_string())? {
        Outcome::Committed(at) => Some(at),
        _ => None,
    };
    let resolved = host.write(group, Command::Resolve { transaction, at }).await;
    resolved.map(drop).map_err(|error| error.to_string())
}

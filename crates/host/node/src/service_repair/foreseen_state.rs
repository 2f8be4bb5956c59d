//! Foreseen State: what the groups would be after a revive, without a change to any of them.
//!
//! A revived group commits the whole log of its replica, and then its fence. Here these entries are
//! applied to a snapshot of that replica, and their writes stay in memory.

use crate::NodeHandle;
use crate::service::kind_of;
use archive::entries;
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::{
    Caller, Checkpoint, Content, Engine, EngineError, EngineSnapshot, Envelope, Kind, MemEngine,
    Pair, RoutedEngine, SessionId, StateMachine, StateView, StoreLimits, ToApply, WriteBatch,
    overlaid,
};

/// Bytes of entries that a replica has not applied. It flushes its state long before that.
const UNAPPLIED_BYTES_MAX: usize = 512 << 20;

impl NodeHandle {
    /// An engine for readers of all groups, as if these were revived at these members. Groups whose
    /// kind gets no fence are left out: no repair follows their revival.
    ///
    /// # Errors
    /// One sentence: a replica cannot be read.
    pub async fn foresee_revival(
        &self,
        replicas: &BTreeMap<GroupId, NodeId>,
    ) -> Result<Arc<dyn Engine>, String> {
        let core = self.cluster().and_then(|core| Ok((core.groups()?, core.feature_level())));
        let (founded, level) = core.map_err(plain)?;
        let routed = RoutedEngine::new(Arc::clone(self.engine()));
        for (&group, &member) in replicas {
            let Some(founded) = founded.get(&group) else { continue };
            let kind = kind_of(&self.shared.services, founded.kind)?;
            let Some(fence) = kind.revival_fence(level) else { continue };
            let foreseen = self.foresee((group, kind), member, fence).await;
            routed.route(group, Some(foreseen.map_err(|why| format!("group {group}: {why}"))?));
        }
        Ok(Arc::new(routed))
    }

    async fn foresee(
        &self,
        (group, kind): (GroupId, Kind),
        member: NodeId,
        fence: Bytes,
    ) -> Result<Arc<dyn Engine>, String> {
        let replica = match member == self.member_id() {
            true => Arc::clone(self.own_engine()),
            false => self.shared.copies.at(member, group),
        };
        let (engine, mut machine) = blocking(move || open(&replica, group, kind)).await?;
        let (mut bytes, mut is_fenced) = (0, false);
        while !is_fenced {
            let applied = machine.applied();
            let next = applied.index + 1;
            let mut tail = entries::inspect(self, member, group.0, next).await.map_err(plain)?;
            bytes += tail.iter().map(weight).sum::<usize>();
            if tail.first().is_some_and(|it| it.position.index != next) {
                return Err("the state of its replica cannot be read".to_owned());
            }
            if bytes > UNAPPLIED_BYTES_MAX {
                return Err("its replica has too many entries to apply".to_owned());
            }
            if tail.is_empty() {
                let (session, caller) = (SessionId::LEADER, Some(Caller::Cluster));
                let fence =
                    Envelope { session, caller, command: fence.clone(), ..Envelope::default() };
                let position = LogPosition::new(applied.term, next);
                tail.push(ToApply { position, content: Content::Command(fence.encode()) });
                is_fenced = true;
            }
            machine = blocking(move || {
                while !tail.is_empty() {
                    tail = machine.apply(tail).map_err(plain)?.rest;
                }
                Ok(machine)
            })
            .await?;
        }
        Ok(engine)
    }
}

fn open(
    replica: &Arc<dyn Engine>,
    group: GroupId,
    kind: Kind,
) -> Result<(Arc<dyn Engine>, StateMachine), String> {
    let over = |base: Box<dyn EngineSnapshot>| -> Arc<dyn Engine> {
        Arc::new(ScratchEngine { base: base.into(), changes: Mutex::default() })
    };
    let mut engine = over(replica.snapshot());
    // Another member opens no view before its first applied entry. Its log has all entries then.
    if StateView::open(&engine, group).is_err() {
        engine = over(MemEngine::new().snapshot());
    }
    let machine = StateMachine::open(Arc::clone(&engine), group, kind, StoreLimits::default());
    Ok((engine, machine.map_err(plain)?))
}

fn weight(entry: &ToApply) -> usize {
    if let Content::Command(command) = &entry.content { command.len() } else { 0 }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(plain)?
}

fn plain(error: impl ToString) -> String {
    error.to_string()
}

/// `None` deletes a key.
type Changes = Arc<BTreeMap<Bytes, Option<Bytes>>>;

/// Keeps its writes in memory, over a snapshot.
struct ScratchEngine {
    base: Arc<dyn EngineSnapshot>,
    changes: Mutex<Changes>,
}

struct ScratchSnapshot {
    base: Arc<dyn EngineSnapshot>,
    changes: Changes,
}

impl ScratchEngine {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine for ScratchEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        Arc::make_mut(&mut self.changes()).extend(batch.changes);
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let (base, changes) = (Arc::clone(&self.base), Arc::clone(&self.changes()));
        Box::new(ScratchSnapshot { base, changes })
    }

    fn flush(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn checkpoint_by(&self, _: GroupId, _: Checkpoint) {}

    fn disk_bytes(&self) -> u64 {
        0
    }
}

type Scanned<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl ScratchSnapshot {
    fn changes(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = (Bytes, Option<Bytes>)> + use<'_> {
        // A range that ends before it begins would panic.
        let is_empty = match (from, to) {
            (Bound::Included(from), Bound::Included(to)) => from > to,
            (
                Bound::Included(from) | Bound::Excluded(from),
                Bound::Included(to) | Bound::Excluded(to),
            ) => from >= to,
            _ => false,
        };
        let range =
            if is_empty { Default::default() } else { self.changes.range::<[u8], _>((from, to)) };
        range.map(|(key, value): (&Bytes, &Option<Bytes>)| (key.clone(), value.clone()))
    }
}

impl EngineSnapshot for ScratchSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.changes.get(key).map_or_else(|| self.base.get(key), |value| Ok(value.clone()))
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        Box::new(overlaid(self.base.scan(from, to), self.changes(from, to), Ordering::Less))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        let changes = self.changes(from, to).rev();
        Box::new(overlaid(self.base.scan_back(from, to), changes, Ordering::Greater))
    }
}

//! State View: the state of a group at one moment, for reading on any thread while the applier goes
//! on. The readers of the state machines interpret the machine's records.

use crate::codec::DecodeError;
use crate::engine::{Engine, EngineSnapshot, Pair};
use crate::envelope::SessionId;
use crate::failure::StoreFailure;
use crate::idempotent_receiver::IdempotentReceiver;
use crate::key_layout::{
    GenerationRecord, Layout, META, META_MEMBERSHIP, META_STATE, StateRecord, as_slices,
};
use crate::limits::{STATE_FORMAT, StoreLimits};
use bytes::Bytes;
use clocks::{GroupId, LogPosition};
use std::sync::Arc;

/// Holds a snapshot of the engine, so drop it soon. Clones share it.
#[derive(Clone)]
pub struct StateView {
    pub(crate) snapshot: Arc<dyn EngineSnapshot>,
    pub(crate) layout: Layout,
    pub(crate) record: StateRecord,
}

impl StateView {
    /// The group's state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<StateView, StoreFailure> {
        StateView::within(engine.snapshot().into(), group)
    }

    /// The group's state in a snapshot.
    ///
    /// # Errors
    /// As for [`StateView::open`].
    pub fn within(
        snapshot: Arc<dyn EngineSnapshot>,
        group: GroupId,
    ) -> Result<StateView, StoreFailure> {
        let (layout, record) = match live_layout(&*snapshot, group)? {
            Some(layout) => (layout, read_record(&*snapshot, layout)?),
            None => (Layout { group, generation: 1 }, StateRecord::default()),
        };
        Ok(StateView { snapshot, layout, record })
    }

    /// The snapshot of the engine that this view reads.
    #[must_use]
    pub fn snapshot(&self) -> &dyn EngineSnapshot {
        &*self.snapshot
    }

    /// Builds the engine keys of the group's records.
    #[must_use]
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// The machine's main record. Empty if the group has applied nothing.
    #[must_use]
    pub fn own_record(&self) -> &Bytes {
        &self.record.own
    }

    /// Position of the last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.record.applied
    }

    /// The chain hash after the last applied entry.
    #[must_use]
    pub fn chain_hash(&self) -> u64 {
        self.record.chain_hash
    }

    /// The feature level whose rules apply to the group's entries. In the consistent core, this is
    /// the feature level of the cluster.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.record.feature_level
    }

    /// The last applied membership, as encoded in the log.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn membership(&self) -> Result<Option<Bytes>, StoreFailure> {
        Ok(self.snapshot.get(&self.layout.meta(META_MEMBERSHIP))?)
    }

    /// The records that every reader of the group asks for first.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn first_records(&self) -> Result<Vec<Pair>, StoreFailure> {
        let live = GenerationRecord::key(self.layout.group);
        let bounds = self.layout.space_bounds(META);
        let (from, to) = as_slices(&bounds);
        let mut records = self.snapshot.scan(from, to).collect::<Result<Vec<_>, _>>()?;
        records.extend(self.snapshot.get(&live)?.map(|record| (live, record)));
        Ok(records)
    }

    /// The layout and the last applied entry that [`StateView::first_records`] tell.
    #[must_use]
    pub fn describe(first: &[Pair], group: GroupId) -> Option<(Layout, LogPosition)> {
        let find = |key: Bytes| Some(first.iter().find(|pair| pair.0 == key)?.1.clone());
        let generation = GenerationRecord::decode(find(GenerationRecord::key(group))?).ok()?.live;
        let layout = Layout { group, generation };
        Some((layout, StateRecord::decode(find(layout.meta(META_STATE))?).ok()?.applied))
    }

    /// The sessions that are open.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn sessions(&self) -> Result<Vec<SessionId>, StoreFailure> {
        let limits = StoreLimits::default();
        let receiver = IdempotentReceiver::load(&*self.snapshot, self.layout, limits)?;
        Ok(receiver.open_sessions().collect())
    }

    /// The error for a record that cannot be read.
    #[must_use]
    pub fn corrupt(&self, record: &'static str) -> StoreFailure {
        StoreFailure::CorruptState { group: self.layout.group, record }
    }
}

/// The layout of a group's live generation. `None` if the group has no state.
pub(crate) fn live_layout(
    snapshot: &dyn EngineSnapshot,
    group: GroupId,
) -> Result<Option<Layout>, StoreFailure> {
    let Some(record) = snapshot.get(&GenerationRecord::key(group))? else { return Ok(None) };
    let record = GenerationRecord::decode(record).map_err(corrupt(group, "the generation"))?;
    if record.format != STATE_FORMAT {
        return Err(StoreFailure::UnknownFormat { group, found: record.format });
    }
    Ok(Some(Layout { group, generation: record.live }))
}

pub(crate) fn read_record(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<StateRecord, StoreFailure> {
    let record = snapshot.get(&layout.meta(META_STATE))?;
    let record = record.ok_or(corrupt(layout.group, "its state record")(DecodeError("missing")))?;
    StateRecord::decode(record).map_err(corrupt(layout.group, "its state record"))
}

fn corrupt(group: GroupId, record: &'static str) -> impl FnOnce(DecodeError) -> StoreFailure {
    move |_| StoreFailure::CorruptState { group, record }
}

//! Reads the chunks of a group, on any thread.

use crate::ChunkId;
use crate::records::{CHUNKS, block_key, chunk_key, total_bytes};
use bytes::Bytes;
use clocks::GroupId;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use store::{Engine, PREFIX_LENGTH, StateView, StoreFailure};

/// The state at one moment. It holds a snapshot of the engine, so drop it soon.
pub struct Reader {
    state: StateView,
}

impl Reader {
    /// The state as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Reader, StoreFailure> {
        Ok(Reader { state: StateView::open(engine, group)? })
    }

    #[must_use]
    pub fn of(state: &StateView) -> Reader {
        Reader { state: state.clone() }
    }

    /// The bytes of all blocks.
    ///
    /// # Errors
    /// If this version cannot read the state.
    pub fn bytes(&self) -> Result<u64, StoreFailure> {
        total_bytes(self.state.own_record())
            .map_err(|_| self.state.corrupt("the sum of its blocks"))
    }

    /// Consecutive blocks of a chunk. `None` if one of them is missing.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn blocks(
        &self,
        chunk: ChunkId,
        indexes: RangeInclusive<u8>,
    ) -> Result<Option<Vec<Bytes>>, StoreFailure> {
        let key = |index: &u8| block_key(self.state.layout(), chunk, *index);
        let (first, last) = (key(indexes.start()), key(indexes.end()));
        // One scan is one round trip if the group is at another member.
        let pairs = self.state.snapshot().scan(Bound::Included(&first), Bound::Included(&last));
        let blocks = pairs.map(|pair| Ok(pair?.1)).collect::<Result<Vec<_>, StoreFailure>>()?;
        Ok((blocks.len() == indexes.len()).then_some(blocks))
    }

    /// Up to `count` chunks after this one, ascending.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn chunks(
        &self,
        after: Option<ChunkId>,
        count: usize,
    ) -> Result<Vec<ChunkId>, StoreFailure> {
        let layout = self.state.layout();
        let from = after.map_or_else(|| layout.key(CHUNKS, &[]), |chunk| chunk_key(layout, chunk));
        let to = layout.after(CHUNKS);
        let pairs = self.state.snapshot().scan(Bound::Excluded(&from), Bound::Excluded(&to));
        let id = |key: Bytes| {
            let id = ChunkId::decode(&mut key.slice(PREFIX_LENGTH..));
            id.map_err(|_| self.state.corrupt("the name of a chunk"))
        };
        pairs.take(count).map(|pair| id(pair?.0)).collect()
    }
}

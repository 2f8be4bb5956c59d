//! Window: the bytes of blocks that a node has sent and that are not acknowledged yet.
//!
//! It bounds the memory of uploads: a writer reads no more from its client while it waits. Writers
//! take turns in the order in which they ask. Not here: sharing the log (`replica`, admission).

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct Window {
    free: Arc<Semaphore>,
    bytes: u32,
}

impl Window {
    pub(crate) fn new(bytes: u32) -> Window {
        Window { free: Arc::new(Semaphore::new(bytes as usize)), bytes }
    }

    /// Waits for room. A block that is larger than the window takes all of it.
    pub(crate) async fn enter(&self, bytes: usize) -> OwnedSemaphorePermit {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes);
        Arc::clone(&self.free).acquire_many_owned(bytes).await.expect("it is never closed")
    }
}

//! Own thread: how the work of a session waits while it has a thread to itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use sql_types::error::Error;
use sql_types::work::WorkThread;

use super::statement_cache::StatementCache;
use crate::step::{Answer, Need, StatementThread, Wait};

/// Lasts for one turn.
pub(super) struct OwnThread {
    thread: Arc<dyn StatementThread>,
    cache: Arc<StatementCache>,
    is_long: AtomicBool,
}

impl OwnThread {
    pub(super) fn new(thread: Arc<dyn StatementThread>, cache: Arc<StatementCache>) -> Self {
        Self { thread, cache, is_long: AtomicBool::new(false) }
    }
}

impl WorkThread for OwnThread {
    fn become_long(&self) {
        if !self.is_long.swap(true, Ordering::Relaxed) {
            self.thread.wait(Wait::for_need(Need::Thread));
        }
    }

    fn pause_for_memory(&self) -> Result<(), Error> {
        if self.cache.shrink() {
            return Ok(());
        }
        match self.thread.wait(Wait::for_need(Need::Memory)) {
            Answer::Refused(error) => Err(*error),
            _ => Ok(()),
        }
    }
}

//! Where a statement puts what exceeds its memory.

use mutants::Threshold;
use sql_transactions::spill::{Purpose, TempSpace};

use super::Context;
use crate::outcome::Result;

/// So many operators with full memory fit into a session.
const OPERATORS_PER_SESSION: usize = 4;

impl Context {
    /// Bytes that an operator of a query keeps in memory: `work_mem`, if the session has room.
    pub(crate) fn work_memory(&self) -> usize {
        let most = self.work.memory_limit() / OPERATORS_PER_SESSION;
        Threshold::WorkMemory.of(self.settings.work_memory.min(most))
    }

    /// For a statement that is about to spill. It first leaves a thread that others wait for.
    pub(crate) fn temp_space(&self) -> Result<TempSpace> {
        self.work.give_way()?;
        let purpose = if self.frees_space() { Purpose::FreesSpace } else { Purpose::Ordinary };
        Ok(TempSpace { limit: self.settings.temp_file_limit, purpose, ..self.temp_space.clone() })
    }

    /// Whether the transaction only deletes, as far as is known.
    pub(crate) fn frees_space(&self) -> bool {
        let transaction = &self.transaction;
        let only_deletes = transaction.rows.as_ref().is_some_and(|rows| !rows.has_put());
        self.kept_frees_space().unwrap_or(transaction.deletes && only_deletes)
    }
}

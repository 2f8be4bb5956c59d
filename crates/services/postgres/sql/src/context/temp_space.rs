//! Where a statement puts what exceeds its memory.

use sql_transactions::spill::{Purpose, TempSpace};

use super::Context;
use crate::outcome::Result;

impl Context {
    /// For a statement that is about to spill. It first leaves a thread that others wait for.
    pub(crate) fn temp_space(&self) -> Result<TempSpace> {
        self.work.give_way()?;
        let purpose = if self.frees_space() { Purpose::FreesSpace } else { Purpose::Ordinary };
        Ok(TempSpace { limit: self.settings.temp_file_limit, purpose, ..self.temp_space.clone() })
    }

    /// Whether the transaction only deletes, as far as is known. The end of a prepared transaction
    /// counts too: it deletes the payload, and must not fail.
    pub(crate) fn frees_space(&self) -> bool {
        let transaction = &self.transaction;
        let only_deletes = transaction.rows.as_ref().is_some_and(|rows| !rows.has_put());
        transaction.finishes_prepared
            || self.kept_frees_space().unwrap_or(transaction.deletes && only_deletes)
    }
}

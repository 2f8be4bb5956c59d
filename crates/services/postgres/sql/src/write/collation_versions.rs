//! Collation versions: a node can compute the entries of an index only if it has the version that
//! the index was built with.
//!
//! Any other node reads the table instead. When it writes, it leaves a mark in the index, so that
//! all nodes pass the index by until REINDEX. So nodes with different versions can work together.

use bytes::Bytes;
use sql_transactions::Check;
use sql_types::collation::VERSION;
use sql_types::error::{Error, state};

use crate::catalog::{Index, storage_prefix};
use crate::context::Context;
use crate::outcome::Result;

/// Follows the storage in the key of the mark. No entry begins so.
const MARK: [u8; 2] = [0xfe, 0xfe];

impl Index {
    pub(crate) fn has_other_version(&self) -> bool {
        self.collation_version.is_some_and(|version| version != VERSION)
    }

    /// Whether a node with another version has written rows without their entries.
    pub(crate) fn lacks_entries(&self, context: &mut Context) -> Result<bool> {
        let check = context.look();
        Ok(self.collation_version.is_some() && context.get(&self.mark(), check)?.is_some())
    }

    /// Stands for a change of entries that this node cannot compute.
    pub(super) fn skip_entries(&self, context: &mut Context) -> Result<()> {
        self.refuse_other_version()?;
        if context.get(&self.mark(), Check::Never)?.is_none() {
            context.transaction()?.put(self.mark(), Bytes::new());
        }
        Ok(())
    }

    /// A constraint cannot do without its entries.
    pub(super) fn refuse_other_version(&self) -> Result<()> {
        if !self.has_other_version() || !(self.unique || self.rule.is_some()) {
            return Ok(());
        }
        let message = format!("index \"{}\" was built with another collation version", self.name);
        Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint("Run REINDEX.").into())
    }

    fn mark(&self) -> Bytes {
        let mut key = storage_prefix(self.storage);
        key.extend(MARK);
        key.into()
    }
}

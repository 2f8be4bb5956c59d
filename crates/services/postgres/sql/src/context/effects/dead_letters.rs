//! Dead letters of the outbox, as far as a session may know them.
//!
//! A session sees those of its own database. In the default database an administrator also sees
//! all others, since their database may be dropped or unknown. In both cases the user, and the
//! authors of the running functions, need the permissions for the topic or namespace.

use bytes::Bytes;
use outbox::{DeadLetter, Effect};
use sql_transactions::Check;
use sql_types::error::{Error, state};

use crate::catalog::databases::DEFAULT_DATABASE;
use crate::context::Context;
use crate::outcome::Result;
use crate::outside::{Outside, StoredStart};

/// A dead letter that the session may see, retry and discard.
pub(crate) struct VisibleLetter {
    pub(crate) letter: DeadLetter,
    /// `None` for a record.
    pub(crate) start: Option<StoredStart>,
}

impl Context {
    /// Reads the row of a dead letter, unless it is hidden from the session.
    pub(crate) fn visible_letter(
        &mut self,
        key: Bytes,
        value: Bytes,
    ) -> Result<Option<VisibleLetter>> {
        let damaged = || Error::new(state::IO_ERROR, "a dead letter of the outbox is corrupt");
        let letter = DeadLetter::decode(key, value).map_err(|_| damaged())?;
        let envelope = letter.message.envelope.as_ref();
        let database = self.known_catalog.database;
        let is_own = envelope.is_some_and(|envelope| envelope.database == database);
        if !is_own && database != DEFAULT_DATABASE {
            return Ok(None);
        }
        let start = match &letter.message.effect {
            Effect::Start { request } => {
                Some(self.outside.read_start(request).ok_or_else(damaged)?)
            }
            _ => None,
        };
        // Only a grant of `topic:*` covers a topic whose name is unknown.
        let resource = match &start {
            Some(start) => format!("namespace:{}", start.namespace),
            None => format!("topic:{}", envelope.map_or("", |envelope| &envelope.topic)),
        };
        let sender = envelope.map(|envelope| envelope.user.as_str());
        let check = |outside: &dyn Outside| {
            let is_allowed =
                (is_own || outside.sees("")) && outside.sees_message(&resource, sender);
            if is_allowed { Ok(()) } else { Err(Error::new(state::INSUFFICIENT_PRIVILEGE, "")) }
        };
        let is_visible =
            check(&*self.outside).is_ok() && self.refuse_lent_rights("", check).is_ok();
        Ok(is_visible.then_some(VisibleLetter { letter, start }))
    }

    /// Deletes a dead letter when the transaction commits. Of two transactions that take the same
    /// one, only the first commits. `function` is the caller's name.
    pub(crate) fn take_dead_letter(
        &mut self,
        function: &str,
        id: u64,
    ) -> Result<Option<VisibleLetter>> {
        self.refuse_if_read_only(function)?;
        self.refuse_lent_rights(function, |_| Ok(()))?;
        self.read_all_groups()?;
        let key = DeadLetter::key(id);
        let Some(value) = self.get(&key, Check::AtCommit)? else { return Ok(None) };
        let letter = self.visible_letter(key.clone(), value)?;
        if letter.is_some() {
            self.transaction()?.delete(key);
        }
        Ok(letter)
    }
}

//! PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED.
//!
//! Each of them is a commit with a [`PreparedStep`], which the host applies to what it sends.
//! PREPARE adds its record to the open transaction. The other two are transactions of their own.
//!
//! Invariant: a prepared transaction writes only rows of tables. All else that a commit can do
//! would need its session, or could fail later, so PREPARE refuses it.

use std::sync::Arc;

use bytes::Bytes;
use sql_rows::limits::{FIXED_STORAGES, LEVEL_4_STORAGE, PLEDGES_LEVEL};
use sql_rows::{Pledge, PledgeName, Span, Write, decode_writes};
use sql_transactions::{
    Check, Direction, Finish, OUTBOX_STORAGES, Preparation, PreparedRecord, PreparedStep,
};
use sql_types::error::{Error, state};

use super::Session;
use super::transaction_block::{End, serialization_failure};
use crate::catalog::databases::Databases;
use crate::catalog::temporary;
use crate::context::UNIX_EPOCH_MICROS;
use crate::context::prepared_records::damaged;
use crate::limits::{PREPARED_NAME_BYTES, PREPARED_TRANSACTIONS};
use crate::outcome::{Result, refuse};

/// Rows of a payload that one read fetches.
const CHUNKS_AT_ONCE: usize = 8;

impl Session {
    /// What the host has to make of the last [`Need::Stage`](crate::Need::Stage) and
    /// [`Need::Commit`](crate::Need::Commit).
    pub fn prepared_step(&self) -> Option<&PreparedStep> {
        self.context.transaction.prepared_step.as_deref()
    }

    /// Returns the tag. Without a transaction that could commit, it is a rollback.
    pub(super) fn prepare_transaction(&mut self, gid: &str) -> Result<&'static str> {
        let block = self.block.as_ref();
        if block.is_some_and(|block| block.failed || block.is_loss_untold) {
            return self.commit_block(false);
        }
        self.warn_if_none();
        let has_work = |block: &super::Block| block.explicit || block.statements > 1;
        if !self.committing && !self.block.as_ref().is_some_and(has_work) {
            self.roll_back();
            return Ok("ROLLBACK");
        }
        self.context.transaction.prepared_as = Some(gid.to_owned());
        self.commit_step().map(|()| "PREPARE TRANSACTION")
    }

    /// The last check of PREPARE, after deferred triggers. It writes the record.
    pub(super) fn add_prepared_record(&mut self) -> Result<()> {
        let Some(gid) = self.context.transaction.prepared_as.clone() else { return Ok(()) };
        if gid.len() > PREPARED_NAME_BYTES {
            let message = format!("transaction identifier \"{gid}\" is too long");
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        if let Some(done) = self.unpreparable_work()? {
            let message = format!("cannot PREPARE a transaction that has {done}");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        self.context.check_snapshot()?;
        if self.context.transaction()?.feature_level() < PLEDGES_LEVEL {
            let message = format!("prepared transactions need feature level {PLEDGES_LEVEL}");
            let hint = "Upgrade all nodes, and finalize the upgrade.";
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(hint).into());
        }
        let owner = self.context.principal()?.name.clone();
        let owner_oid = self.context.roles()?.oid(&owner);
        let key = PreparedRecord::key(self.database_number(), &gid);
        if self.context.get(&key, Check::AtCommit)?.is_some() {
            let message = format!("transaction identifier \"{gid}\" is already in use");
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        if self.context.locks.prepared_transactions() >= PREPARED_TRANSACTIONS {
            let message = "maximum number of prepared transactions reached";
            let hint = format!("A database can have {PREPARED_TRANSACTIONS} of them.");
            return Err(Error::new(state::OUT_OF_MEMORY, message).hint(hint).into());
        }
        // A database that is dropped must get no record.
        Databases::load(self.context.transaction()?, Check::AtCommit)?;
        let record = PreparedRecord {
            name: self.unused_pledge_name()?,
            gid,
            owner,
            owner_oid,
            database: self.context.database.clone(),
            prepared_at: self.context.now + UNIX_EPOCH_MICROS,
            id: self.transaction_id(),
        };
        self.context.transaction()?.put(key, record.encode());
        let step = PreparedStep::Prepare(Preparation::of(&record));
        self.context.transaction.prepared_step = Some(Box::new(step));
        Ok(())
    }

    /// A session that has moved to a node with an earlier clock can repeat a transaction's number.
    fn unused_pledge_name(&mut self) -> Result<PledgeName> {
        let time = u128::from(self.context.transaction_number.cast_unsigned());
        let mut number = time << 64 | u128::from(self.context.session_number());
        loop {
            let name = PledgeName::new(self.database_number(), number);
            if self.context.get(&PreparedRecord::pledge_key(name), Check::AtCommit)?.is_none() {
                return Ok(name);
            }
            number = number.wrapping_add(1);
        }
    }

    /// What the open transaction has done that cannot wait for another session's COMMIT PREPARED.
    fn unpreparable_work(&mut self) -> Result<Option<&'static str>> {
        const NOTIFIES: &str = "executed LISTEN, UNLISTEN, or NOTIFY";
        const DEFINES: &str = "changed the schema, roles or databases";
        if self.context.transaction.past.is_some() {
            return Ok(Some("read the past"));
        }
        let (context, block) = (&mut self.context, self.block.as_ref());
        let has_functions =
            block.is_some_and(|it| !Arc::ptr_eq(&it.temporary_before, &context.temporary));
        let rows = context.transaction()?;
        let key = |storage: u32| Bytes::copy_from_slice(&storage.to_be_bytes());
        let writes = |start: u32, end: u32| {
            !rows.written_keys(&Span { start: key(start), end: key(end) }, 1).is_empty()
        };
        let has_temporary = writes(temporary::NUMBERS.start, temporary::NUMBERS.end);
        let notifies = writes(outbox::NOTIFICATION_STORAGE, outbox::NOTIFICATION_STORAGE + 1);
        let sends = OUTBOX_STORAGES.iter().any(|storage| writes(*storage, storage + 1));
        let has_others = writes(0, LEVEL_4_STORAGE) || writes(FIXED_STORAGES, FIXED_STORAGES + 1);
        let state = &context.transaction;
        let defines = state.changes_shared_catalog || state.changes_databases;
        let reasons = [
            (has_temporary || has_functions, "operated on temporary objects"),
            (notifies || context.listen_changes() > 0, NOTIFIES),
            (sends, "sent outbox messages or written to a table with a changefeed"),
            (defines || has_others || !state.account_changes.is_empty(), DEFINES),
            (context.locks.holds_tables(), "locked a table"),
            (context.locks.holds_advisory(), "taken a transaction-level advisory lock"),
            (state.has_exported, "exported snapshots"),
            (context.portals.values().any(|it| it.held && !it.kept), "created a cursor WITH HOLD"),
        ];
        Ok(reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason)))
    }

    /// Returns the tag.
    pub(super) fn finish_prepared(&mut self, gid: &str, commits: bool) -> Result<&'static str> {
        let tag = if commits { "COMMIT PREPARED" } else { "ROLLBACK PREPARED" };
        if !self.committing {
            let is_alone = self.block.as_ref().is_none_or(|it| !it.explicit && it.statements == 1);
            if !is_alone || self.is_one_of_several {
                let message = format!("{tag} cannot run inside a transaction block");
                return refuse(state::ACTIVE_TRANSACTION, message);
            }
            let record = self.record_to_finish(gid)?;
            self.context.transaction.finishes_prepared = true;
            let finish = self.write_finish(&record, commits)?;
            self.context.transaction.prepared_step = Some(Box::new(PreparedStep::Finish(finish)));
        }
        self.commit_step().map(|()| tag)
    }

    fn commit_step(&mut self) -> Result<()> {
        let ended = self.commit();
        if !self.committing {
            // The statement runs again, or has ended. No other commit may take this step.
            let transaction = &mut self.context.transaction;
            (transaction.prepared_as, transaction.prepared_step) = (None, None);
        }
        match ended? {
            End::Committed => Ok(()),
            End::Conflict => Err(serialization_failure().into()),
        }
    }

    fn record_to_finish(&mut self, gid: &str) -> Result<PreparedRecord> {
        let principal = self.context.principal()?;
        let missing = format!("prepared transaction with identifier \"{gid}\" does not exist");
        if gid.len() > PREPARED_NAME_BYTES {
            return refuse(state::UNDEFINED_OBJECT, missing);
        }
        let key = PreparedRecord::key(self.database_number(), gid);
        let own = self.context.prepared_record(&key, Check::AtCommit)?;
        let is_own = own.is_some();
        let found = if is_own { own } else { self.record_in_any_database(gid)? };
        let Some(record) = found else { return refuse(state::UNDEFINED_OBJECT, missing) };
        let is_owner = record.owner_oid == self.context.roles()?.oid(&principal.name);
        if !is_owner && !principal.attributes.superuser {
            let message = "permission denied to finish prepared transaction";
            let hint = "Must be superuser or the user that prepared the transaction.";
            return Err(Error::new(state::INSUFFICIENT_PRIVILEGE, message).hint(hint).into());
        }
        if !is_own {
            let message = "prepared transaction belongs to another database";
            let hint = "Connect to the database where the transaction was prepared to finish it.";
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(hint).into());
        }
        Ok(record)
    }

    fn record_in_any_database(&mut self, gid: &str) -> Result<Option<PreparedRecord>> {
        let databases = Databases::load(self.context.transaction()?, Check::Never)?;
        let own = self.database_number();
        for (database, _) in databases.all().filter(|(database, _)| *database != own) {
            self.context.read_all_groups()?;
            let key = PreparedRecord::key(database, gid);
            if let Some(record) = self.context.prepared_record(&key, Check::Never)? {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Deletes the record and the payload. A commit also writes what the payload holds.
    fn write_finish(&mut self, record: &PreparedRecord, commits: bool) -> Result<Finish> {
        let (context, pledge_key) = (&mut self.context, PreparedRecord::pledge_key(record.name));
        let pledge = context.get(&pledge_key, Check::Never)?;
        let pledge = pledge.ok_or_else(|| damaged("its payload is missing"))?;
        let pledge = Pledge::decode(pledge).map_err(damaged)?;
        let mut rest = record.writes();
        loop {
            let chunks = context.scan(&rest, Direction::Ascending, CHUNKS_AT_ONCE, Check::Never)?;
            let next = chunks.get(CHUNKS_AT_ONCE - 1).map(|(key, _)| Span::key(key).end);
            for (key, chunk) in chunks {
                let writes =
                    if commits { decode_writes(chunk).map_err(damaged)? } else { Vec::new() };
                context.charge(writes.len())?;
                let transaction = context.transaction()?;
                transaction.delete(key);
                for Write { key, value } in writes {
                    match value {
                        Some(value) => transaction.put(key, value),
                        None => transaction.delete(key),
                    }
                }
            }
            let Some(next) = next else { break };
            rest.start = next;
        }
        let transaction = context.transaction()?;
        let id_rows = record.id.into_iter().flat_map(|id| id.row.closing().writes);
        let keys = id_rows.map(|write| write.key).chain([pledge_key, pledge.record.clone()]);
        keys.for_each(|key| transaction.delete(key));
        Ok(Finish { name: record.name, pledge, commits })
    }
}

//! Transaction block: what BEGIN, COMMIT, ROLLBACK and savepoints do.

use std::sync::Arc;

use sql_syntax::session::{IsolationLevel, TransactionMode, TransactionStatement};
use sql_types::error::{Error, state};

use super::Session;
use super::checkpoint::LostBlock;
use super::withdrawal::Earlier;
use crate::catalog::Routine;
use crate::context::Savepoint;
use crate::outcome::{Result, refuse};
use crate::settings::{Isolation, Settings};
use crate::step::Step;

pub(super) struct Block {
    /// Opened by BEGIN, and ends with COMMIT or ROLLBACK only.
    pub(super) explicit: bool,
    pub(super) failed: bool,
    /// It has failed by the loss of its node, and its client has got no error yet.
    pub(super) is_loss_untold: bool,
    /// How many have begun in it.
    pub(super) statements: u32,
    /// One of them was a query or wrote rows.
    pub(super) has_queried: bool,
    /// One of them was a COPY FROM STDIN, whose data is gone.
    pub(super) has_copied_in: bool,
    pub(super) earlier: Earlier,
    savepoints: Vec<NamedSavepoint>,
    /// What ROLLBACK returns to.
    pub(super) settings_before: Settings,
    /// Functions that only the session knows.
    pub(super) temporary_before: Arc<Vec<Arc<Routine>>>,
    /// What COMMIT keeps: all changes but those of SET LOCAL.
    pub(super) lasting_settings: Settings,
}

struct NamedSavepoint {
    name: String,
    savepoint: Savepoint,
    temporary: Arc<Vec<Arc<Routine>>>,
    /// Changes of what the session listens to.
    listen_changes: usize,
    settings: Settings,
    lasting_settings: Settings,
    read_only: bool,
}

/// How the end of a transaction went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Committed,
    /// Another transaction came first. Nothing was written.
    Conflict,
}

pub(super) fn serialization_failure() -> Error {
    let message = "could not serialize access due to read/write dependencies among transactions";
    Error::new(state::SERIALIZATION_FAILURE, message)
        .hint("The transaction might succeed if retried.")
}

impl Session {
    /// Opens a transaction for a statement outside BEGIN.
    pub(super) fn open_block(&mut self, explicit: bool) -> &mut Block {
        let context = &mut self.context;
        let block = self.block.get_or_insert_with(|| {
            context.transaction.start = context.now;
            // The transactions of one script have the same start.
            context.transaction_number = context.now.max(context.transaction_number + 1);
            context.is_read_uncommitted = context.settings.default_read_uncommitted;
            self.placeholders_before = context.placeholders.clone();
            context.sequences.begin_transaction();
            context.locks.begin_transaction();
            context.mark_random_numbers();
            context.transaction.isolation = context.settings.default_isolation;
            context.transaction.read_only = context.settings.default_read_only;
            Block {
                explicit,
                failed: false,
                is_loss_untold: false,
                statements: 0,
                has_queried: false,
                has_copied_in: false,
                earlier: Earlier::default(),
                savepoints: Vec::new(),
                settings_before: context.settings.clone(),
                temporary_before: context.temporary.clone(),
                lasting_settings: context.settings.clone(),
            }
        });
        block.explicit |= explicit;
        block
    }

    /// Runs a statement that controls the transaction, and returns its tag.
    pub(super) fn control_transaction(
        &mut self,
        statement: &TransactionStatement,
    ) -> Result<&'static str> {
        Ok(match statement {
            TransactionStatement::Begin { modes, tag } => {
                // BEGIN AS OF SYSTEM TIME runs again once it has its snapshots.
                if self.block.as_ref().is_some_and(|block| block.explicit)
                    && self.past_rows.is_none()
                {
                    self.refuse_if_failed()?;
                    let message = "there is already a transaction in progress";
                    self.context.notice("WARNING", Error::new(state::ACTIVE_TRANSACTION, message));
                }
                self.open_block(true);
                self.set_transaction_modes(modes)?;
                tag
            }
            TransactionStatement::Commit { chain } => self.commit_block(*chain)?,
            TransactionStatement::Prepare(gid) => self.prepare_transaction(gid)?,
            TransactionStatement::FinishPrepared { gid, commits } => {
                self.finish_prepared(gid, *commits)?
            }
            TransactionStatement::RollbackTo(name) => {
                self.roll_back_to_savepoint(&name.value)?;
                "ROLLBACK"
            }
            TransactionStatement::Rollback { chain } => {
                self.warn_if_none();
                self.roll_back();
                self.chain(*chain);
                "ROLLBACK"
            }
            TransactionStatement::Savepoint(name) => {
                let lasting = self.block.as_ref().map(|block| block.lasting_settings.clone());
                let savepoint = NamedSavepoint {
                    name: name.value.clone(),
                    savepoint: self.context.savepoint(),
                    temporary: self.context.temporary.clone(),
                    listen_changes: self.context.listen_changes(),
                    settings: self.context.settings.clone(),
                    lasting_settings: lasting.unwrap_or_else(|| self.context.settings.clone()),
                    read_only: self.context.transaction.read_only,
                };
                let block = self.explicit_block("SAVEPOINT")?;
                block.savepoints.push(savepoint);
                let depth = block.savepoints.len();
                self.context.locks.set_depth(depth);
                "SAVEPOINT"
            }
            TransactionStatement::Release(name) => {
                let block = self.explicit_block("RELEASE SAVEPOINT")?;
                let at = block.savepoint_named(&name.value)?;
                block.savepoints.truncate(at);
                self.context.locks.set_depth(at);
                "RELEASE"
            }
            TransactionStatement::SetModes(modes) => {
                self.set_transaction_modes(modes).map(|()| "SET")?
            }
            TransactionStatement::SetSnapshot(name) => {
                self.import_snapshot(name).map(|()| "SET")?
            }
        })
    }

    pub(super) fn commit_block(&mut self, chain: bool) -> Result<&'static str> {
        let failed = self.block.as_ref().is_some_and(|block| block.failed);
        if self.block.as_ref().is_some_and(|block| block.is_loss_untold) {
            self.roll_back();
            // The host knows nothing of this transaction, and must not repeat its COMMIT alone.
            self.context.statements.forbid_retry();
            return Err(LostBlock::error().into());
        }
        if failed {
            self.roll_back();
        } else {
            self.warn_if_none();
            if self.commit()? == End::Conflict {
                return Err(serialization_failure().into());
            }
        }
        self.chain(chain);
        Ok(if failed { "ROLLBACK" } else { "COMMIT" })
    }

    pub(super) fn refuse_if_failed(&self) -> Result<()> {
        if self.block.as_ref().is_some_and(|block| block.is_loss_untold) {
            return Err(LostBlock::error().into());
        }
        if self.block.as_ref().is_some_and(|block| block.failed) {
            let message =
                "current transaction is aborted, commands ignored until end of transaction block";
            return refuse(state::IN_FAILED_TRANSACTION, message);
        }
        Ok(())
    }

    pub(super) fn explicit_block(&mut self, command: &str) -> Result<&mut Block> {
        self.refuse_if_failed()?;
        match &mut self.block {
            Some(block) if block.explicit => Ok(block),
            _ => {
                let message = format!("{command} can only be used in transaction blocks");
                refuse(state::NO_ACTIVE_TRANSACTION, message)
            }
        }
    }

    pub(super) fn warn_if_none(&mut self) {
        if !self.committing && !self.block.as_ref().is_some_and(|block| block.explicit) {
            let error =
                Error::new(state::NO_ACTIVE_TRANSACTION, "there is no transaction in progress");
            self.context.notice("WARNING", error);
        }
    }

    /// Otherwise the client would be in a transaction that it has never begun.
    pub(super) fn check_chain(&self, statement: &TransactionStatement) -> Result<()> {
        let command = match statement {
            TransactionStatement::Commit { chain: true } => "COMMIT",
            TransactionStatement::Rollback { chain: true } => "ROLLBACK",
            _ => return Ok(()),
        };
        if !self.committing && !self.block.as_ref().is_some_and(|block| block.explicit) {
            let message = format!("{command} AND CHAIN can only be used in transaction blocks");
            return refuse(state::NO_ACTIVE_TRANSACTION, message);
        }
        self.context.refuse_in_past("AND CHAIN")
    }

    /// AND CHAIN opens the next transaction at once.
    fn chain(&mut self, chain: bool) {
        if chain {
            let (isolation, read_only) =
                (self.context.transaction.isolation, self.context.transaction.read_only);
            let is_read_uncommitted = self.context.is_read_uncommitted;
            self.open_block(true);
            self.context.is_read_uncommitted = is_read_uncommitted;
            self.context.transaction.isolation = isolation;
            self.context.transaction.read_only = read_only;
        }
    }

    pub(super) fn set_transaction_modes(&mut self, modes: &[TransactionMode]) -> Result<()> {
        let mut as_of = None;
        for mode in modes {
            match mode {
                TransactionMode::AsOf(time) => as_of = Some(time),
                TransactionMode::ReadOnly => self.context.transaction.read_only = true,
                TransactionMode::ReadWrite => {
                    self.check_read_write()?;
                    self.context.transaction.read_only = false;
                }
                // A transaction that only reads is never refused, so this is only shown.
                TransactionMode::Deferrable | TransactionMode::NotDeferrable => {
                    let shown = if *mode == TransactionMode::Deferrable { "on" } else { "off" };
                    self.change_setting("transaction_deferrable", Some(shown.to_owned()), true)?;
                }
                TransactionMode::Isolation(level) => {
                    if self.context.has_snapshot() {
                        let message =
                            "SET TRANSACTION ISOLATION LEVEL must be called before any query";
                        return refuse(state::ACTIVE_TRANSACTION, message);
                    }
                    self.context.is_read_uncommitted = *level == IsolationLevel::ReadUncommitted;
                    self.context.transaction.isolation = match level {
                        IsolationLevel::ReadCommitted | IsolationLevel::ReadUncommitted => {
                            Isolation::ReadCommitted
                        }
                        IsolationLevel::RepeatableRead => Isolation::RepeatableRead,
                        IsolationLevel::Serializable => Isolation::Serializable,
                    };
                }
            }
        }
        as_of.map_or(Ok(()), |time| self.begin_past_block(time))
    }

    /// A read-only transaction can become read-write only at its beginning.
    pub(super) fn check_read_write(&self) -> Result<()> {
        let message = match &self.block {
            _ if !self.context.transaction.read_only => return Ok(()),
            Some(block) if !block.savepoints.is_empty() => {
                "cannot set transaction read-write mode inside a read-only transaction"
            }
            Some(block) if block.has_queried || self.context.has_snapshot() => {
                "transaction read-write mode must be set before any query"
            }
            _ => return Ok(()),
        };
        refuse(state::ACTIVE_TRANSACTION, message)
    }

    fn roll_back_to_savepoint(&mut self, name: &str) -> Result<()> {
        let Some(block) = self.block.as_mut().filter(|block| block.explicit) else {
            let message = "ROLLBACK TO SAVEPOINT can only be used in transaction blocks";
            return refuse(state::NO_ACTIVE_TRANSACTION, message);
        };
        let at = block.savepoint_named(name)?;
        block.savepoints.truncate(at + 1);
        block.failed = false;
        let target = &block.savepoints[at];
        block.lasting_settings = target.lasting_settings.clone();
        let settings = target.settings.clone();
        self.context.transaction.read_only = target.read_only;
        if !Arc::ptr_eq(&self.context.temporary, &target.temporary) {
            self.context.temporary = target.temporary.clone();
            self.plans.clear();
        }
        self.context.abort_to(&target.savepoint);
        self.context.take_back_listens(target.listen_changes);
        self.context.locks.free_from(at + 1);
        self.replace_settings(settings);
        Ok(())
    }

    /// The block can only be rolled back. What it has locked since its last savepoint is free.
    pub(super) fn fail_block(&mut self) {
        if let Some(block) = &mut self.block {
            (block.failed, block.is_loss_untold) = (true, false);
            let depth = block.savepoints.len();
            self.context.locks.free_from(depth);
        }
    }

    pub(super) fn end_transaction(&mut self) {
        self.context.end_transaction();
    }

    pub(super) fn end_block(&mut self) {
        self.context.end_listens(true);
        self.context.portals.retain(|_, portal| portal.held);
        self.context.portals.values_mut().for_each(|portal| portal.kept = true);
        self.end_transaction();
        if let Some(block) = self.block.take() {
            self.count_commit();
            self.context.used_plans.clear();
            self.replace_settings(block.lasting_settings);
        }
    }

    pub(super) fn roll_back(&mut self) {
        self.context.portals.retain(|_, portal| portal.kept);
        self.committing = false;
        let outcome = self.outcome.take();
        self.context.end_listens(false);
        self.end_transaction();
        if let Some(block) = self.block.take() {
            self.count_rollback(outcome.as_ref());
            if !Arc::ptr_eq(&self.context.temporary, &block.temporary_before) {
                self.context.temporary = block.temporary_before;
                self.plans.clear();
            }
            self.replace_settings(block.settings_before);
        }
    }

    /// Commits what statements outside BEGIN have done.
    pub(super) fn end_implicit(&mut self) -> Result<()> {
        if self.block.as_ref().is_some_and(|block| !block.explicit)
            && self.commit()? == End::Conflict
        {
            return Err(serialization_failure().into());
        }
        Ok(())
    }

    /// Tells the client about those that it wants to know.
    pub(super) fn replace_settings(&mut self, settings: Settings) {
        if settings.is_same(&self.context.settings) {
            return;
        }
        for name in Settings::reported_names() {
            let value = settings.get(name).unwrap_or_default();
            if self.context.settings.get(name) != Some(value) {
                self.steps.push_back(Step::Setting { name, value: value.to_owned() });
            }
        }
        if settings.search_path != self.context.settings.search_path
            || settings.get("row_security") != self.context.settings.get("row_security")
        {
            // Names may stand for other tables now.
            self.plans.clear();
        }
        self.context.settings = settings;
    }
}

impl Block {
    /// Whether it is too late to choose its snapshot.
    pub(super) fn has_begun_work(&self) -> bool {
        self.has_queried || !self.savepoints.is_empty()
    }

    fn savepoint_named(&self, name: &str) -> Result<usize> {
        let found = self.savepoints.iter().rposition(|savepoint| savepoint.name == name);
        found.ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            Error::new(state::INVALID_SAVEPOINT, message).into()
        })
    }
}

//! Withdrawal: a session takes back its running request, so that another node can answer it.
//!
//! Its transaction goes along, as long as that has only begun, changed settings, and read at READ
//! COMMITTED. The session stays *dormant*, and is woken with what has changed elsewhere.
//!
//! Invariant: a withdrawn request has had no effect but gaps in sequences. Not here: when a request
//! is withdrawn (`sql_tasks`).

use serde::{Deserialize, Serialize};
use sql_syntax::session::{SessionStatement, TransactionStatement};

use super::checkpoint::{Checkpoint, SavedSettings};
use super::portal::{Portal, may_be_narrow};
use super::transaction_block::Block;
use super::{Session, Task};
use crate::command::Command;
use crate::context::{Context, Run, locks_rows};
use crate::settings::Isolation;
use crate::step::{Outcome, Request};

/// What the earlier statements of a block have left to the running one.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Earlier {
    /// At most modes and settings.
    #[default]
    NoQuery,
    /// Queries on which nothing depends.
    Queries,
    /// Something that no checkpoint holds.
    Work,
}

/// What a request that can be withdrawn is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// It writes or locks, or is the first query of a transaction block.
    Transaction,
    Read,
}

/// A transaction block in a checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedBlock {
    isolation: Isolation,
    is_read_uncommitted: bool,
    read_only: bool,
    has_queried: bool,
    start: i64,
    transaction_id: i64,
    /// The current ones and those that a commit keeps, if it has changed any.
    settings: Option<[SavedSettings; 2]>,
}

impl Block {
    /// Must come before a statement is counted.
    pub(super) fn note_earlier(&mut self, command: &Command, context: &Context) {
        self.earlier = match self.earlier {
            Earlier::Work => Earlier::Work,
            _ if !is_movable(command) => Earlier::Work,
            _ if !self.has_queried => Earlier::NoQuery,
            _ if context.needs_earlier_snapshots() => Earlier::Work,
            _ => Earlier::Queries,
        };
    }
}

fn is_movable(command: &Command) -> bool {
    use SessionStatement::{Set, Show, Transaction};
    use TransactionStatement::{Begin, SetModes};
    may_be_narrow(command)
        || matches!(
            command,
            Command::Session(Set { .. } | Show(_) | Transaction(Begin { .. } | SetModes(_)))
        )
}

impl Session {
    /// For a request that has ended its turn with a need. `None`: it cannot be withdrawn.
    pub fn intent(&self) -> Option<Intent> {
        let (name, portal) = self.sole_portal()?;
        let block = self.block.as_ref()?;
        let is_movable = block.earlier != Earlier::Work
            && (block.explicit || block.statements == 1)
            && may_be_narrow(&portal.statement.command)
            && portal.is_begun()
            && !(portal.committed || self.committing || block.failed)
            && self.autonomous.is_none()
            && self.context.transaction.id.is_none()
            && self.context.transaction.past.is_none()
            && self.context.portals.keys().all(|other| other.is_empty() || other == name)
            && self.context.transaction.large_objects.is_unused()
            && !self.context.locks.holds_advisory()
            && self.context.listen_changes() == 0
            && !self.is_pinned();
        let begins_block = block.explicit && block.earlier == Earlier::NoQuery;
        is_movable.then(|| match begins_block || locks_rows(&portal.statement.command) {
            true => Intent::Transaction,
            false => Intent::Read,
        })
    }

    /// The running portal with its name, if the request has made it and runs no other.
    fn sole_portal(&self) -> Option<(&str, &Portal)> {
        match self.task.as_ref()? {
            Task::Query { portal, .. } if !self.is_one_of_several => Some(("", portal.as_ref()?)),
            Task::Extended { request: Request::Batch(parts), done } => match parts.get(*done)? {
                Request::Execute { portal, .. } => {
                    Some((portal, self.context.portals.get(portal)?))
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Ends a request that has an [intent](Session::intent), and its transaction. Returns what has
    /// changed, or all if no gateway keeps a checkpoint yet. From now on one does.
    pub fn withdraw(&mut self) -> Checkpoint {
        let block = self.saved_block();
        self.task = None;
        self.context.temp_space.progress.begin(None);
        self.context.statement.run = Run::default();
        self.context.sequences.withdraw_statement();
        self.context.locks.end_session_locks();
        self.context.end_attempts(false);
        self.context.forget_notices_from(0);
        // It counts as a transaction that runs again.
        self.outcome = Some(Outcome::Conflict);
        self.roll_back();
        self.steps.clear();
        self.hand_over(block)
    }

    fn saved_block(&self) -> Option<SavedBlock> {
        let (block, context) = (self.block.as_ref().filter(|block| block.explicit)?, &self.context);
        let saved = |settings| SavedSettings::new(settings, &context.placeholders);
        let is_changed = !context.settings.is_same(&block.settings_before)
            || !block.lasting_settings.is_same(&block.settings_before);
        Some(SavedBlock {
            isolation: context.transaction.isolation,
            is_read_uncommitted: context.is_read_uncommitted,
            read_only: context.transaction.read_only,
            has_queried: block.earlier == Earlier::Queries,
            start: context.transaction.start,
            transaction_id: context.transaction_number,
            settings: is_changed.then(|| [&context.settings, &block.lasting_settings].map(saved)),
        })
    }

    /// Opens the block that a session was [restored](Session::restore) or [woken](Session::wake)
    /// with, if any. A replay of its transaction begins there too.
    pub fn enter_saved_block(&mut self) {
        let Some(saved) = self.arrived_in.clone() else { return };
        let block = self.open_block(true);
        (block.statements, block.has_queried) = (1, saved.has_queried);
        if let Some([current, lasting]) = saved.settings {
            let mut settings = block.lasting_settings.clone();
            lasting.restore(&mut block.lasting_settings);
            self.context.placeholders = current.restore(&mut settings);
            self.replace_settings(settings);
            // Its client knows them.
            self.steps.clear();
        }
        let context = &mut self.context;
        (context.transaction.start, context.transaction_number) =
            (saved.start, saved.transaction_id);
        context.transaction.isolation = saved.isolation;
        context.transaction.read_only = saved.read_only;
        context.is_read_uncommitted = saved.is_read_uncommitted;
    }
}

//! Checkpoint: what another node needs to continue a session between two transactions.
//!
//! It has the settings, which include the roles, and the prepared statements as text. These are
//! parsed and bound again, so they are checked against the current privileges. Whatever else a
//! session keeps between transactions *pins* it to its node.
//!
//! A checkpoint can also hold only the changes since the last one, and the block of a request that
//! was taken back (`withdrawal`). Not here: which node keeps it, and when a session moves
//! (`sql_tasks`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};
use sql_syntax::session::{SessionStatement, TransactionStatement};

use super::Session;
use super::named_statements::SavedStatement;
use super::withdrawal::SavedBlock;
use crate::command::Command;
use crate::lazy::LazySet;
use crate::settings::{SessionRoute, Settings};
use crate::{Error, parser, state};

/// Each part is `None` or empty if it has not changed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    database: u32,
    settings: Option<SavedSettings>,
    /// All earlier statements are closed.
    clears_statements: bool,
    /// `None` closes a statement.
    statements: BTreeMap<String, Option<SavedStatement>>,
    /// These change too often to be reported, so only a planned move carries them.
    values: Option<SavedValues>,
    block: Option<Box<SavedBlock>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedSettings {
    values: [BTreeMap<String, String>; 2],
    placeholders: BTreeSet<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedValues {
    /// What `currval` returns for each sequence, and the sequence of `lastval`.
    numbers: (BTreeMap<u32, i64>, Option<u32>),
    random_state: u64,
}

/// The settings of the last checkpoint.
pub(super) struct Reported {
    settings: Settings,
    placeholders: usize,
}

/// The transaction block in which a session goes on after the loss of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostBlock {
    /// Its client has got an error, and has to roll it back.
    Failed,
    /// Its client learns of the loss with its next statement.
    Untold,
}

/// What a statement does to the transaction block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockEffect {
    Begins,
    Commits {
        chains: bool,
    },
    RollsBack {
        chains: bool,
    },
    /// It commits by itself outside a block.
    None,
}

/// One for each statement of a text. `None` if that cannot be parsed.
pub fn block_effects(text: &str) -> Option<Vec<BlockEffect>> {
    let effect = |command| match command {
        Command::Session(SessionStatement::Transaction(statement)) => match statement {
            TransactionStatement::Begin { .. } => BlockEffect::Begins,
            TransactionStatement::Commit { chain } => BlockEffect::Commits { chains: chain },
            TransactionStatement::Prepare(_) => BlockEffect::Commits { chains: false },
            TransactionStatement::Rollback { chain } => BlockEffect::RollsBack { chains: chain },
            _ => BlockEffect::None,
        },
        _ => BlockEffect::None,
    };
    Some(parser::parse(text).ok()?.into_iter().map(Command::from).map(effect).collect())
}

impl SavedSettings {
    pub(super) fn new(settings: &Settings, placeholders: &BTreeSet<String>) -> Self {
        let mut values = settings.saved().map(BTreeMap::clone);
        values[0].retain(|name, _| name != "role" || !planted(Bug::CheckpointLacksRole));
        SavedSettings { values, placeholders: placeholders.clone() }
    }

    /// Returns the names of placeholders.
    pub(super) fn restore(self, settings: &mut Settings) -> LazySet<String> {
        settings.restore(self.values);
        self.placeholders.into_iter().collect()
    }
}

impl Checkpoint {
    /// Adds later changes.
    pub fn apply(&mut self, changes: Checkpoint) {
        if changes.clears_statements {
            self.statements.clear();
        }
        for (name, statement) in changes.statements {
            match statement {
                Some(_) => self.statements.insert(name, statement),
                None => self.statements.remove(&name),
            };
        }
        self.settings = changes.settings.or(self.settings.take());
        (self.values, self.block) = (changes.values, changes.block);
    }

    /// Adds later changes to earlier ones. Returns how many statements these name now.
    pub fn merge(&mut self, changes: &Checkpoint) -> usize {
        if changes.clears_statements {
            (self.clears_statements, self.statements) = (true, BTreeMap::new());
        }
        self.statements.extend(changes.statements.clone());
        self.settings = changes.settings.clone().or(self.settings.take());
        self.statements.len()
    }

    /// Completes the changes for a dormant session by what only the latest checkpoint has.
    #[must_use]
    pub fn with_values_of(self, latest: &Checkpoint) -> Checkpoint {
        Checkpoint { values: latest.values.clone(), block: latest.block.clone(), ..self }
    }

    /// The session has gone on, so `currval` may be outdated. A session that lacks it says so.
    pub fn forget_values(&mut self) {
        (self.values, self.block) = (None, None);
    }

    /// The text of a prepared statement.
    pub fn statement(&self, name: &str) -> Option<&str> {
        Some(&self.statements.get(name)?.as_ref()?.text)
    }

    pub fn encode(&self) -> Bytes {
        crate::catalog::encode(self)
    }

    /// `None` if it is damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

impl Session {
    /// The setting `quorate.route`.
    pub fn route(&self) -> SessionRoute {
        self.context.settings.route
    }

    /// Whether it has something that no checkpoint holds: temporary objects, channels that it
    /// listens to, held cursors, advisory locks, or statements that PREPARE has taken from a
    /// script.
    pub fn is_pinned(&self) -> bool {
        let context = &self.context;
        let is_pinned = !context.temporary_rows.is_empty()
            || !context.temporary.is_empty()
            || context.is_listening()
            || context.is_replicating
            || context.portals.values().any(|portal| portal.held)
            || context.locks.counts_session_locks()
            || context.statements.has_unsaved();
        is_pinned && !planted(Bug::PinnedSessionMoves)
    }

    /// All of a session that is idle and not pinned.
    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            database: self.database_number(),
            settings: Some(self.saved_settings()),
            clears_statements: true,
            statements: self.context.statements.saved(),
            values: Some(self.saved_values()),
            block: None,
        }
    }

    /// What has changed since the session was [restored](Session::restore), or since the last call.
    pub fn checkpoint_changes(&mut self) -> Option<Checkpoint> {
        let (reported, (settings, placeholders)) =
            (self.reported.as_ref()?, self.committed_settings());
        let has_same_names = reported.placeholders == placeholders.len();
        let mut changed = None;
        if !has_same_names || !reported.settings.is_same(settings) {
            let is_same = has_same_names && reported.settings.saved() == settings.saved();
            changed = (!is_same).then(|| self.saved_settings());
            self.note_reported();
        }
        let settings = changed;
        let (clears_statements, statements) = self.context.statements.take_changes();
        (settings.is_some() || clears_statements || !statements.is_empty()).then(|| Checkpoint {
            settings,
            clears_statements,
            statements,
            ..Checkpoint::default()
        })
    }

    /// The last changes of a session that leaves its node as planned.
    pub fn last_checkpoint_changes(&mut self) -> Checkpoint {
        let mut changes = self.checkpoint_changes().unwrap_or_default();
        changes.statements.insert(String::new(), self.context.statements.saved_unnamed());
        Checkpoint { values: Some(self.saved_values()), ..changes }
    }

    /// Continues the session of a checkpoint. [`Request::Resume`](crate::Request) must follow.
    /// `reports` says that a gateway keeps the checkpoint, and has to learn of changes.
    pub fn restore(&mut self, checkpoint: Checkpoint, reports: bool) {
        std::sync::Arc::make_mut(&mut self.context.known_catalog).database = checkpoint.database;
        self.adopt(checkpoint, reports);
    }

    /// Continues a session that has [withdrawn](Session::withdraw) a request, with the changes
    /// that other nodes have reported since.
    pub fn wake(&mut self, changes: Checkpoint) {
        if changes.settings.is_some() || changes.statements.keys().any(|name| !name.is_empty()) {
            self.plans.clear();
        }
        self.adopt(changes, true);
        self.enter_saved_block();
    }

    /// For a session that has just ended its block, and goes on elsewhere in the saved one.
    pub(super) fn hand_over(&mut self, block: Option<SavedBlock>) -> Checkpoint {
        let changes = match self.reported {
            Some(_) => self.last_checkpoint_changes(),
            None => self.checkpoint(),
        };
        self.adopt(Checkpoint::default(), true);
        Checkpoint { block: block.map(Box::new), ..changes }
    }

    fn adopt(&mut self, checkpoint: Checkpoint, reports: bool) {
        let context = &mut self.context;
        if let Some(saved) = checkpoint.settings {
            context.placeholders = saved.restore(&mut context.settings);
        }
        if checkpoint.clears_statements {
            context.statements.deallocate_all();
        }
        context.statements.restore(checkpoint.statements, &context.statement_cache, reports);
        self.arrived_in = checkpoint.block;
        if let Some(SavedValues { numbers, random_state }) = checkpoint.values {
            context.sequences.restore(numbers);
            context.set_random_state(random_state);
        }
        if reports {
            self.note_reported();
        }
    }

    /// The session was in a transaction block when its node was lost.
    pub fn enter_lost_block(&mut self, lost: LostBlock) {
        if !planted(Bug::FailedBlockAutocommits) {
            let block = self.open_block(true);
            (block.failed, block.is_loss_untold) = (true, lost == LostBlock::Untold);
        }
    }

    /// The settings and the names of placeholders that a rollback would leave.
    fn committed_settings(&self) -> (&Settings, &BTreeSet<String>) {
        match &self.block {
            Some(block) => (&block.settings_before, &self.placeholders_before),
            None => (&self.context.settings, &self.context.placeholders),
        }
    }

    fn note_reported(&mut self) {
        let (settings, placeholders) = self.committed_settings();
        let reported = Reported { settings: settings.clone(), placeholders: placeholders.len() };
        self.reported = Some(Box::new(reported));
    }

    fn saved_settings(&self) -> SavedSettings {
        let (settings, placeholders) = self.committed_settings();
        SavedSettings::new(settings, placeholders)
    }

    fn saved_values(&self) -> SavedValues {
        let (numbers, random_state) =
            (self.context.sequences.saved(), self.context.random_mark().state());
        SavedValues { numbers, random_state }
    }
}

impl LostBlock {
    /// What a client is told whose transaction has certainly not committed.
    pub fn error() -> Error {
        let message = "could not serialize access: the node that ran the transaction was lost";
        Error::new(state::SERIALIZATION_FAILURE, message)
            .hint("The transaction might succeed if retried.")
    }
}

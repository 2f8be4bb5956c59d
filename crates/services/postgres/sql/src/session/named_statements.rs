//! Named Statements: what a client has prepared. A rollback does not change them.
//!
//! After a conflict, the host retries a transaction's requests, its *history*, except for Close and
//! named Parse messages. Invariant: it may only if each name then means the same statement again.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::value::data_type::DataType;

use crate::plan::OutputColumn;
use crate::session::prepared::Prepared;

/// A statement that the client has given a name.
#[derive(Clone, Debug)]
pub(crate) struct NamedStatement {
    pub(crate) prepared: Arc<Prepared>,
    /// What it takes, about.
    pub(crate) memory: usize,
    /// By PREPARE, and not by a message of its own.
    pub(crate) from_sql: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) since: i64,
    /// What its parameters and columns were when it was prepared; empty without a plan.
    pub(crate) parameters: Vec<DataType>,
    pub(crate) columns: Option<Arc<[OutputColumn]>>,
    /// The number of the last history that has run it.
    pub(crate) used_in: Option<u64>,
}

/// The named statements of a session. Object mappers keep hundreds, and each request asks what they
/// take.
#[derive(Default)]
pub(crate) struct NamedStatements {
    by_name: BTreeMap<String, NamedStatement>,
    memory: usize,
    history: HistoryUse,
}

/// What the current history has done with the names.
#[derive(Default)]
struct HistoryUse {
    number: u64,
    has_parsed_unnamed: bool,
    is_unrepeatable: bool,
    /// The unnamed statement that the client knows, while a retry parses earlier ones.
    unnamed: Option<Box<NamedStatement>>,
}

impl NamedStatements {
    pub(crate) fn by_name(&self) -> &BTreeMap<String, NamedStatement> {
        &self.by_name
    }

    /// What they take together, about.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    pub(crate) fn insert(&mut self, name: &str, statement: NamedStatement) {
        self.close(name);
        self.history.has_parsed_unnamed |= name.is_empty();
        self.history.is_unrepeatable |= statement.from_sql;
        self.memory += statement.memory;
        self.by_name.insert(name.to_owned(), statement);
    }

    /// Returns whether the statement existed.
    pub(crate) fn close(&mut self, name: &str) -> bool {
        let Some(closed) = self.by_name.remove(name) else { return false };
        let is_parsed_again = name.is_empty() && self.history.has_parsed_unnamed;
        let is_used = closed.used_in == Some(self.history.number);
        self.history.is_unrepeatable |= is_used && !is_parsed_again;
        self.memory -= closed.memory;
        true
    }

    pub(crate) fn deallocate_all(&mut self) {
        self.by_name.clear();
        (self.memory, self.history.is_unrepeatable) = (0, true);
    }

    /// Call it before a statement is bound or executed by its name.
    pub(crate) fn note_use(&mut self, name: &str) {
        match self.by_name.get_mut(name) {
            Some(statement) => statement.used_in = Some(self.history.number),
            // The name may exist when the history is repeated.
            None => self.history.is_unrepeatable = true,
        }
    }

    pub(crate) fn begin_history(&mut self) {
        self.history = HistoryUse { number: self.history.number + 1, ..HistoryUse::default() };
    }

    pub(crate) fn forbid_retry(&mut self) {
        self.history.is_unrepeatable = true;
    }

    pub(crate) fn allow_retry(&self) -> bool {
        !self.history.is_unrepeatable
    }

    pub(crate) fn save_unnamed(&mut self) {
        self.history.unnamed = self.by_name.get("").cloned().map(Box::new);
    }

    /// For a retry that has stopped before the history's end.
    pub(crate) fn restore_unnamed(&mut self) {
        self.close("");
        if let Some(saved) = self.history.unnamed.take() {
            self.insert("", *saved);
        }
    }
}

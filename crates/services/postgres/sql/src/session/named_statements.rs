//! Named Statements: what a client has prepared. A rollback does not change them.
//!
//! After a conflict, the host retries a transaction's requests, its *history*, except for Close and
//! named Parse messages. Invariant: it may only if each name then means the same statement again.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use sql_types::value::data_type::DataType;

use super::prepared::{Parsed, Prepared};
use super::statement_cache::Source;
use crate::parser;
use crate::plan::Description;

/// What a name and its entry take, in bytes.
const ENTRY_BYTES: usize = 160;

/// A statement that the client has given a name.
#[derive(Clone, Debug)]
pub(crate) struct NamedStatement {
    tree: Tree,
    /// What its parameters and columns were when it was prepared. `None` without a plan.
    told: Option<Arc<Description>>,
    /// What it takes, about.
    memory: usize,
    /// By PREPARE, and not by a message of its own.
    pub(crate) from_sql: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) since: i64,
    /// The number of the last history that has run it.
    used_in: Option<u64>,
}

#[derive(Clone, Debug)]
enum Tree {
    /// The node's cache has it, or can make it again.
    Cached(Arc<Source>, Weak<Parsed>),
    Own(Arc<Parsed>),
}

impl NamedStatement {
    pub(super) fn new(Prepared { parsed, told }: Prepared, from_sql: bool, since: i64) -> Self {
        let (tree, bytes) = match &parsed.cached {
            Some(cached) => (Tree::Cached(cached.source.clone(), Arc::downgrade(&parsed)), 0),
            None => (Tree::Own(parsed.clone()), parser::memory_for(&parsed.text)),
        };
        Self { tree, told, memory: ENTRY_BYTES + bytes, from_sql, since, used_in: None }
    }

    pub(crate) fn text(&self) -> &Arc<str> {
        match &self.tree {
            Tree::Cached(source, _) => &source.text,
            Tree::Own(parsed) => &parsed.text,
        }
    }

    /// The types that the client was told.
    pub(crate) fn parameters(&self) -> &[DataType] {
        self.told.as_ref().map_or(&[], |told| &told.parameters)
    }

    /// The statement, or its source if the cache has evicted it.
    pub(super) fn prepared(&self) -> Result<Prepared, &Arc<Source>> {
        let parsed = match &self.tree {
            Tree::Cached(source, parsed) => parsed.upgrade().ok_or(source)?,
            Tree::Own(parsed) => parsed.clone(),
        };
        parsed.cached.iter().for_each(|cached| cached.note_use());
        Ok(Prepared { parsed, told: self.told.clone() })
    }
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

    /// For a statement that is about to be bound or executed by its name.
    pub(super) fn note_use(&mut self, name: &str) -> Option<&NamedStatement> {
        let Some(statement) = self.by_name.get_mut(name) else {
            // The name may exist when the history is repeated.
            self.history.is_unrepeatable = true;
            return None;
        };
        statement.used_in = Some(self.history.number);
        Some(statement)
    }

    /// Gives an evicted statement the tree that was parsed for it again.
    pub(super) fn renew(&mut self, name: &str, parsed: Arc<Parsed>) -> Prepared {
        let statement = self.by_name.get_mut(name).expect("its source was just read");
        if let Tree::Cached(_, tree) = &mut statement.tree {
            *tree = Arc::downgrade(&parsed);
        }
        Prepared { parsed, told: statement.told.clone() }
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

//! Named Statements: what a client has prepared. A rollback does not change them.
//!
//! After a conflict, the host retries a transaction's requests, its *history*, except for Close and
//! named Parse messages. Invariant: it may only if each name then means the same statement again.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use sql_types::value::data_type::DataType;

use super::prepared::{Parsed, Prepared};
use super::statement_cache::Source;
use super::statement_cache::{StatementCache, Syntax};
use crate::parser;
use crate::plan::Description;
use serde::{Deserialize, Serialize};
use sql_types::value::domain::DomainOid;
use std::collections::BTreeSet;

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
    /// With whether `standard_conforming_strings` was off.
    Own(Arc<Parsed>, bool),
}

impl NamedStatement {
    pub(super) fn new(
        Prepared { parsed, told }: Prepared,
        from_sql: bool,
        (since, has_escapes): (i64, bool),
    ) -> Self {
        let (tree, bytes) = match &parsed.cached {
            Some(cached) => (Tree::Cached(cached.source.clone(), Arc::downgrade(&parsed)), 0),
            None => (Tree::Own(parsed.clone(), has_escapes), parser::memory_for(&parsed.text)),
        };
        Self { tree, told, memory: ENTRY_BYTES + bytes, from_sql, since, used_in: None }
    }

    pub(crate) fn text(&self) -> &Arc<str> {
        match &self.tree {
            Tree::Cached(source, _) => &source.text,
            Tree::Own(parsed, _) => &parsed.text,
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
            Tree::Own(parsed, _) => parsed.clone(),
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
    /// How many of them no checkpoint can hold.
    unsaved: usize,
    /// Since the last checkpoint, if a gateway keeps one.
    changes: Option<Box<Changes>>,
}

#[derive(Default)]
struct Changes {
    are_all_closed: bool,
    /// But for the unnamed statement, which changes with most requests.
    names: BTreeSet<String>,
    is_unnamed_changed: bool,
    has_gateway_unnamed: bool,
}

/// A statement in a checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedStatement {
    pub(super) text: String,
    declared: Vec<SavedType>,
    syntax: Syntax,
    told: Option<SavedDescription>,
    from_sql: bool,
    since: i64,
}

/// Stored types lack their domains.
type SavedType = (DataType, DomainOid);

/// See [`Description`].
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedDescription {
    parameters: Vec<SavedType>,
    columns: Option<(Vec<SavedType>, u64)>,
}

fn save_types(types: &[DataType]) -> Vec<SavedType> {
    types.iter().map(|kind| (*kind, kind.domain)).collect()
}

fn restore_types(saved: Vec<SavedType>) -> Vec<DataType> {
    saved.into_iter().map(|(kind, domain)| DataType { domain, ..kind }).collect()
}

impl NamedStatement {
    /// The text of a PREPARE within a script has other statements too.
    fn can_be_saved(&self) -> bool {
        !(self.from_sql && matches!(self.tree, Tree::Own(..)))
    }

    fn saved(&self) -> Option<SavedStatement> {
        let (declared, syntax) = match &self.tree {
            Tree::Cached(source, _) => (&source.declared, source.syntax),
            Tree::Own(..) if !self.can_be_saved() => return None,
            Tree::Own(parsed, has_escapes) => {
                (&parsed.declared, Syntax { has_escapes: *has_escapes, is_prepare: false })
            }
        };
        let told = self.told.as_ref().map(|told| SavedDescription {
            parameters: save_types(&told.parameters),
            columns: told.columns.as_ref().map(|(types, names)| (save_types(types), *names)),
        });
        let (text, declared) = (self.text().to_string(), save_types(declared));
        Some(SavedStatement {
            text,
            declared,
            syntax,
            told,
            from_sql: self.from_sql,
            since: self.since,
        })
    }

    /// It is parsed when it is used.
    fn restored(saved: SavedStatement, cache: &StatementCache) -> Self {
        let SavedStatement { text, declared, syntax, told, from_sql, since } = saved;
        let told = told.map(|SavedDescription { parameters, columns }| {
            let columns = columns.map(|(types, names)| (restore_types(types).into(), names));
            Arc::new(Description { parameters: restore_types(parameters), columns })
        });
        let memory = ENTRY_BYTES + text.len();
        let source = cache.source_of(text.into(), restore_types(declared), syntax);
        Self {
            tree: Tree::Cached(source, Weak::new()),
            told,
            memory,
            from_sql,
            since,
            used_in: None,
        }
    }
}

/// Checkpoints.
impl NamedStatements {
    pub(super) fn has_unsaved(&self) -> bool {
        self.unsaved > 0
    }

    pub(super) fn saved(&self) -> BTreeMap<String, Option<SavedStatement>> {
        self.by_name.iter().map(|(name, statement)| (name.clone(), statement.saved())).collect()
    }

    pub(super) fn saved_unnamed(&self) -> Option<SavedStatement> {
        self.by_name.get("")?.saved()
    }

    pub(super) fn restore(
        &mut self,
        saved: BTreeMap<String, Option<SavedStatement>>,
        cache: &StatementCache,
        reports: bool,
    ) {
        for (name, statement) in saved {
            match statement {
                Some(statement) => self.insert(&name, NamedStatement::restored(statement, cache)),
                None => _ = self.close(&name),
            }
        }
        let has_gateway_unnamed = self.by_name.contains_key("");
        self.changes =
            reports.then(|| Changes { has_gateway_unnamed, ..Changes::default() }.into());
    }

    /// Whether all statements were closed since the last call, and which have changed then. An
    /// unnamed statement counts only if it has not run yet: clients do not run it twice.
    pub(super) fn take_changes(&mut self) -> (bool, BTreeMap<String, Option<SavedStatement>>) {
        let Some(changes) = &mut self.changes else { return Default::default() };
        let saved = |name: String| {
            let statement = self.by_name.get(&name).and_then(NamedStatement::saved);
            (name, statement)
        };
        let mut changed: BTreeMap<_, _> =
            std::mem::take(&mut changes.names).into_iter().map(saved).collect();
        if std::mem::take(&mut changes.is_unnamed_changed) {
            let unused = self.by_name.get("").filter(|unnamed| unnamed.used_in.is_none());
            let unnamed = unused.and_then(NamedStatement::saved);
            if std::mem::replace(&mut changes.has_gateway_unnamed, unnamed.is_some())
                || unnamed.is_some()
            {
                changed.insert(String::new(), unnamed);
            }
        }
        (std::mem::take(&mut changes.are_all_closed), changed)
    }

    fn note_change(&mut self, name: &str) {
        match &mut self.changes {
            Some(changes) if name.is_empty() => changes.is_unnamed_changed = true,
            Some(changes) => _ = changes.names.insert(name.to_owned()),
            None => {}
        }
    }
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
        self.unsaved += usize::from(!statement.can_be_saved());
        self.note_change(name);
        self.by_name.insert(name.to_owned(), statement);
    }

    /// Returns whether the statement existed.
    pub(crate) fn close(&mut self, name: &str) -> bool {
        let Some(closed) = self.by_name.remove(name) else { return false };
        let is_parsed_again = name.is_empty() && self.history.has_parsed_unnamed;
        let is_used = closed.used_in == Some(self.history.number);
        self.history.is_unrepeatable |= is_used && !is_parsed_again;
        self.memory -= closed.memory;
        self.unsaved -= usize::from(!closed.can_be_saved());
        self.note_change(name);
        true
    }

    pub(crate) fn deallocate_all(&mut self) {
        self.by_name.clear();
        (self.memory, self.unsaved, self.history.is_unrepeatable) = (0, 0, true);
        if let Some(changes) = &mut self.changes {
            **changes = Changes { are_all_closed: true, ..Changes::default() };
        }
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

//! Statement cache: the syntax trees and plans that the sessions of a node share.
//!
//! A session keeps only the *source* of a prepared statement: its text and declared types. The tree
//! is parsed again if the cache has evicted it, and its plans go with it. Eviction follows the
//! clock algorithm, and goes further while memory is scarce.
//!
//! Invariant: the pool has given a share for each source and for all trees and plans, so sessions
//! do not count them. Not here: which sessions may share a plan (`shared_plans`).

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use memory::{Pool, Share};
use mutants::Threshold;
use sql_syntax::session::SessionStatement;
use sql_types::error::state;
use sql_types::value::data_type::DataType;
use sql_types::work::PoolLevel;

use super::prepared::{Parsed, Prepared};
use crate::command::Command;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::{limits, parser};

/// The part of the pool that the cache may take. It keeps half as much while memory is scarce.
const POOL_PART: usize = 4;
/// One statement may take this part of the cache.
const STATEMENT_PART: usize = 4;
/// What a source and the description of its statement take beside the text, in bytes.
const SOURCE_BYTES: usize = 512;

/// The statements that the sessions of one node have prepared.
pub struct StatementCache {
    pool: Arc<Pool>,
    entries: Mutex<Entries>,
}

struct Entries {
    by_hash: BTreeMap<u64, Entry>,
    /// The hash from which eviction goes on.
    hand: u64,
    bytes: usize,
    share: Share,
}

struct Entry {
    parsed: Arc<Parsed>,
    tree_bytes: usize,
    plan_bytes: usize,
}

/// How a text becomes a statement.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Syntax {
    /// `standard_conforming_strings` is off.
    pub(super) has_escapes: bool,
    /// The text is a PREPARE, and the statement stands within it.
    pub(super) is_prepare: bool,
}

/// All that is needed to parse a statement again.
#[derive(Debug)]
pub(crate) struct Source {
    pub(super) text: Arc<str>,
    pub(super) declared: Vec<DataType>,
    pub(super) syntax: Syntax,
    hash: u64,
    _share: Share,
}

/// The part of a [`Parsed`] that the cache uses.
#[derive(Debug)]
pub(super) struct Cached {
    pub(super) source: Arc<Source>,
    /// Since the hand has passed it last.
    is_used: AtomicBool,
    is_private: AtomicBool,
}

impl Cached {
    pub(super) fn note_use(&self) {
        // Threads share this, so they write it seldom.
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(true, Ordering::Relaxed);
        }
    }

    /// Binding depends on its moment, so each client that prepares the text gets a tree of its own.
    pub(super) fn forbid_sharing(&self) {
        self.is_private.store(true, Ordering::Relaxed);
    }
}

impl Default for StatementCache {
    fn default() -> Self {
        Self::new(Arc::new(Pool::new(usize::MAX)))
    }
}

impl StatementCache {
    /// It takes its memory from this pool.
    pub fn new(pool: Arc<Pool>) -> Self {
        let share = Share::new(pool.clone());
        let entries = Entries { by_hash: BTreeMap::new(), hand: 0, bytes: 0, share };
        Self { pool, entries: Mutex::new(entries) }
    }

    /// For a statement that another node has parsed. Its session counts the memory.
    pub(super) fn source_of(
        &self,
        text: Arc<str>,
        declared: Vec<DataType>,
        syntax: Syntax,
    ) -> Arc<Source> {
        let (hash, _share) = (hash(&text, &declared, syntax), Share::new(self.pool.clone()));
        Arc::new(Source { text, declared, syntax, hash, _share })
    }

    /// What its trees and plans take, about.
    pub fn bytes(&self) -> usize {
        self.lock().bytes
    }

    /// Evicts what it should not keep while memory is scarce. Returns whether there was any.
    pub(crate) fn shrink(&self) -> bool {
        !self.lock().evict_to(self.capacity() / 2).is_empty()
    }

    /// The plans of a statement take so many bytes now.
    pub(super) fn note_plans(&self, parsed: &Arc<Parsed>, plan_bytes: usize) {
        let Some(hash) = parsed.cached.as_ref().map(|cached| cached.source.hash) else { return };
        let mut entries = self.lock();
        let Some(entry) = entries.by_hash.get(&hash).filter(|it| Arc::ptr_eq(&it.parsed, parsed))
        else {
            return;
        };
        let entry = Entry { parsed: parsed.clone(), tree_bytes: entry.tree_bytes, plan_bytes };
        let evicted = self.put(&mut entries, hash, entry);
        // Trees are freed outside the lock.
        drop((entries, evicted));
    }

    fn capacity(&self) -> usize {
        (self.pool.most() / POOL_PART).min(limits::STATEMENT_CACHE_BYTES)
    }

    fn get(&self, hash: u64, is_wanted: impl Fn(&Source) -> bool) -> Option<Arc<Parsed>> {
        let parsed = self.lock().by_hash.get(&hash)?.parsed.clone();
        let cached = parsed.cached.as_ref().filter(|cached| is_wanted(&cached.source))?;
        cached.note_use();
        Some(parsed)
    }

    fn insert(&self, command: Command, source: Arc<Source>) -> Arc<Parsed> {
        let (hash, tree_bytes) = (source.hash, parser::memory_for(&source.text) / 2);
        let parsed = Parsed::new(command, source.declared.clone(), source.text.clone());
        let cached = Cached { source, is_used: true.into(), is_private: false.into() };
        let parsed = Arc::new(parsed.cached_as(cached));
        let entry = Entry { parsed: parsed.clone(), tree_bytes, plan_bytes: 0 };
        let mut entries = self.lock();
        let evicted = self.put(&mut entries, hash, entry);
        drop((entries, evicted));
        parsed
    }

    /// Returns the entries that had to go.
    fn put(&self, entries: &mut Entries, hash: u64, entry: Entry) -> Vec<Entry> {
        let replaced = entries.remove(hash);
        // One statement must not evict all others.
        if entry.bytes() <= self.capacity() / 2 {
            entries.bytes += entry.bytes();
            entries.by_hash.insert(hash, entry);
        }
        let is_scarce = self.pool.taken() > PoolLevel::Optional.bytes(&self.pool);
        let mut evicted = entries.evict_to(self.capacity() / if is_scarce { 2 } else { 1 });
        evicted.extend(replaced);
        evicted
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        self.tree_bytes + self.plan_bytes
    }
}

impl Entries {
    fn remove(&mut self, hash: u64) -> Option<Entry> {
        self.by_hash.remove(&hash).inspect(|entry| self.bytes -= entry.bytes())
    }

    /// Evicts until the rest takes at most so many bytes, and the pool has given them.
    fn evict_to(&mut self, bytes: usize) -> Vec<Entry> {
        let (mut evicted, mut spared) = (Vec::new(), 0);
        while self.bytes > bytes
            || Threshold::CachedStatements.is_exceeded(self.by_hash.len(), usize::MAX)
            || self.share.resize(self.bytes).is_err()
        {
            let next = self.by_hash.range(self.hand..).chain(&self.by_hash).next();
            let (&hash, entry) = next.expect("an empty cache takes no memory");
            self.hand = hash.wrapping_add(1);
            let was_used = |cached: &Cached| cached.is_used.swap(false, Ordering::Relaxed);
            // Other threads may use the entries again at once, so each gets one more chance only.
            match entry.parsed.cached.as_ref().is_some_and(was_used) && spared < self.by_hash.len()
            {
                true => spared += 1,
                false => evicted.extend(self.remove(hash)),
            }
        }
        evicted
    }
}

impl Context {
    /// How the session reads texts now.
    pub(super) fn syntax(&self) -> Syntax {
        let has_escapes = self.settings.get("standard_conforming_strings") == Some("off");
        Syntax { has_escapes, is_prepare: false }
    }

    pub(super) fn parse(&mut self, text: &str, syntax: Syntax) -> Result<Vec<Command>> {
        if text.len() > limits::SHORT_TEXT_BYTES {
            self.work.give_way()?;
            self.work.reserve(parser::memory_for(text))?;
        }
        let statements = match syntax.has_escapes {
            true => parser::parse(&parser::with_escapes(text))?,
            false => parser::parse(text)?,
        };
        Ok(statements.into_iter().map(Command::from).collect())
    }

    /// The one statement of a text, from the node's cache if that has it or has room for it.
    pub(super) fn prepare(
        &mut self,
        text: &str,
        declared: Vec<DataType>,
        syntax: Syntax,
    ) -> Result<Prepared> {
        let hash = (text.len() <= limits::CACHED_TEXT_BYTES).then(|| hash(text, &declared, syntax));
        let known = hash.and_then(|hash| {
            self.statement_cache.get(hash, |source| source.is(text, &declared, syntax))
        });
        let is_private = |parsed: &Parsed| {
            parsed.cached.as_ref().is_some_and(|it| it.is_private.load(Ordering::Relaxed))
        };
        let hash = match known {
            Some(known) if !is_private(&known) => return Ok(known.into()),
            Some(_) => None,
            None => hash,
        };
        let (command, cache) = (self.parse_one(text, syntax)?, &self.statement_cache);
        let hash = hash.filter(|_| parser::memory_for(text) <= cache.capacity() / STATEMENT_PART);
        let share = hash.and_then(|_| cache.pool.reserve(text.len() + SOURCE_BYTES).ok());
        Ok(match hash.zip(share) {
            Some((hash, _share)) => {
                let source = Source { text: text.into(), declared, syntax, hash, _share };
                cache.insert(command, Arc::new(source)).into()
            }
            None => Prepared::new(command, declared, text.into()),
        })
    }

    /// The tree of a statement that was evicted.
    pub(super) fn parse_again(&mut self, source: &Arc<Source>) -> Result<Arc<Parsed>> {
        let is_same = |other: &Source| other.is(&source.text, &source.declared, source.syntax);
        if let Some(known) = self.statement_cache.get(source.hash, is_same) {
            return Ok(known);
        }
        let command = self.parse_one(&source.text, source.syntax)?;
        Ok(self.statement_cache.insert(command, source.clone()))
    }

    fn parse_one(&mut self, text: &str, syntax: Syntax) -> Result<Command> {
        let mut all = self.parse(text, syntax)?;
        match (all.pop().unwrap_or(Command::Empty), syntax.is_prepare) {
            (only, false) if all.is_empty() => Ok(only),
            (Command::Session(SessionStatement::Prepare { statement, .. }), true)
                if all.is_empty() =>
            {
                Ok(statement.into())
            }
            _ => {
                let message = "cannot insert multiple commands into a prepared statement";
                refuse(state::SYNTAX_ERROR, message)
            }
        }
    }
}

impl Source {
    fn is(&self, text: &str, declared: &[DataType], syntax: Syntax) -> bool {
        let is_same = |(own, other): (&DataType, &DataType)| {
            own == other && own.declared_oid() == other.declared_oid()
        };
        *self.text == *text
            && self.syntax == syntax
            && self.declared.len() == declared.len()
            && self.declared.iter().zip(declared).all(is_same)
    }
}

/// If two sources have the same hash, one evicts the other.
fn hash(text: &str, declared: &[DataType], syntax: Syntax) -> u64 {
    let mut hasher = DefaultHasher::new();
    (text, syntax).hash(&mut hasher);
    declared.iter().for_each(|kind| kind.declared_oid().hash(&mut hasher));
    hasher.finish()
}

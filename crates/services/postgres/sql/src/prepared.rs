//! Prepared: a parsed statement with the types of its parameters, and plans for it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;

use crate::access::Principal;
use crate::catalog::Catalog;
use crate::limits;
use crate::parser::{Command, Parsed, string_length};
use crate::plan::{OutputColumn, Plan};

#[derive(Debug)]
pub(crate) struct Prepared {
    /// Tells statements apart in the cache of plans.
    id: u64,
    pub(crate) command: Command,
    /// The query that the statement stands in.
    pub(crate) text: Arc<str>,
    /// As far as the client has declared them; unknown ones are inferred.
    declared: Vec<DataType>,
    /// What the first plan made of them. Later plans keep to it, as clients send such values.
    settled: OnceLock<Vec<DataType>>,
    /// The last run took long.
    is_long: AtomicBool,
    /// The beginning of the text, with a `?` for each literal.
    shown: OnceLock<Arc<str>>,
}

impl Prepared {
    pub(crate) fn new(parsed: Parsed, parameter_types: Vec<DataType>, text: Arc<str>) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        let (is_long, shown) = (AtomicBool::new(false), OnceLock::new());
        let (declared, settled) = (parameter_types, OnceLock::new());
        Self { id, command: parsed.command, text, declared, settled, is_long, shown }
    }

    pub(crate) fn parameter_types(&self) -> &[DataType] {
        self.settled.get().unwrap_or(&self.declared)
    }

    /// Must come before a client is told the types of the parameters.
    pub(crate) fn settle_parameters(&self, types: &[DataType]) {
        self.settled.get_or_init(|| types.to_vec());
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn shown(&self) -> Arc<str> {
        self.shown.get_or_init(|| without_literals(&self.text)).clone()
    }

    pub(crate) fn is_long(&self) -> bool {
        self.is_long.load(Ordering::Relaxed)
    }

    pub(crate) fn set_long(&self, is_long: bool) {
        self.is_long.store(is_long, Ordering::Relaxed);
    }
}

/// The text as logs and statistics show it: without what it says about data, and without comments.
fn without_literals(text: &str) -> Arc<str> {
    let (mut shown, mut is_word, mut left) = (String::new(), false, text);
    while let Some(letter) = left.chars().next() {
        if shown.len() >= limits::SHOWN_TEXT_BYTES {
            break;
        }
        let hidden = match letter {
            // In `E'it\'s'` a quote may stand behind a backslash.
            '\'' if is_word && shown.ends_with(['e', 'E']) => string_length(left),
            _ => hidden_bytes(left, letter, is_word),
        };
        if hidden > 0 {
            let is_comment = left.starts_with("--") || left.starts_with("/*");
            if !is_comment && !shown.ends_with('?') {
                shown.push('?');
            }
            left = &left[hidden..];
            is_word = false;
            continue;
        }
        // `$1` is no literal.
        is_word = letter.is_alphanumeric() || letter == '_' || letter == '$';
        shown.push(letter);
        left = &left[letter.len_utf8()..];
    }
    shown.into()
}

/// The length of the literal or comment that begins here; 0 if there is none.
fn hidden_bytes(text: &str, first: char, is_word: bool) -> usize {
    let until = |end: &str, from: usize| {
        text[from..].find(end).map_or(text.len(), |place| from + place + end.len())
    };
    match first {
        '\'' => until("'", 1),
        '-' if text.starts_with("--") => text.find('\n').unwrap_or(text.len()),
        '/' if text.starts_with("/*") => until("*/", 2),
        '$' if !is_word => {
            let is_name = |letter: char| letter.is_alphanumeric() || letter == '_';
            let name_bytes = text[1..].find(|letter| !is_name(letter)).unwrap_or(0);
            let tag = &text[..name_bytes + 1];
            let is_parameter = tag[1..].starts_with(|letter: char| letter.is_ascii_digit());
            match text[tag.len()..].starts_with('$') && !is_parameter {
                true => until(&text[..=tag.len()], tag.len() + 1),
                false => 0,
            }
        }
        _ if first.is_ascii_digit() && !is_word => 1,
        _ => 0,
    }
}

/// A statement that the client has given a name.
#[derive(Debug)]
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
}

/// The named statements of a session. Object mappers keep hundreds, and each request asks what they
/// take.
#[derive(Default)]
pub(crate) struct NamedStatements {
    by_name: BTreeMap<String, NamedStatement>,
    memory: usize,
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
        self.memory += statement.memory;
        let replaced = self.by_name.insert(name.to_owned(), statement);
        self.memory -= replaced.map_or(0, |replaced| replaced.memory);
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<NamedStatement> {
        self.by_name.remove(name).inspect(|removed| self.memory -= removed.memory)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

/// Refuses a plan whose rows have other columns than the client was told.
pub(crate) fn check_columns(
    told: Option<&Arc<[OutputColumn]>>,
    columns: Option<&Arc<[OutputColumn]>>,
) -> Result<(), Error> {
    let is_told = match (told, columns) {
        (Some(told), Some(columns)) => {
            let is_same = |(told, column): (&OutputColumn, &OutputColumn)| {
                told.name == column.name && told.data_type == column.data_type
            };
            // The same plan is the usual case.
            Arc::ptr_eq(told, columns)
                || (told.len() == columns.len() && told.iter().zip(&**columns).all(is_same))
        }
        (told, columns) => told.is_some() == columns.is_some(),
    };
    if is_told {
        return Ok(());
    }
    let message = "cached plan must not change result type";
    let mut error = Error::new(state::FEATURE_NOT_SUPPORTED, message);
    // Drivers that see this name prepare the statement again.
    error.routine = Some("RevalidateCachedQuery");
    Err(error)
}

/// Plans by statement. One is used with the very catalog that it was made from: a version does not
/// tell a catalog that was rolled back from the one that was committed in its place.
#[derive(Default)]
pub(crate) struct PlanCache {
    plans: BTreeMap<u64, (Weak<Catalog>, Arc<Plan>)>,
    /// Whose privileges and policies the plans have.
    principal: Option<Arc<Principal>>,
}

impl PlanCache {
    /// Must come before a plan that uses the catalog is kept or run.
    pub(crate) fn use_for(&mut self, principal: Arc<Principal>) {
        if !self.principal.as_ref().is_some_and(|known| Arc::ptr_eq(known, &principal)) {
            self.plans.retain(|_, (_, plan)| !plan.uses_catalog);
            self.principal = Some(principal);
        }
    }

    pub(crate) fn get(&self, statement: &Prepared, catalog: &Arc<Catalog>) -> Option<Arc<Plan>> {
        let (source, plan) = self.plans.get(&statement.id)?;
        let is_valid = !plan.uses_catalog || source.as_ptr() == Arc::as_ptr(catalog);
        is_valid.then(|| plan.clone())
    }

    /// Whether the statement has used the catalog when it was planned last.
    pub(crate) fn needs_view(&self, statement: &Prepared) -> bool {
        self.plans.get(&statement.id).is_some_and(|(_, plan)| plan.uses_catalog)
    }

    pub(crate) fn clear(&mut self) {
        self.plans.clear();
    }

    pub(crate) fn insert(&mut self, statement: &Prepared, catalog: &Arc<Catalog>, plan: Arc<Plan>) {
        if self.plans.len() >= limits::CACHED_PLANS {
            self.plans.pop_first();
        }
        self.plans.insert(statement.id, (Arc::downgrade(catalog), plan));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_show_no_values_and_no_comments() {
        let shown = |text| without_literals(text).to_string();
        let query = "select a1, $1 from t where b = 'se''cret' and c in (12, 3.5)";
        assert_eq!(shown(query), "select a1, $1 from t where b = ? and c in (?, ?.?)");
        assert_eq!(shown("select $$secret$$, $x$se$$cret$x$ -- secret"), "select ?, ? ");
        assert_eq!(shown("/* secret */select 'open"), "select ?");
        assert_eq!(shown(r"select E'it\'s secret', e'\\', 'a\', 1"), "select E?, e?, ?, ?");
    }

    #[test]
    fn others_are_shown_no_literals() {
        let shown = |text| without_literals(text).to_string();
        let text = "select a1, 12.5 from t2 where b = 'it''s' and c = $1 and d in (1, 22)";
        let wanted = "select a1, ?.? from t2 where b = ? and c = $1 and d in (?, ?)";
        assert_eq!(shown(text), wanted);
        assert_eq!(shown(&"é ".repeat(2000)).chars().count(), 683);
    }
}

//! Prepared: a parsed statement, and what one client was told about its types.
//!
//! Sessions share the tree and its plans (`statement_cache`). Not here: which plan serves a session
//! (`plan_cache`).

use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use sql_syntax::definition::{Definition, RowSource};
use sql_syntax::session::SessionStatement;
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;

use super::shared_plans::SharedPlans;
use super::statement_cache::Cached;
use crate::command::Command;
use crate::context::WideBackoff;
use crate::plan::{Description, Plan};
use crate::statistics::{query_id, without_literals};

#[derive(Clone, Debug)]
pub(crate) struct Prepared {
    pub(super) parsed: Arc<Parsed>,
    /// What the client knows from the first plan. Later plans keep to it, as the client sends and
    /// expects values of these types.
    pub(super) told: Option<Arc<Description>>,
}

#[derive(Debug)]
pub(crate) struct Parsed {
    /// No other one of the process has it.
    id: u64,
    pub(crate) command: Command,
    /// The query that the statement stands in.
    pub(crate) text: Arc<str>,
    /// The types of parameters, as far as the client has declared them; unknown ones are inferred.
    pub(super) declared: Vec<DataType>,
    /// The beginning of the text, with a `?` for each literal.
    shown: OnceLock<Arc<str>>,
    query_id: OnceLock<i64>,
    pub(super) plans: SharedPlans,
    pub(super) backoff: WideBackoff,
    /// `None` if it belongs to one session.
    pub(super) cached: Option<Cached>,
}

impl Parsed {
    pub(super) fn new(command: Command, declared: Vec<DataType>, text: Arc<str>) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        let (shown, query_id, plans, backoff) = Default::default();
        Self { id, command, text, declared, shown, query_id, plans, backoff, cached: None }
    }

    pub(super) fn cached_as(self, cached: Cached) -> Self {
        Self { cached: Some(cached), ..self }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn shown(&self) -> Arc<str> {
        self.shown.get_or_init(|| without_literals(&self.text).into()).clone()
    }

    pub(crate) fn query_id(&self) -> i64 {
        *self.query_id.get_or_init(|| query_id(&self.text))
    }
}

impl Deref for Prepared {
    type Target = Parsed;

    fn deref(&self) -> &Parsed {
        &self.parsed
    }
}

impl From<Arc<Parsed>> for Prepared {
    fn from(parsed: Arc<Parsed>) -> Self {
        Self { parsed, told: None }
    }
}

impl Prepared {
    /// A statement that no other session shares.
    pub(crate) fn new(command: Command, parameter_types: Vec<DataType>, text: Arc<str>) -> Self {
        Arc::new(Parsed::new(command, parameter_types, text)).into()
    }

    pub(crate) fn parameter_types(&self) -> &[DataType] {
        self.told.as_ref().map_or(&self.declared, |told| &told.parameters)
    }

    /// The parameters that the client has to send.
    pub(super) fn told_parameters(&self) -> &[DataType] {
        self.told.as_ref().map_or(&[], |told| &told.parameters)
    }

    /// Whether the client expects certain columns.
    pub(super) fn has_told_columns(&self) -> bool {
        self.told.as_ref().is_some_and(|told| told.columns.is_some())
    }

    /// Refuses a plan whose rows have other columns than the client was told.
    pub(super) fn check_columns(&self, plan: &Plan) -> Result<(), Error> {
        let own = plan.description();
        // The same plan is the usual case.
        let is_same =
            |told: &Arc<Description>| Arc::ptr_eq(told, own) || told.columns == own.columns;
        if self.told.as_ref().is_none_or(is_same) {
            return Ok(());
        }
        let message = "cached plan must not change result type";
        let mut error = Error::new(state::FEATURE_NOT_SUPPORTED, message);
        // Drivers that see this name prepare the statement again.
        error.routine = Some("RevalidateCachedQuery");
        Err(error)
    }

    /// The statement within DECLARE, EXPLAIN or CREATE TABLE AS, if it may have parameters.
    pub(crate) fn parameterized_part(&self) -> Option<Self> {
        let part = match &self.command {
            _ if !self.text.contains('$') => return None,
            Command::Session(SessionStatement::Declare(it)) => Command::Query(it.query.clone()),
            Command::Session(SessionStatement::Explain(it)) => it.statement.clone().into(),
            Command::Definition(definition) => match &**definition {
                Definition::CreateTableAs(create) if !create.is_materialized => {
                    let RowSource::Query(query) = &create.source else { return None };
                    Command::Query(query.clone())
                }
                _ => return None,
            },
            _ => return None,
        };
        Some(Self::new(part, self.declared.clone(), self.text.clone()))
    }
}

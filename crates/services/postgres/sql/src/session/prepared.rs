//! Prepared: a parsed statement with the types of its parameters, and plans for it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use sql_syntax::definition::{Definition, RowSource};
use sql_syntax::session::SessionStatement;
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;

use crate::access::Principal;
use crate::bind;
use crate::catalog::Catalog;
use crate::command::Command;
use crate::context::Context;
use crate::limits;
use crate::outcome::{Fail, Result};
use crate::plan::{OutputColumn, Plan};
use crate::statistics::{query_id, without_literals};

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
    query_id: OnceLock<i64>,
}

impl Prepared {
    pub(crate) fn new(command: Command, parameter_types: Vec<DataType>, text: Arc<str>) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        let (is_long, shown, query_id) = (AtomicBool::new(false), OnceLock::new(), OnceLock::new());
        let (declared, settled) = (parameter_types, OnceLock::new());
        Self { id, command, text, declared, settled, is_long, shown, query_id }
    }

    pub(crate) fn parameter_types(&self) -> &[DataType] {
        self.settled.get().unwrap_or(&self.declared)
    }

    /// Must come before a client is told the types of the parameters.
    pub(crate) fn settle_parameters(&self, types: &[DataType]) {
        self.settled.get_or_init(|| types.to_vec());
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

    fn bind(&self, context: &mut Context) -> Result<Plan> {
        bind::plan(context, &self.command, self.parameter_types())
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

    pub(crate) fn is_long(&self) -> bool {
        self.is_long.load(Ordering::Relaxed)
    }

    pub(crate) fn set_long(&self, is_long: bool) {
        self.is_long.store(is_long, Ordering::Relaxed);
    }
}

/// Refuses a plan whose rows have other columns than the client was told.
pub(crate) fn check_columns(
    told: Option<&Arc<[OutputColumn]>>,
    columns: Option<&Arc<[OutputColumn]>>,
) -> std::result::Result<(), Error> {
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
    /// The plan for the catalog as it is now.
    pub(crate) fn plan(
        &mut self,
        statement: &Prepared,
        context: &mut Context,
    ) -> Result<Arc<Plan>> {
        if let Some(known) = self.get(statement, &context.known_catalog) {
            if !known.uses_catalog {
                return Ok(known);
            }
            self.use_for(context.principal()?);
            if let Some(plan) = self.get(statement, &context.known_catalog) {
                return Ok(plan);
            }
        }
        let plan = statement.bind(context);
        let plan = Arc::new(plan.map_err(|fail| fail.positioned(&statement.text))?);
        if plan.uses_catalog {
            self.use_for(context.principal()?);
        }
        self.insert(statement, &context.known_catalog, plan.clone());
        Ok(plan)
    }

    /// A plan that must not run. A statement may be prepared before its role is set.
    pub(super) fn plan_to_describe(
        &mut self,
        statement: &Prepared,
        context: &mut Context,
    ) -> Result<Arc<Plan>> {
        match self.plan(statement, context) {
            Err(Fail::Error(error)) if error.code == state::INSUFFICIENT_PRIVILEGE => {
                context.describing(|context| statement.bind(context)).map(Arc::new)
            }
            planned => planned,
        }
    }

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
    pub(crate) fn needs_snapshot(&self, statement: &Prepared) -> bool {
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

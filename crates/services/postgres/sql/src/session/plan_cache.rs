//! Plan cache: which plan serves each statement of a session.
//!
//! It only remembers where the plans are, so that a request need not compare its environment again.
//! They belong to their statements (`shared_plans`), and go when the node evicts those.
//!
//! Invariant: a plan is used with the very catalog that it was made from. A version does not tell a
//! catalog that was rolled back from the one that was committed in its place.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use sql_types::error::state;

use super::prepared::Prepared;
use super::shared_plans::Environment;
use crate::access::Principal;
use crate::catalog::Catalog;
use crate::context::Context;
use crate::lazy::LazySet;
use crate::outcome::{Fail, Result};
use crate::plan::{Description, Plan};
use crate::{bind, limits, parser};

/// What an entry takes, in bytes.
const ENTRY_BYTES: usize = 64;
/// After so many new entries, those without a plan are removed.
const SWEPT_EVERY: usize = 32;

#[derive(Default)]
pub(crate) struct PlanCache {
    /// By the statement's id.
    plans: BTreeMap<u64, Known>,
    /// Whose privileges and policies the plans have.
    principal: Option<Arc<Principal>>,
    /// The statements whose last run took long.
    long: LazySet<u64>,
}

struct Known {
    plan: Weak<Plan>,
    /// `None` if the plan does not use the catalog.
    catalog: Option<Weak<Catalog>>,
    /// It gave the types of the parameters. `None` if the binder has inferred them.
    bound_for: Option<Arc<Description>>,
}

impl PlanCache {
    /// The plan for the catalog as it is now.
    pub(crate) fn plan(
        &mut self,
        statement: &Prepared,
        context: &mut Context,
    ) -> Result<Arc<Plan>> {
        match self.plans.get(&statement.id()).map(|known| known.catalog.is_some()) {
            Some(true) => self.use_for(context.principal()?),
            Some(false) => {}
            None => return self.find_or_bind(statement, context),
        }
        match self.get(statement, &context.known_catalog) {
            Some(plan) => Ok(plan),
            None => self.find_or_bind(statement, context),
        }
    }

    /// A plan that must not run. A statement may be prepared before its role is set.
    pub(super) fn plan_to_describe(
        &mut self,
        statement: &Prepared,
        context: &mut Context,
    ) -> Result<Arc<Plan>> {
        match self.plan(statement, context) {
            Err(Fail::Error(error)) if error.code == state::INSUFFICIENT_PRIVILEGE => {
                context.describing(|context| bound(statement, context)).map(Arc::new)
            }
            planned => planned,
        }
    }

    /// The plan that the session has used last, if it is for this catalog.
    pub(crate) fn get(&self, statement: &Prepared, catalog: &Arc<Catalog>) -> Option<Arc<Plan>> {
        let known = self.plans.get(&statement.id())?;
        if known.catalog.as_ref().is_some_and(|known| known.as_ptr() != Arc::as_ptr(catalog)) {
            return None;
        }
        known.plan.upgrade().filter(|plan| match (&statement.told, &known.bound_for) {
            (None, bound_for) => bound_for.is_none(),
            (Some(told), Some(bound_for)) => told.parameters == bound_for.parameters,
            (Some(told), None) => {
                Arc::ptr_eq(told, plan.description()) || told.parameters == plan.parameters
            }
        })
    }

    /// Whether the statement has used the catalog when it was planned last.
    pub(crate) fn needs_snapshot(&self, statement: &Prepared) -> bool {
        self.plans.get(&statement.id()).is_some_and(|known| known.catalog.is_some())
    }

    /// Must come before a statement is prepared: its literals follow the settings of that moment.
    pub(super) fn forget(&mut self, statement: &Prepared) {
        self.plans.remove(&statement.id());
    }

    pub(crate) fn clear(&mut self) {
        self.plans.clear();
    }

    pub(super) fn is_long(&self, statement: &Prepared) -> bool {
        !self.long.is_empty() && self.long.contains(&statement.id())
    }

    pub(super) fn set_long(&mut self, statement: &Prepared, is_long: bool) {
        if is_long {
            self.long.insert(statement.id());
            if self.long.len() > limits::CACHED_PLANS {
                self.long.pop_first();
            }
        } else if self.is_long(statement) {
            self.long.remove(&statement.id());
        }
    }

    /// What it takes, about.
    pub(super) fn memory(&self) -> usize {
        self.plans.len() * ENTRY_BYTES
    }

    /// Must come before a plan that uses the catalog is kept or run.
    fn use_for(&mut self, principal: Arc<Principal>) {
        if !self.principal.as_ref().is_some_and(|known| Arc::ptr_eq(known, &principal)) {
            self.plans.retain(|_, known| known.catalog.is_none());
            self.principal = Some(principal);
        }
    }

    fn find_or_bind(&mut self, statement: &Prepared, context: &mut Context) -> Result<Arc<Plan>> {
        let (plan, bound_for) = match self.find(statement, context)? {
            Some(found) => found,
            None => (self.bind(statement, context)?, statement.told.clone()),
        };
        if self.plans.len() % SWEPT_EVERY == SWEPT_EVERY - 1 {
            self.plans.retain(|_, known| known.plan.strong_count() > 0);
        }
        if self.plans.len() >= limits::CACHED_PLANS {
            self.plans.pop_first();
        }
        let catalog = plan.uses_catalog.then(|| Arc::downgrade(&context.known_catalog));
        self.plans
            .insert(statement.id(), Known { plan: Arc::downgrade(&plan), catalog, bound_for });
        Ok(plan)
    }

    /// A plan that any session has made, with the description that it was bound for.
    fn find(&mut self, statement: &Prepared, context: &mut Context) -> Result<Option<Found>> {
        let Some(uses_catalog) = statement.plans.use_catalog() else { return Ok(None) };
        if uses_catalog {
            self.use_for(context.principal()?);
        }
        let mut environment = Environment::of(context, uses_catalog);
        let inferred = statement.plans.get(&environment);
        let Some(told) = &statement.told else { return Ok(inferred.map(|plan| (plan, None))) };
        if let Some(plan) = inferred.filter(|plan| plan.parameters == told.parameters) {
            return Ok(Some((plan, None)));
        }
        environment.parameters = Some(told.parameters.clone());
        Ok(statement.plans.get(&environment).map(|plan| (plan, Some(told.clone()))))
    }

    /// Makes a plan, and gives it to the statement.
    fn bind(&mut self, statement: &Prepared, context: &mut Context) -> Result<Arc<Plan>> {
        let (held, notices) = (context.work.held(), context.notices.len());
        let literals = context.momentary_literals;
        let catalog = Arc::downgrade(&context.known_catalog);
        let plan = bound(statement, context).map_err(|fail| fail.positioned(&statement.text))?;
        // Views and partitions make a plan larger than its text. The planner keeps a copy.
        let has_read_catalog = catalog.as_ptr() != Arc::as_ptr(&context.known_catalog);
        let taken = if has_read_catalog { 0 } else { 2 * context.work.held().saturating_sub(held) };
        if plan.uses_catalog {
            self.use_for(context.principal()?);
        }
        let mut environment = Environment::of(context, plan.uses_catalog);
        environment.parameters = statement.told.as_ref().map(|told| told.parameters.clone());
        let is_private = context.momentary_literals > literals || context.notices.len() > notices;
        let plan = Arc::new(plan);
        if is_private {
            environment = environment.only_for(context);
        }
        let Some(cached) = &statement.cached else {
            statement.plans.clear();
            statement.plans.insert(environment, plan.clone(), 0);
            return Ok(plan);
        };
        if is_private {
            cached.forbid_sharing();
        }
        let bytes = taken.max(parser::memory_for(&statement.text) / 2);
        let bytes = statement.plans.insert(environment, plan.clone(), bytes);
        context.statement_cache.note_plans(&statement.parsed, bytes);
        Ok(plan)
    }
}

type Found = (Arc<Plan>, Option<Arc<Description>>);

fn bound(statement: &Prepared, context: &mut Context) -> Result<Plan> {
    bind::plan(context, &statement.command, statement.parameter_types())
}

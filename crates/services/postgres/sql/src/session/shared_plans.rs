//! Shared plans: the plans of one statement, by all that the binder has read besides its text.
//!
//! Invariant: a session finds a plan only if binding would give it the same one. So a plan never
//! serves another role's privileges and policies, or another session's temporary objects.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use sql_types::value::data_type::DataType;

use crate::context::Context;
use crate::plan::Plan;

#[derive(Debug, Default)]
pub(super) struct SharedPlans(Mutex<Plans>);

#[derive(Debug, Default)]
struct Plans {
    all: BTreeMap<Environment, Entry>,
    /// Whether the last one has used the catalog.
    uses_catalog: bool,
}

#[derive(Debug)]
struct Entry {
    plan: Arc<Plan>,
    bytes: usize,
}

/// What a statement is bound in.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Environment {
    /// One with uncommitted or temporary objects belongs to one session.
    catalog: Identity,
    directory: Identity,
    accounts_revision: Option<u64>,
    /// `None` for a plan that does not use the catalog, and so may lack a snapshot.
    feature_level: Option<u32>,
    /// The roles and temporary functions of a session, if the plan is for that session alone.
    session: Option<[Identity; 2]>,
    login: String,
    role: String,
    search_path: Arc<[String]>,
    settings: String,
    /// `None` if the binder has inferred them.
    pub(super) parameters: Option<Vec<DataType>>,
}

/// Compares by address. It keeps the address from being used again, but not the value alive.
#[derive(Debug)]
struct Identity(Weak<dyn Any + Send + Sync>);

impl Environment {
    /// For a plan that uses the catalog, that and the roles must be current.
    pub(super) fn of(context: &Context, uses_catalog: bool) -> Self {
        let (roles, settings) = (&context.roles.known, &context.settings);
        let environment = Self {
            catalog: Identity::of(&context.known_catalog),
            directory: Identity::of(&roles.directory),
            accounts_revision: roles.revision,
            feature_level: context.known_feature_level().filter(|_| uses_catalog),
            session: None,
            login: context.user.clone(),
            role: settings.current_user().to_owned(),
            search_path: settings.search_path.clone(),
            settings: settings.for_binding(),
            parameters: None,
        };
        let is_shared = roles.pending.is_empty() && context.temporary.is_empty();
        if is_shared { environment } else { environment.only_for(context) }
    }

    /// The same, but no other session has it.
    pub(super) fn only_for(self, context: &Context) -> Self {
        let own = [Identity::of(&context.roles.known), Identity::of(&context.temporary)];
        Self { session: Some(own), ..self }
    }

    /// Whether a session can still have it.
    fn is_possible(&self) -> bool {
        let mut all =
            [&self.catalog, &self.directory].into_iter().chain(self.session.iter().flatten());
        all.all(|identity| identity.0.strong_count() > 0)
    }
}

impl SharedPlans {
    /// Whether the plans use the catalog, as far as is known. `None` if there is no plan.
    pub(super) fn use_catalog(&self) -> Option<bool> {
        let plans = self.lock();
        (!plans.all.is_empty()).then_some(plans.uses_catalog)
    }

    pub(super) fn get(&self, environment: &Environment) -> Option<Arc<Plan>> {
        self.lock().all.get(environment).map(|entry| entry.plan.clone())
    }

    /// Returns what all plans take now, in bytes.
    pub(super) fn insert(&self, environment: Environment, plan: Arc<Plan>, bytes: usize) -> usize {
        let mut plans = self.lock();
        plans.all.retain(|environment, _| environment.is_possible());
        plans.uses_catalog = plan.uses_catalog;
        plans.all.insert(environment, Entry { plan, bytes });
        plans.all.values().map(|entry| entry.bytes).sum()
    }

    pub(super) fn clear(&self) {
        self.lock().all.clear();
    }

    fn lock(&self) -> MutexGuard<'_, Plans> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Identity {
    fn of<T: Any + Send + Sync>(value: &Arc<T>) -> Self {
        Self(Arc::<T>::downgrade(value))
    }
}

impl Ord for Identity {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.0.as_ptr().addr().cmp(&other.0.as_ptr().addr())
    }
}

impl PartialOrd for Identity {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Identity {}

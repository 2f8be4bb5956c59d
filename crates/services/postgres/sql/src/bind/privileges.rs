//! Privileges: checks each table, column and function while a statement is bound.
//!
//! Within a view, tables are checked for the view's owner, and functions for the current role.
//! Columns are checked when they are named: a column that the role may not read has a *guard*,
//! and the query or write around it fails if that was used.

use std::sync::Arc;

use sql_types::error::Error;

use super::Binder;
use super::from::Source;
use super::policies::Clause;
use super::scope::ScopeColumn;
use crate::access::{PolicyCommand, Principal, Privileges, denied};
use crate::catalog::{Relation, RelationKind, Routine};
use crate::outcome::Result;

#[derive(Default)]
pub(super) struct Checks {
    /// Of the innermost view; `None` for the current role.
    pub(super) view_owner: Option<Arc<Principal>>,
    guards: Vec<Guard>,
    conditional_guards: Vec<ConditionalGuard>,
    /// Of the first forbidden column that was used.
    denial: Option<Error>,
    /// The next name in FROM is this target of a write, whose rows have to pass these clauses.
    pub(super) target: Option<(Reached, Vec<Clause>)>,
    /// The UPDATE or DELETE is bound a second time, since it reads a column of its target.
    pub(super) reads_target: bool,
    /// FOR UPDATE names the view or subquery that is bound next.
    pub(super) is_locked: bool,
    /// The tables whose policies are being bound.
    pub(super) open_policies: Vec<u32>,
}

struct Guard {
    denial: Option<Error>,
    is_used: bool,
}

/// Denies a statement that uses both `guard` and one of `others`.
struct ConditionalGuard {
    guard: usize,
    others: Arc<[usize]>,
    denial: Error,
}

/// A relation, and the role whose privileges on it count.
#[derive(Clone)]
pub(super) struct Reached {
    pub(super) relation: Arc<Relation>,
    pub(super) role: Arc<Principal>,
    /// The current role has these on all tables through the cluster's permissions, whatever a
    /// view's owner has.
    given: Privileges,
}

impl Reached {
    /// Without a column, the privilege on any column is enough.
    pub(super) fn check(&self, wanted: Privileges, column: Option<usize>) -> Result<(), Error> {
        let object = self.relation.securable();
        let is_allowed = self.given.has_any(wanted)
            || match column {
                Some(at) => self.role.has_on_column(wanted, &self.relation, at),
                None => self.role.has_on_any_column(wanted, object),
            };
        if is_allowed { Ok(()) } else { Err(denied(object)) }
    }

    fn reads_all_columns(&self) -> bool {
        self.check(Privileges::SELECT, Some(usize::MAX)).is_ok()
    }
}

/// The position of a table's column. A system column has one that no grant names.
pub(super) fn position_of(column: &ScopeColumn) -> usize {
    usize::try_from(column.origin.1 - 1).unwrap_or(usize::MAX)
}

impl Binder<'_> {
    pub(super) fn reach(&mut self, relation: &Arc<Relation>) -> Result<Reached> {
        let current = self.context.principal()?;
        // The cluster's permissions must not lead around a parent's policies.
        let limited = |role: Arc<Principal>| {
            let is_limited = role.permissions.reads
                && !relation.row_security.is_enabled
                && role.is_restricted_above(relation, &self.context.known_catalog);
            if is_limited { Arc::new(role.without_permissions()) } else { role }
        };
        let current = limited(current);
        let given = match current.permissions {
            permissions if permissions.writes || self.context.roles.only_describes => {
                relation.securable().kind.all()
            }
            permissions if permissions.reads => Privileges::SELECT,
            _ => Privileges::NONE,
        };
        let role = self.checks.view_owner.clone().map_or(current, limited);
        Ok(Reached { relation: relation.clone(), role, given })
    }

    /// Binds a part of a view.
    pub(super) fn as_owner_of<T>(
        &mut self,
        view: &Relation,
        inside: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let (owner, settings) =
            (self.context.roles.principal(view.access.owner()), &self.context.settings);
        // A role that may replace any view must not get the privileges of a function's owner by it.
        let would_borrow = settings.has_definer()
            && owner.permissions.writes
            && !owner.is_member_of(settings.current_user());
        let runs_as_owner = would_borrow || !view.has_option("security_invoker");
        self.as_role(runs_as_owner.then_some(owner), inside)
    }

    pub(super) fn as_role<T>(
        &mut self,
        role: Option<Arc<Principal>>,
        inside: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = std::mem::replace(&mut self.checks.view_owner, role);
        let result = inside(self);
        self.checks.view_owner = outer;
        result
    }

    /// A relation in FROM, with the rows and columns that the role may read.
    pub(super) fn stored_source(
        &mut self,
        relation: &Arc<Relation>,
        table: &str,
    ) -> Result<Source> {
        let target = self.checks.target.take_if(|(target, _)| target.relation.oid == relation.oid);
        let (is_target, is_locked) = (target.is_some(), self.calls.locked.includes(table));
        let (reached, mut clauses) = match target {
            Some(target) => target,
            None => (self.reach(relation)?, vec![Clause::VISIBLE]),
        };
        if !is_target && relation.kind != RelationKind::Composite {
            reached.check(Privileges::SELECT, None)?;
        }
        if is_locked {
            reached.check(Privileges::UPDATE, None)?;
            clauses.push(Clause::Using(PolicyCommand::Update));
        }
        self.checks.is_locked = is_locked;
        let mut source = self.unchecked_source(relation, table)?;
        source.node = self.restricted(source.node, &reached, &clauses)?;
        if relation.has_option("security_barrier") && !self.context.roles.only_describes {
            source.node = source.node.behind_barrier();
        }
        if !is_target && !reached.reads_all_columns() {
            for column in &mut source.columns {
                let denial = reached.check(Privileges::SELECT, Some(position_of(column))).err();
                column.guard = denial.map(|denial| self.add_guard(Some(denial)));
            }
        }
        Ok(source)
    }

    /// Without a denial, it only notes whether the column is used.
    pub(super) fn add_guard(&mut self, denial: Option<Error>) -> usize {
        self.checks.guards.push(Guard { denial, is_used: false });
        self.checks.guards.len() - 1
    }

    pub(super) fn add_conditional_guard(&mut self, denial: Error, others: Arc<[usize]>) -> usize {
        let guard = self.add_guard(None);
        self.checks.conditional_guards.push(ConditionalGuard { guard, others, denial });
        guard
    }

    pub(super) fn use_guard(&mut self, guard: Option<usize>) {
        let Some(guard) = guard.map(|at| &mut self.checks.guards[at]) else { return };
        guard.is_used = true;
        if self.checks.denial.is_none() {
            self.checks.denial.clone_from(&guard.denial);
        }
    }

    pub(super) fn is_guard_used(&self, guard: usize) -> bool {
        self.checks.guards[guard].is_used
    }

    /// Must follow each query and each write.
    pub(super) fn check_used_columns(&self) -> Result<()> {
        let is_used = |guard: &usize| self.is_guard_used(*guard);
        for ConditionalGuard { guard, others, denial } in &self.checks.conditional_guards {
            if is_used(guard) && others.iter().any(is_used) {
                return Err(denial.clone().into());
            }
        }
        self.checks.denial.clone().map_or(Ok(()), |denial| Err(denial.into()))
    }

    /// Whether names come from the client. Stored ones were checked when they were stored.
    pub(super) fn checks_schemas(&self) -> bool {
        self.views == 0 && (!self.is_kept || self.context.roles.defines)
    }

    /// Stored expressions may be bound for all sessions at once. Their calls are checked when they
    /// run.
    pub(super) fn check_call(&mut self, routine: &Routine) -> Result<()> {
        if self.checks_schemas() {
            self.context.require_on_schema(Privileges::USAGE, routine.schema)?;
        }
        if self.is_kept || self.context.roles.only_describes {
            return Ok(());
        }
        self.context.require(Privileges::EXECUTE, routine.securable())
    }
}

//! Row-Level Security: the policies of a table become conditions of the plan.
//!
//! Old rows are filtered behind a [barrier](Node::behind_barrier), so no function or error of the
//! statement sees a hidden row. New rows are checked before they are written.

use std::sync::Arc;

use sql_syntax::tree as ast;
use sql_types::error::{Error, state};

use super::Binder;
use super::from::table_columns;
use super::place::Place;
use super::privileges::Reached;
use crate::access::{Policy, PolicyCommand};
use crate::catalog::{Relation, stored_text};
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Node, RowCheck};

/// Which condition of the policies for a command is meant.
#[derive(Clone, Copy)]
pub(super) enum Clause {
    Using(PolicyCommand),
    /// USING stands in where a policy has none.
    Check(PolicyCommand),
}

impl Clause {
    pub(super) const VISIBLE: Self = Self::Using(PolicyCommand::Select);

    fn of(self, policy: &Policy) -> Option<&str> {
        let (command, text) = match self {
            Self::Using(command) => (command, policy.using.as_ref()),
            Self::Check(command) => (command, policy.check.as_ref().or(policy.using.as_ref())),
        };
        text.filter(|_| [PolicyCommand::All, command].contains(&policy.command)).map(String::as_str)
    }
}

impl Binder<'_> {
    /// Whether policies apply.
    pub(super) fn is_restricted(&self, reached: &Reached) -> Result<bool> {
        let table = &reached.relation;
        if self.context.roles.only_describes || !reached.role.is_restricted_on(table) {
            return Ok(false);
        }
        // `pg_dump` sets this, so that it never saves a part of a table.
        if self.context.settings.get("row_security") == Some("off") {
            let message = format!(
                "query would be affected by row-level security policy for table \"{}\"",
                table.name
            );
            return refuse(state::INSUFFICIENT_PRIVILEGE, message);
        }
        Ok(true)
    }

    /// The rows of a table that pass all these clauses.
    pub(super) fn restricted(
        &mut self,
        rows: Node,
        reached: &Reached,
        clauses: &[Clause],
    ) -> Result<Node> {
        if !self.is_restricted(reached)? {
            return Ok(rows);
        }
        let conditions = self.conditions(reached, clauses)?.into_iter().map(|(_, one)| one);
        Ok(rows.filtered(Expr::and(conditions.collect())).behind_barrier())
    }

    /// Checks that fail with `what violates row-level security policy how`.
    pub(super) fn row_checks(
        &mut self,
        reached: &Reached,
        clauses: &[Clause],
        [what, how]: [&str; 2],
    ) -> Result<Vec<RowCheck>> {
        if !self.is_restricted(reached)? {
            return Ok(Vec::new());
        }
        let check = |(policy, condition): (Option<String>, Expr)| {
            let policy = policy.map(|name| format!(" \"{name}\"")).unwrap_or_default();
            let message = format!(
                "{what} violates row-level security policy{policy}{how} for table \"{}\"",
                reached.relation.name
            );
            RowCheck { condition, violation: Error::new(state::INSUFFICIENT_PRIVILEGE, message) }
        };
        Ok(self.conditions(reached, clauses)?.into_iter().map(check).collect())
    }

    /// For each clause, one condition for all permissive policies and one for each restrictive
    /// policy, which comes with its name.
    fn conditions(
        &mut self,
        reached: &Reached,
        clauses: &[Clause],
    ) -> Result<Vec<(Option<String>, Expr)>> {
        let table = &reached.relation;
        let applies =
            |policy: &&Policy| policy.roles.iter().any(|role| reached.role.inherits(role));
        let mut wanted: Vec<(Option<String>, Vec<&str>)> = Vec::new();
        for clause in clauses {
            let policies = table.row_security.policies.iter().filter(applies);
            let (permissive, restrictive): (Vec<_>, Vec<_>) =
                policies.partition(|one| one.is_permissive);
            let mut any: Vec<_> = permissive.into_iter().filter_map(|one| clause.of(one)).collect();
            // Policies that cannot matter need no privileges on the tables that they read.
            if any.iter().any(|text| text.trim_matches(['(', ')']).eq_ignore_ascii_case("true")) {
                any = vec!["true"];
            }
            let each = if any.is_empty() { Vec::new() } else { restrictive }.into_iter();
            let each = each.filter_map(|one| Some((Some(one.name.clone()), vec![clause.of(one)?])));
            for one in std::iter::once((None, any)).chain(each) {
                if !wanted.contains(&one) {
                    wanted.push(one);
                }
            }
        }
        let role = Some(Arc::clone(&reached.role));
        let bind = |(name, texts): (Option<String>, Vec<&str>)| {
            let bind = |text| self.as_role(role.clone(), |binder| binder.policy(table, text));
            let mut any = texts.into_iter().map(bind).collect::<Result<Vec<Expr>>>()?;
            Ok((name, if any.len() > 1 { Expr::Or(any) } else { any.pop().unwrap_or(Expr::FALSE) }))
        };
        wanted.into_iter().map(bind).collect()
    }

    fn policy(&mut self, table: &Relation, text: &str) -> Result<Expr> {
        let condition = stored_text::expression(text)?;
        self.under_schema(table.schema, |binder| binder.policy_condition(table, &condition))
    }

    /// Binds a condition over a row of the table. Like a view, it sees nothing of the statement.
    pub(super) fn policy_condition(
        &mut self,
        table: &Relation,
        condition: &ast::Expr,
    ) -> Result<Expr> {
        // A policy for writes may read its own table, whose policies for reads then apply.
        if self.checks.open_policies.iter().filter(|open| **open == table.oid).count() > 1 {
            let message =
                format!("infinite recursion detected in policy for relation \"{}\"", table.name);
            return refuse(state::INVALID_DEFINITION, message);
        }
        self.checks.open_policies.push(table.oid);
        let bound = self.in_stored_text(|binder| {
            binder.calls.place = Place::Other("policy expressions");
            let columns = table_columns(table, &table.name);
            binder.in_scope(columns, |binder| binder.condition(condition, "POLICY"))
        });
        self.checks.open_policies.pop();
        bound
    }
}

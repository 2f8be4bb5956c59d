//! Target Access: the privileges and policies of the table that a statement writes.
//!
//! A write through views needs its privilege on each of them: the current role on the outermost,
//! and each view's owner on the next. A write that reads a column of its target needs SELECT too,
//! and then sees only the rows that a query would. One that reads none must not fail on a policy
//! for SELECT, so UPDATE and DELETE are first bound without these.

use std::sync::Arc;

use sql_types::error::Error;

use crate::access::{PolicyCommand, Privileges};
use crate::bind::Binder;
use crate::bind::policies::Clause;
use crate::bind::privileges::{Reached, position_of};
use crate::bind::scope::ScopeColumn;
use crate::catalog::Relation;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, MergeStep, MergeWhen, Node, OnConflict, Returning, RowChecks};

const NEW_ROW: [&str; 2] = ["new row", ""];
const USING: &str = " (USING expression)";

pub(in crate::bind) struct TargetAccess {
    pub(in crate::bind) table: Reached,
    /// The innermost first, each with the places of its columns in the table.
    pub(in crate::bind) views: Vec<(Reached, Vec<Option<usize>>)>,
    /// One for each column, and a last one for system columns. Empty if reading needs no check.
    pub(in crate::bind) guards: Vec<usize>,
    /// Used by a view's computed columns, whose privileges have guards of their own.
    pub(in crate::bind) read_guard: Option<usize>,
    /// The statement is bound as if it read no column.
    pub(in crate::bind) is_blind: bool,
}

impl TargetAccess {
    pub(in crate::bind) fn new(table: Reached) -> Self {
        Self { table, views: Vec::new(), guards: Vec::new(), read_guard: None, is_blind: false }
    }

    fn check(&self, wanted: Privileges, column: Option<usize>) -> Result<(), Error> {
        for (view, places) in self.views.iter().rev() {
            let own = |at| places.iter().position(|place| *place == Some(at)).unwrap_or(usize::MAX);
            view.check(wanted, column.map(own))?;
        }
        self.table.check(wanted, column)
    }

    pub(in crate::bind) fn require(
        &self,
        wanted: Privileges,
        columns: impl IntoIterator<Item = usize>,
    ) -> Result<()> {
        self.check(wanted, None)?;
        Ok(columns.into_iter().try_for_each(|at| self.check(wanted, Some(at)))?)
    }

    fn require_update(&self, assignments: &[(usize, Expr)]) -> Result<()> {
        self.require(Privileges::UPDATE, assignments.iter().map(|(column, _)| *column))
    }

    /// If one of these is used, the statement reads its target.
    pub(in crate::bind) fn all_guards(&self) -> impl Iterator<Item = usize> {
        self.guards.iter().copied().chain(self.read_guard)
    }

    /// Guards the target's columns.
    pub(in crate::bind) fn guard(&self, columns: &mut [ScopeColumn]) {
        for column in columns {
            let guard = self.guards.get(position_of(column)).or(self.guards.last());
            column.guard = column.guard.or(guard.copied());
        }
    }

    /// What the old rows of a command have to pass.
    pub(in crate::bind) fn clauses(&self, command: PolicyCommand) -> Vec<Clause> {
        [Clause::Using(command)]
            .into_iter()
            .chain((!self.is_blind).then_some(Clause::VISIBLE))
            .collect()
    }
}

impl Binder<'_> {
    /// Must come before the target's columns are named.
    pub(in crate::bind) fn prepare_guards(&mut self, access: &mut TargetAccess) -> Result<()> {
        if access.check(Privileges::SELECT, Some(usize::MAX)).is_err()
            || self.is_restricted(&access.table)?
        {
            let columns = (0..access.table.relation.columns.len()).chain([usize::MAX]);
            let guard = |at| self.add_guard(access.check(Privileges::SELECT, Some(at)).err());
            access.guards = columns.map(guard).collect();
            access.read_guard = Some(self.add_guard(None));
        }
        Ok(())
    }

    fn reads(&self, access: &TargetAccess) -> bool {
        access.all_guards().any(|guard| self.is_guard_used(guard))
    }

    /// What a new row has to pass.
    fn new_row_clauses(&self, access: &TargetAccess, command: PolicyCommand) -> Vec<Clause> {
        [Clause::Check(command)]
            .into_iter()
            .chain(self.reads(access).then_some(Clause::VISIBLE))
            .collect()
    }

    /// Has the statement bound again with the policies for SELECT, if it reads a column.
    fn note_if_reading(&mut self, access: &TargetAccess) -> Result<()> {
        self.checks.reads_target =
            access.is_blind && self.reads(access) && self.is_restricted(&access.table)?;
        Ok(())
    }

    /// These four follow the binding of their statement.
    pub(in crate::bind) fn check_insert(
        &mut self,
        access: &TargetAccess,
        conflict: Option<&OnConflict>,
    ) -> Result<RowChecks> {
        let (table, mut checks) = (&access.table, RowChecks::default());
        let arbiters = conflict.map_or(&[][..], |conflict| &conflict.indexes);
        let indexes = table.relation.indexes.iter().filter(|index| arbiters.contains(&index.oid));
        for key in indexes.flat_map(|index| &index.keys) {
            let guard = key.column.map_or(access.guards.last(), |at| access.guards.get(at));
            self.use_guard(guard.copied());
        }
        let clauses = self.new_row_clauses(access, PolicyCommand::Insert);
        checks.inserted = self.row_checks(table, &clauses, NEW_ROW)?;
        if let Some(update) = conflict.and_then(|conflict| conflict.update.as_ref()) {
            access.require_update(&update.assignments)?;
            let clauses = access.clauses(PolicyCommand::Update);
            checks.before_update = self.row_checks(table, &clauses, ["new row", USING])?;
            let clauses = self.new_row_clauses(access, PolicyCommand::Update);
            checks.updated = self.row_checks(table, &clauses, NEW_ROW)?;
        }
        Ok(checks)
    }

    pub(in crate::bind) fn check_update(
        &mut self,
        access: &TargetAccess,
        assignments: &[(usize, Expr)],
    ) -> Result<RowChecks> {
        access.require_update(assignments)?;
        let clauses = self.new_row_clauses(access, PolicyCommand::Update);
        let updated = self.row_checks(&access.table, &clauses, NEW_ROW)?;
        self.note_if_reading(access)?;
        Ok(RowChecks { updated, ..RowChecks::default() })
    }

    pub(in crate::bind) fn check_delete(&mut self, access: &TargetAccess) -> Result<()> {
        access.require(Privileges::DELETE, [])?;
        self.note_if_reading(access)
    }

    pub(in crate::bind) fn check_merge(
        &mut self,
        access: &TargetAccess,
        clauses: &[MergeWhen],
        returning: &Returning,
    ) -> Result<RowChecks> {
        use PolicyCommand::{Delete, Insert, Update};
        for clause in clauses {
            match &clause.step {
                MergeStep::Insert(_) => {}
                MergeStep::Update(assignments) => access.require_update(assignments)?,
                MergeStep::Delete => access.require(Privileges::DELETE, [])?,
                MergeStep::Nothing => access.require(Privileges::SELECT, [])?,
            }
        }
        // As in PostgreSQL, the policies of all commands are bound, whichever it has.
        let (table, old_row) = (&access.table, ["target row", USING]);
        let of_update = self.new_row_clauses(access, Update);
        let of_insert = match returning.values.is_empty() {
            true => vec![Clause::Check(Insert)],
            false => self.new_row_clauses(access, Insert),
        };
        Ok(RowChecks {
            inserted: self.row_checks(table, &of_insert, NEW_ROW)?,
            before_update: self.row_checks(table, &[Clause::Using(Update)], old_row)?,
            updated: self.row_checks(table, &of_update, NEW_ROW)?,
            before_delete: self.row_checks(table, &[Clause::Using(Delete)], old_row)?,
        })
    }

    /// The rows of a table that COPY may send.
    pub(crate) fn copied_rows(
        &mut self,
        rows: Node,
        table: &Arc<Relation>,
        columns: &[usize],
    ) -> Result<Arc<Node>> {
        let access = TargetAccess::new(self.reach(table)?);
        access.require(Privileges::SELECT, columns.iter().copied())?;
        match self.restricted(rows, &access.table, &[Clause::VISIBLE])? {
            rows if rows.is_barrier() => crate::planner::plan_query(rows, self.context),
            rows => Ok(Arc::new(rows)),
        }
    }

    pub(crate) fn check_copy_into(
        &mut self,
        table: &Arc<Relation>,
        columns: &[usize],
    ) -> Result<()> {
        let access = TargetAccess::new(self.reach(table)?);
        access.require(Privileges::INSERT, columns.iter().copied())?;
        if self.is_restricted(&access.table)? {
            let message = "COPY FROM not supported with row-level security";
            return refuse(sql_types::error::state::FEATURE_NOT_SUPPORTED, message);
        }
        Ok(())
    }
}

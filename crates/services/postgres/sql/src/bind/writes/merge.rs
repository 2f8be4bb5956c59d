//! MERGE: each row of a source is joined with the rows of a table, and the first clause that fits
//! says what to do.

use std::sync::Arc;

use sql_syntax::tree::{self as ast, MergeAction, MergeClause, MergeMatch};
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;

use super::target::{MERGE, Target};
use super::{Columns, is_default, takes_value, target_columns};
use crate::bind::from::{Source, join};
use crate::bind::place::Place;
use crate::bind::scope::{Scope, ScopeColumn};
use crate::bind::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, JoinKind, Merge, MergeStep, MergeWhen, Node, PlanKind, Returning};

/// The column of RETURNING's row that `merge_action()` reads. It has no table, so no name finds it.
const ACTION: &str = "merge action";

impl Binder<'_> {
    pub(in crate::bind) fn merge(&mut self, merge: &ast::Merge) -> Result<(PlanKind, Columns)> {
        let target = self.target(&merge.target, MERGE)?;
        let has = |kind| merge.clauses.iter().any(|clause| clause.kind == kind);
        let kind = match (has(MergeMatch::NotMatchedBySource), has(MergeMatch::NotMatchedByTarget))
        {
            (false, _) => JoinKind::Left,
            (true, false) => JoinKind::Right,
            (true, true) => JoinKind::Full,
        };
        let mut source = self.from(std::slice::from_ref(&merge.source))?;
        let source_mark = kind.keeps_right().then(|| add_mark(&mut source));
        let rows = self.rows_of(&target, &merge.target)?;
        let from = source.columns.len();
        let columns = [source.columns.clone(), rows.columns.clone()].concat();
        let on = self.at(Place::Other("JOIN conditions"), |binder| {
            binder.in_scope(columns.clone(), |binder| binder.condition(&merge.on, "JOIN/ON"))
        })?;
        let joined = join(source, rows, kind, on);
        let clauses =
            merge.clauses.iter().map(|one| self.merge_clause(&target, one, &columns, from));
        let clauses = clauses.collect::<Result<Vec<_>>>()?;
        refuse_missing_triggers(&target, &clauses)?;
        let (returning, output) = self.merge_returning(merge, &target, joined.columns, from)?;
        let (table, writer) = (target.table.clone(), Arc::new(self.writer(&target)?));
        let checks = self.check_merge(&target.access, &clauses, &returning)?;
        let source = Arc::new(joined.node);
        let merge = Merge { table, writer, source, from, source_mark, clauses, checks, returning };
        if source_mark.is_some() || output.is_some() || has_subquery(&merge.clauses) {
            self.require_storable("this form of MERGE")?;
        }
        Ok((PlanKind::Merge(merge), output))
    }

    /// `merge_action()`, unless the call means something else.
    pub(in crate::bind) fn merge_action(&mut self, call: &ast::Call) -> Result<Option<Typed>> {
        if call.name.builtin() != Some("merge_action")
            || *call != ast::Call::new(call.name.clone(), Vec::new())
        {
            return Ok(None);
        }
        let is_action = |column: &ScopeColumn| column.hidden && column.name == ACTION;
        let found =
            self.scopes.iter().enumerate().rev().find_map(|(depth, scope)| {
                Some((depth, scope.columns.iter().position(is_action)?))
            });
        match found {
            Some((depth, column)) => Ok(Some(self.column_at(depth, column))),
            None if self.routines_named(call, 0)?.is_some() => Ok(None),
            None => {
                let message =
                    "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command";
                refuse(state::SYNTAX_ERROR, message)
            }
        }
    }

    /// The columns of the target begin at `from`.
    fn merge_returning(
        &mut self,
        merge: &ast::Merge,
        target: &Target,
        mut columns: Vec<ScopeColumn>,
        from: usize,
    ) -> Result<(Returning, Columns)> {
        let mut system_columns = from + target.table.columns.len()..columns.len();
        let has_computed = target.scope(columns[from..].to_vec(), &merge.target).view.is_some();
        if has_computed && !merge.returning.items.is_empty() {
            return Err(Error::unsupported("RETURNING in a MERGE into computed columns").into());
        }
        columns.push(unnamed(ACTION, DataType::TEXT));
        let bound =
            self.returning(&merge.returning, target, Scope { columns, ..Scope::default() })?;
        if system_columns.any(|column| bound.0.uses(column)) {
            return Err(Error::unsupported("A system column in the RETURNING of MERGE").into());
        }
        Ok(bound)
    }

    fn merge_clause(
        &mut self,
        target: &Target,
        clause: &MergeClause,
        columns: &[ScopeColumn],
        from: usize,
    ) -> Result<MergeWhen> {
        // Without a match, only one side has a row.
        let mut visible = columns.to_vec();
        match clause.kind {
            MergeMatch::Matched => {}
            MergeMatch::NotMatchedByTarget => visible.truncate(from),
            MergeMatch::NotMatchedBySource => visible[..from].fill(unnamed("", DataType::BOOL)),
        }
        let (condition, step) = self.in_scope(visible, |binder| {
            let condition = binder.at(Place::Other("MERGE WHEN conditions"), |binder| {
                clause.condition.as_ref().map(|one| binder.condition(one, "WHEN")).transpose()
            })?;
            let step =
                binder.at(Place::Other("VALUES"), |it| it.merge_step(target, &clause.action));
            Ok((condition, step?))
        })?;
        Ok(MergeWhen { kind: clause.kind, condition, step })
    }

    fn merge_step(&mut self, target: &Target, action: &MergeAction) -> Result<MergeStep> {
        let (columns, overriding, given) = match action {
            MergeAction::Nothing => return Ok(MergeStep::Nothing),
            MergeAction::Delete => return Ok(MergeStep::Delete),
            MergeAction::Update(assignments) => {
                return self.assignments(target, assignments).map(MergeStep::Update);
            }
            MergeAction::Insert { columns, overriding, values } => (columns, *overriding, values),
        };
        let table = &target.table;
        let mut values = self.defaults(table)?;
        let places = target_columns(target, columns)?;
        let given = &*self.expanded(given)?;
        if given.len() > places.len() || (given.len() < places.len() && !columns.is_empty()) {
            let message = "INSERT has another number of expressions than target columns";
            return refuse(state::SYNTAX_ERROR, message);
        }
        let columns = places[..given.len()].iter().map(|goal| goal.column);
        self.note_written(table.oid, columns.clone());
        target.access.require(crate::access::Privileges::INSERT, columns)?;
        for (goal, value) in places.iter().zip(given).filter(|(_, value)| !is_default(value)) {
            let column = &table.columns[goal.column];
            if !takes_value(column, overriding)? {
                continue;
            }
            let value = self.expression(value)?;
            values[goal.column] = self.inserted(goal, column, &values[goal.column], value)?;
        }
        Ok(MergeStep::Insert(values))
    }
}

fn unnamed(name: &str, data_type: DataType) -> ScopeColumn {
    ScopeColumn { hidden: true, ..ScopeColumn::new(None, name.to_owned(), data_type, (0, 0)) }
}

/// Adds a column that is NULL only where the join has found no row, and returns its position.
fn add_mark(source: &mut Source) -> usize {
    let width = source.columns.len();
    let values = (0..width).map(Expr::Column).chain([Expr::TRUE]).collect();
    let input = Arc::new(std::mem::replace(&mut source.node, Node::one_row()));
    source.node = Node::Project { input, values };
    source.columns.push(unnamed("", DataType::BOOL));
    width
}

/// Whether a condition or an inserted value has one.
fn has_subquery(clauses: &[MergeWhen]) -> bool {
    clauses.iter().any(|clause| {
        clause.condition.iter().any(Expr::has_subquery)
            || matches!(&clause.step, MergeStep::Insert(row) if row.iter().any(Expr::has_subquery))
    })
}

/// If triggers write for a view, they must do so for all actions.
fn refuse_missing_triggers(target: &Target, clauses: &[MergeWhen]) -> Result<()> {
    let view = &target.table;
    let has_trigger = |event| {
        view.triggers.iter().any(|it| !it.disabled && it.is_instead && it.events.contains(&event))
    };
    if !view.is_view() || clauses.iter().filter_map(|it| it.step.event()).all(has_trigger) {
        return Ok(());
    }
    let message = format!("cannot merge into view \"{}\"", view.name);
    let detail = "A view with INSTEAD OF triggers needs one for each action of the MERGE.";
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).detail(detail).into())
}

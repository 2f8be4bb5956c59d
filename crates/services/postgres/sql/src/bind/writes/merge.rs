//! MERGE: each row of a source is joined with the rows of a table, and the first clause that fits
//! says what to do.

use std::sync::Arc;

use sql_syntax::tree::{self as ast, MergeAction, MergeClause, MergeMatch};
use sql_types::error::{Error, state};

use super::target::Target;
use super::{is_default, takes_value, target_columns};
use crate::bind::Binder;
use crate::bind::from::join;
use crate::bind::place::Place;
use crate::bind::scope::ScopeColumn;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, JoinKind, Merge, MergeStep, MergeWhen, PlanKind};
use crate::write::TableWriter;

impl Binder<'_> {
    pub(in crate::bind) fn merge(&mut self, merge: &ast::Merge) -> Result<PlanKind> {
        let target = self.target(&merge.target, "merge into")?;
        let source = self.from(std::slice::from_ref(&merge.source))?;
        let rows = self.rows_of(&target, &merge.target)?;
        let from = source.columns.len();
        let columns = [source.columns.clone(), rows.columns.clone()].concat();
        let on = self.at(Place::Other("JOIN conditions"), |binder| {
            binder.in_scope(columns.clone(), |binder| binder.condition(&merge.on, "JOIN/ON"))
        })?;
        let source_columns = source.columns.clone();
        let joined = join(source, rows, JoinKind::Left, on);
        let mut clauses = Vec::new();
        for clause in &merge.clauses {
            // Without a match there is only the source.
            let visible = match clause.kind {
                MergeMatch::Matched => &columns,
                _ => &source_columns,
            };
            clauses.push(self.merge_clause(&target, clause, visible)?);
        }
        let table = target.table.clone();
        let writer = Arc::new(TableWriter::new(self.context, &table)?);
        let source = Arc::new(joined.node);
        let checks = self.check_merge(&target.access, &clauses)?;
        Ok(PlanKind::Merge(Merge { table, writer, source, from, clauses, checks }))
    }

    fn merge_clause(
        &mut self,
        target: &Target,
        clause: &MergeClause,
        columns: &[ScopeColumn],
    ) -> Result<MergeWhen> {
        let is_matched = match clause.kind {
            MergeMatch::Matched => true,
            MergeMatch::NotMatchedByTarget => false,
            MergeMatch::NotMatchedBySource => {
                return Err(Error::unsupported("MERGE … WHEN NOT MATCHED BY SOURCE").into());
            }
        };
        let (condition, step) = self.in_scope(columns.to_vec(), |binder| {
            let condition = clause.condition.as_ref();
            let condition = condition.map(|condition| binder.condition(condition, "WHEN"));
            Ok((condition.transpose()?, binder.merge_step(target, &clause.action)?))
        })?;
        Ok(MergeWhen { is_matched, condition, step })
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

impl MergeWhen {
    /// Whether it is for a row that has, or has not, a match.
    pub(crate) fn is_for(&self, is_matched: bool) -> bool {
        self.is_matched == is_matched
    }

    pub(crate) fn condition(&self) -> &Expr {
        self.condition.as_ref().unwrap_or(&Expr::TRUE)
    }
}

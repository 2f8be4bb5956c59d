//! MERGE: each row of a source is joined with the rows of a table, and the first clause that fits
//! says what to do.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sqlparser::ast::{
    self, MergeAction, MergeClause, MergeClauseKind, MergeInsertKind, MergeUpdateKind, TableFactor,
    TableWithJoins,
};

use super::Binder;
use super::from::join;
use super::place::Place;
use super::scope::ScopeColumn;
use super::target::Target;
use super::writes::{is_default, refuse_computed, target_columns};
use crate::outcome::{Result, refuse};
use crate::parser::query_clauses;
use crate::plan::{Expr, JoinKind, Merge, MergeStep, MergeWhen, PlanKind};
use crate::write::TableWriter;

impl Binder<'_> {
    pub(super) fn merge(&mut self, merge: &ast::Merge) -> Result<PlanKind> {
        query_clauses::merge(merge)?;
        let TableFactor::Table { name, .. } = &merge.table else {
            return Err(Error::unsupported("MERGE into anything but a table").into());
        };
        let target = self.target(name, "merge into")?;
        let alone = |relation: &TableFactor| TableWithJoins {
            relation: relation.clone(),
            joins: Vec::new(),
        };
        let source = self.from(&[alone(&merge.source)])?;
        let rows = self.rows_of(&target, &alone(&merge.table))?;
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
            let visible = match clause.clause_kind {
                MergeClauseKind::Matched => &columns,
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
        let is_matched = match clause.clause_kind {
            MergeClauseKind::Matched => true,
            MergeClauseKind::NotMatched => false,
            other => return Err(Error::unsupported(format!("MERGE … WHEN {other}")).into()),
        };
        let (condition, step) = self.in_scope(columns.to_vec(), |binder| {
            let condition = clause.predicate.as_ref();
            let condition = condition.map(|condition| binder.condition(condition, "WHEN"));
            Ok((condition.transpose()?, binder.merge_step(target, &clause.action)?))
        })?;
        if is_matched == matches!(step, MergeStep::Insert(_)) && step != MergeStep::Nothing {
            return refuse(state::SYNTAX_ERROR, "this action does not fit to its WHEN");
        }
        Ok(MergeWhen { is_matched, condition, step })
    }

    fn merge_step(&mut self, target: &Target, action: &MergeAction) -> Result<MergeStep> {
        let insert = match action {
            MergeAction::DoNothing { .. } => return Ok(MergeStep::Nothing),
            MergeAction::Delete { .. } => return Ok(MergeStep::Delete),
            MergeAction::Update(update) => {
                let MergeUpdateKind::Set(assignments) = &update.kind else {
                    return Err(Error::unsupported("UPDATE SET * in MERGE").into());
                };
                return self.assignments(target, assignments).map(MergeStep::Update);
            }
            MergeAction::Insert(insert) => insert,
        };
        let table = &target.table;
        let mut values = self.defaults(table)?;
        // DEFAULT VALUES is read as a row without values.
        let MergeInsertKind::Values(given) = &insert.kind else {
            return Err(Error::unsupported("INSERT ROW in MERGE").into());
        };
        let places = target_columns(target, &insert.columns)?;
        let given = given.rows.first().map_or(&[][..], |row| &row.content);
        if given.len() > places.len() || (given.len() < places.len() && !insert.columns.is_empty())
        {
            let message = "INSERT has another number of expressions than target columns";
            return refuse(state::SYNTAX_ERROR, message);
        }
        let columns = places[..given.len()].iter().map(|goal| goal.column);
        target.access.require(crate::access::Privileges::INSERT, columns)?;
        for (goal, value) in places.iter().zip(given).filter(|(_, value)| !is_default(value)) {
            let column = &table.columns[goal.column];
            refuse_computed(column, false)?;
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

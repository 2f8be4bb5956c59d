//! Prints INSERT, UPDATE, DELETE and MERGE.

use super::Output;
use crate::tree::{
    Assignment, ConflictAction, ConflictTarget, Delete, ExprKind, Ident, IndexElement, Insert,
    Merge, MergeAction, MergeClause, MergeMatch, OnConflict, Overriding, Returning, Target,
    TargetColumn, Update,
};

impl Output {
    pub(super) fn insert(&mut self, insert: &Insert) {
        self.target("INSERT INTO ", &insert.target);
        self.inserted_columns(&insert.columns, insert.overriding);
        match &insert.source {
            Some(source) => {
                self.push(" ");
                self.query(source);
            }
            None => self.push(" DEFAULT VALUES"),
        }
        insert.on_conflict.iter().for_each(|clause| self.on_conflict(clause));
        self.returning(&insert.returning);
    }

    pub(super) fn update(&mut self, update: &Update) {
        self.target("UPDATE ", &update.target);
        self.clause(" SET ", &update.assignments, Self::assignment);
        self.clause(" FROM ", &update.from, Self::source);
        self.optional(" WHERE ", update.filter.as_ref());
        self.current_of(update.current_of.as_ref());
        self.returning(&update.returning);
    }

    pub(super) fn delete(&mut self, delete: &Delete) {
        self.target("DELETE FROM ", &delete.target);
        self.clause(" USING ", &delete.using, Self::source);
        self.optional(" WHERE ", delete.filter.as_ref());
        self.current_of(delete.current_of.as_ref());
        self.returning(&delete.returning);
    }

    pub(super) fn merge(&mut self, merge: &Merge) {
        self.target("MERGE INTO ", &merge.target);
        self.push(" USING ");
        self.source(&merge.source);
        self.optional(" ON ", Some(&merge.on));
        merge.clauses.iter().for_each(|clause| self.merge_clause(clause));
        self.returning(&merge.returning);
    }

    fn current_of(&mut self, cursor: Option<&Ident>) {
        if let Some(cursor) = cursor {
            self.push(" WHERE CURRENT OF ");
            self.ident(cursor);
        }
    }

    fn returning(&mut self, Returning { old, new, items }: &Returning) {
        self.push_if(!items.is_empty(), " RETURNING");
        let aliases = [("OLD AS ", old), ("NEW AS ", new)].into_iter();
        let aliases = Vec::from_iter(aliases.filter_map(|(row, name)| Some((row, name.as_ref()?))));
        self.clause(" WITH (", &aliases, |output, (row, name)| {
            output.push(row);
            output.ident(name);
        });
        self.push_if(!aliases.is_empty(), ")");
        self.clause(" ", items, Self::select_item);
    }

    fn merge_clause(&mut self, clause: &MergeClause) {
        self.push(match clause.kind {
            MergeMatch::Matched => " WHEN MATCHED",
            MergeMatch::NotMatchedByTarget => " WHEN NOT MATCHED",
            MergeMatch::NotMatchedBySource => " WHEN NOT MATCHED BY SOURCE",
        });
        self.optional(" AND ", clause.condition.as_ref());
        match &clause.action {
            MergeAction::Insert { columns, overriding, values } => {
                self.push(" THEN INSERT");
                self.inserted_columns(columns, *overriding);
                self.clause(" VALUES (", values, Self::expr);
                self.push(if values.is_empty() { " DEFAULT VALUES" } else { ")" });
            }
            MergeAction::Update(all) => self.clause(" THEN UPDATE SET ", all, Self::assignment),
            MergeAction::Delete => self.push(" THEN DELETE"),
            MergeAction::Nothing => self.push(" THEN DO NOTHING"),
        }
    }

    fn target(&mut self, keywords: &str, target: &Target) {
        self.push(keywords);
        self.relation(&target.relation);
        if let Some(alias) = &target.alias {
            self.push(" AS ");
            self.ident(alias);
        }
    }

    fn inserted_columns(&mut self, columns: &[TargetColumn], overriding: Option<Overriding>) {
        self.clause(" (", columns, Self::target_column);
        self.push_if(!columns.is_empty(), ")");
        self.push(match overriding {
            None => "",
            Some(Overriding::SystemValue) => " OVERRIDING SYSTEM VALUE",
            Some(Overriding::UserValue) => " OVERRIDING USER VALUE",
        });
    }

    fn target_column(&mut self, column: &TargetColumn) {
        self.ident(&column.name);
        self.steps(&column.steps);
    }

    fn assignment(&mut self, assignment: &Assignment) {
        let (Assignment::Single { value, .. } | Assignment::Multiple { value, .. }) = assignment;
        match assignment {
            Assignment::Single { column, .. } => self.target_column(column),
            Assignment::Multiple { columns, .. } => {
                self.enclosed(|output| output.list(columns, Self::target_column));
            }
        }
        self.optional(" = ", Some(value));
    }

    fn on_conflict(&mut self, clause: &OnConflict) {
        self.push(" ON CONFLICT");
        match &clause.target {
            None => {}
            Some(ConflictTarget::Index { elements, filter }) => {
                self.clause(" (", elements, Self::index_element);
                self.push(")");
                self.optional(" WHERE ", filter.as_ref());
            }
            Some(ConflictTarget::Constraint(name)) => {
                self.push(" ON CONSTRAINT ");
                self.ident(name);
            }
        }
        match &clause.action {
            ConflictAction::Nothing => self.push(" DO NOTHING"),
            ConflictAction::Update { assignments, filter } => {
                self.clause(" DO UPDATE SET ", assignments, Self::assignment);
                self.optional(" WHERE ", filter.as_ref());
            }
        }
    }

    pub(super) fn index_element(&mut self, element: &IndexElement) {
        let is_column = matches!(&element.expr.kind, ExprKind::Column(name) if name.0.len() == 1);
        self.enclosed_if(!is_column, &element.expr);
        for (before, name) in [(" COLLATE ", &element.collation), (" ", &element.operator_class)] {
            if let Some(name) = name {
                self.push(before);
                self.object_name(name);
            }
        }
        self.clause(" (", &element.class_options, |output, (name, value)| {
            output.ident(name);
            if let Some(value) = value {
                output.push(" = ");
                output.word(value);
            }
        });
        self.push_if(!element.class_options.is_empty(), ")");
        self.order(element.direction.as_ref(), element.nulls_first);
    }
}

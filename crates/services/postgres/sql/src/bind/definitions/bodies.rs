//! Bodies in standard SQL: BEGIN ATOMIC and RETURN, which are bound when their function is created.
//!
//! Their queries are stored as those of views are. Here is what only they have: arguments, which
//! are stored by their numbers, and writes, whose table cannot have aliases for its columns.

use std::sync::Arc;

use sql_syntax::tree::{
    self as ast, Assignment, ConflictAction, ConflictTarget, Expr, ExprKind, Ident, MergeAction,
    Name, Query, QueryBody, Step, TargetColumn,
};
use sql_syntax::visit::{Flow, NodeMut};

use super::notes::{Named, Role};
use super::rewrite::{Reader, Rewriter};
use super::{Definition, Site, Tree};
use crate::bind::{Preferred, Variable, Variables};
use crate::catalog::{Relation, Routine};
use crate::context::Context;
use crate::outcome::Result;

/// The text to store for the statements of a new function, and the relations that they name.
pub(crate) fn stored_body(
    context: &mut Context,
    routine: &Routine,
    statements: Vec<Query>,
) -> Result<(String, Vec<u32>)> {
    let catalog = context.known_catalog.clone();
    let definition = Definition::bind(context, Site::Body(routine), Tree::Statements(statements))?;
    Ok((definition.stored(context, &catalog)?, definition.relations()))
}

/// What the body of a function can name besides columns.
pub(super) fn arguments_of(routine: &Routine) -> Arc<Variables> {
    let block: Arc<str> = routine.name.as_str().into();
    let named = routine.inputs().enumerate().filter(|(_, input)| !input.name.is_empty());
    let names = named.map(|(slot, input)| Variable {
        block: block.clone(),
        name: input.name.as_str().into(),
        slot,
    });
    let count = routine.inputs().count();
    Arc::new(Variables {
        names: names.collect(),
        types: routine.inputs().map(|input| input.declared_type()).collect(),
        fields: vec![None; count],
        tables: Arc::default(),
        arguments: (0..count).collect(),
        preferred: Preferred::Column,
    })
}

/// The table of a write, with the names that the statement has for its columns.
#[derive(Clone, Copy)]
pub(super) struct Written<'a> {
    relation: &'a Relation,
    columns: &'a [String],
}

impl Written<'_> {
    fn follow(&self, name: &mut Ident) {
        let position = self.columns.iter().position(|known| *known == name.value);
        if let Some(column) = position.and_then(|at| self.relation.columns.get(at)) {
            name.value.clone_from(&column.name);
        }
    }

    fn follow_all<'c>(&self, columns: impl IntoIterator<Item = &'c mut TargetColumn>) {
        columns.into_iter().for_each(|column| self.follow(&mut column.name));
    }

    fn follow_assignments(&self, assignments: &mut [Assignment]) {
        for assignment in assignments {
            match assignment {
                Assignment::Single { column, .. } => self.follow(&mut column.name),
                Assignment::Multiple { columns, .. } => self.follow_all(columns),
            }
        }
    }

    fn follow_conflict(&self, on: &mut ast::OnConflict) {
        if let ConflictAction::Update { assignments, .. } = &mut on.action {
            self.follow_assignments(assignments);
        }
        let Some(ConflictTarget::Index { elements, filter }) = &mut on.target else { return };
        for expr in elements.iter_mut().map(|element| &mut element.expr).chain(filter) {
            NodeMut::Expr(expr).walk(&mut |node| {
                if let NodeMut::Expr(Expr { kind: ExprKind::Column(name), .. }) = node {
                    name.0.last_mut().into_iter().for_each(|last| self.follow(last));
                }
                Flow::Descend
            });
        }
    }
}

fn target_of(body: &mut QueryBody) -> Option<&mut ast::Target> {
    match body {
        QueryBody::Insert(insert) => Some(&mut insert.target),
        QueryBody::Update(update) => Some(&mut update.target),
        QueryBody::Delete(delete) => Some(&mut delete.target),
        QueryBody::Merge(merge) => Some(&mut merge.target),
        QueryBody::Select(_) | QueryBody::Values(_) | QueryBody::SetOperations { .. } => None,
    }
}

fn returning_of(body: &mut QueryBody) -> Option<&mut Vec<ast::SelectItem>> {
    match body {
        QueryBody::Insert(insert) => Some(&mut insert.returning.items),
        QueryBody::Update(update) => Some(&mut update.returning.items),
        QueryBody::Delete(delete) => Some(&mut delete.returning.items),
        QueryBody::Merge(merge) => Some(&mut merge.returning.items),
        _ => None,
    }
}

impl<'a> Rewriter<'a> {
    /// Rewrites what lies below a query, which may be a write.
    pub(super) fn statement(&mut self, query: &mut Query) {
        let written = target_of(&mut query.body).and_then(|target| self.target(target));
        let Some(written) = written else { return self.children(NodeMut::Query(query)) };
        let returned = returning_of(&mut query.body).map(|items| Self::item_names(items));
        self.written.push(written);
        self.children(NodeMut::Query(query));
        self.written.pop();
        if let Some((items, names)) = returning_of(&mut query.body).zip(returned) {
            self.name_items(items, names);
        }
        match &mut query.body {
            QueryBody::Insert(insert) => {
                written.follow_all(&mut insert.columns);
                insert.on_conflict.iter_mut().for_each(|on| written.follow_conflict(on));
            }
            QueryBody::Update(update) => written.follow_assignments(&mut update.assignments),
            QueryBody::Merge(merge) => {
                for clause in &mut merge.clauses {
                    match &mut clause.action {
                        MergeAction::Insert { columns, .. } => written.follow_all(columns),
                        MergeAction::Update(all) => written.follow_assignments(all),
                        MergeAction::Delete | MergeAction::Nothing => {}
                    }
                }
            }
            _ => {}
        }
    }

    fn target(&self, target: &mut ast::Target) -> Option<Written<'a>> {
        let name = &mut target.relation.name;
        let Named::Target { relation, columns } = self.notes.named(name.span(), Role::Name)? else {
            return None;
        };
        let relation = self.catalog.relation(*relation)?;
        if relation.name != name.last() {
            target.alias.get_or_insert(Ident::new(name.last()));
        }
        let is_plain = self.catalog.is_visible(relation.oid, self.path);
        *name = self.qualified((!is_plain).then_some(relation.schema), &relation.name);
        Some(Written { relation, columns })
    }

    /// A column of a written table follows its rename, and no new one captures another table's.
    pub(super) fn column_beside_write(&self, name: &mut Name) {
        let Some(last) = name.0.last().filter(|_| !self.written.is_empty()) else { return };
        let Some(Named::OfTable { table, written }) = self.notes.named(last.span, Role::Table)
        else {
            return;
        };
        let now = written.and_then(|(oid, at)| self.catalog.relation(oid)?.columns.get(at));
        let is_captured = |it: &Written| {
            it.relation.column_named(&last.value).is_some() && !it.columns.contains(&last.value)
        };
        *name = match now {
            Some(now) if now.name != last.value => Name::new(&[table, &now.name]),
            _ if self.written.iter().any(is_captured) => Name::new(&[table, &last.value]),
            _ => return,
        };
    }

    /// Returns whether the node is an argument of the function, or a field of one.
    pub(super) fn argument(&self, expr: &mut Expr) -> bool {
        let Site::Body(routine) = self.definition.site else { return false };
        let Some(Named::Argument { slot, field }) = self.notes.named(expr.span, Role::Argument)
        else {
            return false;
        };
        let name = routine.inputs().nth(*slot).map_or("", |input| &input.name);
        let whole = match self.reader {
            // Without tables, no column can have its name.
            Reader::Session { .. } if !name.is_empty() && self.definition.notes.has_no_source() => {
                ExprKind::Column(Name::new(&[name]))
            }
            _ => ExprKind::Parameter(*slot as u32 + 1),
        };
        let field = field.and_then(|(oid, at)| self.catalog.relation(oid)?.columns.get(at));
        expr.kind = match field {
            None => whole,
            Some(field) => ExprKind::Indirection {
                base: Box::new(whole.into()),
                steps: vec![Step::Field(Ident::new(&field.name))],
            },
        };
        true
    }
}

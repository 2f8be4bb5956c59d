//! Rewrites FROM and select lists.
//!
//! Within a query, every table and column keeps the name that it had when the query was written:
//! after a rename, FROM reads `new old(a, b)`. So no new name can capture another one.

use std::collections::BTreeSet;

use sql_syntax::lexer::tokenize;
use sql_syntax::tree::{
    Alias, Expr, ExprKind, FromItem, Ident, Name, Select, SelectItem, Span, Step,
};
use sql_syntax::visit::NodeMut;

use super::notes::{Named, Role, Source};
use super::rewrite::Rewriter;
use crate::bind::select::item_name;
use crate::catalog::Column;

impl Rewriter<'_> {
    pub(super) fn select(&mut self, select: &mut Select) {
        let names = Self::item_names(&select.items);
        self.children(NodeMut::Select(select));
        self.name_items(&mut select.items, names);
    }

    /// What [`Self::name_items`] needs to know of the items before they are rewritten.
    pub(super) fn item_names(items: &[SelectItem]) -> Vec<(String, Span)> {
        items.iter().map(|item| (item_name(&item.expr), item.expr.span)).collect()
    }

    /// Has rewritten items keep their names, and lists the columns of `*`.
    pub(super) fn name_items(&mut self, items: &mut Vec<SelectItem>, names: Vec<(String, Span)>) {
        for (item, (name, span)) in std::mem::take(items).into_iter().zip(names) {
            match (self.notes.named(span, Role::Star), &item.expr.kind) {
                (Some(Named::Star(columns)), ExprKind::Star(_)) => {
                    items.extend(columns.iter().map(|(table, column)| {
                        let name = Name(table.iter().chain([column]).map(Ident::new).collect());
                        let mut expr = ExprKind::Column(name).into();
                        self.follow_namesake(&mut expr);
                        SelectItem { expr, alias: None }
                    }));
                }
                (Some(Named::Fields(relation, fields)), ExprKind::Indirection { .. }) => {
                    items.extend(self.fields(&item.expr, *relation, fields));
                }
                (_, ExprKind::Star(_)) => items.push(item),
                _ => items.push(with_name(item, name)),
            }
        }
    }

    /// `(record).*` as one item for each field.
    fn fields(&self, all: &Expr, relation: Option<u32>, fields: &[String]) -> Vec<SelectItem> {
        let relation = relation.and_then(|oid| self.catalog.relation(oid));
        let now: Vec<_> = relation.iter().flat_map(|one| one.live_columns()).collect();
        let item = |(position, name): (usize, &String)| {
            // No change both renames a column and drops one.
            let renamed = now.get(position).filter(|_| now.len() == fields.len());
            let field = Ident::new(renamed.map_or(name, |(_, column)| &column.name));
            let mut expr = all.clone();
            if let ExprKind::Indirection { steps, .. } = &mut expr.kind {
                steps.pop();
                steps.push(Step::Field(field));
            }
            with_name(SelectItem { expr, alias: None }, name.clone())
        };
        fields.iter().enumerate().map(item).collect()
    }

    pub(super) fn source(&mut self, item: &mut FromItem) {
        let written = first_name(item).cloned();
        self.children(NodeMut::From(item));
        let Some(written) = written else { return };
        let source = match self.notes.named(written.span(), Role::Source) {
            Some(Named::Source(source)) => Some(source),
            _ => None,
        };
        if let FromItem::Table { relation, .. } = item
            && let Some(found) = source.and_then(|it| self.catalog.relation(it.relation?))
        {
            let is_plain = self.catalog.is_visible(found.oid, self.path)
                && (found.is_temporary() || !self.common_tables.contains(&found.name));
            relation.name = self.qualified((!is_plain).then_some(found.schema), &found.name);
        }
        let is_renamed = first_name(item).is_some_and(|name| name.last() != written.last());
        let is_table = matches!(item, FromItem::Table { .. });
        let (FromItem::Table { alias, .. } | FromItem::Functions { alias, .. }) = item else {
            return;
        };
        let columns = source.and_then(|source| self.column_aliases(source));
        if is_renamed || columns.as_ref().is_some_and(|columns| !columns.is_empty()) {
            let name = Ident::new(source.map_or(written.last(), |source| &source.name));
            alias.get_or_insert(Alias { name, columns: Vec::new() });
        }
        if let Some((alias, columns)) = alias.as_mut().zip(columns)
            && (is_table || !columns.is_empty())
        {
            alias.columns = columns;
        }
    }

    /// The names that the query has for the columns of a relation; none if they are its own.
    fn column_aliases(&self, source: &Source) -> Option<Vec<Ident>> {
        let relation = self.catalog.relation(source.relation?)?;
        let known = |(position, column): (usize, &Column)| match source.columns.get(position) {
            Some(known) => known.clone(),
            None => name_of_new(&column.name, self.definition.stored.as_deref()),
        };
        let names: Vec<String> = relation.live_columns().map(known).collect();
        if relation.live_columns().zip(&names).all(|((_, column), name)| column.name == *name) {
            return Some(Vec::new());
        }
        Some(names.iter().chain(&source.further).map(Ident::new).collect())
    }
}

/// The table or function whose name the item has if it has no alias.
pub(super) fn first_name(item: &FromItem) -> Option<&Name> {
    match item {
        FromItem::Table { relation, .. } => Some(&relation.name),
        FromItem::Functions { functions, .. } => match &functions.first()?.call.kind {
            ExprKind::Call(call) => Some(&call.name),
            _ => None,
        },
        FromItem::Subquery { .. } | FromItem::Join(_) => None,
    }
}

/// An item whose column has this name, unless it has an alias.
fn with_name(item: SelectItem, name: String) -> SelectItem {
    let is_other = item.alias.is_none() && item_name(&item.expr) != name;
    if is_other { SelectItem { alias: Some(Ident::new(name)), ..item } } else { item }
}

/// What a query calls a column that is newer than itself: nothing in it may mean this column.
pub(super) fn name_of_new(name: &str, query: Option<&str>) -> String {
    let tokens = tokenize(query.unwrap_or_default()).unwrap_or_default();
    let words = tokens.iter().filter(|token| token.class().is_some());
    let words: BTreeSet<&str> = words.map(|token| &*token.text).collect();
    // A natural join uses names that are not written.
    if !words.contains(name) && !words.contains("natural") {
        return name.to_owned();
    }
    let mut names = (1..).map(|number| format!("{name}_{number}"));
    names.find(|name| !words.contains(&**name)).expect("there are more numbers than words")
}

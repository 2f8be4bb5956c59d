//! Namesakes: tables in a policy's subqueries that are known by the name of the policy's own table.
//!
//! Within a subquery, a column of the policy's row is written behind the name of its table. A
//! namesake would capture it, so all namesakes get an alias that the text does not have.

use sql_syntax::tree::{Alias, Expr, ExprKind, FromItem, Ident};
use sql_types::value::data_type::oid;

use super::Site;
use super::notes::{Named, Role};
use super::rewrite::Rewriter;
use super::sources::first_name;

#[derive(Default)]
pub(super) struct Namesakes {
    is_any_found: bool,
    /// Whether a subquery refers to the policy's row.
    is_row_nested: bool,
    /// What they are called in a second pass.
    pub(super) alias: Option<String>,
}

impl Namesakes {
    pub(super) fn capture_row(&self) -> bool {
        self.is_any_found && self.is_row_nested
    }
}

impl Rewriter<'_> {
    fn is_namesake(&self, name: &str) -> bool {
        let is_policy = matches!(self.definition.site, Site::Policy(_));
        is_policy && self.table().is_some_and(|table| table.name == name)
    }

    pub(super) fn alias_namesake(&mut self, item: &mut FromItem) {
        let own_name = first_name(item).map(|name| Ident::new(name.last()));
        let alias = match item {
            FromItem::Table { alias, .. }
            | FromItem::Subquery { alias, .. }
            | FromItem::Functions { alias, .. } => alias,
            FromItem::Join(join) => &mut join.alias,
        };
        let name = alias.as_ref().map(|alias| &alias.name).or(own_name.as_ref());
        if !name.is_some_and(|name| self.is_namesake(&name.value)) {
            return;
        }
        self.namesakes.is_any_found = true;
        if let Some(name) = self.namesakes.alias.as_ref().map(Ident::new) {
            let columns = alias.take().map(|alias| alias.columns).unwrap_or_default();
            *alias = Some(Alias { name, columns });
        }
    }

    /// Has a reference to a namesake use its alias.
    pub(super) fn follow_namesake(&mut self, expr: &mut Expr) {
        let is_row = self.kind(expr) == Some(oid::RECORD);
        let (name, own_parts) = match &mut expr.kind {
            ExprKind::Star(Some(name)) => (name, 0),
            ExprKind::Column(name) if is_row && name.0.len() == 1 => (name, 0),
            ExprKind::Column(name) => (name, 1),
            _ => return,
        };
        let named = name.0.last().and_then(|last| self.notes.named(last.span, Role::Name));
        if matches!(named, Some(Named::Column(_))) {
            self.namesakes.is_row_nested |= self.queries > 0;
        } else if let Some(table) = name.0.iter_mut().nth_back(own_parts)
            && let Some(alias) = &self.namesakes.alias
            && self.is_namesake(&table.value)
        {
            table.value.clone_from(alias);
        }
    }
}

//! RETURNING, and its `old` and `new`: the row before and after the write.
//!
//! If the list names one of them, both rows follow the statement's other columns. A table or a
//! program's variable that has the name keeps it, so a trigger's `new` stays the trigger's row.

use sql_syntax::tree::{self as ast, ExprKind};
use sql_syntax::visit::{Flow, Node};
use sql_types::error::{Error, state};

use super::Columns;
use super::target::Target;
use crate::bind::Binder;
use crate::bind::from::table_columns;
use crate::bind::optional_rows::{Presence, witness};
use crate::bind::place::Place;
use crate::bind::scope::{Scope, ScopeColumn};
use crate::bind::system_columns::number_of;
use crate::outcome::{Result, refuse};
use crate::plan::Returning;

impl Binder<'_> {
    pub(super) fn returning(
        &mut self,
        clause: &ast::Returning,
        target: &Target,
        mut scope: Scope,
    ) -> Result<(Returning, Columns)> {
        if clause.items.is_empty() {
            return Ok((Returning::default(), None));
        }
        let aliases = self.row_aliases(clause, &scope)?;
        let is_named = names_any(clause, target, &aliases)?;
        if is_named || clause.old.is_some() || clause.new.is_some() {
            self.require_storable("OLD or NEW in RETURNING")?;
        }
        let versions = is_named.then_some(scope.columns.len());
        if is_named {
            if scope.view.is_some() {
                return Err(Error::unsupported("OLD or NEW of a view with computed columns").into());
            }
            scope.columns.extend(aliases.into_iter().flat_map(|alias| version(target, alias)));
        }
        let mut items = Vec::new();
        self.at(Place::Other("RETURNING"), |binder| {
            binder.with_scope(scope, |binder| {
                clause.items.iter().try_for_each(|item| binder.select_item(item, &mut items))
            })
        })?;
        let (values, columns): (_, Vec<_>) =
            items.into_iter().map(|item| (item.value, item.column)).unzip();
        Ok((Returning { values, versions }, Some(columns.into())))
    }

    /// The names of the old row and of the new one, unless something else has them.
    fn row_aliases<'c>(
        &self,
        clause: &'c ast::Returning,
        scope: &Scope,
    ) -> Result<[Option<&'c str>; 2]> {
        let given = [&clause.old, &clause.new].map(|name| name.as_ref().map(|it| &*it.value));
        let mut all = given.into_iter().flatten();
        if let Some(name) = all.find(|name| self.is_table(scope, name) || given[0] == given[1]) {
            let message = format!("table name \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_ALIAS, message);
        }
        let is_free = |name: &&'c str| {
            let mut variables = self.visible_variables().into_iter().flat_map(|it| it.names.iter());
            !self.is_table(scope, name)
                && !given.contains(&Some(*name))
                && !variables.any(|variable| *variable.name == **name)
        };
        Ok([given[0].or(Some("old").filter(is_free)), given[1].or(Some("new").filter(is_free))])
    }
}

/// Whether the list may mean one of these rows. Their system columns are not kept.
fn names_any(
    clause: &ast::Returning,
    target: &Target,
    aliases: &[Option<&str>; 2],
) -> Result<bool> {
    let (mut is_named, mut names_system_column) = (false, false);
    let is_alias = |name: &str| aliases.contains(&Some(name));
    for item in &clause.items {
        Node::Expr(&item.expr).walk(&mut |node| {
            if let Node::Expr(expr) = node
                && let ExprKind::Column(name) | ExprKind::Star(Some(name)) = &expr.kind
            {
                match name.parts()[..] {
                    // A column of this name comes first.
                    [row] if is_alias(row) => {
                        is_named |=
                            matches!(expr.kind, ExprKind::Star(_)) || target.column(row).is_err();
                    }
                    [row, column] if is_alias(row) => {
                        is_named = true;
                        names_system_column |=
                            number_of(column).is_some() && target.column(column).is_err();
                    }
                    _ => {}
                }
            }
            Flow::Descend
        });
    }
    if names_system_column {
        return Err(Error::unsupported("A system column of OLD or NEW").into());
    }
    Ok(is_named)
}

/// The columns of the old or the new row, and its witness. Only its name finds them.
fn version(target: &Target, alias: Option<&str>) -> impl Iterator<Item = ScopeColumn> {
    let name = alias.unwrap_or_default();
    let columns = target.named(table_columns(&target.table, name), name).into_iter();
    let columns = columns.map(move |column| ScopeColumn {
        hidden: true,
        table: column.table.filter(|_| alias.is_some()),
        presence: Presence::Optional,
        ..column
    });
    columns.chain([witness(alias)])
}

//! View layers: what the condition of a view can name when a statement writes through it.
//!
//! A write reads the rows of the table itself. A column that a lower view computes or repeats has
//! no place in them, so its expression is bound wherever the condition names it.

use std::sync::Arc;

use sql_types::value::cast::Strictness;
use sqlparser::ast::{Expr as Ast, Ident, SelectItem};

use super::privileges::Reached;
use super::scope::{Scope, ScopeColumn};
use super::target::{Columns, renamed};
use super::{Binder, Typed};
use crate::access::Privileges;
use crate::outcome::Result;

/// One of the views between a statement and its table.
pub(super) struct ViewLayer {
    pub(super) view: Reached,
    /// What the view calls the relation below it, and that relation's columns.
    pub(super) alias: String,
    pub(super) inputs: Columns,
    /// The view's own columns, as expressions over the inputs.
    pub(super) outputs: Vec<Ast>,
    pub(super) below: Option<Arc<Self>>,
}

/// The columns of the table, and the view that looks at them.
#[derive(Clone)]
pub(super) struct ViewScope {
    pub(super) layer: Arc<ViewLayer>,
    pub(super) table_columns: Vec<ScopeColumn>,
    /// How many of them are no system columns.
    pub(super) width: usize,
}

impl ViewScope {
    pub(super) fn into_scope(self) -> Scope {
        let ViewLayer { inputs, alias, .. } = &*self.layer;
        let columns = renamed(self.table_columns.clone(), self.width, inputs, alias);
        Scope { columns, view: Some(self) }
    }

    /// The lower view that has this column, and the column's position in it.
    fn definition(&self, table: Option<&str>, name: &str) -> Option<(Self, usize)> {
        if table.is_some_and(|table| table != self.layer.alias) {
            return None;
        }
        let position = self.layer.inputs.iter().position(|(input, _)| input == name)?;
        Some((Self { layer: self.layer.below.clone()?, ..self.clone() }, position))
    }
}

/// A select list with `*` expanded.
pub(super) fn outputs(items: Vec<SelectItem>, inputs: &Columns) -> Vec<Ast> {
    let expand = |item| match item {
        SelectItem::UnnamedExpr(expr)
        | SelectItem::ExprWithAlias { expr, .. }
        | SelectItem::ExprWithAliases { expr, .. } => vec![expr],
        SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..) => {
            inputs.iter().map(|(name, _)| Ast::Identifier(Ident::with_quote('"', name))).collect()
        }
    };
    items.into_iter().flat_map(expand).collect()
}

impl Binder<'_> {
    /// Binds a computed or repeated column, if the scope at this depth has one with the name.
    pub(super) fn computed_view_column(
        &mut self,
        depth: usize,
        table: Option<&str>,
        name: &str,
    ) -> Result<Option<Typed>> {
        let found = self.scopes[depth].view.as_ref().and_then(|it| it.definition(table, name));
        let Some((below, position)) = found else { return Ok(None) };
        let (layer, place) = (below.layer.clone(), self.calls.place);
        layer.view.check(Privileges::SELECT, Some(position))?;
        let view = &layer.view.relation;
        let data_type = view.columns[position].data_type;
        self.in_stored_text(|binder| {
            binder.calls.place = place;
            binder.scopes[depth] = below.into_scope();
            let value = binder.as_owner_of(view, |it| it.expression(&layer.outputs[position]))?;
            let expr = binder.coerce(value, data_type, Strictness::Explicit)?;
            Ok(Some(Typed { expr, data_type }))
        })
    }
}

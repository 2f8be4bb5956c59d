//! View layers: what a statement that writes through views can name, and what their conditions can.
//!
//! A write reads the rows of the table itself. A column that a view computes or repeats has no
//! place in them, so its expression is bound wherever it is named. The statement itself counts as
//! one more layer above the outermost view.

use std::sync::Arc;

use sql_syntax::tree::{Expr as Ast, ExprKind, Name, SelectItem};
use sql_types::error::Error;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::oid;

use super::target::{Columns, renamed};
use crate::access::Privileges;
use crate::bind::privileges::Reached;
use crate::bind::scope::{Scope, ScopeColumn};
use crate::bind::select::expanded_record;
use crate::bind::variables::field_of;
use crate::bind::{Binder, Fields, Typed};
use crate::catalog::Relation;
use crate::outcome::Result;
use crate::plan::Expr;

/// One of the views between a statement and its table.
pub(in crate::bind) struct ViewLayer {
    pub(in crate::bind) view: Arc<Relation>,
    /// The table or view that it selects from.
    pub(in crate::bind) source: Reached,
    /// What it calls the source, and the source's columns.
    pub(in crate::bind) alias: String,
    pub(in crate::bind) inputs: Columns,
    /// The view's own columns, as expressions over the inputs.
    pub(in crate::bind) outputs: Vec<Ast>,
    pub(in crate::bind) below: Option<Arc<Self>>,
}

/// The columns of the table, and the view that looks at them.
#[derive(Clone)]
pub(in crate::bind) struct ViewScope {
    pub(in crate::bind) layer: Arc<ViewLayer>,
    pub(in crate::bind) table_columns: Vec<ScopeColumn>,
    /// How many of them are no system columns.
    pub(in crate::bind) width: usize,
    /// These show whether the statement reads its target.
    pub(in crate::bind) target_guards: Arc<[usize]>,
    /// In the statement's own layer: the one among them that a computed column uses.
    pub(in crate::bind) read_guard: Option<usize>,
}

impl ViewScope {
    /// Whether a view lies below, and has a column of this name.
    pub(in crate::bind) fn has_input(&self, name: &str) -> bool {
        self.layer.below.is_some() && self.layer.inputs.iter().any(|(input, _)| input == name)
    }
}

impl Binder<'_> {
    /// Guards an input that the view's owner may not read. As in PostgreSQL, that matters only if
    /// the statement itself reads a column of its target.
    fn input_guard(&mut self, view: &ViewScope, position: usize) -> Option<usize> {
        let layer = &view.layer;
        let column = if layer.below.is_some() { Some(position) } else { layer.inputs[position].1 };
        let denial = layer.source.check(Privileges::SELECT, column).err()?;
        Some(self.add_conditional_guard(denial, view.target_guards.clone()))
    }

    pub(in crate::bind) fn view_scope(&mut self, view: ViewScope) -> Scope {
        let layer = &view.layer;
        let mut columns =
            renamed(view.table_columns.clone(), view.width, &layer.inputs, &layer.alias);
        for (position, (name, place)) in layer.inputs.iter().enumerate() {
            if let Some(place) = place.filter(|place| columns[*place].name == *name)
                && let Some(guard) = self.input_guard(&view, position)
            {
                columns[place].guard = Some(guard);
            }
        }
        Scope { columns, view: Some(view), row_of: None }
    }

    /// Binds a part of a view's query as that view would.
    pub(in crate::bind) fn within<T>(
        &mut self,
        view: &Arc<Relation>,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.as_owner_of(view, |binder| binder.under_schema(view.schema, inside))
    }

    /// A view's select list with one expression for each column.
    pub(in crate::bind) fn view_outputs(
        &mut self,
        layer: &ViewLayer,
        items: Vec<SelectItem>,
    ) -> Result<Vec<Ast>> {
        let named = |name: &String| Ast::from(ExprKind::Column(Name::new(&[name])));
        let (mut outputs, mut expands_record) = (Vec::new(), false);
        for SelectItem { expr, .. } in items {
            if matches!(expr.kind, ExprKind::Star(_)) {
                outputs.extend(layer.inputs.iter().map(|(name, _)| named(name)));
                continue;
            }
            let Some(record) = expanded_record(&expr) else {
                outputs.push(expr);
                continue;
            };
            expands_record = true;
            let fields = self.record_fields(layer, &record)?;
            outputs.extend(fields.iter().map(|(field, _)| field_of(&record, field)));
        }
        if expands_record && outputs.len() != layer.view.columns.len() {
            let what = "Writing through a view whose composite type has changed";
            return Err(Error::unsupported(what).hint("Create the view again.").into());
        }
        Ok(outputs)
    }

    fn record_fields(&mut self, layer: &ViewLayer, record: &Ast) -> Result<Fields> {
        let types = layer.source.relation.live_columns().map(|(_, column)| column.data_type);
        let inputs: Vec<_> = layer.inputs.iter().map(|(name, _)| name.clone()).zip(types).collect();
        let columns = Scope::of_columns(Some(&layer.alias), &inputs).columns;
        let outer = std::mem::replace(&mut self.context.roles.only_describes, true);
        let fields = self.in_stored_text(|binder| {
            binder.in_scope(columns, |binder| {
                let record = binder.expression(record)?;
                binder.fields_of(&record)
            })
        });
        self.context.roles.only_describes = outer;
        fields?.ok_or_else(|| Error::unsupported("Writing through a view of this record").into())
    }

    /// Binds a computed or repeated column, if the scope at this depth has one with the name.
    pub(in crate::bind) fn computed_view_column(
        &mut self,
        depth: usize,
        table: Option<&str>,
        name: &str,
    ) -> Result<Option<Typed>> {
        let Some(ViewScope { layer, .. }) = &self.scopes[depth].view else { return Ok(None) };
        if table.is_some_and(|table| table != layer.alias) {
            return Ok(None);
        }
        let position = layer.inputs.iter().position(|(input, _)| input == name);
        position.map_or(Ok(None), |position| self.lower_view_column(depth, position))
    }

    /// All columns of the lower view, if the scope at this depth has such a view.
    pub(in crate::bind) fn lower_view_columns(
        &mut self,
        depth: usize,
        table: Option<&str>,
    ) -> Result<Option<Vec<(String, Typed)>>> {
        let view = self.scopes.get(depth).and_then(|scope| scope.view.as_ref());
        let view = view.filter(|view| table.is_none_or(|table| view.layer.alias == table));
        let Some(layer) = view.map(|view| view.layer.clone()) else { return Ok(None) };
        let mut columns = Vec::new();
        for (position, (name, _)) in layer.inputs.iter().enumerate() {
            let Some(value) = self.lower_view_column(depth, position)? else { return Ok(None) };
            columns.push((name.clone(), value));
        }
        Ok(Some(columns))
    }

    /// The row of that view as one value.
    pub(in crate::bind) fn lower_view_row(
        &mut self,
        depth: usize,
        table: &str,
    ) -> Result<Option<Typed>> {
        let Some(columns) = self.lower_view_columns(depth, Some(table))? else { return Ok(None) };
        let (fields, values): (Vec<_>, _) =
            columns.into_iter().map(|(name, it)| ((name, it.data_type), it.expr)).unzip();
        Ok(Some(Typed::new(Expr::Record { fields: fields.into(), values }, oid::RECORD)))
    }

    fn lower_view_column(&mut self, depth: usize, position: usize) -> Result<Option<Typed>> {
        let Some(scope) = self.scopes[depth].view.clone() else { return Ok(None) };
        let Some(lower) = scope.layer.below.clone() else { return Ok(None) };
        let guard = self.input_guard(&scope, position);
        self.use_guard(guard);
        self.use_guard(scope.read_guard);
        let (data_type, place) = (lower.view.columns[position].data_type, self.calls.place);
        self.in_stored_text(|binder| {
            binder.calls.place = place;
            binder.scopes[depth] = binder.view_scope(ViewScope { layer: lower.clone(), ..scope });
            let output = &lower.outputs[position];
            let value = binder.within(&lower.view, |it| it.expression(output))?;
            let expr = binder.coerce(value, data_type, Strictness::Explicit)?;
            Ok(Some(Typed { expr, data_type }))
        })
    }
}

//! `UPDATE pg_constraint SET convalidated = …`, the only write to a catalog that has an effect.
//!
//! Rails sends it after it has loaded fixtures, so that VALIDATE CONSTRAINT checks all rows again.
//! It is bound as a query without columns, which calls a function for each row that it selects.

use std::sync::Arc;

use sql_syntax::tree::{
    Alias, Assignment, ExprKind, FromItem, Name, Query, QueryBody, Select, SelectItem,
};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, oid};

use crate::bind::{Binder, Typed};
use crate::functions::validity::{SET_VALIDATED, require_administrator};
use crate::outcome::Result;
use crate::plan::{Call, Expr, Node, PlanKind, Signature};

const CONSTRAINTS: &str = "pg_constraint";

impl Binder<'_> {
    /// `None` for any other statement.
    pub(super) fn validity_update(&mut self, query: &Query) -> Result<Option<PlanKind>> {
        let QueryBody::Update(update) = &query.body else { return Ok(None) };
        let [Assignment::Single { column, value }] = &update.assignments[..] else {
            return Ok(None);
        };
        if update.target.relation.name.builtin() != Some(CONSTRAINTS)
            || column.name.value != "convalidated"
            || !column.steps.is_empty()
            || !update.returning.items.is_empty()
            || update.current_of.is_some()
        {
            return Ok(None);
        }
        require_administrator(self.context)?;
        let alias = update.target.alias.clone();
        let table = alias.as_ref().map_or(CONSTRAINTS, |alias| &alias.value);
        let number = ExprKind::Column(Name::new(&[table, "oid"])).into();
        let target = FromItem::Table {
            relation: update.target.relation.clone(),
            alias: alias.map(|name| Alias { name, columns: Vec::new() }),
            sample: None,
        };
        let select = Select {
            items: [number, value.clone()].map(|expr| SelectItem { expr, alias: None }).into(),
            from: std::iter::once(target).chain(update.from.iter().cloned()).collect(),
            filter: update.filter.clone(),
            ..Select::default()
        };
        let types = vec![DataType::plain(oid::OID), DataType::BOOL];
        self.wanted.clone_from(&types);
        let rows = Query { with: query.with.clone(), ..QueryBody::Select(Box::new(select)).into() };
        let bound = self.query(&rows)?;
        let value = Typed { expr: Expr::Column(1), data_type: bound.columns[1].data_type };
        let arguments =
            vec![Expr::Column(0), self.coerce(value, DataType::BOOL, Strictness::Assignment)?];
        let signature = Signature { arguments: types, result: DataType::BOOL, spreads: false };
        let call = Expr::Call(Box::new(Call { function: &SET_VALIDATED, arguments, signature }));
        let root = Arc::new(Node::Project { input: Arc::new(bound.node), values: vec![call] });
        Ok(Some(PlanKind::Query { root, has_effects: true }))
    }
}

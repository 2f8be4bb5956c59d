//! WHERE CURRENT OF: a comparison of the row's key with the key that a cursor has read.
//!
//! A cursor's query returns the keys of its tables behind its columns. The cursor is looked up when
//! the statement runs. A program's loop over a cursor opens none, and keeps the keys of its current
//! row in a variable instead.

use sql_syntax::tree::{FromItem, Ident, Query, QueryBody};
use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use super::target::Target;
use crate::bind::Binder;
use crate::bind::query::Bound;
use crate::bind::row_locks::Keys;
use crate::bind::system_columns::ROW_KEY;
use crate::context::Context;
use crate::context::cursor_position::Position;
use crate::functions::{Body, Function};
use crate::outcome::{Result, refuse};
use crate::plan::{Call, Expr, OutputColumn, Signature};

/// Takes the name of a cursor, a table, and the position of a loop or NULL. No query can call it.
static CURRENT_KEY: Function =
    Function::new("current of", &[], oid::TID, Body::OfSession(current_key)).lenient().stable();

/// The variable in which a loop over this cursor keeps its [`Position`].
pub(crate) fn position_variable(cursor: &str) -> String {
    format!("current of {cursor}")
}

impl Binder<'_> {
    /// Only a query that locks its rows or reads one table returns keys.
    pub(super) fn cursor_query(&mut self, query: &Query) -> Result<Bound> {
        let QueryBody::Select(select) = &query.body else { return self.settled_query(query) };
        let is_plain = matches!(select.from[..], [FromItem::Table { .. }])
            && select.distinct.is_none()
            && select.group_by.is_empty();
        if !is_plain && query.locks.is_empty() {
            return self.settled_query(query);
        }
        let mut bound = self.query_with(query, Keys::Returned)?.settled();
        let is_key = |column: &&OutputColumn| column.attribute == ROW_KEY && column.name.is_empty();
        let width = bound.columns.len() - bound.columns.iter().rev().take_while(is_key).count();
        self.keyed_tables = bound.columns.drain(width..).map(|key| key.table).collect();
        Ok(bound)
    }

    pub(super) fn current_of(&mut self, target: &Target, cursor: &Ident) -> Result<Expr> {
        if target.relation().is_view() {
            let message = "WHERE CURRENT OF on a view is not implemented";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        self.require_storable("WHERE CURRENT OF")?;
        let variable = self.variable(std::slice::from_ref(&cursor.value))?;
        let variable = variable.filter(|variable| variable.data_type.oid == oid::REFCURSOR);
        let position = self.variable(&[position_variable(&cursor.value)])?;
        let arguments = vec![
            variable.map_or(Expr::Constant(Datum::text(&cursor.value)), |name| name.expr),
            Expr::Constant(Datum::Int(target.table.oid.into())),
            position.map_or(Expr::Constant(Datum::Null), |position| position.expr),
        ];
        let types = [oid::TEXT, oid::OID, oid::BYTEA].map(DataType::plain).into();
        let signature =
            Signature { arguments: types, result: DataType::plain(oid::TID), spreads: false };
        let key = Expr::Call(Box::new(Call { function: &CURRENT_KEY, arguments, signature }));
        Ok(Expr::equal(Expr::Column(target.table.columns.len()), key))
    }
}

fn current_key(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let name = arguments[0].as_text();
    let position = match &arguments[2] {
        Datum::Null => context.cursor_position(name)?,
        of_loop => Position::decode(of_loop)?,
    };
    let table = arguments[1].as_int().and_then(|oid| u32::try_from(oid).ok()).unwrap_or(0);
    let mut keys = position.keys.into_iter().filter(|(oid, _)| *oid == table);
    let shown = context.known_catalog.relation(table).map_or("", |table| &table.name);
    let message = match (keys.next(), keys.next()) {
        (Some((_, key)), None) if position.is_on_row => return unless_moved(key, context),
        (Some(_), None) => format!("cursor \"{name}\" is not positioned on a row"),
        (Some(_), Some(_)) => format!(
            "cursor \"{name}\" has multiple FOR UPDATE/SHARE references to table \"{shown}\""
        ),
        (None, _) => {
            format!("cursor \"{name}\" is not a simply updatable scan of table \"{shown}\"")
        }
    };
    refuse(Position::INVALID, message)
}

/// A row has a new key after a change of its primary key or partition, which the cursor lacks.
fn unless_moved(key: Datum, context: &mut Context) -> Result<Datum> {
    if let Datum::Bytes(bytes) = &key
        && context.transaction.has_moved_rows
        && context.get(&bytes.to_vec().into(), Check::Never)?.is_none()
    {
        return Err(Error::unsupported("WHERE CURRENT OF a row whose key has changed").into());
    }
    Ok(key)
}

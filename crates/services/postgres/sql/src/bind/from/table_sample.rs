//! TABLESAMPLE: a filter that keeps a row if the hash of its key and a seed is small enough.
//!
//! The same seed selects the same rows under every plan, and a larger percentage selects a
//! superset. Without REPEATABLE, each run of the statement draws a seed. SYSTEM selects the
//! blocks of a large table (`execute::Blocks`), and the planner then reads only those.
//!
//! SYSTEM_ROWS is no filter: it returns the rows that have drawn the lowest random numbers.

use std::sync::Arc;

use sql_syntax::tree::{Expr as Ast, Sample};
use sql_types::error::{Error, SqlState, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, oid};
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_row;

use super::Source;
use crate::bind::place::Place;
use crate::bind::system_columns::ROW_KEY;
use crate::bind::{Binder, Typed};
use crate::catalog::Relation;
use crate::catalog::extensions::SYSTEM_ROWS;
use crate::context::Context;
use crate::execute::{Blocks, is_selected};
use crate::functions::{Body, Function};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Access, Call, Expr, Node, Signature, SortKey, Subquery, SubqueryKind};

const INVALID_ARGUMENT: SqlState = SqlState("2202H");
const INVALID_SEED: SqlState = SqlState("2202G");

/// Takes the percentage and the seed, and fails unless both are valid. No query can call it.
static IS_VALID: Function =
    Function::new("sample_is_valid", &[], oid::BOOL, Body::OfSession(is_valid)).lenient();

/// Takes the percentage, the seed, and the values that identify a row. No query can call it.
static SELECTS: Function =
    Function::new("sample_selects", &[], oid::BOOL, Body::OfSession(selects)).lenient();

/// Takes the percentage, the seed, the blocks and the row's key. No query can call it.
static SELECTS_BLOCK: Function =
    Function::new(Access::BLOCK_SELECTS, &[], oid::BOOL, Body::OfSession(selects_block)).lenient();
/// Takes a storage, and returns its blocks. No query can call it.
static BLOCKS: Function = Function::new("sample_blocks", &[], oid::BYTEA, Body::OfSession(blocks));

/// Takes a number of rows, and returns it if it is valid. No query can call it.
static SIZE: Function =
    Function::new("sample_size", &[], oid::INT8, Body::OfSession(size)).lenient();

impl Binder<'_> {
    pub(in crate::bind) fn sampled_table(
        &mut self,
        relation: &Arc<Relation>,
        table: &str,
        clause: &Sample,
    ) -> Result<Source> {
        let with_keys = std::mem::replace(&mut self.calls.with_keys, true);
        let source = self.stored_source(relation, table);
        self.calls.with_keys = with_keys;
        let source = self.sampled(source?, clause)?;
        Ok(if self.scanned_system_columns().count() > 0 { source } else { without_keys(source) })
    }

    /// Filters the rows of a table. They are identified by their keys, or without keys by all their
    /// values.
    pub(in crate::bind) fn sampled(&mut self, source: Source, clause: &Sample) -> Result<Source> {
        if clause.method.last() == "system_rows"
            && self.catalog()?.extension_named(SYSTEM_ROWS).is_some()
        {
            return self.random_rows(source, clause);
        }
        let percent = percentage(clause)?;
        let percent = self.once(|binder| binder.argument(percent, oid::FLOAT4, "TABLESAMPLE"))?;
        let seed = self.once(|binder| match &clause.seed {
            Some(seed) => binder.argument(seed, oid::FLOAT8, "REPEATABLE"),
            None => Ok(binder.call("random", Vec::new())?.expr),
        })?;
        let columns = || source.columns.iter().enumerate();
        let has_key = columns().any(|(_, column)| column.origin.1 == ROW_KEY);
        let identity = columns().filter(|(_, column)| !has_key || column.origin.1 == ROW_KEY);
        let identity = identity.map(|(position, column)| Typed {
            expr: Expr::Column(position),
            data_type: column.data_type,
        });
        let arguments = vec![Typed::new(percent, oid::FLOAT4), Typed::new(seed, oid::FLOAT8)];
        let selects = match &source.node {
            Node::Scan(scan) if has_key && clause.method.builtin() == Some("system") => {
                let storage = Expr::Constant(Datum::Int(scan.table.storage.into()));
                let blocks =
                    self.once(|_| Ok(call(&BLOCKS, vec![Typed::new(storage, oid::INT8)])))?;
                let own = arguments.iter().cloned().chain([Typed::new(blocks, oid::BYTEA)]);
                call(&SELECTS_BLOCK, own.chain(identity).collect())
            }
            _ => call(&SELECTS, arguments.iter().cloned().chain(identity).collect()),
        };
        // The first condition needs no row, so it also fails for an empty table.
        let condition = Expr::And(vec![call(&IS_VALID, arguments), selects]);
        Ok(Source::new(source.node.filtered(condition), source.columns))
    }

    fn random_rows(&mut self, source: Source, clause: &Sample) -> Result<Source> {
        if clause.seed.is_some() {
            let message = "tablesample method system_rows does not support REPEATABLE";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        let count = only_argument(clause)?;
        let count = self.in_scope(Vec::new(), |it| it.argument(count, oid::INT8, "TABLESAMPLE"))?;
        let count = Some(call(&SIZE, vec![Typed::new(count, oid::INT8)]));
        let width = source.columns.len();
        let own = || (0..width).map(Expr::Column);
        let values = own().chain([self.call("random", Vec::new())?.expr]).collect();
        let input = Arc::new(Node::Project { input: Arc::new(source.node), values });
        let keys = vec![SortKey::ascending(Expr::Column(width))];
        let input = Arc::new(Node::Sort { input, keys, presorted: 0 });
        let input = Arc::new(Node::Limit { input, offset: None, count, ties: Vec::new() });
        Ok(Source::new(Node::Project { input, values: own().collect() }, source.columns))
    }

    fn argument(&mut self, value: &Ast, wanted: u32, clause: &'static str) -> Result<Expr> {
        let value = self.at(Place::Other(clause), |binder| binder.expression(value))?;
        let (found, wanted) = (value.data_type, DataType::plain(wanted));
        self.coerce(value, wanted, Strictness::Assignment).map_err(|fail| match fail {
            Fail::Error(error) if error.code == state::CANNOT_COERCE => {
                let [wanted, found] = [wanted, found].map(display_name);
                let message =
                    format!("argument of {clause} must be type {wanted}, not type {found}");
                Error::new(state::DATATYPE_MISMATCH, message).into()
            }
            fail => fail,
        })
    }

    /// Binds a value as a subquery of the filter, so that it is computed once and not for each row.
    fn once(&mut self, bind: impl FnOnce(&mut Self) -> Result<Expr>) -> Result<Expr> {
        // The filter's row and the subquery's row have no columns that the value could name.
        self.in_scope(Vec::new(), |binder| {
            let depth = binder.scopes.len();
            let reach = std::mem::replace(&mut binder.reach, usize::MAX);
            let values = vec![binder.in_scope(Vec::new(), bind)?];
            let correlated = binder.reach < depth;
            binder.reach = binder.reach.min(reach);
            let plan = Arc::new(Node::Project { input: Arc::new(Node::one_row()), values });
            let (id, kind) = (binder.take_result_id(), SubqueryKind::Scalar);
            Ok(Expr::Subquery(Box::new(Subquery { id, plan, correlated, kind })))
        })
    }
}

/// The error for a view, a sequence or a table of WITH.
pub(in crate::bind) fn not_a_table<T>() -> Result<T> {
    let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
    refuse(state::FEATURE_NOT_SUPPORTED, message)
}

/// Removes the keys that only the sample needed.
fn without_keys(source: Source) -> Source {
    let columns = source.columns.into_iter().enumerate();
    let kept = columns.filter(|(_, column)| column.origin.1 != ROW_KEY);
    let (values, columns) = kept.map(|(position, column)| (Expr::Column(position), column)).unzip();
    Source::new(Node::Project { input: Arc::new(source.node), values }, columns)
}

fn percentage(clause: &Sample) -> Result<&Ast> {
    let name = clause.method.parts().join(".");
    if !matches!(clause.method.builtin(), Some("bernoulli" | "system")) {
        let message = format!("tablesample method {name} does not exist");
        return refuse(state::UNDEFINED_OBJECT, message);
    }
    only_argument(clause)
}

fn only_argument(clause: &Sample) -> Result<&Ast> {
    match &clause.arguments[..] {
        [only] => Ok(only),
        others => {
            let (name, count) = (clause.method.parts().join("."), others.len());
            let message = format!("tablesample method {name} requires 1 argument, not {count}");
            refuse(INVALID_ARGUMENT, message)
        }
    }
}

fn call(function: &'static Function, values: Vec<Typed>) -> Expr {
    let (arguments, types) = values.into_iter().map(|one| (one.expr, one.data_type)).unzip();
    let result = DataType::plain(function.result);
    let signature = Signature { arguments: types, result, spreads: false };
    Expr::Call(Box::new(Call { function, arguments, signature }))
}

fn size(_: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    match arguments[0].as_int() {
        None => refuse(INVALID_ARGUMENT, "TABLESAMPLE parameter cannot be null"),
        Some(..0) => refuse(INVALID_ARGUMENT, "sample size must not be negative"),
        Some(rows) => Ok(Datum::Int(rows)),
    }
}

fn is_valid(_: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (percent, seed) = (&arguments[0], &arguments[1]);
    if percent.is_null() {
        return refuse(INVALID_ARGUMENT, "TABLESAMPLE parameter cannot be null");
    }
    if seed.is_null() {
        return refuse(INVALID_SEED, "TABLESAMPLE REPEATABLE parameter cannot be null");
    }
    if !(0.0..=100.0).contains(&percent.as_float()) {
        return refuse(INVALID_ARGUMENT, "sample percentage must be between 0 and 100");
    }
    Ok(Datum::Bool(true))
}

fn selects(context: &mut Context, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    is_valid(context, arguments, signature)?;
    let (percent, seed) = (arguments[0].as_float(), arguments[1].as_float());
    Ok(Datum::Bool(is_selected(&encode_row(&arguments[2..]), percent, seed)))
}

fn selects_block(
    context: &mut Context,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    is_valid(context, arguments, signature)?;
    let (percent, seed) = (arguments[0].as_float(), arguments[1].as_float());
    Ok(Datum::Bool(match Blocks::decode(arguments[2].as_bytes()) {
        Some(blocks) => is_selected(&blocks.block_of(arguments[3].as_bytes()), percent, seed),
        None => is_selected(&encode_row(&arguments[3..]), percent, seed),
    }))
}

fn blocks(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let storage = arguments[0].as_int().and_then(|storage| u32::try_from(storage).ok());
    let blocks = Blocks::of(storage.expect("the binder gives a storage"), context)?;
    Ok(blocks.map_or(Datum::Null, |blocks| Datum::Bytes(blocks.encode().into())))
}

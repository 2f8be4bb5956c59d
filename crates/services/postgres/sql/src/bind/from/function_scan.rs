//! Functions in FROM: one, or several side by side as in `ROWS FROM (f(), g())` and `unnest(a, b)`.

use sql_syntax::tree::{self as ast, Alias, ExprKind, TableFunction, TypedColumn};
use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid};

use super::{Source, rename};
use crate::bind::place::Place;
use crate::bind::program_call::NO_COLUMNS;
use crate::bind::scope::ScopeColumn;
use crate::bind::select::item_name;
use crate::bind::writes::target::plain_alias;
use crate::bind::{Binder, Fields, Typed};
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{Expr, Node};

/// A call whose results are rows.
pub(in crate::bind) struct Scanned {
    pub(in crate::bind) call: Typed,
    /// Its columns, if it returns records.
    pub(in crate::bind) fields: Option<Fields>,
    /// The query has declared them, so the records may have others.
    pub(in crate::bind) is_declared: bool,
    /// Its only column otherwise.
    pub(in crate::bind) name: String,
}

impl Binder<'_> {
    pub(in crate::bind) fn function_scan(
        &mut self,
        functions: &[TableFunction],
        alias: Option<&Alias>,
        ordinality: bool,
        left: Option<&Source>,
    ) -> Result<Source> {
        let only = match functions {
            [TableFunction { call: ast::Expr { kind: ExprKind::Call(call), .. }, .. }] => {
                Some(call)
            }
            _ => None,
        };
        if let Some(call) = only.filter(|_| !ordinality)
            && let Some(name) = self.snapshot_behind(call)?
        {
            let own = plain_alias(call.name.last());
            return self.named(&ast::Relation { name, only: false }, alias.or(Some(&own)), None);
        }
        let outer = std::mem::replace(&mut self.calls.scanning, true);
        let place = Place::Other("functions in FROM");
        let bind =
            |binder: &mut Self| binder.in_scope(Vec::new(), |it| it.scanned_calls(functions));
        let bound = match left {
            Some(left) => self.at(place, |binder| binder.in_scope(left.columns.clone(), bind)),
            None => self.at(place, bind),
        };
        self.calls.scanning = outer;
        let mut calls = bound?;
        let table = match alias {
            Some(alias) => names::folded(&alias.name),
            None => functions.first().map(|first| item_name(&first.call)).unwrap_or_default(),
        };
        if let [only] = &mut calls[..] {
            only.name.clone_from(&table);
        }
        let result = calls.first().map(|first| first.call.data_type).filter(|_| calls.len() == 1);
        let mut source = functions_source(calls, &table, ordinality);
        source.lateral = left.is_some();
        rename(&mut source.columns, alias);
        if let (Some(call), Some(result)) = (only, result) {
            self.note_function_source(&call.name, result, &table, &source.columns);
        }
        Ok(source)
    }

    fn scanned_calls(&mut self, functions: &[TableFunction]) -> Result<Vec<Scanned>> {
        let mut all = Vec::new();
        for TableFunction { call: written, columns } in functions {
            let declared = self.declared_fields(columns)?;
            self.wanted_fields.clone_from(&declared);
            for call in self.calls_of(written)? {
                let is_record = call.data_type.oid == oid::RECORD;
                let fields = match (self.fields_of(&call)?, &declared) {
                    (Some(known), Some(declared)) => Some(with_names(&known, declared)?),
                    (None, Some(declared)) if is_record => Some(declared.clone()),
                    (None, Some(_)) => {
                        let message = "a column definition list is only allowed for functions \
                                       returning \"record\"";
                        return refuse(state::SYNTAX_ERROR, message);
                    }
                    (None, None) if is_record => return refuse(state::SYNTAX_ERROR, NO_COLUMNS),
                    (known, None) => known,
                };
                let is_declared = declared.is_some();
                all.push(Scanned { call, fields, is_declared, name: item_name(written) });
            }
        }
        Ok(all)
    }

    /// `unnest(a, b)` is one call for each array.
    fn calls_of(&mut self, written: &ast::Expr) -> Result<Vec<Typed>> {
        match &written.kind {
            ExprKind::Call(call)
                if call.name.builtin() == Some("unnest") && call.arguments.len() > 1 =>
            {
                let arrays = call.arguments.iter().map(|array| std::slice::from_ref(&array.value));
                arrays.map(|array| self.call_over("unnest", array)).collect()
            }
            _ => Ok(vec![self.expression(written)?]),
        }
    }

    /// `f() AS t(a int, b text)` tells what the records have that a function returns.
    fn declared_fields(&mut self, columns: &[TypedColumn]) -> Result<Option<Fields>> {
        let field = |column: &TypedColumn| {
            let (data_type, domain) = self.type_with_domain(&column.type_name)?;
            let mut data_type = data_type.in_domain(domain);
            if let Some(collation) = &column.collation {
                data_type = self.explicit(data_type, collation)?.of_column();
            }
            Ok((names::folded(&column.name), data_type))
        };
        let fields = columns.iter().map(field).collect::<Result<Fields>>()?;
        Ok((!fields.is_empty()).then_some(fields))
    }
}

/// The fields that a function is known to have, under the names that a query declares for them.
fn with_names(known: &Fields, declared: &Fields) -> Result<Fields> {
    let types = |fields: &Fields| Vec::from_iter(fields.iter().map(|(_, kind)| kind.oid));
    if types(known) != types(declared) {
        let message =
            "a column definition list is redundant for a function whose columns are known";
        return refuse(state::SYNTAX_ERROR, message);
    }
    let mut fields = known.to_vec();
    for ((name, _), (declared, _)) in fields.iter_mut().zip(declared.iter()) {
        name.clone_from(declared);
    }
    Ok(fields.into())
}

/// The name that a function gives to its only result.
fn result_name(call: &Expr) -> Option<&str> {
    match call {
        Expr::Program(call) => match call.routine.outputs().collect::<Vec<_>>()[..] {
            [only] if !only.name.is_empty() => Some(&only.name),
            _ => None,
        },
        Expr::Call(call) if call.function.name == "pg_partition_ancestors" => Some("relid"),
        Expr::Call(call) => {
            let name = call.function.name.strip_suffix("_text").unwrap_or(call.function.name);
            matches!(name, "json_array_elements" | "jsonb_array_elements").then_some("value")
        }
        _ => None,
    }
}

/// Rows of functions; one that returns records has a column per field.
pub(in crate::bind) fn functions_source(
    calls: Vec<Scanned>,
    table: &str,
    ordinality: bool,
) -> Source {
    let (mut columns, mut widths, mut exprs) = (Vec::new(), Vec::new(), Vec::new());
    let mut add = |name: &str, data_type| {
        columns.push(ScopeColumn::new(Some(table), name.to_owned(), data_type, (0, 0)));
    };
    let mut declared = Vec::new();
    for Scanned { call, fields, is_declared, name } in calls {
        declared.push(fields.clone().filter(|_| is_declared));
        match fields {
            Some(fields) => {
                fields.iter().for_each(|(name, data_type)| add(name, *data_type));
                widths.push(fields.len());
            }
            None => {
                add(
                    result_name(&call.expr).unwrap_or(&name),
                    DataType { modifier: -1, ..call.data_type },
                );
                widths.push(0);
            }
        }
        exprs.push(call.expr);
    }
    if ordinality {
        add("ordinality", DataType::INT8);
    }
    if let [only] = &mut columns[..] {
        only.is_result = widths == [0];
    }
    Source::new(Node::FunctionScan { calls: exprs, widths, declared, ordinality }, columns)
}

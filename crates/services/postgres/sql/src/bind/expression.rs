//! Expressions: from the syntax tree to typed ones.

mod mixed_lists;
mod similar_to;

use std::sync::Arc;

use mutants::{Bug, planted};
use sql_syntax::tree::{self as ast, Expr as Ast, ExprKind, LikeKind, Literal, Name, Step, Test};
use sql_types::error::{Error, state};
use sql_types::functions::part::OPEN_BOUNDS;
use sql_types::value::bits;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{
    DataType, array_of, category, element_of, is_catalog_vector, is_integer, oid,
};
use sql_types::value::datum::Datum;
use sql_types::value::numeric::Numeric;

use super::operands::Operands;
use super::operator::written_row;
use super::place::Place;
use super::select::expanded_record;
use super::{Binder, Typed};
use crate::limits;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Comparison, Expr, Quantifier, Subquery, SubqueryKind};

impl Binder<'_> {
    pub(crate) fn expression(&mut self, ast: &Ast) -> Result<Typed> {
        if self.is_repeatable_subquery(ast) {
            return self.repeatable_subquery(ast);
        }
        let mut typed = self.by_kind(ast)?;
        if matches!(ast.kind, ExprKind::Prefix { .. } | ExprKind::Binary { .. }) {
            typed.data_type = typed.data_type.in_domain(None);
        }
        // BETWEEN and others copy small operands, so an expression can outgrow its text.
        if !matches!(ast.kind, ExprKind::Literal(_) | ExprKind::Parameter(_) | ExprKind::Column(_))
        {
            self.context.charge(1)?;
            self.context.work.reserve(0)?;
        }
        self.note_expression(ast, &typed);
        Ok(typed)
    }

    fn by_kind(&mut self, ast: &Ast) -> Result<Typed> {
        match &ast.kind {
            ExprKind::Literal(value) => literal(value),
            ExprKind::Parameter(number) => self.parameter(*number),
            ExprKind::Column(name) => self.identifier(&name.0),
            ExprKind::Star(Some(table)) => self.row_of_star(table),
            ExprKind::Star(None) => refuse(state::SYNTAX_ERROR, "syntax error at or near \"*\""),
            ExprKind::Default => {
                let error =
                    Error::new(state::SYNTAX_ERROR, "DEFAULT is not allowed in this context");
                Err(error.spotted(self.location(ast.span)).into())
            }
            ExprKind::Indirection { base, steps } => self.indirection(base, steps),
            ExprKind::Prefix { operator, operand } => self.prefix(&operator.symbol, operand),
            ExprKind::Binary { .. } => self.operators(ast),
            ExprKind::And(operands) => self.connective(operands, "AND", Expr::And),
            ExprKind::Or(operands) => self.connective(operands, "OR", Expr::Or),
            ExprKind::Not(operand) => {
                Ok(negate(Typed::new(self.condition(operand, "NOT")?, oid::BOOL)))
            }
            ExprKind::Is { value, test, negated } => self.is(value, *test, *negated),
            ExprKind::IsDistinct { left, right, negated } => {
                self.is_distinct(left, right).map(negate_if(*negated))
            }
            ExprKind::Between { value, low, high, symmetric, negated } => {
                self.between(value, [low, high], *symmetric).map(negate_if(*negated))
            }
            ExprKind::Like { kind, value, pattern, escape, negated } => {
                self.like(*kind, value, pattern, escape.as_deref()).map(negate_if(*negated))
            }
            ExprKind::InList { value, list, negated } => {
                self.in_list(value, list).map(negate_if(*negated))
            }
            ExprKind::InQuery { value, query, negated } => self
                .compare_with_query(value, query, Comparison::Equal, Quantifier::Any)
                .map(negate_if(*negated)),
            ExprKind::QuantifiedArray { left, operator, quantifier, array } => {
                self.quantified_array(left, &operator.symbol, (*quantifier).into(), array)
            }
            ExprKind::QuantifiedQuery { left, operator, quantifier, query } => {
                self.quantified_query(left, &operator.symbol, (*quantifier).into(), query)
            }
            ExprKind::Exists(query) => self.exists(query),
            ExprKind::Subquery(query) => self.scalar_subquery(query),
            ExprKind::ArrayQuery(query) => self.array_of_query(query),
            ExprKind::Array(elements) => self.array(elements),
            ExprKind::Row { fields, .. } => self.row_values(fields).map(record_of),
            ExprKind::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            ExprKind::Cast { value, to, .. } => self.cast(value, to),
            ExprKind::Collate { value, collation } => self.collate(value, collation),
            ExprKind::Call(call) => self.function(call),
            ExprKind::Special { function, arguments } => self.special(*function, arguments),
            ExprKind::Extract { field, value } => self.extract(field, value),
        }
    }

    /// `t.*` as one value.
    fn row_of_star(&mut self, table: &Name) -> Result<Typed> {
        if let Some(row) = self.table_row(&table.0)? {
            return Ok(row);
        }
        self.identifier(&table.0).map_err(|fail| match fail {
            Fail::Error(error) if error.code == state::UNDEFINED_COLUMN => {
                let message = format!("missing FROM-clause entry for table \"{}\"", table.last());
                Error::new(state::UNDEFINED_TABLE, message).into()
            }
            other => other,
        })
    }

    pub(super) fn call_over(&mut self, name: &str, arguments: &[Ast]) -> Result<Typed> {
        let arguments = self.expressions(arguments)?;
        self.call(name, arguments)
    }

    pub(super) fn expressions(&mut self, values: &[Ast]) -> Result<Vec<Typed>> {
        values.iter().map(|value| self.expression(value)).collect()
    }

    fn parameter(&mut self, number: u32) -> Result<Typed> {
        let missing =
            || Error::new(state::UNDEFINED_PARAMETER, format!("there is no parameter ${number}"));
        let position = (number as usize).checked_sub(1).filter(|at| *at < limits::PARAMETERS);
        let position = position.ok_or_else(missing)?;
        if self.visible_variables().is_some() {
            return Ok(self.numbered_argument(position).ok_or_else(missing)?);
        }
        if self.parameters.len() <= position {
            self.parameters.resize(position + 1, DataType::UNKNOWN);
        }
        let mut data_type = self.parameters[position];
        if data_type.oid >= oid::FIRST_USER {
            self.catalog()?;
            data_type = self.type_of_oid(data_type.declared_oid());
            self.parameters[position] = data_type;
        }
        Ok(Typed { expr: self.entering(Expr::Parameter(position), data_type)?, data_type })
    }

    fn connective(
        &mut self,
        operands: &[Ast],
        name: &str,
        connect: fn(Vec<Expr>) -> Expr,
    ) -> Result<Typed> {
        let conditions = operands.iter().map(|operand| self.condition(operand, name));
        Ok(Typed::new(connect(conditions.collect::<Result<_>>()?), oid::BOOL))
    }

    /// An expression that must be a boolean, as in WHERE.
    pub(crate) fn condition(&mut self, ast: &Ast, place: &str) -> Result<Expr> {
        let typed = self.expression(ast)?;
        if !matches!(typed.data_type.oid, oid::BOOL | oid::UNKNOWN) {
            let found = sql_types::value::data_type::display_name(typed.data_type);
            let message = format!("argument of {place} must be type boolean, not type {found}");
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        self.coerce(typed, DataType::BOOL, Strictness::Implicit)
    }

    fn prefix(&mut self, symbol: &str, operand: &Ast) -> Result<Typed> {
        let operand = self.expression(operand)?;
        self.prefix_over(symbol, operand)
    }

    pub(super) fn prefix_over(&mut self, symbol: &str, operand: Typed) -> Result<Typed> {
        match prefix_function(symbol) {
            Some(name) => self.call(name, vec![operand]),
            None if symbol == "+" => Ok(operand),
            None => Err(Error::unsupported(format!("The operator {symbol}")).into()),
        }
    }

    fn cast(&mut self, ast: &Ast, data_type: &ast::TypeName) -> Result<Typed> {
        let (data_type, domain) = self.type_with_domain(data_type)?;
        let is_array = |value: &Ast| matches!(value.kind, ExprKind::Array(_));
        let value = match (&ast.kind, element_of(data_type.oid)) {
            (ExprKind::Array(elements), Some(element)) if !elements.iter().any(is_array) => {
                // The cast that follows gives an `oidvector` its bounds.
                let plain = array_of(element).filter(|_| is_catalog_vector(data_type.oid));
                self.array_of_type(elements, plain.map_or(data_type, DataType::plain), element)?
            }
            _ => self.expression(ast)?,
        };
        let result = self.result_type(data_type, std::slice::from_ref(&value))?.in_domain(domain);
        let is_inside = value.data_type.declared_oid() == result.declared_oid() && !is_array(ast);
        let expr = self.coerce(value, data_type, Strictness::Explicit)?;
        let expr = if is_inside { expr } else { self.entering(expr, result)? };
        Ok(Typed { expr, data_type: result })
    }

    /// ARRAY[…] takes its type from a cast, so its elements may be untyped or missing.
    fn array_of_type(&mut self, elements: &[Ast], array: DataType, element: u32) -> Result<Typed> {
        let values = self.expressions(elements)?;
        let data_type = self.result_type(array, &values)?;
        let is_nested = values.iter().any(|value| element_of(value.data_type.oid).is_some());
        let to = if is_nested { array } else { DataType::new(element, array.modifier) };
        let values = values.into_iter().map(|value| self.coerce(value, to, Strictness::Explicit));
        let values = values.collect::<Result<_>>()?;
        Ok(Typed { expr: Expr::Array { element, values }, data_type })
    }

    fn is(&mut self, value: &Ast, test: Test, negated: bool) -> Result<Typed> {
        let found = match test {
            Test::Null if negated => return self.is_not_null(value),
            Test::Null => self.is_null(value),
            Test::True => self.is_bool(value, Datum::Bool(true)),
            Test::False => self.is_bool(value, Datum::Bool(false)),
            Test::Unknown => self.is_bool(value, Datum::Null),
            Test::Normalized(form) => self.call_with_form("is_normalized", value, form),
            Test::Json { kind, unique_keys } => self.is_json(value, kind, unique_keys),
        };
        found.map(negate_if(negated))
    }

    fn is_null(&mut self, ast: &Ast) -> Result<Typed> {
        let value = self.expression(ast)?;
        if is_record(value.data_type.oid) {
            return self.call("has_only_nulls", vec![value]);
        }
        Ok(Typed::new(Expr::IsNull(Box::new(value.expr)), oid::BOOL))
    }

    /// For a record: whether no field is NULL. So it can be neither NULL nor not NULL.
    fn is_not_null(&mut self, ast: &Ast) -> Result<Typed> {
        let value = self.expression(ast)?;
        if is_record(value.data_type.oid) {
            return self.call("has_no_null", vec![value]);
        }
        Ok(negate(Typed::new(Expr::IsNull(Box::new(value.expr)), oid::BOOL)))
    }

    fn is_bool(&mut self, ast: &Ast, value: Datum) -> Result<Typed> {
        let condition = self.condition(ast, "IS")?;
        let distinct = Expr::IsDistinct(Box::new(condition), Box::new(Expr::Constant(value)));
        Ok(negate(Typed::new(distinct, oid::BOOL)))
    }

    fn is_distinct(&mut self, left: &Ast, right: &Ast) -> Result<Typed> {
        let sides = [self.expression(left)?, self.expression(right)?];
        let (left, right) = self.compared(Comparison::Equal, sides)?;
        Ok(Typed::new(Expr::IsDistinct(Box::new(left), Box::new(right)), oid::BOOL))
    }

    fn exists(&mut self, query: &ast::Query) -> Result<Typed> {
        let (exists, _) = self.subquery(query, |_| Ok(SubqueryKind::Exists))?;
        Ok(Typed::new(exists, oid::BOOL))
    }

    fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Typed> {
        let (expr, data_type) = self.subquery(query, |_| Ok(SubqueryKind::Scalar))?;
        Ok(Typed { expr, data_type })
    }

    fn in_list(&mut self, value: &Ast, list: &[Ast]) -> Result<Typed> {
        if written_row(value).is_some() {
            return self.row_in_list(value, list);
        }
        let mut operands = Operands::default();
        let mut all = vec![operands.share_searched(self.expression(value)?)];
        for other in list {
            all.push(self.expression(other)?);
        }
        let found = self.first_among_others(all)?;
        Ok(Typed { expr: operands.around(found.expr), ..found })
    }

    fn first_among_others(&mut self, mut all: Vec<Typed>) -> Result<Typed> {
        let has = |kind| all.iter().any(|value| value.data_type.oid == kind);
        if has(oid::BPCHAR) && !has(oid::TEXT) {
            all = all.into_iter().map(super::operator::as_char).collect();
        } else if mixed_lists::is_list_of_chars(&all) {
            all = all.into_iter().map(mixed_lists::as_char).collect();
        } else if has(oid::BPCHAR)
            || (has(oid::FLOAT4) || has(oid::FLOAT8)) && all.iter().all(mixed_lists::is_number)
        {
            return self.in_mixed_list(all.remove(0), all);
        }
        let integer = is_integer(all[0].data_type.oid).then(|| all[0].expr.clone());
        let (all, common) = self.unify(all, "IN")?;
        let mut all: Vec<Expr> = all.into_iter().map(super::data_types::without_padding).collect();
        let equality = self.equality_of(&[common])?;
        if !equality.is_plain() {
            let value = equality.key(all.remove(0));
            return Ok(equals_one_of(&value, all.into_iter().map(|other| equality.key(other))));
        }
        // Integers compare as they are, and an index has them so.
        let value = all.remove(0);
        let value = integer.filter(|_| is_integer(common.oid)).unwrap_or(value);
        // An array of arrays would be one array with more dimensions.
        if element_of(common.oid).is_some() && !planted(Bug::InListOfArraysJoined) {
            return Ok(equals_one_of(&value, all.into_iter()));
        }
        Ok(Typed::new(equals_any(value, common.oid, all), oid::BOOL))
    }

    fn like(
        &mut self,
        kind: LikeKind,
        value: &Ast,
        pattern: &Ast,
        escape: Option<&Ast>,
    ) -> Result<Typed> {
        let mut pattern = self.expression(pattern)?;
        if let Some(escape) = escape {
            let escape = self.expression(escape)?;
            pattern = self.call("like_escape", vec![pattern, escape])?;
        }
        let value = self.expression(value)?;
        match kind {
            LikeKind::Like => self.call("~~", vec![value, pattern]),
            LikeKind::ILike => self.call("~~*", vec![value, pattern]),
            LikeKind::SimilarTo => self.similar_to(value, pattern),
        }
    }

    fn case(
        &mut self,
        operand: Option<&Ast>,
        conditions: &[ast::When],
        otherwise: Option<&Ast>,
    ) -> Result<Typed> {
        let (mut whens, mut results) = (Vec::new(), Vec::new());
        let mut operands = Operands::default();
        let operand = operand.map(|operand| self.side(operand)).transpose()?;
        let operand = operand.map(|side| side.map(|value| operands.share(value)));
        for branch in conditions {
            whens.push(match &operand {
                Some(operand) => self.equals(operand, &branch.condition, &mut operands)?,
                None => self.condition(&branch.condition, "CASE/WHEN")?,
            });
            results.push(self.expression(&branch.result)?);
        }
        let otherwise = match otherwise {
            Some(otherwise) => self.expression(otherwise)?,
            None => Typed::new(Expr::Constant(Datum::Null), oid::UNKNOWN),
        };
        // As in PostgreSQL, the type of ELSE counts first.
        results.insert(0, otherwise);
        let (mut results, data_type) = self.unify(results, "CASE")?;
        let otherwise = Box::new(results.remove(0));
        let branches = whens.into_iter().zip(results).collect();
        Ok(Typed { expr: operands.around(Expr::Case { branches, otherwise }), data_type })
    }

    fn array(&mut self, elements: &[Ast]) -> Result<Typed> {
        let values = self.expressions(elements)?;
        let (values, element) = self.unify(values, "ARRAY")?;
        let nested = element_of(element.oid);
        let array = nested.map(|_| element.oid).or_else(|| array_of(element.oid));
        let array = array.ok_or_else(|| Error::unsupported("An array of this type"))?;
        // The elements of a `char(n)` get their blanks from the type when they are shown.
        let is_padded = nested.unwrap_or(element.oid) == oid::BPCHAR;
        let modifier = if is_padded { element.modifier } else { -1 };
        let data_type = DataType::new(array, modifier).collated(element.collation);
        let data_type = data_type.in_domain(element.array_domain());
        let element = nested.unwrap_or(element.oid);
        Ok(Typed { expr: Expr::Array { element, values }, data_type })
    }

    /// The values of a row, with the fields of `t.*` and `(record).*` among them.
    pub(super) fn row_values(&mut self, values: &[Ast]) -> Result<Vec<Typed>> {
        let mut all = Vec::with_capacity(values.len());
        for ast in values {
            let record = expanded_record(ast);
            let value = self.expression(record.as_deref().unwrap_or(ast))?;
            let is_expanded = record.is_some() || matches!(ast.kind, ExprKind::Star(_));
            let fields = if is_expanded { self.fields_of(&value)? } else { None };
            match (fields, value) {
                (None, value) => all.push(value),
                (Some(fields), Typed { expr: Expr::Record { values, .. }, .. }) => {
                    let types = fields.iter().map(|(_, data_type)| *data_type);
                    let columns = values.into_iter().zip(types);
                    all.extend(columns.map(|(expr, data_type)| Typed { expr, data_type }));
                }
                (Some(fields), row) => {
                    all.extend(fields.iter().enumerate().map(|(position, (_, data_type))| {
                        let expr = Expr::Field(Box::new(row.expr.clone()), position);
                        Typed { expr, data_type: *data_type }
                    }));
                }
            }
        }
        Ok(all)
    }

    /// `array[1]`, `array[1:2]` and `(record).field`.
    fn indirection(&mut self, base: &Ast, mut steps: &[Step]) -> Result<Typed> {
        let mut value = self.expression(base)?;
        // A stored `(t).a` keeps the name that the column had, and FROM has that as an alias.
        if let (ExprKind::Column(name), [Step::Field(field), rest @ ..]) = (&base.kind, steps)
            && let ([table], oid::RECORD) = (&name.0[..], value.data_type.oid)
            && let Some(column) = self.column_of_table(&table.value, &field.value)
        {
            (value, steps) = (column, rest);
        }
        while let [step, rest @ ..] = steps {
            // All subscripts of an array belong together.
            let count = steps.iter().take_while(|step| is_subscript(step)).count();
            if count > 0 && element_of(value.data_type.oid).is_some() {
                value = self.subscripts(value, &steps[..count])?;
                steps = &steps[count..];
                continue;
            }
            steps = rest;
            value = match step {
                Step::Index(index) => {
                    let index = self.expression(index)?;
                    self.call("subscript", vec![value, index])?
                }
                Step::Field(name) => self.field(value, name)?,
                Step::Slice { .. } => return Err(Error::unsupported("A slice of this type").into()),
                Step::AllFields => {
                    let message = "row expansion via \"*\" is not supported here";
                    return refuse(state::FEATURE_NOT_SUPPORTED, message);
                }
            };
        }
        Ok(value)
    }

    /// Larger numbers fit, unless they are too large.
    fn subscript(&mut self, index: &Ast) -> Result<Typed> {
        let index = self.expression(index)?;
        if category(index.data_type.oid) != 'N' || index.data_type.oid == oid::INT4 {
            return Ok(index);
        }
        Ok(Typed::new(self.coerce(index, DataType::INT4, Strictness::Assignment)?, oid::INT4))
    }

    /// `array[1][2]`; or a part of the array, if any subscript is a range: then a number `n` among
    /// them stands for `1:n`.
    pub(super) fn subscripts(&mut self, value: Typed, subscripts: &[Step]) -> Result<Typed> {
        let is_slice = is_slice(subscripts);
        let mut arguments = vec![value];
        arguments.extend(self.bounds(subscripts)?);
        match (subscripts.is_empty(), is_slice) {
            (true, _) => Ok(arguments.remove(0)),
            (false, true) => self.call("slice", arguments),
            (false, false) => self.call("subscript", arguments),
        }
    }

    /// The subscripts as arguments of a function: two for each if any is a range, else one.
    pub(super) fn bounds(&mut self, subscripts: &[Step]) -> Result<Vec<Typed>> {
        let is_slice = is_slice(subscripts);
        let constant = |value| Typed::new(Expr::Constant(value), oid::INT4);
        let mut arguments = Vec::new();
        for step in subscripts {
            match step {
                Step::Index(index) => {
                    arguments.extend(is_slice.then(|| constant(Datum::Int(1))));
                    arguments.push(self.subscript(index)?);
                }
                Step::Slice { lower, upper } => {
                    for (bound, open) in [lower, upper].into_iter().zip(OPEN_BOUNDS) {
                        arguments.push(match bound {
                            Some(bound) => self.subscript(bound)?,
                            None => constant(Datum::Int(open)),
                        });
                    }
                }
                Step::Field(_) | Step::AllFields => unreachable!("these are no subscripts"),
            }
        }
        Ok(arguments)
    }

    fn field(&mut self, value: Typed, written: &ast::Ident) -> Result<Typed> {
        self.note_field(written, value.data_type);
        let name = &written.value;
        let fields = self.fields_of(&value)?;
        let found = fields.as_ref().and_then(|fields| {
            let position = fields.iter().position(|(field, _)| field == name)?;
            Some((position, fields[position].1))
        });
        let Some((position, data_type)) = found else {
            let message = format!("could not identify column \"{name}\" in record data type");
            return refuse(state::UNDEFINED_COLUMN, message);
        };
        Ok(Typed { expr: Expr::Field(Box::new(value.expr), position), data_type })
    }

    /// Binds a query inside an expression. `kind` sees the types of its columns.
    pub(super) fn subquery(
        &mut self,
        query: &ast::Query,
        kind: impl FnOnce(&[DataType]) -> Result<SubqueryKind>,
    ) -> Result<(Expr, DataType)> {
        if self.calls.place == Place::ALONE {
            let message = format!("cannot use subquery in {}", Place::ALONE_NAME);
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        let (depth, reach) = (self.scopes.len(), std::mem::replace(&mut self.reach, usize::MAX));
        let bound = self.settled_query(query)?;
        let correlated = self.reach < depth;
        self.reach = self.reach.min(reach);
        let types: Vec<DataType> = bound.columns.iter().map(|column| column.data_type).collect();
        let kind = kind(&types)?;
        let single = matches!(kind, SubqueryKind::Scalar | SubqueryKind::Array(_));
        if single && types.len() != 1 {
            return refuse(state::SYNTAX_ERROR, "subquery must return only one column");
        }
        let first = types.first().copied().unwrap_or(DataType::TEXT);
        let id = self.take_result_id();
        let subquery = Subquery { id, plan: Arc::new(bound.node), correlated, kind };
        Ok((Expr::Subquery(Box::new(subquery)), first))
    }
}

/// The function that computes a prefix operator.
pub(super) fn prefix_function(symbol: &str) -> Option<&str> {
    Some(match symbol {
        "-" | "~" | "!!" => symbol,
        "|/" => "sqrt",
        "||/" => "cbrt",
        "@" => "abs",
        "@@" => "center",
        _ => return None,
    })
}

/// `ROW(…)`
pub(super) fn record_of(values: Vec<Typed>) -> Typed {
    let fields: Arc<[(String, DataType)]> = values
        .iter()
        .enumerate()
        .map(|(position, value)| (format!("f{}", position + 1), value.data_type.settled()))
        .collect();
    let values = values.into_iter().map(|value| value.expr).collect();
    Typed::new(Expr::Record { fields, values }, oid::RECORD)
}

/// The fields of what a function returns, if that is a record.
pub(super) fn set_fields(expr: &Expr) -> Option<Arc<[(String, DataType)]>> {
    match expr {
        Expr::Call(call) => crate::functions::record_fields(call.function.name, &call.signature),
        Expr::Program(call) => call.fields.clone(),
        Expr::Record { fields, .. } => Some(fields.clone()),
        // The row of a table that was joined.
        Expr::Case { otherwise, .. } => set_fields(otherwise),
        Expr::Let { operands, body } => match &**body {
            Expr::Case { otherwise, .. } if **otherwise == Expr::Operand(0) => {
                set_fields(&operands[0])
            }
            body => set_fields(body),
        },
        _ => None,
    }
}

fn is_record(kind: u32) -> bool {
    kind == oid::RECORD || category(kind) == 'C'
}

fn equals_one_of(value: &Expr, others: impl Iterator<Item = Expr>) -> Typed {
    let equal = others.map(|other| Expr::Compare {
        comparison: Comparison::Equal,
        left: Box::new(value.clone()),
        right: Box::new(other),
    });
    Typed::new(Expr::Or(equal.collect()), oid::BOOL)
}

fn equals_any(value: Expr, element: u32, values: Vec<Expr>) -> Expr {
    let array = match array_of(element) {
        Some(_) if values.iter().all(|value| matches!(value, Expr::Constant(_))) => {
            let constant =
                |value| if let Expr::Constant(value) = value { value } else { Datum::Null };
            Expr::Constant(Datum::array(element, values.into_iter().map(constant).collect()))
        }
        _ => Expr::Array { element, values },
    };
    let (value, array) = (Box::new(value), Box::new(array));
    Expr::Quantified { comparison: Comparison::Equal, quantifier: Quantifier::Any, value, array }
}

pub(super) fn negate(value: Typed) -> Typed {
    Typed::new(Expr::Not(Box::new(value.expr)), oid::BOOL)
}

fn negate_if(negated: bool) -> impl Fn(Typed) -> Typed {
    move |value| if negated { negate(value) } else { value }
}

fn literal(value: &Literal) -> Result<Typed> {
    let (value, kind) = match value {
        Literal::Null => (Datum::Null, oid::UNKNOWN),
        Literal::Bool(value) => (Datum::Bool(*value), oid::BOOL),
        Literal::Number(digits) => return number(digits),
        Literal::String(text) => (Datum::text(text), oid::UNKNOWN),
        Literal::Bits(digits) => (bits::read_text(digits)?, oid::BIT),
    };
    Ok(Typed::new(Expr::Constant(value), kind))
}

/// The first type that holds the number: integer, bigint or numeric.
fn number(digits: &str) -> Result<Typed> {
    if let Ok(value) = digits.parse::<i64>() {
        let kind = if i32::try_from(value).is_ok() { oid::INT4 } else { oid::INT8 };
        return Ok(Typed::new(Expr::Constant(Datum::Int(value)), kind));
    }
    let message = format!("invalid number \"{digits}\"");
    let value = Numeric::parse(digits).ok_or_else(|| Error::new(state::SYNTAX_ERROR, message))?;
    Ok(Typed::new(Expr::Constant(Datum::numeric(value?)), oid::NUMERIC))
}

/// Whether subscripts stand for a part of an array, not for an element.
pub(super) fn is_slice(subscripts: &[Step]) -> bool {
    subscripts.iter().any(|step| matches!(step, Step::Slice { .. }))
}

pub(super) fn is_subscript(step: &Step) -> bool {
    matches!(step, Step::Index(_) | Step::Slice { .. })
}

/// The name of a column that is written without a table.
pub(super) fn bare_name(ast: &Ast) -> Option<&str> {
    match &ast.kind {
        ExprKind::Column(name) if name.0.len() == 1 => Some(name.last()),
        _ => None,
    }
}

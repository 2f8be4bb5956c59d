//! Expressions: from the syntax tree to typed ones.

use std::sync::Arc;

use mutants::{Bug, planted};
use sql_types::error::{Error, state};
use sql_types::value::bits;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, array_of, category, element_of, is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::interval_text::{self, Range};
use sql_types::value::numeric::Numeric;
use sqlparser::ast::{
    self, AccessExpr, BinaryOperator, DateTimeField, Expr as Ast, Ident, InTarget, Subscript,
    TrimWhereField, UnaryOperator, Value,
};

use super::place::Place;
use super::{Binder, Typed};
use crate::limits;
use crate::names;
use crate::outcome::{Fail, Result, refuse};
use crate::parser::query_clauses;
use crate::plan::{Comparison, Expr, Quantifier, Subquery, SubqueryKind};

impl Binder<'_> {
    pub(crate) fn expression(&mut self, ast: &Ast) -> Result<Typed> {
        match ast {
            _ if self.is_repeatable_subquery(ast) => self.repeatable_subquery(ast),
            Ast::Nested(inner) => self.expression(inner),
            Ast::Value(value) => self.literal(&value.value),
            Ast::Identifier(name) if name.quote_style.is_none() => {
                match self.keyword(&name.value)? {
                    Some(typed) => Ok(typed),
                    None => self.identifier(std::slice::from_ref(name)),
                }
            }
            Ast::Identifier(name) => self.identifier(std::slice::from_ref(name)),
            Ast::CompoundIdentifier(names) => self.identifier(names),
            Ast::BinaryOp { op: BinaryOperator::And | BinaryOperator::Or, .. } => {
                self.connective(ast)
            }
            Ast::BinaryOp { .. } => self.operators(ast),
            Ast::UnaryOp { op, expr } => self.unary(op, expr),
            Ast::Function(function) => self.function(function),
            Ast::Cast { expr, data_type, format: None, .. } => self.cast(expr, data_type),
            Ast::TypedString(typed) => {
                let data_type = self.data_type(&typed.data_type)?;
                let value = self.literal(&typed.value.value)?;
                let expr = self.coerce(value, data_type, Strictness::Explicit)?;
                Ok(Typed { expr, data_type })
            }
            Ast::IsNull(value) => self.is_null(value),
            Ast::IsNotNull(value) => self.is_not_null(value),
            Ast::IsNormalized { expr, form, negated } => self.is_normalized(expr, *form, *negated),
            Ast::In { expr, target, negated, global: _ } => self.is_in(expr, target, *negated),
            Ast::Between { expr, negated, low, high } => self.between(expr, low, high, *negated),
            Ast::Like { negated, expr, pattern, escape_char, any: false } => {
                self.like("~~", expr, pattern, escape_char.as_deref(), *negated)
            }
            Ast::ILike { negated, expr, pattern, escape_char, any: false } => {
                self.like("~~*", expr, pattern, escape_char.as_deref(), *negated)
            }
            Ast::Like { negated, expr, pattern, escape_char: None, any: true } => {
                self.like_any(if *negated { "!~~" } else { "~~" }, expr, pattern)
            }
            Ast::ILike { negated, expr, pattern, escape_char: None, any: true } => {
                self.like_any(if *negated { "!~~*" } else { "~~*" }, expr, pattern)
            }
            Ast::SimilarTo { negated, expr, pattern, escape_char } => {
                self.like("similar_to", expr, pattern, escape_char.as_deref(), *negated)
            }
            Ast::AnyOp { left, compare_op, right, is_some: _ } => {
                self.quantified(left, compare_op, right, Quantifier::Any)
            }
            Ast::AllOp { left, compare_op, right } => {
                self.quantified(left, compare_op, right, Quantifier::All)
            }
            Ast::Case { operand, conditions, else_result, case_token: _, end_token: _ } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Ast::Exists { subquery, negated } => self.exists(subquery, *negated),
            Ast::Subquery(query) => {
                let (expr, data_type) = self.subquery(query, |_| Ok(SubqueryKind::Scalar))?;
                Ok(Typed { expr, data_type })
            }
            Ast::Array(array) => self.array(&array.elem),
            Ast::Tuple(values) => self.record(&values.iter().collect::<Vec<_>>()),
            Ast::Collate { expr, collation } => self.collate(expr, collation),
            Ast::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            _ => self.special_syntax(ast),
        }
    }

    /// Forms that the standard gives a syntax of their own, and PostgreSQL's functions behind them.
    fn special_syntax(&mut self, ast: &Ast) -> Result<Typed> {
        query_clauses::expression(ast)?;
        let field_name = |field: &DateTimeField| {
            let name = field.to_string().to_lowercase();
            Typed::new(Expr::Constant(Datum::text(name.trim_matches('\''))), oid::TEXT)
        };
        match ast {
            // The whole row.
            Ast::QualifiedWildcard(name, _) => {
                let names = names::parts(name).into_iter().map(|part| Ident::with_quote('"', part));
                let row = self.identifier(&names.collect::<Vec<_>>());
                row.map_err(|fail| match fail {
                    Fail::Error(error) if error.code == state::UNDEFINED_COLUMN => {
                        let message = format!("missing FROM-clause entry for table \"{name}\"");
                        Error::new(state::UNDEFINED_TABLE, message).into()
                    }
                    other => other,
                })
            }
            Ast::IsTrue(value) => self.is_bool(value, Datum::Bool(true)),
            Ast::IsNotTrue(value) => Ok(negate(self.is_bool(value, Datum::Bool(true))?)),
            Ast::IsFalse(value) => self.is_bool(value, Datum::Bool(false)),
            Ast::IsNotFalse(value) => Ok(negate(self.is_bool(value, Datum::Bool(false))?)),
            Ast::IsUnknown(value) => self.is_bool(value, Datum::Null),
            Ast::IsNotUnknown(value) => Ok(negate(self.is_bool(value, Datum::Null)?)),
            Ast::IsDistinctFrom(left, right) => self.is_distinct(left, right),
            Ast::IsNotDistinctFrom(left, right) => Ok(negate(self.is_distinct(left, right)?)),
            Ast::Extract { field, expr, syntax: _ } => {
                let value = self.expression(expr)?;
                self.call("extract", vec![field_name(field), value])
            }
            Ast::Ceil { expr, .. } => self.call_over("ceil", &[expr]),
            Ast::Floor { expr, .. } => self.call_over("floor", &[expr]),
            Ast::Position { expr, r#in } => self.call_over("strpos", &[r#in, expr]),
            Ast::Substring { expr, substring_from, substring_for, special: _, shorthand: _ } => {
                let mut arguments = vec![self.expression(expr)?];
                arguments.push(match substring_from {
                    Some(from) => self.expression(from)?,
                    None => Typed::new(Expr::Constant(Datum::Int(1)), oid::INT4),
                });
                if let Some(length) = substring_for {
                    arguments.push(self.expression(length)?);
                }
                self.call("substring", arguments)
            }
            Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
                let name = match trim_where {
                    Some(TrimWhereField::Leading) => "ltrim",
                    Some(TrimWhereField::Trailing) => "rtrim",
                    _ => "btrim",
                };
                let listed = trim_characters.as_ref().and_then(|characters| characters.first());
                let mut arguments = vec![self.expression(expr)?];
                if let Some(what) = trim_what.as_deref().or(listed) {
                    arguments.push(self.expression(what)?);
                }
                self.call(name, arguments)
            }
            Ast::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let mut arguments: Vec<&Ast> = vec![expr, overlay_what, overlay_from];
                arguments.extend(overlay_for.as_deref());
                self.call_over("overlay", &arguments)
            }
            Ast::AtTimeZone { timestamp, time_zone } => {
                self.call_over("timezone", &[time_zone, timestamp])
            }
            Ast::Interval(interval) => self.interval(interval),
            other => Err(Error::unsupported(format!("The expression {other}")).into()),
        }
    }

    pub(super) fn call_over(&mut self, name: &str, arguments: &[&Ast]) -> Result<Typed> {
        let arguments = arguments.iter().map(|argument| self.expression(argument));
        let arguments = arguments.collect::<Result<_>>()?;
        self.call(name, arguments)
    }

    fn literal(&mut self, value: &Value) -> Result<Typed> {
        let text = |text: &str| Typed::new(Expr::Constant(Datum::text(text)), oid::UNKNOWN);
        Ok(match value {
            Value::Null => Typed::new(Expr::Constant(Datum::Null), oid::UNKNOWN),
            Value::Boolean(value) => Typed::new(Expr::Constant(Datum::Bool(*value)), oid::BOOL),
            Value::Number(digits, _) => number(digits)?,
            Value::SingleQuotedString(value)
            | Value::EscapedStringLiteral(value)
            | Value::UnicodeStringLiteral(value)
            | Value::NationalStringLiteral(value) => text(value),
            Value::SingleQuotedByteStringLiteral(value) => {
                Typed::new(Expr::Constant(bits::read_text(value)?), oid::BIT)
            }
            Value::HexStringLiteral(value) => {
                Typed::new(Expr::Constant(bits::read_text(&format!("x{value}"))?), oid::BIT)
            }
            Value::DollarQuotedString(value) => text(&value.value),
            Value::Placeholder(name) => self.parameter(name)?,
            other => return Err(Error::unsupported(format!("The literal {other}")).into()),
        })
    }

    fn parameter(&mut self, name: &str) -> Result<Typed> {
        let number = name.strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok());
        let position = match number {
            Some(number) if (1..=limits::PARAMETERS).contains(&number) => number - 1,
            _ => {
                return refuse(state::UNDEFINED_PARAMETER, format!("there is no parameter {name}"));
            }
        };
        if self.visible_variables().is_some() {
            let message = format!("there is no parameter {name}");
            let found = self.numbered_argument(position);
            return Ok(found.ok_or_else(|| Error::new(state::UNDEFINED_PARAMETER, message))?);
        }
        if self.parameters.len() <= position {
            self.parameters.resize(position + 1, DataType::UNKNOWN);
        }
        Ok(Typed { expr: Expr::Parameter(position), data_type: self.parameters[position] })
    }

    /// Words that are functions without parentheses.
    pub(super) fn keyword(&mut self, word: &str) -> Result<Option<Typed>> {
        let name = match word.to_ascii_lowercase().as_str() {
            "current_date" => "current_date",
            "current_time" => "current_time",
            "current_timestamp" => "now",
            "localtimestamp" => "localtimestamp",
            "localtime" => "localtime",
            "current_user" | "user" | "current_role" => "current_user",
            "session_user" => "session_user",
            "current_catalog" => "current_database",
            "current_schema" => "current_schema",
            _ => return Ok(None),
        };
        self.call(name, Vec::new()).map(Some)
    }

    /// AND and OR. Chains are as long as clients make them, so they are no recursion.
    fn connective(&mut self, ast: &Ast) -> Result<Typed> {
        let Ast::BinaryOp { op, .. } = ast else { return self.expression(ast) };
        let (mut operands, mut rest) = (Vec::new(), ast);
        while let Ast::BinaryOp { left, op: next, right } = rest
            && next == op
        {
            operands.push(&**right);
            rest = left;
        }
        operands.push(rest);
        let name = if *op == BinaryOperator::And { "AND" } else { "OR" };
        let conditions = operands.into_iter().rev().map(|operand| self.condition(operand, name));
        let conditions = conditions.collect::<Result<Vec<Expr>>>()?;
        let expr = match op {
            BinaryOperator::And => Expr::And(conditions),
            _ => Expr::Or(conditions),
        };
        Ok(Typed::new(expr, oid::BOOL))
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

    fn unary(&mut self, operator: &UnaryOperator, ast: &Ast) -> Result<Typed> {
        let name = match operator {
            UnaryOperator::Not => {
                return Ok(negate(Typed::new(self.condition(ast, "NOT")?, oid::BOOL)));
            }
            UnaryOperator::Plus => return self.expression(ast),
            // `-2 ^ 2` is 4: the sign belongs to the first number.
            UnaryOperator::Minus if is_power(ast) => return self.expression(&with_minus(ast)),
            UnaryOperator::Minus => {
                // The least integers have no positive counterpart.
                if let Ast::Value(value) = ast
                    && let Value::Number(digits, _) = &value.value
                {
                    return number(&format!("-{digits}"));
                }
                "-"
            }
            UnaryOperator::BitwiseNot => "~",
            UnaryOperator::PGSquareRoot => "sqrt",
            UnaryOperator::PGCubeRoot => "cbrt",
            UnaryOperator::PGAbs => "abs",
            UnaryOperator::DoubleAt => "center",
            UnaryOperator::PGPrefixFactorial => "!!",
            other => return Err(Error::unsupported(format!("The operator {other}")).into()),
        };
        self.call_over(name, &[ast])
    }

    fn cast(&mut self, ast: &Ast, data_type: &ast::DataType) -> Result<Typed> {
        let (data_type, domain) = self.type_with_domain(data_type)?;
        // An empty or untyped ARRAY[…] takes its type from the cast.
        if let (Ast::Array(array), Some(element)) = (ast, element_of(data_type.oid)) {
            let element = DataType::new(element, data_type.modifier);
            if !array.elem.iter().any(|value| matches!(value, Ast::Array(_))) {
                let values = array.elem.iter().map(|value| self.expression(value));
                let values = values.collect::<Result<Vec<Typed>>>()?;
                let data_type = self.result_type(data_type, &values)?;
                let values = values
                    .into_iter()
                    .map(|value| self.coerce(value, element, Strictness::Explicit));
                let values = values.collect::<Result<_>>()?;
                return Ok(Typed { expr: Expr::Array { element: element.oid, values }, data_type });
            }
        }
        let value = self.expression(ast)?;
        let result = self.result_type(data_type, std::slice::from_ref(&value))?;
        let expr = self.coerce(value, data_type, Strictness::Explicit)?;
        let expr = match domain {
            Some(domain) => crate::functions::domain::checked(expr, data_type, domain),
            None => expr,
        };
        Ok(Typed { expr, data_type: result })
    }

    fn is_null(&mut self, ast: &Ast) -> Result<Typed> {
        let value = self.expression(ast)?;
        if is_record(value.data_type.oid) {
            return self.call("has_only_nulls", vec![value]);
        }
        Ok(Typed::new(Expr::IsNull(Box::new(value.expr)), oid::BOOL))
    }

    fn is_normalized(
        &mut self,
        text: &Ast,
        form: Option<ast::NormalizationForm>,
        negated: bool,
    ) -> Result<Typed> {
        let mut arguments = vec![self.expression(text)?];
        let form = form.map(|form| Expr::Constant(Datum::text(form.to_string())));
        arguments.extend(form.map(|form| Typed::new(form, oid::TEXT)));
        let found = self.call("is_normalized", arguments)?;
        Ok(if negated { negate(found) } else { found })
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
        let (left, right) = self.comparable(sides)?;
        Ok(Typed::new(Expr::IsDistinct(Box::new(left), Box::new(right)), oid::BOOL))
    }

    fn exists(&mut self, query: &ast::Query, negated: bool) -> Result<Typed> {
        let (exists, _) = self.subquery(query, |_| Ok(SubqueryKind::Exists))?;
        let exists = Typed::new(exists, oid::BOOL);
        Ok(if negated { negate(exists) } else { exists })
    }

    fn is_in(&mut self, value: &Ast, target: &InTarget, negated: bool) -> Result<Typed> {
        let found = match target {
            InTarget::Subquery(query) => {
                self.compare_with_query(value, query, Comparison::Equal, Quantifier::Any)?
            }
            InTarget::List(list) => self.in_list(value, list)?,
            other => return Err(Error::unsupported(format!("IN {other}")).into()),
        };
        Ok(if negated { negate(found) } else { found })
    }

    fn in_list(&mut self, value: &Ast, list: &[Ast]) -> Result<Typed> {
        if super::operator::written_row(value).is_some() {
            let equal = list.iter().map(|other| self.compare(Comparison::Equal, value, other));
            let equal = equal.map(|equal| Ok(equal?.expr)).collect::<Result<_>>()?;
            return Ok(Typed::new(Expr::Or(equal), oid::BOOL));
        }
        let mut all = vec![self.expression(value)?];
        for other in list {
            all.push(self.expression(other)?);
        }
        let has = |kind| all.iter().any(|value| value.data_type.oid == kind);
        if has(oid::BPCHAR) && !has(oid::TEXT) {
            all = all.into_iter().map(super::operator::as_char).collect();
        } else if has(oid::FLOAT4) && !has(oid::FLOAT8) {
            all = self.beside_reals(all)?;
        }
        let integer = is_integer(all[0].data_type.oid).then(|| all[0].expr.clone());
        let (mut all, common) = self.unify(all, "IN")?;
        // Integers compare as they are, and an index has them so.
        let value = all.remove(0);
        let value = Box::new(integer.filter(|_| is_integer(common.oid)).unwrap_or(value));
        // An array of arrays would be one array with more dimensions.
        if element_of(common.oid).is_some() && !planted(Bug::InListOfArraysJoined) {
            let equal = all.into_iter().map(|other| Expr::Compare {
                comparison: Comparison::Equal,
                left: value.clone(),
                right: Box::new(other),
            });
            return Ok(Typed::new(Expr::Or(equal.collect()), oid::BOOL));
        }
        let array = match array_of(common.oid) {
            Some(_) if all.iter_mut().all(|value| matches!(value, Expr::Constant(_))) => {
                let constant =
                    |value| if let Expr::Constant(value) = value { value } else { Datum::Null };
                Expr::Constant(Datum::array(common.oid, all.into_iter().map(constant).collect()))
            }
            _ => Expr::Array { element: common.oid, values: all },
        };
        let quantified = Expr::Quantified {
            comparison: Comparison::Equal,
            quantifier: Quantifier::Any,
            value,
            array: Box::new(array),
        };
        Ok(Typed::new(quantified, oid::BOOL))
    }

    /// The value and the list of an IN with a `real`. PostgreSQL rounds a list of several constants
    /// to that type, and compares all other numbers with it as `double precision`.
    fn beside_reals(&mut self, all: Vec<Typed>) -> Result<Vec<Typed>> {
        let is_real = |one: &Typed| one.data_type.oid == oid::FLOAT4;
        let is_constant = |one: &Typed| one.expr.columns().is_empty();
        let constants = || all[1..].iter().filter(|one| is_constant(one));
        let rounds = constants().count() > 1 && constants().chain(&all[..1]).any(is_real);
        let widens = |place: usize, one: &Typed| {
            let is_exact = category(one.data_type.oid) == 'N' && !is_real(one);
            is_exact && !(rounds && place > 0 && is_constant(one))
        };
        let is_number =
            |one: &Typed| category(one.data_type.oid) == 'N' || one.data_type.oid == oid::UNKNOWN;
        if !all.iter().all(is_number) || !all.iter().enumerate().any(|(at, one)| widens(at, one)) {
            return Ok(all);
        }
        let first = all[0].data_type.oid;
        let widened = |(place, mut one): (usize, Typed)| {
            // A literal takes the type of the value, unless it is in a rounded list.
            if one.data_type.oid == oid::UNKNOWN && !rounds && first != oid::UNKNOWN {
                let expr = self.coerce(one, DataType::plain(first), Strictness::Implicit)?;
                one = Typed::new(expr, first);
            }
            let kind = if widens(place, &one) { oid::FLOAT8 } else { oid::FLOAT4 };
            // A real is held as a double, so its column needs no cast and keeps its index.
            let expr = self.coerce(one, DataType::plain(kind), Strictness::Implicit)?;
            Ok(Typed::new(expr, oid::FLOAT8))
        };
        all.into_iter().enumerate().map(widened).collect()
    }

    fn between(&mut self, value: &Ast, low: &Ast, high: &Ast, negated: bool) -> Result<Typed> {
        if let Ast::Function(function) = low
            && names::parts(&function.name) == [crate::parser::SYMMETRIC]
            && let Some(&[low]) = super::function_call::plain_arguments(function).as_deref()
        {
            let both = [(low, high), (high, low)];
            let either = both.map(|(low, high)| Ok(self.between(value, low, high, false)?.expr));
            let either = either.into_iter().collect::<Result<Vec<Expr>>>()?;
            let between = Typed::new(Expr::Or(either), oid::BOOL);
            return Ok(if negated { negate(between) } else { between });
        }
        let above = self.compare(Comparison::GreaterOrEqual, value, low)?.expr;
        let below = self.compare(Comparison::LessOrEqual, value, high)?.expr;
        let between = Typed::new(Expr::And(vec![above, below]), oid::BOOL);
        Ok(if negated { negate(between) } else { between })
    }

    fn like(
        &mut self,
        name: &str,
        value: &Ast,
        pattern: &Ast,
        escape: Option<&Ast>,
        negated: bool,
    ) -> Result<Typed> {
        let mut pattern = self.expression(pattern)?;
        if let Some(escape) = escape {
            let escape = self.expression(escape)?;
            pattern = self.call("like_escape", vec![pattern, escape])?;
        }
        let value = self.expression(value)?;
        let found = self.call(name, vec![value, pattern])?;
        Ok(if negated { negate(found) } else { found })
    }

    fn case(
        &mut self,
        operand: Option<&Ast>,
        conditions: &[ast::CaseWhen],
        otherwise: Option<&Ast>,
    ) -> Result<Typed> {
        let (mut whens, mut results) = (Vec::new(), Vec::new());
        for branch in conditions {
            whens.push(match operand {
                Some(operand) => self.compare(Comparison::Equal, operand, &branch.condition)?.expr,
                None => self.condition(&branch.condition, "CASE/WHEN")?,
            });
            results.push(self.expression(&branch.result)?);
        }
        results.push(match otherwise {
            Some(otherwise) => self.expression(otherwise)?,
            None => Typed::new(Expr::Constant(Datum::Null), oid::UNKNOWN),
        });
        let (mut results, data_type) = self.unify(results, "CASE")?;
        let otherwise = Box::new(results.pop().unwrap_or(Expr::Constant(Datum::Null)));
        let branches = whens.into_iter().zip(results).collect();
        Ok(Typed { expr: Expr::Case { branches, otherwise }, data_type })
    }

    fn array(&mut self, elements: &[Ast]) -> Result<Typed> {
        let values = elements.iter().map(|element| self.expression(element));
        let values = values.collect::<Result<_>>()?;
        let (values, element) = self.unify(values, "ARRAY")?;
        let nested = element_of(element.oid);
        let array = nested.map(|_| element.oid).or_else(|| array_of(element.oid));
        let array = array.ok_or_else(|| Error::unsupported("An array of this type"))?;
        let data_type = DataType::plain(array).collated(element.collation);
        let element = nested.unwrap_or(element.oid);
        Ok(Typed { expr: Expr::Array { element, values }, data_type })
    }

    pub(super) fn record(&mut self, values: &[&Ast]) -> Result<Typed> {
        let values = self.row_values(values)?;
        let fields: Arc<[(String, DataType)]> = values
            .iter()
            .enumerate()
            .map(|(position, value)| (format!("f{}", position + 1), value.data_type.settled()))
            .collect();
        let values = values.into_iter().map(|value| value.expr).collect();
        Ok(Typed::new(Expr::Record { fields, values }, oid::RECORD))
    }

    /// The values of a row, with the columns of `t.*` among them.
    fn row_values(&mut self, values: &[&Ast]) -> Result<Vec<Typed>> {
        let mut all = Vec::with_capacity(values.len());
        for ast in values {
            let value = self.expression(ast)?;
            let fields = match ast {
                Ast::QualifiedWildcard(..) => self.fields_of(&value)?,
                _ => None,
            };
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
    fn access(&mut self, root: &Ast, chain: &[AccessExpr]) -> Result<Typed> {
        let (mut value, mut chain) = match self.qualified_column(root, chain)? {
            Some((column, rest)) => (column, rest),
            None => (self.expression(root)?, chain),
        };
        while let [access, rest @ ..] = chain {
            // All subscripts of an array belong together.
            let subscripts =
                chain.iter().take_while(|access| matches!(access, AccessExpr::Subscript(_)));
            let count = subscripts.count();
            if count > 0 && element_of(value.data_type.oid).is_some() {
                value = self.subscripts(value, &chain[..count])?;
                chain = &chain[count..];
                continue;
            }
            chain = rest;
            value = match access {
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let index = self.expression(index)?;
                    self.call("subscript", vec![value, index])?
                }
                AccessExpr::Dot(Ast::Identifier(name)) => {
                    self.field(value, &names::folded(name))?
                }
                other => return Err(Error::unsupported(format!("The access {other}")).into()),
            };
        }
        Ok(value)
    }

    /// In `t.a[1]`, the first name is a table's, also if a column has the same one.
    fn qualified_column<'a>(
        &mut self,
        root: &Ast,
        chain: &'a [AccessExpr],
    ) -> Result<Option<(Typed, &'a [AccessExpr])>> {
        let Ast::Identifier(first) = root else { return Ok(None) };
        let further = chain.iter().map_while(|access| match access {
            AccessExpr::Dot(Ast::Identifier(name)) => Some(name),
            _ => None,
        });
        let names: Vec<ast::Ident> = std::iter::once(first).chain(further).cloned().collect();
        match self.identifier(&names) {
            Ok(column) => Ok(Some((column, &chain[names.len() - 1..]))),
            // The field of a record.
            Err(Fail::Error(_)) => Ok(None),
            Err(pause) => Err(pause),
        }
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
    pub(super) fn subscripts(&mut self, value: Typed, subscripts: &[AccessExpr]) -> Result<Typed> {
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
    pub(super) fn bounds(&mut self, subscripts: &[AccessExpr]) -> Result<Vec<Typed>> {
        let is_slice = is_slice(subscripts);
        let constant = |value| Typed::new(Expr::Constant(value), oid::INT4);
        let mut arguments = Vec::new();
        for access in subscripts {
            match access {
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    arguments.extend(is_slice.then(|| constant(Datum::Int(1))));
                    arguments.push(self.subscript(index)?);
                }
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => {
                    for bound in [lower_bound, upper_bound] {
                        arguments.push(match bound {
                            Some(bound) => self.subscript(bound)?,
                            None => constant(Datum::Null),
                        });
                    }
                }
                other => return Err(Error::unsupported(format!("The access {other}")).into()),
            }
        }
        Ok(arguments)
    }

    fn field(&mut self, value: Typed, name: &str) -> Result<Typed> {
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

    fn interval(&mut self, interval: &ast::Interval) -> Result<Typed> {
        let text = match &*interval.value {
            Ast::Value(value) => match &value.value {
                Value::SingleQuotedString(text) | Value::Number(text, _) => text.clone(),
                other => other.to_string(),
            },
            other => return Err(Error::unsupported(format!("INTERVAL {other}")).into()),
        };
        let name = |field: &Option<DateTimeField>| {
            field.as_ref().map(|field| field.to_string().to_lowercase())
        };
        let (first, last) = (name(&interval.leading_field), name(&interval.last_field));
        let precision = interval.fractional_seconds_precision.or(interval.leading_precision);
        let range = Range::new(first.as_deref(), last.as_deref(), precision);
        let value = interval_text::read(&text, range, self.context.forms().style.interval_style)?;
        let data_type = DataType::new(oid::INTERVAL, range.modifier());
        Ok(Typed { expr: Expr::Constant(Datum::Interval(value)), data_type })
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

/// The fields of what a function returns, if that is a record.
pub(super) fn set_fields(expr: &Expr) -> Option<Arc<[(String, DataType)]>> {
    match expr {
        Expr::Call(call) => crate::functions::record_fields(call.function.name, &call.signature),
        Expr::Program(call) => call.fields.clone(),
        Expr::Record { fields, .. } => Some(fields.clone()),
        // The row of a table that was joined.
        Expr::Case { otherwise, .. } => set_fields(otherwise),
        _ => None,
    }
}

fn is_record(kind: u32) -> bool {
    kind == oid::RECORD || category(kind) == 'C'
}

fn is_power(ast: &Ast) -> bool {
    matches!(ast, Ast::BinaryOp { op: BinaryOperator::PGExp, .. })
}

/// Gives the first operand of a chain of `^` a minus.
fn with_minus(ast: &Ast) -> Ast {
    match ast {
        Ast::BinaryOp { left, op: BinaryOperator::PGExp, right } => Ast::BinaryOp {
            left: Box::new(with_minus(left)),
            op: BinaryOperator::PGExp,
            right: right.clone(),
        },
        other => Ast::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(other.clone()) },
    }
}

pub(super) fn negate(value: Typed) -> Typed {
    Typed::new(Expr::Not(Box::new(value.expr)), oid::BOOL)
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
pub(super) fn is_slice(subscripts: &[AccessExpr]) -> bool {
    let is_range = |one: &AccessExpr| matches!(one, AccessExpr::Subscript(Subscript::Slice { .. }));
    subscripts.iter().any(is_range)
}

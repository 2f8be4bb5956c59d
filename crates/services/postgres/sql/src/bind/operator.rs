//! Operators: comparisons, and functions that are written between their arguments.

use sql_syntax::tree::{self as ast, Expr as Ast, ExprKind};
use sql_types::error::{Error, state};
use sql_types::geometry::is_geometric;
use sql_types::ltree::functions::SUBTREE_END;
use sql_types::value::cast::{Strictness, names_object};
use sql_types::value::data_type::{
    DataType, array_of, category, display_name, element_of, is_integer, oid,
};
use sql_types::value::datum::Datum;
use sql_types::value::datum::padded::loses_length;
use sql_types::vector::is_vector;

use super::data_types::without_padding;
use super::expression::negate;
use super::{Binder, Typed};
use crate::functions;
use crate::functions::TextOrder;
use crate::functions::quantified::{FOR_ALL, FOR_ANY};
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::plan::{Comparison, Expr, Quantifier, SubqueryKind};

pub(super) fn comparison_named(symbol: &str) -> Option<Comparison> {
    Some(match symbol {
        "=" => Comparison::Equal,
        "<>" => Comparison::NotEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

fn comparison_symbol(comparison: Comparison) -> &'static str {
    match comparison {
        Comparison::Equal => "=",
        Comparison::NotEqual => "<>",
        Comparison::Less => "<",
        Comparison::LessOrEqual => "<=",
        Comparison::Greater => ">",
        Comparison::GreaterOrEqual => ">=",
    }
}

/// The operator that is computed, and whether its result is negated.
pub(super) fn without_negation(symbol: &str) -> (&str, bool) {
    match symbol {
        "!~" => ("~", true),
        "!~*" => ("~*", true),
        "!~~" => ("~~", true),
        "!~~*" => ("~~*", true),
        other => (other, false),
    }
}

/// Whether a value may be a negative integer that stands for a large oid beside it.
fn wraps_into(value: &Typed, other: u32) -> bool {
    names_object(other)
        && value.data_type.oid == oid::INT4
        && !matches!(value.expr, Expr::Constant(Datum::Int(0..)))
}

pub(super) fn has_order(kind: &DataType) -> bool {
    !matches!(
        kind.oid,
        oid::JSON
            | oid::JSONPATH
            | oid::PG_SNAPSHOT
            | oid::TXID_SNAPSHOT
            | oid::POINT
            | oid::LQUERY
            | oid::LTXTQUERY
    )
}

/// The operators of LIKE and of regular expressions.
const PATTERN_OPERATORS: [&str; 8] = ["~", "~*", "!~", "!~*", "~~", "~~*", "!~~", "!~~*"];

impl From<ast::Quantifier> for Quantifier {
    fn from(quantifier: ast::Quantifier) -> Self {
        match quantifier {
            ast::Quantifier::Any => Self::Any,
            ast::Quantifier::All => Self::All,
        }
    }
}

fn no_operator(left: &str, symbol: &str, right: &str) -> Error {
    let message = format!("operator does not exist: {left} {symbol} {right}");
    Error::new(state::UNDEFINED_FUNCTION, message).hint(
        "No operator matches the given name and argument types. You might need to add explicit \
         type casts.",
    )
}

/// The values of `(a, b)` and `ROW(a, b)`.
pub(super) fn written_row(ast: &Ast) -> Option<&[Ast]> {
    match &ast.kind {
        ExprKind::Row { fields, .. } => Some(fields),
        _ => None,
    }
}

/// A `varchar`, or an array of them, beside a `char(n)`: blanks at the end count for neither side.
pub(super) fn as_char(side: Typed) -> Typed {
    let from = side.data_type;
    let to = match (from.oid, element_of(from.oid), array_of(oid::BPCHAR)) {
        (oid::VARCHAR, ..) => DataType::plain(oid::BPCHAR),
        (_, Some(oid::VARCHAR), Some(array)) => DataType::plain(array),
        _ => return side,
    };
    let expr = Expr::Cast { value: Box::new(side.expr), from, to, how: Strictness::Implicit };
    Typed { expr, data_type: to.collated(from.collation) }
}

impl Binder<'_> {
    /// A chain such as `a || b || c`, from left to right.
    pub(super) fn operators(&mut self, ast: &Ast) -> Result<Typed> {
        let (mut steps, mut first) = (Vec::new(), ast);
        while let ExprKind::Binary { left, operator, right } = &first.kind {
            match comparison_named(&operator.symbol) {
                // A comparison looks at both sides as they are written.
                Some(comparison) if steps.is_empty() => {
                    return self.compare(comparison, left, right);
                }
                Some(_) => break,
                None => steps.push((first, &operator.symbol, right)),
            }
            first = left;
        }
        if steps.len() > limits::NESTED_OPERATORS {
            return refuse(state::TOO_COMPLEX, "the statement chains too many operators");
        }
        let mut value = self.expression(first)?;
        for (step, symbol, right) in steps.into_iter().rev() {
            let right = self.expression(right)?;
            value = self.operator(symbol, value, right)?;
            if !std::ptr::eq(step, ast) {
                self.note_expression(step, &value);
            }
        }
        Ok(value)
    }

    pub(super) fn operator(&mut self, symbol: &str, left: Typed, right: Typed) -> Result<Typed> {
        let (symbol, negated) = without_negation(symbol);
        let found = self.call_operator(symbol, left, right)?;
        Ok(if negated { negate(found) } else { found })
    }

    pub(super) fn call_operator(
        &mut self,
        symbol: &str,
        left: Typed,
        right: Typed,
    ) -> Result<Typed> {
        let mut types = [left.data_type, right.data_type];
        // A literal is first taken for the type of the other side.
        let known = match types.map(|kind| kind.oid) {
            [oid::UNKNOWN, other] if other != oid::UNKNOWN => Some(types[1]),
            [other, oid::UNKNOWN] if other != oid::UNKNOWN => Some(types[0]),
            _ => None,
        };
        if let Some(known) = known
            && functions::takes_two(symbol, known)
        {
            // A vector may have other dimensions than the one beside it.
            types = [if is_vector(known.oid) { DataType::plain(known.oid) } else { known }; 2];
        }
        if types == [DataType::UNKNOWN; 2] && "+-*/%^&|#".contains(symbol) {
            let message = format!("operator is not unique: unknown {symbol} unknown");
            return Err(Error::new(state::AMBIGUOUS_FUNCTION, message)
                .hint("You might need to add explicit type casts.")
                .into());
        }
        let is_plain = |side: &Typed| {
            side.expr.children().is_empty() && !side.expr.has_subquery() && !side.expr.is_volatile()
        };
        if types.map(|kind| kind.oid) == [oid::LTREE; 2] && is_plain(&left) && is_plain(&right) {
            match symbol {
                "<@" => return self.in_subtree(left, right),
                "@>" => return self.in_subtree(right, left),
                _ => {}
            }
        }
        match functions::resolve(symbol, &types) {
            Ok((function, signature)) => self.call_function(function, signature, vec![left, right]),
            Err(_) => {
                let [left, right] = types.map(|kind| self.context.type_name(kind));
                let message = format!("operator does not exist: {left} {symbol} {right}");
                Err(Error::new(state::UNDEFINED_FUNCTION, message)
                    .hint(
                        "No operator matches the given name and argument types. You might need to \
                         add explicit type casts.",
                    )
                    .into())
            }
        }
    }

    /// `path <@ root` as a range of paths, which an index can serve.
    fn in_subtree(&mut self, path: Typed, root: Typed) -> Result<Typed> {
        let end = self.call(SUBTREE_END, vec![root.clone()])?;
        let from = self.compare_typed(Comparison::GreaterOrEqual, path.clone(), root)?;
        let to = self.compare_typed(Comparison::Less, path, end)?;
        Ok(Typed::new(Expr::And(vec![from.expr, to.expr]), oid::BOOL))
    }

    pub(super) fn compare_typed(
        &mut self,
        comparison: Comparison,
        mut left: Typed,
        right: Typed,
    ) -> Result<Typed> {
        if is_geometric(left.data_type.oid) || is_geometric(right.data_type.oid) {
            return self.call_operator(comparison_symbol(comparison), left, right);
        }
        // The number of a transaction equals a number, and has no order.
        if left.data_type.oid == oid::XID
            && is_integer(right.data_type.oid)
            && matches!(comparison, Comparison::Equal | Comparison::NotEqual)
        {
            left.data_type = DataType::INT8;
        }
        let (left, right) =
            self.compared(comparison, [left, right]).map_err(|fail| match fail {
                crate::outcome::Fail::Error(mut error)
                    if error.code == state::UNDEFINED_FUNCTION =>
                {
                    let symbol = comparison_symbol(comparison);
                    error.message = error.message.replacen(" = ", &format!(" {symbol} "), 1);
                    (*error).into()
                }
                other => other,
            })?;
        let compare = Expr::Compare { comparison, left: Box::new(left), right: Box::new(right) };
        Ok(Typed::new(compare, oid::BOOL))
    }

    /// As [`Self::comparable`], in the order of their collation.
    pub(super) fn compared(
        &mut self,
        comparison: Comparison,
        mut sides: [Typed; 2],
    ) -> Result<(Expr, Expr)> {
        if comparison == Comparison::Equal {
            self.round_beside_floats(&mut sides)?;
        }
        let order = self.order_for(comparison, &sides)?;
        let (left, right) = self.comparable(sides)?;
        Ok((order.key(left), order.key(right)))
    }

    /// Several exact numbers equal the same float, and a join finds only one key for each value.
    fn round_beside_floats(&mut self, sides: &mut [Typed; 2]) -> Result<()> {
        let is_exact = |at: &usize| {
            matches!(sides[*at].data_type.oid, oid::INT8 | oid::NUMERIC)
                && matches!(sides[1 - at].data_type.oid, oid::FLOAT4 | oid::FLOAT8)
                && sides.iter().all(|side| !side.expr.is_fixed() || side.expr.refers_outside())
        };
        if let Some(at) = (0..2).find(is_exact) {
            let float = DataType::plain(oid::FLOAT8);
            let rounded = self.coerce(sides[at].clone(), float, Strictness::Implicit)?;
            sides[at] = Typed::new(rounded, oid::FLOAT8);
        }
        Ok(())
    }

    /// Texts are equal if their bytes are, unless their collation is nondeterministic.
    fn order_for(&mut self, comparison: Comparison, sides: &[Typed; 2]) -> Result<TextOrder> {
        match comparison {
            Comparison::Equal | Comparison::NotEqual => {
                self.derived(sides)?;
                self.equality_of_values(sides)
            }
            _ => self.order_of(sides),
        }
    }

    /// Brings both sides into a form in which they compare.
    fn comparable(&mut self, sides: [Typed; 2]) -> Result<(Expr, Expr)> {
        let types = sides.each_ref().map(|side| side.data_type);
        let kinds = types.map(|kind| category(kind.oid));
        let all_known = types.iter().all(|kind| kind.oid != oid::UNKNOWN);
        // What was stored while they were compared stays.
        if !types.iter().all(has_order) && !self.is_kept && self.views == 0 {
            let [left, right] = types.map(|kind| self.context.type_name(kind));
            return Err(no_operator(&left, "=", &right).into());
        }
        if let Some(at) = (0..2).find(|at| wraps_into(&sides[1 - at], types[*at].oid)) {
            let mut sides = sides;
            let integer = sides[1 - at].clone();
            sides[1 - at].expr =
                self.coerce(integer, DataType::plain(oid::OID), Strictness::Implicit)?;
            let [left, right] = sides;
            return Ok((left.expr, right.expr));
        }
        if types[0].oid != types[1].oid && !self.is_kept && self.views == 0 {
            functions::similar_records::check_row_types(types, self.context)?;
        }
        let is_record_variable = |side: &Typed| {
            side.data_type.oid == oid::RECORD && matches!(side.expr, Expr::Parameter(_))
        };
        if self.visible_variables().is_some() && sides.iter().all(is_record_variable) {
            let [left, right] = sides.map(|side| side.expr);
            return Ok((functions::similar_records::checked(left, right.clone()), right));
        }
        if all_known && (types[0].oid == types[1].oid || kinds == ['N', 'N']) {
            // Numbers compare as they are.
            let [left, right] = sides;
            return Ok((left.expr, right.expr));
        }
        if matches!(
            types.map(|kind| kind.oid),
            [oid::BPCHAR, oid::VARCHAR] | [oid::VARCHAR, oid::BPCHAR]
        ) {
            let [left, right] = sides.map(|side| as_char(side).expr);
            return Ok((left, right));
        }
        let textual =
            |kind: DataType| matches!(category(kind.oid), 'S' | 'Z') && kind.oid != oid::CITEXT;
        if all_known && textual(types[0]) && textual(types[1]) {
            let [left, right] = sides;
            return Ok((left.expr, right.expr));
        }
        let common = Self::common_type(&types, "comparison").map_err(|_| {
            let [left, right] = types.map(|kind| self.context.type_name(kind));
            no_operator(&left, "=", &right)
        })?;
        let common = DataType::plain(common.oid);
        let [left, right] = sides;
        let left = without_padding(self.coerce(left, common, Strictness::Implicit)?);
        Ok((left, without_padding(self.coerce(right, common, Strictness::Implicit)?)))
    }

    /// `value op ANY (array)` and `value op ALL (array)`.
    pub(super) fn quantified_array(
        &mut self,
        value: &Ast,
        symbol: &str,
        quantifier: Quantifier,
        array: &Ast,
    ) -> Result<Typed> {
        let sides = [self.expression(value)?, self.expression(array)?];
        let Some(comparison) = comparison_named(symbol) else {
            let [value, array] = sides;
            return self.quantified_function(symbol, value, array, quantifier);
        };
        let order = self.order_for(comparison, &sides)?;
        let [value, array] = sides;
        let (value, array) = self.with_array(value, array)?;
        let (value, array) = (Box::new(order.key(value)), Box::new(order.key(array)));
        Ok(Typed::new(Expr::Quantified { comparison, quantifier, value, array }, oid::BOOL))
    }

    /// The same over a query. Other operators than comparisons get its rows as an array.
    pub(super) fn quantified_query(
        &mut self,
        value: &Ast,
        symbol: &str,
        quantifier: Quantifier,
        query: &ast::Query,
    ) -> Result<Typed> {
        if let Some(comparison) = comparison_named(symbol) {
            return self.compare_with_query(value, query, comparison, quantifier);
        }
        let (value, array) = (self.expression(value)?, self.array_of_query(query)?);
        self.quantified_function(symbol, value, array, quantifier)
    }

    fn with_array(&mut self, value: Typed, array: Typed) -> Result<(Expr, Expr)> {
        let element = match element_of(array.data_type.oid) {
            Some(element) => element,
            None if array.data_type.oid == oid::UNKNOWN => match value.data_type.oid {
                oid::UNKNOWN => oid::TEXT,
                known => known,
            },
            None => {
                let message = "op ANY/ALL (array) requires array on right side";
                return refuse(state::WRONG_OBJECT_TYPE, message);
            }
        };
        let both = [value.data_type, DataType::plain(element)];
        if matches!(
            both.map(|kind| kind.oid),
            [oid::BPCHAR, oid::VARCHAR] | [oid::VARCHAR, oid::BPCHAR]
        ) {
            return Ok((as_char(value).expr, as_char(array).expr));
        }
        let is_folded = both.iter().any(|kind| kind.oid == oid::CITEXT);
        let common = match both.map(|kind| category(kind.oid)) {
            _ if is_folded => Self::common_type(&both, "ANY")?.oid,
            _ if names_object(both[0].oid) && element == oid::INT4 => oid::OID,
            // Numbers and texts compare as they are.
            ['N', 'N'] | ['S' | 'Z', 'S' | 'Z'] => element,
            _ => Self::common_type(&both, "ANY")?.oid,
        };
        let array_type = DataType::plain(array_of(common).unwrap_or(array.data_type.oid));
        let array = match loses_length(array.data_type, array_type) {
            true => array.expr,
            false => self.coerce(array, array_type, Strictness::Explicit)?,
        };
        let as_is = !is_folded
            && matches!(both.map(|kind| category(kind.oid)), ['N', 'N'] | ['S' | 'Z', 'S' | 'Z']);
        let value = match as_is {
            true => value.expr,
            false => self.coerce(value, DataType::plain(common), Strictness::Implicit)?,
        };
        Ok((without_padding(value), array))
    }

    /// `path <@ ANY (array)` and its like.
    fn quantified_operator(
        &mut self,
        symbol: &str,
        value: Typed,
        array: Typed,
        quantifier: Quantifier,
    ) -> Result<Typed> {
        let no_array = || {
            Error::new(state::WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires array on right side")
        };
        let element = match array.data_type.oid {
            oid::UNKNOWN => functions::literal_beside(symbol, value.data_type),
            known => DataType::plain(element_of(known).ok_or_else(no_array)?),
        };
        let left = match value.data_type {
            unknown if unknown == DataType::UNKNOWN => functions::literal_before(symbol, element),
            known => known,
        };
        let missing = |_| no_operator(&display_name(left), symbol, &display_name(element));
        let (_, mut signature) = functions::resolve(symbol, &[left, element]).map_err(missing)?;
        if signature.result != DataType::BOOL {
            return refuse(
                state::WRONG_OBJECT_TYPE,
                "op ANY/ALL (array) requires operator to yield boolean",
            );
        }
        let elements = array_of(signature.arguments[1].oid).ok_or_else(no_array)?;
        signature.arguments =
            vec![DataType::TEXT, signature.arguments[0], DataType::plain(elements)];
        let symbol = Typed::new(Expr::Constant(Datum::text(symbol)), oid::TEXT);
        let function = if quantifier == Quantifier::Any { &FOR_ANY } else { &FOR_ALL };
        self.call_function(function, signature, vec![symbol, value, array])
    }

    /// `name LIKE ANY (array)`: as a query over the array's elements.
    fn quantified_function(
        &mut self,
        symbol: &str,
        value: Typed,
        array: Typed,
        quantifier: Quantifier,
    ) -> Result<Typed> {
        if value.data_type.oid == oid::LTREE || !PATTERN_OPERATORS.contains(&symbol) {
            return self.quantified_operator(symbol, value, array, quantifier);
        }
        let array = match array.data_type.oid {
            oid::UNKNOWN => {
                let texts = DataType::plain(array_of(oid::TEXT).unwrap_or(oid::ANYARRAY));
                let expr = self.coerce(array, texts, Strictness::Explicit)?;
                Typed { expr, data_type: texts }
            }
            _ => array,
        };
        let name = if quantifier == Quantifier::Any { "any_matches" } else { "all_match" };
        let operator = Typed::new(Expr::Constant(Datum::text(symbol)), oid::TEXT);
        self.call(name, vec![operator, value, array])
    }

    pub(super) fn compare_with_query(
        &mut self,
        value: &Ast,
        query: &ast::Query,
        comparison: Comparison,
        quantifier: Quantifier,
    ) -> Result<Typed> {
        let values = match written_row(value) {
            Some(values) => self.row_values(values)?,
            None => vec![self.expression(value)?],
        };
        let mut types = Vec::new();
        let (mut expr, _) = self.subquery(query, |found| {
            types = found.to_vec();
            Ok(SubqueryKind::Exists)
        })?;
        let Expr::Subquery(subquery) = &mut expr else {
            return refuse(state::SYNTAX_ERROR, "a query is expected");
        };
        if types.len() != values.len() {
            let less = if types.len() < values.len() { "few" } else { "many" };
            return refuse(state::SYNTAX_ERROR, format!("subquery has too {less} columns"));
        }
        // Each side gets the type that both have in common.
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for (position, (value, data_type)) in values.into_iter().zip(types).enumerate() {
            let column = Typed { expr: Expr::Column(position), data_type };
            let (value, column) = self.compared(comparison, [value, column])?;
            left.push(value);
            right.push(column);
        }
        let unchanged =
            right.iter().enumerate().all(|(position, value)| *value == Expr::Column(position));
        if !unchanged {
            let input = subquery.plan.clone();
            subquery.plan =
                std::sync::Arc::new(crate::plan::Node::Project { input, values: right });
        }
        subquery.kind = SubqueryKind::Quantified { comparison, quantifier, values: left };
        Ok(Typed::new(expr, oid::BOOL))
    }
}

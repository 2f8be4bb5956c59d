//! Comparisons whose sides may be rows, and constructs that compare one side several times.
//!
//! Two written rows compare column by column, so that indexes can serve the comparison. A written
//! row beside any other value is a record.

use std::sync::Arc;

use sql_syntax::tree::{self as ast, Expr as Ast, ExprKind};
use sql_types::error::state;
use sql_types::value::data_type::{DataType, category, oid};
use sql_types::value::datum::Datum;

use super::expression::record_of;
use super::operands::{Operands, may_copy};
use super::operator::written_row;
use super::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::plan::{Comparison, Expr, Node, SubqueryKind};

/// A bound side of a comparison.
pub(super) enum Side {
    Value(Typed),
    Row(Vec<Typed>),
}

impl Side {
    pub(super) fn map(self, mut change: impl FnMut(Typed) -> Typed) -> Self {
        match self {
            Self::Value(value) => Self::Value(change(value)),
            Self::Row(values) => Self::Row(values.into_iter().map(change).collect()),
        }
    }

    fn into_value(self) -> Typed {
        match self {
            Self::Value(value) => value,
            Self::Row(values) => record_of(values),
        }
    }
}

impl Binder<'_> {
    pub(super) fn compare(
        &mut self,
        comparison: Comparison,
        left: &Ast,
        right: &Ast,
    ) -> Result<Typed> {
        let left = match right.kind {
            ExprKind::Row { .. } | ExprKind::Subquery(_) => self.side(left)?,
            _ => Side::Value(self.expression(left)?),
        };
        let mut operands = Operands::default();
        let right = self.side_beside(&left, right, &mut operands)?;
        let compared = self.compare_sides(comparison, left, right)?;
        Ok(Typed::new(operands.around(compared), oid::BOOL))
    }

    pub(super) fn between(
        &mut self,
        value: &Ast,
        [low, high]: [&Ast; 2],
        is_symmetric: bool,
    ) -> Result<Typed> {
        let mut operands = Operands::default();
        let value = self.side(value)?.map(|one| operands.share_searched(one));
        let mut low = self.side_beside(&value, low, &mut operands)?;
        let mut high = self.side_beside(&value, high, &mut operands)?;
        if is_symmetric {
            [low, high] = [low, high].map(|side| side.map(|one| operands.share_searched(one)));
        }
        let mut within = self.within_bounds(&value, &low, &high)?;
        if is_symmetric {
            within = Expr::Or(vec![within, self.within_bounds(&value, &high, &low)?]);
        }
        Ok(Typed::new(operands.around(within), oid::BOOL))
    }

    fn within_bounds(&mut self, value: &Side, low: &Side, high: &Side) -> Result<Expr> {
        let mut compare = |comparison, bound| {
            self.compare_sides(comparison, self.reused_side(value), self.reused_side(bound))
        };
        let above = compare(Comparison::GreaterOrEqual, low)?;
        Ok(Expr::And(vec![above, compare(Comparison::LessOrEqual, high)?]))
    }

    /// `(a, b) IN ((1, 2), (3, 4))`
    pub(super) fn row_in_list(&mut self, row: &Ast, list: &[Ast]) -> Result<Typed> {
        let mut operands = Operands::default();
        let row = self.side(row)?.map(|one| operands.share_searched(one));
        let equal = list.iter().map(|other| self.equals(&row, other, &mut operands));
        let equal = equal.collect::<Result<_>>()?;
        Ok(Typed::new(operands.around(Expr::Or(equal)), oid::BOOL))
    }

    /// Compares a side that is shared with one more value.
    pub(super) fn equals(
        &mut self,
        side: &Side,
        other: &Ast,
        operands: &mut Operands,
    ) -> Result<Expr> {
        let other = self.side_beside(side, other, operands)?;
        self.compare_sides(Comparison::Equal, self.reused_side(side), other)
    }

    pub(super) fn side(&mut self, ast: &Ast) -> Result<Side> {
        match written_row(ast) {
            Some(values) => self.row_values(values).map(Side::Row),
            None => self.expression(ast).map(Side::Value),
        }
    }

    /// Beside a row, a subquery may have several columns.
    fn side_beside(&mut self, left: &Side, ast: &Ast, operands: &mut Operands) -> Result<Side> {
        let (wanted, query) = match (left, &ast.kind) {
            (Side::Value(_), _) => return self.expression(ast).map(Side::Value),
            (Side::Row(left), ExprKind::Subquery(query)) => (left.len(), query),
            (Side::Row(_), _) => return self.side(ast),
        };
        let (row, types) = self.row_of_query(query)?;
        let mut columns = fields(operands.share_searched(row), &types);
        if matches!(types[..], [only] if matches!(category(only.oid), 'P' | 'C')) {
            return Ok(Side::Value(columns.remove(0)));
        }
        if types.len() != wanted {
            let how = if types.len() > wanted { "many" } else { "few" };
            return refuse(state::SYNTAX_ERROR, format!("subquery has too {how} columns"));
        }
        Ok(Side::Row(columns))
    }

    fn reused_side(&self, side: &Side) -> Side {
        match side {
            Side::Value(value) => Side::Value(self.reused(value)),
            Side::Row(values) => Side::Row(values.iter().map(|one| self.reused(one)).collect()),
        }
    }

    /// A query's only row as a record, and the types of its columns.
    pub(super) fn row_of_query(&mut self, query: &ast::Query) -> Result<(Typed, Vec<DataType>)> {
        let mut types = Vec::new();
        let (mut row, _) = self.subquery(query, |found| {
            types = found.to_vec();
            Ok(SubqueryKind::Exists)
        })?;
        if let Expr::Subquery(subquery) = &mut row {
            let fields = types.iter().map(|kind| (String::new(), *kind)).collect();
            let values = (0..types.len()).map(Expr::Column).collect();
            let (input, record) = (subquery.plan.clone(), Expr::Record { fields, values });
            subquery.plan = Arc::new(Node::Project { input, values: vec![record] });
            subquery.kind = SubqueryKind::Scalar;
        }
        Ok((Typed::new(row, oid::RECORD), types))
    }

    fn compare_sides(&mut self, comparison: Comparison, left: Side, right: Side) -> Result<Expr> {
        let (left, right) = match (left, right) {
            (Side::Row(left), Side::Row(right)) => (left, right),
            (left, right) => {
                let compared =
                    self.compare_typed(comparison, left.into_value(), right.into_value());
                return Ok(compared?.expr);
            }
        };
        if left.len() != right.len() {
            return refuse(state::SYNTAX_ERROR, "unequal number of entries in row expressions");
        }
        let pairs = left.into_iter().zip(right);
        let pairs = pairs.map(|(left, right)| self.compared(comparison, [left, right]));
        let pairs = pairs.collect::<Result<Vec<_>>>()?;
        let each = || pairs.iter().map(|pair| compare(comparison, pair)).collect();
        let mut repeated = pairs.iter().rev().skip(1);
        Ok(match comparison {
            Comparison::Equal => Expr::and(each()),
            Comparison::NotEqual => Expr::Or(each()),
            _ if repeated.all(|(left, right)| may_copy(left) && may_copy(right)) => {
                ordered_as_alternatives(comparison, &pairs)
            }
            _ => ordered_in_turn(comparison, pairs),
        })
    }
}

/// The fields of a record that is shared.
pub(super) fn fields(record: Typed, types: &[DataType]) -> Vec<Typed> {
    let field = |(place, &data_type)| Typed {
        expr: Expr::Field(Box::new(record.expr.clone()), place),
        data_type,
    };
    types.iter().enumerate().map(field).collect()
}

fn compare(comparison: Comparison, (left, right): &(Expr, Expr)) -> Expr {
    Expr::Compare { comparison, left: Box::new(left.clone()), right: Box::new(right.clone()) }
}

/// `(a, b) < (c, d)` as `a < c OR a = c AND b < d`, which an index can serve.
fn ordered_as_alternatives(comparison: Comparison, pairs: &[(Expr, Expr)]) -> Expr {
    let strict = match comparison {
        Comparison::LessOrEqual => Comparison::Less,
        Comparison::GreaterOrEqual => Comparison::Greater,
        strict => strict,
    };
    let last = pairs.len().saturating_sub(1);
    let alternatives = (0..pairs.len()).map(|place| {
        let equal = pairs[..place].iter().map(|pair| compare(Comparison::Equal, pair));
        let decides = if place == last { comparison } else { strict };
        Expr::and(equal.chain([compare(decides, &pairs[place])]).collect())
    });
    Expr::Or(alternatives.collect())
}

/// The same with each value computed at most once. The first pair that is not equal gives the
/// answer, in a record, because the answer may be NULL.
fn ordered_in_turn(comparison: Comparison, mut pairs: Vec<(Expr, Expr)>) -> Expr {
    let fields: Arc<[_]> = Arc::new([(String::new(), DataType::BOOL)]);
    let answer = |pair: &(Expr, Expr)| Expr::Record {
        fields: fields.clone(),
        values: vec![compare(comparison, pair)],
    };
    let last = pairs.pop();
    let unless_equal = |(left, right)| {
        let mut operands = Operands::default();
        let pair = (operands.add(left), operands.add(right));
        let branches = vec![(compare(Comparison::Equal, &pair), Expr::Constant(Datum::Null))];
        operands.around(Expr::Case { branches, otherwise: Box::new(answer(&pair)) })
    };
    let answers = pairs.into_iter().map(unless_equal).chain(last.as_ref().map(answer));
    Expr::Field(Box::new(Expr::Coalesce(answers.collect())), 0)
}

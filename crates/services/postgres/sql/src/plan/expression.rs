//! Expressions: what is computed from a row. All types are settled.

use std::sync::Arc;

use sql_types::functions::Signature;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;
use sql_types::value::datum::padded::loses_length;

use super::Node;
use crate::catalog::Routine;
use crate::catalog::routine::Volatility;
use crate::functions::Function;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Expr {
    Constant(Datum),
    /// Counts from 0.
    Parameter(usize),
    /// A column of the row at hand.
    Column(usize),
    /// A column of a row around this query; level 1 is the nearest.
    Outer {
        level: usize,
        column: usize,
    },
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    IsNull(Box<Expr>),
    /// Both sides have one type.
    Compare {
        comparison: Comparison,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    /// IS DISTINCT FROM: NULL equals NULL.
    IsDistinct(Box<Expr>, Box<Expr>),
    /// Whether the comparison holds for any or all elements of an array.
    Quantified {
        comparison: Comparison,
        quantifier: Quantifier,
        value: Box<Expr>,
        array: Box<Expr>,
    },
    Case {
        branches: Vec<(Expr, Expr)>,
        otherwise: Box<Expr>,
    },
    Coalesce(Vec<Expr>),
    /// Computes each operand once, and then a body that may use them often.
    Let {
        operands: Vec<Expr>,
        body: Box<Expr>,
    },
    /// An operand of the nearest [`Expr::Let`] whose body it stands in. No subquery lies between.
    Operand(usize),
    Cast {
        value: Box<Expr>,
        from: DataType,
        to: DataType,
        how: Strictness,
    },
    Call(Box<Call>),
    /// Of a function that a user has written.
    Program(Box<ProgramCall>),
    Subquery(Box<Subquery>),
    Array {
        element: u32,
        values: Vec<Expr>,
    },
    Record {
        fields: Arc<[(String, DataType)]>,
        values: Vec<Expr>,
    },
    /// A field of a record.
    Field(Box<Expr>, usize),
    /// Counts as true without being computed: a later condition drops the rows for which it does
    /// not hold. An index may use it. Only the planner has these.
    Implied(Box<Expr>),
    /// While a query is bound: results of its aggregates, window functions and sets of rows.
    Aggregate(usize),
    Window(usize),
    Set(usize),
    /// While a subquery is bound: the result of an aggregate of the query with this scope.
    OuterAggregate {
        scope: usize,
        number: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quantifier {
    Any,
    All,
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) function: &'static Function,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) signature: Signature,
}

#[derive(Clone, Debug)]
pub(crate) struct ProgramCall {
    pub(crate) routine: Arc<Routine>,
    /// One for each input.
    pub(crate) arguments: Vec<Expr>,
    /// Of the record that it returns.
    pub(crate) fields: Option<Arc<[(String, DataType)]>>,
    /// The call stands in a view, default, check or index: whoever uses that did not write it.
    pub(crate) is_kept: bool,
}

impl PartialEq for ProgramCall {
    fn eq(&self, other: &Self) -> bool {
        let identity = |routine: &Routine| (routine.oid, routine.settled_for, routine.collation);
        identity(&self.routine) == identity(&other.routine) && self.arguments == other.arguments
    }
}

impl PartialEq for Call {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.function, other.function)
            && self.signature == other.signature
            && self.arguments == other.arguments
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Subquery {
    /// Under which its rows are kept if they are the same for each row.
    pub(crate) id: usize,
    pub(crate) plan: Arc<Node>,
    /// Whether it refers to rows around it.
    pub(crate) correlated: bool,
    pub(crate) kind: SubqueryKind,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SubqueryKind {
    /// The value of its only row.
    Scalar,
    Exists,
    /// An array of all its values, which have this type.
    Array(u32),
    /// Compares a value, or several, with each row.
    Quantified {
        comparison: Comparison,
        quantifier: Quantifier,
        values: Vec<Expr>,
    },
}

impl PartialEq for Subquery {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Comparison {
    pub(crate) fn holds(self, order: std::cmp::Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// The comparison that holds for two values unless this one does.
    pub(crate) fn negated(self) -> Self {
        match self {
            Self::Equal => Self::NotEqual,
            Self::NotEqual => Self::Equal,
            Self::Less => Self::GreaterOrEqual,
            Self::LessOrEqual => Self::Greater,
            Self::Greater => Self::LessOrEqual,
            Self::GreaterOrEqual => Self::Less,
        }
    }

    /// The comparison with its sides exchanged.
    pub(crate) fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            same => same,
        }
    }
}

/// The expressions directly below one, by shared or by mutable reference.
macro_rules! children {
    ($expr:expr $(, $mutable:tt)?) => {
        match $expr {
            Expr::Constant(_)
            | Expr::Parameter(_)
            | Expr::Column(_)
            | Expr::Operand(_)
            | Expr::Outer { .. }
            | Expr::Aggregate(_)
            | Expr::OuterAggregate { .. }
            | Expr::Window(_)
            | Expr::Set(_) => Vec::new(),
            Expr::And(values)
            | Expr::Or(values)
            | Expr::Coalesce(values)
            | Expr::Array { values, .. }
            | Expr::Record { values, .. } => Vec::from_iter(values),
            Expr::Not(value)
            | Expr::IsNull(value)
            | Expr::Implied(value)
            | Expr::Field(value, _)
            | Expr::Cast { value, .. } => vec![value],
            Expr::Compare { left, right, .. } | Expr::IsDistinct(left, right) => vec![left, right],
            Expr::Quantified { value, array, .. } => vec![value, array],
            Expr::Case { branches, otherwise } => {
                let branches = IntoIterator::into_iter(branches);
                let branches = branches.flat_map(|(when, then)| [when, then]);
                branches.chain([&$($mutable)? **otherwise]).collect()
            }
            Expr::Let { operands, body } => {
                IntoIterator::into_iter(operands).chain([&$($mutable)? **body]).collect()
            }
            Expr::Call(call) => Vec::from_iter(&$($mutable)? call.arguments),
            Expr::Program(call) => Vec::from_iter(&$($mutable)? call.arguments),
            Expr::Subquery(subquery) => match &$($mutable)? subquery.kind {
                SubqueryKind::Quantified { values, .. } => Vec::from_iter(values),
                _ => Vec::new(),
            },
        }
    };
}

impl Expr {
    /// The value below a cast that only gives a `char(n)` its blanks. Both compare alike.
    pub(crate) fn unpadded(&self) -> &Self {
        match self {
            Self::Cast { value, from, to, .. } if loses_length(*from, *to) => value,
            other => other,
        }
    }

    pub(crate) const TRUE: Self = Self::Constant(Datum::Bool(true));
    pub(crate) const FALSE: Self = Self::Constant(Datum::Bool(false));

    /// A column of the row `level` rows outwards; level 0 is the current row.
    pub(crate) fn column_at(level: usize, column: usize) -> Self {
        if level == 0 { Self::Column(column) } else { Self::Outer { level, column } }
    }

    pub(crate) fn and(mut conditions: Vec<Self>) -> Self {
        match conditions.len() {
            0 => Self::TRUE,
            1 => conditions.remove(0),
            _ => Self::And(conditions),
        }
    }

    /// The conditions that all have to hold.
    pub(crate) fn conjuncts(self, out: &mut Vec<Self>) {
        match self {
            Self::And(conditions) => {
                conditions.into_iter().for_each(|condition| condition.conjuncts(out));
            }
            Self::Constant(Datum::Bool(true)) => {}
            other => out.push(other),
        }
    }

    pub(crate) fn equal(left: Self, right: Self) -> Self {
        let (left, right) = (Box::new(left), Box::new(right));
        Self::Compare { comparison: Comparison::Equal, left, right }
    }

    pub(crate) fn is_not_null(value: Self) -> Self {
        Self::Not(Box::new(Self::IsNull(Box::new(value))))
    }

    /// What a condition says, whether or not it is computed.
    pub(crate) fn stated(&self) -> &Self {
        match self {
            Self::Implied(condition) => condition.stated(),
            condition => condition,
        }
    }

    /// The expressions directly below this one.
    pub(crate) fn children(&self) -> Vec<&Self> {
        children!(self)
    }

    pub(crate) fn children_mut(&mut self) -> Vec<&mut Self> {
        children!(self, mut)
    }

    /// Whether this is the call of a function with effects.
    pub(crate) fn is_volatile_call(&self) -> bool {
        match self {
            Self::Call(call) => call.function.is_volatile(),
            Self::Program(call) => call.routine.volatility == Volatility::Volatile,
            _ => false,
        }
    }

    /// Whether this is the call of a function that returns rows.
    pub(crate) fn returns_set(&self) -> bool {
        match self {
            Self::Call(call) => call.function.returns_set,
            Self::Program(call) => call.routine.returns_set,
            _ => false,
        }
    }

    /// Visits this expression and all below it, those of subqueries included. The number tells how
    /// many rows lie between an expression and the row at hand.
    pub(crate) fn visit(&mut self, depth: usize, visit: &mut dyn FnMut(&mut Self, usize)) {
        visit(self, depth);
        if let Self::Subquery(subquery) = self
            && subquery.correlated
        {
            Arc::make_mut(&mut subquery.plan).visit(depth + 1, visit);
        }
        for child in self.children_mut() {
            child.visit(depth, visit);
        }
    }

    /// Changes every reference to a column of the row at hand.
    pub(crate) fn map_columns(&mut self, map: &mut dyn FnMut(usize) -> usize) {
        self.visit(0, &mut |expr, depth| match expr {
            Self::Column(column) if depth == 0 => *column = map(*column),
            Self::Outer { level, column } if *level == depth && depth > 0 => *column = map(*column),
            _ => {}
        });
    }

    /// As [`Expr::visit`], to look only.
    pub(crate) fn walk(&self, depth: usize, look: &mut dyn FnMut(&Self, usize)) {
        look(self, depth);
        if let Self::Subquery(subquery) = self
            && subquery.correlated
        {
            subquery.plan.walk(depth + 1, look);
        }
        for child in self.children() {
            child.walk(depth, look);
        }
    }

    /// Whether [`Expr::walk`] comes to such an expression.
    pub(crate) fn contains(&self, is_meant: impl Fn(&Self, usize) -> bool) -> bool {
        let mut found = false;
        self.walk(0, &mut |expr, depth| found |= is_meant(expr, depth));
        found
    }

    /// The columns of the row at hand that this needs.
    pub(crate) fn columns(&self) -> Vec<usize> {
        let mut columns = Vec::new();
        self.walk(0, &mut |expr, depth| match expr {
            Self::Column(column) if depth == 0 => columns.push(*column),
            Self::Outer { level, column } if *level == depth => columns.push(*column),
            _ => {}
        });
        columns
    }

    /// Whether it has effects, or may have another value each time.
    pub(crate) fn is_volatile(&self) -> bool {
        self.contains(|expr, _| match expr {
            Self::Subquery(subquery) => subquery.correlated && subquery.plan.locks_or_writes(),
            expr => expr.is_volatile_call(),
        })
    }

    pub(crate) fn has_parameter(&self) -> bool {
        self.contains(|expr, _| matches!(expr, Self::Parameter(_)))
    }

    /// Whether it has one value for all rows at hand.
    pub(crate) fn is_fixed(&self) -> bool {
        self.columns().is_empty() && !self.is_volatile() && !self.needs_operand()
    }

    /// Whether it can be computed only within a [`Expr::Let`] around it.
    pub(crate) fn needs_operand(&self) -> bool {
        match self {
            Self::Operand(_) => true,
            Self::Let { operands, .. } => operands.iter().any(Self::needs_operand),
            other => other.children().into_iter().any(Self::needs_operand),
        }
    }

    /// Whether it needs a row around its query.
    pub(crate) fn refers_outside(&self) -> bool {
        self.contains(Self::is_outside)
    }

    pub(crate) fn has_subquery(&self) -> bool {
        self.contains(|expr, _| matches!(expr, Self::Subquery(_)))
    }

    /// Whether it runs a query for each row.
    pub(crate) fn has_correlated_subquery(&self) -> bool {
        self.contains(|expr, _| matches!(expr, Self::Subquery(subquery) if subquery.correlated))
    }

    /// The same value where one more row lies around its query.
    pub(crate) fn deepened(mut self) -> Self {
        self.visit(0, &mut Self::deepen);
        self
    }

    pub(super) fn is_outside(&self, depth: usize) -> bool {
        matches!(self, Self::Outer { level, .. } if *level > depth)
    }

    pub(super) fn deepen(&mut self, depth: usize) {
        if let Self::Outer { level, .. } = self
            && *level > depth
        {
            *level += 1;
        }
    }
}

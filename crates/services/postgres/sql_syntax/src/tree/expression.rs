//! Expressions (PostgreSQL manual, section 4.2).

use super::{Ident, JsonClauses, Name, Query, SortKey, Span, TypeName};

#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    pub kind: ExprKind,
    /// Without the parentheses around the expression.
    pub span: Span,
}

impl From<ExprKind> for Expr {
    fn from(kind: ExprKind) -> Self {
        Self { kind, span: Span::NONE }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Literal(Literal),
    /// `$1` has the number 1.
    Parameter(u32),
    /// `a`, `t.a`, `s.t.a`.
    Column(Name),
    /// `*` has no qualifier; `t.*` may stand in any expression.
    Star(Option<Name>),
    /// `DEFAULT`. The grammar allows it in any expression.
    Default,
    /// `a[1]`, `(a).b`, `(a).*`. Invariant: at least one step.
    Indirection {
        base: Box<Expr>,
        steps: Vec<Step>,
    },
    /// A minus before a number is part of that literal instead.
    Prefix {
        operator: Operator,
        operand: Box<Expr>,
    },
    Binary {
        left: Box<Expr>,
        operator: Operator,
        right: Box<Expr>,
    },
    /// Invariant: at least two operands. A chain is one node, however long.
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    /// Also `ISNULL` and `NOTNULL`.
    Is {
        value: Box<Expr>,
        test: Test,
        negated: bool,
    },
    IsDistinct {
        left: Box<Expr>,
        right: Box<Expr>,
        negated: bool,
    },
    Between {
        value: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
        symmetric: bool,
        negated: bool,
    },
    Like {
        kind: LikeKind,
        value: Box<Expr>,
        pattern: Box<Expr>,
        escape: Option<Box<Expr>>,
        negated: bool,
    },
    InList {
        value: Box<Expr>,
        list: Vec<Expr>,
        negated: bool,
    },
    InQuery {
        value: Box<Expr>,
        query: Box<Query>,
        negated: bool,
    },
    /// `a = ANY (array)`. `LIKE ANY` has the operator `~~`, `NOT ILIKE ALL` has `!~~*`.
    QuantifiedArray {
        left: Box<Expr>,
        operator: Operator,
        quantifier: Quantifier,
        array: Box<Expr>,
    },
    QuantifiedQuery {
        left: Box<Expr>,
        operator: Operator,
        quantifier: Quantifier,
        query: Box<Query>,
    },
    Exists(Box<Query>),
    Subquery(Box<Query>),
    /// `ARRAY(SELECT …)`.
    ArrayQuery(Box<Query>),
    /// `ARRAY[…]`. Inner brackets are arrays, too.
    Array(Vec<Expr>),
    /// `ROW(a, b)` is explicit, `(a, b)` is not.
    Row {
        fields: Vec<Expr>,
        explicit: bool,
    },
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<When>,
        otherwise: Option<Box<Expr>>,
    },
    Cast {
        value: Box<Expr>,
        to: Box<TypeName>,
        form: CastForm,
    },
    Collate {
        value: Box<Expr>,
        collation: Name,
    },
    Call(Box<Call>),
    /// A function with a syntax of its own.
    Special {
        function: Special,
        arguments: Vec<Expr>,
    },
    /// The field is in lower case unless it was quoted.
    Extract {
        field: String,
        value: Box<Expr>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    Null,
    Bool(bool),
    /// Decimal, perhaps with a minus, a point or an exponent. `0xFF` and `2_55` are `255`.
    Number(String),
    /// The value of any kind of string, without quotes and escapes.
    String(String),
    /// `b` or `x`, and the digits.
    Bits(String),
}

/// `+` or `OPERATOR(pg_catalog.+)`. `!=` is `<>`.
#[derive(Clone, Debug, PartialEq)]
pub struct Operator {
    pub schema: Option<Box<Ident>>,
    pub symbol: std::borrow::Cow<'static, str>,
    pub span: Span,
}

impl Operator {
    pub fn new(symbol: &'static str) -> Self {
        Self { schema: None, symbol: symbol.into(), span: Span::NONE }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Field(Ident),
    /// `.*`. Invariant: the last step.
    AllFields,
    Index(Expr),
    Slice {
        lower: Option<Expr>,
        upper: Option<Expr>,
    },
}

/// What follows `IS [NOT]`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Test {
    Null,
    True,
    False,
    Unknown,
    /// `NFC`, `NFD`, `NFKC` or `NFKD`.
    Normalized(Option<&'static str>),
    /// The kind is `object`, `array` or `scalar`.
    Json {
        kind: Option<&'static str>,
        unique_keys: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LikeKind {
    Like,
    ILike,
    SimilarTo,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Quantifier {
    /// Also `SOME`.
    Any,
    All,
}

#[derive(Clone, Debug, PartialEq)]
pub struct When {
    pub condition: Expr,
    pub result: Expr,
}

/// How a cast is written. All forms mean the same.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CastForm {
    /// `a::date`.
    Operator,
    /// `CAST(a AS date)`.
    Function,
    /// `date '2000-01-01'` and `interval '1' day`.
    Prefix,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    pub name: Name,
    pub arguments: Vec<Argument>,
    /// `count(*)`, which has no arguments.
    pub star: bool,
    pub distinct: bool,
    /// The last argument follows `VARIADIC`.
    pub variadic: bool,
    /// Within the parentheses.
    pub order_by: Vec<SortKey>,
    pub within_group: Vec<SortKey>,
    pub filter: Option<Expr>,
    pub over: Option<Over>,
    pub json: Option<Box<JsonClauses>>,
    pub callee: Callee,
}

/// Which function a call means. The parser leaves that open, and stored definitions record it.
///
/// All are equal, so that trees compare by their text.
#[derive(Clone, Copy, Debug, Default)]
pub enum Callee {
    #[default]
    ByName,
    /// One that is part of the server, whatever users have created.
    Builtin,
    /// A function of a user, by its OID.
    Routine(u32),
}

impl PartialEq for Callee {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Call {
    pub fn new(name: Name, arguments: Vec<Expr>) -> Self {
        Self {
            name,
            arguments: arguments.into_iter().map(|value| Argument { name: None, value }).collect(),
            star: false,
            distinct: false,
            variadic: false,
            order_by: Vec::new(),
            within_group: Vec::new(),
            filter: None,
            over: None,
            json: None,
            callee: Callee::ByName,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Argument {
    /// `name => value` or `name := value`.
    pub name: Option<Ident>,
    pub value: Expr,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Over {
    Named(Ident),
    Window(Box<Window>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// The window that this one extends.
    pub base: Option<Ident>,
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<SortKey>,
    pub frame: Option<Frame>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub units: FrameUnits,
    pub start: FrameBound,
    /// `CURRENT ROW` if only the start is written.
    pub end: FrameBound,
    pub exclusion: FrameExclusion,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FrameUnits {
    Rows,
    Range,
    Groups,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    UnboundedPreceding,
    Preceding(Expr),
    CurrentRow,
    Following(Expr),
    UnboundedFollowing,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FrameExclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// Functions with a syntax of their own. The arguments are in the order of the function in
/// `pg_catalog` that does the work. `substring(a, 1)` and `overlay(a, b, 1)` are ordinary calls.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Special {
    Coalesce,
    NullIf,
    Greatest,
    Least,
    Grouping,
    /// `POSITION(b IN a)` has the arguments a, b.
    Position,
    /// `SUBSTRING(a FROM b [FOR c])`; b is 1 if only FOR is written. Also `a SIMILAR b ESCAPE c`.
    Substring,
    /// `OVERLAY(a PLACING b FROM c [FOR d])`.
    Overlay,
    /// `TRIM(BOTH [b] FROM a)` has the arguments a, b.
    TrimBoth,
    TrimLeading,
    TrimTrailing,
    /// `a AT TIME ZONE b` has the arguments b, a. `a AT LOCAL` has only a.
    AtTimeZone,
    /// `(a, b) OVERLAPS (c, d)`.
    Overlaps,
    /// One argument. The form is as in `Test::Normalized`.
    Normalize(Option<&'static str>),
    CollationFor,
    CurrentDate,
    /// This one and the next three may have a precision.
    CurrentTime(Option<u32>),
    CurrentTimestamp(Option<u32>),
    LocalTime(Option<u32>),
    LocalTimestamp(Option<u32>),
    CurrentUser,
    CurrentRole,
    User,
    SessionUser,
    CurrentCatalog,
    CurrentSchema,
}

impl Special {
    /// What PostgreSQL calls the result's column.
    pub fn name(self) -> &'static str {
        match self {
            Self::Coalesce => "coalesce",
            Self::NullIf => "nullif",
            Self::Greatest => "greatest",
            Self::Least => "least",
            Self::Grouping => "grouping",
            Self::Position => "position",
            Self::Substring => "substring",
            Self::Overlay => "overlay",
            Self::TrimBoth => "btrim",
            Self::TrimLeading => "ltrim",
            Self::TrimTrailing => "rtrim",
            Self::AtTimeZone => "timezone",
            Self::Overlaps => "overlaps",
            Self::Normalize(_) => "normalize",
            Self::CollationFor => "pg_collation_for",
            Self::CurrentDate => "current_date",
            Self::CurrentTime(_) => "current_time",
            Self::CurrentTimestamp(_) => "current_timestamp",
            Self::LocalTime(_) => "localtime",
            Self::LocalTimestamp(_) => "localtimestamp",
            Self::CurrentUser => "current_user",
            Self::CurrentRole => "current_role",
            Self::User => "user",
            Self::SessionUser => "session_user",
            Self::CurrentCatalog => "current_catalog",
            Self::CurrentSchema => "current_schema",
        }
    }
}

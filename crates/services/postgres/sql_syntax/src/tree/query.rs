//! Queries (PostgreSQL manual, SELECT).

use super::{Delete, Expr, Ident, Insert, Merge, Name, Operator, Span, TypeName, Update, Window};

/// Clauses around a query in parentheses join its own: `(SELECT a ORDER BY a) LIMIT 1` is one node.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub with: Option<With>,
    pub body: QueryBody,
    pub order_by: Vec<SortKey>,
    /// Also `FETCH FIRST`. `LIMIT ALL` is `LIMIT NULL`.
    pub limit: Option<Box<Expr>>,
    pub with_ties: bool,
    pub offset: Option<Box<Expr>>,
    pub locks: Vec<RowLock>,
    /// A cursor reads it, so `WHERE CURRENT OF` may ask for its rows. The parser never sets this.
    pub is_cursor: bool,
    pub span: Span,
}

impl Query {
    /// The `AS OF SYSTEM TIME` of its first SELECT, which holds for all of it.
    pub fn as_of(&self) -> Option<&Expr> {
        match &self.body {
            QueryBody::Select(select) => select.as_of.as_deref(),
            QueryBody::SetOperations { first, .. } => first.as_of(),
            _ => None,
        }
    }
}

impl From<QueryBody> for Query {
    fn from(body: QueryBody) -> Self {
        Self {
            with: None,
            body,
            order_by: Vec::new(),
            limit: None,
            with_ties: false,
            offset: None,
            locks: Vec::new(),
            is_cursor: false,
            span: Span::NONE,
        }
    }
}

/// A write is the body only of a statement or of a WITH query, and has no clause but `with`.
#[derive(Clone, Debug, PartialEq)]
pub enum QueryBody {
    /// `TABLE t` is `SELECT * FROM t`.
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    /// Applied from left to right. INTERSECT binds more tightly, so its chains are operands.
    SetOperations {
        first: Box<Query>,
        rest: Vec<SetOperation>,
    },
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Merge(Box<Merge>),
}

impl QueryBody {
    pub fn is_write(&self) -> bool {
        matches!(self, Self::Insert(_) | Self::Update(_) | Self::Delete(_) | Self::Merge(_))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct SetOperation {
    pub operator: SetOperator,
    pub all: bool,
    pub query: Query,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug, PartialEq)]
pub struct With {
    pub recursive: bool,
    pub queries: Vec<WithQuery>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct WithQuery {
    pub name: Ident,
    pub columns: Vec<Ident>,
    pub materialized: Option<bool>,
    pub query: Query,
    pub search: Option<Box<Search>>,
    pub cycle: Option<Box<Cycle>>,
}

/// `SEARCH DEPTH FIRST BY columns SET sequence`.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    pub order: SearchOrder,
    pub columns: Vec<Ident>,
    pub sequence: Ident,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SearchOrder {
    DepthFirst,
    BreadthFirst,
}

/// `CYCLE columns SET mark [TO a DEFAULT b] USING path`.
#[derive(Clone, Debug, PartialEq)]
pub struct Cycle {
    pub columns: Vec<Ident>,
    pub mark: Ident,
    /// The constants behind TO and DEFAULT. They must stay constants, so no visitor comes to them.
    pub values: Option<[Expr; 2]>,
    pub path: Ident,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Select {
    /// The expressions of `DISTINCT ON`; none for a plain `DISTINCT`.
    pub distinct: Option<Vec<Expr>>,
    pub items: Vec<SelectItem>,
    pub into: Option<SelectInto>,
    pub from: Vec<FromItem>,
    /// `AS OF SYSTEM TIME`.
    pub as_of: Option<Box<Expr>>,
    pub filter: Option<Expr>,
    pub group_by: Vec<GroupItem>,
    /// `GROUP BY DISTINCT`.
    pub group_distinct: bool,
    pub having: Option<Expr>,
    pub windows: Vec<NamedWindow>,
}

/// Also an item of RETURNING. `*` and `t.*` are `ExprKind::Star`.
#[derive(Clone, Debug, PartialEq)]
pub struct SelectItem {
    pub expr: Expr,
    pub alias: Option<Ident>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SelectInto {
    pub name: Name,
    pub temporary: bool,
    pub unlogged: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum GroupItem {
    /// `(a, b)` is a row that is not explicit, also within ROLLUP and CUBE.
    Expr(Expr),
    /// `()`.
    Empty,
    Rollup(Vec<Expr>),
    Cube(Vec<Expr>),
    Sets(Vec<GroupItem>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct NamedWindow {
    pub name: Ident,
    pub window: Window,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    pub expr: Expr,
    pub direction: Option<Direction>,
    pub nulls_first: Option<bool>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Direction {
    Ascending,
    Descending,
    Using(Operator),
}

#[derive(Clone, Debug, PartialEq)]
pub struct RowLock {
    pub strength: LockStrength,
    pub of: Vec<Name>,
    pub wait: LockWait,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LockStrength {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LockWait {
    Wait,
    NoWait,
    SkipLocked,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FromItem {
    Table {
        relation: Relation,
        alias: Option<Alias>,
        sample: Option<Box<Sample>>,
    },
    Subquery {
        lateral: bool,
        query: Box<Query>,
        alias: Option<Alias>,
    },
    /// One function, or those of `ROWS FROM (…)`.
    Functions {
        lateral: bool,
        functions: Vec<TableFunction>,
        ordinality: bool,
        alias: Option<Alias>,
    },
    Join(Box<Join>),
}

/// `t`, `t *` or `ONLY t`.
#[derive(Clone, Debug, PartialEq)]
pub struct Relation {
    pub name: Name,
    pub only: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Alias {
    pub name: Ident,
    pub columns: Vec<Ident>,
}

/// `TABLESAMPLE method (arguments) REPEATABLE (seed)`.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub method: Name,
    pub arguments: Vec<Expr>,
    pub seed: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct TableFunction {
    /// A `Call`, `Special`, `Extract` or `Cast`.
    pub call: Expr,
    /// Those of `f() AS t (a int)` are here, and not in the alias.
    pub columns: Vec<TypedColumn>,
}

/// `name type [COLLATE collation]`.
#[derive(Clone, Debug, PartialEq)]
pub struct TypedColumn {
    pub name: Ident,
    pub type_name: TypeName,
    pub collation: Option<Name>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub kind: JoinKind,
    pub left: FromItem,
    pub right: FromItem,
    pub condition: JoinCondition,
    /// `(a JOIN b ON c) AS alias`.
    pub alias: Option<Alias>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

#[derive(Clone, Debug, PartialEq)]
pub enum JoinCondition {
    /// Only in an inner join.
    Cross,
    Natural,
    On(Expr),
    Using {
        columns: Vec<Ident>,
        alias: Option<Ident>,
    },
}

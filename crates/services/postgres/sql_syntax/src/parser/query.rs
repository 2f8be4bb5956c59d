//! Queries: WITH, set operations, SELECT, VALUES and the clauses after them.
//!
//! In `((SELECT 1) …`, only a later token tells a query from an expression. The parser reads the
//! inner part as an expression and turns it into a query if needed, so it never goes back.

use super::Parser;
use crate::error::{Error, Result};
use crate::keywords::{self, Class};
use crate::lexer::TokenKind;
use crate::tree::{
    CastForm, Cycle, Direction, Expr, ExprKind, FromItem, GroupItem, Literal, LockStrength,
    LockWait, NamedWindow, Query, QueryBody, RowLock, Search, SearchOrder, Select, SelectInto,
    SelectItem, SetOperation, SetOperator, SortKey, Span, With, WithQuery,
};

/// What follows an opening parenthesis.
pub(super) enum Enclosed {
    Query(Box<Query>),
    Expr(Expr),
}

impl Parser<'_> {
    /// Whether a query without parentheses is next. WITH may also begin a write.
    pub fn at_query(&self) -> bool {
        matches!(self.word(), "select" | "table" | "with") || self.at_all(&["values", "("])
    }

    /// `SelectStmt` in PostgreSQL's grammar.
    pub fn query(&mut self) -> Result<Query> {
        self.nested(|parser| {
            let (mark, with) = (parser.mark(), parser.with()?);
            parser.query_after_with(with, mark)
        })
    }

    pub fn query_or_write(&mut self) -> Result<Query> {
        self.nested(|parser| {
            let (mark, with) = (parser.mark(), parser.with()?);
            if !parser.at_write() {
                return parser.query_after_with(with, mark);
            }
            let body = parser.write()?;
            Ok(Query { with, span: parser.span_from(mark), ..body.into() })
        })
    }

    /// A SELECT without its first word, as PL/pgSQL writes expressions.
    pub fn select_tail(&mut self) -> Result<Query> {
        self.nested(|parser| {
            let mark = parser.mark();
            let body = QueryBody::Select(parser.select()?);
            let first = Query { span: parser.span_from(mark), ..body.into() };
            parser.query_after(first, mark)
        })
    }

    fn query_after_with(&mut self, with: Option<With>, mark: usize) -> Result<Query> {
        let first = self.query_operand()?;
        let mut query = self.query_after(first, mark)?;
        if with.is_some() {
            if query.with.is_some() {
                return Err(self.repeated("WITH", query.span));
            }
            query.with = with;
        }
        Ok(query)
    }

    pub(super) fn query_or_expression(&mut self) -> Result<Enclosed> {
        if self.at_query() {
            return Ok(Enclosed::Query(Box::new(self.query()?)));
        }
        let mark = self.mark();
        Ok(match self.expression()? {
            Expr { kind: ExprKind::Subquery(first), .. } if !self.at(",") => {
                Enclosed::Query(Box::new(self.query_after(*first, mark)?))
            }
            other => Enclosed::Expr(other),
        })
    }

    /// The set operations and clauses after a query's first operand.
    pub(super) fn query_after(&mut self, first: Query, mark: usize) -> Result<Query> {
        let first = self.intersections(first, mark)?;
        let mut rest = Vec::new();
        while let Some(word) = self.take_any(&["union", "except"]) {
            let operator = if word == "union" { SetOperator::Union } else { SetOperator::Except };
            let all = self.take_any(&["all", "distinct"]) == Some("all");
            let (mark, operand) = (self.mark(), self.query_operand()?);
            rest.push(SetOperation { operator, all, query: self.intersections(operand, mark)? });
        }
        let mut query = combined(first, rest, Span::NONE);
        self.query_clauses(&mut query)?;
        query.span = self.span_from(mark);
        Ok(query)
    }

    fn intersections(&mut self, first: Query, mark: usize) -> Result<Query> {
        let mut rest = Vec::new();
        while self.take("intersect") {
            let all = self.take_any(&["all", "distinct"]) == Some("all");
            let query = self.query_operand()?;
            rest.push(SetOperation { operator: SetOperator::Intersect, all, query });
        }
        Ok(combined(first, rest, self.span_from(mark)))
    }

    fn query_operand(&mut self) -> Result<Query> {
        if self.at("(") {
            return self.enclosed(Self::query);
        }
        let mark = self.mark();
        let body = match self.expect_any(&["select", "values", "table"])? {
            "select" => QueryBody::Select(self.select()?),
            "values" => QueryBody::Values(self.list(|row| row.enclosed_list(Self::expression))?),
            _ => {
                let expr = Expr { kind: ExprKind::Star(None), span: self.span_from(mark) };
                let relation = self.relation()?;
                QueryBody::Select(Box::new(Select {
                    items: vec![SelectItem { expr, alias: None }],
                    from: vec![FromItem::Table { relation, alias: None, sample: None }],
                    ..Select::default()
                }))
            }
        };
        Ok(Query { span: self.span_from(mark), ..body.into() })
    }

    fn with(&mut self) -> Result<Option<With>> {
        if !self.take("with") {
            return Ok(None);
        }
        // A query may be called `recursive`.
        let recursive = self.peek_at(1).is_ident() && self.take("recursive");
        Ok(Some(With { recursive, queries: self.list(Self::with_query)? }))
    }

    fn with_query(&mut self) -> Result<WithQuery> {
        let (name, columns) = (self.ident()?, self.optional_columns()?);
        self.expect("as")?;
        let materialized = match self.take_any(&["materialized", "not"]) {
            Some("not") => Some(self.expect("materialized").map(|()| false)?),
            other => other.map(|_| true),
        };
        let query = self.enclosed(Self::query_or_write)?;
        let search = self.after("search", Self::search)?.map(Box::new);
        let cycle = self.after("cycle", Self::cycle)?.map(Box::new);
        Ok(WithQuery { name, columns, materialized, query, search, cycle })
    }

    fn search(&mut self) -> Result<Search> {
        let order = match self.expect_any(&["depth", "breadth"])? {
            "depth" => SearchOrder::DepthFirst,
            _ => SearchOrder::BreadthFirst,
        };
        self.expect_all(&["first", "by"])?;
        let columns = self.list(Self::ident)?;
        self.expect("set")?;
        Ok(Search { order, columns, sequence: self.ident()? })
    }

    fn cycle(&mut self) -> Result<Cycle> {
        let columns = self.list(Self::ident)?;
        self.expect("set")?;
        let mark = self.ident()?;
        let values = self.after("to", |parser| {
            let marked = parser.mark_value()?;
            parser.expect("default")?;
            Ok([marked, parser.mark_value()?])
        })?;
        self.expect("using")?;
        Ok(Cycle { columns, mark, values, path: self.ident()? })
    }

    /// `AexprConst` in PostgreSQL's grammar.
    fn mark_value(&mut self) -> Result<Expr> {
        let (start, value) = (self.mark(), self.operand()?);
        if let ExprKind::Literal(_) | ExprKind::Cast { form: CastForm::Prefix, .. } = value.kind {
            return Ok(value);
        }
        self.rewind(start);
        Err(self.unexpected())
    }

    fn select(&mut self) -> Result<Box<Select>> {
        let mut select = Box::<Select>::default();
        if self.take_any(&["all", "distinct"]) == Some("distinct") {
            let on = self.after("on", |parser| parser.enclosed_list(Self::expression))?;
            select.distinct = Some(on.unwrap_or_default());
        }
        if select.distinct.is_some() || !self.ends_select_item(0) || self.at(",") {
            select.items = self.select_items()?;
        }
        select.into = self.after("into", Self::select_into)?;
        select.from = self.after("from", Self::table_list)?.unwrap_or_default();
        select.as_of = self.as_of()?;
        select.filter = self.after("where", Self::expression)?;
        if self.take("group") {
            self.expect("by")?;
            select.group_distinct = self.take_any(&["all", "distinct"]) == Some("distinct");
            select.group_by = self.list(Self::group_item)?;
        }
        select.having = self.after("having", Self::expression)?;
        if self.take("window") {
            select.windows = self.list(|parser| {
                let name = parser.ident()?;
                parser.expect("as")?;
                Ok(NamedWindow { name, window: parser.window()? })
            })?;
        }
        Ok(select)
    }

    pub(crate) fn at_as_of(&self) -> bool {
        self.at("as") && self.at_all(&["as", "of", "system", "time"])
    }

    /// `AS OF SYSTEM TIME` and its time, if they follow.
    pub(crate) fn as_of(&mut self) -> Result<Option<Box<Expr>>> {
        if !self.at_as_of() {
            return Ok(None);
        }
        self.expect_all(&["as", "of", "system", "time"])?;
        Ok(Some(Box::new(self.expression()?)))
    }

    /// Whether a token can follow an item of a select list.
    pub(super) fn ends_select_item(&self, ahead: usize) -> bool {
        match self.word_at(ahead) {
            "," | ")" | ";" | "from" | "into" | "where" | "group" | "having" | "window"
            | "order" | "limit" | "offset" | "fetch" | "for" | "union" | "except" | "intersect"
            | "on" | "returning" | "with" | "create" | "grant" => true,
            _ => self.peek_at(ahead).kind == TokenKind::End,
        }
    }

    pub fn select_items(&mut self) -> Result<Vec<SelectItem>> {
        self.list(|parser| {
            if parser.at("*") {
                let expr = Expr { kind: ExprKind::Star(None), span: parser.advance().span };
                return Ok(SelectItem { expr, alias: None });
            }
            // A comma before FROM is a common mistake, and FROM was never a name here.
            if parser.at("from") {
                return Err(parser.unexpected());
            }
            let expr = parser.item_expression()?;
            let has_alias = parser.take("as") || parser.at_bare_label();
            Ok(SelectItem { expr, alias: if has_alias { Some(parser.label()?) } else { None } })
        })
    }

    fn at_bare_label(&self) -> bool {
        match self.peek().class() {
            None => false,
            Some(Class::Name) => true,
            Some(_) => keywords::find(self.word()).is_some_and(|keyword| keyword.is_bare_label),
        }
    }

    fn select_into(&mut self) -> Result<SelectInto> {
        if matches!(self.word_at(1), "temp" | "temporary") {
            self.take_any(&["local", "global"]);
        }
        // A table may be called `temp`.
        let has_kind = self.word_at(1) == "table" || self.peek_at(1).is_ident();
        let temporary = has_kind && self.take_any(&["temp", "temporary"]).is_some();
        let unlogged = has_kind && !temporary && self.take("unlogged");
        self.take("table");
        Ok(SelectInto { name: self.name()?, temporary, unlogged })
    }

    fn group_item(&mut self) -> Result<GroupItem> {
        if self.take_all(&["(", ")"]) {
            return Ok(GroupItem::Empty);
        }
        if self.take_all(&["grouping", "sets"]) {
            let sets = self.nested(|parser| parser.enclosed_list(Self::group_item))?;
            return Ok(GroupItem::Sets(sets));
        }
        let kind = if self.word_at(1) == "(" { self.take_any(&["rollup", "cube"]) } else { None };
        Ok(match kind {
            Some("rollup") => GroupItem::Rollup(self.enclosed_list(Self::expression)?),
            Some(_) => GroupItem::Cube(self.enclosed_list(Self::expression)?),
            None => GroupItem::Expr(self.expression()?),
        })
    }

    /// Empty if no ORDER BY is next.
    pub(super) fn order_by(&mut self) -> Result<Vec<SortKey>> {
        if !self.take("order") {
            return Ok(Vec::new());
        }
        self.expect("by")?;
        self.list(Self::sort_key)
    }

    pub fn sort_key(&mut self) -> Result<SortKey> {
        let expr = self.expression()?;
        let using = self.after("using", Self::operator)?;
        let direction = using.map(Direction::Using).or_else(|| self.direction());
        Ok(SortKey { expr, direction, nulls_first: self.nulls_first() })
    }

    pub(super) fn direction(&mut self) -> Option<Direction> {
        let word = self.take_any(&["asc", "desc"])?;
        Some(if word == "asc" { Direction::Ascending } else { Direction::Descending })
    }

    pub(super) fn at_nulls_order(&self) -> bool {
        self.at("nulls") && matches!(self.word_at(1), "first" | "last")
    }

    pub(super) fn nulls_first(&mut self) -> Option<bool> {
        self.at_nulls_order().then(|| self.take("nulls") && self.advance().word() == "first")
    }

    /// Adds ORDER BY, LIMIT and locks to those that the query has within its parentheses.
    fn query_clauses(&mut self, query: &mut Query) -> Result<()> {
        let order_by = self.order_by()?;
        if let Some(first) = order_by.first() {
            if !query.order_by.is_empty() {
                return Err(self.repeated("ORDER BY", first.expr.span));
            }
            query.order_by = order_by;
        }
        let has_locks = self.row_locks(&mut query.locks)?;
        let mut limit = self.limit(query)?;
        if self.offset(query)? && limit.is_none() {
            limit = self.limit(query)?;
        }
        let ties = limit.unwrap_or(Span::NONE);
        if !has_locks {
            self.row_locks(&mut query.locks)?;
        }
        if query.with_ties && query.order_by.is_empty() {
            let message = "WITH TIES cannot be specified without ORDER BY clause";
            return Err(self.error("42601", message, ties));
        }
        if query.with_ties && query.locks.iter().any(|lock| lock.wait == LockWait::SkipLocked) {
            let message = "SKIP LOCKED and WITH TIES options cannot be used together";
            return Err(self.error("42601", message, ties));
        }
        Ok(())
    }

    fn repeated(&self, clause: &str, span: Span) -> Error {
        self.error("42601", format!("multiple {clause} clauses not allowed"), span)
    }

    /// Returns where the clause is; for FETCH, its ONLY or WITH TIES.
    fn limit(&mut self, query: &mut Query) -> Result<Option<Span>> {
        let mut span = self.peek().span;
        let count = match self.take_any(&["limit", "fetch"]) {
            Some("limit") if self.at("all") => {
                Expr { kind: ExprKind::Literal(Literal::Null), span: self.advance().span }
            }
            Some("limit") => self.expression()?,
            Some(_) => {
                let count = self.fetch_count()?;
                span = self.peek().span;
                query.with_ties = self.expect_any(&["only", "with"])? == "with";
                if query.with_ties {
                    self.expect("ties")?;
                }
                count
            }
            None => return Ok(None),
        };
        if self.at(",") {
            let mut error = self.error("42601", "LIMIT #,# syntax is not supported", span);
            error.hint = Some("Use separate LIMIT and OFFSET clauses.");
            return Err(error);
        }
        let earlier = query.limit.replace(Box::new(count));
        earlier.map_or(Ok(Some(span)), |_| Err(self.repeated("LIMIT", span)))
    }

    /// `FIRST [count] ROWS`.
    fn fetch_count(&mut self) -> Result<Expr> {
        self.expect_any(&["first", "next"])?;
        let mark = self.mark();
        let has_count =
            !matches!((self.word(), self.word_at(1)), ("row" | "rows", "only" | "with"));
        let count = if has_count && !self.at_number() {
            self.nested(Self::operand)?
        } else {
            let digits = if has_count { self.number()? } else { "1".to_owned() };
            Expr { kind: ExprKind::Literal(Literal::Number(digits)), span: self.span_from(mark) }
        };
        self.expect_any(&["row", "rows"])?;
        Ok(count)
    }

    /// Returns whether the clause is there, as does `row_locks`.
    fn offset(&mut self, query: &mut Query) -> Result<bool> {
        let Some(count) = self.after("offset", Self::expression)? else { return Ok(false) };
        self.take_any(&["row", "rows"]);
        let span = count.span;
        let earlier = query.offset.replace(Box::new(count));
        earlier.map_or(Ok(true), |_| Err(self.repeated("OFFSET", span)))
    }

    fn row_locks(&mut self, locks: &mut Vec<RowLock>) -> Result<bool> {
        let is_there = self.at("for");
        if self.take_all(&["for", "read"]) {
            return self.expect("only").map(|()| true);
        }
        while self.take("for") {
            let strength = match self.expect_any(&["update", "share", "key", "no"])? {
                "update" => LockStrength::Update,
                "share" => LockStrength::Share,
                "key" => self.expect("share").map(|()| LockStrength::KeyShare)?,
                _ => self.expect_all(&["key", "update"]).map(|()| LockStrength::NoKeyUpdate)?,
            };
            let of = self.after("of", |parser| parser.list(Self::name))?.unwrap_or_default();
            let wait = match self.take_any(&["nowait", "skip"]) {
                Some("skip") => self.expect("locked").map(|()| LockWait::SkipLocked)?,
                Some(_) => LockWait::NoWait,
                None => LockWait::Wait,
            };
            locks.push(RowLock { strength, of, wait });
        }
        Ok(is_there)
    }
}

fn combined(first: Query, rest: Vec<SetOperation>, span: Span) -> Query {
    if rest.is_empty() {
        return first;
    }
    Query { span, ..QueryBody::SetOperations { first: Box::new(first), rest }.into() }
}

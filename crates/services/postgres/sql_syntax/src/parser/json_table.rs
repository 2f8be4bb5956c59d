//! JSON_TABLE (PostgreSQL manual, section 9.16.4), which is read as a lateral subquery.
//!
//! A row path becomes `jsonb_array_elements(JSON_QUERY(… WITH WRAPPER)) WITH ORDINALITY`. The paths
//! nested in it are left-joined, as a UNION ALL if there are several. A column is JSON_VALUE,
//! JSON_QUERY or JSON_EXISTS of its path's item, which is NULL in the rows of other paths.

use std::collections::BTreeSet;

use super::Parser;
use crate::error::Result;
use crate::lexer::TokenKind;
use crate::limits;
use crate::tree::{
    Alias, Argument, Call, CastForm, Expr, ExprKind, FromItem, Ident, Join, JoinCondition,
    JoinKind, JsonArguments, JsonBehavior, JsonClauses, JsonFunction, JsonWrapper, Literal, Name,
    Query, QueryBody, Select, SelectItem, SetOperation, SetOperator, Span, TableFunction, TypeName,
    When,
};

/// The table with the values of PASSING, which are computed once.
const VARIABLES: &str = "json variables";
/// The columns of a row path: its number among its siblings, an item, and that item's number.
const BRANCH: &str = "branch";
const ITEM: &str = "item";
const PLACE: &str = "place";
/// How the tables of row paths are named, or begin.
const PATH: &str = "json path";

struct RowPath {
    path: Expr,
    name: Option<Ident>,
    columns: Vec<Column>,
    nested: Vec<RowPath>,
}

struct Column {
    name: Ident,
    /// `None` for FOR ORDINALITY.
    value: Option<ColumnValue>,
}

struct ColumnValue {
    type_name: TypeName,
    function: JsonFunction,
    path: Expr,
    clauses: JsonClauses,
}

/// The subquery, while it is built.
#[derive(Default)]
struct Expansion {
    /// What each call passes.
    variables: Vec<Argument>,
    /// Their positions in a call, if FORMAT JSON follows them.
    formatted: Vec<usize>,
    /// ERROR ON ERROR, which holds for the row paths.
    raises: bool,
    items: Vec<SelectItem>,
    /// The rows of nested paths, each after those of its parent.
    joined: Vec<FromItem>,
}

impl Parser<'_> {
    /// Without COLUMNS, it is a call of a user's function.
    pub(super) fn at_json_table(&self) -> bool {
        if !self.at_all(&["json_table", "("]) {
            return false;
        }
        let mut depth = 0_usize;
        for ahead in 2..self.tokens.len() - self.next {
            match self.word_at(ahead) {
                "(" => depth += 1,
                ")" if depth == 0 => break,
                ")" => depth -= 1,
                "columns" if depth == 0 && self.word_at(ahead + 1) == "(" => return true,
                _ => {}
            }
        }
        false
    }

    pub(super) fn json_table(&mut self) -> Result<Query> {
        self.expect_all(&["json_table", "("])?;
        let mut call = Call::new(Name::new(&["json_table"]), vec![self.expression()?]);
        let mut clauses = JsonClauses::default();
        let is_formatted = self.json_format()?;
        self.expect(",")?;
        let (path, name) = (*self.string_constant()?, self.after("as", Self::ident)?);
        call.arguments.push(Argument { name: None, value: path.clone() });
        if self.take("passing") {
            self.json_variables(&mut call, &mut clauses)?;
        }
        let root = self.row_path(path, name)?;
        let raises = self.raises_on_error()?;
        self.expect(")")?;
        let passed = call.arguments.split_off(2);
        let calls = self.count_calls(&root, &mut BTreeSet::new())?;
        if calls.saturating_mul(passed.len()) > limits::JSON_TABLE_VARIABLES {
            let message = "JSON_TABLE has too many columns and variables";
            return Err(self.error("54000", message, Span::NONE));
        }
        let mut all = Expansion { formatted: clauses.formatted, raises, ..Expansion::default() };
        let variables = all.pass(passed);
        let document = call.arguments.swap_remove(0).value;
        let mut from = all.rows(document, is_formatted, root.path.clone(), PATH);
        all.add(root, PATH, None);
        for right in all.joined {
            let condition = JoinCondition::On(ExprKind::Literal(Literal::Bool(true)).into());
            let join = Join { kind: JoinKind::Left, left: from, right, condition, alias: None };
            from = FromItem::Join(Box::new(join));
            self.grow()?;
        }
        self.grow()?;
        Ok(select(all.items, variables.into_iter().chain([from]).collect()))
    }

    fn raises_on_error(&mut self) -> Result<bool> {
        let span = self.peek().span;
        let Some(behavior) = self.json_behavior()? else { return Ok(false) };
        self.expect_all(&["on", "error"])?;
        match behavior {
            JsonBehavior::Error => Ok(true),
            JsonBehavior::EmptyArray => Ok(false),
            _ => Err(self.error("42601", "invalid ON ERROR behavior", span)),
        }
    }

    /// From COLUMNS on.
    fn row_path(&mut self, path: Expr, name: Option<Ident>) -> Result<RowPath> {
        let mut found = RowPath { path, name, columns: Vec::new(), nested: Vec::new() };
        self.expect_all(&["columns", "("])?;
        loop {
            let path_at = if self.word_at(1) == "path" { 2 } else { 1 };
            if self.at("nested") && self.peek_at(path_at).kind == TokenKind::String {
                self.advance();
                self.take("path");
                let (path, name) = (*self.string_constant()?, self.after("as", Self::ident)?);
                found.nested.push(self.nested(|parser| parser.row_path(path, name))?);
            } else {
                found.columns.push(self.json_column()?);
            }
            if !self.take(",") {
                return self.expect(")").map(|()| found);
            }
        }
    }

    fn json_column(&mut self) -> Result<Column> {
        let name = self.ident()?;
        if self.take_all(&["for", "ordinality"]) {
            return Ok(Column { name, value: None });
        }
        let (type_name, mut clauses) = (self.type_name()?, JsonClauses::default());
        let is_test = self.take("exists");
        let is_formatted = !is_test && self.json_format()?;
        let path = match self.after("path", Self::string_constant)? {
            Some(path) => *path,
            None => ExprKind::Literal(Literal::String(member_path(&name.value))).into(),
        };
        if self.at("returning") {
            return Err(self.unexpected());
        }
        let mut function = if is_test { JsonFunction::Exists } else { JsonFunction::Query };
        self.json_clauses(&mut clauses, function)?;
        let is_document = is_formatted
            || clauses.wrapper.is_some()
            || clauses.omits_quotes.is_some()
            || type_name.is_array
            || matches!(type_name.name.builtin(), Some("json" | "jsonb"));
        if !is_test && !is_document {
            function = JsonFunction::Value;
        }
        Ok(Column { name, value: Some(ColumnValue { type_name, function, path, clauses }) })
    }

    /// Counts paths and columns. Fails if two have one name.
    fn count_calls<'p>(&self, path: &'p RowPath, names: &mut BTreeSet<&'p str>) -> Result<usize> {
        for name in path.name.iter().chain(path.columns.iter().map(|column| &column.name)) {
            if !names.insert(name.value.as_str()) {
                let message = format!("duplicate JSON_TABLE column or path name: {}", name.value);
                return Err(self.error("42712", message, name.span));
            }
        }
        if let Some(second) = path.columns.iter().filter(|column| column.value.is_none()).nth(1) {
            let message = "only one FOR ORDINALITY column is allowed";
            return Err(self.error("42601", message, second.name.span));
        }
        let mut count = 1 + path.columns.len();
        for nested in &path.nested {
            count += self.count_calls(nested, names)?;
        }
        Ok(count)
    }
}

impl Call {
    /// Whether it computes a column of JSON_TABLE. Its text tells, so a printed one still does.
    pub fn is_json_table_column(&self) -> bool {
        let Some(document) = self.arguments.first() else { return false };
        let item = match &document.value.kind {
            ExprKind::Case { operand: Some(branch), .. } => &branch.kind,
            item => item,
        };
        matches!(item, ExprKind::Column(Name(parts))
            if matches!(&parts[..], [table, _] if table.value.starts_with(PATH)))
    }
}

impl Expansion {
    /// Returns the table of [`VARIABLES`], if there are any.
    fn pass(&mut self, passed: Vec<Argument>) -> Option<FromItem> {
        let mut items = Vec::new();
        for (place, Argument { name, value }) in passed.into_iter().enumerate() {
            let own = format!("json variable {place}");
            self.variables.push(Argument { name, value: column(VARIABLES, &own) });
            items.push(SelectItem { expr: value, alias: Some(Ident::new(own)) });
        }
        (!items.is_empty()).then(|| {
            let query = Box::new(select(items, Vec::new()));
            FromItem::Subquery { lateral: false, query, alias: Some(alias(VARIABLES, &[])) }
        })
    }

    /// Adds the columns of a path, and its nested paths. If `table` has the rows of several paths,
    /// those of this one have the number `branch`.
    fn add(&mut self, path: RowPath, table: &str, branch: Option<usize>) {
        let own = |name: &str| -> Expr {
            let Some(branch) = branch else { return column(table, name) };
            let branches = vec![When { condition: number(branch), result: column(table, name) }];
            let operand = Some(Box::new(column(table, BRANCH)));
            ExprKind::Case { operand, branches, otherwise: None }.into()
        };
        for Column { name, value } in path.columns {
            let expr = match value {
                Some(value) => self.value(own(ITEM), value),
                None => cast(own(PLACE), TypeName::new(Name::new(&["pg_catalog", "int4"]))),
            };
            self.items.push(SelectItem { expr, alias: Some(name) });
        }
        let (inner, has_siblings) =
            (format!("{PATH} {}", self.joined.len() + 1), path.nested.len() > 1);
        let rows =
            path.nested.iter().map(|it| self.rows(own(ITEM), false, it.path.clone(), &inner));
        let mut rows: Vec<FromItem> = rows.collect();
        self.joined.extend(if has_siblings { union_of(rows, &inner) } else { rows.pop() });
        for (branch, nested) in path.nested.into_iter().enumerate() {
            self.add(nested, &inner, has_siblings.then_some(branch));
        }
    }

    fn value(&self, item: Expr, value: ColumnValue) -> Expr {
        let ColumnValue { type_name, function, path, mut clauses } = value;
        if function == JsonFunction::Exists {
            return cast(self.call("json_exists", item, path, clauses), type_name);
        }
        clauses.returning = Some(type_name);
        let name = if function == JsonFunction::Query { "json_query" } else { "json_value" };
        self.call(name, item, path, clauses)
    }

    /// The items that a path finds, as a table with this name. An error leaves none.
    fn rows(&self, document: Expr, is_formatted: bool, path: Expr, table: &str) -> FromItem {
        let clauses = JsonClauses {
            formatted: if is_formatted { vec![0] } else { Vec::new() },
            wrapper: Some(JsonWrapper::Unconditional),
            on_error: self.raises.then_some(JsonBehavior::Error),
            ..JsonClauses::default()
        };
        let items = self.call("json_query", document, path, clauses);
        let call = Call::new(Name::new(&["pg_catalog", "jsonb_array_elements"]), vec![items]);
        let call = ExprKind::Call(Box::new(call)).into();
        FromItem::Functions {
            lateral: true,
            functions: vec![TableFunction { call, columns: Vec::new() }],
            ordinality: true,
            alias: Some(alias(table, &[ITEM, PLACE])),
        }
    }

    fn call(&self, name: &str, document: Expr, path: Expr, mut clauses: JsonClauses) -> Expr {
        let mut call = Call::new(Name::new(&[name]), vec![document, path]);
        if !self.variables.is_empty() {
            call.arguments.extend_from_slice(&self.variables);
            clauses.formatted.extend_from_slice(&self.formatted);
            clauses.arguments = JsonArguments::Passing;
        }
        call.json = (clauses != JsonClauses::default()).then(|| Box::new(clauses));
        ExprKind::Call(Box::new(call)).into()
    }
}

/// All rows of tables with one name, each with its table's number.
fn union_of(tables: Vec<FromItem>, name: &str) -> Option<FromItem> {
    let mut queries = tables.into_iter().enumerate().map(|(branch, table)| {
        let values = [number(branch), column(name, ITEM), column(name, PLACE)];
        select(values.map(|expr| SelectItem { expr, alias: None }).into(), vec![table])
    });
    let first = Box::new(queries.next()?);
    let rest = queries.map(|query| SetOperation { operator: SetOperator::Union, all: true, query });
    let query = Box::new(Query::from(QueryBody::SetOperations { first, rest: rest.collect() }));
    let alias = Some(alias(name, &[BRANCH, ITEM, PLACE]));
    Some(FromItem::Subquery { lateral: true, query, alias })
}

/// The path of a column that names none.
fn member_path(name: &str) -> String {
    format!("$.\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}

fn select(items: Vec<SelectItem>, from: Vec<FromItem>) -> Query {
    QueryBody::Select(Box::new(Select { items, from, ..Select::default() })).into()
}

fn alias(table: &str, columns: &[&str]) -> Alias {
    Alias { name: Ident::new(table), columns: columns.iter().copied().map(Ident::new).collect() }
}

fn column(table: &str, name: &str) -> Expr {
    ExprKind::Column(Name::new(&[table, name])).into()
}

fn number(value: usize) -> Expr {
    ExprKind::Literal(Literal::Number(value.to_string())).into()
}

fn cast(value: Expr, to: TypeName) -> Expr {
    ExprKind::Cast { value: Box::new(value), to: Box::new(to), form: CastForm::Operator }.into()
}

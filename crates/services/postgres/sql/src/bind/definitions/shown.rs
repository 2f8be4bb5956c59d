//! Definitions as a session is shown them, such as by `pg_get_expr` and in a dump.
//!
//! An earlier release may have stored text that is rejected now. It is shown without its markers
//! if it can be parsed, and as it is otherwise: it must not stop a dump.

use sql_syntax::tree::{
    Alias, Expr, ExprKind, FromItem, GroupItem, Ident, Name, Query, QueryBody, Select, SelectItem,
};
use sql_syntax::{Parentheses, Printer};
use sql_types::value::data_type::{DataType, oid};

use super::rewrite::Reader;
use super::{Definition, Site, Tree, views};
use crate::bind::select::item_name;
use crate::catalog::{Index, Relation, Routine, stored_text};
use crate::context::Context;
use crate::outcome::Result;

pub(crate) struct Shown<'a> {
    pub(crate) context: &'a mut Context,
    pub(crate) parentheses: Parentheses,
}

impl Shown<'_> {
    /// `schema` is that of the expression's owner.
    pub(crate) fn expression(&mut self, site: Site<'_>, schema: u32, text: &str) -> Result<String> {
        let expr = match Definition::read(self.context, site, schema, text)? {
            Some(definition) => match self.rewritten(&definition)? {
                Tree::Expression(expr) => Some(expr),
                Tree::Query(_) | Tree::Statements(_) => None,
            },
            None => stored_text::expression(text).ok(),
        };
        let Some(expr) = expr else { return Ok(text.to_owned()) };
        let printer = Printer::new(stored_text::within_limits(self.parentheses, &expr));
        Ok(Printer { domain_value: matches!(site, Site::Domain(_)), ..printer }.expression(&expr))
    }

    pub(crate) fn over_row(&mut self, table: &Relation, text: &str) -> Result<String> {
        self.expression(Site::Row(table, DataType::plain(oid::ANY)), table.schema, text)
    }

    /// The key of an index or a partitioned table.
    pub(crate) fn key(&mut self, table: &Relation, text: &str) -> Result<String> {
        let shown = self.over_row(table, text)?;
        Ok(if stored_text::is_call(text) { shown } else { format!("({shown})") })
    }

    /// An index with its expressions as they are shown.
    pub(crate) fn index(&mut self, table: &Relation, index: &Index) -> Result<Index> {
        let mut shown = index.clone();
        for text in shown.keys.iter_mut().filter_map(|key| key.expression.as_mut()) {
            *text = self.key(table, text)?;
        }
        shown.predicate = shown.predicate.map(|text| self.over_row(table, &text)).transpose()?;
        Ok(shown)
    }

    /// The query of a view. Its columns have the view's names, since a dump lists no others.
    pub(crate) fn view(&mut self, view: &Relation) -> Result<String> {
        let text = view.query.as_deref().unwrap_or_default();
        let tree = views::read(self.context, view)?.map(|it| self.rewritten(&it)).transpose()?;
        Ok(match tree {
            Some(Tree::Query(query)) => with_column_names(query, view).to_string(),
            _ => stored_text::query(text).map_or_else(|_| text.to_owned(), |it| it.to_string()),
        })
    }

    /// A body in standard SQL, as CREATE FUNCTION has it.
    pub(crate) fn body(&mut self, routine: &Routine) -> Result<Option<String>> {
        let Some(body) = &routine.standard_body else { return Ok(None) };
        let read = Definition::read(self.context, Site::Body(routine), routine.schema, &body.text)?;
        let statements = match read.map(|it| self.rewritten(&it)).transpose()? {
            Some(Tree::Statements(all)) => all,
            _ => stored_text::statements(&body.text)?.unwrap_or_default(),
        };
        if let [Query { body: QueryBody::Select(select), .. }] = &statements[..]
            && let [only] = &select.items[..]
            && body.is_return
        {
            let printer = Printer::new(stored_text::within_limits(Parentheses::Full, &only.expr));
            return Ok(Some(format!("RETURN {}", printer.expression(&only.expr))));
        }
        let lines: String = statements.iter().map(|query| format!(" {query};\n")).collect();
        Ok(Some(format!("BEGIN ATOMIC\n{lines}END")))
    }

    fn rewritten(&mut self, definition: &Definition<'_>) -> Result<Tree> {
        let catalog = self.context.catalog()?;
        let settings = &self.context.settings;
        let reader = Reader::Session { search_path: &settings.search_path, style: &settings.style };
        Ok(definition.rewritten(&catalog, reader))
    }
}

fn with_column_names(mut query: Query, view: &Relation) -> Query {
    let wanted: Vec<&str> = view.columns.iter().map(|column| column.name.as_str()).collect();
    let mut referred = Vec::new();
    let (mut first, mut names) = (&mut query, Vec::new());
    // The first operand names the columns of a set operation.
    let select = loop {
        referred.extend(first.order_by.iter().filter_map(|key| bare_name(&key.expr)));
        match &mut first.body {
            QueryBody::SetOperations { first: inner, .. } => first = inner,
            QueryBody::Select(select) => break Some(select),
            _ => break None,
        }
    };
    if let Some(select) = select {
        referred.extend(select.distinct.iter().flatten().filter_map(bare_name));
        add_grouped_names(&select.group_by, &mut referred);
        let name = |item: &SelectItem| match &item.alias {
            Some(alias) => alias.value.clone(),
            None => item_name(&item.expr),
        };
        names.extend(select.items.iter().map(name));
        let changes = || names.iter().zip(&wanted).filter(|(old, new)| old != *new);
        let is_referred = |name: &str| referred.iter().any(|one| one == name);
        if names.len() == wanted.len()
            && !select.items.iter().any(|item| matches!(item.expr.kind, ExprKind::Star(_)))
            && !changes().any(|(old, new)| is_referred(old) || is_referred(new))
        {
            for ((item, old), new) in select.items.iter_mut().zip(&names).zip(&wanted) {
                if old != new {
                    item.alias = Some(Ident::new(*new));
                }
            }
            return query;
        }
    } else if wanted.iter().zip(1..).all(|(name, number)| *name == format!("column{number}")) {
        return query;
    }
    as_subquery(query, &view.name, &wanted)
}

fn add_grouped_names(items: &[GroupItem], names: &mut Vec<String>) {
    for item in items {
        let all = match item {
            GroupItem::Expr(expr) => std::slice::from_ref(expr),
            GroupItem::Rollup(all) | GroupItem::Cube(all) => all,
            GroupItem::Empty => continue,
            GroupItem::Sets(sets) => {
                add_grouped_names(sets, names);
                continue;
            }
        };
        for expr in all {
            match &expr.kind {
                ExprKind::Row { fields, .. } => names.extend(fields.iter().filter_map(bare_name)),
                _ => names.extend(bare_name(expr)),
            }
        }
    }
}

fn bare_name(expr: &Expr) -> Option<String> {
    match &expr.kind {
        ExprKind::Column(name) if name.0.len() == 1 => Some(name.last().to_owned()),
        _ => None,
    }
}

/// `SELECT a, b FROM (query) name(a, b)`
fn as_subquery(query: Query, name: &str, columns: &[&str]) -> Query {
    let item = |column: &&str| SelectItem {
        expr: ExprKind::Column(Name::new(&[column])).into(),
        alias: None,
    };
    let alias = Alias {
        name: Ident::new(name),
        columns: columns.iter().copied().map(Ident::new).collect(),
    };
    let from = FromItem::Subquery { lateral: false, query: Box::new(query), alias: Some(alias) };
    let items = columns.iter().map(item).collect();
    QueryBody::Select(Box::new(Select { items, from: vec![from], ..Select::default() })).into()
}

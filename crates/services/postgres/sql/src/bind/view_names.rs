//! View names: which tables, columns, types and functions the query of a view names.
//!
//! Stored queries name them with their schemas, so that they mean the same whatever `search_path`
//! says. Clients see the shortest names that work for them. After a change of names, the query
//! calls the table and its columns as before: `FROM new old(a, b)`.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::identifier::quoted;
use sql_types::value::data_type::DataType;
use sqlparser::ast::{Ident, TableAlias};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Span, Token, Tokenizer};

use super::Binder;
use super::policies::AS_QUERY;
use super::scope::ScopeColumn;
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Column, Relation};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::parser::offset_of;

#[derive(Clone, Debug)]
pub(super) enum Named {
    Source(NamedSource),
    Type(u32),
    Collation(u32),
    /// A function of users.
    Call {
        routine: u32,
        arguments: usize,
    },
    /// What `*` stands for.
    Columns(String),
    /// A policy's own table, or one of its columns.
    OfPolicy {
        table: u32,
        column: Option<usize>,
        is_qualified: bool,
    },
}

/// A table, view or sequence in FROM, as the query knows it.
#[derive(Clone, Debug)]
pub(super) struct NamedSource {
    relation: u32,
    name: String,
    has_alias: bool,
    /// Behind its alias, the query names columns.
    has_column_aliases: bool,
    /// By position.
    columns: Vec<String>,
}

/// What the query of the outermost view names.
#[derive(Default)]
pub(super) struct ViewNames {
    places: Vec<(Span, Named)>,
    /// The table, if the text is the condition of a policy.
    policy_of: Option<u32>,
    /// Relations and attributes of the columns that it uses.
    columns: BTreeSet<(u32, i16)>,
}

impl Binder<'_> {
    /// Remembers what a name in the outermost view stands for.
    pub(super) fn note_name(&mut self, written: Span, named: Named) {
        if self.views == 1 {
            self.view_names.places.push((written, named));
        }
    }

    /// Remembers a name that was found in the scope at this depth.
    pub(super) fn note_policy_column(
        &mut self,
        written: &[Ident],
        depth: usize,
        column: Option<usize>,
    ) {
        if let Some(table) = self.view_names.policy_of.filter(|_| depth == 0) {
            let written = Span::union_iter(written.iter().map(|name| name.span));
            let is_qualified = self.scopes.len() > 1;
            self.note_name(written, Named::OfPolicy { table, column, is_qualified });
        }
    }

    /// Must be called for each column that is read. Remembers those of the outermost view.
    pub(super) fn note_column(&mut self, origin: (u32, i16), guard: Option<usize>) {
        self.use_guard(guard);
        if self.views == 1 {
            self.view_names.columns.insert(origin);
        }
    }

    pub(super) fn note_source(
        &mut self,
        written: Span,
        relation: u32,
        name: &str,
        alias: Option<&TableAlias>,
        columns: &[ScopeColumn],
    ) {
        let aliases = alias.map_or(&[][..], |alias| &alias.columns);
        let names = alias.map(|alias| alias.name.span);
        let names = names.into_iter().chain(aliases.iter().map(|column| column.name.span));
        // System columns follow the others, where a new column will be.
        let own = columns.iter().filter(|column| column.origin.1 >= 0);
        let source = NamedSource {
            relation,
            name: name.to_owned(),
            has_alias: alias.is_some(),
            has_column_aliases: !aliases.is_empty(),
            columns: own.map(|column| column.name.clone()).collect(),
        };
        self.note_name(names.fold(written, |all, span| all.union(&span)), Named::Source(source));
    }
}

impl NamedSource {
    /// The source as it is written from `search_path` with the names of `catalog`. `words` are
    /// those of the query.
    fn shown(
        &self,
        catalog: &Catalog,
        search_path: &[String],
        words: &BTreeSet<String>,
    ) -> Option<String> {
        let relation = catalog.relation(self.relation)?;
        let mut text = catalog.shown_relation(self.relation, search_path)?;
        let known = |(position, column): (usize, &Column)| match self.columns.get(position) {
            Some(known) => known.clone(),
            None => name_of_new(&column.name, words),
        };
        let names: Vec<String> = relation.live_columns().map(known).collect();
        let differ =
            relation.live_columns().zip(&names).any(|((_, column), name)| column.name != *name);
        if self.has_alias || differ || self.name != relation.name {
            text.push_str(&format!(" {}", quoted(&self.name)));
        }
        if differ {
            let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
            text.push_str(&format!("({})", names.join(", ")));
        }
        Some(text)
    }
}

fn names(context: &mut Context, query: &str) -> Result<ViewNames> {
    context.describing(|context| {
        let mut binder = Binder::new(context, Vec::new());
        binder.view(query)?;
        Ok(binder.view_names)
    })
}

/// What the condition of a policy names.
pub(crate) struct PolicyNames {
    query: String,
    names: ViewNames,
}

impl PolicyNames {
    pub(crate) fn of(context: &mut Context, table: &Relation, condition: &str) -> Result<Self> {
        context.describing(|context| {
            let mut binder = Binder::new(context, Vec::new());
            binder.view_names.policy_of = Some(table.oid);
            binder.policy(table, condition)?;
            Ok(Self { query: format!("{AS_QUERY}{condition}"), names: binder.view_names })
        })
    }

    /// Relations, types and functions.
    pub(crate) fn objects(&self, catalog: &Catalog) -> Vec<u32> {
        let object = |(_, named): &(Span, Named)| match named {
            Named::Source(source) => Some(source.relation),
            Named::Type(oid) => catalog.securable_of_type(*oid).map(|found| found.oid),
            Named::Call { routine, .. } => Some(*routine),
            Named::Collation(oid) => catalog.securable(*oid).map(|found| found.oid),
            Named::Columns(_) | Named::OfPolicy { .. } => None,
        };
        self.names.places.iter().filter_map(object).collect()
    }

    /// Relations and positions.
    pub(crate) fn columns(&self) -> impl Iterator<Item = (u32, usize)> {
        let columns = self.names.columns.iter();
        columns.filter_map(|(oid, number)| Some((*oid, usize::try_from(number - 1).ok()?)))
    }

    /// The condition as it is written from `search_path` with the names of `catalog`.
    pub(crate) fn text(self, catalog: &Catalog, search_path: &[String]) -> String {
        with_names(&self.query, self.names, catalog, search_path).split_off(AS_QUERY.len())
    }
}

/// The query with names as they are written from `search_path`.
pub(crate) fn view_text(
    context: &mut Context,
    query: &str,
    search_path: &[String],
) -> Result<String> {
    let names = names(context, query)?;
    let catalog = context.catalog()?;
    Ok(with_names(query, names, &catalog, search_path))
}

/// The query of a view, as it has to be stored with the names of another catalog. One that can no
/// longer be read stays as it is.
pub(crate) fn view_text_in(
    context: &mut Context,
    query: &str,
    catalog: &Catalog,
) -> Result<String> {
    match names(context, query) {
        Ok(names) => Ok(with_names(query, names, catalog, &[])),
        Err(pause @ Fail::Pause(_)) => Err(pause),
        Err(Fail::Error(_)) => Ok(query.to_owned()),
    }
}

fn with_names(query: &str, names: ViewNames, catalog: &Catalog, search_path: &[String]) -> String {
    let place = |(written, named): (Span, Named)| {
        let mut end = offset_of(query, written.end);
        if matches!(&named, Named::Source(source) if source.has_column_aliases) {
            end += query[end..].find(')').map_or(0, |closing| closing + 1);
        }
        (offset_of(query, written.start), end, named)
    };
    let mut places: Vec<_> = names.places.into_iter().map(place).collect();
    places.sort_by_key(|(start, end, _)| (*start, *end));
    let words = words(query);
    let (mut text, mut at) = (String::with_capacity(query.len()), 0);
    for (start, end, named) in places {
        // A part of the query may be bound twice.
        if start < at {
            continue;
        }
        text.push_str(&query[at..start]);
        text.push_str(&match named {
            Named::Source(source) => source
                .shown(catalog, search_path, &words)
                .unwrap_or_else(|| query[start..end].to_owned()),
            Named::Type(oid) => catalog.shown_type(DataType::plain(oid), search_path),
            Named::Call { routine, arguments } => {
                shown_call(catalog, routine, arguments, search_path)
                    .unwrap_or_else(|| query[start..end].to_owned())
            }
            Named::Collation(oid) => catalog
                .shown_collation(oid, search_path)
                .unwrap_or_else(|| query[start..end].to_owned()),
            Named::Columns(columns) => columns,
            Named::OfPolicy { table, column, is_qualified } => {
                let table = &catalog.relations[&table];
                let own = (is_qualified || column.is_none()).then_some(&table.name);
                let parts = own.into_iter().chain(column.map(|at| &table.columns[at].name));
                parts.map(|name| quoted(name)).collect::<Vec<_>>().join(".")
            }
        });
        at = end;
    }
    text.push_str(&query[at..]);
    text
}

fn shown_call(catalog: &Catalog, oid: u32, arguments: usize, path: &[String]) -> Option<String> {
    let routine = catalog.routines.get(&oid)?;
    let (schema, name) = (catalog.schema_name(routine.schema), &routine.name);
    Some(match catalog.needs_schema(schema, name, arguments, path) {
        true => format!("{}.{}", quoted(schema), quoted(name)),
        false => quoted(name),
    })
}

/// What a query calls a column that is newer than itself: nothing in it may mean this column.
fn name_of_new(name: &str, words: &BTreeSet<String>) -> String {
    // A natural join uses names that are not written.
    if !words.contains(name) && !words.contains("natural") {
        return name.to_owned();
    }
    let mut names = (1..).map(|number| format!("{name}_{number}"));
    names.find(|name| !words.contains(name)).expect("there are more numbers than words")
}

/// All words of a query, as names are compared.
fn words(query: &str) -> BTreeSet<String> {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, query).tokenize().unwrap_or_default();
    let word = |token| match token {
        Token::Word(word) if word.quote_style.is_none() => Some(word.value.to_lowercase()),
        Token::Word(word) => Some(word.value),
        _ => None,
    };
    tokens.into_iter().filter_map(word).collect()
}

/// What a view names. One that can no longer be read names nothing.
fn names_of_view(context: &mut Context, view: &Relation) -> Result<ViewNames> {
    match names(context, view.query.as_deref().unwrap_or_default()) {
        Err(pause @ Fail::Pause(_)) => Err(pause),
        names => Ok(names.unwrap_or_default()),
    }
}

/// The relations that a view reads.
pub(crate) fn relations_of_view(context: &mut Context, view: &Relation) -> Result<Vec<u32>> {
    let relation = |(_, named)| match named {
        Named::Source(source) => Some(source.relation),
        Named::Type(_)
        | Named::Collation(_)
        | Named::Call { .. }
        | Named::Columns(_)
        | Named::OfPolicy { .. } => None,
    };
    Ok(names_of_view(context, view)?.places.into_iter().filter_map(relation).collect())
}

/// Whether the text of a view has the name of a relation. That is much cheaper than binding it.
fn may_read(view: &Relation, relation: u32, catalog: &Catalog) -> bool {
    let query = view.query.as_deref().unwrap_or_default();
    catalog.relation(relation).is_none_or(|relation| may_hold_name(query, &relation.name))
}

/// All views that read one of these relations.
pub(crate) fn views_of(
    context: &mut Context,
    catalog: &Catalog,
    relations: &[u32],
) -> Result<Vec<Arc<Relation>>> {
    let mut found = Vec::new();
    for view in catalog.relations.values().filter(|view| view.is_view()) {
        if relations.iter().any(|oid| may_read(view, *oid, &context.known_catalog))
            && relations_of_view(context, view)?.iter().any(|oid| relations.contains(oid))
        {
            found.push(view.clone());
        }
    }
    Ok(found)
}

/// All views that use the column at this position of a table.
pub(crate) fn views_of_column(
    context: &mut Context,
    catalog: &Catalog,
    table: u32,
    position: usize,
) -> Result<Vec<Arc<Relation>>> {
    let column = (table, i16::try_from(position + 1).unwrap_or(0));
    let mut found = Vec::new();
    for view in catalog.relations.values().filter(|view| view.is_view()) {
        if may_read(view, table, &context.known_catalog)
            && names_of_view(context, view)?.columns.contains(&column)
        {
            found.push(view.clone());
        }
    }
    Ok(found)
}

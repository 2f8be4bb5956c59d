//! CREATE TABLE, views, TRUNCATE and REFRESH.

use super::{
    Prefix, cascade, constraints, if_exists, if_not_exists, option_value, skip_cluster,
    with_parameters,
};
use crate::definition::{
    CreateTable, CreateTableAs, CreateView, Definition, NewTable, OnCommit, PartitionBound,
    PartitionBy, RangeEdge, Refresh, RowSource, StorageParameter, TableElement, TableLike,
    Truncate,
};
use crate::tree::{
    ExprKind, FromItem, Ident, Name, Query, QueryBody, Relation, Select, SelectItem, Span,
    TypeName, With, WithQuery,
};
use crate::{Parser, Result};

/// What LIKE can copy.
const LIKE_OPTIONS: [&str; 9] = [
    "comments",
    "compression",
    "constraints",
    "defaults",
    "generated",
    "identity",
    "indexes",
    "statistics",
    "storage",
];

pub(super) fn create(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    parser.expect("table")?;
    let mut table = new_table(parser, prefix.is_temporary)?;
    skip_cluster(parser)?;
    if parser.at("of") {
        return Err(parser.unsupported("CREATE TABLE … OF a type"));
    }
    let has_names = parser.peek_at(1).is_ident() && matches!(parser.word_at(2), "," | ")");
    if !parser.at("partition") && (!parser.at("(") || has_names) {
        let columns = parser.optional_columns()?;
        storage(parser, &mut table)?;
        return Ok(Definition::CreateTableAs(Box::new(filled(parser, table, columns)?)));
    }
    let (mut elements, mut inherits, mut partition_of) = (Vec::new(), Vec::new(), None);
    if parser.take("partition") {
        parser.expect("of")?;
        let parent = parser.name()?;
        if parser.at("(") {
            elements = parser.enclosed_list(partition_element)?;
        }
        partition_of = Some((parent, partition_bound(parser)?));
    } else {
        if !parser.take_all(&["(", ")"]) {
            elements = parser.enclosed_list(element)?;
        }
        if parser.take("inherits") {
            inherits = parser.enclosed_list(Parser::name)?;
        }
    }
    let partition_by = parser.after("partition", partition_by)?;
    storage(parser, &mut table)?;
    if parser.at("as")
        && inherits.is_empty()
        && partition_of.is_none()
        && partition_by.is_none()
        && let Some((columns, types)) = elements.iter().map(plain_column).collect()
    {
        let create = CreateTableAs { types, ..filled(parser, table, columns)? };
        return Ok(Definition::CreateTableAs(Box::new(create)));
    }
    let create = CreateTable { table, elements, inherits, partition_of, partition_by };
    Ok(Definition::CreateTable(Box::new(create)))
}

fn plain_column(element: &TableElement) -> Option<(Ident, TypeName)> {
    let TableElement::Column(column) = element else { return None };
    let is_plain = column.options.is_empty() && column.data_type.collation.is_none();
    is_plain.then(|| (column.name.clone(), column.data_type.name.clone()))
}

fn new_table(parser: &mut Parser<'_>, is_temporary: bool) -> Result<NewTable> {
    let if_not_exists = if_not_exists(parser);
    Ok(NewTable { if_not_exists, ..NewTable::new(parser.name()?, is_temporary) })
}

/// The clauses from USING to TABLESPACE.
fn storage(parser: &mut Parser<'_>, table: &mut NewTable) -> Result<()> {
    parser.after("using", access_method)?;
    if !parser.take_all(&["without", "oids"]) {
        table.parameters = with_parameters(parser)?;
    }
    if parser.take_all(&["on", "commit"]) {
        table.on_commit = Some(match parser.expect_any(&["drop", "delete", "preserve"])? {
            "drop" => OnCommit::Drop,
            "delete" => parser.expect("rows").map(|()| OnCommit::DeleteRows)?,
            _ => parser.expect("rows").map(|()| OnCommit::PreserveRows)?,
        });
    }
    parser.after("tablespace", Parser::ident)?;
    // The storage options of other dialects have no effect.
    let words = ["engine", "comment", "charset", "collate", "auto_increment", "row_format"];
    while parser.take_any(&words).is_some()
        || parser.take_all(&["default", "charset"])
        || parser.take_all(&["default", "character", "set"])
        || parser.take_all(&["character", "set"])
    {
        parser.take("=");
        option_value(parser)?;
    }
    Ok(())
}

pub(super) fn access_method(parser: &mut Parser<'_>) -> Result<()> {
    match parser.ident()?.value.as_str() {
        "heap" => Ok(()),
        other => Err(parser.unsupported(&format!("The table access method {other}"))),
    }
}

/// `AS query WITH DATA`.
fn filled(parser: &mut Parser<'_>, table: NewTable, columns: Vec<Ident>) -> Result<CreateTableAs> {
    parser.expect("as")?;
    let source = match parser.take("execute") {
        true => {
            let name = parser.ident()?;
            let parameters =
                if parser.at("(") { parser.enclosed_list(Parser::expression)? } else { Vec::new() };
            RowSource::Execute { name, parameters }
        }
        false => RowSource::Query(Box::new(parser.query()?)),
    };
    let (types, with_data) = (Vec::new(), with_data(parser)?);
    Ok(CreateTableAs { table, is_materialized: false, columns, types, source, with_data })
}

fn with_data(parser: &mut Parser<'_>) -> Result<bool> {
    if !parser.take("with") {
        return Ok(true);
    }
    let is_empty = parser.take("no");
    parser.expect("data").map(|()| !is_empty)
}

fn element(parser: &mut Parser<'_>) -> Result<TableElement> {
    if parser.take("like") {
        return like(parser).map(TableElement::Like);
    }
    if !constraints::at_table_constraint(parser) {
        return constraints::column(parser).map(TableElement::Column);
    }
    let mut constraint = constraints::table_constraint(parser)?;
    // A new table has no rows.
    constraint.not_valid = false;
    Ok(TableElement::Constraint(constraint))
}

fn partition_element(parser: &mut Parser<'_>) -> Result<TableElement> {
    if constraints::at_table_constraint(parser) {
        return element(parser);
    }
    let name = parser.ident()?;
    parser.take_all(&["with", "options"]);
    let options = constraints::column_options(parser, &name, &mut None)?;
    Ok(TableElement::ColumnOptions { name, options })
}

fn like(parser: &mut Parser<'_>) -> Result<TableLike> {
    let (table, mut including) = (parser.name()?, Vec::new());
    while let Some(verb) = parser.take_any(&["including", "excluding"]) {
        let named = if parser.take("all") {
            &LIKE_OPTIONS[..]
        } else {
            &[parser.expect_any(&LIKE_OPTIONS)?]
        };
        including.retain(|known| !named.contains(known));
        if verb == "including" {
            including.extend(named);
        }
    }
    Ok(TableLike { table, including })
}

fn partition_by(parser: &mut Parser<'_>) -> Result<PartitionBy> {
    parser.expect("by")?;
    let strategy = parser.ident()?;
    let keys = parser.enclosed_list(|parser| {
        let key = parser.index_element()?;
        if key.direction.is_some() || key.nulls_first.is_some() {
            parser.rewind(parser.mark() - 1);
            return Err(parser.unexpected());
        }
        Ok(key)
    })?;
    Ok(PartitionBy { strategy, keys })
}

pub(super) fn partition_bound(parser: &mut Parser<'_>) -> Result<PartitionBound> {
    if parser.take("default") {
        return Ok(PartitionBound::Default);
    }
    parser.expect_all(&["for", "values"])?;
    match parser.expect_any(&["in", "from", "with"])? {
        "in" => parser.enclosed_list(Parser::expression).map(PartitionBound::List),
        "from" => {
            let from = parser.enclosed_list(range_edge)?;
            parser.expect("to")?;
            Ok(PartitionBound::Range { from, to: parser.enclosed_list(range_edge)? })
        }
        _ => {
            let given = parser.enclosed_list(|parser| {
                Ok((parser.expect_any(&["modulus", "remainder"])?, parser.unsigned()?))
            })?;
            let find = |name: &str| {
                let found = given.iter().find(|(word, _)| *word == name);
                found.map(|(_, value)| u64::from(*value)).ok_or_else(|| {
                    let message = format!("{name} for hash partition must be specified");
                    parser.error("42601", message, Span::NONE)
                })
            };
            Ok(PartitionBound::Hash { modulus: find("modulus")?, remainder: find("remainder")? })
        }
    }
}

fn range_edge(parser: &mut Parser<'_>) -> Result<RangeEdge> {
    match parser.take_any(&["minvalue", "maxvalue"]) {
        Some("minvalue") => Ok(RangeEdge::Least),
        Some(_) => Ok(RangeEdge::Greatest),
        None => parser.expression().map(RangeEdge::Value),
    }
}

pub(super) fn create_materialized(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_all(&["materialized", "view"])?;
    let mut table = new_table(parser, false)?;
    let columns = parser.optional_columns()?;
    storage(parser, &mut table)?;
    let create = CreateTableAs { is_materialized: true, ..filled(parser, table, columns)? };
    Ok(Definition::CreateTableAs(Box::new(create)))
}

pub(super) fn create_view(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    let is_recursive = parser.take("recursive");
    parser.expect("view")?;
    // Of other dialects, and without effect.
    if_not_exists(parser);
    let name = parser.name()?;
    let columns = match is_recursive {
        true => parser.enclosed_list(Parser::ident)?,
        false => parser.optional_columns()?,
    };
    let mut parameters = with_parameters(parser)?;
    parser.expect("as")?;
    let query = match is_recursive {
        true => recursive_query(&name, &columns, parser.nested(Parser::query)?),
        false => parser.query()?,
    };
    if parser.take("with") {
        let value = parser.take_any(&["local", "cascaded"]).unwrap_or("cascaded").to_owned();
        parser.expect_all(&["check", "option"])?;
        parameters.push(StorageParameter { name: "check_option".to_owned(), value });
    }
    let Prefix { replaces, is_temporary } = prefix;
    let create = CreateView { name, replaces, is_temporary, columns, parameters, query };
    Ok(Definition::CreateView(Box::new(create)))
}

/// `WITH RECURSIVE view (columns) AS (query) SELECT columns FROM view`.
fn recursive_query(view: &Name, columns: &[Ident], query: Query) -> Query {
    let name = Ident::new(view.last());
    let item = |column: &Ident| SelectItem {
        expr: ExprKind::Column(Ident::new(&column.value).into()).into(),
        alias: None,
    };
    let relation = Relation { name: name.clone().into(), only: false };
    let select = Select {
        items: columns.iter().map(item).collect(),
        from: vec![FromItem::Table { relation, alias: None, sample: None }],
        ..Select::default()
    };
    let (columns, materialized, search, cycle) = (columns.to_vec(), None, None, None);
    let queries = vec![WithQuery { name, columns, materialized, query, search, cycle }];
    let with = Some(With { recursive: true, queries });
    Query { with, ..QueryBody::Select(Box::new(select)).into() }
}

pub(super) fn refresh(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_all(&["refresh", "materialized", "view"])?;
    let (concurrently, name) = (parser.take("concurrently"), parser.name()?);
    Ok(Definition::Refresh(Refresh { name, concurrently, with_data: with_data(parser)? }))
}

pub(super) fn truncate(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("truncate")?;
    parser.take("table");
    // Of other dialects, and without effect.
    if_exists(parser);
    let tables = parser.list(Parser::relation)?;
    let identity = parser.take_any(&["restart", "continue"]);
    identity.map_or(Ok(()), |_| parser.expect("identity"))?;
    let (restarts_identity, cascade) = (identity == Some("restart"), cascade(parser));
    skip_cluster(parser)?;
    Ok(Definition::Truncate(Truncate { tables, restarts_identity, cascade }))
}

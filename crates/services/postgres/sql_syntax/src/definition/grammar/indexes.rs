//! CREATE INDEX, ALTER INDEX and REINDEX.

use super::{ident_after, if_not_exists, option_value, parameters, with_parameters};
use crate::definition::{CreateIndex, Definition, IndexChange, Reindex, Reindexed};
use crate::tree::{Ident, Relation};
use crate::{Parser, Result};

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    let unique = parser.take("unique");
    parser.expect("index")?;
    let (concurrently, if_not_exists) = (parser.take("concurrently"), if_not_exists(parser));
    let name = (if_not_exists || !parser.at("on")).then(|| parser.ident()).transpose()?;
    parser.expect("on")?;
    let Relation { name: table, only } = parser.relation()?;
    let method = parser.after("using", Parser::ident)?;
    let (keys, include) = (parser.enclosed_list(Parser::index_element)?, include(parser)?);
    let (nulls_not_distinct, parameters) = (nulls_not_distinct(parser)?, with_parameters(parser)?);
    parser.after("tablespace", Parser::ident)?;
    Ok(Definition::CreateIndex(Box::new(CreateIndex {
        name,
        table,
        only,
        unique,
        concurrently,
        if_not_exists,
        method,
        keys,
        include,
        nulls_not_distinct,
        parameters,
        predicate: parser.after("where", Parser::expression)?,
    })))
}

pub(super) fn include(parser: &mut Parser<'_>) -> Result<Vec<Ident>> {
    if !parser.take("include") {
        return Ok(Vec::new());
    }
    parser.enclosed_list(|parser| match parser.at("(") || parser.word_at(1) == "(" {
        true => Err(parser.unsupported("An expression among included columns")),
        false => parser.ident(),
    })
}

pub(super) fn nulls_not_distinct(parser: &mut Parser<'_>) -> Result<bool> {
    if !parser.take("nulls") {
        return Ok(false);
    }
    let is_negated = parser.take("not");
    parser.expect("distinct").map(|()| is_negated)
}

/// `None` for the changes that tables have too.
pub(super) fn change(parser: &mut Parser<'_>) -> Result<Option<IndexChange>> {
    Ok(Some(if let Some(name) = ident_after(parser, &["rename", "to"])? {
        IndexChange::Rename(name)
    } else if parser.take_all(&["attach", "partition"]) {
        IndexChange::Attach(parser.name()?)
    } else if parser.word_at(1) == "(" && parser.take("set") {
        IndexChange::SetParameters(parameters(parser)?)
    } else if parser.take("reset") {
        IndexChange::ResetParameters(parameters(parser)?)
    } else {
        return Ok(None);
    }))
}

pub(super) fn reindex(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("reindex")?;
    let mut concurrently = parser.at("(") && parser.enclosed_list(option)?.contains(&true);
    let kind = parser.expect_any(&["index", "table", "schema", "database", "system"])?;
    concurrently |= parser.take("concurrently");
    let object = match kind {
        "index" => Reindexed::Index(parser.name()?),
        "table" => Reindexed::Table(parser.name()?),
        "schema" => Reindexed::Schema(parser.ident()?),
        "database" => Reindexed::Database(parser.at_ident().then(|| parser.advance().to_ident())),
        _ => Reindexed::System(parser.at_ident().then(|| parser.advance().to_ident())),
    };
    Ok(Definition::Reindex(Reindex { object, concurrently }))
}

/// Returns whether the option of REINDEX asks for CONCURRENTLY. The others have no effect.
fn option(parser: &mut Parser<'_>) -> Result<bool> {
    let name = parser.expect_any(&["concurrently", "verbose", "tablespace"])?;
    let value =
        if parser.at(",") || parser.at(")") { String::new() } else { option_value(parser)? };
    Ok(name == "concurrently" && !["off", "false", "0"].contains(&value.to_lowercase().as_str()))
}

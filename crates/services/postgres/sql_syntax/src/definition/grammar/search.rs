//! CREATE and ALTER TEXT SEARCH CONFIGURATION.

use super::{access, ident_after, if_exists};
use crate::definition::{Definition, ObjectKind, ObjectRef, SearchChange, SearchSource};
use crate::tree::{Ident, Name, Span};
use crate::{Parser, Result};

pub(super) const WORDS: [&str; 3] = ["text", "search", "configuration"];

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect_all(&WORDS)?;
    let name = parser.name()?;
    let mut sources = parser.enclosed_list(source)?;
    if sources.len() > 1 {
        return Err(parser.error(
            "42601",
            "cannot specify both PARSER and COPY options",
            Span::NONE,
        ));
    }
    Ok(Definition::CreateSearchConfiguration { name, source: sources.remove(0) })
}

fn source(parser: &mut Parser<'_>) -> Result<SearchSource> {
    let option = parser.label()?.value;
    let source = match option.as_str() {
        "parser" => SearchSource::Parser,
        "copy" => SearchSource::Copy,
        _ => {
            let message =
                format!("text search configuration parameter \"{option}\" not recognized");
            return Err(parser.error("42601", message, Span::NONE));
        }
    };
    parser.expect("=")?;
    if parser.at_string() {
        return Ok(source(Ident::new(parser.string()?).into()));
    }
    // The only parser has a reserved word as its name.
    let mut name = Name::from(parser.label()?);
    while parser.take(".") {
        name.0.push(parser.label()?);
    }
    Ok(source(name))
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.name()?;
    let change = if let Some(to) = ident_after(parser, &["rename", "to"])? {
        SearchChange::Rename(to)
    } else if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        SearchChange::SetSchema(schema)
    } else if parser.at("owner") {
        let tag = ObjectKind::SearchConfiguration.alter_tag();
        return access::owner_to(parser, tag, ObjectRef::SearchConfiguration(name));
    } else {
        mapping(parser)?
    };
    Ok(Definition::AlterSearchConfiguration { name, change })
}

fn mapping(parser: &mut Parser<'_>) -> Result<SearchChange> {
    let verb = parser.expect_any(&["add", "alter", "drop"])?;
    parser.expect("mapping")?;
    let if_exists = verb == "drop" && if_exists(parser);
    let mut tokens = Vec::new();
    if verb != "alter" || !parser.at("replace") {
        parser.expect("for")?;
        tokens = parser.list(Parser::ident)?;
    }
    if verb == "drop" {
        return Ok(SearchChange::DropMapping { tokens, if_exists });
    }
    let old = (verb == "alter" && parser.take("replace")).then(|| parser.name()).transpose()?;
    parser.expect("with")?;
    if let Some(old) = old {
        return Ok(SearchChange::Replace { tokens, old, new: parser.name()? });
    }
    let dictionaries = parser.list(Parser::name)?;
    Ok(match verb {
        "add" => SearchChange::AddMapping { tokens, dictionaries },
        _ => SearchChange::AlterMapping { tokens, dictionaries },
    })
}

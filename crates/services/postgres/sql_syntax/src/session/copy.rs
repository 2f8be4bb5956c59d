//! COPY, with its options in a list or in the older form without commas.

use super::{SessionStatement, option_value, settings};
use crate::tree::{Expr, Ident, Name, Query, QueryBody, Span};
use crate::{Parser, Result};

#[derive(Clone, Debug)]
pub struct Copy {
    pub source: CopySource,
    pub to_client: bool,
    pub options: CopyOptions,
    /// The rows of COPY FROM that are written.
    pub condition: Option<Expr>,
}

#[derive(Clone, Debug)]
pub enum CopySource {
    Table { name: Name, columns: Vec<Ident> },
    Query(Box<Query>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyFormat {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Debug)]
pub struct CopyOptions {
    pub format: CopyFormat,
    pub delimiter: Option<char>,
    pub null: Option<String>,
    pub header: bool,
    /// The header has to name the columns.
    pub header_matches: bool,
    pub quote: char,
    pub escape: Option<char>,
    /// `None`: that of the client.
    pub encoding: Option<String>,
    pub force_quote_all: bool,
    pub force_quote: Vec<Ident>,
    /// Columns whose quoted values can be NULL, too, and those in which none is.
    pub force_null: Vec<Ident>,
    pub force_not_null: Vec<Ident>,
}

impl Default for CopyOptions {
    fn default() -> Self {
        Self {
            format: CopyFormat::Text,
            delimiter: None,
            null: None,
            header: false,
            header_matches: false,
            quote: '"',
            escape: None,
            encoding: None,
            force_quote_all: false,
            force_quote: Vec::new(),
            force_null: Vec::new(),
            force_not_null: Vec::new(),
        }
    }
}

pub(super) fn copy(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let mut options = CopyOptions::default();
    let (source, direction) = if parser.at("(") {
        let query = parser.enclosed(Parser::query_or_write)?;
        if matches!(&query.body, QueryBody::Select(select) if select.into.is_some()) {
            return Err(parser.unsupported("COPY (SELECT INTO)"));
        }
        (CopySource::Query(Box::new(query)), parser.expect_any(&["to"])?)
    } else {
        if parser.take("binary") {
            options.format = CopyFormat::Binary;
        }
        let table = CopySource::Table { name: parser.name()?, columns: parser.optional_columns()? };
        (table, parser.expect_any(&["to", "from"])?)
    };
    if parser.at_string() || parser.at("program") {
        parser.skip_rest();
        return Ok(SessionStatement::Unsupported("COPY with a file or program on the server"));
    }
    parser.expect_any(&["stdin", "stdout"])?;
    if parser.take("delimiters") || parser.take_all(&["using", "delimiters"]) {
        options.delimiter = Some(character(parser, "delimiter")?);
    }
    parser.take("with");
    if parser.take("(") {
        let mut given = Vec::new();
        while given.is_empty() || parser.take(",") {
            let name = parser.label()?;
            if given.contains(&name.value) {
                return Err(parser.error("42601", "conflicting or redundant options", name.span));
            }
            listed_option(parser, &name, &mut options)?;
            given.push(name.value);
        }
        parser.expect(")")?;
    } else {
        while !parser.at_end() && !parser.at("where") {
            old_option(parser, &mut options)?;
        }
    }
    let to_client = direction == "to";
    if to_client && parser.at("where") {
        let message = "WHERE clause not allowed with COPY TO";
        return Err(parser.error("42601", message, parser.peek().span));
    }
    let condition = parser.after("where", Parser::expression)?;
    Ok(SessionStatement::Copy(Box::new(Copy { source, to_client, options, condition })))
}

fn listed_option(parser: &mut Parser<'_>, name: &Ident, options: &mut CopyOptions) -> Result<()> {
    let enclosed = |parser: &mut Parser<'_>| parser.enclosed_list(Parser::label);
    let rejected =
        |parser: &Parser<'_>, code, message: String| Err(parser.error(code, message, name.span));
    match name.value.as_str() {
        "format" => {
            options.format = match settings::value(parser)?.to_lowercase().as_str() {
                "text" => CopyFormat::Text,
                "csv" => CopyFormat::Csv,
                "binary" => CopyFormat::Binary,
                other => {
                    let message = format!("COPY format \"{other}\" not recognized");
                    return rejected(parser, "22023", message);
                }
            };
        }
        "header" => {
            let value = option_value(parser)?;
            if !["true", "on", "1", "match", "false", "off", "0"].contains(&value.as_str()) {
                let message = "header requires a Boolean value or \"match\"";
                return Err(parser.error("42601", message, Span::NONE));
            }
            options.header = !["false", "off", "0"].contains(&value.as_str());
            options.header_matches = value == "match";
        }
        "freeze" | "log_verbosity" => drop(option_value(parser)?),
        "force_quote" if parser.take("*") => options.force_quote_all = true,
        "force_quote" => options.force_quote = enclosed(parser)?,
        "force_null" => options.force_null = forced_columns(parser, enclosed)?,
        "force_not_null" => options.force_not_null = forced_columns(parser, enclosed)?,
        "on_error" if option_value(parser)? == "stop" => {}
        "on_error" | "reject_limit" | "default" => {
            return Err(parser.unsupported(&format!("COPY with {}", name.value)));
        }
        name @ ("delimiter" | "null" | "quote" | "escape" | "encoding") => {
            text_option(parser, name, options)?;
        }
        other => return rejected(parser, "42601", format!("option \"{other}\" not recognized")),
    }
    Ok(())
}

fn old_option(parser: &mut Parser<'_>, options: &mut CopyOptions) -> Result<()> {
    const WORDS: [&str; 10] = [
        "binary",
        "csv",
        "header",
        "freeze",
        "force",
        "delimiter",
        "null",
        "quote",
        "escape",
        "encoding",
    ];
    match parser.expect_any(&WORDS)? {
        "binary" => options.format = CopyFormat::Binary,
        "csv" => options.format = CopyFormat::Csv,
        "header" => options.header = true,
        "freeze" => {}
        "force" if parser.take_all(&["quote", "*"]) => options.force_quote_all = true,
        "force" => {
            let columns = match parser.expect_any(&["quote", "null", "not"])? {
                "quote" => &mut options.force_quote,
                "null" => &mut options.force_null,
                _ => parser.expect("null").map(|()| &mut options.force_not_null)?,
            };
            *columns = forced_columns(parser, |parser| parser.list(Parser::ident))?;
        }
        name => {
            parser.take("as");
            text_option(parser, name, options)?;
        }
    }
    Ok(())
}

fn forced_columns(
    parser: &mut Parser<'_>,
    list: fn(&mut Parser<'_>) -> Result<Vec<Ident>>,
) -> Result<Vec<Ident>> {
    if parser.at("*") {
        return Err(parser.unsupported("FORCE_NULL or FORCE_NOT_NULL for all columns of COPY"));
    }
    list(parser)
}

fn text_option(parser: &mut Parser<'_>, name: &str, options: &mut CopyOptions) -> Result<()> {
    match name {
        "delimiter" => options.delimiter = Some(character(parser, name)?),
        "quote" => options.quote = character(parser, name)?,
        "escape" => options.escape = Some(character(parser, name)?),
        "null" => options.null = Some(settings::value(parser)?),
        _ => options.encoding = Some(settings::value(parser)?),
    }
    Ok(())
}

fn character(parser: &mut Parser<'_>, option: &str) -> Result<char> {
    match *settings::value(parser)?.as_bytes() {
        [byte] => Ok(byte.into()),
        _ => {
            let message = format!("COPY {option} must be a single one-byte character");
            Err(parser.error("0A000", message, Span::NONE))
        }
    }
}

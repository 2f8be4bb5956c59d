//! CREATE SEQUENCE, and the options of all sequences.

use super::{Prefix, column_name, if_not_exists};
use crate::definition::{CreateSequence, Definition, SequenceOption};
use crate::{Parser, Result};

pub(super) fn create(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    parser.expect("sequence")?;
    let (if_not_exists, name, options) = (if_not_exists(parser), parser.name()?, options(parser)?);
    let is_temporary = prefix.is_temporary;
    Ok(Definition::CreateSequence(CreateSequence { name, if_not_exists, is_temporary, options }))
}

pub(super) fn options(parser: &mut Parser<'_>) -> Result<Vec<SequenceOption>> {
    let mut options = Vec::new();
    loop {
        if let Some(option) = option(parser)? {
            options.push(option);
        } else if parser.take_any(&["logged", "unlogged"]).is_none() {
            return Ok(options);
        }
    }
}

pub(super) fn option(parser: &mut Parser<'_>) -> Result<Option<SequenceOption>> {
    let words = [
        "as",
        "cache",
        "cycle",
        "increment",
        "maxvalue",
        "minvalue",
        "no",
        "owned",
        "restart",
        "sequence",
        "start",
    ];
    let Some(word) = parser.take_any(&words) else { return Ok(None) };
    Ok(Some(match word {
        "as" => SequenceOption::DataType(parser.type_name()?),
        "cache" => SequenceOption::Cache(parser.number()?),
        "cycle" => SequenceOption::Cycle(true),
        "increment" => {
            parser.take("by");
            SequenceOption::Increment(parser.number()?)
        }
        "maxvalue" => SequenceOption::Greatest(Some(parser.number()?)),
        "minvalue" => SequenceOption::Least(Some(parser.number()?)),
        "no" => match parser.expect_any(&["cycle", "maxvalue", "minvalue"])? {
            "cycle" => SequenceOption::Cycle(false),
            "maxvalue" => SequenceOption::Greatest(None),
            _ => SequenceOption::Least(None),
        },
        "owned" => {
            parser.expect("by")?;
            let is_none = parser.word_at(1) != "." && parser.take("none");
            SequenceOption::OwnedBy((!is_none).then(|| column_name(parser)).transpose()?)
        }
        "restart" => {
            let has_value = parser.take("with") || parser.at_number();
            SequenceOption::Restart(has_value.then(|| parser.number()).transpose()?)
        }
        "sequence" => {
            parser.expect("name")?;
            SequenceOption::Name(parser.name()?)
        }
        _ => {
            parser.take("with");
            SequenceOption::Start(parser.number()?)
        }
    }))
}

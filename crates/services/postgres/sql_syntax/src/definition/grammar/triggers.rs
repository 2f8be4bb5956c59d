//! CREATE and ALTER TRIGGER.

use super::{Prefix, constraints, name_on_table, option_value, refuse_dependence};
use crate::definition::{CreateTrigger, Definition, Event};
use crate::tree::{Ident, Span};
use crate::{Parser, Result};

pub(super) fn create(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    let is_constraint = parser.take("constraint");
    parser.expect("trigger")?;
    if is_constraint && prefix.replaces {
        return Err(parser.unsupported("CREATE OR REPLACE CONSTRAINT TRIGGER"));
    }
    let name = parser.ident()?;
    let is_instead = !is_constraint && parser.take_all(&["instead", "of"]);
    let is_before = is_instead || (!is_constraint && parser.take("before"));
    if !is_before {
        parser.expect("after")?;
    }
    let (events, columns) = events(parser)?;
    parser.expect("on")?;
    let table = parser.name()?;
    let (mut per_row, mut timing, mut referenced) = (is_constraint, None, None);
    let mut transitions = [None, None];
    if is_constraint {
        referenced = parser.after("from", Parser::name)?;
        let attributes = constraints::attributes(parser)?;
        if attributes.not_valid || attributes.no_inherit {
            return Err(parser.unsupported("NOT VALID or NO INHERIT for a constraint trigger"));
        }
        timing = Some(attributes.timing);
        parser.expect_all(&["for", "each", "row"])?;
    } else {
        transitions = parser.after("referencing", transition_tables)?.unwrap_or_default();
        if parser.take("for") {
            parser.take("each");
            per_row = parser.expect_any(&["row", "statement"])? == "row";
        }
    }
    let condition = parser.after("when", |parser| parser.enclosed(Parser::expression))?;
    parser.expect("execute")?;
    parser.expect_any(&["function", "procedure"])?;
    let function = parser.function_name()?;
    let arguments = if parser.take_all(&["(", ")"]) {
        Vec::new()
    } else {
        parser.enclosed_list(option_value)?
    };
    let [old_table, new_table] = transitions;
    Ok(Definition::CreateTrigger(Box::new(CreateTrigger {
        name,
        replaces: prefix.replaces,
        is_before,
        is_instead,
        events,
        columns,
        table,
        per_row,
        condition,
        function,
        arguments,
        old_table,
        new_table,
        timing,
        referenced,
    })))
}

/// The events of a trigger, and the columns after UPDATE OF.
fn events(parser: &mut Parser<'_>) -> Result<(Vec<Event>, Vec<Ident>)> {
    let (mut events, mut columns) = (Vec::new(), Vec::new());
    loop {
        let event = match parser.expect_any(&["insert", "delete", "truncate", "update"])? {
            "insert" => Event::Insert,
            "delete" => Event::Delete,
            "truncate" => Event::Truncate,
            _ => {
                if parser.take("of") {
                    columns = parser.list(Parser::ident)?;
                }
                Event::Update
            }
        };
        if events.contains(&event) {
            return Err(parser.error("42601", "duplicate trigger events specified", Span::NONE));
        }
        events.push(event);
        if !parser.take("or") {
            return Ok((events, columns));
        }
    }
}

/// The names in `OLD TABLE AS a NEW TABLE AS b`.
fn transition_tables(parser: &mut Parser<'_>) -> Result<[Option<Ident>; 2]> {
    let mut names = [None, None];
    loop {
        let age = parser.expect_any(&["old", "new"])?;
        if parser.expect_any(&["table", "row"])? == "row" {
            return Err(parser.unsupported("ROW variable naming in the REFERENCING clause"));
        }
        parser.take("as");
        if names[usize::from(age == "new")].replace(parser.ident()?).is_some() {
            let message =
                format!("{} TABLE cannot be specified multiple times", age.to_uppercase());
            return Err(parser.error("42P17", message, Span::NONE));
        }
        if !matches!(parser.word(), "old" | "new") {
            return Ok(names);
        }
    }
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("trigger")?;
    let (name, table) = name_on_table(parser)?;
    refuse_dependence(parser)?;
    parser.expect_all(&["rename", "to"])?;
    Ok(Definition::RenameTrigger { name, table, to: parser.ident()? })
}

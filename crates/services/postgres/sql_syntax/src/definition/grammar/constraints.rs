//! Columns and constraints.

use super::{ident_after, indexes, sequences, with_parameters};
use crate::definition::{
    CollatedType, ColumnDef, ColumnOption, ConstraintDef, ExclusionDef, ForeignKeyDef, IdentityDef,
    KeyAction, KeyDef, TableConstraint, Timing,
};
use crate::tree::{Ident, Name, Span};
use crate::{Parser, Result};

pub(super) fn column(parser: &mut Parser<'_>) -> Result<ColumnDef> {
    let (name, type_name, mut collation) = (parser.ident()?, parser.type_name()?, None);
    parser.after("storage", Parser::label)?;
    parser.after("compression", Parser::label)?;
    let options = column_options(parser, &name, &mut collation)?;
    Ok(ColumnDef { name, data_type: CollatedType { name: type_name, collation }, options })
}

/// Also the clauses of a domain.
pub(super) fn column_options(
    parser: &mut Parser<'_>,
    column: &Ident,
    collation: &mut Option<Name>,
) -> Result<Vec<ColumnOption>> {
    let mut options = Vec::new();
    loop {
        if parser.take("collate") {
            *collation = Some(parser.name()?);
            continue;
        }
        // Of other dialects, and without effect.
        if parser.after("comment", Parser::string)?.is_some() {
            continue;
        }
        let name = parser.after("constraint", Parser::ident)?;
        if parser.take("not") {
            parser.expect("null")?;
            if parser.at_all(&["no", "inherit"]) {
                return Err(parser.unsupported("NOT NULL NO INHERIT"));
            }
            options.push(ColumnOption::NotNull);
        } else if parser.take("default") {
            options.push(ColumnOption::Default(parser.restricted_expression()?));
        } else if parser.take("generated") {
            options.push(generated(parser)?);
        } else if let Some(kind) = column_constraint(parser, column)? {
            options.push(ColumnOption::Constraint(with_attributes(parser, name, kind)?));
        } else if !parser.take("null") {
            return if name.is_some() { Err(parser.unexpected()) } else { Ok(options) };
        }
    }
}

fn generated(parser: &mut Parser<'_>) -> Result<ColumnOption> {
    if !parser.take_all(&["always", "as", "("]) {
        return identity(parser).map(ColumnOption::Identity);
    }
    let value = parser.expression()?;
    parser.expect(")")?;
    parser.take_any(&["stored", "virtual"]);
    Ok(ColumnOption::Generated(value))
}

/// What follows GENERATED.
pub(super) fn identity(parser: &mut Parser<'_>) -> Result<IdentityDef> {
    let (always, mut options) = (is_always(parser)?, Vec::new());
    parser.expect_all(&["as", "identity"])?;
    if parser.take("(") {
        options = sequences::options(parser)?;
        parser.expect(")")?;
    }
    Ok(IdentityDef { always, options })
}

/// ALWAYS or BY DEFAULT.
pub(super) fn is_always(parser: &mut Parser<'_>) -> Result<bool> {
    Ok(parser.take("always") || parser.expect_all(&["by", "default"]).map(|()| false)?)
}

fn column_constraint(parser: &mut Parser<'_>, column: &Ident) -> Result<Option<ConstraintDef>> {
    Ok(Some(match parser.word() {
        "check" => check(parser)?,
        "references" => ConstraintDef::ForeignKey(references(parser, vec![column.clone()])?),
        "primary" | "unique" => {
            let key = KeyDef { columns: vec![column.clone()], ..key_kind(parser)? };
            index_storage(parser)?;
            ConstraintDef::Key(key)
        }
        _ => return Ok(None),
    }))
}

pub(super) fn at_table_constraint(parser: &Parser<'_>) -> bool {
    match parser.word() {
        "constraint" | "check" | "not" | "unique" | "primary" | "foreign" => true,
        "exclude" => matches!(parser.word_at(1), "using" | "("),
        _ => false,
    }
}

pub(super) fn table_constraint(parser: &mut Parser<'_>) -> Result<TableConstraint> {
    let name = parser.after("constraint", Parser::ident)?;
    let kind = match parser.word() {
        "check" => check(parser)?,
        "not" => {
            parser.expect_all(&["not", "null"])?;
            ConstraintDef::NotNull(parser.ident()?)
        }
        "exclude" => ConstraintDef::Exclusion(exclusion(parser)?),
        "foreign" => {
            parser.expect_all(&["foreign", "key"])?;
            let columns = key_columns(parser)?;
            ConstraintDef::ForeignKey(references(parser, columns)?)
        }
        _ => key(parser)?,
    };
    with_attributes(parser, name, kind)
}

fn check(parser: &mut Parser<'_>) -> Result<ConstraintDef> {
    parser.expect("check")?;
    Ok(ConstraintDef::Check { condition: parser.enclosed(Parser::expression)?, no_inherit: false })
}

/// A key without its columns.
fn key_kind(parser: &mut Parser<'_>) -> Result<KeyDef> {
    let is_primary = !parser.take("unique");
    if is_primary {
        parser.expect_all(&["primary", "key"])?;
    }
    let nulls_not_distinct = !is_primary && indexes::nulls_not_distinct(parser)?;
    Ok(KeyDef { is_primary, columns: Vec::new(), include: Vec::new(), nulls_not_distinct })
}

fn key(parser: &mut Parser<'_>) -> Result<ConstraintDef> {
    let kind = key_kind(parser)?;
    if let Some(index) = ident_after(parser, &["using", "index"])? {
        return Ok(ConstraintDef::KeyUsingIndex { is_primary: kind.is_primary, index });
    }
    let key = KeyDef { columns: key_columns(parser)?, include: indexes::include(parser)?, ..kind };
    index_storage(parser)?;
    Ok(ConstraintDef::Key(key))
}

fn key_columns(parser: &mut Parser<'_>) -> Result<Vec<Ident>> {
    parser.enclosed_list(|parser| {
        let column = parser.ident()?;
        if parser.at_all(&["without", "overlaps"]) {
            return Err(parser.unsupported("WITHOUT OVERLAPS"));
        }
        if column.value == "period" && parser.at_ident() {
            return Err(parser.unsupported("PERIOD in a foreign key"));
        }
        Ok(column)
    })
}

fn index_storage(parser: &mut Parser<'_>) -> Result<()> {
    with_parameters(parser)?;
    ident_after(parser, &["using", "index", "tablespace"]).map(drop)
}

fn exclusion(parser: &mut Parser<'_>) -> Result<ExclusionDef> {
    parser.expect("exclude")?;
    let method = parser.after("using", Parser::ident)?;
    let elements = parser.enclosed_list(|parser| {
        let key = parser.index_element()?;
        parser.expect("with")?;
        Ok((key, parser.operator()?.symbol.into_owned()))
    })?;
    let ((keys, operators), include) = (elements.into_iter().unzip(), indexes::include(parser)?);
    index_storage(parser)?;
    let predicate = parser.after("where", |parser| parser.enclosed(Parser::expression))?;
    Ok(ExclusionDef { method, keys, operators, include, predicate })
}

fn references(parser: &mut Parser<'_>, columns: Vec<Ident>) -> Result<ForeignKeyDef> {
    parser.expect("references")?;
    let table = parser.name()?;
    let referred = if parser.at("(") { key_columns(parser)? } else { Vec::new() };
    let matching = parser.after("match", |it| it.expect_any(&["full", "partial", "simple"]))?;
    if matching == Some("partial") {
        return Err(parser.unsupported("MATCH PARTIAL"));
    }
    let (mut on_delete, mut on_update, mut set_columns) = (None, None, Vec::new());
    while (on_delete.is_none() || on_update.is_none()) && parser.take("on") {
        if on_delete.is_none() && parser.take("delete") {
            on_delete = Some(key_action(parser)?);
            if matches!(on_delete, Some(KeyAction::SetNull | KeyAction::SetDefault)) {
                set_columns = parser.optional_columns()?;
            }
        } else if on_update.is_none() && parser.take("update") {
            on_update = Some(key_action(parser)?);
            if parser.at("(") {
                return Err(parser.unsupported("A list of columns in ON UPDATE"));
            }
        } else {
            return Err(parser.unexpected());
        }
    }
    let [on_delete, on_update] = [on_delete, on_update].map(|it| it.unwrap_or(KeyAction::NoAction));
    let match_full = matching == Some("full");
    Ok(ForeignKeyDef { columns, table, referred, match_full, on_delete, set_columns, on_update })
}

fn key_action(parser: &mut Parser<'_>) -> Result<KeyAction> {
    match parser.expect_any(&["no", "restrict", "cascade", "set"])? {
        "no" => parser.expect("action").map(|()| KeyAction::NoAction),
        "restrict" => Ok(KeyAction::Restrict),
        "cascade" => Ok(KeyAction::Cascade),
        _ if parser.take("null") => Ok(KeyAction::SetNull),
        _ => parser.expect("default").map(|()| KeyAction::SetDefault),
    }
}

/// The words behind a constraint or a constraint trigger.
#[derive(Default)]
pub(super) struct Attributes {
    pub(super) timing: Timing,
    pub(super) not_valid: bool,
    pub(super) no_inherit: bool,
}

pub(super) fn attributes(parser: &mut Parser<'_>) -> Result<Attributes> {
    let (mut found, mut deferrable) = (Attributes::default(), None);
    loop {
        if parser.take("deferrable") {
            deferrable = Some(true);
        } else if parser.take_all(&["not", "deferrable"]) {
            deferrable = Some(false);
        } else if parser.take("initially") {
            found.timing.deferred = parser.expect_any(&["deferred", "immediate"])? == "deferred";
        } else if parser.take_all(&["not", "valid"]) {
            found.not_valid = true;
        } else if parser.take_all(&["no", "inherit"]) {
            found.no_inherit = true;
        } else if parser.at_all(&["not", "enforced"]) {
            return Err(parser.unsupported("NOT ENFORCED"));
        } else if !parser.take("enforced") {
            break;
        }
    }
    if found.timing.deferred && deferrable == Some(false) {
        let message = "constraint declared INITIALLY DEFERRED must be DEFERRABLE";
        return Err(parser.error("42601", message, Span::NONE));
    }
    found.timing.deferrable = deferrable.unwrap_or(found.timing.deferred);
    Ok(found)
}

fn with_attributes(
    parser: &mut Parser<'_>,
    name: Option<Ident>,
    mut kind: ConstraintDef,
) -> Result<TableConstraint> {
    let Attributes { timing, not_valid, no_inherit } = attributes(parser)?;
    let words = match &mut kind {
        ConstraintDef::NotNull(_) if not_valid || no_inherit => {
            return Err(parser.unsupported("NOT NULL with NOT VALID or NO INHERIT"));
        }
        ConstraintDef::NotNull(_) => "NOT NULL",
        ConstraintDef::Check { no_inherit: own, .. } => {
            *own = no_inherit;
            "CHECK"
        }
        ConstraintDef::Key(KeyDef { is_primary: true, .. })
        | ConstraintDef::KeyUsingIndex { is_primary: true, .. } => "PRIMARY KEY",
        ConstraintDef::Key(_) | ConstraintDef::KeyUsingIndex { .. } => "UNIQUE",
        ConstraintDef::Exclusion(_) => "EXCLUDE",
        ConstraintDef::ForeignKey(_) => "FOREIGN KEY",
    };
    let mark = match words {
        "CHECK" | "NOT NULL" if timing.deferrable => "DEFERRABLE",
        _ if not_valid && !matches!(words, "CHECK" | "FOREIGN KEY") => "NOT VALID",
        _ if no_inherit && words != "CHECK" => "NO INHERIT",
        _ => return Ok(TableConstraint { name, kind, timing, not_valid }),
    };
    Err(parser.error("0A000", format!("{words} constraints cannot be marked {mark}"), Span::NONE))
}

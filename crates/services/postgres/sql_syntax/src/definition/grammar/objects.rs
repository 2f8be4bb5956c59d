//! DROP, COMMENT, and the short statements about schemas, extensions, changefeeds and statistics.

use super::{
    access, cascade, column_name, databases, ident_after, if_exists, if_not_exists, missing,
    missing_kind, name_on_table, object_kind, option_value, roles, routine_kind, routines,
    skip_parentheses, string_or_null, with_parameters,
};
use crate::definition::{
    AccessChange, Commented, CreateChangefeed, Definition, DropObjects, ObjectKind, ObjectRef,
    PolicyChange, RoleChange,
};
use crate::tree::Name;
use crate::{Parser, Result};

pub(super) fn drop(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("drop")?;
    if let Some(tag) = missing_kind(parser) {
        return drop_missing(parser, tag);
    }
    if let Some(kind) = routine_kind(parser) {
        let (if_exists, routines) = (if_exists(parser), parser.list(routines::signature)?);
        return Ok(Definition::DropRoutines {
            kind,
            routines,
            if_exists,
            cascade: cascade(parser),
        });
    }
    match object_kind(parser) {
        Some(ObjectKind::Database) => return databases::drop(parser),
        Some(kind) => {
            let concurrently = kind == ObjectKind::Index && parser.take("concurrently");
            let if_exists = if_exists(parser);
            let (names, cascade) = (parser.list(name_rule(kind))?, cascade(parser));
            let drop = DropObjects { kind, names, if_exists, cascade, concurrently };
            return Ok(Definition::Drop(drop));
        }
        None if parser.at("statistics") => return change_statistics(parser, "DROP STATISTICS"),
        None => {}
    }
    match parser.expect_any(&["trigger", "policy", "owned", "role", "user", "group"])? {
        kind @ ("trigger" | "policy") => {
            let (if_exists, (name, table)) = (if_exists(parser), name_on_table(parser)?);
            cascade(parser);
            Ok(match kind {
                "trigger" => Definition::DropTrigger { name, table, if_exists },
                _ => access::policy("DROP POLICY", name, table, PolicyChange::Drop { if_exists }),
            })
        }
        "owned" => {
            parser.expect("by")?;
            let (roles, cascade) = (parser.list(roles::role)?, cascade(parser));
            Ok(access::statement("DROP OWNED", AccessChange::DropOwned { roles, cascade }))
        }
        _ => {
            let (if_exists, roles) = (if_exists(parser), parser.list(roles::role)?);
            Ok(roles::statement("DROP ROLE", RoleChange::Drop { roles, if_exists }))
        }
    }
}

/// Only objects within schemas have qualified names.
fn name_rule<'a>(kind: ObjectKind) -> fn(&mut Parser<'a>) -> Result<Name> {
    match kind {
        ObjectKind::Schema
        | ObjectKind::Extension
        | ObjectKind::Changefeed
        | ObjectKind::Database => |parser| parser.ident().map(Name::from),
        _ => Parser::name,
    }
}

fn drop_missing(parser: &mut Parser<'_>, tag: &'static str) -> Result<Definition> {
    let (if_exists, start) = (if_exists(parser), parser.mark());
    let first = parser.peek();
    while !parser.at_end() && !matches!(parser.word(), "cascade" | "restrict") {
        parser.advance();
    }
    let name = match parser.mark() - start {
        0 => return Err(parser.unexpected()),
        1 => format!("\"{}\"", first.text),
        _ => parser.span_from(start).of(parser.text()).to_owned(),
    };
    cascade(parser);
    let kind = tag.replacen("DROP ", "", 1).to_lowercase().replace("foreign data", "foreign-data");
    Ok(Definition::DropMissing { tag, kind, name, if_exists })
}

pub(super) fn comment(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("comment")?;
    // Of other dialects, and without effect.
    if_exists(parser);
    parser.expect("on")?;
    if let Some(tag) = missing_kind(parser) {
        return Err(missing(parser, "COMMENT ON", tag));
    }
    let object = if let Some(kind) = routine_kind(parser) {
        Commented::Routine(kind, routines::signature(parser)?)
    } else if let Some(kind) = object_kind(parser) {
        Commented::Named(kind, name_rule(kind)(parser)?)
    } else if parser.take_all(&["large", "object"]) {
        Commented::LargeObject(parser.oid()?)
    } else if parser.at("statistics") {
        return change_statistics(parser, "COMMENT");
    } else {
        match parser.expect_any(&["column", "trigger", "constraint", "policy", "role"])? {
            "column" => {
                column_name(parser).map(|(table, name)| Commented::Column { name, table })?
            }
            "trigger" => {
                name_on_table(parser).map(|(name, table)| Commented::Trigger { name, table })?
            }
            "constraint" => commented_constraint(parser)?,
            "policy" => {
                let ((name, table), text) = (name_on_table(parser)?, comment_text(parser)?);
                return Ok(access::policy("COMMENT", name, table, PolicyChange::Comment(text)));
            }
            _ => {
                let (role, comment) = (roles::role(parser)?, comment_text(parser)?);
                return Ok(roles::statement("COMMENT", RoleChange::Comment { role, comment }));
            }
        }
    };
    Ok(Definition::Comment { object, comment: comment_text(parser)? })
}

fn commented_constraint(parser: &mut Parser<'_>) -> Result<Commented> {
    let name = parser.ident()?;
    parser.expect("on")?;
    // A table may be called `domain`.
    Ok(match !matches!(parser.word_at(1), "is" | ".") && parser.take("domain") {
        true => Commented::DomainConstraint { name, domain: parser.name()? },
        false => Commented::Constraint { name, table: parser.name()? },
    })
}

fn comment_text(parser: &mut Parser<'_>) -> Result<Option<String>> {
    parser.expect("is")?;
    string_or_null(parser)
}

pub(super) fn alter_schema(parser: &mut Parser<'_>) -> Result<Definition> {
    // Of other dialects, and without effect.
    if_exists(parser);
    let name = parser.ident()?;
    match ident_after(parser, &["rename", "to"])? {
        Some(to) => Ok(Definition::RenameSchema { name, to }),
        None => access::owner_to(parser, "ALTER SCHEMA", ObjectRef::Schema(name.value)),
    }
}

/// Each extension has one version.
pub(super) fn create_extension(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("extension")?;
    let (if_not_exists, name, mut schema) = (if_not_exists(parser), parser.ident()?, None);
    let mut cascade = false;
    parser.take("with");
    loop {
        match parser.take_any(&["schema", "version", "cascade"]) {
            Some("schema") => schema = Some(parser.ident()?),
            Some("version") => _ = option_value(parser)?,
            Some(_) => cascade = true,
            None => {
                return Ok(Definition::CreateExtension { name, if_not_exists, schema, cascade });
            }
        }
    }
}

pub(super) fn create_changefeed(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("changefeed")?;
    let (if_not_exists, name) = (if_not_exists(parser), parser.ident()?);
    parser.expect_all(&["for", "table"])?;
    let (table, columns) = (parser.name()?, parser.optional_columns()?);
    let (topic, parameters) = (parser.after("into", Parser::string)?, with_parameters(parser)?);
    let create = CreateChangefeed { name, if_not_exists, table, columns, topic, parameters };
    Ok(Definition::CreateChangefeed(Box::new(create)))
}

pub(super) fn alter_changefeed(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.ident()?;
    match parser.take("snapshot") {
        true => Ok(Definition::SnapshotChangefeed(name)),
        false => Err(parser.unsupported("ALTER CHANGEFEED without SNAPSHOT")),
    }
}

pub(super) fn create_statistics(parser: &mut Parser<'_>) -> Result<Definition> {
    while !parser.at_end() && !parser.at("from") {
        if parser.at("(") {
            skip_parentheses(parser)?;
        } else {
            parser.advance();
        }
    }
    parser.expect("from")?;
    let table = (!parser.at("(")).then(|| parser.relation()).transpose()?;
    if !parser.at_end() {
        return Err(parser.unsupported("CREATE STATISTICS on anything but one table"));
    }
    Ok(Definition::Statistics { tag: "CREATE STATISTICS", table: table.map(|table| table.name) })
}

/// No statistics objects are kept, so the rest of the statement does not matter.
pub(super) fn change_statistics(parser: &mut Parser<'_>, tag: &'static str) -> Result<Definition> {
    parser.expect("statistics")?;
    if_exists(parser);
    parser.name()?;
    parser.skip_rest();
    Ok(Definition::Statistics { tag, table: None })
}

//! CREATE and ALTER PUBLICATION, and REPLICA IDENTITY.

use super::{access, ident_after, parameters, with_parameters};
use crate::definition::{
    CreatePublication, Definition, ObjectKind, ObjectRef, PublicationChange, PublishedObject,
    ReplicaIdentity,
};
use crate::{Parser, Result};

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("publication")?;
    let name = parser.ident()?;
    let has_all_tables = parser.take_all(&["for", "all", "tables"]);
    let objects = if !has_all_tables && parser.take("for") { objects(parser)? } else { Vec::new() };
    let options = with_parameters(parser)?;
    Ok(Definition::CreatePublication(CreatePublication { name, has_all_tables, objects, options }))
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.ident()?;
    if parser.at("owner") {
        let tag = ObjectKind::Publication.alter_tag();
        return access::owner_to(parser, tag, ObjectRef::Publication(name.value));
    }
    let change = match ident_after(parser, &["rename", "to"])? {
        Some(to) => PublicationChange::Rename(to),
        None => match parser.expect_any(&["add", "set", "drop"])? {
            "add" => PublicationChange::Add(objects(parser)?),
            "set" if parser.at("(") => PublicationChange::Options(parameters(parser)?),
            "set" => PublicationChange::Set(objects(parser)?),
            _ => PublicationChange::Drop(objects(parser)?),
        },
    };
    Ok(Definition::AlterPublication { name, change })
}

/// What follows REPLICA IDENTITY.
pub(super) fn identity(parser: &mut Parser<'_>) -> Result<ReplicaIdentity> {
    Ok(match parser.expect_any(&["default", "full", "nothing", "using"])? {
        "default" => ReplicaIdentity::Default,
        "full" => ReplicaIdentity::Full,
        "nothing" => ReplicaIdentity::Nothing,
        _ => ReplicaIdentity::Index(parser.expect("index").and_then(|()| parser.ident())?),
    })
}

/// An item without TABLE or TABLES IN SCHEMA is of the same kind as the one before.
fn objects(parser: &mut Parser<'_>) -> Result<Vec<PublishedObject>> {
    let mut objects = Vec::new();
    loop {
        let is_schema = match objects.last() {
            _ if parser.take("table") => false,
            _ if parser.take_all(&["tables", "in", "schema"]) => true,
            Some(last) => matches!(last, PublishedObject::Schema(_)),
            None => return Err(parser.unexpected()),
        };
        objects.push(match is_schema {
            true if parser.take("current_schema") => PublishedObject::Schema(None),
            true => PublishedObject::Schema(Some(parser.ident()?)),
            false => PublishedObject::Table(parser.relation()?, parser.optional_columns()?),
        });
        if !is_schema && parser.at("where") {
            return Err(parser.unsupported("A row filter in a publication"));
        }
        if !parser.take(",") {
            return Ok(objects);
        }
    }
}

//! ALTER of tables, views, sequences and indexes.

use super::{
    access, cascade, collated_type, constraints, ident_after, if_exists, if_not_exists, indexes,
    old_and_new, parameters, refuse_dependence, roles, sequences, skip_cluster, tables,
};
use crate::definition::{
    AlterTable, ColumnChange, Definition, IdentityChange, MoveRows, MovedRows, ObjectKind,
    ObjectRef, TableChange, Triggers,
};
use crate::tree::{Expr, Ident, Name, Relation};
use crate::{Parser, Result};

/// What follows the kind of relation.
pub(super) fn alter(parser: &mut Parser<'_>, kind: ObjectKind) -> Result<Definition> {
    if parser.at_all(&["all", "in"]) {
        return Err(parser.unsupported("ALL IN TABLESPACE"));
    }
    let (if_exists, Relation { name, only }) = (if_exists(parser), parser.relation()?);
    skip_cluster(parser)?;
    refuse_dependence(parser)?;
    if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        return Ok(Definition::SetSchema { kind, name, if_exists, schema });
    }
    match kind {
        ObjectKind::Table | ObjectKind::Index if matches!(parser.word(), "split" | "move") => {
            return move_rows(parser, name, kind == ObjectKind::Index);
        }
        ObjectKind::Index => {
            if let Some(change) = indexes::change(parser)? {
                return Ok(Definition::AlterIndex { name, if_exists, change });
            }
        }
        ObjectKind::Sequence if !matches!(parser.word(), "rename" | "owner" | "set") => {
            let options = sequences::options(parser)?;
            if options.is_empty() {
                return Err(parser.unexpected());
            }
            return Ok(Definition::AlterSequence { name, if_exists, options });
        }
        _ => {}
    }
    let changes = match sole_change(parser)? {
        Some(change) => vec![change],
        None => parser.list(changes)?.into_iter().flatten().collect(),
    };
    if let [TableChange::Owner(owner)] = &changes[..] {
        let object = ObjectRef::Relation(name);
        return Ok(access::owner(kind.alter_tag(), object, if_exists, owner.clone()));
    }
    if !changes.iter().all(|change| applies_to(change, kind)) {
        return Err(parser.unsupported(&format!("This form of {}", kind.alter_tag())));
    }
    Ok(Definition::AlterTable(AlterTable { kind, name, if_exists, only, changes }))
}

fn applies_to(change: &TableChange, kind: ObjectKind) -> bool {
    let is_view = matches!(kind, ObjectKind::View | ObjectKind::MaterializedView);
    match change {
        _ if kind == ObjectKind::Table => true,
        TableChange::Rename(_) => true,
        TableChange::RenameColumn { .. }
        | TableChange::Owner(_)
        | TableChange::SetParameters(_)
        | TableChange::ResetParameters(_) => is_view,
        _ => false,
    }
}

/// The changes that cannot stand in a list.
fn sole_change(parser: &mut Parser<'_>) -> Result<Option<TableChange>> {
    Ok(Some(if parser.take_all(&["rename", "to"]) {
        TableChange::Rename(parser.name()?)
    } else if parser.take_all(&["rename", "constraint"]) {
        let (name, to) = old_and_new(parser)?;
        TableChange::RenameConstraint { name, to }
    } else if parser.take("rename") {
        parser.take("column");
        let (name, to) = old_and_new(parser)?;
        TableChange::RenameColumn { name, to }
    } else if parser.take_all(&["attach", "partition"]) {
        TableChange::Attach { partition: parser.name()?, bound: tables::partition_bound(parser)? }
    } else if parser.take_all(&["detach", "partition"]) {
        let partition = parser.name()?;
        let concurrently = parser.take_any(&["concurrently", "finalize"]).is_some();
        TableChange::Detach { partition, concurrently }
    } else {
        return Ok(None);
    }))
}

/// One item of the list. It has no changes if it is about files or statistics.
fn changes(parser: &mut Parser<'_>) -> Result<Vec<TableChange>> {
    if skip_storage(parser)? {
        return Ok(Vec::new());
    }
    let change = match parser.word() {
        "alter" => return alter_part(parser),
        "add" => add(parser)?,
        "drop" => drop_part(parser)?,
        "enable" | "disable" => switch(parser)?,
        "of" => return Err(parser.unsupported("ALTER TABLE … OF a type")),
        _ if parser.take_all(&["not", "of"]) => {
            return Err(parser.unsupported("ALTER TABLE … NOT OF"));
        }
        _ if parser.take("set") => TableChange::SetParameters(parameters(parser)?),
        _ if parser.take("reset") => TableChange::ResetParameters(parameters(parser)?),
        _ if parser.take_all(&["replica", "identity"]) => {
            TableChange::ReplicaIdentity(super::publications::identity(parser)?)
        }
        _ if parser.take("inherit") => TableChange::Inherit(parser.name()?),
        _ if parser.take_all(&["no", "inherit"]) => TableChange::NoInherit(parser.name()?),
        _ if parser.take_all(&["owner", "to"]) => TableChange::Owner(roles::role(parser)?),
        _ if parser.take_all(&["validate", "constraint"]) => {
            TableChange::ValidateConstraint(parser.ident()?)
        }
        _ => {
            let is_forced = !parser.take("no");
            parser.expect_all(&["force", "row", "level", "security"])?;
            TableChange::ForceRowSecurity(is_forced)
        }
    };
    Ok(vec![change])
}

fn skip_storage(parser: &mut Parser<'_>) -> Result<bool> {
    const PHRASES: [&[&str]; 5] = [
        &["set", "without", "cluster"],
        &["set", "without", "oids"],
        &["set", "logged"],
        &["set", "unlogged"],
        &["set", "access", "method", "default"],
    ];
    const BEFORE_NAME: [&[&str]; 2] = [&["cluster", "on"], &["set", "tablespace"]];
    if PHRASES.iter().any(|words| parser.take_all(words)) {
        Ok(true)
    } else if BEFORE_NAME.iter().any(|words| parser.take_all(words)) {
        parser.ident().map(|_| true)
    } else if parser.take_all(&["set", "access", "method"]) {
        tables::access_method(parser).map(|()| true)
    } else {
        Ok(false)
    }
}

fn add(parser: &mut Parser<'_>) -> Result<TableChange> {
    parser.expect("add")?;
    if constraints::at_table_constraint(parser) {
        return constraints::table_constraint(parser).map(TableChange::AddConstraint);
    }
    parser.take("column");
    let if_not_exists = if_not_exists(parser);
    Ok(TableChange::AddColumn { column: constraints::column(parser)?, if_not_exists })
}

fn drop_part(parser: &mut Parser<'_>) -> Result<TableChange> {
    parser.expect("drop")?;
    let is_constraint = parser.take_any(&["constraint", "column"]) == Some("constraint");
    let (if_exists, name, cascade) = (if_exists(parser), parser.ident()?, cascade(parser));
    Ok(match is_constraint {
        true => TableChange::DropConstraint { name, if_exists, cascade },
        false => TableChange::DropColumn { name, if_exists, cascade },
    })
}

/// ENABLE and DISABLE.
fn switch(parser: &mut Parser<'_>) -> Result<TableChange> {
    let disabled = parser.expect_any(&["enable", "disable"])? == "disable";
    match parser.expect_any(&["trigger", "row", "rule", "always", "replica"])? {
        "trigger" => {
            let triggers = match parser.take_any(&["all", "user"]) {
                Some("all") => Triggers::All,
                Some(_) => Triggers::User,
                None => Triggers::Named(parser.ident()?),
            };
            Ok(TableChange::SwitchTriggers { triggers, disabled })
        }
        "row" => {
            parser.expect_all(&["level", "security"])?;
            Ok(TableChange::EnableRowSecurity(!disabled))
        }
        "rule" => Err(parser.unsupported("A rule")),
        other => {
            let kind = parser.expect_any(&["trigger", "rule"])?;
            Err(parser.unsupported(&format!("enable {other} {kind}").to_uppercase()))
        }
    }
}

fn alter_part(parser: &mut Parser<'_>) -> Result<Vec<TableChange>> {
    parser.expect("alter")?;
    if let Some(name) = parser.after("constraint", Parser::ident)? {
        let attributes = constraints::attributes(parser)?;
        if attributes.no_inherit || attributes.not_valid || parser.at("inherit") {
            return Err(parser.unsupported("ALTER CONSTRAINT with INHERIT or NOT VALID"));
        }
        return Ok(vec![TableChange::AlterConstraint { name, timing: attributes.timing }]);
    }
    parser.take("column");
    // The keys of an index have numbers.
    if parser.at_number() {
        parser.unsigned()?;
        return if skip_statistics(parser)? { Ok(Vec::new()) } else { Err(parser.unexpected()) };
    }
    let name = parser.ident()?;
    if skip_statistics(parser)? {
        return Ok(Vec::new());
    }
    match column_change(parser)? {
        Some(change) => Ok(vec![TableChange::AlterColumn { name, change }]),
        None => identity_changes(parser, &name),
    }
}

/// Consumes a change of how a column is stored or sampled.
fn skip_statistics(parser: &mut Parser<'_>) -> Result<bool> {
    match (parser.word(), parser.word_at(1)) {
        ("set" | "reset", "(") => {
            parser.advance();
            parameters(parser)?;
        }
        ("set", "storage" | "compression" | "statistics") => {
            parser.advance();
            parser.advance();
            super::option_value(parser)?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn column_change(parser: &mut Parser<'_>) -> Result<Option<ColumnChange>> {
    Ok(Some(if parser.take_all(&["set", "default"]) {
        ColumnChange::SetDefault(parser.expression()?)
    } else if parser.take_all(&["drop", "default"]) {
        ColumnChange::DropDefault
    } else if parser.take_all(&["set", "not", "null"]) {
        ColumnChange::SetNotNull
    } else if parser.take_all(&["drop", "not", "null"]) {
        ColumnChange::DropNotNull
    } else if parser.take("type") || parser.take_all(&["set", "data", "type"]) {
        let data_type = collated_type(parser)?;
        ColumnChange::SetType { data_type, using: parser.after("using", Parser::expression)? }
    } else if parser.take_all(&["add", "generated"]) {
        ColumnChange::AddIdentity(constraints::identity(parser)?)
    } else if parser.take_all(&["set", "expression"]) {
        parser.expect("as")?;
        ColumnChange::SetExpression(parser.enclosed(Parser::expression)?)
    } else if parser.take_all(&["drop", "expression"]) {
        ColumnChange::DropExpression { if_exists: if_exists(parser) }
    } else {
        return Ok(None);
    }))
}

fn identity_changes(parser: &mut Parser<'_>, column: &Ident) -> Result<Vec<TableChange>> {
    let of_column = |change| TableChange::AlterIdentity { column: column.clone(), change };
    if parser.take("drop") {
        parser.expect("identity")?;
        return Ok(vec![of_column(IdentityChange::Drop { if_exists: if_exists(parser) })]);
    }
    let (mut changes, mut options) = (Vec::new(), Vec::new());
    while parser.at("restart") || parser.take("set") {
        if parser.take("generated") {
            let always = constraints::is_always(parser)?;
            changes.push(of_column(IdentityChange::Generated { always }));
        } else {
            options.push(sequences::option(parser)?.ok_or_else(|| parser.unexpected())?);
        }
    }
    if !options.is_empty() {
        changes.push(of_column(IdentityChange::Sequence(options)));
    }
    if changes.is_empty() { Err(parser.unexpected()) } else { Ok(changes) }
}

fn move_rows(parser: &mut Parser<'_>, table: Name, is_index: bool) -> Result<Definition> {
    if parser.take("split") {
        parser.expect("at")?;
        let rows = MovedRows::From(values(parser)?);
        return Ok(Definition::MoveRows(MoveRows { table, is_index, rows, to: None }));
    }
    parser.expect("move")?;
    let rows = match parser.take_any(&["from", "before"]) {
        Some("from") => MovedRows::From(values(parser)?),
        Some(_) => MovedRows::Before(values(parser)?),
        None => MovedRows::All,
    };
    let to = parser.take_all(&["to", "group"]).then(|| parser.unsigned()).transpose()?;
    Ok(Definition::MoveRows(MoveRows { table, is_index, rows, to }))
}

fn values(parser: &mut Parser<'_>) -> Result<Vec<Expr>> {
    parser.expect("values")?;
    parser.enclosed_list(Parser::expression)
}

//! The grammar of definitions: the first words, and the clauses that several statements share.
//!
//! A statement with a clause that is not implemented becomes `Definition::Unsupported`, so that it
//! fails when it is run, and not with the text or function that contains it.

mod access;
mod alter_table;
mod constraints;
mod databases;
mod indexes;
mod objects;
mod publications;
mod roles;
mod routines;
mod search;
mod sequences;
mod tables;
mod triggers;
mod user_types;

use super::{
    CollatedType, CreateSchema, Definition, ObjectKind, ObjectRef, RoutineKind, StorageParameter,
};
use crate::tree::{Ident, Name};
use crate::{Error, Parser, Result};

/// The kinds of objects that cannot be created, each as the tag of its DROP.
const MISSING_KINDS: [&str; 19] = [
    "DROP ACCESS METHOD",
    "DROP CAST",
    "DROP CONVERSION",
    "DROP EVENT TRIGGER",
    "DROP FOREIGN DATA WRAPPER",
    "DROP FOREIGN TABLE",
    "DROP LANGUAGE",
    "DROP OPERATOR CLASS",
    "DROP OPERATOR FAMILY",
    "DROP OPERATOR",
    "DROP RULE",
    "DROP SERVER",
    "DROP SUBSCRIPTION",
    "DROP TABLESPACE",
    "DROP TEXT SEARCH DICTIONARY",
    "DROP TEXT SEARCH PARSER",
    "DROP TEXT SEARCH TEMPLATE",
    "DROP TRANSFORM",
    "DROP USER MAPPING",
];

/// `None` if the statement is no definition.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Option<Definition>> {
    let rule: fn(&mut Parser<'_>) -> Result<Definition> = match parser.word() {
        "create" => create,
        "alter" => alter,
        "drop" => objects::drop,
        "comment" => objects::comment,
        "grant" | "revoke" => access::grant,
        "reassign" => access::reassign,
        "truncate" => tables::truncate,
        "refresh" => tables::refresh,
        "reindex" => indexes::reindex,
        "security" => |parser| reject(parser, &["security", "label"]),
        "import" => |parser| reject(parser, &["import", "foreign", "schema"]),
        _ => return Ok(None),
    };
    let start = parser.mark();
    match rule(parser) {
        Err(error) if error.code == "0A000" => {
            parser.rewind(start);
            skip_statement(parser)?;
            Ok(Some(Definition::Unsupported(error)))
        }
        found => found.map(Some),
    }
}

fn reject(parser: &mut Parser<'_>, words: &[&str]) -> Result<Definition> {
    parser.expect_all(words)?;
    Err(parser.unsupported(&words.join(" ").to_uppercase()))
}

/// The actions of a rule and the body of a function may contain semicolons.
fn skip_statement(parser: &mut Parser<'_>) -> Result<()> {
    while !parser.at_end() {
        if parser.take_all(&["begin", "atomic"]) {
            routines::atomic_body(parser)?;
        } else if parser.at("(") {
            skip_parentheses(parser)?;
        } else {
            parser.advance();
        }
    }
    Ok(())
}

fn skip_parentheses(parser: &mut Parser<'_>) -> Result<()> {
    parser.expect("(")?;
    let mut depth = 1_usize;
    while depth > 0 {
        match parser.word() {
            "(" => depth += 1,
            ")" => depth -= 1,
            _ if parser.is_done() => return Err(parser.unexpected()),
            _ => {}
        }
        parser.advance();
    }
    Ok(())
}

/// The words between CREATE and the kind of object.
#[derive(Clone, Copy)]
struct Prefix {
    replaces: bool,
    is_temporary: bool,
}

fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("create")?;
    let replaces = parser.take_all(&["or", "replace"]);
    let (is_temporary, is_unlogged) = match parser.take_any(&["local", "global"]) {
        Some(_) => (parser.expect_any(&["temporary", "temp"]).map(|_| true)?, false),
        None if parser.take("unlogged") => (false, true),
        None => (parser.take_any(&["temporary", "temp"]).is_some(), false),
    };
    let prefix = Prefix { replaces, is_temporary };
    match parser.word() {
        // Other dialects have OR REPLACE for tables and schemas. It has no effect.
        "table" => return tables::create(parser, prefix),
        "view" | "recursive" => return tables::create_view(parser, prefix),
        "sequence" if !replaces => return sequences::create(parser, prefix),
        "materialized" if !replaces && !is_temporary => return tables::create_materialized(parser),
        _ if is_temporary || is_unlogged => return Err(parser.unexpected()),
        "function" | "procedure" => return routines::create(parser, prefix),
        "aggregate" => return routines::create_aggregate(parser, prefix),
        "trigger" | "constraint" => return triggers::create(parser, prefix),
        "schema" => return create_schema(parser),
        _ => {}
    }
    parser.take_any(&["default", "trusted"]);
    if let Some(tag) = missing_kind(parser) {
        return Err(missing(parser, "CREATE", tag));
    }
    match parser.word() {
        _ if replaces => Err(parser.unexpected()),
        "index" | "unique" => indexes::create(parser),
        "type" => user_types::create(parser),
        "domain" => user_types::create_domain(parser),
        "collation" => user_types::create_collation(parser),
        "text" => search::create(parser),
        "publication" => publications::create(parser),
        "role" | "user" | "group" => roles::create(parser),
        "policy" => access::create_policy(parser),
        "database" => databases::create(parser),
        "extension" => objects::create_extension(parser),
        "changefeed" => objects::create_changefeed(parser),
        "statistics" => objects::create_statistics(parser),
        "assertion" => Err(parser.unsupported("CREATE ASSERTION")),
        _ => Err(parser.unexpected()),
    }
}

fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("alter")?;
    if parser.take_all(&["large", "object"]) {
        let object = ObjectRef::LargeObject(parser.oid()?);
        return access::owner_to(parser, "ALTER LARGE OBJECT", object);
    }
    if let Some(tag) = missing_kind(parser) {
        return Err(missing(parser, "ALTER", tag));
    }
    if let Some(kind) = routine_kind(parser) {
        return routines::alter(parser, kind);
    }
    match object_kind(parser) {
        Some(ObjectKind::Schema) => objects::alter_schema(parser),
        Some(ObjectKind::Type) => user_types::alter(parser),
        Some(ObjectKind::Domain) => user_types::alter_domain(parser),
        Some(ObjectKind::Collation) => user_types::alter_collation(parser),
        Some(ObjectKind::SearchConfiguration) => search::alter(parser),
        Some(ObjectKind::Publication) => publications::alter(parser),
        Some(ObjectKind::Database) => databases::alter(parser),
        Some(ObjectKind::Changefeed) => objects::alter_changefeed(parser),
        Some(kind @ ObjectKind::Extension) => Err(parser.unsupported(kind.alter_tag())),
        Some(kind) => alter_table::alter(parser, kind),
        None => match parser.word() {
            "role" | "user" | "group" => roles::alter(parser),
            "policy" => access::alter_policy(parser),
            "default" => access::alter_default_privileges(parser),
            "trigger" => triggers::alter(parser),
            "statistics" => objects::change_statistics(parser, "ALTER STATISTICS"),
            "system" => Err(parser.unsupported("ALTER SYSTEM")),
            _ => Err(parser.unexpected()),
        },
    }
}

fn create_schema(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("schema")?;
    let if_not_exists = if_not_exists(parser);
    let name = (!parser.at("authorization")).then(|| parser.ident()).transpose()?;
    let owner = parser.after("authorization", roles::role)?;
    let mut elements = Vec::new();
    while parser.at("create") || parser.at("grant") {
        if if_not_exists {
            return Err(parser.unsupported("CREATE SCHEMA IF NOT EXISTS with schema elements"));
        }
        let start = parser.mark();
        let element = parser.nested(if parser.at("create") { create } else { access::grant })?;
        let rank = match element {
            Definition::CreateSequence(_) => 0,
            Definition::CreateTable(_) | Definition::CreateTableAs(_) => 1,
            Definition::CreateView(_) => 2,
            Definition::CreateIndex(_) => 3,
            Definition::CreateTrigger(_) => 4,
            Definition::Access(_) => 5,
            _ => {
                parser.rewind(start + 1);
                return Err(parser.unexpected());
            }
        };
        elements.push((rank, element));
    }
    elements.sort_by_key(|(rank, _)| *rank);
    let elements = elements.into_iter().map(|(_, element)| element).collect();
    Ok(Definition::CreateSchema(CreateSchema { name, owner, if_not_exists, elements }))
}

/// Consumes the words of one of `MISSING_KINDS`.
fn missing_kind(parser: &mut Parser<'_>) -> Option<&'static str> {
    // A user may be called `mapping`.
    if parser.at("user") && !matches!(parser.word_at(2), "for" | "if") {
        return None;
    }
    if parser.word_at(1) == "language" {
        parser.take("procedural");
    }
    let words = |tag: &'static str| tag.split(' ').skip(1).enumerate();
    let tag = MISSING_KINDS.into_iter().find(|tag| {
        words(tag).all(|(ahead, word)| parser.word_at(ahead).eq_ignore_ascii_case(word))
    })?;
    words(tag).for_each(|_| _ = parser.advance());
    Some(tag)
}

/// The error for a statement about one of `MISSING_KINDS`.
fn missing(parser: &Parser<'_>, verb: &str, tag: &str) -> Error {
    let mut error = parser.unsupported(&tag.replacen("DROP", verb, 1));
    if tag == "DROP SUBSCRIPTION" {
        error.hint = Some("`quorate import postgres` follows a publication of PostgreSQL.");
    }
    error
}

fn object_kind(parser: &mut Parser<'_>) -> Option<ObjectKind> {
    if parser.take_all(&search::WORDS) {
        return Some(ObjectKind::SearchConfiguration);
    }
    let kind = match parser.word() {
        "table" => ObjectKind::Table,
        "view" => ObjectKind::View,
        "materialized" if parser.word_at(1) == "view" => {
            parser.advance();
            ObjectKind::MaterializedView
        }
        "sequence" => ObjectKind::Sequence,
        "index" => ObjectKind::Index,
        "schema" => ObjectKind::Schema,
        "type" => ObjectKind::Type,
        "domain" => ObjectKind::Domain,
        "collation" => ObjectKind::Collation,
        "extension" => ObjectKind::Extension,
        "changefeed" => ObjectKind::Changefeed,
        "publication" => ObjectKind::Publication,
        "database" => ObjectKind::Database,
        _ => return None,
    };
    parser.advance();
    Some(kind)
}

fn routine_kind(parser: &mut Parser<'_>) -> Option<RoutineKind> {
    let kinds =
        [RoutineKind::Function, RoutineKind::Procedure, RoutineKind::Aggregate, RoutineKind::Any];
    kinds.into_iter().find(|kind| parser.take(kind.noun()))
}

fn if_exists(parser: &mut Parser<'_>) -> bool {
    parser.take_all(&["if", "exists"])
}

fn if_not_exists(parser: &mut Parser<'_>) -> bool {
    parser.take_all(&["if", "not", "exists"])
}

/// Consumes CASCADE or RESTRICT.
fn cascade(parser: &mut Parser<'_>) -> bool {
    parser.take_any(&["cascade", "restrict"]) == Some("cascade")
}

/// The name after these words, if they are next.
fn ident_after(parser: &mut Parser<'_>, words: &[&str]) -> Result<Option<Ident>> {
    parser.take_all(words).then(|| parser.ident()).transpose()
}

/// `old TO new`.
fn old_and_new(parser: &mut Parser<'_>) -> Result<(Ident, Ident)> {
    let old = parser.ident()?;
    parser.expect("to")?;
    Ok((old, parser.ident()?))
}

/// `name ON table`.
fn name_on_table(parser: &mut Parser<'_>) -> Result<(Ident, Name)> {
    let name = parser.ident()?;
    parser.expect("on")?;
    Ok((name, parser.name()?))
}

/// `table.column`.
fn column_name(parser: &mut Parser<'_>) -> Result<(Name, Ident)> {
    let mut table = parser.name()?;
    match table.0.pop() {
        Some(column) if !table.0.is_empty() => Ok((table, column)),
        _ => Err(parser.error("42601", "column name must be qualified", table.span())),
    }
}

fn collated_type(parser: &mut Parser<'_>) -> Result<CollatedType> {
    Ok(CollatedType {
        name: parser.type_name()?,
        collation: parser.after("collate", Parser::name)?,
    })
}

fn string_or_null(parser: &mut Parser<'_>) -> Result<Option<String>> {
    if parser.take("null") { Ok(None) } else { parser.string().map(Some) }
}

/// Words with dots between them, a string or a number.
fn option_value(parser: &mut Parser<'_>) -> Result<String> {
    if parser.at_string() {
        parser.string()
    } else if parser.at_number() {
        parser.number()
    } else {
        let mut value = parser.label()?.value;
        while parser.take(".") {
            value = format!("{value}.{}", parser.label()?.value);
        }
        Ok(value)
    }
}

/// `(a = 1, b.c)`.
fn parameters(parser: &mut Parser<'_>) -> Result<Vec<StorageParameter>> {
    parser.enclosed_list(|parser| {
        let mut name = parser.label()?.value;
        if parser.take(".") {
            name = format!("{name}.{}", parser.label()?.value);
        }
        let value = parser.after("=", option_value)?.unwrap_or_else(|| "true".to_owned());
        Ok(StorageParameter { name, value })
    })
}

fn with_parameters(parser: &mut Parser<'_>) -> Result<Vec<StorageParameter>> {
    if parser.word_at(1) == "(" && parser.take("with") {
        parameters(parser)
    } else {
        Ok(Vec::new())
    }
}

/// ON CLUSTER of other dialects. All nodes have all tables.
fn skip_cluster(parser: &mut Parser<'_>) -> Result<()> {
    parser.take_all(&["on", "cluster"]).then(|| option_value(parser)).transpose().map(drop)
}

fn refuse_dependence(parser: &Parser<'_>) -> Result<()> {
    match parser.at("depends") || parser.at_all(&["no", "depends"]) {
        true => Err(parser.unsupported("DEPENDS ON EXTENSION")),
        false => Ok(()),
    }
}

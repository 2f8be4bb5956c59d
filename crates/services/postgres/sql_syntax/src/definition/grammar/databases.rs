//! CREATE, ALTER and DROP DATABASE.

use super::{access, ident_after, if_exists, option_value};
use crate::definition::TenantRanges;
use crate::definition::{DatabaseChange, DatabaseOptions, Definition, ObjectRef, SettingChange};
use crate::tree::Expr;
use crate::{Parser, Result, session};

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("database")?;
    let (name, options) = (parser.ident()?.value, options(parser)?);
    Ok(Definition::Database(DatabaseChange::Create { name, options }))
}

pub(super) fn drop(parser: &mut Parser<'_>) -> Result<Definition> {
    let (if_exists, name) = (if_exists(parser), parser.ident()?.value);
    // Sessions of a dropped database fail by themselves, as FORCE has them do.
    if parser.take("with") || parser.at("(") {
        parser.enclosed_list(|parser| parser.expect("force"))?;
    }
    Ok(Definition::Database(DatabaseChange::Drop { name, if_exists }))
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.ident()?.value;
    let change = if parser.at_all(&["owner", "to"]) {
        return access::owner_to(parser, "ALTER DATABASE", ObjectRef::Database(name));
    } else if parser.at("refresh") || parser.at_all(&["set", "tablespace"]) {
        return Err(parser.unsupported("This form of ALTER DATABASE"));
    } else if let Some(to) = ident_after(parser, &["rename", "to"])? {
        DatabaseChange::Rename { name, to: to.value }
    } else if parser.take_all(&["split", "by"]) {
        let column = parser.ident()?.value;
        parser.expect("at")?;
        parser.expect("values")?;
        let ranges = TenantRanges::SplitAt(parser.list(tenant_value)?);
        DatabaseChange::MoveTenants { name, column, ranges }
    } else if parser.take_all(&["move", "by"]) {
        let column = parser.ident()?.value;
        let mut bound = |word| parser.take_all(&[word, "values"]).then(|| tenant_value(parser));
        let (from, before) = (bound("from").transpose()?, bound("before").transpose()?);
        let bounds = Box::new([from, before]);
        let ranges = TenantRanges::Move { bounds, to: to_group(parser)? };
        DatabaseChange::MoveTenants { name, column, ranges }
    } else if parser.take("move") {
        DatabaseChange::Move { name, to: to_group(parser)? }
    } else if matches!(parser.word(), "set" | "reset") {
        DatabaseChange::Set { role: None, database: Some(name), change: setting(parser)? }
    } else {
        let options = options(parser)?;
        if options.connection_limit.is_none()
            && options.allows_connections.or(options.is_template).is_none()
        {
            return Err(parser.unsupported("This form of ALTER DATABASE"));
        }
        DatabaseChange::Alter { name, options }
    };
    Ok(Definition::Database(change))
}

fn tenant_value(parser: &mut Parser<'_>) -> Result<Expr> {
    parser.enclosed(Parser::expression)
}

fn to_group(parser: &mut Parser<'_>) -> Result<Option<u32>> {
    parser.take_all(&["to", "group"]).then(|| parser.unsigned()).transpose()
}

pub(super) fn setting(parser: &mut Parser<'_>) -> Result<SettingChange> {
    match parser.expect_any(&["set", "reset"])? {
        "set" => session::setting(parser),
        _ => session::reset(parser),
    }
}

/// `WITH OWNER = ann ENCODING 'UTF8' …`. The options that are not named here have no effect.
fn options(parser: &mut Parser<'_>) -> Result<DatabaseOptions> {
    parser.take("with");
    let mut options = DatabaseOptions::default();
    while !parser.at_end() {
        let name = match parser.take_all(&["connection", "limit"]) {
            true => "connection_limit".to_owned(),
            false => parser.ident()?.value,
        };
        parser.take("=");
        if parser.take("default") {
            continue;
        }
        let value = option_value(parser)?;
        let is = |known: &[&str]| known.iter().any(|one| one.eq_ignore_ascii_case(&value));
        match name.as_str() {
            "template" if !is(&["template0", "template1"]) => options.template = Some(value),
            "is_template" => options.is_template = Some(is(&["true", "on", "1"])),
            "encoding" if !is(&["utf8", "utf-8", "unicode", "6"]) => {
                return Err(parser.unsupported("An ENCODING other than UTF8"));
            }
            "owner" => options.owner = Some(value),
            "locale" | "lc_collate" | "lc_ctype" | "locale_provider" | "icu_locale"
            | "icu_rules" => _ = options.locale.insert(name, value),
            "connection_limit" => options.connection_limit = value.parse().ok(),
            "allow_connections" => options.allows_connections = Some(is(&["true", "on", "1"])),
            _ => {}
        }
    }
    Ok(options)
}

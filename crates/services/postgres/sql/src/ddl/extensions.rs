//! CREATE, DROP and COMMENT ON EXTENSION.

use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

use super::drops::{settle_dependents, still_needed};
use super::{skipping, user_types};
use crate::catalog::extensions::{
    KNOWN, OF_LEVEL_8, PLPGSQL, STATEMENTS, UNACCENT, find, installed, required_by, types_of,
};
use crate::catalog::{Catalog, Extension, PUBLIC};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// CASCADE: creates what an extension requires, unless that exists.
pub(super) fn create_required(
    context: &mut Context,
    name: &Ident,
    schema: Option<&Ident>,
) -> Result<()> {
    let Some(required) = missing_requirement(&*context.catalog()?, &name.value) else {
        return Ok(());
    };
    skipping(context, state::SUCCESS, format!("installing required extension \"{required}\""));
    create(context, &Ident::new(required), false, schema)
}

fn missing_requirement(catalog: &Catalog, extension: &str) -> Option<&'static str> {
    required_by(extension).filter(|required| catalog.extension_named(required).is_none())
}

pub(super) fn create(
    context: &mut Context,
    name: &Ident,
    if_not_exists: bool,
    schema: Option<&Ident>,
) -> Result<()> {
    let name = folded(name);
    context.change_catalog(|context, catalog| {
        if installed(catalog).any(|extension| extension.name == name) {
            let message = format!("extension \"{name}\" already exists");
            if if_not_exists {
                skipping(context, state::DUPLICATE_OBJECT, message + ", skipping");
                return Ok(());
            }
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        let Some(known) = find(&name) else {
            let names = KNOWN.iter().map(|known| known.name).collect::<Vec<_>>().join(", ");
            let message = format!("extension \"{name}\" is not available");
            return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message)
                .hint(format!("Available are {names}."))
                .into());
        };
        if ["btree_gist", "ltree", STATEMENTS, "vector"].contains(&known.name) {
            super::require_level_6(context, &format!("extension \"{name}\""))?;
        }
        if OF_LEVEL_8.contains(&known.name) {
            super::require_level_8(context, &format!("extension \"{name}\""))?;
        }
        if let Some(required) = missing_requirement(catalog, &name) {
            let message = format!("required extension \"{required}\" is not installed");
            let hint = "Use CREATE EXTENSION ... CASCADE to install required extensions too.";
            return Err(Error::new(state::UNDEFINED_OBJECT, message).hint(hint).into());
        }
        let schema = match schema {
            Some(schema) => {
                let schema = folded(schema);
                let found = catalog.schema_named(&schema);
                found.ok_or_else(|| Catalog::schema_missing(&schema))?
            }
            None => {
                let mut path = context.settings.search_path.iter();
                path.find_map(|schema| catalog.schema_named(schema)).unwrap_or(PUBLIC)
            }
        };
        let (oid, comment) = (catalog.take_oid(), Some(known.comment.to_owned()));
        catalog.extensions.insert(oid, Extension { oid, schema, name, comment });
        Ok(())
    })
}

fn missing(name: &str) -> Error {
    Error::new(state::UNDEFINED_OBJECT, format!("extension \"{name}\" does not exist"))
}

pub(super) fn drop(
    context: &mut Context,
    names: &[Name],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        // An extension goes before the one that it requires.
        let mut names = Vec::from_iter(names);
        names.sort_by_key(|name| required_by(name.last()).is_none());
        names.iter().try_for_each(|name| drop_one(context, catalog, name, if_exists, cascade))
    })
}

fn drop_one(
    context: &mut Context,
    catalog: &mut Catalog,
    name: &Name,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let name = parts(name).join(".");
    if name == PLPGSQL {
        return Err(Error::unsupported("DROP EXTENSION plpgsql").into());
    }
    let found = catalog.extensions.values().find(|extension| extension.name == name);
    let Some(oid) = found.map(|extension| extension.oid) else {
        if if_exists {
            let message = format!("{}, skipping", missing(&name).message);
            skipping(context, state::SUCCESS, message);
            return Ok(());
        }
        return Err(missing(&name).into());
    };
    let mut all = catalog.extensions.values().map(|extension| &extension.name);
    if let Some(other) = all.find(|other| required_by(other) == Some(&name)).cloned() {
        let line = (format!("extension {other}"), format!("extension {name}"));
        settle_dependents(context, &line.1.clone(), &[line], cascade)?;
        drop_one(context, catalog, &Name::new(&[&other]), false, cascade)?;
    }
    if name == UNACCENT {
        super::search::drop_users_of_unaccent(context, catalog, cascade)?;
    }
    let types: Vec<u32> = types_of(&name).collect();
    user_types::drop_users(context, catalog, &types, &format!("extension {name}"), cascade)?;
    if let Some(index) = super::indexes::inverted::needing(catalog, &name) {
        if cascade {
            return Err(Error::unsupported("DROP EXTENSION … CASCADE of an index").into());
        }
        let detail = format!("index {index} depends on extension {name}");
        return Err(still_needed(&format!("extension {name}"), detail));
    }
    catalog.extensions.remove(&oid);
    Ok(())
}

pub(super) fn comment(context: &mut Context, name: &Name, comment: Option<String>) -> Result<()> {
    let name = parts(name).pop().unwrap_or_default();
    // That of the language stays, so that dumps can be restored.
    if name == PLPGSQL {
        return Ok(());
    }
    context.change_catalog(|_, catalog| {
        let mut all = catalog.extensions.values_mut();
        let found = all.find(|extension| extension.name == name);
        found.ok_or_else(|| missing(&name))?.comment = comment;
        Ok(())
    })
}

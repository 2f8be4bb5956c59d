//! CREATE, DROP and COMMENT ON EXTENSION.

use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

use super::drops::still_needed;
use super::{skipping, user_types};
use crate::catalog::extensions::{KNOWN, PLPGSQL, STATEMENTS, find, installed, types_of};
use crate::catalog::{Catalog, Extension, PUBLIC};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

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

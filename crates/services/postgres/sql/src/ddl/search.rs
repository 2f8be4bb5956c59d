//! CREATE, ALTER and DROP TEXT SEARCH CONFIGURATION.
//!
//! A writer finds the old entries of an expression index by computing them again. So a change of
//! the mappings rebuilds the indexes that use the configuration, in the same transaction.

use std::sync::Arc;

use sql_syntax::definition::{SearchChange, SearchSource};
use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};
use sql_types::functions::extensions::unaccent;
use sql_types::search::tokens::KINDS;
use sql_types::value::data_type::oid;

use super::drops::settle_dependents;
use super::indexes::index_build::IndexId;
use super::indexes::reindex::rebuild_now;
use super::{access, dependents, require_level_8, skipping, target};
use crate::access::Privileges;
use crate::bind::definitions::{Object, Part};
use crate::catalog::Catalog;
use crate::catalog::search::{AnyConfiguration, SearchConfiguration};
use crate::context::Context;
use crate::names::refuse_other_database;
use crate::outcome::{Fail, Result, refuse};
use crate::system_tables::ObjectNames;

const NOUN: &str = "text search configuration";

pub(super) fn create(context: &mut Context, name: &Name, source: &SearchSource) -> Result<()> {
    require_level_8(context, "a text search configuration")?;
    let dictionaries = match source {
        SearchSource::Copy(other) => find(context, other)?.mapping().lists(),
        SearchSource::Parser(parser) if parser.builtin() == Some("default") => {
            vec![Vec::new(); KINDS.len()]
        }
        SearchSource::Parser(parser) => {
            let message =
                format!("text search parser \"{}\" does not exist", parser.parts().join("."));
            return refuse(state::UNDEFINED_OBJECT, message);
        }
    };
    context.change_catalog(|context, catalog| {
        let (schema, name) = target(catalog, context, name)?;
        if catalog.configuration_in(schema, &name).is_some() {
            // Migrations catch this code, since the statement has no IF NOT EXISTS.
            let message =
                "duplicate key value violates unique constraint \"pg_ts_config_cfgname_index\"";
            let detail = format!("Key (cfgname, cfgnamespace)=({name}, {schema}) already exists.");
            return Err(Error::new(state::UNIQUE_VIOLATION, message).detail(detail).into());
        }
        let oid = catalog.take_oid();
        let new = SearchConfiguration { oid, schema, name, dictionaries, ..Default::default() };
        catalog.search_configurations.insert(oid, Arc::new(new));
        Ok(())
    })
}

pub(super) fn find(context: &mut Context, name: &Name) -> Result<AnyConfiguration> {
    refuse_other_database(name, &context.database)?;
    let found = context.catalog()?.find_configuration(&name.parts(), &context.usable_path()?)?;
    if let AnyConfiguration::OfUser(own) = &found {
        context.require_on_schema(Privileges::USAGE, own.schema)?;
    }
    Ok(found)
}

/// One that the current role may change.
fn find_own(context: &mut Context, name: &Name) -> Result<SearchConfiguration> {
    let AnyConfiguration::OfUser(found) = find(context, name)? else {
        let error = Error::unsupported("Changing a built-in text search configuration");
        return Err(error.hint("Create a copy, and change that.").into());
    };
    context.catalog()?.securable(found.oid).map_or(Ok(()), |it| context.require_owner(it))?;
    Ok(Arc::unwrap_or_clone(found))
}

pub(super) fn alter(context: &mut Context, name: &Name, change: &SearchChange) -> Result<()> {
    let mut changed = find_own(context, name)?;
    let (oid, before) = (changed.oid, changed.dictionaries.clone());
    let lists = &mut changed.dictionaries;
    match change {
        SearchChange::Rename(name) => changed.name.clone_from(&name.value),
        SearchChange::SetSchema(schema) => {
            let name = Name(vec![schema.clone(), Ident::new(&changed.name)]);
            changed.schema = target(&*context.catalog()?, context, &name)?.0;
        }
        SearchChange::AddMapping { tokens, dictionaries }
        | SearchChange::AlterMapping { tokens, dictionaries } => {
            let places = places_of(tokens)?;
            let list = dictionaries.iter().map(|name| dictionary(context, name));
            let list = list.collect::<Result<Vec<u32>>>()?;
            for place in places {
                if matches!(change, SearchChange::AddMapping { .. }) && !before[place].is_empty() {
                    return Err(already_mapped(oid, place));
                }
                lists[place].clone_from(&list);
            }
        }
        SearchChange::Replace { tokens, old, new } => {
            let places =
                if tokens.is_empty() { (0..lists.len()).collect() } else { places_of(tokens)? };
            let (old, new) = (dictionary(context, old)?, dictionary(context, new)?);
            for place in places {
                lists[place].iter_mut().filter(|one| **one == old).for_each(|one| *one = new);
            }
        }
        SearchChange::DropMapping { tokens, if_exists } => {
            for place in places_of(tokens)? {
                let message =
                    format!("mapping for token type \"{}\" does not exist", KINDS[place].0);
                match if_exists {
                    _ if !before[place].is_empty() => lists[place].clear(),
                    true => skipping(context, state::SUCCESS, message + ", skipping"),
                    false => return refuse(state::UNDEFINED_OBJECT, message),
                }
            }
        }
    }
    let indexes =
        if changed.dictionaries == before { Vec::new() } else { indexes_of(context, oid)? };
    replace(context, changed)?;
    rebuild_now(context, &indexes)
}

fn already_mapped(configuration: u32, place: usize) -> Fail {
    let message = "duplicate key value violates unique constraint \"pg_ts_config_map_index\"";
    let key = format!("({configuration}, {}, 1)", place + 1);
    let detail = format!("Key (mapcfg, maptokentype, mapseqno)={key} already exists.");
    Error::new(state::UNIQUE_VIOLATION, message).detail(detail).into()
}

/// The places of kinds of tokens among the lists of a configuration.
fn places_of(tokens: &[Ident]) -> Result<Vec<usize>> {
    let place = |Ident { value, .. }: &Ident| match KINDS.iter().position(|it| it.0 == value) {
        Some(place) => Ok(place),
        None => {
            let message = format!("token type \"{value}\" does not exist");
            refuse(state::INVALID_PARAMETER_VALUE, message)
        }
    };
    tokens.iter().map(place).collect()
}

fn dictionary(context: &mut Context, name: &Name) -> Result<u32> {
    let (catalog, search_path) = (&*context.catalog()?, &context.settings.search_path);
    Ok(ObjectNames { catalog, search_path }.find(&name.to_string(), oid::REGDICTIONARY)?)
}

/// The indexes that name a configuration, or may take it from a column.
fn indexes_of(context: &mut Context, configuration: u32) -> Result<Vec<IndexId>> {
    let catalog = context.catalog()?;
    let users = dependents::of(context, &catalog, Object::SearchConfiguration(configuration))?;
    let mut found = Vec::new();
    for table in catalog.relations.values().filter(|table| table.partitioning.is_none()) {
        let has_column = table.live_columns().any(|(_, it)| it.data_type.oid == oid::REGCONFIG);
        for index in table.indexes.iter().filter(|index| !index.is_plain()) {
            if has_column || users.iter().any(|user| user.part == Part::Index(index.oid)) {
                found.push(IndexId { table: table.oid, index: index.oid });
            }
        }
    }
    Ok(found)
}

pub(super) fn comment(context: &mut Context, name: &Name, comment: Option<String>) -> Result<()> {
    let found = find_own(context, name)?;
    replace(context, SearchConfiguration { comment, ..found })
}

fn replace(context: &mut Context, configuration: SearchConfiguration) -> Result<()> {
    context.change_catalog(|_, catalog| {
        let SearchConfiguration { oid, schema, ref name, .. } = configuration;
        if catalog.configuration_in(schema, name).is_some_and(|other| other.oid != oid) {
            let schema = catalog.schema_name(schema);
            let message = format!("{NOUN} \"{name}\" already exists in schema \"{schema}\"");
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        catalog.search_configurations.insert(oid, Arc::new(configuration));
        Ok(())
    })
}

/// The change of the catalog settles what becomes of the definitions that use it.
pub(super) fn drop(context: &mut Context, name: &Name, if_exists: bool) -> Result<()> {
    let oid = match find(context, name) {
        Err(Fail::Error(error)) if if_exists && error.code == state::UNDEFINED_OBJECT => {
            skipping(context, state::SUCCESS, format!("{}, skipping", error.message));
            return Ok(());
        }
        found => found?.oid(),
    };
    context.change_catalog(|context, catalog| {
        let Some(object) = catalog.securable(oid) else {
            let message =
                format!("cannot drop {NOUN} {name} because it is required by the database system");
            return refuse(state::DEPENDENT_OBJECTS, message);
        };
        access::require_drop(context, object)?;
        catalog.search_configurations.remove(&oid);
        Ok(())
    })
}

pub(super) fn shown(catalog: &Catalog, oid: u32, search_path: &[String]) -> String {
    format!("{NOUN} {}", catalog.shown_configuration(oid, search_path).unwrap_or_default())
}

/// Those of a schema, as messages name them.
pub(super) fn shown_in(catalog: &Catalog, schema: u32, search_path: &[String]) -> Vec<String> {
    let inside = catalog.search_configurations.values().filter(|one| one.schema == schema);
    inside.map(|one| shown(catalog, one.oid, search_path)).collect()
}

pub(super) fn drop_users_of_unaccent(
    context: &mut Context,
    catalog: &mut Catalog,
    cascade: bool,
) -> Result<()> {
    let is_user = |one: &SearchConfiguration| {
        one.dictionaries.iter().any(|it| it.contains(&unaccent::DICTIONARY))
    };
    let (users, path) = (catalog.search_configurations.values(), &context.settings.search_path);
    let on = "text search dictionary unaccent";
    let lines =
        users.filter(|it| is_user(it)).map(|it| (shown(catalog, it.oid, path), on.to_owned()));
    let lines: Vec<_> = lines.collect();
    settle_dependents(context, "extension unaccent", &lines, cascade)?;
    catalog.search_configurations.retain(|_, one| !is_user(one));
    Ok(())
}

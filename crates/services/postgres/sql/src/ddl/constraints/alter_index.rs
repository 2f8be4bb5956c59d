//! ALTER INDEX, and the storage parameters of indexes.

use sql_syntax::definition::{IndexChange, StorageParameter};
use sql_syntax::tree::Name;
use sql_types::error::state;

use crate::catalog::Relation;
use crate::context::Context;
use crate::ddl::indexes::reindex;
use crate::ddl::{has_level_6, partitions, skipping};
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

pub(in crate::ddl) fn run(
    context: &mut Context,
    name: &Name,
    if_exists: bool,
    change: &IndexChange,
) -> Result<()> {
    let catalog = context.catalog()?;
    let Some((table, index)) = reindex::index_named(context, &catalog, name) else {
        let message = format!("relation \"{}\" does not exist", parts(name).join("."));
        if !if_exists {
            return refuse(state::UNDEFINED_TABLE, message);
        }
        skipping(context, state::SUCCESS, message + ", skipping");
        return Ok(());
    };
    let (mut own_name, mut options) = (index.name.clone(), index.options.clone());
    match change {
        IndexChange::Attach(part) => return partitions::attach_index(context, name, part),
        IndexChange::Rename(new) => {
            own_name = folded(new);
            if own_name != index.name && catalog.is_taken(table.schema, &own_name) {
                let message = format!("relation \"{own_name}\" already exists");
                return refuse(state::DUPLICATE_TABLE, message);
            }
        }
        IndexChange::SetParameters(given) => set_options(context, &mut options, given)?,
        IndexChange::ResetParameters(given) => {
            given.iter().for_each(|one| reset(&mut options, &one.name))
        }
    }
    let mut table = Relation::clone(table);
    if let Some(own) = table.indexes.iter_mut().find(|own| own.oid == index.oid) {
        (own.name, own.options) = (own_name, options);
    }
    context.change_catalog(|_, catalog| {
        catalog.put_relation(table);
        Ok(())
    })
}

/// Below feature level 6, none is stored.
pub(super) fn set_options(
    context: &mut Context,
    options: &mut Vec<String>,
    given: &[StorageParameter],
) -> Result<()> {
    if !has_level_6(context)? {
        return Ok(());
    }
    for StorageParameter { name, value } in given {
        reset(options, name);
        options.push(format!("{name}={value}"));
    }
    Ok(())
}

fn reset(options: &mut Vec<String>, name: &str) {
    options.retain(|option| option.split('=').next() != Some(name));
}

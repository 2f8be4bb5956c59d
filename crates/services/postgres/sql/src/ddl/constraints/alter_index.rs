//! ALTER INDEX, and the storage parameters of indexes.

use sql_types::error::state;
use sqlparser::ast::{AlterIndexOperation, BinaryOperator, Expr, ObjectName};

use crate::catalog::Relation;
use crate::catalog::stored_text::string_of;
use crate::context::Context;
use crate::ddl::{has_level_6, objects, partitions, reindex, skipping};
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::parser::indexes::IndexChange;

pub(in crate::ddl) fn run(
    context: &mut Context,
    name: &ObjectName,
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
    let mut options = index.options.clone();
    match change {
        IndexChange::Attach(part) => return partitions::attach_index(context, name, part),
        IndexChange::Rename(new) => {
            let plain = parts(new).pop().unwrap_or_default();
            if plain != index.name && catalog.is_taken(table.schema, &plain) {
                let message = format!("relation \"{plain}\" already exists");
                return refuse(state::DUPLICATE_TABLE, message);
            }
            let operation = AlterIndexOperation::RenameIndex { index_name: new.clone() };
            return objects::alter_index(context, name, &operation);
        }
        IndexChange::Set(given) => set_options(context, &mut options, given)?,
        IndexChange::Reset(names) => names.iter().for_each(|one| reset(&mut options, &folded(one))),
    }
    let mut table = Relation::clone(table);
    if let Some(own) = table.indexes.iter_mut().find(|own| own.oid == index.oid) {
        own.options = options;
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
    given: &[Expr],
) -> Result<()> {
    if !has_level_6(context)? {
        return Ok(());
    }
    let text = |value: &Expr| match value {
        Expr::Identifier(name) => folded(name),
        Expr::Value(one) => string_of(&one.value).map_or_else(|| one.to_string(), str::to_owned),
        other => other.to_string(),
    };
    for option in given {
        let (name, value) = match option {
            Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => (text(left), text(right)),
            name => (text(name), "true".to_owned()),
        };
        reset(options, &name);
        options.push(format!("{name}={value}"));
    }
    Ok(())
}

fn reset(options: &mut Vec<String>, name: &str) {
    options.retain(|option| option.split('=').next() != Some(name));
}

//! CREATE INDEX … USING gin: what such an index can be. Its entries are in `crate::inverted`.

use sql_syntax::definition::CreateIndex;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, category, display_name, oid};

use crate::bind::definitions::typed_stored;
use crate::catalog::extensions::of_class;
use crate::catalog::{Catalog, Index, IndexKey, Relation, index_methods, operator_classes};
use crate::context::Context;
use crate::inverted::LEXEME_CLASS;
use crate::outcome::{Result, refuse};

/// Its operator classes. Extensions bring some of them.
const CLASSES: [&str; 6] =
    ["gin_hstore_ops", LEXEME_CLASS, "jsonb_ops", "jsonb_path_ops", "array_ops", "gin_trgm_ops"];

/// What brings the classes of numbers, texts, dates and others.
const SCALARS: &str = "btree_gin";

/// Refuses what GIN lacks, and leaves out the names of default classes. That of lexemes stays,
/// because a stored value does not tell that it holds some.
pub(in crate::ddl) fn settle(
    context: &mut Context,
    catalog: &Catalog,
    table: &Relation,
    create: &CreateIndex,
    index: &mut Index,
) -> Result<()> {
    let lacks = [
        (create.unique, "unique indexes"),
        (!create.include.is_empty(), "included columns"),
        (create.keys.iter().any(|key| key.direction.is_some()), "ASC/DESC options"),
        (create.keys.iter().any(|key| key.nulls_first.is_some()), "NULLS FIRST/LAST options"),
    ];
    if let Some((_, what)) = lacks.iter().find(|(given, _)| *given) {
        let message = format!("access method \"gin\" does not support {what}");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    for key in &mut index.keys {
        let data_type = key_type(context, table, key)?;
        // The classes for single values are all defaults, and have the names of those of B-trees.
        let is_scalar = |class: &mut String| {
            !CLASSES.contains(&class.as_str())
                && is_installed(catalog, SCALARS)
                && operator_classes::check(catalog, "btree", Some(class.as_str()), data_type)
                    .is_ok()
        };
        key.operator_class.take_if(is_scalar);
        if data_type == oid::TSVECTOR && key.operator_class.is_none() {
            key.operator_class = Some(LEXEME_CLASS.to_owned());
        }
        if let Some(class) = &key.operator_class {
            settle_class(catalog, class, data_type)?;
            if matches!(class.as_str(), "jsonb_ops" | "array_ops" | "gin_hstore_ops") {
                key.operator_class = None;
            }
        } else if !matches!(data_type, oid::JSONB | oid::HSTORE)
            && category(data_type) != 'A'
            && (data_type == oid::JSON || !is_installed(catalog, SCALARS))
        {
            let name = display_name(DataType::plain(data_type));
            let message =
                format!("data type {name} has no default operator class for access method \"gin\"");
            return Err(Error::new(state::UNDEFINED_OBJECT, message)
                .hint("Extensions bring more: btree_gin for single values, pg_trgm for texts.")
                .into());
        }
    }
    index.take_newest_format(context.transaction()?.feature_level());
    Ok(())
}

pub(in crate::ddl) fn key_type(
    context: &mut Context,
    table: &Relation,
    key: &IndexKey,
) -> Result<u32> {
    match &key.expression {
        Some(text) => Ok(typed_stored(context, table, text)?.data_type.oid),
        None => Ok(table.columns[key.column.unwrap_or(0)].data_type.oid),
    }
}

fn settle_class(catalog: &Catalog, class: &str, data_type: u32) -> Result<()> {
    let is_missing = of_class(class).is_some_and(|extension| !is_installed(catalog, extension));
    if is_missing || !CLASSES.contains(&class) {
        let message =
            format!("operator class \"{class}\" does not exist for access method \"gin\"");
        return refuse(state::UNDEFINED_OBJECT, message);
    }
    let accepts = |data_type: u32| match class {
        "gin_trgm_ops" => [oid::TEXT, oid::VARCHAR].contains(&data_type),
        "array_ops" => category(data_type) == 'A',
        LEXEME_CLASS => data_type == oid::TSVECTOR,
        "gin_hstore_ops" => data_type == oid::HSTORE,
        _ => data_type == oid::JSONB,
    };
    if accepts(data_type) {
        return Ok(());
    }
    let name = display_name(DataType::plain(data_type));
    let message = format!("operator class \"{class}\" does not accept data type {name}");
    refuse(state::DATATYPE_MISMATCH, message)
}

fn is_installed(catalog: &Catalog, name: &str) -> bool {
    catalog.extensions.values().any(|extension| extension.name == name)
}

/// The name of an index that uses an extension's operator classes.
pub(in crate::ddl) fn needing(catalog: &Catalog, extension: &str) -> Option<String> {
    let uses = |table: &Relation, index: &Index| {
        let method = index_methods::named(&index.method);
        method.is_some_and(|method| method.extension == Some(extension))
            || index.keys.iter().any(|key| match (&key.operator_class, key.column) {
                (Some(class), _) => of_class(class) == Some(extension),
                (None, Some(column)) => {
                    let data_type = table.columns[column].data_type.oid;
                    let is_scalar = !matches!(data_type, oid::JSONB | oid::HSTORE)
                        && category(data_type) != 'A';
                    let class =
                        operator_classes::find(method.map_or(0, |one| one.oid), None, data_type);
                    let mut classes = operator_classes::all().iter().filter(|one| one.oid == class);
                    match index.method.as_str() {
                        crate::inverted::METHOD => extension == SCALARS && is_scalar,
                        "gist" => classes.any(|one| one.extension == Some(extension)),
                        _ => false,
                    }
                }
                (None, None) => false,
            })
    };
    let tables = catalog.relations.values();
    let mut indexes =
        tables.flat_map(|table| table.indexes.iter().map(move |index| (table, index)));
    indexes.find(|(table, index)| uses(table, index)).map(|(_, index)| index.name.clone())
}

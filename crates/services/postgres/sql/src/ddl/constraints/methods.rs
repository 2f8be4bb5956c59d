//! Methods: what is built for `USING gist` and the other methods besides B-trees and GIN.
//!
//! Invariant: the entries of such an index have a bounded size, so it never rejects a row.

use sql_syntax::definition::CreateIndex;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{category, oid};

use crate::catalog::{
    Catalog, Index, IndexKey, Relation, Structure, index_methods, operator_classes,
};
use crate::context::Context;
use crate::ddl::indexes::inverted::{self, key_type};
use crate::ddl::{has_level_6, require_level_6};
use crate::inverted::cells::{CELLS_LEVEL, KeyKind};
use crate::inverted::{LEXEME_CLASS, METHOD as GIN};
use crate::names::folded;
use crate::outcome::{Result, refuse};

/// What can be stored of a key. An index gets the last one that any of its keys needs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stored {
    Value,
    Hash,
    Elements,
    Nothing,
}

/// Gives a new index its method and structure.
pub(super) fn settle(
    context: &mut Context,
    catalog: &Catalog,
    table: &Relation,
    create: &CreateIndex,
    index: &mut Index,
) -> Result<()> {
    match create.method.as_ref().map(folded) {
        Some(method) if method != "btree" => index.method = method,
        _ => return Ok(()),
    }
    refuse_missing(catalog, &index.method)?;
    let types = index.keys.iter().map(|key| key_type(context, table, key));
    let types = types.collect::<Result<Vec<u32>>>()?;
    let is_old = !has_level_6(context)?;
    if is_old && index.method == "gist" && types.iter().all(|kind| *kind == oid::TSVECTOR) {
        GIN.clone_into(&mut index.method);
    }
    match index.method.as_str() {
        GIN => return inverted::settle(context, catalog, table, create, index),
        // Earlier releases accepted a unique one.
        "hash" if is_old || index.unique => return Ok(()),
        method if index.unique => {
            let message = format!("access method \"{method}\" does not support unique indexes");
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        method => require_level_6(context, &format!("access method \"{method}\""))?,
    }
    let mut needed = Stored::Value;
    for (key, kind) in index.keys.iter_mut().zip(types) {
        // Earlier releases accepted any class for a hash index.
        if index.method != "hash" {
            operator_classes::check(catalog, &index.method, key.operator_class.as_deref(), kind)?;
        }
        if kind == oid::TSVECTOR {
            key.operator_class = Some(LEXEME_CLASS.to_owned());
        }
        needed = needed.max(stored(key, kind));
    }
    let (structure, built) = match needed {
        Stored::Value => (Structure::Tree, "is built as a B-tree"),
        Stored::Hash => (Structure::Inverted, "is built on hashes: it serves only equality"),
        Stored::Elements => (Structure::Inverted, "is built as a GIN index"),
        Stored::Nothing => (Structure::Nothing, "is defined but not built: queries do not use it"),
    };
    index.structure = Some(structure);
    index.take_newest_format(context.transaction()?.feature_level());
    if let Some(cells) = cells_of(context, table, index)? {
        index.structure = Some(cells);
        return Ok(());
    }
    let message = format!("{} index \"{}\" {built}", index.method, index.name);
    context.notice("NOTICE", Error::new(state::SUCCESS, message));
    Ok(())
}

/// The structure of a new storage for a GiST or SP-GiST index with ranges or shapes among its keys.
pub(in crate::ddl) fn cells_of(
    context: &mut Context,
    table: &Relation,
    index: &Index,
) -> Result<Option<Structure>> {
    if !matches!(index.method.as_str(), "gist" | "spgist")
        || context.transaction()?.feature_level() < CELLS_LEVEL
    {
        return Ok(None);
    }
    let mut kinds = Vec::new();
    for key in &index.keys {
        let Some(data_type) =
            context.bind_for_all(table, |context| key_type(context, table, key))?
        else {
            return Ok(None);
        };
        let is_scalar = stored(key, data_type) <= Stored::Hash;
        let Some(kind) = KeyKind::of_area(data_type).or(is_scalar.then_some(KeyKind::Scalar))
        else {
            return Ok(None);
        };
        kinds.push(kind);
    }
    Ok(Structure::of_cells(&kinds))
}

pub(super) fn refuse_missing(catalog: &Catalog, method: &str) -> Result<()> {
    if index_methods::installed(catalog).any(|known| known.name == method) {
        return Ok(());
    }
    refuse(state::UNDEFINED_OBJECT, format!("access method \"{method}\" does not exist"))
}

fn stored(key: &IndexKey, data_type: u32) -> Stored {
    match data_type {
        oid::TSVECTOR => Stored::Elements,
        _ if key.operator_class.as_deref() == Some("gist_trgm_ops") => Stored::Elements,
        oid::TEXT | oid::VARCHAR | oid::BPCHAR | oid::CITEXT | oid::BYTEA => Stored::Hash,
        oid::UUID | oid::NAME | oid::MACADDR | oid::MACADDR8 => Stored::Value,
        _ if matches!(category(data_type), 'B' | 'D' | 'E' | 'I' | 'N' | 'T') => Stored::Value,
        _ => Stored::Nothing,
    }
}

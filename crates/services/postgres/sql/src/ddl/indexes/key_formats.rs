//! Key formats: an index keeps the format that it was built with, and a new storage gets the
//! newest.
//!
//! So CREATE INDEX, REINDEX, TRUNCATE and each rewrite of a table convert. An index whose keys are
//! the same in all formats is not marked.

use sql_types::value::key_encoding::KeyFormat;

use crate::catalog::{Catalog, Index, Relation, differences};
use crate::context::Context;
use crate::outcome::Result;

/// The feature level from which indexes are built in [`KeyFormat::Canonical`].
const CANONICAL_LEVEL: u32 = 8;

/// Must run before a changed catalog is saved, and before indexes get their collated copies.
pub(crate) fn settle_key_formats(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let level = context.transaction()?.feature_level();
    let mut changed = Vec::new();
    for difference in differences(&before.relations, &after.relations) {
        let Some(table) = difference.new else { continue };
        let old = difference.old.map_or(&[][..], |old| &old.indexes);
        for (position, index) in table.indexes.iter().enumerate() {
            let format = newest_format(table, index, level);
            if format != index.key_format && old.iter().all(|old| old.storage != index.storage) {
                changed.push((table.oid, position, format));
            }
        }
    }
    for (table, position, format) in changed {
        after.relations.change(table, |table| table.indexes[position].key_format = format);
    }
    Ok(())
}

/// Whether an index would get another format if it were built now.
pub(super) fn is_outdated(table: &Relation, index: &Index, feature_level: u32) -> bool {
    index.key_format.is_original() && !newest_format(table, index, feature_level).is_original()
}

fn newest_format(table: &Relation, index: &Index, feature_level: u32) -> KeyFormat {
    let matters = |column: usize| KeyFormat::matters_for(table.columns[column].data_type.oid);
    let mut keys = index.keys.iter();
    match feature_level >= CANONICAL_LEVEL && keys.any(|key| key.column.is_none_or(matters)) {
        true => KeyFormat::Canonical,
        false => KeyFormat::Original,
    }
}

//! Index entries: what they look like, and how duplicates are found.
//!
//! The key of an entry is its columns; the place of the row follows unless the index is unique. The
//! value is the place of the row: its key without the storage. The primary key has no entries of
//! its own, because the rows lie in its order. An inverted index has one for each element.

use bytes::Bytes;
use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::encode_row;
use sql_types::value::text_form::to_text;

use super::{Change, TableWriter, evaluate_stored};
use crate::bind::Dependence;
use crate::bind::definitions::bind_stored;
use crate::catalog::definition::index_key;
use crate::catalog::stored_text::key_in_message;
use crate::catalog::{Index, Relation, Structure, storage_prefix};
use crate::context::Context;
use crate::execute::{row_key, stored_row};
use crate::inverted;
use crate::outcome::Result;
use crate::plan::Expr;

#[derive(Clone, Debug)]
pub(super) struct IndexWriter {
    pub(super) index: Index,
    /// Value, whether it descends, and whether NULL comes first.
    pub(super) keys: Vec<(Expr, bool, bool)>,
    pub(super) predicate: Option<Expr>,
    /// Its expressions depend on the session, which older versions allowed. So entries can stay
    /// behind their rows.
    pub(super) varies: bool,
}

/// Bytes of a row's key that name its storage.
const STORAGE_BYTES: usize = 4;

/// The entry of a row in an index.
pub(super) struct Entry {
    pub(super) key: Bytes,
    /// No other row may have this key.
    pub(super) unique: bool,
}

impl IndexWriter {
    /// For the indexes of a table that are built.
    pub(super) fn all(context: &mut Context, table: &Relation) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for index in table.stored_indexes().filter(|one| one.structure != Some(Structure::Nothing))
        {
            let mut bind = |text: &str, data_type| bind_stored(context, table, text, data_type);
            let mut keys = Vec::new();
            for key in &index.keys {
                let expr = match (&key.expression, key.column) {
                    (Some(text), _) => bind(text, DataType::plain(oid::ANY))?,
                    (None, column) => Expr::Column(column.unwrap_or(0)),
                };
                keys.push((key.stored(expr), key.descending, key.nulls_first));
            }
            let predicate = index.predicate.as_ref();
            let predicate = predicate.map(|text| bind(text, DataType::BOOL)).transpose()?;
            let exprs = keys.iter().map(|(key, _, _)| key).chain(&predicate);
            let varies =
                !index.is_plain() && Dependence::of(context, exprs)? == Dependence::Session;
            all.push(Self { index: index.clone(), keys, predicate, varies });
        }
        Ok(all)
    }

    pub(super) fn values(&self, row: &[Datum], context: &mut Context) -> Result<Vec<Datum>> {
        self.keys.iter().map(|(expr, _, _)| evaluate_stored(expr, row, context)).collect()
    }

    /// Whether a partial index leaves the row out.
    pub(super) fn leaves_out(&self, row: &[Datum], context: &mut Context) -> Result<bool> {
        self.index.refuse_other_version()?;
        let Some(predicate) = &self.predicate else { return Ok(false) };
        Ok(!evaluate_stored(predicate, row, context)?.is_true())
    }

    pub(super) fn entries(
        &self,
        row: &[Datum],
        place: &[u8],
        context: &mut Context,
    ) -> Result<Vec<Entry>> {
        if self.index.has_other_version() {
            return self.index.skip_entries(context).map(|()| Vec::new());
        }
        if !self.index.is_inverted() {
            return Ok(self.entry(row, place, context)?.into_iter().collect());
        }
        let mut entries = Vec::new();
        if self.leaves_out(row, context)? {
            return Ok(entries);
        }
        let values = self.values(row, context)?;
        for (position, value) in values.iter().enumerate() {
            let Index { keys, key_format, .. } = &self.index;
            let elements = match self.index.has_cells() {
                true => Vec::from_iter(self.index.cell_element(position, &values)),
                false => {
                    inverted::elements(&keys[position], value, self.index.format(), *key_format)?
                }
            };
            context.charge(elements.len())?;
            entries.extend(elements.into_iter().map(|element| {
                let mut key = inverted::entry_prefix(self.index.storage, position, &element);
                key.extend_from_slice(place);
                Entry { key: key.into(), unique: false }
            }));
        }
        Ok(entries)
    }

    /// `None` if a partial index leaves the row out. Not for inverted indexes.
    pub(super) fn entry(
        &self,
        row: &[Datum],
        place: &[u8],
        context: &mut Context,
    ) -> Result<Option<Entry>> {
        if self.leaves_out(row, context)? {
            return Ok(None);
        }
        let mut key = storage_prefix(self.index.storage);
        let mut has_null = false;
        for (expr, descending, nulls_first) in &self.keys {
            let value = match expr {
                Expr::Column(column) => row[*column].clone(),
                expr => evaluate_stored(expr, row, context)?,
            };
            has_null |= value.is_null();
            self.index.key_format.encode(&value, *descending, *nulls_first, &mut key);
        }
        // NULLs differ from each other, unless the index says otherwise.
        let unique = self.index.unique && (!has_null || self.index.nulls_not_distinct);
        if !unique {
            key.extend_from_slice(place);
        }
        Ok(Some(Entry { key: key.into(), unique }))
    }
}

impl TableWriter {
    pub(super) fn primary(&self) -> Option<&IndexWriter> {
        self.indexes.iter().find(|writer| writer.index.primary)
    }

    pub(super) fn secondary(&self) -> impl Iterator<Item = &IndexWriter> {
        self.indexes.iter().filter(|writer| !writer.index.primary)
    }

    /// The key of a new row. Its primary key must be free.
    pub(super) fn new_key(&self, row: &[Datum], context: &mut Context) -> Result<Bytes> {
        let Some(primary) = self.primary() else {
            let hidden = context.hidden_key();
            return Ok(row_key(&self.table, &hidden));
        };
        let key = match primary.entry(row, &[], context)? {
            Some(entry) => entry.key,
            None => row_key(&self.table, &context.hidden_key()),
        };
        self.claim(primary, &key, row, context)?;
        Ok(key)
    }

    /// The key of the row that has a unique entry.
    fn holder(
        &self,
        writer: &IndexWriter,
        entry: &Bytes,
        context: &mut Context,
    ) -> Result<Option<Bytes>> {
        let Some(place) = context.get(entry, Check::AtCommit)? else { return Ok(None) };
        let key = if writer.index.primary { entry.clone() } else { row_key(&self.table, &place) };
        if !writer.varies {
            return Ok(Some(key));
        }
        let Some(stored) = context.get(&key, Check::AtCommit)? else { return Ok(None) };
        let row = stored_row(&self.table, &key, &stored, context)?;
        Ok(writer.entry(&row, &place, context)?.filter(|now| now.key == entry).map(|_| key))
    }

    /// Makes sure that no other row has a unique key, and that none gets it before we commit.
    fn claim(
        &self,
        writer: &IndexWriter,
        key: &Bytes,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let holder = self.holder(writer, key, context)?;
        if holder.is_none() || !context.locker().awaits_changes() {
            context.locker().lock_new_key(key)?;
        }
        let Some(holder) = holder else { return Ok(()) };
        context.locker().await_change(&holder)?;
        self.refuse_duplicate(writer, row, context)
    }

    /// Fails if a row has this key of a unique index.
    pub(crate) fn refuse_taken(&self, key: &Bytes, context: &mut Context) -> Result<()> {
        let has_key = |writer: &&IndexWriter| key.starts_with(&writer.index.storage.to_be_bytes());
        let Some(writer) = self.indexes.iter().find(has_key) else { return Ok(()) };
        let Some(holder) = self.holder(writer, key, context)? else { return Ok(()) };
        let Some(stored) = context.get(&holder, Check::Never)? else { return Ok(()) };
        let row = stored_row(&self.table, &holder, &stored, context)?;
        self.refuse_duplicate(writer, &row, context)
    }

    pub(super) fn refuse_duplicate(
        &self,
        writer: &IndexWriter,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let values = writer.keys.iter().map(|(key, _, _)| key.split_any_key().0);
        let values = values.map(|value| evaluate_stored(value, row, context));
        let values = values.collect::<Result<Vec<Datum>>>()?;
        let types =
            values.iter().zip(&writer.index.keys).map(|(value, key)| match (key.column, value) {
                (Some(column), _) => self.table.columns[column].data_type,
                (None, Datum::Int(_)) => DataType::INT8,
                (None, Datum::Bool(_)) => DataType::BOOL,
                (None, _) => DataType::TEXT,
            });
        let types: Vec<DataType> = types.collect();
        Err(violation(&self.table, &writer.index, &types, [&values, &values], context).into())
    }

    pub(super) fn write_entries(
        &self,
        key: &Bytes,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<()> {
        let place = key.slice(STORAGE_BYTES..);
        for writer in self.secondary() {
            for entry in writer.entries(row, &place, context)? {
                if entry.unique {
                    self.claim(writer, &entry.key, row, context)?;
                }
                context.transaction()?.put(entry.key, place.clone());
            }
        }
        Ok(())
    }

    /// Whether the primary key changes, so that the row gets another place.
    pub(super) fn moves(&self, old: &[Datum], new: &[Datum]) -> bool {
        let Some(primary) = self.primary() else { return false };
        let changes = |column: usize| !primary.index.key_format.is_same(&old[column], &new[column]);
        primary.index.keys.iter().any(|key| key.column.is_none_or(changes))
    }

    /// Removes the entries of a row, but for those that `new` has as well.
    pub(super) fn remove_entries(
        &self,
        key: &Bytes,
        old: &[Datum],
        new: Option<&[Datum]>,
        moves: bool,
        context: &mut Context,
    ) -> Result<()> {
        self.lock_changed_key(key, old, new, context)?;
        let place = key.slice(STORAGE_BYTES..);
        for writer in self.secondary() {
            if let Some(new) = new
                && !moves
                && writer.is_unchanged(old, new)
            {
                continue;
            }
            for entry in writer.entries(old, &place, context)? {
                // A row that the build has not reached may share its value with one that it has.
                let may_be_others = writer.varies || (writer.index.building && entry.unique);
                if may_be_others && context.get(&entry.key, Check::AtCommit)? != Some(place.clone())
                {
                    continue;
                }
                context.transaction()?.delete(entry.key);
            }
        }
        Ok(())
    }

    pub(super) fn write_changed_entries(
        &self,
        key: &Bytes,
        change: &Change,
        context: &mut Context,
    ) -> Result<()> {
        let place = key.slice(STORAGE_BYTES..);
        let moves = *key != change.key;
        for writer in self.secondary() {
            if !moves && writer.is_unchanged(&change.old, &change.new) {
                continue;
            }
            for entry in writer.entries(&change.new, &place, context)? {
                if entry.unique {
                    self.claim(writer, &entry.key, &change.new, context)?;
                }
                context.transaction()?.put(entry.key, place.clone());
            }
        }
        Ok(())
    }

    /// The row that a new one would collide with, and its key.
    pub(crate) fn find_conflict(
        &self,
        row: &[Datum],
        indexes: &[u32],
        context: &mut Context,
    ) -> Result<Option<(Bytes, Row)>> {
        if let Some(parts) = &self.parts {
            return parts.find_conflict(row, indexes, context);
        }
        for writer in &self.indexes {
            let wanted = indexes.is_empty() || indexes.contains(&writer.index.oid);
            if !writer.index.unique || writer.index.building || !wanted {
                continue;
            }
            let Some(entry) = writer.entry(row, &[], context)?.filter(|entry| entry.unique) else {
                continue;
            };
            let Some(key) = self.holder(writer, &entry.key, context)? else { continue };
            if let Some(value) = context.get(&key, Check::AtCommit)? {
                let row = stored_row(&self.table, &key, &value, context)?;
                return Ok(Some((key, row)));
            }
        }
        self.find_checked_conflict(row, indexes, context)
    }

    /// Writes a row's entries in an index that writers keep up meanwhile. It takes no locks, so no
    /// writer waits for it. Returns the number of keys that it has written or read, and their size.
    pub(crate) fn fill_index(
        &self,
        index: u32,
        key: &Bytes,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<(usize, usize)> {
        let (place, mut keys, mut bytes) = (key.slice(STORAGE_BYTES..), 0, 0);
        for writer in self.secondary().filter(|writer| writer.index.oid == index) {
            for entry in writer.entries(row, &place, context)? {
                (keys, bytes) = (keys + 1, bytes + entry.key.len() + place.len());
                let holder = entry.unique.then(|| self.holder(writer, &entry.key, context));
                match holder.transpose()?.flatten() {
                    None => context.transaction()?.put(entry.key, place.clone()),
                    Some(holder) if holder == key => {}
                    Some(_) => self.refuse_duplicate(writer, row, context)?,
                }
            }
        }
        Ok((keys, bytes))
    }
}

impl IndexWriter {
    /// Whether both rows have the same entries, as far as their columns tell.
    pub(super) fn is_unchanged(&self, old: &[Datum], new: &[Datum]) -> bool {
        let gives_the_same = |expr: &Expr| {
            !self.varies
                && !self.index.building
                && expr.columns().iter().all(|column| is_identical(&old[*column], &new[*column]))
        };
        self.predicate.iter().all(gives_the_same)
            && self.keys.iter().all(|(expr, _, _)| match expr.split_key().0 {
                Expr::Column(column) => self.index.key_format.is_same(&old[*column], &new[*column]),
                expr => gives_the_same(expr),
            })
    }
}

/// Whether no expression can tell two values apart. Equal ones may differ, as 1.0 and 1.00 do.
pub(crate) fn is_identical(one: &Datum, other: &Datum) -> bool {
    match one {
        Datum::Null | Datum::Bool(_) | Datum::Int(_) | Datum::Text(_) | Datum::Bytes(_) => {
            one == other && !matches!(other, Datum::Padded(_))
        }
        _ => encode_row(std::slice::from_ref(one)) == encode_row(std::slice::from_ref(other)),
    }
}

/// The error for the key of a new row that conflicts with that of another row.
pub(super) fn violation(
    table: &Relation,
    index: &Index,
    types: &[DataType],
    keys: [&[Datum]; 2],
    context: &Context,
) -> Error {
    let names = index.keys.iter().map(|key| match &key.expression {
        Some(text) => key_in_message(text),
        None => index_key(table, key),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    let [key, other] = keys.map(|values| {
        let shown = values.iter().zip(types).map(|(value, data_type)| match value {
            Datum::Null => "null".to_owned(),
            value => to_text(value, *data_type, &context.forms()),
        });
        format!("({names})=({})", shown.collect::<Vec<_>>().join(", "))
    });
    let name = &index.name;
    let (code, message, detail) = match index.excludes {
        false => (
            state::UNIQUE_VIOLATION,
            format!("duplicate key value violates unique constraint \"{name}\""),
            format!("Key {key} already exists."),
        ),
        true => (
            state::EXCLUSION_VIOLATION,
            format!("conflicting key value violates exclusion constraint \"{name}\""),
            format!("Key {key} conflicts with existing key {other}."),
        ),
    };
    let error = Error::new(code, message).detail(detail).of_constraint(name);
    error.of_table(context.known_catalog.schema_name(table.schema), &table.name)
}

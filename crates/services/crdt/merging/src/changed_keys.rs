//! The keys that a batch changes, for clients that keep copies of them or hear of events.

use crate::heads::{Head, read_head};
use crate::key_layout::{ELEMENTS, Element, FIELD_PREFIX, HEADS, KEY_PREFIX, Kind, name_in};
use crate::limits::NAMED_FIELDS_MAX;
use crate::reader::decode_element;
use crate::records::{SyncedBatch, corrupt};
use bytes::Bytes;
use mutants::Threshold;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, PREFIX_LENGTH, StoreFailure};

/// What becomes of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedKey {
    pub database: u8,
    pub key: Bytes,
    /// Of the elements that have changed. The deadline counts only if nothing else has.
    pub kind: Kind,
    /// Whether elements have gone, and none was written.
    pub is_taken_from: bool,
    /// Whether clients saw the key before the batch.
    pub existed: bool,
    pub exists: bool,
    /// The fields of a hash that were written. `None`: too many to name.
    pub fields: Option<Vec<Bytes>>,
}

impl ChangedKey {
    fn name_field(&mut self, field: Option<Bytes>) {
        let (Some(fields), Some(field)) = (&mut self.fields, field) else { return };
        match Threshold::NamedFields.is_reached(fields.len(), NAMED_FIELDS_MAX) {
            true => self.fields = None,
            false => fields.push(field),
        }
    }
}

impl SyncedBatch {
    /// The keys that clients may see changed after this batch, which is not yet published. `None`:
    /// more than `most`.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn changed_keys(
        &self,
        engine: &Arc<dyn Engine>,
        most: usize,
    ) -> Result<Option<Vec<ChangedKey>>, StoreFailure> {
        let mut changed: Vec<(Bytes, ChangedKey)> = Vec::new();
        let mut heads = BTreeMap::new();
        for (key, record) in &self.batch.changes {
            let element = match key[PREFIX_LENGTH - 1] {
                ELEMENTS => Element::of(&name_in(key)).ok_or(corrupt("the name of an element"))?,
                HEADS => {
                    heads.insert(name_in(key), record.clone());
                    continue;
                }
                _ => continue,
            };
            let shown = record.clone().map(decode_element).transpose()?;
            let is_gone = shown.is_none_or(|state| state.shown(element.kind).is_none());
            let is_field = !is_gone && element.kind == Kind::Field;
            let field = element.field.get(FIELD_PREFIX..).filter(|_| is_field);
            let field = field.map(|field| element.field.slice_ref(field));
            // The elements of a key stand together, since a batch is sorted.
            if let Some((_, last)) = changed.last_mut().filter(|(name, _)| *name == element.key) {
                last.is_taken_from &= is_gone || last.kind != element.kind;
                last.name_field(field);
                continue;
            }
            if changed.len() == most {
                return Ok(None);
            }
            let (database, key) = (element.key[0], element.key.slice(KEY_PREFIX..));
            let (kind, is_taken_from) = (element.kind, is_gone);
            let (existed, exists, fields) = (false, false, Some(field.into_iter().collect()));
            let one = ChangedKey { database, key, kind, is_taken_from, existed, exists, fields };
            changed.push((element.key, one));
        }
        let snapshot = engine.snapshot();
        let follow = |(name, mut one): (Bytes, ChangedKey)| {
            one.existed = read_head(&*snapshot, &name)?.exists();
            one.exists = match heads.remove(&name) {
                None => one.existed,
                Some(None) => false,
                Some(Some(record)) => {
                    Head::decode(record).map_err(|_| corrupt("the head of a key"))?.exists()
                }
            };
            Ok(one)
        };
        changed.into_iter().map(follow).collect::<Result<_, _>>().map(Some)
    }
}

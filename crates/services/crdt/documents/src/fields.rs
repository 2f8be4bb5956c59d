//! Fields: how the updates of a document lie in its hash. The names are in
//! docs/internals/formats.md.
//!
//! A field is named by the SHA-256 of its update. So an update that arrives twice is stored once,
//! and a name stands for the same content at every member. Invariant: what does not match its name
//! is never taken for an update.

use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fmt::Write;

/// A letter, a colon and the hash in hexadecimal digits.
const ID_BYTES: usize = 2 + 64;

/// The name and the value of a field.
pub type Field = (Bytes, Bytes);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// As a client has sent it.
    Plain,
    /// The result of a compaction.
    Merged,
}

/// An update as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The name of its field, or what the names of its fields begin with.
    pub(crate) id: Bytes,
    pub update: Bytes,
    pub(crate) names: Vec<Bytes>,
}

/// What some fields hold.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// By their ids.
    pub updates: Vec<Stored>,
    /// The names of all other fields.
    pub skipped: Vec<Bytes>,
}

impl Stored {
    /// An update with the fields that hold it, none longer than `field_bytes`.
    pub(crate) fn cut(form: Form, update: Bytes, field_bytes: usize) -> (Stored, Vec<Field>) {
        let (id, count) = (id_of(form, &update), update.len().div_ceil(field_bytes).max(1));
        let part = |(index, part)| (name_of(&id, index, count), update.slice_ref(part));
        let fields: Vec<Field> = update.chunks(field_bytes).enumerate().map(part).collect();
        let names = fields.iter().map(|(name, _)| name.clone()).collect();
        (Stored { id, update, names }, fields)
    }

    pub(crate) fn form(&self) -> Form {
        form_of(&self.id)
    }

    fn assemble(id: Bytes, mut parts: BTreeMap<Bytes, Bytes>) -> Option<Stored> {
        let count = parts.len();
        let names: Vec<Bytes> = (0..count).map(|index| name_of(&id, index, count)).collect();
        let mut parts = names.iter().map(|name| parts.remove(name)).collect::<Option<Vec<_>>>()?;
        let update = if count == 1 { parts.pop()? } else { parts.concat().into() };
        (id_of(form_of(&id), &update) == id).then_some(Stored { id, update, names })
    }
}

impl Contents {
    pub fn of(fields: impl IntoIterator<Item = Field>) -> Contents {
        let mut by_id: BTreeMap<Bytes, BTreeMap<Bytes, Bytes>> = BTreeMap::new();
        for (name, value) in fields {
            by_id.entry(name.slice(..ID_BYTES.min(name.len()))).or_default().insert(name, value);
        }
        let mut contents = Contents::default();
        for (id, parts) in by_id {
            let names: Vec<Bytes> = parts.keys().cloned().collect();
            match Stored::assemble(id, parts) {
                Some(stored) => contents.updates.push(stored),
                None => contents.skipped.extend(names),
            }
        }
        contents
    }
}

/// Whether a field holds a part of an update, or the result of a compaction.
pub(crate) fn is_merged_or_cut(name: &[u8]) -> bool {
    form_of(name) == Form::Merged || name.len() > ID_BYTES
}

fn form_of(name: &[u8]) -> Form {
    if name.starts_with(b"m:") { Form::Merged } else { Form::Plain }
}

fn id_of(form: Form, update: &[u8]) -> Bytes {
    let mut id = String::with_capacity(ID_BYTES);
    id.push_str(if form == Form::Merged { "m:" } else { "u:" });
    for byte in Sha256::digest(update) {
        let _ = write!(id, "{byte:02x}");
    }
    id.into()
}

fn name_of(id: &Bytes, index: usize, count: usize) -> Bytes {
    match count {
        1 => id.clone(),
        _ => [id, format!(":{}/{count}", index + 1).as_bytes()].concat().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_is_named_by_its_hash() {
        let (_, fields) = Stored::cut(Form::Plain, "abc".into(), 3);
        let name = "u:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(fields, [(name.into(), "abc".into())]);
    }

    #[test]
    fn a_cut_update_counts_only_with_all_of_its_parts() {
        let (stored, mut fields) = Stored::cut(Form::Merged, "abcdefghijklmnopqrstuvw".into(), 2);
        assert!(fields[11].0.ends_with(b":12/12"));
        fields.reverse();
        assert_eq!(Contents::of(fields.clone()).updates, [stored]);
        let lacking = Contents::of(fields[1..].to_vec());
        assert_eq!((lacking.updates.len(), lacking.skipped.len()), (0, 11));
        fields[3].1 = "xx".into();
        assert_eq!(Contents::of(fields).updates, []);
    }
}

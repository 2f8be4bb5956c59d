//! Footprint: what some changes of a catalog concern, to tell whether two transactions may both
//! commit theirs.
//!
//! A descriptor refers to other objects by their numbers, and by their names within SQL texts. So
//! two sets of changes are independent if no descriptor of one, old or new, has the number or the
//! name of an object of the other. Any number and word counts, so the answer errs towards a
//! conflict and needs no knowledge of single fields.

use std::collections::BTreeSet;

use serde_json::Value;
use sql_types::value::data_type::{element_of, relation_of_rows};

use super::storage::damaged;
use crate::outcome::Result;

/// Fields whose texts refer to nothing.
const PLAIN: [&str; 4] = ["name", "kind", "method", "comment"];

#[derive(Default)]
pub(crate) struct Footprint {
    /// Of the objects themselves, indexes included.
    oids: BTreeSet<u64>,
    /// With their schemas.
    names: BTreeSet<(Option<u64>, String)>,
    has_domain: bool,
    /// All that the descriptors hold.
    numbers: BTreeSet<u64>,
    words: BTreeSet<String>,
    /// A domain may be made of others, which no descriptor at hand names.
    uses_domain: bool,
}

impl Footprint {
    /// Of descriptors as they are stored.
    pub(crate) fn of<'a>(descriptors: impl IntoIterator<Item = &'a [u8]>) -> Result<Self> {
        let mut footprint = Self::default();
        for stored in descriptors {
            let descriptor: Value = serde_json::from_slice(stored).map_err(damaged)?;
            for (kind, object) in descriptor.as_object().into_iter().flatten() {
                footprint.has_domain |= kind == "Domain";
                footprint.add_object(object);
            }
        }
        Ok(footprint)
    }

    pub(crate) fn meets(&self, other: &Self) -> bool {
        !self.names.is_disjoint(&other.names) || self.refers_to(other) || other.refers_to(self)
    }

    fn refers_to(&self, other: &Self) -> bool {
        let is_named = |(_, name): &(_, String)| words(name).all(|word| self.words.contains(&word));
        !self.numbers.is_disjoint(&other.oids)
            || other.names.iter().any(is_named)
            || (other.has_domain && (self.uses_domain || self.has_domain))
    }

    fn add_object(&mut self, object: &Value) {
        let parts = ["indexes", "changefeeds"].map(|field| object[field].as_array());
        for own in std::iter::once(object).chain(parts.into_iter().flatten().flatten()) {
            self.oids.extend(own["oid"].as_u64());
            let name = own["name"].as_str().unwrap_or_default().to_owned();
            self.names.insert((object["schema"].as_u64(), name));
        }
        self.add_references(object);
    }

    fn add_references(&mut self, value: &Value) {
        match value {
            Value::Number(number) => self.numbers.extend(number.as_u64()),
            Value::String(text) => self.words.extend(words(text)),
            Value::Array(values) => values.iter().for_each(|value| self.add_references(value)),
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.uses_domain |= name == "domain" && !value.is_null();
                    // Names of roles and sets of privileges refer to no object.
                    if name != "access" && !(value.is_string() && PLAIN.contains(&name.as_str())) {
                        self.add_references(value);
                    }
                    // The numbers of types stand for their elements, and for tables.
                    if name == "oid" && !fields.contains_key("name") {
                        self.add_type(value.as_u64().and_then(|oid| oid.try_into().ok()));
                    }
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn add_type(&mut self, oid: Option<u32>) {
        let Some(element) = oid.map(|oid| element_of(oid).unwrap_or(oid)) else { return };
        self.numbers.insert(element.into());
        self.numbers.extend(relation_of_rows(element).map(u64::from));
    }
}

/// The numbers and storages of the objects in stored descriptors, once for each descriptor.
pub(crate) fn storages<'a>(descriptors: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<u64>> {
    let mut all = Vec::new();
    for stored in descriptors {
        let descriptor: Value = serde_json::from_slice(stored).map_err(damaged)?;
        for object in descriptor.as_object().into_iter().flat_map(|kinds| kinds.values()) {
            let indexes = object["indexes"].as_array().into_iter().flatten();
            let own = std::iter::once(object).chain(indexes);
            let numbers =
                own.flat_map(|own| ["oid", "storage", "witness"].map(|it| own[it].as_u64()));
            all.extend(BTreeSet::from_iter(numbers.flatten()));
        }
    }
    Ok(all)
}

fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

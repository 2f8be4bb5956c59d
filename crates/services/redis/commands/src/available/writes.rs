//! What a command does to the keys of an available database. The command itself is that of the
//! strong ones. The records that it would change there tell which elements it gives new values.

use crate::available::records::{AvailableRecords, field_in, key_of, kind_of, number_in};
use crate::command::{Command, Merging};
use crate::failure::{Result, refuse};
use crate::limits::{AVAILABLE_VALUE_BYTES_MAX, NAME_BYTES_MAX};
use crate::records::Source;
use crate::value::{KeyRecord, Value};
use bytes::Bytes;
use crdt_merging::{Action, Deadline, KeyWrite, Kind, Removal, ShownKey};
use std::collections::BTreeMap;
use structures::{Change, Space};

/// Removes first, perhaps in several steps, and then writes.
#[derive(Debug, Default)]
pub(crate) struct Effect {
    /// The keys of the command whose deadlines have passed. They go before all others.
    pub(crate) expired: Vec<Bytes>,
    pub(crate) removals: Vec<Removal>,
    pub(crate) writes: Vec<KeyWrite>,
}

/// The command whose effect is sought.
pub(crate) struct Cause<'a> {
    pub(crate) command: &'a Command,
    pub(crate) database: u8,
    pub(crate) time_ms: u64,
    /// See `State::added`.
    pub(crate) added: Option<i128>,
}

/// What becomes of a key.
#[derive(Default)]
struct Changed {
    /// The new record, or `None` if the key is deleted.
    record: Option<Option<KeyRecord>>,
    elements: Vec<(Kind, Bytes, Action)>,
}

impl Cause<'_> {
    /// Turns changed records into what they stand for.
    pub(crate) fn effect(
        &self,
        known: &AvailableRecords<'_>,
        changes: Vec<Change>,
    ) -> Result<Effect> {
        let mut effect = Effect::default();
        if self.command.name == "flushdb" {
            effect.removals.push(Removal::of_database(self.database));
            return Ok(effect);
        }
        for (key, changed) in self.by_key(known, changes)? {
            let found = known.find(&key)?;
            let is_over = |key: &ShownKey| key.ends_ms.is_some_and(|ends| ends <= self.time_ms);
            let is_expired = found.as_ref().is_some_and(is_over);
            let replaces = !is_expired && self.replaces(&changed, found);
            if is_expired {
                effect.expired.push(key.clone());
            } else if replaces {
                effect.removals.push(Removal::of_key(&key));
            }
            let found = found.filter(|_| !is_expired && !replaces);
            effect.writes.extend(self.write(key, changed, found)?);
        }
        Ok(effect)
    }

    fn by_key(
        &self,
        known: &AvailableRecords<'_>,
        changes: Vec<Change>,
    ) -> Result<BTreeMap<Bytes, Changed>> {
        let mut keys: BTreeMap<Bytes, Changed> = BTreeMap::new();
        let mut named: BTreeMap<u64, (Bytes, Kind)> = BTreeMap::new();
        // Keys come before elements.
        for (name, record) in changes {
            if name[0] == Space::Keys as u8 {
                let key = key_of(&name);
                let record = record.map(KeyRecord::decode).transpose();
                let record = record.map_err(|_| known.corrupt("a key"))?;
                if let Some(KeyRecord { value: Value::Structure(structure), .. }) = &record
                    && let Some(kind) = kind_of(structure)
                {
                    named.insert(structure.number, (key.clone(), kind));
                }
                keys.entry(key).or_default().record = Some(record);
            } else if name[0] == Space::Elements as u8 {
                let number = number_in(&name).unwrap_or_default();
                let found = named.get(&number).cloned().or_else(|| known.named(number));
                let Some((key, kind)) = found else { continue };
                let field = field_in(&name);
                if key.len() + field.len() > NAME_BYTES_MAX {
                    return refuse(format!(
                        "ERR in active-active databases, a key and a field or member have at most \
                         {NAME_BYTES_MAX} bytes together"
                    ));
                }
                let action = self.action(record)?;
                keys.entry(key).or_default().elements.push((kind, field, action));
            }
        }
        Ok(keys)
    }

    fn action(&self, value: Option<Bytes>) -> Result<Action> {
        Ok(match (value, self.added) {
            (None, _) => Action::Remove,
            (Some(_), Some(amount)) => Action::Add(amount),
            (Some(value), None) if value.len() <= AVAILABLE_VALUE_BYTES_MAX => Action::Set(value),
            _ => return refuse("ERR values in active-active databases have at most 2 MiB"),
        })
    }

    /// Whether nothing stays of a key as it was.
    fn replaces(&self, changed: &Changed, found: Option<ShownKey>) -> bool {
        let Some(record) = &changed.record else { return false };
        match record.as_ref().map(|record| &record.value) {
            // With its last element, a key is gone by itself.
            None => changed.elements.is_empty(),
            Some(Value::String(_)) if self.sets() => {
                found.is_some_and(|key| key.kind != Kind::Text || key.is_mixed)
            }
            Some(_) => false,
        }
    }

    /// Whether it gives texts new values.
    fn sets(&self) -> bool {
        matches!(self.command.merging, Merging::Writes | Merging::WritesIf) && self.added.is_none()
    }

    fn write(
        &self,
        key: Bytes,
        changed: Changed,
        found: Option<ShownKey>,
    ) -> Result<Option<KeyWrite>> {
        let Changed { record, mut elements } = changed;
        let Some(KeyRecord { deadline_ms, value, .. }) = record.flatten() else {
            let write = KeyWrite { key, elements, deadline: Deadline::Kept };
            return Ok(Some(write).filter(|write| !write.elements.is_empty()));
        };
        let left_ms = deadline_ms.map(|deadline| deadline.saturating_sub(self.time_ms));
        let deadline = match (self.command.merging, value) {
            (Merging::Touches, _) => match left_ms {
                Some(left_ms) => Deadline::After(left_ms),
                None if found.is_some_and(|key| key.ends_ms.is_some()) => Deadline::Never,
                None => return Ok(None),
            },
            (_, Value::String(text)) => {
                elements.push((Kind::Text, Bytes::new(), self.action(Some(text))?));
                let is_kept =
                    deadline_ms.is_some() && found.is_some_and(|key| key.ends_ms == deadline_ms);
                match self.added {
                    Some(_) => Deadline::Kept,
                    None if is_kept => Deadline::Kept,
                    None => left_ms.map_or(Deadline::Ended, Deadline::After),
                }
            }
            (_, Value::Structure(_)) => Deadline::Kept,
        };
        Ok(Some(KeyWrite { key, elements, deadline }))
    }
}

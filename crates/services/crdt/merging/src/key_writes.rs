//! What commands do to keys, as changes of their elements.

use crate::change::ElementChange;
use crate::element_state::{ElementState, Item, Sum};
use crate::heads::{Head, NEVER, read_head};
use crate::key_layout::{self, ELEMENTS, Element, Kind, element_name, elements_of, name_in};
use crate::limits::{EXPIRING_MAX, REMOVED_BYTES, TOUCHED_BYTES_MAX, TOUCHED_MAX};
use crate::merger::{Checked, Merger};
use crate::reader::{decode_element, read_element};
use crate::time_left::TimeLeft;
use bytes::Bytes;
use crdt_leaderless::Dot;
use mutants::{Bug, planted};
use store::{EngineSnapshot, after_prefix, as_slices};

/// What a command does to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyWrite {
    /// Database (u8), place (6 bytes), name.
    pub key: Bytes,
    /// The name of a field or member stands behind its place (4 bytes).
    pub elements: Vec<(Kind, Bytes, Action)>,
    pub deadline: Deadline,
}

/// What becomes of an element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Set(Bytes),
    /// Adds to its number. Scores have 10^17 parts.
    Add(i128),
    Remove,
}

/// What becomes of the time that a key has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deadline {
    Kept,
    /// The key stays, unless another member gives it a deadline at the same time.
    Ended,
    /// In milliseconds.
    After(u64),
    /// The key stays, whatever deadline other members give it at the same time.
    Never,
}

/// Elements that are to be removed, perhaps in several steps.
#[derive(Clone, Debug)]
pub struct Removal {
    /// `None`: a whole database.
    key: Option<Bytes>,
    from: Bytes,
    to: Bytes,
    marks: bool,
    /// Whether other commands may have added elements to what was removed before.
    is_resumed: bool,
}

impl Removal {
    #[must_use]
    pub fn of_key(key: &[u8]) -> Removal {
        let from = elements_of(key).freeze();
        let key = Some(Bytes::copy_from_slice(key));
        Removal { key, to: after_prefix(&from), from, marks: false, is_resumed: false }
    }

    #[must_use]
    pub fn of_database(database: u8) -> Removal {
        // There are few databases, so no number overflows.
        let [from, to] = [database, database + 1].map(|number| Bytes::copy_from_slice(&[number]));
        Removal { key: None, from, to, marks: false, is_resumed: false }
    }

    /// Leaves marks in place of strings (see `quorum_views`).
    #[must_use]
    pub fn with_marks(self) -> Removal {
        Removal { marks: !planted(Bug::BareDelete), ..self }
    }
}

impl Merger {
    /// Changes a key. Its elements change in this order.
    ///
    /// # Errors
    /// If the engine fails; the same holds for the other changes.
    pub fn write_key(&mut self, write: KeyWrite) -> Checked<()> {
        let KeyWrite { key, elements, deadline } = write;
        let existed = read_head(self.overlay(), &key)?.exists();
        let adds = elements.iter().any(|(.., action)| *action != Action::Remove);
        for (kind, field, action) in elements {
            self.write_element(element_name(&key, kind, &field), action)?;
        }
        let head = read_head(self.overlay(), &key)?;
        let left_ms = match deadline {
            // Each write names the deadline again. Otherwise an expiry elsewhere takes it away.
            Deadline::Kept if existed && head.exists() => match head.ends_ms() {
                Some(ends_ms) if adds && !planted(Bug::LostDeadline) => {
                    Some(ends_ms.saturating_sub(self.time_ms()).max(1))
                }
                _ => return Ok(()),
            },
            Deadline::Kept => {
                // A deadline without values is left over, unless they are on their way.
                let name = element_name(&key, Kind::Deadline, b"");
                let state = read_element(self.overlay(), &name)?;
                if state.items.keys().any(|dot| !self.seen.has(*dot)) {
                    return Ok(());
                }
                None
            }
            Deadline::Ended => None,
            // It went while others ran.
            _ if !head.exists() => return Ok(()),
            Deadline::After(left_ms) => Some(left_ms.clamp(1, NEVER - 1)),
            Deadline::Never => Some(NEVER),
        };
        let name = element_name(&key, Kind::Deadline, b"");
        let state = read_element(self.overlay(), &name)?;
        let Some(left_ms) = left_ms else { return self.put_deadline(name, &state, None) };
        let last = head.last_timer().and_then(|dot| Some((dot, state.items.get(&dot)?)));
        let spared_ms = self.spared_ms(&head, &state);
        let mut left = TimeLeft::new(left_ms);
        if let (Some((dot, item)), Deadline::Kept) = (last, deadline) {
            let since = Some(TimeLeft::read(item.value.as_ref()).set_by(dot));
            left = TimeLeft { ms: left_ms, since, early_ms: left_ms.saturating_sub(spared_ms) };
        } else if !adds {
            match TimeLeft::prolonged(spared_ms, left_ms) {
                Some(prolonged) => left = prolonged,
                None if planted(Bug::BareTouch) => {}
                None => self.touch(&key, &head)?,
            }
        }
        self.put_deadline(name, &state, Some(left))
    }

    /// How long no member removes the values of a key, whichever of its deadlines it knows. `state`
    /// is that of the deadlines.
    fn spared_ms(&self, head: &Head, state: &ElementState) -> u64 {
        let spared = |(dot, item): (&Dot, &Item)| match head.timer(*dot) {
            None | Some(NEVER) => 0,
            Some(ends_ms) => {
                let early_ms = TimeLeft::read(item.value.as_ref()).early_ms;
                ends_ms.saturating_sub(self.time_ms()).saturating_sub(early_ms)
            }
        };
        state.items.iter().map(spared).min().unwrap_or(0)
    }

    fn write_element(&mut self, name: Bytes, action: Action) -> Checked<()> {
        let state = read_element(self.overlay(), &name)?;
        match action {
            Action::Set(value) => {
                let removal = self.removal(&name, &state);
                self.write(ElementChange { value: Some(value), ..removal })
            }
            Action::Add(amount) => self.add(name, &state, amount),
            Action::Remove if state.exists() => {
                let removal = self.removal(&name, &state);
                self.write(removal)
            }
            Action::Remove => Ok(()),
        }
    }

    fn add(&mut self, name: Bytes, state: &ElementState, amount: i128) -> Checked<()> {
        // The first change of an origin has another content.
        let number = self.seen.of(self.start.origin).max(1) + 1;
        let sum = state.sums.get(&self.start.origin).copied();
        let sum = match planted(Bug::ContinueSum) {
            true => sum.or_else(|| self.carried.get(&name).copied()),
            false => sum,
        };
        let sum = sum.unwrap_or(Sum { life: number, ..Sum::default() });
        let sum = Some((sum.life, sum.last.1.saturating_add(amount)));
        self.write(ElementChange { name, sum, ..ElementChange::default() })
    }

    /// `state` is that of the key's deadline, which `name` names.
    fn put_deadline(
        &mut self,
        name: Bytes,
        state: &ElementState,
        left: Option<TimeLeft>,
    ) -> Checked<()> {
        if left.is_none() && !state.exists() {
            return Ok(());
        }
        let removal = self.removal(&name, state);
        self.write(ElementChange { value: left.map(TimeLeft::encode), ..removal })
    }

    /// Writes the values of a key again, so that an expiry elsewhere spares them. They keep their
    /// stamps, as they are not new. Counters and large structures are left as they are.
    fn touch(&mut self, key: &Bytes, head: &Head) -> Checked<()> {
        if head.elements() > TOUCHED_MAX {
            return Ok(());
        }
        let mut removal = Removal::of_key(key);
        let (found, _) = self.next_elements(&mut removal, usize::MAX, usize::MAX)?;
        let deadline = element_name(key, Kind::Deadline, b"");
        let found: Vec<_> = found.into_iter().filter(|(name, _)| *name != deadline).collect();
        let bytes = found.iter().filter_map(|(_, state)| Some(state.latest()?.1.len()));
        let is_long = found.len() > 1 && bytes.sum::<usize>() > TOUCHED_BYTES_MAX;
        if is_long || found.iter().any(|(_, state)| state.is_counted()) {
            return Ok(());
        }
        for (name, state) in found {
            if let Some((stamp, value)) = state.latest() {
                let (value, since) = (Some(value.clone()), Some(stamp));
                let removal = self.removal(&name, &state);
                self.write(ElementChange { value, since, ..removal })?;
            }
        }
        Ok(())
    }

    /// Removes elements, and takes them off `most`. Returns whether all of them are removed. A key
    /// has none then, whatever others have added between the steps.
    ///
    /// # Errors
    /// See [`Merger::write_key`].
    pub fn remove(&mut self, removal: &mut Removal, most: &mut usize) -> Checked<bool> {
        let (found, is_all) = self.next_elements(removal, *most, REMOVED_BYTES)?;
        *most = most.saturating_sub(found.len());
        for (name, state) in found {
            // The deadline of a key is its last element, and stays as long as there are others.
            if is_of(&name, Kind::Deadline) && self.begins_again(removal)? {
                return Ok(false);
            }
            if state.exists() {
                let marks = removal.marks && is_of(&name, Kind::Text);
                let removal = self.removal(&name, &state);
                self.write(ElementChange { marks, ..removal })?;
                continue;
            }
            // Values that a mark hides must not outlive the deadline of their key.
            let hidden = state.items.iter().filter(|(_, item)| item.value.is_some());
            let drops: Vec<_> = hidden.map(|(dot, _)| *dot).collect();
            if !drops.is_empty() {
                self.write(ElementChange { name, drops, ..ElementChange::default() })?;
            }
        }
        removal.is_resumed |= !is_all;
        Ok(is_all && !self.begins_again(removal)?)
    }

    /// Removes a key whose deadline has passed. All that do so go on at the same place.
    ///
    /// # Errors
    /// See [`Merger::write_key`].
    pub fn remove_expired(&mut self, key: &Bytes, most: &mut usize) -> Checked<bool> {
        let begun = self.expiring.remove(key);
        let mut removal = begun.unwrap_or_else(|| Removal::of_key(key));
        let is_all = self.remove(&mut removal, most)?;
        if !is_all {
            if self.expiring.len() == EXPIRING_MAX {
                self.expiring.clear();
            }
            self.expiring.insert(key.clone(), removal);
        }
        Ok(is_all)
    }

    /// Has a removal begin again if its key has got elements that it has passed.
    fn begins_again(&mut self, removal: &mut Removal) -> Checked<bool> {
        let Some(key) = removal.key.as_ref().filter(|_| removal.is_resumed) else {
            return Ok(false);
        };
        let has_new = read_head(self.overlay(), key)?.exists();
        if has_new {
            (removal.from, removal.is_resumed) = (elements_of(key).freeze(), false);
        }
        Ok(has_new)
    }

    /// The next elements of a removal, which it goes on behind. Returns whether these are the last.
    fn next_elements(
        &mut self,
        removal: &mut Removal,
        most: usize,
        most_bytes: usize,
    ) -> Checked<(Vec<(Bytes, ElementState)>, bool)> {
        let bounds = key_layout::bounds(ELEMENTS, &removal.from, &removal.to);
        let (from, to) = as_slices(&bounds);
        let (mut found, mut bytes) = (Vec::new(), 0);
        for pair in self.overlay().scan(from, to) {
            let (key, record) = pair?;
            let name = name_in(&key);
            if found.len() >= most || bytes > most_bytes {
                removal.from = name;
                return Ok((found, false));
            }
            bytes += record.len();
            found.push((name, decode_element(record)?));
        }
        removal.from = removal.to.clone();
        Ok((found, true))
    }
}

fn is_of(name: &Bytes, kind: Kind) -> bool {
    Element::of(name).is_some_and(|element| element.kind == kind)
}

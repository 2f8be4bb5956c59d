//! Long strings in pieces, so that a change of a few bytes or of the deadline logs little.
//!
//! A string is set whole. It becomes a structure of pieces when it is first changed in place. Bytes
//! that no piece has are zeros.

use crate::data_types::strings::TOO_LONG;
use crate::failure::{Result, WRONG_TYPE, refuse};
use crate::limits::{LARGE_VALUES_FEATURE_LEVEL, PIECE_BYTES, STRING_BYTES_MAX, WHOLE_BYTES_MAX};
use crate::state::State;
use crate::value::{KeyRecord, Kind, NEXT_STRUCTURE, Structure, Value};
use bytes::{BufMut, Bytes};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use structures::{Space, frame};

/// A string as it is stored.
pub(crate) enum Text {
    Whole(Bytes),
    Pieces(Structure),
}

impl Text {
    /// `None` if the value is no string.
    pub(crate) fn of(value: Value) -> Option<Text> {
        match value {
            Value::String(text) => Some(Text::Whole(text)),
            Value::Structure(pieces) => {
                (pieces.kind == Kind::Pieces).then_some(Text::Pieces(pieces))
            }
        }
    }

    /// The string of a key, which is empty if there is no such key.
    pub(crate) fn or_empty(state: &State<'_>, key: &[u8]) -> Result<Text> {
        let Some(record) = state.find(key)? else { return Ok(Text::Whole(Bytes::new())) };
        Text::of(record.value).map_or_else(|| refuse(WRONG_TYPE), Ok)
    }

    pub(crate) fn length(&self) -> usize {
        match self {
            Text::Whole(text) => text.len(),
            Text::Pieces(pieces) => pieces.length as usize,
        }
    }

    pub(crate) fn read(self, state: &State<'_>) -> Result<Bytes> {
        match self {
            Text::Whole(text) => Ok(text),
            Text::Pieces(_) => self.part(state, 0..self.length()),
        }
    }

    /// Those of these bytes that the string has.
    pub(crate) fn part(&self, state: &State<'_>, range: Range<usize>) -> Result<Bytes> {
        let (start, end) = (range.start.min(self.length()), range.end.min(self.length()));
        let pieces = match self {
            _ if start >= end => return Ok(Bytes::new()),
            Text::Whole(text) => return Ok(text.slice(start..end)),
            Text::Pieces(pieces) => pieces,
        };
        let mut part = Vec::with_capacity(end - start);
        for place in start / PIECE_BYTES..end.div_ceil(PIECE_BYTES) {
            let piece = state.records.get(&name(state, pieces, place))?.unwrap_or_default();
            let at = place * PIECE_BYTES;
            let (from, to) = (start.saturating_sub(at), (end - at).min(PIECE_BYTES));
            part.extend_from_slice(&piece[from.min(piece.len())..to.min(piece.len())]);
            part.resize(at + to - start, 0);
            frame::charge(to.saturating_sub(piece.len()))?;
        }
        Ok(part.into())
    }
}

/// The bytes of a value. `None` if it is no string.
pub(crate) fn text_in(state: &State<'_>, value: Value) -> Result<Option<Bytes>> {
    Text::of(value).map(|text| text.read(state)).transpose()
}

fn name(state: &State<'_>, pieces: &Structure, place: usize) -> Bytes {
    let mut name = state.within(Space::Elements, pieces);
    name.put_u32(place as u32);
    name.freeze()
}

fn is_for_pieces(state: &State<'_>, length: usize) -> bool {
    length > WHOLE_BYTES_MAX
        && !state.is_available
        && state.records.reader.feature_level() >= LARGE_VALUES_FEATURE_LEVEL
}

/// Writes the pieces of a string but those at some places.
fn cut(state: &mut State<'_>, text: &Bytes, skips: impl Fn(usize) -> bool) -> Result<Structure> {
    let number = state.new_number(NEXT_STRUCTURE)?;
    let pieces = Structure { length: text.len() as u64, ..Structure::new(Kind::Pieces, number) };
    for (place, piece) in text.chunks(PIECE_BYTES).enumerate().filter(|(at, _)| !skips(*at)) {
        state.records.put(name(state, &pieces, place), text.slice_ref(piece));
    }
    Ok(pieces)
}

/// The value of a key that gets another deadline. A first one often follows SET, and is the last.
pub(crate) fn for_new_deadline(state: &mut State<'_>, record: KeyRecord) -> Result<Value> {
    match record.value {
        Value::String(text) if record.deadline_ms.is_some() && is_for_pieces(state, text.len()) => {
            Ok(Value::Structure(cut(state, &text, |_| false)?))
        }
        value => Ok(value),
    }
}

/// A string that one call reads and changes in several places.
pub(crate) struct Patched {
    text: Text,
    length: usize,
    /// By their places: the pieces that were used, and whether they were changed.
    used: BTreeMap<usize, (Vec<u8>, bool)>,
}

impl Patched {
    pub(crate) fn open(state: &State<'_>, key: &[u8]) -> Result<Patched> {
        let text = Text::or_empty(state, key)?;
        Ok(Patched { length: text.length(), text, used: BTreeMap::new() })
    }

    pub(crate) fn length(&self) -> usize {
        self.length
    }

    fn piece(&mut self, state: &State<'_>, place: usize) -> Result<&mut (Vec<u8>, bool)> {
        Ok(match self.used.entry(place) {
            Entry::Occupied(used) => used.into_mut(),
            Entry::Vacant(new) => {
                let bytes =
                    self.text.part(state, place * PIECE_BYTES..(place + 1) * PIECE_BYTES)?;
                new.insert((bytes.to_vec(), false))
            }
        })
    }

    /// A few bytes. Those behind the end are zeros.
    pub(crate) fn get(&mut self, state: &State<'_>, range: Range<usize>) -> Result<Vec<u8>> {
        let byte = |at: usize| {
            let (piece, _) = self.piece(state, at / PIECE_BYTES)?;
            Ok(piece.get(at % PIECE_BYTES).copied().unwrap_or(0))
        };
        range.map(byte).collect()
    }

    /// Writes bytes, also behind the end.
    pub(crate) fn put(&mut self, state: &State<'_>, mut at: usize, mut bytes: &[u8]) -> Result<()> {
        self.length = self.length.max(at.saturating_add(bytes.len()));
        if self.length > STRING_BYTES_MAX {
            return refuse(TOO_LONG);
        }
        while !bytes.is_empty() {
            let from = at % PIECE_BYTES;
            let own;
            (own, bytes) = bytes.split_at(bytes.len().min(PIECE_BYTES - from));
            let (piece, is_changed) = self.piece(state, at / PIECE_BYTES)?;
            piece.resize(piece.len().max(from + own.len()), 0);
            piece[from..from + own.len()].copy_from_slice(own);
            (*is_changed, at) = (true, at + own.len());
        }
        Ok(())
    }

    /// Gives the key the changed string, and leaves its deadline.
    pub(crate) fn store(mut self, state: &mut State<'_>, key: &[u8]) -> Result<()> {
        self.used.retain(|_, (_, is_changed)| *is_changed);
        let pieces = match &self.text {
            Text::Pieces(pieces) => *pieces,
            Text::Whole(text) if is_for_pieces(state, self.length) => {
                cut(state, text, |place| self.used.contains_key(&place))?
            }
            Text::Whole(text) => {
                let mut text = text.to_vec();
                text.resize(self.length, 0);
                for (place, (piece, _)) in &self.used {
                    text[place * PIECE_BYTES..][..piece.len()].copy_from_slice(piece);
                }
                return state.put_value(key, Value::String(text.into()));
            }
        };
        for (place, (piece, _)) in self.used {
            state.records.put(name(state, &pieces, place), piece.into());
        }
        state.put_value(key, Value::Structure(Structure { length: self.length as u64, ..pieces }))
    }
}

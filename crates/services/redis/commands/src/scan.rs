//! Scan: walks through keys or elements in steps.
//!
//! A cursor is a place in an order that no change moves: that of hashes. So a walk returns
//! everything that is there from its start to its end.

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::data_types::sorted_sets::is_hidden;
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::{SCAN_STEP_BYTES, SCAN_STEP_MAX};
use crate::numbers;
use crate::records::Records;
use crate::state::State;
use crate::value::Structure;
use bytes::{BufMut, Bytes};
use store::after_prefix;
use structures::Space;

/// How much a step looks at, unless the client says otherwise.
const DEFAULT_COUNT: usize = 10;

pub(crate) struct Options<'a> {
    pub(crate) cursor: u64,
    pub(crate) count: usize,
    pub(crate) pattern: Option<&'a Bytes>,
    pub(crate) kind: Option<String>,
    pub(crate) has_values: bool,
}

impl<'a> Options<'a> {
    pub(crate) fn read(arguments: &mut Arguments<'a>) -> Result<Options<'a>> {
        let cursor = std::str::from_utf8(arguments.next()?).ok().and_then(|text| text.parse().ok());
        let Some(cursor) = cursor else { return refuse("ERR invalid cursor") };
        let (count, has_values) = (DEFAULT_COUNT, true);
        let mut options = Options { cursor, count, pattern: None, kind: None, has_values };
        while let Some(option) = arguments.option() {
            match &*option {
                "MATCH" => options.pattern = Some(arguments.next()?),
                "COUNT" => match usize::try_from(arguments.integer()?) {
                    Ok(count @ 1..) => options.count = count.min(SCAN_STEP_MAX),
                    _ => return refuse(SYNTAX),
                },
                "TYPE" => {
                    let kind = String::from_utf8_lossy(arguments.next()?);
                    options.kind = Some(kind.to_ascii_lowercase());
                }
                "NOVALUES" | "NOSCORES" => options.has_values = false,
                _ => return refuse(SYNTAX),
            }
        }
        Ok(options)
    }

    /// Whether a step ends after it has looked at so many records, with so many bytes.
    pub(crate) fn is_enough(&self, records: usize, bytes: usize) -> bool {
        records >= self.count || bytes >= SCAN_STEP_BYTES
    }

    pub(crate) fn take(&self, records: &Records<'_>, name: &[u8]) -> Result<bool> {
        self.pattern.map_or(Ok(true), |pattern| records.fits(pattern, name))
    }
}

/// The answer of a step. Cursor 0 ends the walk.
pub(crate) fn answer(next: Option<u64>, found: Vec<Answer>) -> Answer {
    let cursor = Answer::Text(next.unwrap_or(0).to_string().into());
    Answer::List(vec![cursor, Answer::List(found)])
}

/// The names and values of elements.
type Elements = Vec<(Bytes, Bytes)>;

/// A step through the elements of a hash, a set or a sorted set: their names and values, and the
/// next cursor.
fn step(
    state: &State<'_>,
    structure: &Structure,
    options: &Options<'_>,
) -> Result<(Option<u64>, Elements)> {
    let Ok(cursor) = u32::try_from(options.cursor) else { return Ok((None, Vec::new())) };
    let prefix = state.within(Space::Elements, structure);
    let hash_at = prefix.len();
    let mut from = prefix.clone();
    from.put_u32(cursor);
    let (mut looked, mut bytes, mut last, mut found) = (0, 0, 0, Vec::new());
    for pair in state.records.scan(&from, &after_prefix(&prefix)) {
        let (name, value) = pair?;
        let Some((hash, _)) = name[hash_at..].split_first_chunk() else {
            return Err(state.broken("an element"));
        };
        let hash = u64::from(u32::from_be_bytes(*hash));
        if options.is_enough(looked, bytes) && hash != last {
            return Ok((Some(hash), found));
        }
        (looked, bytes, last) = (looked + 1, bytes + name.len() + value.len(), hash);
        let element = name.slice(hash_at + 4..);
        if options.take(&state.records, &element)?
            && !is_hidden(state, structure, &element, &value)?
        {
            found.push((element, value));
        }
    }
    Ok((None, found))
}

/// HSCAN, SSCAN and ZSCAN: `text` turns a value into what the client gets, if it gets one.
pub(crate) fn elements(
    state: &State<'_>,
    structure: Option<Structure>,
    mut arguments: Arguments<'_>,
    text: impl Fn(Bytes) -> Option<Bytes>,
) -> Result<Answer> {
    let options = Options::read(&mut arguments)?;
    let Some(structure) = structure else { return Ok(answer(None, Vec::new())) };
    let (next, found) = step(state, &structure, &options)?;
    let found = found.into_iter().flat_map(|(element, value)| {
        let value = text(value).filter(|_| options.has_values);
        [Some(element), value].into_iter().flatten().map(Answer::Text)
    });
    Ok(answer(next, found.collect()))
}

/// The score in an element of a sorted set, as a text.
pub(crate) fn score_text(score: &Bytes) -> Option<Bytes> {
    let score = f64::from_be_bytes(score.get(..8)?.try_into().ok()?);
    Some(numbers::float_text(score).into())
}

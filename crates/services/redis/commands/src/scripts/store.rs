//! Store: the scripts that clients can name by their digests, on any member.
//!
//! They are the elements of one structure that no key has, so all of them can be deleted at once.
//! Scripts that were loaded stay until then. Of those that were only run, the last ones stay.

use super::digest::hexadecimal_digest;
use crate::decider::reading;
use crate::failure::{Failure, Result, refuse};
use crate::limits::{EVALUATED_MAX, LOADED_BYTES_MAX, LOADED_SCRIPT_BYTES, SCRIPT_BYTES_MAX};
use crate::records::key_reader::KeyReader;
use crate::state::State;
use crate::surroundings::Surroundings;
use crate::value::{NEXT_STRUCTURE, SCRIPTS};
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::get_u64;
use store::{StoreFailure, after_prefix};
use structures::{Pending, Reader, Space};

/// No database has this number.
const DATABASE: u32 = u32::MAX;
const DIGEST: usize = 40;

/// How a script came here; the first byte of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Since {
    Evaluated = 0,
    Loaded = 1,
}

pub(super) struct Shelf {
    /// The record that tells where it is.
    record: &'static [u8],
    /// The number of the structure.
    number: u64,
    /// How many scripts were kept because they were run.
    evaluated: u64,
    /// Of all that was loaded.
    bytes: u64,
}

impl Shelf {
    pub(super) fn find(state: &State<'_>, record: &'static [u8]) -> Result<Option<Shelf>> {
        let Some(mut found) = state.records.get(record)? else { return Ok(None) };
        let (number, evaluated) = (get_u64(&mut found), get_u64(&mut found));
        match (number, evaluated) {
            (Ok(number), Ok(evaluated)) => {
                // It was not counted at first.
                let bytes = get_u64(&mut found).unwrap_or(0);
                Ok(Some(Shelf { record, number, evaluated, bytes }))
            }
            _ => Err(state.broken("the list of scripts")),
        }
    }

    pub(super) fn find_or_new(state: &mut State<'_>, record: &'static [u8]) -> Result<Shelf> {
        match Shelf::find(state, record)? {
            Some(shelf) => Ok(shelf),
            None => {
                let number = state.count_up(NEXT_STRUCTURE)?;
                Ok(Shelf { record, number, evaluated: 0, bytes: 0 })
            }
        }
    }

    pub(super) fn put(&self, state: &mut State<'_>) {
        let record = [self.number, self.evaluated, self.bytes].map(u64::to_be_bytes).concat();
        state.records.put(Bytes::from_static(self.record), record.into());
    }

    /// Counts something that is loaded, unless there is too much.
    pub(super) fn add(&mut self, body: &Bytes) -> Result<()> {
        self.bytes += weight(body);
        if self.bytes > LOADED_BYTES_MAX {
            return refuse(format!(
                "ERR scripts that were loaded have at most {LOADED_BYTES_MAX} bytes together"
            ));
        }
        Ok(())
    }

    pub(super) fn subtract(&mut self, body: &Bytes) {
        self.bytes = self.bytes.saturating_sub(weight(body));
    }

    /// Forgets everything on it. The records are removed in the background.
    pub(super) fn flush(self, state: &mut State<'_>) {
        state.records.put(self.name(Space::Deleted, &[]), Bytes::new());
        state.records.delete(Bytes::from_static(self.record));
    }

    /// The name of an element.
    pub(super) fn element(&self, rest: &[u8]) -> Bytes {
        self.name(Space::Elements, rest)
    }

    fn name(&self, space: Space, rest: &[u8]) -> Bytes {
        let mut name = BytesMut::with_capacity(13 + rest.len());
        name.put_u8(space as u8);
        name.put_u32(DATABASE);
        name.put_u64(self.number);
        name.put_slice(rest);
        name.freeze()
    }
}

fn weight(body: &Bytes) -> u64 {
    (body.len() + LOADED_SCRIPT_BYTES) as u64
}

/// The text of a script.
pub(super) fn find(state: &State<'_>, digest: &[u8]) -> Result<Option<Bytes>> {
    let Some(shelf) = Shelf::find(state, SCRIPTS)?.filter(|_| digest.len() == DIGEST) else {
        return Ok(None);
    };
    let record = state.records.get(&shelf.element(digest))?;
    Ok(record.filter(|record| !record.is_empty()).map(|record| record.slice(1..)))
}

pub(super) fn keep(
    state: &mut State<'_>,
    digest: &Bytes,
    body: &Bytes,
    since: Since,
) -> Result<()> {
    let mut shelf = Shelf::find_or_new(state, SCRIPTS)?;
    let name = shelf.element(digest);
    let known = state.records.get(&name)?.and_then(|record| record.first().copied());
    if known.is_some_and(|known| known >= since as u8) {
        return Ok(());
    }
    if since == Since::Loaded {
        shelf.add(body)?;
    }
    let record = [&[since as u8][..], body].concat();
    state.records.put(name, record.into());
    if since == Since::Evaluated {
        // Its place belonged to an older one.
        let place = u16::try_from(shelf.evaluated % EVALUATED_MAX).expect("there are few");
        let place = shelf.element(&place.to_be_bytes());
        if let Some(older) = state.records.get(&place)? {
            let older = shelf.element(&older);
            let record = state.records.get(&older)?;
            if record.is_some_and(|record| record.first() == Some(&(Since::Evaluated as u8))) {
                state.records.delete(older);
            }
        }
        state.records.put(place, digest.clone());
        shelf.evaluated += 1;
    }
    shelf.put(state);
    Ok(())
}

/// A script that EVAL has brought.
#[derive(Clone, Debug)]
pub struct EvaluatedScript {
    pub digest: Bytes,
    /// For [`crate::ranges::Order::Scripts`].
    pub record: Bytes,
}

impl EvaluatedScript {
    /// `None` if the script is too long to be run.
    #[must_use]
    pub fn new(body: &[u8]) -> Option<EvaluatedScript> {
        (body.len() <= SCRIPT_BYTES_MAX).then(|| EvaluatedScript {
            digest: hexadecimal_digest(body),
            record: [&[Since::Evaluated as u8][..], body].concat().into(),
        })
    }
}

/// Scripts that one group has and another one lacks.
#[derive(Debug, Default)]
pub struct MissingScripts {
    pub scripts: Vec<Bytes>,
    /// Where to go on, if there may be more.
    pub next: Option<Bytes>,
}

/// About `bytes_max` of the scripts that the target lacks, from the digest `from` on.
///
/// # Errors
/// If a state cannot be read.
pub fn missing_scripts(
    [source, target]: [&Reader; 2],
    from: Bytes,
    bytes_max: usize,
) -> std::result::Result<MissingScripts, StoreFailure> {
    let (readers, pending) = ([source, target].map(KeyReader::new), Pending::default());
    let states = readers.each_ref().map(|one| reading(one, &pending, &Surroundings::default()));
    match missing(&states, &from, bytes_max) {
        Ok(missing) => Ok(missing),
        Err(Failure::Broken(failure)) => Err(failure),
        Err(Failure::Refused(_) | Failure::TooLarge) => Ok(MissingScripts::default()),
    }
}

fn missing(
    [source, target]: &[State<'_>; 2],
    from: &[u8],
    bytes_max: usize,
) -> Result<MissingScripts> {
    let (mut missing, mut bytes) = (MissingScripts::default(), 0);
    let Some(shelf) = Shelf::find(source, SCRIPTS)? else { return Ok(missing) };
    let (other, prefix) = (Shelf::find(target, SCRIPTS)?, shelf.element(&[]));
    for pair in source.records.scan(&shelf.element(from), &after_prefix(&prefix)) {
        let (name, record) = pair?;
        let digest = name.slice(prefix.len()..);
        if bytes >= bytes_max {
            missing.next = Some(digest);
            break;
        }
        if digest.len() == DIGEST {
            let known = other.as_ref().map(|other| target.records.get(&other.element(&digest)));
            if known.transpose()?.flatten().is_none_or(|known| known.first() < record.first()) {
                bytes += record.len();
                missing.scripts.push(record);
            }
        }
    }
    Ok(missing)
}

/// Keeps one of these scripts as its own group does.
pub(crate) fn adopt(state: &mut State<'_>, record: &Bytes) -> Result<()> {
    let since = match record.first() {
        Some(since) if *since == Since::Loaded as u8 => Since::Loaded,
        Some(_) => Since::Evaluated,
        None => return refuse("ERR a script is empty"),
    };
    let body = record.slice(1..);
    keep(state, &hexadecimal_digest(&body), &body, since)
}

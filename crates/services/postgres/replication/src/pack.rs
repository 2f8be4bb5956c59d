//! Pack: the changes that one transaction has made in a row, with the descriptions of their tables.
//!
//! ```text
//! time | count | description … | action, number of the description, body | …
//! ```
//! A description lists the table's *routes*: for each of its publications, what subscribers are
//! told about it. So a stream needs no old catalog. A body is the end of a `pgoutput` message, with
//! all columns that the table could publish.
//!
//! A long pack is cut into several rows of the log. The first byte of each says whether more
//! follow.

use crate::limits::PACK_BYTES;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_i64, get_string, get_u8, get_u32, put_bytes, put_count};

pub(crate) const LAST_ROW: u8 = 0;
const MORE_ROWS: u8 = 1;

/// The first four have their bits in [`Route::actions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Insert = 1,
    Update = 2,
    Delete = 4,
    /// Its body has the options of the message, and a 1 if more tables of the statement follow.
    Truncate = 8,
    /// The halves of an update that a subscriber cannot apply at once.
    UpdateAsDelete = 16,
    UpdateAsInsert = 32,
}

#[derive(Clone, Debug)]
pub struct Change {
    pub action: Action,
    /// See [`Route::describe`].
    pub table: Bytes,
    pub body: Bytes,
}

/// How one publication sends the changes of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub publication: String,
    pub actions: u8,
    /// The table whose name the changes get: their own, or that of a partitioned one above.
    pub relation: u32,
    /// How far above that is.
    pub level: u8,
    /// For each column that is sent, its place among those of a body. `None` for all in order.
    pub columns: Option<Vec<u32>>,
    /// What a subscriber has to get before the first change: its types, and then the table.
    pub messages: Vec<Bytes>,
}

/// A pack that is being read.
pub(crate) struct Unpacked {
    pub(crate) tables: Vec<Bytes>,
    length: usize,
    rest: Bytes,
}

impl Action {
    /// The bit of the publications that send it.
    #[must_use]
    pub fn bit(self) -> u8 {
        match self {
            Action::UpdateAsDelete | Action::UpdateAsInsert => Action::Update as u8,
            other => other as u8,
        }
    }
}

impl Change {
    /// About what it adds to a pack.
    #[must_use]
    pub fn bytes(&self) -> usize {
        9 + self.body.len()
    }
}

fn get_list<T>(
    input: &mut Bytes,
    item: impl Fn(&mut Bytes) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..get_u32(input)?).map(|_| item(input)).collect()
}

impl Route {
    /// The description of a table with these routes.
    #[must_use]
    pub fn describe(routes: &[Route]) -> Bytes {
        let mut out = BytesMut::new();
        put_count(&mut out, routes.len());
        for Route { publication, actions, relation, level, columns, messages } in routes {
            put_bytes(&mut out, publication.as_bytes());
            out.put_slice(&[*actions, *level, columns.is_some().into()]);
            out.put_u32(*relation);
            if let Some(columns) = columns {
                put_count(&mut out, columns.len());
                columns.iter().for_each(|place| out.put_u32(*place));
            }
            put_count(&mut out, messages.len());
            messages.iter().for_each(|message| put_bytes(&mut out, message));
        }
        out.freeze()
    }

    pub(crate) fn all_in(mut description: Bytes) -> Result<Vec<Route>, DecodeError> {
        get_list(&mut description, |input| {
            let (publication, actions, level) =
                (get_string(input)?, get_u8(input)?, get_u8(input)?);
            let (has_columns, relation) = (get_u8(input)? != 0, get_u32(input)?);
            let columns = has_columns.then(|| get_list(input, get_u32)).transpose()?;
            let messages = get_list(input, get_bytes)?;
            Ok(Route { publication, actions, relation, level, columns, messages })
        })
    }
}

/// The values of the rows that hold a pack. `time` is in microseconds since 2000.
#[must_use]
pub fn pack_rows(changes: &[&Change], time: i64) -> Vec<Bytes> {
    let mut tables: Vec<&Bytes> = Vec::new();
    let mut places = Vec::with_capacity(changes.len());
    for Change { table, .. } in changes {
        let is_same = |known: &&Bytes| known.as_ptr() == table.as_ptr() || *known == table;
        places.push(tables.iter().rposition(is_same).unwrap_or_else(|| {
            tables.push(table);
            tables.len() - 1
        }));
    }
    let described: usize = tables.iter().map(|table| 4 + table.len()).sum();
    let changed: usize = changes.iter().map(|change| change.bytes()).sum();
    let mut out = BytesMut::with_capacity(13 + described + changed);
    out.put_u8(LAST_ROW);
    out.put_i64(time);
    put_count(&mut out, tables.len());
    tables.iter().for_each(|table| put_bytes(&mut out, table));
    for (change, place) in changes.iter().zip(places) {
        out.put_u8(change.action as u8);
        put_count(&mut out, place);
        put_bytes(&mut out, &change.body);
    }
    if out.len() <= 2 * PACK_BYTES {
        return vec![out.freeze()];
    }
    let parts = out[1..].chunks(2 * PACK_BYTES);
    let last = parts.len() - 1;
    let flag = |number| [if number == last { LAST_ROW } else { MORE_ROWS }];
    parts.enumerate().map(|(number, part)| [&flag(number), part].concat().into()).collect()
}

/// When the pack was closed that begins with this row.
#[must_use]
pub fn pack_time(first_row: &[u8]) -> i64 {
    first_row.get(1..).and_then(|mut rest| rest.try_get_i64().ok()).unwrap_or_default()
}

impl Unpacked {
    /// `pack` lacks the first bytes of its rows.
    pub(crate) fn new(mut pack: Bytes) -> Result<Unpacked, DecodeError> {
        let length = pack.len();
        get_i64(&mut pack)?;
        Ok(Unpacked { tables: get_list(&mut pack, get_bytes)?, length, rest: pack })
    }

    /// Where the next change lies in the pack. It is never zero.
    pub(crate) fn offset(&self) -> u64 {
        (self.length - self.rest.len()) as u64
    }

    /// The action, the place of the table among `tables`, and the body.
    pub(crate) fn next_change(&mut self) -> Result<Option<(Action, usize, Bytes)>, DecodeError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let (code, table) = (get_u8(&mut self.rest)?, get_u32(&mut self.rest)? as usize);
        let all = [
            Action::Insert,
            Action::Update,
            Action::Delete,
            Action::Truncate,
            Action::UpdateAsDelete,
            Action::UpdateAsInsert,
        ];
        let action = all.into_iter().find(|action| *action as u8 == code);
        let action = action.filter(|_| table < self.tables.len());
        let action = action.ok_or(DecodeError("a change is unknown"))?;
        Ok(Some((action, table, get_bytes(&mut self.rest)?)))
    }
}

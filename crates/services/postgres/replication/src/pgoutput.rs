//! Turns packs into the messages of `pgoutput` (PostgreSQL's manual, "Logical Replication Message
//! Formats"). Only committed transactions are sent, so version 1 of that format has all they need.
//!
//! Invariant: a change has the same position in every stream, and no other change has it. Debezium
//! finds its place within a transaction by that.

use crate::limits::DESCRIPTIONS_MAX;
use crate::pack::{LAST_ROW, Unpacked};
use crate::{Action, Lsn, Route};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::DecodeError;
use store::codec::{get_bytes, get_u8};

/// The content of one XLogData message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Zero for the descriptions of tables and types, as in PostgreSQL.
    pub lsn: Lsn,
    pub content: Bytes,
}

/// What a Relation message says.
pub struct RelationForm<'a> {
    pub oid: u32,
    pub schema: &'a str,
    pub name: &'a str,
    /// As `pg_class.relreplident`.
    pub identity: u8,
    pub columns: Vec<ColumnForm<'a>>,
}

pub struct ColumnForm<'a> {
    pub name: &'a str,
    pub is_key: bool,
    pub type_oid: u32,
    pub type_modifier: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamError {
    Damaged(DecodeError),
    /// The publications give the table with this number different columns.
    ColumnLists(u32),
}

/// The state of one stream.
pub struct Encoder {
    publications: Vec<String>,
    /// By the description of a table; `None` if the publications leave it out.
    routes: BTreeMap<Bytes, Option<Arc<Route>>>,
    /// What the subscriber was last told of each table.
    described: BTreeMap<u32, Arc<Route>>,
    commit: Commit,
    /// The rows of an unfinished pack, and where it begins.
    unfinished: Option<(Lsn, BytesMut)>,
    /// The tables of an unfinished TRUNCATE.
    truncated: Vec<u32>,
    out: BytesMut,
    messages: Vec<Message>,
}

#[derive(Default)]
struct Commit {
    end: Lsn,
    time: i64,
    id: u32,
    /// A transaction without a change for this subscriber is not sent.
    is_begun: bool,
}

impl From<DecodeError> for StreamError {
    fn from(error: DecodeError) -> StreamError {
        StreamError::Damaged(error)
    }
}

fn put_text(out: &mut BytesMut, text: &str) {
    out.put_slice(text.as_bytes());
    out.put_u8(0);
}

impl RelationForm<'_> {
    #[must_use]
    pub fn message(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(b'R');
        out.put_u32(self.oid);
        [self.schema, self.name].into_iter().for_each(|text| put_text(&mut out, text));
        out.put_u8(self.identity);
        out.put_u16(self.columns.len() as u16);
        for column in &self.columns {
            out.put_u8(column.is_key.into());
            put_text(&mut out, column.name);
            out.put_u32(column.type_oid);
            out.put_i32(column.type_modifier);
        }
        out.freeze()
    }
}

/// Names a type that is not built in.
#[must_use]
pub fn type_message(oid: u32, schema: &str, name: &str) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(b'Y');
    out.put_u32(oid);
    [schema, name].into_iter().for_each(|text| put_text(&mut out, text));
    out.freeze()
}

impl Encoder {
    #[must_use]
    pub fn new(publications: Vec<String>) -> Encoder {
        Encoder {
            publications,
            routes: BTreeMap::new(),
            described: BTreeMap::new(),
            commit: Commit::default(),
            unfinished: None,
            truncated: Vec::new(),
            out: BytesMut::new(),
            messages: Vec::new(),
        }
    }

    /// The next rows belong to a commit that ends at this position.
    pub fn begin(&mut self, end: Lsn, time: i64, id: u32) {
        self.commit = Commit { end, time, id, is_begun: false };
    }

    /// Adds the row of the log that begins at this position.
    ///
    /// # Errors
    /// See [`StreamError`]. The stream has to end.
    pub fn add(&mut self, start: Lsn, mut row: Bytes) -> Result<(), StreamError> {
        let is_last = get_u8(&mut row)? == LAST_ROW;
        if is_last && self.unfinished.is_none() {
            return self.add_pack(start, row);
        }
        let (start, mut pack) = self.unfinished.take().unwrap_or((start, BytesMut::new()));
        pack.extend_from_slice(&row);
        if is_last {
            return self.add_pack(start, pack.freeze());
        }
        self.unfinished = Some((start, pack));
        Ok(())
    }

    /// All rows of the commit were added.
    ///
    /// # Errors
    /// One of them is missing.
    pub fn commit(&mut self) -> Result<(), StreamError> {
        if self.unfinished.is_some() {
            return Err(DecodeError("a pack has no end").into());
        }
        let Commit { end, time, is_begun, .. } = std::mem::take(&mut self.commit);
        if is_begun {
            self.out.put_slice(&[b'C', 0]);
            self.out.put_u64(end.0 - 1);
            self.out.put_u64(end.0);
            self.out.put_i64(time);
            self.end_message(end);
        }
        Ok(())
    }

    /// The messages since the last call.
    pub fn take(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }

    fn add_pack(&mut self, start: Lsn, pack: Bytes) -> Result<(), StreamError> {
        self.out.reserve(pack.len());
        let mut pack = Unpacked::new(pack)?;
        let routes = pack.tables.iter().map(|table| self.route(table));
        let routes = routes.collect::<Result<Vec<_>, _>>()?;
        loop {
            let lsn = Lsn(start.0 + pack.offset());
            let Some((action, table, mut body)) = pack.next_change()? else { return Ok(()) };
            let route = routes[table].as_ref().filter(|route| route.actions & action.bit() != 0);
            route.into_iter().for_each(|route| self.announce(lsn, route));
            let letter = match action {
                Action::Insert | Action::UpdateAsInsert => b'I',
                Action::Update => b'U',
                Action::Delete | Action::UpdateAsDelete => b'D',
                Action::Truncate => {
                    self.truncated.extend(route.map(|route| route.relation));
                    let (options, has_more) = (get_u8(&mut body)?, get_u8(&mut body)? != 0);
                    if !has_more && !self.truncated.is_empty() {
                        self.put_truncate(lsn, options);
                    }
                    continue;
                }
            };
            let Some(route) = route else { continue };
            self.out.put_u8(letter);
            self.out.put_u32(route.relation);
            match &route.columns {
                None => self.out.put_slice(&body),
                Some(columns) => put_columns(&mut self.out, body, columns)?,
            }
            self.end_message(lsn);
        }
    }

    /// As in PostgreSQL, the publications that name the topmost table decide.
    fn route(&mut self, description: &Bytes) -> Result<Option<Arc<Route>>, StreamError> {
        if let Some(known) = self.routes.get(description) {
            return Ok(known.clone());
        }
        // A copy, since the description is a part of a large block.
        let description = Bytes::copy_from_slice(description);
        let mut routes = Route::all_in(description.clone())?;
        routes.retain(|route| self.publications.contains(&route.publication));
        let top = routes.iter().map(|route| route.level).max();
        routes.retain(|route| Some(route.level) == top);
        if let Some([first, _]) = routes.array_windows().find(|[a, b]| a.columns != b.columns) {
            return Err(StreamError::ColumnLists(first.relation));
        }
        let actions = routes.iter().fold(0, |all, route| all | route.actions);
        let route = routes.pop().map(|route| Arc::new(Route { actions, ..route }));
        if self.routes.len() >= DESCRIPTIONS_MAX {
            (self.routes, self.described) = Default::default();
        }
        self.routes.insert(description, route.clone());
        Ok(route)
    }

    /// Adds what the subscriber has to get before a change.
    fn announce(&mut self, lsn: Lsn, route: &Arc<Route>) {
        if !std::mem::replace(&mut self.commit.is_begun, true) {
            self.out.put_u8(b'B');
            self.out.put_u64(self.commit.end.0 - 1);
            self.out.put_i64(self.commit.time);
            self.out.put_u32(self.commit.id);
            self.end_message(lsn);
        }
        let is_same =
            |told: &Arc<Route>| Arc::ptr_eq(told, route) || told.messages == route.messages;
        if !self.described.get(&route.relation).is_some_and(is_same) {
            let message = |content: &Bytes| Message { lsn: Lsn(0), content: content.clone() };
            self.messages.extend(route.messages.iter().map(message));
            self.described.insert(route.relation, Arc::clone(route));
        }
    }

    fn put_truncate(&mut self, lsn: Lsn, options: u8) {
        self.out.put_u8(b'T');
        self.out.put_u32(self.truncated.len() as u32);
        self.out.put_u8(options);
        self.truncated.drain(..).for_each(|relation| self.out.put_u32(relation));
        self.end_message(lsn);
    }

    fn end_message(&mut self, lsn: Lsn) {
        self.messages.push(Message { lsn, content: self.out.split().freeze() });
    }
}

/// Copies the old and the new tuple of a body, with only these columns.
fn put_columns(out: &mut BytesMut, mut body: Bytes, columns: &[u32]) -> Result<(), DecodeError> {
    const DAMAGED: DecodeError = DecodeError("a tuple is too short");
    while !body.is_empty() {
        out.put_u8(get_u8(&mut body)?);
        let count = body.try_get_u16().map_err(|_| DAMAGED)?;
        let value = |_| (get_u8(&mut body)? == b't').then(|| get_bytes(&mut body)).transpose();
        let values = (0..count).map(value).collect::<Result<Vec<_>, _>>()?;
        out.put_u16(columns.len() as u16);
        for place in columns {
            match values.get(*place as usize).ok_or(DAMAGED)? {
                None => out.put_u8(b'n'),
                Some(text) => {
                    out.put_u8(b't');
                    store::codec::put_bytes(out, text);
                }
            }
        }
    }
    Ok(())
}

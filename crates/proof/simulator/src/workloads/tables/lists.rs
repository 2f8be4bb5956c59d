//! Lists in tables: transactions that read lists and append to them, for the checker of
//! serializability.
//!
//! A list is one row, or has a row for each element, so that appends to it meet in a span and not
//! in a row. An index names the list of each element.

use crate::cluster::judges::Judges;
use crate::workloads::tables::judge::TableJudge;
use crate::workloads::tables::table_client::{Next, Script, Statement, Stop};
use bytes::{BufMut, Bytes, BytesMut};
use checkers::serializability::{
    Element, Isolation, List, Operation, Outcome, Transaction as Recorded,
};
use determinism::{Chance, Instant, Rng, SECOND};
use sql_rows::Span;
use sql_transactions::{Check, Direction, Row, Transaction, Unready};
use std::collections::BTreeMap;

/// Storages: lists in one row, lists of several rows, and the index. All groups take part in
/// changes of the shared ones.
pub(crate) const SHARED_LISTS: u32 = 1;
pub(crate) const WHOLE_LISTS: u32 = 100;
pub(crate) const ELEMENTS: u32 = 101;
pub(crate) const INDEX: u32 = 102;

/// Lists in use at a time. The first ones are in one row each.
pub(crate) const LISTS: u64 = 6;
const FIRST_OF_ELEMENTS: u64 = 3;
/// After this time, clients go on to fresh lists.
pub(crate) const LIFETIME: u64 = 5 * SECOND;
/// How often a client gives up its transaction, or something that it wrote there.
const ROLL_BACK: Chance = Chance::percent(4);
/// Rows that a scan takes at once.
const CHUNK: usize = 5;

/// One client.
pub(crate) struct ListScript {
    number: u64,
    rng: Rng,
    appended: u64,
    isolation: Isolation,
    statements: u64,
    operations: Vec<Operation>,
    /// Where the transaction is in the history.
    recorded: Option<usize>,
}

impl ListScript {
    /// A client that has appended nothing.
    pub(crate) fn new(number: u64, rng: Rng) -> ListScript {
        let isolation = Isolation::Serializable;
        ListScript {
            number,
            rng,
            appended: 0,
            isolation,
            statements: 0,
            operations: Vec::new(),
            recorded: None,
        }
    }

    fn append(&mut self, list: List, transaction: &mut Transaction) -> Result<Operation, Unready> {
        self.appended += 1;
        let element = self.number << 32 | self.appended;
        if is_whole(list) {
            let key = whole_list(list);
            let mut elements =
                BytesMut::from(&transaction.get(&key, Check::AtCommit)?.unwrap_or_default()[..]);
            elements.put_u64(element);
            transaction.put(key, elements.freeze());
        } else {
            let span = Span::prefix(&key(ELEMENTS, &[list]));
            let last = transaction.scan(&span, Direction::Descending, 1, Check::AtCommit)?;
            let place = last.first().map_or(0, |(key, _)| numbers(&key[4..])[1] + 1);
            transaction.put(key(ELEMENTS, &[list, place, element]), Bytes::new());
        }
        transaction.put(key(INDEX, &[element]), number(list));
        Ok(Operation::Append { list, element })
    }
}

impl Script for ListScript {
    fn begin(&mut self) -> Isolation {
        let levels = [Isolation::Serializable, Isolation::Serializable, Isolation::ReadCommitted];
        self.isolation = self.rng.pick(&levels);
        self.statements = self.rng.between(1, 4);
        (self.operations, self.recorded) = (Vec::new(), None);
        self.isolation
    }

    fn run(&mut self, statement: &mut Statement<'_>) -> Result<Next, Stop> {
        let before = self.operations.len();
        let next = self.run_statement(statement);
        if next.is_err() {
            // Its writes are undone, too.
            self.operations.truncate(before);
        }
        next
    }

    fn record(&mut self, begin: Instant, outcome: Outcome, judges: &mut Judges) {
        let history = &mut judges.of::<TableJudge>().history;
        if let Some(place) = self.recorded {
            history[place].outcome = outcome;
            return;
        }
        self.recorded = Some(history.len());
        let operations = std::mem::take(&mut self.operations);
        let (client, isolation, begin) = (self.number, self.isolation, begin.0);
        history.push(Recorded { client, isolation, begin, operations, outcome });
    }
}

impl ListScript {
    fn run_statement(&mut self, statement: &mut Statement<'_>) -> Result<Next, Stop> {
        let first = statement.now.0 / LIFETIME * LISTS;
        let list = first + self.rng.below(LISTS);
        let (transaction, look) = (&mut *statement.transaction, statement.look);
        match self.rng.below(8) {
            0..=3 => {
                let append = self.append(list, transaction)?;
                self.operations.push(append);
            }
            4 | 5 if is_whole(list) => {
                let row = transaction.get(&whole_list(list), look)?;
                let elements = numbers(&row.unwrap_or_default());
                self.operations.push(Operation::Read { list, elements });
            }
            // Of several lists at once.
            _ => {
                let lists = first + FIRST_OF_ELEMENTS..first + LISTS;
                let span =
                    Span { start: key(ELEMENTS, &[lists.start]), end: key(ELEMENTS, &[lists.end]) };
                let mut found = lists_of(scan(transaction, span, look)?);
                for list in lists {
                    let elements = found.remove(&list).unwrap_or_default();
                    self.operations.push(Operation::Read { list, elements });
                }
            }
        }
        if self.rng.chance(ROLL_BACK) {
            let savepoint = transaction.savepoint();
            self.append(list, transaction)?;
            transaction.roll_back_to(savepoint);
        }
        self.statements -= 1;
        Ok(match self.statements {
            0 if self.rng.chance(ROLL_BACK) => Next::RollBack,
            0 => Next::Commit,
            _ => Next::Statement,
        })
    }
}

/// All rows of a span, a few at a time.
pub(crate) fn scan(
    transaction: &mut Transaction,
    mut span: Span,
    check: Check,
) -> Result<Vec<Row>, Unready> {
    let mut rows = Vec::new();
    loop {
        let next = transaction.scan(&span, Direction::Ascending, CHUNK, check)?;
        let is_last = next.len() < CHUNK;
        rows.extend(next);
        if is_last {
            return Ok(rows);
        }
        let (last, _) = rows.last().expect("the chunk was full");
        span.start = Span::key(last).end;
    }
}

fn is_whole(list: List) -> bool {
    list % LISTS < FIRST_OF_ELEMENTS
}

/// The row of a list that has only one.
fn whole_list(list: List) -> Bytes {
    key(if list.is_multiple_of(LISTS) { SHARED_LISTS } else { WHOLE_LISTS }, &[list])
}

/// The lists that these rows hold.
pub(crate) fn lists_of(rows: Vec<Row>) -> BTreeMap<List, Vec<Element>> {
    let mut lists: BTreeMap<List, Vec<Element>> = BTreeMap::new();
    for (key, value) in rows {
        let name = numbers(&key[4..]);
        let list = lists.entry(name[0]).or_default();
        match name.get(2) {
            Some(element) => list.push(*element),
            None => list.extend(numbers(&value)),
        }
    }
    lists
}

/// The key of a row: its storage and some numbers.
pub(crate) fn key(storage: u32, numbers: &[u64]) -> Bytes {
    let mut key = BytesMut::with_capacity(4 + 8 * numbers.len());
    key.put_u32(storage);
    numbers.iter().for_each(|number| key.put_u64(*number));
    key.freeze()
}

pub(crate) fn number(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// The numbers of a key without its storage, or of a value.
pub(crate) fn numbers(bytes: &[u8]) -> Vec<u64> {
    let (numbers, rest) = bytes.as_chunks();
    assert!(rest.is_empty(), "a row holds whole numbers");
    numbers.iter().map(|number| u64::from_be_bytes(*number)).collect()
}

//! Cursors that programs have opened: the rows that their queries have given, and where they stand.
//!
//! They belong to the transaction, so that one function can open what another one, or the client,
//! reads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sql_syntax::session::Motion;
use sql_types::error::state;
use sql_types::value::data_type::DataType;
use sql_types::value::datum::{Datum, Row};

use super::code::{Destination, Source, Step};
use super::embedded::Wanted;
use super::frame::{Frame, convert};
use crate::context::Context;
use crate::context::cursor_position::Position;
use crate::execute::{DetachedQuery, RowHistory, RowQueue};
use crate::lazy::LazyMap;
use crate::outcome::{Result, refuse};
use crate::plan::OutputColumn;
use crate::session::prepared::Prepared;

pub(crate) type Cursors = LazyMap<String, OpenCursor>;

#[derive(Clone)]
pub(crate) struct OpenCursor {
    pub(crate) columns: Arc<[OutputColumn]>,
    /// See [`Plan::keyed_tables`](crate::plan::Plan::keyed_tables).
    keyed_tables: Vec<u32>,
    rows: RowHistory,
    /// The row that it stands on, from 1 on; 0 before the first one.
    at: usize,
    /// The query of a program, while it may have more rows. A portal keeps its own.
    rest: Option<Arc<Mutex<Rest>>>,
    /// A portal has its own.
    pub(crate) declaration: Option<Declaration>,
}

/// What `pg_cursors` shows of a cursor or portal.
#[derive(Clone)]
pub(crate) struct Declaration {
    pub(crate) statement: Prepared,
    /// The text of `statement` is the whole body of a program.
    pub(crate) is_embedded: bool,
    pub(crate) is_holdable: bool,
    pub(crate) is_binary: bool,
    pub(crate) is_scrollable: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) since: i64,
}

/// A statement that begins again goes back to an earlier copy of a cursor, and the query cannot.
/// So all copies share it, with the rows that it has given.
struct Rest {
    query: DetachedQuery,
    rows: RowHistory,
}

fn lock(rest: &Mutex<Rest>) -> MutexGuard<'_, Rest> {
    rest.lock().unwrap_or_else(PoisonError::into_inner)
}

impl OpenCursor {
    pub(crate) fn new(columns: Arc<[OutputColumn]>, keyed_tables: Vec<u32>) -> Self {
        let rows = RowHistory::default();
        Self { columns, keyed_tables, rows, at: 0, rest: None, declaration: None }
    }

    pub(crate) fn position(&self) -> Result<Position> {
        Ok(Position::of(&self.keyed_tables, self.current().next_row()?.as_deref()))
    }

    pub(crate) fn rows(&self) -> &RowHistory {
        &self.rows
    }

    pub(crate) fn place(&self) -> usize {
        self.at
    }

    /// For a [place](Self::place) that it has had.
    pub(crate) fn return_to(&mut self, place: usize) {
        self.at = place;
    }

    /// Adds rows of its query that were not read so far.
    pub(crate) fn extend(&mut self, rows: RowQueue) {
        self.rows.extend(rows);
    }

    /// How many more rows of its query a move needs, if there are so many.
    pub(crate) fn lacks(&self, motion: Motion) -> usize {
        let place = match motion {
            Motion::Forward(Some(count)) => {
                usize::try_from(count).map_or(usize::MAX, |count| self.at.saturating_add(count))
            }
            Motion::Forward(None) => usize::MAX,
            Motion::Backward(_) => 0,
            Motion::Absolute(place) => usize::try_from(place).unwrap_or(usize::MAX),
            Motion::Relative(distance) => {
                self.at.saturating_add(usize::try_from(distance).unwrap_or(0))
            }
        };
        place.saturating_sub(self.rows.len())
    }

    /// Reads so many more rows, and at least as many as it has.
    fn read_ahead(&mut self, lacking: usize, context: &mut Context) -> Result<()> {
        let Some(shared) = self.rest.clone() else { return Ok(()) };
        let (mut rest, known) = (lock(&shared), self.rows.len());
        let count = known.saturating_add(lacking.max(known)).saturating_sub(rest.rows.len());
        let read = rest.query.at_least(count, context)?;
        if read.len() < count {
            self.rest = None;
        }
        rest.rows.extend(read);
        self.rows = rest.rows.clone();
        Ok(())
    }

    /// Where it stands after a move. Behind the last row and before the first one, it is on none.
    fn place_after(&self, motion: Motion) -> usize {
        let whole = |count: Option<u64>| {
            count.map_or(usize::MAX, |count| usize::try_from(count).unwrap_or(usize::MAX))
        };
        let end = self.rows.len() + 1;
        let place = |place: i64| usize::try_from(place).unwrap_or(0).min(end);
        match motion {
            Motion::Forward(count) => self.at.saturating_add(whole(count)).min(end),
            Motion::Backward(count) => self.at.saturating_sub(whole(count)),
            Motion::Absolute(wanted) if wanted < 0 => place((end as i64).saturating_add(wanted)),
            Motion::Absolute(wanted) => place(wanted),
            Motion::Relative(distance) => place((self.at as i64).saturating_add(distance)),
        }
    }

    /// Whether a move leads back, which NO SCROLL forbids.
    pub(crate) fn goes_back(&self, motion: Motion) -> bool {
        // To read a row again, it has to go back, too.
        let place = self.place_after(motion);
        place < self.at || place == self.at && (1..=self.rows.len()).contains(&place)
    }

    /// The rows that FETCH returns.
    pub(crate) fn go(&mut self, motion: Motion) -> RowQueue {
        let (from, to) = (self.at, self.place_after(motion));
        self.at = to;
        match motion {
            Motion::Forward(count) if count != Some(0) => self.rows.forward(from..to),
            Motion::Backward(count) if count != Some(0) => {
                self.rows.backward(to.saturating_sub(1)..from.saturating_sub(1))
            }
            _ => self.current(),
        }
    }

    fn move_to(&mut self, place: i64) -> Result<Option<Row>> {
        let end = self.rows.len() + 1;
        self.at = usize::try_from(place).unwrap_or(0).min(end);
        self.current().next_row()
    }

    /// The row that it stands on, if any.
    fn current(&self) -> RowQueue {
        self.rows.forward(self.at.saturating_sub(1)..self.at)
    }
}

impl Context {
    /// A cursor that a program has opened, with the rows that a move needs.
    pub(crate) fn opened_cursor_for(
        &mut self,
        name: &str,
        motion: Motion,
    ) -> Result<Option<&mut OpenCursor>> {
        let Some(known) = self.transaction.cursors.get(name) else { return Ok(None) };
        let lacking = known.lacks(motion);
        if lacking > 0 && known.rest.is_some() {
            let mut cursor = known.clone();
            cursor.read_ahead(lacking, self)?;
            self.transaction.cursors.insert(name.to_owned(), cursor);
        }
        Ok(self.transaction.cursors.get_mut(name))
    }

    /// Reads the rest of the cursors of programs whose snapshots get old.
    pub(crate) fn finish_due_cursors(&mut self) -> Result<()> {
        let cursors = self.transaction.cursors.clone();
        let mut rests = cursors.values().filter_map(|cursor| cursor.rest.as_deref());
        rests.try_for_each(|rest| lock(rest).query.finish_if_due(self))
    }
}

impl Frame {
    pub(super) fn open(
        &mut self,
        slot: usize,
        source: &Source,
        context: &mut Context,
    ) -> Result<()> {
        let answer = self.answer_of(source, Wanted::Fetched, context)?;
        let Some(columns) = answer.columns else {
            return refuse(state::SYNTAX_ERROR, "cannot open a query that returns no rows");
        };
        let name = match &self.values[slot] {
            Datum::Null => {
                let numbers = context.transaction.cursors.len() + 1..;
                let mut names = numbers.map(|number| format!("<unnamed portal {number}>"));
                names.find(|name| !context.has_cursor(name)).expect("the numbers have no end")
            }
            name => name.as_text().to_owned(),
        };
        if context.has_cursor(&name) {
            return refuse(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already in use"));
        }
        let mut cursor = OpenCursor::new(columns, answer.keyed_tables);
        cursor.extend(answer.rows.into());
        cursor.extend(answer.spooled);
        let statement = match source {
            Source::Fixed(sql) => Some(sql.prepared.clone()),
            Source::Computed { .. } => answer.dynamic,
        };
        cursor.declaration = statement.map(|statement| Declaration {
            statement,
            is_embedded: matches!(source, Source::Fixed(_)),
            is_holdable: false,
            is_binary: false,
            is_scrollable: true,
            since: context.statement.start,
        });
        let rows = cursor.rows.clone();
        cursor.rest = answer.rest.map(|query| Arc::new(Mutex::new(Rest { query: *query, rows })));
        context.transaction.cursors.insert(name.clone(), cursor);
        self.put(slot, Datum::text(name));
        Ok(())
    }

    fn cursor_name(&self, slot: usize) -> Result<String> {
        match &self.values[slot] {
            Datum::Null => {
                let name = &self.program.slots[slot].name;
                refuse(state::NULL_NOT_ALLOWED, format!("cursor variable \"{name}\" is null"))
            }
            name => Ok(name.as_text().to_owned()),
        }
    }

    pub(super) fn close(&mut self, slot: usize, context: &mut Context) -> Result<()> {
        context.close_cursor(&self.cursor_name(slot)?)
    }

    pub(super) fn fetch(
        &mut self,
        slot: usize,
        step: &Step,
        into: Option<&Destination>,
        context: &mut Context,
    ) -> Result<()> {
        let name = self.cursor_name(slot)?;
        let mut count = |sql| -> Result<i64> {
            let (value, from) = self.value(sql, context)?;
            Ok(convert(value, from, DataType::INT8, context)?.as_int().unwrap_or(0))
        };
        let (moved, is_absolute) = match step {
            Step::First => (1, true),
            Step::Last => (-1, true),
            Step::Absolute(sql) => (count(sql)?, true),
            Step::Relative(None, sign) => (*sign, false),
            Step::Relative(Some(sql), sign) => (count(sql)? * sign, false),
        };
        let motion = if is_absolute { Motion::Absolute(moved) } else { Motion::Relative(moved) };
        let cursor = context.cursor_for(&name, motion)?;
        let [at, length] = [cursor.at, cursor.rows.len()].map(|place| place as i64);
        let place = match is_absolute {
            true if moved < 0 => length + 1 + moved,
            true => moved,
            false => at + moved,
        };
        let (row, columns) = (cursor.move_to(place)?, cursor.columns.clone());
        self.set_found(row.is_some());
        match into {
            Some(into) => self.store(into, &columns, row, context),
            None => Ok(()),
        }
    }
}

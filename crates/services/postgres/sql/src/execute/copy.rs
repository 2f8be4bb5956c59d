//! COPY: rows as lines of text, comma-separated values, or PostgreSQL's binary form.

mod binary_rows;
mod encoding;
mod lines;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use sql_syntax::session::{Copy, CopyFormat, CopyOptions, CopySource};
use sql_syntax::tree::Ident;
use sql_transactions::Phase;
use sql_types::error::{Error, state};
use sql_types::limits::TEXT_BYTES;
use sql_types::value::binary_form;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::text_form::{input, to_text_within};
use sql_types::work::check_written;

use self::binary_rows::BinaryRows;
use self::encoding::Encoding;
use self::lines::{Field, Forced, Lines};
use crate::bind::{self, Binder, column_of};
use crate::catalog::{Relation, TriggerEvent};
use crate::context::{Context, StatementKind};
use crate::execute::evaluate::{evaluate_all, is_true};
use crate::execute::{Cursor, Restartable, Running};
use crate::limits;
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Expr, Node, OutputColumn, Scan};
use crate::step::{Format, Step};
use crate::write::TableWriter;

/// What begins a file of the binary form: a signature, flags, and the length of an extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

pub(crate) fn start(context: &mut Context, copy: &Copy) -> Result<Running> {
    check_options(&copy.options)?;
    if !copy.to_client {
        return start_in(context, copy);
    }
    let (root, columns) = match &copy.source {
        CopySource::Query(query) => {
            let bound = bind::query_with_keys(context, query)?;
            (crate::planner::plan_query(bound.node, context)?, bound.columns)
        }
        CopySource::Table { name, columns } => {
            let table = Binder::new(context, Vec::new()).table(name)?;
            let chosen = chosen(&table, columns)?;
            let output = |&column: &usize| {
                let column = &table.columns[column];
                OutputColumn::computed(&column.name, column.data_type)
            };
            let columns = chosen.iter().map(output).collect();
            if table.partitioning.is_some() {
                let message = format!("cannot copy from partitioned table \"{}\"", table.name);
                let hint = "Try the COPY (SELECT ...) TO variant.";
                return Err(Error::new(state::WRONG_OBJECT_TYPE, message).hint(hint).into());
            }
            let rows = Node::Scan(Scan::of(&table, false));
            let input = Binder::new(context, Vec::new()).copied_rows(rows, &table, &chosen)?;
            let values = chosen.into_iter().map(Expr::Column).collect();
            (Arc::new(Node::Project { input, values }), columns)
        }
    };
    let names = columns.iter().map(|column| column.name.clone()).collect::<Vec<_>>();
    let quoted = places(&names, &copy.options.force_quote, "FORCE_QUOTE")?;
    let cursor = Restartable::open(&root, context)?;
    Ok(Running::CopyOut(Box::new(CopyOut {
        cursor,
        columns,
        options: copy.options.clone(),
        encoding: Encoding::of(&copy.options),
        quoted,
        begun: false,
        header: if copy.options.format == CopyFormat::Binary { BINARY_HEADER } else { &[] },
        count: 0,
    })))
}

/// Rejects the options that would change the data, and that the format does not have.
fn check_options(options: &CopyOptions) -> Result<()> {
    let plain = CopyOptions::default();
    let of_csv = [
        (options.quote != plain.quote, "quote"),
        (options.escape.is_some_and(|escape| escape != '\\'), "escape"),
        (options.force_quote_all || !options.force_quote.is_empty(), "force quote"),
        (!options.force_not_null.is_empty(), "force not null"),
        (!options.force_null.is_empty(), "force null"),
    ];
    let given = of_csv.iter().find(|(is_given, _)| *is_given && options.format != CopyFormat::Csv);
    if let Some((_, option)) = given {
        let message = format!("COPY {option} available only in CSV mode");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    if options.header && options.format == CopyFormat::Binary {
        return refuse(state::FEATURE_NOT_SUPPORTED, "cannot specify HEADER in BINARY mode");
    }
    Ok(())
}

/// Where columns stand that an option names.
fn places(columns: &[String], wanted: &[Ident], option: &str) -> Result<Vec<usize>> {
    let place = |name: &Ident| {
        let name = folded(name);
        columns.iter().position(|column| *column == name).ok_or_else(|| {
            let message = format!("{option} column \"{name}\" not referenced by COPY");
            Error::new(state::INVALID_COLUMN_REFERENCE, message).into()
        })
    };
    wanted.iter().map(place).collect()
}

fn chosen(table: &Relation, columns: &[Ident]) -> Result<Vec<usize>> {
    if columns.is_empty() {
        let live = table.live_columns().filter(|(_, column)| !column.generated);
        return Ok(live.map(|(position, _)| position).collect());
    }
    let mut positions = Vec::new();
    for name in columns.iter().map(folded) {
        let position = column_of(table, &name)?;
        if table.columns[position].generated {
            let message = format!("column \"{name}\" is a generated column");
            let error = Error::new(state::INVALID_COLUMN_REFERENCE, message);
            return Err(error.detail("Generated columns cannot be used in COPY.").into());
        }
        if positions.contains(&position) {
            let message = format!("column \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_COLUMN, message);
        }
        positions.push(position);
    }
    Ok(positions)
}

pub(crate) struct CopyOut {
    cursor: Restartable,
    columns: Vec<OutputColumn>,
    options: CopyOptions,
    encoding: Encoding,
    /// FORCE_QUOTE
    quoted: Vec<usize>,
    begun: bool,
    /// Stands in one message with the first row, as some clients expect it.
    header: &'static [u8],
    count: u64,
}

impl CopyOut {
    /// Hands out the next rows in the form that the client gets. Returns whether these were all.
    pub(crate) fn hand_out(
        &mut self,
        context: &mut Context,
        steps: &mut VecDeque<Step>,
    ) -> Result<bool> {
        let binary = self.options.format == CopyFormat::Binary;
        if !std::mem::replace(&mut self.begun, true) {
            let format = if binary { Format::Binary } else { Format::Text };
            steps.push_back(Step::CopyOut { format, columns: self.columns.len() });
            if self.options.header {
                let names = self.columns.iter().map(|column| Some(column.name.clone()));
                let header = self.encoding.encode(lines::write(&self.options, &[], names))?;
                steps.push_back(Step::CopyData(header));
            }
        }
        let mut bytes = 0;
        for _ in 0..limits::ROWS_PER_TURN {
            if bytes >= limits::BYTES_PER_TURN {
                break;
            }
            let Some(mut row) = self.cursor.next(context)? else {
                if binary {
                    let end = [std::mem::take(&mut self.header), &[0xff; 2]].concat();
                    steps.push_back(Step::CopyData(end.into()));
                }
                steps.push_back(Step::CopyDone);
                steps.push_back(Step::Complete(format!("COPY {}", self.count)));
                return Ok(true);
            };
            context.work.reserve_for(&row, limits::OUTPUT_TIMES)?;
            self.count += 1;
            if binary {
                self.shorten_keys(&mut row, context)?;
            }
            let data = self.encode(&row, context)?;
            bytes += data.len();
            steps.push_back(Step::CopyData(data));
        }
        Ok(false)
    }

    /// Replaces row keys by tuple ids, which have the six bytes that clients expect.
    fn shorten_keys(&self, row: &mut [Datum], context: &mut Context) -> Result<()> {
        for (value, column) in row.iter_mut().zip(&self.columns) {
            if let (Datum::Bytes(key), oid::TID) = (&*value, column.data_type.oid) {
                *value = context.tuple_id(key)?;
            }
        }
        Ok(())
    }

    fn encode(&mut self, row: &[Datum], context: &Context) -> Result<Bytes> {
        let forms = context.forms();
        let values = row.iter().zip(&self.columns);
        if self.options.format != CopyFormat::Binary {
            // Padding can make the text of a short value very long.
            let (mut texts, mut room) = (Vec::with_capacity(row.len()), TEXT_BYTES);
            for (value, column) in values {
                let text = to_text_within(value, column.data_type, &forms, room)?;
                room = room.saturating_sub(text.len());
                texts.push((!value.is_null()).then_some(text));
            }
            let line = lines::write(&self.options, &self.quoted, texts.into_iter());
            return Ok(self.encoding.encode(line)?);
        }
        let mut out = std::mem::take(&mut self.header).to_vec();
        out.extend(i16::try_from(row.len()).unwrap_or(i16::MAX).to_be_bytes());
        for (value, column) in values {
            binary_form::write_sized(value, column.data_type, &forms, &mut out);
            check_written(out.len(), TEXT_BYTES)?;
        }
        Ok(out.into())
    }
}

fn start_in(context: &mut Context, copy: &Copy) -> Result<Running> {
    let CopySource::Table { name, columns } = &copy.source else {
        return refuse(state::SYNTAX_ERROR, "COPY FROM needs a table");
    };
    let mut binder = Binder::new(context, Vec::new());
    let table = binder.table(name)?;
    let columns = chosen(&table, columns)?;
    binder.check_copy_into(&table, &columns)?;
    let defaults = binder.defaults(&table)?;
    let condition = copy.condition.as_ref().map(|it| bind::copy_condition(context, it, &table));
    let condition = condition.transpose()?;
    context.check_writable(&table, "COPY FROM")?;
    let writer = TableWriter::new(context, &table)?;
    context.note_written_table(table.oid);
    context.feeds.expect_bulk();
    context.use_table(table.oid, crate::context::TableUse::Write)?;
    // Later rows may come with a newer snapshot than that which the writer knows the partitions
    // from.
    for leaf in crate::partitions::leaves(&*context.catalog()?, &table) {
        for table in crate::partitions::ancestors(&*context.catalog()?, &leaf) {
            context.depend_on(&table)?;
        }
        context.depend_on(&leaf)?;
    }
    writer.fire_for_statement(TriggerEvent::Insert, true, &[], context)?;
    let name = |&column: &usize| table.columns[column].name.clone();
    let names: Vec<String> = columns.iter().map(name).collect();
    let forced = Forced {
        null: places(&names, &copy.options.force_null, "FORCE_NULL")?,
        not_null: places(&names, &copy.options.force_not_null, "FORCE_NOT_NULL")?,
    };
    let mut lines = Lines::new(&copy.options, forced);
    if copy.options.header_matches {
        lines.require_header(names);
    }
    context.temp_space.progress.begin(Some(Phase::Loading));
    Ok(Running::CopyIn(Box::new(CopyIn {
        table,
        writer,
        columns,
        defaults,
        condition,
        options: copy.options.clone(),
        encoding: Encoding::of(&copy.options),
        undecodable: None,
        lines,
        binary: BinaryRows::default(),
        waiting: VecDeque::new(),
        line_places: VecDeque::new(),
        announced: 0,
        count: 0,
        read: 0,
    })))
}

/// Runs a part of a COPY FROM that can be undone by itself.
fn step<T>(context: &mut Context, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
    context.locks.allow_few_locks();
    let mark = context.begin_run(StatementKind::Write);
    let result = work(context);
    let result = context.end_run(result);
    match &result {
        // The next rows have to get the keys whose locks were asked for ahead.
        Ok(_) if context.locks.has_unused_claims() => {}
        Ok(_) => context.statement.first_clock_reading = None,
        Err(Fail::Error(_)) => context.fail_run(&mark),
        Err(Fail::Pause(_)) => context.undo_run(mark),
    }
    result
}

/// What an error shows of a value, as in PostgreSQL.
fn beginning(text: &str) -> String {
    const SHOWN: usize = 100;
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

pub(crate) struct CopyIn {
    table: Arc<Relation>,
    writer: TableWriter,
    columns: Vec<usize>,
    defaults: Vec<Expr>,
    condition: Option<Expr>,
    options: CopyOptions,
    encoding: Encoding,
    /// Why some data could not be decoded.
    undecodable: Option<Error>,
    lines: Lines,
    binary: BinaryRows,
    /// Rows that were read and not written yet.
    waiting: VecDeque<Result<Vec<Field>, Error>>,
    /// Where `lines` has the text of each, for errors.
    line_places: VecDeque<Option<Range<usize>>>,
    /// How many of them have their checks announced.
    announced: usize,
    /// Rows that were written.
    count: u64,
    /// Rows that were read, those included that WHERE or triggers have left out.
    read: u64,
}

impl CopyIn {
    /// Format and number of columns.
    pub(crate) fn shape(&self) -> (Format, usize) {
        let binary = self.options.format == CopyFormat::Binary;
        (if binary { Format::Binary } else { Format::Text }, self.columns.len())
    }

    pub(crate) fn add(&mut self, data: &[u8]) {
        if self.options.format == CopyFormat::Binary {
            self.binary.add(data);
        } else {
            match self.encoding.decode(data) {
                Ok(text) => {
                    self.line_places.iter_mut().for_each(|place| *place = None);
                    self.lines.add(&text);
                }
                Err(error) => self.undecodable = Some(error),
            }
        }
    }

    /// Writes the rows that are complete. After a pause it goes on with the rows that had to wait,
    /// of which nothing is left.
    pub(crate) fn write(&mut self, context: &mut Context) -> Result<()> {
        // A row can be long, and its end may never come.
        context.work.reserve_held()?;
        if let Some(error) = &self.undecodable {
            return Err(error.clone().into());
        }
        if self.options.format == CopyFormat::Binary {
            self.binary.read_header()?;
        }
        while self.read_ahead(1) {
            self.prefetch(context);
            let mut done = 0;
            let written = step(context, |context| self.insert_some(&mut done, context));
            let written = written.map_err(|fail| {
                self.announced = 0;
                self.located(fail, done)
            })?;
            context.temp_space.progress.add_rows(done);
            self.waiting.drain(..done);
            self.line_places.drain(..done);
            self.announced = self.announced.saturating_sub(done);
            self.read += done as u64;
            self.count += written;
        }
        Ok(())
    }

    /// Announces the checks of the next rows, if some keys are at other members.
    fn prefetch(&mut self, context: &Context) {
        if self.announced > 0 || context.remote().is_none() {
            return;
        }
        self.read_ahead(limits::PREFETCHED_KEYS);
        self.announced = self.waiting.len().min(limits::PREFETCHED_KEYS);
        let (forms, columns) = (context.forms(), self.columns.iter().copied().enumerate());
        let keys: Vec<_> = columns.filter(|(_, one)| self.writer.is_prefetched(*one)).collect();
        let row = |fields: &Vec<Field>| {
            let mut row = vec![Datum::Null; self.table.columns.len()];
            for &(position, column) in &keys {
                let data_type = self.table.columns[column].data_type;
                row[column] = match fields.get(position)? {
                    Field::Null => Datum::Null,
                    Field::Text(text) => input(text, data_type, &forms).ok()?,
                    Field::Binary(bytes) => binary_form::read(bytes, data_type, &forms).ok()?,
                };
            }
            Some(row)
        };
        let rows: Vec<Row> =
            self.waiting.iter().take(self.announced).flatten().filter_map(row).collect();
        self.writer.prefetch_new(&rows, context);
    }

    /// Returns whether so many rows wait. A line that cannot be read is the last one.
    fn read_ahead(&mut self, count: usize) -> bool {
        while self.waiting.len() < count && self.waiting.back().is_none_or(|row| row.is_ok()) {
            let next = match self.options.format {
                CopyFormat::Binary => self.binary.next(),
                _ => self.lines.next(&self.options),
            };
            let Some(next) = next.transpose() else { break };
            self.waiting.push_back(next);
            self.line_places.push_back(self.lines.take_last());
        }
        self.waiting.len() >= count
    }

    /// Writes one of the rows that wait. Returns false if WHERE or a trigger has left it out.
    fn insert(&mut self, place: usize, context: &mut Context) -> Result<bool> {
        let fields = self.waiting[place].as_ref().map_err(Error::clone)?;
        let row = self.row(fields, context)?;
        if let Some(condition) = &self.condition
            && !is_true(condition, &row, context)?
        {
            return Ok(false);
        }
        Ok(self.writer.insert(row, context)?.is_some())
    }

    /// Writes the first row that waits. If that lacks a lock, it goes on with the next ones, so
    /// that one request gets their locks too. Returns how many of the `done` rows were not left
    /// out.
    fn insert_some(&mut self, done: &mut usize, context: &mut Context) -> Result<u64> {
        let mut written = 0;
        loop {
            written += u64::from(self.insert(*done, context)?);
            *done += 1;
            let goes_on = context.locks.has_assumed_rows() && *done < limits::COPY_AHEAD_ROWS;
            if !goes_on || !self.read_ahead(*done + 1) {
                return Ok(written);
            }
        }
    }

    /// Says which row an error is about.
    fn located(&self, fail: Fail, place: usize) -> Fail {
        let Fail::Error(mut error) = fail else { return fail };
        let line = self.read + place as u64 + 1 + u64::from(self.options.header);
        // PostgreSQL checks indexes for many rows at once, when it has their text no more.
        let is_of_index =
            [state::UNIQUE_VIOLATION, state::EXCLUSION_VIOLATION].contains(&error.code);
        let text = self.line_places.get(place).cloned().flatten().filter(|_| !is_of_index);
        let text = text.and_then(|text| self.lines.text(text));
        let text = text.map(|text| format!(": \"{}\"", beginning(text))).unwrap_or_default();
        let (known, place) =
            (error.context.take(), format!("COPY {}, line {line}", self.table.name));
        error.context = Some(match (known, error.has_call_stack) {
            (Some(calls), true) => format!("{calls}\n{place}{text}"),
            (column, _) => place + &column.unwrap_or(text),
        });
        Fail::Error(error)
    }

    /// The client has sent everything. Returns the number of rows. After a pause this is called
    /// again.
    pub(crate) fn finish(&mut self, context: &mut Context) -> Result<u64> {
        self.binary.end();
        self.lines.end();
        self.write(context)?;
        let (pending, after) = (context.statement.pending.clone(), context.statement.after.clone());
        let ended = step(context, |context| {
            self.writer.fire_for_statement(TriggerEvent::Insert, false, &[], context)?;
            crate::write::end_statement(context)
        });
        if let Err(fail) = ended {
            (context.statement.pending, context.statement.after) = (pending, after);
            return Err(fail);
        }
        context.sequences.end_statement();
        Ok(self.count)
    }

    fn row(&self, fields: &[Field], context: &mut Context) -> Result<Row> {
        let name = |position: usize| &self.table.columns[self.columns[position]].name;
        if fields.len() > self.columns.len() {
            return refuse(state::BAD_COPY_FORMAT, "extra data after last expected column");
        }
        if fields.len() < self.columns.len() {
            let message = format!("missing data for column \"{}\"", name(fields.len()));
            return refuse(state::BAD_COPY_FORMAT, message);
        }
        let mut row = match self.columns.len() == self.table.columns.len() {
            true => vec![Datum::Null; self.table.columns.len()],
            false => evaluate_all(&self.defaults, &[], context)?,
        };
        let forms = context.forms();
        for (position, field) in fields.iter().enumerate() {
            let column = self.columns[position];
            let data_type: DataType = self.table.columns[column].data_type;
            row[column] = match field {
                Field::Null => Datum::Null,
                Field::Text(text) => input(text, data_type, &forms).map_err(|mut error| {
                    let text = beginning(text);
                    error.context = Some(format!(", column {}: \"{text}\"", name(position)));
                    error
                })?,
                Field::Binary(bytes) => binary_form::read(bytes, data_type, &forms)?,
            };
        }
        Ok(row)
    }
}

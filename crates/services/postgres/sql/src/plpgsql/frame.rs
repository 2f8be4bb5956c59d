//! Frame: the variables of a running program, and how values get into them.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::part::set_element;
use sql_types::value::cast::{Strictness, cast, strictness};
use sql_types::value::data_type::{DataType, element_of, oid, relation_of_rows};
use sql_types::value::datum::{Datum, Record, Row};
use sql_types::value::text_form::{input, to_text};

use super::code::{Destination, FOUND, Program, Sql, Target};
use super::interpreter::{Attempt, Loop};
use super::{Shape, domains};
use crate::bind::{Fields, GivenTable};
use crate::catalog::Routine;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::OutputColumn;

pub(super) struct Frame {
    pub(super) program: Arc<Program>,
    /// By slot.
    pub(super) values: Arc<[Datum]>,
    /// By slot: of records whose type tells no fields.
    pub(super) fields: Vec<Option<Fields>>,
    /// Tables that only the program's own statements see.
    pub(super) tables: Arc<[GivenTable]>,
    pub(super) shape: Shape,
    pub(super) loops: Vec<Loop>,
    pub(super) attempts: Vec<Attempt>,
    /// Those that are being handled.
    pub(super) errors: Vec<Error>,
    /// Rows that the function returns.
    pub(super) returned: Vec<Datum>,
    pub(super) row_count: usize,
    /// The function is not volatile, so it does not see what the statement that calls it writes.
    pub(super) sees_earlier: bool,
}

/// Turns a value into another type, by its text if there is no other way.
pub(super) fn convert(
    value: Datum,
    from: DataType,
    to: DataType,
    context: &Context,
) -> Result<Datum> {
    if value.is_null() || to.oid == oid::RECORD || to.oid == oid::VOID {
        return Ok(value);
    }
    let from = if from.oid == oid::UNKNOWN { DataType::TEXT } else { from };
    if let Datum::Record(row) = &value
        && from.oid != to.oid
        && relation_of_rows(from.oid).is_some()
        && let Some(fields) = context.known_catalog.row_fields(to.oid)
    {
        let types = row.fields.iter().map(|(_, kind)| *kind);
        return record(&fields, row.values.clone(), types, context);
    }
    let forms = context.forms();
    Ok(match strictness(from.oid, to.oid) {
        Some(Strictness::Explicit) => cast(value, from, to, Strictness::Explicit, &forms)?,
        Some(_) => cast(value, from, to, Strictness::Assignment, &forms)?,
        None => input(&to_text(&value, from, &forms), to, &forms)?,
    })
}

/// A record with these fields, whose values come from others in their order.
pub(super) fn record(
    fields: &Fields,
    values: Vec<Datum>,
    types: impl Iterator<Item = DataType>,
    context: &Context,
) -> Result<Datum> {
    let given = values.into_iter().zip(types);
    let converted =
        given.zip(fields.iter()).map(|((value, from), (_, to))| convert(value, from, *to, context));
    let mut values = converted.collect::<Result<Row>>()?;
    values.resize(fields.len(), Datum::Null);
    Ok(Datum::Record(Arc::new(Record { fields: fields.clone(), values })))
}

impl Frame {
    pub(super) fn new(program: Arc<Program>) -> Self {
        let slots = program.slots.len();
        Self {
            program,
            values: vec![Datum::Null; slots].into(),
            fields: vec![None; slots],
            tables: Arc::from([]),
            shape: Shape::Open,
            loops: Vec::new(),
            attempts: Vec::new(),
            errors: Vec::new(),
            returned: Vec::new(),
            row_count: 0,
            sees_earlier: false,
        }
    }

    /// Its loops must be [held](Self::hold_loops).
    pub(super) fn copy(&self) -> Self {
        Self {
            program: self.program.clone(),
            values: self.values.clone(),
            fields: self.fields.clone(),
            tables: self.tables.clone(),
            shape: self.shape.clone(),
            loops: self.loops.iter().map(Loop::copy).collect(),
            attempts: self.attempts.clone(),
            errors: self.errors.clone(),
            returned: self.returned.clone(),
            row_count: self.row_count,
            sees_earlier: self.sees_earlier,
        }
    }

    /// Gives the arguments their values, which have the right types.
    pub(super) fn begin(&mut self, arguments: Vec<Datum>) {
        let slots = self.program.arguments.clone();
        for (&slot, value) in slots.iter().zip(arguments) {
            self.put(slot, value);
        }
        self.put(FOUND, Datum::Bool(false));
    }

    pub(super) fn put(&mut self, slot: usize, value: Datum) {
        if let (Datum::Record(record), oid::RECORD) = (&value, self.program.types[slot].oid) {
            self.fields[slot] = Some(record.fields.clone());
        }
        Arc::make_mut(&mut self.values)[slot] = value;
    }

    pub(super) fn set_found(&mut self, found: bool) {
        self.put(FOUND, Datum::Bool(found));
    }

    /// Gives a variable a value of any type.
    pub(super) fn assign(
        &mut self,
        target: &Target,
        value: Datum,
        from: DataType,
        context: &mut Context,
    ) -> Result<()> {
        match target {
            Target::Variable(slot) => {
                let known = &self.program.slots[*slot];
                let value = convert(value, from, known.data_type, context)?;
                if value.is_null() && known.not_null {
                    let message = format!(
                        "null value cannot be assigned to variable \"{}\" declared NOT NULL",
                        known.name
                    );
                    return refuse(state::NULL_NOT_ALLOWED, message);
                }
                domains::check(known.domain, &value, context)?;
                self.put(*slot, value);
                Ok(())
            }
            Target::Field(slot, field, places) => {
                self.assign_field(*slot, (field, places), value, from, context)
            }
            Target::Element(slot, places) => {
                self.assign_element(*slot, places, value, from, context)
            }
        }
    }

    /// The fields of a record variable.
    fn fields_of(&self, slot: usize, context: &mut Context) -> Result<Fields> {
        let kind = self.program.types[slot].oid;
        let fields = match relation_of_rows(kind) {
            Some(_) if !self.program.rows.contains(&slot) => context.catalog()?.row_fields(kind),
            _ => self.fields[slot].clone(),
        };
        let name = &self.program.slots[slot].name;
        let message = format!("record \"{name}\" is not assigned yet");
        fields.ok_or_else(|| {
            Error::new(state::NOT_IN_PREREQUISITE_STATE, message)
                .detail("The tuple structure of a not-yet-assigned record is indeterminate.")
                .into()
        })
    }

    fn assign_field(
        &mut self,
        slot: usize,
        (path, places): (&[String], &[Sql]),
        value: Datum,
        from: DataType,
        context: &mut Context,
    ) -> Result<()> {
        let (fields, places) = (self.fields_of(slot, context)?, self.subscripts(places, context)?);
        let mut whole = self.values[slot].clone();
        let (mut part, mut kind, mut fields) = (&mut whole, from, fields);
        for field in path {
            let Some(position) = fields.iter().position(|(known, _)| known == field) else {
                let name = &self.program.slots[slot].name;
                let message = format!("record \"{name}\" has no field \"{field}\"");
                return refuse(state::UNDEFINED_COLUMN, message);
            };
            let mut values = match &*part {
                Datum::Record(record) => record.values.clone(),
                _ => Vec::new(),
            };
            values.resize(fields.len(), Datum::Null);
            kind = fields[position].1;
            *part = Datum::Record(Arc::new(Record { fields, values }));
            let Datum::Record(record) = part else { unreachable!("it was just assigned") };
            part = &mut Arc::make_mut(record).values[position];
            fields = context.known_catalog.row_fields(kind.oid).unwrap_or_default();
        }
        if places.is_empty() {
            *part = convert(value, from, kind, context)?;
        } else {
            let element = element_type(kind)?;
            let value = convert(value, from, element, context)?;
            set_element(part, element.oid, &places, value, &mut context.for_call())?;
        }
        domains::check(kind.domain(), part, context)?;
        domains::check(self.program.slots[slot].domain, &whole, context)?;
        self.put(slot, whole);
        Ok(())
    }

    fn assign_element(
        &mut self,
        slot: usize,
        places: &[Sql],
        value: Datum,
        from: DataType,
        context: &mut Context,
    ) -> Result<()> {
        let element = element_type(self.program.slots[slot].data_type)?;
        let (value, element) = (convert(value, from, element, context)?, element.oid);
        let places = self.subscripts(places, context)?;
        if let domain @ Some(_) = self.program.slots[slot].domain {
            // A handler of the error finds the array as it was.
            let mut array = self.values[slot].clone();
            set_element(&mut array, element, &places, value, &mut context.for_call())?;
            domains::check(domain, &array, context)?;
            self.put(slot, array);
            return Ok(());
        }
        let array = &mut Arc::make_mut(&mut self.values)[slot];
        Ok(set_element(array, element, &places, value, &mut context.for_call())?)
    }

    fn subscripts(&mut self, places: &[Sql], context: &mut Context) -> Result<Vec<Option<i64>>> {
        places.iter().map(|place| Ok(self.value(place, context)?.0.as_int())).collect()
    }

    /// Puts a row where INTO says; without one, NULL.
    pub(super) fn store(
        &mut self,
        into: &Destination,
        columns: &[OutputColumn],
        mut row: Option<Row>,
        context: &mut Context,
    ) -> Result<()> {
        // Keys follow the columns of a cursor's row.
        row.iter_mut().for_each(|row| row.truncate(columns.len()));
        if let [Target::Variable(slot)] = &into.targets[..]
            && self.takes_rows(*slot, columns)
        {
            return self.store_record(*slot, columns, row, context);
        }
        let mut values = row.unwrap_or_default().into_iter();
        for (position, target) in into.targets.iter().enumerate() {
            let from = columns.get(position).map_or(DataType::TEXT, |column| column.data_type);
            self.assign(target, values.next().unwrap_or_default(), from, context)?;
        }
        Ok(())
    }

    /// Several variables take the fields of an element that is a row.
    pub(super) fn store_element(
        &mut self,
        into: &Destination,
        value: Datum,
        from: DataType,
        context: &mut Context,
    ) -> Result<()> {
        match (&into.targets[..], value) {
            ([only], value) => self.assign(only, value, from, context),
            (_, Datum::Null) => self.store(into, &[], None, context),
            (_, Datum::Record(record)) => {
                let column =
                    |(name, kind): &(String, DataType)| OutputColumn::computed(name, *kind);
                let columns: Vec<OutputColumn> = record.fields.iter().map(column).collect();
                self.store(into, &columns, Some(record.values.clone()), context)
            }
            _ => {
                let message = "cannot assign non-composite value to a row variable";
                refuse(state::DATATYPE_MISMATCH, message)
            }
        }
    }

    fn takes_rows(&self, slot: usize, columns: &[OutputColumn]) -> bool {
        let kind = self.program.types[slot].oid;
        let is_record = |kind: u32| kind == oid::RECORD || relation_of_rows(kind).is_some();
        // A column that is such a record itself is taken as it is.
        let is_same =
            matches!(columns, [only] if only.data_type.oid == kind && kind != oid::RECORD);
        is_record(kind) && !is_same
    }

    fn store_record(
        &mut self,
        slot: usize,
        columns: &[OutputColumn],
        row: Option<Row>,
        context: &mut Context,
    ) -> Result<()> {
        let types = columns.iter().map(|column| column.data_type);
        let fields = match self.program.types[slot].oid {
            oid::RECORD => {
                let field = |column: &OutputColumn| (column.name.clone(), column.data_type);
                columns.iter().map(field).collect()
            }
            _ => self.fields_of(slot, context)?,
        };
        let value = match row {
            Some(row) => record(&fields, row, types, context)?,
            None => Datum::Null,
        };
        if self.program.types[slot].oid != oid::RECORD {
            domains::check_fields(&value, context)?;
            domains::check(self.program.slots[slot].domain, &value, context)?;
        }
        self.put(slot, value);
        self.fields[slot] = Some(fields);
        Ok(())
    }

    /// A value as the function returns it, or as one of its rows.
    pub(super) fn shaped(&self, value: Datum, from: DataType, context: &Context) -> Result<Datum> {
        match (&self.shape, &value) {
            (Shape::Value(to), _) => convert(value, from, *to, context),
            (Shape::Open | Shape::OpenInSql, _) | (_, Datum::Null) => Ok(value),
            (Shape::Record(fields), Datum::Record(found)) => {
                if found.values.len() != fields.len() {
                    return Err(other_structure(found.values.len(), fields.len()).into());
                }
                let types = found.fields.iter().map(|(_, kind)| *kind);
                record(fields, found.values.clone(), types, context)
            }
            (Shape::Record(_), _) => {
                let message = "cannot return non-composite value from function returning composite \
                               type";
                refuse(state::DATATYPE_MISMATCH, message)
            }
        }
    }

    /// A row of a query as the function returns it.
    pub(super) fn shaped_row(
        &self,
        columns: &[OutputColumn],
        mut row: Row,
        context: &Context,
    ) -> Result<Datum> {
        let types = columns.iter().map(|column| column.data_type);
        match &self.shape {
            Shape::Value(to) => match columns {
                [only] => convert(row.remove(0), only.data_type, *to, context),
                _ => Err(other_structure(columns.len(), 1).into()),
            },
            // A single column may be the whole record.
            Shape::Record(_) if columns.len() == 1 && matches!(row[0], Datum::Record(_)) => {
                self.shaped(row.remove(0), columns[0].data_type, context)
            }
            Shape::Record(fields) if fields.len() == columns.len() => {
                record(fields, row, types, context)
            }
            Shape::Record(fields) => Err(other_structure(columns.len(), fields.len()).into()),
            Shape::OpenInSql if is_whole_row(columns) => Ok(row.remove(0)),
            Shape::Open | Shape::OpenInSql => {
                let field = |column: &OutputColumn| (column.name.clone(), column.data_type);
                let fields = columns.iter().map(field).collect();
                Ok(Datum::Record(Arc::new(Record { fields, values: row })))
            }
        }
    }

    /// What the OUT parameters make.
    pub(super) fn outputs(&self, context: &Context) -> Result<Datum> {
        let outputs = &self.program.outputs;
        let types = outputs.iter().map(|&slot| self.program.types[slot]);
        let mut values = outputs.iter().map(|&slot| self.values[slot].clone());
        match &self.shape {
            Shape::Record(fields) if outputs.len() > 1 => {
                record(fields, values.collect(), types, context)
            }
            _ => Ok(values.next().unwrap_or_default()),
        }
    }

    /// What a call gets when the program has ended.
    pub(super) fn result(
        self,
        routine: &Routine,
        returned: Option<Datum>,
        context: &Context,
    ) -> Result<Datum> {
        if routine.returns_set {
            return Ok(Datum::array(routine.result.oid, self.returned));
        }
        if !self.program.outputs.is_empty() && routine.language != super::Language::Sql {
            return self.outputs(context);
        }
        match returned {
            Some(_) if routine.result.oid == oid::VOID => Ok(match routine.language {
                super::Language::Sql => Datum::Null,
                super::Language::PlPgSql => Datum::text(""),
            }),
            Some(value) => Ok(value),
            None if routine.result.oid == oid::VOID || routine.is_procedure => Ok(Datum::text("")),
            None => {
                let message = "control reached end of function without RETURN";
                refuse(state::NO_RETURN, message)
            }
        }
    }
}

fn element_type(array: DataType) -> Result<DataType> {
    let element = element_of(array.oid).map(|element| DataType::new(element, array.modifier));
    element.ok_or_else(|| Error::unsupported("An assignment to a part of this type").into())
}

fn other_structure(found: usize, wanted: usize) -> Error {
    let message = "structure of query does not match function result type";
    Error::new(state::DATATYPE_MISMATCH, message).detail(format!(
        "Number of returned columns ({found}) does not match expected column count ({wanted})."
    ))
}

/// Whether the only column of a query is a record.
fn is_whole_row(columns: &[OutputColumn]) -> bool {
    let [OutputColumn { data_type, .. }] = columns else { return false };
    data_type.oid == oid::RECORD || relation_of_rows(data_type.oid).is_some()
}

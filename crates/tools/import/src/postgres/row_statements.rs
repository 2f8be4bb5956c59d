//! Turns the change of a row into a statement that changes exactly one row. Values stay parameters.

use bytes::Bytes;

use super::catalog::Table;
use super::pgoutput::{Change, Relation, Value};
use super::session::identifier;
use crate::limits::SHOWN_KEY_BYTES;

/// Their equal values have equal texts, so an index can find them.
const EXACT_TYPES: [&str; 8] =
    ["smallint", "integer", "bigint", "uuid", "date", "text", "character varying", "timestamp"];

/// How the columns of a table's changes are written.
pub(super) struct Shape {
    table: String,
    columns: Vec<ShapeColumn>,
    /// Whether no two rows have the same values in the columns that find a row.
    is_unique: bool,
}

struct ShapeColumn {
    name: String,
    data_type: String,
    /// Changes have its old value.
    is_identity: bool,
    finds_row: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) sql: String,
    /// `None` is NULL.
    pub(super) parameters: Vec<Option<Bytes>>,
    /// The row that an UPDATE or DELETE must find, for its error.
    pub(super) sought: String,
}

impl Shape {
    /// `None` if the new table lacks a column.
    pub(super) fn of(relation: &Relation, table: &Table) -> Option<Shape> {
        // A full identity compares all columns, unless a key makes that needless.
        let uses_key = relation.has_full_identity && table.has_key;
        let columns = relation.attributes.iter().map(|attribute| {
            let column = table.columns.iter().find(|column| column.name == attribute.name)?;
            Some(ShapeColumn {
                name: identifier(&column.name),
                data_type: column.data_type.clone(),
                is_identity: attribute.is_identity,
                finds_row: if uses_key { column.is_key } else { attribute.is_identity },
            })
        });
        let (columns, is_unique) =
            (columns.collect::<Option<_>>()?, uses_key || !relation.has_full_identity);
        Some(Shape { table: table.name.sql(), columns, is_unique })
    }

    /// `None` if the change lacks values.
    pub(super) fn statement(&self, change: &Change) -> Option<Statement> {
        let (mut statement, table) = (Statement::default(), &self.table);
        statement.sql = match change {
            Change::Insert(_) if self.columns.is_empty() => {
                format!("insert into {table} default values")
            }
            Change::Insert(new) => {
                let values = self.paired(new)?.map(|(_, value)| statement.parameter(value));
                let values = values.collect::<Option<Vec<_>>>()?.join(", ");
                let names: Vec<_> =
                    self.columns.iter().map(|column| column.name.as_str()).collect();
                format!("insert into {table} ({}) values ({values})", names.join(", "))
            }
            Change::Update { old, new } => {
                let old = old.as_ref().unwrap_or(new);
                let assignments = self.assignments(&mut statement, old, new)?;
                format!(
                    "update only {table} set {assignments} where {}",
                    self.row(&mut statement, old)?
                )
            }
            Change::Delete(old) => {
                format!("delete from only {table} where {}", self.row(&mut statement, old)?)
            }
        };
        Some(statement)
    }

    fn paired<'a>(
        &'a self,
        values: &'a [Value],
    ) -> Option<impl Iterator<Item = (&'a ShapeColumn, &'a Value)>> {
        (values.len() == self.columns.len()).then(|| self.columns.iter().zip(values))
    }

    fn assignments(
        &self,
        statement: &mut Statement,
        old: &[Value],
        new: &[Value],
    ) -> Option<String> {
        let mut assignments = Vec::new();
        for ((column, new), old) in self.paired(new)?.zip(old) {
            if *new != Value::Unchanged && !(column.is_identity && old == new) {
                assignments.push(format!("{} = {}", column.name, statement.parameter(new)?));
            }
        }
        match assignments.is_empty() {
            true => self.columns.first().map(|column| format!("{0} = {0}", column.name)),
            false => Some(assignments.join(", ")),
        }
    }

    /// The condition that finds the row. Of equal rows it finds one.
    fn row(&self, statement: &mut Statement, old: &[Value]) -> Option<String> {
        let (mut conditions, mut shown) = (Vec::new(), Vec::new());
        for (column, value) in self.paired(old)?.filter(|(column, _)| column.finds_row) {
            let ShapeColumn { name, data_type, .. } = column;
            let Value::Text(text) = value else {
                (*value == Value::Null).then_some(())?;
                conditions.push(format!("{name}::text is null"));
                continue;
            };
            let parameter = format!("{}::{data_type}", statement.parameter(value)?);
            let is_exact = !data_type.contains('.')
                && EXACT_TYPES.iter().any(|exact| data_type.starts_with(exact));
            // Some types have no equality, and others take different values for equal.
            if self.is_unique || is_exact {
                conditions.push(format!("{name} = {parameter}"));
            }
            // So does a nondeterministic collation.
            let is_text = data_type.starts_with("text") || data_type.starts_with("character");
            if !self.is_unique && (!is_exact || is_text) {
                conditions.push(format!("{name}::text collate \"C\" = {parameter}::text"));
            }
            let text = String::from_utf8_lossy(&text[..text.len().min(SHOWN_KEY_BYTES)]);
            shown.push(format!("{name} = '{}'", text.escape_debug()));
        }
        statement.sought = shown.join(", ");
        statement.sought.truncate(statement.sought.floor_char_boundary(SHOWN_KEY_BYTES));
        let all = if conditions.is_empty() { "true".to_owned() } else { conditions.join(" and ") };
        match self.is_unique {
            true => (!conditions.is_empty()).then_some(all),
            false => {
                Some(format!("ctid = (select ctid from only {} where {all} limit 1)", self.table))
            }
        }
    }
}

impl Statement {
    fn parameter(&mut self, value: &Value) -> Option<String> {
        self.parameters.push(match value {
            Value::Null => None,
            Value::Text(text) => Some(text.clone()),
            Value::Unchanged => return None,
        });
        Some(format!("${}", self.parameters.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::catalog::{Column, Name};
    use super::super::pgoutput::Attribute;
    use super::*;

    /// A table `(id integer, doc json, note text)`, whose first column may be a key.
    fn shape(has_full_identity: bool, has_key: bool) -> Shape {
        let columns =
            [("id", "integer"), ("doc", "json"), ("note", "text")].map(|(name, data_type)| {
                Column {
                    name: name.into(),
                    data_type: data_type.into(),
                    is_key: has_key && name == "id",
                    number: 0,
                }
            });
        let attribute = |column: &Column| Attribute {
            name: column.name.clone(),
            is_identity: has_full_identity || column.is_key,
        };
        let (attributes, schema, name) =
            (columns.iter().map(attribute).collect(), "s".to_owned(), "t".to_owned());
        let relation = Relation { oid: 1, has_full_identity, attributes };
        let table = Table { oid: 1, name: Name { schema, name }, columns: columns.into(), has_key };
        Shape::of(&relation, &table).expect("the columns agree")
    }

    fn values(texts: [&'static str; 3]) -> Vec<Value> {
        let value = |text| match text {
            "null" => Value::Null,
            "unchanged" => Value::Unchanged,
            text => Value::Text(Bytes::from(text)),
        };
        texts.map(value).into()
    }

    fn written(shape: &Shape, change: &Change) -> String {
        let Statement { sql, parameters, .. } = shape.statement(change).expect("it has all values");
        let texts =
            parameters.iter().map(|it| String::from_utf8_lossy(it.as_deref().unwrap_or(b"null")));
        format!("{} <- {}", sql.replace('"', ""), texts.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn an_unchanged_long_value_is_left_alone_and_a_null_is_written() {
        let change = Change::Update { old: None, new: values(["1", "unchanged", "null"]) };
        let expected = "update only s.t set note = $1 where id = $2::integer <- null 1";
        assert_eq!(written(&shape(false, true), &change), expected);
        assert_eq!(
            shape(false, true).statement(&Change::Insert(values(["1", "unchanged", ""]))),
            None
        );
    }

    #[test]
    fn a_changed_key_is_found_by_its_old_value() {
        let change = Change::Update {
            old: Some(values(["1", "null", "null"])),
            new: values(["2", "null", "x"]),
        };
        let expected =
            "update only s.t set id = $1, doc = $2, note = $3 where id = $4::integer <- 2 null x 1";
        assert_eq!(written(&shape(false, true), &change), expected);
    }

    #[test]
    fn of_equal_rows_one_is_changed() {
        let change = Change::Delete(values(["1", "{}", "null"]));
        let row = "id = $1::integer and doc::text collate C = $2::json::text \
            and note::text is null limit 1";
        let expected = format!(
            "delete from only s.t where ctid = (select ctid from only s.t where {row}) <- 1 {{}}"
        );
        assert_eq!(written(&shape(true, false), &change), expected);
        assert_eq!(
            written(&shape(true, true), &change),
            "delete from only s.t where id = $1::integer <- 1"
        );
    }

    #[test]
    fn a_row_without_a_key_is_found_by_the_bytes_of_its_texts() {
        let sql = written(&shape(true, false), &Change::Delete(values(["1", "null", "Ann"])));
        assert!(sql.contains("note = $2::text and note::text collate C = $2::text::text"), "{sql}");
    }

    #[test]
    fn a_change_without_an_identity_touches_no_row() {
        assert_eq!(shape(false, false).statement(&Change::Delete(values(["null"; 3]))), None);
    }
}

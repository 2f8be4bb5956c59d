//! Notes: what the binder has found out about the nodes of one definition, by their positions.
//!
//! The binder calls the hooks here for every statement. They do nothing unless a definition is
//! being bound, nor within the views that it reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_syntax::tree::{self as ast, ExprKind, Ident, Literal, Name, Span, TypeName};
use sql_types::value::data_type::{DataType, builtin, oid, relation_of_rows};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::input;

use crate::bind::scope::ScopeColumn;
use crate::bind::{Binder, Typed};
use crate::catalog::definition::constraint_oid;
use crate::catalog::{Column, Index, Relation};
use crate::functions::Function;
use crate::plan::{Expr, Node};

/// A node's position, and what kind of node it is: a function in FROM is also a call.
type Key = (u64, Role);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Name,
    Source,
    Star,
    /// The table of a column.
    Table,
    Argument,
}

#[derive(Default)]
pub(in crate::bind) struct Notes {
    /// The number of open views at which the definition's own text is bound.
    pub(super) level: Option<usize>,
    pub(super) names: BTreeMap<Key, Named>,
    values: BTreeMap<u64, Value>,
    /// The position of each string constant by the address of its text, which is kept alive.
    strings: BTreeMap<usize, (u64, Arc<str>)>,
    /// `None` if the string was read as several types.
    constants: BTreeMap<u64, Option<Constant>>,
    has_tables: bool,
    /// Relations and attributes of the columns that a statement reads or writes.
    pub(super) columns: BTreeSet<(u32, i16)>,
    /// The primary keys by which it reads columns that it does not group by, as tables and
    /// constraints.
    pub(super) keys: BTreeSet<(u32, u32)>,
}

pub(super) enum Named {
    Source(Source),
    Type(u32),
    /// The function that has the name of a range type.
    Constructor(u32),
    Collation(u32),
    Routine {
        oid: u32,
        arguments: usize,
    },
    /// A column of the definition's own table, by its place in the scope. `None` is the whole row.
    Column(Option<usize>),
    Field {
        relation: u32,
        position: usize,
    },
    /// The relation that a statement writes, and the names of its columns by their positions.
    Target {
        relation: u32,
        columns: Vec<String>,
    },
    /// What a statement calls the table of a column. If it writes that, its relation and position.
    OfTable {
        table: String,
        written: Option<(u32, usize)>,
    },
    /// An argument of the function, or its field: a relation and a position.
    Argument {
        slot: usize,
        field: Option<(u32, usize)>,
    },
    /// The tables and columns that `*` stands for.
    Star(Vec<(Option<String>, String)>),
    /// What `(record).*` stands for, and the relation whose row it is.
    Fields(Option<u32>, Vec<String>),
}

/// A table, view, sequence or function in FROM, as the query knows it.
pub(super) struct Source {
    /// For a function, the relation whose rows it returns.
    pub(super) relation: Option<u32>,
    pub(super) is_function: bool,
    pub(super) name: String,
    /// By their positions in the relation.
    pub(super) columns: Vec<String>,
    /// That of WITH ORDINALITY.
    pub(super) further: Option<String>,
}

/// The result of an expression.
pub(super) struct Value {
    pub(super) data_type: DataType,
    /// The built-in function or operator that computes it, and the types of its arguments.
    pub(super) call: Option<(&'static Function, Vec<DataType>)>,
}

pub(super) struct Constant {
    pub(super) data_type: DataType,
    pub(super) value: Datum,
}

impl Notes {
    pub(super) fn named(&self, span: Span, role: Role) -> Option<&Named> {
        self.names.get(&(span.key(), role))
    }

    pub(super) fn value(&self, expr: &ast::Expr) -> Option<&Value> {
        self.values.get(&expr.span.key())
    }

    pub(super) fn constant(&self, span: Span) -> Option<&Constant> {
        self.constants.get(&span.key())?.as_ref()
    }

    pub(super) fn constants(&self) -> impl Iterator<Item = &Constant> {
        self.constants.values().flatten()
    }

    /// The built-in functions and operators that it calls.
    pub(super) fn functions(&self) -> impl Iterator<Item = &'static Function> {
        self.values.values().filter_map(|value| Some(value.call.as_ref()?.0))
    }

    /// Whether no name in it means a column.
    pub(super) fn has_no_source(&self) -> bool {
        !self.has_tables
    }
}

/// Whether a value can have this type, and a cast can name it.
pub(super) fn is_concrete(kind: u32) -> bool {
    kind != oid::UNKNOWN && builtin(kind).is_none_or(|found| found.kind != 'p')
}

fn address(text: &Arc<str>) -> usize {
    Arc::as_ptr(text).addr()
}

impl Binder<'_> {
    pub(in crate::bind) fn takes_notes(&self) -> bool {
        self.notes.level == Some(self.views)
    }

    fn note(&mut self, span: Span, role: Role, named: impl FnOnce(&Self) -> Named) {
        if self.takes_notes() && span.location().is_some() {
            let named = named(self);
            self.notes.names.insert((span.key(), role), named);
        }
    }

    pub(in crate::bind) fn note_expression(&mut self, ast: &ast::Expr, typed: &Typed) {
        if !self.takes_notes() || ast.span.location().is_none() {
            return;
        }
        self.note_argument(ast, &typed.expr);
        let mut expr = &typed.expr;
        match expr {
            Expr::Not(inner) => expr = inner,
            Expr::Set(set) => expr = self.calls.sets.get(*set).unwrap_or(expr),
            _ => {}
        }
        let call = match (expr, &ast.kind) {
            (Expr::Call(call), _) => Some((call.function, call.signature.arguments.clone())),
            (Expr::Constant(Datum::Text(text)), ExprKind::Literal(Literal::String(_))) => {
                self.notes.strings.insert(address(text), (ast.span.key(), text.clone()));
                None
            }
            _ => None,
        };
        self.notes.values.insert(ast.span.key(), Value { data_type: typed.data_type, call });
    }

    fn note_argument(&mut self, ast: &ast::Expr, expr: &Expr) {
        let (ExprKind::Column(_) | ExprKind::Parameter(_), Some(_)) = (&ast.kind, &self.variables)
        else {
            return;
        };
        let (slot, field) = match expr {
            Expr::Parameter(slot) => (*slot, None),
            Expr::Field(record, place) => {
                let Expr::Parameter(slot) = **record else { return };
                let relation = relation_of_rows(self.parameters[slot].oid);
                let relation = relation.and_then(|oid| self.context.known_catalog.relation(oid));
                let field =
                    relation.and_then(|it| Some((it.oid, it.live_columns().nth(*place)?.0)));
                let Some(field) = field else { return };
                (slot, Some(field))
            }
            _ => return,
        };
        self.note(ast.span, Role::Argument, |_| Named::Argument { slot, field });
    }

    /// Must be called for each statement that has FROM or writes.
    pub(in crate::bind) fn note_tables(&mut self) {
        self.notes.has_tables = true;
    }

    pub(in crate::bind) fn note_target(&mut self, name: &Name, relation: &Relation) {
        self.note_tables();
        self.note(name.span(), Role::Name, |_| {
            let name = |one: &Column| if one.dropped { String::new() } else { one.name.clone() };
            Named::Target {
                relation: relation.oid,
                columns: relation.columns.iter().map(name).collect(),
            }
        });
    }

    /// Binds what another text has named, such as the table behind a view.
    pub(in crate::bind) fn without_notes<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let level = self.notes.level.take();
        let bound = bind(self);
        self.notes.level = level;
        bound
    }

    /// For the columns that a statement gives values, by their positions in its table.
    pub(in crate::bind) fn note_written(
        &mut self,
        table: u32,
        columns: impl Iterator<Item = usize>,
    ) {
        if self.takes_notes() {
            self.notes.columns.extend(columns.map(|position| (table, position as i16 + 1)));
        }
    }

    /// Must be called when a string constant gets its type.
    pub(in crate::bind) fn note_literal(&mut self, text: &Arc<str>, to: DataType) {
        let Some(&(key, _)) = self.notes.strings.get(&address(text)) else { return };
        if !is_concrete(to.oid) {
            return;
        }
        // The fields of an interval decide how its text is read.
        let modifier = if to.oid == oid::INTERVAL { to.modifier } else { -1 };
        let entry = self.context.known_catalog.enums.get(&to.oid);
        let label = entry.and_then(|entry| entry.label_once_named(text));
        let text = label.map_or(&**text, |label| &label.name);
        let value = input(text, DataType::new(to.oid, modifier), &self.context.forms());
        let is_other =
            |known: &Option<Constant>| known.as_ref().is_none_or(|it| it.data_type.oid != to.oid);
        let value = value.ok().filter(|_| !self.notes.constants.get(&key).is_some_and(is_other));
        let data_type = DataType::plain(to.oid);
        self.notes.constants.insert(key, value.map(|value| Constant { data_type, value }));
    }

    /// For the strings among the fields of a row that gets a composite type.
    pub(in crate::bind) fn note_row(&mut self, row: &Expr, to: DataType) {
        if let Expr::Record { values, .. } = row
            && self.takes_notes()
            && let Some(fields) = self.context.known_catalog.row_fields(to.oid)
        {
            self.note_values(values, fields.iter().map(|(_, data_type)| *data_type));
        }
    }

    /// For the strings among the results of a query that get the types of a set operation.
    pub(in crate::bind) fn note_results(&mut self, query: &Node, types: &[DataType]) {
        if let Node::Project { values, .. } = query
            && self.takes_notes()
        {
            self.note_values(values, types.iter().copied());
        }
    }

    fn note_values(&mut self, values: &[Expr], types: impl Iterator<Item = DataType>) {
        for (value, to) in values.iter().zip(types) {
            match value {
                Expr::Constant(Datum::Text(text)) => {
                    // One that has a cast of its own keeps that type.
                    let key = self.notes.strings.get(&address(text)).map(|(key, _)| key);
                    if key.is_some_and(|key| !self.notes.constants.contains_key(key)) {
                        self.note_literal(text, to);
                    }
                }
                row => self.note_row(row, to),
            }
        }
    }

    pub(in crate::bind) fn note_type(&mut self, name: &TypeName, oid: u32) {
        self.note(name.span, Role::Name, |_| Named::Type(oid));
    }

    pub(in crate::bind) fn note_constructor(&mut self, name: &Name, oid: u32) {
        self.note(name.span(), Role::Name, |_| Named::Constructor(oid));
    }

    pub(in crate::bind) fn note_collation(&mut self, name: &Name, oid: u32) {
        self.note(name.span(), Role::Name, |_| Named::Collation(oid));
    }

    pub(in crate::bind) fn note_call(&mut self, name: &Name, oid: u32, arguments: usize) {
        self.note(name.span(), Role::Name, |_| Named::Routine { oid, arguments });
    }

    /// Must be called for each column that is read.
    pub(in crate::bind) fn note_column(&mut self, origin: (u32, i16), guard: Option<usize>) {
        self.use_guard(guard);
        if self.takes_notes() {
            self.notes.columns.insert(origin);
        }
    }

    pub(in crate::bind) fn note_key(&mut self, table: u32, key: &Index) {
        if self.takes_notes() {
            self.notes.keys.insert((table, constraint_oid(key)));
        }
    }

    /// For a name that was found in the scope at this depth.
    pub(in crate::bind) fn note_column_name(
        &mut self,
        names: &[Ident],
        depth: usize,
        column: Option<usize>,
    ) {
        let Some(last) = names.last().filter(|_| self.takes_notes()) else { return };
        if depth == 0 {
            self.note(last.span, Role::Name, |_| Named::Column(column));
        }
        let Some(column) = column.map(|at| &self.scopes[depth].columns[at]) else { return };
        let written = column.target.and_then(|oid| {
            Some((oid, self.context.known_catalog.relation(oid)?.column_named(&column.name)?))
        });
        if let Some(table) = column.table.clone() {
            self.note(last.span, Role::Table, |_| Named::OfTable { table, written });
        }
    }

    pub(in crate::bind) fn note_field(&mut self, name: &Ident, record: DataType) {
        let relation = relation_of_rows(record.oid).filter(|_| self.takes_notes());
        let relation = relation.and_then(|oid| self.context.known_catalog.relation(oid));
        let found = relation.and_then(|one| Some((one.oid, one.column_named(&name.value)?)));
        if let Some((relation, position)) = found {
            self.note(name.span, Role::Name, |_| Named::Field { relation, position });
        }
    }

    pub(in crate::bind) fn note_star(&mut self, star: Span, names: Vec<(Option<String>, String)>) {
        // Only names that differ can be written instead of `*`.
        if self.takes_notes() && names.iter().collect::<BTreeSet<_>>().len() == names.len() {
            self.note(star, Role::Star, |_| Named::Star(names));
        }
    }

    pub(in crate::bind) fn note_fields(
        &mut self,
        star: Span,
        record: DataType,
        fields: &[(String, DataType)],
    ) {
        let names = || fields.iter().map(|(name, _)| name.clone());
        if self.takes_notes() && names().collect::<BTreeSet<_>>().len() == fields.len() {
            let relation = relation_of_rows(record.oid);
            self.note(star, Role::Star, |_| Named::Fields(relation, names().collect()));
        }
    }

    pub(in crate::bind) fn note_source(
        &mut self,
        name: &Name,
        relation: u32,
        known_as: &str,
        columns: &[ScopeColumn],
    ) {
        self.note(name.span(), Role::Source, |_| {
            // System columns follow the others, where a new column will be.
            let own = columns.iter().filter(|column| column.origin.1 >= 0);
            Named::Source(Source {
                relation: Some(relation),
                is_function: false,
                name: known_as.to_owned(),
                columns: own.map(|column| column.name.clone()).collect(),
                further: None,
            })
        });
    }

    pub(in crate::bind) fn note_function_source(
        &mut self,
        name: &Name,
        result: DataType,
        known_as: &str,
        columns: &[ScopeColumn],
    ) {
        self.note(name.span(), Role::Source, |binder| {
            let catalog = &binder.context.known_catalog;
            let relation = relation_of_rows(result.oid).and_then(|oid| catalog.relation(oid));
            let mut names = columns.iter().map(|column| column.name.clone());
            let all = relation.iter().flat_map(|relation| &relation.columns);
            let all = all.map(|one| if one.dropped { None } else { names.next() });
            let columns = all.map(Option::unwrap_or_default).collect();
            Named::Source(Source {
                relation: relation.map(|relation| relation.oid),
                is_function: true,
                name: known_as.to_owned(),
                columns,
                further: names.next(),
            })
        });
    }
}

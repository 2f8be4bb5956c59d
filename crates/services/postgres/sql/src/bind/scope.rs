//! Scope: the columns that a place in a query can name.

use std::sync::Arc;

use sql_syntax::tree::{Call, ExprKind, Ident, Name};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid, row_type};
use sql_types::value::datum::Datum;

use super::optional_rows::Presence;
use super::writes::view_layers::ViewScope;
use super::{Binder, Typed};
use crate::catalog::Routine;
use crate::names::folded;
use crate::outcome::{Fail, Result};
use crate::plan::{Expr, OutputColumn};

#[derive(Clone, Debug)]
pub(crate) struct ScopeColumn {
    /// Name or alias of the table.
    pub(crate) table: Option<String>,
    pub(crate) name: String,
    pub(crate) data_type: DataType,
    /// The stored column that this is, for drivers that ask.
    pub(crate) origin: (u32, i16),
    /// Found only with the table's name, and not part of `*`: the second column of USING, or the
    /// key of a row.
    pub(crate) hidden: bool,
    /// Found by its name, but not part of any `*`: a column of SEARCH or CYCLE within its query.
    pub(super) is_unlisted: bool,
    /// Of a stored expression, which is about one table and may call that by any name.
    pub(super) fits_any_table: bool,
    /// See `privileges`.
    pub(super) guard: Option<usize>,
    /// Of a record.
    pub(crate) fields: Option<Arc<[(String, DataType)]>>,
    /// Its place among those that `*` shows.
    pub(crate) place: usize,
    /// Its place among those of its table, if they lie in another order.
    pub(crate) place_in_table: usize,
    /// The only result of a function in FROM, which the name of the table means as well.
    pub(crate) is_result: bool,
    /// No subquery lies between it and its origin.
    pub(crate) is_direct: bool,
    /// The table or view that the statement writes, if this is a column of it.
    pub(super) target: Option<u32>,
    pub(super) presence: Presence,
}

#[derive(Clone, Default)]
pub(crate) struct Scope {
    pub(crate) columns: Vec<ScopeColumn>,
    /// Set in a statement that writes through a view with computed columns, and within that view.
    pub(super) view: Option<ViewScope>,
    /// The table whose whole row the columns are, if they have no table of their own.
    pub(super) row_of: Option<String>,
}

/// The names and types that an expression outside a query sees.
pub(crate) trait NamedColumns {
    fn columns(&self) -> &[(String, DataType)];

    /// The name by which it can use them as one row.
    fn table(&self) -> Option<&str> {
        None
    }
}

impl<T: AsRef<[(String, DataType)]> + ?Sized> NamedColumns for T {
    fn columns(&self) -> &[(String, DataType)] {
        self.as_ref()
    }
}

/// Those of a table, by position. A dropped one has no name.
pub(crate) struct TableColumns {
    pub(crate) table: String,
    pub(crate) columns: Vec<(String, DataType)>,
}

impl NamedColumns for TableColumns {
    fn columns(&self) -> &[(String, DataType)] {
        &self.columns
    }

    fn table(&self) -> Option<&str> {
        Some(&self.table)
    }
}

impl std::ops::Deref for TableColumns {
    type Target = [(String, DataType)];

    fn deref(&self) -> &Self::Target {
        &self.columns
    }
}

/// A table of a WITH.
#[derive(Clone, Debug)]
pub(crate) struct CommonTableName {
    pub(crate) name: String,
    pub(crate) id: usize,
    pub(crate) columns: Vec<OutputColumn>,
    /// So many of the last columns are [unlisted](ScopeColumn::is_unlisted).
    pub(crate) unlisted: usize,
    /// How many queries lie around the WITH.
    pub(crate) depth: usize,
    /// It is computed again for each row of those, or for each step of a recursion around it.
    pub(crate) varies: bool,
}

impl ScopeColumn {
    pub(super) fn new(
        table: Option<&str>,
        name: String,
        data_type: DataType,
        origin: (u32, i16),
    ) -> Self {
        Self {
            table: table.map(str::to_owned),
            name,
            data_type: data_type.of_column(),
            origin,
            hidden: false,
            is_unlisted: false,
            fits_any_table: false,
            guard: None,
            fields: None,
            place: 0,
            place_in_table: 0,
            is_result: false,
            is_direct: false,
            target: None,
            presence: Presence::Certain,
        }
    }
}

impl Scope {
    pub(crate) fn of_columns(table: Option<&str>, columns: &(impl NamedColumns + ?Sized)) -> Self {
        let column = |(name, data_type): &(String, DataType)| ScopeColumn {
            fits_any_table: table.is_none(),
            ..ScopeColumn::new(table, name.clone(), *data_type, (0, 0))
        };
        let row_of = columns.table().filter(|_| table.is_none()).map(str::to_owned);
        Self { columns: columns.columns().iter().map(column).collect(), view: None, row_of }
    }

    /// Positions of the columns with this name.
    fn find(&self, table: Option<&str>, name: &str) -> Vec<usize> {
        let matches = |column: &ScopeColumn| {
            column.name == name
                && match table {
                    Some(_) => column.fits_any_table || column.table.as_deref() == table,
                    None => !column.hidden,
                }
        };
        let columns = self.columns.iter().enumerate();
        columns.filter(|(_, column)| matches(column)).map(|(position, _)| position).collect()
    }
}

/// Whether it builds a row from its fields, as the name of a table does.
pub(super) fn is_row(expr: &Expr) -> bool {
    match expr {
        Expr::Case { otherwise, .. } => is_row(otherwise),
        expr => matches!(expr, Expr::Record { .. }),
    }
}

impl Binder<'_> {
    /// Binds with these columns at hand, and those of the scopes before around them.
    pub(crate) fn in_scope<T>(
        &mut self,
        columns: Vec<ScopeColumn>,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.with_scope(Scope { columns, ..Scope::default() }, inside)
    }

    pub(super) fn with_scope<T>(
        &mut self,
        scope: Scope,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.scopes.push(scope);
        let result = inside(self);
        self.scopes.pop();
        result
    }

    pub(super) fn identifier(&mut self, names: &[Ident]) -> Result<Typed> {
        let folded: Vec<String> = names.iter().map(folded).collect();
        let (name, table) = match &folded[..] {
            [.., table, name] => (name, Some(table.as_str())),
            [name] => (name, None),
            [] => (&String::new(), None),
        };
        let location = names.first().and_then(|name| self.location(name.span));
        for depth in (0..self.scopes.len()).rev() {
            let found = self.scopes[depth].find(table, name);
            let view = self.scopes[depth].view.as_ref().filter(|_| table.is_none());
            // A joined table has the name, and a view that is written computes a column of it.
            let hides_computed =
                |column| view.is_some_and(|view| column >= view.width && view.has_input(name));
            match found[..] {
                [] => {
                    if let Some(computed) = self.computed_view_column(depth, table, name)? {
                        return Ok(computed);
                    }
                }
                [column] if !hides_computed(column) => {
                    self.note_column_name(names, depth, Some(column));
                    return match self.prefers_variable(&folded)? {
                        true => Ok(self.variable(&folded)?.expect("it was found")),
                        false => Ok(self.column_at(depth, column)),
                    };
                }
                _ => {
                    let message = format!("column reference \"{name}\" is ambiguous");
                    return Err(Error::new(state::AMBIGUOUS_COLUMN, message)
                        .spotted(location)
                        .into());
                }
            }
        }
        if table.is_none()
            && let Some(record) = self.table_row(names)?
        {
            return Ok(record);
        }
        if let Some(variable) = self.variable(&folded)? {
            return Ok(variable);
        }
        if let Some(found) = self.system_column(table, name) {
            return Ok(found);
        }
        if let Some(called) = self.function_of_row(names)? {
            return Ok(called);
        }
        Err(self.missing_column(table, name).spotted(location).into())
    }

    /// `posts.count` means `count(posts)` if the table has no such column. Stored definitions
    /// could not record the call, so they must spell it out.
    fn function_of_row(&mut self, names: &[Ident]) -> Result<Option<Typed>> {
        let [table, function] = names else { return Ok(None) };
        let takes_row = |routine: &Arc<Routine>| routine.inputs().count() == 1;
        let is_known = ["count", "to_json", "to_jsonb", "row_to_json"].contains(&&*function.value)
            || self.context.routines(None, &function.value)?.iter().any(takes_row);
        if !is_known
            || self.is_kept
            || self.takes_notes()
            || self.whole_row(&table.value)?.is_none()
        {
            return Ok(None);
        }
        let row = ExprKind::Column(Name(vec![table.clone()])).into();
        let call = Call::new(Name(vec![function.clone()]), vec![row]);
        match self.expression(&ExprKind::Call(Box::new(call)).into()) {
            Err(Fail::Error(error)) if error.code == state::UNDEFINED_FUNCTION => Ok(None),
            called => called.map(Some),
        }
    }

    pub(super) fn column_at(&mut self, depth: usize, column: usize) -> Typed {
        let ScopeColumn { data_type, origin, guard, .. } = self.scopes[depth].columns[column];
        self.note_column(origin, guard);
        let level = self.scopes.len() - 1 - depth;
        if level == 0 {
            return Typed { expr: Expr::Column(column), data_type };
        }
        self.reach = self.reach.min(depth);
        Typed { expr: Expr::Outer { level, column }, data_type }
    }

    /// A column of the innermost table with this name.
    pub(super) fn column_of_table(&mut self, table: &str, name: &str) -> Option<Typed> {
        let depth = self.depth_of_table(table)?;
        let is_meant = |one: &ScopeColumn| one.table.as_deref() == Some(table) && one.name == name;
        let position =
            self.scopes[depth].columns.iter().position(|one| one.is_direct && is_meant(one))?;
        Some(self.column_at(depth, position))
    }

    pub(super) fn depth_of_table(&self, table: &str) -> Option<usize> {
        self.scopes.iter().rposition(|scope| self.is_table(scope, table))
    }

    /// `SELECT t FROM t`: the row as one value.
    pub(super) fn table_row(&mut self, names: &[Ident]) -> Result<Option<Typed>> {
        let Some(Ident { value: table, .. }) = names.last() else { return Ok(None) };
        let Some(record) = self.whole_row(table)? else { return Ok(None) };
        self.note_column_name(names, self.depth_of_table(table).unwrap_or(0), None);
        Ok(Some(record))
    }

    fn whole_row(&mut self, table: &str) -> Result<Option<Typed>> {
        for depth in (0..self.scopes.len()).rev() {
            if let Some(row) = self.lower_view_row(depth, table)? {
                return Ok(Some(row));
            }
            let Scope { columns, row_of, .. } = &self.scopes[depth];
            let columns = columns.iter().enumerate();
            let mut of_table: Vec<usize> = columns
                .filter(|(_, column)| {
                    column.table.as_deref().or(row_of.as_deref()) == Some(table)
                        && !column.name.is_empty()
                })
                .map(|(position, _)| position)
                .collect();
            of_table.sort_by_key(|&position| self.scopes[depth].columns[position].place_in_table);
            if of_table.is_empty() {
                continue;
            }
            if let [only] = of_table[..]
                && self.scopes[depth].columns[only].is_result
            {
                return Ok(Some(self.column_at(depth, only)));
            }
            let named = |&position: &usize| {
                let column = &self.scopes[depth].columns[position];
                (self.field_name(column), column.data_type)
            };
            let fields: Arc<[(String, DataType)]> = of_table.iter().map(named).collect();
            let kind = self.type_of_row(depth, &of_table, &fields);
            let columns = &self.scopes[depth].columns;
            let is_optional = of_table.iter().all(|at| columns[*at].presence == Presence::Optional);
            let witness = columns.iter().position(|column| {
                column.presence == Presence::Witness && column.table.as_deref() == Some(table)
            });
            // A definition with a whole row follows its table, and so needs none of the columns.
            let values: Vec<Expr> = self.without_notes(|binder| {
                of_table
                    .into_iter()
                    .map(|position| binder.column_at(depth, position).expr)
                    .collect()
            });
            let tested = match witness {
                Some(witness) => vec![self.without_notes(|it| it.column_at(depth, witness).expr)],
                None => values.clone(),
            };
            let record = Expr::Record { fields, values };
            if !is_optional {
                return Ok(Some(Typed::new(record, kind)));
            }
            // A join that found no row has NULL here, and no record of NULLs.
            let nothing = tested.into_iter().map(|value| Expr::IsNull(Box::new(value))).collect();
            let branches = vec![(Expr::And(nothing), Expr::Constant(Datum::Null))];
            let otherwise = Box::new(record);
            return Ok(Some(Typed::new(Expr::Case { branches, otherwise }, kind)));
        }
        Ok(None)
    }

    /// The row of a relation has its own names, whatever the query calls the columns.
    fn field_name(&self, column: &ScopeColumn) -> String {
        let (relation, number) = column.origin;
        let relation = self.context.known_catalog.relation(relation).filter(|_| column.is_direct);
        let own = relation.zip(usize::try_from(number - 1).ok());
        let own = own.and_then(|(relation, position)| relation.columns.get(position));
        own.map_or(&column.name, |own| &own.name).clone()
    }

    /// The type of a relation's rows, if these are its columns. A `record` fits more types: a
    /// parent's, and any that a definition of an earlier release has passed the row as.
    fn type_of_row(&self, depth: usize, columns: &[usize], fields: &[(String, DataType)]) -> u32 {
        let columns = columns.iter().map(|position| &self.scopes[depth].columns[*position]);
        let mut origins = columns.map(|column| column.is_direct.then_some(column.origin.0));
        let origin = origins.next().flatten().filter(|first| origins.all(|it| it == Some(*first)));
        let relation = origin.and_then(|origin| self.context.known_catalog.relation(origin));
        let Some(relation) = relation else { return oid::RECORD };
        let names = relation.live_columns().map(|(_, column)| &column.name);
        let is_whole = names.eq(fields.iter().map(|(name, _)| name));
        let has_parent = relation.partition.is_some() || !relation.parents.is_empty();
        match is_whole && !has_parent && !self.is_kept && self.views == 0 {
            true => row_type(relation.oid),
            false => oid::RECORD,
        }
    }

    fn missing_column(&self, table: Option<&str>, name: &str) -> Error {
        let Some(table) = table else {
            return Error::new(
                state::UNDEFINED_COLUMN,
                format!("column \"{name}\" does not exist"),
            );
        };
        let mut columns = self.scopes.iter().flat_map(|scope| &scope.columns);
        if columns.any(|column| column.table.as_deref() == Some(table)) {
            let message = format!("column {table}.{name} does not exist");
            return Error::new(state::UNDEFINED_COLUMN, message);
        }
        let message = format!("missing FROM-clause entry for table \"{table}\"");
        Error::new(state::UNDEFINED_TABLE, message)
    }
}

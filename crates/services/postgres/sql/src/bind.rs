//! Binder: names and types of a statement become places and functions.
//!
//! Not here: the choice of indexes and the order of joins (`planner`).

mod aggregation;
mod as_of;
pub(crate) mod builtins;
mod collations;
mod data_types;
pub(crate) mod definitions;
mod dependence;
mod expression;
mod from;
mod function_call;
mod indexed;
mod inherited_rows;
mod open_types;
mod operands;
mod operator;
mod optional_rows;
mod overloads;
mod place;
mod policies;
mod privileges;
mod program_call;
mod query;
mod repeated_subqueries;
mod row_comparison;
mod row_locks;
mod scope;
mod search_and_cycle;
mod select;
mod sets;
mod system_columns;
mod variables;
mod writes;

use std::sync::{Arc, OnceLock};

use sql_syntax::session::SessionStatement;
use sql_syntax::tree::{self as ast, Span};
use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, oid};

pub(crate) use self::aggregation::window_frame::check_offset;
pub(crate) use self::collations::warn_of_ignored_collation;
pub(crate) use self::dependence::{Dependence, holds_times};
pub(crate) use self::from::partitioned::{partition_input, partition_rows};
pub(crate) use self::function_call::is_descending;
pub(crate) use self::indexed::{bind_indexes, typed_over};
pub(crate) use self::open_types::is_open;
use self::place::Place;
use self::row_locks::Keys;
pub(crate) use self::scope::TableColumns;
use self::scope::{CommonTableName, NamedColumns, Scope};
pub(crate) use self::select::bare_value;
pub(crate) use self::variables::{Fields, GivenTable, Preferred, Variable, Variables};
pub(crate) use self::writes::column_of;
pub(crate) use self::writes::current_of::position_variable;
pub(crate) use self::writes::target::{accepts_write, is_writable, refuse_wrong_check};
use crate::access::denied;
use crate::catalog::{Catalog, Relation, RelationKind};
use crate::command::Command;
use crate::context::Context;
use crate::context::large_objects::is_own_table;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr, Plan, PlanKind, SystemColumns, WindowCall};
use crate::planner::KeptPlan;

/// An expression with its type.
#[derive(Clone, Debug)]
pub(crate) struct Typed {
    pub(crate) expr: Expr,
    pub(crate) data_type: DataType,
}

impl Typed {
    pub(crate) fn new(expr: Expr, oid: u32) -> Self {
        Self { expr, data_type: DataType::plain(oid) }
    }
}

/// What belongs to one SELECT while it is bound.
#[derive(Default)]
pub(crate) struct Calls {
    /// Those that it calls, in the order of their numbers in its expressions.
    aggregates: Vec<AggregateCall>,
    windows: Vec<WindowCall>,
    sets: Vec<Expr>,
    /// Its position among the scopes, once FROM is bound.
    scope: Option<usize>,
    place: Place,
    /// The level of the ordered-set aggregate that is being bound.
    ordered_set_level: Option<usize>,
    /// The innermost scope of the columns that the current aggregate reads as constants.
    constant_columns: Option<usize>,
    /// `None` if no clause needs to recognise them.
    subqueries: Option<repeated_subqueries::Subqueries>,
    /// The function at hand stands in FROM.
    scanning: bool,
    named_windows: Vec<(String, ast::Window)>,
    /// Tables return the keys of their rows, so that these can be locked.
    with_keys: bool,
    /// Views and subqueries in FROM return the keys of their tables, too.
    keys: Keys,
    locked: row_locks::Locked,
    /// See [`optional_rows::whole_row_names`].
    whole_row_names: Vec<String>,
    /// Columns of a row after grouping, if there was one.
    width: Option<usize>,
    /// Types that the select list is inserted into, which parameters take.
    wanted: Vec<DataType>,
}

pub(crate) struct Binder<'a> {
    pub(crate) context: &'a mut Context,
    /// Types of the parameters; those that are unknown are settled by their use.
    parameters: Vec<DataType>,
    /// The queries around the place at hand, the innermost last.
    scopes: Vec<Scope>,
    common_tables: Vec<CommonTableName>,
    calls: Calls,
    /// Those of the queries around this one, the innermost last.
    outer_calls: Vec<Calls>,
    /// For the next query: see [`Calls::wanted`].
    wanted: Vec<DataType>,
    /// The outermost scope that anything has referred to since this was last set.
    reach: usize,
    /// How often kept rows were referred to.
    kept: std::collections::BTreeMap<usize, usize>,
    next_result: usize,
    uses_catalog: bool,
    has_effects: bool,
    /// What all tables return, for `ctid` and `xmin`.
    system_columns: SystemColumns,
    /// What they would have to return for the names that the statement has used so far.
    wanted_system_columns: SystemColumns,
    /// Steps of the set operations around the query at hand.
    combined: usize,
    views: usize,
    /// How many views the statement has looked into.
    opened_snapshots: usize,
    /// Whether the text stands in the catalog, or will: others run it with their own rights.
    is_kept: bool,
    /// The definition that `notes` are for was not stored before.
    is_new_definition: bool,
    notes: definitions::Notes,
    checks: privileges::Checks,
    /// Those of the program that the statement belongs to.
    variables: Option<Arc<Variables>>,
    /// Whether functions of users are called that may write.
    calls_programs: bool,
    /// What the function in FROM returns, as its alias says.
    wanted_fields: Option<Fields>,
    /// See [`Plan::keyed_tables`].
    keyed_tables: Vec<u32>,
    /// Where the one `AS OF SYSTEM TIME` stands that the session obeys.
    as_of: Option<sql_syntax::tree::Span>,
}

/// Plans a statement that [`Command::is_planned`].
pub(crate) fn plan(
    context: &mut Context,
    command: &Command,
    parameters: &[DataType],
) -> Result<Plan> {
    let parameters = parameters.to_vec();
    let as_of = command.as_of().map(|time| time.span);
    let bind = |context: &mut Context| {
        plan_by(Binder { as_of, ..Binder::new(context, parameters) }, command)
    };
    let (plan, resolved) = context.resolving(bind);
    Ok(Plan { resolved, is_of_past: as_of.is_some(), ..plan? })
}

/// Plans a statement of a program.
pub(crate) fn plan_with(
    context: &mut Context,
    statement: &Command,
    variables: Arc<Variables>,
) -> Result<Plan> {
    plan_within(context, statement, variables, 0)
}

/// The same for one that becomes a part of another plan. Its results get numbers behind `last_id`.
pub(crate) fn plan_within(
    context: &mut Context,
    statement: &Command,
    variables: Arc<Variables>,
    last_id: usize,
) -> Result<Plan> {
    let bind = |context: &mut Context| {
        plan_by(
            Binder { next_result: last_id, ..Binder::of_program(context, variables) },
            statement,
        )
    };
    let (plan, resolved) = context.resolving(bind);
    Ok(Plan { resolved, ..plan? })
}

fn plan_by(binder: Binder<'_>, command: &Command) -> Result<Plan> {
    let (mut binder, (kind, columns)) = binder.with_system_columns(|it| it.command(command))?;
    if let Some(position) = binder.parameters.iter().position(|kind| kind.oid == oid::UNKNOWN) {
        // PostgreSQL takes a text where nothing tells the type, unless it was never named.
        let _ = position;
        binder.parameters.iter_mut().filter(|kind| kind.oid == oid::UNKNOWN).for_each(|kind| {
            *kind = DataType::TEXT;
        });
    }
    Ok(Plan {
        is_of_past: false,
        parameters: binder.parameters,
        columns,
        keyed_tables: binder.keyed_tables,
        uses_catalog: binder.uses_catalog,
        resolved: Arc::default(),
        calls_programs: binder.calls_programs,
        kind: Box::new(kind),
        kept: KeptPlan::default(),
        description: OnceLock::new(),
    })
}

/// Binds the query of a COPY or of `create table as`, which may name `ctid` and `xmin`.
pub(crate) fn query_with_keys(context: &mut Context, query: &ast::Query) -> Result<query::Bound> {
    let (parameters, variables) =
        (context.statement.run.parameter_types(), context.statement.run.variables.clone());
    let command = context.statement.run.command.as_ref();
    let as_of = command.and_then(|statement| statement.command.as_of()).map(|time| time.span);
    let binder = match variables {
        Some(variables) => Binder::of_program(context, variables),
        None => Binder { as_of, ..Binder::new(context, parameters) },
    };
    Ok(binder.with_system_columns(|it| it.settled_query(query))?.1)
}

/// Binds an expression of a program that needs no query.
pub(crate) fn value_with(
    context: &mut Context,
    expr: &ast::Expr,
    variables: Arc<Variables>,
) -> Result<Typed> {
    let mut binder = Binder::of_program(context, variables);
    binder.at(Place::Other("an expression"), |binder| {
        binder.in_scope(Vec::new(), |binder| binder.expression(expr))
    })
}

/// The type that a name stands for, with its domain.
pub(crate) fn data_type(context: &mut Context, name: &ast::TypeName) -> Result<DataType> {
    let (data_type, domain) = Binder::new(context, Vec::new()).type_with_domain(name)?;
    Ok(data_type.in_domain(domain))
}

/// Binds an expression over the columns of a table, such as a CHECK.
pub(crate) fn bind_over(
    context: &mut Context,
    expr: &ast::Expr,
    columns: &(impl NamedColumns + ?Sized),
    data_type: DataType,
) -> Result<Expr> {
    let mut binder = Binder::of_kept(context);
    binder.scopes.push(Scope::of_columns(None, columns));
    let typed = binder.expression(expr)?;
    let target = if data_type.oid == oid::ANY { typed.data_type } else { data_type };
    binder.coerce(typed, target, Strictness::Assignment)
}

/// Binds the condition of COPY FROM, over a row that is not written yet.
pub(crate) fn copy_condition(
    context: &mut Context,
    expr: &ast::Expr,
    table: &Relation,
) -> Result<Expr> {
    let mut binder = Binder::new(context, Vec::new());
    binder.scopes.push(Scope::of_columns(Some(&table.name), &crate::write::named_columns(table)));
    let condition = binder.condition(expr, "WHERE")?;
    if condition.has_subquery() {
        let message = "cannot use subquery in COPY FROM WHERE condition";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let is_generated = |at: usize| table.columns.get(at).is_some_and(|column| column.generated);
    if condition.columns().into_iter().any(is_generated) {
        let message = "generated columns are not supported in COPY FROM WHERE conditions";
        return refuse(state::INVALID_COLUMN_REFERENCE, message);
    }
    Ok(condition)
}

/// Binds the condition of a trigger, over the old row and then the new one.
pub(crate) fn trigger_condition(
    context: &mut Context,
    expr: &ast::Expr,
    columns: &[(String, DataType)],
) -> Result<Expr> {
    let mut binder = Binder::of_kept(context);
    let mut scope = Scope::of_columns(Some("old"), columns);
    scope.columns.extend(Scope::of_columns(Some("new"), columns).columns);
    binder.scopes.push(scope);
    binder.condition(expr, "WHEN")
}

impl<'a> Binder<'a> {
    pub(crate) fn new(context: &'a mut Context, parameters: Vec<DataType>) -> Self {
        Self {
            context,
            parameters,
            wanted: Vec::new(),
            scopes: Vec::new(),
            common_tables: Vec::new(),
            calls: Calls { place: Place::ALONE, ..Calls::default() },
            outer_calls: Vec::new(),
            reach: usize::MAX,
            kept: std::collections::BTreeMap::new(),
            next_result: 0,
            uses_catalog: false,
            has_effects: false,
            system_columns: SystemColumns::Omitted,
            wanted_system_columns: SystemColumns::Omitted,
            combined: 0,
            views: 0,
            opened_snapshots: 0,
            is_kept: false,
            is_new_definition: false,
            notes: definitions::Notes::default(),
            checks: privileges::Checks::default(),
            variables: None,
            calls_programs: false,
            wanted_fields: None,
            keyed_tables: Vec::new(),
            as_of: None,
        }
    }

    /// For the text of a view, default, check or index.
    pub(crate) fn of_kept(context: &'a mut Context) -> Self {
        Self { is_kept: true, ..Self::new(context, Vec::new()) }
    }

    fn command(&mut self, command: &Command) -> Result<(PlanKind, writes::Columns)> {
        let bound = match command {
            Command::Query(query) => self.statement(query)?,
            Command::Session(SessionStatement::Call(call)) => self.procedure(call)?,
            _ => return refuse(state::SYNTAX_ERROR, "this statement has no plan"),
        };
        self.check_used_columns().map(|()| bound)
    }

    fn take_result_id(&mut self) -> usize {
        self.next_result += 1;
        self.next_result
    }

    pub(crate) fn catalog(&mut self) -> Result<Arc<Catalog>> {
        self.uses_catalog = true;
        self.context.catalog()
    }

    /// Binds what stands at a place that allows other calls.
    fn at<T>(&mut self, place: Place, inside: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = std::mem::replace(&mut self.calls.place, place);
        let result = inside(self);
        self.calls.place = outer;
        result
    }

    /// Finds a table or view that the client has created.
    pub(crate) fn relation(&mut self, name: &ast::Name) -> Result<Arc<Relation>> {
        names::refuse_other_database(name, &self.context.database)?;
        let (schema, table) = names::qualified(name)?;
        let catalog = self.catalog()?;
        let parts: Vec<&str> = schema.as_deref().into_iter().chain([table.as_str()]).collect();
        if let Some(schema) = schema.as_ref().and_then(|schema| catalog.schema_named(schema))
            && self.checks_schemas()
        {
            self.context.require_on_schema(crate::access::Privileges::USAGE, schema)?;
        }
        let found = catalog.find_relation(&parts, &self.context.usable_path()?);
        match found.and_then(|oid| catalog.relation(oid)) {
            Some(relation) if is_own_table(relation) && !self.context.roles.is_server => {
                Err(denied(relation.securable()).into())
            }
            Some(relation) => {
                self.context.check_past(&[relation.oid])?;
                self.context.check_revocations(&[relation.oid], false)?;
                // No statement writes to one, and a refresh lets its readers pass.
                if relation.kind != RelationKind::MaterializedView {
                    self.context.note_resolved(relation.oid);
                }
                Ok(relation.clone())
            }
            None if found.is_some_and(|oid| oid < oid::FIRST_USER) => {
                Err(Error::unsupported(format!("This statement on the catalog {table}")).into())
            }
            None => Err(missing_relation(&parts).spotted(self.location(name.span())).into()),
        }
    }

    pub(crate) fn table(&mut self, name: &ast::Name) -> Result<Arc<Relation>> {
        let relation = self.relation(name)?;
        if relation.kind != RelationKind::Table {
            let message = format!("\"{}\" is not a table", relation.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        Ok(relation)
    }

    /// Where something is written; unknown for what stands in a view.
    fn location(&self, written: Span) -> Option<u32> {
        written.location().filter(|_| self.views == 0)
    }
}

pub(crate) fn missing_relation(parts: &[&str]) -> Error {
    let message = format!("relation \"{}\" does not exist", parts.join("."));
    Error::new(state::UNDEFINED_TABLE, message)
}

//! Target: the table that a statement writes, by its own name or through a simple view.

use std::sync::Arc;

use sql_syntax::tree::{
    self as ast, Alias, Expr as Ast, ExprKind, FromItem, Ident, Name, QueryBody, SelectItem,
};
use sql_types::error::{Error, state};
use sql_types::value::datum::Datum;

use super::column_of;
use super::target_access::TargetAccess;
use super::view_layers::{ViewLayer, ViewScope};
use crate::access::PolicyCommand;
use crate::bind::Binder;
use crate::bind::from::{Source, table_columns};
use crate::bind::place::Place;
use crate::bind::privileges::Reached;
use crate::bind::scope::{Scope, ScopeColumn};
use crate::bind::system_columns::is_xmin;
use crate::catalog::{Relation, RelationKind, Trigger, TriggerEvent, stored_text};
use crate::context::Context;
use crate::names::folded;
use crate::outcome::{Fail, Result, refuse};
use crate::plan::{Expr, Node, RowCheck};
use crate::write::TableWriter;

pub(in crate::bind) struct Target {
    pub(in crate::bind) table: Arc<Relation>,
    /// What the statement calls it.
    pub(in crate::bind) name: String,
    /// `insert into`, `update` or `delete from`.
    action: &'static str,
    /// The table, as the statement or the innermost view names it.
    base: ast::Relation,
    /// The columns of the view, if it is one.
    columns: Option<Columns>,
    outermost_view: Option<Arc<ViewLayer>>,
    /// Which rows the views have, the innermost first.
    conditions: Vec<ViewCondition>,
    /// For each view with `security_barrier`, how many of the conditions it protects.
    barriers: Vec<usize>,
    pub(in crate::bind) access: TargetAccess,
}

struct ViewCondition {
    layer: Arc<ViewLayer>,
    condition: Ast,
    /// WITH CHECK OPTION: new rows have to be among them.
    is_checked: bool,
}

/// What messages call the action of a MERGE.
pub(super) const MERGE: &str = "merge into";

/// Before its value in a view's settings.
const CHECK_OPTION: &str = "check_option=";

const SEVERAL: &str =
    "Views that do not select from a single table or view are not automatically updatable.";

/// Names of columns, and their places in the table. Others are computed.
pub(in crate::bind) type Columns = Vec<(String, Option<usize>)>;

/// The parts of a view that has one table's rows as they are.
struct Simple {
    table: ast::Relation,
    alias: String,
    /// What it calls the first columns of the table: `FROM t AS u (a, b)`.
    column_aliases: Vec<String>,
    items: Vec<SelectItem>,
    condition: Option<Ast>,
}

impl Target {
    fn of(reached: Reached, written: &ast::Relation, action: &'static str) -> Self {
        let (table, access) = (reached.relation.clone(), TargetAccess::new(reached));
        let (name, base) = (table.name.clone(), written.clone());
        Self {
            table,
            name,
            action,
            base,
            columns: None,
            outermost_view: None,
            conditions: Vec::new(),
            barriers: Vec::new(),
            access,
        }
    }

    /// The table or view that the statement names.
    pub(super) fn relation(&self) -> &Relation {
        self.outermost_view.as_ref().map_or(&self.table, |layer| &layer.view)
    }

    /// What the clauses of a statement call it.
    pub(in crate::bind) fn alias(&self, written: &ast::Target) -> String {
        written.alias.as_ref().map_or_else(|| self.name.clone(), folded)
    }

    pub(in crate::bind) fn column(&self, name: &str) -> Result<usize> {
        let Some(columns) = &self.columns else { return column_of(&self.table, name) };
        match columns.iter().find(|(known, _)| known == name) {
            Some((_, Some(place))) => Ok(*place),
            Some((_, None)) => {
                let message =
                    format!("cannot {} column \"{name}\" of view \"{}\"", self.action, self.name);
                let detail = "View columns that are not columns of their base relation are not \
                              updatable.";
                Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).detail(detail).into())
            }
            None => {
                let message =
                    format!("column \"{name}\" of relation \"{}\" does not exist", self.name);
                refuse(state::UNDEFINED_COLUMN, message)
            }
        }
    }

    /// The columns that an INSERT without names means.
    pub(in crate::bind) fn all_columns(&self) -> Result<Vec<usize>> {
        match &self.columns {
            None => Ok(self.table.live_columns().map(|(place, _)| place).collect()),
            Some(columns) => columns.iter().map(|(name, _)| self.column(name)).collect(),
        }
    }

    /// The table's columns as the statement calls them. What is joined with them stays.
    pub(in crate::bind) fn named(
        &self,
        mut columns: Vec<ScopeColumn>,
        alias: &str,
    ) -> Vec<ScopeColumn> {
        self.access.guard(&mut columns);
        let named = self.relation().oid;
        columns.iter_mut().take(self.table.columns.len()).for_each(|it| it.target = Some(named));
        match &self.columns {
            None => columns,
            Some(names) => renamed(columns, self.table.columns.len(), names, alias),
        }
    }

    /// What lets the statement name the columns that its view computes or repeats. `columns` are
    /// those of the statement's scope, which begin with the table's.
    fn view_scope(&self, columns: &[ScopeColumn], alias: &str) -> Option<ViewScope> {
        let (inputs, below) = (self.columns.as_ref()?, self.outermost_view.as_ref()?);
        let width = self.table.columns.len();
        let is_named = |name: &String| columns[..width].iter().any(|column| column.name == *name);
        if inputs.iter().all(|(name, _)| is_named(name)) {
            return None;
        }
        let layer = ViewLayer {
            view: below.view.clone(),
            source: self.access.views.last()?.0.clone(),
            alias: alias.to_owned(),
            inputs: inputs.clone(),
            outputs: Vec::new(),
            below: Some(below.clone()),
        };
        // A view sees the system columns of its table, and nothing of the joined tables.
        let is_own = |it: &&ScopeColumn| it.origin.0 == self.table.oid && it.origin.1 < 0;
        let mut table_columns = table_columns(&self.table, alias);
        table_columns.extend(columns[width..].iter().take_while(is_own).cloned());
        let (target_guards, read_guard) =
            (self.access.all_guards().collect(), self.access.read_guard);
        Some(ViewScope { layer: Arc::new(layer), table_columns, width, target_guards, read_guard })
    }

    /// The scope of the statement's clauses.
    pub(in crate::bind) fn scope(&self, columns: Vec<ScopeColumn>, written: &ast::Target) -> Scope {
        let view = self.view_scope(&columns, &self.alias(written));
        Scope { columns, view, row_of: None }
    }
}

/// Gives columns of a table the names and the order that a view has for them.
pub(in crate::bind) fn renamed(
    columns: Vec<ScopeColumn>,
    width: usize,
    names: &Columns,
    alias: &str,
) -> Vec<ScopeColumn> {
    let mut shown: Vec<(usize, &String)> = Vec::new();
    for (name, at) in names {
        if let Some(at) = at
            && !shown.iter().any(|(known, _)| known == at)
        {
            shown.push((*at, name));
        }
    }
    let rename = |(position, column): (usize, ScopeColumn)| {
        if is_xmin(&column) {
            return ScopeColumn { table: Some(alias.to_owned()), ..column };
        }
        if position >= width {
            return column;
        }
        let Some(place) = shown.iter().position(|(at, _)| *at == position) else {
            return ScopeColumn { table: None, name: String::new(), hidden: true, ..column };
        };
        let (table, name) = (Some(alias.to_owned()), shown[place].1.clone());
        ScopeColumn { table, name, place, place_in_table: place, ..column }
    };
    columns.into_iter().enumerate().map(rename).collect()
}

/// What the view shows of its one table, or why it is not that simple.
fn simple(view: &Relation) -> Result<std::result::Result<Simple, &'static str>> {
    let query = stored_text::query(view.query.as_deref().unwrap_or_default())?;
    if query.with.is_some() {
        return Ok(Err("Views containing WITH are not automatically updatable."));
    }
    if query.limit.is_some() || query.offset.is_some() {
        return Ok(Err("Views containing LIMIT or OFFSET are not automatically updatable."));
    }
    let QueryBody::Select(select) = query.body else {
        let reason =
            "Views containing UNION, INTERSECT, or EXCEPT are not automatically updatable.";
        return Ok(Err(reason));
    };
    if select.distinct.is_some() {
        return Ok(Err("Views containing DISTINCT are not automatically updatable."));
    }
    if !select.group_by.is_empty() {
        return Ok(Err("Views containing GROUP BY are not automatically updatable."));
    }
    if select.having.is_some() {
        return Ok(Err("Views containing HAVING are not automatically updatable."));
    }
    let [FromItem::Table { relation, alias, sample }] = &select.from[..] else {
        return Ok(Err(SEVERAL));
    };
    if sample.is_some() {
        return Ok(Err("Views containing TABLESAMPLE are not automatically updatable."));
    }
    Ok(Ok(Simple {
        column_aliases: alias.iter().flat_map(|alias| &alias.columns).map(folded).collect(),
        table: relation.clone(),
        alias: alias.as_ref().map_or(relation.name.last(), |alias| &alias.name.value).to_owned(),
        items: select.items,
        condition: select.filter,
    }))
}

/// Whether statements may write through this view.
pub(crate) fn is_writable(view: &Relation) -> bool {
    view.kind == RelationKind::View
        && (!view.triggers.is_empty() || matches!(simple(view), Ok(Ok(_))))
}

/// Whether a statement of this kind can change the relation, or one column, given the privileges.
pub(crate) fn accepts_write(
    context: &mut Context,
    relation: &Relation,
    event: TriggerEvent,
    column: Option<usize>,
    with_triggers: bool,
) -> Result<bool> {
    if relation.kind != RelationKind::View {
        return Ok(relation.kind == RelationKind::Table);
    }
    let action = match event {
        TriggerEvent::Insert => "insert into",
        TriggerEvent::Update => "update",
        _ => "delete from",
    };
    let catalog = context.catalog()?;
    let name = Name::new(&[catalog.schema_name(relation.schema), &relation.name]);
    let name = ast::Relation { name, only: false };
    let target = match context
        .describing(|it| Binder::new(it, Vec::new()).target_behind(&name, action))
    {
        Err(Fail::Error(error)) if matches!(&error.code.0[..2], "42" | "55") => return Ok(false),
        target => target?,
    };
    let has_column = target.columns.as_ref().is_none_or(|columns| match column {
        Some(column) => matches!(columns.get(column), Some((_, Some(_)))),
        None => event == TriggerEvent::Delete || columns.iter().any(|(_, at)| at.is_some()),
    });
    Ok(has_column && (with_triggers || !target.table.is_view()))
}

/// Refuses WITH CHECK OPTION for views that cannot be written to.
pub(crate) fn refuse_wrong_check(view: &Relation) -> Result<()> {
    let option = view.options.iter().find_map(|one| one.strip_prefix(CHECK_OPTION));
    let Some(option) = option else { return Ok(()) };
    if !["local", "cascaded"].contains(&option) {
        let message = format!("invalid value for enum option \"check_option\": {option}");
        let detail = "Valid values are \"local\" and \"cascaded\".";
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message).detail(detail).into());
    }
    let Err(reason) = simple(view)? else { return Ok(()) };
    let message = "WITH CHECK OPTION is supported only on automatically updatable views";
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(reason).into())
}

/// Whether each row is one of the table: functions may count rows, or return several.
fn keeps_rows(node: &Node) -> bool {
    match node {
        Node::Project { input, .. } | Node::Filter { input, .. } | Node::Sort { input, .. } => {
            keeps_rows(input)
        }
        Node::Scan(_) | Node::Append(_) => true,
        _ => false,
    }
}

/// The columns of a view, by what those of its table are called.
fn columns(view: &Relation, outputs: &[Ast], known: &Columns) -> Columns {
    let place = |value: &Ast| {
        let ExprKind::Column(name) = &value.kind else { return None };
        known.iter().find(|(known, _)| known == name.last())?.1
    };
    view.columns.iter().map(|column| column.name.clone()).zip(outputs.iter().map(place)).collect()
}

impl Binder<'_> {
    pub(in crate::bind) fn target(
        &mut self,
        written: &ast::Target,
        action: &'static str,
    ) -> Result<Target> {
        let mut target = self.target_behind(&written.relation, action)?;
        self.note_target(&written.relation.name, target.relation());
        let reads = std::mem::take(&mut self.checks.reads_target);
        target.access.is_blind = matches!(action, "update" | "delete from") && !reads;
        self.prepare_guards(&mut target.access)?;
        Ok(target)
    }

    /// Binds with the name of a table as a view has stored it.
    fn within_view<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        self.views += 1;
        let result = inside(self);
        self.views -= 1;
        result
    }

    fn is_updatable(&mut self, view: &Relation) -> Result<bool> {
        let outer = std::mem::replace(&mut self.context.roles.only_describes, true);
        let rows = self.view_rows(view);
        self.context.roles.only_describes = outer;
        Ok(keeps_rows(&rows?))
    }

    fn target_behind(&mut self, written: &ast::Relation, action: &'static str) -> Result<Target> {
        let relation = self.relation(&written.name)?;
        let reached = self.reach(&relation)?;
        if relation.kind == RelationKind::MaterializedView {
            let message = format!("cannot change materialized view \"{}\"", relation.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        if relation.kind != RelationKind::View {
            return self.table(&written.name).map(|_| Target::of(reached, written, action));
        }
        let event = match action {
            "insert into" => TriggerEvent::Insert,
            "update" => TriggerEvent::Update,
            _ => TriggerEvent::Delete,
        };
        let mut instead = relation.triggers.iter().filter(|trigger| !trigger.disabled);
        let fires = |trigger: &Trigger| match action {
            MERGE => trigger.is_instead,
            _ => trigger.events.contains(&event),
        };
        if instead.any(fires) {
            return Ok(Target::of(reached, written, action));
        }
        crate::catalog::shared_names::check_shared_names(&self.context.known_catalog, &relation)?;
        let mut view = simple(&relation)?;
        if view.is_ok() && !self.is_updatable(&relation)? {
            view = Err("Views that return aggregate functions are not automatically updatable.");
        }
        let view = view.map_err(|reason| {
            let message = format!("cannot {action} view \"{}\"", relation.name);
            Error::new(state::NOT_IN_PREREQUISITE_STATE, message).detail(reason)
        })?;
        let inner = |it: &mut Self| it.within_view(|it| it.target_behind(&view.table, action));
        let mut target = self.within(&relation, inner)?;
        let mut known = target.columns.take().unwrap_or_else(|| {
            let columns = target.table.live_columns();
            columns.map(|(place, column)| (column.name.clone(), Some(place))).collect()
        });
        for ((name, _), alias) in known.iter_mut().zip(view.column_aliases) {
            *name = alias;
        }
        let source = target.access.views.last().map_or(&target.access.table, |(view, _)| view);
        let mut layer = ViewLayer {
            view: relation.clone(),
            source: source.clone(),
            alias: view.alias,
            inputs: known,
            outputs: Vec::new(),
            below: target.outermost_view.take(),
        };
        layer.outputs = self.within(&relation, |it| it.view_outputs(&layer, view.items))?;
        let shown = target.columns.insert(columns(&relation, &layer.outputs, &layer.inputs));
        target.access.views.push((reached, shown.iter().map(|(_, place)| *place).collect()));
        let layer = target.outermost_view.insert(Arc::new(layer)).clone();
        let option = relation.options.iter().find_map(|one| one.strip_prefix(CHECK_OPTION));
        if option == Some("cascaded") {
            target.conditions.iter_mut().for_each(|inner| inner.is_checked = true);
        }
        if let Some(condition) = view.condition {
            let is_checked = option.is_some();
            target.conditions.push(ViewCondition { layer, condition, is_checked });
        }
        if relation.has_option("security_barrier") {
            target.barriers.push(target.conditions.len());
        }
        target.name.clone_from(&relation.name);
        Ok(target)
    }

    /// The rows that a statement may change, with their keys.
    pub(in crate::bind) fn rows_of(
        &mut self,
        target: &Target,
        written: &ast::Target,
    ) -> Result<Source> {
        let alias = target.alias(written);
        let relation = target.base.clone();
        let from = FromItem::Table { relation, alias: Some(plain_alias(&alias)), sample: None };
        let mut source = self.without_notes(|it| it.permitted_rows(target, &from))?;
        let protected = |node: Node, conditions: usize| {
            if target.barriers.contains(&conditions) { node.behind_barrier() } else { node }
        };
        for (below, one) in target.conditions.iter().enumerate() {
            let condition = self.view_filter(target, one, source.columns.clone())?;
            source.node = protected(source.node, below).filtered(condition);
        }
        source.node = protected(source.node, target.conditions.len());
        source.columns = target.named(source.columns, &alias);
        Ok(source)
    }

    /// The rows of the target's table that its policies show. `from` names that table.
    fn permitted_rows(&mut self, target: &Target, from: &FromItem) -> Result<Source> {
        let command = match target.action {
            "update" => PolicyCommand::Update,
            "delete from" => PolicyCommand::Delete,
            _ => PolicyCommand::Select,
        };
        self.checks.target = Some((target.access.table.clone(), target.access.clauses(command)));
        let tables = std::mem::take(&mut self.common_tables);
        let source = self.within_view(|binder| {
            if target.table.is_view() {
                return binder.view_rows_with_keys(from);
            }
            binder.calls.with_keys = true;
            let source = binder.from(std::slice::from_ref(from));
            binder.calls.with_keys = false;
            source
        });
        self.common_tables = tables;
        if source.is_ok() && self.checks.target.take().is_some() {
            return Err(Error::unsupported("Writing to anything but a table").into());
        }
        source
    }

    fn view_condition(
        &mut self,
        target: &Target,
        one: &ViewCondition,
        columns: Vec<ScopeColumn>,
    ) -> Result<Expr> {
        let (layer, width) = (one.layer.clone(), target.table.columns.len());
        let target_guards = target.access.all_guards().collect();
        let view =
            ViewScope { layer, table_columns: columns, width, target_guards, read_guard: None };
        let scope = self.view_scope(view);
        self.scopes.push(scope);
        // The view's author wrote it: it has no effects, and sees nothing of the statement.
        let is_kept = std::mem::replace(&mut self.is_kept, true);
        let tables = std::mem::take(&mut self.common_tables);
        let condition = self.within(&one.layer.view, |it| it.condition(&one.condition, "WHERE"));
        self.scopes.pop();
        (self.is_kept, self.common_tables) = (is_kept, tables);
        condition
    }

    /// A view's condition for a place that is planned, and so can have subqueries.
    fn view_filter(
        &mut self,
        target: &Target,
        one: &ViewCondition,
        columns: Vec<ScopeColumn>,
    ) -> Result<Expr> {
        self.in_stored_text(|binder| {
            binder.calls.place = Place::Other("WHERE");
            binder.view_condition(target, one, columns)
        })
    }

    /// Rejects an old row that the target's views hide. ON CONFLICT finds rows past the views.
    pub(in crate::bind) fn visibility_checks(&mut self, target: &Target) -> Result<Vec<RowCheck>> {
        let check = |one: &ViewCondition| {
            let columns = table_columns(&target.table, &one.layer.alias);
            let condition = self.view_filter(target, one, columns)?;
            let view = &one.layer.view.name;
            let message = format!("conflicting row is not visible through view \"{view}\"");
            let violation = Error::new(state::NOT_IN_PREREQUISITE_STATE, message);
            Ok(RowCheck { condition, violation })
        };
        target.conditions.iter().map(check).collect()
    }

    /// Writes to the target's table, and checks what its views want of new rows.
    pub(in crate::bind) fn writer(&mut self, target: &Target) -> Result<TableWriter> {
        let table = &target.table;
        let mut writer = TableWriter::new(self.context, table)?;
        for one in target.conditions.iter().filter(|one| one.is_checked) {
            if table.partitioning.is_some() {
                let what = "Writing through WITH CHECK OPTION to a partitioned table";
                return Err(Error::unsupported(what).into());
            }
            let columns = table_columns(table, &one.layer.alias);
            let condition = self.view_condition(target, one, columns)?;
            writer.views.push((one.layer.view.name.clone(), condition));
        }
        Ok(writer)
    }
}

impl Binder<'_> {
    /// The rows of a view whose triggers write. Their keys are empty.
    fn view_rows_with_keys(&mut self, from: &FromItem) -> Result<Source> {
        let mut source = self.from(std::slice::from_ref(from))?;
        let mut values: Vec<Expr> = (0..source.columns.len()).map(Expr::Column).collect();
        values.push(Expr::Constant(Datum::Bytes(Arc::from([]))));
        source.node = Node::Project { input: Arc::new(source.node), values };
        let mut key = source.columns[0].clone();
        (key.name, key.hidden, key.origin) = (String::new(), true, (0, 0));
        source.columns.push(key);
        Ok(source)
    }
}

pub(in crate::bind) fn plain_alias(name: &str) -> Alias {
    Alias { name: Ident::new(name), columns: Vec::new() }
}

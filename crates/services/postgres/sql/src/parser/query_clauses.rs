//! Query clauses: rejects what `sqlparser` reads in queries and writes, and the binder would drop.
//!
//! `sqlparser` accepts clauses of many dialects. Each pattern here names all fields of its node, so
//! a new field fails to compile. A field that is matched with `_` is read by the binder, or only
//! records spelling, unless a comment says otherwise. The binder calls these checks for each node
//! that it visits. Not here: other statements (`statement_clauses`).

use sql_types::error::{Error, state};
use sqlparser::ast::{
    CeilFloorKind, Cte, DateTimeField, Delete, Expr, Fetch, FromTable, Function, FunctionArguments,
    GroupByExpr, Insert, LimitClause, Merge, MergeAction, MergeClause, MergeInsertExpr,
    MergeInsertKind, MergeUpdateExpr, NullTreatment, OrderBy, OrderByExpr, OrderByOptions,
    OrderBySort, OutputClause, Query, Select, SelectFlavor, SelectItem, SetExpr, SetQuantifier,
    TableAlias, TableFactor, TableFunctionArgs, Update, WildcardAdditionalOptions,
};

use crate::names;

/// Fails with the name of the first clause that is present.
pub(super) fn reject(clauses: &[(bool, &str)]) -> Result<(), Error> {
    match clauses.iter().find(|(is_present, _)| *is_present) {
        Some((_, clause)) => Err(foreign(clause)),
        None => Ok(()),
    }
}

/// The error for syntax of another dialect.
pub(crate) fn foreign(clause: &str) -> Error {
    Error::new(state::SYNTAX_ERROR, format!("{clause} is not valid in PostgreSQL"))
}

pub(crate) fn query(query: &Query) -> Result<(), Error> {
    let Query {
        with,
        body,
        order_by,
        limit_clause,
        fetch,
        locks,
        for_clause,
        settings,
        format_clause,
        pipe_operators,
    } = query;
    for table in with.iter().flat_map(|with| &with.cte_tables) {
        let Cte { alias, query: _, from, materialized: _, closing_paren_token: _ } = table;
        reject(&[(from.is_some(), "FROM after a WITH query")])?;
        table_alias(Some(alias))?;
    }
    if let Some(OrderBy { kind: _, interpolate }) = order_by {
        reject(&[(interpolate.is_some(), "INTERPOLATE")])?;
    }
    let has_limit = match limit_clause {
        Some(LimitClause::LimitOffset { limit, offset: _, limit_by }) => {
            reject(&[(!limit_by.is_empty(), "LIMIT … BY")])?;
            limit.is_some()
        }
        Some(LimitClause::OffsetCommaLimit { offset: _, limit: _ }) => true,
        None => false,
    };
    if let Some(Fetch { with_ties: _, percent, quantity: _ }) = fetch {
        reject(&[(*percent, "FETCH … PERCENT"), (has_limit, "LIMIT together with FETCH")])?;
    }
    let writes = matches!(
        **body,
        SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_)
    );
    let has_tail =
        order_by.is_some() || limit_clause.is_some() || fetch.is_some() || !locks.is_empty();
    reject(&[
        (writes && has_tail, "ORDER BY, LIMIT or FOR UPDATE after a write"),
        (for_clause.is_some(), "FOR XML, FOR JSON or FOR BROWSE"),
        (settings.is_some(), "SETTINGS"),
        (format_clause.is_some(), "FORMAT"),
        (!pipe_operators.is_empty(), "the operator |>"),
    ])
}

pub(crate) fn set_quantifier(quantifier: SetQuantifier) -> Result<(), Error> {
    match quantifier {
        SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None => Ok(()),
        SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName => {
            Err(foreign("BY NAME"))
        }
    }
}

pub(crate) fn select(select: &Select) -> Result<(), Error> {
    let Select {
        select_token: _,
        // Comments, as in PostgreSQL.
        optimizer_hints: _,
        distinct: _,
        select_modifiers,
        top,
        top_before_distinct: _,
        projection: _,
        exclude,
        into: _,
        from: _,
        lateral_views,
        prewhere,
        selection: _,
        connect_by,
        group_by,
        cluster_by,
        distribute_by,
        sort_by,
        having: _,
        named_window: _,
        qualify,
        window_before_qualify: _,
        value_table_mode,
        flavor,
    } = select;
    let (GroupByExpr::All(modifiers) | GroupByExpr::Expressions(_, modifiers)) = group_by;
    reject(&[
        (select_modifiers.is_some(), "this modifier of SELECT"),
        (top.is_some(), "TOP"),
        (exclude.is_some(), "EXCLUDE in a select list"),
        (!lateral_views.is_empty(), "LATERAL VIEW"),
        (prewhere.is_some(), "PREWHERE"),
        (!connect_by.is_empty(), "CONNECT BY"),
        (!modifiers.is_empty(), "a modifier after the list of GROUP BY"),
        (!cluster_by.is_empty(), "CLUSTER BY"),
        (!distribute_by.is_empty(), "DISTRIBUTE BY"),
        (!sort_by.is_empty(), "SORT BY"),
        (qualify.is_some(), "QUALIFY"),
        (value_table_mode.is_some(), "SELECT AS"),
        (*flavor != SelectFlavor::Standard, "FROM before SELECT"),
    ])
}

pub(crate) fn select_item(item: &SelectItem) -> Result<(), Error> {
    let (SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options)) = item else {
        return Ok(());
    };
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude,
        opt_except,
        opt_replace,
        opt_rename,
        // PostgreSQL ignores it, too.
        opt_alias: _,
    } = options;
    reject(&[
        (opt_ilike.is_some(), "* ILIKE"),
        (opt_exclude.is_some(), "* EXCLUDE"),
        (opt_except.is_some(), "* EXCEPT"),
        (opt_replace.is_some(), "* REPLACE"),
        (opt_rename.is_some(), "* RENAME"),
    ])
}

pub(crate) fn table_factor(factor: &TableFactor) -> Result<(), Error> {
    let alias = match factor {
        TableFactor::Table {
            name: _,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path,
            sample,
            // Hints for a planner change no result.
            index_directives: _,
            inheritance: _,
        } => {
            // Readers never wait for writers.
            let is_met = |hint: &Expr| hint.to_string().eq_ignore_ascii_case("nolock");
            if let Some(TableFunctionArgs { args: _, settings }) = args {
                reject(&[
                    (settings.is_some(), "SETTINGS"),
                    (sample.is_some(), "TABLESAMPLE on a function"),
                ])?;
            }
            reject(&[
                (!with_hints.iter().all(is_met), "a table hint"),
                (version.is_some(), "a version of a table"),
                (*with_ordinality && args.is_none(), "WITH ORDINALITY on a table"),
                (!partitions.is_empty(), "PARTITION after a table"),
                (json_path.is_some(), "a JSON path after a table"),
            ])?;
            alias
        }
        TableFactor::Derived { lateral: _, subquery: _, alias, sample } => {
            reject(&[(sample.is_some(), "TABLESAMPLE on a subquery")])?;
            alias
        }
        TableFactor::UNNEST {
            alias,
            array_exprs: _,
            with_offset,
            with_offset_alias: _,
            with_ordinality: _,
        } => {
            reject(&[(*with_offset, "WITH OFFSET")])?;
            alias
        }
        TableFactor::Function { lateral: _, name: _, args: _, with_ordinality: _, alias }
        | TableFactor::NestedJoin { table_with_joins: _, alias } => alias,
        // The binder rejects all others.
        _ => return Ok(()),
    };
    table_alias(alias.as_ref())
}

fn table_alias(alias: Option<&TableAlias>) -> Result<(), Error> {
    let Some(TableAlias { explicit: _, name: _, columns: _, at }) = alias else { return Ok(()) };
    reject(&[(at.is_some(), "AT after an alias")])
}

/// Whether a key of ORDER BY or of an index descends.
pub(crate) fn is_descending(key: &OrderByExpr) -> Result<bool, Error> {
    let OrderByExpr { expr: _, options: OrderByOptions { sort, nulls_first: _ }, with_fill } = key;
    reject(&[(with_fill.is_some(), "WITH FILL")])?;
    let operator = match sort {
        None | Some(OrderBySort::Asc) => return Ok(false),
        Some(OrderBySort::Desc) => return Ok(true),
        Some(OrderBySort::Using(operator)) => names::parts(operator).pop().unwrap_or_default(),
    };
    match operator.as_str() {
        "<" | "~<~" => Ok(false),
        ">" | "~>~" => Ok(true),
        other => {
            let message = format!("operator {other} is not a valid ordering operator");
            Err(Error::new(state::WRONG_OBJECT_TYPE, message))
        }
    }
}

pub(crate) fn function(function: &Function) -> Result<(), Error> {
    let Function {
        name: _,
        uses_odbc_syntax: _,
        parameters,
        args: _,
        within_group: _,
        filter: _,
        null_treatment,
        over: _,
    } = function;
    reject(&[
        (*parameters != FunctionArguments::None, "a second list of arguments"),
        (*null_treatment == Some(NullTreatment::IgnoreNulls), "IGNORE NULLS"),
    ])
}

/// Covers the kinds of expressions of which the binder does not name all fields.
pub(crate) fn expression(expression: &Expr) -> Result<(), Error> {
    match expression {
        // TRY_CAST and SAFE_CAST fail like CAST.
        Expr::Cast { kind: _, expr: _, data_type: _, format } => {
            reject(&[(format.is_some(), "FORMAT in CAST")])
        }
        Expr::Ceil { expr: _, field } | Expr::Floor { expr: _, field } => {
            let is_plain = *field == CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
            reject(&[(!is_plain, "a unit or scale in CEIL or FLOOR")])
        }
        Expr::Trim { trim_where: _, trim_what, expr: _, trim_characters } => {
            let sets = trim_what.iter().count() + trim_characters.iter().flatten().count();
            reject(&[(sets > 1, "a third argument of TRIM")])
        }
        _ => Ok(()),
    }
}

pub(crate) fn insert(insert: &Insert) -> Result<(), Error> {
    let Insert {
        insert_token: _,
        optimizer_hints: _,
        or,
        ignore,
        into: _,
        table: _,
        table_alias: _,
        columns: _,
        by_name,
        overwrite,
        source: _,
        assignments,
        partitioned,
        after_columns,
        overriding: _,
        has_table_keyword: _,
        on: _,
        returning: _,
        output,
        replace_into,
        priority,
        insert_alias,
        settings,
        format_clause,
        multi_table_insert_type,
        multi_table_into_clauses,
        multi_table_when_clauses,
        multi_table_else_clause,
    } = insert;
    let has_several_tables = multi_table_insert_type.is_some()
        || !multi_table_into_clauses.is_empty()
        || !multi_table_when_clauses.is_empty()
        || multi_table_else_clause.is_some();
    reject(&[
        (or.is_some(), "INSERT OR …"),
        (*ignore, "INSERT IGNORE"),
        (*by_name, "BY NAME"),
        (*overwrite, "INSERT OVERWRITE"),
        (!assignments.is_empty(), "INSERT … SET"),
        (partitioned.is_some() || !after_columns.is_empty(), "PARTITION in INSERT"),
        (output.is_some(), "OUTPUT"),
        (*replace_into, "REPLACE INTO"),
        (priority.is_some(), "a priority of INSERT"),
        (insert_alias.is_some(), "an alias after VALUES"),
        (settings.is_some(), "SETTINGS"),
        (format_clause.is_some(), "FORMAT"),
        (has_several_tables, "INSERT into several tables"),
    ])
}

pub(crate) fn update(update: &Update) -> Result<(), Error> {
    let Update {
        update_token: _,
        optimizer_hints: _,
        table,
        // All nodes have all tables.
        on_cluster: _,
        assignments: _,
        from: _,
        selection: _,
        returning: _,
        output,
        or,
        order_by: _,
        limit,
        settings,
    } = update;
    written_table(&table.relation)?;
    // Without LIMIT, ORDER BY selects the same rows.
    reject(&[
        (output.is_some(), "OUTPUT"),
        (or.is_some(), "UPDATE OR …"),
        (limit.is_some(), "LIMIT in UPDATE"),
        (settings.is_some(), "SETTINGS"),
    ])
}

pub(crate) fn delete(delete: &Delete) -> Result<(), Error> {
    let Delete {
        delete_token: _,
        optimizer_hints: _,
        tables,
        from,
        // All nodes have all tables.
        on_cluster: _,
        using: _,
        selection: _,
        returning: _,
        output,
        order_by: _,
        limit,
        settings,
    } = delete;
    let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = from;
    from.iter().try_for_each(|table| written_table(&table.relation))?;
    let names_target = match (&tables[..], from.first().map(|table| &table.relation)) {
        ([], _) => true,
        ([named], Some(TableFactor::Table { name, alias, .. })) => match alias {
            Some(alias) => names::parts(named) == [names::folded(&alias.name)],
            None => names::parts(named) == names::parts(name),
        },
        _ => false,
    };
    // Without LIMIT, ORDER BY selects the same rows.
    reject(&[
        (!names_target, "a list of tables before FROM in DELETE"),
        (output.is_some(), "OUTPUT"),
        (limit.is_some(), "LIMIT in DELETE"),
        (settings.is_some(), "SETTINGS"),
    ])
}

pub(crate) fn merge(merge: &Merge) -> Result<(), Error> {
    let Merge {
        merge_token: _,
        optimizer_hints: _,
        into: _,
        table,
        source: _,
        on: _,
        clauses,
        output,
    } = merge;
    written_table(table)?;
    for MergeClause { when_token: _, clause_kind: _, predicate: _, action } in clauses {
        match action {
            MergeAction::Insert(MergeInsertExpr {
                insert_token: _,
                columns: _,
                kind_token: _,
                kind,
                insert_predicate,
            }) => {
                let has_rows = matches!(kind, MergeInsertKind::Values(all) if all.rows.len() > 1);
                reject(&[
                    (has_rows, "INSERT of several rows in MERGE"),
                    (insert_predicate.is_some(), "WHERE after INSERT in MERGE"),
                ])?;
            }
            MergeAction::Update(MergeUpdateExpr {
                update_token: _,
                kind: _,
                update_predicate,
                delete_predicate,
            }) => reject(&[
                (update_predicate.is_some(), "WHERE after UPDATE in MERGE"),
                (delete_predicate.is_some(), "DELETE WHERE in MERGE"),
            ])?,
            MergeAction::Delete { delete_token: _ }
            | MergeAction::DoNothing { do_token: _, nothing_token: _ } => {}
        }
    }
    match output {
        Some(OutputClause::Returning { .. }) => Err(Error::unsupported("RETURNING in MERGE")),
        Some(OutputClause::Output { .. }) => Err(foreign("OUTPUT")),
        None => Ok(()),
    }
}

fn written_table(table: &TableFactor) -> Result<(), Error> {
    let TableFactor::Table { args, sample, .. } = table else { return Ok(()) };
    reject(&[
        (args.is_some(), "a list of arguments after the target table"),
        (sample.is_some(), "TABLESAMPLE on the target table"),
    ])
}

//! Statement clauses: rejects what `sqlparser` reads in definitions and session commands, and what
//! `ddl` and `session` would drop.
//!
//! Each pattern names all fields of its node, so a new field fails to compile. A field that is
//! matched with `_` is read where the statement runs, or only records spelling, unless a comment
//! says otherwise. docs/reference/postgresql.md lists what is accepted without effect. Not here:
//! queries and writes (`query_clauses`).

use sql_types::error::Error;
use sqlparser::ast::{
    AlterIndexOperation, AlterSchema, AlterTable, AlterTableOperation, AlterType, AlterView,
    CheckConstraint, ColumnDef, ColumnOption, ColumnOptionDef, ConstraintCharacteristics,
    ConstraintReferenceMatchKind, ConstraintUsingIndex, ContextModifier, CreateExtension,
    CreateIndex, CreateTable, CreateView, Declare, DropExtension, ExcludeConstraint,
    ForeignKeyConstraint, HiveDistributionStyle, Lock, LockTableTarget, PrimaryKeyConstraint,
    RefreshMaterializedView, Set, SetExpr, Statement, TableConstraint, Truncate,
    TruncateTableTarget, UniqueConstraint, ViewColumnDef,
};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::query_clauses::{self, reject};
use super::rewrites::{closing, is};
use super::spelling::{is_label, words_at};
use super::{Command, ObjectChange, Utility};

/// Finds `AUTO_INCREMENT` or `IDENTITY` at the end of a column's definition. `sqlparser` skips
/// these words without a trace in the tree, so the column would get no numbers.
pub(super) fn skipped_word(tokens: &[TokenWithSpan]) -> Option<&TokenWithSpan> {
    let table = (1..4).find(|&at| words_at(tokens, at, &["table"]))?;
    let definitions = if words_at(tokens, 0, &["create"]) {
        let is_start =
            |at: &usize| is(tokens, *at, &Token::LParen) || words_at(tokens, *at, &["as"]);
        let open =
            (table..tokens.len()).find(is_start).filter(|at| is(tokens, *at, &Token::LParen))?;
        &tokens[open + 1..closing(tokens, open)?]
    } else {
        let add = (table..tokens.len()).find(|&at| words_at(tokens, at, &["add"]));
        &tokens[add.filter(|_| words_at(tokens, 0, &["alter"]))?..]
    };
    let mut depth = 0_usize;
    let definitions = definitions.split(|token| {
        depth += usize::from(token.token == Token::LParen);
        depth = depth.saturating_sub(usize::from(token.token == Token::RParen));
        depth == 0 && token.token == Token::Comma
    });
    definitions.into_iter().find_map(|definition| {
        let is_any =
            |at, words: &[&str]| words.iter().any(|word| words_at(definition, at, &[word]));
        let is_added = is_any(0, &["add"]);
        let name = usize::from(is_added) + usize::from(is_added && is_any(1, &["column"]));
        let last = definition.len().checked_sub(1).filter(|last| *last >= name + 2)?;
        let is_name = is_label(definition, last) || is_any(last - 1, &["references", "index"]);
        let is_column = is_added || words_at(tokens, 0, &["create"]);
        let is_skipped = is_any(last, &["auto_increment", "autoincrement", "identity"]);
        (is_column && is_skipped && !is_name).then(|| &definition[last])
    })
}

pub(super) fn check(command: &Command) -> Result<(), Error> {
    match command {
        Command::Statement(statement) => check_statement(statement),
        Command::Utility(Utility::CreateSchema { schema, elements }) => {
            std::iter::once(&**schema).chain(elements).try_for_each(check)
        }
        Command::Utility(Utility::Object(ObjectChange::CreateMaterialized { create, .. })) => {
            create_view(create)
        }
        Command::Utility(_) | Command::Empty => Ok(()),
    }
}

fn check_statement(statement: &Statement) -> Result<(), Error> {
    match statement {
        // Functions take the value of a bare SELECT without binding the query.
        Statement::Query(query) => match &*query.body {
            SetExpr::Select(select) => {
                query_clauses::query(query).and_then(|()| query_clauses::select(select))
            }
            _ => Ok(()),
        },
        Statement::CreateTable(create) => create_table(create),
        Statement::AlterTable(alter) => alter_table(alter),
        Statement::CreateIndex(create) => create_index(create),
        Statement::CreateView(create) => {
            // The plain form is a utility statement.
            reject(&[(create.materialized, "OR REPLACE or TEMPORARY for a materialized view")])?;
            create_view(create)
        }
        Statement::CreateSchema {
            schema_name: _,
            // It fails if the schema exists.
            or_replace: _,
            if_not_exists: _,
            // Options of storage.
            with: _,
            options: _,
            default_collate_spec,
            clone,
        } => reject(&[
            (default_collate_spec.is_some(), "DEFAULT COLLATE"),
            (clone.is_some(), "CLONE"),
        ]),
        Statement::Drop {
            object_type: _,
            if_exists: _,
            names: _,
            cascade: _,
            restrict: _,
            purge: _,
            temporary,
            // The name of an index is unique in its schema.
            table: _,
        } => reject(&[(*temporary, "DROP TEMPORARY")]),
        Statement::Truncate(truncate) => check_truncate(truncate),
        other => session_command(other),
    }
}

fn session_command(statement: &Statement) -> Result<(), Error> {
    match statement {
        Statement::StartTransaction {
            modes: _,
            begin: _,
            transaction: _,
            modifier,
            statements,
            exception,
            has_end_keyword: _,
        } => reject(&[
            (modifier.is_some(), "this modifier of BEGIN"),
            (!statements.is_empty() || exception.is_some(), "BEGIN … END outside a function"),
        ]),
        Statement::Commit { chain: _, end: _, modifier } => {
            reject(&[(modifier.is_some(), "this modifier of END")])
        }
        Statement::Rollback { chain, savepoint } => {
            reject(&[(*chain && savepoint.is_some(), "AND CHAIN with a savepoint")])
        }
        Statement::Set(Set::SingleAssignment { scope, hivevar, variable: _, values: _ }) => {
            let is_global = *scope == Some(ContextModifier::Global);
            reject(&[(is_global, "SET GLOBAL"), (*hivevar, "SET HIVEVAR")])
        }
        Statement::Execute {
            name: _,
            parameters: _,
            has_parentheses: _,
            immediate,
            into,
            using,
            output,
            default,
        } => reject(&[
            (*immediate, "EXECUTE IMMEDIATE"),
            (!into.is_empty(), "EXECUTE … INTO outside a function"),
            (!using.is_empty(), "EXECUTE … USING outside a function"),
            (*output || *default, "OUTPUT or DEFAULT after EXECUTE"),
        ]),
        Statement::Declare { stmts, separator: _ } => stmts.iter().try_for_each(declare),
        Statement::Prepare { name: _, data_types: _, statement } => check_statement(statement),
        Statement::Explain {
            describe_alias: _,
            analyze: _,
            // A plan has one level of detail.
            verbose: _,
            query_plan: _,
            estimate: _,
            statement,
            format: _,
            options: _,
        } => check_statement(statement),
        other => {
            name_harmless_fields(other);
            Ok(())
        }
    }
}

/// Statements with nothing to reject. The patterns only make a new field fail to compile.
fn name_harmless_fields(statement: &Statement) {
    match statement {
        Statement::AlterView(AlterView {
            materialized: _,
            name: _,
            if_exists: _,
            operation: _,
        })
        | Statement::AlterIndex {
            name: _,
            operation: AlterIndexOperation::RenameIndex { index_name: _ },
        }
        | Statement::AlterType(AlterType { name: _, operation: _ })
        | Statement::CreateSequence {
            temporary: _,
            if_not_exists: _,
            name: _,
            sequence_options: _,
        }
        | Statement::Deallocate { name: _, prepare: _ }
        | Statement::DropExtension(DropExtension {
            names: _,
            if_exists: _,
            cascade_or_restrict: _,
        })
        | Statement::RefreshMaterializedView(RefreshMaterializedView {
            concurrently: _,
            name: _,
            with_data: _,
        }) => {}
        // These fail for a missing object, also with IF EXISTS.
        Statement::AlterSchema(AlterSchema { name: _, if_exists: _, operations: _ })
        | Statement::Comment { object_type: _, object_name: _, comment: _, if_exists: _ } => {}
        // Each extension has one version, and needs no other.
        Statement::CreateExtension(CreateExtension {
            name: _,
            if_not_exists: _,
            with_keyword: _,
            cascade: _,
            schema: _,
            version: _,
        }) => {}
        // ONLY locks the partitions, too.
        Statement::Lock(Lock { tables, lock_mode: _, nowait: _ }) => {
            for LockTableTarget { name: _, only: _, has_asterisk: _ } in tables {}
        }
        _ => {}
    }
}

fn declare(declare: &Declare) -> Result<(), Error> {
    let Declare {
        names,
        data_type,
        assignment,
        declare_type: _,
        binary: _,
        // All cursors are insensitive, as in PostgreSQL.
        sensitive: _,
        scroll: _,
        hold: _,
        for_query: _,
    } = declare;
    let is_variable = names.len() > 1 || data_type.is_some() || assignment.is_some();
    reject(&[(is_variable, "DECLARE of a variable outside a function")])
}

fn check_truncate(truncate: &Truncate) -> Result<(), Error> {
    let Truncate {
        table_names,
        partitions,
        table: _,
        // It fails for a missing table.
        if_exists: _,
        identity: _,
        cascade: _,
        // All nodes have all tables.
        on_cluster: _,
    } = truncate;
    for TruncateTableTarget { name: _, only: _, has_asterisk: _ } in table_names {}
    reject(&[(partitions.is_some(), "PARTITION in TRUNCATE")])
}

fn create_table(create: &CreateTable) -> Result<(), Error> {
    name_fields_of_table(create);
    let CreateTable { columns, constraints, query, location, hive_formats, .. } = create;
    let has_location =
        location.is_some() || hive_formats.as_ref().is_some_and(|one| one.location.is_some());
    let has_policy = create.with_aggregation_policy.is_some()
        || create.with_row_access_policy.is_some()
        || create.with_storage_lifecycle_policy.is_some();
    let has_rules = !constraints.is_empty() || columns.iter().any(|one| !one.options.is_empty());
    let has_partitions = create.partition_by.is_some() || create.partition_of.is_some();
    reject(&[
        (create.external || has_location, "an external table"),
        (
            create.dynamic || create.volatile || create.iceberg || create.snapshot,
            "this kind of table",
        ),
        (create.hive_distribution != HiveDistributionStyle::NONE, "PARTITIONED BY"),
        (create.like.is_some(), "LIKE without parentheses"),
        (create.clone.is_some() || create.version.is_some(), "CLONE"),
        (create.primary_key.is_some(), "PRIMARY KEY after the list of columns"),
        (create.default_ddl_collation.is_some(), "DEFAULT_DDL_COLLATION"),
        (has_policy, "a policy in CREATE TABLE"),
        (query.is_some() && has_rules, "a constraint or default in CREATE TABLE AS"),
        (query.is_some() && create.inherits.is_some(), "INHERITS in CREATE TABLE AS"),
        (query.is_some() && has_partitions, "PARTITION in CREATE TABLE AS"),
    ])?;
    columns.iter().try_for_each(column)?;
    constraints.iter().try_for_each(constraint)
}

/// Only makes a new field fail to compile. The fields from `unlogged` on say how other systems
/// store a table. OR REPLACE fails if the table exists.
fn name_fields_of_table(create: &CreateTable) {
    let CreateTable {
        name: _,
        temporary: _,
        global: _,
        if_not_exists: _,
        on_commit: _,
        inherits: _,
        for_values: _,
        with_data: _,
        or_replace: _,
        columns: _,
        constraints: _,
        query: _,
        partition_by: _,
        partition_of: _,
        external: _,
        dynamic: _,
        volatile: _,
        iceberg: _,
        snapshot: _,
        hive_distribution: _,
        hive_formats: _,
        location: _,
        like: _,
        clone: _,
        version: _,
        primary_key: _,
        default_ddl_collation: _,
        with_aggregation_policy: _,
        with_row_access_policy: _,
        with_storage_lifecycle_policy: _,
        unlogged: _,
        transient: _,
        table_options: _,
        file_format: _,
        sqlite_table_options: _,
        comment: _,
        on_cluster: _,
        order_by: _,
        cluster_by: _,
        clustered_by: _,
        copy_grants: _,
        enable_schema_evolution: _,
        change_tracking: _,
        data_retention_time_in_days: _,
        max_data_extension_time_in_days: _,
        with_tags: _,
        external_volume: _,
        with_connection: _,
        base_location: _,
        catalog: _,
        catalog_sync: _,
        storage_serialization_policy: _,
        target_lag: _,
        warehouse: _,
        refresh_mode: _,
        initialize: _,
        require_user: _,
        diststyle: _,
        distkey: _,
        sortkey: _,
        backup: _,
        multiset: _,
        fallback: _,
    } = create;
}

fn column(ColumnDef { name: _, data_type: _, options }: &ColumnDef) -> Result<(), Error> {
    options.iter().try_for_each(|ColumnOptionDef { name: _, option }| match option {
        ColumnOption::PrimaryKey(key) => primary_key(key),
        ColumnOption::Unique(key) => unique(key),
        ColumnOption::ForeignKey(key) => foreign_key(key),
        ColumnOption::Check(check) => check_constraint(check),
        ColumnOption::Generated {
            generated_as: _,
            sequence_options: _,
            generation_expr: _,
            // A virtual column is stored, and has the same values.
            generation_expr_mode: _,
            generated_keyword: _,
        } => Ok(()),
        _ => Ok(()),
    })
}

fn constraint(constraint: &TableConstraint) -> Result<(), Error> {
    match constraint {
        TableConstraint::PrimaryKey(key) => primary_key(key),
        TableConstraint::Unique(key) => unique(key),
        TableConstraint::ForeignKey(key) => foreign_key(key),
        TableConstraint::Check(check) => check_constraint(check),
        TableConstraint::PrimaryKeyUsingIndex(key) | TableConstraint::UniqueUsingIndex(key) => {
            let ConstraintUsingIndex { name: _, index_name: _, characteristics } = key;
            enforced(characteristics.as_ref())
        }
        TableConstraint::Exclude(ExcludeConstraint {
            name: _,
            index_method: _,
            elements: _,
            include: _,
            where_clause: _,
            characteristics,
        }) => enforced(characteristics.as_ref()),
        // `ddl` rejects these.
        TableConstraint::Index(_) | TableConstraint::FulltextOrSpatial(_) => Ok(()),
    }
}

fn primary_key(key: &PrimaryKeyConstraint) -> Result<(), Error> {
    let PrimaryKeyConstraint {
        name: _,
        index_name: _,
        columns: _,
        include: _,
        characteristics,
        // Every key is a B-tree.
        index_type: _,
        index_options: _,
    } = key;
    enforced(characteristics.as_ref())
}

fn unique(key: &UniqueConstraint) -> Result<(), Error> {
    let UniqueConstraint {
        name: _,
        index_name: _,
        index_type_display: _,
        columns: _,
        include: _,
        characteristics,
        nulls_distinct: _,
        // Every key is a B-tree.
        index_type: _,
        index_options: _,
    } = key;
    enforced(characteristics.as_ref())
}

fn foreign_key(key: &ForeignKeyConstraint) -> Result<(), Error> {
    let ForeignKeyConstraint {
        name: _,
        // A foreign key has no index.
        index_name: _,
        columns: _,
        foreign_table: _,
        referred_columns: _,
        on_delete: _,
        on_update: _,
        match_kind,
        characteristics,
    } = key;
    if *match_kind == Some(ConstraintReferenceMatchKind::Partial) {
        return Err(Error::unsupported("MATCH PARTIAL"));
    }
    enforced(characteristics.as_ref())
}

fn check_constraint(check: &CheckConstraint) -> Result<(), Error> {
    let CheckConstraint { name: _, expr: _, no_inherit: _, enforced } = check;
    reject_not_enforced(*enforced)
}

fn enforced(characteristics: Option<&ConstraintCharacteristics>) -> Result<(), Error> {
    match characteristics {
        Some(ConstraintCharacteristics { deferrable: _, initially: _, enforced }) => {
            reject_not_enforced(*enforced)
        }
        None => Ok(()),
    }
}

fn reject_not_enforced(enforced: Option<bool>) -> Result<(), Error> {
    match enforced {
        Some(false) => Err(Error::unsupported("NOT ENFORCED")),
        Some(true) | None => Ok(()),
    }
}

fn alter_table(alter: &AlterTable) -> Result<(), Error> {
    let AlterTable {
        name: _,
        if_exists: _,
        only: _,
        operations,
        location,
        // All nodes have all tables.
        on_cluster: _,
        table_type,
        end_token: _,
    } = alter;
    reject(&[(location.is_some(), "LOCATION"), (table_type.is_some(), "this kind of table")])?;
    operations.iter().try_for_each(|operation| match operation {
        AlterTableOperation::AddColumn {
            column_keyword: _,
            if_not_exists: _,
            column_def,
            column_position,
        } => {
            reject(&[(column_position.is_some(), "FIRST or AFTER for a new column")])?;
            column(column_def)
        }
        AlterTableOperation::AddConstraint { constraint: added, not_valid: _ } => constraint(added),
        AlterTableOperation::DropColumn {
            has_column_keyword: _,
            column_names: _,
            if_exists: _,
            drop_behavior: _,
        }
        | AlterTableOperation::DetachPartitionOf { partition: _, mode: _ } => Ok(()),
        _ => Ok(()),
    })
}

fn create_index(create: &CreateIndex) -> Result<(), Error> {
    let CreateIndex {
        name: _,
        table_name: _,
        using: _,
        columns: _,
        unique: _,
        concurrently: _,
        if_not_exists: _,
        include: _,
        nulls_distinct: _,
        predicate: _,
        // How the index is built and stored.
        r#async: _,
        with: _,
        index_options: _,
        alter_options,
    } = create;
    let is_about_building = |option: &AlterTableOperation| {
        matches!(option, AlterTableOperation::Algorithm { .. } | AlterTableOperation::Lock { .. })
    };
    reject(&[(!alter_options.iter().all(is_about_building), "ALTER TABLE within CREATE INDEX")])
}

fn create_view(create: &CreateView) -> Result<(), Error> {
    let CreateView {
        or_replace: _,
        materialized: _,
        name: _,
        name_before_not_exists: _,
        columns,
        query: _,
        options: _,
        temporary: _,
        to,
        // With these, a plain view that exists is an error.
        or_alter: _,
        if_not_exists: _,
        // Storage, and rights that tables do not have.
        cluster_by: _,
        comment: _,
        with_no_schema_binding: _,
        secure: _,
        copy_grants: _,
        params: _,
    } = create;
    let is_typed = |ViewColumnDef { name: _, data_type, options }: &ViewColumnDef| {
        data_type.is_some() || options.is_some()
    };
    reject(&[
        (to.is_some(), "TO in CREATE VIEW"),
        (columns.iter().any(is_typed), "a type or option for a view's column"),
    ])
}

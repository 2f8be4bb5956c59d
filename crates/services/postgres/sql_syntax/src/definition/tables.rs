//! Tables, their constraints and their indexes.

use super::{CollatedType, ObjectKind, RoleName, SequenceOption, StorageParameter};
use crate::tree::{Expr, Ident, IndexElement, Name, Query, Relation, TypeName};

#[derive(Clone, Debug)]
pub struct CreateTable {
    pub table: NewTable,
    pub elements: Vec<TableElement>,
    pub inherits: Vec<Name>,
    pub partition_of: Option<(Name, PartitionBound)>,
    pub partition_by: Option<PartitionBy>,
}

/// What all statements that create a table say about it.
#[derive(Clone, Debug)]
pub struct NewTable {
    pub name: Name,
    pub is_temporary: bool,
    pub if_not_exists: bool,
    pub parameters: Vec<StorageParameter>,
    pub on_commit: Option<OnCommit>,
}

impl NewTable {
    pub(crate) fn new(name: Name, is_temporary: bool) -> Self {
        Self { name, is_temporary, if_not_exists: false, parameters: Vec::new(), on_commit: None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCommit {
    PreserveRows,
    DeleteRows,
    Drop,
}

#[derive(Clone, Debug)]
pub struct CreateTableAs {
    pub table: NewTable,
    pub is_materialized: bool,
    /// Names for the first columns of the query.
    pub columns: Vec<Ident>,
    /// Other dialects repeat the types of these columns.
    pub types: Vec<TypeName>,
    pub source: RowSource,
    pub with_data: bool,
}

/// What gives a new table its columns and rows.
#[derive(Clone, Debug)]
pub enum RowSource {
    Query(Box<Query>),
    /// A prepared statement. Not for materialized views.
    Execute {
        name: Ident,
        parameters: Vec<Expr>,
    },
}

impl CreateTableAs {
    /// What SELECT INTO means.
    pub fn new(name: Name, is_temporary: bool, query: Query) -> Self {
        let (table, columns, types) = (NewTable::new(name, is_temporary), Vec::new(), Vec::new());
        let source = RowSource::Query(Box::new(query));
        Self { table, is_materialized: false, columns, types, source, with_data: true }
    }
}

#[derive(Clone, Debug)]
pub enum TableElement {
    Column(ColumnDef),
    /// The options of a column that a partition has from its table.
    ColumnOptions {
        name: Ident,
        options: Vec<ColumnOption>,
    },
    Like(TableLike),
    Constraint(TableConstraint),
}

#[derive(Clone, Debug)]
pub struct ColumnDef {
    pub name: Ident,
    pub data_type: CollatedType,
    pub options: Vec<ColumnOption>,
}

#[derive(Clone, Debug)]
pub enum ColumnOption {
    NotNull,
    Default(Expr),
    /// Stored or virtual.
    Generated(Expr),
    Identity(IdentityDef),
    /// As if it were written behind the columns.
    Constraint(TableConstraint),
}

#[derive(Clone, Debug)]
pub struct IdentityDef {
    pub always: bool,
    pub options: Vec<SequenceOption>,
}

#[derive(Clone, Debug)]
pub struct TableLike {
    pub table: Name,
    /// What is copied besides the columns, such as `defaults` and `indexes`.
    pub including: Vec<&'static str>,
}

#[derive(Clone, Debug)]
pub struct TableConstraint {
    pub name: Option<Ident>,
    pub kind: ConstraintDef,
    pub timing: Timing,
    pub not_valid: bool,
}

#[derive(Clone, Debug)]
pub enum ConstraintDef {
    NotNull(Ident),
    Check { condition: Expr, no_inherit: bool },
    Key(KeyDef),
    KeyUsingIndex { is_primary: bool, index: Ident },
    Exclusion(ExclusionDef),
    ForeignKey(ForeignKeyDef),
}

/// DEFERRABLE and INITIALLY DEFERRED.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    pub deferrable: bool,
    pub deferred: bool,
}

/// PRIMARY KEY or UNIQUE.
#[derive(Clone, Debug)]
pub struct KeyDef {
    pub is_primary: bool,
    pub columns: Vec<Ident>,
    pub include: Vec<Ident>,
    pub nulls_not_distinct: bool,
}

#[derive(Clone, Debug)]
pub struct ExclusionDef {
    pub method: Option<Ident>,
    pub keys: Vec<IndexElement>,
    /// One for each key, without its schema.
    pub operators: Vec<String>,
    pub include: Vec<Ident>,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug)]
pub struct ForeignKeyDef {
    pub columns: Vec<Ident>,
    pub table: Name,
    /// Empty for the primary key.
    pub referred: Vec<Ident>,
    pub match_full: bool,
    pub on_delete: KeyAction,
    /// The columns that ON DELETE sets; empty for all.
    pub set_columns: Vec<Ident>,
    pub on_update: KeyAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAction {
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Clone, Debug)]
pub struct PartitionBy {
    pub strategy: Ident,
    pub keys: Vec<IndexElement>,
}

#[derive(Clone, Debug)]
pub enum PartitionBound {
    Default,
    List(Vec<Expr>),
    Range { from: Vec<RangeEdge>, to: Vec<RangeEdge> },
    Hash { modulus: u64, remainder: u64 },
}

#[derive(Clone, Debug)]
pub enum RangeEdge {
    Least,
    Value(Expr),
    Greatest,
}

#[derive(Clone, Debug)]
pub struct AlterTable {
    /// The word behind ALTER.
    pub kind: ObjectKind,
    pub name: Name,
    pub if_exists: bool,
    pub only: bool,
    /// Empty if none has an effect.
    pub changes: Vec<TableChange>,
}

#[derive(Clone, Debug)]
pub enum TableChange {
    ReplicaIdentity(super::ReplicaIdentity),
    AddColumn {
        column: ColumnDef,
        if_not_exists: bool,
    },
    DropColumn {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    RenameColumn {
        name: Ident,
        to: Ident,
    },
    AlterColumn {
        name: Ident,
        change: ColumnChange,
    },
    AlterIdentity {
        column: Ident,
        change: IdentityChange,
    },
    AddConstraint(TableConstraint),
    DropConstraint {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    RenameConstraint {
        name: Ident,
        to: Ident,
    },
    AlterConstraint {
        name: Ident,
        timing: Timing,
    },
    ValidateConstraint(Ident),
    /// Other dialects repeat the schema.
    Rename(Name),
    Inherit(Name),
    NoInherit(Name),
    Attach {
        partition: Name,
        bound: PartitionBound,
    },
    Detach {
        partition: Name,
        concurrently: bool,
    },
    SwitchTriggers {
        triggers: Triggers,
        disabled: bool,
    },
    EnableRowSecurity(bool),
    ForceRowSecurity(bool),
    Owner(RoleName),
    SetParameters(Vec<StorageParameter>),
    ResetParameters(Vec<StorageParameter>),
}

#[derive(Clone, Debug)]
pub enum ColumnChange {
    SetNotNull,
    DropNotNull,
    SetDefault(Expr),
    DropDefault,
    SetExpression(Expr),
    DropExpression { if_exists: bool },
    SetType { data_type: CollatedType, using: Option<Expr> },
    AddIdentity(IdentityDef),
}

#[derive(Clone, Debug)]
pub enum IdentityChange {
    Generated { always: bool },
    Sequence(Vec<SequenceOption>),
    Drop { if_exists: bool },
}

#[derive(Clone, Debug)]
pub enum Triggers {
    Named(Ident),
    User,
    /// Foreign keys too.
    All,
}

#[derive(Clone, Debug)]
pub struct Truncate {
    pub tables: Vec<Relation>,
    pub restarts_identity: bool,
    pub cascade: bool,
}

#[derive(Clone, Debug)]
pub struct CreateIndex {
    pub name: Option<Ident>,
    pub table: Name,
    /// It leaves out the partitions that the table has now.
    pub only: bool,
    pub unique: bool,
    pub concurrently: bool,
    pub if_not_exists: bool,
    pub method: Option<Ident>,
    pub keys: Vec<IndexElement>,
    pub include: Vec<Ident>,
    pub nulls_not_distinct: bool,
    pub parameters: Vec<StorageParameter>,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Debug)]
pub enum IndexChange {
    Rename(Ident),
    SetParameters(Vec<StorageParameter>),
    ResetParameters(Vec<StorageParameter>),
    /// ATTACH PARTITION.
    Attach(Name),
}

#[derive(Clone, Debug)]
pub struct Reindex {
    pub object: Reindexed,
    pub concurrently: bool,
}

#[derive(Clone, Debug)]
pub enum Reindexed {
    Index(Name),
    Table(Name),
    Schema(Ident),
    Database(Option<Ident>),
    /// The system catalogs.
    System(Option<Ident>),
}

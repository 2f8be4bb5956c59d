//! Definitions: the statements that create, alter, drop and grant.
//!
//! Clauses about files and statistics have no effect, and leave no trace here.

mod access;
mod databases;
mod grammar;
mod publications;
mod routines;
mod search;
mod tables;
mod user_types;

pub use self::access::*;
pub use self::databases::*;
pub(crate) use self::grammar::parse;
pub use self::publications::*;
pub use self::routines::*;
pub use self::search::*;
pub use self::tables::*;
pub use self::user_types::*;
use crate::tree::{Expr, Ident, Name, Query, TypeName};

#[derive(Clone, Debug)]
pub enum Definition {
    CreateTable(Box<CreateTable>),
    /// Also SELECT INTO and CREATE MATERIALIZED VIEW.
    CreateTableAs(Box<CreateTableAs>),
    /// Also the changes that views and sequences share with tables.
    AlterTable(AlterTable),
    CreateIndex(Box<CreateIndex>),
    AlterIndex {
        name: Name,
        if_exists: bool,
        change: IndexChange,
    },
    Reindex(Reindex),
    Truncate(Truncate),
    CreateView(Box<CreateView>),
    Refresh(Refresh),
    CreateSequence(CreateSequence),
    AlterSequence {
        name: Name,
        if_exists: bool,
        options: Vec<SequenceOption>,
    },
    CreateSchema(CreateSchema),
    RenameSchema {
        name: Ident,
        to: Ident,
    },
    CreateExtension {
        name: Ident,
        if_not_exists: bool,
        schema: Option<Ident>,
        /// The extensions that it requires are created too.
        cascade: bool,
    },
    CreateType {
        name: Name,
        definition: TypeDefinition,
    },
    AlterType {
        name: Name,
        change: TypeChange,
    },
    CreateDomain(Box<CreateDomain>),
    AlterDomain {
        name: Name,
        change: Box<DomainChange>,
    },
    CreateCollation {
        name: Name,
        if_not_exists: bool,
        source: CollationSource,
    },
    AlterCollation {
        name: Name,
        change: CollationChange,
    },
    CreateSearchConfiguration {
        name: Name,
        source: SearchSource,
    },
    AlterSearchConfiguration {
        name: Name,
        change: SearchChange,
    },
    CreatePublication(CreatePublication),
    AlterPublication {
        name: Ident,
        change: PublicationChange,
    },
    CreateRoutine(Box<CreateRoutine>),
    AlterRoutine {
        kind: RoutineKind,
        routine: Signature,
        change: RoutineChange,
    },
    DropRoutines {
        kind: RoutineKind,
        routines: Vec<Signature>,
        if_exists: bool,
        cascade: bool,
    },
    CreateTrigger(Box<CreateTrigger>),
    RenameTrigger {
        name: Ident,
        table: Name,
        to: Ident,
    },
    DropTrigger {
        name: Ident,
        table: Name,
        if_exists: bool,
    },
    /// Of a relation or type.
    SetSchema {
        kind: ObjectKind,
        name: Name,
        if_exists: bool,
        schema: Ident,
    },
    Drop(DropObjects),
    Comment {
        object: Commented,
        comment: Option<String>,
    },
    Access(Box<AccessStatement>),
    Database(DatabaseChange),
    CreateChangefeed(Box<CreateChangefeed>),
    /// `ALTER CHANGEFEED … SNAPSHOT`.
    SnapshotChangefeed(Ident),
    MoveRows(MoveRows),
    /// CREATE STATISTICS and its like. The table must exist.
    Statistics {
        tag: &'static str,
        table: Option<Name>,
    },
    /// DROP of a kind of object that cannot be created, such as an operator.
    DropMissing {
        tag: &'static str,
        kind: String,
        name: String,
        if_exists: bool,
    },
    /// Valid in PostgreSQL, and not implemented. It fails when it is run.
    Unsupported(crate::Error),
}

impl Definition {
    /// The command tag. CREATE TABLE AS has another one if it writes rows.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::CreateTable(_) => "CREATE TABLE",
            Self::CreateTableAs(create) if create.is_materialized => "CREATE MATERIALIZED VIEW",
            Self::CreateTableAs(_) => "CREATE TABLE AS",
            Self::AlterTable(AlterTable { kind, .. }) | Self::SetSchema { kind, .. } => {
                kind.alter_tag()
            }
            Self::CreateIndex(_) => "CREATE INDEX",
            Self::AlterIndex { .. } => "ALTER INDEX",
            Self::Reindex(_) => "REINDEX",
            Self::Truncate(_) => "TRUNCATE TABLE",
            Self::CreateView(_) => "CREATE VIEW",
            Self::Refresh(_) => "REFRESH MATERIALIZED VIEW",
            Self::CreateSequence(_) => "CREATE SEQUENCE",
            Self::AlterSequence { .. } => "ALTER SEQUENCE",
            Self::CreateSchema(_) => "CREATE SCHEMA",
            Self::RenameSchema { .. } => "ALTER SCHEMA",
            Self::CreateExtension { .. } => "CREATE EXTENSION",
            Self::CreateType { .. } => "CREATE TYPE",
            Self::AlterType { .. } => "ALTER TYPE",
            Self::CreateDomain(_) => "CREATE DOMAIN",
            Self::AlterDomain { .. } => "ALTER DOMAIN",
            Self::CreateCollation { .. } => "CREATE COLLATION",
            Self::AlterCollation { .. } => "ALTER COLLATION",
            Self::CreateSearchConfiguration { .. } => "CREATE TEXT SEARCH CONFIGURATION",
            Self::AlterSearchConfiguration { .. } => ObjectKind::SearchConfiguration.alter_tag(),
            Self::CreatePublication(_) => "CREATE PUBLICATION",
            Self::AlterPublication { .. } => ObjectKind::Publication.alter_tag(),
            Self::CreateRoutine(create) if create.is_procedure => "CREATE PROCEDURE",
            Self::CreateRoutine(create) if create.aggregate.is_some() => "CREATE AGGREGATE",
            Self::CreateRoutine(_) => "CREATE FUNCTION",
            Self::AlterRoutine { kind, .. } => kind.alter_tag(),
            Self::DropRoutines { kind, .. } => kind.drop_tag(),
            Self::CreateTrigger(_) => "CREATE TRIGGER",
            Self::RenameTrigger { .. } => "ALTER TRIGGER",
            Self::DropTrigger { .. } => "DROP TRIGGER",
            Self::Drop(drop) => drop.kind.drop_tag(),
            Self::Comment { .. } => "COMMENT",
            Self::Access(statement) => statement.tag,
            Self::Database(change) => change.tag(),
            Self::CreateChangefeed(_) => "CREATE CHANGEFEED",
            Self::SnapshotChangefeed(_) => "ALTER CHANGEFEED",
            Self::MoveRows(MoveRows { is_index: true, .. }) => "ALTER INDEX",
            Self::MoveRows(_) => "ALTER TABLE",
            Self::Statistics { tag, .. } | Self::DropMissing { tag, .. } => tag,
            Self::Unsupported(_) => "DDL",
        }
    }

    /// Whether it changes a function, procedure or trigger.
    pub fn is_about_code(&self) -> bool {
        matches!(
            self,
            Self::CreateRoutine(_)
                | Self::AlterRoutine { .. }
                | Self::DropRoutines { .. }
                | Self::CreateTrigger(_)
                | Self::RenameTrigger { .. }
                | Self::DropTrigger { .. }
        )
    }
}

/// The kinds of objects that a name alone identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    View,
    MaterializedView,
    Sequence,
    Index,
    Schema,
    Type,
    Domain,
    Collation,
    SearchConfiguration,
    Extension,
    Changefeed,
    Publication,
    Database,
}

impl ObjectKind {
    /// The words that statements and messages use.
    pub fn noun(self) -> &'static str {
        self.words()[0]
    }

    pub fn alter_tag(self) -> &'static str {
        self.words()[1]
    }

    pub fn drop_tag(self) -> &'static str {
        self.words()[2]
    }

    fn words(self) -> [&'static str; 3] {
        match self {
            Self::Table => ["table", "ALTER TABLE", "DROP TABLE"],
            Self::View => ["view", "ALTER VIEW", "DROP VIEW"],
            Self::MaterializedView => {
                ["materialized view", "ALTER MATERIALIZED VIEW", "DROP MATERIALIZED VIEW"]
            }
            Self::Sequence => ["sequence", "ALTER SEQUENCE", "DROP SEQUENCE"],
            Self::Index => ["index", "ALTER INDEX", "DROP INDEX"],
            Self::Schema => ["schema", "ALTER SCHEMA", "DROP SCHEMA"],
            Self::Type => ["type", "ALTER TYPE", "DROP TYPE"],
            Self::Domain => ["domain", "ALTER DOMAIN", "DROP DOMAIN"],
            Self::Collation => ["collation", "ALTER COLLATION", "DROP COLLATION"],
            Self::SearchConfiguration => [
                "text search configuration",
                "ALTER TEXT SEARCH CONFIGURATION",
                "DROP TEXT SEARCH CONFIGURATION",
            ],
            Self::Extension => ["extension", "ALTER EXTENSION", "DROP EXTENSION"],
            Self::Changefeed => ["changefeed", "ALTER CHANGEFEED", "DROP CHANGEFEED"],
            Self::Publication => ["publication", "ALTER PUBLICATION", "DROP PUBLICATION"],
            Self::Database => ["database", "ALTER DATABASE", "DROP DATABASE"],
        }
    }
}

#[derive(Clone, Debug)]
pub struct DropObjects {
    pub kind: ObjectKind,
    pub names: Vec<Name>,
    pub if_exists: bool,
    pub cascade: bool,
    pub concurrently: bool,
}

/// What COMMENT is about. Comments on roles and policies are an [`AccessChange`].
#[derive(Clone, Debug)]
pub enum Commented {
    Named(ObjectKind, Name),
    Column { name: Ident, table: Name },
    Routine(RoutineKind, Signature),
    Trigger { name: Ident, table: Name },
    Constraint { name: Ident, table: Name },
    DomainConstraint { name: Ident, domain: Name },
    LargeObject(u32),
}

/// `fillfactor = 70` and its like.
#[derive(Clone, Debug)]
pub struct StorageParameter {
    /// With its prefix, as in `toast.autovacuum_enabled`.
    pub name: String,
    /// `true` if none is given.
    pub value: String,
}

/// A type, and the COLLATE clause behind it.
#[derive(Clone, Debug)]
pub struct CollatedType {
    pub name: TypeName,
    pub collation: Option<Name>,
}

#[derive(Clone, Debug)]
pub struct CreateView {
    pub name: Name,
    pub replaces: bool,
    pub is_temporary: bool,
    /// Names for the first columns of the query.
    pub columns: Vec<Ident>,
    /// WITH CHECK OPTION is among them, as `check_option`.
    pub parameters: Vec<StorageParameter>,
    pub query: Query,
}

#[derive(Clone, Debug)]
pub struct Refresh {
    pub name: Name,
    pub concurrently: bool,
    pub with_data: bool,
}

#[derive(Clone, Debug)]
pub struct CreateSequence {
    pub name: Name,
    pub if_not_exists: bool,
    pub is_temporary: bool,
    pub options: Vec<SequenceOption>,
}

/// Numbers are as they were written, with their signs.
#[derive(Clone, Debug)]
pub enum SequenceOption {
    Increment(String),
    Least(Option<String>),
    Greatest(Option<String>),
    Start(String),
    Restart(Option<String>),
    Cache(String),
    Cycle(bool),
    /// A table and its column.
    OwnedBy(Option<(Name, Ident)>),
    DataType(TypeName),
    /// SEQUENCE NAME, of an identity column.
    Name(Name),
}

#[derive(Clone, Debug)]
pub struct CreateSchema {
    /// Without one, the schema has that of its owner.
    pub name: Option<Ident>,
    pub owner: Option<RoleName>,
    pub if_not_exists: bool,
    /// In the order in which they can be run.
    pub elements: Vec<Definition>,
}

#[derive(Clone, Debug)]
pub struct CreateChangefeed {
    pub name: Ident,
    pub if_not_exists: bool,
    pub table: Name,
    /// Empty for all.
    pub columns: Vec<Ident>,
    pub topic: Option<String>,
    pub parameters: Vec<StorageParameter>,
}

/// `ALTER TABLE … SPLIT` and `… MOVE`, which move rows between groups. Indexes have both too.
#[derive(Clone, Debug)]
pub struct MoveRows {
    pub table: Name,
    /// `table` names an index.
    pub is_index: bool,
    pub rows: MovedRows,
    /// `None`: another group than now.
    pub to: Option<u32>,
}

/// Rows by their primary key, or entries by the key of their index.
#[derive(Clone, Debug)]
pub enum MovedRows {
    All,
    From(Vec<Expr>),
    Before(Vec<Expr>),
}

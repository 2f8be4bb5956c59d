//! Descriptors: what is stored about a table, index, sequence, view or type.

use serde::{Deserialize, Serialize};
use sql_types::value::data_type::{DataType, element_of};
use sql_types::value::key_encoding::KeyFormat;

use super::Changefeed;
use super::memo::Memo;
use super::partition::{Partition, Partitioning};
use super::publication::ReplicaIdentity;
use super::routine::Trigger;
use crate::access::{Access, RowSecurity};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schema {
    pub(crate) oid: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RelationKind {
    Table,
    View,
    Sequence,
    /// CREATE TYPE … AS (…): only its columns count.
    Composite,
    /// Rows that a query had when it was last refreshed.
    MaterializedView,
}

/// What becomes of a temporary table when a transaction commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OnCommit {
    DeleteRows,
    Drop,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Relation {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    #[serde(default, skip_serializing_if = "RowSecurity::is_unset")]
    pub(crate) row_security: RowSecurity,
    pub(crate) kind: RelationKind,
    /// Where its rows lie. TRUNCATE gives it another one.
    pub(crate) storage: u32,
    /// Where the primary keys lie alone, once a foreign key refers to them. So a new reference does
    /// not conflict with changes of other columns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) witness: Option<u32>,
    /// Rows that are older than that storage may have no witness: see `write::keys`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_witnesses: bool,
    /// Dropped columns keep their places, so that positions never change.
    pub(crate) columns: Vec<Column>,
    /// The positions that the checksum of a row without a version covers, in its order. `None` for
    /// all columns in the order of their names. See `write::row_versions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) checksum_columns: Option<Vec<usize>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) indexes: Vec<Index>,
    /// Some of the indexes once more, in the order of a language, or as the cells of an exclusion
    /// constraint: see `ddl::collations::collated`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) collated_copies: Vec<Index>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) constraints: Vec<Constraint>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) triggers: Vec<Trigger>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) changefeeds: Vec<Changefeed>,
    /// The publications that have it, ascending. From feature level 8, as the next field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) published: Vec<u32>,
    #[serde(default, skip_serializing_if = "ReplicaIdentity::is_default")]
    pub(crate) replica_identity: ReplicaIdentity,
    /// DISABLE TRIGGER ALL: foreign keys, its own or to it, that writers of this table ignore.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) disabled_references: Vec<u32>,
    /// The query of a view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) query: Option<String>,
    /// Of a temporary view: see `ddl::temporary_views`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) shared_names: Vec<SharedName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sequence: Option<Sequence>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) options: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
    /// Of a temporary table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) on_commit: Option<OnCommit>,
    /// A materialized view that was never refreshed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unpopulated: bool,
    /// Its rows lie in other tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partitioning: Option<Partitioning>,
    /// INHERITS: the tables whose queries also return its rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) parents: Vec<u32>,
    /// Other tables name it among their `parents`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_children: bool,
    /// Its rows are those of another table, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<Partition>,
}

/// The name by which a temporary view knows a relation of all sessions, or a column of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedName {
    pub(crate) relation: u32,
    pub(crate) column: Option<usize>,
    pub(crate) name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// What its values are stored as.
    pub(crate) data_type: DataType,
    /// The domain that the column has for a type. From feature level 8, also an array of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) domain: Option<u32>,
    #[serde(default)]
    pub(crate) not_null: bool,
    /// As SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) default: Option<String>,
    /// `default` computes the value of each row, and nothing else does.
    #[serde(default)]
    pub(crate) generated: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) identity: Option<Identity>,
    /// What rows hold that are older than the column, encoded as in a row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) missing: Option<Vec<u8>>,
    #[serde(default)]
    pub(crate) dropped: bool,
    /// Only the table's parents define it, so it is dropped with theirs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inherited: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Identity {
    Always,
    ByDefault,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) oid: u32,
    pub(crate) name: String,
    /// Equals the table's for the primary key: its rows lie in that order.
    pub(crate) storage: u32,
    pub(crate) keys: Vec<IndexKey>,
    pub(crate) unique: bool,
    #[serde(default)]
    pub(crate) primary: bool,
    /// Stands for a constraint that DROP CONSTRAINT removes.
    #[serde(default)]
    pub(crate) constraint: bool,
    #[serde(default)]
    pub(crate) deferrable: bool,
    #[serde(default)]
    pub(crate) deferred: bool,
    #[serde(default)]
    pub(crate) nulls_not_distinct: bool,
    /// Stands for an exclusion constraint, which refuses equal rows as a unique one does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) excludes: bool,
    /// Only rows for which this is true are in the index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) predicate: Option<String>,
    /// Further columns that a scan may want; rows are read anyway.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) included: Vec<usize>,
    pub(crate) method: String,
    /// `None` for B-trees and most GIN indexes, and for all indexes of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) structure: Option<Structure>,
    /// If there is one, the index is neither `unique` nor `primary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rule: Option<KeyRule>,
    /// Storage parameters as `name=value`. They are shown, and have no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) options: Vec<String>,
    /// The index of the partitioned table that this one is a part of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
    /// The comment on the constraint that it stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) constraint_comment: Option<String>,
    /// It is being built concurrently, or that has failed. Writers keep it up; nothing reads it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) building: bool,
    /// For a collated copy: the storage of its index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) copy_of: Option<u32>,
    /// If its entries depend on the order of a language: see `write::collation_versions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) collation_version: Option<u32>,
    /// See `ddl::indexes::key_formats`. From feature level 8.
    #[serde(default, skip_serializing_if = "KeyFormat::is_original")]
    pub(crate) key_format: KeyFormat,
    /// For indexes over expressions, and partial ones.
    #[serde(skip)]
    pub(crate) bound: Memo,
}

/// What is built for an index, whatever its method is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Structure {
    Tree,
    Inverted,
    /// An inverted index in `inverted::Format::Words`. From feature level 7.
    Words,
    /// See `inverted::cells`. Each key that is a range or a shape has its bit. From feature level
    /// 8.
    Cells {
        ranges: u32,
        shapes: u32,
    },
    /// A tree over some keys of an exclusion constraint. Only its check reads it.
    Exclusion,
    /// Only the definition is stored.
    Nothing,
}

/// A constraint that is checked after rows are written: see `write::key_checks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyRule {
    PrimaryKey,
    Unique,
    /// With one operator for each key.
    Exclusion(Vec<String>),
}

/// When a constraint is checked, unless SET CONSTRAINTS says otherwise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deferral {
    pub(crate) deferrable: bool,
    pub(crate) deferred: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IndexKey {
    /// Position of the column; `None` for an expression.
    pub(crate) column: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expression: Option<String>,
    #[serde(default)]
    pub(crate) descending: bool,
    #[serde(default)]
    pub(crate) nulls_first: bool,
    /// As the client named it, such as `varchar_pattern_ops`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operator_class: Option<String>,
    /// Parameters of the class, such as `(siglen='32')`. They are shown, and have no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) class_options: Option<String>,
    /// From COLLATE, unless the column or expression has the same one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) collation: Option<u32>,
    /// In a collated copy: the entries hold sort keys of this locale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) locale: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Constraint {
    pub(crate) oid: u32,
    pub(crate) name: String,
    pub(crate) kind: ConstraintKind,
    #[serde(default)]
    pub(crate) deferrable: bool,
    #[serde(default)]
    pub(crate) deferred: bool,
    #[serde(default)]
    pub(crate) not_valid: bool,
    /// A partition has it from its table, or a child only from its parents.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inherited: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// Unique constraints and primary keys are indexes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ConstraintKind {
    Check(Check),
    ForeignKey(ForeignKey),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Check {
    /// As SQL.
    pub(crate) condition: String,
    /// The columns that it names.
    pub(crate) columns: Vec<usize>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_inherit: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ForeignKey {
    pub(crate) columns: Vec<usize>,
    pub(crate) table: u32,
    pub(crate) referred: Vec<usize>,
    /// The unique index that proves that a referred row exists.
    pub(crate) index: u32,
    pub(crate) on_delete: ReferentialAction,
    /// Those of `columns` that ON DELETE sets; all if it is empty. From feature level 7.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) set_columns: Vec<usize>,
    pub(crate) on_update: ReferentialAction,
    #[serde(default)]
    pub(crate) match_full: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReferentialAction {
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sequence {
    pub(crate) data_type: DataType,
    pub(crate) start: i64,
    pub(crate) increment: i64,
    pub(crate) least: i64,
    pub(crate) greatest: i64,
    pub(crate) cycle: bool,
    pub(crate) cache: i64,
    /// Table and column that it is dropped with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<(u32, usize)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Enum {
    /// Arrays of it have the next number.
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    /// Sorted by position.
    pub(crate) labels: Vec<Label>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// CREATE EXTENSION: its functions exist with or without it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extension {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Label {
    /// What rows hold. It never changes, and gives the order.
    pub(crate) position: i64,
    pub(crate) name: String,
    pub(crate) oid: u32,
    /// Names it had under earlier releases, which left them in stored text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former: Vec<String>,
}

impl Enum {
    /// The label that a kept text means, which may be older than the label's name.
    pub(crate) fn label_once_named(&self, name: &str) -> Option<&Label> {
        let now = self.labels.iter().find(|label| label.name == name);
        now.or_else(|| self.labels.iter().find(|label| label.former.iter().any(|it| it == name)))
    }
}

impl Index {
    /// Whether it has an entry for each element of a row's values.
    pub(crate) fn is_inverted(&self) -> bool {
        self.method == crate::inverted::METHOD
            || matches!(
                self.structure,
                Some(Structure::Inverted | Structure::Words | Structure::Cells { .. })
            )
    }

    /// Whether queries can find rows by it.
    pub(crate) fn is_searchable(&self) -> bool {
        !self.building
            && !self.has_other_version()
            && !matches!(self.structure, Some(Structure::Exclusion | Structure::Nothing))
    }

    /// Whether it stands for PRIMARY KEY. Rows lie in its order only if it is `primary`.
    pub(crate) fn is_declared_primary(&self) -> bool {
        self.primary || (self.constraint && self.rule == Some(KeyRule::PrimaryKey))
    }

    /// Whether committed rows differ in its keys, by UNIQUE or PRIMARY KEY.
    pub(crate) fn is_declared_unique(&self) -> bool {
        (self.unique || self.rule.is_some()) && !self.excludes
    }

    /// The operator by which a constraint compares one of the keys.
    pub(crate) fn operator(&self, key: usize) -> &str {
        match &self.rule {
            Some(KeyRule::Exclusion(operators)) => &operators[key],
            _ => "=",
        }
    }
}

/// CREATE DOMAIN: a type whose values meet conditions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Domain {
    /// Arrays of it have the next number.
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    /// What its values are stored as.
    pub(crate) base: DataType,
    /// The domain that it was made of. Its conditions hold as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<u32>,
    #[serde(default)]
    pub(crate) not_null: bool,
    /// As SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) default: Option<String>,
    /// Over `VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<DomainCheck>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DomainCheck {
    pub(crate) oid: u32,
    pub(crate) name: String,
    /// As SQL.
    pub(crate) condition: String,
    /// Stored values may violate it. Earlier releases ignore this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) not_valid: bool,
}

impl Domain {
    /// The domain of its elements, if it is made of an array of one.
    pub(crate) fn element_domain(&self, catalog: &super::Catalog) -> Option<u32> {
        catalog.domain_chain(self.oid).find_map(|domain| element_of(domain.parent?))
    }

    /// All its SQL.
    pub(crate) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.checks.iter_mut().map(|check| &mut check.condition).chain(&mut self.default)
    }
}

impl Column {
    /// The type of an expression that reads it.
    pub(crate) fn declared_type(&self) -> DataType {
        self.data_type.in_domain(self.domain)
    }

    pub(crate) fn new(name: String, data_type: DataType) -> Self {
        Self {
            name,
            data_type: data_type.of_column().in_domain(None),
            domain: data_type.domain(),
            not_null: false,
            default: None,
            generated: false,
            identity: None,
            missing: None,
            dropped: false,
            is_inherited: false,
            comment: None,
        }
    }
}

impl Relation {
    /// One without columns. Rows lie under its own number.
    pub(crate) fn new(oid: u32, schema: u32, name: String, kind: RelationKind) -> Self {
        let has_rows = matches!(kind, RelationKind::Table | RelationKind::MaterializedView);
        Self {
            oid,
            schema,
            name,
            access: Access::default(),
            row_security: RowSecurity::default(),
            kind,
            storage: if has_rows { oid } else { 0 },
            witness: None,
            lacks_witnesses: false,
            columns: Vec::new(),
            checksum_columns: None,
            indexes: Vec::new(),
            collated_copies: Vec::new(),
            constraints: Vec::new(),
            triggers: Vec::new(),
            changefeeds: Vec::new(),
            published: Vec::new(),
            replica_identity: ReplicaIdentity::Default,
            disabled_references: Vec::new(),
            query: None,
            sequence: None,
            options: Vec::new(),
            comment: None,
            on_commit: None,
            is_unpopulated: false,
            shared_names: Vec::new(),
            partitioning: None,
            parents: Vec::new(),
            has_children: false,
            partition: None,
        }
    }

    /// Whether a Boolean option of WITH is on.
    pub(crate) fn has_option(&self, name: &str) -> bool {
        let mut values = self.options.iter().filter_map(|option| option.strip_prefix(name));
        values.any(|value| ["", "=true", "=on", "=1", "=yes", "=t", "=y"].contains(&value))
    }

    pub(crate) fn is_temporary(&self) -> bool {
        crate::catalog::temporary::is_number(self.oid)
    }

    /// Whether rows are stored for it.
    pub(crate) fn has_rows(&self) -> bool {
        matches!(self.kind, RelationKind::Table | RelationKind::MaterializedView)
    }

    /// Whether it stands for a query.
    pub(crate) fn is_view(&self) -> bool {
        matches!(self.kind, RelationKind::View | RelationKind::MaterializedView)
    }

    pub(crate) fn is_table(&self) -> bool {
        self.kind == RelationKind::Table
    }

    /// Columns that exist, with their positions.
    pub(crate) fn live_columns(&self) -> impl Iterator<Item = (usize, &Column)> {
        self.columns.iter().enumerate().filter(|(_, column)| !column.dropped)
    }

    pub(crate) fn column_named(&self, name: &str) -> Option<usize> {
        self.live_columns().find(|(_, column)| column.name == name).map(|(position, _)| position)
    }

    /// Its indexes, and then their collated copies.
    pub(crate) fn stored_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().chain(&self.collated_copies)
    }

    /// By its position among [`Self::stored_indexes`].
    pub(crate) fn stored_index(&self, position: usize) -> &Index {
        self.indexes
            .get(position)
            .unwrap_or_else(|| &self.collated_copies[position - self.indexes.len()])
    }

    /// All its SQL but that of policies.
    pub(crate) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let defaults = self.columns.iter_mut().filter_map(|column| column.default.as_mut());
        let checks = self.constraints.iter_mut().filter_map(|found| match &mut found.kind {
            ConstraintKind::Check(check) => Some(&mut check.condition),
            ConstraintKind::ForeignKey(_) => None,
        });
        let indexes = self.indexes.iter_mut().flat_map(|index| {
            let keys = index.keys.iter_mut().filter_map(|key| key.expression.as_mut());
            keys.chain(index.predicate.as_mut())
        });
        let triggers = self.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut());
        let keys = self.partitioning.iter_mut().flat_map(|partitioning| &mut partitioning.keys);
        let keys = keys.filter_map(|key| key.expression.as_mut());
        defaults.chain(checks).chain(indexes).chain(triggers).chain(keys).chain(&mut self.query)
    }

    /// As [`Self::texts_mut`].
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let defaults = self.columns.iter().filter_map(|column| column.default.as_ref());
        let checks = self.constraints.iter().filter_map(|found| match &found.kind {
            ConstraintKind::Check(check) => Some(&check.condition),
            ConstraintKind::ForeignKey(_) => None,
        });
        let indexes = self.indexes.iter().flat_map(|index| {
            index.keys.iter().filter_map(|key| key.expression.as_ref()).chain(&index.predicate)
        });
        let triggers = self.triggers.iter().filter_map(|trigger| trigger.condition.as_ref());
        let keys = self.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
        let keys = keys.filter_map(|key| key.expression.as_ref());
        let all = defaults.chain(checks).chain(indexes).chain(triggers).chain(keys);
        all.chain(&self.query).map(String::as_str)
    }

    pub(crate) fn primary_key(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| index.primary)
    }

    /// Also a deferrable one, which does not decide where rows lie.
    pub(crate) fn declared_primary_key(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| index.is_declared_primary())
    }

    /// The checks that its children must have.
    pub(crate) fn inheritable_checks(&self) -> impl Iterator<Item = &Constraint> {
        let all = self.constraints.iter();
        all.filter(|one| matches!(&one.kind, ConstraintKind::Check(check) if !check.no_inherit))
    }
}

//! Constraints and indexes: their descriptors and names.
//!
//! Not here: what has to be done with rows that exist (`rebuild`).

pub(super) mod alter_index;
pub(super) mod comment;
pub(super) mod deferral;
mod exclusion;
pub(super) mod methods;

use std::collections::BTreeMap;

use sql_syntax::definition::{
    ConstraintDef, CreateIndex, ForeignKeyDef, KeyAction, KeyDef, TableConstraint, Timing,
};
use sql_syntax::tree::{self as ast, Direction, ExprKind, Ident, IndexElement};
use sql_types::error::{Error, state};
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, display_name, oid};

use self::deferral::add_characteristics;
use super::indexes::index_build::Fill;
use super::indexes::using_index;
use super::inheritance::parents::merge_check;
use super::rebuild::{self, Work};
use super::{find_in, has_level_6, immutable, partitions, skipping, whole_rows};
use crate::bind::definitions::{Site, stored_expression};
use crate::bind::{Binder, bind_over, column_of, typed_over};
use crate::catalog::definition::shown_option;
use crate::catalog::stored_text::{called_name, mentions_in};
use crate::catalog::{
    Catalog, Check, Column, Constraint, ConstraintKind, ForeignKey, Index, IndexKey,
    ReferentialAction, Relation,
};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::partitions::is_complete;
use crate::write::named_columns;

/// The feature level from which members know that a row may have no witness.
const LACKING_WITNESSES_LEVEL: u32 = 5;

/// The same for ON DELETE SET NULL of some columns.
const SET_COLUMNS_LEVEL: u32 = 7;

/// A table whose descriptor is being changed.
pub(super) struct Table {
    pub(super) relation: Relation,
    pub(super) work: Work,
}

impl Table {
    /// Leaves the entries of the new indexes to a later transaction, if `fill` says so.
    pub(super) fn schedule(&mut self, fill: Fill) {
        if fill == Fill::Later && self.relation.partitioning.is_none() {
            let new = std::mem::take(&mut self.work.new_indexes);
            for index in self.relation.indexes.iter_mut().filter(|one| new.contains(&one.oid)) {
                index.building = true;
            }
        }
    }
}

/// Adds the constraints of a new table or column.
pub(super) fn add_all(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraints: Vec<&TableConstraint>,
) -> Result<()> {
    let mut constraints = without_equal_keys(constraints);
    // A table may refer to a key of its own that is written behind.
    constraints.sort_by_key(|one| matches!(one.kind, ConstraintDef::ForeignKey(_)));
    constraints.iter().try_for_each(|constraint| add(context, catalog, table, constraint))
}

/// As in PostgreSQL, a unique key that repeats another key only gives its name to that one.
pub(super) fn without_equal_keys(constraints: Vec<&TableConstraint>) -> Vec<TableConstraint> {
    let names = |names: &[Ident]| names.iter().map(folded).collect::<Vec<_>>();
    let mut kept: Vec<TableConstraint> = Vec::new();
    let mut keys = BTreeMap::new();
    for constraint in constraints {
        if let ConstraintDef::Key(key) = &constraint.kind {
            let Timing { deferrable, deferred } = constraint.timing;
            let flags = [deferrable, deferred, key.nulls_not_distinct];
            let form = (names(&key.columns), names(&key.include), flags);
            let place = *keys.entry(form).or_insert(kept.len());
            if let Some(TableConstraint { name, kind: ConstraintDef::Key(first), .. }) =
                kept.get_mut(place)
                && !(first.is_primary && key.is_primary)
            {
                if name.is_none() || (key.is_primary && constraint.name.is_some()) {
                    name.clone_from(&constraint.name);
                }
                first.is_primary |= key.is_primary;
                continue;
            }
        }
        kept.push(constraint.clone());
    }
    kept
}

pub(super) fn add(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraint: &TableConstraint,
) -> Result<()> {
    match &constraint.kind {
        ConstraintDef::NotNull(column) => {
            let column = column_of(&table.relation, &folded(column))?;
            table.work.validate |= !table.relation.columns[column].not_null;
            table.relation.columns[column].not_null = true;
            Ok(())
        }
        ConstraintDef::Key(key) => add_key(context, catalog, table, constraint, key),
        ConstraintDef::KeyUsingIndex { is_primary: true, index } => {
            using_index::add_primary_key(context, catalog, table, constraint, index)
        }
        ConstraintDef::KeyUsingIndex { is_primary: false, index } => {
            using_index::add_unique(context, catalog, table, constraint, index).map(drop)
        }
        ConstraintDef::Exclusion(rule) => exclusion::add(context, catalog, table, constraint, rule),
        ConstraintDef::Check { no_inherit: true, .. } if table.relation.partitioning.is_some() => {
            let name = &table.relation.name;
            let message =
                format!("cannot add NO INHERIT constraint to partitioned table \"{name}\"");
            refuse(state::INVALID_TABLE_DEFINITION, message)
        }
        ConstraintDef::Check { condition, no_inherit } => {
            add_check(context, catalog, table, constraint, condition, *no_inherit)
        }
        ConstraintDef::ForeignKey(key) => add_foreign_key(context, catalog, table, constraint, key),
    }
}

fn add_key(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraint: &TableConstraint,
    key: &KeyDef,
) -> Result<()> {
    let (purpose, words) =
        if key.is_primary { (Use::PrimaryKey, "PRIMARY KEY") } else { (Use::Unique, "UNIQUE") };
    if key.is_primary {
        refuse_second_primary_key(&table.relation)?;
    }
    let keys: Vec<IndexElement> = key.columns.iter().map(plain_key).collect();
    let wanted = Wanted { given: constraint.name.as_ref(), keys: &keys, included: &key.include };
    let mut index = new_index(context, catalog, &table.relation, wanted, purpose)?;
    add_characteristics(context, &mut index, constraint.timing)?;
    index.nulls_not_distinct = key.nulls_not_distinct;
    partitions::refuse_partial_key(&table.relation, &index.keys, words)?;
    // The rows lie in the order of the primary key, under its storage.
    table.work.rewrite |= index.primary;
    if !index.primary {
        table.work.validate |= key.is_primary;
        table.work.new_indexes.push(index.oid);
    }
    if !key.is_primary {
        table.relation.indexes.push(index);
        return Ok(());
    }
    for column in index.keys.iter().filter_map(|key| key.column) {
        table.relation.columns[column].not_null = true;
    }
    table.relation.indexes.insert(0, index);
    Ok(())
}

fn plain_key(column: &Ident) -> IndexElement {
    IndexElement {
        expr: ExprKind::Column(column.clone().into()).into(),
        collation: None,
        operator_class: None,
        class_options: Vec::new(),
        direction: None,
        nulls_first: None,
    }
}

/// The name, if the expression is a column alone.
pub(super) fn plain_column(value: &ast::Expr) -> Option<&str> {
    match &value.kind {
        ExprKind::Column(name) if name.0.len() == 1 => Some(name.last()),
        _ => None,
    }
}

/// The value of a key with its COLLATE clause.
pub(super) fn collated_value(key: &IndexElement) -> ast::Expr {
    let Some(collation) = key.collation.clone() else { return key.expr.clone() };
    ExprKind::Collate { value: Box::new(key.expr.clone()), collation }.into()
}

pub(super) fn refuse_second_primary_key(table: &Relation) -> Result<()> {
    if table.declared_primary_key().is_none() {
        return Ok(());
    }
    let message = format!("multiple primary keys for table \"{}\" are not allowed", table.name);
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

fn columns(table: &Relation, names: &[Ident]) -> Result<Vec<usize>> {
    names.iter().map(|name| column_of(table, &folded(name))).collect()
}

/// What an index is made for. It decides its name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    PrimaryKey,
    Unique,
    Exclusion,
    Index,
}

/// Name and columns of an index as the client wrote them.
struct Wanted<'a> {
    given: Option<&'a Ident>,
    keys: &'a [IndexElement],
    included: &'a [Ident],
}

fn new_index(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &Relation,
    wanted: Wanted<'_>,
    purpose: Use,
) -> Result<Index> {
    let Wanted { given, keys, included } = wanted;
    let keys = keys
        .iter()
        .map(|key| index_key(context, catalog, table, key, purpose))
        .collect::<Result<Vec<_>>>()?;
    let included = columns(table, included)?;
    let label = match purpose {
        Use::PrimaryKey => "pkey",
        Use::Unique => "key",
        Use::Exclusion => "excl",
        Use::Index => "idx",
    };
    let name = match given {
        Some(name) => folded(name),
        None => free_index_name(catalog, table, &keys, &included, label),
    };
    if is_taken(catalog, table, &name) {
        return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
    }
    let oid = catalog.take_oid_in(table.schema);
    // The constraint that an index stands for has the next number.
    catalog.take_oid_in(table.schema);
    Ok(Index {
        oid,
        name,
        storage: if purpose == Use::PrimaryKey { table.storage } else { oid },
        keys,
        unique: purpose != Use::Index,
        primary: purpose == Use::PrimaryKey,
        constraint: purpose != Use::Index,
        deferrable: false,
        deferred: false,
        nulls_not_distinct: false,
        excludes: purpose == Use::Exclusion,
        predicate: None,
        included,
        method: "btree".to_owned(),
        structure: None,
        rule: None,
        options: Vec::new(),
        parent: None,
        comment: None,
        constraint_comment: None,
        building: false,
        copy_of: None,
        collation_version: None,
        key_format: Default::default(),
        bound: Default::default(),
    })
}

/// Decides which rows an index has.
fn condition(context: &mut Context, table: &Relation, wanted: &ast::Expr) -> Result<String> {
    let refusal = "functions in index predicate must be marked IMMUTABLE";
    immutable::stored(context, table, wanted, DataType::BOOL, refusal)
}

/// The name that an index gets if it is given none.
pub(super) fn free_index_name(
    catalog: &Catalog,
    table: &Relation,
    keys: &[IndexKey],
    included: &[usize],
    label: &str,
) -> String {
    let parts = keys.iter().map(|key| match (key.column, &key.expression) {
        (Some(column), _) => table.columns[column].name.clone(),
        // A function gives its name to the index.
        (None, text) => text.as_deref().and_then(called_name).unwrap_or_else(|| "expr".to_owned()),
    });
    let parts = parts.chain(included.iter().map(|&column| table.columns[column].name.clone()));
    let parts = parts.collect::<Vec<_>>().join("_");
    let parts = if label == "pkey" { "" } else { &parts };
    crate::names::made(&table.name, parts, label, |name| is_taken(catalog, table, name))
}

/// Whether an index cannot have this name. The catalog has the table as it was at first.
pub(super) fn is_taken(catalog: &Catalog, table: &Relation, name: &str) -> bool {
    catalog.relation_in(table.schema, name).is_some()
        || catalog.index_in(table.schema, name).is_some_and(|(owner, _)| owner.oid != table.oid)
        || table.indexes.iter().any(|index| index.name == name)
}

fn index_key(
    context: &mut Context,
    catalog: &Catalog,
    table: &Relation,
    key: &IndexElement,
    purpose: Use,
) -> Result<IndexKey> {
    let descending = key.direction == Some(Direction::Descending);
    let nulls_first = key.nulls_first.unwrap_or(descending);
    let operator_class = key.operator_class.as_ref().map(|class| catalog.kept_class(&parts(class)));
    let options = key.class_options.iter();
    let options =
        options.map(|(name, value)| shown_option(&name.value, value.as_deref().unwrap_or("true")));
    let options = options.collect::<Vec<_>>().join(", ");
    let class_options = (!options.is_empty()).then(|| format!("({options})"));
    if class_options.is_some() {
        super::require_level_6(context, "a parameter of an operator class")?;
    }
    let whole = collated_value(key);
    let (value, collation) = match &whole.kind {
        ExprKind::Collate { value, collation } if purpose != Use::Exclusion => {
            (&**value, Some(collation))
        }
        _ => (&whole, None),
    };
    let (column, expression) = match plain_column(value) {
        Some(name) if !whole_rows::is_in(table, value) => (Some(column_of(table, name)?), None),
        _ => {
            let any = DataType::plain(oid::ANY);
            (None, Some(immutable::stored(context, table, value, any, immutable::OF_INDEX)?))
        }
    };
    let collation = match collation {
        Some(name) => key_collation(context, table, value, name)?,
        None => None,
    };
    Ok(IndexKey {
        column,
        expression,
        descending,
        nulls_first,
        operator_class,
        class_options,
        collation,
        locale: None,
    })
}

/// `None` if the value has that collation anyway.
fn key_collation(
    context: &mut Context,
    table: &Relation,
    value: &ast::Expr,
    name: &ast::Name,
) -> Result<Option<u32>> {
    let own = typed_over(context, value, &named_columns(table))?.data_type;
    let named = Binder::new(context, Vec::new()).declared(own, &parts(name))?.collation_oid();
    Ok((named != own.collation_oid()).then_some(named))
}

fn constraint_name(
    table: &Relation,
    given: Option<&Ident>,
    columns: &str,
    label: &str,
) -> Result<String> {
    let taken = |name: &str| {
        table.constraints.iter().any(|constraint| constraint.name == name)
            || table.indexes.iter().any(|index| index.constraint && index.name == name)
    };
    if let Some(name) = given.map(folded) {
        if taken(&name) {
            let message =
                format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        return Ok(name);
    }
    Ok(crate::names::made(&table.name, columns, label, taken))
}

fn add_check(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraint: &TableConstraint,
    condition: &ast::Expr,
    no_inherit: bool,
) -> Result<()> {
    let (given, not_valid) = (constraint.name.as_ref(), constraint.not_valid);
    let no_inherit = no_inherit && has_level_6(context)?;
    let relation = &mut table.relation;
    let columns = named_columns(relation);
    let bound = bind_over(context, condition, &columns, DataType::BOOL)?;
    let mut used = bound.columns();
    used.sort_unstable();
    used.dedup();
    let has_row = whole_rows::admit(context, relation, condition)?;
    if has_row {
        used.retain(|column| mentions_in(condition, &relation.columns[*column].name));
    }
    let column = match used[..] {
        [only] if !has_row => relation.columns[only].name.as_str(),
        _ => "",
    };
    let column = column.to_owned();
    let check = Check {
        condition: stored_expression(context, Site::Row(relation, DataType::BOOL), condition)?,
        columns: used,
        no_inherit,
    };
    table.work.validate |= !not_valid;
    if let Some(merged) =
        given.and_then(|name| merge_check(context, relation, &folded(name), &check))
    {
        merged.not_valid &= not_valid;
        return Ok(());
    }
    let name = constraint_name(relation, given, &column, "check")?;
    relation.constraints.push(Constraint {
        oid: catalog.take_oid_in(relation.schema),
        name,
        kind: ConstraintKind::Check(check),
        deferrable: false,
        deferred: false,
        not_valid,
        is_inherited: false,
        comment: None,
    });
    Ok(())
}

fn action(action: KeyAction) -> ReferentialAction {
    match action {
        KeyAction::NoAction => ReferentialAction::NoAction,
        KeyAction::Restrict => ReferentialAction::Restrict,
        KeyAction::Cascade => ReferentialAction::Cascade,
        KeyAction::SetNull => ReferentialAction::SetNull,
        KeyAction::SetDefault => ReferentialAction::SetDefault,
    }
}

/// The columns after ON DELETE SET NULL or SET DEFAULT, each once.
fn set_columns(context: &mut Context, table: &Relation, key: &ForeignKeyDef) -> Result<Vec<usize>> {
    let (own, mut set) = (columns(table, &key.columns)?, Vec::new());
    for column in columns(table, &key.set_columns)? {
        if !own.contains(&column) {
            let name = &table.columns[column].name;
            let message = format!(
                "column \"{name}\" referenced in ON DELETE SET action must be part of foreign key"
            );
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        if !set.contains(&column) {
            set.push(column);
        }
    }
    if !set.is_empty() {
        super::require_level(context, SET_COLUMNS_LEVEL, "a list of columns in ON DELETE")?;
    }
    Ok(set)
}

/// The columns that a foreign key names, or else those of the primary key.
fn referred_columns(table: &Relation, names: &[Ident]) -> Result<Vec<usize>> {
    match (names, table.declared_primary_key()) {
        ([], Some(primary)) => Ok(primary.keys.iter().filter_map(|key| key.column).collect()),
        ([], None) => {
            let name = &table.name;
            let message = format!("there is no primary key for referenced table \"{name}\"");
            refuse(state::UNDEFINED_OBJECT, message)
        }
        (names, _) => columns(table, names),
    }
}

/// The unique index that tells whether a referred row exists.
fn proving_index(
    table: &Relation,
    referred: &[usize],
    count: usize,
    is_valid: impl Fn(u32) -> bool,
) -> Result<u32> {
    if referred.len() != count {
        let message = "number of referencing and referenced columns for foreign key disagree";
        return refuse(state::INVALID_FOREIGN_KEY, message);
    }
    let matches = |index: &&Index| {
        let mut keys: Vec<Option<usize>> = index.keys.iter().map(|key| key.column).collect();
        let mut wanted: Vec<Option<usize>> = referred.iter().copied().map(Some).collect();
        keys.sort_unstable();
        wanted.sort_unstable();
        index.is_declared_unique() && index.predicate.is_none() && keys == wanted
    };
    let fit = table.indexes.iter().filter(matches).filter(|one| !one.building && is_valid(one.oid));
    match fit.min_by_key(|index| index.rule.is_some()) {
        Some(index) => Ok(index.oid),
        None => {
            let message = format!(
                "there is no unique constraint matching given keys for referenced table \"{}\"",
                table.name
            );
            refuse(state::INVALID_FOREIGN_KEY, message)
        }
    }
}

pub(super) fn comparable(name: &str, own: &Column, referred: &Column) -> Result<()> {
    let (from, to) = (own.data_type.oid, referred.data_type.oid);
    if [strictness(from, to), strictness(to, from)].contains(&Some(Strictness::Implicit)) {
        return Ok(());
    }
    let message = format!("foreign key constraint \"{name}\" cannot be implemented");
    let [left, right] =
        [own, referred].map(|column| display_name(DataType::plain(column.data_type.oid)));
    Err(Error::new(state::DATATYPE_MISMATCH, message)
        .detail(format!(
            "Key columns \"{}\" and \"{}\" are of incompatible types: {left} and {right}.",
            own.name, referred.name
        ))
        .into())
}

/// The first reference to a primary key gives the table witnesses, for itself and those to come.
/// The rows that are there get none, unless members of an earlier release would miss them.
fn add_witness(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    referred: &Relation,
) -> Result<()> {
    if referred.witness.is_some() {
        return Ok(());
    }
    let lacks_witnesses = context.transaction()?.feature_level() >= LACKING_WITNESSES_LEVEL
        && rebuild::has_any_row(context, referred)?;
    if !lacks_witnesses {
        table.work.witnesses.push(referred.oid);
    }
    let witness = Some(catalog.take_oid_in(referred.schema));
    if referred.oid == table.relation.oid {
        (table.relation.witness, table.relation.lacks_witnesses) = (witness, lacks_witnesses);
    } else {
        catalog.put_relation(Relation { witness, lacks_witnesses, ..referred.clone() });
    }
    Ok(())
}

/// Writes the referred table's descriptor again, so that open transactions fail that have deleted
/// its rows without the new key in mind.
fn renew(catalog: &mut Catalog, table: &Relation, referred: &Relation) {
    if referred.oid != table.oid {
        catalog.put_relation(referred.clone());
    }
}

/// Only one session has the rows of a temporary table.
pub(super) fn refuse_mixed(table: &Relation, referred: &Relation) -> Result<()> {
    if table.is_temporary() == referred.is_temporary() {
        return Ok(());
    }
    let kind = if table.is_temporary() { "temporary" } else { "permanent" };
    let message = format!("constraints on {kind} tables may reference only {kind} tables");
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

fn add_foreign_key(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    constraint: &TableConstraint,
    key: &ForeignKeyDef,
) -> Result<()> {
    let (relation, not_valid) = (&table.relation, constraint.not_valid);
    let set_columns = set_columns(context, relation, key)?;
    let own = columns(relation, &key.columns)?;
    // A table may refer to itself before it exists.
    let itself = parts(&key.table).last() == Some(&relation.name);
    let referred_table = match find_in(catalog, context, &key.table) {
        Ok(found) if found.oid != relation.oid => (*found).clone(),
        Ok(_) => relation.clone(),
        Err(_) if itself => relation.clone(),
        Err(fail) => return Err(fail),
    };
    refuse_mixed(relation, &referred_table)?;
    renew(catalog, relation, &referred_table);
    let referred = referred_columns(&referred_table, &key.referred)?;
    // The partitions of this table get the statement's new indexes only afterwards.
    let is_valid =
        |index| referred_table.oid == relation.oid || is_complete(catalog, &referred_table, index);
    let index = proving_index(&referred_table, &referred, own.len(), is_valid)?;
    if referred_table.primary_key().is_some_and(|primary| primary.oid == index) {
        add_witness(context, catalog, table, &referred_table)?;
    }
    let relation = &table.relation;
    let base = own.iter().map(|&column| relation.columns[column].name.as_str()).collect::<Vec<_>>();
    let name = constraint_name(relation, constraint.name.as_ref(), &base.join("_"), "fkey")?;
    for (&first, &second) in own.iter().zip(&referred) {
        comparable(&name, &relation.columns[first], &referred_table.columns[second])?;
    }
    let Timing { deferrable, deferred } = constraint.timing;
    let constraint = Constraint {
        oid: catalog.take_oid_in(table.relation.schema),
        name,
        kind: ConstraintKind::ForeignKey(ForeignKey {
            columns: own,
            table: referred_table.oid,
            referred,
            index,
            on_delete: action(key.on_delete),
            on_update: action(key.on_update),
            match_full: key.match_full,
            set_columns,
        }),
        deferrable,
        deferred,
        not_valid,
        is_inherited: false,
        comment: None,
    };
    if !not_valid {
        table.work.new_references.push(constraint.oid);
    }
    table.relation.constraints.push(constraint);
    Ok(())
}

pub(super) fn create_index(context: &mut Context, create: &CreateIndex, fill: Fill) -> Result<()> {
    let before = super::find_table(context, &create.table)?;
    if !before.has_rows() {
        let message = format!("cannot create index on relation \"{}\"", before.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    let given = create.name.as_ref();
    if let Some(name) = &given.map(folded)
        && create.if_not_exists
        && context.catalog()?.is_taken(before.schema, name)
    {
        let message = format!("relation \"{name}\" already exists, skipping");
        skipping(context, state::DUPLICATE_TABLE, message);
        return Ok(());
    }
    // No other session writes to a temporary table.
    let fill = if before.is_temporary() { Fill::Now } else { fill };
    let work = context.change_catalog(|context, catalog| {
        let mut relation = (*before).clone();
        let wanted = Wanted { given, keys: &create.keys, included: &create.include };
        let mut index = new_index(context, catalog, &relation, wanted, Use::Index)?;
        index.unique = create.unique;
        if index.unique {
            partitions::refuse_partial_key(&relation, &index.keys, "UNIQUE")?;
        }
        index.nulls_not_distinct = create.nulls_not_distinct;
        methods::settle(context, catalog, &relation, create, &mut index)?;
        alter_index::set_options(context, &mut index.options, &create.parameters)?;
        if let Some(predicate) = &create.predicate {
            index.predicate = Some(condition(context, &relation, predicate)?);
        }
        let work = Work { new_indexes: vec![index.oid], ..Work::default() };
        relation.indexes.push(index);
        let mut table = Table { relation, work };
        table.schedule(fill);
        catalog.put_relation(table.relation);
        Ok(table.work)
    })?;
    rebuild::finish(context, &before, &work)?;
    match before.partitioning {
        Some(_) if !create.only => super::inheritance::follow(context, &before, &[], fill),
        _ => Ok(()),
    }
}

//! pg_class, pg_attribute and what hangs on them.

use std::sync::Arc;

use sql_rows::RowCount;
use sql_syntax::tree::{Expr, ExprKind};
use sql_transactions::RowSnapshot;
use sql_types::value::data_type::{self, DataType, builtin, element_of, oid};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::Forms;

use super::dependencies::{PG_PROC, PG_TRIGGER};
use super::{OWNER, Table, access_method, int, letter, number, optional, partitions};
use crate::bind::definitions::typed_stored;
use crate::catalog::definition::constraint_oid;
use crate::catalog::{
    Catalog, ConstraintKind, Identity, Index, IndexKey, Relation, RelationKind, extensions,
    stored_text, system,
};
use crate::context::Context;
use crate::outcome::Result;

pub(super) const PG_CLASS: u32 = 1259;

pub(super) fn classes(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let (snapshot, forms) = (context.transaction()?.snapshot(), context.forms());
    snapshot.check_thread(None)?;
    for relation in system::relations(table.version) {
        if !table.wanted.has_object(relation.oid, &relation.name)
            || !table.wanted.has("reltype", data_type::row_type(relation.oid))
            || !table.wanted.has("relnamespace", relation.schema)
        {
            continue;
        }
        table.add(&[
            ("oid", number(relation.oid)),
            ("relname", Datum::text(&relation.name)),
            ("relnamespace", number(relation.schema)),
            ("reltype", number(data_type::row_type(relation.oid))),
            ("relowner", number(OWNER)),
            ("relkind", letter(relation.kind)),
            ("relam", number(if relation.kind == 'r' { 2 } else { 0 })),
            ("relpersistence", letter('p')),
            ("relreplident", letter('n')),
            ("relispopulated", Datum::Bool(true)),
            ("relnatts", int(relation.columns.len())),
        ]);
    }

    for relation in table.wanted.relations(catalog) {
        if table.wanted.has_object(relation.oid, &relation.name) {
            let (is_referred, rows) = (
                !catalog.referring(relation.oid).is_empty(),
                tuples(&*snapshot, catalog, relation),
            );
            class(catalog, relation, is_referred, rows, &forms, table);
        }
        for index in &relation.indexes {
            if table.wanted.has_object(index.oid, &index.name) && table.wanted.has("reltype", 0) {
                index_class(relation, index, entries(&*snapshot, relation, index), table);
            }
        }
    }
    Ok(())
}

/// The committed rows. `None` if they are out of reach, which must not stop a query of the catalog.
pub(super) fn size(snapshot: &dyn RowSnapshot, relation: &Relation) -> Option<RowCount> {
    let holds_rows = relation.has_rows() && relation.partitioning.is_none();
    holds_rows.then(|| snapshot.count(relation.storage).ok()).flatten()
}

/// Of a partitioned table, those of its partitions.
fn tuples(snapshot: &dyn RowSnapshot, catalog: &Catalog, relation: &Arc<Relation>) -> Option<u64> {
    let leaves = crate::partitions::leaves(catalog, relation);
    leaves.iter().map(|leaf| Some(size(snapshot, leaf)?.rows)).sum()
}

/// The rows that an index covers.
fn entries(snapshot: &dyn RowSnapshot, relation: &Relation, index: &Index) -> Option<u64> {
    let rows = size(snapshot, relation)?.rows;
    match index.predicate {
        Some(_) => Some(snapshot.count(index.storage).ok()?.rows.min(rows)),
        None => Some(rows),
    }
}

/// A `real`, where -1 stands for unknown.
fn estimate(rows: Option<u64>) -> Datum {
    Datum::Float(rows.map_or(-1.0, |rows| f64::from(rows as f32)))
}

fn class(
    catalog: &Catalog,
    relation: &Relation,
    is_referred: bool,
    rows: Option<u64>,
    forms: &Forms<'_>,
    table: &mut Table,
) {
    let kind = match relation.kind {
        RelationKind::Table if relation.partitioning.is_some() => 'p',
        RelationKind::Table => 'r',
        RelationKind::View => 'v',
        RelationKind::MaterializedView => 'm',
        RelationKind::Sequence => 'S',
        RelationKind::Composite => 'c',
    };
    let checks = relation
        .constraints
        .iter()
        .filter(|constraint| matches!(constraint.kind, ConstraintKind::Check(_)));
    let foreign = relation.constraints.len() - checks.clone().count();
    let has_triggers = !relation.triggers.is_empty();
    let row_type = match relation.kind {
        RelationKind::Sequence => 0,
        _ => data_type::row_type(relation.oid),
    };
    let has_partitions = kind == 'p' && catalog.partitions_of(relation.oid).next().is_some();
    table.add(&[
        ("oid", number(relation.oid)),
        ("relname", Datum::text(&relation.name)),
        ("relnamespace", number(relation.schema)),
        ("reltype", number(row_type)),
        ("relowner", number(OWNER)),
        ("relfilenode", number(relation.oid)),
        ("relam", number(if relation.has_rows() && kind != 'p' { 2 } else { 0 })),
        ("reltuples", estimate(rows)),
        // Given pages, DuckDB reads a table by ranges of them. But `ctid` is a key here.
        ("relpages", Datum::Int(0)),
        ("relhasindex", Datum::Bool(!relation.indexes.is_empty())),
        ("relhassubclass", Datum::Bool(relation.has_children || has_partitions)),
        ("relhasrules", Datum::Bool(relation.is_view())),
        ("relhastriggers", Datum::Bool(foreign > 0 || is_referred || has_triggers)),
        ("relpersistence", persistence(relation)),
        ("relkind", letter(kind)),
        (
            "relnatts",
            int(if kind == 'S' { SEQUENCE_COLUMNS.len() } else { relation.columns.len() }),
        ),
        ("relchecks", int(checks.count())),
        ("relispartition", Datum::Bool(relation.partition.is_some())),
        ("relpartbound", optional(partitions::bound(catalog, relation, forms))),
        (
            "relreplident",
            letter(if relation.has_rows() {
                relation.replica_identity.letter().into()
            } else {
                'n'
            }),
        ),
        ("relispopulated", Datum::Bool(!relation.is_unpopulated)),
        ("reloptions", options(&relation.options)),
    ]);
}

fn options(options: &[String]) -> Datum {
    match options {
        [] => Datum::Null,
        options => Datum::array(oid::TEXT, options.iter().map(Datum::text).collect()),
    }
}

fn persistence(relation: &Relation) -> Datum {
    letter(if relation.is_temporary() { 't' } else { 'p' })
}

fn index_class(relation: &Relation, index: &Index, rows: Option<u64>, table: &mut Table) {
    table.add(&[
        ("oid", number(index.oid)),
        ("relname", Datum::text(&index.name)),
        ("relnamespace", number(relation.schema)),
        ("relowner", number(OWNER)),
        ("relfilenode", number(index.oid)),
        ("relam", number(access_method(&index.method))),
        ("reltuples", estimate(rows.or(Some(0)))),
        ("relpersistence", persistence(relation)),
        ("relkind", letter(if relation.partitioning.is_some() { 'I' } else { 'i' })),
        ("relispartition", Datum::Bool(index.parent.is_some())),
        ("reloptions", options(&index.options)),
        ("relnatts", int(index.keys.len() + index.included.len())),
        ("relreplident", letter('n')),
        ("relispopulated", Datum::Bool(true)),
    ]);
}

struct Attribute<'a> {
    relation: u32,
    position: usize,
    name: &'a str,
    data_type: DataType,
    /// The base type of a domain.
    stored_as: DataType,
}

impl Attribute<'_> {
    fn add(&self, table: &mut Table, more: &[(&str, Datum)]) {
        let kind = builtin(self.stored_as.oid);
        let varies = self.stored_as.size() < 0;
        let is_row = data_type::relation_of_rows(self.stored_as.oid & !1).is_some();
        let by_value = kind.map_or(!varies, |kind| kind.by_value);
        let mut values = vec![
            ("attrelid", number(self.relation)),
            ("attname", Datum::text(self.name)),
            ("atttypid", number(self.data_type.oid)),
            ("attstattarget", Datum::Int(-1)),
            ("attlen", Datum::Int(i64::from(self.stored_as.size()))),
            ("attnum", int(self.position + 1)),
            ("attndims", Datum::Int(i64::from(element_of(self.data_type.oid).is_some()))),
            ("attcacheoff", Datum::Int(-1)),
            ("atttypmod", Datum::Int(i64::from(self.data_type.modifier))),
            ("attbyval", Datum::Bool(by_value)),
            ("attalign", letter(kind.map_or(if is_row { 'd' } else { 'i' }, |kind| kind.align))),
            (
                "attstorage",
                letter(kind.map_or(if varies { 'x' } else { 'p' }, |kind| kind.storage)),
            ),
            ("attislocal", Datum::Bool(true)),
            ("attcollation", number(self.stored_as.collation_oid())),
        ];
        values.extend(more.iter().cloned());
        table.add(&values);
    }
}

/// Columns that PostgreSQL gives to every table, numbered from -1 downwards.
const SYSTEM_COLUMNS: [(&str, u32); 6] = [
    ("ctid", oid::TID),
    ("xmin", oid::XID),
    ("cmin", oid::CID),
    ("xmax", oid::XID),
    ("cmax", oid::CID),
    ("tableoid", oid::OID),
];

fn system_attributes(relation: u32, table: &mut Table) {
    for ((name, kind), number) in SYSTEM_COLUMNS.into_iter().zip(1..) {
        let data_type = DataType::plain(kind);
        Attribute { relation, position: 0, name, data_type, stored_as: data_type }.add(
            table,
            &[
                ("attnum", Datum::Int(-number)),
                ("attstattarget", Datum::Int(0)),
                ("attnotnull", Datum::Bool(true)),
            ],
        );
    }
}

pub(super) fn attributes(
    context: &mut Context,
    catalog: &Catalog,
    table: &mut Table,
) -> Result<()> {
    for relation in system::relations(table.version) {
        if !table.wanted.has("attrelid", relation.oid) {
            continue;
        }
        if relation.kind == 'r' {
            system_attributes(relation.oid, table);
        }
        // The columns of a catalog are NOT NULL up to the first one whose length varies.
        let is_table = (relation.kind, relation.schema) == ('r', crate::catalog::PG_CATALOG);
        let fixed = relation.columns.iter().take_while(|(_, kind)| is_table && kind.size() > 0);
        let required = fixed.count();
        for (position, (name, data_type)) in relation.columns.iter().enumerate() {
            let (relation, data_type) = (relation.oid, *data_type);
            let stored_as = data_type.in_byte_order();
            let attribute = Attribute { relation, position, name, data_type, stored_as };
            attribute.add(table, &[("attnotnull", Datum::Bool(position < required))]);
        }
    }
    for relation in table.wanted.relations(catalog) {
        if table.wanted.has("attrelid", relation.oid) {
            own_attributes(catalog, relation, table);
        }
        for index in &relation.indexes {
            if table.wanted.has("attrelid", index.oid) {
                index_attributes(context, relation, index, table)?;
            }
        }
    }
    Ok(())
}

/// The type of a key's column or expression. An expression that no longer binds counts as a text.
pub(super) fn key_type(
    context: &mut Context,
    relation: &Relation,
    key: &IndexKey,
) -> Result<DataType> {
    let Some(text) = &key.expression else {
        return Ok(relation.columns[key.column.unwrap_or(0)].data_type);
    };
    let typed = context.bind_for_all(relation, |context| typed_stored(context, relation, text))?;
    Ok(typed.map_or(DataType::TEXT, |typed| typed.data_type.settled()))
}

fn index_attributes(
    context: &mut Context,
    relation: &Relation,
    index: &Index,
    table: &mut Table,
) -> Result<()> {
    let mut columns = Vec::new();
    for key in &index.keys {
        let expression = key.expression.as_deref().map(stored_text::expression);
        let name = match (key.column, expression) {
            (Some(column), _) => relation.columns[column].name.clone(),
            (_, Some(Ok(Expr { kind: ExprKind::Call(call), .. }))) => call.name.last().to_owned(),
            _ => "expr".to_owned(),
        };
        columns.push((name, key_type(context, relation, key)?, key.column));
    }
    let included = index.included.iter().map(|&at| (&relation.columns[at], at));
    columns.extend(included.map(|(column, at)| (column.name.clone(), column.data_type, Some(at))));
    for (position, (name, stored_as, column)) in columns.into_iter().enumerate() {
        let domain = column.and_then(|at| relation.columns[at].domain);
        let data_type = domain.map_or(stored_as, DataType::plain);
        let is_included = position >= index.keys.len();
        let no_collation = is_included.then(|| ("attcollation", number(0)));
        Attribute { relation: index.oid, position, name: &name, data_type, stored_as }
            .add(table, no_collation.as_slice());
    }
    Ok(())
}

/// What a query of a sequence returns.
const SEQUENCE_COLUMNS: [(&str, u32); 3] =
    [("last_value", oid::INT8), ("log_cnt", oid::INT8), ("is_called", oid::BOOL)];

fn own_attributes(catalog: &Catalog, relation: &Relation, table: &mut Table) {
    if relation.has_rows() || relation.kind == RelationKind::Sequence {
        system_attributes(relation.oid, table);
    }
    if relation.kind == RelationKind::Sequence {
        for (position, (name, kind)) in SEQUENCE_COLUMNS.into_iter().enumerate() {
            let (relation, data_type) = (relation.oid, DataType::plain(kind));
            Attribute { relation, position, name, data_type, stored_as: data_type }
                .add(table, &[("attnotnull", Datum::Bool(true))]);
        }
    }
    let is_partition = relation.partition.is_some();
    for (position, column) in relation.columns.iter().enumerate() {
        let dropped = format!("........pg.dropped.{}........", position + 1);
        let name = if column.dropped { &dropped } else { &column.name };
        let data_type = match column.domain {
            _ if column.dropped => DataType::plain(0),
            Some(domain) => DataType::plain(domain),
            None => column.data_type,
        };
        let identity = match column.identity {
            Some(Identity::Always) => "a",
            Some(Identity::ByDefault) => "d",
            None => "",
        };
        let parents = catalog.parents_with_column(relation, name);
        let has_default = column.default.is_some() && column.identity.is_none();
        let (relation, stored_as) = (relation.oid, column.data_type);
        Attribute { relation, position, name, data_type, stored_as }.add(
            table,
            &[
                ("attnotnull", Datum::Bool(column.not_null)),
                ("attislocal", Datum::Bool(!column.is_inherited && !is_partition)),
                ("attinhcount", int(parents + usize::from(is_partition))),
                ("atthasdef", Datum::Bool(has_default && !column.dropped)),
                ("atthasmissing", Datum::Bool(column.missing.is_some())),
                ("attidentity", Datum::text(identity)),
                ("attgenerated", Datum::text(if column.generated { "s" } else { "" })),
                ("attisdropped", Datum::Bool(column.dropped)),
            ],
        );
    }
}

/// pg_attrdef numbers its rows as well; they only have to differ.
pub(super) fn default_oid(relation: &Relation, position: usize) -> u32 {
    0x8000_0000 | relation.oid << 8 | u32::try_from(position).unwrap_or(0) & 0xff
}

pub(super) fn defaults(catalog: &Catalog, table: &mut Table) {
    for relation in table.wanted.relations(catalog) {
        for (position, column) in
            relation.live_columns().filter(|(_, column)| column.identity.is_none())
        {
            if let Some(default) = &column.default {
                table.add(&[
                    ("oid", number(default_oid(relation, position))),
                    ("adrelid", number(relation.oid)),
                    ("adnum", int(position + 1)),
                    ("adbin", Datum::text(default)),
                ]);
            }
        }
    }
}

pub(super) fn descriptions(catalog: &Catalog, table: &mut Table) {
    let mut add = |object: u32, class: u32, column: usize, comment: &Option<String>| {
        if comment.is_some() {
            table.add(&[
                ("objoid", number(object)),
                ("classoid", number(class)),
                ("objsubid", int(column)),
                ("description", optional(comment.as_ref())),
            ]);
        }
    };
    for schema in catalog.schemas.values() {
        add(schema.oid, 2615, 0, &schema.comment);
    }
    for entry in catalog.enums.values() {
        add(entry.oid, 1247, 0, &entry.comment);
    }
    for domain in catalog.domains.values() {
        add(domain.oid, 1247, 0, &domain.comment);
    }
    for collation in catalog.collations.values() {
        add(collation.oid, super::collations::PG_COLLATION, 0, &collation.comment);
    }
    for configuration in catalog.search_configurations.values() {
        add(configuration.oid, super::search::PG_TS_CONFIG, 0, &configuration.comment);
    }
    for publication in catalog.publications.values() {
        add(publication.oid, super::replication::PG_PUBLICATION, 0, &publication.comment);
    }
    for routine in catalog.routines.values() {
        add(routine.oid, PG_PROC, 0, &routine.comment);
    }
    for extension in extensions::installed(catalog) {
        add(extension.oid, 3079, 0, &extension.comment);
    }
    for relation in catalog.relations.values() {
        match relation.kind {
            RelationKind::Composite => {
                add(data_type::row_type(relation.oid), 1247, 0, &relation.comment)
            }
            _ => add(relation.oid, PG_CLASS, 0, &relation.comment),
        }
        for (position, column) in relation.live_columns() {
            add(relation.oid, PG_CLASS, position + 1, &column.comment);
        }
        for index in &relation.indexes {
            add(index.oid, PG_CLASS, 0, &index.comment);
            add(constraint_oid(index), 2606, 0, &index.constraint_comment);
        }
        for trigger in &relation.triggers {
            add(trigger.oid, PG_TRIGGER, 0, &trigger.comment);
        }
        for constraint in &relation.constraints {
            add(constraint.oid, 2606, 0, &constraint.comment);
        }
    }
}

pub(super) fn sequences(catalog: &Catalog, table: &mut Table) {
    for relation in table.wanted.relations(catalog) {
        let Some(sequence) = &relation.sequence else { continue };
        table.add(&[
            ("seqrelid", number(relation.oid)),
            ("seqtypid", number(sequence.data_type.oid)),
            ("seqstart", Datum::Int(sequence.start)),
            ("seqincrement", Datum::Int(sequence.increment)),
            ("seqmax", Datum::Int(sequence.greatest)),
            ("seqmin", Datum::Int(sequence.least)),
            ("seqcache", Datum::Int(sequence.cache)),
            ("seqcycle", Datum::Bool(sequence.cycle)),
        ]);
    }
}

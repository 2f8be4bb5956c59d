//! Published rows: adds the changes of a table to the database's change log, for subscribers.
//!
//! They travel in packs with the writer's transaction, as the records of changefeeds do. Values are
//! in their text form under the default settings. Not here: the formats (`sql_replication`).

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use sql_replication::{Action, Change, ColumnForm, RelationForm, Route, type_message};
use sql_syntax::definition::Truncate;
use sql_types::error::{Error, state};
use sql_types::value::data_type::element_of;
use sql_types::value::datum::Datum;
use sql_types::value::row_encoding::encode_row;
use sql_types::value::text_form::{Forms, Style, output};

use super::RowChange;
use crate::catalog::publication::{Publication, ReplicaIdentity};
use crate::catalog::{Catalog, FIRST_STORAGE, Relation};
use crate::context::Context;
use crate::outcome::Result;

/// What the writer of a published table needs.
#[derive(Debug)]
pub(crate) struct Published {
    table: Arc<Relation>,
    log: u32,
    description: Bytes,
    /// The positions of the columns of a tuple.
    columns: Vec<usize>,
    identity: Vec<usize>,
    /// The bits of what any publication sends.
    actions: u8,
    /// The same for the publications whose column lists lack a column of the identity.
    uncovered: u8,
}

impl Published {
    /// `None` if no publication has the table.
    pub(crate) fn of(catalog: &Catalog, table: &Arc<Relation>) -> Option<Self> {
        let (columns, identity) = (table.publishable_columns(), table.identity_columns());
        let (mut routes, mut uncovered, mut log) = (Vec::new(), 0, None);
        for publication in table.published.iter().filter_map(|oid| catalog.publications.get(oid)) {
            let Some(route) = route(catalog, publication, table, &columns) else { continue };
            let is_sent = |column: &usize| {
                let place = columns.iter().position(|own| own == column).map(|at| at as u32);
                place.is_some_and(|place| {
                    route.columns.as_ref().is_none_or(|it| it.contains(&place))
                })
            };
            if !identity.iter().all(is_sent) {
                uncovered |= route.actions;
            }
            log = Some(publication.log);
            routes.push(route);
        }
        let (log, actions) = (log?, routes.iter().fold(0, |all, route| all | route.actions));
        let (table, description) = (table.clone(), Route::describe(&routes));
        Some(Self { table, log, description, columns, identity, actions, uncovered })
    }

    pub(crate) fn record(&self, context: &mut Context, change: RowChange<'_>) -> Result<()> {
        let (action, old, new) = match change {
            RowChange::Create(new) | RowChange::Read(new) => (Action::Insert, None, Some(new)),
            RowChange::Update { old, new } => (Action::Update, Some(old), Some(new)),
            RowChange::Delete(old) => (Action::Delete, Some(old), None),
        };
        self.add(context, action, old, new)
    }

    /// Fails if it publishes this action, and a subscriber could not find the row.
    pub(crate) fn require_identity(&self, action: Action) -> Result<()> {
        let lacks =
            self.identity.is_empty() && self.table.replica_identity != ReplicaIdentity::Full;
        if self.sends(action) && (lacks || self.uncovered & action.bit() != 0) {
            return Err(self.lacks_identity(action).into());
        }
        Ok(())
    }

    pub(crate) fn add(
        &self,
        context: &mut Context,
        action: Action,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
    ) -> Result<()> {
        if !self.sends(action) {
            return Ok(());
        }
        old.map_or(Ok(()), |_| self.require_identity(action))?;
        for row in old.into_iter().chain(new) {
            context.work.reserve_for(row, 4)?;
        }
        let (style, mut body) = (Style::default(), Vec::with_capacity(128));
        let forms = Forms { style: &style, search_path: &[], ..context.forms() };
        match old {
            Some(old) if self.table.replica_identity == ReplicaIdentity::Full => {
                self.put_tuple(b'O', old, &self.columns, &forms, &mut body);
            }
            Some(old) if new.is_none_or(|new| self.has_other_identity(old, new)) => {
                self.put_tuple(b'K', old, &self.identity, &forms, &mut body);
            }
            _ => {}
        }
        new.into_iter().for_each(|new| self.put_tuple(b'N', new, &self.columns, &forms, &mut body));
        context.charge(1 + body.len() / 256)?;
        context.add_published(
            self.log,
            Change { action, table: self.description.clone(), body: body.into() },
        )
    }

    pub(crate) fn sends(&self, action: Action) -> bool {
        self.actions & action.bit() != 0
    }

    fn has_other_identity(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.identity.iter().any(|&at| match (&old[at], &new[at]) {
            (Datum::Int(old), Datum::Int(new)) => old != new,
            _ => encode_row(&old[at..=at]) != encode_row(&new[at..=at]),
        })
    }

    /// Columns other than `shown` are NULL.
    fn put_tuple(
        &self,
        kind: u8,
        row: &[Datum],
        shown: &[usize],
        forms: &Forms<'_>,
        out: &mut Vec<u8>,
    ) {
        out.put_u8(kind);
        out.put_u16(self.columns.len() as u16);
        for &at in &self.columns {
            if row[at].is_null() || (shown.len() < self.columns.len() && !shown.contains(&at)) {
                out.put_u8(b'n');
                continue;
            }
            out.put_slice(b"t\0\0\0\0");
            let start = out.len();
            output(&row[at], self.table.columns[at].data_type, forms, out);
            let length = u32::try_from(out.len() - start).expect("a value has less than 1 GiB");
            out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        }
    }

    fn lacks_identity(&self, action: Action) -> Error {
        let (verb, doing, done) = match action {
            Action::Delete => ("delete from", "deleting from", "deletes"),
            _ => ("update", "updating", "updates"),
        };
        let message = format!("cannot {verb} table \"{}\"", self.table.name);
        if !self.identity.is_empty() {
            let detail = match self.identity.iter().all(|column| self.columns.contains(column)) {
                true => "Column list used by the publication does not cover the replica identity.",
                false => "Replica identity must not contain unpublished generated columns.",
            };
            return Error::new(state::INVALID_COLUMN_REFERENCE, message).detail(detail);
        }
        let message =
            format!("{message} because it does not have a replica identity and publishes {done}");
        let hint = format!("To enable {doing} the table, set REPLICA IDENTITY using ALTER TABLE.");
        Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint(hint)
    }
}

/// Publishes one TRUNCATE of these tables, among which are all partitions of each.
pub(crate) fn truncate(
    context: &mut Context,
    tables: &[Arc<Relation>],
    statement: &Truncate,
) -> Result<()> {
    let catalog = context.catalog()?;
    let all = tables.iter().filter_map(|table| Published::of(&catalog, table));
    let mut all = all.filter(|published| published.sends(Action::Truncate)).peekable();
    let options = u8::from(statement.cascade) | u8::from(statement.restarts_identity) << 1;
    while let Some(Published { log, description: table, .. }) = all.next() {
        let body = vec![options, all.peek().is_some().into()].into();
        context.add_published(log, Change { action: Action::Truncate, table, body })?;
    }
    Ok(())
}

/// `columns` are those of the table's tuples.
fn route(
    catalog: &Catalog,
    publication: &Publication,
    table: &Relation,
    columns: &[usize],
) -> Option<Route> {
    let (level, target) = publication.target(catalog, table)?;
    if table.partitioning.is_some() && !publication.via_root {
        return None;
    }
    let (identity, mut messages) = (target.identity_columns(), Vec::new());
    let (mut forms, mut places) = (Vec::new(), Vec::new());
    for at in publication.columns_of(target) {
        let column = &target.columns[at];
        // A partition has the columns of its table, perhaps in another order.
        let Some(place) = columns.iter().position(|own| table.columns[*own].name == column.name)
        else {
            continue;
        };
        places.push(place as u32);
        let (type_oid, type_modifier) =
            (column.domain.unwrap_or(column.data_type.oid), column.data_type.modifier);
        messages.extend(type_of_user(catalog, type_oid, column.data_type.oid));
        let type_modifier = if column.domain.is_some() { -1 } else { type_modifier };
        forms.push(ColumnForm {
            name: &column.name,
            is_key: identity.contains(&at),
            type_oid,
            type_modifier,
        });
    }
    let (oid, schema) = (target.oid, catalog.schema_name(target.schema));
    let identity = target.replica_identity.letter();
    messages
        .push(RelationForm { oid, schema, name: &target.name, identity, columns: forms }.message());
    let is_all = places.iter().copied().eq(0..columns.len() as u32);
    // As in PostgreSQL, only a TRUNCATE of the table with that name is sent.
    let hidden = if level > 0 { Action::Truncate as u8 } else { 0 };
    Some(Route {
        publication: publication.name.clone(),
        actions: publication.actions & !hidden,
        relation: oid,
        level: u8::try_from(level).unwrap_or(u8::MAX),
        columns: (!is_all).then_some(places),
        messages,
    })
}

/// The Type message for a column, unless its type is built in. It names the base of a domain.
fn type_of_user(catalog: &Catalog, declared: u32, base: u32) -> Option<Bytes> {
    if declared < FIRST_STORAGE {
        return None;
    }
    let Some(own) = catalog.securable_of_type(base) else {
        return Some(type_message(declared, "", &sql_types::value::data_type::builtin(base)?.name));
    };
    let name =
        if element_of(base).is_some() { format!("_{}", own.name) } else { own.name.to_owned() };
    Some(type_message(declared, catalog.schema_name(own.schema?), &name))
}

//! The catalogs of publications, and the views of replication slots and their readers.

use sql_replication::Action;
use sql_transactions::Check;
use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;
use sql_types::value::log_position::of_number;

use super::{Table, number, vector};
use crate::catalog::Catalog;
use crate::catalog::databases::Databases;
use crate::context::{Context, UNIX_EPOCH_MICROS};
use crate::outcome::Result;

pub(super) const PG_PUBLICATION: u32 = 6104;

/// Whether the rows of this relation are made here.
pub(super) fn has(name: &str) -> bool {
    name.starts_with("pg_publication")
        || ["pg_replication_slots", "pg_stat_replication"].contains(&name)
}

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    match table.relation.name.as_str() {
        "pg_replication_slots" => slots(context, table)?,
        "pg_stat_replication" => readers(context, table)?,
        _ => publications(catalog, table),
    }
    Ok(())
}

/// For `pg_publication` and the relations whose names begin like it.
fn publications(catalog: &Catalog, table: &mut Table) {
    for publication in catalog.publications.values() {
        let (own, name) = (number(publication.oid), Datum::text(&publication.name));
        match table.relation.name.as_str() {
            "pg_publication" => table.add(&[
                ("oid", own),
                ("pubname", name),
                ("puballtables", Datum::Bool(publication.has_all_tables)),
                ("pubinsert", Datum::Bool(publication.has(Action::Insert))),
                ("pubupdate", Datum::Bool(publication.has(Action::Update))),
                ("pubdelete", Datum::Bool(publication.has(Action::Delete))),
                ("pubtruncate", Datum::Bool(publication.has(Action::Truncate))),
                ("pubviaroot", Datum::Bool(publication.via_root)),
            ]),
            "pg_publication_namespace" => {
                for (schema, row) in &publication.schemas {
                    table.add(&[
                        ("oid", number(*row)),
                        ("pnpubid", own.clone()),
                        ("pnnspid", number(*schema)),
                    ]);
                }
            }
            "pg_publication_rel" => {
                for (relation, entry) in &publication.tables {
                    let columns =
                        entry.columns.as_ref().map(|all| all.iter().map(|at| *at as i64 + 1));
                    table.add(&[
                        ("oid", number(entry.oid)),
                        ("prpubid", own.clone()),
                        ("prrelid", number(*relation)),
                        ("prqual", Datum::Null),
                        ("prattrs", columns.map_or(Datum::Null, |all| vector(oid::INT2, all))),
                    ]);
                }
            }
            _ => {
                for sent in publication.sent_tables(catalog) {
                    let columns = publication.columns_of(sent).into_iter();
                    let columns = columns.map(|at| Datum::text(&sent.columns[at].name));
                    table.add(&[
                        ("pubname", name.clone()),
                        ("schemaname", Datum::text(catalog.schema_name(sent.schema))),
                        ("tablename", Datum::text(&sent.name)),
                        ("attnames", Datum::array(oid::NAME, columns.collect())),
                        ("rowfilter", Datum::Null),
                    ]);
                }
            }
        }
    }
}

/// `pg_replication_slots`
fn slots(context: &mut Context, table: &mut Table) -> Result<()> {
    let databases = Databases::load(context.transaction()?, Check::Never)?;
    for slot in context.all_slots()?.iter() {
        let kept = |value| if slot.loss.is_some() { Datum::Null } else { value };
        let safe = slot.limit_bytes.cast_signed() - slot.retained_bytes.cast_signed();
        let status = match slot.loss {
            Some(_) => "lost",
            None if safe < 0 => "unreserved",
            None => "reserved",
        };
        let database = databases.all().find(|(database, _)| *database == slot.database);
        let mut row = vec![
            ("slot_name", Datum::text(&slot.name)),
            ("plugin", Datum::text("pgoutput")),
            ("slot_type", Datum::text("logical")),
            ("datoid", number(slot.database)),
            ("database", Datum::text(database.map_or(&slot.database_name[..], |it| it.1))),
            ("temporary", Datum::Bool(slot.is_temporary)),
            ("active", Datum::Bool(slot.reader.is_some())),
            ("active_pid", slot.reader.map_or(Datum::Null, |it| Datum::Int(it.into()))),
            ("xmin", Datum::Null),
            ("catalog_xmin", Datum::Null),
            ("restart_lsn", kept(of_number(slot.restart.0))),
            ("confirmed_flush_lsn", of_number(slot.confirmed.0)),
            ("wal_status", Datum::text(status)),
            ("safe_wal_size", kept(Datum::Int(safe))),
        ];
        if table.relation.columns.iter().any(|column| column.0 == "failover") {
            let reason = slot.loss.map(|_| Datum::text("wal_removed"));
            row.extend([
                ("inactive_since", Datum::Null),
                ("invalidation_reason", reason.unwrap_or(Datum::Null)),
                ("failover", Datum::Bool(true)),
            ]);
        }
        table.add(&row);
    }
    Ok(())
}

/// `pg_stat_replication`. All its positions are the confirmed one.
fn readers(context: &mut Context, table: &mut Table) -> Result<()> {
    let slots = context.all_slots()?;
    if slots.iter().all(|slot| slot.reader.is_none()) {
        return Ok(());
    }
    let (activity, roles) = (context.cluster_activity()?, context.roles()?);
    for session in activity.sessions.iter().filter(|session| session.state == "active") {
        let Some(slot) = slots.iter().find(|slot| slot.reader == Some(session.process_id)) else {
            continue;
        };
        let positions = ["sent_lsn", "write_lsn", "flush_lsn", "replay_lsn"];
        let unknown = [
            "client_addr",
            "client_hostname",
            "client_port",
            "backend_xmin",
            "write_lag",
            "flush_lag",
            "replay_lag",
            "reply_time",
        ];
        let mut row = vec![
            ("pid", Datum::Int(session.process_id.into())),
            ("usesysid", number(roles.oid(&session.user))),
            ("usename", Datum::text(&session.user)),
            ("application_name", Datum::text(&session.application)),
            ("backend_start", Datum::Int(session.connected_at - UNIX_EPOCH_MICROS)),
            ("state", Datum::text("streaming")),
            ("sync_state", Datum::text("async")),
        ];
        row.extend(positions.map(|name| (name, of_number(slot.confirmed.0))));
        row.extend(unknown.map(|name| (name, Datum::Null)));
        table.add(&row);
    }
    Ok(())
}

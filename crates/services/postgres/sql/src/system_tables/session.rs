//! Relations about the server and the session. All others are empty.

use sql_types::value::data_type::oid;
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::Datum;

use super::{OWNER, Table, activity, number, optional};
use crate::catalog::{Catalog, PG_CATALOG, extensions};
use crate::command::Command;
use crate::context::Context;
use crate::settings::Known;

pub(super) fn rows(context: &Context, catalog: &Catalog, table: &mut Table) {
    match table.relation.name.as_str() {
        "pg_settings" => settings(context, table),
        "quorate_progress" => activity::progress(context, table),
        "quorate_statements" => activity::statements(context, table),
        // Their counters are 0: no such process exists.
        "pg_stat_archiver" | "pg_stat_bgwriter" | "pg_stat_checkpointer" | "pg_stat_wal" => {
            let since = context.outside.started_at() - UNIX_EPOCH_DAYS * MICROS_PER_DAY;
            table.add(&[("stats_reset", Datum::Int(since))]);
        }
        "pg_prepared_statements" => prepared_statements(context, table),
        "pg_cursors" => cursors(context, table),
        "pg_language" => {
            let all = [(12, "internal"), (13, "c"), (14, "sql"), (13_563, "plpgsql")];
            for (oid, name) in all {
                table.add(&[
                    ("oid", number(oid)),
                    ("lanname", Datum::text(name)),
                    ("lanowner", number(OWNER)),
                    ("lanispl", Datum::Bool(name == "plpgsql")),
                    ("lanpltrusted", Datum::Bool(matches!(name, "sql" | "plpgsql"))),
                ]);
            }
        }
        "pg_extension" => {
            for extension in extensions::installed(catalog) {
                let known = extensions::find(&extension.name);
                table.add(&[
                    ("oid", number(extension.oid)),
                    ("extname", Datum::text(&extension.name)),
                    ("extowner", number(OWNER)),
                    ("extnamespace", number(extension.schema)),
                    ("extrelocatable", Datum::Bool(extension.schema != PG_CATALOG)),
                    (
                        "extversion",
                        Datum::text(known.map_or("", |it| it.version_in(table.version))),
                    ),
                ]);
            }
        }
        "pg_available_extensions" => {
            for known in &extensions::KNOWN {
                let mut installed = extensions::installed(catalog);
                let is_installed = installed.any(|extension| extension.name == known.name);
                let version = Datum::text(known.version_in(table.version));
                table.add(&[
                    ("name", Datum::text(known.name)),
                    ("default_version", version.clone()),
                    ("installed_version", if is_installed { version } else { Datum::Null }),
                    ("comment", Datum::text(known.comment)),
                ]);
            }
        }
        _ => {}
    }
}

fn settings(context: &Context, table: &mut Table) {
    for (name, stored) in context.settings.all() {
        let (known, reset) = (Known::named(&name), context.settings.reset_value(&name));
        let value = context.shown_setting(&name).unwrap_or(&stored);
        let default = known.map_or("", |known| context.settings.default_of(known));
        let source = match () {
            () if value != reset => "session",
            () if value != default => "client",
            () => "default",
        };
        let shown =
            |value: &str| Datum::text(known.map_or(value.to_owned(), |it| it.in_own_unit(value)));
        let (least, most) = known.and_then(Known::bounds).unzip();
        let labels = known.and_then(Known::labels).map(|all| all.map(Datum::text).collect());
        table.add(&[
            ("name", Datum::text(&name)),
            ("setting", shown(value)),
            ("unit", optional(known.map(|it| it.unit).filter(|unit| !unit.is_empty()))),
            ("category", Datum::text(known.map_or("Customized Options", |it| it.category))),
            ("short_desc", Datum::text("")),
            ("context", Datum::text(known.map_or("user", |it| it.context))),
            ("vartype", Datum::text(known.map_or("string", |it| it.value_type))),
            ("source", Datum::text(source)),
            ("min_val", optional(least)),
            ("max_val", optional(most)),
            ("enumvals", labels.map_or(Datum::Null, |labels| Datum::array(oid::TEXT, labels))),
            ("boot_val", shown(default)),
            ("reset_val", shown(reset)),
        ]);
    }
}

fn cursors(context: &Context, table: &mut Table) {
    let portals = context.statement.portals.iter().map(|(name, portal)| (name, portal));
    let opened = context.transaction.cursors.iter();
    let opened = opened.filter_map(|(name, cursor)| Some((name, cursor.declaration.as_ref()?)));
    for (name, cursor) in portals.chain(opened) {
        let statement = match &cursor.statement.command {
            Command::Query(query) if cursor.is_embedded => Datum::text(query.to_string()),
            _ => Datum::text(cursor.statement.text.trim_end()),
        };
        table.add(&[
            ("name", Datum::text(name)),
            ("statement", statement),
            ("is_holdable", Datum::Bool(cursor.is_holdable)),
            ("is_binary", Datum::Bool(cursor.is_binary)),
            ("is_scrollable", Datum::Bool(cursor.is_scrollable)),
            ("creation_time", Datum::Int(cursor.since)),
        ]);
    }
}

fn prepared_statements(context: &Context, table: &mut Table) {
    // The unnamed statement of the protocol is not listed.
    for (name, named) in context.statements.by_name().iter().filter(|(name, _)| !name.is_empty()) {
        let types = named.parameters().iter().map(|kind| Datum::Int(i64::from(kind.oid)));
        table.add(&[
            ("name", Datum::text(name)),
            ("statement", Datum::text(named.text().trim_end())),
            ("prepare_time", Datum::Int(named.since)),
            ("parameter_types", Datum::array(oid::REGTYPE, types.collect())),
            ("from_sql", Datum::Bool(named.from_sql)),
        ]);
    }
}

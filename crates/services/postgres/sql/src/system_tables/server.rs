//! What the server brings with it: time zones and versions of extensions.

use std::collections::BTreeMap;

use sql_types::value::data_type::oid;
use sql_types::value::date_time::MICROS_PER_SECOND;
use sql_types::value::datum::Datum;
use sql_types::value::interval::Interval;
use sql_types::value::time_zone::{self, Clock};

use super::Table;
use crate::catalog::extensions;
use crate::context::Context;

/// Of `pg_timezone_names`: what clocks show now.
pub(super) fn time_zones(context: &Context, table: &mut Table) {
    for (name, clock) in time_zone::clocks_at(context.now) {
        let [name, abbreviation] = [&name, &clock.abbreviation].map(Datum::text);
        table.add(&[
            ("name", name),
            ("abbrev", abbreviation),
            ("utc_offset", offset(&clock)),
            ("is_dst", Datum::Bool(clock.is_summer_time)),
        ]);
    }
}

/// Of `pg_timezone_abbrevs`: those that are in use now.
pub(super) fn abbreviations(context: &Context, table: &mut Table) {
    let clocks = time_zone::clocks_at(context.now).into_iter().map(|(_, clock)| clock);
    let is_name = |clock: &Clock| clock.abbreviation.starts_with(|sign: char| sign.is_alphabetic());
    let clocks = clocks.filter(is_name).map(|clock| (clock.abbreviation.clone(), clock));
    for (abbreviation, clock) in clocks.collect::<BTreeMap<_, _>>() {
        table.add(&[
            ("abbrev", Datum::text(abbreviation)),
            ("utc_offset", offset(&clock)),
            ("is_dst", Datum::Bool(clock.is_summer_time)),
        ]);
    }
}

fn offset(clock: &Clock) -> Datum {
    Datum::Interval(Interval::from_micros(clock.offset * MICROS_PER_SECOND))
}

/// Of `pg_available_extension_versions`: each extension has one.
pub(super) fn extension_versions(context: &Context, table: &mut Table) {
    for known in &extensions::KNOWN {
        let mut installed = extensions::installed(&context.known_catalog);
        table.add(&[
            ("name", Datum::text(known.name)),
            ("version", Datum::text(known.version_in(table.version))),
            ("installed", Datum::Bool(installed.any(|extension| extension.name == known.name))),
            ("superuser", Datum::Bool(false)),
            ("trusted", Datum::Bool(true)),
            ("relocatable", Datum::Bool(true)),
            ("requires", Datum::array(oid::NAME, Vec::new())),
            ("comment", Datum::text(known.comment)),
        ]);
    }
}

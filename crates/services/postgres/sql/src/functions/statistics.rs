//! Functions that reset the statistics of all nodes.

use sql_types::error::state;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;
use sql_types::value::type_catalog::RoleNames;

use super::{Function, function};
use crate::access::Principal;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::statistics::StatisticsRequest;

const RESET_STATEMENTS: &str = "pg_stat_statements_reset";

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_stat_reset", &[], VOID, |c, _, _| reset(c, "pg_stat_reset", None)).volatile(),
    function("pg_stat_reset_single_table_counters", &[OID], VOID, |c, a, _| {
        reset(c, "pg_stat_reset_single_table_counters", Some(number(a.first()).unwrap_or(0)))
    })
    .volatile(),
    function(RESET_STATEMENTS, &[], VOID, |c, a, _| reset_statements(c, a)).volatile(),
    function(RESET_STATEMENTS, &[OID], VOID, |c, a, _| reset_statements(c, a)).volatile(),
    function(RESET_STATEMENTS, &[OID, OID], VOID, |c, a, _| reset_statements(c, a)).volatile(),
    function(RESET_STATEMENTS, &[OID, OID, INT8], VOID, |c, a, _| reset_statements(c, a))
        .volatile(),
    // Each statement reads the counts again, and each transaction hands in its own as it ends.
    function("pg_stat_clear_snapshot", &[], VOID, |_, _, _| Ok(Datum::text(""))).volatile(),
    function("pg_stat_force_next_flush", &[], VOID, |_, _, _| Ok(Datum::text(""))).volatile(),
];

/// `None` for 0, which stands for any.
fn number(value: Option<&Datum>) -> Option<u32> {
    u32::try_from(value?.as_int()?).ok().filter(|number| *number != 0)
}

fn require(context: &mut Context, name: &str, may: impl Fn(&Principal) -> bool) -> Result<()> {
    match context.holds_for_all(may)? {
        true => Ok(()),
        false => {
            refuse(state::INSUFFICIENT_PRIVILEGE, format!("permission denied for function {name}"))
        }
    }
}

fn reset(context: &mut Context, name: &str, relation: Option<u32>) -> Result<Datum> {
    require(context, name, Principal::administers)?;
    let database = context.known_catalog.database;
    context.gather(StatisticsRequest::Reset { database, relation }).map(|_| Datum::text(""))
}

/// The arguments are a role, a database and a query id.
fn reset_statements(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let may = |role: &Principal| role.attributes.superuser || role.permissions.manages_databases;
    require(context, RESET_STATEMENTS, may)?;
    let roles = context.roles()?;
    // No role has the empty name.
    let role = number(arguments.first()).map(|oid| roles.name_of_role(oid).unwrap_or_default());
    let query_id = arguments.get(2).and_then(Datum::as_int).filter(|id| *id != 0);
    let database = number(arguments.get(1));
    let request = StatisticsRequest::ResetStatements { role, database, query_id };
    context.gather(request).map(|_| Datum::text(""))
}

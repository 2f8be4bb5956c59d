//! Audit events that come from comparing the catalog before and after a change: policies, exports,
//! and whose privileges a function or view runs with. So it does not matter which statement or
//! cascade has changed them.

use sql_types::identifier::quoted;

use super::audit::note;
use crate::access::{PUBLIC_ROLE, Policy};
use crate::catalog::{Catalog, Changefeed, Relation, Routine, differences};
use crate::context::Context;

pub(crate) fn note_access_changes(context: &mut Context, before: &Catalog, after: &Catalog) {
    let mut events = Vec::new();
    let name_of = |schema, name| format!("{}.{}", quoted(after.schema_name(schema)), quoted(name));
    for change in differences(&before.relations, &after.relations) {
        let Some(new) = change.new.filter(|new| !new.is_temporary()) else { continue };
        let (old, name) = (change.old.map(|old| &**old), name_of(new.schema, &new.name));
        of_policies(old, new, &name, &mut events);
        let sent = |table: &Relation, feed: &Changefeed| {
            (feed.storage, feed.topic_id, Vec::from_iter(feed.sent_columns(table)))
        };
        let known = old.iter().flat_map(|old| old.changefeeds.iter().map(|feed| sent(old, feed)));
        let known = Vec::from_iter(known);
        for feed in new.changefeeds.iter().filter(|feed| !known.contains(&sent(new, feed))) {
            let (feed, topic) = (quoted(&feed.name), quoted(&feed.topic));
            events.push(format!("CHANGEFEED {feed} FOR TABLE {name} INTO {topic}"));
        }
        let is_definer = |view: &Relation| !view.has_option("security_invoker");
        if old.is_some_and(|old| is_definer(old) != is_definer(new)) {
            let owner = new.access.owner();
            events.push(format!("VIEW {name} {}", security(is_definer(new), owner)));
        }
    }
    for change in differences(&before.publications, &after.publications) {
        let verb = change.new.map_or("DROP", |_| change.old.map_or("CREATE", |_| "ALTER"));
        events.extend(
            change.new.or(change.old).map(|it| format!("{verb} PUBLICATION {}", quoted(&it.name))),
        );
    }
    for change in differences(&before.routines, &after.routines) {
        let Some(new) = change.new else { continue };
        // New code runs with the owner's privileges too.
        let lent = |routine: &Routine| routine.security_definer.then(|| routine.body.clone());
        // A policy or a trigger may call a function that is replaced.
        let is_replaced = change.old.is_some_and(|old| old.body != new.body);
        if is_replaced || change.old.and_then(|old| lent(old)) != lent(new) {
            let (name, owner) = (name_of(new.schema, &new.name), new.access.owner());
            events.push(format!("FUNCTION {name} {}", security(new.security_definer, owner)));
        }
    }
    events.iter().for_each(|event| note(context, event));
}

fn security(is_definer: bool, owner: &str) -> String {
    match is_definer {
        true => format!("SECURITY DEFINER OWNER {}", quoted(owner)),
        false => "SECURITY INVOKER".to_owned(),
    }
}

fn of_policies(old: Option<&Relation>, new: &Relation, table: &str, events: &mut Vec<String>) {
    let (old, new) =
        (old.map_or(&[][..], |old| &old.row_security.policies), &new.row_security.policies);
    for gone in old.iter().filter(|old| new.iter().all(|new| new.oid != old.oid)) {
        events.push(format!("DROP POLICY {} ON {table}", quoted(&gone.name)));
    }
    for Policy { oid, name, is_permissive, roles, .. } in new {
        let verb = match old.iter().find(|old| old.oid == *oid) {
            None => "CREATE",
            Some(old) if old.roles != *roles => "ALTER",
            Some(_) => continue,
        };
        let role = |role: &String| if role == PUBLIC_ROLE { "PUBLIC".into() } else { quoted(role) };
        let roles = Vec::from_iter(roles.iter().map(role)).join(", ");
        let kind = if *is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" };
        events.push(format!("{verb} POLICY {} ON {table} AS {kind} TO {roles}", quoted(name)));
    }
}

//! Compares the roles that matter to a database: those that its schema names, their members, and
//! the groups of both. Quorate would load the schema without them, and drop their privileges.

use std::collections::BTreeSet;

use super::Sessions;
use super::dump::{Dump, tokens};
use super::session::Session;
use crate::failure::Result;

/// Their members can use every database.
const PREDEFINED: [&str; 2] = ["pg_read_all_data", "pg_write_all_data"];

/// Groups with their members. From PostgreSQL 16 on, a role's creator is a member without any use
/// of its privileges.
const MEMBERSHIPS: &str = "select g.rolname, m.rolname from pg_auth_members a \
    join pg_roles g on g.oid = a.roleid join pg_roles m on m.oid = a.member \
    where not to_jsonb(a) @> '{\"inherit_option\": false, \"set_option\": false}'";

/// Returns a sentence for each role or membership that Quorate lacks.
pub(super) fn differences(
    sessions: &mut Sessions,
    dump: &Dump,
    skipped: &BTreeSet<String>,
) -> Result<Vec<String>> {
    let Sessions { old, new } = sessions;
    let (old_roles, new_roles) = (all(old)?, all(new)?);
    let is_skipped = |role: &str| skipped.contains(&format!("ROLE {role}"));
    let mut memberships: BTreeSet<[String; 2]> = old.rows(MEMBERSHIPS)?.into_iter().collect();
    memberships.retain(|pair| !pair.iter().any(|role| is_skipped(role)));
    let definitions = dump.definitions.iter().filter(|it| !skipped.contains(&it.title));
    let mut roles: BTreeSet<String> = definitions.flat_map(|it| named(&it.sql)).collect();
    roles.retain(|role| old_roles.contains(role) && !is_skipped(role));
    roles.extend(PREDEFINED.map(str::to_owned));
    for (from, to) in [(0, 1), (1, 0)] {
        let next = |roles: &BTreeSet<String>| {
            let reached = memberships.iter().filter(|pair| roles.contains(&pair[from]));
            reached
                .map(|pair| pair[to].clone())
                .filter(|it| !roles.contains(it))
                .collect::<Vec<_>>()
        };
        while let found @ [_, ..] = &next(&roles)[..] {
            roles.extend(found.iter().cloned());
        }
    }
    let missing = roles.difference(&new_roles).filter(|role| !role.starts_with("pg_"));
    let mut found: Vec<String> = missing
        .map(|role| {
            format!("ROLE {role}: it is missing at Quorate, so its privileges would be lost")
        })
        .collect();
    let kept: BTreeSet<[String; 2]> = new.rows(MEMBERSHIPS)?.into_iter().collect();
    for [group, member] in memberships.difference(&kept) {
        if roles.contains(member) && new_roles.contains(member) && new_roles.contains(group) {
            found.push(format!("ROLE {member}: it is no member of {group} at Quorate"));
        }
    }
    Ok(found)
}

fn all(session: &mut Session) -> Result<BTreeSet<String>> {
    Ok(session.rows::<1>("select rolname from pg_roles")?.into_iter().flatten().collect())
}

/// The names behind TO and ROLE, as `pg_dump` writes owners, grantees and the roles of policies.
fn named(sql: &str) -> Vec<String> {
    let (mut names, mut is_in_list) = (Vec::new(), false);
    for &[before, token] in tokens(sql).array_windows() {
        is_in_list =
            matches!(before, "TO" | "ROLE") || is_in_list && (before == "," || token == ",");
        if is_in_list && token != "," {
            names.push(token.trim_matches('"').to_owned());
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_and_the_roles_of_policies_are_named() {
        let sql = "ALTER TABLE t OWNER TO \"A b\"; CREATE POLICY p TO one, two USING (f(x, y));";
        assert_eq!(named(sql), ["A b", "one", "two"]);
    }
}

//! Compares the roles that matter to a database: those that its schema and its large objects name,
//! their members, and the groups of both. Quorate would load the schema without them, and drop
//! their privileges.
//!
//! So an import creates those that are missing. Between roles that Quorate has, it changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::dump::{Dump, tokens};
use super::session::{Session, identifier};
use super::{Sessions, large_objects};
use crate::failure::Result;

/// Their members can use every database.
const PREDEFINED: [&str; 2] = ["pg_read_all_data", "pg_write_all_data"];

/// Groups with their members, and the statement that makes them so. From PostgreSQL 16 on, a role's
/// creator is a member without any use of its privileges.
const MEMBERSHIPS: &str = "select g.rolname, m.rolname, \
    'grant ' || quote_ident(g.rolname) || ' to ' || quote_ident(m.rolname) || case \
    when not coalesce((to_jsonb(a) ->> 'inherit_option')::boolean, m.rolinherit) \
    then ' with inherit false' \
    when to_jsonb(a) @> '{\"set_option\": false}' then ' with set false' else '' end \
    from pg_auth_members a \
    join pg_roles g on g.oid = a.roleid join pg_roles m on m.oid = a.member \
    where not to_jsonb(a) @> '{\"inherit_option\": false, \"set_option\": false}'";

/// The statement that grants each group to each member.
type Memberships = BTreeMap<[String; 2], String>;

/// What Quorate lacks.
#[derive(Default)]
pub(super) struct Missing {
    roles: BTreeSet<String>,
    /// Those with one of these roles on either side.
    grants: Vec<String>,
    /// A sentence for each membership between roles that it has.
    memberships: Vec<String>,
}

impl Missing {
    pub(super) fn find(
        sessions: &mut Sessions,
        dump: &Dump,
        skipped: &BTreeSet<String>,
    ) -> Result<Missing> {
        let Sessions { old, new } = sessions;
        let (old_roles, new_roles) = (all(old)?, all(new)?);
        let is_skipped = |role: &str| skipped.contains(&format!("ROLE {role}"));
        let mut wanted = memberships(old)?;
        wanted.retain(|pair, _| !pair.iter().any(|role| is_skipped(role)));
        let definitions = dump.definitions.iter().filter(|it| !skipped.contains(&it.title));
        let mut roles: BTreeSet<String> = definitions.flat_map(|it| named(&it.sql)).collect();
        roles.extend(large_objects::roles(old)?);
        roles.retain(|role| old_roles.contains(role) && !is_skipped(role));
        roles.extend(PREDEFINED.map(str::to_owned));
        for (from, to) in [(0, 1), (1, 0)] {
            let next = |roles: &BTreeSet<String>| {
                let reached = wanted.keys().filter(|pair| roles.contains(&pair[from]));
                reached
                    .map(|pair| pair[to].clone())
                    .filter(|it| !roles.contains(it))
                    .collect::<Vec<_>>()
            };
            while let found @ [_, ..] = &next(&roles)[..] {
                roles.extend(found.iter().cloned());
            }
        }
        let absent = roles.difference(&new_roles).filter(|role| !role.starts_with("pg_"));
        let mut missing = Missing { roles: absent.cloned().collect(), ..Missing::default() };
        let kept = memberships(new)?;
        wanted.retain(|pair, _| roles.contains(&pair[1]) && !kept.contains_key(pair));
        for (pair, grant) in wanted {
            let [group, member] = &pair;
            if pair.iter().all(|role| new_roles.contains(role)) {
                let sentence =
                    format!("ROLE {member}: it is no member of {group} at {}", new.title);
                missing.memberships.push(sentence);
            } else if pair.iter().all(|it| new_roles.contains(it) || missing.roles.contains(it)) {
                missing.grants.push(grant);
            }
        }
        Ok(missing)
    }

    /// A sentence for each role or membership.
    pub(super) fn differences(self) -> Vec<String> {
        let roles = self.roles.iter().map(|role| format!("ROLE {role}: it is missing at Quorate"));
        roles.chain(self.memberships).collect()
    }

    /// Creates the roles within a transaction. Returns the warnings that hold once it commits.
    pub(super) fn create(&self, new: &mut Session) -> Result<Vec<String>> {
        let mut warnings = self.memberships.clone();
        for role in &self.roles {
            let create = format!("create role {} nologin", identifier(role));
            warnings.push(match new.attempt(|new| new.execute(&create).map(drop))? {
                None => {
                    format!("ROLE {role}: created at {}, without login or attributes", new.title)
                }
                Some(why) => format!("ROLE {role}: it cannot be created: {why}"),
            });
        }
        for grant in &self.grants {
            let refusal = new.attempt(|new| new.execute(grant).map(drop))?;
            warnings.extend(refusal.map(|why| format!("{grant}: {why}")));
        }
        Ok(warnings)
    }
}

fn memberships(session: &mut Session) -> Result<Memberships> {
    let rows = session.rows::<3>(MEMBERSHIPS)?.into_iter();
    Ok(rows.map(|[group, member, grant]| ([group, member], grant)).collect())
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

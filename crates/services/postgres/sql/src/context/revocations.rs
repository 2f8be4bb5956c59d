//! Revocations: a transaction with an old snapshot loses what others have revoked since.
//!
//! It binds its statements with the catalog and the roles of its snapshot. So before a statement
//! runs, these are compared with the newest ones that this node has applied, which takes no round
//! trip. If the role has lost access, the statement gets a serialization failure, and the client's
//! retry meets today's privileges and policies.

use std::sync::Arc;

use sql_transactions::{RowSnapshot, Transaction};
use sql_types::error::{Error, state};

use super::Context;
use crate::access::{Principal, Privileges, Roles, Securable};
use crate::catalog::{Catalog, Relation, differences};
use crate::outcome::Result;
use crate::settings::Isolation;

/// What decides about access in one snapshot.
pub(super) struct Rules {
    catalog: Arc<Catalog>,
    roles: Roles,
}

/// The rules of the transaction's snapshot and the newest ones. `None` if they are the same.
pub(super) type ChangedRules = Option<Arc<[Rules; 2]>>;

impl Context {
    /// Must come before a statement uses these relations, and perhaps calls functions of users.
    #[inline]
    pub(crate) fn check_revocations(&mut self, relations: &[u32], calls: bool) -> Result<()> {
        let state = &self.transaction;
        if state.isolation == Isolation::ReadCommitted || !state.is_snapshot_used {
            return Ok(());
        }
        if self.statement.changed_rules.is_none() {
            self.statement.changed_rules = Some(self.changed_rules()?);
        }
        let Some(Some(rules)) = self.statement.changed_rules.clone() else { return Ok(()) };
        let current = self.principal()?;
        let views = relations.iter().filter_map(|oid| rules[0].catalog.relation(*oid));
        let owners = views.filter(|it| it.is_view()).map(|view| view.access.owner());
        for role in owners.chain([&*current.name]) {
            if let Some(object) = lost_by(role, &rules, relations, calls) {
                let message = "could not serialize access due to a concurrent change of privileges";
                let detail = format!("The access of role \"{role}\" to {object} has changed.");
                let error = Error::new(state::SERIALIZATION_FAILURE, message).detail(detail);
                return Err(error.hint("The transaction might succeed if retried.").into());
            }
        }
        Ok(())
    }

    fn changed_rules(&mut self) -> Result<ChangedRules> {
        let (own, mut newest) = (self.transaction()?.snapshot(), None);
        own.with_newer_shared_rows(&mut |snapshot| newest = self.rules_in(snapshot).ok());
        let Some(newest) = newest else { return Ok(None) };
        // The transaction's own changes are in neither.
        let known = match self.transaction.changes_shared_catalog || self.roles.is_uncommitted {
            true => self.rules_in(own)?,
            false => Rules { catalog: self.catalog()?, roles: Roles::clone(&self.roles.known) },
        };
        Ok(Some(Arc::new([known, newest])))
    }

    fn rules_in(&self, snapshot: Arc<dyn RowSnapshot>) -> Result<Rules> {
        let cache = &self.catalog_cache;
        let catalog = cache.committed_in(&*snapshot, self.known_catalog.database)?;
        let directory = cache.shared.directory.read(&mut Transaction::new(snapshot))?;
        Ok(Rules { catalog, roles: Roles { directory, ..Roles::clone(&self.roles.known) } })
    }
}

/// Names an object to which the role has less access than before. Dropped objects do not count.
fn lost_by(role: &str, rules: &[Rules; 2], relations: &[u32], calls: bool) -> Option<String> {
    let roles = rules.each_ref().map(|it| it.roles.principal(role));
    let [old, new] = rules.each_ref().map(|it| &*it.catalog);
    let named = |object: Securable<'_>| format!("{} {}", object.noun, object.name);
    let lost = |oid, privilege| {
        let (before, after) = (old.securable(oid)?, new.securable(oid)?);
        (roles[0].has(privilege, before) && !roles[1].has(privilege, after)).then(|| named(after))
    };
    let of_relation = |oid: &u32| {
        let tables = [&**old.relation(*oid)?, &**new.relation(*oid)?];
        // A view reads with the privileges of its owner.
        let lends_less =
            tables[0].is_view() && tables[0].access.owner() != tables[1].access.owner();
        let of_table =
            (lends_less || is_narrowed(&roles, tables)).then(|| named(tables[1].securable()));
        of_table.or_else(|| lost(tables[0].schema, Privileges::USAGE))
    };
    relations.iter().find_map(of_relation).or_else(|| {
        // A plan does not list its functions.
        let routines: Vec<u32> = match rules[0].roles.directory == rules[1].roles.directory {
            _ if !calls => Vec::new(),
            true => differences(&old.routines, &new.routines).iter().map(|it| it.oid).collect(),
            false => old.routines.keys().copied().collect(),
        };
        routines.into_iter().find_map(|oid| lost(oid, Privileges::EXECUTE))
    })
}

fn is_narrowed([before, after]: &[Principal; 2], [old, new]: [&Relation; 2]) -> bool {
    let loses = |wanted| {
        let of_column = |(at, _)| {
            before.has_on_column(wanted, old, at) && !after.has_on_column(wanted, new, at)
        };
        before.has(wanted, old.securable()) && !after.has(wanted, new.securable())
            || old.live_columns().any(of_column)
    };
    let privileges = {
        use Privileges as P;
        [P::SELECT, P::INSERT, P::UPDATE, P::DELETE, P::TRUNCATE, P::USAGE]
    };
    let applying = |role: &Principal, table: &Relation| {
        let policies = table.row_security.policies.iter();
        let own = policies.filter(|policy| policy.roles.iter().any(|name| role.inherits(name)));
        role.is_restricted_on(table).then(|| own.cloned().collect::<Vec<_>>())
    };
    privileges.into_iter().any(loses)
        || applying(after, new).is_some_and(|now| Some(now) != applying(before, old))
}

//! Other changes: schema changes that others commit while a transaction has its own ones open.
//!
//! Each change writes the root of its database, and the commit depends on that. So that a long
//! migration outlasts the changes of others, it looks at each new snapshot for what they have
//! changed. If that is independent of its own changes (`catalog::footprint`), it reads both from
//! then on, and depends on the root from that snapshot on. Otherwise its commit is refused.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::{Span, Timestamp};
use sql_transactions::RowSnapshot;
use sql_types::error::{Error, state};

use super::Context;
use crate::catalog::footprint::{Footprint, storages};
use crate::catalog::{self, Catalog, Root, root_key};
use crate::outcome::{Result, refuse};
use crate::settings::Isolation;

/// SQLSTATE classes and codes of errors that an inconsistent catalog can cause: dependent objects,
/// missing schemas, missing, duplicate or mistyped objects, their state, and dangling references.
const CATALOG_ERRORS: [&str; 5] = ["2B", "3F", "42", "55000", "XX000"];

/// What the open transaction's changes are based on.
pub(super) struct Base {
    /// The last snapshot whose catalog they are known to fit; `None` once a later one does not.
    snapshot: Option<Arc<dyn RowSnapshot>>,
    since: Timestamp,
    /// The root in that snapshot, if others have changed it.
    newer: Option<Root>,
    /// All forms that its descriptors have had. ROLLBACK TO may bring any of them back.
    own: BTreeSet<Bytes>,
    /// The commit has asked for a snapshot of its own.
    is_ending: bool,
}

impl Base {
    /// A function has changed the schema in a later snapshot than its caller reads in. Its
    /// descriptors must name no storage that others have filled in between, or the caller would
    /// find that storage empty, or find its ingested rows too early.
    fn check_readable_in(&self, earlier: &Arc<dyn RowSnapshot>, database: u32) -> Result<()> {
        let Some(later) = &self.snapshot else { return Ok(()) };
        if Root::of(&**earlier, database)? == Root::of(&**later, database)? {
            return Ok(());
        }
        let theirs = catalog::differing_descriptors([earlier, later], database)?;
        let theirs = storages(theirs.iter().map(|stored| &stored[..]))?;
        // What is not new occurs in the old form of its descriptor too.
        let is_new = |own: &u64| theirs.iter().filter(|other| *other == own).count() == 1;
        if storages(self.own.iter().map(|stored| &stored[..]))?.iter().any(is_new) {
            let message = "could not serialize access due to a concurrent schema change";
            return refuse(state::SERIALIZATION_FAILURE, message);
        }
        Ok(())
    }
}

impl Context {
    /// Must come before the change is saved.
    pub(super) fn note_own_change(&mut self, before: &Catalog, after: &Catalog) -> Result<()> {
        let snapshot = self.transaction()?.snapshot();
        if !self.writes_root() {
            let (since, own) = (snapshot.timestamp(), BTreeSet::new());
            self.transaction.base =
                Some(Base { snapshot: Some(snapshot), since, newer: None, own, is_ending: false });
        }
        if let Some(base) = &mut self.transaction.base {
            base.own.extend(catalog::changed_descriptors(before, after));
        }
        Ok(())
    }

    pub(super) fn writes_root(&self) -> bool {
        let root = root_key(self.known_catalog.database);
        self.transaction.rows.as_ref().is_some_and(|transaction| transaction.writes(&root))
    }

    /// Must come before the catalog is read in a new snapshot. The transaction's own root hides
    /// that others have changed it.
    pub(super) fn follow_other_changes(&mut self) -> Result<()> {
        if self.transaction.base.is_none() || !self.writes_root() {
            return Ok(());
        }
        let (database, now) = (self.known_catalog.database, self.transaction()?.snapshot());
        let Some(base) = &mut self.transaction.base else { return Ok(()) };
        if base.since > now.timestamp() {
            return base.check_readable_in(&now, database);
        }
        let Some(before) = base.snapshot.clone().filter(|_| base.since < now.timestamp()) else {
            return Ok(());
        };
        let (old, new) = (Root::of(&*before, database)?, Root::of(&*now, database)?);
        if old != new {
            let theirs = catalog::differing_descriptors([&before, &now], database)?;
            let theirs = Footprint::of(theirs.iter().map(|stored| &stored[..]))?;
            let own = Footprint::of(base.own.iter().map(|stored| &stored[..]))?;
            let fits = old.zip(new).is_some_and(|(old, new)| old.lacks_public == new.lacks_public);
            if !fits || own.meets(&theirs) {
                base.snapshot = None;
                return Ok(());
            }
            base.newer = new;
        }
        (base.since, base.snapshot) = (now.timestamp(), Some(now));
        if old != new {
            self.forget_changed_catalog();
        }
        Ok(())
    }

    /// After a conflicting schema change, the transaction's catalog is stale or mixes both changes.
    /// An error that this can explain becomes a serialization failure, so that the client retries.
    /// Statements that succeed go on, because COMMIT can replay them without the client.
    pub(crate) fn blame_schema_conflict(&self, error: Error) -> Error {
        let has_conflict =
            self.transaction.base.as_ref().is_some_and(|base| base.snapshot.is_none());
        let is_explained = ![state::SYNTAX_ERROR, state::INSUFFICIENT_PRIVILEGE]
            .contains(&error.code)
            && CATALOG_ERRORS.iter().any(|prefix| error.code.0.starts_with(prefix));
        if !(has_conflict && is_explained && self.writes_root()) {
            return error;
        }
        let message = "could not serialize access due to a concurrent schema change";
        Error::new(state::SERIALIZATION_FAILURE, message)
            .detail(format!("The statement failed with: {}", error.message))
            .hint("The transaction might succeed if retried.")
    }

    /// No number in the catalog is as great as this one, or as its own next one.
    pub(super) fn next_number_of_others(&self) -> u32 {
        self.transaction.base.as_ref().and_then(|base| base.newer).map_or(0, |root| root.next_oid)
    }

    /// Has the commit depend on the catalog of a new snapshot, if the isolation allows one.
    pub(crate) fn renew_snapshot_to_commit(&mut self) {
        if self.transaction.isolation == Isolation::ReadCommitted {
            self.transaction.forget_snapshot();
        }
    }

    /// Has the commit refused if a change comes first that the transaction does not know.
    pub(crate) fn commit_catalog(&mut self) -> Result<()> {
        if self.transaction.base.is_none() || !self.writes_root() {
            return Ok(());
        }
        // The last statement may have run for long, and others have changed the root meanwhile.
        if self
            .transaction
            .base
            .as_mut()
            .is_some_and(|base| !std::mem::replace(&mut base.is_ending, true))
        {
            self.renew_snapshot_to_commit();
        }
        let catalog = self.catalog()?;
        let Some(Base { since, newer, ref snapshot, .. }) = self.transaction.base else {
            return Ok(());
        };
        let (base, mut root) = (snapshot.clone(), Root::of_catalog(&catalog));
        let transaction = self.transaction()?;
        transaction.depend_on(Span::key(&root_key(catalog.database)), since);
        if let Some(newer) = newer {
            // Sessions tell catalogs apart by their versions.
            root.version = root.version.max(newer.version) + 1;
            root.next_oid = root.next_oid.max(newer.next_oid);
        }
        // Without a base, the commit is refused.
        if let Some(base) = base {
            catalog::put_final_root(transaction, catalog.database, root, (&*base, since))?;
        }
        if newer.is_some() {
            self.forget_changed_catalog();
        }
        Ok(())
    }
}

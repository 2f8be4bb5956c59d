//! The progress of an import, in the schema `quorate_import` of the new database.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use super::pgoutput::Lsn;
use super::session::{Session, literal, parsed};
use crate::failure::{Result, permanent};

/// Begins the names of slots and publications.
pub(super) const PREFIX: &str = "quorate_import_";

const SCHEMA: &str = "create schema quorate_import;
    create table quorate_import.state (name text primary key, source text not null,
        phase text not null, applied_lsn bigint, transactions bigint not null);
    create table quorate_import.tables (old_oid bigint primary key, attempt bigint,
        chunks bigint, snapshot_lsn bigint, fingerprint bigint);
    create table quorate_import.definitions (title text primary key, is_skipped boolean not null)";

/// For an import that an earlier release has begun. Its tables are then copied again.
pub(super) const UPGRADE: &str =
    "alter table quorate_import.tables add column if not exists fingerprint bigint";

pub(super) struct State {
    /// Of the slot and the publication.
    pub(super) name: String,
    /// The identity of the old database.
    pub(super) source: String,
    pub(super) phase: Phase,
    /// All transactions that committed before it are applied. `None` until the slot exists.
    pub(super) position: Option<Lsn>,
    /// Applied transactions.
    pub(super) transactions: u64,
    /// By their oids at the old server. A copied table has the position of its snapshot: the copy
    /// has exactly the transactions that committed before it.
    pub(super) tables: BTreeMap<u32, Option<Lsn>>,
    /// Of the copied tables, by the same oids. See `drift`.
    pub(super) fingerprints: BTreeMap<u32, u32>,
    /// Titles of definitions.
    pub(super) skipped: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Running,
    /// Only the slot, the publication and this state are left to remove.
    Finished,
    Aborted,
}

impl Phase {
    fn name(self) -> &'static str {
        match self {
            Phase::Running => "running",
            Phase::Finished => "finished",
            Phase::Aborted => "aborted",
        }
    }

    /// The option that has not completed.
    pub(super) fn unfinished_option(self) -> Option<&'static str> {
        match self {
            Phase::Running => None,
            Phase::Finished => Some("--finish"),
            Phase::Aborted => Some("--abort"),
        }
    }

    /// Ends a running import. It changes no row of another one.
    pub(super) fn statement(self) -> String {
        format!("update quorate_import.state set phase = '{}' where phase = 'running'", self.name())
    }
}

impl State {
    /// In the transaction that loads the schema.
    pub(super) fn create(
        new: &mut Session,
        source: &str,
        skipped: &BTreeSet<String>,
    ) -> Result<()> {
        let (name, source) = (format!("{PREFIX}{:x}", random_number()), literal(source));
        new.execute(SCHEMA)?;
        for title in skipped.iter().map(|title| literal(title)) {
            new.execute(&format!("insert into quorate_import.definitions values ({title}, true)"))?;
        }
        let row = format!("('{name}', {source}, 'running', null, 0)");
        new.execute(&format!("insert into quorate_import.state values {row}")).map(drop)
    }

    pub(super) fn read(new: &mut Session) -> Result<Option<State>> {
        if new.value::<String>("select to_regclass('quorate_import.state') is null")? == "t" {
            return Ok(None);
        }
        let lsn = |text: &str| (!text.is_empty()).then(|| parsed(text).map(Lsn)).transpose();
        let row = "select name, source, phase, applied_lsn, transactions from quorate_import.state";
        let row = new.rows::<5>(row)?.pop().filter(|[name, ..]| is_own_name(name));
        let Some([name, source, phase, position, transactions]) = row else {
            return permanent("the table quorate_import.state was changed by hand");
        };
        let mut phases = [Phase::Running, Phase::Finished].into_iter();
        let phase = phases.find(|it| it.name() == phase).unwrap_or(Phase::Aborted);
        let rows = new.rows(
            "select old_oid, snapshot_lsn, to_jsonb(t) ->> 'fingerprint' \
            from quorate_import.tables t",
        )?;
        let tables = rows.iter().map(|[oid, snapshot, _]| Ok((parsed(oid)?, lsn(snapshot)?)));
        let fingerprint = |[oid, _, it]: &[String; 3]| oid.parse().ok().zip(it.parse().ok());
        let skipped =
            new.rows::<1>("select title from quorate_import.definitions where is_skipped")?;
        Ok(Some(State {
            name,
            source,
            phase,
            position: lsn(&position)?,
            transactions: parsed(&transactions)?,
            tables: tables.collect::<Result<_>>()?,
            fingerprints: rows.iter().filter_map(fingerprint).collect(),
            skipped: skipped.into_iter().flatten().collect(),
        }))
    }

    /// Has the importer copy a table again. Any process may ask for that.
    pub(super) fn distrust(new: &mut Session, oid: u32) -> Result<()> {
        let sql =
            format!("update quorate_import.tables set fingerprint = null where old_oid = {oid}");
        new.execute(&sql).map(drop)
    }

    pub(super) fn remove(new: &mut Session) -> Result<()> {
        new.execute("drop schema if exists quorate_import cascade").map(drop)
    }
}

/// The name goes into statements for the old server as it is.
fn is_own_name(name: &str) -> bool {
    name.strip_prefix(PREFIX).is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// It fits a `bigint`.
pub(super) fn random_number() -> u64 {
    RandomState::new().hash_one(0) >> 1
}

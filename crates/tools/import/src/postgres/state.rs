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
        chunks bigint, snapshot_lsn bigint);
    create table quorate_import.definitions (number int primary key, title text not null,
        checksum bigint not null, is_skipped boolean not null, postponed text)";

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
    pub(super) fn create(new: &mut Session, source: &str) -> Result<()> {
        let (name, source) = (format!("{PREFIX}{:x}", random_number()), literal(source));
        new.execute(SCHEMA)?;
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
        let tables = new.rows("select old_oid, snapshot_lsn from quorate_import.tables")?;
        let tables = tables.iter().map(|[oid, snapshot]| Ok((parsed(oid)?, lsn(snapshot)?)));
        let skipped =
            new.rows::<1>("select title from quorate_import.definitions where is_skipped")?;
        Ok(Some(State {
            name,
            source,
            phase,
            position: lsn(&position)?,
            transactions: parsed(&transactions)?,
            tables: tables.collect::<Result<_>>()?,
            skipped: skipped.into_iter().flatten().collect(),
        }))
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

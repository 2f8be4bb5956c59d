//! `--finish` of an export: copies what logical replication leaves out, and compares both sides.

use std::collections::{BTreeMap, BTreeSet};

use super::super::dump::{self, Dump, Excluded};
use super::super::session::{Session, literal};
use super::super::{
    Checksums, Sessions, catalog, checksums, cutover, large_objects, materialized_views,
};
use super::{Export, Link, forced_tables, load, unforce};
use crate::failure::{Failure, Result, permanent, retrying};
use crate::progress::{object, say};

/// Changes with each write to a published table, and while a transaction is prepared.
const WRITES: &str = "select pg_current_wal_lsn(), \
    (select count(*) from pg_prepared_xacts where database = current_database())";

impl Export {
    /// Ends the export after the writers have stopped. The objects with the `accepted` titles may
    /// differ in their definitions.
    ///
    /// # Errors
    /// The databases differ, or a server cannot be asked. The export then continues.
    pub fn finish(&self, checksums: Checksums, accepted: &[String]) -> Result<()> {
        let mut link = self.connect()?;
        if !link.has_subscription()? {
            return permanent("no export into that database is under way");
        }
        let enabled =
            format!("select from pg_subscription where subname = '{}' and subenabled", link.name);
        let writes = link.sessions.old.rows::<2>(WRITES)?;
        let [position, prepared] = writes.first().cloned().unwrap_or_default();
        if prepared != "0" {
            return permanent(
                "Quorate has prepared transactions: finish them, and run --finish again",
            );
        } else if link.sessions.new.execute(&enabled)? > 0 {
            self.await_subscriber(Some(&position))?;
        }
        let dump = retrying(|_| dump::schema(&self.quorate, Excluded::default()))?;
        let mut differences = retrying(|_| self.compare_schemas(&dump, accepted))?;
        if differences.is_empty() && checksums == Checksums::Compared {
            let tables = retrying(|_| {
                catalog::tables(
                    &mut Session::open(&self.quorate)?,
                    &accepted.iter().cloned().collect(),
                )
            })?;
            let tables: Vec<_> = tables.into_values().collect();
            let found =
                checksums::differences([&self.quorate, &self.postgres], self.jobs, &tables)?;
            differences.extend(found.into_iter().map(|(_, difference)| difference));
        }
        if differences.is_empty() {
            retrying(|_| copy_the_rest(&mut self.connect()?.sessions, accepted))?;
        }
        let is_written = retrying(|_| {
            let sessions = &mut self.connect()?.sessions;
            Ok(sessions.old.rows::<2>(WRITES)? != writes
                || dump::schema(&self.quorate, Excluded::default())? != dump
                || (differences.is_empty() && large_objects::differ(sessions, &BTreeSet::new())?))
        })?;
        if is_written {
            return permanent("Quorate is still written: stop its writers, and run --finish again");
        }
        differences.iter().for_each(object);
        if !differences.is_empty() {
            return permanent("the databases differ; the export is not finished");
        }
        retrying(|_| {
            let link = &mut self.connect()?;
            for table in forced_tables(&mut link.sessions.old)? {
                let force =
                    format!("alter table if exists {} force row level security", table.sql());
                link.sessions.new.execute(&force)?;
            }
            link.remove()
        })?;
        say("finished: point the applications at PostgreSQL");
        Ok(())
    }

    /// The servers word some definitions differently. So Quorate's schema is loaded into a scratch
    /// database at PostgreSQL, whose dump must equal that of the exported one.
    fn compare_schemas(&self, dump: &Dump, accepted: &[String]) -> Result<Vec<String>> {
        let Link { sessions: Sessions { new, .. }, name } = &mut self.connect()?;
        let present = definitions(dump::schema(&self.postgres, Excluded::default())?);
        new.execute("begin")?;
        let mut differences =
            load(new, dump, |it| it.is_postponed() && !present.contains_key(&it.title))?;
        new.execute("commit")?;
        let (scratch, drop) = (
            self.postgres.with_database(name),
            format!("drop database if exists {name} with (force)"),
        );
        new.execute(&drop)?;
        new.execute(&format!("create database {name} template template0"))?;
        let mut session = Session::open(&scratch)?;
        session.execute("begin")?;
        differences.extend(load(&mut session, dump, |it| !accepted.contains(&it.title))?);
        session.execute("commit")?;
        [&mut session, &mut *new].into_iter().try_for_each(unforce)?;
        let [wanted, found] =
            [&scratch, &self.postgres].map(|it| dump::schema(it, Excluded::default()));
        new.execute(&drop)?;
        let (wanted, found) = (definitions(wanted?), definitions(found?));
        let titles: BTreeSet<_> = wanted.keys().chain(found.keys()).collect();
        for title in titles.into_iter().filter(|title| !accepted.contains(title)) {
            let flaw = match (wanted.get(title), found.get(title)) {
                (wanted, found) if wanted == found => continue,
                (_, None) => "it is missing at PostgreSQL",
                (None, _) => "only PostgreSQL has it",
                _ => "its definition or its owner at PostgreSQL differs",
            };
            differences.push(format!("{title}: {flaw}"));
        }
        Ok(differences)
    }
}

/// The words of each definition, by its title.
fn definitions(dump: Dump) -> BTreeMap<String, Vec<String>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for definition in dump.definitions {
        let words = dump::tokens(&definition.sql).into_iter().map(str::to_owned);
        all.entry(definition.title.clone()).or_default().extend(words);
    }
    all
}

/// Large objects, the rows of materialized views, and sequences.
fn copy_the_rest(sessions: &mut Sessions, accepted: &[String]) -> Result<()> {
    let accepted: BTreeSet<String> = accepted.iter().cloned().collect();
    large_objects::copy(sessions, &accepted)?;
    cutover::set_sequences(sessions, &accepted, |_| true)?;
    let path = literal(&catalog::search_path(&mut sessions.old)?);
    sessions.new.execute(&format!("select set_config('search_path', {path}, false)"))?;
    let views = materialized_views::populated(&mut sessions.old, &accepted)?;
    let failures =
        materialized_views::fill(&mut sessions.new, views, |new, sql| match new.execute(sql) {
            Err(Failure::Doubtful(why)) => Ok(Some(why)),
            done => done.map(|_| None),
        })?;
    failures.first().map_or(Ok(()), |(title, why)| permanent(format!("{title}: {why}")))
}

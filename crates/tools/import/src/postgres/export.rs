//! Exports a database to PostgreSQL while it is in use. A stock subscription copies and follows the
//! rows, so no process of ours has to keep running.
//!
//! ```text
//! check ─▶ publication and slot ─▶ schema and subscription ─▶ PostgreSQL follows ─▶ finish
//! ```
//! The subscription is created in the transaction that loads the schema. It is the only state, so
//! each command can be repeated after a kill. Here, `old` is Quorate and `new` is PostgreSQL.

mod blockers;
mod finish;

use std::collections::BTreeSet;

use super::catalog;
use super::conninfo::{Conninfo, Side};
use super::dump::{self, Dump, Excluded};
use super::session::{Session, literal};
use super::{Sessions, roles};
use crate::failure::{Result, permanent, retrying};
use crate::limits::{EXPORT_ERRORS, POLL_INTERVAL};
use crate::progress::{Ticker, counted, say, size, warn};

pub struct Export {
    quorate: Conninfo,
    postgres: Conninfo,
    /// How PostgreSQL reaches Quorate.
    publisher: String,
    /// Tables that are compared at the same time.
    jobs: usize,
}

/// The sessions of one command, and the name of the publication, the slot and the subscription.
struct Link {
    sessions: Sessions,
    name: String,
}

impl Export {
    /// Without `publisher`, PostgreSQL connects to Quorate as this process does.
    ///
    /// # Errors
    /// One sentence about the argument that is wrong.
    pub fn new(
        [quorate, postgres]: [&str; 2],
        publisher: Option<&str>,
        jobs: usize,
    ) -> std::result::Result<Export, String> {
        let quorate = Conninfo::parse(quorate, Side::New).map_err(|why| format!("OLD: {why}"))?;
        let postgres = Conninfo::parse(postgres, Side::Old).map_err(|why| format!("NEW: {why}"))?;
        let publisher = publisher.map_or_else(|| quorate.keywords(), str::to_owned);
        Ok(Export { quorate, postgres: postgres.titled("PostgreSQL"), publisher, jobs })
    }

    /// Lists everything that would stop the export, and changes nothing.
    ///
    /// # Errors
    /// There are blockers, or a server cannot be asked.
    pub fn check(&self) -> Result<()> {
        let mut link = self.connect()?;
        if link.has_subscription()? {
            say(format!("the export has begun, with the subscription {}", link.name));
            return Ok(());
        }
        self.load_schema(&mut link.sessions)?;
        self.subscribe(&mut link)?;
        link.sessions.new.execute("rollback")?;
        say("nothing stands in the way");
        Ok(())
    }

    /// Begins or resumes the export, and returns when PostgreSQL has copied all tables.
    ///
    /// # Errors
    /// Why it has stopped. The subscription remains if it was created.
    pub fn run(&self) -> Result<()> {
        let mut link = self.connect()?;
        if link.has_subscription()? {
            link.sessions.new.execute("begin")?;
            blockers::report(&blockers::of_tables(&mut link.sessions)?)?;
            link.sessions.new.execute("commit")?;
            link.publish()?;
            link.sessions
                .new
                .execute(&format!("alter subscription {} refresh publication", link.name))?;
        } else {
            self.begin(&mut link)?;
        }
        self.await_subscriber(None)?;
        say(
            "PostgreSQL has copied all tables, and follows their changes until --finish or --abort",
        );
        Ok(())
    }

    /// Removes subscription, slot and publication.
    ///
    /// # Errors
    /// A server cannot be asked.
    pub fn abort(&self) -> Result<()> {
        retrying(|_| self.connect()?.remove())?;
        say("aborted: the slot is gone. Drop the database at PostgreSQL before another export");
        Ok(())
    }

    fn connect(&self) -> Result<Link> {
        let (old, mut new) = (Session::open(&self.quorate)?, Session::open(&self.postgres)?);
        let name =
            format!("quorate_export_{}", catalog::identity(&mut new)?.replace(['/', '-'], "_"));
        Ok(Link { sessions: Sessions { old, new }, name })
    }

    fn begin(&self, link: &mut Link) -> Result<()> {
        let warnings = self.load_schema(&mut link.sessions)?;
        let subscribed = link.publish().and_then(|()| {
            let name = &link.name;
            link.sessions.old.execute(&format!(
                "select pg_create_logical_replication_slot('{name}', 'pgoutput') \
                where not exists (select from pg_replication_slots where slot_name = '{name}')"
            ))?;
            self.subscribe(link)
        });
        if subscribed.is_err() {
            link.sessions.new.execute("rollback")?;
            link.remove()?;
        }
        subscribed.and_then(|_| link.sessions.new.execute("commit"))?;
        warnings.iter().for_each(warn);
        say(format!("loaded the schema; the slot {} keeps changes at Quorate", link.name));
        Ok(())
    }

    /// Without the publication, this only tests that PostgreSQL reaches Quorate.
    fn subscribe(&self, Link { sessions, name }: &mut Link) -> Result<u64> {
        let publisher = literal(&self.publisher);
        let create = format!(
            "create subscription {name} connection {publisher} publication {name} \
            with (create_slot = false)"
        );
        let subject = "it cannot subscribe (see --publisher)";
        sessions.new.execute(&create).map_err(|failure| failure.of(subject))
    }

    /// Loads roles and schema in a transaction that stays open. Returns what to warn of.
    fn load_schema(&self, sessions: &mut Sessions) -> Result<Vec<String>> {
        let (mut found, mut warnings) = (blockers::of_servers(sessions)?, Vec::new());
        if found.is_empty() {
            let dump = dump::schema(&self.quorate, Excluded::default())?;
            let missing = roles::Missing::find(sessions, &dump, &BTreeSet::new())?;
            sessions.new.execute("begin")?;
            warnings = missing.create(&mut sessions.new)?;
            found = load(&mut sessions.new, &dump, |definition| !definition.is_postponed())?;
            found.extend(blockers::of_tables(sessions)?);
        }
        blockers::report(&found).map(|()| warnings)
    }

    /// Waits until all tables are copied, and until the slot has confirmed this position.
    fn await_subscriber(&self, position: Option<&str>) -> Result<()> {
        let (mut ticker, mut first_errors) = (Ticker::start(), None);
        retrying(|_| {
            let Link { sessions: Sessions { old, new }, name } = &mut self.connect()?;
            let end = position.map_or_else(|| "pg_current_wal_lsn()".to_owned(), literal);
            loop {
                let slot = old.rows::<2>(&format!(
                    "select wal_status, greatest({end} - confirmed_flush_lsn, 0) \
                    from pg_replication_slots where slot_name = '{name}'"
                ))?;
                let Some([_, lag]) = slot.first().filter(|[status, _]| status != "lost") else {
                    return permanent("the slot has lost changes: --abort, and export again");
                };
                let [uncopied, errors] = new.rows::<2>(&format!(
                    "select (select count(*) from pg_subscription_rel where srsubid = subid and \
                     srsubstate <> 'r'), \
                    apply_error_count + sync_error_count from pg_stat_subscription_stats where \
                    subname = '{name}'"
                ))?.pop().unwrap_or_default().map(|number| number.parse::<u64>().unwrap_or(0));
                if uncopied == 0 && (position.is_none() || lag == "0") {
                    return Ok(());
                } else if errors > *first_errors.get_or_insert(errors) + EXPORT_ERRORS {
                    return permanent(format!(
                        "the subscription {name} keeps failing: see PostgreSQL's log, and run \
                         this again"
                    ));
                } else if ticker.is_due() {
                    let (tables, lag) =
                        (counted(uncopied, "table"), size(lag.parse().unwrap_or(0)));
                    say(format!("waiting for PostgreSQL: lag {lag}, {tables} to copy"));
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        })
    }
}

/// Runs the wanted definitions in the open transaction. Returns a sentence for each that fails.
fn load(
    new: &mut Session,
    dump: &Dump,
    is_wanted: impl Fn(&dump::Definition) -> bool,
) -> Result<Vec<String>> {
    // A newer pg_dump has settings that the server may not know.
    for setting in dump.preamble.lines().filter(|line| !line.trim().is_empty()) {
        new.attempt(|new| new.execute(setting).map(drop))?;
    }
    let mut failures = Vec::new();
    for definition in dump.definitions.iter().filter(|it| is_wanted(it)) {
        let refusal = new.attempt(|new| new.execute(&definition.sql).map(drop))?;
        failures.extend(refusal.map(|why| format!("{}: {why}", definition.title)));
    }
    Ok(failures)
}

/// The tables whose policies also apply to their owners.
fn forced_tables(session: &mut Session) -> Result<Vec<catalog::Name>> {
    catalog::relations(session, "TABLE", "c.relforcerowsecurity", &BTreeSet::new())
}

/// From version 16 on, PostgreSQL applies changes as a table's owner, and fails under a policy. So
/// row-level security is forced there only by `--finish`.
fn unforce(new: &mut Session) -> Result<()> {
    for table in forced_tables(new)? {
        new.execute(&format!("alter table {} no force row level security", table.sql()))?;
    }
    Ok(())
}

impl Link {
    fn has_subscription(&mut self) -> Result<bool> {
        let sql = format!("select from pg_subscription where subname = '{}'", self.name);
        Ok(self.sessions.new.execute(&sql)? > 0)
    }

    /// Publishes the tables that both servers have, one by one, so that no two are locked at once.
    fn publish(&mut self) -> Result<()> {
        let Link { sessions: Sessions { old, new }, name } = self;
        if old.execute(&format!("select from pg_publication where pubname = '{name}'"))? == 0 {
            old.execute(&format!("create publication {name}"))?;
        }
        let unpublished = format!(
            "c.relkind = 'r' and c.oid not in (select relid from \
             pg_get_publication_tables('{name}'))"
        );
        let none = BTreeSet::new();
        let (lacking, there) = (
            catalog::relations(old, "TABLE", blockers::LACKS_IDENTITY, &none)?,
            catalog::tables(new, &none)?,
        );
        for table in catalog::relations(old, "TABLE", &unpublished, &none)? {
            if !there.contains_key(&table) {
                warn(format!(
                    "table {table} is not exported: create it at PostgreSQL, and run this again"
                ));
                continue;
            }
            // Otherwise the application could no longer update or delete its rows.
            if lacking.contains(&table) {
                old.execute(&format!("alter table {} replica identity full", table.sql()))?;
                new.execute(&format!("alter table {} replica identity full", table.sql()))?;
                say(format!(
                    "table {table} has no primary key, so its replica identity is FULL now"
                ));
            }
            old.execute(&format!("alter publication {name} add table only {}", table.sql()))?;
        }
        unforce(new)
    }

    /// The subscription goes last, so that an interrupted command finds it again.
    fn remove(&mut self) -> Result<()> {
        let has_subscription = self.has_subscription()?;
        let Link { sessions: Sessions { old, new }, name } = self;
        let mut slots = name.clone();
        if has_subscription {
            let oid: u32 =
                new.value(&format!("select oid from pg_subscription where subname = '{name}'"))?;
            // Each table that is still being copied has a slot too.
            slots += &format!("|pg_{oid}_sync_.*");
            new.execute(&format!("alter subscription {name} disable"))?;
        }
        old.execute(&format!(
            "select pg_drop_replication_slot(slot_name) from pg_replication_slots \
            where slot_name ~ '^({slots})$' and database = current_database()"
        ))?;
        old.execute(&format!("drop publication if exists {name}"))?;
        if has_subscription {
            new.execute(&format!("alter subscription {name} set (slot_name = none)"))?;
            new.execute(&format!("drop subscription {name}"))?;
        }
        Ok(())
    }
}

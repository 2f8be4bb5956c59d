//! Imports a PostgreSQL database while it is in use.
//!
//! ```text
//! check ─▶ load the schema ─▶ publication and slot ─▶ copy each table ─▶ follow ─▶ finish
//! blockers   schema             publication            table_copy        follower   cutover
//! roles       trial                   ▲                                      │       comparison
//!                                     └────── a table has changed (drift) ───┘       checksums
//! ```
//!
//! All progress is stored at the new database (`state`), in the transaction that makes it, on
//! condition that the stored progress is still the old one. So a killed importer, an unknown
//! outcome and a second importer apply nothing twice. The slot hears only of stored positions.

mod applier;
mod blockers;
mod catalog;
mod checksums;
mod comparison;
mod conninfo;
mod cutover;
mod drift;
mod dump;
mod equivalence;
mod export;
mod follower;
mod function_bodies;
mod large_objects;
mod materialized_views;
mod parallel;
mod pgoutput;
mod publication;
mod refusals;
mod roles;
mod row_statements;
mod schema;
mod session;
mod skips;
mod state;
mod table_copy;
mod trial;

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Instant;

use crate::failure::{Failure, Result, Retries, permanent, retrying};
use crate::limits::{LOCK_TIME, POLL_INTERVAL};
use crate::progress::{counted, object, say};
use conninfo::{Conninfo, Side};
pub use export::Export;
use follower::{Ending, Troubles};
use pgoutput::Lsn;
use schema::Outcome;
use session::{AS_REPLICA, Session, literal};
use state::{Phase, State};

pub struct Import {
    old: Conninfo,
    new: Conninfo,
    /// Tables that are copied or compared at the same time.
    jobs: usize,
    /// In which the functions of indexes, checks and views find what they name. Known from the
    /// first connection on.
    search_path: OnceLock<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checksums {
    Compared,
    Skipped,
}

/// A session at each server.
struct Sessions {
    old: Session,
    new: Session,
}

impl Import {
    /// # Errors
    /// One sentence about the argument that is wrong.
    pub fn new(old: &str, new: &str, jobs: usize) -> std::result::Result<Import, String> {
        Ok(Import {
            old: Conninfo::parse(old, Side::Old).map_err(|why| format!("OLD: {why}"))?,
            new: Conninfo::parse(new, Side::New).map_err(|why| format!("NEW: {why}"))?,
            jobs,
            search_path: OnceLock::new(),
        })
    }

    /// Lists everything that would stop the import, and changes nothing.
    ///
    /// # Errors
    /// There are blockers, or a server cannot be asked.
    pub fn check(&self, skipped: &[String]) -> Result<()> {
        let mut sessions = self.connect()?;
        if let Some(state) = sessions.state()? {
            say(format!("the import has begun, with the replication slot {}", state.name));
            cutover::compare_schemas(self, &state, &skipped.iter().cloned().collect())?;
        } else {
            self.begin(&mut sessions, skipped, Outcome::RollBack)?;
        }
        say("nothing stands in the way");
        Ok(())
    }

    /// Begins or resumes the import, and follows until another command ends it.
    ///
    /// # Errors
    /// Why the import has stopped. Its slot remains.
    pub fn run(&self, skipped: &[String]) -> Result<()> {
        // A wrong address fails at once.
        drop(self.connect()?);
        let state = retrying(|_| {
            let mut sessions = self.connect()?;
            if sessions.state()?.is_none() {
                self.begin(&mut sessions, skipped, Outcome::Commit)?;
            }
            sessions.existing_state()
        })?;
        if let Some(option) = state.phase.unfinished_option() {
            return permanent(format!("{option} was interrupted: run it again"));
        }
        if let Some(late) = skipped.iter().find(|title| !state.skipped.contains(*title)) {
            return permanent(format!(
                "the import began without --skip {late:?}: --abort it first"
            ));
        }
        say(format!(
            "the slot {} keeps WAL at the old server until --finish or --abort",
            state.name
        ));
        let mut troubles = Troubles::default();
        let followed = retrying(|retries| {
            let mut sessions = self.connect()?;
            if sessions
                .state()?
                .is_none_or(|now| now.name != state.name || now.phase != Phase::Running)
            {
                say("--finish or --abort has ended the import");
                return Ok(());
            }
            sessions.lock(&state)?;
            self.advance(&mut sessions, None, &mut troubles, retries)
        });
        followed.map_err(|why| {
            Failure::Permanent(format!(
                "{why}. The slot still keeps WAL: run this again, or --abort"
            ))
        })
    }

    /// Ends the import after the writers have stopped. The objects with the `accepted` titles may
    /// differ in their definitions.
    ///
    /// # Errors
    /// The databases differ, or a server cannot be asked. The import can then continue.
    pub fn finish(&self, checksums: Checksums, accepted: &[String]) -> Result<()> {
        cutover::finish(self, checksums, &accepted.iter().cloned().collect())
    }

    /// Removes slot and publication.
    ///
    /// # Errors
    /// There is no import, or a server cannot be asked.
    pub fn abort(&self) -> Result<()> {
        cutover::abort(self)
    }

    fn connect(&self) -> Result<Sessions> {
        let mut old = Session::open(&self.old)?;
        if self.search_path.get().is_none() {
            let path = catalog::search_path(&mut old)?;
            self.search_path.get_or_init(|| path);
        }
        Ok(Sessions { old, new: Session::open(&self.new)? })
    }

    /// Makes a session at the new database fit for writing the old one's rows.
    fn writer_settings(&self) -> String {
        let path = literal(self.search_path.get().expect("the import has connected"));
        format!("{AS_REPLICA}; select set_config('search_path', {path}, false)")
    }

    fn writer(&self) -> Result<Session> {
        let mut new = Session::open(&self.new)?;
        new.execute(&self.writer_settings()).map(|_| new)
    }

    /// Loads the schema, unless anything stands in the way.
    fn begin(&self, sessions: &mut Sessions, named: &[String], wanted: Outcome) -> Result<()> {
        let skipped: BTreeSet<String> = skips::expand(sessions, named)?;
        let mut found = blockers::find(self, sessions, &skipped)?;
        match skips::dump(self, &mut sessions.old, &skipped) {
            Ok(dump) => {
                found.extend(skips::unknown(&mut sessions.old, &dump, named, &skipped)?);
                let mut roles = roles::Missing::find(sessions, &dump, &skipped)?;
                if wanted == Outcome::RollBack {
                    found.extend(std::mem::take(&mut roles).differences());
                }
                let outcome = if found.is_empty() { wanted } else { Outcome::RollBack };
                found.extend(schema::load(self, sessions, &dump, &roles, &skipped, outcome)?);
            }
            Err(Failure::Permanent(why)) => found.push(why),
            Err(failure) => return Err(failure),
        }
        found.iter().for_each(object);
        match found.len() as u64 {
            0 => Ok(()),
            count => permanent(format!("{}; nothing was changed", counted(count, "obstacle"))),
        }
    }

    /// Copies what is missing, and follows up to `goal`. The caller holds the lock.
    fn advance(
        &self,
        sessions: &mut Sessions,
        goal: Option<Lsn>,
        troubles: &mut Troubles,
        retries: &mut Retries,
    ) -> Result<()> {
        loop {
            publication::prepare(self, sessions)?;
            table_copy::copy_missing(self, sessions, retries)?;
            if follower::follow(self, sessions, goal, troubles, retries)? == Ending::Reached {
                return Ok(());
            }
        }
    }
}

impl Sessions {
    /// Fails if the new database imports from elsewhere.
    fn state(&mut self) -> Result<Option<State>> {
        let Some(state) = State::read(&mut self.new)? else { return Ok(None) };
        if state.source != catalog::identity(&mut self.old)? {
            return permanent("the new database imports from another database or server");
        }
        Ok(Some(state))
    }

    fn existing_state(&mut self) -> Result<State> {
        self.state()?.map_or_else(|| permanent("no import into the new database is under way"), Ok)
    }

    /// Keeps other importers away while the old session lasts.
    fn try_lock(&mut self, state: &State) -> Result<bool> {
        let sql = format!("select pg_try_advisory_lock(hashtextextended('{}', 0))", state.name);
        Ok(self.old.value::<String>(&sql)? == "t")
    }

    fn lock(&mut self, state: &State) -> Result<()> {
        let started = Instant::now();
        while !self.try_lock(state)? {
            if started.elapsed() > LOCK_TIME {
                // After a lost connection, the holder can be this process' own former session.
                return Err(Failure::Transient("another importer is at work".to_owned()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

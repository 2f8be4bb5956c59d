//! Imports Redis keys in three passes over RDB files. A running server is saved to such a file
//! first (`snapshot`).
//!
//! 1. `survey` verifies the files and names what Quorate cannot store, and `key_names` the keys
//!    that would overwrite each other. Nothing is written before.
//! 2. `load` writes each key with ordinary commands, a large one in chunks.
//! 3. `compare` reads every key back.
//!
//! A key's commands begin by deleting it, so after a failure a pass goes on at the first key that
//! has unanswered commands.

mod compare;
mod connection;
mod key_names;
mod key_scan;
mod load;
mod server;
mod snapshot;
mod survey;
mod target;
mod value_chunks;

use std::rc::Rc;
use std::time::Instant;

use rdb::{FileReader, Key, Record};

use crate::failure::{Failure, Result, Retries, permanent, retrying};
use crate::limits::DATABASES;
use crate::progress::{Ticker, counted, object, say, size, warn};
use key_names::{KeyNames, Listed};
use server::{Server, Side};
use snapshot::{Origin, Snapshot};
use survey::Survey;
use target::Target;

#[derive(Debug, Clone, Copy)]
pub struct Choices {
    pub only_checks: bool,
    /// Databases may have keys; those with an imported name are overwritten.
    pub replaces: bool,
    pub skips_unsupported: bool,
}

pub struct Import {
    origins: Vec<Origin>,
    new: Server,
    choices: Choices,
}

/// What a pass does with a key, whose value `reader` has next.
type Step = fn(&mut Target, &mut FileReader<'_>, &Rc<Key>) -> Result<()>;

impl Import {
    /// # Errors
    /// One sentence about the argument that is wrong.
    pub fn new(old: &[String], new: &str, choices: Choices) -> std::result::Result<Import, String> {
        let origins = old.iter().map(|text| Origin::parse(text));
        let origins = origins.collect::<std::result::Result<Vec<_>, _>>();
        let mut origins: Vec<Origin> = origins.map_err(|why| format!("OLD: {why}"))?;
        let new = Server::parse(new, Side::New).unwrap_or(Err("use redis://HOST:PORT".to_owned()));
        let mut new = new.map_err(|why| format!("NEW: {why}"))?;
        let servers = origins.iter_mut().filter_map(Origin::server).chain([&mut new]);
        let mut servers: Vec<&mut Server> = servers.collect();
        // The URLs of clients end in /0 by habit, and releases have taken that for all databases.
        if servers.iter().all(|server| server.database <= Some(0)) {
            servers.iter_mut().for_each(|server| server.database = None);
        }
        Ok(Import { origins, new, choices })
    }

    /// # Errors
    /// Why the import has stopped. Details were printed before.
    pub fn run(&self) -> Result<()> {
        let (started, target) = (Instant::now(), Target::open(&self.new)?);
        let mut snapshots = Vec::new();
        for origin in &self.origins {
            snapshots.extend(origin.snapshots()?);
        }
        let survey = Survey::of(&snapshots, &target, self.choices)?;
        let KeyNames { collisions, surplus } =
            KeyNames::of(&snapshots, &survey, &self.new, &self.replaced_databases(&survey)?)?;
        self.admit(&survey, &collisions)?;
        surplus.first.iter().for_each(warn);
        if surplus.count > 0 {
            let keys = counted(surplus.count, "key");
            warn(format!(
                "--replace keeps {keys} that no source has: for an equal copy, run FLUSHDB first"
            ));
        }
        if self.choices.only_checks {
            say(format!("nothing stands in the way of {}", survey.summary()));
            return Ok(());
        }
        say(format!("importing {}", survey.summary()));
        let unfinished = |failure: Failure| {
            let advice = "the import is incomplete; run it again with --replace";
            Failure::Permanent(format!("{failure}; {advice}"))
        };
        for (snapshot, place) in snapshots.iter().zip(0..) {
            self.pass("loading", snapshot, &survey, place, load::key).map_err(unfinished)?;
        }
        for (snapshot, place) in snapshots.iter().zip(0..) {
            self.pass("comparing", snapshot, &survey, place, compare::key).map_err(unfinished)?;
        }
        let seconds = started.elapsed().as_secs_f64();
        say(format!("imported and compared {} in {seconds:.1} s", survey.summary()));
        if survey.unsupported > 0 {
            warn(format!("{} of the old data left out", counted(survey.unsupported, "part")));
        }
        Ok(())
    }

    /// Those that have keys, and that the sources stand for: also one that is empty there by now.
    fn replaced_databases(&self, survey: &Survey) -> Result<Vec<u64>> {
        let is_meant = |database: u64| match self.new.database {
            Some(only) => only == database,
            None => self.origins.iter().any(|origin| origin.includes(database)),
        };
        let mut used = Vec::new();
        for database in (0..DATABASES).filter(|it| self.choices.replaces && is_meant(*it)) {
            let keys = retrying(|_| match Target::open(&self.new)?.count_keys(database) {
                // The port or the user has no such database.
                Err(Failure::Doubtful(_) | Failure::Permanent(_))
                    if !survey.databases.contains(&database) =>
                {
                    Ok(0)
                }
                keys => keys,
            })?;
            used.extend((keys > 0).then_some(database));
        }
        Ok(used)
    }

    /// Fails if anything stands in the way, and then loads the functions.
    fn admit(&self, survey: &Survey, collisions: &Listed) -> Result<()> {
        let mut blockers = if self.choices.skips_unsupported { 0 } else { survey.unsupported };
        if blockers > 0 {
            object("--skip-unsupported leaves out what Quorate cannot store");
        }
        collisions.first.iter().for_each(object);
        if collisions.count > 0 {
            object("import such sources one by one, each into its own database: redis://NEW/1");
            blockers += collisions.count;
        }
        for database in survey.databases.iter().filter(|_| !self.choices.replaces) {
            let keys = retrying(|_| Target::open(&self.new)?.count_keys(*database))?;
            if keys > 0 {
                let keys = counted(keys, "key");
                object(format!("database {database} has {keys} at Quorate: use --replace"));
                blockers += 1;
            }
        }
        if blockers > 0 {
            return permanent(format!("{}; nothing was written", counted(blockers, "obstacle")));
        }
        for code in survey.libraries.iter().filter(|_| !self.choices.only_checks) {
            retrying(|_| Target::open(&self.new)?.load_library(code))?;
        }
        Ok(())
    }

    /// Takes a step for each key of the snapshot with this number.
    fn pass(
        &self,
        verb: &str,
        snapshot: &Snapshot,
        survey: &Survey,
        number: usize,
        step: Step,
    ) -> Result<()> {
        let (mut reader, mut ticker) = (snapshot.reader()?, Ticker::start());
        // The first key with unanswered commands.
        let mut resumed_at = None;
        retrying(|retries| {
            let mut target = Target::open(&self.new)?;
            if let Some(place) = resumed_at {
                reader.return_to(place)?;
            }
            let mut walk = || {
                while let Some(record) = reader.next_record()? {
                    let Record::Key(key) = record else { continue };
                    resumed_at.get_or_insert(key.place);
                    if snapshot.includes(&key)
                        && !survey.is_left_out(number, &key)
                        && !target.has_expired(key.expires_ms)
                    {
                        step(&mut target, &mut reader, &Rc::new(key))?;
                    }
                    if ticker.is_due() {
                        let (done, all) = (size(reader.offset()), size(snapshot.bytes));
                        say(format!("{verb} {}: {done} of {all}", snapshot.name));
                    }
                }
                target.finish()
            };
            let walked = walk();
            let settled = target.settled.filter(|place| Some(*place) != resumed_at);
            if settled.is_some() {
                (resumed_at, *retries) = (settled, Retries::default());
            }
            walked
        })
        .map_err(|failure| failure.of(&snapshot.name))
    }
}

impl From<rdb::Error> for Failure {
    fn from(error: rdb::Error) -> Failure {
        Failure::Permanent(error.to_string())
    }
}

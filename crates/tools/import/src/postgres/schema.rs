//! Loads the schema in one transaction, each object under a savepoint, so that one run names every
//! cause of a refusal.
//!
//! Two things wait for the cutover. Checks that are `not valid` would reject old rows. Identity
//! columns that are `generated always` would reject the values of updates.

use std::collections::BTreeSet;

use clients::sql_connection::{SqlError, refusal};

use super::dump::{Definition, Dump};
use super::refusals::{ADDITIONS, Absence, Refusals, listed};
use super::roles::Missing;
use super::session::{Session, literal};
use super::state::State;
use super::{Import, Sessions, catalog, trial};
use crate::failure::Result;
use crate::progress::{counted, say, warn};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// If nothing is refused.
    Commit,
    RollBack,
}

/// What has become of a dump.
#[derive(Default)]
pub(super) struct Loaded<'a> {
    pub(super) refusals: Refusals,
    pub(super) created: Vec<&'a Definition>,
    /// Checks that are `not valid`, which were not tried.
    pub(super) postponed: Vec<&'a Definition>,
    warnings: Vec<String>,
}

/// Returns the blockers.
pub(super) fn load(
    import: &Import,
    sessions: &mut Sessions,
    dump: &Dump,
    roles: &Missing,
    skipped: &BTreeSet<String>,
    outcome: Outcome,
) -> Result<Vec<String>> {
    begin(&mut sessions.new, dump)?;
    let role_warnings = roles.create(&mut sessions.new)?;
    let mut loaded = create_objects(&mut sessions.old, &mut sessions.new, dump, skipped)?;
    sessions.new.execute("savepoint trial")?;
    loaded.add_postponed(&mut sessions.new)?;
    sessions.new.execute("rollback to trial")?;
    loaded.warnings.iter().for_each(warn);
    let left_out = loaded.refusals.left_out.iter().map(String::as_str);
    let left_out: Vec<_> =
        left_out.filter(|it| !ADDITIONS.iter().any(|kind| it.starts_with(kind))).collect();
    if !left_out.is_empty() {
        warn(format!("these need a skipped object, and are left out: {}", listed(&left_out)));
    }
    let skipped = &(skipped | &loaded.refusals.left_out);
    trial::run(import, sessions, &mut loaded, skipped)?;
    let (Sessions { old, new }, blockers) = (sessions, loaded.refusals.sentences(skipped));
    if !blockers.is_empty() || outcome == Outcome::RollBack {
        return new.execute("rollback").map(|_| blockers);
    }
    new.execute("rollback to trial; release trial")?;
    State::create(new, &catalog::identity(old)?, skipped)?;
    for (_, change) in catalog::identity_changes(old, "by default", skipped)? {
        new.execute(&change)?;
    }
    new.execute("commit")?;
    role_warnings.iter().for_each(warn);
    say(format!("loaded the schema: {}", counted(loaded.created.len() as u64, "object")));
    Ok(blockers)
}

/// Begins a transaction with the settings of a dump.
pub(super) fn begin(new: &mut Session, dump: &Dump) -> Result<()> {
    new.execute(&dump.preamble)?;
    new.execute("set standard_conforming_strings = on; begin").map(drop)
}

/// Must follow [`begin`].
pub(super) fn create_objects<'a>(
    old: &mut Session,
    new: &mut Session,
    dump: &'a Dump,
    skipped: &BTreeSet<String>,
) -> Result<Loaded<'a>> {
    let mut loaded = Loaded::default();
    dump.excluded.schemas.iter().for_each(|name| loaded.refusals.add_name(name, Absence::Skipped));
    for table in &dump.excluded.tables {
        let is_skipped = table.is_skipped("TABLE", skipped);
        let absence = if is_skipped { Absence::Skipped } else { Absence::Refused };
        loaded.refusals.add_name(&table.name, absence);
    }
    for definition in &dump.definitions {
        let absence = if skipped.contains(&definition.title) {
            // One that holds objects is excluded, or exists already.
            if definition.kind != "SCHEMA" {
                loaded.refusals.add_definition(definition, Absence::Skipped);
            }
            Some(Absence::Skipped)
        } else if definition.is_postponed() {
            loaded.postponed.push(definition);
            None
        } else {
            loaded.create(new, definition)?
        };
        match absence {
            Some(absence) if definition.kind == "EXTENSION" => {
                let members = members(old, &definition.name)?;
                members.iter().for_each(|name| loaded.refusals.add_name(name, absence));
            }
            _ => {}
        }
    }
    Ok(loaded)
}

impl<'a> Loaded<'a> {
    pub(super) fn add_postponed(&mut self, new: &mut Session) -> Result<()> {
        self.postponed.clone().into_iter().try_for_each(|check| self.create(new, check).map(drop))
    }

    /// Returns how the object is absent, if it is.
    fn create(&mut self, new: &mut Session, definition: &'a Definition) -> Result<Option<Absence>> {
        let refused = new.attempt(|new| {
            new.run(&definition.sql, &mut |message| {
                // `roles` names each missing role once.
                if message.kind == b'N'
                    && let SqlError::Refused { message, .. } = refusal(&message.content)
                    && !(message.starts_with("role ") && message.ends_with("exist, skipping"))
                {
                    self.warnings.push(format!("{}: {message}", definition.title));
                }
                Ok(())
            })
        })?;
        self.created.extend(refused.is_none().then_some(definition));
        Ok(refused.map(|why| self.refusals.on_refusal(definition, why)))
    }
}

/// The names of an extension's objects, without their schemas.
fn members(old: &mut Session, extension: &str) -> Result<Vec<String>> {
    let sql = format!(
        "select distinct object_names[cardinality(object_names)] from pg_depend d \
        join pg_extension e on e.oid = d.refobjid, \
        pg_identify_object_as_address(d.classid, d.objid, 0) \
        where d.deptype = 'e' and e.extname = {} and d.classid <> 'pg_cast'::regclass",
        literal(extension)
    );
    // That of a type has its schema.
    let bare = |[name]: [String; 1]| name.rsplit('.').next().unwrap_or(&name).replace('"', "");
    Ok(old.rows(&sql)?.into_iter().map(bare).filter(|name| !name.is_empty()).collect())
}

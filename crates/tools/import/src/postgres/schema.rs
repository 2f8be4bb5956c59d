//! Loads the schema in one transaction, each object under a savepoint, so that one run names every
//! refusal.
//!
//! Two things wait for the cutover. Checks that are `not valid` would reject old rows. Identity
//! columns that are `generated always` would reject the values of updates.

use std::collections::BTreeSet;

use clients::sql_connection::{SqlError, refusal};

use super::dump::{Definition, Dump};
use super::session::{Session, literal};
use super::state::State;
use super::{Sessions, catalog};
use crate::failure::{Failure, Result};
use crate::progress::{counted, say, warn};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// If nothing is refused.
    Commit,
    RollBack,
}

/// Returns the refusals.
pub(super) fn load(
    sessions: &mut Sessions,
    dump: &Dump,
    skipped: &[String],
    outcome: Outcome,
) -> Result<Vec<String>> {
    let Sessions { old, new } = sessions;
    let is_unknown = |title: &&String| dump.definitions.iter().all(|it| it.title != **title);
    let unknown = skipped.iter().filter(is_unknown);
    let mut refusals: Vec<_> = unknown.map(|it| format!("--skip {it:?} names no object")).collect();
    let skipped: BTreeSet<String> = skipped.iter().cloned().collect();
    new.execute(&dump.preamble)?;
    new.execute("set standard_conforming_strings = on; begin")?;
    State::create(new, &catalog::identity(old)?)?;
    let mut rows = Vec::new();
    for (definition, number) in dump.definitions.iter().zip(1..) {
        let Definition { title, sql } = definition;
        let is_skipped = skipped.contains(title);
        let is_postponed =
            !is_skipped && title.starts_with("CHECK CONSTRAINT ") && sql.contains(" NOT VALID;");
        if !is_skipped {
            let kept = if is_postponed { Outcome::RollBack } else { Outcome::Commit };
            let refusal = try_statements(new, title, sql, kept)?;
            refusals.extend(refusal.map(|why| format!("{title}: {why}")));
        }
        let postponed = if is_postponed { literal(sql) } else { "null".to_owned() };
        let (title, checksum) = (literal(title), checksum(definition));
        rows.push(format!("({number}, {title}, {checksum}, {is_skipped}, {postponed})"));
    }
    if !refusals.is_empty() || outcome == Outcome::RollBack {
        new.execute("rollback")?;
        return Ok(refusals);
    }
    for rows in rows.chunks(500) {
        new.execute(&format!("insert into quorate_import.definitions values {}", rows.join(", ")))?;
    }
    for change in catalog::identity_changes(old, "by default", &skipped)? {
        new.execute(&change)?;
    }
    new.execute("commit")?;
    say(format!("loaded the schema: {}", counted((rows.len() - skipped.len()) as u64, "object")));
    Ok(refusals)
}

/// Prints the warnings of the statements, and returns why they are refused.
fn try_statements(
    new: &mut Session,
    title: &str,
    sql: &str,
    kept: Outcome,
) -> Result<Option<String>> {
    new.execute("savepoint object")?;
    let tried = new.run(sql, &mut |message| {
        if message.kind == b'N'
            && let SqlError::Refused { message, .. } = refusal(&message.content)
        {
            warn(format!("{title}: {message}"));
        }
        Ok(())
    });
    let refusal = match tried {
        Ok(()) => None,
        Err(Failure::Doubtful(why)) => Some(why),
        Err(failure) => return Err(failure),
    };
    if refusal.is_some() || kept == Outcome::RollBack {
        new.execute("rollback to object")?;
    }
    new.execute("release object")?;
    Ok(refusal)
}

/// The settings between two objects depend on what follows.
fn checksum(definition: &Definition) -> u32 {
    let lines =
        definition.sql.lines().filter(|it| !it.is_empty() && !it.starts_with("SET default_"));
    lines.fold(0, |sum, line| crc32c::crc32c_append(sum, line.as_bytes()))
}

/// The titles of the objects that were created, changed or dropped since the schema was loaded.
pub(super) fn changes(new: &mut Session, dump: &Dump) -> Result<BTreeSet<String>> {
    let loaded = new.rows("select title, checksum from quorate_import.definitions")?;
    let loaded: BTreeSet<[String; 2]> = loaded.into_iter().collect();
    let now = dump.definitions.iter().map(|it| [it.title.clone(), checksum(it).to_string()]);
    Ok(loaded.symmetric_difference(&now.collect()).map(|[title, _]| title.clone()).collect())
}

/// The statements that complete the schema.
pub(super) fn postponed(sessions: &mut Sessions, state: &State) -> Result<Vec<String>> {
    let checks = "select postponed from quorate_import.definitions where postponed is not null";
    let mut statements = catalog::identity_changes(&mut sessions.old, "always", &state.skipped)?;
    statements.extend(sessions.new.rows::<1>(checks)?.into_iter().flatten());
    Ok(statements)
}

//! Sequences: clients at all members draw numbers from one, alter it and set it ahead.
//!
//! It is never set back. So no number may come twice, and each must be greater than all that were
//! acknowledged before its statement began. All clients rest at the same times, long enough for the
//! counter to be written back.

use super::connection::Connection;
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::Violation;
use determinism::{Instant, MILLISECOND, Rng, SECOND};
use sql::state;
use std::collections::BTreeSet;

const UNIQUE: &str = "a sequence gives no number twice";
const ORDERED: &str = "the numbers of a sequence follow real time";

/// Further than all clients count in a run.
const JUMP: i64 = 1_000_000_000;
/// Nanoseconds after which the clients rest again, and for how many at least.
const PERIOD: u64 = 6 * SECOND;
const REST: u64 = 1_500 * MILLISECOND;

/// What clients were told of the sequence.
#[derive(Default)]
pub(super) struct SequenceLedger {
    has_table: bool,
    given: BTreeSet<i64>,
    /// The greatest number that was given or set.
    reached: i64,
    /// A `setval` may still take effect. After a later one, that would set the sequence back.
    is_being_set: bool,
}

impl SequenceLedger {
    pub(super) fn reached(&self) -> i64 {
        self.reached
    }

    /// Judges the numbers of a statement that began when the sequence had reached `floor`.
    pub(super) fn note(&mut self, mut floor: i64, numbers: &[i64]) -> Result<(), Violation> {
        for &number in numbers {
            if !self.given.insert(number) {
                return Err(Violation {
                    invariant: UNIQUE,
                    detail: format!("{number} came again"),
                });
            }
            if number <= floor {
                let detail = format!("{number} came after {floor}");
                return Err(Violation { invariant: ORDERED, detail });
            }
            (floor, self.reached) = (number, self.reached.max(number));
        }
        Ok(())
    }
}

/// Nanoseconds until a client's next call.
pub(super) fn pause(now: Instant, rng: &mut Rng) -> u64 {
    match REST.checked_sub(now.0 % PERIOD) {
        Some(rest) => rest + rng.below(SECOND),
        None => rng.exponential(80 * MILLISECOND),
    }
}

/// Runs one statement on the sequence.
pub(super) async fn use_sequence(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    if !ledger.lock().sequence.has_table {
        match connection.query("create table tickets (id bigserial primary key)").await {
            Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
            _ => ledger.lock().sequence.has_table = true,
        }
    }
    let floor = ledger.lock().sequence.reached;
    let (rows, increment) = (1 + rng.below(12), 1 + rng.below(3));
    let statement = match rng.below(60) {
        0 => return set_ahead(connection, ledger).await,
        1 => format!("alter sequence tickets_id_seq increment by {increment}"),
        2..=5 => return check_last_value(connection, floor).await,
        6..=20 => format!("select nextval('tickets_id_seq') from generate_series(1, {rows})"),
        21..=35 => "insert into tickets default values returning id".to_owned(),
        _ => "select nextval('tickets_id_seq')".to_owned(),
    };
    let numbers = numbers_of(connection, &statement).await?;
    Ok(ledger.lock().sequence.note(floor, &numbers)?)
}

async fn numbers_of(connection: &mut Connection, statement: &str) -> Result<Vec<i64>, Stop> {
    match connection.query(statement).await {
        Ok(answer) => {
            Ok(answer.rows.iter().map(|row| row[0].parse().expect("it is a bigint")).collect())
        }
        Err(error) if error.code == state::UNIQUE_VIOLATION => {
            Err(Violation { invariant: UNIQUE, detail: error.message.clone() }.into())
        }
        Err(error) => Err(error.into()),
    }
}

async fn check_last_value(connection: &mut Connection, floor: i64) -> Result<(), Stop> {
    match numbers_of(connection, "select last_value from tickets_id_seq").await?[..] {
        [last] if last >= floor => Ok(()),
        ref other => {
            let detail = format!("last_value was {other:?} after {floor}");
            Err(Violation { invariant: ORDERED, detail }.into())
        }
    }
}

async fn set_ahead(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    let last = {
        let sequence = &mut ledger.lock().sequence;
        if std::mem::replace(&mut sequence.is_being_set, true) {
            return Ok(());
        }
        sequence.reached + JUMP
    };
    connection.query(&format!("select setval('tickets_id_seq', {last})")).await?;
    let sequence = &mut ledger.lock().sequence;
    (sequence.is_being_set, sequence.reached) = (false, sequence.reached.max(last));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_concurrent_statements_may_get_their_numbers_in_any_order() {
        let mut ledger = SequenceLedger::default();
        let mut broken =
            |floor, numbers: &[i64]| ledger.note(floor, numbers).err().map(|one| one.invariant);
        assert_eq!((broken(0, &[5, 6]), broken(0, &[1, 7])), (None, None));
        assert_eq!(broken(0, &[6]), Some(UNIQUE));
        assert_eq!(broken(7, &[4]), Some(ORDERED));
        assert_eq!(broken(7, &[9, 8]), Some(ORDERED));
    }
}

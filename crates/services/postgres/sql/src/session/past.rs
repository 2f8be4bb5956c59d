//! AS OF SYSTEM TIME: reads the time, and begins a read-only transaction there.
//!
//! The time is read without the binder, which would need a snapshot first. So it has few forms: a
//! timestamp, a negative interval, `now()` with an interval, or `follower_read_timestamp()`.
//! Not here: what such a transaction reads (`context::past`).

use sql_syntax::tree::{Expr, ExprKind, Literal, Special};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;
use sql_types::value::text_form::{input, to_text};

use super::Session;
use crate::outcome::{Result, refuse};
use crate::settings::HISTORY_RETENTION;
use crate::step::Need;

/// Microseconds from 1970 to 2000, where timestamps begin.
const EPOCH: i128 = 946_684_800_000_000;
/// What `follower_read_timestamp()` takes off the present. Followers seldom lag as much.
const FOLLOWER_LAG_MICROS: i128 = 2_000_000;
/// A time may be so much later than this node's clock, since another node may have told it.
const CLOCK_ERROR_MICROS: i128 = 500_000;

/// The values of a statement's parameters, and their types.
type Parameters<'a> = (&'a [Datum], &'a [DataType]);

/// In microseconds.
enum Time {
    Instant(i128),
    Interval(i128),
}

impl Session {
    /// For a query with the clause. It is a transaction of its own, or repeats that one's time.
    pub(super) fn begin_past_query(
        &mut self,
        time: &Expr,
        parameters: Parameters<'_>,
    ) -> Result<()> {
        let wall_ms = self.wall_ms_of(time, parameters)?;
        if self.context.past_wall_ms() == Some(wall_ms) {
            return Ok(());
        }
        let is_alone = self.block.as_ref().is_some_and(|it| !it.explicit && it.statements == 1);
        if !is_alone || self.is_one_of_several {
            let message = "a query with AS OF SYSTEM TIME must be a transaction of its own";
            let hint = "Use autocommit, or begin with SET TRANSACTION AS OF SYSTEM TIME.";
            return Err(Error::new(state::ACTIVE_TRANSACTION, message).hint(hint).into());
        }
        self.begin_past(wall_ms)
    }

    /// For BEGIN and SET TRANSACTION.
    pub(super) fn begin_past_block(&mut self, time: &Expr) -> Result<()> {
        let has_begun = self.explicit_block("SET TRANSACTION AS OF SYSTEM TIME")?.has_begun_work();
        if has_begun || self.context.has_writes() || self.context.past_wall_ms().is_some() {
            let message = "AS OF SYSTEM TIME must be set before any query";
            return refuse(state::ACTIVE_TRANSACTION, message);
        }
        let wall_ms = self.wall_ms_of(time, (&[], &[]))?;
        self.begin_past(wall_ms)
    }

    /// The next statement of a pipeline would otherwise read the past, without having asked for it.
    pub(super) fn refuse_after_past_query(&self) -> Result<()> {
        if self.context.past_wall_ms().is_some()
            && self.block.as_ref().is_some_and(|it| !it.explicit)
        {
            let message = "a query with AS OF SYSTEM TIME must be followed by Sync";
            return refuse(state::ACTIVE_TRANSACTION, message);
        }
        Ok(())
    }

    fn begin_past(&mut self, wall_ms: u64) -> Result<()> {
        // It stays for the next attempt, if the catalogs cannot be read yet.
        let answer = self.past_rows.as_deref().cloned().ok_or(Need::Past { wall_ms })?;
        let Some(rows) = answer? else {
            let message = "the time of AS OF SYSTEM TIME is too old";
            let hint = format!(
                "A database keeps its history for {HISTORY_RETENTION}, which is ten minutes by \
                 default. It has none from before its cluster was created, upgraded or restored."
            );
            return Err(Error::new(state::SNAPSHOT_TOO_OLD, message).hint(hint).into());
        };
        let needs_plain_plans = self.context.enter_past(rows, wall_ms)?;
        self.past_rows = None;
        if needs_plain_plans {
            let message =
                "a table's definition has changed since that time, so no indexes are used";
            self.context.notice("NOTICE", Error::new(state::SUCCESS, message));
            self.change_setting("quorate.plan", Some("plain".to_owned()), true)?;
        }
        Ok(())
    }

    fn wall_ms_of(&self, time: &Expr, parameters: Parameters<'_>) -> Result<u64> {
        let now = i128::from(self.context.transaction.start);
        let micros = match self.time_of(time, parameters)? {
            Time::Instant(micros) => micros,
            Time::Interval(micros) => now + micros,
        };
        if micros > now + CLOCK_ERROR_MICROS {
            let message = "the time of AS OF SYSTEM TIME lies in the future";
            return refuse(state::INVALID_PARAMETER_VALUE, message);
        }
        Ok(u64::try_from((micros + EPOCH) / 1000).unwrap_or(0))
    }

    fn time_of(&self, time: &Expr, parameters: Parameters<'_>) -> Result<Time> {
        let now = i128::from(self.context.transaction.start);
        let unknown = || {
            let message = "AS OF SYSTEM TIME takes a timestamp, a negative interval, now() with an \
                           interval, or follower_read_timestamp()";
            refuse(state::FEATURE_NOT_SUPPORTED, message)
        };
        match &time.kind {
            ExprKind::Literal(Literal::String(text)) => self.time_in(text),
            ExprKind::Parameter(number) => {
                let at = (*number as usize).wrapping_sub(1);
                match (parameters.0.get(at), parameters.1.get(at)) {
                    (Some(Datum::Interval(interval)), _) => Ok(Time::Interval(interval.length())),
                    (Some(Datum::Text(text)), _) => self.time_in(text),
                    (Some(Datum::Int(micros)), Some(kind)) if kind.oid == oid::TIMESTAMPTZ => {
                        Ok(Time::Instant(i128::from(*micros)))
                    }
                    // A time without a zone is one in the session's.
                    (Some(value @ Datum::Int(_)), Some(kind)) => {
                        self.time_in(&to_text(value, *kind, &self.context.forms()))
                    }
                    _ => unknown(),
                }
            }
            ExprKind::Cast { value, .. }
                if matches!(value.kind, ExprKind::Literal(_) | ExprKind::Parameter(_)) =>
            {
                self.time_of(value, parameters)
            }
            ExprKind::Special { function: Special::CurrentTimestamp(_), .. } => {
                Ok(Time::Instant(now))
            }
            ExprKind::Call(call) if call.arguments.is_empty() => match call.name.last() {
                "now" | "transaction_timestamp" => Ok(Time::Instant(now)),
                "follower_read_timestamp" => Ok(Time::Instant(now - FOLLOWER_LAG_MICROS)),
                _ => unknown(),
            },
            ExprKind::Binary { left, operator, right } => {
                match (
                    self.time_of(left, parameters)?,
                    &*operator.symbol,
                    self.time_of(right, parameters)?,
                ) {
                    (Time::Instant(at), "-", Time::Interval(by)) => Ok(Time::Instant(at - by)),
                    (Time::Instant(at), "+", Time::Interval(by)) => Ok(Time::Instant(at + by)),
                    _ => unknown(),
                }
            }
            _ => unknown(),
        }
    }

    fn time_in(&self, text: &str) -> Result<Time> {
        let read = |kind| input(text, DataType::plain(kind), &self.context.forms());
        // `2027-01-09` is an interval too, of years and months.
        match (read(oid::TIMESTAMPTZ), read(oid::INTERVAL)) {
            (Ok(micros), _) => Ok(Time::Instant(micros.as_int().unwrap_or_default().into())),
            (_, Ok(Datum::Interval(interval))) => Ok(Time::Interval(interval.length())),
            (Err(error), _) => Err(error.into()),
        }
    }
}

//! Turn: lets a session work until it needs something, and writes its answers for the client.
//!
//! It does no I/O, so it can run on any thread.

use crate::limits::OUTPUT_BYTES;
use crate::wire::backend::{self, Plain};
use bytes::BytesMut;
use sql::{Session, Step};
use sql_tasks::Turn;

/// `now` is in microseconds since 1970.
pub(crate) fn take(session: &mut Session, out: &mut BytesMut, now: i64) -> Turn {
    while out.len() < OUTPUT_BYTES {
        if let Some(turn) = put(session.next(now), out) {
            return turn;
        }
    }
    Turn::Output
}

/// Writes a step for the client. Returns why the turn ends, if the step ends it.
pub(crate) fn put(step: Step, out: &mut BytesMut) -> Option<Turn> {
    match step {
        Step::Need(need) => return Some(Turn::Need(need)),
        Step::Done => return Some(Turn::Done),
        Step::Failed(error) => return Some(Turn::Failed(error)),
        Step::Parsed => backend::put_plain(out, Plain::ParseComplete),
        Step::Bound => backend::put_plain(out, Plain::BindComplete),
        Step::Closed => backend::put_plain(out, Plain::CloseComplete),
        Step::Parameters(types) => backend::put_parameters(out, &types),
        Step::Columns(columns) => backend::put_columns(out, &columns),
        Step::NoColumns => backend::put_plain(out, Plain::NoData),
        Step::Row(row) => backend::put_row(out, &row),
        Step::FunctionResult(row) => backend::put_function_result(out, &row),
        Step::Notice(notice) => backend::put_notice(out, notice.severity, &notice.content),
        Step::Setting { name, value } => backend::put_setting(out, name, &value),
        Step::CopyIn { format, columns } => backend::put_copy(out, b'G', format, columns),
        Step::CopyOut { format, columns } => backend::put_copy(out, b'H', format, columns),
        Step::CopyData(data) => backend::put_copy_data(out, &data),
        Step::CopyDone => backend::put_plain(out, Plain::CopyDone),
        Step::Complete(tag) => backend::put_complete(out, &tag),
        Step::Empty => backend::put_plain(out, Plain::EmptyQuery),
        Step::Suspended => backend::put_plain(out, Plain::PortalSuspended),
    }
    None
}

//! Messages to clients, written behind one another into a buffer.

use bytes::{BufMut, BytesMut};
use sql::{ColumnDescription, DataRow, Error, Format, TransactionStatus};
use std::hash::Hasher;
use table_tasks::Notification;

/// How grave a message is. A fatal one ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Severity {
    Error,
    Fatal,
}

/// Writes a message: its type, its length, and what `write` adds.
fn put(out: &mut BytesMut, kind: u8, write: impl FnOnce(&mut BytesMut)) {
    let start = out.len() + 1;
    out.extend_from_slice(&[kind, 0, 0, 0, 0]);
    write(out);
    let length = u32::try_from(out.len() - start).expect("a message is smaller than 4 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

fn put_text(out: &mut BytesMut, text: &str) {
    // A zero byte would end the text early.
    text.as_bytes().split(|byte| *byte == 0).for_each(|part| out.extend_from_slice(part));
    out.put_u8(0);
}

fn put_count(out: &mut BytesMut, count: usize) {
    out.put_u16(u16::try_from(count).expect("statements have fewer columns and parameters"));
}

fn put_format(out: &mut BytesMut, format: Format) {
    out.put_u16(u16::from(format == Format::Binary));
}

pub(crate) fn put_authentication_ok(out: &mut BytesMut) {
    put(out, b'R', |out| out.put_u32(0));
}

/// The mechanisms of SASL that the client may choose from.
pub(crate) fn put_sasl_mechanisms(out: &mut BytesMut, mechanisms: &[&str]) {
    put(out, b'R', |out| {
        out.put_u32(10);
        mechanisms.iter().for_each(|mechanism| put_text(out, mechanism));
        out.put_u8(0);
    });
}

pub(crate) fn put_sasl_continue(out: &mut BytesMut, message: &str) {
    put(out, b'R', |out| {
        out.put_u32(11);
        out.put_slice(message.as_bytes());
    });
}

pub(crate) fn put_sasl_final(out: &mut BytesMut, message: &str) {
    put(out, b'R', |out| {
        out.put_u32(12);
        out.put_slice(message.as_bytes());
    });
}

/// Answers a client that asked for a newer minor version, or for unknown options.
pub(crate) fn put_negotiate_version(out: &mut BytesMut, unknown_options: &[String]) {
    put(out, b'v', |out| {
        out.put_u32(3 << 16);
        out.put_u32(u32::try_from(unknown_options.len()).expect("a packet is small"));
        unknown_options.iter().for_each(|option| put_text(out, option));
    });
}

pub(crate) fn put_setting(out: &mut BytesMut, name: &str, value: &str) {
    put(out, b'S', |out| {
        put_text(out, name);
        put_text(out, value);
    });
}

pub(crate) fn put_cancel_key(out: &mut BytesMut, process_id: i32, secret: [u8; 4]) {
    put(out, b'K', |out| {
        out.put_i32(process_id);
        out.put_slice(&secret);
    });
}

pub(crate) fn put_ready(out: &mut BytesMut, status: TransactionStatus) {
    put(out, b'Z', |out| {
        out.put_u8(match status {
            TransactionStatus::Idle => b'I',
            TransactionStatus::Open => b'T',
            TransactionStatus::Failed => b'E',
        });
    });
}

/// Messages without content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plain {
    ParseComplete = b'1' as isize,
    BindComplete = b'2' as isize,
    CloseComplete = b'3' as isize,
    NoData = b'n' as isize,
    PortalSuspended = b's' as isize,
    EmptyQuery = b'I' as isize,
    CopyDone = b'c' as isize,
}

pub(crate) fn put_plain(out: &mut BytesMut, message: Plain) {
    put(out, message as u8, |_| {});
}

pub(crate) fn put_parameters(out: &mut BytesMut, types: &[u32]) {
    put(out, b't', |out| {
        put_count(out, types.len());
        types.iter().for_each(|data_type| out.put_u32(*data_type));
    });
}

/// Hashes messages as far as clients depend on them. Which table a column is from does not count: a
/// table that a transaction creates has another number when the transaction is retried.
pub(crate) fn hash(mut messages: &[u8], hasher: &mut impl Hasher) {
    while let [kind, a, b, c, d, ..] = *messages {
        let length = 1 + u32::from_be_bytes([a, b, c, d]) as usize;
        let (message, rest) = messages.split_at(length.min(messages.len()));
        messages = rest;
        if kind != b'T' {
            hasher.write(message);
            continue;
        }
        let mut columns = message.get(7..).unwrap_or_default();
        while let Some(end) = columns.iter().position(|byte| *byte == 0) {
            let (name, column) = columns.split_at(end);
            hasher.write(name);
            // Table and place, then what describes the values.
            hasher.write(column.get(7..19).unwrap_or_default());
            columns = column.get(19..).unwrap_or_default();
        }
    }
}

pub(crate) fn put_columns(out: &mut BytesMut, columns: &[ColumnDescription]) {
    put(out, b'T', |out| {
        put_count(out, columns.len());
        for column in columns {
            put_text(out, &column.name);
            out.put_u32(column.table);
            out.put_i16(column.attribute);
            out.put_u32(column.type_oid);
            out.put_i16(column.type_size);
            out.put_i32(column.type_modifier);
            put_format(out, column.format);
        }
    });
}

pub(crate) fn put_row(out: &mut BytesMut, row: &DataRow) {
    put(out, b'D', |out| {
        let values = row.values();
        // A buffer that grows by itself takes up to twice as much.
        out.reserve(2 + 4 * values.len() + row.bytes());
        put_count(out, values.len());
        values.for_each(|value| put_value(out, value));
    });
}

/// FunctionCallResponse.
pub(crate) fn put_function_result(out: &mut BytesMut, row: &DataRow) {
    put(out, b'V', |out| put_value(out, row.values().next().flatten()));
}

fn put_value(out: &mut BytesMut, value: Option<&[u8]>) {
    match value {
        Some(value) => {
            out.put_i32(i32::try_from(value.len()).expect("a value is below 2 GiB"));
            out.put_slice(value);
        }
        None => out.put_i32(-1),
    }
}

/// Tells a session that listens what was sent.
pub(crate) fn put_notification(out: &mut BytesMut, notification: &Notification) {
    put(out, b'A', |out| {
        out.put_i32(notification.process_id);
        put_text(out, &notification.channel);
        put_text(out, &notification.payload);
    });
}

pub(crate) fn put_complete(out: &mut BytesMut, tag: &str) {
    put(out, b'C', |out| put_text(out, tag));
}

/// Begins a COPY: from the client (`G`) or to it (`H`).
pub(crate) fn put_copy(out: &mut BytesMut, kind: u8, format: Format, columns: usize) {
    put(out, kind, |out| {
        out.put_u8(u8::from(format == Format::Binary));
        put_count(out, columns);
        (0..columns).for_each(|_| put_format(out, format));
    });
}

pub(crate) fn put_copy_data(out: &mut BytesMut, data: &[u8]) {
    put(out, b'd', |out| out.put_slice(data));
}

/// XLogData. `now` is in microseconds since 2000.
pub(crate) fn put_change(out: &mut BytesMut, message: &sql_replication::Message, now: i64) {
    put(out, b'd', |out| {
        out.put_u8(b'w');
        out.put_u64(message.lsn.0);
        out.put_u64(message.lsn.0);
        out.put_i64(now);
        out.put_slice(&message.content);
    });
}

pub(crate) fn put_keepalive(
    out: &mut BytesMut,
    sent: sql_replication::Lsn,
    now: i64,
    wants_reply: bool,
) {
    put(out, b'd', |out| {
        out.put_u8(b'k');
        out.put_u64(sent.0);
        out.put_i64(now);
        out.put_u8(wants_reply.into());
    });
}

pub(crate) fn put_error(out: &mut BytesMut, severity: Severity, error: &Error) {
    let severity = match severity {
        Severity::Error => "ERROR",
        Severity::Fatal => "FATAL",
    };
    put(out, b'E', |out| put_fields(out, severity, error));
}

pub(crate) fn put_notice(out: &mut BytesMut, severity: &str, notice: &Error) {
    put(out, b'N', |out| put_fields(out, severity, notice));
}

fn put_fields(out: &mut BytesMut, severity: &str, error: &Error) {
    let mut field = |name: u8, value: Option<&str>| {
        if let Some(value) = value {
            out.put_u8(name);
            put_text(out, value);
        }
    };
    field(b'S', Some(severity));
    field(b'V', Some(severity));
    field(b'C', Some(error.code.0));
    field(b'M', Some(&error.message));
    field(b'D', error.detail.as_deref());
    field(b'H', error.hint.as_deref());
    field(b'W', error.context.as_deref());
    field(b'P', error.position.map(|position| position.to_string()).as_deref());
    field(b's', error.schema.as_deref());
    field(b't', error.table.as_deref());
    field(b'c', error.column.as_deref());
    field(b'd', error.data_type.as_deref());
    field(b'n', error.constraint.as_deref());
    field(b'R', error.routine);
    out.put_u8(0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql::state;

    #[test]
    fn messages_have_the_bytes_of_the_protocol() {
        let mut out = BytesMut::new();
        put_ready(&mut out, TransactionStatus::Failed);
        put_plain(&mut out, Plain::PortalSuspended);
        put_copy(&mut out, b'G', Format::Text, 2);
        put_parameters(&mut out, &[23]);
        let expected: &[&[u8]] = &[
            b"Z\0\0\0\x05E",
            b"s\0\0\0\x04",
            b"G\0\0\0\x0b\0\0\x02\0\0\0\0",
            b"t\0\0\0\x0a\0\x01\0\0\0\x17",
        ];
        assert_eq!(out[..], expected.concat());
    }

    #[test]
    fn a_text_with_a_zero_byte_stays_one_field() {
        let mut out = BytesMut::new();
        put_error(&mut out, Severity::Error, &Error::new(state::IO_ERROR, "a\0b"));
        assert!(out.ends_with(b"C58030\0Mab\0\0"), "{out:?}");
    }
}

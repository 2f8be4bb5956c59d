//! Writes answers in either version of the protocol.

use bytes::{BufMut, BytesMut};
use redis_commands::{Answer, float_text};

/// The version that a client has chosen by HELLO.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    #[default]
    Two,
    Three,
}

pub(crate) fn put(out: &mut BytesMut, answer: &Answer, protocol: Protocol) {
    let is_new = protocol == Protocol::Three;
    match answer {
        Answer::Status(text) => {
            out.put_u8(b'+');
            put_line(out, text);
        }
        Answer::Error(text) => {
            out.put_u8(b'-');
            put_line(out, text.as_bytes());
        }
        Answer::Integer(number) => {
            put_number(out, if *number < 0 { b":-" } else { b":" }, number.unsigned_abs());
        }
        Answer::Text(text) => put_text(out, text),
        Answer::Double(number) if is_new => {
            out.put_u8(b',');
            out.put_slice(float_text(*number).as_bytes());
            end_line(out);
        }
        Answer::Double(number) => put_text(out, float_text(*number).as_bytes()),
        Answer::Decimal(text) if is_new => {
            out.put_u8(b',');
            put_line(out, text);
        }
        Answer::Decimal(text) => put_text(out, text),
        Answer::Null | Answer::NullList if is_new => out.put_slice(b"_\r\n"),
        // The router follows it, so no client should get it.
        Answer::Moved(_) => out.put_slice(b"-ERR the slot has moved\r\n"),
        Answer::Null => out.put_slice(b"$-1\r\n"),
        Answer::NullList => out.put_slice(b"*-1\r\n"),
        Answer::List(items) => put_list(out, (b'*', items.len()), items, protocol),
        Answer::Map(items) if is_new => put_list(out, (b'%', items.len() / 2), items, protocol),
        Answer::Set(items) if is_new => put_list(out, (b'~', items.len()), items, protocol),
        Answer::Table(items) if is_new => {
            put_list(out, (b'%', items.len() / 2), items, protocol);
        }
        Answer::Pairs(items) if is_new => put_pairs(out, items, protocol),
        Answer::Table(items) => put_pairs(out, items, protocol),
        Answer::Map(items) | Answer::Set(items) | Answer::Pairs(items) => {
            put_list(out, (b'*', items.len()), items, protocol);
        }
    }
}

fn put_pairs(out: &mut BytesMut, items: &[Answer], protocol: Protocol) {
    put_head(out, b'*', items.len() / 2);
    for pair in items.as_chunks::<2>().0 {
        put_list(out, (b'*', 2), pair, protocol);
    }
}

/// Writes what no request has asked for.
pub(crate) fn put_push(out: &mut BytesMut, items: &[Answer], protocol: Protocol) {
    let kind = if protocol == Protocol::Three { b'>' } else { b'*' };
    put_list(out, (kind, items.len()), items, protocol);
}

fn put_list(out: &mut BytesMut, (kind, length): (u8, usize), items: &[Answer], to: Protocol) {
    put_head(out, kind, length);
    items.iter().for_each(|item| put(out, item, to));
}

fn put_head(out: &mut BytesMut, kind: u8, length: usize) {
    put_number(out, &[kind], length as u64);
}

/// Most answers have a number, and `write!` takes longer than all the rest of them.
fn put_number(out: &mut BytesMut, before: &[u8], mut number: u64) {
    // Room for the type, a sign, 20 digits and the end of the line.
    let mut line = *b"                      \r\n";
    let mut first = line.len() - 2;
    loop {
        first -= 1;
        line[first] = b'0' + (number % 10) as u8;
        number /= 10;
        if number == 0 {
            break;
        }
    }
    line[first - before.len()..first].copy_from_slice(before);
    out.extend_from_slice(&line[first - before.len()..]);
}

fn put_text(out: &mut BytesMut, text: &[u8]) {
    put_head(out, b'$', text.len());
    out.put_slice(text);
    end_line(out);
}

/// An end of line within would end the answer.
fn put_line(out: &mut BytesMut, text: &[u8]) {
    let first = out.len();
    out.extend_from_slice(text);
    out[first..].iter_mut().for_each(|byte| *byte = (*byte).max(b' '));
    end_line(out);
}

fn end_line(out: &mut BytesMut) {
    out.put_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(answer: &Answer, protocol: Protocol) -> String {
        let mut out = BytesMut::new();
        put(&mut out, answer, protocol);
        String::from_utf8(out.to_vec()).expect("it is text")
    }

    #[test]
    fn both_versions_say_the_same_in_their_own_words() {
        let text = |text: &'static str| Answer::Text(text.into());
        let answer = Answer::List(vec![
            Answer::Map(vec![text("a"), Answer::Integer(1)]),
            Answer::Set(vec![text("b")]),
            Answer::Pairs(vec![text("c"), Answer::Double(1.5)]),
            Answer::Null,
            Answer::NullList,
            Answer::Error("ERR a\r\nb".to_owned()),
            Answer::Status("c\r\n:1".into()),
        ]);
        let old = "*7\r\n*2\r\n$1\r\na\r\n:1\r\n*1\r\n$1\r\nb\r\n*2\r\n$1\r\nc\r\n$3\r\n1.5\r\n\
                   $-1\r\n*-1\r\n-ERR a  b\r\n+c  :1\r\n";
        assert_eq!(written(&answer, Protocol::Two), old);
        let new = "*7\r\n%1\r\n$1\r\na\r\n:1\r\n~1\r\n$1\r\nb\r\n*1\r\n*2\r\n$1\r\nc\r\n,1.5\r\n\
                   _\r\n_\r\n-ERR a  b\r\n+c  :1\r\n";
        assert_eq!(written(&answer, Protocol::Three), new);
    }

    #[test]
    fn numbers_of_every_length_are_written() {
        for number in [i64::MIN, -10, -1, 0, 9, 10, i64::MAX] {
            assert_eq!(written(&Answer::Integer(number), Protocol::Two), format!(":{number}\r\n"));
        }
    }
}

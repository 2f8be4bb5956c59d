//! Records of topics as lines: key, tab, value, escaped as in the text format of COPY.

use std::io::{self, BufWriter, Write};

use data_encoding::HEXLOWER;

use crate::limits::CHUNK_BYTES;

const NULL: &[u8] = b"\\N";

/// Writes records as lines, through a buffer.
pub struct RecordWriter<'a>(BufWriter<&'a mut dyn Write>);

impl<'a> RecordWriter<'a> {
    pub fn new(out: &'a mut dyn Write) -> RecordWriter<'a> {
        RecordWriter(BufWriter::with_capacity(CHUNK_BYTES, out))
    }

    pub fn write(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) -> io::Result<()> {
        write_record(key, value, &mut self.0)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// The keys and the values of lines, as two literals of SQL's `bytea[]` without their quotes.
/// `lines` ends with a newline.
pub fn bytea_arrays(lines: &[u8]) -> (String, String) {
    let element = |field: Option<Vec<u8>>| match field {
        Some(bytes) => format!("\"\\\\x{}\"", HEXLOWER.encode(&bytes)),
        None => "NULL".to_owned(),
    };
    let records = lines[..lines.len() - 1].split(|byte| *byte == b'\n').map(read_record);
    let (keys, values): (Vec<String>, Vec<String>) =
        records.map(|record| (element(record.key), element(record.value))).unzip();
    (format!("{{{}}}", keys.join(",")), format!("{{{}}}", values.join(",")))
}

#[derive(Debug, PartialEq, Eq)]
struct Record {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

fn write_record(key: Option<&[u8]>, value: Option<&[u8]>, out: &mut impl Write) -> io::Result<()> {
    for (field, end) in [(key, b"\t"), (value, b"\n")] {
        let mut rest = field.unwrap_or_default();
        while let Some(at) = rest.iter().position(|byte| b"\\\t\n\r".contains(byte)) {
            let letter = match rest[at] {
                b'\t' => b't',
                b'\n' => b'n',
                b'\r' => b'r',
                other => other,
            };
            out.write_all(&rest[..at])?;
            out.write_all(&[b'\\', letter])?;
            rest = &rest[at + 1..];
        }
        out.write_all(if field.is_some() { rest } else { NULL })?;
        out.write_all(end)?;
    }
    Ok(())
}

/// A line without a tab is a value without a key. Further tabs belong to the value.
fn read_record(line: &[u8]) -> Record {
    match line.iter().position(|byte| *byte == b'\t') {
        Some(tab) => Record { key: unescape(&line[..tab]), value: unescape(&line[tab + 1..]) },
        None => Record { key: None, value: unescape(line) },
    }
}

/// A backslash before any other byte stays, so `\"` and `\u00e9` in JSON survive.
fn unescape(mut field: &[u8]) -> Option<Vec<u8>> {
    if field == NULL {
        return None;
    }
    let mut bytes = Vec::with_capacity(field.len());
    loop {
        let (byte, rest) = match field {
            [] => return Some(bytes),
            [b'\\', b'\\', rest @ ..] => (b'\\', rest),
            [b'\\', b't', rest @ ..] => (b'\t', rest),
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [b'\\', b'r', rest @ ..] => (b'\r', rest),
            [byte, rest @ ..] => (*byte, rest),
        };
        bytes.push(byte);
        field = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_become_arrays_of_keys_and_values() {
        let (keys, values) = bytea_arrays(b"k\tv\nw\n");
        assert_eq!((&*keys, &*values), (r#"{"\\x6b",NULL}"#, r#"{"\\x76","\\x77"}"#));
    }

    #[test]
    fn any_record_survives_as_one_line() {
        let fields = [None, Some(Vec::new()), Some(NULL.to_vec()), Some((0..=255).collect())];
        for (key, value) in fields.iter().flat_map(|key| fields.iter().map(move |it| (key, it))) {
            let mut line = Vec::new();
            write_record(key.as_deref(), value.as_deref(), &mut line).unwrap();
            assert_eq!(line.iter().position(|byte| *byte == b'\n'), Some(line.len() - 1));
            let record = Record { key: key.clone(), value: value.clone() };
            assert_eq!(read_record(&line[..line.len() - 1]), record);
        }
    }
}

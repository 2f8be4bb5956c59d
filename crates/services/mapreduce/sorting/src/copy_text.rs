//! Records of topics as lines: key, tab, value, escaped as in the text format of COPY.

use std::io::{self, Write};

const NULL: &[u8] = b"\\N";

#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
}

pub fn write_record(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    out: &mut impl Write,
) -> io::Result<()> {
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
pub fn read_record(line: &[u8]) -> Record {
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

//! Forms: a body of `multipart/form-data` (RFC 7578), read while it streams.
//!
//! As at S3, the field `file` is the last one that counts. The fields before it are kept, and its
//! own bytes are passed on.

use crate::limits::FORM_FIELDS_BYTES_MAX;
use crate::refusal::{Refusal, Result, refuse};
use bytes::{Buf, Bytes, BytesMut};
use memchr::memmem::find;
use s3_files::limits::NAME_BYTES_MAX;
use std::collections::BTreeMap;

/// RFC 2046, section 5.1.1.
const BOUNDARY_BYTES_MAX: usize = 70;

/// By their names in lower case.
pub(crate) type Fields = BTreeMap<String, String>;

pub(crate) struct FormReader {
    /// A line break, two hyphens and the boundary.
    delimiter: Vec<u8>,
    buffer: BytesMut,
    /// Bytes of the body that were fed.
    fed: u64,
    fields: Fields,
}

impl FormReader {
    pub(crate) fn new(content_type: &str) -> Result<FormReader> {
        let is_form = content_type.to_ascii_lowercase().starts_with("multipart/form-data");
        let boundary = parameter(content_type, "boundary")
            .filter(|boundary| is_form && (1..=BOUNDARY_BYTES_MAX).contains(&boundary.len()));
        let boundary = boundary
            .ok_or_else(|| malformed("its type must be multipart/form-data, with a boundary"))?;
        let delimiter = format!("\r\n--{boundary}").into_bytes();
        // The first delimiter needs no line break before it.
        Ok(FormReader { delimiter, buffer: "\r\n".into(), fed: 0, fields: Fields::new() })
    }

    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        self.fed += bytes.len() as u64;
        self.buffer.extend_from_slice(bytes);
    }

    /// The fields before the file, with the file's name for `${filename}`. `None`: feed more.
    pub(crate) fn fields(&mut self) -> Result<Option<Fields>> {
        let filename = self.read_to_file()?;
        let read = if filename.is_some() { self.consumed() } else { self.fed };
        if read > FORM_FIELDS_BYTES_MAX {
            let text = format!("a form has at most {FORM_FIELDS_BYTES_MAX} bytes before its file");
            return refuse("MaxPostPreDataLengthExceededError", text);
        }
        let Some(path) = filename else { return Ok(None) };
        // Some browsers send the whole path.
        let filename = path.rsplit(['/', '\\']).next().unwrap_or_default();
        if filename.len() > NAME_BYTES_MAX {
            return refuse("KeyTooLongError", format!("a name has at most {NAME_BYTES_MAX} bytes"));
        }
        let uses: usize = self.fields.values().map(|it| it.matches("${filename}").count()).sum();
        if (uses * filename.len()) as u64 > FORM_FIELDS_BYTES_MAX {
            let why = "the form repeats ${filename} too often";
            return refuse("MaxPostPreDataLengthExceededError", why);
        }
        let mut fields = std::mem::take(&mut self.fields);
        fields.values_mut().for_each(|value| *value = value.replace("${filename}", filename));
        Ok(Some(fields))
    }

    /// Right after [`FormReader::fields`]: the most bytes that the file can have in such a body.
    pub(crate) fn file_bytes_max(&self, body_bytes: u64) -> u64 {
        body_bytes.saturating_sub(self.consumed() + self.delimiter.len() as u64)
    }

    /// The bytes of the file that were fed, and whether they are its last.
    pub(crate) fn file_bytes(&mut self) -> (Bytes, bool) {
        let end = find(&self.buffer, &self.delimiter);
        // The rest may be the beginning of a delimiter.
        let certain = self.buffer.len().saturating_sub(self.delimiter.len() - 1);
        (self.buffer.split_to(end.unwrap_or(certain)).freeze(), end.is_some())
    }

    fn consumed(&self) -> u64 {
        self.fed.saturating_sub(self.buffer.len() as u64)
    }

    /// Takes each complete field. Returns the file's name once its bytes are next.
    fn read_to_file(&mut self) -> Result<Option<String>> {
        loop {
            let Some(begin) = find(&self.buffer, &self.delimiter) else { return Ok(None) };
            let part = &self.buffer[begin + self.delimiter.len()..];
            if part.starts_with(b"--") {
                return refuse("InvalidArgument", "the form lacks the field file");
            }
            let Some(head_end) = find(part, b"\r\n\r\n") else { return Ok(None) };
            let (name, filename) = disposition(&part[..head_end])?;
            let rest = &part[head_end + 4..];
            let head_bytes = self.buffer.len() - rest.len();
            if name == "file" {
                self.buffer.advance(head_bytes);
                return Ok(Some(filename));
            }
            let Some(length) = find(rest, &self.delimiter) else { return Ok(None) };
            let value = String::from_utf8(rest[..length].to_vec());
            let value = value.map_err(|_| malformed(&format!("{name:.100} is not UTF-8")))?;
            if self.fields.contains_key(&name) {
                return refuse("InvalidArgument", format!("the field {name:.100} is repeated"));
            }
            self.fields.insert(name, value);
            self.buffer.advance(head_bytes + length);
        }
    }
}

/// The name of a part's field in lower case, and that of its file.
fn disposition(head: &[u8]) -> Result<(String, String)> {
    let head = String::from_utf8_lossy(head);
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let found = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-disposition"));
    let value = found.map(|(_, value)| value).unwrap_or_default();
    let name = parameter(value, "name").ok_or_else(|| malformed("a part has no name"))?;
    Ok((name.to_ascii_lowercase(), parameter(value, "filename").unwrap_or_default().to_owned()))
}

/// From `text; a=b; c="d;e"`. Browsers escape a quote as `%22`, and a backslash not at all.
fn parameter<'a>(header: &'a str, wanted: &str) -> Option<&'a str> {
    let mut rest = header;
    loop {
        let (name, after) = rest.split_once(';')?.1.split_once('=')?;
        let value;
        (value, rest) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => after.split_at(after.find(';').unwrap_or(after.len())),
        };
        if name.trim().eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
    }
}

pub(crate) fn malformed(why: &str) -> Refusal {
    Refusal::new("MalformedPOSTRequest", format!("the form cannot be read: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(name: &str, more: &str, value: &str) -> String {
        format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"{more}\r\n\r\n{value}\r\n")
    }

    /// Feeds the body in pieces of one length. Returns the fields and the file.
    fn read(body: &str, length: usize) -> Result<(Fields, Vec<u8>)> {
        let mut reader = FormReader::new("multipart/form-data; charset=utf-8; boundary=\"cut\"")?;
        let mut pieces = body.as_bytes().chunks(length);
        let mut feed = |reader: &mut FormReader| {
            pieces.next().map(|piece| reader.feed(piece)).ok_or_else(|| malformed("it ends"))
        };
        let fields = loop {
            match reader.fields()? {
                Some(fields) => break fields,
                None => feed(&mut reader)?,
            }
        };
        let (most, mut file) = (reader.file_bytes_max(body.len() as u64), Vec::new());
        loop {
            let (bytes, is_last) = reader.file_bytes();
            file.extend(bytes);
            if is_last {
                assert!(file.len() as u64 <= most);
                return Ok((fields, file));
            }
            feed(&mut reader)?;
        }
    }

    #[test]
    fn a_form_reads_the_same_however_it_is_cut() {
        for (file, end) in [("", "--cut"), ("a\r\n--cu\r\n\r\n--", "--cut\r\nlater\r\n--cut--\r\n")]
        {
            let named = "; filename=\"C:\\dir\\a;name=é.txt\"\r\nContent-Type: text/plain";
            let parts =
                [part("Key", "", "up/${filename}"), part("a", "", ""), part("file", named, file)];
            let body = format!("preamble\r\n{}{end}", parts.concat());
            let fields = [("key", "up/a;name=é.txt"), ("a", "")].map(|(k, v)| (k.into(), v.into()));
            for length in 1..=body.len() {
                assert_eq!(
                    read(&body, length),
                    Ok((fields.clone().into(), file.into())),
                    "{length}"
                );
            }
        }
    }

    #[test]
    fn a_file_name_cannot_expand_the_fields_beyond_their_limit() {
        let named = format!("; filename=\"{}\"", "n".repeat(1000));
        let parts = [part("a", "", &"${filename}".repeat(100)), part("file", &named, "")];
        let refusal = read(&format!("{}--cut", parts.concat()), 64).expect_err("it is too long");
        assert_eq!(refusal.code, "MaxPostPreDataLengthExceededError");
    }

    #[test]
    fn a_form_that_is_incomplete_ambiguous_or_too_long_is_refused() {
        let (key, file) = (part("key", "", "a"), part("file", "", "bytes"));
        let long = part("a", "", &"x".repeat(FORM_FIELDS_BYTES_MAX as usize));
        for (body, code) in [
            (format!("{key}{file}"), "MalformedPOSTRequest"),
            (format!("{key}--cut--"), "InvalidArgument"),
            (format!("{key}{}{file}--cut--", part("KEY", "", "b")), "InvalidArgument"),
            (format!("{long}{file}--cut--"), "MaxPostPreDataLengthExceededError"),
        ] {
            for length in [100, body.len()] {
                assert_eq!(read(&body, length).map_err(|refusal| refusal.code), Err(code));
            }
        }
    }
}

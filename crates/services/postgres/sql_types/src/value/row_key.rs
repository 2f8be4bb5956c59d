//! Row keys: the type `tid`, whose values say where a row is.
//!
//! PostgreSQL shows block and place, `(12,3)`. Rows have keys here, shown by their digits.

use super::datum::Datum;
use super::text_form::read_hex;

pub(super) fn read_text(text: &str) -> Option<Datum> {
    let digits = text.trim().strip_prefix('(')?.strip_suffix(')')?;
    Some(Datum::Bytes(read_hex(digits).ok()?.into()))
}

pub(super) fn write_text(key: &[u8], out: &mut Vec<u8>) {
    out.push(b'(');
    super::text_form::write_hex(key, out);
    out.push(b')');
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn keys_are_read_as_they_are_shown() {
        let mut shown = Vec::new();
        write_text(&[0, 0x1f, 0xa0], &mut shown);
        assert_eq!(shown, b"(001fa0)");
        assert_eq!(read_text("(001fa0)"), Some(Datum::Bytes(Arc::from([0, 0x1f, 0xa0]))));
        assert_eq!(read_text("(0,1)"), None);
    }
}

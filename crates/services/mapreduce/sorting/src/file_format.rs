//! Tells from a file's first bytes how it is compressed, and refuses formats that have no lines.
//!
//! Invariant: no signature matches plain text. A name counts only for formats without a signature,
//! and only if the bytes are no text. Not here: decoding (`decompression`).

use std::io;

use serde::{Deserialize, Serialize};

use crate::permanent;

/// So many first bytes decide.
pub const HEAD_BYTES: usize = 64;

const SIGNATURES: [(&[u8], Compression); 5] = [
    (b"\x1f\x8b\x08", Compression::Gzip),
    (b"\x28\xb5\x2f\xfd", Compression::Zstd),
    (b"\xfd7zXZ\0", Compression::Xz),
    (b"\x04\x22\x4d\x18", Compression::Lz4),
    (b"\xff\x06\0\0sNaPpY", Compression::Snappy),
];

const REFUSED_SIGNATURES: [(&[u8], &str); 15] = [
    (b"PK\x03\x04", "zip"),
    (b"PK\x05\x06", "zip"),
    (b"7z\xbc\xaf\x27\x1c", "7z"),
    (b"Rar!\x1a\x07", "RAR"),
    (b"\x1f\x9d", "compress (.Z)"),
    (b"\x89LZO\0", "lzop"),
    (b"LZIP\x01", "lzip"),
    (b"\x5d\0\0", "LZMA"),
    (b"\x02\x21\x4c\x18", "legacy LZ4"),
    (b"LZ4Block", "lz4-java"),
    (b"\x82SNAPPY\0", "snappy-java"),
    (b"\xff\x06\0\0S2sTwO", "S2"),
    (b"PAR1\x15", "Parquet"),
    (b"Obj\x01", "Avro"),
    (b"SEQ\x06", "SequenceFile"),
];

const REFUSED_EXTENSIONS: [(&str, &str); 8] = [
    (".br", "Brotli"),
    (".deflate", "zlib"),
    (".zz", "zlib"),
    (".lzma", "LZMA"),
    (".lzo_deflate", "LZO"),
    (".lz4", "Hadoop LZ4"),
    (".snappy", "raw Snappy"),
    (".orc", "ORC"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    Gzip,
    Zstd,
    Bzip2,
    Xz,
    /// The frame formats of these two.
    Lz4,
    Snappy,
    /// The blocks of Hadoop's `SnappyCodec`.
    HadoopSnappy,
}

/// `head` has the first [`HEAD_BYTES`] of the file, or all of a shorter one.
pub fn compression(name: &[u8], head: &[u8]) -> io::Result<Option<Compression>> {
    let signed = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
    match (signed, head) {
        (Some((_, compression)), _) => return Ok(Some(*compression)),
        // A skippable frame.
        (_, [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]) => return Ok(Some(Compression::Zstd)),
        // The first block, or the end of an empty stream.
        (_, [b'B', b'Z', b'h', b'1'..=b'9', rest @ ..])
            if rest.starts_with(b"1AY&SY") || rest.starts_with(b"\x17rE8P\x90") =>
        {
            return Ok(Some(Compression::Bzip2));
        }
        _ if is_text(head) => return Ok(None),
        // The length of a block, which is far below 16 MiB.
        (_, [0, ..]) if name.ends_with(b".snappy") => return Ok(Some(Compression::HadoopSnappy)),
        _ => {}
    }
    let signed = REFUSED_SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
    let named = REFUSED_EXTENSIONS.iter().find(|(end, _)| name.ends_with(end.as_bytes()));
    match signed.map(|(_, format)| format).or(named.map(|(_, format)| format)) {
        Some(format) => Err(permanent(format!(
            "it has the format {format}, which jobs cannot read: convert it to text, plain or \
             compressed with gzip, bzip2, zstd, xz, lz4 or snappy"
        ))),
        None => Ok(None),
    }
}

/// UTF-8 without the control characters that text lacks. Its last character may be cut.
fn is_text(head: &[u8]) -> bool {
    let is_utf8 = str::from_utf8(head).err().is_none_or(|error| error.error_len().is_none());
    is_utf8 && head.iter().all(|byte| *byte >= b' ' || b"\t\n\r\x0c\x1b".contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_text_whatever_it_begins_with_or_is_called() {
        for head in ["", "BZh9 is no block", "PAR1,x", "LZ4Block\n", "ORC", "SEQ\t1", "não"] {
            for name in ["a", "a.bz2", "a.br", "a.snappy", "a.orc"] {
                assert_eq!(compression(name.as_bytes(), head.as_bytes()).unwrap(), None);
            }
        }
        assert_eq!(compression(b"latin.txt", b"n\xe3o\0").unwrap(), None);
    }

    #[test]
    fn a_format_that_cannot_be_read_is_named() {
        for (name, head, format) in [
            ("a", &b"PK\x03\x04\x14\0"[..], "zip"),
            ("part.snappy.parquet", b"PAR1\x15\x04", "Parquet"),
            ("a.br", b"\x8b\x01\x80one", "Brotli"),
            ("a.snappy", b"\x04\x08\x01one", "raw Snappy"),
        ] {
            let said = compression(name.as_bytes(), head).unwrap_err().to_string();
            assert!(said.contains(&format!("the format {format},")), "{said}");
        }
    }
}

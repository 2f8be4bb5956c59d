//! The option ENCODING of COPY: converts lines between UTF-8 and the encoding of a file.
//!
//! LATIN1 and WIN1252 are converted. In any other encoding only ASCII passes, which all of
//! PostgreSQL's encodings share. The binary format has the client's encoding, as in PostgreSQL.

use std::borrow::Cow;

use bytes::Bytes;
use sql_syntax::session::CopyOptions;
use sql_types::error::{Error, state};

/// The bytes 0x80 to 0x9f of WIN1252, in which it differs from LATIN1. NUL marks unused ones.
const WINDOWS: [char; 32] = [
    '€', '\0', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\0', 'Ž', '\0', '\0', '‘',
    '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\0', 'ž', 'Ÿ',
];

pub(super) enum Encoding {
    Utf8,
    Latin1,
    Win1252,
    Other(String),
}

impl Encoding {
    pub(super) fn of(options: &CopyOptions) -> Self {
        let Some(name) = &options.encoding else { return Self::Utf8 };
        let plain: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
        match plain.to_ascii_lowercase().as_str() {
            "utf8" | "unicode" | "sqlascii" => Self::Utf8,
            "latin1" | "iso88591" => Self::Latin1,
            "win1252" | "windows1252" => Self::Win1252,
            _ => Self::Other(name.clone()),
        }
    }

    /// A part of a file as UTF-8. It may end anywhere, since each byte is converted alone.
    pub(super) fn decode<'a>(&self, data: &'a [u8]) -> Result<Cow<'a, [u8]>, Error> {
        if matches!(self, Self::Utf8) || data.is_ascii() {
            return Ok(Cow::Borrowed(data));
        }
        let letter = |&byte: &u8| {
            self.letter(byte).ok_or_else(|| self.untranslatable(&format!("byte {byte:#04x}")))
        };
        let text = data.iter().map(letter).collect::<Result<String, Error>>()?;
        Ok(Cow::Owned(text.into_bytes()))
    }

    /// A line of UTF-8 as the file has it.
    pub(super) fn encode(&self, line: Bytes) -> Result<Bytes, Error> {
        if matches!(self, Self::Utf8) || line.is_ascii() {
            return Ok(line);
        }
        let byte = |letter: char| {
            let mut candidates = u8::try_from(letter).into_iter().chain(0x80..0xa0);
            let found = candidates.find(|&byte| self.letter(byte) == Some(letter));
            found.ok_or_else(|| self.untranslatable(&format!("character \"{letter}\"")))
        };
        String::from_utf8_lossy(&line).chars().map(byte).collect()
    }

    fn letter(&self, byte: u8) -> Option<char> {
        match (self, byte) {
            (Self::Win1252, 0x80..0xa0) => {
                Some(WINDOWS[usize::from(byte - 0x80)]).filter(|letter| *letter != '\0')
            }
            (Self::Utf8 | Self::Other(_), 0x80..) => None,
            _ => Some(char::from(byte)),
        }
    }

    fn untranslatable(&self, what: &str) -> Error {
        let name = match self {
            Self::Utf8 => "UTF8",
            Self::Latin1 => "LATIN1",
            Self::Win1252 => "WIN1252",
            Self::Other(name) => {
                return Error::unsupported(format!("COPY of {what} in the encoding \"{name}\""))
                    .hint("COPY converts LATIN1 and WIN1252. Convert other files to UTF8.");
            }
        };
        Error::new(state::UNTRANSLATABLE, format!("encoding \"{name}\" has no {what}"))
    }
}

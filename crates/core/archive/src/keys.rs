//! The keys of an archive. The first one writes, and all read. They never enter the log.

use crate::Error;
use data_encoding::HEXLOWER_PERMISSIVE;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use std::fmt;

/// The id of the key `none`, which encrypts nothing.
pub(crate) const NO_KEY: u64 = 0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) id: u64,
    pub(crate) secret: Option<[u8; 32]>,
}

impl Key {
    const NONE: Key = Key { id: NO_KEY, secret: None };

    fn of(secret: [u8; 32]) -> Key {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), b"archive key id");
        let id = u64::from_be_bytes(*tag.as_ref().first_chunk().expect("SHA-256 has 32 bytes"));
        Key { id: id.max(NO_KEY + 1), secret: Some(secret) }
    }

    /// For [`Keys::hide`]. `None` for the key `none`.
    fn for_notes(self) -> Option<LessSafeKey> {
        let derived =
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.secret?), b"archive note");
        let key = UnboundKey::new(&CHACHA20_POLY1305, derived.as_ref());
        Some(LessSafeKey::new(key.expect("SHA-256 has 32 bytes")))
    }
}

/// Invariant: there is at least one.
#[derive(Clone, PartialEq, Eq)]
pub struct Keys(Vec<Key>);

impl Keys {
    /// For an archive that is not encrypted.
    #[must_use]
    pub fn none() -> Keys {
        Keys(vec![Key::NONE])
    }

    /// The content of a key file with this random secret.
    #[must_use]
    pub fn file_with(secret: [u8; 32]) -> String {
        let (id, secret) = (Key::of(secret).id, HEXLOWER_PERMISSIVE.encode(&secret));
        format!("# Quorate archive key {id:016x}\n{secret}\n")
    }

    /// Reads a key file: one key or `none` on each line, and comments after `#`.
    pub fn parse(text: &str) -> Result<Keys, Error> {
        let mut keys = Vec::new();
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
            match line.split('#').next().unwrap_or_default().trim() {
                "" => {}
                "none" => keys.push(Key::NONE),
                digits => {
                    let secret = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).unwrap_or_default();
                    keys.push(Key::of(secret.try_into().map_err(|_| {
                        Error::Failed(format!("line {number} is not 64 hexadecimal digits"))
                    })?));
                }
            }
        }
        if keys.is_empty() {
            Err(Error::Failed("it has no key".to_owned()))
        } else {
            Ok(Keys(keys))
        }
    }

    /// Encrypts a short note, so that anyone may pass it on to a holder of the key. `nonce` has to
    /// be random. The key `none` only encodes it.
    #[must_use]
    pub fn hide(&self, note: &str, nonce: [u8; NONCE_LEN]) -> String {
        let (key, mut bytes) = (self.writing(), note.as_bytes().to_vec());
        if let Some(key) = key.for_notes() {
            key.seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::empty(),
                &mut bytes,
            )
            .expect("a note is short");
        }
        HEXLOWER_PERMISSIVE.encode(&[&key.id.to_be_bytes()[..], &nonce, &bytes].concat())
    }

    /// The note that [`Keys::hide`] was given. `None` without its key, or if it was changed.
    #[must_use]
    pub fn reveal(&self, hidden: &str) -> Option<String> {
        let mut bytes = HEXLOWER_PERMISSIVE.decode(hidden.as_bytes()).ok()?;
        let (id, rest) = bytes.split_first_chunk_mut()?;
        let (nonce, note) = rest.split_first_chunk_mut()?;
        let note = match u64::from_be_bytes(*id) {
            NO_KEY => note,
            id => {
                let nonce = Nonce::assume_unique_for_key(*nonce);
                self.find(id)?.for_notes()?.open_in_place(nonce, Aad::empty(), note).ok()?
            }
        };
        String::from_utf8(note.to_vec()).ok()
    }

    pub(crate) fn writing(&self) -> Key {
        self.0[0]
    }

    pub(crate) fn find(&self, id: u64) -> Option<Key> {
        self.0.iter().copied().find(|key| key.id == id)
    }

    pub(crate) fn only(&self, id: u64) -> Option<Keys> {
        self.find(id).map(|key| Keys(vec![key]))
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.0.iter().map(|key| key.id).collect()
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({:016x?})", self.ids())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_files_can_be_joined_and_saved_by_any_editor() {
        let (new, old) = (Keys::file_with([1; 32]), Keys::file_with([0xab; 32]).to_uppercase());
        let text = format!("\u{feff}{new}\n  {old}none # from before").replace('\n', "\r\n");
        let ids = [Key::of([1; 32]).id, Key::of([0xab; 32]).id, NO_KEY];
        assert_eq!(Keys::parse(&text).unwrap().ids(), ids);
    }

    #[test]
    fn only_a_holder_of_the_key_reads_a_hidden_note() {
        let [own, other] = [1, 2].map(|byte| Keys::parse(&Keys::file_with([byte; 32])).unwrap());
        let hidden = own.hide("s3://backups/shop", [7; NONCE_LEN]);
        assert!(!hidden.contains(&HEXLOWER_PERMISSIVE.encode(b"backups")));
        assert_eq!(own.reveal(&hidden).as_deref(), Some("s3://backups/shop"));
        assert_eq!([other.reveal(&hidden), Keys::none().reveal(&hidden)], [None, None]);
        assert_eq!(own.reveal(&hidden[..hidden.len() - 2]), None);
    }

    #[test]
    fn errors_name_the_line_and_not_its_content() {
        let error = |text| Keys::parse(text).unwrap_err().to_string();
        assert_eq!(error("# key\nabcd"), "line 2 is not 64 hexadecimal digits");
        assert_eq!(error("# nothing"), "it has no key");
    }
}

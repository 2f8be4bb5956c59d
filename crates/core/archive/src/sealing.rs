//! Sealing: LZ4, then AES-256-GCM, in frames (format: docs/internals/formats.md, Archive).
//!
//! This is the STREAM construction (Hoang et al. 2015). Each object derives its own key by HKDF
//! from a random salt. Its name, each frame's number and an end flag are authenticated, so a
//! swapped, reordered or shortened object is noticed. Without a key, a CRC covers the same.

use crate::keys::Key;
use crate::limits::FRAME_BYTES;
use crate::{Error, Keys};
use bytes::{Buf, BufMut, Bytes};
use lz4_flex::block::{compress_prepend_size, decompress, get_maximum_output_size};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use std::io::{self, ErrorKind, Read, Write};

/// The first bytes of all sealed data.
pub const SEALED_MAGIC: &[u8; 8] = b"QUOR-ARC";
const VERSION: u8 = 1;
/// Magic, version, the id of the key and the salt.
pub(crate) const HEADER_BYTES: usize = 33;
/// In the length of the last frame.
const LAST: u32 = 1 << 31;

/// Authenticates the frames of one object in their order.
struct Frames {
    cipher: Option<LessSafeKey>,
    /// The header and the name.
    context: Vec<u8>,
    number: u64,
}

impl Frames {
    fn new(key: Key, header: &[u8], name: &str) -> Frames {
        let cipher = key.secret.map(|secret| {
            let extracted = Salt::new(HKDF_SHA256, header).extract(&secret);
            let derived = extracted.expand(&[b"archive object"], &AES_256_GCM);
            LessSafeKey::new(derived.expect("HKDF yields 32 bytes").into())
        });
        Frames { cipher, context: [header, name.as_bytes()].concat(), number: 0 }
    }

    fn next_nonce(&mut self, is_last: bool) -> [u8; 12] {
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.number.to_be_bytes());
        nonce[11] = u8::from(is_last);
        self.number += 1;
        nonce
    }

    fn checksum(&self, nonce: &[u8], content: &[u8]) -> [u8; 4] {
        [&self.context, nonce, content].into_iter().fold(0, crc32c::crc32c_append).to_be_bytes()
    }

    fn seal(&mut self, content: &[u8], is_last: bool) -> Vec<u8> {
        let (mut frame, nonce) = (compress_prepend_size(content), self.next_nonce(is_last));
        match &self.cipher {
            Some(cipher) => {
                let (nonce, context) = (Nonce::assume_unique_for_key(nonce), &self.context);
                let sealed = cipher.seal_in_place_append_tag(nonce, Aad::from(context), &mut frame);
                sealed.expect("frames are far shorter than GCM allows");
            }
            None => frame.extend(self.checksum(&nonce, &frame)),
        }
        frame
    }

    fn open(&mut self, frame: &mut [u8], is_last: bool) -> Option<Vec<u8>> {
        let nonce = self.next_nonce(is_last);
        let mut compressed: &[u8] = match &self.cipher {
            Some(cipher) => {
                let nonce = Nonce::assume_unique_for_key(nonce);
                cipher.open_in_place(nonce, Aad::from(&self.context), frame).ok()?
            }
            None => {
                let (content, stored) = frame.split_last_chunk()?;
                (*stored == self.checksum(&nonce, content)).then_some(content)?
            }
        };
        let length = compressed.try_get_u32_le().ok()? as usize;
        decompress(compressed, length.min(FRAME_BYTES)).ok()
    }
}

/// Seals what is written to it. The output is whole only after [`Sealer::finish`].
pub struct Sealer<'a> {
    out: &'a mut dyn Write,
    frames: Frames,
    unsealed: Vec<u8>,
}

impl<'a> Sealer<'a> {
    /// `salt` must be random.
    pub fn new(keys: &Keys, name: &str, salt: u128, out: &'a mut dyn Write) -> io::Result<Self> {
        let mut header = SEALED_MAGIC.to_vec();
        header.put_u8(VERSION);
        header.put_u64(keys.writing().id);
        header.put_u128(salt);
        out.write_all(&header)?;
        Ok(Sealer { out, frames: Frames::new(keys.writing(), &header, name), unsealed: Vec::new() })
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.write_frame(LAST)
    }

    fn write_frame(&mut self, flag: u32) -> io::Result<()> {
        let frame = self.frames.seal(&self.unsealed, flag == LAST);
        self.unsealed.clear();
        self.out.write_all(&(frame.len() as u32 | flag).to_be_bytes())?;
        self.out.write_all(&frame)
    }
}

impl Write for Sealer<'_> {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        if self.unsealed.len() == FRAME_BYTES {
            self.write_frame(0)?;
        }
        self.unsealed.write(&content[..content.len().min(FRAME_BYTES - self.unsealed.len())])
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Reads sealed data. It returns only authenticated bytes, and its errors hold an [`Error`].
pub struct Unsealer {
    input: Box<dyn Read + Send>,
    name: String,
    frames: Frames,
    unread: Bytes,
    has_ended: bool,
}

impl Unsealer {
    pub fn new(keys: &Keys, name: &str, mut input: Box<dyn Read + Send>) -> Result<Self, Error> {
        let mut header = [0; HEADER_BYTES];
        fill(&mut input, name, &mut header)?;
        let mut fields = header
            .strip_prefix(SEALED_MAGIC)
            .ok_or_else(|| Error::corrupt(name, "quorate did not write it"))?;
        let (version, key) = (fields.get_u8(), fields.get_u64());
        if version != VERSION {
            return Err(Error::Failed(format!("{name} has format {version}: use a newer quorate")));
        }
        let key = keys.find(key).ok_or_else(|| Error::WrongKey { object: name.to_owned(), key })?;
        let (frames, name) = (Frames::new(key, &header, name), name.to_owned());
        Ok(Unsealer { input, name, frames, unread: Bytes::new(), has_ended: false })
    }

    fn next_frame(&mut self) -> Result<Vec<u8>, Error> {
        let altered = || Error::corrupt(&self.name, "it was altered or renamed");
        let mut word = [0; 4];
        fill(&mut self.input, &self.name, &mut word)?;
        let word = u32::from_be_bytes(word);
        let (length, is_last) = ((word & !LAST) as usize, word & LAST != 0);
        if length > 4 + get_maximum_output_size(FRAME_BYTES) + MAX_TAG_LEN {
            return Err(altered());
        }
        let mut frame = vec![0; length];
        fill(&mut self.input, &self.name, &mut frame)?;
        let content = self.frames.open(&mut frame, is_last).ok_or_else(altered)?;
        if is_last && self.input.read_exact(&mut [0]).is_ok() {
            return Err(altered());
        }
        self.has_ended = is_last;
        Ok(content)
    }
}

impl Read for Unsealer {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() && !self.has_ended {
            self.unread = self.next_frame().map_err(io::Error::other)?.into();
        }
        let length = buffer.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

fn fill(input: &mut dyn Read, name: &str, buffer: &mut [u8]) -> Result<(), Error> {
    input.read_exact(buffer).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => Error::corrupt(name, "it is truncated"),
        _ => Error::Failed(format!("cannot read {name}: {error}")),
    })
}

pub(crate) fn seal(keys: &Keys, name: &str, salt: u128, content: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(content.len() + content.len() / 128 + 2 * HEADER_BYTES);
    let written = Sealer::new(keys, name, salt, &mut out).and_then(|mut sealer| {
        sealer.write_all(content)?;
        sealer.finish()
    });
    written.expect("memory does not fail");
    out.into()
}

pub(crate) fn unseal(keys: &Keys, name: &str, sealed: Bytes) -> Result<Bytes, Error> {
    let mut unsealer = Unsealer::new(keys, name, Box::new(io::Cursor::new(sealed)))?;
    let mut content = unsealer.next_frame()?;
    while !unsealer.has_ended {
        content.append(&mut unsealer.next_frame()?);
    }
    Ok(content.into())
}

/// The id of the key that a header names, behind the version.
pub(crate) fn key_in(header: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*header.get(SEALED_MAGIC.len() + 1..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(byte: u8) -> Keys {
        Keys::parse(&Keys::file_with([byte; 32])).unwrap()
    }

    #[test]
    fn content_around_the_size_of_a_frame_comes_back() {
        for length in [0, 1, FRAME_BYTES, FRAME_BYTES + 1] {
            let content: Vec<u8> = (0..length).map(|at| (at / 999) as u8).collect();
            let sealed = seal(&keys(1), "a", 7, &content);
            assert!(sealed.len() < 100 + length / 10, "it is compressed");
            assert_eq!(unseal(&keys(1), "a", sealed).unwrap(), content);
        }
    }

    #[test]
    fn every_flipped_byte_other_length_and_other_name_is_noticed() {
        for keys in [keys(1), Keys::none()] {
            let sealed = seal(&keys, "a", 7, b"some rows");
            for at in 0..sealed.len() {
                let mut flipped = sealed.to_vec();
                flipped[at] ^= 0x80;
                assert!(unseal(&keys, "a", flipped.into()).is_err(), "byte {at}");
                let shortened = unseal(&keys, "a", sealed.slice(..at));
                assert_eq!(shortened, Err(Error::corrupt("a", "it is truncated")));
            }
            assert!(unseal(&keys, "a", [&sealed[..], b"x"].concat().into()).is_err());
            assert!(unseal(&keys, "b", sealed).is_err());
        }
    }

    #[test]
    fn an_object_cannot_be_ended_at_an_earlier_frame() {
        let mut sealed = seal(&keys(1), "a", 7, &vec![1; FRAME_BYTES + 1]).to_vec();
        let first = (&sealed[HEADER_BYTES..]).get_u32() as usize;
        sealed.truncate(HEADER_BYTES + 4 + first);
        sealed[HEADER_BYTES] |= 0x80;
        assert!(matches!(unseal(&keys(1), "a", sealed.into()), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn only_the_key_reads_an_object_and_a_key_reads_no_plain_one() {
        let (secret, plain) =
            (seal(&keys(1), "a", 7, b"rows"), seal(&Keys::none(), "a", 7, b"rows"));
        let shows = |sealed: &Bytes| sealed.windows(4).any(|bytes| bytes == b"rows");
        assert_eq!((shows(&secret), shows(&plain)), (false, true));
        for (keys, sealed) in [(keys(2), &secret), (Keys::none(), &secret), (keys(1), &plain)] {
            assert!(matches!(unseal(&keys, "a", sealed.clone()), Err(Error::WrongKey { .. })));
        }
    }
}

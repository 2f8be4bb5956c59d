//! pgcrypto's `pgp_sym_…`: OpenPGP messages that are encrypted with a password (RFC 4880).
//!
//! A message has two packets: how the key follows from the password, and the data with its
//! integrity check. Only AES is built, and no compression.

use aes::cipher::{Block, BlockCipherEncrypt, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::BLOCK;
use crate::context::Context;
use crate::functions::{Function, function};
use crate::outcome::{Result, refuse};
use crate::plan::Signature;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    function("pgp_sym_encrypt", &[TEXT, TEXT], BYTEA, encrypt).volatile(),
    function("pgp_sym_encrypt", &[TEXT, TEXT, TEXT], BYTEA, encrypt).volatile(),
    function("pgp_sym_encrypt_bytea", &[BYTEA, TEXT], BYTEA, encrypt).volatile(),
    function("pgp_sym_encrypt_bytea", &[BYTEA, TEXT, TEXT], BYTEA, encrypt).volatile(),
    function("pgp_sym_decrypt", &[BYTEA, TEXT], TEXT, decrypt),
    function("pgp_sym_decrypt", &[BYTEA, TEXT, TEXT], TEXT, decrypt),
    function("pgp_sym_decrypt_bytea", &[BYTEA, TEXT], BYTEA, decrypt),
    function("pgp_sym_decrypt_bytea", &[BYTEA, TEXT, TEXT], BYTEA, decrypt),
];

// Tags of packets (section 4.3).
const PASSWORD_KEY: u8 = 3;
const COMPRESSED: u8 = 8;
const UNCHECKED_DATA: u8 = 9;
const LITERAL: u8 = 11;
const CHECKED_DATA: u8 = 18;
/// The header of the packet that ends the plaintext with its SHA-1 (section 5.14).
const CHECK_HEADER: [u8; 2] = [0xd3, 20];

// Numbers of algorithms (section 9).
const AES_128: u8 = 7;
const AES_256: u8 = 9;
const SHA_1: u8 = 2;

const SALTED: u8 = 1;
const ITERATED: u8 = 3;
/// Stands for 65,536 hashed bytes, the least of pgcrypto's default.
const DEFAULT_COUNT: u8 = 96;

fn corrupt() -> Error {
    Error::new(state::EXTERNAL_ROUTINE, "Wrong key or corrupt data")
}

fn hashed_bytes(count: u8) -> usize {
    (16 + usize::from(count & 15)) << ((count >> 4) + 6)
}

struct Options {
    cipher: u8,
    mode: u8,
    count: u8,
}

impl Options {
    fn read(text: Option<&Datum>) -> Result<Self, Error> {
        let mut options = Self { cipher: AES_128, mode: ITERATED, count: DEFAULT_COUNT };
        let illegal = || Error::new(state::EXTERNAL_ROUTINE, "Illegal argument to function");
        let text = text.map_or("", Datum::as_text).to_ascii_lowercase();
        for option in text.split(',').map(str::trim).filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or_else(illegal)?;
            match (name.trim(), value.trim()) {
                ("cipher-algo", "aes" | "aes128") => options.cipher = AES_128,
                ("cipher-algo", "aes192") => options.cipher = AES_128 + 1,
                ("cipher-algo", "aes256") => options.cipher = AES_256,
                ("s2k-mode", "1") => options.mode = SALTED,
                ("s2k-mode", "3") => options.mode = ITERATED,
                ("s2k-count", bytes) => {
                    let bytes: usize = bytes.parse().map_err(|_| illegal())?;
                    let count = (0..=u8::MAX).find(|count| hashed_bytes(*count) >= bytes);
                    options.count = count.ok_or_else(illegal)?;
                }
                ("s2k-digest-algo", "sha1")
                | ("compress-algo" | "compress-level" | "convert-crlf", "0")
                | ("disable-mdc" | "sess-key" | "unicode-mode", "0") => {}
                _ => return Err(Error::unsupported(format!("The PGP option {option}"))),
            }
        }
        Ok(options)
    }
}

fn encrypt(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    context.work.reserve_for(arguments, 5)?;
    let Options { cipher, mode, count } = Options::read(arguments.get(2))?;
    let mut recipe = [&[4, cipher, mode, SHA_1], &context.secrets.draw()[..8]].concat();
    recipe.extend((mode == ITERATED).then_some(count));
    let key = key_of(context, &recipe, arguments[1].as_text())?;
    let (format, data) = match &arguments[0] {
        Datum::Bytes(bytes) => (b'b', &bytes[..]),
        text => (b't', text.as_text().as_bytes()),
    };
    // It has no file name and no time.
    let literal = packet(LITERAL, &[&[format, 0, 0, 0, 0, 0], data]);
    let random = context.secrets.draw();
    let mut body = [&random, &random[BLOCK - 2..], &literal, &CHECK_HEADER].concat();
    body.extend(Sha1::digest(&body));
    cipher_feedback(context, &key, &mut body, Direction::Encrypt)?;
    let packets = [packet(PASSWORD_KEY, &[&recipe]), packet(CHECKED_DATA, &[&[1], &body])];
    Ok(Datum::Bytes(packets.concat().into()))
}

fn decrypt(context: &mut Context, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    context.work.reserve_for(arguments, 4)?;
    Options::read(arguments.get(2))?;
    let mut message = arguments[0].as_bytes();
    let recipe = expect_packet(&mut message, PASSWORD_KEY)?;
    let key = key_of(context, &recipe, arguments[1].as_text())?;
    let mut body = expect_packet(&mut message, CHECKED_DATA)?;
    let ([1, body @ ..], []) = (&mut body[..], message) else { return Err(corrupt().into()) };
    cipher_feedback(context, &key, body, Direction::Decrypt)?;
    let literal = expect_packet(&mut verified(body).ok_or_else(corrupt)?, LITERAL)?;
    let [format, name_bytes, rest @ ..] = &literal[..] else { return Err(corrupt().into()) };
    let data = rest.get(usize::from(*name_bytes) + 4..).ok_or_else(corrupt)?;
    if signature.result.oid == BYTEA {
        return Ok(Datum::Bytes(data.into()));
    }
    match str::from_utf8(data) {
        Ok(text) if b"tu".contains(format) && !text.contains('\0') => Ok(Datum::text(text)),
        _ => refuse(state::EXTERNAL_ROUTINE, "Not text data"),
    }
}

/// What stands between the random prefix and the integrity check, if the check holds.
fn verified(plain: &[u8]) -> Option<&[u8]> {
    let (checked, digest) = plain.split_last_chunk::<20>()?;
    let differences =
        Sha1::digest(checked).into_iter().zip(digest).fold(0, |all, (x, y)| all | (x ^ y));
    (differences == 0).then_some(checked)?.strip_suffix(&CHECK_HEADER)?.get(BLOCK + 2..)
}

fn packet(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut out = vec![0xc0 | tag];
    match parts.iter().map(|part| part.len()).sum::<usize>() {
        short @ ..192 => out.push(short as u8),
        long => out.extend([u8::MAX].into_iter().chain((long as u32).to_be_bytes())),
    }
    parts.iter().for_each(|part| out.extend_from_slice(part));
    out
}

fn expect_packet(rest: &mut &[u8], wanted: u8) -> Result<Vec<u8>, Error> {
    match (take_packet(rest).ok_or_else(corrupt)?, wanted) {
        ((tag, body), _) if tag == wanted => Ok(body),
        ((COMPRESSED, _), LITERAL) => Err(Error::unsupported("A compressed PGP message")),
        ((UNCHECKED_DATA, _), CHECKED_DATA) => Err(Error::unsupported("A PGP message without MDC")),
        _ => Err(corrupt()),
    }
}

/// The tag and the body, in the old or the new format (section 4.2).
fn take_packet(rest: &mut &[u8]) -> Option<(u8, Vec<u8>)> {
    let number = |rest: &mut &[u8], bytes: usize| {
        Some(rest.split_off(..bytes)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)))
    };
    let header = *rest.split_off_first().filter(|header| **header >= 0x80)?;
    if header < 0xc0 {
        let length = if header & 3 == 3 { rest.len() } else { number(rest, 1 << (header & 3))? };
        return Some(((header >> 2) & 15, rest.split_off(..length)?.to_vec()));
    }
    let mut body = Vec::new();
    loop {
        let (length, is_last) = match number(rest, 1)? {
            first @ ..192 => (first, true),
            first @ 192..224 => (((first - 192) << 8) + number(rest, 1)? + 192, true),
            255 => (number(rest, 4)?, true),
            partial => (1 << (partial & 31), false),
        };
        body.extend_from_slice(rest.split_off(..length)?);
        if is_last {
            return Some((header & 63, body));
        }
    }
}

/// The key of the data, from the body of the first packet (sections 3.7 and 5.3).
fn key_of(context: &mut Context, recipe: &[u8], password: &str) -> Result<Vec<u8>> {
    let [4, cipher, mode, digest, rest @ ..] = recipe else { return Err(corrupt().into()) };
    let (salt, bytes, session_key) = match (*mode, rest.split_at_checked(8)) {
        (0, _) => (&[][..], 0, rest),
        (SALTED, Some((salt, rest))) => (salt, 0, rest),
        (ITERATED, Some((salt, [count, rest @ ..]))) => (salt, hashed_bytes(*count), rest),
        _ => return Err(corrupt().into()),
    };
    if password.is_empty() {
        return refuse(state::EXTERNAL_ROUTINE, "Illegal argument to function");
    }
    if !(AES_128..=AES_256).contains(cipher) {
        return Err(Error::unsupported("A PGP cipher other than AES").into());
    }
    let stretch = match *digest {
        1 => stretched::<Md5>,
        SHA_1 => stretched::<Sha1>,
        8 => stretched::<Sha256>,
        10 => stretched::<Sha512>,
        other => return Err(Error::unsupported(format!("The PGP digest {other}")).into()),
    };
    let length = 16 + 8 * usize::from(cipher - AES_128);
    let key = stretch(context, &[salt, password.as_bytes()].concat(), bytes, length)?;
    let mut session_key = session_key.to_vec();
    cipher_feedback(context, &key, &mut session_key, Direction::Decrypt)?;
    // A session key has the number of its cipher before it.
    Ok(session_key.get(1..).map_or(key, <[u8]>::to_vec))
}

/// Hashes so many bytes of the repeated secret, for a key of this length.
fn stretched<D: Digest>(
    context: &mut Context,
    secret: &[u8],
    bytes: usize,
    length: usize,
) -> Result<Vec<u8>> {
    let (bytes, run) = (bytes.max(secret.len()), secret.repeat(1 + 4096 / secret.len()));
    let (mut key, mut zeros) = (Vec::new(), Vec::new());
    while key.len() < length {
        let mut hash = D::new_with_prefix(&zeros);
        for done in (0..bytes).step_by(run.len()) {
            context.charge(run.len() / 256)?;
            hash.update(&run[..run.len().min(bytes - done)]);
        }
        key.extend(hash.finalize());
        zeros.push(0_u8);
    }
    key.truncate(length);
    Ok(key)
}

#[derive(PartialEq)]
enum Direction {
    Encrypt,
    Decrypt,
}

/// AES in CFB mode, from a block of zeros.
fn cipher_feedback(
    context: &mut Context,
    key: &[u8],
    data: &mut [u8],
    direction: Direction,
) -> Result<()> {
    fn run<C: BlockCipherEncrypt + KeyInit>(
        key: &[u8],
        data: &mut [u8],
        direction: Direction,
    ) -> Result<()> {
        let cipher = C::new_from_slice(key).map_err(|_| corrupt())?;
        let mut feedback = Block::<C>::default();
        for chunk in data.chunks_mut(BLOCK) {
            cipher.encrypt_block(&mut feedback);
            for (byte, mask) in chunk.iter_mut().zip(feedback.iter_mut()) {
                let given = std::mem::replace(byte, *byte ^ *mask);
                *mask = if direction == Direction::Encrypt { *byte } else { given };
            }
        }
        Ok(())
    }
    context.charge(data.len() / 256)?;
    match key.len() {
        16 => run::<Aes128>(key, data, direction),
        24 => run::<Aes192>(key, data, direction),
        _ => run::<Aes256>(key, data, direction),
    }
}

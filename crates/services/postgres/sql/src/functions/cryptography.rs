//! Functions of pgcrypto: digests, passwords, and encryption with one key.

pub(super) mod openpgp;

use aes::cipher::{Block, BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use aes::{Aes128, Aes192, Aes256};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use sql_types::error::{Error, state};
use sql_types::functions::bytes::bytes;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};

pub(super) static FUNCTIONS: &[Function] = &[
    function("digest", &[TEXT, TEXT], BYTEA, |_, a, _| {
        digest(a[0].as_text().as_bytes(), a[1].as_text())
    }),
    function("digest", &[BYTEA, TEXT], BYTEA, |_, a, _| digest(&bytes(&a[0]), a[1].as_text())),
    function("hmac", &[TEXT, TEXT, TEXT], BYTEA, |_, a, _| {
        hmac(a[0].as_text().as_bytes(), a[1].as_text().as_bytes(), a[2].as_text())
    }),
    function("hmac", &[BYTEA, BYTEA, TEXT], BYTEA, |_, a, _| {
        hmac(&bytes(&a[0]), &bytes(&a[1]), a[2].as_text())
    }),
    function("sha224", &[BYTEA], BYTEA, |_, a, _| digest(&bytes(&a[0]), "sha224")),
    function("sha384", &[BYTEA], BYTEA, |_, a, _| digest(&bytes(&a[0]), "sha384")),
    function("sha512", &[BYTEA], BYTEA, |_, a, _| digest(&bytes(&a[0]), "sha512")),
    function("gen_salt", &[TEXT], TEXT, |c, a, _| salt(c, a[0].as_text(), None)).volatile(),
    function("gen_salt", &[TEXT, INT4], TEXT, |c, a, _| salt(c, a[0].as_text(), a[1].as_int()))
        .volatile(),
    function("crypt", &[TEXT, TEXT], TEXT, |c, a, _| crypt(c, a[0].as_text(), a[1].as_text())),
    function("encrypt", &[BYTEA, BYTEA, TEXT], BYTEA, |c, a, _| {
        cipher(c, a, &[], a[2].as_text(), true)
    }),
    function("decrypt", &[BYTEA, BYTEA, TEXT], BYTEA, |c, a, _| {
        cipher(c, a, &[], a[2].as_text(), false)
    }),
    function("encrypt_iv", &[BYTEA, BYTEA, BYTEA, TEXT], BYTEA, |c, a, _| {
        cipher(c, a, &bytes(&a[2]), a[3].as_text(), true)
    }),
    function("decrypt_iv", &[BYTEA, BYTEA, BYTEA, TEXT], BYTEA, |c, a, _| {
        cipher(c, a, &bytes(&a[2]), a[3].as_text(), false)
    }),
    function("gen_random_bytes", &[INT4], BYTEA, |c, a, _| {
        let Some(count @ 1..=RANDOM_BYTES) = a[0].as_int() else {
            return refuse(state::EXTERNAL_ROUTINE, "Length not in range");
        };
        c.charge(count as usize / BLOCK)?;
        let random = std::iter::repeat_with(|| c.secrets.draw()).flatten();
        Ok(Datum::Bytes(random.take(count as usize).collect()))
    })
    .volatile(),
];

/// The most that one call returns, as in pgcrypto.
const RANDOM_BYTES: i64 = 1024;

/// `None` if the algorithm is not known.
fn hash(data: &[u8], algorithm: &str) -> Result<Option<Vec<u8>>> {
    Ok(Some(match algorithm.to_lowercase().as_str() {
        "md5" => Md5::digest(data).to_vec(),
        "sha1" => Sha1::digest(data).to_vec(),
        "sha224" => Sha224::digest(data).to_vec(),
        "sha256" => Sha256::digest(data).to_vec(),
        "sha384" => Sha384::digest(data).to_vec(),
        "sha512" => Sha512::digest(data).to_vec(),
        _ => return Ok(None),
    }))
}

fn known(digest: Option<Vec<u8>>, algorithm: &str) -> Result<Vec<u8>> {
    let message = format!("Cannot use \"{algorithm}\": No such hash algorithm");
    Ok(digest.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message))?)
}

fn digest(data: &[u8], algorithm: &str) -> Result<Datum> {
    Ok(Datum::Bytes(known(hash(data, algorithm)?, algorithm)?.into()))
}

/// RFC 2104.
fn hmac(data: &[u8], key: &[u8], algorithm: &str) -> Result<Datum> {
    let hashed = |data: &[u8]| known(hash(data, algorithm)?, algorithm);
    let is_long = ["sha384", "sha512"].contains(&algorithm.to_lowercase().as_str());
    let block = if is_long { 128 } else { 64 };
    let mut key = if key.len() > block { hashed(key)? } else { key.to_vec() };
    key.resize(block, 0);
    let padded = |pad: u8| key.iter().map(|byte| byte ^ pad).collect::<Vec<u8>>();
    let inner = hashed(&[padded(0x36), data.to_vec()].concat())?;
    Ok(Datum::Bytes(hashed(&[padded(0x5c), inner].concat())?.into()))
}

/// The digits of crypt, and those of bcrypt.
const CRYPT_DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const BCRYPT_DIGITS: &[u8; 64] =
    b"./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// Twice the work for each: more would keep a thread busy for many seconds.
const GREATEST_COST: u32 = 15;

fn salt(context: &mut Context, kind: &str, rounds: Option<i64>) -> Result<Datum> {
    let salt = context.secrets.draw();
    let digits = |count: usize| -> String {
        salt[..count].iter().map(|byte| char::from(CRYPT_DIGITS[usize::from(byte & 63)])).collect()
    };
    match (kind.to_lowercase().as_str(), rounds) {
        ("md5", None | Some(0 | 1000)) => Ok(Datum::text(format!("$1${}", digits(8)))),
        ("bf", rounds) => {
            let cost = rounds.filter(|rounds| *rounds != 0).unwrap_or(6);
            if !(4..=31).contains(&cost) {
                return refuse(
                    state::INVALID_PARAMETER_VALUE,
                    "gen_salt: Incorrect number of rounds",
                );
            }
            Ok(Datum::text(format!("$2a${cost:02}${}", to_bcrypt_digits(&salt))))
        }
        ("md5", _) => {
            refuse(state::INVALID_PARAMETER_VALUE, "gen_salt: Incorrect number of rounds")
        }
        ("des" | "xdes", _) => Err(Error::unsupported(format!("crypt with {kind}")).into()),
        _ => refuse(state::INVALID_PARAMETER_VALUE, "gen_salt: Unknown salt algorithm"),
    }
}

fn to_bcrypt_digits(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let part = |at: usize| u32::from(chunk.get(at).copied().unwrap_or(0));
        let bits = part(0) << 16 | part(1) << 8 | part(2);
        let digits = (0..=chunk.len()).map(|place| (bits >> (18 - 6 * place)) as usize & 63);
        text.extend(digits.map(|digit| char::from(BCRYPT_DIGITS[digit])));
    }
    text
}

fn from_bcrypt_digits(text: &str) -> Option<[u8; 16]> {
    let (mut bits, mut count, mut bytes) = (0_u32, 0, Vec::new());
    for letter in text.bytes() {
        let digit = BCRYPT_DIGITS.iter().position(|known| *known == letter)?;
        bits = bits << 6 | u32::try_from(digit).ok()?;
        count += 6;
        if count >= 8 {
            count -= 8;
            bytes.push((bits >> count) as u8);
        }
    }
    bytes.try_into().ok()
}

fn crypt(context: &mut Context, password: &str, salt: &str) -> Result<Datum> {
    let invalid = || Error::new(state::INVALID_PARAMETER_VALUE, "invalid salt");
    if let Some(salt) = salt.strip_prefix("$1$") {
        let salt = salt.split('$').next().unwrap_or_default();
        let salt = &salt.as_bytes()[..salt.len().min(8)];
        context.charge(1000)?;
        return Ok(Datum::text(md5_crypt(password.as_bytes(), salt)));
    }
    let rest = salt.strip_prefix("$2a$").or_else(|| salt.strip_prefix("$2x$"));
    let Some(rest) = rest else {
        let is_des = salt.len() >= 2 && !salt.starts_with('$');
        return match is_des {
            true => Err(Error::unsupported("crypt with des").into()),
            false => Err(invalid().into()),
        };
    };
    let (cost, digits) = rest.split_once('$').ok_or_else(invalid)?;
    let cost =
        cost.parse::<u32>().ok().filter(|cost| (4..=31).contains(cost)).ok_or_else(invalid)?;
    let salt = digits.get(..22).and_then(from_bcrypt_digits).ok_or_else(invalid)?;
    if cost > GREATEST_COST {
        let message = format!("crypt takes up to 2^{GREATEST_COST} rounds");
        return refuse(state::PROGRAM_LIMIT, message);
    }
    // This takes long, and cannot be interrupted.
    context.work.give_way()?;
    let hashed = bcrypt::hash_with_salt(password, cost, salt).map_err(|_| invalid())?;
    Ok(Datum::text(hashed.format_for_version(bcrypt::Version::TwoA)))
}

/// `$1$`: a thousand rounds of MD5, as FreeBSD has introduced it.
fn md5_crypt(password: &[u8], salt: &[u8]) -> String {
    let hashed = |parts: &[&[u8]]| Md5::digest(parts.concat()).to_vec();
    let other = hashed(&[password, salt, password]);
    let mut start = [password, b"$1$", salt].concat();
    start.extend(other.iter().cycle().take(password.len()));
    let mut length = password.len();
    while length > 0 {
        let first = password.first().copied().unwrap_or(0);
        start.push(if length & 1 == 1 { 0 } else { first });
        length >>= 1;
    }
    let mut digest = hashed(&[&start]);
    for round in 0..1000 {
        let (one, two) = match round % 2 {
            1 => (password, &digest[..]),
            _ => (&digest[..], password),
        };
        let salt = if round % 3 == 0 { &[][..] } else { salt };
        let between = if round % 7 == 0 { &[][..] } else { password };
        digest = hashed(&[one, salt, between, two]);
    }
    let mut text = format!("$1${}$", String::from_utf8_lossy(salt));
    let mut put = |bytes: [u8; 3], count: usize| {
        let bits = u32::from(bytes[0]) << 16 | u32::from(bytes[1]) << 8 | u32::from(bytes[2]);
        let digits = (0..count).map(|place| (bits >> (6 * place)) as usize & 63);
        text.extend(digits.map(|digit| char::from(CRYPT_DIGITS[digit])));
    };
    for [a, b, c] in [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5]] {
        put([digest[a], digest[b], digest[c]], 4);
    }
    put([0, 0, digest[11]], 2);
    text
}

const BLOCK: usize = 16;

/// AES in the ways that pgcrypto names: `aes`, `aes-cbc`, `aes-ecb/pad:none`.
fn cipher(
    context: &mut Context,
    arguments: &[Datum],
    start: &[u8],
    name: &str,
    encrypts: bool,
) -> Result<Datum> {
    let lower = name.to_lowercase();
    let (method, padding) = lower.split_once('/').unwrap_or((&lower, "pad:pkcs"));
    let is_chained = !method.ends_with("-ecb");
    let is_aes = ["aes", "aes-cbc", "aes-ecb"].contains(&method);
    if !is_aes || !["pad:pkcs", "pad:none"].contains(&padding) {
        let message = format!("Cannot use \"{name}\": No such cipher algorithm");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let (mut data, mut key) = (bytes(&arguments[0]).to_vec(), bytes(&arguments[1]).to_vec());
    context.charge(1 + data.len() / 256)?;
    if key.len() > 32 {
        return refuse(state::INVALID_PARAMETER_VALUE, "encrypt error: Key was too big");
    }
    key.resize(key.len().max(1).next_multiple_of(8).clamp(16, 32), 0);
    let mut chain = [0; BLOCK];
    chain.iter_mut().zip(start).for_each(|(own, given)| *own = *given);
    let chain = is_chained.then_some(chain);
    let is_padded = padding == "pad:pkcs";
    if encrypts && is_padded {
        let missing = BLOCK - data.len() % BLOCK;
        data.resize(data.len() + missing, missing as u8);
    }
    if !data.len().is_multiple_of(BLOCK) {
        let verb = if encrypts { "encrypt" } else { "decrypt" };
        let message = format!("{verb} error: Data not a multiple of block size");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    match (key.len(), encrypts) {
        (16, true) => encrypt(&Aes128::new_from_slice(&key), &mut data, chain),
        (24, true) => encrypt(&Aes192::new_from_slice(&key), &mut data, chain),
        (_, true) => encrypt(&Aes256::new_from_slice(&key), &mut data, chain),
        (16, false) => decrypt(&Aes128::new_from_slice(&key), &mut data, chain),
        (24, false) => decrypt(&Aes192::new_from_slice(&key), &mut data, chain),
        (_, false) => decrypt(&Aes256::new_from_slice(&key), &mut data, chain),
    }
    if !encrypts && is_padded {
        let padding = usize::from(data.last().copied().unwrap_or(0));
        let is_valid = (1..=BLOCK).contains(&padding)
            && data.iter().rev().take(padding).all(|byte| usize::from(*byte) == padding);
        if !is_valid {
            return refuse(state::INVALID_PARAMETER_VALUE, "decrypt error: Decryption failed");
        }
        data.truncate(data.len() - padding);
    }
    Ok(Datum::Bytes(data.into()))
}

/// Each block is mixed with the one before, if they are chained.
fn encrypt<C: BlockCipherEncrypt, E>(
    cipher: &std::result::Result<C, E>,
    data: &mut [u8],
    mut chain: Option<[u8; BLOCK]>,
) {
    let Ok(cipher) = cipher else { return };
    for chunk in data.as_chunks_mut::<BLOCK>().0 {
        if let Some(chain) = &chain {
            chunk.iter_mut().zip(chain).for_each(|(own, before)| *own ^= before);
        }
        let mut block = Block::<C>::default();
        block.copy_from_slice(chunk);
        cipher.encrypt_block(&mut block);
        chunk.copy_from_slice(&block);
        if let Some(chain) = &mut chain {
            chain.copy_from_slice(chunk);
        }
    }
}

fn decrypt<C: BlockCipherDecrypt, E>(
    cipher: &std::result::Result<C, E>,
    data: &mut [u8],
    mut chain: Option<[u8; BLOCK]>,
) {
    let Ok(cipher) = cipher else { return };
    for chunk in data.as_chunks_mut::<BLOCK>().0 {
        let mut block = Block::<C>::default();
        block.copy_from_slice(chunk);
        let encrypted = block.clone();
        cipher.decrypt_block(&mut block);
        chunk.copy_from_slice(&block);
        if let Some(chain) = &mut chain {
            chunk.iter_mut().zip(&*chain).for_each(|(own, before)| *own ^= before);
            chain.copy_from_slice(&encrypted);
        }
    }
}

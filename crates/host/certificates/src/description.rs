//! What a certificate says about itself: its names and number as PostgreSQL shows them, and its
//! hash for channel binding.

use crate::der::{element, expect, tag};
use ring::digest::{self, SHA256, SHA384, SHA512};

/// Most bytes of a serial number (RFC 5280, section 4.1.2.2), with one for the sign.
const SERIAL_BYTES_MAX: usize = 21;

/// The names are written as `/O=Example/CN=ann`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub subject: String,
    pub issuer: String,
    /// In decimal.
    pub serial: String,
}

impl Description {
    /// `None` if the certificate is malformed.
    #[must_use]
    pub fn of(mut certificate: &[u8]) -> Option<Description> {
        let mut certificate = expect(&mut certificate, tag::SEQUENCE)?;
        let mut signed = expect(&mut certificate, tag::SEQUENCE)?;
        if signed.first() == Some(&tag::CONTEXT_0) {
            element(&mut signed)?;
        }
        let serial = decimal(expect(&mut signed, tag::INTEGER)?)?;
        let _algorithm = element(&mut signed)?;
        let issuer = name(expect(&mut signed, tag::SEQUENCE)?)?;
        let _validity = element(&mut signed)?;
        Some(Description { subject: name(expect(&mut signed, tag::SEQUENCE)?)?, issuer, serial })
    }
}

fn name(mut parts: &[u8]) -> Option<String> {
    let mut name = String::new();
    while !parts.is_empty() {
        let mut relative = expect(&mut parts, tag::SET)?;
        while !relative.is_empty() {
            let mut attribute = expect(&mut relative, tag::SEQUENCE)?;
            let label = match expect(&mut attribute, tag::OBJECT_IDENTIFIER)? {
                [0x55, 4, 3] => "CN",
                [0x55, 4, 5] => "serialNumber",
                [0x55, 4, 6] => "C",
                [0x55, 4, 7] => "L",
                [0x55, 4, 8] => "ST",
                [0x55, 4, 10] => "O",
                [0x55, 4, 11] => "OU",
                [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1] => "emailAddress",
                [0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1] => "UID",
                [0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25] => "DC",
                _ => "UNDEF",
            };
            let value = String::from_utf8_lossy(element(&mut attribute)?.content);
            name += &format!("/{label}={}", value.replace(char::is_control, ""));
        }
    }
    Some(name)
}

fn decimal(big_endian: &[u8]) -> Option<String> {
    if big_endian.len() > SERIAL_BYTES_MAX {
        return None;
    }
    // The least significant digit is the first.
    let mut digits = vec![0];
    for byte in big_endian {
        let mut carry = u32::from(*byte);
        for digit in &mut digits {
            carry += *digit * 256;
            (*digit, carry) = (carry % 10, carry / 10);
        }
        while carry > 0 {
            digits.push(carry % 10);
            carry /= 10;
        }
    }
    digits.into_iter().rev().map(|digit| char::from_digit(digit, 10)).collect()
}

/// The channel binding `tls-server-end-point` of a server's certificate (RFC 5929, section 4.1).
/// `None` if its signature algorithm names no hash function, as Ed25519 and RSA-PSS.
#[must_use]
pub fn end_point_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let mut parts = expect(&mut &*certificate, tag::SEQUENCE)?;
    let _signed = element(&mut parts)?;
    let mut algorithm = expect(&mut parts, tag::SEQUENCE)?;
    let hash = match expect(&mut algorithm, tag::OBJECT_IDENTIFIER)? {
        // RSA (RFC 4055), then ECDSA (RFC 5758). SHA-256 also stands for MD5 and SHA-1.
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4 | 5 | 11]
        | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1]
        | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2] => &SHA256,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 12]
        | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3] => &SHA384,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 13]
        | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 4] => &SHA512,
        _ => return None,
    };
    Some(digest::digest(hash, certificate).as_ref().to_vec())
}

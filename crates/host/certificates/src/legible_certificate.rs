//! Rewrites certificates so that `webpki`, which accepts less than Go does, can read them.
//!
//! The meaning stays the same. Version 1 becomes version 3 without extensions. A CA's certificate
//! that is used as an own certificate loses the mark of a CA. Critical policies, which neither
//! library checks, are removed. Invariant: signatures are still checked over the original bytes
//! (`SignedBytes`).

use crate::der::{element, expect, tag, tagged};
use rustls::pki_types::{AlgorithmIdentifier, CertificateDer};

/// id-ce-basicConstraints (RFC 5280, section 4.2.1.9).
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 0x13];
/// id-ce-certificatePolicies (RFC 5280, section 4.2.1.4).
const POLICIES: &[u8] = &[0x55, 0x1d, 0x20];
/// The encoded element for version 3.
const VERSION_3: [u8; 5] = [tag::CONTEXT_0, 3, tag::INTEGER, 1, 2];

/// The position of a certificate in the chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The other side's own certificate.
    Own,
    /// A certificate between that one and a CA.
    Intermediate,
}

/// The parts of a certificate (RFC 5280, section 4.1).
pub(crate) struct Parts<'a> {
    /// The signed part, as a complete element.
    pub(crate) signed: &'a [u8],
    version: u8,
    serial: &'a [u8],
    algorithm: &'a [u8],
    /// Issuer, validity, subject and key, as consecutive elements.
    middle: &'a [u8],
    /// The complete SubjectPublicKeyInfo.
    pub(crate) key: &'a [u8],
    /// Unique identifiers and extensions.
    rest: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Parts<'a> {
    /// `None` if the certificate is malformed.
    pub(crate) fn of(certificate: &'a [u8]) -> Option<Parts<'a>> {
        let mut outer = certificate;
        let mut all = expect(&mut outer, tag::SEQUENCE)?;
        let signed = element(&mut all)?;
        element(&mut all)?;
        let signature = element(&mut all)?.whole;
        let mut rest = signed.content;
        let version = match rest.first() {
            Some(&tag::CONTEXT_0) => {
                let mut number = expect(&mut rest, tag::CONTEXT_0)?;
                match expect(&mut number, tag::INTEGER)? {
                    [number @ 0..=2] => number + 1,
                    _ => return None,
                }
            }
            _ => 1,
        };
        let serial = element(&mut rest)?.whole;
        let algorithm = element(&mut rest)?.whole;
        let middle = rest;
        for _issuer_validity_subject in 0..3 {
            element(&mut rest)?;
        }
        let key = element(&mut rest)?.whole;
        let middle = &middle[..middle.len() - rest.len()];
        let signed = signed.whole;
        Some(Parts { signed, version, serial, algorithm, middle, key, rest, signature })
    }

    /// The extensions, each as a complete element. As in Go, versions before 3 have none.
    fn extensions(&self) -> Option<Vec<&'a [u8]>> {
        let mut found = Vec::new();
        let mut rest = if self.version < 3 { &[] } else { self.rest };
        while !rest.is_empty() {
            let part = element(&mut rest)?;
            if part.tag != tag::CONTEXT_3 {
                continue;
            }
            let mut content = part.content;
            let mut extensions = expect(&mut content, tag::SEQUENCE)?;
            while !extensions.is_empty() {
                found.push(element(&mut extensions)?.whole);
            }
        }
        Some(found)
    }

    /// Encodes the certificate with only these extensions, and with another algorithm if one is
    /// given.
    fn rewritten(&self, extensions: &[&[u8]], algorithm: Option<&[u8]>) -> Vec<u8> {
        let algorithm = algorithm.unwrap_or(self.algorithm);
        let mut content = [&VERSION_3, self.serial, algorithm, self.middle].concat();
        if !extensions.is_empty() {
            let extensions = tagged(tag::SEQUENCE, &extensions.concat());
            content.extend(tagged(tag::CONTEXT_3, &extensions));
        }
        let signed = tagged(tag::SEQUENCE, &content);
        tagged(tag::SEQUENCE, &[&signed, algorithm, self.signature].concat())
    }
}

fn is(extension: &[u8], identifier: &[u8]) -> bool {
    let mut all = extension;
    let content = expect(&mut all, tag::SEQUENCE);
    content.and_then(|mut content| expect(&mut content, tag::OBJECT_IDENTIFIER)) == Some(identifier)
}

/// The certificate in a form that `webpki` can read. Returned unchanged if that is not necessary or
/// not possible.
pub(crate) fn legible<'a>(certificate: &'a CertificateDer<'a>, role: Role) -> CertificateDer<'a> {
    let rewritten = rewrite(certificate, role, None);
    rewritten.map_or_else(|| CertificateDer::from(certificate.as_ref()), CertificateDer::from)
}

/// The same, with this signature algorithm, for a certificate whose signature is not checked.
pub(crate) fn signed_by(
    certificate: &CertificateDer<'_>,
    algorithm: AlgorithmIdentifier,
) -> Option<CertificateDer<'static>> {
    let algorithm = tagged(tag::SEQUENCE, &algorithm);
    rewrite(certificate, Role::Own, Some(&algorithm)).map(CertificateDer::from)
}

/// `None` if there is nothing to change, or the certificate is malformed.
fn rewrite(certificate: &[u8], role: Role, algorithm: Option<&[u8]>) -> Option<Vec<u8>> {
    let parts = Parts::of(certificate)?;
    let all = parts.extensions()?;
    let mut kept = all.clone();
    kept.retain(|extension| !is(extension, POLICIES));
    if role == Role::Own {
        kept.retain(|extension| !is(extension, BASIC_CONSTRAINTS));
    }
    // Without unique identifiers, only extensions follow the key.
    let has_identifiers = parts.rest.first().is_some_and(|first| *first != tag::CONTEXT_3);
    let is_legible = parts.version == 3 && !has_identifiers && kept.len() == all.len();
    (!is_legible || algorithm.is_some()).then(|| parts.rewritten(&kept, algorithm))
}

/// Maps the bytes that were read to those that were signed.
#[derive(Debug)]
pub(crate) struct SignedBytes<'a> {
    read: Vec<u8>,
    signed: &'a [u8],
}

impl<'a> SignedBytes<'a> {
    /// `None` if they are the same.
    pub(crate) fn of(
        certificate: &'a CertificateDer<'a>,
        legible: &CertificateDer<'_>,
    ) -> Option<SignedBytes<'a>> {
        if certificate == legible {
            return None;
        }
        let read = Parts::of(legible)?.signed.to_vec();
        Some(SignedBytes { read, signed: Parts::of(certificate)?.signed })
    }

    /// The signed bytes, if `message` is what was read.
    pub(crate) fn behind(&self, message: &[u8]) -> Option<&'a [u8]> {
        (message == self.read).then_some(self.signed)
    }
}

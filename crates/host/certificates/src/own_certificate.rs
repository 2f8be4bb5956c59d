//! Reads the own certificate and key of a server or client from PEM files, as Go does: text around
//! the blocks is ignored, and the type of a key follows from its content, not from its label.

use crate::chain_verifier::public_key;
use crate::der::{element, expect, tag};
use crate::elliptic_curves::CurveKey;
use rustls::crypto::ring::sign::{any_eddsa_type, any_supported_type};
use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use std::sync::Arc;

/// All certificates in a PEM file.
///
/// # Errors
/// There is none, or one is malformed.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    match found {
        Ok(found) if found.is_empty() => Err("there is no PEM certificate in it".to_owned()),
        Ok(found) => Ok(found),
        Err(error) => Err(error.to_string()),
    }
}

/// The first private key in a PEM file, whatever its label.
///
/// # Errors
/// There is none, it is encrypted with a password, or it is malformed.
pub fn private_key(pem: &[u8]) -> Result<Vec<u8>, String> {
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(pem) {
        let (kind, key) = section.map_err(|error| error.to_string())?;
        use SectionKind::{EcPrivateKey, PrivateKey, RsaPrivateKey};
        if matches!(kind, PrivateKey | RsaPrivateKey | EcPrivateKey) {
            return Ok(key);
        }
    }
    let is_locked = pem.windows(LOCKED.len()).any(|text| text == LOCKED);
    let locked = "the private key in it is locked with a password; store it without one \
                  (openssl pkey -in OLD -out NEW)";
    Err(if is_locked { locked } else { "there is no PEM private key in it" }.to_owned())
}

/// The first public key in a PEM file, or that of the first certificate. An RSA key is in PKCS#1, a
/// key on a curve is a point.
#[must_use]
pub fn public_key_bits(pem: &[u8]) -> Option<Vec<u8>> {
    // An RSA key in PKCS#1 has another label, but its content is recognizable.
    let pem = String::from_utf8_lossy(pem).replace(" RSA PUBLIC KEY-", " PUBLIC KEY-");
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(pem.as_bytes()) {
        let (kind, key) = section.ok()?;
        let found = match kind {
            SectionKind::PublicKey => key,
            SectionKind::Certificate => public_key(&key.into())?.to_vec(),
            _ => continue,
        };
        let mut outer = found.as_slice();
        let mut content = expect(&mut outer, tag::SEQUENCE)?;
        if element(&mut content)?.tag == tag::INTEGER {
            return Some(found);
        }
        let bits = expect(&mut content, tag::BIT_STRING)?;
        return bits.strip_prefix(&[0]).map(<[u8]>::to_vec);
    }
    None
}

const LOCKED: &[u8] = b"-----BEGIN ENCRYPTED PRIVATE KEY-----";

/// Combines a certificate chain, own certificate first, with its private key.
///
/// # Errors
/// One sentence: the key cannot be used, or does not belong to the certificate.
pub fn own_certificate(
    chain: Vec<CertificateDer<'static>>,
    key: &[u8],
) -> Result<Arc<SingleCertAndKey>, String> {
    let key = signing_key(key)?;
    let shown = chain.first().and_then(public_key);
    if shown.is_none() {
        return Err("the certificate is corrupt".to_owned());
    }
    if key.public_key().is_some_and(|own| shown != Some(&own)) {
        return Err("the key belongs to another certificate".to_owned());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// Tries the possible formats one after the other, as Go does.
fn signing_key(key: &[u8]) -> Result<Arc<dyn SigningKey>, String> {
    if let Some(key) = CurveKey::read(key) {
        return key.signing_key().map_err(|error| error.to_string());
    }
    let pkcs1 = PrivateKeyDer::Pkcs1(PrivatePkcs1KeyDer::from(key));
    let pkcs8 = PrivatePkcs8KeyDer::from(key);
    let edwards = any_eddsa_type(&pkcs8);
    let found = edwards.or_else(|_| any_supported_type(&pkcs1));
    let found = found.or_else(|_| any_supported_type(&PrivateKeyDer::Pkcs8(pkcs8)));
    found.map_err(|_| KEYS.to_owned())
}

const KEYS: &str = "the private key is of a kind that is not supported; there are RSA with 2048 to \
                    4096 bits, the curves P-256, P-384 and P-521, and Ed25519";

//! Elliptic curves that Go supports and `ring` does not: P-521, SHA-512 with the smaller curves,
//! and private keys without their public half.
//!
//! Not here: the algorithms that a connection uses (`signature_algorithms`).

use crate::der::{element, expect, tag};
use p256::ecdsa::signature::hazmat::{PrehashSigner, PrehashVerifier};
use p256::pkcs8::EncodePrivateKey;
use ring::digest;
use rustls::crypto::ring::sign::any_ecdsa_type;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, PrivatePkcs8KeyDer,
    SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use std::fmt;
use std::sync::Arc;

/// A curve. Files name it by an object identifier (RFC 5480, section 2.1.1.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Curve {
    /// secp256r1.
    P256,
    /// secp384r1.
    P384,
    /// secp521r1.
    P521,
}

impl Curve {
    fn identified_by(identifier: &[u8]) -> Option<Curve> {
        match identifier {
            [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07] => Some(Curve::P256),
            [0x2b, 0x81, 0x04, 0x00, 0x22] => Some(Curve::P384),
            [0x2b, 0x81, 0x04, 0x00, 0x23] => Some(Curve::P521),
            _ => None,
        }
    }
}

/// Checks signatures on one curve with one hash function.
#[derive(Debug)]
pub(crate) struct Ecdsa {
    curve: Curve,
    hash: &'static digest::Algorithm,
    signature: AlgorithmIdentifier,
}

const fn ecdsa(curve: Curve, hash: &'static digest::Algorithm, id: AlgorithmIdentifier) -> Ecdsa {
    Ecdsa { curve, hash, signature: id }
}

pub(crate) static P256_SHA512: Ecdsa = ecdsa(Curve::P256, &digest::SHA512, alg_id::ECDSA_SHA512);
pub(crate) static P384_SHA512: Ecdsa = ecdsa(Curve::P384, &digest::SHA512, alg_id::ECDSA_SHA512);
pub(crate) static P521_SHA256: Ecdsa = ecdsa(Curve::P521, &digest::SHA256, alg_id::ECDSA_SHA256);
pub(crate) static P521_SHA384: Ecdsa = ecdsa(Curve::P521, &digest::SHA384, alg_id::ECDSA_SHA384);
pub(crate) static P521_SHA512: Ecdsa = ecdsa(Curve::P521, &digest::SHA512, alg_id::ECDSA_SHA512);

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = digest::digest(self.hash, message);
        let hash = hash.as_ref();
        let is_valid = match self.curve {
            Curve::P256 => p256_verifies(public_key, hash, signature),
            Curve::P384 => p384_verifies(public_key, hash, signature),
            Curve::P521 => p521_verifies(public_key, hash, signature),
        };
        is_valid.filter(|is_valid| *is_valid).map(drop).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

fn p256_verifies(public_key: &[u8], hash: &[u8], signature: &[u8]) -> Option<bool> {
    let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(public_key).ok()?;
    let signature = p256::ecdsa::Signature::from_der(signature).ok()?;
    Some(key.verify_prehash(hash, &signature).is_ok())
}

fn p384_verifies(public_key: &[u8], hash: &[u8], signature: &[u8]) -> Option<bool> {
    let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(public_key).ok()?;
    let signature = p384::ecdsa::Signature::from_der(signature).ok()?;
    Some(key.verify_prehash(hash, &signature).is_ok())
}

fn p521_verifies(public_key: &[u8], hash: &[u8], signature: &[u8]) -> Option<bool> {
    let signature = p521::ecdsa::Signature::from_der(signature).ok()?;
    p521_verifies_parts(public_key, hash, &signature)
}

fn p521_verifies_parts(
    public_key: &[u8],
    hash: &[u8],
    signature: &p521::ecdsa::Signature,
) -> Option<bool> {
    let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(public_key).ok()?;
    Some(key.verify_prehash(hash, signature).is_ok())
}

pub struct P521Key(p521::ecdsa::SigningKey);

impl fmt::Debug for P521Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("P521Key")
    }
}

impl P521Key {
    /// Signs the SHA-512 hash of a message.
    fn sign(&self, message: &[u8]) -> Option<p521::ecdsa::Signature> {
        let hash = digest::digest(&digest::SHA512, message);
        self.0.sign_prehash(hash.as_ref()).ok()
    }

    /// Signs a message in the format of JSON web tokens: two numbers of 66 bytes (RFC 7518, section
    /// 3.4).
    #[must_use]
    pub fn sign_fixed(&self, message: &[u8]) -> Option<Vec<u8>> {
        self.sign(message).map(|signature| signature.to_bytes().to_vec())
    }

    /// The public key as an uncompressed point.
    #[must_use]
    pub fn public(&self) -> Vec<u8> {
        self.0.verifying_key().to_sec1_point(false).as_bytes().to_vec()
    }
}

/// Checks a signature in the format of JSON web tokens against a public point.
#[must_use]
pub fn p521_verifies_fixed(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let hash = digest::digest(&digest::SHA512, message);
    let signature = p521::ecdsa::Signature::from_slice(signature).ok();
    let verifies = |signature| p521_verifies_parts(public_key, hash.as_ref(), &signature);
    signature.and_then(verifies).unwrap_or(false)
}

/// A private key on an elliptic curve.
#[derive(Debug)]
pub enum CurveKey {
    /// P-256 or P-384, in PKCS#8 with the public half, as `ring` requires.
    Small(Curve, PrivatePkcs8KeyDer<'static>),
    Large(P521Key),
}

impl CurveKey {
    /// Parses SEC 1 (RFC 5915) or PKCS#8 (RFC 5958); `None` for any other format.
    #[must_use]
    pub fn read(key: &[u8]) -> Option<CurveKey> {
        let (curve, secret) = secret(key)?;
        let encoded = match curve {
            Curve::P256 => p256::SecretKey::from_slice(secret).ok()?.to_pkcs8_der().ok()?,
            Curve::P384 => p384::SecretKey::from_slice(secret).ok()?.to_pkcs8_der().ok()?,
            Curve::P521 => {
                let secret = p521::SecretKey::from_slice(secret).ok()?;
                return Some(CurveKey::Large(P521Key(secret.into())));
            }
        };
        Some(CurveKey::Small(curve, encoded.as_bytes().to_vec().into()))
    }

    pub(crate) fn signing_key(self) -> Result<Arc<dyn SigningKey>, Error> {
        match self {
            CurveKey::Small(_, key) => any_ecdsa_type(&PrivateKeyDer::Pkcs8(key)),
            CurveKey::Large(key) => Ok(Arc::new(SharedP521Key(Arc::new(key)))),
        }
    }
}

/// The curve and the secret number.
fn secret(key: &[u8]) -> Option<(Curve, &[u8])> {
    let mut outer = key;
    let mut all = expect(&mut outer, tag::SEQUENCE)?;
    expect(&mut all, tag::INTEGER)?;
    let second = element(&mut all)?;
    if second.tag == tag::SEQUENCE {
        // PKCS#8: an identifier of the curve, and a key in SEC 1.
        let mut algorithm = second.content;
        expect(&mut algorithm, tag::OBJECT_IDENTIFIER)?;
        let curve = Curve::identified_by(expect(&mut algorithm, tag::OBJECT_IDENTIFIER)?)?;
        let mut sec1 = expect(&mut all, tag::OCTET_STRING)?;
        let mut sec1 = expect(&mut sec1, tag::SEQUENCE)?;
        expect(&mut sec1, tag::INTEGER)?;
        return Some((curve, expect(&mut sec1, tag::OCTET_STRING)?));
    }
    let mut curve = expect(&mut all, tag::CONTEXT_0)?;
    let curve = Curve::identified_by(expect(&mut curve, tag::OBJECT_IDENTIFIER)?)?;
    (second.tag == tag::OCTET_STRING).then_some((curve, second.content))
}

#[derive(Debug)]
struct SharedP521Key(Arc<P521Key>);

impl SigningKey for SharedP521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = SignatureScheme::ECDSA_NISTP521_SHA512;
        offered.contains(&scheme).then(|| Box::new(P521Signer(Arc::clone(&self.0))) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.public()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

#[derive(Debug)]
struct P521Signer(Arc<P521Key>);

impl Signer for P521Signer {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = self.0.sign(message);
        let signature = signature.ok_or_else(|| Error::General("signing failed".to_owned()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

//! Algorithms (RFC 7518, section 3.1; RFC 8037) and keys of JSON web tokens.
//!
//! Keys are PEM files in the formats that etcd accepts: RSA in PKCS#1 or PKCS#8, elliptic curves in
//! SEC 1 or PKCS#8, Edwards curves in PKCS#8. Public keys may stand alone or in a certificate. For
//! HMAC, the file's bytes are the secret.

use certificates::{Curve, CurveKey, P521Key, p521_verifies_fixed, public_key_bits};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, EcdsaVerificationAlgorithm, Ed25519KeyPair, KeyPair,
    RsaEncoding, RsaKeyPair, RsaParameters, UnparsedPublicKey,
};
use std::fmt;

/// A signature algorithm.
#[derive(Clone, Copy)]
pub(crate) struct Method {
    name: &'static str,
    algorithm: Algorithm,
}

#[derive(Clone, Copy)]
enum Algorithm {
    Hmac(hmac::Algorithm),
    Rsa(&'static dyn RsaEncoding, &'static RsaParameters),
    Ecdsa(&'static EcdsaSigningAlgorithm, &'static EcdsaVerificationAlgorithm, Curve),
    /// ECDSA on P-521, which `ring` does not support.
    P521,
    Edwards,
}

/// All supported algorithms.
fn methods() -> [Method; 13] {
    use signature as ring;
    let rsa = |name, encoding, parameters| Method {
        name,
        algorithm: Algorithm::Rsa(encoding, parameters),
    };
    let hmac = |name, algorithm| Method { name, algorithm: Algorithm::Hmac(algorithm) };
    let ecdsa = |name, signing, verifying, curve| Method {
        name,
        algorithm: Algorithm::Ecdsa(signing, verifying, curve),
    };
    [
        hmac("HS256", hmac::HMAC_SHA256),
        hmac("HS384", hmac::HMAC_SHA384),
        hmac("HS512", hmac::HMAC_SHA512),
        rsa("RS256", &ring::RSA_PKCS1_SHA256, &ring::RSA_PKCS1_2048_8192_SHA256),
        rsa("RS384", &ring::RSA_PKCS1_SHA384, &ring::RSA_PKCS1_2048_8192_SHA384),
        rsa("RS512", &ring::RSA_PKCS1_SHA512, &ring::RSA_PKCS1_2048_8192_SHA512),
        rsa("PS256", &ring::RSA_PSS_SHA256, &ring::RSA_PSS_2048_8192_SHA256),
        rsa("PS384", &ring::RSA_PSS_SHA384, &ring::RSA_PSS_2048_8192_SHA384),
        rsa("PS512", &ring::RSA_PSS_SHA512, &ring::RSA_PSS_2048_8192_SHA512),
        ecdsa(
            "ES256",
            &ring::ECDSA_P256_SHA256_FIXED_SIGNING,
            &ring::ECDSA_P256_SHA256_FIXED,
            Curve::P256,
        ),
        ecdsa(
            "ES384",
            &ring::ECDSA_P384_SHA384_FIXED_SIGNING,
            &ring::ECDSA_P384_SHA384_FIXED,
            Curve::P384,
        ),
        Method { name: "ES512", algorithm: Algorithm::P521 },
        Method { name: "EdDSA", algorithm: Algorithm::Edwards },
    ]
}

impl fmt::Debug for Method {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for Method {
    fn eq(&self, other: &Method) -> bool {
        self.name == other.name
    }
}

impl Eq for Method {}

impl Method {
    /// # Errors
    /// One sentence: there is no algorithm of this name.
    pub(crate) fn named(name: &str) -> Result<Method, String> {
        let found = methods().into_iter().find(|method| method.name == name);
        found.ok_or_else(|| {
            let known: Vec<_> = methods().iter().map(|method| method.name).collect();
            format!("auth-token: sign-method is {name:?}; it should be one of {}", known.join(", "))
        })
    }

    pub(super) fn name(self) -> &'static str {
        self.name
    }

    /// Reads the keys from the content of two PEM files. Without a public key, it is derived from
    /// the private one.
    ///
    /// # Errors
    /// One sentence about the key that is missing or cannot be used.
    pub(super) fn keys(
        self,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
    ) -> Result<(Option<SigningKey>, VerifyingKey), String> {
        if let Algorithm::Hmac(algorithm) = self.algorithm {
            let secret = private.filter(|secret| !secret.is_empty());
            let secret = secret.ok_or("auth-token: this sign-method needs priv-key, its secret")?;
            let key = hmac::Key::new(algorithm, secret);
            return Ok((Some(SigningKey::Hmac(key.clone())), VerifyingKey::Hmac(key)));
        }
        let signing = private.map(|pem| self.signing_key(pem)).transpose()?;
        let own = signing.as_ref().and_then(SigningKey::public);
        let unusable = "auth-token: pub-key is not a PEM file with a public key or a certificate";
        let given = public.map(|pem| public_key_bits(pem).ok_or(unusable)).transpose()?;
        let public = match (own, given) {
            (Some(own), Some(given)) if own != given => {
                return Err("auth-token: pub-key is not the public key of priv-key".to_owned());
            }
            (Some(key), _) | (None, Some(key)) => key,
            (None, None) => return Err("auth-token: jwt needs priv-key or pub-key".to_owned()),
        };
        let public = match self.algorithm {
            Algorithm::Rsa(_, parameters) => UnparsedPublicKey::new(parameters as _, public),
            Algorithm::Ecdsa(_, verifying, _) => UnparsedPublicKey::new(verifying as _, public),
            Algorithm::P521 => return Ok((signing, VerifyingKey::P521(public))),
            Algorithm::Edwards | Algorithm::Hmac(_) => {
                UnparsedPublicKey::new(&signature::ED25519 as _, public)
            }
        };
        Ok((signing, VerifyingKey::Public(public)))
    }

    fn signing_key(self, pem: &[u8]) -> Result<SigningKey, String> {
        let unusable = |why: &dyn fmt::Display| {
            format!("auth-token: priv-key cannot be used with {}: {why}", self.name)
        };
        let key = certificates::private_key(pem).map_err(|error| unusable(&error))?;
        let other = || unusable(&"it is a key of another kind");
        match self.algorithm {
            Algorithm::Rsa(encoding, _) => {
                let pair = RsaKeyPair::from_pkcs8(&key).or_else(|_| RsaKeyPair::from_der(&key));
                Ok(SigningKey::Rsa(pair.map_err(|error| unusable(&error))?, encoding))
            }
            Algorithm::Ecdsa(algorithm, _, curve) => match CurveKey::read(&key) {
                Some(CurveKey::Small(own, key)) if own == curve => {
                    let key = key.secret_pkcs8_der();
                    let pair = EcdsaKeyPair::from_pkcs8(algorithm, key, &SystemRandom::new());
                    Ok(SigningKey::Ecdsa(pair.map_err(|error| unusable(&error))?))
                }
                _ => Err(other()),
            },
            Algorithm::P521 => match CurveKey::read(&key) {
                Some(CurveKey::Large(key)) => Ok(SigningKey::P521(key)),
                _ => Err(other()),
            },
            Algorithm::Edwards => {
                let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&key);
                Ok(SigningKey::Edwards(pair.map_err(|error| unusable(&error))?))
            }
            Algorithm::Hmac(_) => unreachable!("a secret is no PEM file"),
        }
    }
}

/// A key that signs tokens.
pub(super) enum SigningKey {
    Hmac(hmac::Key),
    Rsa(RsaKeyPair, &'static dyn RsaEncoding),
    Ecdsa(EcdsaKeyPair),
    P521(P521Key),
    Edwards(Ed25519KeyPair),
}

impl SigningKey {
    /// Signs a message; `None` if the system provides no randomness.
    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        Some(match self {
            SigningKey::Hmac(key) => hmac::sign(key, message).as_ref().to_vec(),
            SigningKey::Rsa(pair, encoding) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(*encoding, &random, message, &mut signature).ok()?;
                signature
            }
            SigningKey::Ecdsa(pair) => pair.sign(&random, message).ok()?.as_ref().to_vec(),
            SigningKey::P521(key) => key.sign_fixed(message)?,
            SigningKey::Edwards(pair) => pair.sign(message).as_ref().to_vec(),
        })
    }

    fn public(&self) -> Option<Vec<u8>> {
        match self {
            SigningKey::Hmac(_) => None,
            SigningKey::Rsa(pair, _) => Some(pair.public_key().as_ref().to_vec()),
            SigningKey::Ecdsa(pair) => Some(pair.public_key().as_ref().to_vec()),
            SigningKey::P521(key) => Some(key.public()),
            SigningKey::Edwards(pair) => Some(pair.public_key().as_ref().to_vec()),
        }
    }
}

/// A key that checks signatures.
pub(super) enum VerifyingKey {
    Hmac(hmac::Key),
    Public(UnparsedPublicKey<Vec<u8>>),
    P521(Vec<u8>),
}

impl VerifyingKey {
    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            VerifyingKey::Hmac(key) => hmac::verify(key, message, signature).is_ok(),
            VerifyingKey::Public(key) => key.verify(message, signature).is_ok(),
            VerifyingKey::P521(key) => p521_verifies_fixed(key, message, signature),
        }
    }
}

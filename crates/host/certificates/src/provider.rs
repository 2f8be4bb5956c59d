//! The cryptography of TLS connections: `ring`'s, with our own signature algorithms.
//!
//! `ring` has no post-quantum key exchange, for which rustls deprecates its ready-made provider.
//! The one with it, aws-lc, would add a large C library to every build.

use std::sync::Arc;

use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::crypto::ring::{DEFAULT_CIPHER_SUITES, DEFAULT_KX_GROUPS, sign};
use rustls::crypto::{CryptoProvider, GetRandomFailed, KeyProvider, SecureRandom};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use crate::signature_algorithms::ALGORITHMS;

/// The cryptography of all TLS connections.
#[must_use]
pub fn provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: DEFAULT_CIPHER_SUITES.to_vec(),
        kx_groups: DEFAULT_KX_GROUPS.to_vec(),
        signature_verification_algorithms: ALGORITHMS,
        secure_random: &SystemCrypto,
        key_provider: &SystemCrypto,
    }
}

#[derive(Debug)]
struct SystemCrypto;

impl SecureRandom for SystemCrypto {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        SystemRandom::new().fill(bytes).or(Err(GetRandomFailed))
    }
}

impl KeyProvider for SystemCrypto {
    fn load_private_key(
        &self,
        key: PrivateKeyDer<'static>,
    ) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        sign::any_supported_type(&key)
    }
}

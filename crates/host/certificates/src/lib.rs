//! Certificates and keys, accepted by the same rules as in etcd's programs, which use Go's
//! libraries.
//!
//! ```text
//! own_certificate: files ─▶ what is shown      chain_verifier: what others show ─▶ believed or not
//!    └─ elliptic_curves: keys, signatures ◀── signature_algorithms ──┘    └─ legible_certificate
//! ```
//! Servers, clients and members share these rules. Not here: reading files and reloading them, and
//! which names are allowed (`node`).

mod chain_verifier;
pub mod der;
mod description;
mod elliptic_curves;
mod legible_certificate;
mod own_certificate;
mod provider;
mod signature_algorithms;
#[cfg(test)]
mod tests;

pub use chain_verifier::{ChainVerifier, is_valid_for};
pub use description::{Description, end_point_hash};
pub use elliptic_curves::{Curve, CurveKey, P521Key, p521_verifies_fixed};
pub use own_certificate::{certificates, own_certificate, private_key, public_key_bits};
pub use provider::provider;

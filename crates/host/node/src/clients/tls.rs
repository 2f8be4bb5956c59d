//! TLS for clients and members.
//!
//! - `acceptor`: runs handshakes, with limits on their time and number, and yields a
//!   `secure_stream`
//! - `certificate_rotation`: reads the certificate files again when they change
//! - `certificate_names`: the names and hosts that a certificate is valid for
//! - `self_signed`: certificates for trying out
//!
//! Each connection is verified separately. Sessions are never resumed, so that a certificate that
//! expired, was revoked, or has lost its CA's trust opens no further connection. Open connections
//! stay open. Not here: permissions of users (`store`), the list of members.

mod acceptor;
mod certificate_names;
mod certificate_rotation;
mod secure_stream;
mod self_signed;
#[cfg(test)]
pub(crate) mod test_authority;
#[cfg(test)]
mod tests;

pub use acceptor::{AcceptError, Acceptor, TlsHandshaker};
pub(crate) use certificate_names::common_name;
pub(crate) use certificate_rotation::CertificateRotation;
pub use certificates::Description as CertificateDescription;
pub(crate) use certificates::is_valid_for;
pub(crate) use secure_stream::canonical;
pub use secure_stream::{Cipher, SecureStream};
pub(crate) use self_signed::make_self_signed;

use std::path::PathBuf;

/// The kind of callers that a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Clients of the etcd protocol.
    Clients,
    /// Members of the cluster, to which this node also connects.
    Members,
}

/// The supported versions of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Versions {
    /// 1.2 and 1.3.
    Both,
    /// 1.2 alone.
    Only12,
    /// 1.3 alone.
    Only13,
}

/// The certificate that a port presents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnCertificate {
    /// PEM files: the certificate chain, with the port's own certificate first, and the private
    /// key.
    Files {
        /// The certificate chain.
        certificate: PathBuf,
        /// The private key.
        key: PathBuf,
    },
    /// A self-signed certificate that the node makes, for trying out.
    SelfSigned {
        /// Host names and addresses that it is valid for.
        hosts: Vec<String>,
        /// Validity in years.
        years: u32,
    },
}

/// The TLS configuration of one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsPort {
    pub purpose: Purpose,
    /// The certificate that the port presents.
    pub own: OwnCertificate,
    /// CA certificates (PEM) that must have signed the caller's certificate; `None`: callers need
    /// none.
    pub trusted_ca_file: Option<PathBuf>,
    /// Whether the common name of a client's certificate is its user.
    pub names_users: bool,
    /// Revoked certificates (PEM or DER).
    pub crl_file: Option<PathBuf>,
    /// If not empty, the caller's certificate must be valid for one of these hosts.
    pub allowed_hostnames: Vec<String>,
    /// If not empty, the caller's certificate must have one of these common names.
    pub allowed_common_names: Vec<String>,
    /// Whether a member's certificate must match its peer address.
    pub checks_callers_host: bool,
    pub versions: Versions,
    /// The only cipher suites allowed for TLS 1.2; empty: the default ones.
    pub cipher_suites: Vec<String>,
}

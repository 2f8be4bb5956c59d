//! TLS between members, on the side that connects. The other member must present a certificate for
//! the host that was connected to, signed by the cluster's CA.
//!
//! Not here: the side that accepts. It learns the caller's id only in the handshake (`handshake`).

use super::handshake::HandshakeError;
use crate::clients::tls::{CertificateRotation, SecureStream};
use crate::config::listen_url;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// Time limit of the TLS handshake.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Holds all messages of a handshake, so that neither side waits to write.
const HANDSHAKE_BYTES: usize = 1 << 20;

/// Whether a member with the same settings would accept this one at `address`, and be accepted.
pub(crate) async fn check_own(tls: &CertificateRotation, address: &str) -> Result<(), String> {
    let failed = |reason: &dyn std::fmt::Display| {
        format!("its peer certificate is not valid for {address}: {reason}")
    };
    let name = ServerName::try_from(listen_url::host(address).to_owned());
    let (name, in_use) = (name.map_err(|error| failed(&error))?, tls.in_use());
    let client = in_use.client.as_ref().expect("the members' port also calls");
    let (near, far) = tokio::io::duplex(HANDSHAKE_BYTES);
    let connecting = TlsConnector::from(Arc::clone(client)).connect(name, near);
    let accepting = TlsAcceptor::from(Arc::clone(&in_use.server)).accept(far);
    tokio::try_join!(connecting, accepting).map_err(|error| failed(&error))?;
    tls.check(in_use.chain.first()).map_err(|reason| failed(&reason))
}

/// Runs the TLS handshake on a connection to `address`.
pub(super) async fn secure(
    tls: &CertificateRotation,
    address: &str,
    stream: TcpStream,
) -> Result<SecureStream, HandshakeError> {
    let failed = |reason: &dyn std::fmt::Display| {
        HandshakeError::Failed(format!("no TLS with {address}: {reason}"))
    };
    let host = listen_url::host(address).to_owned();
    let name = ServerName::try_from(host).map_err(|error| failed(&error))?;
    let in_use = tls.in_use();
    let client = in_use.client.as_ref().expect("the members' port also calls");
    let connecting = TlsConnector::from(Arc::clone(client)).connect(name, stream);
    let connected = tokio::time::timeout(TIMEOUT, connecting).await.map_err(|e| failed(&e))?;
    let stream = connected.map_err(|error| failed(&error))?;
    let stream = SecureStream::Tls(Box::new(TlsStream::Client(stream)));
    tls.check(stream.certificate()).map_err(|reason| failed(&reason))?;
    Ok(stream)
}

//! Accepts connections: checks the first byte, and on a TLS port runs the handshake.
//!
//! Invariants: both steps have a time limit, and the number of simultaneous handshakes is limited.
//! A silent caller occupies a file descriptor but no place for a handshake. A caller that stops in
//! the middle of its handshake loses its place soon if others wait.

use super::{CertificateRotation, SecureStream, common_name};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsStream};

/// Time limit for a caller's first byte.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for getting a place for the handshake …
const PLACE_TIMEOUT: Duration = Duration::from_secs(10);
/// … and for the handshake itself …
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// … which is shorter while others wait for a place.
const CROWDED_TIMEOUT: Duration = Duration::from_secs(1);
/// Most simultaneous handshakes on one port; further callers wait.
const HANDSHAKES_MAX: usize = 256;
/// First byte of every TLS connection: a handshake record (RFC 8446, section 5.1).
const TLS_FIRST_BYTE: u8 = 22;
/// The answer to a client without TLS, in the protocol that most clients understand.
const WRONG_LANGUAGE: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\nConnection: close\r\n\r\nThis port speaks TLS: use https.\n";
/// Most bytes that are read from a client without TLS.
const WRONG_LANGUAGE_READ: usize = 4 << 10;

type Accepted = (SecureStream, Option<Arc<[u8]>>);

/// How a port accepts connections; clones share it.
#[derive(Clone)]
pub enum Acceptor {
    /// Without TLS.
    Plain,
    Tls(Arc<TlsHandshaker>),
}

/// How a TLS port accepts connections.
pub struct TlsHandshaker {
    rotation: Arc<CertificateRotation>,
    places: Semaphore,
    /// Number of callers that wait for a place.
    waiting: watch::Sender<usize>,
    /// Whether a caller who connects now needs no certificate.
    is_waived: Box<dyn Fn() -> bool + Send + Sync>,
}

/// Why a connection was not accepted.
#[derive(Debug)]
pub enum AcceptError {
    /// The caller sent nothing, as port checks do.
    Silent,
    /// The reason, for the log.
    Because(String),
}

impl fmt::Display for AcceptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AcceptError::Silent => f.write_str("it said nothing"),
            AcceptError::Because(reason) => f.write_str(reason),
        }
    }
}

impl TlsHandshaker {
    pub(crate) fn new(rotation: Arc<CertificateRotation>) -> TlsHandshaker {
        TlsHandshaker::of(rotation, HANDSHAKES_MAX)
    }

    /// Allows one handshake at a time.
    #[cfg(test)]
    pub(crate) fn narrow(rotation: Arc<CertificateRotation>) -> TlsHandshaker {
        TlsHandshaker::of(rotation, 1)
    }

    fn of(rotation: Arc<CertificateRotation>, places: usize) -> TlsHandshaker {
        let waiting = watch::Sender::new(0);
        TlsHandshaker {
            rotation,
            places: Semaphore::new(places),
            waiting,
            is_waived: Box::new(|| false),
        }
    }
}

impl Acceptor {
    /// An acceptor that asks for no client certificate as long as `is_waived` says so.
    #[must_use]
    pub fn waiving_certificates(
        &self,
        is_waived: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Acceptor {
        let Acceptor::Tls(tls) = self else { return Acceptor::Plain };
        let strict = TlsHandshaker::new(Arc::clone(&tls.rotation));
        Acceptor::Tls(Arc::new(TlsHandshaker { is_waived: Box::new(is_waived), ..strict }))
    }

    /// Whether the port takes client certificates, and this client was accepted without one.
    #[must_use]
    pub fn has_waived(&self, stream: &SecureStream) -> bool {
        let Acceptor::Tls(tls) = self else { return false };
        tls.rotation.port().trusted_ca_file.is_some() && stream.certificate().is_none()
    }

    /// The user that the client's certificate names, if the port takes users from certificates.
    #[must_use]
    pub fn user(&self, stream: &SecureStream) -> Option<String> {
        let Acceptor::Tls(tls) = self else { return None };
        let certificate = stream.certificate().filter(|_| tls.rotation.port().names_users)?;
        common_name(certificate)
    }

    /// Accepts a connection, after its TLS handshake if the port uses TLS.
    ///
    /// # Errors
    /// The reason why the connection is not served.
    pub async fn accept(&self, stream: TcpStream) -> Result<SecureStream, AcceptError> {
        self.accept_with_end_point(stream).await.map(|(stream, _)| stream)
    }

    /// Also returns the channel binding `tls-server-end-point` of the certificate that this client
    /// has seen. Later clients may see another one.
    ///
    /// # Errors
    /// See [`Acceptor::accept`].
    pub async fn accept_with_end_point(&self, stream: TcpStream) -> Result<Accepted, AcceptError> {
        let is_tls = first_byte(&stream).await? == TLS_FIRST_BYTE;
        match self {
            Acceptor::Plain if is_tls => {
                Err(because("it speaks TLS, but this port does not: use http:// there"))
            }
            Acceptor::Plain => Ok((SecureStream::Plain(stream), None)),
            Acceptor::Tls(_) if !is_tls => {
                tell(&stream);
                Err(because("it does not speak TLS, but this port does: use https:// there"))
            }
            Acceptor::Tls(acceptor) => {
                let _place = acceptor.place().await?;
                tokio::select! {
                    shaken = timeout(HANDSHAKE_TIMEOUT, acceptor.shake_hands(stream)) => {
                        shaken.map_err(|_| because("its TLS handshake took too long"))?
                    }
                    () = acceptor.overdue() => {
                        Err(because("its TLS handshake took too long while others waited"))
                    }
                }
            }
        }
    }
}

/// Counts a caller that waits for a place, until it is dropped.
struct Waiting<'a>(&'a watch::Sender<usize>);

impl<'a> Waiting<'a> {
    fn among(waiting: &'a watch::Sender<usize>) -> Waiting<'a> {
        waiting.send_modify(|count| *count += 1);
        Waiting(waiting)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl TlsHandshaker {
    async fn place(&self) -> Result<SemaphorePermit<'_>, AcceptError> {
        if let Ok(place) = self.places.try_acquire() {
            return Ok(place);
        }
        let _waiting = Waiting::among(&self.waiting);
        let place = timeout(PLACE_TIMEOUT, self.places.acquire()).await;
        place.map_err(|_| because("too many TLS handshakes are under way"))?.map_err(because)
    }

    /// Returns once a handshake has taken too long while others wait.
    async fn overdue(&self) {
        tokio::time::sleep(CROWDED_TIMEOUT).await;
        // The sender lives in `self`.
        let _ = self.waiting.subscribe().wait_for(|waiting| *waiting > 0).await;
    }

    async fn shake_hands(&self, stream: TcpStream) -> Result<Accepted, AcceptError> {
        let in_use = self.rotation.in_use();
        let server = if (self.is_waived)() { &in_use.server_for_anyone } else { &in_use.server };
        let acceptor = TlsAcceptor::from(Arc::clone(server));
        let stream = acceptor.accept(stream).await;
        let stream = stream.map_err(|error| because(format!("TLS handshake: {error}")))?;
        let stream = SecureStream::Tls(Box::new(TlsStream::Server(stream)));
        self.rotation.check(stream.certificate()).map_err(because)?;
        Ok((stream, in_use.end_point.clone()))
    }
}

/// Tells the client to use TLS, if it still listens. Its request must be read first: closing a
/// connection with unread data would reset it before the answer arrives.
fn tell(stream: &TcpStream) {
    let mut said = [0; WRONG_LANGUAGE_READ];
    let _ = stream.try_read(&mut said);
    let _ = stream.try_write(WRONG_LANGUAGE);
}

async fn first_byte(stream: &TcpStream) -> Result<u8, AcceptError> {
    let mut byte = [0];
    let peeked = timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut byte)).await;
    match peeked.map_err(|_| AcceptError::Silent)? {
        Ok(1..) => Ok(byte[0]),
        Ok(0) | Err(_) => Err(AcceptError::Silent),
    }
}

fn because(reason: impl fmt::Display) -> AcceptError {
    AcceptError::Because(reason.to_string())
}

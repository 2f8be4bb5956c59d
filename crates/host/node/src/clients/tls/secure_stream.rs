//! A connection with or without TLS. Its users need not know which.

use certificates::Description;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::TlsStream;
use tokio_rustls::rustls::ProtocolVersion;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// How often a connection with unread bytes is looked at for its end.
const ENDED_INTERVAL: Duration = Duration::from_millis(250);

/// A connection with or without TLS.
pub enum SecureStream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS. Written data may stay in a buffer until the next flush.
    Tls(Box<TlsStream<TcpStream>>),
}

/// What a TLS handshake has agreed on, under OpenSSL's names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cipher {
    pub version: &'static str,
    pub suite: String,
    pub key_bits: u32,
}

/// A listener on all addresses reports IPv4 clients as `::ffff:10.0.0.1`. This undoes that.
pub(crate) fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

impl SecureStream {
    fn tcp(&self) -> &TcpStream {
        match self {
            SecureStream::Plain(stream) => stream,
            SecureStream::Tls(stream) => stream.get_ref().0,
        }
    }

    /// Registers the socket with the current runtime, in place of the one that had it.
    ///
    /// # Errors
    /// File descriptors are short. The stream still works, and wakes both runtimes.
    pub fn move_here(&mut self) -> io::Result<()> {
        let moved = TcpStream::from_std(socket2::SockRef::from(self.tcp()).try_clone()?.into())?;
        match self {
            SecureStream::Plain(stream) => *stream = moved,
            SecureStream::Tls(stream) => *stream.get_mut().0 = moved,
        }
        Ok(())
    }

    /// Has the kernel take no more from writers while so many bytes wait to be sent. Otherwise it
    /// keeps megabytes for each slow reader. Bytes in flight do not count, so speed stays the same.
    pub fn limit_unsent(&self, bytes: u32) {
        if let Err(error) = socket2::SockRef::from(self.tcp()).set_tcp_notsent_lowat(bytes) {
            tracing::debug!(%error, "a client's socket could not be tuned");
        }
    }

    /// Keeps a connection between members open although its other side takes nothing for long.
    pub(crate) fn allow_slow_reader(&self) {
        if let Err(error) = socket2::SockRef::from(self.tcp()).set_tcp_user_timeout(None) {
            tracing::debug!(%error, "a socket could not be tuned");
        }
    }

    /// The address of the other side, unless the connection has broken. It may be a proxy's.
    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        self.tcp().peer_addr().ok().map(canonical)
    }

    /// The address on this side, unless the connection has broken.
    #[must_use]
    pub fn local(&self) -> Option<SocketAddr> {
        self.tcp().local_addr().ok().map(canonical)
    }

    /// Returns soon after the other side has left, or has said that it sends nothing more. What it
    /// sent before stays unread.
    pub async fn ended(&self) {
        loop {
            match self.tcp().ready(Interest::READABLE).await {
                Ok(ready) if !ready.is_read_closed() => sleep(ENDED_INTERVAL).await,
                _ => return,
            }
        }
    }

    /// `None` without TLS.
    #[must_use]
    pub fn cipher(&self) -> Option<Cipher> {
        let SecureStream::Tls(stream) = self else { return None };
        let state = stream.get_ref().1;
        let name = state.negotiated_cipher_suite()?.suite().as_str()?;
        let key_bits = if name.contains("AES_128") { 128 } else { 256 };
        if state.protocol_version()? == ProtocolVersion::TLSv1_3 {
            let suite = name.replace("TLS13_", "TLS_");
            return Some(Cipher { version: "TLSv1.3", suite, key_bits });
        }
        let suite = name.trim_start_matches("TLS_").replace("WITH_", "").replace("AES_", "AES");
        let suite = suite.replace("POLY1305_SHA256", "POLY1305").replace('_', "-");
        Some(Cipher { version: "TLSv1.2", suite, key_bits })
    }

    /// The names and the number of the other side's certificate, if it presented one.
    #[must_use]
    pub fn certificate_description(&self) -> Option<Description> {
        Description::of(self.certificate()?)
    }

    /// The other side's certificate, if it presented one. Its chain was verified.
    pub(crate) fn certificate(&self) -> Option<&CertificateDer<'static>> {
        match self {
            SecureStream::Plain(_) => None,
            SecureStream::Tls(stream) => stream.get_ref().1.peer_certificates()?.first(),
        }
    }
}

impl AsyncRead for SecureStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            SecureStream::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            SecureStream::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for SecureStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            SecureStream::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            SecureStream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            SecureStream::Plain(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            SecureStream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            SecureStream::Plain(stream) => stream.is_write_vectored(),
            SecureStream::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            SecureStream::Plain(stream) => Pin::new(stream).poll_flush(context),
            SecureStream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            SecureStream::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            SecureStream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

//! Certificate rotation: reads the certificate files again after they changed.
//!
//! Invariant: the certificates in use were complete and consistent when they were read. If a change
//! is not (half written, or with the wrong key), the old ones stay in use, and the problem is
//! logged once. Nothing watches the files: a new connection checks them, at most once in an
//! interval.

use super::certificate_names;
use super::{OwnCertificate, Purpose, TlsPort, Versions};
use certificates::ChainVerifier;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WantsServerCert};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{
    CipherSuite, ClientConfig, ConfigBuilder, Error, ServerConfig, SupportedProtocolVersion,
};

/// Shortest interval between two checks of the files.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Most bytes of a certificate, key or revocation list.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Protocols on the ports for clients (ALPN). Clients of PostgreSQL name theirs since version 17,
/// and leave if the server does not know it.
const CLIENT_PROTOCOLS: [&[u8]; 3] = [b"h2", b"http/1.1", b"postgresql"];
/// Protocol on the port for members (ALPN). Clients that connect there by mistake fail in the
/// handshake.
const MEMBER_PROTOCOL: &[u8] = b"quorate-peer/1";

/// The certificates of one port.
pub(crate) struct CertificateRotation {
    port: TlsPort,
    certificate: PathBuf,
    key: PathBuf,
    state: Mutex<State>,
}

struct State {
    looked: Instant,
    /// The fingerprint of each file before it was last read.
    seen: Vec<Option<Fingerprint>>,
    in_use: Arc<InUse>,
    /// The last problem that was logged, so that a repeated one is logged once.
    complaint: String,
}

/// Modification time, length and identity of a file.
type Fingerprint = (i64, i64, u64, u64, u64);

/// The TLS configuration for new connections.
pub(crate) struct InUse {
    pub(crate) server: Arc<ServerConfig>,
    /// The same, but it asks for no client certificate.
    pub(crate) server_for_anyone: Arc<ServerConfig>,
    /// The port's own certificates.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// The channel binding `tls-server-end-point` of its own certificate, if that has one.
    pub(crate) end_point: Option<Arc<[u8]>>,
    /// For connections to other members.
    pub(crate) client: Option<Arc<ClientConfig>>,
}

impl CertificateRotation {
    /// Reads all files for the first time.
    ///
    /// # Errors
    /// One sentence about the file that cannot be used.
    pub(crate) fn load(port: TlsPort) -> Result<CertificateRotation, String> {
        let OwnCertificate::Files { certificate, key } = port.own.clone() else {
            unreachable!("a self-signed certificate is made, and then it is files");
        };
        let seen = fingerprints(&port, &certificate, &key);
        let in_use = Arc::new(read(&port, &certificate, &key)?);
        let state = State { looked: Instant::now(), seen, in_use, complaint: String::new() };
        Ok(CertificateRotation { port, certificate, key, state: Mutex::new(state) })
    }

    pub(crate) fn port(&self) -> &TlsPort {
        &self.port
    }

    /// The configuration for a connection that begins now.
    pub(crate) fn in_use(&self) -> Arc<InUse> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.looked.elapsed() >= LOOK_INTERVAL {
            self.look(&mut state);
            state.looked = Instant::now();
        }
        Arc::clone(&state.in_use)
    }

    /// Checks the files at once.
    #[cfg(test)]
    pub(crate) fn look_now(&self) {
        self.look(&mut self.state.lock().expect("no test panics holding it"));
    }

    fn look(&self, state: &mut State) {
        let now = fingerprints(&self.port, &self.certificate, &self.key);
        // After a failure, read again even without a change: the files may have been half written.
        if now == state.seen && state.complaint.is_empty() {
            return;
        }
        let place = self.certificate.display();
        match read(&self.port, &self.certificate, &self.key) {
            Ok(in_use) => {
                tracing::info!("the certificates of {place} have changed and are in use");
                state.in_use = Arc::new(in_use);
                state.complaint.clear();
            }
            Err(complaint) if complaint != state.complaint => {
                tracing::warn!("the old certificates of {place} stay in use: {complaint}");
                state.complaint = complaint;
            }
            Err(_) => {}
        }
        state.seen = now;
    }

    /// Checks the port's additional rules for the other side's certificate.
    pub(crate) fn check(&self, certificate: Option<&CertificateDer<'_>>) -> Result<(), String> {
        certificate.map_or(Ok(()), |certificate| certificate_names::check(&self.port, certificate))
    }
}

fn fingerprints(port: &TlsPort, certificate: &Path, key: &Path) -> Vec<Option<Fingerprint>> {
    let others = [&port.trusted_ca_file, &port.crl_file];
    let others = others.into_iter().flatten().map(PathBuf::as_path);
    let files = [certificate, key].into_iter().chain(others);
    let fingerprint = |file: &Path| {
        let met = std::fs::metadata(file).ok()?;
        Some((met.mtime(), met.mtime_nsec(), met.len(), met.ino(), met.dev()))
    };
    files.map(fingerprint).collect()
}

fn read(port: &TlsPort, certificate: &Path, key: &Path) -> Result<InUse, String> {
    let provider = provider(&port.cipher_suites)?;
    let versions = versions(port.versions);
    let chain = certificates_of(certificate)?;
    let in_key = |error: String| format!("{}: {error}", key.display());
    let secret = certificates::private_key(&bytes(key)?).map_err(in_key)?;
    let own = certificates::own_certificate(chain.clone(), &secret);
    let own = own.map_err(|error| {
        format!("{} and {} do not fit: {error}", certificate.display(), key.display())
    })?;
    let wrong_versions = |error: Error| format!("cipher-suites and TLS versions: {error}");
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider));
    let server = server.with_protocol_versions(versions).map_err(wrong_versions)?;
    let verifier = verifier(port, &provider)?;
    let finish = |server: ConfigBuilder<ServerConfig, WantsServerCert>| {
        let mut server = server.with_cert_resolver(Arc::clone(&own) as _);
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.alpn_protocols = match port.purpose {
            Purpose::Clients => CLIENT_PROTOCOLS.map(<[u8]>::to_vec).to_vec(),
            Purpose::Members => vec![MEMBER_PROTOCOL.to_vec()],
        };
        Arc::new(server)
    };
    let server_for_anyone = finish(server.clone().with_no_client_auth());
    let server = match port.trusted_ca_file {
        None => Arc::clone(&server_for_anyone),
        Some(_) => finish(server.with_client_cert_verifier(Arc::clone(&verifier) as _)),
    };
    let client = match port.purpose {
        Purpose::Clients => None,
        Purpose::Members => {
            let client = ClientConfig::builder_with_provider(provider);
            let client = client.with_protocol_versions(versions).map_err(wrong_versions)?;
            let client = client.dangerous().with_custom_certificate_verifier(verifier);
            let mut client = client.with_client_cert_resolver(own);
            client.resumption = Resumption::disabled();
            client.alpn_protocols = vec![MEMBER_PROTOCOL.to_vec()];
            Some(Arc::new(client))
        }
    };
    let end_point = chain.first().and_then(|own| certificates::end_point_hash(own)).map(Arc::from);
    Ok(InUse { server, server_for_anyone, chain, end_point, client })
}

/// Without a CA, members use self-signed certificates. Then only one thing can be verified: that
/// the other side holds the private key of its certificate.
fn verifier(port: &TlsPort, provider: &CryptoProvider) -> Result<Arc<ChainVerifier>, String> {
    let algorithms = provider.signature_verification_algorithms;
    let Some(file) = &port.trusted_ca_file else {
        return Ok(Arc::new(ChainVerifier::believing_all(algorithms)));
    };
    let verifier = ChainVerifier::new(certificates_of(file)?, algorithms);
    let verifier =
        verifier.map_err(|error| format!("{} cannot be trusted: {error}", file.display()))?;
    let Some(file) = &port.crl_file else { return Ok(Arc::new(verifier)) };
    let verifier = verifier.without(&revocations(file)?);
    verifier.map(Arc::new).map_err(|error| format!("{}: {error}", file.display()))
}

fn bytes(file: &Path) -> Result<Vec<u8>, String> {
    let cannot = |error: std::io::Error| format!("cannot read {}: {error}", file.display());
    if std::fs::metadata(file).map_err(cannot)?.len() > FILE_BYTES_MAX {
        return Err(format!("{} is larger than any certificate", file.display()));
    }
    std::fs::read(file).map_err(cannot)
}

fn certificates_of(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    certificates::certificates(&bytes(file)?)
        .map_err(|error| format!("{}: {error}", file.display()))
}

fn revocations(file: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let bytes = bytes(file)?;
    let found = CertificateRevocationListDer::pem_slice_iter(&bytes).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| format!("{}: {error}", file.display()))?;
    // Not PEM: like etcd, accept a single list in DER.
    Ok(if found.is_empty() { vec![CertificateRevocationListDer::from(bytes)] } else { found })
}

static BOTH: [&SupportedProtocolVersion; 2] = [&TLS13, &TLS12];

fn versions(versions: Versions) -> &'static [&'static SupportedProtocolVersion] {
    match versions {
        Versions::Both => &BOTH,
        Versions::Only13 => &BOTH[..1],
        Versions::Only12 => &BOTH[1..],
    }
}

/// Only the cipher suites of TLS 1.2 can be chosen, as in etcd. Those of TLS 1.3 are all secure.
fn provider(suites: &[String]) -> Result<Arc<CryptoProvider>, String> {
    let mut provider = certificates::provider();
    if suites.is_empty() {
        return Ok(Arc::new(provider));
    }
    let name = |suite: CipherSuite| suite.as_str().unwrap_or("").replace("TLS13_", "TLS_");
    let known: Vec<String> =
        provider.cipher_suites.iter().map(|suite| name(suite.suite())).collect();
    // Go has shorter names for two of them.
    let full = |suite: &String| match suite.strip_suffix("_CHACHA20_POLY1305") {
        Some(_) => format!("{suite}_SHA256"),
        None => suite.clone(),
    };
    let wanted: Vec<String> = suites.iter().map(full).collect();
    if let Some(strange) = wanted.iter().find(|suite| !known.contains(suite)) {
        return Err(format!("cipher-suites has {strange}; there are {}", known.join(", ")));
    }
    provider
        .cipher_suites
        .retain(|suite| suite.tls13().is_some() || wanted.contains(&name(suite.suite())));
    Ok(Arc::new(provider))
}

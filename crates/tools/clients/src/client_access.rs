//! How a client connects to a cluster: trusted CA, own certificate, and user.
//!
//! Not here: the requests (`member_client`).

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use certificates::ChainVerifier;
use etcd_api::etcdserverpb::AuthenticateRequest;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, AlertDescription, ClientConfig, ConfigBuilder};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{self, Uri};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::member_client::CallError;

/// Time limit for a connection.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A channel that adds the caller's token to every request.
pub type Transport = InterceptedService<Channel, Bearer>;

/// Settings for connections; by default without TLS and user. Clones share the files that were
/// read.
#[derive(Debug, Clone, Default)]
pub struct ClientAccess {
    tls: Option<Arc<ClientTls>>,
    user: Option<Arc<User>>,
}

#[derive(Debug)]
struct ClientTls {
    /// For HTTP/1.1.
    plain: Arc<ClientConfig>,
    /// For gRPC.
    grpc: Arc<ClientConfig>,
    /// Whether the client presents a certificate.
    has_certificate: bool,
}

#[derive(Clone)]
struct User {
    name: String,
    password: String,
    /// Whether a member without a majority may check the password against its own copy.
    accepts_own_copy: bool,
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "User {{ name: {:?}, .. }}", self.name)
    }
}

/// Why a connection failed, and whether to try again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectError {
    /// No server answers. Another attempt may succeed.
    Unreachable(String),
    /// The TLS settings or the user are wrong. Another attempt would fail too.
    Refused(String),
}

/// For a request that only reads.
impl From<CallError> for ConnectError {
    fn from(error: CallError) -> ConnectError {
        match error {
            CallError::Refused(why) => ConnectError::Refused(why),
            CallError::Unknown(why) => ConnectError::Unreachable(why),
        }
    }
}

impl From<ConnectError> for String {
    fn from(error: ConnectError) -> String {
        let (ConnectError::Unreachable(sentence) | ConnectError::Refused(sentence)) = error;
        sentence
    }
}

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + std::fmt::Debug {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send + std::fmt::Debug> Stream for S {}

impl ClientAccess {
    /// Reads the settings from options with etcdctl's names.
    ///
    /// # Errors
    /// One sentence about the option or file that is wrong.
    pub fn read(
        cacert: Option<&Path>,
        cert: Option<&Path>,
        key: Option<&Path>,
    ) -> Result<ClientAccess, String> {
        let tls = match (cacert, own_files(cert, key)?) {
            (None, None) => None,
            (None, Some(_)) => {
                return Err("--cert needs --cacert, the CA of the servers' certificates".to_owned());
            }
            (Some(authority), own) => Some(ClientTls::new(&read_file(authority)?, own)?),
        };
        Ok(ClientAccess { tls: tls.map(Arc::new), user: None })
    }

    /// TLS that accepts any server's certificate, as libpq does for `sslmode=require`.
    ///
    /// # Errors
    /// One sentence about the file that is wrong.
    pub fn unverified(cert: Option<&Path>, key: Option<&Path>) -> Result<ClientAccess, String> {
        let algorithms = certificates::provider().signature_verification_algorithms;
        let config = verifying_with(ChainVerifier::believing_all(algorithms))?;
        let tls = ClientTls::of(config, own_files(cert, key)?)?;
        Ok(ClientAccess { tls: Some(Arc::new(tls)), user: None })
    }

    /// The same settings with this user.
    #[must_use]
    pub fn as_user(&self, name: &str, password: &str) -> ClientAccess {
        let (name, password) = (name.to_owned(), password.to_owned());
        let user = User { name, password, accepts_own_copy: false };
        ClientAccess { tls: self.tls.clone(), user: Some(Arc::new(user)) }
    }

    /// The same settings, with a login that also works at a member without a majority.
    #[must_use]
    pub fn without_need_of_majority(&self) -> ClientAccess {
        let user = self.user.as_deref().map(|user| User { accepts_own_copy: true, ..user.clone() });
        ClientAccess { tls: self.tls.clone(), user: user.map(Arc::new) }
    }

    /// The same settings without a user.
    #[must_use]
    pub fn without_user(&self) -> ClientAccess {
        ClientAccess { tls: self.tls.clone(), user: None }
    }

    /// Name and password, if there is a user.
    pub fn user(&self) -> Option<(&str, &str)> {
        self.user.as_ref().map(|user| (user.name.as_str(), user.password.as_str()))
    }

    /// Whether connections use TLS.
    pub fn is_secure(&self) -> bool {
        self.tls.is_some()
    }

    /// The `host:port` of an endpoint. Like stock clients, accepts a URL too.
    fn address<'a>(&self, endpoint: &'a str) -> Result<&'a str, ConnectError> {
        let (scheme, bare) = endpoint.split_once("://").unwrap_or(("", endpoint));
        let refusal = match (scheme, self.is_secure()) {
            ("https", false) => format!("{endpoint} needs --cacert, the CA certificate to trust"),
            ("http", true) => format!("{endpoint} is without TLS: leave --cacert out"),
            ("" | "http" | "https", _) => return Ok(bare.trim_end_matches('/')),
            _ => format!("{endpoint} is no endpoint: use host:port, or a URL of http or https"),
        };
        Err(ConnectError::Refused(refusal))
    }

    /// Connects to `endpoint` (`host:port` or a URL), and logs in if there is a user.
    pub async fn channel(
        &self,
        endpoint: &str,
        timeout: Duration,
    ) -> Result<Transport, ConnectError> {
        let channel = self.connect(endpoint, timeout).await?;
        let token = match &self.user {
            None => None,
            Some(user) => authenticate(channel.clone(), endpoint, user).await?,
        };
        Ok(InterceptedService::new(channel, Bearer { header: "token", value: token }))
    }

    /// Connects to a port for Temporal's clients, where each call brings the password.
    pub async fn temporal_channel(
        &self,
        endpoint: &str,
        timeout: Duration,
    ) -> Result<Transport, ConnectError> {
        let channel = self.connect(endpoint, timeout).await;
        // A port without TLS logs a warning about the probe, so it follows only a failure.
        let has_failed = match &channel {
            Ok(channel) => !self.is_secure() && breaks_off(channel.clone()).await,
            Err(_) => true,
        };
        if has_failed && self.lacks_tls(endpoint).await {
            return Err(ConnectError::Refused(format!("{endpoint} speaks TLS: use --cacert")));
        }
        let channel = channel?;
        let key = self.user().map(|(name, password)| format!("Bearer {name}:{password}").parse());
        let key = key.transpose();
        let key = key.map_err(|_| ConnectError::Refused("the password is no plain text".into()))?;
        Ok(InterceptedService::new(channel, Bearer { header: "authorization", value: key }))
    }

    async fn connect(&self, endpoint: &str, timeout: Duration) -> Result<Channel, ConnectError> {
        let address = self.address(endpoint)?;
        let unfit = |error: &dyn std::fmt::Display| {
            ConnectError::Refused(format!("{address} is not an address: {error}"))
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| unfit(&error))?
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(timeout)
            .tcp_nodelay(true);
        let channel = match &self.tls {
            None => endpoint.connect().await,
            Some(tls) => {
                let origin = format!("https://{address}").parse().map_err(|error| unfit(&error))?;
                let host = host(address).map_err(ConnectError::Refused)?;
                let (address, config) = (address.to_owned(), Arc::clone(&tls.grpc));
                endpoint
                    .origin(origin)
                    .connect_with_connector(Secured { address, host, config })
                    .await
            }
        };
        channel.map_err(|error| no_connection(address, &error))
    }

    /// Opens a connection for plain HTTP or Kafka's protocol.
    pub async fn stream(&self, endpoint: &str) -> Result<Box<dyn Stream>, String> {
        self.stream_after(endpoint, &[]).await
    }

    /// Opens a connection for PostgreSQL's protocol, whose clients ask for TLS with these bytes.
    pub async fn stream_after(
        &self,
        endpoint: &str,
        tls_request: &[u8],
    ) -> Result<Box<dyn Stream>, String> {
        let address = self.address(endpoint)?;
        let failed = |error: std::io::Error| format!("cannot connect to {address}: {error}");
        let mut stream = TcpStream::connect(address).await.map_err(failed)?;
        stream.set_nodelay(true).map_err(failed)?;
        if self.is_secure() && !tls_request.is_empty() {
            stream.write_all(tls_request).await.map_err(failed)?;
            if stream.read_u8().await.map_err(failed)? != b'S' {
                return Err(format!(
                    "{address} does not speak TLS: without it, leave --cacert out"
                ));
            }
        }
        self.secure(address, stream).await.map_err(failed)
    }

    /// Begins TLS, if these settings have it, on a connection to `address` (`host:port`).
    pub async fn secure(&self, address: &str, stream: TcpStream) -> io::Result<Box<dyn Stream>> {
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        let host = host(address).map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(Arc::clone(&tls.plain)).connect(host, stream).await?))
    }

    /// Whether the server at `endpoint` requires TLS and this client does not use it. Without this
    /// check, such a connection only stays silent.
    pub(crate) async fn lacks_tls(&self, endpoint: &str) -> bool {
        let (false, Ok(address)) = (self.is_secure(), self.address(endpoint)) else { return false };
        let probe = async {
            let stream = TcpStream::connect(address).await.ok()?;
            let config = client_config(&[]).ok()?.with_no_client_auth();
            let connector = TlsConnector::from(Arc::new(config));
            // No CA is trusted here, so the handshake fails; the error shows that the server
            // presented a certificate.
            let error = connector.connect(host(address).ok()?, stream).await.err()?;
            let error = error.get_ref()?.downcast_ref::<rustls::Error>()?;
            use rustls::Error::{AlertReceived, InvalidCertificate};
            Some(matches!(error, InvalidCertificate(_) | AlertReceived(_)))
        };
        tokio::time::timeout(CONNECT_TIMEOUT, probe).await.ok().flatten().unwrap_or(false)
    }

    /// What to do if a member advertises `http://` for a port that speaks TLS. Clients that take
    /// its address from the list of members cannot connect.
    pub async fn lacks_https(&self, url: &str) -> Option<String> {
        let address = url.strip_prefix("http://")?;
        if !self.is_secure() || !ClientAccess::default().lacks_tls(url).await {
            return None;
        }
        Some(format!(
            "it advertises {url}, but that port speaks TLS: restart it with --advertise-etcd \
             https://{address}"
        ))
    }

    /// The server's reason to refuse this client's certificate, or its absence. Under TLS 1.3, a
    /// client learns this only after its handshake.
    pub(crate) async fn objection(&self, endpoint: &str) -> Option<String> {
        let tls = self.tls.as_ref()?;
        let address = self.address(endpoint).ok()?;
        let probe = async {
            let stream = TcpStream::connect(address).await.ok()?;
            let connector = TlsConnector::from(Arc::clone(&tls.grpc));
            let error = match connector.connect(host(address).ok()?, stream).await {
                Ok(mut stream) => stream.read_u8().await.err()?,
                Err(error) => error,
            };
            match error.get_ref()?.downcast_ref::<rustls::Error>()? {
                rustls::Error::AlertReceived(alert) => Some(tls.explain(endpoint, *alert)),
                _ => None,
            }
        };
        tokio::time::timeout(CONNECT_TIMEOUT, probe).await.ok().flatten()
    }
}

/// Whether the server ends the connection instead of answering gRPC's health check, which needs
/// no login. Connecting alone does not show that, since it does not wait for the server.
async fn breaks_off(mut channel: Channel) -> bool {
    const EMPTY_MESSAGE: &str = "\0\0\0\0\0";
    let request = http::Request::post("/grpc.health.v1.Health/Check")
        .header("content-type", "application/grpc")
        .body(Body::new(EMPTY_MESSAGE.to_owned()))
        .expect("the path and the header are valid");
    let check = async {
        std::future::poll_fn(|context| channel.poll_ready(context)).await?;
        channel.call(request).await
    };
    matches!(tokio::time::timeout(CONNECT_TIMEOUT, check).await, Ok(Err(_)))
}

/// A connector that always uses TLS to `address`.
struct Secured {
    address: String,
    host: ServerName<'static>,
    config: Arc<ClientConfig>,
}

impl Service<Uri> for Secured {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (address, host) = (self.address.clone(), self.host.clone());
        let connector = TlsConnector::from(Arc::clone(&self.config));
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(TokioIo::new(connector.connect(host, stream).await?))
        })
    }
}

/// The host name that the server's certificate must be valid for.
fn host(address: &str) -> Result<ServerName<'static>, String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']).to_owned();
    ServerName::try_from(host).map_err(|error| format!("{address}: {error}"))
}

fn no_connection(address: &str, error: &tonic::transport::Error) -> ConnectError {
    let first: Option<&(dyn std::error::Error + 'static)> = Some(error);
    let mut chain = std::iter::successors(first, |error| error.source());
    // An I/O error that wraps another error does not return it as its source.
    let about_tls = chain.find_map(|error| match error.downcast_ref::<std::io::Error>() {
        Some(error) => error.get_ref()?.downcast_ref::<rustls::Error>(),
        None => error.downcast_ref::<rustls::Error>(),
    });
    match about_tls {
        None => {
            ConnectError::Unreachable(format!("cannot connect to {address}: {}", innermost(error)))
        }
        Some(rustls::Error::InvalidMessage(_)) => ConnectError::Refused(format!(
            "{address} does not speak TLS: without it, leave --cacert out"
        )),
        Some(error) => ConnectError::Refused(format!("TLS with {address}: {error}")),
    }
}

/// A TLS configuration that trusts these CAs (PEM).
fn client_config(authority: &[u8]) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, String> {
    let algorithms = certificates::provider().signature_verification_algorithms;
    let authorities = match authority {
        [] => Vec::new(),
        pem => certificates::certificates(pem).map_err(|error| format!("the CA file: {error}"))?,
    };
    let verifier =
        ChainVerifier::new(authorities, algorithms).map_err(|error| format!("the CA: {error}"))?;
    verifying_with(verifier)
}

fn verifying_with(
    verifier: ChainVerifier,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(certificates::provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)))
}

/// The PEM texts of a client's certificate and its key.
type OwnFiles = Option<(Vec<u8>, Vec<u8>)>;

fn own_files(cert: Option<&Path>, key: Option<&Path>) -> Result<OwnFiles, String> {
    match (cert, key) {
        (None, None) => Ok(None),
        (Some(cert), Some(key)) => Ok(Some((read_file(cert)?, read_file(key)?))),
        _ => Err("--cert and --key go together".to_owned()),
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

impl ClientTls {
    /// `authority` is the PEM text of the trusted CAs.
    fn new(authority: &[u8], own: OwnFiles) -> Result<ClientTls, String> {
        if authority.is_empty() {
            return Err("the CA file is empty".to_owned());
        }
        ClientTls::of(client_config(authority)?, own)
    }

    fn of(
        config: ConfigBuilder<ClientConfig, WantsClientCert>,
        own: OwnFiles,
    ) -> Result<ClientTls, String> {
        let has_certificate = own.is_some();
        let plain =
            match own {
                None => config.with_no_client_auth(),
                Some((chain, key)) => {
                    let chain = certificates::certificates(&chain);
                    let chain = chain.map_err(|error| format!("the own certificate: {error}"))?;
                    let key = certificates::private_key(&key);
                    let key = key.map_err(|error| format!("the own key: {error}"))?;
                    let own = certificates::own_certificate(chain, &key);
                    config.with_client_cert_resolver(own.map_err(|error| {
                        format!("the own certificate and key do not fit: {error}")
                    })?)
                }
            };
        let mut grpc = plain.clone();
        grpc.alpn_protocols = vec![b"h2".to_vec()];
        Ok(ClientTls { plain: Arc::new(plain), grpc: Arc::new(grpc), has_certificate })
    }

    fn explain(&self, endpoint: &str, alert: AlertDescription) -> String {
        if self.has_certificate {
            format!("{endpoint} does not take the certificate of --cert: {alert:?}")
        } else {
            format!("{endpoint} wants a client's certificate: use --cert and --key")
        }
    }
}

/// Logs in and returns a token; `None` if authentication is off.
async fn authenticate(
    channel: Channel,
    endpoint: &str,
    user: &User,
) -> Result<Option<MetadataValue<Ascii>>, ConnectError> {
    let request = AuthenticateRequest { name: user.name.clone(), password: user.password.clone() };
    let mut request = Request::new(request);
    if user.accepts_own_copy {
        request.metadata_mut().insert("quorate-login", MetadataValue::from_static("own-copy"));
    }
    let reply = match AuthClient::new(channel).authenticate(request).await {
        Ok(reply) => reply.into_inner(),
        Err(status) if status.message().ends_with("authentication is not enabled") => {
            return Ok(None);
        }
        Err(status) => {
            let why = status.message().to_owned();
            return Err(match CallError::from(status) {
                CallError::Refused(_) => ConnectError::Refused(format!("{}: {why}", user.name)),
                CallError::Unknown(_) => ConnectError::Unreachable(format!("{endpoint}: {why}")),
            });
        }
    };
    let token = reply.token.parse();
    let unfit = |_| ConnectError::Refused("the node's token cannot be sent back".to_owned());
    token.map(Some).map_err(unfit)
}

/// Adds the token or password to each request.
#[derive(Debug, Clone)]
pub struct Bearer {
    header: &'static str,
    value: Option<MetadataValue<Ascii>>,
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.value {
            request.metadata_mut().insert(self.header, value.clone());
        }
        Ok(request)
    }
}

/// The text of the innermost error. The transport's own text is always the same, while the system's
/// names the cause.
pub(crate) fn innermost(error: &dyn std::error::Error) -> String {
    let first = Some(error);
    let chain = std::iter::successors(first, |error| error.source());
    chain.last().map_or_else(String::new, ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::first_answering::first_answering;
    use crate::local_certificates::LocalCertificates;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::ServerConfig;

    #[test]
    fn half_of_what_tls_needs_is_refused() {
        let file = Path::new("/no/such/file");
        let refusal = |cacert, cert, key| {
            ClientAccess::read(cacert, cert, key).expect_err("it is not enough")
        };
        assert!(refusal(None, Some(file), None).contains("go together"));
        assert!(refusal(Some(file), None, None).contains("/no/such/file"));
    }

    #[test]
    fn an_endpoint_may_be_a_url_that_fits() {
        let plain = ClientAccess::default();
        for endpoint in ["a:1", "http://a:1", "http://a:1/"] {
            assert_eq!(plain.address(endpoint), Ok("a:1"));
        }
        let refused = |access: &ClientAccess, endpoint| {
            let Err(ConnectError::Refused(why)) = access.address(endpoint) else {
                panic!("{endpoint} does not fit");
            };
            why
        };
        assert!(refused(&plain, "https://a:1").contains("needs --cacert"));
        assert!(refused(&plain, "unix://a").contains("no endpoint"));
        let config = client_config(&[]).expect("no authority is trusted").with_no_client_auth();
        let (plain, grpc) = (Arc::new(config.clone()), Arc::new(config));
        let tls = ClientTls { plain, grpc, has_certificate: false };
        let secure = ClientAccess { tls: Some(Arc::new(tls)), user: None };
        assert_eq!(secure.address("https://a:1"), Ok("a:1"));
        assert!(refused(&secure, "http://a:1").contains("leave --cacert out"));
    }

    /// The error text must be clear if only one side uses TLS.
    #[tokio::test]
    async fn tls_on_one_side_alone_is_said_plainly() {
        let directory = std::env::temp_dir().join(format!("quorate-half-{}", std::process::id()));
        let files = LocalCertificates::make(&directory).expect("certificates");
        let secure = ClientAccess::read(Some(&files.authority), None, None).expect("an authority");
        let acceptor = acceptor(&files, None);
        let (tls, plain) = (listener().await, listener().await);
        let addresses = [&tls, &plain].map(|port| port.local_addr().expect("bound").to_string());
        let serve = async {
            loop {
                tokio::select! {
                    accepted = tls.accept() => {
                        drop(acceptor.accept(accepted.expect("one").0).await);
                    }
                    accepted = plain.accept() => {
                        let mut stream = accepted.expect("one").0;
                        drop(stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await);
                    }
                }
            }
        };
        let ask = async {
            let plain = ClientAccess::default();
            assert!(plain.lacks_tls(&addresses[0]).await);
            assert!(!plain.lacks_tls(&addresses[1]).await);
            assert!(!secure.lacks_tls(&addresses[0]).await);
            let refused = plain.temporal_channel(&addresses[0], CONNECT_TIMEOUT).await;
            let Err(ConnectError::Refused(why)) = refused else { panic!("it needs TLS") };
            assert!(why.contains("speaks TLS: use --cacert"), "{why}");
            let advice = secure.lacks_https(&format!("http://{}", addresses[0])).await;
            let expected = format!("--advertise-etcd https://{}", addresses[0]);
            assert!(advice.is_some_and(|advice| advice.ends_with(&expected)));
            assert_eq!(secure.lacks_https(&format!("http://{}", addresses[1])).await, None);
            let refused = secure.channel(&addresses[1], CONNECT_TIMEOUT).await;
            let Err(ConnectError::Refused(why)) = refused else { panic!("it is plain") };
            assert!(why.contains("does not speak TLS"), "{why}");
        };
        tokio::select! {
            () = ask => {}
            () = serve => {}
        }
        std::fs::remove_dir_all(&directory).expect("the test's own directory");
    }

    #[test]
    fn a_local_certificate_covers_the_hosts_of_s3() {
        use rustls::pki_types::{CertificateDer, pem::PemObject};
        let name = format!("quorate-s3-hosts-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        let files = LocalCertificates::make(&directory).expect("certificates");
        let der = CertificateDer::from_pem_file(&files.member).expect("a certificate");
        let parsed = rustls::server::ParsedCertificate::try_from(&der).expect("it is valid");
        let covers = |host: &'static str| {
            let host = ServerName::try_from(host).expect("a host name");
            rustls::client::verify_server_name(&parsed, &host).is_ok()
        };
        assert!(covers("s3.localhost") && covers("photos.s3.localhost") && !covers("s3.example"));
        std::fs::remove_dir_all(&directory).expect("the test's own directory");
    }

    #[tokio::test]
    async fn a_port_that_has_not_failed_gets_no_tls_probe() {
        let port = listener().await;
        let address = port.local_addr().expect("bound").to_string();
        let plain = ClientAccess::default();
        plain.temporal_channel(&address, 10 * CONNECT_TIMEOUT).await.expect("it listens");
        let mut first = port.accept().await.expect("one").0;
        assert_eq!(first.read_u8().await.expect("a byte"), b'P', "HTTP/2 begins with PRI");
        assert!(tokio::time::timeout(Duration::ZERO, port.accept()).await.is_err());
    }

    /// A server with the members' certificate. With `authority`, it also requires one from clients.
    fn acceptor(files: &LocalCertificates, authority: Option<&Path>) -> TlsAcceptor {
        let pem = |path: &Path| std::fs::read(path).expect("a file");
        let chain = |path| certificates::certificates(&pem(path)).expect("certificates");
        let provider = certificates::provider();
        let algorithms = provider.signature_verification_algorithms;
        let server = ServerConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .expect("sound");
        let server = match authority {
            None => server.with_no_client_auth(),
            Some(path) => {
                let verifier = ChainVerifier::new(chain(path), algorithms).expect("an authority");
                server.with_client_cert_verifier(Arc::new(verifier))
            }
        };
        let key = certificates::private_key(&pem(&files.member_key)).expect("a key");
        let own = certificates::own_certificate(chain(&files.member), &key).expect("they fit");
        TlsAcceptor::from(Arc::new(server.with_cert_resolver(own)))
    }

    #[tokio::test]
    async fn a_certificate_that_is_missing_or_not_believed_is_said_plainly() {
        let directory = std::env::temp_dir().join(format!("quorate-own-{}", std::process::id()));
        let files = LocalCertificates::make(&directory.join("members")).expect("certificates");
        let others = LocalCertificates::make(&directory.join("others")).expect("certificates");
        let port = listener().await;
        let endpoints = [port.local_addr().expect("bound").to_string()];
        let acceptor = acceptor(&files, Some(&files.authority));
        let serve = async {
            loop {
                drop(acceptor.accept(port.accept().await.expect("one").0).await);
            }
        };
        let ask = async {
            let authority = Some(files.authority.as_path());
            let none = ClientAccess::read(authority, None, None).expect("an authority");
            let (cert, key) = (others.member.as_path(), others.member_key.as_path());
            let strange = ClientAccess::read(authority, Some(cert), Some(key)).expect("they fit");
            for (access, hint) in [(none, "use --cert and --key"), (strange, "does not take")] {
                let refused = first_answering(&access, &endpoints, CONNECT_TIMEOUT).await;
                let Err(ConnectError::Refused(why)) = refused else { panic!("it is not let in") };
                assert!(why.contains(hint), "{why}");
            }
        };
        tokio::select! {
            () = ask => {}
            () = serve => {}
        }
        std::fs::remove_dir_all(&directory).expect("the test's own directory");
    }

    async fn listener() -> TcpListener {
        TcpListener::bind("127.0.0.1:0").await.expect("a free port")
    }

    #[test]
    fn a_password_is_not_printed() {
        let access = ClientAccess::default().as_user("root", "secret");
        assert!(!format!("{access:?}").contains("secret"));
    }
}

//! The HTTP client for `object_store`, made of the hyper and rustls that the server has anyway.
//!
//! It trusts the system's certificate authorities, or those in `SSL_CERT_FILE`. Each request of the
//! archive may be repeated. So all that can pass by itself becomes an error of the kind
//! [`TRANSIENT`], which `object_store` always repeats.

use crate::proxy::{Proxies, Router, is_secure};
use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::PROXY_AUTHORIZATION;
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect};
use hyper_util::rt::TokioExecutor;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpService,
};
use rustls::{ClientConfig, RootCertStore};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

pub(crate) const TRANSIENT: HttpErrorKind = HttpErrorKind::Request;
const PERMANENT: HttpErrorKind = HttpErrorKind::InvalidRequest;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for the head of an answer, plus a second for each so many bytes of the request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// The longest pause within the body of an answer.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// S3 closes idle connections after about 20 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Far above the largest object of an archive.
const ANSWER_BYTES_MAX: usize = 256 << 20;

type AnyError = Box<dyn Error + Send + Sync>;

#[derive(Debug)]
pub(crate) struct Connector(pub(crate) Proxies);

#[derive(Debug)]
struct Service {
    client: Client<HttpsConnector<Router>, HttpRequestBody>,
    proxies: Proxies,
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let tls = ClientConfig::builder_with_provider(Arc::new(certificates::provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider has cipher suites for the default versions");
        // A system without authorities can still use plain HTTP.
        let tls = (tls.clone().with_native_roots())
            .unwrap_or_else(|_| tls.with_root_certificates(RootCertStore::empty()));
        let secure = HttpsConnectorBuilder::new().with_tls_config(tls.with_no_client_auth());
        let router = Router { tcp, proxies: self.0.clone() };
        let connector = secure.https_or_http().enable_http1().wrap_connector(router);
        let mut builder = Client::builder(TokioExecutor::new());
        let client = builder.pool_idle_timeout(IDLE_TIMEOUT).build(connector);
        Ok(HttpClient::new(Service { client, proxies: self.0.clone() }))
    }
}

#[async_trait::async_trait]
impl HttpService for Service {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let proxy = self.proxies.proxy_for(request.uri());
        let proxy = proxy.map_err(|why| HttpError::new_boxed(PERMANENT, why.into()))?;
        let mut route = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        if let Some(proxy) = proxy {
            route += &format!(" through the proxy {}", proxy.address);
            // Inside a tunnel, the store would get the proxy's password.
            if let Some(value) = proxy.authorization.filter(|_| !is_secure(request.uri())) {
                request.headers_mut().insert(PROXY_AUTHORIZATION, value);
            }
        }
        let failed = |kind, why| HttpError::new_boxed(kind, format!("{route}: {why}").into());
        let response = self.exchange(request).await.map_err(|error| {
            let mut why = root_cause(&*error);
            if why.contains("UnknownIssuer") {
                why += "; this machine does not trust the store's CA: install the package \
                        ca-certificates, or name the CA's file in SSL_CERT_FILE";
            }
            let is_refused = why.contains("certificate") || why.contains("proxy authorization");
            failed(if is_refused { PERMANENT } else { TRANSIENT }, why)
        })?;
        let (status, body) = (response.status(), response.body());
        let said = || format!("{status} {}", String::from_utf8_lossy(body));
        match status {
            StatusCode::INSUFFICIENT_STORAGE => Err(failed(PERMANENT, said())),
            _ if is_transient(status, body) => Err(failed(TRANSIENT, said())),
            _ => Ok(response.map(Into::into)),
        }
    }
}

impl Service {
    async fn exchange(&self, request: HttpRequest) -> Result<hyper::Response<Bytes>, AnyError> {
        let seconds = request.body().content_length() as u64 / BYTES_PER_SECOND_MIN;
        let limit = ANSWER_TIMEOUT + Duration::from_secs(seconds);
        let answer = timeout(limit, self.client.request(request)).await;
        let (head, body) = answer.map_err(|_| "it does not answer")??.into_parts();
        Ok(hyper::Response::from_parts(head, download(body).await?))
    }
}

async fn download(body: Incoming) -> Result<Bytes, AnyError> {
    let (mut body, mut content) = (Limited::new(body, ANSWER_BYTES_MAX), BytesMut::new());
    while let Some(frame) =
        timeout(STALL_TIMEOUT, body.frame()).await.map_err(|_| "the download has stalled")?
    {
        frame?.data_ref().into_iter().for_each(|data| content.extend_from_slice(data));
    }
    Ok(content.freeze())
}

fn is_transient(status: StatusCode, body: &[u8]) -> bool {
    match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        StatusCode::BAD_REQUEST => String::from_utf8_lossy(body).contains(">RequestTimeout<"),
        _ => status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED,
    }
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

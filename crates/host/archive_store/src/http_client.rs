//! The HTTP client for `object_store`, made of the hyper and rustls that the server has anyway.
//!
//! It trusts the system's certificate authorities, or those in `SSL_CERT_FILE`.

use http_body_util::{BodyExt, Limited};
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
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for the head of an answer, plus a second for each so many bytes of the request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// S3 closes idle connections after about 20 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Far above the largest object of an archive.
const ANSWER_BYTES_MAX: usize = 256 << 20;

#[derive(Debug)]
pub(crate) struct Connector;

#[derive(Debug)]
struct Service(Client<HttpsConnector<connect::HttpConnector>, HttpRequestBody>);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        // A system without authorities can still use plain HTTP.
        let tls = ClientConfig::builder().with_native_roots().unwrap_or_else(|_| {
            ClientConfig::builder().with_root_certificates(RootCertStore::empty())
        });
        let secure = HttpsConnectorBuilder::new().with_tls_config(tls.with_no_client_auth());
        let connector = secure.https_or_http().enable_http1().wrap_connector(tcp);
        let mut builder = Client::builder(TokioExecutor::new());
        Ok(HttpClient::new(Service(builder.pool_idle_timeout(IDLE_TIMEOUT).build(connector))))
    }
}

#[async_trait::async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        // Each request of the archive may be repeated, and this kind of error always is.
        let failed = |mut error: &dyn Error| {
            while let Some(source) = error.source() {
                error = source;
            }
            HttpError::new_boxed(HttpErrorKind::Request, format!("{host}: {error}").into())
        };
        let seconds = request.body().content_length() as u64 / BYTES_PER_SECOND_MIN;
        let timeout = ANSWER_TIMEOUT + Duration::from_secs(seconds);
        let answer = tokio::time::timeout(timeout, self.0.request(request)).await;
        let (head, body) =
            answer.map_err(|it| failed(&it))?.map_err(|it| failed(&it))?.into_parts();
        let body =
            Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(|it| failed(&*it))?;
        Ok(HttpResponse::from_parts(head, body.to_bytes().into()))
    }
}

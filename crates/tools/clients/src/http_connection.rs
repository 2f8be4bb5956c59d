//! A connection for HTTP/1.1 over hyper's client, with bodies in memory.
//!
//! It starts no task: a request drives the connection, on any runtime. Its futures are boxed, so
//! that hyper's generic code is compiled once, in this crate. Not here: time limits.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Body;
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper_util::rt::TokioIo;

use crate::client_access::{ClientAccess, Stream, innermost};

/// Largest body of a response.
const BODY_BYTES_MAX: usize = 256 << 20;

pub type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

#[derive(Debug, Clone, Default)]
pub struct HttpRequest {
    pub method: &'static str,
    /// The path and the query, escaped.
    pub target: String,
    /// The connection adds `host` and `content-length`.
    pub headers: BTreeMap<String, String>,
    pub body: Bytes,
}

impl HttpRequest {
    pub fn new(method: &'static str, target: &str) -> HttpRequest {
        HttpRequest { method, target: target.to_owned(), ..HttpRequest::default() }
    }
}

#[derive(Debug, Clone, Default)]
pub struct HttpResponse {
    pub status: u16,
    /// Names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Bytes,
}

impl HttpResponse {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

type Wire = Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>;

#[derive(Debug)]
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    /// `None` once it has ended.
    wire: Option<Box<Wire>>,
    host: String,
    body_bytes_max: usize,
}

impl HttpConnection {
    /// `endpoint` is `host:port` or a URL.
    ///
    /// # Errors
    /// `NotConnected`, with a sentence that names the address.
    pub fn open<'a>(access: &'a ClientAccess, endpoint: &'a str) -> Pending<'a, HttpConnection> {
        Box::pin(async move {
            let stream = access.stream(endpoint).await;
            let stream = stream.map_err(|why| io::Error::new(ErrorKind::NotConnected, why))?;
            let host = endpoint.rsplit("://").next().unwrap_or(endpoint).trim_end_matches('/');
            HttpConnection::over(stream, host).await
        })
    }

    async fn over(stream: Box<dyn Stream>, host: &str) -> io::Result<HttpConnection> {
        let (sender, wire) = handshake(TokioIo::new(stream)).await.map_err(broken)?;
        let (wire, host) = (Some(Box::new(wire)), host.to_owned());
        Ok(HttpConnection { sender, wire, host, body_bytes_max: BODY_BYTES_MAX })
    }

    /// Lowers the limit for the body of a response.
    #[must_use]
    pub fn with_body_limit(self, body_bytes_max: usize) -> HttpConnection {
        HttpConnection { body_bytes_max, ..self }
    }

    /// The value of the header `host`.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    /// After an error, a dropped call or a response with `connection: close`, the connection is of
    /// no use.
    pub fn send(&mut self, request: HttpRequest) -> Pending<'_, HttpResponse> {
        let HttpConnection { sender, wire, host, body_bytes_max } = self;
        Box::pin(async move {
            let mut exchange = pin!(exchange(sender, host, request, *body_bytes_max));
            poll_fn(|context| {
                // If the wire fails, hyper passes its error to the exchange.
                if wire.as_mut().is_some_and(|wire| Pin::new(wire).poll(context).is_ready()) {
                    *wire = None;
                }
                exchange.as_mut().poll(context)
            })
            .await
        })
    }
}

async fn exchange(
    sender: &mut SendRequest<Full<Bytes>>,
    host: &str,
    request: HttpRequest,
    body_bytes_max: usize,
) -> io::Result<HttpResponse> {
    let mut head = hyper::Request::builder().method(request.method).uri(request.target);
    head = head.header(HOST, host).header(CONTENT_LENGTH, request.body.len());
    for (name, value) in request.headers {
        head = head.header(name, value);
    }
    let request = head.body(Full::new(request.body)).map_err(io::Error::other)?;
    sender.ready().await.map_err(broken)?;
    let (head, mut incoming) = sender.send_request(request).await.map_err(broken)?.into_parts();
    let announced = incoming.size_hint().lower().min(body_bytes_max as u64);
    let mut body = Vec::with_capacity(announced as usize);
    while let Some(frame) = incoming.frame().await {
        let Ok(chunk) = frame.map_err(broken)?.into_data() else { continue };
        if body.len() + chunk.len() > body_bytes_max {
            return Err(io::Error::other(format!("a response has over {body_bytes_max} bytes")));
        }
        body.extend_from_slice(&chunk);
    }
    let headers = head.headers.iter().map(|(name, value)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    });
    Ok(HttpResponse { status: head.status.as_u16(), headers: headers.collect(), body: body.into() })
}

fn broken(error: hyper::Error) -> io::Error {
    io::Error::other(innermost(&error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Its server reads a request with this many bytes of body before each answer, and then closes.
    async fn answered_by(script: Vec<(usize, Vec<u8>)>) -> HttpConnection {
        let (near, mut far) = tokio::io::duplex(64 << 10);
        tokio::spawn(async move {
            for (length, answer) in script {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(far.read_u8().await.expect("a request"));
                }
                let expected = format!("\r\nhost: a:1\r\ncontent-length: {length}\r\n");
                assert!(String::from_utf8_lossy(&head).contains(&expected));
                far.read_exact(&mut vec![0; length]).await.expect("a body");
                far.write_all(&answer).await.expect("the client reads");
            }
        });
        HttpConnection::over(Box::new(near), "a:1").await.expect("no bytes pass yet")
    }

    fn ok(announced: usize, body: &[u8]) -> Vec<u8> {
        [format!("HTTP/1.1 200 OK\r\nContent-Length: {announced}\r\n\r\n").as_bytes(), body]
            .concat()
    }

    #[tokio::test]
    async fn one_connection_carries_large_bodies_and_every_kind_of_answer() {
        let large = vec![7; 1 << 20];
        let mut connection = answered_by(vec![
            (large.len(), ok(large.len(), &large)),
            (0, ok(9, b"")),
            (0, b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n".into()),
            (0, b"HTTP/1.0 400 Bad Request\r\n\r\nuntil the end".into()),
        ])
        .await;
        let put = HttpRequest { body: large.clone().into(), ..HttpRequest::new("PUT", "/a?") };
        assert!(connection.send(put).await.expect("answered").body == large);
        let head = connection.send(HttpRequest::new("HEAD", "/")).await.expect("answered");
        assert_eq!(head.header("content-length"), "9");
        for expected in [(200, &b"a"[..]), (400, b"until the end")] {
            let response = connection.send(HttpRequest::new("GET", "/")).await.expect("answered");
            assert_eq!((response.status, &response.body[..]), expected);
        }
        connection.send(HttpRequest::new("GET", "/")).await.expect_err("it is closed");
    }

    #[tokio::test]
    async fn an_answer_that_is_too_long_cut_or_missing_fails() {
        let (whole, long, cut) = (ok(3, b"abc"), ok(4, b"abcd"), ok(3, b"ab"));
        for (answer, is_ok) in [(whole, true), (long, false), (cut, false), (Vec::new(), false)] {
            let mut connection = answered_by(vec![(0, answer)]).await.with_body_limit(3);
            assert_eq!(connection.send(HttpRequest::new("GET", "/")).await.is_ok(), is_ok);
        }
    }
}

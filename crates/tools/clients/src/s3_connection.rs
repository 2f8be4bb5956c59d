//! A connection for S3's protocol: signed requests over HTTP/1.1, with bodies in memory.
//!
//! It talks only to the address that it is given, and takes its key from its caller.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;

use bytes::Bytes;
use ring::digest::{SHA256, digest};
use ring::hmac;

use crate::client_access::ClientAccess;
use crate::http_connection::{HttpConnection, HttpRequest, HttpResponse};

#[derive(Clone)]
pub struct AccessKey {
    pub id: String,
    pub secret: String,
}

impl AccessKey {
    /// For a cluster without authentication.
    pub fn any() -> AccessKey {
        AccessKey { id: "any".to_owned(), secret: "any".to_owned() }
    }
}

#[derive(Debug, Clone, Default)]
pub struct S3Request {
    pub method: &'static str,
    /// Not escaped, such as `/bucket/a name`.
    pub path: String,
    pub query: BTreeMap<String, String>,
    /// Names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: Bytes,
}

impl S3Request {
    pub fn new(method: &'static str, path: impl Into<String>) -> S3Request {
        S3Request { method, path: path.into(), ..S3Request::default() }
    }

    pub fn parameter(mut self, name: &str, value: impl ToString) -> S3Request {
        self.query.insert(name.to_owned(), value.to_string());
        self
    }

    pub fn header(mut self, name: &str, value: impl ToString) -> S3Request {
        self.headers.insert(name.to_owned(), value.to_string());
        self
    }

    pub fn body(self, body: impl Into<Bytes>) -> S3Request {
        S3Request { body: body.into(), ..self }
    }

    /// With a signature of version 4.
    fn signed(&self, host: &str, key: &AccessKey) -> HttpRequest {
        let (date, payload) = (now(), sha256(&self.body));
        let mut headers = self.headers.clone();
        let own = [("host", host), ("x-amz-date", &date), ("x-amz-content-sha256", &payload)];
        headers.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let pairs =
            self.query.iter().map(|(name, value)| (name, escape(value).replace('/', "%2F")));
        let query =
            pairs.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&");
        let names = headers.keys().map(String::as_str).collect::<Vec<_>>().join(";");
        let lines: String =
            headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let (method, path) = (self.method, escape(&self.path));
        let request = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{payload}");
        let scope = format!("{}/us-east-1/s3/aws4_request", &date[..8]);
        let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{}", sha256(request.as_bytes()));
        let secret = format!("AWS4{}", key.secret).into_bytes();
        let signature = scope.split('/').chain([text.as_str()]).fold(secret, |key, part| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        });
        let (id, signature) = (&key.id, hex(&signature));
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={id}/{scope},SignedHeaders={names},Signature={signature}"
        );
        headers.insert("authorization".to_owned(), authorization);
        headers.remove("host");
        HttpRequest { method, target: format!("{path}?{query}"), headers, body: self.body.clone() }
    }
}

pub type S3Response = HttpResponse;

impl S3Response {
    /// The texts of all elements with this name, which must have no attributes or children.
    pub fn texts(&self, element: &str) -> Vec<String> {
        let (body, start) = (String::from_utf8_lossy(&self.body), format!("<{element}>"));
        let plain = |rest: &str| {
            let entities = [("&quot;", "\""), ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&")];
            let text = rest.split('<').next().unwrap_or_default().to_owned();
            entities.into_iter().fold(text, |text, (entity, letter)| text.replace(entity, letter))
        };
        body.split(&start).skip(1).map(plain).collect()
    }

    /// The text of the first such element; empty if there is none.
    pub fn text(&self, element: &str) -> String {
        self.texts(element).into_iter().next().unwrap_or_default()
    }
}

#[derive(Debug)]
pub struct S3Connection(HttpConnection);

impl S3Connection {
    pub async fn open(access: &ClientAccess, address: &str) -> io::Result<S3Connection> {
        HttpConnection::open(access, address).await.map(S3Connection)
    }

    /// After an error, or a response with `connection: close`, the connection is of no use.
    pub async fn send(&mut self, request: &S3Request, key: &AccessKey) -> io::Result<S3Response> {
        let signed = request.signed(self.0.host(), key);
        self.0.send(signed).await
    }
}

/// Escapes all but slashes and the characters that URLs never escape.
pub fn escape(text: &str) -> String {
    text.bytes().fold(String::new(), |mut text, byte| {
        if byte.is_ascii_alphanumeric() || b"-_.~/".contains(&byte) {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
        text
    })
}

/// Reads a name of a listing with `encoding-type=url`.
pub fn unescape(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for (digits, rest) in pieces.filter_map(|piece| piece.split_at_checked(2)) {
        bytes.extend(u8::from_str_radix(digits, 16).into_iter().chain(rest.bytes()));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

/// Such as `20260131T235959Z`.
fn now() -> String {
    let seconds = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    crate::utc_time::rfc_3339(seconds).replace(['-', ':'], "")
}

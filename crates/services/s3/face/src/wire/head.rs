//! Head: a request's line and headers, with the bucket, the name and the parameters decoded.
//!
//! Paths are never normalised: `a//b` and `a/../b` are names like any other.

use crate::refusal::{Refusal, Result, refuse};
use crate::request_fields::has_effect;
use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::BTreeMap;
use std::str::FromStr;

/// What signatures and listings escape, and the same without the slash.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const ESCAPED_IN_PATHS: &AsciiSet = &ESCAPED.remove(b'/');

/// Headers that must not come twice, beside those of `x-amz-` that have an effect: the signature
/// and the service could each read another one.
const SINGLE: [&str; 9] = [
    "host",
    "authorization",
    "content-md5",
    "date",
    "if-match",
    "if-none-match",
    "range",
    "x-amz-date",
    "x-amz-content-sha256",
];

pub(crate) struct Head {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    /// Empty in a request on the whole service.
    pub(crate) bucket: String,
    /// Empty in a request on a bucket.
    pub(crate) name: String,
    /// Whether the host names the bucket, so that the whole path is the name.
    pub(crate) is_virtual_hosted: bool,
    pub(crate) query: BTreeMap<String, String>,
    pub(crate) headers: HeaderMap,
}

impl Head {
    pub(crate) fn of(parts: Parts) -> Result<Head> {
        let Parts { method, uri, mut headers, .. } = parts;
        let is_single = |name: &str| {
            SINGLE.contains(&name)
                || name.starts_with("x-amz-")
                    && !name.starts_with("x-amz-meta-")
                    && name != "x-amz-object-attributes"
                    && has_effect(&method, name)
        };
        let is_repeated = |name: &&HeaderName| headers.get_all(*name).iter().nth(1).is_some();
        if let Some(name) = headers.keys().filter(is_repeated).find(|name| is_single(name.as_str()))
        {
            return refuse("InvalidRequest", format!("the header {name} is repeated"));
        }
        // HTTP/2 has the host in the target.
        if let Some(host) = uri.authority().and_then(|host| host.as_str().parse().ok())
            && headers.insert(HOST, HeaderValue::clone(&host)).is_some_and(|other| other != host)
        {
            return refuse("InvalidRequest", "the request names two hosts");
        }
        let path = uri.path().strip_prefix('/').unwrap_or(uri.path());
        let (bucket, name) = path.split_once('/').unwrap_or((path, ""));
        let (bucket, name) = (decode(bucket)?, decode(name)?);
        let mut query = BTreeMap::new();
        for pair in uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let pair = pair.replace('+', " ");
            let (name, value) = pair.split_once('=').unwrap_or((&pair, ""));
            if query.insert(decode(name)?, decode(value)?).is_some() {
                return refuse("InvalidArgument", format!("the parameter {name:.100} is repeated"));
            }
        }
        Ok(Head { method, uri, bucket, name, is_virtual_hosted: false, query, headers })
    }

    pub(crate) fn use_bucket_of_host(&mut self, bucket: String) -> Result<()> {
        self.name = decode(self.uri.path().strip_prefix('/').unwrap_or(self.uri.path()))?;
        (self.bucket, self.is_virtual_hosted) = (bucket, true);
        Ok(())
    }

    /// A header's value. One that is not UTF-8 reads as a text that no check accepts.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| str::from_utf8(value.as_bytes()).unwrap_or("\u{fffd}"))
    }

    pub(crate) fn owned_header(&self, name: &str) -> Option<String> {
        self.header(name).map(str::to_owned)
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    pub(crate) fn number<T: FromStr>(&self, parameter: &str) -> Result<Option<T>> {
        parsed(parameter, self.parameter(parameter))
    }

    pub(crate) fn header_number<T: FromStr>(&self, header: &str) -> Result<Option<T>> {
        parsed(header, self.header(header))
    }

    /// Presigned URLs carry `x-amz-` headers as parameters. Moves those to the headers, but for
    /// the ones that make up the signature.
    pub(crate) fn hoist(&mut self, signing: &[&str]) -> Result<()> {
        self.query.retain(|name, _| !signing.contains(&name.as_str()));
        // AWS's SDKs add this pair by default, when they sign a URL without knowing its body.
        let of_no_body =
            [("x-amz-checksum-crc32", "AAAAAA=="), ("x-amz-sdk-checksum-algorithm", "CRC32")];
        if of_no_body.iter().all(|(name, value)| self.parameter(name) == Some(value)) {
            self.query.retain(|name, _| of_no_body.iter().all(|(default, _)| name != default));
        }
        let is_header = |name: &String| {
            let name = name.to_ascii_lowercase();
            name.starts_with("x-amz-") || name == "content-type" || name == "content-md5"
        };
        for (name, value) in self.query.extract_if(.., |name, _| is_header(name)) {
            let header = HeaderName::try_from(&name).ok().zip(HeaderValue::try_from(&value).ok());
            let (header, value) = header.ok_or_else(|| Refusal::invalid("a parameter", &name))?;
            if self.headers.insert(header, value.clone()).is_some_and(|other| other != value) {
                return refuse("InvalidArgument", format!("{name:.100} has two values"));
            }
        }
        Ok(())
    }
}

fn parsed<T: FromStr>(name: &str, text: Option<&str>) -> Result<Option<T>> {
    text.map(|text| text.parse().map_err(|_| Refusal::invalid(name, text))).transpose()
}

pub(crate) fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).or_else(|_| refuse("InvalidURI", "Couldn't parse the specified URI."))
}

pub(crate) fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

pub(crate) fn escape_path(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED_IN_PATHS).to_string()
}

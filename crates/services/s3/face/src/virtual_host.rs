//! Virtual-hosted requests, which name their bucket in the host: `BUCKET.DOMAIN/NAME`.
//!
//! A request does not say which style it has: `files.example.com/a/b` is the file `a/b` in the
//! bucket `files`, or `b` in the bucket `a`. So the host decides, by the rules of [`Style`].

use crate::front_end::Connection;
use crate::refusal::{Refusal, Result};
use crate::wire::head::Head;
use files::{Bucket, Code, Failure, Reader};
use hyper::Method;
use hyper::http::uri::Authority;
use node::LogThrottle;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

/// A domain of every node. Names below `localhost` resolve without any setup (RFC 6761).
const LOCAL_DOMAIN: &str = "s3.localhost";

/// Finds the bucket of each request.
pub(crate) struct VirtualHosts {
    /// The host of `advertise-s3`.
    domain: Option<String>,
    /// Paces the look-ups that serve only the warning about an unknown domain.
    throttle: LogThrottle,
    has_warned: AtomicBool,
}

/// What a host says about the style of its requests.
#[derive(Debug, PartialEq, Eq)]
enum Style<'a> {
    /// An address, a single label, or one of the node's domains.
    Path,
    /// Below one of the node's domains, with this bucket.
    Virtual(&'a str),
    /// It looks like an endpoint's name with this in front, as `a.localhost` and `a.s3.example.com`
    /// do. It is virtual if it begins with the name of an existing bucket.
    Likely(&'a str),
    /// Any other name. It is path style.
    Unknown,
}

/// Where a request names its bucket.
pub(crate) enum Addressing {
    Path,
    /// In this host.
    Host(String),
    /// The host and the path both name a bucket.
    Ambiguous(Refusal),
}

impl VirtualHosts {
    /// `advertised` is `host:port`.
    pub(crate) fn new(advertised: Option<&str>) -> VirtualHosts {
        let (throttle, has_warned) = Default::default();
        // Local proxies serve path style under names such as `files.localhost`.
        let domain = advertised.and_then(host_name).filter(|host| host != "localhost");
        VirtualHosts { domain, throttle, has_warned }
    }

    /// Gives `head` the bucket of its host, if that names one.
    pub(crate) async fn resolve(
        &self,
        connection: &Connection,
        head: &mut Head,
    ) -> Result<Addressing> {
        let Some(host) = head.header("host").and_then(host_name) else {
            return Ok(Addressing::Path);
        };
        let (bucket, is_ambiguous) = match self.style(&host) {
            Style::Path => return Ok(Addressing::Path),
            Style::Unknown => {
                self.warn_of_unknown_domain(connection, &host, &head.bucket).await;
                return Ok(Addressing::Path);
            }
            Style::Virtual(bucket) => (bucket.to_owned(), false),
            Style::Likely(front) => {
                let (host, in_path) = (host.clone(), head.bucket.clone());
                let found = connection.store.read_all(move |names| {
                    Ok((bucket_in(names, &host)?, exists(names, &in_path)?))
                });
                match found.await?.unwrap_or_default() {
                    (Some(bucket), is_in_path_too) => (bucket, is_in_path_too),
                    (None, _) if needs_bucket_in_host(head) => (front.to_owned(), false),
                    (None, _) => return Ok(Addressing::Path),
                }
            }
        };
        let addressing = match is_ambiguous {
            true => Addressing::Ambiguous(ambiguity(&host, &bucket, &head.bucket)),
            false => Addressing::Host(host),
        };
        head.use_bucket_of_host(bucket)?;
        Ok(addressing)
    }

    /// Whether the host is a bucket's name below one of the node's domains.
    pub(crate) fn is_below_domain(&self, host: &str) -> bool {
        matches!(self.style(host), Style::Virtual(_))
    }

    fn style<'a>(&self, host: &'a str) -> Style<'a> {
        let domains = || self.domain.as_deref().into_iter().chain([LOCAL_DOMAIN]);
        let below = |domain: &str| host.strip_suffix(domain)?.strip_suffix('.');
        let is_address = host.starts_with('[') || host.parse::<IpAddr>().is_ok();
        if is_address || !host.contains('.') || domains().any(|domain| domain == host) {
            return Style::Path;
        }
        let before = |label: &str| host.rfind(label).map(|end| &host[..end]);
        let bucket = domains().filter_map(below).min_by_key(|bucket| bucket.len());
        let front = before(".s3.").or_else(|| before(".s3-")).or_else(|| below("localhost"));
        match (bucket, front) {
            (Some(bucket), _) if Bucket::allows_name(bucket) => Style::Virtual(bucket),
            (Some(_), _) => Style::Path,
            (None, Some(front)) => Style::Likely(front),
            (None, None) => Style::Unknown,
        }
    }

    /// Warns once if a request may have been meant for another bucket than that of its path.
    async fn warn_of_unknown_domain(&self, connection: &Connection, host: &str, in_path: &str) {
        if self.has_warned.load(Ordering::Relaxed) || !self.throttle.may_log() {
            return;
        }
        let owned = host.to_owned();
        let found = connection.store.read_here(move |names| bucket_in(names, &owned)).await;
        if let Ok(Some(Some(bucket))) = found
            && bucket != in_path
        {
            self.has_warned.store(true, Ordering::Relaxed);
            tracing::warn!(
                "the host {host:.300} begins with the bucket {bucket}, but its requests are served \
                 in path style; virtual-hosted requests need their domain in advertise-s3"
            );
        }
    }
}

/// In lower case, without a port or a final dot.
fn host_name(address: &str) -> Option<String> {
    let authority: Authority = address.parse().ok()?;
    Some(authority.host().trim_end_matches('.').to_ascii_lowercase())
}

/// The existing bucket with the longest name that the host begins with.
fn bucket_in(names: &Reader, host: &str) -> std::result::Result<Option<String>, Failure> {
    for (end, _) in host.rmatch_indices('.') {
        if exists(names, &host[..end])? {
            return Ok(Some(host[..end].to_owned()));
        }
    }
    Ok(None)
}

fn exists(names: &Reader, bucket: &str) -> std::result::Result<bool, Failure> {
    if !Bucket::allows_name(bucket) {
        return Ok(false);
    }
    match names.bucket(bucket) {
        Err(Failure::Refused(refusal)) if refusal.code() == Code::NoSuchBucket => Ok(false),
        found => found.map(|_| true),
    }
}

/// Whether the request means nothing in path style, as `PUT /` does.
fn needs_bucket_in_host(head: &Head) -> bool {
    head.bucket.is_empty() && (head.method != Method::GET || head.query.contains_key("list-type"))
}

fn ambiguity(host: &str, in_host: &str, in_path: &str) -> Refusal {
    let text = format!(
        "the host {host:.300} names the bucket {in_host}, and the path the bucket {in_path}: set \
         advertise-s3 to the client's endpoint, or use the endpoint {LOCAL_DOMAIN}"
    );
    Refusal::new("InvalidRequest", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_below_a_domain_are_surely_virtual() {
        let hosts = VirtualHosts::new(Some("Files.Example.com:9000"));
        for (host, style) in [
            ("127.0.0.1:9000", Style::Path),
            ("[::ffff:127.0.0.1]:9000", Style::Path),
            ("quorate", Style::Path),
            ("files.example.com", Style::Path),
            ("s3.localhost:9000", Style::Path),
            ("n1.files.example.com", Style::Path),
            ("WEB.files.example.com.:443", Style::Virtual("web")),
            ("my.web.s3.localhost", Style::Virtual("my.web")),
            ("web.localhost", Style::Likely("web")),
            ("web.s3.eu-west-1.example.org", Style::Likely("web")),
            ("webfiles.example.com", Style::Unknown),
            ("s3.example.com", Style::Unknown),
        ] {
            assert_eq!(hosts.style(&host_name(host).expect("a host")), style, "{host}");
        }
        let hosts = VirtualHosts::new(Some("localhost:9000"));
        assert_eq!(hosts.style("web.localhost"), Style::Likely("web"));
    }
}

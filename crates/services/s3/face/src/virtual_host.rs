//! Virtual-hosted requests, which name their bucket in the host: `BUCKET.DOMAIN/NAME`.
//!
//! A request does not say which style it has: `files.example.com/a/b` is the file `a/b` in the
//! bucket `files`, or `b` in the bucket `a`. So the host decides, by the rules of [`Style`].
//!
//! Invariant: a request is not served if its host may name another existing bucket.

use crate::front_end::Connection;
use crate::refusal::{Refusal, Result};
use crate::wire::head::Head;
use hyper::Method;
use hyper::http::uri::Authority;
use s3_files::{Bucket, Code, Failure, Reader};
use std::net::IpAddr;

/// A domain of every node. Names below `localhost` resolve without any setup (RFC 6761).
const LOCAL_DOMAIN: &str = "s3.localhost";
/// What follows `SERVICE.NAMESPACE` in Kubernetes.
const SERVICE_SUFFIXES: [&str; 2] = ["svc", "svc.cluster.local"];
/// The longest name of a bucket. It bounds the work for a long host.
const BUCKET_BYTES_MAX: usize = 63;
/// ListObjects has these, and ListBuckets does not.
const LISTING_PARAMETERS: [&str; 5] =
    ["delimiter", "encoding-type", "list-type", "marker", "max-keys"];

/// Finds the bucket of each request.
pub(crate) struct VirtualHosts {
    /// [`LOCAL_DOMAIN`], the host of `advertise-s3`, and those of `s3-domains`.
    domains: Vec<String>,
}

/// What a host says about the style of its requests.
#[derive(Debug, PartialEq, Eq)]
enum Style<'a> {
    /// An address, a single label, a service of Kubernetes, or one of the node's domains.
    Path,
    /// Below one of the node's domains, with this bucket.
    Virtual(&'a str),
    /// Any other name. It is path style, unless it begins with the name of another bucket.
    Undeclared,
}

/// Where a request names its bucket.
pub(crate) enum Addressing {
    Path,
    /// In this host.
    Host(String),
    /// In the path, if this host passes [`check_undeclared`].
    Undeclared(String),
}

impl VirtualHosts {
    /// `advertised` is `host:port`; `declared` are in lower case.
    pub(crate) fn new(advertised: Option<&str>, declared: &[String]) -> VirtualHosts {
        // Local proxies serve path style under names such as `files.localhost`.
        let advertised = advertised.and_then(host_name).filter(|host| host != "localhost");
        let own = advertised.into_iter().chain([LOCAL_DOMAIN.to_owned()]);
        VirtualHosts { domains: own.chain(declared.iter().cloned()).collect() }
    }

    /// Gives `head` the bucket of its host, if that names one.
    pub(crate) fn resolve(&self, head: &mut Head) -> Result<Addressing> {
        let Some(host) = head.header("host").and_then(host_name) else {
            return Ok(Addressing::Path);
        };
        match self.style(&host) {
            Style::Path => Ok(Addressing::Path),
            Style::Virtual(bucket) => {
                head.use_bucket_of_host(bucket.to_owned())?;
                Ok(Addressing::Host(host))
            }
            Style::Undeclared if needs_bucket_in_host(head) => {
                Err(undeclared(&host, "the path names no bucket"))
            }
            Style::Undeclared => Ok(Addressing::Undeclared(host)),
        }
    }

    fn style<'a>(&self, host: &'a str) -> Style<'a> {
        let is_address = host.starts_with('[') || host.parse::<IpAddr>().is_ok();
        if is_address || !host.contains('.') || self.domains.iter().any(|domain| domain == host) {
            return Style::Path;
        }
        let below = |domain: &String| host.strip_suffix(domain.as_str())?.strip_suffix('.');
        let is_service = host.splitn(3, '.').nth(2).is_some_and(|s| SERVICE_SUFFIXES.contains(&s));
        match self.domains.iter().filter_map(below).min_by_key(|bucket| bucket.len()) {
            Some(bucket) if Bucket::allows_name(bucket) => Style::Virtual(bucket),
            Some(_) => Style::Path,
            None if is_service => Style::Path,
            None => Style::Undeclared,
        }
    }
}

/// Rejects a request whose undeclared host begins with another existing bucket than its path.
///
/// This takes a read barrier: a member that lags may not know the bucket yet.
pub(crate) async fn check_undeclared(
    connection: &Connection,
    host: &str,
    in_path: &str,
) -> Result<()> {
    let candidates = other_buckets(host, in_path);
    if candidates.is_empty() {
        return Ok(());
    }
    let found = connection.store.read_all(move |names| first_existing(names, candidates)).await?;
    match found.flatten() {
        Some(bucket) => {
            let why = format!("the host names the bucket {bucket}, and the path {in_path:.100}");
            Err(undeclared(host, &why))
        }
        None => Ok(()),
    }
}

/// In lower case, without a port or a final dot.
fn host_name(address: &str) -> Option<String> {
    let authority: Authority = address.parse().ok()?;
    Some(authority.host().trim_end_matches('.').to_ascii_lowercase())
}

/// The buckets that the host may name instead of that of the path. ListBuckets has none.
///
/// `photos.example.com/photos/a` is a likely request in path style. But if the rest of the host
/// looks like an endpoint, the same bucket counts too: the key may be `photos/a`.
fn other_buckets(host: &str, in_path: &str) -> Vec<String> {
    let fronts = host.match_indices('.').map(|(end, _)| &host[..end]);
    let fronts = fronts.take_while(|front| !in_path.is_empty() && front.len() <= BUCKET_BYTES_MAX);
    let is_endpoint =
        |rest: &str| rest.starts_with(".s3.") || rest.starts_with(".s3-") || rest == ".localhost";
    let is_other = |front: &str| front != in_path || is_endpoint(&host[front.len()..]);
    let others = fronts.filter(|front| is_other(front) && Bucket::allows_name(front));
    others.map(str::to_owned).collect()
}

fn first_existing(
    names: &Reader,
    buckets: Vec<String>,
) -> std::result::Result<Option<String>, Failure> {
    for bucket in buckets {
        match names.bucket(&bucket) {
            Err(Failure::Refused(refusal)) if refusal.code() == Code::NoSuchBucket => {}
            found => return found.map(|_| Some(bucket)),
        }
    }
    Ok(None)
}

/// Whether the request is a call on a bucket that its path does not name, as `PUT /` is.
fn needs_bucket_in_host(head: &Head) -> bool {
    let writes = [Method::PUT, Method::POST, Method::DELETE].contains(&head.method);
    let lists = LISTING_PARAMETERS.iter().any(|name| head.query.contains_key(*name));
    head.bucket.is_empty() && (writes || lists)
}

fn undeclared(host: &str, why: &str) -> Refusal {
    let text = format!(
        "{why}, and {host:.300} is in none of this node's domains: add the host of the client's \
         endpoint to the setting s3-domains, or on this machine use the endpoint {LOCAL_DOMAIN}"
    );
    Refusal::new("InvalidRequest", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts() -> VirtualHosts {
        let declared = ["lake.example.org", "eu1.lake.example.org"].map(str::to_owned);
        VirtualHosts::new(Some("Files.Example.com:9000"), &declared)
    }

    #[test]
    fn only_names_below_a_domain_are_virtual() {
        for (host, style) in [
            ("127.0.0.1:9000", Style::Path),
            ("[::ffff:127.0.0.1]:9000", Style::Path),
            ("quorate", Style::Path),
            ("files.example.com", Style::Path),
            ("s3.localhost:9000", Style::Path),
            ("n1.files.example.com", Style::Path),
            ("lake.example.org", Style::Path),
            ("eu1.lake.example.org", Style::Path),
            ("quorate.default.svc:9000", Style::Path),
            ("quorate.default.svc.cluster.local.", Style::Path),
            ("WEB.files.example.com.:443", Style::Virtual("web")),
            ("my.web.s3.localhost", Style::Virtual("my.web")),
            ("web.eu1.lake.example.org", Style::Virtual("web")),
            ("web.quorate.default.svc", Style::Undeclared),
            ("web.s3.svc.example.org", Style::Undeclared),
            ("web.localhost", Style::Undeclared),
            ("web.s3.eu-west-1.example.org", Style::Undeclared),
            ("webfiles.example.com", Style::Undeclared),
        ] {
            assert_eq!(hosts().style(&host_name(host).expect("a host")), style, "{host}");
        }
        let hosts = VirtualHosts::new(Some("localhost:9000"), &[]);
        assert_eq!(hosts.style("web.localhost"), Style::Undeclared);
    }

    #[test]
    fn each_front_of_a_host_may_be_another_bucket() {
        assert_eq!(other_buckets("photos.s3.example", "logs"), ["photos", "photos.s3"]);
        assert_eq!(other_buckets("photos.s3.example", "photos"), ["photos", "photos.s3"]);
        assert_eq!(other_buckets("photos.localhost", "photos"), ["photos"]);
        assert!(other_buckets("photos.example", "photos").is_empty());
        assert!(other_buckets("photos.s3.example", "").is_empty());
        assert!(other_buckets("s3.example", "logs").is_empty());
        assert_eq!(other_buckets(&"a.".repeat(10_000), "logs").len(), BUCKET_BYTES_MAX / 2);
    }

    #[test]
    fn a_call_without_a_bucket_at_an_undeclared_host_names_the_setting() {
        let resolve = |method: &str, target: &str| {
            let request = hyper::Request::builder().method(method).uri(target);
            let request = request.header("host", "web.example").body(()).expect("a request");
            let head = Head::of(request.into_parts().0);
            head.and_then(|mut head| hosts().resolve(&mut head)).err().map(|refusal| refusal.text)
        };
        for (method, target) in [("PUT", "/"), ("GET", "/?list-type=2"), ("GET", "/?marker=a")] {
            assert!(resolve(method, target).is_some_and(|text| text.contains("s3-domains")));
        }
        for (method, target) in [("GET", "/"), ("GET", "/?prefix=a"), ("PUT", "/logs/a")] {
            assert_eq!(resolve(method, target), None, "{method} {target}");
        }
    }
}

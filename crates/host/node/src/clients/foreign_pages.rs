//! Foreign Pages: a browser lets any web page send requests to ports of its machine and network.
//! The JSON gateway and the admin port must not take them: without authentication, such a page
//! could write keys or inject faults.
//!
//! Two rules keep them out. curl and client libraries send no `Origin`.
//!
//! - A page names its origin, which must be the address that is called.
//! - The owner of a page can point a name of their own at this machine, and is then the same
//!   origin. So over the loopback interface, while there are no logins, the host must be an
//!   address, a name without a dot, or one that this member advertises.

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri, header};
use std::net::IpAddr;

/// What the rules depend on besides the request.
pub struct Surroundings<'a> {
    /// Whether the client is on this machine.
    pub is_local: bool,
    /// Whether clients must log in.
    pub is_guarded: bool,
    /// The URLs at which clients are to reach this member.
    pub advertised: &'a [String],
}

/// Why a request may come from a foreign page, if so.
#[must_use]
pub fn foreign_page_objection(
    headers: &HeaderMap,
    uri: &Uri,
    around: &Surroundings<'_>,
) -> Option<&'static str> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let called = uri.authority().map(Authority::as_str).or_else(|| text(header::HOST));
    if let Some(origin) = text(header::ORIGIN) {
        let page = origin.split_once("://").map(|(_, authority)| authority);
        if page.is_none() || page != called {
            return Some("pages of other origins may not call this server");
        }
    }
    let host = called.and_then(|called| called.parse::<Authority>().ok());
    let is_own = |host: &str| {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let is_advertised = |url: &String| {
            let uri = url.parse::<Uri>().ok();
            uri.is_some_and(|uri| uri.host() == Some(host))
        };
        !bare.contains('.')
            || bare.parse::<IpAddr>().is_ok()
            || bare.ends_with(".localhost")
            || around.advertised.iter().any(is_advertised)
    };
    let is_foreign = || host.as_ref().is_some_and(|host| !is_own(host.host()));
    (around.is_local && !around.is_guarded && is_foreign()).then_some(
        "without authentication, local clients must name this machine by its address, by \
         localhost, or as it is advertised",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuses(host: &str, origin: Option<&str>, is_local: bool, is_guarded: bool) -> bool {
        let advertised = ["http://kv.example.org:2379".to_owned()];
        let around = Surroundings { is_local, is_guarded, advertised: &advertised };
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.parse().unwrap());
        origin.map(|origin| headers.insert(header::ORIGIN, origin.parse().unwrap()));
        foreign_page_objection(&headers, &"/v3/kv/put".parse().unwrap(), &around).is_some()
    }

    #[test]
    fn pages_may_call_only_the_server_that_they_come_from() {
        for origin in ["http://evil.example", "null", "http://127.0.0.1:8080", ""] {
            assert!(refuses("127.0.0.1:2379", Some(origin), true, false), "{origin}");
            assert!(refuses("127.0.0.1:2379", Some(origin), false, true), "{origin}");
        }
        assert!(!refuses("127.0.0.1:2379", Some("http://127.0.0.1:2379"), true, false));
        assert!(!refuses("127.0.0.1:2379", None, true, false), "curl");
    }

    #[test]
    fn a_foreign_name_does_not_reach_an_open_server_on_the_same_machine() {
        assert!(refuses("evil.example:2379", None, true, false));
        assert!(refuses("evil.example:2379", Some("http://evil.example:2379"), true, false));
        assert!(!refuses("evil.example:2379", None, true, true), "there are logins");
        assert!(!refuses("kv.internal:2379", None, false, false), "from another machine");
        for own in ["127.0.0.1:2379", "[::1]:2379", "localhost", "etcd:2379", "kv.example.org"] {
            assert!(!refuses(own, None, true, false), "{own}");
        }
    }
}

//! Addresses of a node: `host:port`, optionally with a URL scheme.

use std::net::IpAddr;

/// Most addresses in one setting.
const LISTENERS_MAX: usize = 16;

/// The scheme of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    /// `http://`
    Plain,
    /// `https://`
    Tls,
    /// None was given; the certificates decide.
    Unsaid,
}

/// An address and its scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) scheme: Scheme,
    /// `host:port`.
    pub(super) address: String,
}

/// Parses `host:port`, `http://host:port` or `https://host:port`.
pub(super) fn place(setting: &str, text: &str) -> Result<Place, String> {
    place_like(setting, text, usual_port(setting))
}

/// Like [`place`]. An error has this port in its example.
pub(super) fn place_like(setting: &str, text: &str, usual: u16) -> Result<Place, String> {
    let text = text.trim();
    let (scheme, bare) = match text.split_once("://") {
        Some(("http", bare)) => (Scheme::Plain, bare),
        Some(("https", bare)) => (Scheme::Tls, bare),
        _ => (Scheme::Unsaid, text),
    };
    let bare = bare.trim_end_matches('/');
    let malformed = || format!("{setting} is {text:?}; it should look like 127.0.0.1:{usual}");
    let (host, port) = bare.rsplit_once(':').ok_or_else(malformed)?;
    port.parse::<u16>().map_err(|_| malformed())?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let sound = match bracketed {
        Some(inner) => inner.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6()),
        None => {
            let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !host.is_empty() && host.bytes().all(plain)
        }
    };
    if sound { Ok(Place { scheme, address: bare.to_owned() }) } else { Err(malformed()) }
}

/// The port for an example of this setting.
fn usual_port(setting: &str) -> u16 {
    match setting {
        "peer" | "initial-cluster" | "initial-advertise-peer-urls" => 2380,
        "admin" => 2381,
        _ => 2379,
    }
}

/// Parses one or more addresses, separated by commas.
pub(super) fn places(setting: &str, list: &str) -> Result<Vec<Place>, String> {
    places_like(setting, list, usual_port(setting))
}

/// Like [`places`]. An error has this port in its example.
pub(super) fn places_like(setting: &str, list: &str, usual: u16) -> Result<Vec<Place>, String> {
    let places = list.split(',').map(|text| place_like(setting, text, usual));
    let places = places.collect::<Result<Vec<_>, _>>()?;
    if places.len() > LISTENERS_MAX {
        return Err(format!("{setting} lists {} places; at most {LISTENERS_MAX}", places.len()));
    }
    let mut addresses: Vec<&str> = places.iter().map(|place| place.address.as_str()).collect();
    addresses.sort_unstable();
    // Port 0 is never a duplicate: the system chooses a free port each time.
    let twice = |pair: &&[&str]| pair[0] == pair[1] && !pair[0].ends_with(":0");
    match addresses.windows(2).find(twice) {
        Some(pair) => Err(format!("{setting} lists {} twice", pair[0])),
        None => Ok(places),
    }
}

/// Checks that a peer address from another node is a plain `host:port`.
pub(crate) fn check_bare(address: &str) -> Result<(), String> {
    match place("peer", address)?.address == address {
        true => Ok(()),
        false => Err(format!("{address:?} is no host:port")),
    }
}

/// The host in `host:port`, without the brackets of IPv6.
pub(crate) fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

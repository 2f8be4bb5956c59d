//! HTTP proxies, chosen by the variables that curl and the clouds' own tools read.
//!
//! Requests to `http://` go to the proxy in absolute form, since proxies commonly allow `CONNECT`
//! only to port 443. Those to `https://` go through a `CONNECT` tunnel (RFC 9110, section 9.3.6).

use crate::variables::Variables;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use std::error::Error;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::{fmt, io};
use tokio::net::TcpStream;
use tower_service::Service;

/// Metadata services answer only their own machine, and their answers are secrets.
const NEVER_PROXIED: &str = "169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

#[derive(Clone)]
pub(crate) struct Proxies {
    /// An error says why the setting cannot be used. It matters only for requests that need it.
    http: Option<Result<Proxy, String>>,
    https: Option<Result<Proxy, String>>,
    /// As in `NO_PROXY`.
    exceptions: String,
}

#[derive(Clone)]
pub(crate) struct Proxy {
    pub(crate) address: Uri,
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxies {
    /// A variable such as `AWS_PROXY_URL` in `own` wins over the general ones in `shared`.
    pub(crate) fn of(provider: &str, own: &Variables, shared: &Variables) -> Proxies {
        let [url, excludes] = ["URL", "EXCLUDES"].map(|it| format!("{provider}_PROXY_{it}"));
        let proxy = |names: [&str; 2]| match own.first(&[&url]) {
            Some(text) => Some(Proxy::parse(&url, text)),
            None => shared.first(&names).map(|text| Proxy::parse(names[1], text)),
        };
        let lists = [own.first(&[&excludes]), shared.first(&["no_proxy", "NO_PROXY"])];
        let lists: Vec<&str> = lists.into_iter().flatten().chain([NEVER_PROXIED]).collect();
        Proxies {
            http: proxy(["http_proxy", "HTTP_PROXY"]),
            https: proxy(["https_proxy", "HTTPS_PROXY"]),
            exceptions: lists.join(","),
        }
    }

    /// `None` for a direct connection.
    pub(crate) fn proxy_for(&self, target: &Uri) -> Result<Option<Proxy>, String> {
        let (proxy, usual_port) =
            if is_secure(target) { (&self.https, 443) } else { (&self.http, 80) };
        let host = target.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
        let port = target.port_u16().unwrap_or(usual_port);
        let mut exceptions = self.exceptions.split([',', ' ']).filter(|it| !it.is_empty());
        let is_direct = exceptions.any(|it| covers(&it.to_ascii_lowercase(), &host, port));
        proxy.clone().filter(|_| !is_direct).transpose()
    }
}

/// The settings can hold passwords.
impl fmt::Debug for Proxies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proxies")
    }
}

impl Proxy {
    fn parse(variable: &str, text: &str) -> Result<Proxy, String> {
        let wrong = || format!("{variable} must be http://[USER:PASSWORD@]HOST:PORT");
        let ("http", rest) = text.split_once("://").unwrap_or(("http", text)) else {
            return Err(wrong());
        };
        let (user, host) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
        let address = format!("http://{}", host.trim_end_matches('/')).parse();
        let authorization = user.map(|user| {
            let mut decoded: Vec<u8> = percent_decode_str(user).collect();
            decoded.extend((!user.contains(':')).then_some(b':'));
            let value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(decoded)));
            value.expect("Base64 is valid in a header")
        });
        Ok(Proxy { address: address.map_err(|_| wrong())?, authorization })
    }
}

pub(crate) fn is_secure(target: &Uri) -> bool {
    target.scheme_str() == Some("https")
}

/// An exception is `*`, a domain, an address or a network. A domain or address can have a port.
fn covers(exception: &str, host: &str, port: u16) -> bool {
    if let Some((network, bits)) = exception.split_once('/') {
        let parsed = network.parse().ok().zip(host.parse().ok()).zip(bits.parse().ok());
        return parsed.is_some_and(|((network, host), bits)| is_within(network, bits, host));
    }
    let name = match exception.rsplit_once(':').filter(|_| exception.parse::<IpAddr>().is_err()) {
        Some((name, only)) if only.parse() == Ok(port) => name,
        _ => exception,
    };
    let name = name.trim_start_matches(['*', '.']).trim_matches(['[', ']']);
    let is_below = host.parse::<IpAddr>().is_err() && host.ends_with(&format!(".{name}"));
    exception == "*" || host == name || is_below
}

fn is_within(network: IpAddr, bits: u32, host: IpAddr) -> bool {
    match (network, host) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits
        }
        _ => false,
    }
}

/// Opens the connection below TLS: to the store, to a proxy, or through one.
#[derive(Clone)]
pub(crate) struct Router {
    pub(crate) tcp: HttpConnector,
    pub(crate) proxies: Proxies,
}

pub(crate) struct Stream {
    tcp: TokioIo<TcpStream>,
    /// Whether the other end forwards each request.
    is_proxy: bool,
}

impl Service<Uri> for Router {
    type Response = Stream;
    type Error = Box<dyn Error + Send + Sync>;
    type Future = tasks::Pending<Result<Stream, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, target: Uri) -> Self::Future {
        let (mut tcp, proxy) = (self.tcp.clone(), self.proxies.proxy_for(&target));
        Box::pin(async move {
            Ok(match proxy? {
                None => Stream { tcp: tcp.call(target).await?, is_proxy: false },
                Some(Proxy { address, authorization }) if is_secure(&target) => {
                    let tunnel = Tunnel::new(address, tcp);
                    let mut tunnel = authorization.into_iter().fold(tunnel, Tunnel::with_auth);
                    Stream { tcp: tunnel.call(target).await?, is_proxy: false }
                }
                Some(proxy) => Stream { tcp: tcp.call(proxy.address).await?, is_proxy: true },
            })
        })
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.tcp.connected().proxy(self.is_proxy)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::variables;

    /// Only chooses; it opens no connection.
    fn route(settings: &str, target: &str) -> Result<Option<String>, String> {
        let variables = variables(settings);
        let proxy = Proxies::of("AWS", &variables, &variables).proxy_for(&target.parse().unwrap());
        Ok(proxy?.map(|proxy| proxy.address.authority().unwrap().to_string()))
    }

    #[test]
    fn the_scheme_and_the_provider_choose_the_proxy() {
        let both = "HTTP_PROXY=plain:1 https_proxy=http://ann:p@ss@secure:2/";
        assert_eq!(route(both, "http://store"), Ok(Some("plain:1".into())));
        assert_eq!(route(both, "https://store"), Ok(Some("secure:2".into())));
        assert_eq!(route("HTTP_PROXY=plain:1", "https://store"), Ok(None));
        let own = "HTTPS_PROXY=secure:2 AWS_PROXY_URL=own:3";
        assert_eq!(route(own, "https://store"), Ok(Some("own:3".into())));
        let socks = route("HTTPS_PROXY=socks5://ann:secret@host:1", "https://store").unwrap_err();
        assert!(socks.starts_with("HTTPS_PROXY must be") && !socks.contains("secret"));
    }

    #[test]
    fn exceptions_are_domains_addresses_and_networks() {
        for (exception, target, is_direct) in [
            ("*", "store", true),
            ("a,Example.com", "s3.example.com", true),
            (".example.com", "example.com", true),
            ("*.example.com", "s3.example.com", true),
            ("example.com", "badexample.com", false),
            ("store:9000", "store:9000", true),
            ("store:9000", "store", false),
            ("10.0.0.0/8", "10.1.2.3", true),
            ("10.0.0.0/8", "11.1.2.3", false),
            ("2.3", "10.1.2.3", false),
            ("::1", "[::1]:9000", true),
            ("[::1]:9000", "[::1]:9000", true),
            ("", "169.254.0.7", true),
        ] {
            let settings = format!("HTTP_PROXY=proxy:1 NO_PROXY={exception}");
            let route = route(&settings, &format!("http://{target}")).unwrap();
            assert_eq!(route.is_none(), is_direct, "{exception} and {target}");
        }
    }
}

//! PROXY protocol, version 2: a proxy begins a connection with the address of its client
//! (HAProxy's proxy-protocol.txt, section 2.2).
//!
//! The header is optional, so that clients on a proxy's machine can also connect directly. No
//! client protocol begins with its signature. Invariant: only a trusted proxy can name a client.

use super::tls::canonical;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// Version 2, with the command for the proxy's own connections, or for a client's.
const LOCAL: u8 = 0x20;
const PROXY: u8 = 0x21;
const TCP_OVER_IPV4: u8 = 0x11;
const TCP_OVER_IPV6: u8 = 0x21;

/// Time limit for the rest of a header, once its first byte is there.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before another look at a signature that has arrived in part.
const PEEK_PAUSE: Duration = Duration::from_millis(10);

/// The networks of the setting `trusted-proxies`: addresses with the lengths of their prefixes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedProxies(Arc<[(IpAddr, u32)]>);

impl FromStr for TrustedProxies {
    type Err = String;

    fn from_str(list: &str) -> Result<TrustedProxies, String> {
        let network = |text: &str| {
            let (address, prefix) =
                text.split_once('/').map_or((text, None), |it| (it.0, Some(it.1)));
            let address: IpAddr = address.parse().ok()?;
            let length = if address.is_ipv4() { 32 } else { 128 };
            let prefix = prefix.map_or(Some(length), |prefix| prefix.parse().ok())?;
            (prefix <= length).then_some((address, prefix))
        };
        let entries = list.split(',').map(str::trim).filter(|text| !text.is_empty());
        let networks = entries.map(|text| {
            network(text).ok_or_else(|| {
                format!("trusted-proxies has {text:?}; it should look like 10.0.0.5,10.1.0.0/16")
            })
        });
        networks.collect::<Result<_, _>>().map(TrustedProxies)
    }
}

impl TrustedProxies {
    /// Reads the header, if there is one, and returns the client's address. It waits for the first
    /// byte of the connection.
    ///
    /// # Errors
    /// The reason why the connection must be closed.
    pub(crate) async fn client_of(
        &self,
        stream: &mut TcpStream,
        from: SocketAddr,
    ) -> Result<SocketAddr, String> {
        if !timeout(HEADER_TIMEOUT, has_signature(stream)).await.unwrap_or(false) {
            return Ok(from);
        }
        if !self.contains(from.ip()) {
            return Err("it sent a PROXY header, and is not in trusted-proxies".to_owned());
        }
        let read = timeout(HEADER_TIMEOUT, read_header(stream)).await.ok().flatten();
        Ok(read.ok_or("its PROXY header is malformed")?.map_or(from, canonical))
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|(network, prefix)| match (address.to_canonical(), network) {
            (IpAddr::V4(a), IpAddr::V4(b)) => {
                (a.to_bits() ^ b.to_bits()).leading_zeros() >= *prefix
            }
            (IpAddr::V6(a), IpAddr::V6(b)) => {
                (a.to_bits() ^ b.to_bits()).leading_zeros() >= *prefix
            }
            _ => false,
        })
    }
}

async fn has_signature(stream: &TcpStream) -> bool {
    let mut first = [0; SIGNATURE.len()];
    loop {
        match stream.peek(&mut first).await {
            Ok(count) if count == 0 || first[..count] != SIGNATURE[..count] => return false,
            Ok(count) if count == SIGNATURE.len() => return true,
            Ok(_) => sleep(PEEK_PAUSE).await,
            Err(_) => return false,
        }
    }
}

/// The outer `None` is a malformed header. The inner one is a header that names no client.
async fn read_header(stream: &mut TcpStream) -> Option<Option<SocketAddr>> {
    let mut head = [0; SIGNATURE.len() + 4];
    stream.read_exact(&mut head).await.ok()?;
    let [.., command, family, high, low] = head;
    let mut body = vec![0; usize::from(u16::from_be_bytes([high, low]))];
    stream.read_exact(&mut body).await.ok()?;
    match (command, family) {
        (PROXY, TCP_OVER_IPV4) => source::<4>(&body).map(Some),
        (PROXY, TCP_OVER_IPV6) => source::<16>(&body).map(Some),
        (LOCAL | PROXY, _) => Some(None),
        _ => None,
    }
}

/// The body has both addresses, then both ports, and then extensions, which are ignored.
fn source<const BYTES: usize>(body: &[u8]) -> Option<SocketAddr>
where
    IpAddr: From<[u8; BYTES]>,
{
    let [high, low, _, _] = *body.get(2 * BYTES..)?.first_chunk()?;
    Some(SocketAddr::new(IpAddr::from(*body.first_chunk()?), u16::from_be_bytes([high, low])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    /// The client's address, and the bytes that are left for its protocol. They arrive in two
    /// parts.
    async fn accepted(trusted: &str, sent: &[u8]) -> Result<(String, Vec<u8>), String> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut stream, _) = listener.accept().await.unwrap();
        let sent = sent.to_vec();
        tokio::spawn(async move {
            client.write_all(&sent[..3]).await?;
            sleep(PEEK_PAUSE).await;
            client.write_all(&sent[3..]).await
        });
        let proxies: TrustedProxies = trusted.parse()?;
        let from = proxies.client_of(&mut stream, "10.1.2.3:4".parse().unwrap()).await?;
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await.unwrap();
        Ok((from.to_string(), rest))
    }

    fn header(command: u8, family: u8, body: &[u8]) -> Vec<u8> {
        [&SIGNATURE[..], &[command, family, 0, body.len() as u8], body, b"PING"].concat()
    }

    #[tokio::test]
    async fn only_a_trusted_proxy_names_the_client() {
        let v4 = header(PROXY, TCP_OVER_IPV4, &[192, 0, 2, 7, 10, 0, 0, 1, 1, 2, 0, 80, 4, 0, 0]);
        let named = |from: &str| Ok((from.to_owned(), b"PING".to_vec()));
        for trusted in ["10.1.2.3", "::1, 10.1.0.0/16", "0.0.0.0/0"] {
            assert_eq!(accepted(trusted, &v4).await, named("192.0.2.7:258"), "{trusted}");
        }
        for others in ["", "10.1.2.4", "10.2.0.0/16", "::/0"] {
            assert!(accepted(others, &v4).await.unwrap_err().contains("trusted-proxies"));
        }
        let v6 = [&[0; 15][..], &[9], &[0; 16], &[0, 5, 0, 80]].concat();
        assert_eq!(
            accepted("10.1.2.3", &header(PROXY, TCP_OVER_IPV6, &v6)).await,
            named("[::9]:5")
        );
        assert_eq!(accepted("10.1.2.3", &header(LOCAL, 0, &[])).await, named("10.1.2.3:4"));
    }

    #[tokio::test]
    async fn other_bytes_stay_and_broken_headers_end_the_connection() {
        let direct = accepted("10.1.2.3", b"\r\n\r\nPING").await;
        assert_eq!(direct, Ok(("10.1.2.3:4".to_owned(), b"\r\n\r\nPING".to_vec())));
        let cut = header(PROXY, TCP_OVER_IPV4, &[0; 12])[..20].to_vec();
        for broken in [header(0x11, 0, &[]), header(PROXY, TCP_OVER_IPV4, &[0; 11]), cut] {
            assert!(accepted("10.1.2.3", &broken).await.unwrap_err().contains("malformed"));
        }
        for wrong in ["proxy", "10.0.0.0/33", "10.0.0.1:80"] {
            assert!(wrong.parse::<TrustedProxies>().is_err(), "{wrong}");
        }
    }
}

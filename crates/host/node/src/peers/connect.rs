//! Connects to a member by host name. The name may have several addresses, some of them dead, and
//! the name server may be slow; neither may keep a cluster from forming.

use super::CONNECT_TIMEOUT;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time limit of a name look-up. Resolvers ask the next server after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// How long an attempt runs alone before the next address is tried in parallel (RFC 8305).
const HEAD_START: Duration = Duration::from_millis(250);

/// Most addresses that are tried for one name.
const ADDRESSES_MAX: usize = 16;

/// Connects to the address of `host:port` that answers first.
pub(super) async fn connect(address: &str) -> io::Result<TcpStream> {
    let looking = timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
    let found = looking.map_err(|_| io::Error::other("name servers do not answer"))??;
    first_of(found.take(ADDRESSES_MAX).collect(), CONNECT_TIMEOUT).await
}

async fn first_of(places: Vec<SocketAddr>, attempt_timeout: Duration) -> io::Result<TcpStream> {
    let mut calls = JoinSet::new();
    let mut places = places.into_iter();
    let mut failure = io::Error::other("the name has no address");
    loop {
        let next = places.next();
        let max_wait = if next.is_some() { HEAD_START } else { attempt_timeout };
        if let Some(place) = next {
            calls.spawn(timeout(attempt_timeout, TcpStream::connect(place)));
        }
        match timeout(max_wait, calls.join_next()).await {
            Ok(None) => return Err(failure),
            Ok(Some(Ok(Ok(Ok(stream))))) => return Ok(stream),
            Ok(Some(Ok(Ok(Err(error))))) => failure = error,
            Ok(Some(Ok(Err(_)))) => failure = io::ErrorKind::TimedOut.into(),
            Ok(Some(Err(error))) => failure = io::Error::other(error),
            // This attempt goes on, in parallel to the next one.
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn dead_addresses_before_the_living_one_cost_little() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let living = listener.local_addr().expect("bound");
        // Nothing accepts connections there and the queue is full, so a call gets no answer.
        let silent = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None);
        let silent = silent.expect("a socket");
        let any_port: SocketAddr = "127.0.0.1:0".parse().expect("an address");
        silent.bind(&any_port.into()).expect("a port");
        silent.listen(0).expect("it listens");
        let dead = silent.local_addr().expect("bound").as_socket().expect("of the internet");
        let mut filling = Vec::new();
        while let Ok(Ok(stream)) =
            timeout(Duration::from_millis(100), TcpStream::connect(dead)).await
        {
            filling.push(stream);
        }
        let refusing = { tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port") };
        let refused = refusing.local_addr().expect("bound");
        drop(refusing);
        // The attempts at the dead address outlast the test.
        let connecting = first_of(vec![dead, refused, dead, living], Duration::from_secs(3600));
        let stream = timeout(costs::time_limit(CONNECT_TIMEOUT), connecting).await;
        let stream = stream.expect("it does not wait for them").expect("one lives");
        assert_eq!(stream.peer_addr().expect("connected"), living);
        let first_of = |places| first_of(places, CONNECT_TIMEOUT);
        assert!(first_of(vec![refused, refused]).await.is_err());
        assert_eq!(first_of(vec![dead]).await.expect_err("silent").kind(), io::ErrorKind::TimedOut);
        assert!(first_of(Vec::new()).await.is_err());
    }
}

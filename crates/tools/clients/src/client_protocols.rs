//! The protocols that members serve to clients, and their standard ports.

/// A client protocol of the members.
pub struct ClientProtocol {
    /// Its name, used for the option of `quorate start`, in `dev --json` and in the file
    /// `addresses`.
    pub name: &'static str,
    /// Its standard port.
    pub port: u32,
}

/// All client protocols. A new row gives every member a listener for it, even in existing
/// directories. The tools use some by their places.
pub const CLIENT_PROTOCOLS: [ClientProtocol; 9] = [
    ClientProtocol { name: "etcd", port: 2379 },
    ClientProtocol { name: "kafka", port: 9092 },
    // One above the standard port, where many machines run PostgreSQL itself.
    ClientProtocol { name: "postgres", port: 5433 },
    ClientProtocol { name: "redis", port: 6379 },
    // The standard port is that of the third member's Redis.
    ClientProtocol { name: "sentinel", port: 7379 },
    ClientProtocol { name: "temporal", port: 7233 },
    // No other port ends in 5, so clusters whose offsets are multiples of ten never meet here.
    ClientProtocol { name: "web", port: 2385 },
    ClientProtocol { name: "redis-cluster", port: 7000 },
    ClientProtocol { name: "s3", port: 9000 },
];

/// The default address of another protocol for a member with this etcd address. Both have the same
/// distance from their standard ports.
pub fn beside_etcd(etcd: &str, protocol: &ClientProtocol) -> Option<String> {
    let (host, port) = etcd.rsplit_once(':')?;
    let port = (port.parse::<u32>().ok()? + protocol.port).checked_sub(CLIENT_PROTOCOLS[0].port)?;
    u16::try_from(port).ok().map(|port| format!("{host}:{port}"))
}

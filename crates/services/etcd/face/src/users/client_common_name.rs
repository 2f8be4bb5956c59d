//! Who sends a request: extensions that the connection adds.

use std::net::SocketAddr;

/// Common name of a client's verified certificate; never empty. It is an extension of every request
/// on a connection, if the port takes users from certificates (`client-cert-auth`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientCommonName(pub(crate) String);

/// The other end of the connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientAddress(pub(crate) SocketAddr);

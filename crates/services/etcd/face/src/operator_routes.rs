//! The border to the services that only operators call. They are in `operator`, which is compiled
//! without optimisation, so only boxed functions cross it.
//!
//! A call reaches a route after the dispatch has admitted it, like any other.

use crate::request_body::RequestBody;
use crate::users::login::Login;
use node::NodeHandle;
use std::collections::BTreeMap;
use std::convert::Infallible;
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::codegen::http::{Request, Response};

/// Answers the calls of one service.
pub type Route =
    Box<dyn Fn(Request<RequestBody>) -> BoxFuture<Response<Body>, Infallible> + Send + Sync>;

/// Routes by the full names of their services, such as `quorate.Shards`.
pub type Routes = BTreeMap<&'static str, Route>;

/// Creates the routes of one runtime.
pub type OperatorRoutes = fn(&NodeHandle, Login) -> Routes;

/// Settings for every service of the port. The generated services share these methods but no trait.
///
/// gzip is the only compression that etcd's server supports. The limit on messages also applies to
/// the decompressed size.
#[macro_export]
macro_rules! with_port_settings {
    ($service:expr) => {
        $service
            .accept_compressed(::tonic::codec::CompressionEncoding::Gzip)
            .send_compressed(::tonic::codec::CompressionEncoding::Gzip)
            .max_decoding_message_size($crate::wire::limits::message_bytes_max())
    };
}

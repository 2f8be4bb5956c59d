//! Settings of HTTP connections. The front ends use them, and so does the baseline of benchmarks
//! (`examples/null_etcd.rs`).

use crate::wire::limits::concurrent_streams_max;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;

/// A server for connections as this face has them.
#[must_use]
pub fn connection_builder() -> Builder<TokioExecutor> {
    grpc::connection_builder(concurrent_streams_max())
}

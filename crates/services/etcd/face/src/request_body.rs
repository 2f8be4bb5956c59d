//! The one type of body that services get, so that their generated code is compiled once.

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::codegen::StdError;

/// The body of a request. An enum, because a box would cost each call an allocation.
pub enum RequestBody {
    /// From a client's connection.
    Incoming(Incoming),
    /// From this process, such as a call of the JSON gateway.
    Local(axum::body::Body),
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        match self.get_mut() {
            RequestBody::Incoming(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
            RequestBody::Local(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            RequestBody::Incoming(body) => body.is_end_stream(),
            RequestBody::Local(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            RequestBody::Incoming(body) => body.size_hint(),
            RequestBody::Local(body) => body.size_hint(),
        }
    }
}

//! Answers every request on a connection with "unavailable", while the node cannot serve yet.

use crate::connection_builder;
use crate::http_connection::{Answer, Handler, HttpConnection};
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, Response, StatusCode};
use node::{Acceptor, Pending};
use tokio::net::TcpStream;
use tonic::Status;
use tonic::body::Body;

/// gRPC clients get UNAVAILABLE, and others get 503. Both have the reason.
pub fn turn_away(stream: TcpStream, acceptor: Acceptor, reason: String) -> Pending<()> {
    Box::pin(async move {
        let Ok(stream) = acceptor.accept(stream).await else { return };
        let handler: Handler = Box::new(move |request| {
            let response = response(request.headers(), &reason);
            Answer::Boxed(Box::pin(std::future::ready(Ok(response))))
        });
        // The client may have gone.
        drop(HttpConnection::new(&connection_builder(None), Box::new(stream), handler).await);
    })
}

fn response(headers: &HeaderMap, reason: &str) -> Response<Body> {
    if headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
        return Status::unavailable(format!("quorate: {reason}")).into_http();
    }
    let mut response = Response::new(Body::new(format!("{reason}\n")));
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    response
}

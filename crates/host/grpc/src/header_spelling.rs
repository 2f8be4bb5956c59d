//! The case of header names in HTTP/1.1 responses, for clients that compare them exactly.
//!
//! hyper writes names in lower case, unless a response has the extension in which its parser notes
//! a request's spelling. That type is private, so it is taken from one request in memory.

use crate::http_connection::{Answer, HttpConnection};
use hyper::Response;
use hyper::http::Extensions;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use std::io::Cursor;
use std::sync::mpsc;
use tonic::body::Body;

/// How some names are spelled. All others stay in lower case.
pub struct HeaderSpelling(Extensions);

impl HeaderSpelling {
    /// # Panics
    /// If a request cannot have these headers with the value 0.
    pub async fn of(names: &[&str]) -> HeaderSpelling {
        let lines: String = names.iter().map(|name| format!("{name}: 0\r\n")).collect();
        let request = Cursor::new(format!("GET / HTTP/1.1\r\n{lines}\r\n"));
        let socket = Box::new(tokio::io::join(request, tokio::io::sink()));
        let (sender, parsed) = mpsc::channel();
        let handler = Box::new(move |request: hyper::Request<_>| {
            drop(sender.send(request.into_parts().0.extensions));
            Answer::Boxed(Box::pin(async { Ok(Response::new(Body::empty())) }))
        });
        let builder = Builder::new(TokioExecutor::new()).preserve_header_case(true);
        let connection = HttpConnection::new(&builder, socket, handler);
        drop(connection.await);
        HeaderSpelling(parsed.try_recv().expect("the names are those of headers"))
    }

    /// Has no effect with HTTP/2, which has only lower case.
    pub fn apply<B>(&self, response: &mut Response<B>) {
        response.extensions_mut().extend(self.0.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn only_the_given_names_change_their_case() {
        let spelling = HeaderSpelling::of(&["ETag", "Content-Length"]).await;
        let handler = Box::new(move |_| {
            let response = Response::builder().header("etag", "1").header("x-amz-meta-a", "2");
            let mut response = response.body(Body::empty()).expect("it is sound");
            spelling.apply(&mut response);
            Answer::Boxed(Box::pin(async { Ok(response) }))
        });
        let (mut client, server) = tokio::io::duplex(1024);
        client.write_all(b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n").await.expect("it fits");
        let builder = Builder::new(TokioExecutor::new());
        HttpConnection::new(&builder, Box::new(server), handler).await.expect("it is served");
        let mut head = String::new();
        client.read_to_string(&mut head).await.expect("it is text");
        for line in ["ETag: 1", "x-amz-meta-a: 2", "Content-Length: 0"] {
            assert!(head.lines().any(|found| found == line), "{line} in {head}");
        }
    }
}

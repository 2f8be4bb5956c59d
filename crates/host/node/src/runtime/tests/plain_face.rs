//! A minimal face: answers every HTTP request with `{}`.

use crate::{ClientConnection, ClientPort, Face, NodeHandle, SecureStream, Serving};
use axum::Router;
use axum::routing::get;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";

pub(super) struct PlainFace;

impl Face for PlainFace {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn serve(&self, node: NodeHandle, port: ClientPort) -> Serving {
        Box::pin(async move {
            let stopping = node.clone();
            let serve = async move |client: ClientConnection| {
                tokio::select! {
                    // The client may have gone.
                    _ = answer(client.stream) => {}
                    () = stopping.stopping() => {}
                }
            };
            port.serve(&node, serve).await
        })
    }

    fn operators(&self, node: NodeHandle) -> Router {
        Router::new().route("/of-face", get(async move || node.member_id().to_string()))
    }
}

async fn answer(mut stream: SecureStream) -> io::Result<()> {
    let mut asked = Vec::new();
    while stream.read_buf(&mut asked).await? > 0 {
        if asked.ends_with(b"\r\n\r\n") {
            stream.write_all(ANSWER).await?;
            stream.flush().await?;
            if asked.windows(5).any(|word| word == b"close") {
                return stream.shutdown().await;
            }
            asked.clear();
        }
    }
    Ok(())
}

//! Not Ready: answers the clients of a node that cannot serve yet, so that they report the reason
//! or try another node. Each face words the answer in its own protocol.

use crate::{ClientPort, Face};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// An ordinary start takes less, and its clients just wait in the listen queue.
const QUIET_START: Duration = Duration::from_secs(10);
/// Time limit of one connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failed accept, for example when file descriptors are short.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Turns clients away until it is dropped, which closes their connections.
pub(crate) async fn turn_away(
    face: Arc<dyn Face>,
    port: ClientPort,
    reason: watch::Receiver<String>,
) {
    sleep(QUIET_START).await;
    let ClientPort { listener, acceptor, limit, proxies, .. } = port;
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((mut stream, from)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let Some(permit) = limit.try_acquire() else { continue };
        let (face, acceptor, proxies) = (Arc::clone(&face), acceptor.clone(), proxies.clone());
        let reason = reason.borrow().clone();
        connections.spawn(timeout(ANSWER_TIMEOUT, async move {
            let _permit = permit;
            if proxies.client_of(&mut stream, from).await.is_ok() {
                face.turn_away(stream, acceptor, reason).await;
            }
        }));
    }
}

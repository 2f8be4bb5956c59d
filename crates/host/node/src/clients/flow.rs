//! Names the flow of a request for admission control (`replica`).
//!
//! Each connection, HTTP/2 stream and background job runs in a task of its own. So the task is the
//! flow, and no face has to declare one.

use replica::FlowId;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use tasks::Pending;

tokio::task_local! {
    static IS_BACKGROUND: ();
}

/// Marks the requests of a task as the node's own work.
pub(crate) fn in_background(task: Pending<()>) -> Pending<()> {
    Box::pin(IS_BACKGROUND.scope((), task))
}

/// The flow of the running task, or else that of the thread.
pub(crate) fn current_flow() -> FlowId {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let task = match tokio::task::try_id() {
        Some(task) => hasher.hash_one(task),
        None => !hasher.hash_one(std::thread::current().id()),
    };
    match IS_BACKGROUND.try_get() {
        Ok(()) => FlowId::of_background(task),
        Err(_) => FlowId::of_client(task),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_keeps_its_flow_and_shares_it_with_no_other() {
        let twice = || async {
            let first = current_flow();
            tokio::task::yield_now().await;
            assert_eq!(current_flow(), first);
            first
        };
        let [one, other] = [tokio::spawn(twice()), tokio::spawn(twice())];
        assert_ne!(one.await.unwrap(), other.await.unwrap());
    }
}

//! Runs expensive work of the client on a separate thread, so that it does not add to the measured
//! latency.

use tokio::sync::oneshot;
use tokio::task::LocalSet;

/// Runs the future that `work` returns, until it ends or the caller has gone.
pub(super) async fn run<T, F>(work: impl FnOnce() -> F + Send + 'static) -> Result<T, String>
where
    T: Send + 'static,
    F: Future<Output = Result<T, String>>,
{
    let (mut answer, outcome) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let work = async move || {
        let outcome = tokio::select! {
            outcome = work() => outcome,
            () = answer.closed() => return,
        };
        // The caller may have gone.
        drop(answer.send(outcome));
    };
    std::thread::Builder::new()
        .name("beside".to_owned())
        .spawn(move || runtime.block_on(LocalSet::new().run_until(work())))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    outcome.await.unwrap_or_else(|_| Err("what went on beside the writes panicked".to_owned()))
}

//! Works off a list on several threads, while the calling thread reports progress.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use crate::failure::Result;
use crate::progress::Ticker;

/// Returns the results in the order of `items`. After a failure no further item is begun, and
/// `work` can see it in its second argument. `report` gets the number of items that are done.
pub(super) fn each<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(&T, &AtomicBool) -> Result<R> + Sync,
    report: impl Fn(usize),
) -> Result<Vec<R>> {
    let (next, has_failed, (sender, done)) =
        (AtomicUsize::new(0), AtomicBool::new(false), channel());
    let (mut results, mut failure, mut ticker) = (Vec::new(), None, Ticker::start());
    std::thread::scope(|scope| {
        for sender in vec![sender; threads] {
            let (next, has_failed, work) = (&next, &has_failed, &work);
            scope.spawn(move || {
                let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                for place in places.take_while(|place| *place < items.len()) {
                    let result = work(&items[place], has_failed);
                    let is_last = result.is_err();
                    sender.send((place, result)).expect("the receiver outlives the threads");
                    if has_failed.fetch_or(is_last, Ordering::Relaxed) || is_last {
                        break;
                    }
                }
            });
        }
        loop {
            match done.recv_timeout(Duration::from_secs(1)) {
                Ok((place, Ok(result))) => results.push((place, result)),
                Ok((_, Err(why))) => _ = failure.get_or_insert(why),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            if ticker.is_due() {
                report(results.len());
            }
        }
    });
    results.sort_by_key(|(place, _)| *place);
    failure.map_or_else(|| Ok(results.into_iter().map(|(_, result)| result).collect()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::permanent;

    #[test]
    fn results_keep_their_order_and_a_failure_ends_the_work() {
        let items: Vec<usize> = (0..50).collect();
        assert_eq!(each(&items, 4, |item, _| Ok(*item), drop), Ok(items.clone()));
        let begun = AtomicUsize::new(0);
        let work = |item: &usize, _: &AtomicBool| {
            begun.fetch_add(1, Ordering::Relaxed);
            if *item == 2 { permanent("no") } else { Ok(()) }
        };
        assert_eq!((each(&items, 1, work, drop), begun.into_inner()), (permanent("no"), 3));
    }
}

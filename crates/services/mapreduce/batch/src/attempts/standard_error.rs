//! Reads a command's standard error on a thread of its own.
//!
//! Not here: what the lines mean (`mapreduce_sorting::standard_error`).

use std::io::{self, Read};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use mapreduce_sorting::standard_error::Heard;

use super::process::WriteWith;

/// How long the pipe may stay open after its command: a daemon may have inherited it.
const END_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Listener {
    heard: Arc<Mutex<Heard>>,
    ended: Receiver<()>,
}

impl Listener {
    pub(super) fn start(mut pipe: impl Read + Send + 'static) -> io::Result<Listener> {
        let (heard, (end, ended)) = (Arc::<Mutex<Heard>>::default(), channel());
        let shared = Arc::clone(&heard);
        std::thread::Builder::new().name("standard-error".to_owned()).spawn(move || {
            let heard = || shared.lock().unwrap_or_else(PoisonError::into_inner);
            let take = |bytes: &[u8]| {
                heard().take(bytes);
                Ok(())
            };
            drop(io::copy(&mut pipe, &mut WriteWith(take)));
            heard().end();
            let _unawaited = end.send(());
        })?;
        Ok(Listener { heard, ended })
    }

    pub(super) fn finish(self) -> Heard {
        let _still_open = self.ended.recv_timeout(END_WITHIN);
        std::mem::take(&mut self.heard.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

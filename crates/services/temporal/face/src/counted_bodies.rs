//! Large messages take a share of the clients' memory: a request from when its bytes arrive until
//! it is answered, and an answer until its client has read it.

use crate::limits::{ARRIVAL_TIME, COUNTED_FROM};
use crate::refusals;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use memory::{Pool, Share};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use structures::frame::Stopped;
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

/// The share of one call. Clones are the same one, and it ends with the last of them.
#[derive(Clone)]
pub(crate) struct CallShare {
    pool: Arc<Pool>,
    share: Arc<Mutex<Option<Share>>>,
}

impl CallShare {
    pub(crate) fn new(pool: &Arc<Pool>) -> CallShare {
        CallShare { pool: Arc::clone(pool), share: Arc::default() }
    }

    /// The call holds so many bytes from now on. The error has its client ask again later.
    pub(crate) fn resize(&self, bytes: usize) -> Result<(), Status> {
        let mut share = self.share.lock().unwrap_or_else(PoisonError::into_inner);
        *share = None;
        if bytes >= COUNTED_FROM {
            let reserved = self.pool.reserve(bytes);
            *share =
                Some(reserved.map_err(|shortage| refusals::of_frame(Stopped::Memory(shortage)))?);
        }
        Ok(())
    }
}

/// The body of a request, which fails once the memory for it is lacking, or it takes too long.
pub(crate) struct Arriving {
    pub(crate) body: Body,
    pub(crate) share: CallShare,
    pub(crate) bytes: usize,
    pub(crate) give_up: Option<Pin<Box<Sleep>>>,
}

impl http_body::Body for Arriving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            let give_up = self.give_up.get_or_insert_with(|| Box::pin(sleep(ARRIVAL_TIME)));
            ready!(give_up.as_mut().poll(context));
            return Poll::Ready(Some(Err(Status::deadline_exceeded(
                "the request stopped arriving",
            ))));
        };
        if let Some(data) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            self.bytes += data.len();
            self.share.resize(self.bytes)?;
        }
        Poll::Ready(frame)
    }
}

/// The body of an answer, whose bytes keep the share until they are sent.
pub(crate) struct Leaving {
    pub(crate) body: Body,
    pub(crate) share: CallShare,
}

struct Unsent {
    bytes: Bytes,
    _share: CallShare,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl http_body::Body for Leaving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let unsent = |bytes| Bytes::from_owner(Unsent { bytes, _share: self.share.clone() });
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(unsent))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Body as _;
    use std::future::poll_fn;

    fn body() -> Body {
        Body::new("x".repeat(COUNTED_FROM))
    }

    #[tokio::test(flavor = "current_thread")]
    async fn messages_count_while_they_are_held() {
        let pool = Arc::new(Pool::new(COUNTED_FROM));
        let mut answer = Leaving { body: body(), share: CallShare::new(&pool) };
        answer.share.resize(COUNTED_FROM).expect("it fits");
        let unsent = poll_fn(|context| Pin::new(&mut answer).poll_frame(context)).await;
        drop(answer);

        let mut request =
            Arriving { body: body(), share: CallShare::new(&pool), bytes: 0, give_up: None };
        let refused = poll_fn(|context| Pin::new(&mut request).poll_frame(context)).await;
        let code = refused.and_then(Result::err).map(|status| status.code());
        assert_eq!(code, Some(tonic::Code::ResourceExhausted));
        drop(unsent);
        assert_eq!(pool.taken(), 0);
    }
}

//! Submission: hands a request to the core with few wake-ups of the log thread.
//!
//! Invariant: requests reach the log machine in the order of their submission.

use crate::clients::mailbox::{Letter, Mailbox, Post};
use crate::handle::Shared;
use crate::runtime::update_queue::Refused;
use clocks::GroupId;
use replica::{Ask, LogEvent, Request, RequestError};

impl Shared {
    /// `mailbox` is that of the caller's runtime.
    ///
    /// # Errors
    /// `Overloaded` or `Stopping`. Nothing was proposed.
    pub(crate) fn submit(
        &self,
        request: Request,
        weight: usize,
        mailbox: Option<&Mailbox>,
    ) -> Result<(), RequestError> {
        let Some(request) = self.direct_writes.offer(request) else { return Ok(()) };
        // One read of a gRPC connection starts many short tasks, each with one write.
        let has_company =
            request.group == GroupId::KEYSPACE && matches!(request.ask, Ask::Write(_));
        let input = LogEvent::Request(request).into();
        let error = |refused| match refused {
            Refused::Full(_) => RequestError::Overloaded,
            Refused::Closed(_) => RequestError::Stopping,
        };
        if !has_company {
            return self.log.offer(input, weight).map_err(error);
        }
        if self.log.offer_quietly(input, weight).map_err(error)? {
            Post::default().send(mailbox, Letter::WakeLog(self.log.clone()));
        }
        Ok(())
    }
}

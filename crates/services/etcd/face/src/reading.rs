//! Measures a read of the local state, for slow requests and traces.

use clocks::{GroupId, Monotonic};
use node::{Course, Subject};
use node::{NodeHandle, monotonic_now};
use tonic::Status;

/// Created when the request arrives, and told when the state is current enough.
pub(super) struct Reading<'a> {
    handle: &'a NodeHandle,
    subject: Subject,
    received: Monotonic,
    settled: Option<Monotonic>,
}

impl<'a> Reading<'a> {
    pub(super) fn begin(handle: &'a NodeHandle, subject: Subject) -> Reading<'a> {
        Reading { handle, subject, received: monotonic_now(), settled: None }
    }

    /// The state is current enough; reading begins now.
    pub(super) fn settled(&mut self) {
        self.settled = Some(monotonic_now());
    }

    /// Records the result of the read.
    pub(super) fn end<T>(self, result: Result<T, Status>) -> Result<T, Status> {
        let course = Course::Read { settled: self.settled };
        let failure = result.as_ref().err().map(Status::message);
        let (what, way) = ((None, self.subject), (self.received, course));
        self.handle.look_back(GroupId::KEYSPACE, what, way, failure.as_ref());
        result
    }
}

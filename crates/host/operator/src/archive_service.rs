//! The Archive service: the state of the continuous backup, its marks, events and repair. Only
//! for root.

use etcd::{Admitted, Deadline};
use etcd_api::quorate::archive_server::Archive;
use etcd_api::quorate::{
    ArchiveResponse, ArchiveStatusRequest, ListEventsRequest, MarkArchiveRequest,
    RepairArchiveRequest,
};
use node::archive::{Archiver, Error};
use node::{ArchiveOverview, NodeHandle};
use serde::Serialize;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// How long a mark or a repair waits for its cut.
const MARK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the status waits for the store, before it tells only what the node knows.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);
const EVENTS_MAX: u32 = 10_000;

type Answer = Result<Response<ArchiveResponse>, Status>;

pub(crate) struct ArchiveService {
    handle: NodeHandle,
}

impl ArchiveService {
    pub(crate) fn new(handle: NodeHandle) -> ArchiveService {
        ArchiveService { handle }
    }

    async fn admit<T: Sync>(&self, request: &Request<T>) -> Result<&Archiver, Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        Admitted::of(request).require_root_now(&self.handle, deadline).await?;
        let off = || Status::failed_precondition("quorate: this node runs without --archive");
        self.handle.archiver().ok_or_else(off)
    }
}

#[tonic::async_trait]
impl Archive for ArchiveService {
    async fn archive_status(&self, request: Request<ArchiveStatusRequest>) -> Answer {
        let archive = self.admit(&request).await?.archive();
        let late = |_| Err(Error::Unavailable("the store does not answer".to_owned()));
        let read = tokio::time::timeout(STORE_TIMEOUT, ArchiveOverview::of(archive)).await;
        let mut health = self.handle.archive_report().unwrap_or_default();
        let overview = read.unwrap_or_else(late).unwrap_or_else(|error| {
            health.problems.push(error.to_string());
            health.problems.dedup();
            ArchiveOverview { cluster: format!("{:016x}", archive.cluster()), ..Default::default() }
        });
        if let Some(damage) = overview.damage.as_ref().filter(|damage| damage.repaired.is_none()) {
            // The coordinator learns of it this way, and so do the metrics.
            let recording = archive.record_damage(&damage.reason, salt()?);
            drop(tokio::time::timeout(STORE_TIMEOUT, recording).await);
            health.problems.extend(damage.problem().filter(|it| !health.problems.contains(it)));
        }
        health.last_cut =
            health.last_cut.max(overview.restorable.as_ref().map(|it| it.last.number));
        respond(Ok(ArchiveOverview { health: Some(health), ..overview }))
    }

    async fn mark_archive(&self, request: Request<MarkArchiveRequest>) -> Answer {
        let archiver = self.admit(&request).await?;
        let caller = Admitted::of(&request).caller();
        let user = node::user_name(caller.as_ref());
        respond(archiver.mark(&self.handle, &request.get_ref().name, user, MARK_TIMEOUT).await)
    }

    async fn repair_archive(&self, request: Request<RepairArchiveRequest>) -> Answer {
        let archiver = self.admit(&request).await?;
        let caller = Admitted::of(&request).caller();
        respond(archiver.repair(&self.handle, node::user_name(caller.as_ref()), MARK_TIMEOUT).await)
    }

    async fn list_events(&self, request: Request<ListEventsRequest>) -> Answer {
        let archive = self.admit(&request).await?.archive();
        let ListEventsRequest { since_ms, limit } = request.into_inner();
        if limit > EVENTS_MAX {
            return Err(Status::invalid_argument(format!(
                "quorate: the limit is above {EVENTS_MAX}"
            )));
        }
        respond(archive.events(since_ms, limit as usize).await)
    }
}

fn salt() -> Result<u128, Status> {
    let failed = |error| Status::internal(format!("quorate: cannot read /dev/urandom: {error}"));
    node::random_bytes().map(u128::from_be_bytes).map_err(failed)
}

fn respond(result: Result<impl Serialize, Error>) -> Answer {
    let value = result.map_err(|error| Status::failed_precondition(format!("quorate: {error}")))?;
    let json = serde_json::to_string(&value).expect("numbers and strings are always JSON");
    Ok(Response::new(ArchiveResponse { json }))
}

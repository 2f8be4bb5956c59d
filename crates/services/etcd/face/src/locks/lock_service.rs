//! The Lock service. The reply's revision and the one at which the key was created are fencing
//! tokens: both are greater for each new holder (docs/use/locks.md).

use crate::locks::lock_queue::{LOST_LOCK, LockQueue, OnBehalf};
use crate::wire::lock::Line;
use crate::wire::pb;
use bytes::Bytes;
use etcd_api::v3lockpb::lock_server::Lock;
use etcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use tonic::{Request, Response, Status};

pub(crate) struct LockService {
    queue: LockQueue,
}

impl LockService {
    pub(crate) fn new(queue: LockQueue) -> LockService {
        LockService { queue }
    }
}

#[tonic::async_trait]
impl Lock for LockService {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let (caller, LockRequest { name, lease }) = OnBehalf::of(request);
        let lease = self.queue.lease(&caller, lease).await?;
        let wanted = (Line::of(&name), lease, Bytes::new());
        let turn = self.queue.wait_for_turn(caller, wanted, LOST_LOCK).await?;
        Ok(Response::new(LockResponse { header: turn.header, key: turn.place.key }))
    }

    async fn unlock(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        let (caller, UnlockRequest { key }) = OnBehalf::of(request);
        let delete = pb::DeleteRangeRequest { key, ..Default::default() };
        let header = self.queue.delete(&caller, delete).await?.header;
        Ok(Response::new(UnlockResponse { header }))
    }
}

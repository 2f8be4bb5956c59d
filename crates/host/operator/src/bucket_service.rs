//! The Buckets service: creates buckets, and tells what they hold and whether their files can be
//! read. It is at this port so that operators need only their login, and no access key.

use etcd::{Admitted, Deadline};
use etcd_api::quorate::buckets_server::Buckets;
use etcd_api::quorate::check_bucket_response::Damaged;
use etcd_api::quorate::{
    BucketUsage, CheckBucketRequest, CheckBucketResponse, CheckCursor, CreateBucketRequest,
    CreateBucketResponse, ListBucketsRequest, ListBucketsResponse, SetQuotaRequest,
    SetQuotaResponse,
};
use keyspace::command::PermissionKind;
use node::{Access, NodeHandle};
use s3_file_tasks::inspection::Cursor;
use s3_file_tasks::{Error, FileStore, Limits, SharedStore};
use s3_files::exchange::{Call, SetQuota};
use s3_files::{Bucket, Reader};
use std::sync::Arc;
use store::Caller;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

/// Steps of checks that run at once. Each holds a few blocks.
const CHECKS_MAX: usize = 2;

pub(crate) struct BucketService {
    handle: NodeHandle,
    store: FileStore,
    checks: Semaphore,
}

impl BucketService {
    pub(crate) fn new(handle: NodeHandle) -> BucketService {
        let store = SharedStore::new(Limits::default()).through(Arc::new(handle.clone()));
        BucketService { handle, store, checks: Semaphore::new(CHECKS_MAX) }
    }

    fn may_read(&self, caller: Option<&Caller>, bucket: &str) -> bool {
        self.handle.may_use(caller, &format!("bucket:{bucket}"), PermissionKind::Read).is_ok()
    }
}

#[tonic::async_trait]
impl Buckets for BucketService {
    async fn list_buckets(
        &self,
        request: Request<ListBucketsRequest>,
    ) -> Result<Response<ListBucketsResponse>, Status> {
        let caller = Admitted::of(&request).caller();
        let mut all =
            self.store.read_all(Reader::buckets).await.map_err(status)?.unwrap_or_default();
        all.retain(|bucket| self.may_read(caller.as_ref(), &bucket.name));
        let usage = |Bucket { name, files, bytes, quota, uploads, part_bytes, .. }| BucketUsage {
            name,
            files,
            bytes,
            quota,
            uploads,
            part_bytes,
        };
        Ok(Response::new(ListBucketsResponse { buckets: all.into_iter().map(usage).collect() }))
    }

    async fn create_bucket(
        &self,
        request: Request<CreateBucketRequest>,
    ) -> Result<Response<CreateBucketResponse>, Status> {
        let caller = Admitted::of(&request).caller();
        let CreateBucketRequest { bucket } = request.into_inner();
        if !Bucket::allows_name(&bucket) {
            let text =
                "quorate: a bucket's name has 3 to 63 small letters, digits, dots and hyphens";
            return Err(Status::invalid_argument(text));
        }
        let resource = format!("bucket:{bucket}");
        if self.handle.may_use(caller.as_ref(), &resource, PermissionKind::Write).is_err() {
            return Err(Status::permission_denied(format!(
                "quorate: this needs to write {resource}"
            )));
        }
        let all = self.store.read_all(Reader::buckets).await.map_err(status)?.unwrap_or_default();
        let existed = all.iter().any(|known| known.name == bucket);
        if !existed {
            self.store.create_bucket(&bucket).await.map_err(status)?;
        }
        Ok(Response::new(CreateBucketResponse { existed }))
    }

    async fn set_quota(
        &self,
        request: Request<SetQuotaRequest>,
    ) -> Result<Response<SetQuotaResponse>, Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        Admitted::of(&request).require_root_now(&self.handle, deadline).await?;
        let SetQuotaRequest { bucket, bytes } = request.into_inner();
        check_name(&bucket)?;
        let call = Call::SetQuota(SetQuota { bucket: bucket.clone(), bytes });
        self.store.decide(&bucket, call).await.map_err(status)?;
        Ok(Response::new(SetQuotaResponse {}))
    }

    async fn check_bucket(
        &self,
        request: Request<CheckBucketRequest>,
    ) -> Result<Response<CheckBucketResponse>, Status> {
        let caller = Admitted::of(&request).caller();
        let CheckBucketRequest { bucket, from } = request.into_inner();
        check_name(&bucket)?;
        if !self.may_read(caller.as_ref(), &bucket) {
            return Err(Status::permission_denied(format!("this needs to read bucket:{bucket}")));
        }
        let _turn = self.checks.acquire().await;
        let CheckCursor { name, offset } = from.unwrap_or_default();
        let checked = self.store.check(&bucket, Cursor { name, offset }).await.map_err(status)?;
        let damaged = checked.damaged.into_iter().map(|(name, reason)| Damaged { name, reason });
        Ok(Response::new(CheckBucketResponse {
            files: checked.files,
            bytes: checked.bytes,
            damaged: damaged.collect(),
            next: checked.next.map(|Cursor { name, offset }| CheckCursor { name, offset }),
        }))
    }
}

fn check_name(bucket: &str) -> Result<(), Status> {
    let unknown = || Status::not_found(format!("there is no bucket {bucket:.100}"));
    Bucket::allows_name(bucket).then_some(()).ok_or_else(unknown)
}

fn status(error: Error) -> Status {
    match error {
        Error::Refused(refusal) => Status::failed_precondition(refusal.text),
        error => Status::unavailable(error.to_string()),
    }
}

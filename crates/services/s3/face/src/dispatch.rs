//! Dispatch: admits a request, passes it to its service, and counts it.

use crate::browsers::{self, CrossOrigin};
use crate::call::{Call, Visit, check_path};
use crate::error_document::Subject;
use crate::form_service::{self, Form};
use crate::front_end::Connection;
use crate::incoming::RequestBody;
use crate::limits::ACCOUNTS_TIMEOUT;
use crate::login::{Login, Permission};
use crate::operations::{Operation, Row};
use crate::outgoing::{Reply, ReplyBody};
use crate::refusal::{Refusal, Result, refuse};
use crate::virtual_host::{Addressing, check_undeclared};
use crate::wire::head::Head;
use crate::wire::signature::{ChunkSigner, Claim};
use crate::{
    audit, bucket_service, download_service, health, listing_service, minio_admin, object_service,
    request_fields, setting_service, unset_settings, upload_service,
};
use clocks::GroupId;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, Version};
use node::{CallSummary, TraceParent, wall_now};
use s3_files::SettingKind;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// What is known of a request even if it is refused.
#[derive(Default)]
struct Seen {
    name: &'static str,
    subject: Subject,
    page: Option<CrossOrigin>,
    is_welcome: bool,
    /// Whether a denial has its audit event.
    is_audited: bool,
}

/// Who calls.
struct Caller {
    login: Login,
    signer: Option<ChunkSigner>,
    /// If the caller lacks the call's permission.
    denial: Option<Refusal>,
}

pub(crate) async fn answer(
    connection: Connection,
    request: Request<Incoming>,
) -> Response<ReplyBody> {
    let (begun, node, (parts, body)) = (Instant::now(), &connection.node, request.into_parts());
    let (version, expects) = (parts.version, parts.headers.contains_key("expect"));
    let is_head = parts.method == Method::HEAD;
    let trace = node.begin_trace(|| TraceParent::of_headers(&parts.headers));
    let mut body = RequestBody::new(body, expects);
    let mut seen = Seen { name: "other", ..Seen::default() };
    let served = trace.follow(pin!(serve(&connection, parts, &mut body, &mut seen))).await;
    let Seen { name, subject, page, is_welcome, is_audited } = seen;
    if let Some(denial) = served.as_ref().err().filter(|it| !is_audited && audit::is_denial(it)) {
        connection.audit_denial(&Login::default(), name, denial);
    }
    let failure = served.as_ref().err().filter(|it| it.is_failure()).map(|refusal| refusal.code);
    connection.shared.calls.add(name, begun.elapsed(), failure.is_some());
    trace.end(|| {
        let summary = CallSummary::new(format!("S3.{name}")).text("rpc.system", "aws-api");
        summary
            .text("rpc.service", "S3")
            .text("rpc.method", name)
            .failure(failure.map(str::to_owned))
    });
    let id = format!("{:016X}", connection.shared.requests.fetch_add(1, Ordering::Relaxed));
    let mut reply = served.unwrap_or_else(|refusal| {
        Reply::refusal(&refusal, &subject, &id, &format!("{:x}", node.identity().node.0))
    });
    if is_head && version == Version::HTTP_2 {
        // The library drops the body of such a response only in HTTP/1.
        *reply.0.body_mut() = ReplyBody::whole(bytes::Bytes::new());
    }
    if !body.settle().await && version < Version::HTTP_2 {
        reply = reply.with("connection", "close");
    }
    if let Some(page) = page {
        reply = page.share(&connection, reply).await;
    }
    // Over plain HTTP, an image or a script of a foreign page looks like any other client.
    reply = reply.optional("cross-origin-resource-policy", (!is_welcome).then_some("same-origin"));
    browsers::confine(reply).with("x-amz-request-id", id).0
}

async fn serve(
    connection: &Connection,
    parts: Parts,
    body: &mut RequestBody,
    seen: &mut Seen,
) -> Result<Reply> {
    let mut head = Head::of(parts)?;
    let addressing = connection.shared.hosts.resolve(&mut head)?;
    seen.subject = Subject::of(&head);
    seen.is_welcome = browsers::is_welcome(connection, &head);
    browsers::admit(connection, &head, &addressing)?;
    if head.method == Method::OPTIONS {
        return browsers::preflight(connection, &head).await;
    }
    seen.page = CrossOrigin::of(&head);
    let as_admin_call = minio_admin::refusal(&head);
    if let Some(refusal) = as_admin_call.as_ref().filter(|_| minio_admin::is_client(&head)) {
        return Err(refusal.clone());
    }
    let served = serve_call(connection, head, &addressing, body, seen).await;
    served.map_err(|refusal| match (refusal.code, as_admin_call) {
        ("NoSuchBucket" | "MethodNotAllowed", Some(as_admin_call)) => as_admin_call,
        _ => refusal,
    })
}

async fn serve_call(
    connection: &Connection,
    mut head: Head,
    addressing: &Addressing,
    body: &mut RequestBody,
    seen: &mut Seen,
) -> Result<Reply> {
    let mut claim = Claim::take(&mut head, wall_now().0 / 1000)?;
    if claim.is_none()
        && let Some(answer) = health::answer(connection, &head).await
    {
        return answer;
    }
    let (row, mut form) = (Row::of(&head)?, None);
    seen.name = row.name;
    if row.operation == Operation::PostObject {
        // A signature of the request itself does not cover the fields, so it counts for nothing.
        claim = Claim::of_form(&form.insert(Form::read(&mut head, body).await?).fields)?;
        seen.subject = Subject::of(&head);
    }
    let permission = row.permission(&head);
    seen.is_audited = true;
    let Caller { login, signer, denial } =
        identify(connection, &head, addressing, claim.as_ref(), &permission).await?;
    let deny = |denial: Refusal| {
        if audit::is_denial(&denial) {
            connection.audit_denial(&login, &audit::action(row.name, &head), &denial);
        }
        denial
    };
    let visit = match (denial, row.public_read(&head)) {
        (None, _) => None,
        (Some(denial), Some(read)) => Some(Visit { read, denial }),
        (Some(denial), None) => return Err(deny(denial)),
    };
    if let Addressing::Undeclared(host) = addressing {
        // The refusal names a bucket that exists.
        let hidden = |refusal| visit.as_ref().map_or(refusal, |visit| visit.denial.clone());
        check_undeclared(connection, host, &head.bucket).await.map_err(hidden).map_err(deny)?;
    }
    let ignored = request_fields::check(row, &head)?;
    if ![Operation::ListBuckets, Operation::CreateBucket].contains(&row.operation) {
        check_path(&head.bucket, &head.name)?;
    }
    check_service_budget(connection, row.operation, &head)?;
    let mut call = Call { connection, head, body, login, permission, signer, visit, form };
    let served = run_audited(row, &mut call).await;
    // Otherwise any client could use up the metric's labels.
    if !served.as_ref().is_err_and(audit::is_denial) {
        connection.shared.meters.count_ignored(ignored);
    }
    if served.as_ref().is_err_and(|refusal| refusal.code == "QuotaExceeded") {
        connection.node.count_budget_rejection(&format!("bucket:{}", call.head.bucket));
    }
    served
}

/// Fails if the signature is wrong.
async fn identify(
    connection: &Connection,
    head: &Head,
    addressing: &Addressing,
    claim: Option<&Claim>,
    permission: &Permission,
) -> Result<Caller> {
    let node = &connection.node;
    let attempt = || -> Result<Caller> {
        // Authentication may have been turned off since the request began.
        browsers::admit(connection, head, addressing)?;
        let (login, signer) = Login::of(node, claim)?;
        Ok(Caller { denial: login.check(node, permission).err(), login, signer })
    };
    let mut caller = attempt();
    let refusal = caller.as_ref().map_or_else(Some, |caller| caller.denial.as_ref());
    // The key or the right may be newer than what this member has applied.
    if claim.is_some() && refusal.is_some_and(|refusal| refusal.code != "SignatureDoesNotMatch") {
        let _ = node.read_barrier(GroupId::KEYSPACE, ACCOUNTS_TIMEOUT).await;
        caller = attempt();
    }
    match (&caller, claim) {
        (Ok(caller), _) => connection.audit_login(&caller.login),
        (Err(refusal), Some(claim)) => connection.audit_failed_login(claim, refusal),
        (Err(refusal), None) => connection.audit_denial(&Login::default(), "other", refusal),
    }
    caller
}

async fn run_audited(row: &Row, call: &mut Call<'_>) -> Result<Reply> {
    let (connection, action) = (call.connection, |head: &Head| audit::action(row.name, head));
    let is_administrative = row.is_administrative();
    let attempt =
        is_administrative.then(|| connection.actor(&call.login).attempts(&action(&call.head)));
    let served = run(row.operation, call).await;
    match (attempt, served.as_ref().err()) {
        (Some(attempt), refusal) => audit::end(attempt, refusal),
        (None, Some(denial)) if audit::is_denial(denial) => {
            connection.audit_denial(&call.login, &action(&call.head), denial);
        }
        (None, _) => {}
    }
    served
}

/// The budget of a bucket is not checked here: the leader does so exactly.
fn check_service_budget(connection: &Connection, operation: Operation, head: &Head) -> Result<()> {
    use Operation::{CopyObject, PostObject, PutObject, UploadPart, UploadPartCopy};
    if !matches!(operation, PutObject | PostObject | CopyObject | UploadPart | UploadPartCopy) {
        return Ok(());
    }
    let length = head.header("x-amz-decoded-content-length").or(head.header("content-length"));
    let bytes = length.and_then(|length| length.parse::<u64>().ok()).unwrap_or(0).max(1);
    let fits = connection.node.check_growth(crate::service::NAME, None, bytes);
    fits.or_else(|exceeded| refuse("QuotaExceeded", exceeded.to_string()))
}

async fn run(operation: Operation, call: &mut Call<'_>) -> Result<Reply> {
    use SettingKind::{Cors, Lifecycle, Policy, PublicAccessBlock, Tags};
    use setting_service::{delete, get};
    match operation {
        Operation::ListBuckets => bucket_service::list(call).await,
        Operation::CreateBucket => bucket_service::create(call).await,
        Operation::HeadBucket => bucket_service::head(call).await,
        Operation::DeleteBucket => bucket_service::delete(call).await,
        Operation::GetBucketLocation => bucket_service::location(call).await,
        Operation::GetBucketAcl => setting_service::bucket_acl(call).await,
        Operation::PutBucketAcl => setting_service::put_bucket_acl(call).await,
        Operation::GetBucketCors => get(call, Cors).await,
        Operation::PutBucketCors => setting_service::put_cors(call).await,
        Operation::DeleteBucketCors => delete(call, Cors).await,
        Operation::GetBucketLifecycle => get(call, Lifecycle).await,
        Operation::PutBucketLifecycle => setting_service::put_lifecycle(call).await,
        Operation::DeleteBucketLifecycle => delete(call, Lifecycle).await,
        Operation::GetBucketPolicy => get(call, Policy).await,
        Operation::GetBucketPolicyStatus => setting_service::policy_status(call).await,
        Operation::PutBucketPolicy => setting_service::put_policy(call).await,
        Operation::DeleteBucketPolicy => delete(call, Policy).await,
        Operation::GetBucketTagging => get(call, Tags).await,
        Operation::PutBucketTagging => setting_service::put_bucket_tags(call).await,
        Operation::DeleteBucketTagging => delete(call, Tags).await,
        Operation::GetPublicAccessBlock => get(call, PublicAccessBlock).await,
        Operation::PutPublicAccessBlock => setting_service::put_public_access_block(call).await,
        Operation::DeletePublicAccessBlock => delete(call, PublicAccessBlock).await,
        Operation::GetBucketSetting => unset_settings::get(call).await,
        Operation::PutBucketSetting => unset_settings::put(call).await,
        Operation::DeleteBucketSetting => unset_settings::delete(call).await,
        Operation::ListObjects => listing_service::objects(call).await,
        Operation::ListObjectsV2 => listing_service::objects_v2(call).await,
        Operation::ListObjectVersions => listing_service::versions(call).await,
        Operation::ListMultipartUploads => listing_service::uploads(call).await,
        Operation::ListParts => listing_service::parts(call).await,
        Operation::PutObject => object_service::put(call).await,
        Operation::PostObject => form_service::post(call).await,
        Operation::CopyObject => object_service::copy(call).await,
        Operation::DeleteObject => object_service::delete(call).await,
        Operation::DeleteObjects => object_service::delete_many(call).await,
        Operation::GetObject | Operation::HeadObject => download_service::get(call).await,
        Operation::GetObjectAcl => setting_service::file_acl(call).await,
        Operation::PutObjectAcl => setting_service::put_file_acl(call).await,
        Operation::GetObjectTagging => setting_service::file_tags(call).await,
        Operation::PutObjectTagging => setting_service::put_file_tags(call).await,
        Operation::DeleteObjectTagging => setting_service::delete_file_tags(call).await,
        Operation::GetObjectRetention | Operation::GetObjectLegalHold => {
            unset_settings::object_lock(call).await
        }
        Operation::GetObjectAttributes => download_service::attributes(call).await,
        Operation::CreateMultipartUpload => upload_service::create(call).await,
        Operation::UploadPart => upload_service::put_part(call).await,
        Operation::UploadPartCopy => upload_service::copy_part(call).await,
        Operation::CompleteMultipartUpload => upload_service::complete(call).await,
        Operation::AbortMultipartUpload => upload_service::abort(call).await,
    }
}

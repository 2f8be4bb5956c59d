//! Dispatch: admits a request, passes it to its service, and counts it.

use crate::call::{Call, check_path};
use crate::front_end::Connection;
use crate::incoming::RequestBody;
use crate::limits::ACCOUNTS_TIMEOUT;
use crate::login::{Login, Permission, warn_of_failed_login};
use crate::operations::{Operation, Row};
use crate::outgoing::{Reply, ReplyBody};
use crate::refusal::{Result, refuse};
use crate::virtual_host::{Addressing, check_undeclared};
use crate::wire::head::Head;
use crate::wire::signature::{ChunkSigner, Claim};
use crate::{bucket_service, download_service, listing_service, object_service, upload_service};
use clocks::GroupId;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Request, Response, Version};
use node::{Access, CallSummary, Surroundings, TraceParent, foreign_page_objection, wall_now};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Instant;

pub(crate) async fn answer(
    connection: Connection,
    request: Request<Incoming>,
) -> Response<ReplyBody> {
    let (begun, node, (parts, body)) = (Instant::now(), &connection.node, request.into_parts());
    let (version, expects) = (parts.version, parts.headers.contains_key("expect"));
    let trace = node.begin_trace(|| TraceParent::of_headers(&parts.headers));
    let (mut body, mut name) = (RequestBody::new(body, expects), "other");
    let served = trace.follow(pin!(serve(&connection, parts, &mut body, &mut name))).await;
    // A file that is absent or has changed is an answer, and no failure.
    let is_answer = |code: &&str| ["NoSuchKey", "PreconditionFailed"].contains(code);
    let failure = served.as_ref().err().map(|refusal| refusal.code).filter(|code| !is_answer(code));
    connection.shared.calls.add(name, begun.elapsed(), failure.is_some());
    trace.end(|| {
        let summary = CallSummary::new(format!("S3.{name}")).text("rpc.system", "aws-api");
        summary
            .text("rpc.service", "S3")
            .text("rpc.method", name)
            .failure(failure.map(str::to_owned))
    });
    let id = format!("{:016X}", connection.shared.requests.fetch_add(1, Ordering::Relaxed));
    let mut reply = served.unwrap_or_else(|refusal| Reply::refusal(&refusal, &id));
    if !body.settle().await && version < Version::HTTP_2 {
        reply = reply.with("connection", "close");
    }
    // A stored page must not run with the origin of this port.
    reply = reply.with("content-security-policy", "sandbox");
    reply.with("x-amz-request-id", id).with("x-content-type-options", "nosniff").0
}

async fn serve(
    connection: &Connection,
    parts: Parts,
    body: &mut RequestBody,
    name: &mut &'static str,
) -> Result<Reply> {
    let mut head = Head::of(parts)?;
    let addressing = connection.shared.hosts.resolve(&mut head)?;
    let claim = Claim::take(&mut head, wall_now().0 / 1000)?;
    let row = Row::of(&head)?;
    *name = row.name;
    let permission = row.permission(&head);
    let admit = || admit(connection, &head, &addressing, claim.as_ref(), &permission);
    let (login, signer) = match admit() {
        // The key or the right may be newer than what this member has applied.
        Err(refusal) if claim.is_some() && refusal.code != "SignatureDoesNotMatch" => {
            let _ = connection.node.read_barrier(GroupId::KEYSPACE, ACCOUNTS_TIMEOUT).await;
            admit()
        }
        admitted => admitted,
    }
    .inspect_err(|refusal| warn_of_failed_login(refusal, claim.as_ref(), connection.from))?;
    if let Addressing::Undeclared(host) = &addressing {
        check_undeclared(connection, host, &head.bucket).await?;
    }
    row.check(&head)?;
    if ![Operation::ListBuckets, Operation::CreateBucket].contains(&row.operation) {
        check_path(&head.bucket, &head.name)?;
    }
    check_service_budget(connection, row.operation, &head)?;
    let mut call = Call { connection, head, body, login, permission, signer };
    let served = run(row.operation, &mut call).await;
    if served.as_ref().is_err_and(|refusal| refusal.code == "QuotaExceeded") {
        connection.node.count_budget_rejection(&format!("bucket:{}", call.head.bucket));
    }
    served
}

/// The budget of a bucket is not checked here: the leader does so exactly.
fn check_service_budget(connection: &Connection, operation: Operation, head: &Head) -> Result<()> {
    use Operation::{CopyObject, PutObject, UploadPart, UploadPartCopy};
    if !matches!(operation, PutObject | CopyObject | UploadPart | UploadPartCopy) {
        return Ok(());
    }
    let length = head.header("x-amz-decoded-content-length").or(head.header("content-length"));
    let bytes = length.and_then(|length| length.parse::<u64>().ok()).unwrap_or(0).max(1);
    let fits = connection.node.check_growth(crate::service::NAME, None, bytes);
    fits.or_else(|exceeded| refuse("QuotaExceeded", exceeded.to_string()))
}

fn admit(
    connection: &Connection,
    head: &Head,
    addressing: &Addressing,
    claim: Option<&Claim>,
    permission: &Permission,
) -> Result<(Login, Option<ChunkSigner>)> {
    let node = &connection.node;
    // With authentication on, a page needs a signature like any other client.
    if !node.is_guarded() {
        // Links and frames name no origin, and a browser elsewhere can be misled like one here.
        let site = head.header("sec-fetch-site");
        if site.is_some_and(|site| !["none", "same-origin"].contains(&site)) {
            return refuse("AccessDenied", "pages of other origins may not call this server");
        }
        let is_browser = site.is_some()
            || head.headers.contains_key("origin")
            || head.header("user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"));
        let is_local = is_browser || connection.from.ip().is_loopback();
        let advertised = match addressing {
            Addressing::Host(host) => Some(format!("http://{host}")),
            _ => connection.shared.advertised.clone(),
        };
        let around =
            Surroundings { is_local, is_guarded: false, advertised: advertised.as_slice() };
        if let Some(objection) = foreign_page_objection(&head.headers, &head.uri, &around) {
            return refuse("AccessDenied", objection);
        }
    }
    let (login, signer) = Login::of(node, claim)?;
    login.check(node, permission)?;
    Ok((login, signer))
}

async fn run(operation: Operation, call: &mut Call<'_>) -> Result<Reply> {
    match operation {
        Operation::ListBuckets => bucket_service::list(call).await,
        Operation::CreateBucket => bucket_service::create(call).await,
        Operation::HeadBucket => bucket_service::head(call).await,
        Operation::DeleteBucket => bucket_service::delete(call).await,
        Operation::GetBucketLocation => bucket_service::unset(call, "LocationConstraint").await,
        Operation::GetBucketVersioning => {
            bucket_service::unset(call, "VersioningConfiguration").await
        }
        Operation::ListObjects => listing_service::objects(call).await,
        Operation::ListObjectsV2 => listing_service::objects_v2(call).await,
        Operation::ListObjectVersions => listing_service::versions(call).await,
        Operation::ListMultipartUploads => listing_service::uploads(call).await,
        Operation::ListParts => listing_service::parts(call).await,
        Operation::PutObject => object_service::put(call).await,
        Operation::CopyObject => object_service::copy(call).await,
        Operation::DeleteObject => object_service::delete(call).await,
        Operation::DeleteObjects => object_service::delete_many(call).await,
        Operation::GetObject | Operation::HeadObject => download_service::get(call).await,
        Operation::GetObjectTagging => download_service::tags(call).await,
        Operation::GetObjectAttributes => download_service::attributes(call).await,
        Operation::CreateMultipartUpload => upload_service::create(call).await,
        Operation::UploadPart => upload_service::put_part(call).await,
        Operation::UploadPartCopy => upload_service::copy_part(call).await,
        Operation::CompleteMultipartUpload => upload_service::complete(call).await,
        Operation::AbortMultipartUpload => upload_service::abort(call).await,
    }
}

//! Declares files to the node.

use crate::backup_rules::FileRules;
use crate::console::CONSOLE;
use crate::file_metrics;
use crate::front_end::{FACE, S3Face};
use clocks::GroupId;
use node::{Accounting, NodeConfig, NodeHandle, Protocol, Service, processor_time};
use s3_file_tasks::Limits;
use s3_files::Failure;
use std::sync::Arc;
use store::{StoreFailure, Usage};

pub(crate) const NAME: &str = "files";

/// The protocols of its face.
pub const PROTOCOLS: &[Protocol] = &[Protocol { name: FACE, usual_port: 9000 }];

/// Calls that last as long as their client sends or their file is, and so say nothing of latency.
pub const LONG_CALLS: &[&str] = &["PutObject", "PostObject", "UploadPart", "UploadPartCopy"];

/// Files, served through S3's protocol.
#[must_use]
pub fn service(config: &NodeConfig) -> Service {
    let listen = config.faces.iter().find(|listen| listen.face == FACE);
    let limits = Limits { window_bytes: config.files.window_bytes, ..Limits::default() };
    let advertised = listen.and_then(|listen| listen.advertised.as_deref());
    let face = S3Face::new(limits, advertised, config);
    let shared = Arc::clone(&face.shared);
    Service {
        faces: vec![Arc::new(face)],
        backup: Some(Box::new(FileRules { is_backed_up: config.files.is_backed_up })),
        metrics: Some(Box::new(move |_, text| file_metrics::render(&shared.meters, text))),
        console: CONSOLE,
        ..without_face()
    }
}

/// Files for commands that read or restore a backup.
#[must_use]
pub fn without_face() -> Service {
    Service {
        kinds: vec![
            s3_files::kind_with(|| s3_files::decider(Some(processor_time))),
            s3_chunks::kind(),
        ],
        copied_kind: Some(s3_files::CODE),
        is_outside_quota: true,
        accounting: Some(Accounting::rejecting(Some("bucket:"), || Box::new(usage))),
        ..Service::named(NAME)
    }
}

/// Objects and unfinished uploads, by bucket. They count in the group that has their names.
fn usage(node: &NodeHandle, group: GroupId) -> Result<Usage, StoreFailure> {
    let mut usage = Usage::default();
    if node.cluster()?.groups()?.get(&group).is_none_or(|group| group.kind != s3_files::CODE) {
        return Ok(usage);
    }
    let buckets = s3_files::Reader::open(node.own_engine(), group)?.buckets();
    let buckets = buckets.map_err(|failure| match failure {
        Failure::Broken(failure) => failure,
        Failure::Refused(_) => StoreFailure::CorruptState { group, record: "a bucket" },
    })?;
    for bucket in buckets {
        usage.add(format!("bucket:{}", bucket.name), bucket.bytes + bucket.part_bytes);
    }
    Ok(usage)
}

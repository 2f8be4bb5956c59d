//! `quorate buckets` and `quorate access-key`: what buckets hold, and who may sign requests.

use admin::buckets::{self, size};
use admin::target_cluster::TargetCluster;

use crate::arguments::{AccessKeyOptions, AccessKeyTask, BucketOptions, BucketTask, Quota};
use crate::commands::{Failure, at_cluster, exists_already, say};
use crate::password_input;

pub(in crate::commands) fn run(options: &BucketOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        match &options.task {
            None => say(buckets::list(cluster).await?.trim_end()),
            Some(BucketTask::Create { bucket, if_not_exists }) => {
                match buckets::create(cluster, bucket).await? {
                    true => say(format!("created {bucket}")),
                    false => exists_already(&format!("bucket {bucket}"), *if_not_exists)?,
                }
            }
            Some(BucketTask::Quota { bucket, bytes: Quota(bytes) }) => {
                buckets::set_quota(cluster, bucket, *bytes).await?;
                say(match bytes {
                    Some(bytes) => format!("{bucket} may hold {}", size(*bytes)),
                    None => format!("{bucket} has no quota"),
                });
            }
            Some(BucketTask::Check { bucket }) => check(cluster, bucket).await?,
        }
        Ok(())
    })
}

/// Fails if a file is damaged.
async fn check(cluster: TargetCluster<'_>, bucket: &str) -> Result<(), Failure> {
    let (mut files, mut bytes, mut damaged) = (0, 0, 0);
    let checking = buckets::check(cluster, bucket, |step| {
        (files, bytes) = (files + step.files, bytes + step.bytes);
        damaged += step.damaged.len();
        step.damaged.iter().for_each(|file| say(format!("{:?}: {}", file.name, file.reason)));
    });
    checking.await?;
    say(format!("{bucket}: read {files} files with {}, {damaged} damaged", size(bytes)));
    if damaged == 0 { Ok(()) } else { Err(Failure::Told) }
}

pub(in crate::commands) fn access_key(options: &AccessKeyOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        match &options.task {
            AccessKeyTask::Add { name } => {
                let key = buckets::add_key(cluster, name).await?;
                say(format!("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}", key.id, key.secret));
            }
            AccessKeyTask::Import { name, id } => {
                buckets::import_key(cluster, name, id, password_input::secret_of(id)?).await?;
                say(format!("{name} has the access key {id}"));
            }
            AccessKeyTask::List => say(buckets::keys(cluster).await?.trim_end()),
            AccessKeyTask::Remove { id } => {
                buckets::remove_key(cluster, id).await?;
                say(format!("removed access key {id}"));
            }
        }
        Ok(())
    })
}

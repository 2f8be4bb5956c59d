//! Where an archive is, and how it is reached.

use crate::http_client::Connector;
use crate::store::Store;
use archive::{Error, ObjectStore};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{BackoffConfig, RetryConfig};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// Repetitions of a failed request, which take about ten seconds if each fails at once.
const RETRIES: usize = 10;
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// No request is repeated after this.
const RETRY_TIME: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    /// The region, and the endpoint if none is given, come from AWS' environment variables.
    Bucket {
        bucket: String,
        prefix: String,
        endpoint: Option<String>,
        credentials: Credentials,
    },
}

/// Where the keys for S3 come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Credentials {
    #[default]
    Environment,
    /// The role of the pod, the container or the machine. Only this asks a metadata service.
    Instance,
}

impl FromStr for Credentials {
    type Err = Error;

    fn from_str(text: &str) -> Result<Credentials, Error> {
        match text {
            "environment" => Ok(Credentials::Environment),
            "instance" => Ok(Credentials::Instance),
            _ => {
                Err(failed(format!("archive-credentials is environment or instance, not {text:?}")))
            }
        }
    }
}

impl Location {
    /// Reads `s3://BUCKET/PREFIX` or the path of a directory.
    pub fn parse(
        text: &str,
        endpoint: Option<String>,
        credentials: Credentials,
    ) -> Result<Location, Error> {
        let wrong =
            || failed(format!("the archive {text:?} is no directory or s3://BUCKET/PREFIX"));
        match text.split_once("://").unwrap_or(("file", text)) {
            ("file", path) => {
                std::path::absolute(path).map(Location::Directory).map_err(|_| wrong())
            }
            ("s3", rest) => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
                if bucket.is_empty() || !bucket.bytes().all(is_allowed) {
                    return Err(wrong());
                }
                let prefix = Path::parse(prefix).map_err(|_| wrong())?.into();
                Ok(Location::Bucket { bucket: bucket.to_owned(), prefix, endpoint, credentials })
            }
            _ => Err(wrong()),
        }
    }

    /// Contacts nothing yet, so it succeeds while the store is away.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, Error> {
        let (objects, prefix): (Box<dyn object_store::ObjectStore>, _) = match self {
            Location::Directory(path) => {
                let files = LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(true);
                let path = path.canonicalize().unwrap_or_else(|_| path.clone());
                (Box::new(files), Path::from_absolute_path(path))
            }
            Location::Bucket { bucket, prefix, endpoint, credentials } => {
                let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
                if let Some(endpoint) = endpoint {
                    builder = builder.with_config(Key::S3Endpoint, endpoint);
                }
                check_endpoint(&builder)?;
                check_credentials(&builder, *credentials)?;
                let backoff =
                    BackoffConfig { max_backoff: BACKOFF_MAX, ..BackoffConfig::default() };
                let retry =
                    RetryConfig { backoff, max_retries: RETRIES, retry_timeout: RETRY_TIME };
                let builder = builder.with_retry(retry).with_disable_bulk_delete(true);
                let built = builder.with_allow_http(true).with_http_connector(Connector).build();
                (Box::new(built.map_err(failed)?), Path::parse(prefix))
            }
        };
        Ok(Arc::new(Store::start(self.clone(), objects, prefix.map_err(failed)?)?))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Directory(path) => path.display().fmt(f),
            Location::Bucket { bucket, prefix, .. } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

fn check_endpoint(builder: &AmazonS3Builder) -> Result<(), Error> {
    let endpoint =
        [Key::S3Endpoint, Key::Endpoint].iter().find_map(|it| builder.get_config_value(it));
    let is_url = |url: hyper::Uri| matches!(url.scheme_str(), Some("http" | "https"));
    match endpoint.filter(|endpoint| !endpoint.parse().is_ok_and(is_url)) {
        Some(endpoint) => Err(failed(format!("the S3 endpoint {endpoint:?} is no http(s):// URL"))),
        None => Ok(()),
    }
}

/// Without keys, the builder would ask the machine's metadata service.
fn check_credentials(builder: &AmazonS3Builder, credentials: Credentials) -> Result<(), Error> {
    let has = |keys: &[Key]| keys.iter().all(|key| builder.get_config_value(key).is_some());
    let has_role = has(&[Key::WebIdentityTokenFile, Key::RoleArn])
        || has(&[Key::ContainerCredentialsRelativeUri])
        || has(&[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile]);
    let is_disabled = std::env::var("AWS_EC2_METADATA_DISABLED");
    let is_disabled = is_disabled.is_ok_and(|value| value.eq_ignore_ascii_case("true"));
    match credentials {
        _ if has(&[Key::AccessKeyId, Key::SecretAccessKey]) => Ok(()),
        Credentials::Instance if has_role || !is_disabled => Ok(()),
        Credentials::Instance => {
            Err(failed("AWS_EC2_METADATA_DISABLED forbids instance credentials"))
        }
        Credentials::Environment => Err(failed(
            "the archive needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or \
             --archive-credentials instance",
        )),
    }
}

fn failed(why: impl ToString) -> Error {
    Error::Failed(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_buckets_or_directories() {
        let shown =
            |text| Location::parse(text, None, Credentials::default()).map(|it| it.to_string());
        assert_eq!(shown("s3://backups/eu/my shop/").unwrap(), "s3://backups/eu/my shop");
        assert_eq!(shown("s3://backups").unwrap(), "s3://backups/");
        assert_eq!(shown("file:///mnt/backups").unwrap(), "/mnt/backups");
        for wrong in ["", "s3://", "s3://a b/c", "s3://backups/a/../b", "gs://backups"] {
            assert!(shown(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn missing_keys_and_endpoints_without_a_scheme_are_rejected() {
        let half = AmazonS3Builder::new().with_access_key_id("id");
        assert!(check_credentials(&half, Credentials::Environment).is_err());
        let whole = half.with_secret_access_key("secret");
        assert_eq!(check_credentials(&whole, Credentials::Environment), Ok(()));
        assert!(check_endpoint(&whole.with_endpoint("localhost:9000")).is_err());
    }
}

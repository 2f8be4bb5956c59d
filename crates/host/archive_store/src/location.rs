//! Where an archive is, and how it is reached.

use crate::store::Store;
use crate::variables::Variables;
use crate::{Provider, RetryPolicy, failed};
use archive::{Error, ObjectStore};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

const OPTIONS: [&str; 4] = ["region", "endpoint", "credentials", "env"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    /// What is not given here comes from the provider's environment variables.
    Bucket {
        provider: Provider,
        bucket: String,
        prefix: String,
        endpoint: Option<String>,
        credentials: Credentials,
        /// As written behind the `?`. The two fields above have taken theirs from here.
        options: BTreeMap<String, String>,
    },
}

/// Where the keys for a bucket come from.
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
    /// Reads the path of a directory, or `s3://`, `gs://` or `az://` and `BUCKET/PREFIX?OPTIONS`.
    /// Its options win over the other two arguments.
    pub fn parse(
        text: &str,
        endpoint: Option<String>,
        credentials: Credentials,
    ) -> Result<Location, Error> {
        let wrong = || {
            failed(format!(
                "the archive {text:?} is no directory or s3://BUCKET/PREFIX, and neither a gs:// \
                 nor an az:// location"
            ))
        };
        let (scheme, rest) = text.split_once("://").unwrap_or(("file", text));
        if scheme == "file" {
            return std::path::absolute(rest).map(Location::Directory).map_err(|_| wrong());
        }
        let provider = Provider::of_scheme(scheme).ok_or_else(wrong)?;
        let (rest, options) = match rest.split_once('?').filter(|(_, query)| query.contains('=')) {
            Some((rest, query)) => (rest, options_in(query, provider)?),
            None => (rest, BTreeMap::new()),
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if !is_name(bucket) {
            return Err(wrong());
        }
        Ok(Location::Bucket {
            provider,
            bucket: bucket.to_owned(),
            prefix: Path::parse(prefix).map_err(|_| wrong())?.into(),
            endpoint: options.get("endpoint").cloned().or(endpoint),
            credentials: options.get("credentials").map_or(Ok(credentials), |it| it.parse())?,
            options,
        })
    }

    /// Contacts nothing yet, so it succeeds while the store is away. Its operations fail within
    /// seconds, for callers that repeat them.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, Error> {
        self.open_with(&Variables::of_process(), None)
    }

    /// The same with operations that outlast an outage.
    pub fn open_waiting(&self, retry_policy: RetryPolicy) -> Result<Arc<dyn ObjectStore>, Error> {
        self.open_with(&Variables::of_process(), Some(retry_policy))
    }

    pub(crate) fn open_with(
        &self,
        variables: &Variables,
        retry_policy: Option<RetryPolicy>,
    ) -> Result<Arc<dyn ObjectStore>, Error> {
        let (objects, prefix): (Box<dyn object_store::ObjectStore>, _) = match self {
            Location::Directory(path) => {
                let files = LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(true);
                let path = path.canonicalize().unwrap_or_else(|_| path.clone());
                (Box::new(files), Path::from_absolute_path(path))
            }
            Location::Bucket { provider, bucket, prefix, endpoint, credentials, options } => {
                let own = options.get("env").map(|name| variables.below(name));
                let access = crate::provider::Access {
                    bucket,
                    region: options.get("region").map(String::as_str),
                    endpoint: endpoint.as_deref(),
                    credentials: *credentials,
                    variables: own.as_ref().unwrap_or(variables),
                    shared_variables: variables,
                    is_retried_above: retry_policy.is_some(),
                };
                (provider.client(&access)?, Path::parse(prefix))
            }
        };
        Ok(Arc::new(Store::start(self.clone(), objects, prefix.map_err(failed)?, retry_policy)?))
    }
}

/// It can be parsed again.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Directory(path) => path.display().fmt(f),
            Location::Bucket { provider, bucket, prefix, options, .. } => {
                write!(f, "{}://{bucket}/{prefix}", provider.scheme())?;
                options.iter().enumerate().try_for_each(|(number, (name, value))| {
                    write!(f, "{}{name}={value}", if number == 0 { '?' } else { '&' })
                })
            }
        }
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

fn options_in(query: &str, provider: Provider) -> Result<BTreeMap<String, String>, Error> {
    let mut options = BTreeMap::new();
    for option in query.split('&') {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let why = if !OPTIONS.contains(&name) {
            format!("is unknown; choose from {}", OPTIONS.join(", "))
        } else if name == "region" && provider != Provider::Amazon {
            "applies only to s3://".to_owned()
        } else if name != "endpoint" && !is_name(value) {
            format!("cannot be {value:?}")
        } else if options.insert(name.to_owned(), value.to_owned()).is_some() {
            "is given twice".to_owned()
        } else {
            continue;
        };
        return Err(failed(format!("the option {name:?} of the archive's location {why}")));
    }
    Ok(options)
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
        for same in ["gs://b/shop", "az://b/why?", "s3://b/shop?env=WEST&region=us-west-2"] {
            assert_eq!(shown(same).unwrap(), same);
        }
        for wrong in ["", "s3://", "s3://a b/c", "s3://backups/a/../b", "ftp://backups"] {
            assert!(shown(wrong).is_err(), "{wrong}");
        }
        for (wrong, why) in [
            ("s3://b?regoin=x", "is unknown"),
            ("s3://b?region=", "cannot be"),
            ("s3://b?env=A&env=B", "twice"),
            ("s3://b?credentials=mine", "environment or instance"),
            ("gs://b?region=x", "only to s3://"),
        ] {
            assert!(shown(wrong).unwrap_err().to_string().contains(why), "{wrong}");
        }
    }
}

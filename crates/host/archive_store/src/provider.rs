//! The clients for S3, Google Cloud Storage and Azure Blob Storage.
//!
//! Invariant: no client asks a metadata service unless its credentials are `instance`. Each builder
//! of `object_store` would do so when it finds no keys.

use crate::http_client::Connector;
use crate::proxy::Proxies;
use crate::variables::Variables;
use crate::{Credentials, failed};
use archive::Error;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as AmazonKey};
use object_store::azure::{AzureConfigKey as AzureKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as GoogleKey};
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use std::time::Duration;

/// Repetitions of a failed request. Their pauses are random, and add up to a few seconds.
const RETRIES: usize = 10;
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// No request is repeated after this.
const RETRY_TIME: Duration = Duration::from_secs(20);

/// Whose protocol a bucket speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    Amazon,
    Google,
    Azure,
}

pub(crate) struct Access<'a> {
    pub(crate) bucket: &'a str,
    pub(crate) region: Option<&'a str>,
    pub(crate) endpoint: Option<&'a str>,
    pub(crate) credentials: Credentials,
    /// Those of this location.
    pub(crate) variables: &'a Variables,
    /// Those that hold for all locations.
    pub(crate) shared_variables: &'a Variables,
    /// Whether the caller repeats failed operations at its own pace.
    pub(crate) is_retried_above: bool,
}

type Client = Result<Box<dyn ObjectStore>, Error>;

impl Provider {
    pub(crate) fn of_scheme(scheme: &str) -> Option<Provider> {
        let all = [Provider::Amazon, Provider::Google, Provider::Azure];
        all.into_iter().find(|provider| provider.scheme() == scheme)
    }

    pub(crate) fn scheme(self) -> &'static str {
        match self {
            Provider::Amazon => "s3",
            Provider::Google => "gs",
            Provider::Azure => "az",
        }
    }

    pub(crate) fn client(self, access: &Access<'_>) -> Client {
        match self {
            Provider::Amazon => access.amazon(),
            Provider::Google => access.google(),
            Provider::Azure => access.azure(),
        }
    }
}

impl Access<'_> {
    fn amazon(&self) -> Client {
        let mut builder = AmazonS3Builder::new();
        for (key, value) in self.variables.settings("AWS_") {
            if key != AmazonKey::Checksum {
                builder = builder.with_config(key, value);
            }
        }
        // A bucket with Object Lock takes no upload without a checksum.
        let checksum = self.variables.first(&["AWS_CHECKSUM_ALGORITHM"]).unwrap_or("sha256");
        for (key, value) in [
            (AmazonKey::Checksum, Some(checksum).filter(|name| *name != "none")),
            (AmazonKey::Region, self.region),
            (AmazonKey::S3Endpoint, self.endpoint),
        ] {
            builder = value.into_iter().fold(builder, |it, value| it.with_config(key, value));
        }
        let endpoints = [AmazonKey::S3Endpoint, AmazonKey::Endpoint];
        check_endpoint(endpoints.iter().find_map(|key| builder.get_config_value(key)))?;
        self.check_amazon_credentials(&builder)?;
        let builder = builder.with_bucket_name(self.bucket).with_retry(self.retry());
        let builder = builder.with_disable_bulk_delete(true).with_allow_http(true);
        Ok(Box::new(builder.with_http_connector(self.connector("AWS")).build().map_err(failed)?))
    }

    fn check_amazon_credentials(&self, builder: &AmazonS3Builder) -> Result<(), Error> {
        use AmazonKey as Key;
        let has = |keys: &[Key]| keys.iter().all(|key| builder.get_config_value(key).is_some());
        let has_role = has(&[Key::WebIdentityTokenFile, Key::RoleArn])
            || has(&[Key::ContainerCredentialsRelativeUri])
            || has(&[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile]);
        let is_disabled = self.shared_variables.first(&["AWS_EC2_METADATA_DISABLED"]);
        let is_disabled = is_disabled.is_some_and(|value| value.eq_ignore_ascii_case("true"));
        match self.credentials {
            _ if has(&[Key::AccessKeyId, Key::SecretAccessKey]) => Ok(()),
            Credentials::Instance if has_role || !is_disabled => Ok(()),
            Credentials::Instance => {
                Err(failed("AWS_EC2_METADATA_DISABLED forbids instance credentials"))
            }
            Credentials::Environment => {
                Err(self.needs("$AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY"))
            }
        }
    }

    fn google(&self) -> Client {
        let mut builder = GoogleCloudStorageBuilder::new();
        for (key, value) in self.variables.settings("GOOGLE_") {
            builder = builder.with_config(key, value);
        }
        if let Some(endpoint) = self.endpoint {
            builder = builder.with_base_url(endpoint.trim_end_matches('/'));
        }
        check_endpoint(builder.get_config_value(&GoogleKey::BaseUrl))?;
        let keys = [
            GoogleKey::ApplicationCredentials,
            GoogleKey::ServiceAccount,
            GoogleKey::ServiceAccountKey,
            GoogleKey::BearerToken,
        ];
        let has_key = keys.iter().any(|key| builder.get_config_value(key).is_some());
        if !has_key && self.credentials == Credentials::Environment {
            return Err(self.needs("$GOOGLE_APPLICATION_CREDENTIALS"));
        }
        let builder = builder.with_bucket_name(self.bucket).with_retry(self.retry());
        let builder = builder.with_disable_bulk_delete(true);
        Ok(Box::new(builder.with_http_connector(self.connector("GOOGLE")).build().map_err(failed)?))
    }

    fn azure(&self) -> Client {
        use AzureKey as Key;
        let mut builder = MicrosoftAzureBuilder::new();
        // The names that Azure's own tools use.
        let named = [
            (Key::AccountName, self.variables.first(&["AZURE_STORAGE_ACCOUNT"])),
            (Key::AccessKey, self.variables.first(&["AZURE_STORAGE_KEY"])),
            (Key::MsiEndpoint, self.variables.first(&["IDENTITY_ENDPOINT"])),
        ];
        let named = named.into_iter().filter_map(|(key, value)| Some((key, value?)));
        let endpoint = self.endpoint.map(|endpoint| (Key::Endpoint, endpoint));
        for (key, value) in named.chain(self.variables.settings("AZURE_")).chain(endpoint) {
            builder = builder.with_config(key, value);
        }
        check_endpoint(builder.get_config_value(&Key::Endpoint))?;
        let has = |keys: &[Key]| keys.iter().all(|key| builder.get_config_value(key).is_some());
        if !has(&[Key::AccountName]) {
            let prefix = &self.variables.prefix;
            return Err(failed(format!("an az:// archive needs {prefix}AZURE_STORAGE_ACCOUNT")));
        }
        let kinds: [(&str, &[Key]); 4] = [
            ("access_key", &[Key::AccessKey]),
            ("sas_token", &[Key::SasKey]),
            ("client_secret", &[Key::ClientId, Key::ClientSecret, Key::AuthorityId]),
            ("bearer_token", &[Key::Token]),
        ];
        if self.credentials == Credentials::Environment {
            let given = kinds.iter().find(|(_, keys)| has(keys));
            let needed = || self.needs("$AZURE_STORAGE_KEY or $AZURE_STORAGE_SAS_TOKEN");
            let (kind, _) = given.ok_or_else(needed)?;
            builder = builder.with_config(Key::CredentialType, *kind);
        }
        let builder = builder.with_container_name(self.bucket).with_retry(self.retry());
        let builder = builder.with_allow_http(true);
        Ok(Box::new(builder.with_http_connector(self.connector("AZURE")).build().map_err(failed)?))
    }

    /// Each `$` stands before the name of a variable.
    fn needs(&self, variables: &str) -> Error {
        let variables = variables.replace('$', &self.variables.prefix);
        failed(format!(
            "the archive needs {variables} in the environment, or --archive-credentials instance"
        ))
    }

    fn retry(&self) -> RetryConfig {
        let backoff = BackoffConfig { max_backoff: BACKOFF_MAX, ..BackoffConfig::default() };
        let max_retries = if self.is_retried_above { 0 } else { RETRIES };
        RetryConfig { backoff, max_retries, retry_timeout: RETRY_TIME }
    }

    fn connector(&self, provider: &str) -> Connector {
        Connector(Proxies::of(provider, self.variables, self.shared_variables))
    }
}

fn check_endpoint(endpoint: Option<String>) -> Result<(), Error> {
    let is_url = |url: hyper::Uri| matches!(url.scheme_str(), Some("http" | "https"));
    match endpoint.filter(|endpoint| !endpoint.parse().is_ok_and(is_url)) {
        Some(endpoint) => Err(failed(format!("the endpoint {endpoint:?} is no http(s):// URL"))),
        None => Ok(()),
    }
}

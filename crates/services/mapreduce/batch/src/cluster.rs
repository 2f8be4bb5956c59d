//! Where a cluster serves workflows, topics and tables, and connections for them.
//!
//! Invariant: topics and tables are those of the cluster that runs the job's workflow, unless the
//! user names their addresses.

pub(crate) mod temporal_client;

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use admin::advertised;
use admin::topic_contact::Whereabouts;
use admin::topic_reader::TopicReader;
use clients::client_access::{ClientAccess, ConnectError};
use clients::client_protocols::CLIENT_PROTOCOLS;
use clients::first_answering::Answering;
use clients::sql_connection::{SqlConnection, SqlError, SqlSettings};
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};

use crate::BatchError;
use crate::buckets::Buckets;
use crate::error::{disconnected, permanent};
use crate::limits::{CLUSTER_TIMEOUT, PAUSE};
use crate::storage::Storage;
use temporal_client::TemporalClient;

/// Time limit of a request for addresses.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of a login for SQL.
const LOGIN_TIME: Duration = Duration::from_secs(15);

/// A cluster as the user names it. Addresses that are missing are asked for.
#[derive(Debug, Clone, Default)]
pub struct Addresses {
    /// For etcd's clients. Empty: beside those in `temporal`.
    pub endpoints: Vec<String>,
    pub temporal: Vec<String>,
    pub kafka: Vec<String>,
    pub postgres: Vec<String>,
    /// The first is asked while it answers.
    pub s3: Vec<String>,
}

pub struct Cluster {
    pub(crate) access: ClientAccess,
    pub(crate) given: Addresses,
    pub(crate) namespace: String,
    kafka: OnceCell<Vec<String>>,
    postgres: OnceCell<Vec<String>>,
    storage: OnceLock<Storage>,
}

impl Cluster {
    pub fn new(access: ClientAccess, given: Addresses, namespace: String) -> Cluster {
        Cluster {
            access,
            given,
            namespace,
            kafka: OnceCell::new(),
            postgres: OnceCell::new(),
            storage: OnceLock::new(),
        }
    }

    pub(crate) fn storage(&self) -> &Storage {
        self.storage.get_or_init(|| {
            let cluster = Cluster::new(self.access.clone(), self.given.clone(), String::new());
            Storage { buckets: Arc::new(Buckets::new(cluster)) }
        })
    }

    pub(crate) async fn workflows(&self) -> Result<TemporalClient, BatchError> {
        let addresses = self.addresses("temporal", &self.given.temporal).await?;
        Ok(TemporalClient::new(self.access.clone(), addresses, self.namespace.clone()))
    }

    pub(crate) async fn topic<'a>(&'a self, name: &'a str) -> io::Result<TopicReader<'a>> {
        let kafka = self.kafka.get_or_try_init(|| self.addresses("kafka", &self.given.kafka));
        let at = Whereabouts { access: &self.access, endpoints: &[], kafka: kafka.await? };
        TopicReader::open(at, name).await.map_err(disconnected)
    }

    /// What tells this cluster from others: its id, or the addresses that were given in its place.
    pub(crate) async fn identity(&self) -> io::Result<String> {
        let Addresses { kafka, postgres, .. } = &self.given;
        if !kafka.is_empty() || !postgres.is_empty() {
            return Ok([&kafka[..], &postgres[..]].concat().join(","));
        }
        let asked = self.member("postgres").await?;
        let status = asked.client.status().await.map_err(disconnected)?;
        Ok(format!("{:016x}", status.header.map_or(0, |header| header.cluster_id)))
    }

    /// Connects to the first member that answers.
    pub(crate) async fn database(&self, name: &str) -> Result<SqlConnection, SqlError> {
        let find = || self.addresses("postgres", &self.given.postgres);
        let mut last = SqlError::Broken(disconnected("no node serves tables"));
        let settings = SqlSettings {
            database: name,
            application: "batch",
            login_within: LOGIN_TIME,
            max_wait: CLUSTER_TIMEOUT,
        };
        for address in self.postgres.get_or_try_init(find).await? {
            match SqlConnection::open(&self.access, address, settings).await {
                Err(error) if error.is_transient() => last = error,
                result => return result,
            }
        }
        Err(last)
    }

    pub(crate) async fn addresses(
        &self,
        protocol: &str,
        given: &[String],
    ) -> io::Result<Vec<String>> {
        if !given.is_empty() {
            return Ok(given.to_vec());
        }
        let asked = self.member(protocol).await?;
        let addresses = advertised::addresses(&asked, protocol).await;
        if addresses.is_empty() {
            let why =
                format!("{} names no address for {protocol}: use --{protocol}", asked.endpoint);
            return Err(disconnected(why));
        }
        Ok(addresses)
    }

    /// A member that can be asked about a protocol.
    async fn member(&self, protocol: &str) -> io::Result<Answering> {
        let say = format!("use --endpoints or --{protocol} with the address of a node");
        self.find_member().await.map_err(|error| match error {
            ConnectError::Refused(why) => permanent(format!("{why}; {say}")),
            ConnectError::Unreachable(why) => disconnected(format!("{why}; {say}")),
        })
    }

    /// Without endpoints, etcd's port is looked for as far from the standard one as Temporal's is.
    async fn find_member(&self) -> Result<Answering, ConnectError> {
        if !self.given.endpoints.is_empty() {
            return Answering::find(&self.access, &self.given.endpoints, TIMEOUT).await;
        }
        let refused = |why: &str| Err(ConnectError::Refused(why.to_owned()));
        if self.access.user().is_some() && !self.access.is_secure() {
            return refused("without TLS, a password is sent only to an address that you give");
        }
        let [etcd, _, _, _, _, temporal, ..] = &CLIENT_PROTOCOLS;
        let beside = |address: &String| {
            let (host, port) = address.rsplit_once(':')?;
            let port = port.parse::<u32>().ok()?.checked_sub(temporal.port - etcd.port)?;
            Some(format!("{host}:{port}"))
        };
        let guessed: Vec<String> = self.given.temporal.iter().filter_map(beside).collect();
        let asked = Answering::find(&self.access, &guessed, TIMEOUT).await?;
        let found = asked.client.status().await?.header.map_or(0, |header| header.cluster_id);
        let addresses = self.given.temporal.clone();
        let workflows = TemporalClient::new(self.access.clone(), addresses, String::new());
        match workflows.cluster_id().await {
            Ok(id) if id == format!("{found:016x}") => Ok(asked),
            Ok(_) => refused(&format!("{} belongs to another cluster", asked.endpoint)),
            Err(status) => Err(ConnectError::Unreachable(status.message().to_owned())),
        }
    }
}

/// Repeats SQL that can be repeated, while its errors may pass.
pub(crate) async fn with_retries<T>(
    mut work: impl AsyncFnMut() -> Result<T, SqlError>,
) -> io::Result<T> {
    let give_up = Instant::now() + CLUSTER_TIMEOUT;
    loop {
        match work().await {
            Err(error) if error.is_transient() && Instant::now() < give_up => sleep(PAUSE).await,
            result => return Ok(result?),
        }
    }
}

//! Finds a member of the cluster for commands that only Kafka's protocol has.
//!
//! Without an address from the user, the members are asked for theirs. If they tell none, a
//! member's Kafka port is looked for as far from the standard one as its etcd port is.
//!
//! Invariant: at an address that was not given by the user, no other cluster gets a request that
//! changes something. Without TLS, no password goes to an address that was only guessed.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::client_protocols::{CLIENT_PROTOCOLS, beside_etcd};
use clients::first_answering::Answering;
use clients::kafka_connection::{Failure, KafkaConnection};
use etcd_api::etcdserverpb::Member;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataRequest;

use crate::advertised;

/// Time limit of one request. The first topic of a cluster needs groups, which takes a moment.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for a connection and a first answer. Another server may understand nothing.
const FOUND_WITHIN: Duration = Duration::from_secs(5);

/// Where a cluster is, as the user says it.
#[derive(Debug, Clone, Copy)]
pub struct Whereabouts<'a> {
    pub access: &'a ClientAccess,
    /// Addresses for etcd's clients.
    pub endpoints: &'a [String],
    /// Addresses for Kafka's clients; empty: to be found with the help of `endpoints`.
    pub kafka: &'a [String],
}

/// Connects to the first member that answers Kafka's clients.
pub async fn contact(at: Whereabouts<'_>) -> Result<KafkaConnection, String> {
    if !at.kafka.is_empty() {
        return first_of(at.access, at.kafka, None).await;
    }
    let asked = Answering::find(at.access, at.endpoints, TIMEOUT).await?;
    let status = asked.client.status().await.map_err(|error| error.to_string())?;
    let cluster = status.header.map_or(0, |header| header.cluster_id);
    let mut addresses = advertised::addresses(&asked, "kafka").await;
    let likely = likely(&asked.members, at.endpoints);
    if at.access.user().is_none() || at.access.is_secure() {
        let guessed = likely.into_iter().filter(|address| !addresses.contains(address));
        addresses.extend(guessed.collect::<Vec<_>>());
    } else if addresses.is_empty() {
        return Err(format!(
            "use --kafka with a node's address for Kafka clients, such as {}: without TLS, a \
             password is sent only to an address that you give",
            likely.first().map_or("127.0.0.1:9092", String::as_str)
        ));
    }
    let found = first_of(at.access, &addresses, Some(cluster)).await;
    found.map_err(|why| {
        format!("{why}; use --kafka with the address that a node has for Kafka clients")
    })
}

/// The first that answers and, if it is known, belongs to this cluster.
async fn first_of(
    access: &ClientAccess,
    addresses: &[String],
    cluster: Option<u64>,
) -> Result<KafkaConnection, String> {
    let mut errors = Vec::new();
    for address in addresses {
        match tokio::time::timeout(FOUND_WITHIN, open(access, address, cluster)).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(why)) => errors.push(format!("{address}: {why}")),
            Err(_) => errors.push(format!("{address}: no answer to a Kafka client")),
        }
    }
    Err(format!("no node answers Kafka clients: {}", errors.join("; ")))
}

async fn open(
    access: &ClientAccess,
    address: &str,
    cluster: Option<u64>,
) -> Result<KafkaConnection, String> {
    let opened = KafkaConnection::open_by(access, address, TIMEOUT).await;
    let mut connection = opened.map_err(|failure| match failure {
        Failure::Refused(ResponseError::SaslAuthenticationFailed) => {
            "wrong user or password".to_owned()
        }
        failure => failure.to_string(),
    })?;
    let known = connection.ask(&MetadataRequest::default().with_topics(Some(Vec::new()))).await;
    // Before a login, members close the connection without an answer.
    let hint = if access.user().is_none() { " (if authentication is on: use --user)" } else { "" };
    let known = known.map_err(|failure| format!("{failure}{hint}"))?;
    let wanted = cluster.map(|id| format!("{id:016x}"));
    match known.cluster_id.as_deref() {
        found if wanted.is_some() && found != wanted.as_deref() => {
            Err("it belongs to another cluster".to_owned())
        }
        _ => Ok(connection),
    }
}

/// Where the members probably serve Kafka's clients.
fn likely(members: &[Member], endpoints: &[String]) -> Vec<String> {
    let [_, kafka, ..] = &CLIENT_PROTOCOLS;
    let told = members.iter().flat_map(|member| &member.client_ur_ls);
    let mut found: Vec<String> = Vec::new();
    for url in told.chain(endpoints) {
        let (_, address) = url.split_once("://").unwrap_or(("", url.as_str()));
        let beside = beside_etcd(address.trim_end_matches('/'), kafka);
        found.extend(beside.filter(|address| !found.contains(address)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_is_looked_for_beside_every_member() {
        let member = |url: &str| Member { client_ur_ls: vec![url.to_owned()], ..Member::default() };
        let members = [member("http://10.0.0.1:2379"), member("https://127.0.0.1:12379")];
        let endpoints = ["10.0.0.1:2379".to_owned(), "http://10.0.0.2:5679/".to_owned()];
        let expected = ["10.0.0.1:9092", "127.0.0.1:19092", "10.0.0.2:12392"];
        assert_eq!(likely(&members, &endpoints), expected);
    }
}

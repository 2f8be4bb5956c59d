//! Finds the first endpoint of a cluster that answers.
//!
//! Every command with endpoints from the user begins here, so that all of them report wrong TLS
//! settings or a wrong user in the same way.

use std::time::Duration;

use etcd_api::etcdserverpb::Member;

use crate::client_access::{ClientAccess, ConnectError};
use crate::member_client::MemberClient;

/// The member that has answered.
#[derive(Debug)]
pub struct Answering {
    /// Its endpoint, as the user gave it.
    pub endpoint: String,
    pub client: MemberClient,
    /// The members that it lists.
    pub members: Vec<Member>,
}

impl Answering {
    /// Connects to the first member that answers. `timeout` applies to every request.
    ///
    /// # Errors
    /// One sentence about all endpoints. Its kind tells whether another attempt may succeed.
    pub async fn find(
        access: &ClientAccess,
        endpoints: &[String],
        timeout: Duration,
    ) -> Result<Answering, ConnectError> {
        let mut errors = Vec::new();
        for endpoint in endpoints {
            match contact(access, endpoint, timeout).await {
                Ok(found) => return Ok(found),
                Err(error) => errors.push(explained(access, endpoint, error).await),
            }
        }
        Err(of_all(errors))
    }
}

/// As [`Answering::find`], for commands that need only the client and the members.
pub async fn first_answering(
    access: &ClientAccess,
    endpoints: &[String],
    timeout: Duration,
) -> Result<(MemberClient, Vec<Member>), ConnectError> {
    let Answering { client, members, .. } = Answering::find(access, endpoints, timeout).await?;
    Ok((client, members))
}

/// Finds out whether TLS is the reason why no answer came.
async fn explained(access: &ClientAccess, endpoint: &str, error: ConnectError) -> ConnectError {
    match error {
        ConnectError::Unreachable(_) if access.lacks_tls(endpoint).await => ConnectError::Refused(
            format!("{endpoint} speaks TLS: use --cacert with the file of its CA"),
        ),
        ConnectError::Unreachable(_) => {
            access.objection(endpoint).await.map_or(error, ConnectError::Refused)
        }
        ConnectError::Refused(_) => error,
    }
}

async fn contact(
    access: &ClientAccess,
    endpoint: &str,
    timeout: Duration,
) -> Result<Answering, ConnectError> {
    let client = MemberClient::over(access.channel(endpoint, timeout).await?);
    let members = client.members().await.map_err(|error| match error.into() {
        ConnectError::Refused(why) => ConnectError::Refused(format!("{endpoint}: {why}")),
        ConnectError::Unreachable(why) => ConnectError::Unreachable(format!("{endpoint}: {why}")),
    })?;
    Ok(Answering { endpoint: endpoint.to_owned(), client, members })
}

fn of_all(errors: Vec<ConnectError>) -> ConnectError {
    let hopeless = errors.iter().all(|error| matches!(error, ConnectError::Refused(_)));
    let sentences: Vec<String> = errors.into_iter().map(String::from).collect();
    let sentence = format!("no node could be asked: {}", sentences.join("; "));
    if hopeless { ConnectError::Refused(sentence) } else { ConnectError::Unreachable(sentence) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_endpoint_is_tried_and_named() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", free.local_addr().expect("bound"));
        drop(free);
        let ask = async |endpoints: &[&str]| {
            let endpoints: Vec<String> = endpoints.iter().map(|one| (*one).to_owned()).collect();
            let timeout = Duration::from_secs(1);
            first_answering(&ClientAccess::default(), &endpoints, timeout)
                .await
                .expect_err("no server listens")
        };
        let ConnectError::Refused(why) = ask(&["https://a:1"]).await else {
            panic!("nothing helps but another option");
        };
        assert!(why.contains("https://a:1 needs --cacert"), "{why}");
        let ConnectError::Unreachable(why) = ask(&["https://a:1", &url]).await else {
            panic!("the second may start any moment");
        };
        assert!(why.contains("https://a:1 needs") && why.contains("refused"), "{why}");
    }
}

//! Sets the injected faults of a node that runs with `--enable-faults`. They are replaced as a
//! whole, so that an empty setting ends all of them.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::http_connection::{HttpConnection, HttpRequest};
use serde::Serialize;

/// Time limit for the node's answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The node ends its faults after this time, even if the run was killed.
pub const LAPSE_AFTER: Duration = Duration::from_secs(15);

/// Largest body of an answer.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// The faults to inject; by default none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct PretendedFaults {
    /// Added to the wall clock.
    pub wall_offset_ms: i64,
    /// How much faster the monotonic clock runs, in parts per million.
    pub monotonic_rate_ppm: i64,
    /// Added to every synced write of the log.
    pub disk_delay_ms: u64,
    /// Free disk space to report; `None`: the real value.
    pub free_bytes: Option<u64>,
    /// Members (ids in hexadecimal) to which no messages are sent.
    pub drop_to: Vec<String>,
    /// Members whose messages are dropped.
    pub drop_from: Vec<String>,
}

/// Replaces the faults of the node at `address`.
///
/// # Errors
/// One sentence.
pub async fn pretend(address: &str, faults: &PretendedFaults) -> Result<(), String> {
    let headers = [("content-type".to_owned(), "application/json".to_owned())].into();
    let body = setting(faults).into();
    exchange(address, HttpRequest { headers, body, ..HttpRequest::new("POST", "/faults") }).await
}

fn setting(faults: &PretendedFaults) -> String {
    #[derive(Serialize)]
    struct Setting<'a> {
        #[serde(flatten)]
        faults: &'a PretendedFaults,
        lapse_after_ms: u64,
    }
    let setting = Setting { faults, lapse_after_ms: LAPSE_AFTER.as_secs() * 1000 };
    serde_json::to_string(&setting).expect("numbers and strings are always JSON")
}

/// Checks that the node at `address` can inject faults.
///
/// # Errors
/// One sentence.
pub async fn look(address: &str) -> Result<(), String> {
    exchange(address, HttpRequest::new("GET", "/faults")).await
}

/// Has the node at `address` read all its files now.
///
/// # Errors
/// One sentence.
pub async fn scrub(address: &str) -> Result<(), String> {
    exchange(address, HttpRequest::new("POST", "/scrub")).await
}

/// Checks that the node at `address` has all that its groups have committed.
///
/// # Errors
/// One sentence.
pub async fn has_caught_up(address: &str) -> Result<(), String> {
    exchange(address, HttpRequest::new("GET", "/readyz/caught_up")).await
}

async fn exchange(address: &str, request: HttpRequest) -> Result<(), String> {
    let talking = async {
        let access = ClientAccess::default();
        let connection = HttpConnection::open(&access, address).await;
        let connection = connection.map_err(|error| error.to_string())?;
        let response = connection.with_body_limit(ANSWER_BYTES_MAX).send(request).await;
        response.map_err(|error| format!("{address}: {error}"))
    };
    let response = tokio::time::timeout(TIMEOUT, talking).await;
    let response = response.map_err(|_| format!("{address}: no answer within {TIMEOUT:?}"))??;
    judge(address, response.status, &String::from_utf8_lossy(&response.body))
}

fn judge(address: &str, status: u16, body: &str) -> Result<(), String> {
    match (status, body.trim()) {
        (200 | 202, _) => Ok(()),
        (404, _) => Err(format!(
            "{address} has no fault endpoint: its node was started without --enable-faults"
        )),
        (_, "") => Err(format!("{address}: status {status}")),
        (_, why) => Err(format!("{address}: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_asked_for_says_when_it_lapses() {
        let faults = PretendedFaults { disk_delay_ms: 7, ..PretendedFaults::default() };
        let json: serde_json::Value = serde_json::from_str(&setting(&faults)).expect("JSON");
        assert_eq!((&json["disk_delay_ms"], &json["lapse_after_ms"]), (&7.into(), &15_000.into()));
    }

    #[test]
    fn a_node_without_the_endpoint_is_told_from_one_that_objects() {
        assert_eq!(judge("a:1", 200, "{}"), Ok(()));
        let missing = judge("a:1", 404, "").expect_err("not there");
        assert!(missing.contains("--enable-faults"), "{missing}");
        let objects = judge("a:1", 400, "no such field\n");
        assert_eq!(objects, Err("a:1: no such field".to_owned()));
        assert_eq!(judge("a:1", 503, ""), Err("a:1: status 503".to_owned()));
    }
}

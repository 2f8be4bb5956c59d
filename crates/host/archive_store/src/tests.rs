//! Buckets of each provider, proxies and outages, against `MockServer` and with static keys.

use crate::mock_server::{MockServer, answer, refusal};
use crate::variables::Variables;
use crate::{Credentials, Location, RetryPolicy};
use archive::{Creation, Error, ObjectStore};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const KEYS: &str = "AWS_ACCESS_KEY_ID=east AWS_SECRET_ACCESS_KEY=secret GOOGLE_BEARER_TOKEN=token \
                    AZURE_STORAGE_ACCOUNT=account AZURE_STORAGE_KEY=c2VjcmV0";

/// Reads `NAME=VALUE NAME=VALUE`.
pub(crate) fn variables(settings: &str) -> Variables {
    let pairs = settings.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    let values = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Variables { values, ..Variables::default() }
}

fn open(
    location: &str,
    endpoint: &str,
    settings: &str,
    retry_policy: Option<RetryPolicy>,
) -> Result<Arc<dyn ObjectStore>, Error> {
    let location = Location::parse(location, Some(endpoint.to_owned()), Credentials::default())?;
    location.open_with(&variables(settings), retry_policy)
}

fn finish<T>(task: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(task)
}

/// Also returns the failures that it has waited for.
fn retry_policy(limit: Duration) -> (Option<RetryPolicy>, Arc<Mutex<Vec<String>>>) {
    let heard = Arc::new(Mutex::new(Vec::new()));
    let own = Arc::clone(&heard);
    let on_wait = move |error: &Error| {
        own.lock().unwrap().push(error.to_string());
        Ok(())
    };
    (Some(RetryPolicy { limit, on_wait: Box::new(on_wait) }), heard)
}

#[test]
fn each_provider_creates_a_name_once_and_reads_lists_and_deletes() {
    for scheme in ["s3", "gs", "az"] {
        let server = MockServer::start();
        let store = open(&format!("{scheme}://bucket/shop"), &server.url, KEYS, None).unwrap();
        finish(async {
            assert_eq!(store.create("c/about", "one".into()).await, Ok(Creation::Created));
            assert_eq!(store.create("c/about", "two".into()).await, Ok(Creation::Exists));
            assert_eq!(store.create("c/log/1", "x".into()).await, Ok(Creation::Created));
            assert_eq!(store.list("c").await.unwrap(), ["about", "log"]);
            assert_eq!(store.peek("c/about", 2).await, Ok(Some("on".into())));
            assert_eq!(store.get("c/about").await, Ok(Some("one".into())));
            for _ in 0..2 {
                assert_eq!(store.delete("c/log/1").await, Ok(()), "{scheme}");
            }
            assert_eq!(store.get("c/log/1").await, Ok(None));
            let code = if scheme == "az" { "ContainerNotFound" } else { "NoSuchBucket" };
            server.state().scripted.push_back(refusal(404, code));
            assert!(store.get("c/about").await.unwrap_err().to_string().contains(code));
        });
    }
}

/// Opening contacts nothing, and these stores are never used.
#[test]
fn a_location_without_keys_is_rejected_before_any_request() {
    for (location, settings, why) in [
        ("s3://b", "AWS_ACCESS_KEY_ID=half", "needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        ("s3://b?env=WEST", KEYS, "needs WEST_AWS_ACCESS_KEY_ID and WEST_AWS_SECRET"),
        ("s3://b?credentials=instance&env=WEST", "AWS_EC2_METADATA_DISABLED=true", "forbids"),
        ("s3://b?endpoint=localhost:9000", KEYS, "no http(s):// URL"),
        ("gs://b", "", "needs GOOGLE_APPLICATION_CREDENTIALS"),
        ("az://b", "", "needs AZURE_STORAGE_ACCOUNT"),
        ("az://b", "AZURE_STORAGE_ACCOUNT=a AZURE_CLIENT_ID=half", "needs AZURE_STORAGE_KEY"),
    ] {
        let error = open(location, &MockServer::start().url, settings, None).err().unwrap();
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[test]
fn uploads_have_the_checksum_that_object_lock_needs() {
    for (setting, has_checksum) in [("", true), ("AWS_CHECKSUM_ALGORITHM=none", false)] {
        let server = MockServer::start();
        let store = open("s3://bucket", &server.url, &format!("{KEYS} {setting}"), None).unwrap();
        finish(store.create("about", "one".into())).unwrap();
        assert_eq!(server.state().heads[0].contains("x-amz-checksum-sha256: "), has_checksum);
    }
}

#[test]
fn each_location_has_its_own_region_endpoint_and_keys() {
    let [east, west] = [(); 2].map(|()| MockServer::start());
    let settings = format!(
        "{KEYS} AWS_REGION=us-east-2 AWS_SESSION_TOKEN=session WEST_AWS_ACCESS_KEY_ID=west \
         WEST_AWS_SECRET_ACCESS_KEY=other"
    );
    let options = format!("?region=us-west-2&env=WEST&endpoint={}", west.url);
    for options in ["", &options] {
        let store = open(&format!("s3://bucket/shop{options}"), &east.url, &settings, None);
        assert_eq!(finish(store.unwrap().get("about")), Ok(None));
    }
    let [east, west] = [east, west].map(|server| server.state().heads.concat());
    assert!(east.contains("credential=east/") && east.contains("/us-east-2/s3/"), "{east}");
    assert!(west.contains("credential=west/") && west.contains("/us-west-2/s3/"), "{west}");
    assert!(east.contains("session") && !west.contains("session"));
}

#[test]
fn a_proxy_forwards_plain_requests_and_tunnels_tls() {
    let [bucket, proxy] = [(); 2].map(|()| MockServer::start());
    let url = proxy.url.replace("//", "//ann:p%40ss@");
    let get = |endpoint: &str, more: &str| {
        let settings = format!("{KEYS} HTTP_PROXY={url} HTTPS_PROXY={url} {more}");
        let store =
            open("s3://bucket", endpoint, &settings, retry_policy(Duration::ZERO).0).unwrap();
        finish(store.get("about"))
    };
    assert_eq!(get(&bucket.url, ""), Ok(None));
    let broken = get(&bucket.url.replace("http", "https"), "").unwrap_err().to_string();
    assert!(broken.contains("through the proxy") && !broken.contains("ann:"), "{broken}");
    assert!(bucket.state().heads.is_empty());
    assert_eq!(get(&bucket.url, "NO_PROXY=127.0.0.0/8"), Ok(None));
    assert!(!bucket.state().heads[0].contains("proxy-authorization"));

    let heads = proxy.state().heads.clone();
    assert!(heads[0].starts_with(&format!("get {}/bucket/about ", bucket.url)), "{heads:?}");
    assert!(heads[1].starts_with(&bucket.url.replace("http://", "connect ")), "{heads:?}");
    let logins = heads.iter().filter(|it| it.contains("proxy-authorization: basic yw5uonbac3m="));
    assert_eq!((heads.len(), logins.count()), (2, 2));
    assert_eq!(proxy.state().tunneled, Some(22), "the type of a TLS handshake");
}

#[test]
fn a_command_waits_for_what_can_pass_and_for_nothing_else() {
    for scheme in ["s3", "gs", "az"] {
        let (server, (retry_policy, heard)) = (MockServer::start(), retry_policy(Duration::MAX));
        let store =
            open(&format!("{scheme}://bucket/shop"), &server.url, KEYS, retry_policy).unwrap();
        server.state().scripted.extend([refusal(503, "SlowDown"), "no HTTP\r\n\r\n".to_owned()]);
        assert_eq!(finish(store.create("about", "one".into())), Ok(Creation::Created));
        server.state().scripted.push_back(refusal(429, "Busy"));
        assert_eq!(finish(store.list("")).unwrap(), ["about"]);
        server.state().scripted.push_back(refusal(500, "InternalError"));
        assert_eq!(finish(store.delete("about")), Ok(()));
        for (status, code, remedy) in
            [(403, "InvalidAccessKeyId", "credentials"), (507, "Full", "archive expire --now")]
        {
            server.state().scripted.push_back(refusal(status, code));
            let error = finish(store.create("other", "x".into())).unwrap_err().to_string();
            assert!(error.contains(code) && error.contains(remedy), "{error}");
        }
        let heard = heard.lock().unwrap();
        assert!(heard.len() == 4 && heard[0].ends_with("SlowDown: No."), "{heard:?}");
    }
}

#[test]
fn waiting_ends_at_its_limit_or_on_request() {
    let server = MockServer::start();
    server.state().scripted.extend(vec![refusal(503, "SlowDown"); 20]);
    let on_wait = Box::new(|_: &Error| Err(Error::Failed("interrupted".to_owned())));
    for (retry_policy, why) in [
        (retry_policy(Duration::from_millis(200)).0, "--archive-wait"),
        (Some(RetryPolicy { limit: Duration::MAX, on_wait }), "interrupted"),
    ] {
        let store = open("s3://bucket", &server.url, KEYS, retry_policy).unwrap();
        assert!(finish(store.get("about")).unwrap_err().to_string().ends_with(why));
    }
}

#[test]
fn a_directory_is_awaited_only_if_it_has_been_there() {
    let scratch = tempfile::tempdir().unwrap();
    let (root, away) = (scratch.path().join("archive"), scratch.path().join("away"));
    let (from, to) = (away.clone(), root.clone());
    let on_wait = Box::new(move |_: &Error| std::fs::rename(&from, &to).map_err(crate::failed));
    let retry_policy = RetryPolicy { limit: Duration::MAX, on_wait };
    let store = Location::Directory(root.clone()).open_waiting(retry_policy).unwrap();
    assert!(matches!(finish(store.get("about")), Err(Error::Unavailable(_))));
    std::fs::create_dir(&root).unwrap();
    finish(store.create("about", "one".into())).unwrap();
    std::fs::rename(&root, &away).unwrap();
    assert_eq!(finish(store.get("about")), Ok(Some("one".into())));
}

#[test]
#[ignore = "processes"]
fn a_stalled_download_is_repeated() {
    let (server, (retry_policy, heard)) = (MockServer::start(), retry_policy(Duration::MAX));
    let store = open("s3://bucket", &server.url, KEYS, retry_policy).unwrap();
    finish(store.create("about", "whole".into())).unwrap();
    server.state().scripted.push_back(answer(200, "", "whole").replace("whole", "wh"));
    assert_eq!(finish(store.get("about")), Ok(Some("whole".into())));
    assert!(heard.lock().unwrap()[0].ends_with("the download has stalled"));
}

//! The metrics of running members. A strict parser reads the text format (version 0.0.4), and the
//! list in docs/reference/metrics.md must match, as must the alert rules and the dashboard.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use clients::member_client::MemberClient;
use local_cluster::LocalCluster;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Metrics of one name.
#[derive(Debug, Default)]
struct Family {
    kind: String,
    /// Name and labels (sorted) of each sample → its value.
    samples: BTreeMap<(String, BTreeMap<String, String>), f64>,
}

/// Reads a scrape.
///
/// If Prometheus or a reader of its data would fail on the text.
fn parse(text: &str) -> BTreeMap<String, Family> {
    assert!(text.ends_with('\n'), "the last line ends");
    let (mut families, mut helped) = (BTreeMap::<String, Family>::new(), BTreeSet::new());
    let mut open = String::new();
    for line in text.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, words) = help.split_once(' ').expect("a help has words");
            assert!(!words.trim().is_empty() && helped.insert(name.to_owned()), "{line}: once");
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').expect("a type is said");
            assert!(["counter", "gauge", "histogram"].contains(&kind), "{line}");
            assert!(helped.contains(name), "{name}: the help comes first");
            let family = Family { kind: kind.to_owned(), ..Family::default() };
            assert!(families.insert(name.to_owned(), family).is_none(), "{line}: once");
            open = name.to_owned();
        } else {
            let (name, labels, value) = sample(line);
            let family = families.get_mut(&open).expect("samples follow a type");
            let suffix = name.strip_prefix(&*open).expect("samples stand with their family");
            let suffixes: &[&str] = match &*family.kind {
                "histogram" => &["_bucket", "_sum", "_count"],
                _ => &[""],
            };
            assert!(suffixes.contains(&suffix), "{line} in {open}");
            let known = family.samples.insert((name, labels), value);
            assert!(known.is_none(), "{line} is said twice");
        }
    }
    families.values().filter(|family| family.kind == "histogram").for_each(check_histogram);
    families
}

fn sample(line: &str) -> (String, BTreeMap<String, String>, f64) {
    let (series, value) = line.rsplit_once(' ').expect("a sample has a value");
    let (name, labels) = match series.split_once('{') {
        None => (series, ""),
        Some((name, labels)) => (name, labels.strip_suffix('}').expect("labels end")),
    };
    let is_name = |name: &str| {
        let mut bytes = name.bytes();
        bytes.next().is_some_and(|first| first.is_ascii_alphabetic() || first == b'_')
            && bytes.all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    assert!(is_name(name), "{line}");
    let mut pairs = BTreeMap::new();
    for pair in labels.split(',').filter(|pair| !pair.is_empty()) {
        let (label, value) = pair.split_once('=').expect("a label has a value");
        let value = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        let value = value.expect("in quotes");
        assert!(is_name(label) && !value.contains(['"', '\\']), "{line}");
        assert!(pairs.insert(label.to_owned(), value.to_owned()).is_none(), "{line}");
    }
    (name.to_owned(), pairs, value.parse().unwrap_or_else(|_| panic!("{line}: no number")))
}

/// Every series of buckets grows, ends with all of them, and has a sum and a count.
fn check_histogram(family: &Family) {
    let mut series: BTreeMap<_, Vec<(f64, f64)>> = BTreeMap::new();
    for ((name, labels), value) in &family.samples {
        let Some(base) = name.strip_suffix("_bucket") else { continue };
        let mut labels = labels.clone();
        let bound = labels.remove("le").expect("a bucket has a bound").replace("+Inf", "inf");
        let bound: f64 = bound.parse().expect("a bound is a number");
        series.entry((base.to_owned(), labels)).or_default().push((bound, *value));
    }
    for ((base, labels), mut buckets) in series {
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        assert!(buckets.windows(2).all(|pair| pair[0].1 <= pair[1].1), "{base} is not cumulative");
        let last = buckets.last().expect("it has buckets");
        assert!(last.0.is_infinite(), "{base} does not end with +Inf");
        let count = family.samples.get(&(format!("{base}_count"), labels.clone()));
        assert_eq!(count, Some(&last.1), "{base}");
        assert!(family.samples.contains_key(&(format!("{base}_sum"), labels)), "{base}");
    }
}

/// Name → type of the metrics that docs/reference/metrics.md lists.
fn documented() -> BTreeMap<String, String> {
    let document = include_str!("../../../../../docs/reference/metrics.md");
    let (_, section) = document.split_once("\n## Metrics\n").expect("a section on metrics");
    let (section, _) = section.split_once("\n## ").expect("it is not the last one");
    let rows = section.lines().filter_map(|line| line.strip_prefix("| `quorate_"));
    let listed = rows.map(|row| {
        let mut cells = row.split(" | ");
        let name = cells.next().and_then(|name| name.strip_suffix('`')).expect("a name in quotes");
        (format!("quorate_{name}"), cells.next().expect("a type").to_owned())
    });
    listed.collect()
}

fn packaged(path: &str) -> String {
    let path = format!("{}/../../packaging/{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The names of the files with alert rules.
fn rule_files() -> Vec<String> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/prometheus");
    let files = std::fs::read_dir(folder).expect("a folder").flatten();
    let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
    names.filter(|name| name != "tests").collect()
}

/// The files use a few forms of YAML only, so that this test can read them. `cargo xtask deep
/// alerts` runs the cases.
#[test]
fn every_alert_has_a_reason_and_cases_that_fire_and_stay_quiet() {
    for file in rule_files() {
        let rules = packaged(&format!("prometheus/{file}"));
        let cases = packaged(&format!("prometheus/tests/{file}"));
        let lines: Vec<&str> = rules.lines().map(str::trim).collect();
        let alerts =
            lines.windows(2).filter_map(|it| Some((it[0], it[1].strip_prefix("- alert: ")?)));
        assert!(alerts.clone().next().is_some(), "{file} has no alert");
        let runbooks = lines.iter().filter_map(|line| line.strip_prefix("runbook: "));
        let root = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
        let pages = runbooks.filter(|page| root.join(page).is_file());
        assert_eq!(pages.count(), alerts.clone().count(), "an alert of {file} has no runbook");
        for (before, name) in alerts {
            assert!(before.starts_with("# "), "{name} has no reason");
            let quiet = format!("{{alertname: {name}, ");
            let is_quiet = |line: &str| line.contains(&quiet) && line.ends_with("exp_alerts: []}");
            assert!(cases.lines().any(is_quiet), "no case keeps {name} quiet");
            assert!(cases.contains(&format!("- alertname: {name}\n")), "no case fires {name}");
        }
    }
}

/// The metrics that the alert rules and the dashboard query.
fn queried() -> BTreeSet<String> {
    let rules = rule_files().into_iter().map(|file| packaged(&format!("prometheus/{file}")));
    let text: String = rules.chain([packaged("grafana/quorate.json")]).collect();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let prefixes = ["quorate_", "etcd_", "process_", "grpc_server_"];
    let metrics = words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix)));
    metrics.map(str::to_owned).collect()
}

fn check_queried(families: &BTreeMap<String, Family>) {
    let queried = queried();
    assert!(queried.len() > 40, "{queried:?}");
    for name in queried {
        let series = ["_bucket", "_sum", "_count"].iter().filter_map(|end| name.strip_suffix(end));
        let mut whole = series.filter_map(|name| families.get(name));
        let is_served = families.get(&name).is_some_and(|family| family.kind != "histogram")
            || whole.any(|family| family.kind == "histogram");
        assert!(is_served, "an alert or the dashboard queries {name}, which is not served");
    }
}

/// A backup counts at the member that sent it.
async fn check_backup_time(cluster: &LocalCluster) {
    let name = "quorate_backup_timestamp_seconds";
    let time =
        |member: usize| total(&parse(&scrape(&cluster.spec(member).addresses.admin)), name, name);
    let client = MemberClient::connect(&cluster.endpoints()[0], TIMEOUT).await;
    let begun = UNIX_EPOCH.elapsed().expect("it is later").as_secs_f64();
    client.expect("it listens").snapshot().await.expect("a backup");
    assert!(time(0) >= begun.floor() && time(1) == 0.0, "{} and {}", time(0), time(1));
}

/// Waits until the member hears from exactly one of the two others.
fn await_one_unreachable(admin: &str, lost: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let families = parse(&scrape(admin));
        let samples = families["quorate_peer_reachable"].samples.iter();
        let silent = samples.filter(|(_, value)| **value == 0.0);
        let silent: Vec<_> = silent.map(|((_, labels), _)| labels["peer"].as_str()).collect();
        if silent == [lost] {
            return;
        }
        assert!(Instant::now() < give_up, "{silent:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Head and body of an answer that is a success.
fn ask(address: &str, path: &str) -> (String, String) {
    let mut stream = std::net::TcpStream::connect(address).expect("it listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    let (head, body) = answer.split_once("\r\n\r\n").expect("an answer has a head");
    assert!(head.starts_with("HTTP/1.1 200"), "{path}: {head}");
    (head.to_owned(), body.to_owned())
}

pub(crate) fn scrape(address: &str) -> String {
    let (head, body) = ask(address, "/metrics");
    assert!(head.contains("version=0.0.4"), "{head}");
    assert!(!head.to_lowercase().contains("chunked"), "{head}");
    body
}

/// The sum of a family's samples that are named so.
fn total(families: &BTreeMap<String, Family>, family: &str, sample: &str) -> f64 {
    let samples = &families[family].samples;
    samples.iter().filter(|((name, _), _)| name == sample).map(|(_, value)| value).sum()
}

async fn write_something(cluster: &LocalCluster) {
    for address in cluster.endpoints() {
        let client = MemberClient::connect(&address, TIMEOUT).await.expect("it listens");
        let (lease, _) = client.grant_lease(3600).await.expect("a lease");
        for number in 0..20 {
            let key = format!("k{number}");
            client.put_leased(key.as_bytes(), b"value", lease).await.expect("a put");
        }
        client.get(b"k1").await.expect("a read");
    }
}

#[test]
#[ignore = "processes"]
fn a_scrape_is_well_formed_and_has_what_is_documented() {
    let path = std::env::temp_dir().join(format!("quorate-metrics-{}", std::process::id()));
    std::fs::create_dir_all(&path).expect("the temporary directory is writable");
    let options = vec!["--lease-ms".to_owned(), "0".to_owned()];
    let server = Server::Quorate { binary: PathBuf::from(env!("CARGO_BIN_EXE_quorate")), options };
    let addresses = port_plan::plan(3, crate::ports::free_offset(3)).expect("three members fit");
    let admin = addresses[0].admin.clone();
    let mut cluster = LocalCluster::new(server, addresses, &path, Output::LogFile);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        cluster.start_all().expect("started");
        cluster.await_all_ready(TIMEOUT).await.expect("ready");
        cluster.await_all_capable(TIMEOUT).await.expect("leases are taken");
        write_something(&cluster).await;
        // Kubernetes probes there, and Prometheus reads calls there.
        for probe in ["/livez", "/readyz", "/health?serializable=true", "/version"] {
            ask(&admin, probe);
        }
        let calls = "grpc_server_handled_total";
        assert!(total(&parse(&scrape(&admin)), calls, calls) >= 20.0, "those of clients");
        // A leader may change between two scrapes, and one that does not answer in time tells less.
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let endpoints = cluster.endpoints();
            let addresses = endpoints.iter().map(|address| address.trim_start_matches("http://"));
            let followed: Vec<usize> = addresses.map(check_member).collect();
            if followed.iter().sum::<usize>() == 2 && followed.contains(&2) {
                break;
            }
            assert!(Instant::now() < give_up, "one tells how far both others are: {followed:?}");
        }
        check_queried(&parse(&scrape(&admin)));
        check_backup_time(&cluster).await;
        cluster.kill(&[2]).await.expect("killed");
        await_one_unreachable(&admin, "n3");
        cluster.stop().await.expect("stopped");
    });
    // Left behind by a test that panics: the log says why.
    std::fs::remove_dir_all(&path).expect("the test's own directory");
}

/// Returns how many others replicate from the member: from a leader, all of them.
fn check_member(address: &str) -> usize {
    // Members apply the leases at different times.
    let give_up = Instant::now() + TIMEOUT;
    let families = loop {
        let families = parse(&scrape(address));
        if total(&families, "quorate_leases", "quorate_leases") == 3.0 {
            break families;
        }
        assert!(Instant::now() < give_up, "{:?}", families["quorate_leases"]);
    };
    let own = families.iter().filter(|(name, _)| name.starts_with("quorate_"));
    let own: BTreeMap<_, _> =
        own.map(|(name, family)| (name.clone(), family.kind.clone())).collect();
    assert_eq!(own, documented(), "scraped, and documented");
    for family in [
        "quorate_log_batch_inputs",
        "quorate_log_append_entries",
        "quorate_log_write_bytes",
        "quorate_log_sync_duration_seconds",
        "quorate_commit_duration_seconds",
        "quorate_apply_duration_seconds",
        "quorate_apply_batch_entries",
    ] {
        assert!(total(&families, family, &format!("{family}_count")) > 0.0, "{family}");
    }
    for (family, least) in [("quorate_requests_total", 21.0), ("quorate_memory_bytes", 1.0)] {
        assert!(total(&families, family, family) >= least, "{family}");
    }
    let states = &families["quorate_peer_state"].samples;
    let keyspace = states.iter().filter(|((_, labels), _)| labels["group"] == "1");
    let replicating =
        keyspace.filter(|((_, labels), value)| labels["state"] == "replicate" && **value == 1.0);
    let peers = replicating.count();
    let sent = total(&families, "quorate_peer_append_entries", "quorate_peer_append_entries_count");
    assert!(peers == 0 || sent > 0.0, "{states:?}");
    peers
}

#[test]
fn the_reader_finds_what_is_malformed() {
    let head = "# HELP x y\n# TYPE x counter\n";
    assert_eq!(parse(&format!("{head}x 1\n"))["x"].samples.len(), 1);
    let histogram = "# HELP h y\n# TYPE h histogram\n";
    let tail = "h_sum 1\nh_count 2\n";
    for (malformed, text) in [
        ("said twice", format!("{head}x 1\nx 2\n")),
        ("typed twice", format!("{head}{head}x 1\n")),
        ("without a type", "x 1\n".to_owned()),
        ("in another's family", format!("{head}z 1\n")),
        ("no number", format!("{head}x one\n")),
        ("a label without quotes", format!("{head}x{{a=1}} 1\n")),
        (
            "not cumulative",
            format!("{histogram}h_bucket{{le=\"1\"}} 3\nh_bucket{{le=\"+Inf\"}} 2\n{tail}"),
        ),
        ("endless", format!("{histogram}h_bucket{{le=\"1\"}} 2\n{tail}")),
    ] {
        assert!(std::panic::catch_unwind(|| parse(&text)).is_err(), "{malformed}");
    }
}

//! The status of every member of a cluster, read over the clients' protocol.
//!
//! Members that do not answer are listed too, because operators ask when something is wrong. Not
//! here: data that clients cannot read, and what follows from the answers (`diagnosis`).

use std::fmt;
use std::time::Duration;

use clients::client_access::{ClientAccess, ConnectError};
use clients::first_answering::first_answering;
use clients::http_connection::{HttpConnection, HttpRequest};
use clients::member_client::MemberClient;
use diagnosis::{
    Answer, Contact, Diagnosis, Finding, GroupState, PendingUpgrade, Problem, Report, Restart,
};
use etcd_api::etcdserverpb::Member;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::status_diagnosis;

/// Time limit for each member.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A member that is behind waits for its groups before it says so.
const REPORT_TIMEOUT: Duration = Duration::from_secs(8);

/// Roles of members whose status is unknown.
const UNREACHABLE: &str = "unreachable";
const REFUSED: &str = "refused";
const JOINING: &str = "joining";

/// Most bytes of metrics that are read from a member.
const METRICS_BYTES_MAX: usize = 16 << 20;

/// The status of one member.
#[derive(Debug, Clone, Default, Serialize)]
pub struct MemberStatus {
    /// Its name. A member that has not started yet has its peer address here.
    pub name: String,
    /// Its id, in hexadecimal as stock clients print it.
    pub id: String,
    /// Its client address (`host:port`).
    pub endpoint: String,
    /// `leader`, `follower` or `learner`. `unreachable` if it does not answer, `refused` if it
    /// refuses the request, `joining` if it was added and has not joined yet.
    pub role: &'static str,
    /// Whether it has a vote.
    pub voter: bool,
    pub term: u64,
    /// Id of its leader in hexadecimal; empty if it has none.
    pub leader: String,
    /// Index of the last entry that it applied.
    pub applied: u64,
    /// Difference to the highest applied index of all members.
    pub lag: u64,
    /// Size of state and log on disk.
    pub disk_bytes: u64,
    /// Upper bound of the median of log syncs; 0: unknown.
    pub sync_p50_microseconds: u64,
    /// Upper bound of the 99th percentile; 0: unknown.
    pub sync_p99_microseconds: u64,
    /// Why its status is unknown, or an error that it reports; empty if there is none.
    pub complaint: String,
    /// In which groups it lacks what is committed, such as `behind in topics`; empty if in none.
    /// `lag` counts only the keys.
    pub behind: String,
    /// Where it has answered.
    #[serde(skip)]
    pub url: String,
    /// What it says about its groups and links, if it was asked and has answered.
    #[serde(skip)]
    pub report: Option<Report>,
}

/// The status of a whole cluster.
#[derive(Debug, Clone)]
pub struct StatusReport {
    /// Ordered by name.
    pub members: Vec<MemberStatus>,
}

/// Reads the list of members from the first endpoint that answers, then asks each member for the
/// status of its keys.
///
/// An error is one sentence: no endpoint answered.
pub async fn collect(access: &ClientAccess, endpoints: &[String]) -> Result<StatusReport, String> {
    let access = &access.without_need_of_majority();
    let (_, listed) = first_answering(access, endpoints, TIMEOUT).await?;
    let mut asking = JoinSet::new();
    for member in listed {
        let access = access.clone();
        asking.spawn(async move { ask(&access, member).await });
    }
    let mut members = asking.join_all().await;
    members.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    let furthest = members.iter().map(|member| member.applied).max().unwrap_or(0);
    for member in &mut members {
        if member.answered() {
            member.lag = furthest - member.applied;
        }
    }
    Ok(StatusReport { members })
}

/// Like [`collect`], with the reports of the members on all groups and links. That takes some
/// seconds if something is wrong.
pub async fn diagnose(access: &ClientAccess, endpoints: &[String]) -> Result<StatusReport, String> {
    let mut status = collect(access, endpoints).await?;
    refuse_other_clusters(access, endpoints, &status).await?;
    // All at once, so that their positions in the logs can be compared.
    let mut asking = JoinSet::new();
    for (place, member) in status.members.iter().enumerate().filter(|(_, one)| one.answered()) {
        let (access, url) = (access.clone(), member.url.clone());
        asking.spawn(async move { (place, ask_report(&access, &url).await) });
    }
    for (place, report) in asking.join_all().await {
        let member = &mut status.members[place];
        // Another member may have taken over the address.
        member.report = report.filter(|report| report.id == member.id);
    }
    let findings = status.diagnosis().findings;
    for finding in findings.iter().filter(|finding| finding.problem == Problem::Behind) {
        let named = status.members.iter_mut().filter(|one| finding.members.contains(&one.name));
        for member in named {
            let state = finding.cause.strip_prefix(&format!("{} is ", member.name));
            state.unwrap_or(&finding.cause).clone_into(&mut member.behind);
        }
    }
    Ok(status)
}

/// Fails if one of the endpoints lists none of these members.
async fn refuse_other_clusters(
    access: &ClientAccess,
    endpoints: &[String],
    status: &StatusReport,
) -> Result<(), String> {
    let is_listed =
        |url: &String| status.members.iter().any(|it| it.endpoint == host_and_port(url));
    let mut asking = JoinSet::new();
    for endpoint in endpoints.iter().filter(|url| endpoints.len() > 1 && !is_listed(url)) {
        let (access, endpoint) = (access.without_need_of_majority(), [endpoint.clone()]);
        asking.spawn(async move {
            let listed = first_answering(&access, &endpoint, TIMEOUT).await.ok()?.1;
            Some((endpoint, listed))
        });
    }
    let is_own = |it: &Member| status.members.iter().any(|own| own.id == format!("{:x}", it.id));
    for ([endpoint], listed) in asking.join_all().await.into_iter().flatten() {
        if !listed.iter().any(is_own) {
            let own: Vec<&str> = status.members.iter().map(|it| it.endpoint.as_str()).collect();
            return Err(format!("{endpoint} belongs to another cluster than {}", own.join(", ")));
        }
    }
    Ok(())
}

/// Older versions and etcd have no report.
async fn ask_report(access: &ClientAccess, url: &str) -> Option<Report> {
    serde_json::from_str(&http_get(access, url, "/report", REPORT_TIMEOUT).await?).ok()
}

/// The part of a URL that is shown.
fn host_and_port(url: &str) -> String {
    let bare = url.split_once("://").map_or(url, |(_, bare)| bare);
    bare.trim_end_matches('/').to_owned()
}

async fn ask(access: &ClientAccess, listed: Member) -> MemberStatus {
    let mut member = MemberStatus::listed(&listed);
    let Some(url) = listed.client_ur_ls.first() else { return member };
    let advice = access.lacks_https(url).await;
    // Without its scheme, the address works despite the wrong one.
    let url = if advice.is_some() { member.endpoint.clone() } else { url.clone() };
    if let Err(error) = ask_status(access, &url, &mut member).await {
        if let ConnectError::Refused(_) = error {
            member.role = REFUSED;
        }
        member.complaint = error.into();
    }
    if let Some(advice) = advice {
        let rest = std::mem::take(&mut member.complaint);
        member.complaint = if rest.is_empty() { advice } else { format!("{advice}; {rest}") };
    }
    if !member.answered() {
        return member;
    }
    member.url.clone_from(&url);
    // Without metrics, the rest of the status is still useful.
    if let Some(metrics) = http_get(access, &url, "/metrics", TIMEOUT).await {
        let sync = "etcd_disk_wal_fsync_duration_seconds";
        member.sync_p50_microseconds = percentile_microseconds(&metrics, sync, 0.5);
        member.sync_p99_microseconds = percentile_microseconds(&metrics, sync, 0.99);
    }
    member
}

async fn ask_status(
    access: &ClientAccess,
    url: &str,
    member: &mut MemberStatus,
) -> Result<(), ConnectError> {
    let client = MemberClient::over(access.channel(url, TIMEOUT).await?);
    let status = client.status().await?;
    let own = status.header.as_ref().map_or(0, |header| header.member_id);
    member.role = match () {
        () if status.is_learner => "learner",
        () if status.leader == own && own != 0 => "leader",
        () => "follower",
    };
    member.term = status.raft_term;
    if status.leader != 0 {
        member.leader = format!("{:x}", status.leader);
    }
    member.applied = status.raft_applied_index;
    member.disk_bytes = u64::try_from(status.db_size).unwrap_or(0);
    member.complaint = status.errors.join("; ");
    Ok(())
}

/// The body of the answer, if one comes in time and has the status 200.
async fn http_get(
    access: &ClientAccess,
    url: &str,
    path: &str,
    within: Duration,
) -> Option<String> {
    let exchange = async {
        let connection = HttpConnection::open(access, url).await?;
        connection.with_body_limit(METRICS_BYTES_MAX).send(HttpRequest::new("GET", path)).await
    };
    let response = tokio::time::timeout(within, exchange).await.ok()?.ok()?;
    (response.status == 200).then(|| String::from_utf8_lossy(&response.body).into_owned())
}

/// The upper bound of the bucket in a Prometheus histogram that contains this percentile.
fn percentile_microseconds(metrics: &str, name: &str, share: f64) -> u64 {
    let prefix = format!("{name}_bucket{{le=\"");
    let buckets = metrics.lines().filter_map(|line| {
        let (bound, count) = line.strip_prefix(&prefix)?.split_once("\"}")?;
        Some((bound.parse::<f64>().ok()?, count.trim().parse::<f64>().ok()?))
    });
    let buckets: Vec<(f64, f64)> = buckets.collect();
    let wanted = buckets.last().map_or(0.0, |(_, total)| total * share);
    let found = buckets.iter().find(|(_, count)| wanted > 0.0 && *count >= wanted);
    found.filter(|(bound, _)| bound.is_finite()).map_or(0, |(bound, _)| (bound * 1e6) as u64)
}

impl MemberStatus {
    /// The entry of a member before it was asked.
    fn listed(listed: &Member) -> MemberStatus {
        let first = |urls: &[String]| urls.first().map(|url| host_and_port(url));
        let endpoint = first(&listed.client_ur_ls);
        let (role, complaint) = match endpoint {
            Some(_) => (UNREACHABLE, ""),
            None => (JOINING, "it was added and has not joined yet"),
        };
        let name = match listed.name.as_str() {
            "" => endpoint.clone().or_else(|| first(&listed.peer_ur_ls)).unwrap_or_default(),
            name => name.to_owned(),
        };
        MemberStatus {
            name,
            id: format!("{:x}", listed.id),
            endpoint: endpoint.unwrap_or_default(),
            role,
            voter: !listed.is_learner,
            complaint: complaint.to_owned(),
            ..MemberStatus::default()
        }
    }

    /// What came of asking it.
    fn observed(&self) -> diagnosis::Member {
        let contact = match self.role {
            JOINING => Contact::Joining,
            UNREACHABLE => Contact::Unreachable,
            REFUSED => Contact::Refused,
            _ => Contact::Answered(Box::new(Answer {
                term: self.term,
                leader: Some(self.leader.clone()).filter(|leader| !leader.is_empty()),
                complaint: self.complaint.clone(),
                report: self.report.clone(),
            })),
        };
        let (id, name) = (self.id.clone(), self.name.clone());
        diagnosis::Member { id, name, is_voter: self.voter, contact }
    }

    /// Whether the member reported its status.
    pub fn answered(&self) -> bool {
        ![UNREACHABLE, REFUSED, JOINING].contains(&self.role)
    }

    /// Whether the member runs. One that refuses the request does.
    pub fn runs(&self) -> bool {
        ![UNREACHABLE, JOINING].contains(&self.role)
    }
}

impl StatusReport {
    /// One sentence if the status of a member is missing.
    pub fn shortcoming(&self) -> Option<String> {
        let silent = self.members.iter().filter(|member| !member.answered());
        let names: Vec<&str> = silent.map(|member| member.name.as_str()).collect();
        let (missing, all) = (names.len(), self.members.len());
        let names = names.join(", ");
        let sentence = format!("{missing} of {all} nodes do not say where they stand: {names}");
        (missing > 0).then_some(sentence)
    }

    /// Why the cluster cannot write and what to do, if too few members answer.
    pub(crate) fn lost_majority(&self) -> Option<String> {
        diagnosis::lost_majority(&self.observed())
    }

    fn observed(&self) -> Vec<diagnosis::Member> {
        self.members.iter().map(MemberStatus::observed).collect()
    }

    pub fn diagnosis(&self) -> Diagnosis {
        Diagnosis::of(&self.observed())
    }

    /// The state of the cluster in one sentence.
    pub fn verdict(&self) -> String {
        self.diagnosis().verdict
    }

    fn is_frozen(&self) -> bool {
        self.members.iter().filter_map(|member| member.report.as_ref()).any(|it| it.is_frozen)
    }

    /// The report as a JSON object.
    pub fn to_json(&self) -> String {
        #[derive(Serialize)]
        struct Whole<'a> {
            members: &'a [MemberStatus],
            verdict: String,
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            frozen: bool,
            groups: Vec<GroupState>,
            findings: Vec<Finding>,
            restarts: Vec<Restart>,
            tolerance: Option<diagnosis::Tolerance>,
            upgrade: Option<PendingUpgrade>,
            #[serde(skip_serializing_if = "Option::is_none")]
            hold: Option<diagnosis::OldestHold>,
            #[serde(skip_serializing_if = "Vec::is_empty")]
            replication_slots: Vec<diagnosis::SlotReport>,
            #[serde(skip_serializing_if = "Vec::is_empty")]
            throttles: Vec<diagnosis::ServiceThrottle>,
            #[serde(skip_serializing_if = "Option::is_none")]
            archive: Option<diagnosis::ArchiveReport>,
        }
        let Diagnosis {
            groups,
            findings,
            restarts,
            tolerance,
            verdict,
            upgrade,
            hold,
            replication_slots,
            throttles,
            archive,
        } = self.diagnosis();
        let (members, frozen) = (&self.members, self.is_frozen());
        let whole = Whole {
            frozen,
            members,
            verdict,
            groups,
            findings,
            restarts,
            tolerance,
            upgrade,
            hold,
            replication_slots,
            throttles,
            archive,
        };
        serde_json::to_string(&whole).expect("numbers and strings are always JSON")
    }
}

impl fmt::Display for StatusReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head =
            ["NAME", "ID", "ENDPOINT", "ROLE", "TERM", "APPLIED", "LAG", "DISK", "SYNC P50", "P99"];
        let mut rows = vec![head.map(str::to_owned)];
        rows.extend(self.members.iter().map(row));
        status_diagnosis::table(f, &rows)?;
        let diagnosis = self.diagnosis();
        status_diagnosis::groups(f, &diagnosis.groups)?;
        for member in self.members.iter().filter(|member| !member.complaint.is_empty()) {
            writeln!(f, "{}: {}", member.name, member.complaint)?;
        }
        status_diagnosis::findings(f, &diagnosis.findings)?;
        if self.is_frozen() {
            writeln!(f, "frozen: this clone expires nothing until quorate thaw")?;
        }
        if let Some(upgrade) = &diagnosis.upgrade {
            writeln!(f, "upgrade: {}", upgrade.advice)?;
        }
        if let Some(hold) = &diagnosis.hold {
            writeln!(f, "hold: {hold}")?;
        }
        diagnosis.replication_slots.iter().try_for_each(|slot| writeln!(f, "slot: {slot}"))?;
        if let Some(archive) = &diagnosis.archive {
            writeln!(f, "archive: {archive}")?;
        }
        for throttle in &diagnosis.throttles {
            writeln!(f, "throttled: {throttle}")?;
        }
        status_diagnosis::restarts(f, &diagnosis.restarts)?;
        if let Some(tolerance) = &diagnosis.tolerance {
            writeln!(f, "{tolerance}")?;
        }
        writeln!(f, "{}", diagnosis.verdict)
    }
}

fn row(member: &MemberStatus) -> [String; 10] {
    let answered = member.answered();
    let known = |text: String| if answered { text } else { "-".to_owned() };
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    [
        member.name.clone(),
        member.id.clone(),
        or_dash(&member.endpoint),
        member.role.to_owned(),
        known(member.term.to_string()),
        known(member.applied.to_string()),
        known(member.lag.to_string()),
        known(bytes(member.disk_bytes)),
        known(microseconds(member.sync_p50_microseconds)),
        known(microseconds(member.sync_p99_microseconds)),
    ]
}

fn bytes(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB"];
    let unit = units.iter().rposition(|unit| bytes >= scale(unit, &units)).unwrap_or(0);
    format!("{} {}", bytes / scale(units[unit], &units), units[unit])
}

fn scale(unit: &str, units: &[&str]) -> u64 {
    let power = units.iter().position(|known| *known == unit).unwrap_or(0);
    (0..power).fold(1, |scale, _| scale * 1024)
}

fn microseconds(microseconds: u64) -> String {
    match microseconds {
        0 => "-".to_owned(),
        1..10_000 => format!("{microseconds} us"),
        _ => format!("{} ms", microseconds / 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "\
# TYPE s histogram
s_bucket{le=\"0.001\"} 50
s_bucket{le=\"0.002\"} 98
s_bucket{le=\"0.004\"} 99
s_bucket{le=\"+Inf\"} 100
";

    #[test]
    fn percentiles_are_the_bounds_of_their_buckets() {
        assert_eq!(percentile_microseconds(METRICS, "s", 0.5), 1000);
        assert_eq!(percentile_microseconds(METRICS, "s", 0.99), 4000);
        assert_eq!(percentile_microseconds(METRICS, "s", 0.999), 0, "beyond the last bound");
        assert_eq!(percentile_microseconds("", "s", 0.5), 0);
    }

    #[test]
    fn a_member_that_joins_has_a_name_before_it_says_one() {
        let peer_ur_ls = vec!["http://127.0.0.1:2480".to_owned()];
        let listed = Member { id: 0xa4, peer_ur_ls, ..Member::default() };
        let report = StatusReport { members: vec![MemberStatus::listed(&listed)] };
        let table = report.to_string();
        assert!(table.contains("127.0.0.1:2480  a4  -         joining"), "{table}");
        assert!(table.contains("127.0.0.1:2480: it was added and has not joined"), "{table}");
        assert!(report.to_json().contains(r#""verdict":"no majority"#), "{}", report.to_json());
    }

    #[test]
    fn the_table_shows_who_is_missing() {
        let reached = MemberStatus {
            name: "n1".to_owned(),
            role: "leader",
            applied: 12,
            disk_bytes: 3 << 20,
            sync_p50_microseconds: 131,
            ..MemberStatus::default()
        };
        let missing = MemberStatus {
            name: "n2".to_owned(),
            role: "unreachable",
            complaint: "cannot connect".to_owned(),
            ..MemberStatus::default()
        };
        let refused = MemberStatus {
            name: "n3".to_owned(),
            role: "refused",
            complaint: "user name is empty".to_owned(),
            ..MemberStatus::default()
        };
        let whole = StatusReport { members: vec![reached.clone()] };
        assert_eq!(whole.shortcoming(), None);
        let report = StatusReport { members: vec![reached, missing, refused] };
        let shortcoming = report.shortcoming().expect("two are missing");
        assert_eq!(shortcoming, "2 of 3 nodes do not say where they stand: n2, n3");
        let table = report.to_string();
        assert!(table.contains("3 MiB"), "{table}");
        assert!(table.contains("131 us"), "{table}");
        let complaints = "n2: cannot connect\nn3: user name is empty\n";
        assert!(table.contains(complaints), "{table}");
    }
}

//! `quorate standby` and `quorate promote`.
//!
//! Nodes are only asked for their status. The command itself writes to the archive, so the store
//! and the key decide who may promote.

use std::time::{Duration, Instant};

use admin::archives::read_admin_port;
use node::archive::{Archive, Error, Manifest, Stage};
use node::{StandbyReport, StandbyState, wall_now};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{random, say_json};
use crate::arguments::{ArchiveChoice, PromoteOptions, StandbyNodes, StandbyTask};
use crate::commands::{Failure, archive_source, on_one_thread, say};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A standby that lags further is not ready to take over.
const LAG_SECONDS_MAX: f64 = 30.0;
const REPEAT: &str = "repeat the command once the archive works; if it is lost with the primary, \
                      restart a node of the standby with --force-new-cluster";

pub(in crate::commands) fn run(StandbyTask::Status(nodes): StandbyTask) -> Result<(), Failure> {
    let is_well = on_one_thread(async { Ok(status(&nodes).await) })?;
    if is_well { Ok(()) } else { Err(Failure::Told) }
}

async fn status(nodes: &StandbyNodes) -> bool {
    let (mut reports, mut problems) = ask_all(nodes).await;
    // The status is of use without the key too.
    if let Ok(keys) = archive_source::file_keys(None) {
        reports.iter_mut().for_each(|report| report.reveal(&keys));
    }
    problems.extend(disagreement(&reports).into_iter().chain(reports.iter().filter_map(objection)));
    problems.extend(staleness(&reports));
    let takeover = takeover(&reports);
    if nodes.json {
        say_json(&json!({ "nodes": reports, "problems": problems, "takeover": takeover }));
        return problems.is_empty();
    }
    if let Some(first) = reports.iter().find(|report| !report.cluster.is_empty()) {
        let place = if first.standby_of.is_empty() { "" } else { " in " };
        let StandbyReport { standby, cluster, standby_of, .. } = first;
        say(format!("standby  {standby} of cluster {cluster}{place}{standby_of}"));
    }
    if let Some(age) = reports.iter().filter_map(StandbyReport::cut_age).reduce(f64::min) {
        say(format!("data     {age:.1} s old: a failover now loses any later write"));
    }
    for StandbyReport { name, state, cut, durable_cut, lag_seconds, .. } in &reports {
        let state = format!("{state:?}").to_lowercase();
        let stored = durable_cut.filter(|durable| Some(*durable) != *cut);
        let stored = stored.map_or_default(|it| format!("; cut:{} is on its disk", it.number));
        let cut = cut.map_or("no cut".to_owned(), |cut| cut.to_string());
        say(format!("{name:8} {state}, at {cut}, {lag_seconds:.1} s behind the archive{stored}"));
    }
    problems.iter().for_each(|problem| say(format!("problem  {problem}")));
    if !problems.is_empty() && reports.iter().any(|report| !report.holders.is_empty()) {
        say(takeover.map_or_else(
            || "note     the nodes at no single cut have all Raft groups".to_owned(),
            |it| format!("note     without the archive: --force-new-cluster --takeover {it}"),
        ));
    }
    problems.is_empty()
}

/// If the groups are spread: the newest cut whose nodes have all of them, with those nodes.
fn takeover(reports: &[StandbyReport]) -> Option<String> {
    let at = |cut| reports.iter().filter(move |it| it.cut == cut).map(|it| it.name.as_str());
    let complete = reports.iter().filter(|StandbyReport { cut, holders, .. }| {
        !holders.is_empty() && holders.iter().all(|set| at(*cut).any(|name| set.contains(name)))
    });
    let cut = complete.filter_map(|report| report.cut).max_by_key(|cut| cut.number)?;
    Some(format!("cut:{}={}", cut.number, at(Some(cut)).collect::<Vec<_>>().join(",")))
}

/// The reports, and why the other nodes gave none.
async fn ask_all(nodes: &StandbyNodes) -> (Vec<StandbyReport>, Vec<String>) {
    let (mut reports, mut failures) = (Vec::new(), Vec::new());
    for address in &nodes.admin {
        match read_admin_port(address, "/status").await.map(|it| serde_json::from_str(&it)) {
            Ok(Ok(report)) => reports.push(report),
            Ok(Err(_)) => {
                failures.push(format!("{address} is no standby, or was promoted already"))
            }
            Err(why) => failures.push(format!("no standby's admin port at {address}: {why}")),
        }
    }
    (reports, failures)
}

fn disagreement(reports: &[StandbyReport]) -> Option<String> {
    let mut known = reports.iter().filter(|report| !report.cluster.is_empty());
    let first = known.next()?;
    let other = known.find(|it| (&it.standby, &it.cluster) != (&first.standby, &first.cluster))?;
    Some(format!(
        "{} and {} belong to different standbys: compare their --initial-cluster, \
         --initial-cluster-token and --standby-of",
        first.name, other.name
    ))
}

/// It is no objection to a promotion: the primary may have been lost that long ago.
fn staleness(reports: &[StandbyReport]) -> Option<String> {
    let (report, age) = reports.iter().find_map(|it| Some((it, it.stale_age()?)))?;
    let StandbyReport { cluster, standby_of, .. } = report;
    Some(format!(
        "cluster {cluster} has archived nothing to {standby_of} for {age:.0} s: run quorate \
         archive status there; if it was restored or its archive has moved, restart the standby \
         with empty data directories and the present --standby-of; if it is lost, run quorate \
         promote"
    ))
}

fn unasked(reports: &[StandbyReport]) -> Option<String> {
    let mut names = reports.iter().flat_map(|report| &report.nodes);
    let name = names.find(|name| reports.iter().all(|report| report.name != **name))?;
    Some(format!("{name} may not be ready: name all nodes of the standby with --admin"))
}

/// A node that has lost its directory cannot follow a sealed archive, so a minority may stay one.
fn minority(reports: &[StandbyReport]) -> Option<String> {
    let nodes = &reports.first()?.nodes;
    let answering = nodes.iter().filter(|name| reports.iter().any(|it| it.name == **name)).count();
    (2 * answering <= nodes.len()).then(|| {
        format!(
            "only {answering} of the standby's {} nodes answer: start a majority, and name it \
             with --admin",
            nodes.len()
        )
    })
}

/// Why a node is not ready to take over.
fn objection(
    StandbyReport { name, state, lag_seconds, problem, .. }: &StandbyReport,
) -> Option<String> {
    match problem {
        Some(problem) => Some(format!("{name}: {problem}")),
        None if *state == StandbyState::Copying => Some(format!("{name} is still copying")),
        None => (*lag_seconds > LAG_SECONDS_MAX).then(|| {
            format!("{name} is far behind: check its connection to the store, and its disk")
        }),
    }
}

pub(in crate::commands) fn promote(options: &PromoteOptions) -> Result<(), Failure> {
    on_one_thread(async { Ok(promote_and_wait(options).await) })?
}

async fn promote_and_wait(options: &PromoteOptions) -> Result<(), Failure> {
    let (archive, standby) = choose(options).await?;
    let timeout = Duration::from_secs(options.timeout.into());
    let sealed = match options.planned {
        true => hand_over(&archive, standby, timeout).await?,
        false => seal(&archive, standby).await?,
    };
    let is_lossless = sealed.seal().is_some_and(|seal| seal.stage == Stage::HandedOver);
    let cut = sealed.last_cut.expect("only an archive with a cut is sealed");
    let age_seconds = wall_now().0.saturating_sub(cut.time_ms) / 1000;
    if !options.nodes.json {
        let loss = if is_lossless { "no acknowledged write is" } else { "later writes are" };
        say(format!("sealed the archive at {cut}: {loss} lost"));
        if !is_lossless {
            say(format!("that cut is {age_seconds} s old"));
        }
    }
    let serving = new_cluster(&options.nodes, archive.cluster());
    let cluster = tokio::time::timeout(timeout, serving).await.map_err(|_| {
        Failure::Failed(format!(
            "the standby is promoted at {cut}, but does not serve yet: it will once a majority of \
             its nodes have reached that cut; quorate standby status says what holds them up"
        ))
    })?;
    match options.nodes.json {
        true => say_json(&json!({
            "cut": cut, "cut_age_seconds": age_seconds, "lossless": is_lossless, "cluster": cluster
        })),
        false => say(format!("the standby serves as cluster {cluster}: move the clients to it")),
    }
    Ok(())
}

/// The followed archive and the standby's id, if the nodes that answer are ready.
async fn choose(options: &PromoteOptions) -> Result<(Archive, u64), Failure> {
    let (reports, failures) = ask_all(&options.nodes).await;
    if reports.is_empty() {
        return Err(Failure::Failed(failures.join("; ")));
    }
    let refused = |why: String| Failure::Failed(format!("nothing was promoted: {why}"));
    let objection = reports.iter().find_map(objection);
    // Only a disaster is a reason to go on without a node.
    let absence =
        failures.first().cloned().or_else(|| unasked(&reports)).filter(|_| options.planned);
    let doubt =
        objection.clone().or(absence).or_else(|| minority(&reports)).filter(|_| !options.force);
    let doubt = doubt.map(|why| format!("{why}; then repeat the command"));
    if let Some(why) = disagreement(&reports).or(doubt) {
        return Err(refused(why));
    }
    let id = |text: &str| u64::from_str_radix(text, 16).ok();
    let known = reports.iter().find_map(|it| Some((it, id(&it.standby)?, id(&it.cluster)?)));
    let (report, standby, cluster) =
        known.ok_or_else(|| refused(objection.unwrap_or_else(|| failures.join("; "))))?;
    failures.iter().for_each(|failure| eprintln!("quorate: {failure}"));
    let mut report = report.clone();
    report.reveal(&archive_source::file_keys(options.access.archive_key.clone())?);
    if report.standby_of.is_empty() && options.location.is_none() {
        return Err(refused("wrong archive key; give the standby's as --archive-key".into()));
    }
    let mut choice = ArchiveChoice { cluster: Some(cluster), access: options.access.clone() };
    choice.access.archive_endpoint = choice.access.archive_endpoint.or(report.endpoint.clone());
    let location = options.location.as_ref().unwrap_or(&report.standby_of);
    match archive_source::open(Some(location), &choice).await {
        Ok(archive) => Ok((archive, standby)),
        Err(Failure::Failed(why)) => Err(refused(format!("{why}; {REPEAT}"))),
        Err(failure) => Err(failure),
    }
}

async fn seal(archive: &Archive, standby: u64) -> Result<Manifest, Failure> {
    archive.promote(standby, salt()?).await.map_err(|error| match error {
        Error::Unavailable(_) => {
            Failure::Failed(format!("the promotion is not confirmed: {error}; {REPEAT}"))
        }
        Error::NoSuchPoint(_) | Error::Missing { .. } | Error::Corrupt { .. } => {
            Failure::Failed(format!("nothing was promoted: {error}; {REPEAT}"))
        }
        error => error.into(),
    })
}

/// Returns the seal, which the primary writes.
async fn hand_over(
    archive: &Archive,
    standby: u64,
    timeout: Duration,
) -> Result<Manifest, Failure> {
    let mut head = archive.request_handover(standby, salt()?).await.map_err(uncertain)?;
    let until = Instant::now() + timeout;
    while let Some(request) = head.request().filter(|request| request.standby == standby) {
        sleep(POLL_INTERVAL).await;
        let next = if Instant::now() < until {
            archive.head().await
        } else {
            let why = "the primary did not hand over in time; if it is lost, omit --planned";
            archive.end_handover(request, Stage::Canceled(why.to_owned()), salt()?).await
        };
        head = next.map_err(uncertain)?;
    }
    let why = match head.promotion.as_ref().filter(|it| it.standby == standby).map(|it| &it.stage) {
        Some(Stage::Canceled(why)) => why,
        Some(_) => return Ok(head),
        None => "another standby was faster",
    };
    Err(Failure::Failed(format!("the planned promotion was canceled: {why}")))
}

/// Waits until a node serves clients and all groups have leaders. Returns the id of its cluster.
async fn new_cluster(nodes: &StandbyNodes, old: u64) -> String {
    loop {
        for address in &nodes.admin {
            if read_admin_port(address, "/readyz").await.is_ok()
                && let Ok(status) = read_admin_port(address, "/status").await
                && let Ok(status) = serde_json::from_str::<Value>(&status)
                && let Some(id) = status["cluster_id"].as_str()
                && u64::from_str_radix(id, 16) != Ok(old)
                && let Some(groups) = status["groups"].as_array()
                && groups.iter().all(|group| group["leader"].is_string())
            {
                return id.to_owned();
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn salt() -> Result<u128, Failure> {
    random().map(u128::from_be_bytes)
}

/// A write that the store has not answered may have taken effect.
fn uncertain(error: Error) -> Failure {
    match error {
        Error::Unavailable(why) => {
            Failure::Failed(format!("the promotion is not confirmed; repeat the command: {why}"))
        }
        error => error.into(),
    }
}

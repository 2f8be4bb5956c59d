//! `quorate archive`: the key, the state, the marks and the maintenance of the continuous backup.

mod maintenance;
pub(super) mod restore_progress;
pub(super) mod standby;

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use admin::archives::{self, Question};
use admin::target_cluster::TargetCluster;
use node::archive::{Damage, Keys, Note, Target, format_time};
use node::{ArchiveOverview, wall_now};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::archive_source::{open_all, open_waiting};
use super::{Binary, Failure, on_one_thread, say};
use crate::arguments::{ArchiveTask, ArchiveView, Contact};
use maintenance::Deletion;

pub(super) fn run(binary: &dyn Binary, task: ArchiveTask) -> Result<(), Failure> {
    on_one_thread(async { Ok(run_task(binary, task).await) })?
}

async fn run_task(binary: &dyn Binary, task: ArchiveTask) -> Result<(), Failure> {
    match task {
        ArchiveTask::Keygen { file } => keygen(&file)?,
        ArchiveTask::Status(view) => status(&view).await?,
        ArchiveTask::Mark { name, json, contact } => {
            let mark: Note = ask(&contact, Question::Mark { name }).await?;
            if json { say_json(&mark) } else { say(format!("marked {}", mark_line(&mark))) }
        }
        ArchiveTask::Events { since, limit, view } => {
            events(&view, since.unwrap_or(0), limit).await?
        }
        ArchiveTask::Verify { location, replay, source } => {
            let target = source.at.clone().or(replay.then_some(Target::Latest));
            maintenance::verify(binary, location.as_deref(), &source, target).await?;
        }
        ArchiveTask::Repair { wait, contact } => maintenance::repair(&contact, wait).await?,
        ArchiveTask::Expire { location, archive_keep, now, choice, wait } => {
            let deletion = if now { Deletion::Now } else { Deletion::AfterGrace };
            maintenance::expire(location.as_deref(), &choice, wait, &archive_keep, deletion)
                .await?;
        }
    }
    Ok(())
}

fn random<const N: usize>() -> Result<[u8; N], Failure> {
    node::random_bytes()
        .map_err(|error| Failure::Failed(format!("cannot read /dev/urandom: {error}")))
}

fn keygen(path: &Path) -> Result<(), Failure> {
    let content = Keys::file_with(random()?);
    let write = || {
        let mut file =
            std::fs::File::options().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
        std::fs::File::open(path.canonicalize()?.parent().unwrap_or(path))?.sync_all()
    };
    write()
        .map_err(|error| Failure::Failed(format!("cannot create {}: {error}", path.display())))?;
    say(format!(
        "wrote {}; keep a copy outside the cluster, since restores need it",
        path.display()
    ));
    Ok(())
}

async fn ask<T: DeserializeOwned>(contact: &Contact, question: Question) -> Result<T, Failure> {
    let cluster =
        TargetCluster { access: &contact.access.access()?, endpoints: &contact.endpoints };
    let json = archives::ask(cluster, question).await?;
    serde_json::from_str(&json).map_err(|error| Failure::Failed(format!("unknown answer: {error}")))
}

fn say_json(value: &impl Serialize) {
    say(serde_json::to_string(value).expect("numbers and strings are always JSON"));
}

async fn status(view: &ArchiveView) -> Result<(), Failure> {
    let mut overviews = Vec::new();
    match &view.location {
        None => overviews.push(ask(&view.contact, Question::Status).await?),
        Some(location) => {
            let wait = view.wait.archive_wait.unwrap_or_default();
            for archive in open_all(Some(location), &view.choice, wait).await? {
                overviews.push(ArchiveOverview::of(&archive).await?);
            }
        }
    }
    overviews.iter().for_each(if view.json { say_json } else { show });
    let is_well = |overview: &ArchiveOverview| {
        overview.restorable.is_some()
            && overview.damage.iter().all(|damage| damage.repaired.is_some())
            && overview.health.iter().all(|it| it.problems.is_empty())
    };
    if overviews.iter().all(is_well) { Ok(()) } else { Err(Failure::Told) }
}

fn show(overview: &ArchiveOverview) {
    let ArchiveOverview { cluster, restorable, marks, promoted, damage, health } = overview;
    say(format!("cluster     {cluster}"));
    if let Some(extent) = restorable {
        say(format!("restorable  from {} to {}", extent.first, extent.last));
        for gap in &extent.gaps {
            let [from, until] = [gap.from_ms, gap.until_ms].map(format_time);
            say(format!("gap         from {from} to {until}"));
        }
    }
    marks.iter().for_each(|mark| say(format!("mark        {}", mark_line(mark))));
    promoted.iter().for_each(|id| say(format!("sealed      by the promotion of standby {id}")));
    if let Some(Damage { reason, repaired: Some(cut), .. }) = damage {
        say(format!("repaired    from {cut} on; earlier cuts may be lost: {reason}"));
    }
    match (health, restorable) {
        (Some(health), _) => {
            say(format!("state       {health}"));
            health.problems.iter().for_each(|problem| say(format!("problem     {problem}")));
        }
        (None, None) => say("state       no restorable cut yet"),
        (None, Some(extent)) => {
            let seconds = wall_now().0.saturating_sub(extent.last.time_ms) / 1000;
            say(format!("state       a restore would lack all writes of the last {seconds} s"));
            damage
                .iter()
                .filter_map(Damage::problem)
                .for_each(|it| say(format!("problem     {it}")));
        }
    }
}

fn mark_line(mark: &Note) -> String {
    format!("{}: cut:{} ({})", described(mark), mark.cut.unwrap_or(0), format_time(mark.time_ms))
}

/// Clients choose these texts, so they must not control the terminal.
fn described(Note { text, user, .. }: &Note) -> String {
    let by = if user.is_empty() { "" } else { ", by " };
    format!("{text}{by}{user}").replace(char::is_control, " ")
}

async fn events(view: &ArchiveView, since_ms: u64, limit: u32) -> Result<(), Failure> {
    let events = match view.location.as_deref() {
        None => ask(&view.contact, Question::Events { since_ms, limit }).await?,
        location => {
            let archive = open_waiting(location, &view.choice, view.wait.limit()).await?;
            archive.events(since_ms, limit as usize).await?
        }
    };
    if events.len() == limit as usize {
        eprintln!("quorate: these are the newest {limit} events; --limit shows more");
    }
    if view.json {
        say_json(&events);
        return Ok(());
    }
    for event in &events {
        let cut = event.cut.map_or("none".to_owned(), |cut| format!("cut:{cut}"));
        say(format!(
            "{}  {}; last cut before it: {cut}",
            format_time(event.time_ms),
            described(event)
        ));
    }
    Ok(())
}

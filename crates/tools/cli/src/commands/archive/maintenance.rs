//! `quorate archive verify`, `repair` and `expire`. Each failure names the way on.

use std::time::{Duration, Instant};

use admin::archives::Question;
use admin::buckets::size;
use node::archive::{Damage, Error, Limits, Progress, Target, Verified};
use node::{ArchiveOverview, Verification, long_duration};

use super::restore_progress::{ProgressLines, check_interrupted, reporter};
use super::{ask, random, show};
use crate::arguments::{ArchiveChoice, ArchiveWait, Contact, RestoreSource};
use crate::commands::archive_source::{find, open_waiting};
use crate::commands::{Binary, Failure, say};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REPAIR_ADVICE: &str = "run quorate archive repair at the running cluster, so that new cuts \
                             can be restored; earlier ones may be lost";

pub(super) async fn verify(
    binary: &dyn Binary,
    location: Option<&str>,
    source: &RestoreSource,
    replayed: Option<Target>,
) -> Result<(), Failure> {
    let archive = open_waiting(location, &source.choice, source.wait.limit()).await?.caching();
    let advised = |error: Error| match error.is_damage() {
        true => Failure::Failed(format!("{error}; {REPAIR_ADVICE}")),
        false => error.into(),
    };
    let point = match &replayed {
        Some(target) => Some(find(&archive, target, source.wait.limit()).await.map_err(advised)?),
        None => None,
    };
    let (mut lines, mut report) = (ProgressLines::new(), reporter());
    let mut on_read = |read: Verified| {
        lines.offer(|| format!("verifying: {}", size(read.bytes)));
        check_interrupted()
    };
    let mut on_replayed = |progress: Progress| {
        if progress.total == 0 { check_interrupted() } else { report(progress) }
    };
    let (services, salt) = (&binary.backup_services(), u128::from_be_bytes(random()?));
    let verification = Verification { archive: &archive, point: point.as_ref(), services, salt };
    let verdict = verification.run(&mut on_read, &mut on_replayed).await.map_err(advised)?;
    let Verified { cuts, bases, entries, bytes } = verdict.verified;
    say(format!("verified {cuts} cuts, {bases} bases and {entries} log entries: {}", size(bytes)));
    if let Some(point) = point {
        let (groups, cut) = (point.cut.groups.len(), point.cut.number);
        say(format!("replayed {groups} groups up to cut:{cut}: the hashes match"));
    }
    if let Some((repaired, damage)) = verdict.earlier_damage {
        say(format!("repaired from {repaired} on; earlier cuts may be lost: {damage}"));
    }
    Ok(())
}

pub(super) async fn repair(contact: &Contact, wait: ArchiveWait) -> Result<(), Failure> {
    let begun = Instant::now();
    let mut damage: Damage = ask(contact, Question::Repair).await?;
    if damage.repaired.is_none() {
        eprintln!("quorate: the cluster uploads new bases; that continues if this command ends");
    }
    loop {
        if let Some(cut) = damage.repaired {
            say(format!("repaired: {cut} and later cuts can be restored"));
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let overview: ArchiveOverview = ask(contact, Question::Status).await?;
        match (&overview.damage, &overview.restorable) {
            (Some(known), _) => damage = known.clone(),
            // All cuts before the repair have expired.
            (None, Some(extent)) => damage.repaired = Some(extent.first),
            (None, None) => {}
        }
        if damage.repaired.is_none() && begun.elapsed() >= wait.limit() {
            show(&overview);
            let why = "the repair has not ended yet, and continues: see quorate archive status";
            return Err(Failure::Failed(why.to_owned()));
        }
    }
}

/// When expired objects are deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deletion {
    AfterGrace,
    Now,
}

pub(super) async fn expire(
    location: Option<&str>,
    choice: &ArchiveChoice,
    wait: ArchiveWait,
    keep: &str,
    deletion: Deletion,
) -> Result<(), Failure> {
    let wrong = || Failure::Usage("--archive-keep is a duration such as 14d".to_owned());
    let (keep, salt) = (long_duration(keep).ok_or_else(wrong)?, u128::from_be_bytes(random()?));
    let archive = open_waiting(location, choice, wait.limit()).await?;
    let expired = match deletion {
        Deletion::AfterGrace => archive.expire(keep, Limits::default().grace, salt).await,
        Deletion::Now => archive.expire_now(keep, salt).await,
    };
    let deleted = expired.map_err(|error| match (&error, deletion) {
        (Error::Unavailable(why), Deletion::AfterGrace) if !why.contains("--now") => {
            Failure::Failed(format!("{why}; in a full store, add --now"))
        }
        (Error::Unavailable(why), Deletion::Now) => Failure::Failed(format!(
            "{why}; old cuts may be deleted already: repeat the command, and if it fails again, \
             enlarge the store"
        )),
        _ => error.into(),
    })?;
    say(format!("deleted {deleted} objects"));
    if deleted == 0 {
        eprintln!(
            "quorate: {}",
            match deletion {
                Deletion::AfterGrace =>
                    "expired objects stay for up to a day; --now deletes them at once",
                Deletion::Now => "the kept cuts need all objects: keep fewer, or enlarge the store",
            }
        );
    }
    show(&ArchiveOverview::of(&archive).await?);
    Ok(())
}

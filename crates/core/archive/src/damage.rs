//! Damage: objects that the store has lost or changed, and how the archive recovers from that.
//!
//! Whichever process finds damage records it in the archive, with the newest manifest's number.
//! Nothing up to that manifest is trusted any more. The coordinator reads the record and orders new
//! bases, while the logs go on without a gap. The first cut that needs no older object ends the
//! repair. Since the record is durable, a repair survives restarts and elections.

use crate::archive::Listed;
use crate::calls::{Call, call, leader_of};
use crate::layout::{self, DAMAGE, MANIFESTS};
use crate::limits::{
    CALL_TIMEOUT, INSPECTED_BYTES, INSPECTED_FOLDERS, INSPECTED_MANIFESTS, PIECES_AHEAD,
    SMALL_OBJECTS_AHEAD,
};
use crate::manifest::encode;
use crate::points::Search;
use crate::{Archive, Archiver, CutName, Error, Health, Manifest, Stream};
use clocks::GroupId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;
use tasks::Host;
use tasks::join::all;

/// Begins the problem that members report until a repair has ended.
const DAMAGED: &str = "the newest cuts may not be restorable";

/// The latest damage that concerns a kept cut.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// The newest manifest when it was found.
    pub through: u64,
    pub reason: String,
    /// The first cut that does not depend on it. `None` until the repair has ended.
    pub repaired: Option<CutName>,
}

/// The content of a record. Its name has the number of the manifest.
#[derive(Serialize, Deserialize)]
struct Record {
    reason: String,
}

impl Damage {
    /// The sentence for operators, unless it is repaired.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let sentence = || format!("{DAMAGED}: {}; run quorate archive repair", self.reason);
        self.repaired.is_none().then(sentence)
    }
}

impl Health {
    /// Whether the newest cuts depend on damaged objects.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.problems.iter().any(|problem| problem.starts_with(DAMAGED))
    }
}

impl Stream {
    /// Whether it needs an object that this manifest or an earlier one names.
    pub(crate) fn builds_on(&self, manifest: u64) -> bool {
        self.log_since.is_some_and(|since| since <= manifest)
            || self.base.as_ref().is_some_and(|base| base.pieces > 0 && base.ordered < manifest)
    }
}

impl Manifest {
    /// Once this is false, it is false for all later manifests.
    pub(crate) fn builds_on(&self, manifest: u64) -> bool {
        self.number <= manifest || self.streams.values().any(|stream| stream.builds_on(manifest))
    }
}

impl Archive {
    /// What is recorded, or else what listings show to be missing for the newest cut. Only `verify`
    /// finds changed objects, and lost pieces of older logs.
    pub async fn inspect(&self) -> Result<Option<Damage>, Error> {
        let recorded = self.recorded_damage().await?;
        if recorded.as_ref().is_some_and(|damage| damage.repaired.is_none()) {
            return Ok(recorded);
        }
        Ok(self.find_loss(&self.head().await?).await?.or(recorded))
    }

    /// Has the cluster upload new bases, unless it is doing so. `salt` must be random.
    pub async fn record_damage(&self, reason: &str, salt: u128) -> Result<(), Error> {
        if let Ok(Some(Damage { repaired: None, .. })) = self.recorded_damage().await {
            return Ok(());
        }
        let name = layout::damage(self.head_number().await?);
        let record = encode(&Record { reason: reason.to_owned() }, &[]);
        self.create(&name, self.seal(&name, salt, &record)).await.map(drop)
    }

    pub(crate) async fn recorded_damage(&self) -> Result<Option<Damage>, Error> {
        let records = self.list(DAMAGE).await?;
        if records.is_empty() {
            return Ok(None);
        }
        let mut search = Search::new(self).await?;
        let (start, last) = (search.start, search.head.number);
        let Some(damage) = self.newest_record(records, last).await? else { return Ok(None) };
        let later = start.max(damage.through + 1)..=last;
        let sound = search.first_late(later, &|it| !it.builds_on(damage.through)).await?;
        if sound == start {
            return Ok(None);
        }
        let repaired = match search.first_cut_since(sound).await {
            // Further damage.
            Err(error) if error.is_damage() => search.head.last_cut,
            found => found?,
        };
        Ok(Some(Damage { repaired, ..damage }))
    }

    /// Does not look for the end of its repair. Records beyond the `last` manifest are ignored: the
    /// store has lost its end since.
    pub(crate) async fn newest_record(
        &self,
        records: Vec<Listed>,
        last: u64,
    ) -> Result<Option<Damage>, Error> {
        let Some(record) = records.into_iter().rfind(|it| (1..=last).contains(&it.number)) else {
            return Ok(None);
        };
        let reason = match self.read_value(&record.name).await {
            Ok((Record { reason }, _)) => reason,
            Err(error @ Error::Unavailable(_)) => return Err(error),
            // Its writer can have another key.
            Err(_) => "an object was missing or corrupt".to_owned(),
        };
        Ok(Some(Damage { through: record.number, reason, repaired: None }))
    }

    /// Looks for the manifests, the bases and the newest pieces of logs that the last cut needs.
    pub(crate) async fn find_loss(&self, head: &Manifest) -> Result<Option<Damage>, Error> {
        let Some(cut) = head.last_cut else { return Ok(None) };
        let checking = async {
            let manifest = self.manifest(cut.manifest).await?;
            for some in needed_folders(&manifest).chunks(SMALL_OBJECTS_AHEAD) {
                let checks = all(some.iter().map(|folder| self.require_all(folder))).await;
                checks.into_iter().collect::<Result<(), _>>()?;
            }
            self.require_newest_log(&manifest).await
        };
        match checking.await {
            Ok(()) => Ok(None),
            Err(error) if !error.is_damage() => Err(error),
            // It has expired meanwhile.
            Err(_) if self.start().await? > cut.manifest => Ok(None),
            Err(loss) => {
                Ok(Some(Damage { through: head.number, reason: loss.to_string(), repaired: None }))
            }
        }
    }

    /// Only manifests name the pieces of logs, and reading all of them is too much here.
    async fn require_newest_log(&self, last: &Manifest) -> Result<(), Error> {
        let mut numbers = (last.first_needed()..=last.number).rev().take(INSPECTED_MANIFESTS);
        let mut bytes = 0;
        while bytes < INSPECTED_BYTES {
            let some = numbers.by_ref().take(PIECES_AHEAD);
            let reads = some.map(|number| self.read_value::<Manifest>(&MANIFESTS.name(number)));
            let (reads, mut pieces) = (reads.collect::<Vec<_>>(), Vec::new());
            if reads.is_empty() {
                break;
            }
            for read in reads {
                let (manifest, attached) = read.await?;
                bytes += attached.len();
                pieces.extend(manifest.spans.into_iter().filter_map(|span| span.piece));
            }
            self.require(&pieces).await?;
        }
        Ok(())
    }

    async fn require_all(&self, folder: &Folder) -> Result<(), Error> {
        let listed: BTreeSet<u64> =
            self.list(&folder.name).await?.iter().map(|it| it.number).collect();
        let Some(absent) = folder.numbers.clone().find(|it| !listed.contains(it)) else {
            return Ok(());
        };
        // A network file system can list a folder from its cache.
        self.require(&[match folder.is_base {
            true => layout::base_piece(&folder.name, absent),
            false => MANIFESTS.name(absent),
        }])
        .await
    }
}

/// Numbered objects that a cut needs.
struct Folder {
    name: String,
    numbers: RangeInclusive<u64>,
    is_base: bool,
}

fn needed_folders(manifest: &Manifest) -> Vec<Folder> {
    let (first, last, width) = (manifest.first_needed(), manifest.number, MANIFESTS.width);
    let (oldest, newest) = (first / width, last / width);
    // Of a long log, lifecycle rules take the oldest part, and a restore reads most of the newest.
    let is_inspected = |at: &u64| (at - oldest).min(newest - at) < INSPECTED_FOLDERS / 2;
    let manifests = (oldest..=newest).filter(is_inspected).map(|at| Folder {
        name: MANIFESTS.folder(at * width),
        numbers: first.max(at * width)..=last.min(at * width + width - 1),
        is_base: false,
    });
    let bases = manifest.streams.values().filter_map(|stream| stream.base.as_ref());
    let bases = bases.filter(|base| base.pieces > 0).map(|base| Folder {
        name: base.folder.clone(),
        numbers: 0..=base.pieces - 1,
        is_base: true,
    });
    manifests.chain(bases).collect()
}

impl Archiver {
    /// Has all groups get new bases. Returns after `timeout` at the latest, and the repair goes on.
    pub async fn repair(
        &self,
        host: &dyn Host,
        user: &str,
        timeout: Duration,
    ) -> Result<Damage, Error> {
        let head = match self.archive().head().await {
            Err(damage) if damage.is_damage() => {
                return self.repair_for(host, &damage.to_string(), timeout).await;
            }
            head => head?,
        };
        if head.seal().is_some() {
            return Err(Error::Failed("the archive is sealed by a promotion".to_owned()));
        }
        if head.last_cut.is_none() {
            return Err(Error::NoSuchPoint("the archive has no restorable cut yet".to_owned()));
        }
        let asked =
            format!("a repair was requested{}{user}", if user.is_empty() { "" } else { " by " });
        let reason = self.archive().inspect().await?.map_or(asked, |damage| damage.reason);
        self.repair_for(host, &reason, timeout).await
    }

    /// Fails if the newest cut is damaged, and that is not repaired in time.
    pub(crate) async fn require_sound(
        &self,
        host: &dyn Host,
        timeout: Duration,
    ) -> Result<(), Error> {
        // A store that is away is the business of the cut that follows.
        let Ok(Some(Damage { reason, repaired: None, .. })) = self.archive().inspect().await else {
            return Ok(());
        };
        let problem = self.repair_for(host, &reason, timeout).await?.problem();
        problem.map_or(Ok(()), |problem| Err(Error::Failed(problem)))
    }

    async fn repair_for(
        &self,
        host: &dyn Host,
        reason: &str,
        timeout: Duration,
    ) -> Result<Damage, Error> {
        let (archive, until) = (self.archive(), host.now().after(timeout));
        archive.record_damage(reason, host.random()).await?;
        loop {
            // The wish for a cut makes the coordinator read the record.
            let timeout = until.since(host.now());
            if let Ok(leader) = leader_of(host, GroupId::CONSISTENT_CORE.0) {
                drop(call(host, leader, &Call::Publish { timeout }, timeout + CALL_TIMEOUT).await);
            }
            let recorded = archive.recorded_damage().await.map_err(|error| match error {
                // No coordinator can continue behind it.
                Error::Corrupt { .. } => {
                    Error::Failed(format!("{error}; delete that object, and repeat the command"))
                }
                error => error,
            });
            let Some(damage) = recorded? else {
                // All cuts before the repair have expired.
                let (head, reason) = (archive.head().await?, reason.to_owned());
                return Ok(Damage { through: 0, reason, repaired: head.last_cut });
            };
            if damage.repaired.is_some() || host.now() >= until {
                return Ok(damage);
            }
            host.pause(self.settings.limits.cut_interval / 4).await;
        }
    }
}

//! Restoration: fills the data directory of one member of a new cluster, from a backup file or from
//! an archive.
//!
//! From a consistent cut, a member gets only the groups that are placed on it. Otherwise it gets
//! all, since services compare their groups then (`backup_rules`).
//!
//! Invariant: a restore that fails leaves the directory as it was. Not here: what changes for the
//! new cluster (`disaster_recovery`).

use super::backup_rules::NewCluster;
use super::disaster_recovery::{
    Refounded, engine_in, founders, open_machine, refound_others, sentence, token_secret,
};
use crate::config::{ClusterIdentity, FEATURE_LEVEL, NodeConfig};
use crate::leaderless_state::leaderless;
use crate::service::{Service, all_kinds, kind_of};
use crate::storage::data_directory::{DataDirectory, Unfinished};
use crate::{BackupFile, BackupLabel, GroupSnapshot};
use archive::{Archive, Error, Point, Progress, Restore, entries};
use bytes::Bytes;
use clocks::GroupId;
use cluster::Placements;
use keyspace::range::{KeyRange, Projection, Range};
use keyspace::{Keyspace, Refounding};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use store::{
    Engine, MemEngine, SnapshotRefusal, SnapshotWrite, StateMachine, StateView, StoreFailure,
    StoreLimits,
};

const CORE: GroupId = GroupId::CONSISTENT_CORE;
/// Up to so many members get all groups. A larger cluster first reads group 0 to place the others.
const UNPLACED_MEMBERS: usize = 3;

/// Hears how far a restore has come. An error ends the restore.
pub type OnProgress<'a> = &'a mut dyn FnMut(Progress) -> Result<(), Error>;

/// What a member is restored as. Errors are one sentence about the backup, the settings or the
/// directory.
pub struct Restoration<'a> {
    /// Lists the members of the new cluster.
    pub config: &'a NodeConfig,
    pub services: &'a [Service],
    pub refounding: Refounding,
    /// The services to restore beside keys and users; empty for all.
    pub only: &'a [String],
}

/// What a restore starts from.
struct Source {
    /// Equal for members that restore the same data, and different otherwise.
    digest: String,
    feature_level: u32,
    label: Option<BackupLabel>,
    kinds: BTreeMap<GroupId, u8>,
}

impl Source {
    fn of_point(cluster: u64, Point { cut, .. }: &Point) -> Source {
        Source {
            digest: format!("{cluster:016x} {} {}", cut.number, cut.time_ms),
            feature_level: cut.feature_level,
            label: Some(BackupLabel { taken_ms: cut.time_ms, ..BackupLabel::of_cut(&cut.groups) }),
            kinds: cut.groups.iter().map(|(group, at)| (GroupId(*group), at.kind)).collect(),
        }
    }
}

pub(super) struct Plan {
    source: Source,
    pub(super) cluster: ClusterIdentity,
    placements: Placements,
    /// Those that this member gets.
    groups: BTreeSet<GroupId>,
}

impl Plan {
    fn needs_placements(&self) -> bool {
        let is_cut = self.source.label.as_ref().is_some_and(BackupLabel::is_cut);
        is_cut && self.cluster.members.len() > UNPLACED_MEMBERS
    }

    /// Takes the placements of a standby, whose members had other ids before their last cut.
    /// `founders` has those ids of the plan's members, in their order.
    pub(super) fn take_placements(
        &mut self,
        mut placements: Placements,
        founders: &[clocks::NodeId],
    ) -> Result<(), String> {
        let new_ids: BTreeMap<_, _> = founders.iter().zip(&self.cluster.ids).collect();
        for (group, members) in &mut placements {
            *members = members.iter().filter_map(|old| new_ids.get(old).map(|id| **id)).collect();
            if members.is_empty() {
                return Err(format!("no node of --takeover has Raft group {}", group.0));
            }
        }
        self.placements = placements;
        Ok(())
    }

    /// Leaves out the groups of other members. `core` has group 0.
    fn place(&mut self, core: &Arc<dyn Engine>) -> Result<(), StoreFailure> {
        let Plan { source, cluster, placements, groups } = self;
        let kinds = groups.iter().map(|group| (*group, source.kinds[group])).collect();
        let members = cluster.ids.iter().copied().collect();
        *placements = archive::placements(&cluster::Reader::open(core)?, &kinds, &members)?;
        groups.retain(|group| placements.get(group).is_none_or(|at| at.contains(&cluster.node)));
        Ok(())
    }
}

/// Restores all services from a file that is not encrypted.
///
/// # Errors
/// See [`Restoration`].
pub fn restore(
    file: &Path,
    config: &NodeConfig,
    services: &[Service],
    refounding: Refounding,
) -> Result<Refounded, String> {
    let restoration = Restoration { config, services, refounding, only: &[] };
    restoration.restore_file(&BackupFile::check(file, services)?, &mut |_| Ok(()))
}

impl Restoration<'_> {
    pub fn restore_file(
        &self,
        backup: &BackupFile,
        on_progress: OnProgress<'_>,
    ) -> Result<Refounded, String> {
        let description = backup.description();
        self.revision_after(backup.summary().revision)?;
        let snapshots = description.snapshots().filter(|part| !part.is_log());
        let mut plan = self.plan(Source {
            digest: backup.digest().to_owned(),
            feature_level: description.feature_level,
            label: description.label.clone(),
            kinds: snapshots.map(|snapshot| (snapshot.group, snapshot.kind)).collect(),
        })?;
        let directory = self.begin()?;
        let restored = engine_in(&directory.state()).and_then(|engine| {
            if plan.needs_placements() {
                let core: Arc<dyn Engine> = Arc::new(MemEngine::new());
                self.install(backup, &plan.source, &[CORE].into(), &core, on_progress)?;
                plan.place(&core).map_err(sentence)?;
            }
            self.install(backup, &plan.source, &plan.groups, &engine, on_progress)?;
            counted(self.refound(&plan, &engine)?, &engine)
        });
        end(directory, &plan, restored)
    }

    pub async fn restore_point(
        &self,
        archive: &Archive,
        point: &Point,
        on_progress: OnProgress<'_>,
    ) -> Result<Refounded, String> {
        let mut plan = self.plan(Source::of_point(archive.cluster(), point))?;
        let (directory, replay) =
            (self.begin()?, Replay { archive, point, services: self.services });
        let restoring = async {
            if plan.needs_placements() {
                let core: Arc<dyn Engine> = Arc::new(MemEngine::new());
                replay.run(&[CORE].into(), &core, on_progress, &mut |_| Ok(())).await?;
                plan.place(&core).map_err(sentence)?;
            }
            let (engine, mut refounded) = (engine_in(&directory.state())?, None);
            let mut refound =
                |engine: &_| self.refound(&plan, engine).map(|it| refounded = Some(it));
            replay.run(&plan.groups, &engine, on_progress, &mut refound).await?;
            counted(refounded.expect("a restore ends with it"), &engine)
        };
        let restored = restoring.await;
        end(directory, &plan, restored)
    }

    /// A standby places its groups in another way than a restore, so it gets other ids.
    pub(super) fn plan_promotion(&self, cluster: u64, last: &Point) -> Result<Plan, String> {
        let source = Source::of_point(cluster, last);
        self.plan(Source { digest: format!("promoted {}", source.digest), ..source })
    }

    fn plan(&self, source: Source) -> Result<Plan, String> {
        if source.feature_level > FEATURE_LEVEL {
            return Err(format!(
                "the backup needs feature level {}, and this version of quorate speaks up to \
                 {FEATURE_LEVEL}: restore it with a newer one",
                source.feature_level
            ));
        }
        // The same data with the same options gives the same ids; any difference gives others.
        let Refounding { bump_revision, mark_compacted } = self.refounding;
        let salt = format!("{} {bump_revision} {mark_compacted}", source.digest);
        let cluster =
            self.config.cluster.salted(&self.config.name, &(salt + &self.only.join(",")))?;
        let (unwanted, mut kinds) = (self.unwanted_kinds()?, source.kinds.clone());
        kinds.retain(|_, kind| !unwanted.contains(kind));
        Ok(Plan {
            source,
            cluster,
            placements: Placements::new(),
            groups: kinds.into_keys().collect(),
        })
    }

    fn unwanted_kinds(&self) -> Result<Vec<u8>, String> {
        let mut kinds: BTreeMap<&str, Vec<u8>> = [(crate::service::KEYS, Vec::new())].into();
        for service in self.services.iter().filter(|service| !service.kinds.is_empty()) {
            let leaderless = service.leaderless.iter().map(|state| state.place().code);
            let own = service.kinds.iter().map(|kind| kind.code()).chain(leaderless);
            kinds.insert(service.name, own.collect());
        }
        if let Some(unknown) = self.only.iter().find(|name| !kinds.contains_key(name.as_str())) {
            let known = kinds.into_keys().collect::<Vec<_>>().join(", ");
            return Err(format!("{unknown:?} is not a service; choose from {known}"));
        }
        kinds.retain(|name, _| !self.only.is_empty() && self.only.iter().all(|only| only != name));
        Ok(kinds.into_values().flatten().collect())
    }

    fn begin(&self) -> Result<DataDirectory, String> {
        DataDirectory::refuse_if_not_empty(&self.config.data_dir)?;
        let directory = DataDirectory::open(&self.config.data_dir)?;
        // Another restore may have ended before this one got the lock.
        DataDirectory::refuse_if_not_empty(&self.config.data_dir)?;
        directory.begin(Unfinished::Restore)?;
        if self.config.is_clone {
            directory.freeze()?;
        }
        Ok(directory)
    }

    /// Writes the snapshots of a backup into an empty engine, and replays its entries.
    fn install(
        &self,
        backup: &BackupFile,
        source: &Source,
        groups: &BTreeSet<GroupId>,
        engine: &Arc<dyn Engine>,
        on_progress: OnProgress<'_>,
    ) -> Result<(), String> {
        let mut progress = Progress { done: 0, total: backup.description().bytes };
        let (state, mut machine) = (leaderless(self.services), None);
        backup.chunks(|part, number, chunk, done| {
            progress.done += chunk.len() as u64;
            on_progress(progress).map_err(|error| error.to_string())?;
            if !groups.contains(&part.group) {
                return Ok(());
            }
            if let Some(state) = state.filter(|state| state.place().code == part.kind) {
                let written = engine.write(state.restored(number, chunk)?);
                let flushed = written.and_then(|()| if done { engine.flush() } else { Ok(()) });
                return flushed.map_err(|error| error.to_string());
            }
            if number == 0 {
                let kind = kind_of(self.services, source.kinds[&part.group])?;
                machine = Some(open_machine(engine, (part.group, kind))?);
            }
            let machine = machine.as_mut().expect("each part begins with its first chunk");
            take_chunk(machine, part, number, chunk, done)
        })?;
        let Some(label) = &source.label else { return Ok(()) };
        for group in groups {
            let Some(hash) = label.cut.get(&group.0) else { continue };
            if StateView::open(engine, *group).map_err(sentence)?.chain_hash() != *hash {
                return Err(format!("after replay, group {group} differs from the backup's cut"));
            }
        }
        let dated = state.map(|it| it.date_restored(&**engine, label.date_of(it.place().group)));
        dated.unwrap_or(Ok(())).map_err(sentence)
    }

    fn revision_after(&self, revision: i64) -> Result<i64, String> {
        let bumped = self.refounding.revision_after(revision);
        bumped.ok_or_else(|| {
            format!("bump-revision is too large: the backup's revision is {revision}")
        })
    }

    pub(super) fn refound(
        &self,
        plan: &Plan,
        engine: &Arc<dyn Engine>,
    ) -> Result<Refounded, String> {
        let Plan { source, cluster, placements, .. } = plan;
        let mut machine = open_machine(engine, (GroupId::KEYSPACE, keyspace::kind()))?;
        let revision = self.revision_after(Keyspace::of(&machine).revision())?;
        let old_secret = Keyspace::of(&machine).accounts().secret();
        let secret = token_secret(old_secret, &source.digest, cluster.id);
        keyspace::refound(&mut machine, self.refounding, secret).map_err(sentence)?;
        let (id, member, label) = (cluster.id, cluster.node, source.label.as_ref());
        let former_ports = advertised_ports(engine).map_err(sentence)?;
        let (missing, is_clone) = (&BTreeSet::new(), self.config.is_clone);
        let new = NewCluster { id, member, placements, missing, label, is_clone };
        let level = source.feature_level;
        let topics = refound_others(engine, self.services, &new, level, &founders(cluster))?;
        let (keys, label) = (0, label.cloned());
        Ok(Refounded { cluster: id, member, revision, keys, topics, label, former_ports })
    }
}

/// Brings groups of an archive to a cut.
struct Replay<'a> {
    archive: &'a Archive,
    point: &'a Point,
    services: &'a [Service],
}

type Refound<'a> = &'a mut dyn FnMut(&Arc<dyn Engine>) -> Result<(), String>;

impl Replay<'_> {
    async fn run(
        &self,
        groups: &BTreeSet<GroupId>,
        engine: &Arc<dyn Engine>,
        on_progress: OnProgress<'_>,
        refound: Refound<'_>,
    ) -> Result<(), String> {
        let leaderless = leaderless(self.services).map(|state| state.archiving());
        let restore = Restore {
            archive: self.archive,
            point: self.point,
            groups: groups.iter().map(|group| group.0).collect(),
            engine,
            kinds: &all_kinds(self.services),
            leaderless: leaderless.as_deref(),
            store_limits: StoreLimits { feature_level: FEATURE_LEVEL, ..StoreLimits::default() },
        };
        let mut refound = || refound(restore.engine).map_err(Error::Failed);
        restore.run(on_progress, &mut refound).await.map_err(|error| match error.is_damage() {
            true => format!(
                "{error}; try an earlier cut with --at, or, if the cluster still runs, the newest \
                 one after quorate archive repair"
            ),
            false => error.to_string(),
        })
    }
}

fn end(
    mut directory: DataDirectory,
    Plan { cluster, .. }: &Plan,
    restored: Result<Refounded, String>,
) -> Result<Refounded, String> {
    if restored.is_err() {
        directory.undo_restore();
        return restored;
    }
    directory.record(cluster.id, cluster.node, founders(cluster))?;
    directory.finish().and(restored)
}

fn take_chunk(
    machine: &mut StateMachine,
    part: &GroupSnapshot,
    number: u64,
    chunk: &[u8],
    done: bool,
) -> Result<(), String> {
    if part.is_log() {
        let run = entries::decode(Bytes::copy_from_slice(chunk), &mut machine.applied());
        return entries::replay(machine, run.map_err(|error| error.0)?).map_err(sentence);
    }
    match machine.write_snapshot_chunk(part.position, number, chunk, done).map_err(sentence)? {
        SnapshotWrite::Written | SnapshotWrite::Installed => Ok(()),
        SnapshotWrite::Refused(SnapshotRefusal::Damaged) => Err("the chunk is corrupt".to_owned()),
        SnapshotWrite::Refused(SnapshotRefusal::Foreign(why)) => Err(why.to_owned()),
        SnapshotWrite::Refused(_) => Err("the chunk is out of order".to_owned()),
    }
}

fn advertised_ports(engine: &Arc<dyn Engine>) -> Result<BTreeSet<u16>, StoreFailure> {
    let (core, mut addresses) = (cluster::Reader::open(engine)?, Vec::new());
    for member in core.members()? {
        addresses.extend(core.addresses(member.id)?.into_iter().map(|face| face.address));
        addresses.extend(member.peer_addresses.into_iter().chain(member.client_urls));
    }
    Ok(addresses.iter().filter_map(|address| address.rsplit_once(':')?.1.parse().ok()).collect())
}

fn counted(refounded: Refounded, engine: &Arc<dyn Engine>) -> Result<Refounded, String> {
    let all = Range::of(KeyRange::From(Bytes::from_static(&[0])));
    let reader = keyspace::Reader::open(engine, GroupId::KEYSPACE).map_err(sentence)?;
    let counted = reader.range(&Range { projection: Projection::CountOnly, ..all });
    let keys = counted.map_err(sentence)?.map_or(0, |reply| reply.count.unsigned_abs());
    Ok(Refounded { keys, ..refounded })
}

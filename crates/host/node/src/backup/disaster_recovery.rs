//! Disaster recovery: makes a new cluster from a backup, or from the directory of the last member
//! that survived.
//!
//! These are etcdutl's `snapshot restore` and etcd's `--force-new-cluster`. Both leave a data
//! directory with:
//!
//! - the state of all groups in the engine, without the old cluster's sessions and members;
//! - no log;
//! - an identity with a new cluster id, so that members of the old cluster are refused in every
//!   handshake.
//!
//! Members that are restored from the same file with the same options begin with the same state at
//! the same position.
//!
//! Invariant: a mark is in the directory while the operation runs, and no node starts while it
//! exists.
//!
//! Not here: reading a backup (`restoration`), and what a kind of group changes in its state for a
//! new cluster (`Machine::refound`, `backup_rules`).

use crate::BackupLabel;
use crate::backup::backup_rules::NewCluster;
use crate::config::ClusterIdentity;
use crate::metrics::meters::Meters;
use crate::runtime::buffer_sizes::BufferSizes;
use crate::service::{Service, backup_rules, fixed_groups, kind_of};
use crate::storage::data_directory::{DataDirectory, Unfinished, random_bytes};
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use crate::storage::log_disk::{LogDisk, OnCompletion, disk_sentence};
use crate::storage::lsm_engine::{EngineLimits, LsmEngine};
use clocks::{GroupId, NodeId, Term, WallTime};
use cluster::{FoundedGroup, Member};
use keyspace::command::TokenSecret;
use keyspace::range::Revision;
use keyspace::{Keyspace, Refounding};
use replica::{LogContents, check_whole_log};
use ring::hmac;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use store::{Engine, Kind, Parcel, StateMachine, StoreFailure, StoreLimits};

/// The result of a restore or of a forced new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refounded {
    /// Id of the new cluster.
    pub cluster: u64,
    /// This member's id in it.
    pub member: NodeId,
    pub revision: Revision,
    /// Number of live keys; zero if they were not counted.
    pub keys: u64,
    /// Number of topics.
    pub topics: usize,
    /// That of the backup, if it has one.
    pub label: Option<BackupLabel>,
    /// The ports that the members in the backup had advertised.
    pub former_ports: BTreeSet<u16>,
}

/// The first term of groups that begin with the state of an older cluster. Kafka's clients ignore
/// leaders of an earlier term than the last one that they have heard of. That can be a term of a
/// cluster that was restored from the same backup before, so only a clock gives a later one.
#[must_use]
pub fn first_inherited_term(now: WallTime) -> Term {
    const YEAR_2026_MS: u64 = 1_767_225_600_000;
    /// Elections are further apart.
    const TERM_MS: u64 = 2000;
    /// Kafka's leader epochs have 31 bits. A wrong clock must leave room for later terms.
    const LAST: u64 = 1 << 30;
    Term((now.0.saturating_sub(YEAR_2026_MS) / TERM_MS).clamp(1, LAST))
}

/// Makes the member that owns this directory the only one of a new cluster, with new ids. It keeps
/// its state and everything that its log holds. Writes that only the lost members had are lost. So
/// are groups of which this member has no copy: they go on empty, if `drops_missing_groups`.
///
/// Returns `None` if nothing was done: the member is alone already, or the option took effect at an
/// earlier start and has been set at every start since. An option that stays in the settings
/// therefore never splits a cluster that has grown meanwhile.
///
/// # Errors
/// One sentence: the directory or its log cannot be used, or groups are missing.
pub fn force_new_cluster(
    directory: &mut DataDirectory,
    services: &[Service],
    own_address: &str,
    drops_missing_groups: bool,
) -> Result<Option<Refounded>, String> {
    let interrupted = match directory.unfinished()? {
        None => false,
        Some(Unfinished::ForceNewCluster) => true,
        Some(_) => return directory.check_finished().map(|()| None),
    };
    let Some(old) = directory.identity().cloned() else {
        return Err(format!(
            "force-new-cluster needs the data directory of a node, and {} is new",
            directory.path().display()
        ));
    };
    if directory.was_forced() && !interrupted {
        tracing::warn!(
            "force-new-cluster has had its effect at an earlier start, and is ignored: it must not \
             stay in the settings; to force once more, start without it before"
        );
        return Ok(None);
    }
    let member = NodeId(u64::from_be_bytes(drawn()?).max(1));
    let cluster = u64::from_be_bytes(drawn()?).max(1);
    let known = vec![KnownMember { id: member, address: own_address.to_owned(), is_founder: true }];
    let (revision, topics) = {
        let engine = engine_in(&directory.state())?;
        // Everything that can fail comes before the mark, so that a member whose log cannot be read
        // stays unchanged. After an interruption the log may be gone already, and then counts as
        // empty.
        directory.check_log()?;
        let (logged, missing) = check_log(directory, &engine, services)?;
        let reader = keyspace::Reader::open(&engine, GroupId::KEYSPACE).map_err(sentence)?;
        let core = cluster::Reader::open(&engine).map_err(sentence)?;
        // The state shows every member that registered: a change of members flushes the state.
        let is_alone = old.founders().len() == 1
            && reader.membership().map_err(sentence)?.is_none()
            && core.members().map_err(sentence)?.len() <= 1
            && logged.members.iter().all(|member| *member == old.node);
        if is_alone && !interrupted {
            tracing::info!("force-new-cluster: this node is alone in its cluster already");
            // Other members may have joined by the next start with the same settings.
            directory.force_is_done()?;
            return Ok(None);
        }
        refuse_missing(directory, (&logged, &missing), (drops_missing_groups, interrupted))?;
        let level = core.feature_level().max(logged.feature_level);
        drop((reader, core));
        directory.begin(Unfinished::ForceNewCluster)?;
        take_up_log(directory, &engine, services, &missing)?;
        let mut machine = open_machine(&engine, (GroupId::KEYSPACE, keyspace::kind()))?;
        let secret = TokenSecret(drawn()?);
        keyspace::refound(&mut machine, Refounding::default(), secret).map_err(sentence)?;
        let (placements, missing) = (&BTreeMap::new(), &missing);
        let new =
            NewCluster { id: cluster, member, placements, missing, label: None, is_clone: false };
        let topics = refound_others(&engine, services, &new, level, &known)?;
        (Keyspace::of(&machine).revision(), topics)
    };
    directory.discard_log()?;
    directory.become_another(cluster, member, known)?;
    directory.force_is_done()?;
    directory.finish()?;
    let (label, former_ports) = (None, BTreeSet::new());
    let refounded = Refounded { cluster, member, revision, keys: 0, topics, label, former_ports };
    tell_forced(&old, &refounded);
    Ok(Some(refounded))
}

fn tell_forced(old: &DirectoryIdentity, Refounded { cluster, member, .. }: &Refounded) {
    let (old_cluster, old_member) = (old.cluster, old.node);
    tracing::warn!(
        "forced a new cluster {cluster:x} in place of {old_cluster:x}: node {member}, which was \
         {old_member}, is the only one in it; nodes of the old cluster are refused, and join the \
         new one with empty data directories"
    );
}

fn refuse_missing(
    directory: &DataDirectory,
    (logged, missing): (&LogContents, &BTreeSet<GroupId>),
    (drops_them, interrupted): (bool, bool),
) -> Result<(), String> {
    if logged.lacks_copy && !interrupted {
        return Err(without_keys(directory));
    }
    if missing.is_empty() || drops_them || interrupted {
        return Ok(());
    }
    let names: Vec<String> = missing.iter().map(ToString::to_string).collect();
    Err(format!(
        "no new cluster is made, and nothing was changed: this node has no replica of {}, which \
         hold topics or rows of tables; use a node that has them (`quorate shards` named them), \
         or add --drop-missing-groups to continue without what they hold",
        names.join(", ")
    ))
}

fn drawn<const N: usize>() -> Result<[u8; N], String> {
    random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))
}

/// The secret that signs tokens in the restored cluster. It cannot be derived without the old
/// secret. Members that are restored from the same file with the same options derive the same one.
pub(super) fn token_secret(old: &TokenSecret, digest: &str, cluster: u64) -> TokenSecret {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &old.0);
    let tag = hmac::sign(&key, format!("restored {digest} {cluster:016x}").as_bytes());
    TokenSecret(tag.as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

pub(super) fn engine_in(state: &Path) -> Result<Arc<dyn Engine>, String> {
    let limits = BufferSizes::within(memory::available_bytes()).engine(EngineLimits::default());
    Ok(Arc::new(LsmEngine::open(state, limits).map_err(|error| error.to_string())?))
}

pub(super) fn open_machine(
    engine: &Arc<dyn Engine>,
    (group, kind): (GroupId, Kind),
) -> Result<StateMachine, String> {
    StateMachine::open(Arc::clone(engine), group, kind, StoreLimits::default()).map_err(sentence)
}

/// Converts all groups but the keyspace for a new cluster with this id and these founders. Returns
/// the number of topics.
pub(super) fn refound_others(
    engine: &Arc<dyn Engine>,
    services: &[Service],
    new: &NewCluster<'_>,
    feature_level: u32,
    founders: &[KnownMember],
) -> Result<usize, String> {
    let core = cluster::Reader::open(engine).and_then(|core| Ok((core.groups()?, core.topics()?)));
    let (mut table, topics) = core.map_err(sentence)?;
    table.retain(|group, _| new.placements.get(group).is_none_or(|at| at.contains(&new.member)));
    let mut changes = BTreeMap::new();
    for (rules, groups) in backup_rules(services, &table) {
        changes.append(&mut rules.refounding(engine, &groups, new).map_err(sentence)?);
    }
    for (group, kind) in founded(engine, services)? {
        if !table.contains_key(&group) {
            continue;
        }
        let how = changes.remove(&group).unwrap_or_else(|| Parcel::new(()));
        open_machine(engine, (group, kind))?.refound(&how).map_err(sentence)?;
    }
    let founder = |founder: &KnownMember| {
        let peer_addresses = vec![founder.address.clone()];
        Member { id: founder.id, peer_addresses, ..Member::default() }
    };
    let founders: Vec<Member> = founders.iter().map(founder).collect();
    cluster::refound_placed(engine, feature_level, &founders, new.placements.clone())
        .map_err(sentence)?;
    Ok(topics.len())
}

/// The groups that were founded while the cluster ran.
fn founded(engine: &Arc<dyn Engine>, services: &[Service]) -> Result<Vec<(GroupId, Kind)>, String> {
    let groups = cluster::Reader::open(engine).and_then(|core| core.groups()).map_err(sentence)?;
    let with_kind = |group: FoundedGroup| Ok((group.id, kind_of(services, group.kind)?));
    let groups = groups.into_values().map(with_kind).collect::<Result<_, String>>();
    groups.map_err(|why| format!("this data directory cannot be used: {why}"))
}

/// All groups of the cluster. Those that were founded after the state was last flushed have no log
/// yet.
fn groups(engine: &Arc<dyn Engine>, services: &[Service]) -> Result<Vec<(GroupId, Kind)>, String> {
    Ok([fixed_groups(), founded(engine, services)?].concat())
}

/// Checks that the log's entries beyond the state can be applied, and summarizes them. It lacks a
/// copy if that is true of the members or keys. Also returns the other groups of which this member
/// has no copy.
fn check_log(
    directory: &DataDirectory,
    engine: &Arc<dyn Engine>,
    services: &[Service],
) -> Result<(LogContents, BTreeSet<GroupId>), String> {
    let (mut contents, mut missing) = (LogContents::default(), BTreeSet::new());
    let founded = founded(engine, services)?;
    let Some(mut disk) = open_log(directory)? else {
        for (group, kind) in founded {
            if open_machine(engine, (group, kind))?.applied().index == 0 {
                missing.insert(group);
            }
        }
        return Ok((contents, missing));
    };
    let founded: BTreeSet<GroupId> = founded.into_iter().map(|(group, _)| group).collect();
    let members = cluster::Reader::open(engine).and_then(|core| core.members());
    let (has_members, mut has_core) = (!members.map_err(sentence)?.is_empty(), false);
    for (group, kind) in groups(engine, services)? {
        let applied = open_machine(engine, (group, Arc::clone(&kind)))?.applied();
        let found = check_whole_log((group, &kind), &mut disk, applied).map_err(|why| {
            format!(
                "no new cluster is made of {}, and nothing was changed, because of its log: {why}; \
                 if a start without --force-new-cluster continues with what comes before that, try \
                 again afterwards, and otherwise restore a backup",
                directory.path().display()
            )
        })?;
        contents.was_damaged |= found.was_damaged;
        contents.feature_level = contents.feature_level.max(found.feature_level);
        contents.members.extend(found.members);
        let is_fixed = !founded.contains(&group);
        has_core |= group == GroupId::CONSISTENT_CORE && !found.lacks_copy;
        // A new cluster that has not started yet has no log either, but members.
        contents.lacks_copy |= found.lacks_copy && is_fixed && (has_core || !has_members);
        if found.lacks_copy && !is_fixed {
            missing.insert(group);
        }
    }
    if contents.was_damaged {
        tracing::warn!(
            "force-new-cluster: the log was corrupt at an earlier start; what this node had \
             acknowledged and lost then is not in the new cluster"
        );
    }
    Ok((contents, missing))
}

fn without_keys(directory: &DataDirectory) -> String {
    format!(
        "no new cluster is made of {}, and nothing was changed: this node has not copied the \
         cluster's nodes and keys yet; start another survivor with --force-new-cluster, or \
         restore a backup",
        directory.path().display()
    )
}

/// Brings the state of all groups to the end of the log. Missing groups become empty.
fn take_up_log(
    directory: &DataDirectory,
    engine: &Arc<dyn Engine>,
    services: &[Service],
    missing: &BTreeSet<GroupId>,
) -> Result<(), String> {
    for (group, kind) in groups(engine, services)? {
        let mut machine = open_machine(engine, (group, kind))?;
        if missing.contains(&group) {
            machine.clear().map_err(sentence)?;
        } else {
            apply_log(directory, group, &mut machine)?;
        }
    }
    Ok(())
}

/// Applies the log's entries beyond the state.
fn apply_log(
    directory: &DataDirectory,
    group: GroupId,
    machine: &mut StateMachine,
) -> Result<(), String> {
    let Some(mut disk) = open_log(directory)? else { return Ok(()) };
    replica::apply_whole_log(group, &mut disk, machine)
}

/// Opens the log; `None` if it was discarded already.
fn open_log(directory: &DataDirectory) -> Result<Option<LogDisk>, String> {
    if !directory.log().exists() {
        return Ok(None);
    }
    let ignored: OnCompletion = Arc::new(|_| {});
    let meters = Arc::new(Meters::default());
    let sync = crate::SyncForm::Real;
    let disk = LogDisk::open(&directory.log(), sync, &meters, &ignored);
    disk.map(Some).map_err(|error| format!("cannot read the log: {}", disk_sentence(&error)))
}

pub(super) fn founders(cluster: &ClusterIdentity) -> Vec<KnownMember> {
    let founders = cluster.founders().into_iter();
    founders.map(|(id, address)| KnownMember { id, address, is_founder: true }).collect()
}

pub(super) fn sentence(failure: StoreFailure) -> String {
    failure.to_string()
}

#[cfg(test)]
mod tests;

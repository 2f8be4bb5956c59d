//! Service: what a part of the product, such as topics or tables, declares to the node.
//!
//! The binary lists its services. A kind of group that one of them declares runs, is in backups,
//! and survives `restore` and `--force-new-cluster`. Only the groups that every cluster has are
//! named here.

use crate::backup::backup_rules::BackupRules;
use crate::runtime::supervisor::NODE;
use crate::service_repair::Repairer;
use crate::{Accounting, ConsolePart, Face, LeaderlessState, NodeHandle};
use bytes::Bytes;
use clocks::GroupId;
use cluster::{FoundedGroup, GroupTable};
use diagnosis::HeldSnapshot;
use std::sync::Arc;
use store::Kind;
use tasks::Pending;

/// Appends metrics as Prometheus text.
pub type Metrics = Box<dyn Fn(&NodeHandle, &mut String) + Send + Sync>;

/// Tells the oldest snapshot whose versions this member has the groups keep.
type Holder = Box<dyn Fn(&NodeHandle) -> Option<HeldSnapshot> + Send + Sync>;

type OnCall = Box<dyn Fn(Bytes) -> Pending<Option<Bytes>> + Send + Sync>;

/// One service, for one node.
#[derive(Default)]
pub struct Service {
    /// In reports such as `quorate status`.
    pub name: &'static str,
    /// What its groups hold, in the word of `quorate shards`.
    pub holds: &'static str,
    /// The kinds of its groups, which are founded while a cluster runs.
    pub kinds: Vec<Kind>,
    /// The number of the kind whose first group has a non-voting copy on every node.
    pub copied_kind: Option<u8>,
    pub faces: Vec<Arc<dyn Face>>,
    /// When its groups agree for a backup, and what a restore changes in them.
    pub backup: Option<Box<dyn BackupRules>>,
    /// Makes its groups agree after `quorate revive`.
    pub repair: Option<Repairer>,
    /// How its storage is measured. Without this it can have no budget.
    pub accounting: Option<Accounting>,
    /// Whether its data does not count towards the budget `state`.
    pub is_outside_quota: bool,
    /// What it keeps beside its groups.
    pub leaderless: Option<Arc<dyn LeaderlessState>>,
    pub metrics: Option<Metrics>,
    pub held_snapshot: Option<Holder>,
    /// The replication slots that this member reports.
    pub replication_slots: Option<Box<dyn Fn() -> Vec<diagnosis::SlotReport> + Send + Sync>>,
    /// Finds the group of a database, if the service has several. `None` stands for the first one.
    pub home_of: Option<HomeOf>,
    pub console: ConsolePart,
    /// Answers [`NodeHandle::call_service`], and must hold no handle. All calls share one thread,
    /// so long work belongs in `spawn_blocking`.
    pub on_call: Option<OnCall>,
}

impl Service {
    /// A service without kinds, faces or rules.
    #[must_use]
    pub fn named(name: &'static str) -> Service {
        Service { name, holds: name, ..Service::default() }
    }

    /// Serves the keyspace, which every node has, through this face.
    #[must_use]
    pub fn of_keys(face: impl Face + 'static) -> Service {
        Service { faces: vec![Arc::new(face)], ..Service::named(KEYS) }
    }

    pub(crate) fn has_kind(&self, code: u8) -> bool {
        self.kinds.iter().any(|kind| kind.code() == code)
    }
}

/// See [`Service::home_of`].
pub type HomeOf = Box<
    dyn Fn(NodeHandle, String) -> tasks::Pending<Result<Option<GroupId>, String>> + Send + Sync,
>;

pub(crate) const KEYS: &str = "keys";
/// Stands in place of a service for the consistent core.
const CLUSTER: &str = "cluster";

/// The groups that every cluster has.
pub(crate) fn fixed_groups() -> Vec<(GroupId, Kind)> {
    vec![(GroupId::CONSISTENT_CORE, cluster::kind()), (GroupId::KEYSPACE, keyspace::kind())]
}

/// The kinds whose groups are founded while a cluster runs.
pub(crate) fn founded_kinds(services: &[Service]) -> Vec<Kind> {
    services.iter().flat_map(|service| &service.kinds).cloned().collect()
}

/// The kinds of all groups.
#[must_use]
pub fn all_kinds(services: &[Service]) -> Vec<Kind> {
    fixed_groups().into_iter().map(|(_, kind)| kind).chain(founded_kinds(services)).collect()
}

/// The numbers of the kinds that backups leave out.
pub(crate) fn left_out_kinds(services: &[Service]) -> Vec<u8> {
    let is_left_out = |one: &&Service| one.backup.as_ref().is_some_and(|rules| rules.is_left_out());
    services.iter().filter(is_left_out).flat_map(|one| &one.kinds).map(|kind| kind.code()).collect()
}

/// The kind with this number.
///
/// # Errors
/// A part of a sentence: this build does not have the kind.
pub(crate) fn kind_of(services: &[Service], code: u8) -> Result<Kind, String> {
    all_kinds(services).into_iter().find(|kind| kind.code() == code).ok_or_else(|| {
        format!("it has a group of kind {code}, which needs a newer version of quorate")
    })
}

/// The name of the service whose groups are of the kind with this number.
pub(crate) fn service_of_kind(services: &[Service], code: u8) -> &'static str {
    match services.iter().find(|service| service.has_kind(code)) {
        Some(service) => service.name,
        None if code == keyspace::kind().code() => KEYS,
        None => CLUSTER,
    }
}

impl NodeHandle {
    /// The names under which appliers and background tasks run.
    pub(crate) fn service_names(&self) -> Vec<&'static str> {
        self.shared.services.iter().map(|service| service.name).chain([CLUSTER, NODE]).collect()
    }

    /// What a group keeps, in a word for operators. `founded` is its record, if it has one.
    #[must_use]
    pub fn contents_of(&self, group: GroupId, founded: Option<&FoundedGroup>) -> &'static str {
        match founded {
            Some(founded) => self.owner_of(founded).map_or("other", |service| service.holds),
            None if group == GroupId::KEYSPACE => KEYS,
            None => CLUSTER,
        }
    }

    /// The name of the service that a group belongs to.
    #[must_use]
    pub fn service_of(&self, group: GroupId, founded: Option<&FoundedGroup>) -> &'static str {
        let owner = founded.and_then(|founded| self.owner_of(founded));
        owner.map_or_else(|| self.contents_of(group, founded), |service| service.name)
    }

    /// Whether this node leads the first group of the service with this name, or the keyspace for
    /// `keys`. `None` if it has no such service. The error says why it does not lead.
    #[must_use]
    pub fn leads_first_group(&self, name: &str) -> Option<Result<(), String>> {
        let first = if name == KEYS {
            Ok(Some(GroupId::KEYSPACE))
        } else {
            let service = self.shared.services.iter().find(|service| service.name == name)?;
            let kind = service.kinds.first()?.code();
            let groups = self.cluster().and_then(|core| core.groups());
            groups.map(|all| all.into_values().find(|one| one.kind == kind).map(|one| one.id))
        };
        Some(match first {
            Ok(Some(group)) if self.led_term(group).is_some() => Ok(()),
            Ok(Some(group)) => Err(format!("this node does not lead {name} (group {})", group.0)),
            Ok(None) => Err(format!("no client has used {name} yet")),
            Err(failure) => Err(failure.to_string()),
        })
    }

    /// The same for the group that has one database of the service.
    pub async fn leads_home(&self, name: &str, database: String) -> Option<Result<(), String>> {
        let service = self.shared.services.iter().find(|service| service.name == name);
        let Some(home_of) = service.and_then(|service| service.home_of.as_ref()) else {
            return self.leads_first_group(name);
        };
        match home_of(self.clone(), database).await {
            Ok(Some(group)) if self.led_term(group).is_some() => Some(Ok(())),
            Ok(Some(group)) => {
                Some(Err(format!("this node does not lead {name} (group {})", group.0)))
            }
            Ok(None) => self.leads_first_group(name),
            Err(why) => Some(Err(why)),
        }
    }

    fn owner_of(&self, group: &FoundedGroup) -> Option<&Service> {
        self.shared.services.iter().find(|service| service.has_kind(group.kind))
    }
}

/// The backup rules of each service that has some, with its groups.
pub(crate) fn backup_rules<'a>(
    services: &'a [Service],
    founded: &GroupTable,
) -> Vec<(&'a dyn BackupRules, Vec<GroupId>)> {
    let with_groups = |service: &'a Service| {
        let own = founded.values().filter(|group| service.has_kind(group.kind));
        Some((service.backup.as_deref()?, own.map(|group| group.id).collect()))
    };
    services.iter().filter_map(with_groups).collect()
}

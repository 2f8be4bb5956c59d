//! Topics in backups and restores. The first group has the offsets of consumers, which refer to the
//! records of all groups. A backup must not know the new place of a moved partition from the list
//! of topics and lack the records there.

use clocks::GroupId;
use node::{Agreement, BackupRules, NewCluster, Turn};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, Parcel, StoreFailure};

pub(crate) struct TopicRules;

impl BackupRules for TopicRules {
    fn begin(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
    ) -> Result<Agreement, StoreFailure> {
        let (arrived, engine) = (arrived(engine)?, Arc::clone(engine));
        Ok(Agreement {
            early: groups.first().copied().into_iter().collect(),
            turn: Turn::Second,
            check: Box::new(move |_| Ok(listed(&engine)?.is_subset(&arrived))),
        })
    }

    fn refounding(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
        new: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure> {
        let topics = cluster::Reader::open(engine)?.topics()?;
        let of_group = |group: &GroupId| {
            let places = topics.iter().flat_map(|topic| &topic.partitions);
            // What a partition that has moved lacks in its new group, the end of the move brings.
            let own = places.filter(|place| place.group == *group && place.epochs_before == 0);
            let partitions = own.map(|place| place.id).collect();
            (*group, Parcel::new(topics::Refounding { cluster: new.id, partitions }))
        };
        Ok(groups.iter().map(of_group).collect())
    }
}

/// The ids of the partitions that clients find in a group that they have moved to.
fn listed(engine: &Arc<dyn Engine>) -> Result<BTreeSet<u64>, StoreFailure> {
    Ok(places(engine)?.into_iter().map(|place| place.id).collect())
}

/// Those of them whose records this member has there.
fn arrived(engine: &Arc<dyn Engine>) -> Result<BTreeSet<u64>, StoreFailure> {
    let mut arrived = BTreeSet::new();
    for place in places(engine)? {
        if topics::Reader::open(engine, place.group)?.is_whole(place.id)? {
            arrived.insert(place.id);
        }
    }
    Ok(arrived)
}

fn places(engine: &Arc<dyn Engine>) -> Result<Vec<cluster::PartitionPlace>, StoreFailure> {
    let topics = cluster::Reader::open(engine)?.topics()?;
    let places = topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(places.filter(|place| place.epochs_before > 0).collect())
}

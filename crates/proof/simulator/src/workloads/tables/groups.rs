//! The rows of all groups, as one member has them, for the judge of tables.

use crate::client::State;
use clocks::GroupId;
use sql_rows::{Place, Reader, Timestamp};
use sql_transactions::Routes;

/// Snapshots of all groups.
pub(crate) struct TableGroups {
    /// The first group is the first one.
    readers: Vec<(GroupId, Reader)>,
    routes: Routes,
}

impl TableGroups {
    /// `None`: the cluster has no tables.
    pub(crate) fn open(state: &State) -> Option<TableGroups> {
        let core = cluster::Reader::open(&state.0).expect("memory does not fail");
        let groups = core.groups().expect("memory does not fail");
        let first = groups.values().find(|group| group.kind == sql_rows::CODE)?.id;
        let open = |group| Reader::open(&state.0, group).expect("memory does not fail");
        let reader = open(first);
        let others = reader.groups().to_vec();
        let mut readers = vec![(first, reader)];
        readers.extend(others.into_iter().map(|group| (group, open(group))));
        let table = |reader: &Reader| reader.shards().expect("memory does not fail");
        let tables: Vec<_> =
            readers.iter().map(|(group, reader)| (*group, table(reader))).collect();
        Some(TableGroups { routes: Routes::new(&tables), readers })
    }

    pub(crate) fn routes(&self) -> &Routes {
        &self.routes
    }

    pub(crate) fn readers(&self) -> &[(GroupId, Reader)] {
        &self.readers
    }

    /// The last commit of the group that is ahead.
    pub(crate) fn clock(&self) -> Timestamp {
        let clocks = self.readers.iter().map(|(_, reader)| reader.clock());
        clocks.max().unwrap_or_default()
    }

    pub(crate) fn reader(&self, group: GroupId) -> Option<&Reader> {
        self.readers.iter().find(|(id, _)| *id == group).map(|(_, reader)| reader)
    }

    /// Whether no stage, transaction over several groups or move of rows is left unfinished.
    pub(crate) fn are_settled(&self) -> bool {
        self.readers.iter().all(|(_, reader)| {
            let held = reader.held().expect("memory does not fail");
            let untold = reader.committed().expect("memory does not fail");
            let shards = reader.shards().expect("memory does not fail");
            let has_arrived =
                |place: &Place| !matches!(place, Place::Away { has_arrived: false, .. });
            let all_arrived = shards.iter().all(|shard| has_arrived(&shard.place));
            let stages = reader.stages().expect("memory does not fail");
            stages.is_empty() && held.is_empty() && untold.is_empty() && all_arrived
        })
    }
}

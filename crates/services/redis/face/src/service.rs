//! Declares Redis' keys to the node.

use crate::administration::maxmemory::DATABASE_ACCOUNTING;
use crate::available::AvailableDatabases;
use crate::console::CONSOLE;
use crate::front_end::RedisFace;
use crate::peer_calls;
use crate::sentinel::SentinelFace;
use clocks::GroupId;
use node::{
    Agreement, BackupRules, NewCluster, Protocol, Service, Turn, agreed_date, monotonic_now,
    processor_time,
};
use redis_commands::Clocks;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Decider, Engine, Parcel, StoreFailure};
use structures::{RestoredClock, RestoredFrom};

pub(crate) const SERVICE: &str = "redis";

/// The protocols of its faces.
pub const PROTOCOLS: &[Protocol] = &[
    Protocol { name: "redis", usual_port: 6379 },
    Protocol { name: "sentinel", usual_port: 26379 },
    Protocol { name: redis_slot_tasks::FACE, usual_port: 7000 },
];

/// Redis' keys, served through its protocol and that of Sentinel.
#[must_use]
pub fn service() -> Service {
    service_with(AvailableDatabases::default())
}

/// The same, with available databases that other services use too.
#[must_use]
pub fn service_with(AvailableDatabases(available): AvailableDatabases) -> Service {
    let face = RedisFace::new(Arc::clone(&available));
    let sentinel = SentinelFace::new(Arc::clone(&available));
    let called = Arc::downgrade(&face.shared);
    Service {
        holds: "structures",
        kinds: vec![structures::kind(decider)],
        copied_kind: Some(structures::CODE),
        faces: vec![Arc::new(face), Arc::new(sentinel)],
        backup: Some(Box::new(DatabaseRules)),
        leaderless: Some(Arc::clone(&available) as _),
        metrics: Some(Box::new(move |node, text| available.render(node, text))),
        console: CONSOLE,
        accounting: Some(DATABASE_ACCOUNTING),
        on_call: Some(Box::new(move |call| {
            let shared = called.upgrade();
            Box::pin(async move { peer_calls::on_call(shared?, call).await })
        })),
        ..Service::named(SERVICE)
    }
}

fn decider() -> Box<dyn Decider> {
    let clocks = Clocks { monotonic: monotonic_now, processor: processor_time };
    RestoredClock::before(redis_commands::decider_with_clocks(clocks), agreed_date, |_, _| {
        Ok(Vec::new())
    })
}

/// The group of the databases refers to no other one.
struct DatabaseRules;

impl BackupRules for DatabaseRules {
    fn begin(&self, _: &Arc<dyn Engine>, _: &[GroupId]) -> Result<Agreement, StoreFailure> {
        Ok(Agreement { early: Vec::new(), turn: Turn::Second, check: Box::new(|_| Ok(true)) })
    }

    fn refounding(
        &self,
        _: &Arc<dyn Engine>,
        groups: &[GroupId],
        new: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure> {
        Ok(restored_dates(groups, new))
    }
}

/// Tells each group with Redis' keys the date of its state in the backup.
pub(crate) fn restored_dates(
    groups: &[GroupId],
    new: &NewCluster<'_>,
) -> BTreeMap<GroupId, Parcel> {
    let Some(label) = new.label.filter(|_| !new.is_clone) else { return BTreeMap::new() };
    groups.iter().map(|group| (*group, Parcel::new(RestoredFrom(label.date_of(*group))))).collect()
}

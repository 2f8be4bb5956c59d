//! Round Trips: counts how many a request waits for, one after the other, for the cost table.
//!
//! In this world only the network takes time, and always the same. So a request's latency is its
//! number of round trips, to which its reads at other members are added (`remote_copies`). All
//! nodes send each request in turn, so none has the locks of a table for itself.
//!
//! Not here: the faces. Each request makes the calls of its face to the layers below.

mod keys;
mod objects;
mod tables;
mod topics;
mod workflows;

use crate::cluster::network::{NetworkKind, Slot};
use crate::cluster::world::{Phase, World};
use crate::feature::Feature;
use crate::run::Options;
use crate::swarm::Swarm;
use clocks::GroupId;
use determinism::{Chance, MILLISECOND, SECOND, Seed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tasks::{Pending, SharedHost};

impl Feature {
    /// Nothing but the network takes time. No seed draws it.
    pub(crate) const COUNTED_TRIPS: Feature = Feature::new(195, "CountedTrips", 0).late();
}

/// What gives nodes their non-voting copies.
const COPIES: &[Feature] = &[Feature::COPIES];
const NODES: usize = 5;
/// Nanoseconds of a round trip.
const TRIP: u64 = 10 * MILLISECOND;
/// The first samples open sessions, fetch blocks of numbers and recall delegations.
const WARM_UP_SAMPLES: usize = 2;
/// After those, a count stands once it comes twice in a row, within so many samples. A node's own
/// work can get in the way of one.
const SAMPLES_MAX: usize = 14;
/// Groups are in place once no leader and no voter has changed for so many nanoseconds.
const CALM: u64 = 3 * SECOND;
/// No step takes more nanoseconds.
const TIMEOUT: u64 = 60 * SECOND;

/// Each with the feature that brings its kinds of groups.
const SERVICES: [(Option<Feature>, Service); 7] = [
    (Some(Feature::SQL), tables::count),
    (Some(Feature::STRUCTURES), keys::count_redis),
    (Some(Feature::SLOTS), keys::count_slots),
    (None, keys::count_etcd),
    (Some(Feature::TOPICS), topics::count),
    (Some(Feature::FILES), objects::count),
    (Some(Feature::WORKFLOWS), workflows::count),
];

type Service = fn(&mut Cluster);

/// What a node is to the group that serves a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// It leads.
    Leader,
    /// It votes.
    Follower,
    /// It has a copy, but no vote.
    NonVoter,
    /// It reads at other members.
    NoCopy,
}

/// The counts of one request.
#[derive(Clone, Debug)]
pub struct RoundTrips {
    /// A name without spaces.
    pub request: String,
    /// At the worst node in each of [`Place::ALL`]; `None` if there is no such node.
    pub counts: [Option<u64>; Place::ALL.len()],
}

/// A calm cluster without clients of its own.
struct Cluster {
    world: World,
    /// Requests are sent only at such nodes.
    only: Option<Place>,
    counted: Vec<RoundTrips>,
}

impl Place {
    /// In the order of [`RoundTrips::counts`].
    pub const ALL: [Place; 4] = [Place::Leader, Place::Follower, Place::NonVoter, Place::NoCopy];

    /// For the column of a table.
    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Place::Leader => "leader",
            Place::Follower => "follower",
            Place::NonVoter => "non-voter",
            Place::NoCopy => "no-copy",
        }
    }
}

/// One count for each service, which has a cluster of its own. Each run has the same result. A
/// count panics if a request fails, or a check of the simulator does.
pub fn round_trip_counts() -> impl Iterator<Item = impl FnOnce() -> Vec<RoundTrips> + Send> {
    SERVICES.into_iter().map(|(feature, service)| move || count_service(feature, service))
}

fn count_service(feature: Option<Feature>, count: Service) -> Vec<RoundTrips> {
    let mut cluster = Cluster::start(feature, COPIES);
    count(&mut cluster);
    let has_copies = |one: &RoundTrips| one.counts[Place::NonVoter as usize].is_some();
    if cluster.counted.iter().any(has_copies) {
        let mut bare = Cluster { only: Some(Place::NoCopy), ..Cluster::start(feature, &[]) };
        count(&mut bare);
        for (one, bare) in cluster.counted.iter_mut().zip(bare.counted) {
            one.counts[Place::NoCopy as usize] = bare.counts[Place::NoCopy as usize];
        }
    }
    cluster.counted
}

/// The sizes of production, and no delay but that of the network.
fn calm_swarm() -> Swarm {
    let mut swarm = Swarm::draw(Seed(0));
    swarm.nodes = NODES;
    swarm.faults.clear();
    swarm.features = [Feature::COUNTED_TRIPS, Feature::DIRECT_WRITES].into();
    let Swarm { network, disk, timing, sizes, scheduling, clients, .. } = &mut swarm;
    (network.kind, network.capacity) = (NetworkKind::Stream, 1 << 14);
    (network.min_delay, network.mean_jitter) = (TRIP / 2, 1);
    (disk.mean_latency, disk.stall) = (1, Chance(0));
    (scheduling.mean_delay, scheduling.stall) = (1, Chance(0));
    // Heartbeats take most of a run's time.
    (timing.heartbeat_interval, timing.lease) = (500 * MILLISECOND, 900 * MILLISECOND);
    timing.election_timeout = 1_200 * MILLISECOND;
    (timing.drift_ppm, timing.rate_error_max) = (200, 0);
    (sizes.append_entries, sizes.inflight_messages) = (1 << 10, 1 << 8);
    (sizes.waiting_requests, sizes.sessions_max) = (1 << 10, 1 << 10);
    (sizes.append_bytes, sizes.snapshot_chunk_bytes) = (1 << 20, 1 << 20);
    (sizes.log_batch_bytes, sizes.segment_bytes) = (1 << 20, 4 << 20);
    (sizes.cache_bytes, sizes.unapplied_bytes) = (4 << 20, 16 << 20);
    (clients.clients_per_node, clients.timeout) = (0, TIMEOUT);
    swarm
}

impl Cluster {
    fn start(service: Option<Feature>, features: &[Feature]) -> Cluster {
        let mut swarm = calm_swarm();
        swarm.features.extend(features);
        // These need the tasks that their workloads begin with each process.
        swarm.features.extend(service.filter(|one| [Feature::SQL, Feature::SLOTS].contains(one)));
        let mut options = Options::default();
        options.plan.safety = 1_000 * TIMEOUT;
        let mut world = World::new(Seed(0), swarm, &options);
        let kinds = crate::workloads::kinds(&service.into_iter().collect(), None);
        for node in &mut world.nodes {
            node.config.kinds.clone_from(&kinds);
            node.config.limits.placement_timeout = Duration::from_nanos(CALM / 3);
        }
        // In this phase the workloads' clients rest, and no message is lost.
        world.phase = Phase::Settle;
        let mut cluster = Cluster { world, only: None, counted: Vec::new() };
        cluster.pass(2 * SECOND);
        cluster
    }

    fn host(&mut self, slot: Slot) -> SharedHost {
        self.world.process(slot).tasks.host()
    }

    fn pass(&mut self, nanos: u64) {
        let end = self.world.heap.now().after(nanos);
        self.world.after(nanos, |_| {});
        self.world.go_until(end);
        assert!(self.world.violation.is_none(), "{:?}", self.world.violation);
    }

    /// Runs a task at a node, to its end.
    fn run<T: Send + 'static>(
        &mut self,
        slot: Slot,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let result = Arc::new(Mutex::new(None));
        let (told, give_up) = (Arc::clone(&result), self.world.heap.now().after(TIMEOUT));
        let task = async move {
            let output = task.await;
            *told.lock().unwrap_or_else(PoisonError::into_inner) = Some(output);
        };
        self.world.begin_background(slot, Box::pin(task));
        loop {
            if let Some(output) = result.lock().unwrap_or_else(PoisonError::into_inner).take() {
                return output;
            }
            assert!(self.world.violation.is_none(), "{:?}", self.world.violation);
            assert!(self.world.heap.now() < give_up, "a request at node {slot} does not end");
            self.world.step();
        }
    }

    fn place(&mut self, slot: Slot, group: GroupId) -> Place {
        let id = self.world.nodes[slot].id;
        let process = self.world.process(slot);
        let status = process.log.status();
        let mut groups = status.groups.iter();
        if process.tasks.led.contains_key(&group) {
            Place::Leader
        } else if process.copies.lacks(group) {
            Place::NoCopy
        } else if groups.any(|one| one.group == group && one.membership.is_voter(id)) {
            Place::Follower
        } else {
            Place::NonVoter
        }
    }

    /// Waits until all groups have their members and leaders for good.
    fn await_placement(&mut self) {
        let give_up = self.world.heap.now().after(TIMEOUT);
        let (mut known, mut since) = (Vec::new(), self.world.heap.now());
        while self.world.heap.now() < since.after(CALM) {
            assert!(self.world.heap.now() < give_up, "the groups keep moving");
            self.pass(SECOND / 4);
            let groups = self.world.groups.clone().into_iter();
            let all = groups.flat_map(|group| (0..NODES).map(move |slot| (slot, group)));
            let places: Vec<Place> = all.map(|(slot, group)| self.place(slot, group)).collect();
            if places != known {
                (known, since) = (places, self.world.heap.now());
            }
        }
    }

    /// Counts a request at all nodes. `begin` makes it, and may first prepare the cluster for it.
    fn count(
        &mut self,
        request: &str,
        group: GroupId,
        begin: impl FnMut(&mut Cluster, Slot) -> Pending<()>,
    ) {
        let is_meant = |slot: &Slot| self.only.is_none_or(|only| self.place(*slot, group) == only);
        let slots: Vec<Slot> = (0..NODES).filter(is_meant).collect();
        self.count_at(&slots, request, group, begin);
    }

    fn count_at(
        &mut self,
        slots: &[Slot],
        request: &str,
        group: GroupId,
        mut begin: impl FnMut(&mut Cluster, Slot) -> Pending<()>,
    ) {
        let places: Vec<Place> = slots.iter().map(|slot| self.place(*slot, group)).collect();
        let mut samples: [Vec<u64>; NODES] = Default::default();
        let repeated = |all: &[u64]| {
            let mut pairs = all.array_windows().skip(WARM_UP_SAMPLES);
            pairs.find_map(|[first, second]| (first == second).then_some(*first))
        };
        while slots.iter().any(|slot| repeated(&samples[*slot]).is_none()) {
            for &slot in slots {
                assert!(samples[slot].len() < SAMPLES_MAX, "{request} keeps varying: {samples:?}");
                let task = begin(self, slot);
                samples[slot].push(self.trips_of(slot, task));
            }
        }
        let mut counts = [None; Place::ALL.len()];
        for (&slot, place) in slots.iter().zip(places) {
            assert_eq!(self.place(slot, group), place, "the group has moved during {request}");
            let worst = &mut counts[place as usize];
            *worst = repeated(&samples[slot]).max(*worst);
        }
        self.counted.push(RoundTrips { request: request.to_owned(), counts });
    }

    fn trips_of(&mut self, slot: Slot, task: Pending<()>) -> u64 {
        // What the last request has left to do is over by then.
        self.pass(2 * TRIP);
        let (began, rounds) = (self.world.heap.now(), self.world.process(slot).copies.rounds());
        self.run(slot, task);
        let latency = self.world.heap.now().0 - began.0;
        (latency + TRIP / 4) / TRIP + self.world.process(slot).copies.rounds() - rounds
    }
}

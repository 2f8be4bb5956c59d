//! The simulated object store. Members reach it with delays, failures and outages. An operation
//! that fails may take effect, also after its caller has heard of the failure or has died.

use super::{judge, profile};
use crate::cluster::network::Slot;
use crate::cluster::task_host::world_link::{Responder, WorldLink};
use crate::cluster::world::{Phase, World};
use crate::mark::Mark;
use archive::{Archive, Creation, Error, MemoryStore, ObjectStore};
use bytes::Bytes;
use determinism::{Chance, Instant, SECOND};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tasks::Pending;

/// Mean nanoseconds of an outage.
const OUTAGE: u64 = 3 * SECOND;
/// Mean nanoseconds by which the effect of a failed operation is late, if it is.
const LATE_EFFECT: u64 = SECOND;

#[derive(Default)]
struct Site {
    objects: MemoryStore,
    outage_until: Instant,
    /// The machine that the outage concerns; `None` for all.
    outage_of: Option<Slot>,
}

pub(super) fn objects(world: &mut World) -> MemoryStore {
    world.workloads.of::<Site>().objects.clone()
}

/// The cluster's archive as checkers read it, without delays or failures.
pub(super) fn direct_archive(world: &mut World) -> Archive {
    Archive::new(Arc::new(objects(world)), profile(world).keys.clone(), world.cluster)
}

/// The result of work on [`direct_archive`].
pub(super) fn at_once<T>(work: impl Future<Output = T>) -> T {
    match std::pin::pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("memory answers at once"),
    }
}

pub(super) fn plan_outage(world: &mut World) {
    let Some(mean) = profile(world).outage_interval else { return };
    let delay = world.rng.exponential(mean);
    world.after(delay, |world| {
        let (site, rng) = (world.workloads.of::<Site>(), &mut world.rng);
        site.outage_until = world.heap.now().after(rng.exponential(OUTAGE));
        site.outage_of = rng.chance(Chance::percent(30)).then(|| rng.index(world.nodes.len()));
        plan_outage(world);
    });
}

/// The store as a process reaches it. Only peeks take no time and never fail.
pub(super) struct RemoteStore {
    pub(super) link: WorldLink,
    pub(super) objects: MemoryStore,
}

impl RemoteStore {
    fn send<T: Send + 'static>(
        &self,
        name: &str,
        effect: impl FnOnce(&mut World, &str) -> Result<T, Error> + Send + 'static,
    ) -> Pending<Result<T, Error>> {
        let name = name.to_owned();
        self.link.begin(|world, responder| {
            world.trace.bytes(name.as_bytes());
            carry(world, responder, move |world| effect(world, &name));
        })
    }
}

fn carry<T: 'static>(
    world: &mut World,
    responder: Responder<Result<T, Error>>,
    effect: impl FnOnce(&mut World) -> Result<T, Error> + 'static,
) {
    let (latency, failure) = (profile(world).latency, profile(world).failure);
    let (there, back) = (world.rng.exponential(latency), world.rng.exponential(latency));
    let site = world.workloads.of::<Site>();
    let is_away = world.heap.now() < site.outage_until
        && site.outage_of.is_none_or(|slot| slot == responder.slot);
    if world.phase != Phase::Safety || !(is_away || world.rng.chance(failure)) {
        return world.after(there, move |world| {
            let result = effect(world);
            responder.respond(world, back, result);
        });
    }
    if is_away {
        world.marks.reach(Mark::StoreAway);
    } else if world.rng.flip() {
        world.marks.reach(Mark::StoreAnswerLost);
        let late = if world.rng.flip() { world.rng.exponential(LATE_EFFECT) } else { 0 };
        world.after(there + late, |world| drop(effect(world)));
    }
    let error = Error::Unavailable("the store does not answer".to_owned());
    responder.respond(world, there + back, Err(error));
}

impl ObjectStore for RemoteStore {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        self.send(name, |world, name| {
            let creation = at_once(objects(world).create(name, content));
            if name.contains("/manifest/") {
                let checked = judge::check_new_manifest(world);
                world.check(checked);
            }
            creation
        })
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        self.send(name, |world, name| at_once(objects(world).get(name)))
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        self.objects.peek(name, length)
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        self.send(folder, |world, folder| at_once(objects(world).list(folder)))
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.send(name, |world, name| {
            world.marks.reach(Mark::ArchiveExpired);
            at_once(objects(world).delete(name))
        })
    }
}

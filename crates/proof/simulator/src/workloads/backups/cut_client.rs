//! Cut clients: take cuts at any member, as `snapshot save` does, beside those of the archive.

use super::profile;
use super::timeline::{Moment, Timeline};
use crate::client::{Action, Call, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::task_host::Lifetime;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::mark::Mark;
use archive::{Cutter, TakenCut};
use determinism::{Instant, MILLISECOND, Rng};
use store::Parcel;

/// Attempts of one call, so that its hold grows to the round trip.
const ATTEMPTS: usize = 3;

pub(super) struct CutClient {
    rng: Rng,
    mean_pause: u64,
}

struct TakeCut;

#[derive(Clone, Debug)]
struct Taken {
    begun: Moment,
    cut: Option<TakenCut>,
    mean_pause: u64,
}

impl CutClient {
    pub(super) fn new(rng: Rng) -> CutClient {
        CutClient { rng, mean_pause: 100 * MILLISECOND }
    }
}

impl Call for TakeCut {
    fn max_wait(&self, timeout: u64) -> u64 {
        2 * timeout
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let mut cutter = Cutter::with_keyspaces(profile(world).limits.keyspaces);
        let mean_pause = profile(world).cut_pause;
        let mut taken = Taken { begun: Moment::now(world), cut: None, mean_pause };
        let process = world.process(sent.slot);
        let is_spoken = process.core().feature_level() >= archive::FEATURE_LEVEL;
        let host = process.tasks.backup_host();
        world.begin_call(sent, Lifetime::OfClient, async move {
            for _ in (0..ATTEMPTS).filter(|_| is_spoken) {
                taken.cut = cutter.take(&*host, &[]).await.ok();
                if taken.cut.is_some() {
                    break;
                }
                host.pause(cutter.pause()).await;
            }
            Response::Returned(Parcel::new(taken))
        });
    }
}

impl Client for CutClient {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        Request { group: super::CORE, caller: None, action: Action::call(TakeCut) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let Some(Taken { begun, cut, mean_pause }) = response.returned() else { return Ok(()) };
        self.mean_pause = mean_pause;
        let Some(cut) = cut else { return Ok(()) };
        judges.marks.reach(Mark::CutTaken);
        judges.of::<Timeline>().check_cut(&cut.groups, begun)
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(self.mean_pause)
    }
}

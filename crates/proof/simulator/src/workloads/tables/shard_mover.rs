//! Shard keepers: have rows moved between groups while clients use them (`tasks`).
//!
//! What dead clients and movers leave behind, the members finish by themselves.

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::tables::accounts::{ACCOUNTS, PAIRS};
use crate::workloads::tables::calls::{Called, TableCall};
use crate::workloads::tables::lists::{ELEMENTS, INDEX, LIFETIME, LISTS, WHOLE_LISTS, key};
use clocks::GroupId;
use determinism::{Instant, MILLISECOND, Rng};

/// What the usual clients of tables use.
pub(crate) const USUAL: [u32; 5] = [WHOLE_LISTS, ELEMENTS, INDEX, ACCOUNTS, PAIRS];

/// One keeper.
pub(crate) struct ShardMover {
    /// The storages whose rows it moves.
    storages: &'static [u32],
    rng: Rng,
    /// The groups with rows, as it saw them last.
    groups: Vec<u32>,
}

impl ShardMover {
    /// A keeper that has moved nothing of these storages.
    pub(crate) fn new(storages: &'static [u32], rng: Rng) -> ShardMover {
        ShardMover { storages, rng, groups: Vec::new() }
    }

    /// A storage, or a part of it.
    fn draw_span(&mut self, now: Instant) -> sql_rows::Span {
        let storage = self.rng.pick(self.storages);
        let whole = sql_rows::Span::prefix(&key(storage, &[]));
        let middle = match storage {
            WHOLE_LISTS | ELEMENTS => now.0 / LIFETIME * LISTS + self.rng.below(LISTS),
            // Elements begin with the number of their client.
            INDEX => self.rng.below(30) << 32,
            _ => self.rng.below(5) + 1,
        };
        let middle = key(storage, &[middle]);
        match self.rng.below(3) {
            0 => whole,
            1 => sql_rows::Span { start: whole.start, end: middle },
            _ => sql_rows::Span { start: middle, end: whole.end },
        }
    }
}

impl Client for ShardMover {
    fn request(&mut self, now: Instant, _: &mut Judges) -> Request {
        let (group, caller) = (GroupId::CONSISTENT_CORE, None);
        if self.rng.below(4) == 0 {
            return Request { group, caller, action: Action::Look };
        }
        let span = self.draw_span(now);
        // The members choose a group, and found it if there are too few, unless one is named.
        let to = (self.groups.len() > 1 && self.rng.flip()).then(|| self.rng.pick(&self.groups));
        Request { group, caller, action: Action::call(TableCall::Move(vec![span], to)) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        if let Some(Called::Moved(Ok(()))) = response.returned() {
            judges.marks.reach(Mark::RowsMoved);
        }
        match response {
            Response::Looked(_, state) => {
                let core = cluster::Reader::open(&state.0).expect("memory does not fail");
                let groups = core.groups().expect("memory does not fail").into_values();
                let with_rows = groups.filter(|group| group.kind == sql_rows::CODE);
                self.groups = with_rows.map(|group| group.id.0).collect();
            }

            Response::Unknown => judges.marks.reach(Mark::MoverDied),
            _ => {}
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(300 * MILLISECOND)
    }
}

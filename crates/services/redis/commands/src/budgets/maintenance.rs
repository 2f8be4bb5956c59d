//! Maintenance: a member's request that tells the leader of reads, and has it count and evict a
//! part of what no client's write would.

use super::backfill;
use crate::answer::Answer;
use crate::failure::Result;
use crate::limits::{MAINTENANCE_BYTES, SIZES_FEATURE_LEVEL};
use crate::program::Ending;
use crate::state::State;
use bytes::{BufMut, Bytes, BytesMut};
use store::EvictionPolicy;

/// No program and no order begins with it.
const TAG: u8 = 64;

/// Leaders know it from [`SIZES_FEATURE_LEVEL`] on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Maintenance {
    /// About how much to count and to evict, up to [`MAINTENANCE_BYTES`].
    pub work_bytes: u32,
    /// See [`crate::used_keys`].
    pub used_keys: Vec<u32>,
}

/// The answer to an [`Maintenance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upkept {
    /// Whether there was something to count or to evict.
    pub had_work: bool,
    /// The budget of the port, as the leader has it.
    pub limit: Option<u64>,
    pub policy: EvictionPolicy,
}

impl Maintenance {
    /// The body of the request.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(5 + 4 * self.used_keys.len());
        out.put_u8(TAG);
        out.put_u32(self.work_bytes);
        self.used_keys.iter().for_each(|key| out.put_u32(*key));
        out.freeze()
    }

    /// `None` for any other request.
    pub(crate) fn decode(body: &[u8]) -> Option<Maintenance> {
        let (numbers, []) = body.strip_prefix(&[TAG])?.as_chunks() else { return None };
        let mut numbers = numbers.iter().map(|number| u32::from_be_bytes(*number));
        Some(Maintenance {
            work_bytes: numbers.next()?.min(MAINTENANCE_BYTES),
            used_keys: numbers.collect(),
        })
    }

    /// Eviction follows, as it does any decision.
    pub(crate) fn run(&self, state: &mut State<'_>) -> Result<Answer> {
        let (mut had_work, mut left, mut of_port) = (false, self.work_bytes as usize, Vec::new());
        if left > 0 && state.records.reader.feature_level() >= SIZES_FEATURE_LEVEL {
            for (index, database) in state.databases()? {
                if left > 0 && database.needs_backfill() {
                    state.open_database(index)?;
                    backfill::advance(state, &mut left)?;
                    had_work = true;
                }
            }
        }
        state.with_budgets(|budgets, state| {
            budgets.note_uses(self.used_keys.iter().copied());
            budgets.grown_bytes = u64::from(self.work_bytes) / 4;
            budgets.measure(state)?;
            had_work |= budgets.exceeded().next().is_some();
            if let Some(limit) = budgets.limits.iter().find(|limit| limit.is_of_port()) {
                of_port.push(Answer::Integer(limit.budget.limit.cast_signed()));
                of_port.push(Answer::Text(limit.budget.policy.name().into()));
            }
            Ok(())
        })?;
        Ok(Answer::List([vec![Answer::Integer(had_work.into())], of_port].concat()))
    }
}

impl Upkept {
    /// `None`: the leader could not do it.
    #[must_use]
    pub fn decode(ending: Bytes) -> Option<Upkept> {
        let Ok(Ending::Done(answers)) = Ending::decode(ending) else { return None };
        let [Answer::List(parts)] = &answers[..] else { return None };
        let had_work = *parts.first()? == Answer::Integer(1);
        let [_, Answer::Integer(limit), Answer::Text(policy)] = &parts[..] else {
            return Some(Upkept { had_work, limit: None, policy: EvictionPolicy::NoEviction });
        };
        let policy = EvictionPolicy::from_name(std::str::from_utf8(policy).ok()?)?;
        Some(Upkept { had_work, limit: Some(limit.cast_unsigned()), policy })
    }
}

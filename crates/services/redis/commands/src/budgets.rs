//! Budgets: holds the keys of a group to `maxmemory`, to the budgets of databases, and to a short
//! disk.
//!
//! ```text
//! call ─▶ sizes (count its bytes) ─▶ judge (keep it, or answer OOM) ─▶ … ─▶ eviction ─▶ the log
//! ```
//! A call is judged by its effect, after it has run. Eviction is part of the decision that exceeds
//! a budget, so no writer has to wait for it. Not here: where budgets are stored (group 0).

mod backfill;
pub(crate) mod eviction;
pub(crate) mod key_uses;
pub(crate) mod maintenance;
pub(crate) mod recount;
mod sampling;
pub(crate) mod sizes;
pub(crate) mod usage;

use crate::answer::Answer;
use crate::awaited::handovers::serve_ready;
use crate::decider::run_each;
use crate::failure::{Failure, Result, refuse};
use crate::limits::{BOOKKEEPING_BYTES, DATABASES, SIZES_FEATURE_LEVEL, TELLING_BYTES};
use crate::program::pipeline::{END_OF_TRANSACTION, ReadFuel, is_mark, next_stretch};
use crate::program::{Call, Ending};
use crate::state::State;
use crate::value::{Counting, DatabaseRecord};
use key_uses::KeyUses;
use sampling::Hands;
use std::collections::BTreeMap;
use store::{Allowance, EvictionPolicy, GroupBudget, StoreFailure};
use structures::frame;
use structures::limits::DECISION_BYTES;
use usage::Tally;

/// The budget that `maxmemory` sets, and the same at the port of Redis Cluster.
pub const PORT_BUDGET: &str = "redis";
pub const CLUSTER_PORT_BUDGET: &str = "redis-cluster";

const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";
const SHORT_DISK: &str = "OOM command not allowed while a node is short of disk space.";

/// Databases by their indices, or served ranges by their numbers.
pub(crate) type Databases = BTreeMap<u8, DatabaseRecord>;

/// What a leader knows of its budgets. A state has it only while something limits the group.
#[derive(Default)]
pub(crate) struct Budgets {
    limits: Vec<Limit>,
    is_disk_short: bool,
    /// As of the last call that was kept. Empty: they have to be read again.
    databases: Databases,
    uses: KeyUses,
    hands: Hands,
    /// The group's own time and decision, also within a range.
    time_ms: u64,
    decision: u64,
    /// What this decision has added.
    grown_bytes: u64,
    /// What it has evicted and rejected, by budgets.
    tallies: BTreeMap<String, Tally>,
}

#[derive(Clone)]
struct Limit {
    budget: GroupBudget,
    /// `None`: all keys of the group.
    database: Option<u8>,
    /// What a cache keeps while the disk is short.
    reduced_bytes: Option<u64>,
    /// What this group may hold.
    bytes: u64,
    sweep: Option<eviction::RunningSweep>,
}

impl Limit {
    fn covers(&self, index: u8) -> bool {
        self.database.is_none_or(|own| own == index)
    }

    fn evicts(&self) -> bool {
        self.budget.policy != EvictionPolicy::NoEviction
    }

    fn is_of_port(&self) -> bool {
        [PORT_BUDGET, CLUSTER_PORT_BUDGET].contains(&&*self.budget.name)
    }

    fn sum(&self, databases: &Databases, of: impl Fn(&DatabaseRecord) -> u64) -> u64 {
        databases.iter().filter(|(index, _)| self.covers(**index)).map(|(_, one)| of(one)).sum()
    }

    fn used(&self, databases: &Databases) -> u64 {
        self.sum(databases, |database| database.bytes)
    }

    /// How many keys of a database the policy may evict.
    fn candidates(&self, database: &DatabaseRecord) -> u64 {
        match self.budget.policy {
            EvictionPolicy::NoEviction => 0,
            policy if sampling::is_volatile(policy) => database.expiring,
            _ => database.keys,
        }
    }
}

impl Budgets {
    /// Takes the budgets for the next decisions. Returns `None` if nothing limits the group.
    pub(crate) fn renewed(known: Option<Box<Self>>, allowance: &Allowance) -> Option<Box<Self>> {
        if allowance.budgets.is_empty() && !allowance.is_disk_short {
            return None;
        }
        let mut budgets = known.unwrap_or_default();
        let limit = |budget: &GroupBudget| {
            let database: Option<u8> = budget.resource().map(str::parse).transpose().ok()?;
            // `database:07` names a SQL database.
            if database.map(|index| index.to_string()).as_deref() != budget.resource() {
                return None;
            }
            let known = budgets.limits.iter().find(|known| known.budget.name == budget.name);
            let reduced_bytes = known.filter(|_| allowance.is_disk_short);
            let reduced_bytes = reduced_bytes.and_then(|known| known.reduced_bytes);
            let sweep = known.and_then(|known| known.sweep);
            Some(Limit { budget: budget.clone(), database, reduced_bytes, bytes: 0, sweep })
        };
        budgets.limits = allowance.budgets.iter().filter_map(limit).collect();
        // What a database evicts for itself makes room in the port's budget too.
        budgets.limits.sort_by_key(|limit| limit.database.is_none());
        budgets.is_disk_short = allowance.is_disk_short;
        Some(budgets)
    }

    /// Decisions were lost or dropped, or ranges have come or gone.
    pub(crate) fn forget_sizes(&mut self) {
        self.databases.clear();
    }

    pub(crate) fn begin_decision(&mut self, time_ms: u64, decision: u64) {
        (self.time_ms, self.decision, self.grown_bytes) = (time_ms, decision, 0);
        self.tallies.clear();
    }

    /// Reads the sizes unless they are known, and derives the room of each budget.
    fn measure(&mut self, state: &State<'_>) -> Result<()> {
        if self.databases.is_empty() {
            self.databases = state.databases()?;
        }
        for limit in &mut self.limits {
            limit.bytes = limit.budget.room();
            if limit.evicts() && state.scope.is_some() {
                // The other groups evict too, so none has to go below its share.
                let share = limit.budget.limit / 256 * self.databases.len() as u64;
                limit.bytes = limit.bytes.max(share);
            }
            if limit.evicts() && self.is_disk_short {
                let half = limit.used(&self.databases) / 2;
                limit.bytes = limit.bytes.min(*limit.reduced_bytes.get_or_insert(half));
            }
        }
        Ok(())
    }

    /// Rejects the changes of the current call if a budget has no room for them, and cannot evict.
    fn judge(&mut self, state: &mut State<'_>) -> Result<()> {
        sizes::settle(state)?;
        let changed = state.changed_databases()?;
        let growth = changed.iter().map(|(index, new)| {
            let old = self.databases.get(index).map_or(0, |old| old.bytes);
            (*index, new.bytes.wrapping_sub(old).cast_signed())
        });
        let mut growth: BTreeMap<u8, i64> = growth.collect();
        if std::mem::take(&mut state.may_grow) {
            if state.database.counting != Counting::Done {
                // What the call has replaced is not known yet.
                growth
                    .insert(state.index, sizes::written_by_call(state).sum::<u64>().cast_signed());
            }
            self.check(state, &growth)?;
        }
        self.grown_bytes += growth.values().map(|bytes| bytes.max(&0).unsigned_abs()).sum::<u64>();
        self.databases.extend(changed);
        Ok(())
    }

    fn check(&mut self, state: &State<'_>, growth: &BTreeMap<u8, i64>) -> Result<()> {
        let grown = |counts: &dyn Fn(u8) -> bool| {
            let counted = growth.iter().filter(|(index, _)| counts(**index));
            counted.map(|(_, bytes)| bytes).sum::<i64>().max(0).unsigned_abs()
        };
        // A consumer takes a job out of one key, and notes it in another.
        let is_free = |bytes| bytes == 0 || (bytes <= BOOKKEEPING_BYTES && sizes::removes(state));
        for limit in &self.limits {
            let (bytes, used) = (grown(&|index| limit.covers(index)), limit.used(&self.databases));
            let can_evict = || {
                // A value that can never fit would empty the cache in vain.
                let needed = sizes::written_by_call(state).fold(bytes, u64::max);
                needed <= limit.budget.limit.min(limit.reduced_bytes.unwrap_or(u64::MAX))
                    && limit.sum(&self.databases, |database| limit.candidates(database)) > 0
            };
            if used + bytes <= limit.bytes || can_evict() || is_free(bytes) {
                continue;
            }
            if used + bytes <= limit.budget.room() {
                return refuse(SHORT_DISK);
            }
            self.tallies.entry(limit.budget.name.clone()).or_default().rejected += 1;
            return match limit.is_of_port() {
                true => refuse(OUT_OF_MEMORY),
                false => refuse(format!("{OUT_OF_MEMORY} ({})", limit.budget.exceeded(used))),
            };
        }
        let is_cache = |index| self.limits.iter().any(|one| one.evicts() && one.covers(index));
        if self.is_disk_short && !is_free(grown(&|index| !is_cache(index))) {
            return refuse(SHORT_DISK);
        }
        Ok(())
    }
}

/// Runs the calls of a program at the leader, and counts their bytes.
pub(crate) fn run_calls<C: AsRef<Call>>(
    state: &mut State<'_>,
    calls: &[C],
    run: impl Fn(&mut State<'_>, &C) -> Result<Answer>,
) -> std::result::Result<Ending, StoreFailure> {
    let read_fuel = ReadFuel::of(calls);
    let run = |state: &mut State<'_>, call: &C| match &read_fuel {
        Some(fuel) if call.as_ref().only_reads() => fuel.spend(|| run(state, call)),
        _ => run(state, call),
    };
    let mut run_all = || {
        state.with_budgets(|budgets, state| budgets.measure(state))?;
        let (mut answers, mut left) = (Vec::new(), calls);
        loop {
            let (length, is_whole) = match (&state.budgets, &read_fuel) {
                (None, _) => (left.len(), false),
                (Some(_), Some(_)) => next_stretch(left),
                (Some(_), None) => (left.len(), is_transaction(state, left)),
            };
            let (stretch, rest) = left.split_at(length);
            let stretch = Stretch { calls: stretch, is_whole, is_last: rest.is_empty() };
            match stretch.run(state, run)? {
                Ending::Done(first) if answers.is_empty() => answers = first,
                Ending::Done(more) => answers.extend(more),
                ending => return Ok(ending),
            }
            if rest.is_empty() {
                return Ok(Ending::Done(answers));
            }
            left = rest;
        }
    };
    match run_all() {
        Ok(ending) => Ok(ending),
        Err(Failure::Refused(why)) => Ok(Ending::Done(vec![Answer::Error(why); calls.len()])),
        Err(Failure::TooLarge) => Ok(Ending::TooLarge),
        Err(Failure::Broken(failure)) => Err(failure),
    }
}

/// Members of older versions do not mark their transactions.
fn is_transaction<C: AsRef<Call>>(state: &State<'_>, calls: &[C]) -> bool {
    calls.last().is_some_and(|last| is_mark(last, &END_OF_TRANSACTION))
        || state.records.reader.feature_level() < SIZES_FEATURE_LEVEL
}

/// Consecutive calls of a program that budgets judge alike.
struct Stretch<'a, C> {
    calls: &'a [C],
    /// All of them are rejected if one is.
    is_whole: bool,
    is_last: bool,
}

impl<C: AsRef<Call>> Stretch<'_, C> {
    fn run(
        &self,
        state: &mut State<'_>,
        run: impl Fn(&mut State<'_>, &C) -> Result<Answer>,
    ) -> Result<Ending> {
        let judged = |state: &mut State<'_>, call: &C| {
            let expired = state.expired;
            state.may_grow &= self.is_whole;
            let answer = run(state, call)?;
            // The next call may be in another range.
            if state.scope.is_some() {
                sizes::settle(state)?;
            }
            let judged = state.with_budgets(|budgets, state| {
                budgets.note_call(call.as_ref());
                if self.is_whole { Ok(()) } else { budgets.judge(state) }
            });
            judged.inspect_err(|_| state.expired = expired)?;
            if state.ready.is_due_after(call.as_ref()) {
                serve_ready(state)?;
                if !self.is_whole {
                    state.with_budgets(Budgets::judge)?;
                }
            }
            Ok(answer)
        };
        let expired = state.expired;
        (state.may_grow, state.records.keeps_calls) = (false, self.is_whole);
        let ending = run_each(state, self.calls, DECISION_BYTES, judged)?;
        if self.is_last {
            frame::grant(TELLING_BYTES);
            sizes::settle(state)?;
        }
        if !self.is_whole || !matches!(ending, Ending::Done(_)) {
            return Ok(ending);
        }
        state.records.join_calls();
        let judged = state.with_budgets(Budgets::judge);
        state.records.end_call(judged.is_ok());
        match judged {
            Err(Failure::Refused(why)) => {
                state.expired = expired;
                Ok(Ending::Done(vec![Answer::Error(why); self.calls.len()]))
            }
            judged => judged.map(|()| ending),
        }
    }
}

impl State<'_> {
    /// Does nothing if nothing limits the group.
    fn with_budgets(
        &mut self,
        work: impl FnOnce(&mut Budgets, &mut Self) -> Result<()>,
    ) -> Result<()> {
        let Some(budgets) = self.budgets.take() else { return Ok(()) };
        let done = work(budgets, self);
        self.budgets = Some(budgets);
        done
    }

    /// All that the group serves.
    fn databases(&self) -> Result<Databases> {
        if self.scope.is_some() {
            return self.served_databases();
        }
        (0..DATABASES).map(|index| Ok((index, self.database_at(index)?))).collect()
    }

    /// At least those that the current call has changed.
    fn changed_databases(&self) -> Result<Databases> {
        let index_in = |name: &[u8]| match self.scope {
            None => name
                .last()
                .copied()
                .filter(|at| *at < DATABASES && DatabaseRecord::name(*at) == name),
            Some(_) => crate::ranges::range_of_database(name),
        };
        let decoded = self.records.changed_by_call().filter_map(|name| {
            let index = index_in(name)?;
            let record = DatabaseRecord::decode(index, self.records.own(name).cloned());
            Some(record.map(|record| (index, record)).map_err(|_| self.broken("a database")))
        });
        decoded.collect()
    }

    /// Chooses one of [`State::databases`].
    fn open_database(&mut self, index: u8) -> Result<()> {
        if self.scope.is_some() { self.enter_range(index) } else { self.select(index) }
    }
}

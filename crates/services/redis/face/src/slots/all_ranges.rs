//! Commands on all keys, and on the scripts and settings of all groups.
//!
//! Clients send DBSIZE, KEYS and SCAN to every node and add up the answers. So a node answers for
//! the ranges that CLUSTER SLOTS gives to it. Such a walk misses a range that moves to a node that
//! it has passed. `SCAN … ALLSLOTS` walks all ranges through one node, and misses none.

use super::{Topology, write_in};
use crate::connection::Connection;
use crate::limits::{SCANNED_KEYS, WIDE_ARGUMENTS_MAX, WIDE_BYTES_MAX};
use crate::own_commands::text;
use crate::structure_group::surroundings;
use bytes::Bytes;
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::ranges::{Route, SlotCall, slots_of};
use redis_commands::{Answer, Call, Ending};
use redis_slot_tasks::{Router, Served, Unserved, catch_up, slot_groups};
use std::collections::BTreeSet;
use tasks::join;

/// A cursor of SCAN has the slot above these bits.
const SLOT_SHIFT: u32 = 32;

/// What the ranges have answered. The error is the answer for the client.
type Gathered<T> = Result<T, Served>;

impl Connection {
    pub(super) async fn run_widely(&self, route: Route, call: &Call) -> Served {
        let arguments = &call.arguments[..];
        if route == Route::Groups {
            return self.run_in_groups(call).await;
        }
        let bytes: usize = arguments.iter().map(Bytes::len).sum();
        if arguments.len() > WIDE_ARGUMENTS_MAX || bytes > WIDE_BYTES_MAX {
            return Ok(Answer::Error(format!(
                "ERR a command on all keys has at most {WIDE_ARGUMENTS_MAX} arguments of \
                 {WIDE_BYTES_MAX} bytes together"
            )));
        }
        let gathered = match &*arguments[0].to_ascii_lowercase() {
            b"dbsize" => self
                .own_sizes()
                .await
                .map(|sizes| Answer::Integer(sizes.into_iter().map(|(_, keys)| keys).sum())),
            b"keys" => self.fitting_keys(arguments).await,
            b"randomkey" => self.random_key(arguments).await,
            b"scan" => self.scan(arguments).await,
            _ => {
                let all: Vec<u8> = (0..=u8::MAX).collect();
                let flush = [&["flushdb".into()], &arguments[1..]].concat();
                self.in_each(&all, &flush).await.map(|_| Answer::OK)
            }
        };
        gathered.or_else(|answer| answer)
    }

    async fn own_ranges(&self) -> Gathered<Vec<u8>> {
        let topology: Topology = self.topology().await.map_err(Err)?;
        Ok((0..=u8::MAX).filter(|range| topology.is_own(*range)).collect())
    }

    async fn in_each(&self, ranges: &[u8], arguments: &[Bytes]) -> Gathered<Vec<Answer>> {
        let call = |range: &u8| SlotCall::in_range(*range, arguments.to_vec());
        let calls: Vec<SlotCall> = ranges.iter().map(call).collect();
        let only_reads = calls.first().is_some_and(|first| first.call.only_reads());
        let answer = |served| match served {
            Ok(Answer::Error(_)) | Err(_) => Err(served),
            Ok(answer) => Ok(answer),
        };
        self.route(&calls, only_reads).await.into_iter().map(answer).collect()
    }

    /// Those of the ranges that have keys, with their number.
    async fn sizes(&self, ranges: &[u8]) -> Gathered<Vec<(u8, i64)>> {
        let sizes = self.in_each(ranges, &["dbsize".into()]).await?;
        let with_keys = ranges.iter().zip(sizes).filter_map(|(range, size)| match size {
            Answer::Integer(keys @ 1..) => Some((*range, keys)),
            _ => None,
        });
        Ok(with_keys.collect())
    }

    async fn own_sizes(&self) -> Gathered<Vec<(u8, i64)>> {
        self.sizes(&self.own_ranges().await?).await
    }

    async fn fitting_keys(&self, arguments: &[Bytes]) -> Gathered<Answer> {
        let lists = self.in_each(&self.own_ranges().await?, arguments).await?;
        Ok(Answer::List(lists.into_iter().flat_map(items).collect()))
    }

    async fn random_key(&self, arguments: &[Bytes]) -> Gathered<Answer> {
        let sizes = self.own_sizes().await?;
        let drawn = surroundings(false).seed as usize % sizes.len().max(1);
        let Some((range, _)) = sizes.get(drawn) else { return Ok(Answer::Null) };
        Ok(self.in_each(&[*range], arguments).await?.remove(0))
    }

    /// A step goes on in the cursor's range. If that ends, it also takes the following ranges while
    /// their keys are few, so that a small store needs few steps.
    async fn scan(&self, arguments: &[Bytes]) -> Gathered<Answer> {
        let Scan { mut arguments, is_of_all, count } = Scan::read(arguments);
        let cursor = std::str::from_utf8(&arguments[1]).ok().and_then(|text| text.parse().ok());
        let cursor: u64 =
            cursor.ok_or_else(|| Ok(Answer::Error("ERR invalid cursor".to_owned())))?;
        let mut ranges =
            if is_of_all { (0..=u8::MAX).collect() } else { self.own_ranges().await? };
        ranges.retain(|range| u64::from(*slots_of(*range).end()) >= cursor >> SLOT_SHIFT);
        let Some((first, later)) = ranges.split_first() else { return Ok(step(0, Vec::new())) };
        let (next, mut found) = step_in(self.in_each(&[*first], &arguments).await?.remove(0));
        if next > 0 {
            return Ok(step(next, found));
        }
        let (sizes, mut keys) = (self.sizes(later).await?, 0);
        let few = sizes.iter().take_while(|(_, more)| {
            keys += more;
            keys <= count
        });
        let few: Vec<u8> = few.map(|(range, _)| *range).collect();
        arguments[1] = "0".into();
        for answer in self.in_each(&few, &arguments).await? {
            let (next, more) = step_in(answer);
            found.extend(more);
            // The range has grown since it was counted.
            if next > 0 {
                return Ok(step(next, found));
            }
        }
        let next = sizes.get(few.len()).map(|(range, _)| *slots_of(*range).start());
        Ok(step(next.map_or(0, |slot| u64::from(slot) << SLOT_SHIFT), found))
    }

    /// SCRIPT and CONFIG SET. A script exists if every group with keys has it, or would get it from
    /// this node.
    async fn run_in_groups(&self, call: &Call) -> Served {
        let (node, router) = (&self.node, &self.shared.slots().router);
        if !call.only_reads() {
            let takes_space = call.arguments[1].eq_ignore_ascii_case(b"load");
            let takes_space = self.shared.group.maintenance.takes_space(takes_space);
            let served = in_all_groups(node, router, takes_space, &call.arguments).await;
            if call.arguments[1].eq_ignore_ascii_case(b"flush") && served == Ok(Answer::OK) {
                router.scripts.flush();
            }
            return served;
        }
        let map = router.map(node).await?;
        let owners: BTreeSet<GroupId> = map.places().map(|(_, place)| place.owner).collect();
        let mut exist: Option<Vec<Answer>> = None;
        for group in owners {
            let calls = vec![SlotCall::new(None, call.arguments.clone())];
            let mut here = match only_answer(self.shared.read_in(node, group, calls, false).await?)?
            {
                Answer::List(here) => here,
                refused => return Ok(refused),
            };
            for (exists, digest) in here.iter_mut().zip(&call.arguments[2..]) {
                if router.scripts.will_supply(group, digest) {
                    *exists = Answer::Integer(1);
                }
            }
            let both = |(one, other)| if one == Answer::Integer(1) { other } else { one };
            exist = Some(match exist {
                None => here,
                Some(before) => before.into_iter().zip(here).map(both).collect(),
            });
        }
        Ok(Answer::List(exist.unwrap_or_default()))
    }
}

/// Runs a call without keys in every group, also in those that are founded meanwhile. Later groups
/// get its effect with their first range. Returns an error of any group, or else an answer.
pub(super) async fn in_all_groups(
    node: &NodeHandle,
    router: &Router,
    takes_space: bool,
    arguments: &[Bytes],
) -> Served {
    router.map(node).await?;
    let (mut done, mut answer) = (Vec::new(), Answer::OK);
    loop {
        catch_up(node, GroupId::CONSISTENT_CORE).await?;
        let mut groups = slot_groups(node)?;
        groups.retain(|group| !done.contains(group));
        if groups.is_empty() {
            return Ok(answer);
        }
        let calls = || vec![SlotCall::new(None, arguments.to_vec())];
        let writes = groups.iter().map(|group| write_in(node, *group, takes_space, calls()));
        for ending in join::all(writes.collect::<Vec<_>>()).await {
            answer = only_answer(ending?)?;
            if let Answer::Error(_) = answer {
                return Ok(answer);
            }
        }
        done.append(&mut groups);
    }
}

fn only_answer(ending: Ending) -> Served {
    match ending {
        Ending::Done(answers) => answers.into_iter().next().ok_or(Unserved::TooLarge),
        _ => Err(Unserved::TooLarge),
    }
}

/// The options of SCAN that concern more than one range.
struct Scan {
    /// Without ALLSLOTS.
    arguments: Vec<Bytes>,
    is_of_all: bool,
    count: i64,
}

impl Scan {
    fn read(given: &[Bytes]) -> Scan {
        let mut scan = Scan { arguments: given[..2].to_vec(), is_of_all: false, count: 10 };
        let mut options = given[2..].iter();
        while let Some(option) = options.next() {
            if option.eq_ignore_ascii_case(b"allslots") {
                scan.is_of_all = true;
                continue;
            }
            let value = options.next();
            if option.eq_ignore_ascii_case(b"count") {
                let count = value.and_then(crate::administration::number);
                scan.count = count.unwrap_or(0).min(SCANNED_KEYS);
            }
            scan.arguments.extend([Some(option), value].into_iter().flatten().cloned());
        }
        scan
    }
}

fn items(answer: Answer) -> Vec<Answer> {
    match answer {
        Answer::List(items) => items,
        _ => Vec::new(),
    }
}

fn step(cursor: u64, keys: Vec<Answer>) -> Answer {
    Answer::List(vec![text(cursor.to_string()), Answer::List(keys)])
}

/// The next cursor and the keys in the answer of one range.
fn step_in(answer: Answer) -> (u64, Vec<Answer>) {
    match <[Answer; 2]>::try_from(items(answer)) {
        Ok([Answer::Text(cursor), keys]) => {
            (String::from_utf8_lossy(&cursor).parse().unwrap_or(0), items(keys))
        }
        _ => (0, Vec::new()),
    }
}

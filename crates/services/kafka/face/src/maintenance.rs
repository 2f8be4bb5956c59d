//! Periodically deletes records past their retention, records of deleted topics, and idle producers
//! and consumer groups. Each node does it for the groups that it leads.

use crate::directory::Directory;
use crate::front_end::Shared;
use crate::groups::idle_groups::IdleGroups;
use crate::limits::CALL_TIMEOUT;
use crate::records::log_compaction;
use crate::records::retention::Retention;
use crate::transactions::hanging_transactions::abort_hanging;
use clocks::GroupId;
use node::NodeHandle;
use replica::RequestError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use topics::Command;

const INTERVAL: Duration = Duration::from_secs(30);
/// Rounds between two searches for idle producers: an hour.
const PRODUCER_ROUNDS: u32 = 120;
/// How long a producer may be silent, as Kafka's `producer.id.expiration.ms`.
const PRODUCER_SILENCE_MS: i64 = 24 * 60 * 60 * 1000;
/// Partitions in one command.
const PARTITIONS_AT_ONCE: usize = 1000;

pub(crate) async fn run(node: NodeHandle, shared: Arc<Shared>) {
    let (mut led_groups, mut idle_groups) = (LedGroups::default(), IdleGroups::default());
    let mut retention = Retention::default();
    loop {
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            () = node.stopping() => return,
        }
        let directory = shared.directories.get(&node);
        let settings = shared.settings.read();
        let defaults = settings.as_ref().map(|settings| &settings.topic_defaults);
        let kept_up = keep_up(&node, (&directory, defaults), &mut led_groups, &mut retention);
        if let Err(error) = kept_up.await {
            // The next round tries again.
            tracing::debug!(%error, "maintenance of topics was put off");
        }
        if let Err(error) = abort_hanging(&node, &shared).await {
            tracing::debug!(%error, "hanging transactions were not looked for");
        }
        if !node.is_frozen()
            && let Err(error) = idle_groups.look(&node, &shared).await
        {
            tracing::debug!(%error, "idle consumer groups were not looked for");
        }
    }
}

/// `defaults` are settings of topics. Before they are known, no record is deleted.
async fn keep_up(
    node: &NodeHandle,
    (directory, defaults): (&Directory, Option<&BTreeMap<String, String>>),
    led_groups: &mut LedGroups,
    retention: &mut Retention,
) -> Result<(), RequestError> {
    let led = |group: GroupId| node.leader(group) == Some(node.member_id());
    let now_ms = node::wall_now().0 as i64;
    let searched =
        led_groups.next_round(directory.groups.iter().copied().filter(|group| led(*group)), now_ms);
    topic_tasks::drop_abandoned(node, led).await?;
    if node.is_frozen() {
        return Ok(());
    }
    if let Some(defaults) = defaults {
        let topics = (directory, defaults);
        let date_ms = node.expiry_date().0 as i64;
        // A state that cannot be read stops the node by itself.
        let starts = retention.expired(node, directory, defaults, led, date_ms).unwrap_or_default();
        for (group, starts) in starts {
            for starts in starts.chunks(PARTITIONS_AT_ONCE) {
                node.write(group, Command::Trim(starts.to_vec()), CALL_TIMEOUT).await?;
            }
        }
        log_compaction::compact(node, topics, led, date_ms).await?;
    }
    for (group, since_ms) in searched {
        node.write(group, Command::ForgetProducers { since_ms }, CALL_TIMEOUT).await?;
    }
    Ok(())
}

/// The groups that this node leads, and what its clock has shown meanwhile.
///
/// A clock can be set forward by a day. The producers seem to be silent for that long then, and a
/// batch that one of them repeats would be appended twice. So those that wrote in the last hour are
/// kept, whatever the clock shows.
#[derive(Default)]
struct LedGroups(BTreeMap<GroupId, Led>);

struct Led {
    rounds: u32,
    /// The earliest time that the clock has shown since the last search.
    earliest_ms: i64,
}

impl LedGroups {
    /// Returns the groups to search for idle producers, with the time of the last write before
    /// which they are forgotten.
    fn next_round(
        &mut self,
        led: impl Iterator<Item = GroupId>,
        now_ms: i64,
    ) -> Vec<(GroupId, i64)> {
        let mut searched = Vec::new();
        let mut before = std::mem::take(&mut self.0);
        for group in led {
            let known = before.remove(&group).unwrap_or(Led { rounds: 0, earliest_ms: now_ms });
            let (rounds, earliest_ms) = (known.rounds + 1, known.earliest_ms.min(now_ms));
            if rounds <= PRODUCER_ROUNDS {
                self.0.insert(group, Led { rounds, earliest_ms });
                continue;
            }
            // If the clock was set back, there were writes from before the next round's time.
            let kept_ms = earliest_ms - INTERVAL.as_millis() as i64 * i64::from(PRODUCER_ROUNDS);
            searched.push((group, kept_ms.min(now_ms - PRODUCER_SILENCE_MS)));
            self.0.insert(group, Led { rounds: 1, earliest_ms: now_ms });
        }
        searched
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_MS: i64 = INTERVAL.as_millis() as i64;

    /// Runs maintenance for some hours, with a clock that shows `shown` in each round.
    fn search(rounds: i64, shown: impl Fn(i64) -> i64) -> Vec<(i64, i64)> {
        let mut groups = LedGroups::default();
        let run = |round| {
            let searched = groups.next_round([GroupId(7)].into_iter(), shown(round));
            searched.into_iter().map(move |(_, since_ms)| (round, since_ms))
        };
        (0..rounds).flat_map(run).collect()
    }

    #[test]
    fn producers_are_forgotten_after_a_day() {
        let searched = search(360, |round| round * ROUND_MS);
        assert_eq!(searched.len(), 2);
        for (round, since_ms) in searched {
            assert_eq!(since_ms, round * ROUND_MS - PRODUCER_SILENCE_MS);
        }
    }

    /// Trap: they were forgotten, and the batch that one repeated was appended twice.
    #[test]
    fn a_clock_that_is_set_forward_or_back_forgets_no_producer_of_the_last_hour() {
        for (set_in, by_ms) in [(119, 30), (120, 30), (121, 30), (60, -30), (120, -30)] {
            let by_ms = by_ms * 60 * 60 * 1000;
            let shown = |round: i64| round * ROUND_MS + if round >= set_in { by_ms } else { 0 };
            for (searched_in, since_ms) in search(360, shown) {
                let last_hour = searched_in - i64::from(PRODUCER_ROUNDS)..searched_in;
                // A write right after the clock was set, too.
                let writes =
                    last_hour.flat_map(|round| [shown(round), shown(round + 1) - ROUND_MS]);
                let earliest = writes.min().expect("an hour has rounds");
                assert!(since_ms <= earliest, "{set_in} {by_ms}: {since_ms} is after {earliest}");
            }
        }
    }
}

//! Census: counts and lists the subscriptions of all nodes, for PUBSUB, PUBLISH and INFO.

use super::Topic;
use crate::command_info::unknown_subcommand;
use crate::connection::Connection;
use crate::front_end::Shared;
use crate::limits::{COUNTED_AT_ONCE, MATCHING_STEPS};
use crate::own_commands::{error, text, wrong_number};
use crate::peer_calls::{Question, ask_all};
use bytes::Bytes;
use node::NodeHandle;
use redis_commands::limits::CHANNEL_BYTES_MAX;
use redis_commands::{Answer, Call, fits_within};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::task::JoinHandle;

type Channel = (Topic, Bytes);
type Counts = BTreeMap<Channel, i64>;

/// The topics in questions between nodes.
const TOPICS: [(Topic, &str); 3] =
    [(Topic::Channel, "channel"), (Topic::Pattern, "pattern"), (Topic::Shard, "shard")];

/// How many subscriptions the messages of a connection's current calls reach. The nodes are asked
/// while the calls are replicated, so PUBLISH waits for no further round trip.
#[derive(Default)]
pub(crate) struct Receivers {
    /// The earliest first.
    asked: Vec<JoinHandle<Counts>>,
    known: Counts,
}

impl Receivers {
    /// The calls are answered.
    pub(crate) fn clear(&mut self) {
        if !self.asked.is_empty() || !self.known.is_empty() {
            *self = Receivers::default();
        }
    }
}

impl Connection {
    /// Call it before the calls run.
    pub(crate) fn ask_for_receivers<'a>(&mut self, calls: impl IntoIterator<Item = &'a Call>) {
        let channels: BTreeSet<Channel> = calls.into_iter().filter_map(channel_of).collect();
        if !channels.is_empty() {
            let (node, shared) = (self.node.clone(), Arc::clone(&self.shared));
            let counting =
                async move { count(&node, &shared, Question::Receivers, channels).await };
            self.receivers.asked.push(tokio::spawn(counting));
        }
    }

    /// Puts the counts into the answers of PUBLISH.
    pub(crate) async fn count_receivers(&mut self, calls: &[Call], answers: &mut [Answer]) {
        for (call, answer) in calls.iter().zip(answers) {
            let (Some(channel), Answer::Integer(reached)) = (channel_of(call), answer) else {
                continue;
            };
            for asked in std::mem::take(&mut self.receivers.asked) {
                self.receivers.known.extend(asked.await.unwrap_or_default());
            }
            *reached = self.receivers.known.get(&channel).copied().unwrap_or(0);
        }
    }

    pub(crate) async fn pubsub(&self, arguments: &[Bytes]) -> Answer {
        // Channels have no databases, so their names are for those who may read all of these.
        if let Err(why) = self.session.login.check(&self.node, None, (true, false)) {
            return error(why);
        }
        let Some((subcommand, rest)) = arguments.split_first() else {
            return error(wrong_number("pubsub"));
        };
        let name = String::from_utf8_lossy(subcommand).to_ascii_lowercase();
        let topic = if name.starts_with("shard") { Topic::Shard } else { Topic::Channel };
        match (&*name, rest) {
            ("channels" | "shardchannels", [] | [_]) => {
                let names = self.subscribed(topic, rest.first()).await;
                names.map_or_else(error, |all| Answer::List(all.into_iter().map(text).collect()))
            }
            ("numsub" | "shardnumsub", names) => {
                let channels = names.iter().map(|name| (topic, name.clone())).collect();
                let counts = count(&self.node, &self.shared, Question::Subscribers, channels).await;
                let of = |name: &Bytes| counts.get(&(topic, name.clone())).copied().unwrap_or(0);
                let pair = |name: &Bytes| [text(name.clone()), Answer::Integer(of(name))];
                Answer::List(names.iter().flat_map(pair).collect())
            }
            ("numpat", []) => {
                let patterns = self.subscribed(Topic::Pattern, None).await;
                patterns.map_or_else(error, |all| Answer::count(all.len()))
            }
            _ => error(unknown_subcommand("PUBSUB", subcommand)),
        }
    }

    /// For INFO: how many channels, patterns and channels of shards have subscribers. If their
    /// names are too many to gather, those of this node count.
    pub(crate) async fn count_topics(&self) -> [usize; 3] {
        let count = async |(topic, _): (Topic, &str)| match self.subscribed(topic, None).await {
            Ok(names) => names.len(),
            Err(_) => self.shared.subscriptions.channels(topic).len(),
        };
        tokio::join!(count(TOPICS[0]), count(TOPICS[1]), count(TOPICS[2])).into()
    }

    async fn subscribed(
        &self,
        topic: Topic,
        pattern: Option<&Bytes>,
    ) -> Result<BTreeSet<Bytes>, String> {
        let words: Vec<Bytes> = std::iter::once(word_for(topic)).chain(pattern.cloned()).collect();
        let mut names = BTreeSet::new();
        for (_, answer) in ask_all(&self.node, &self.shared, Question::Subscribed, &words).await? {
            let Answer::List(found) = answer else { continue };
            names.extend(found.into_iter().filter_map(|name| match name {
                Answer::Text(name) => Some(name),
                _ => None,
            }));
        }
        Ok(names)
    }
}

fn channel_of(call: &Call) -> Option<Channel> {
    let [name, channel, _] = &call.arguments[..] else { return None };
    match name {
        _ if name.eq_ignore_ascii_case(b"publish") => Some((Topic::Channel, channel.clone())),
        _ if name.eq_ignore_ascii_case(b"spublish") => Some((Topic::Shard, channel.clone())),
        _ => None,
    }
}

fn word_for(topic: Topic) -> Bytes {
    TOPICS.into_iter().find(|(known, _)| *known == topic).map_or("", |(_, word)| word).into()
}

fn topic_named(word: &Bytes) -> Option<Topic> {
    TOPICS.into_iter().find(|(_, known)| word == known).map(|(topic, _)| topic)
}

/// The sums of all nodes. Channels whose names are too long to have subscribers are missing.
async fn count(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    question: Question,
    channels: BTreeSet<Channel>,
) -> Counts {
    let possible = channels.into_iter().filter(|(_, name)| name.len() <= CHANNEL_BYTES_MAX);
    let (channels, mut counts) = (possible.collect::<Vec<_>>(), Counts::new());
    let longest = channels.iter().map(|(_, name)| name.len()).max().unwrap_or(0);
    for part in channels.chunks(COUNTED_AT_ONCE / (longest + size_of::<Channel>())) {
        let words = part.iter().flat_map(|(topic, name)| [word_for(*topic), name.clone()]);
        let words: Vec<Bytes> = words.collect();
        for (_, answer) in ask_all(node, shared, question, &words).await.unwrap_or_default() {
            let Answer::List(numbers) = answer else { continue };
            for (channel, number) in part.iter().zip(numbers) {
                if let Answer::Integer(number) = number {
                    let sum = counts.entry(channel.clone()).or_default();
                    *sum = sum.saturating_add(number);
                }
            }
        }
    }
    counts
}

/// Answers [`Question::Subscribers`] and [`Question::Receivers`].
pub(crate) fn count_here(shared: &Shared, question: Question, words: &[Bytes]) -> Option<Answer> {
    let counts = words.as_chunks::<2>().0.iter().map(|pair| {
        let (topic, all) = (topic_named(&pair[0])?, &shared.subscriptions);
        Some(Answer::count(match question {
            Question::Receivers => all.count(topic, &pair[1]),
            _ => all.exact_count(topic, &pair[1]),
        }))
    });
    counts.collect::<Option<_>>().map(Answer::List)
}

/// Answers [`Question::Subscribed`].
pub(crate) fn names_here(shared: &Shared, words: &[Bytes]) -> Option<Answer> {
    let (mut steps, mut found) = (16 * MATCHING_STEPS, Vec::new());
    for name in shared.subscriptions.channels(topic_named(words.first()?)?) {
        match words.get(1).map(|pattern| fits_within(pattern, &name, &mut steps)) {
            None | Some(Some(true)) => found.push(Answer::Text(name)),
            Some(Some(false)) => {}
            Some(None) => {
                return Some(error("ERR there are too many channels to compare with this"));
            }
        }
    }
    Some(Answer::List(found))
}

//! SUBSCRIBE and its kin, and the messages that come of them.

use crate::available;
use crate::change_watch;
use crate::connection::Connection;
use crate::limits::OUTPUT_BYTES;
use crate::sentinel::SWITCHED;
use crate::subscriptions::{Heard, Topic};
use crate::wire::reply_writer::{self, Protocol};
use bytes::Bytes;
use redis_commands::Answer;

/// What a command changes, and whether it subscribes.
fn change(name: &str) -> Option<(Topic, bool)> {
    Some(match name {
        "subscribe" => (Topic::Channel, true),
        "psubscribe" => (Topic::Pattern, true),
        "ssubscribe" => (Topic::Shard, true),
        "unsubscribe" => (Topic::Channel, false),
        "punsubscribe" => (Topic::Pattern, false),
        "sunsubscribe" => (Topic::Shard, false),
        _ => return None,
    })
}

pub(crate) fn is_subscription(name: &str) -> bool {
    change(name).is_some()
}

/// What version 2 of the protocol lets subscribers say: it cannot tell answers from messages.
pub(crate) fn is_for_subscribers(name: &[u8]) -> bool {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    is_subscription(&name) || ["ping", "quit", "reset"].contains(&&*name)
}

fn text(text: &'static str) -> Answer {
    Answer::Text(Bytes::from_static(text.as_bytes()))
}

impl Connection {
    /// Each channel has an answer of its own.
    pub(crate) async fn subscribe(&mut self, name: &str, channels: &[Bytes]) -> Result<(), String> {
        let Some((topic, subscribes)) = change(name) else { return Ok(()) };
        let kind = match (topic, subscribes) {
            (Topic::Changes, _) => return Ok(()),
            (Topic::Channel, true) => "subscribe",
            (Topic::Pattern, true) => "psubscribe",
            (Topic::Shard, true) => "ssubscribe",
            (Topic::Channel, false) => "unsubscribe",
            (Topic::Pattern, false) => "punsubscribe",
            (Topic::Shard, false) => "sunsubscribe",
        };
        if subscribes {
            self.begin_listening().await?;
        }
        let mut answers = Vec::new();
        if let Some(listener) = &mut self.listener {
            let all = if channels.is_empty() { listener.names(topic) } else { channels.to_vec() };
            let counts = match subscribes {
                true => listener.subscribe(topic, &all, self.node.memory()),
                false => Ok(all.iter().map(|name| listener.unsubscribe(topic, name)).collect()),
            };
            if counts.is_err() {
                self.listener.take_if(|listener| listener.is_idle());
            }
            answers.extend(all.into_iter().map(Answer::Text).zip(counts?));
        } else {
            answers.extend(channels.iter().map(|channel| (Answer::Text(channel.clone()), 0)));
        }
        if answers.is_empty() {
            let count = self.listener.as_ref().map_or(0, |listener| listener.count(topic));
            answers.push((Answer::Null, count));
        }
        for (channel, count) in answers {
            self.put_push(&[text(kind), channel, Answer::count(count)]);
        }
        self.listener.take_if(|listener| listener.is_idle());
        Ok(())
    }

    pub(crate) async fn begin_listening(&mut self) -> Result<(), String> {
        if self.shared.sentinel.is_some() {
            self.listen();
            return Ok(());
        }
        // The listener comes first: the last subscriber that leaves ends the listening.
        self.listen();
        if let Err(why) = change_watch::listen(&self.node, &self.shared).await {
            self.listener.take_if(|listener| listener.is_idle());
            return Err(why);
        }
        if self.shared.slots.is_none() {
            available::change_events::begin(&self.node, &self.shared);
        }
        Ok(())
    }

    /// Gives the client a listener, unless it has one.
    pub(crate) fn listen(&mut self) {
        let (number, memory) = (self.session.id, self.node.memory());
        self.listener.get_or_insert_with(|| self.shared.subscriptions.listener(number, memory));
    }

    /// Writes a message, and those that have come behind it, until they are enough to be sent.
    pub(crate) fn put_heard(&mut self, heard: Heard) {
        let mut next = Some(heard);
        while let Some(heard) = next {
            self.put_message(heard);
            if self.out.len() > OUTPUT_BYTES {
                return;
            }
            next = self.listener.as_mut().and_then(|listener| listener.ready());
        }
    }

    fn put_message(&mut self, heard: Heard) {
        let Heard { topic, subscribed, mut message } = heard;
        let is_switch = self.shared.sentinel.is_some() && message.channel == SWITCHED;
        if is_switch {
            message.text = self.switch_in_network(&message.text);
        }
        // The events of a Sentinel are for all who have logged in, as is a general distrust.
        let is_general = is_switch || topic == Topic::Changes && message.changed_keys().is_none();
        if !is_general && !self.may_hear(message.database) {
            return;
        }
        if topic == Topic::Changes {
            let tracking = self.session.tracking.as_ref();
            if let Some(redirect) = tracking.and_then(|tracking| tracking.redirect.as_ref()) {
                return redirect.outbox.add(message.changed_keys());
            }
            // A client may begin to track before it says HELLO 3. Until then nothing is told.
            if self.session.protocol == Protocol::Two {
                return;
            }
            let keys = message.changed_keys().map(|keys| keys.into_iter().map(Answer::Text));
            let keys = keys.map_or(Answer::Null, |keys| Answer::List(keys.collect()));
            return self.put_push(&[text("invalidate"), keys]);
        }
        let (channel, said) = (Answer::Text(message.channel), Answer::Text(message.text));
        match topic {
            Topic::Changes => {}
            Topic::Channel => self.put_push(&[text("message"), channel, said]),
            Topic::Shard => self.put_push(&[text("smessage"), channel, said]),
            Topic::Pattern => {
                let pattern = Answer::Text(subscribed);
                self.put_push(&[text("pmessage"), pattern, channel, said]);
            }
        }
    }

    /// Whether the client may read a database. For a view, that includes the database it shows.
    fn may_hear(&self, database: u8) -> bool {
        let may_read = |one| self.session.login.check(&self.node, Some(one), (true, false)).is_ok();
        may_read(database) && self.shared.available.shown_by(database).is_none_or(may_read)
    }

    pub(crate) fn put_push(&mut self, items: &[Answer]) {
        reply_writer::put_push(&mut self.out, items, self.session.protocol);
    }

    /// Whether the client may only say what subscribers say.
    pub(crate) fn only_listens(&self) -> bool {
        self.session.protocol == Protocol::Two
            && self.listener.as_ref().is_some_and(|listener| listener.has_topics())
    }
}

//! What members say when they join, as far as the coordinator looks at it.
//!
//! Clients choose the protocol, and the coordinator passes on what they say. Only of consumers does
//! it know the form: a version, then the topics (Kafka's `ConsumerProtocolSubscription`).

use crate::assignments::{NamedPartitions, get_nullable_bytes, get_partitions, put_name};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::collections::BTreeSet;

/// The protocol type of consumers.
pub(crate) const CONSUMER: &str = "consumer";

/// What a classic consumer says when it joins.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Subscription {
    pub(crate) version: i16,
    pub(crate) topics: BTreeSet<String>,
    /// What it keeps reading while it joins. Only cooperative consumers keep anything.
    pub(crate) owned: NamedPartitions,
    pub(crate) rack: Option<String>,
}

impl Subscription {
    /// `None` if it names no topics in the usual form. The later fields may be missing.
    pub(crate) fn read(mut said: &[u8]) -> Option<Subscription> {
        let version = said.try_get_i16().ok()?;
        let topics = get_topics(&mut said)?.into_iter().map(text).collect();
        let mut subscription = Subscription { version, topics, ..Subscription::default() };
        subscription.read_rest(said);
        Some(subscription)
    }

    fn read_rest(&mut self, mut said: &[u8]) -> Option<()> {
        let _user_data = get_nullable_bytes(&mut said)?;
        self.owned = get_partitions(&mut said).filter(|_| self.version >= 1)?;
        let _generation = said.try_get_i32().ok().filter(|_| self.version >= 3)?;
        let length = usize::try_from(said.try_get_i16().ok()?).ok()?;
        self.rack = Some(text(said.get(..length)?));
        Some(())
    }
}

/// The subscription to these topics, in the version that all consumers read.
#[must_use]
pub fn subscription_to(topics: &BTreeSet<String>) -> Bytes {
    let mut out = BytesMut::new();
    // A longer name cannot be written, and no topic has one.
    let names = || topics.iter().filter(|name| i16::try_from(name.len()).is_ok());
    out.put_i16(0);
    out.put_u32(names().count() as u32);
    names().for_each(|name| put_name(&mut out, name));
    // No user data.
    out.put_i32(-1);
    out.freeze()
}

/// Whether a static member that has restarted wants the same as before, so that it can go on with
/// its partitions. Consumers also say what they owned, and in which generation. After a restart,
/// that always differs, and does not count.
pub(crate) fn wants_the_same(
    protocol_type: &str,
    before: &[(String, Bytes)],
    now: &[(String, Bytes)],
) -> bool {
    let is_same = |old: &Bytes, new: &Bytes| {
        old == new
            || protocol_type == CONSUMER && topics(old).is_some_and(|old| Some(old) == topics(new))
    };
    before.len() == now.len()
        && before.iter().zip(now).all(|(old, new)| old.0 == new.0 && is_same(&old.1, &new.1))
}

/// The topics that a consumer subscribes to; `None` if it does not say them in the usual form.
fn topics(said: &[u8]) -> Option<BTreeSet<&[u8]>> {
    get_topics(&mut said.get(2..)?)
}

fn get_topics<'a>(said: &mut &'a [u8]) -> Option<BTreeSet<&'a [u8]>> {
    let mut topics = BTreeSet::new();
    for _ in 0..said.try_get_u32().ok()? {
        let length = said.try_get_u16().ok()?;
        topics.insert(said.split_off(..usize::from(length))?);
    }
    Some(topics)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(topics: &[&str], behind: &[u8]) -> Vec<(String, Bytes)> {
        let mut said = vec![0, 3];
        said.extend((topics.len() as u32).to_be_bytes());
        for topic in topics {
            said.extend((topic.len() as u16).to_be_bytes());
            said.extend(topic.as_bytes());
        }
        said.extend(behind);
        vec![("range".to_owned(), said.into())]
    }

    #[test]
    fn a_subscription_needs_only_its_topics() {
        let owned = b"\0\0\0\x01\0\x01a\0\0\0\x01\0\0\0\x04";
        let rest = [b"\0\0\0\x01u", &owned[..], b"\0\0\0\x09\0\x02eu"].concat();
        let said = says(&["a"], &rest).remove(0).1;
        let whole = Subscription::read(&said).expect("it is one");
        assert_eq!((whole.version, whole.rack.as_deref()), (3, Some("eu")));
        assert_eq!(whole.owned, [("a".to_owned(), vec![4])]);
        for length in 0..said.len() {
            let topics = Subscription::read(&said[..length]).map(|cut_off| cut_off.topics);
            assert_eq!(topics.as_ref(), (length >= 9).then_some(&whole.topics), "{length}");
        }
        let written = Subscription::read(&subscription_to(&whole.topics));
        assert_eq!(written, Some(Subscription { topics: whole.topics, ..Default::default() }));
    }

    #[test]
    fn only_the_topics_of_a_consumer_count() {
        let before = says(&["a", "b"], &[1, 2, 3]);
        let is_same = |now: &[(String, Bytes)]| wants_the_same(CONSUMER, &before, now);
        assert!(is_same(&says(&["b", "a"], &[9])));
        assert!(!is_same(&says(&["a"], &[1, 2, 3])) && !is_same(&says(&["a", "c"], &[1, 2, 3])));
        assert!(!wants_the_same("connect", &before, &says(&["a", "b"], &[9])));
        let other = vec![("sticky".to_owned(), before[0].1.clone())];
        assert!(!is_same(&other) && !is_same(&[]));
        let cut_off = vec![("range".to_owned(), before[0].1.slice(..8))];
        assert!(!is_same(&cut_off) && wants_the_same(CONSUMER, &cut_off, &cut_off));
    }
}

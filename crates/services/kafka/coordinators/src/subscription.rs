//! What members say when they join, as far as the coordinator looks at it.
//!
//! Clients choose the protocol, and the coordinator passes on what they say. Only of consumers does
//! it know the form: a version, then the topics (Kafka's `ConsumerProtocolSubscription`).

use bytes::Bytes;
use std::collections::BTreeSet;

/// The protocol type of consumers.
pub(crate) const CONSUMER: &str = "consumer";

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
    let (_version, rest) = said.split_first_chunk::<2>()?;
    let (count, mut rest) = rest.split_first_chunk::<4>()?;
    let mut topics = BTreeSet::new();
    for _ in 0..u32::from_be_bytes(*count) {
        let (length, name) = rest.split_first_chunk::<2>()?;
        let (name, behind) = name.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
        topics.insert(name);
        rest = behind;
    }
    Some(topics)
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

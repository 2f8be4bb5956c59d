//! Client quotas: how many bytes a second users and clients may write and read.
//!
//! A quota is for a user, for a client id, or for both together, and each may stand for all that
//! have none of their own. The most specific one counts, as in Kafka. Each node counts by itself.
//! A client that has taken too much is told how long to wait, and not heard until then.
//!
//! Not here: where quotas are kept (`cluster_settings`), and the calls that change them
//! (`quota_service`).

use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use store::DecodeError;
use store::codec::{get_i64, get_string, get_u8, get_u32, put_bytes, put_count};

/// Kafka's names of the rates, in bytes a second.
pub(crate) const PRODUCED: &str = "producer_byte_rate";
pub(crate) const CONSUMED: &str = "consumer_byte_rate";

/// A client may take at once what it is allowed in this time, as in Kafka.
const BURST_SECONDS: f64 = 10.0;
/// No client is held up longer than this. Only a request that is very large for the quota costs
/// more.
const LONGEST_WAIT: Duration = Duration::from_secs(3600);
/// Clients that are counted at a time.
const COUNTED_MAX: usize = 10_000;

const VERSION: u8 = 1;

/// For whom of a kind a quota is.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// It does not depend on this kind.
    #[default]
    Any,
    /// Each that has no quota of its own.
    Others,
    Named(String),
}

/// For whom a quota is.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entity {
    pub(crate) user: Part,
    pub(crate) client: Part,
}

/// What one entity may take, by the names of the rates.
pub(crate) type Rates = BTreeMap<String, f64>;

fn put_part(out: &mut BytesMut, part: &Part) {
    match part {
        Part::Any => out.put_u8(0),
        Part::Others => out.put_u8(1),
        Part::Named(name) => {
            out.put_u8(2);
            put_bytes(out, name.as_bytes());
        }
    }
}

fn get_part(input: &mut Bytes) -> Result<Part, DecodeError> {
    match get_u8(input)? {
        0 => Ok(Part::Any),
        1 => Ok(Part::Others),
        2 => get_string(input).map(Part::Named),
        _ => Err(DecodeError("a newer version wrote the quota")),
    }
}

impl Entity {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_part(&mut out, &self.user);
        put_part(&mut out, &self.client);
        out.freeze()
    }

    pub(crate) fn decode(mut name: Bytes) -> Result<Entity, DecodeError> {
        Ok(Entity { user: get_part(&mut name)?, client: get_part(&mut name)? })
    }
}

pub(crate) fn encode_rates(rates: &Rates) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    put_count(&mut out, rates.len());
    for (name, rate) in rates {
        put_bytes(&mut out, name.as_bytes());
        out.put_u64(rate.to_bits());
    }
    out.freeze()
}

pub(crate) fn decode_rates(mut record: Bytes) -> Result<Rates, DecodeError> {
    let input = &mut record;
    if get_u8(input)? != VERSION {
        return Err(DecodeError("a newer version wrote the quota"));
    }
    let count = get_u32(input)?;
    let rate = |input: &mut Bytes| Ok(f64::from_bits(get_i64(input)?.cast_unsigned()));
    (0..count).map(|_| Ok((get_string(input)?, rate(input)?))).collect()
}

/// The quotas of a cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Quotas(pub(crate) BTreeMap<Entity, Rates>);

impl Quotas {
    /// The rate that counts for a client, and the names of those who share it.
    fn find(&self, user: &str, client: &str, rate: &str) -> Option<(f64, (String, String))> {
        if self.0.is_empty() {
            return None;
        }
        let parts = |name: &str| [Part::Named(name.to_owned()), Part::Others, Part::Any];
        for user_part in parts(user) {
            for client_part in parts(client) {
                let entity = Entity { user: user_part.clone(), client: client_part };
                if let Some(rate) = self.0.get(&entity).and_then(|rates| rates.get(rate)) {
                    let name = |part: &Part, name: &str| match part {
                        Part::Any => String::new(),
                        Part::Others | Part::Named(_) => name.to_owned(),
                    };
                    return Some((*rate, (name(&entity.user, user), name(&entity.client, client))));
                }
            }
        }
        None
    }
}

/// What a client may take at once. `None`: it has no quota.
pub(crate) fn burst_bytes(quotas: &Quotas, user: &str, client: &str, rate: &str) -> Option<usize> {
    let (rate, _) = quotas.find(user, client, rate)?;
    Some((rate * BURST_SECONDS) as usize)
}

/// Leaky Bucket: what was taken and is not paid off yet, at a time.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    bytes: f64,
    at: Monotonic,
}

impl Bucket {
    fn left(self, rate: f64, now: Monotonic) -> f64 {
        (self.bytes - now.since(self.at).as_secs_f64() * rate).max(0.0)
    }
}

type Counted = (&'static str, String, String);

/// What clients have taken at this node.
#[derive(Debug, Default)]
pub(crate) struct Consumption(Mutex<BTreeMap<Counted, (f64, Bucket)>>);

impl Consumption {
    /// Counts bytes. Returns how long the client has to wait.
    pub(crate) fn add(
        &self,
        quotas: &Quotas,
        (user, client): (&str, &str),
        (rate_name, bytes): (&'static str, usize),
        now: Monotonic,
    ) -> Duration {
        let Some((rate, (user, client))) = quotas.find(user, client, rate_name) else {
            return Duration::ZERO;
        };
        let mut counted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if counted.len() >= COUNTED_MAX {
            counted.retain(|_, (rate, bucket)| bucket.left(*rate, now) > 0.0);
        }
        if counted.len() >= COUNTED_MAX {
            counted.clear();
        }
        let new = (rate, Bucket { bytes: 0.0, at: now });
        let (known, bucket) = counted.entry((rate_name, user, client)).or_insert(new);
        let longest = LONGEST_WAIT.as_secs_f64();
        let taken = bucket.left(*known, now) + bytes as f64;
        *known = rate;
        *bucket = Bucket { bytes: taken.min(rate * (BURST_SECONDS + longest)), at: now };
        let seconds = bucket.bytes / rate - BURST_SECONDS;
        Duration::from_secs_f64(seconds.clamp(0.0, longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Part {
        Part::Named(name.to_owned())
    }

    fn quotas(list: &[(Part, Part, f64)]) -> Quotas {
        let quota = |(user, client, rate): &(Part, Part, f64)| {
            let entity = Entity { user: user.clone(), client: client.clone() };
            (entity, Rates::from([(PRODUCED.to_owned(), *rate)]))
        };
        Quotas(list.iter().map(quota).collect())
    }

    #[test]
    fn the_most_specific_quota_counts() {
        let quotas = quotas(&[
            (named("ann"), named("shop"), 1.0),
            (named("ann"), Part::Others, 2.0),
            (named("ann"), Part::Any, 3.0),
            (Part::Others, named("shop"), 4.0),
            (Part::Others, Part::Any, 5.0),
            (Part::Any, named("logs"), 6.0),
        ]);
        let find = |user, client| quotas.find(user, client, PRODUCED).map(|(rate, _)| rate);
        assert_eq!(find("ann", "shop"), Some(1.0));
        assert_eq!(find("ann", "logs"), Some(2.0));
        assert_eq!(find("bob", "shop"), Some(4.0));
        assert_eq!(find("bob", "logs"), Some(5.0), "users come before clients");
        assert_eq!(quotas.find("ann", "shop", CONSUMED), None);
        let shared = quotas.find("bob", "logs", PRODUCED).expect("there is one").1;
        assert_eq!(shared, ("bob".to_owned(), String::new()), "all clients of the user");
    }

    #[test]
    fn a_client_waits_for_what_it_took_too_much() {
        let quotas = quotas(&[(Part::Any, Part::Others, 1000.0)]);
        let taken = Consumption::default();
        let take = |client, bytes, second| {
            let now = Monotonic(0).after(Duration::from_secs(second));
            taken.add(&quotas, ("ann", client), (PRODUCED, bytes), now).as_millis()
        };
        assert_eq!(take("a", 10_000, 0), 0, "a burst");
        assert_eq!(take("a", 2_000, 0), 2000);
        assert_eq!(take("b", 2_000, 0), 0, "another client");
        assert_eq!(take("a", 1_000, 3), 0, "it has waited");
        assert_eq!(take("a", 100_000, 3), 100_000, "as long as it takes");
        assert_eq!(take("a", 1 << 30, 3), 3_600_000, "no client waits longer");
        assert_eq!(take("a", 0, 603), 3_000_000);
    }

    #[test]
    fn quotas_are_read_as_they_were_written() {
        let entity = Entity { user: named("ann"), client: Part::Others };
        assert_eq!(Entity::decode(entity.encode()), Ok(entity));
        let rates = Rates::from([(PRODUCED.to_owned(), 1.5), (CONSUMED.to_owned(), 1e9)]);
        assert_eq!(decode_rates(encode_rates(&rates)), Ok(rates));
        assert!(decode_rates(Bytes::from_static(&[9, 0, 0, 0, 0])).is_err());
    }
}

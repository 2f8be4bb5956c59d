//! Partitioner: which partition a record goes to, as Kafka clients choose it.
//!
//! Clients differ in their default: Java's hashes keys with MurmurHash2, librdkafka's with CRC-32,
//! Sarama's with FNV-1a. The names are those of librdkafka's setting `partitioner`.

/// How a record finds its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioning {
    By(Partitioner),
    Fixed(u32),
}

impl Default for Partitioning {
    fn default() -> Partitioning {
        Partitioning::By(Partitioner::Murmur2Random)
    }
}

/// The numbers are stored. Those with `Random` send a record without a key to any partition; the
/// others hash it as an empty key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    Murmur2Random = 1,
    Murmur2 = 2,
    /// An empty key counts as none.
    ConsistentRandom = 3,
    Consistent = 4,
    Fnv1aRandom = 5,
    Fnv1a = 6,
    /// Ignores the key.
    Random = 7,
}

impl Partitioner {
    pub const ALL: [Partitioner; 7] = [
        Partitioner::Murmur2Random,
        Partitioner::Murmur2,
        Partitioner::ConsistentRandom,
        Partitioner::Consistent,
        Partitioner::Fnv1aRandom,
        Partitioner::Fnv1a,
        Partitioner::Random,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Partitioner::Murmur2Random => "murmur2_random",
            Partitioner::Murmur2 => "murmur2",
            Partitioner::ConsistentRandom => "consistent_random",
            Partitioner::Consistent => "consistent",
            Partitioner::Fnv1aRandom => "fnv1a_random",
            Partitioner::Fnv1a => "fnv1a",
            Partitioner::Random => "random",
        }
    }

    /// The partition of a key; `None` if any partition may get the record.
    ///
    /// # Panics
    /// If there are no partitions.
    pub(crate) fn partition_of(self, key: Option<&[u8]>, partitions: u32) -> Option<u32> {
        let key = match self {
            Partitioner::Random => return None,
            Partitioner::ConsistentRandom => key.filter(|key| !key.is_empty())?,
            Partitioner::Murmur2Random | Partitioner::Fnv1aRandom => key?,
            _ => key.unwrap_or_default(),
        };
        let hash = match self {
            Partitioner::Murmur2Random | Partitioner::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Partitioner::Fnv1aRandom | Partitioner::Fnv1a => {
                fnv1a(key).cast_signed().unsigned_abs()
            }
            _ => crc32fast::hash(key),
        };
        Some(hash % partitions)
    }
}

/// FNV-1a of 32 bits (Fowler, Noll and Vo). The crate `fnv` has only that of 64 bits.
fn fnv1a(data: &[u8]) -> u32 {
    data.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// MurmurHash2 of 32 bits (Austin Appleby), with the seed of Kafka's Java client.
fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ data.len() as u32;
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let mut word = u32::from_le_bytes(*word).wrapping_mul(M);
        word = (word ^ (word >> 24)).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ word;
    }
    if !rest.is_empty() {
        for (at, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * at);
        }
        hash = hash.wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of `UtilsTest.testMurmur2` in Apache Kafka.
    #[test]
    fn hashes_are_those_of_kafka() {
        let known = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ];
        for (text, hash) in known {
            assert_eq!(murmur2(text.as_bytes()).cast_signed(), hash, "{text}");
        }
        assert_eq!(Partitioner::Murmur2Random.partition_of(Some(b"abc"), 10), Some(7));
    }

    /// Where `kcat -P -X partitioner=NAME` (librdkafka 2.0.2) puts keys among 97 partitions.
    #[test]
    fn partitions_are_those_of_librdkafka() {
        let keys =
            ["a", "7", "21", "abc", "order-7", "foobar", "ünï", "a-little-bit-longer-string"];
        let murmur2 = [49, 31, 41, 77, 62, 13, 35, 47];
        let crc32 = [80, 64, 80, 62, 29, 41, 42, 28];
        let fnv1a = [49, 73, 65, 41, 69, 0, 77, 8];
        let known = [
            ("murmur2_random", murmur2, Some(35), None),
            ("murmur2", murmur2, Some(35), Some(35)),
            ("consistent_random", crc32, None, None),
            ("consistent", crc32, Some(0), Some(0)),
            ("fnv1a_random", fnv1a, Some(68), None),
            ("fnv1a", fnv1a, Some(68), Some(68)),
        ];
        for (partitioner, (name, of_keys, of_empty, of_null)) in Partitioner::ALL.iter().zip(known)
        {
            let of = |key: Option<&str>| partitioner.partition_of(key.map(str::as_bytes), 97);
            assert_eq!(partitioner.name(), name);
            assert_eq!(keys.map(|key| of(Some(key))), of_keys.map(Some), "{name}");
            assert_eq!((of(Some("")), of(None)), (of_empty, of_null), "{name}");
        }
        assert_eq!(Partitioner::Random.partition_of(Some(b"a"), 97), None);
    }
}

//! Filter: a blocked Bloom filter (Putze, Sanders and Singler, 2007) over the keys of a run.

/// About one absent key in a hundred passes.
const BITS_PER_KEY: usize = 10;
const PROBES: u32 = 6;
/// A block is one cache line.
const BLOCK_BITS: usize = 512;

pub(super) struct Filter(Vec<[u64; BLOCK_BITS / 64]>);

impl Filter {
    pub(super) fn new(keys: usize) -> Filter {
        Filter(vec![Default::default(); 1 + keys * BITS_PER_KEY / BLOCK_BITS])
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        let (block, bits) = self.places(key);
        bits.for_each(|bit| self.0[block][bit / 64] |= 1 << (bit % 64));
    }

    pub(super) fn may_contain(&self, key: &[u8]) -> bool {
        let (block, mut bits) = self.places(key);
        bits.all(|bit| self.0[block][bit / 64] & (1 << (bit % 64)) != 0)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    fn places(&self, key: &[u8]) -> (usize, impl Iterator<Item = usize> + use<>) {
        let word = |part: &[u8]| part.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
        let hash = key.chunks(8).fold(key.len() as u64, |hash, part| mixed(hash) ^ word(part));
        let (block, bits) = (mixed(hash), mixed(!hash));
        let bit = move |probe| (bits >> (probe * BLOCK_BITS.ilog2())) as usize % BLOCK_BITS;
        ((block % self.0.len() as u64) as usize, (0..PROBES).map(bit))
    }
}

/// The finalizer of SplitMix64.
fn mixed(bits: u64) -> u64 {
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_added_keys_pass_and_few_others() {
        let key = |number: u64| [&b"tab:"[..], &number.to_be_bytes()].concat();
        let mut filter = Filter::new(10_000);
        (0..10_000).for_each(|number| filter.add(&key(2 * number)));
        let passed =
            |odd: u64| (0..10_000_u64).filter(|at| filter.may_contain(&key(2 * at + odd))).count();
        assert_eq!(passed(0), 10_000);
        assert!(passed(1) < 200, "{}", passed(1));
    }
}

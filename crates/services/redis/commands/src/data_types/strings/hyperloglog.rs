//! HyperLogLog: estimates how many different elements there were.
//!
//! Flajolet et al., "HyperLogLog: the analysis of a near-optimal cardinality estimation algorithm"
//! (2007), with the estimator of Ertl, "New cardinality estimation algorithms for HyperLogLog
//! sketches" (2017). The string of a key has the format of Redis, so that it can be moved between
//! the two.

use crate::answer::Answer;
use crate::arguments::check_name;
use crate::command::Access::{Read, Write};
use crate::command::Merging::{Reads, Refused};
use crate::command::{Command, command};
use crate::data_types::strings::change_text;
use crate::failure::{Result, refuse};
use crate::key_places::Keys;
use crate::state::State;
use bytes::Bytes;

pub(crate) const COMMANDS: &[Command] = &[
    command("pfadd", -2, Write, Refused, add).plain().event("pfadd").docs(
        "hyperloglog",
        "2.8.9",
        "Adds elements to an estimate of how many there were",
    ),
    command("pfcount", -2, Read, Reads, count).keys(Keys::ALL).docs(
        "hyperloglog",
        "2.8.9",
        "Estimates how many different elements there were",
    ),
    command("pfmerge", -2, Write, Refused, merge).keys(Keys::ALL).event("pfadd").docs(
        "hyperloglog",
        "2.8.9",
        "Unites estimates",
    ),
];

/// Bits of a hash that choose a register.
const INDEX_BITS: u32 = 14;
const REGISTERS: usize = 1 << INDEX_BITS;
/// Greatest value of a register, and one more.
const RANKS: usize = 64 - INDEX_BITS as usize + 2;
const MAGIC: &[u8; 4] = b"HYLL";
const HEAD: usize = 16;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
/// The sparse form is used up to this size.
const SPARSE_BYTES: usize = 3000;
/// Greatest value that it can hold.
const SPARSE_RANK: u8 = 32;

struct Registers(Box<[u8; REGISTERS]>);

impl Registers {
    fn new() -> Registers {
        Registers(vec![0; REGISTERS].try_into().expect("it has this length"))
    }

    /// Reads the string of a key. `None` if it is corrupt.
    fn decode(text: &[u8]) -> Option<Registers> {
        let mut registers = Registers::new();
        let body = &text[HEAD..];
        if text[4] == DENSE {
            let byte = |at: usize| u16::from(body.get(at).copied().unwrap_or(0));
            for (index, register) in registers.0.iter_mut().enumerate() {
                let (at, shift) = (index * 6 / 8, index * 6 % 8);
                *register = ((byte(at) | byte(at + 1) << 8) >> shift) as u8 & 0x3f;
            }
            return (body.len() == REGISTERS * 6 / 8).then_some(registers);
        }
        let (mut index, mut rest) = (0, body);
        while let Some((first, others)) = rest.split_first() {
            rest = others;
            let (length, value) = match first >> 6 {
                0 => (usize::from(first & 0x3f) + 1, 0),
                1 => {
                    let (second, others) = rest.split_first()?;
                    rest = others;
                    (usize::from(first & 0x3f) << 8 | usize::from(*second), 0)
                }
                _ => (usize::from(first & 3) + 1, (first >> 2 & 0x1f) + 1),
            };
            let length = if first >> 6 == 1 { length + 1 } else { length };
            registers.0.get_mut(index..index + length)?.fill(value);
            index += length;
        }
        (index == REGISTERS).then_some(registers)
    }

    fn encode(&self) -> Bytes {
        let sparse = self.sparse();
        let (form, body) = match sparse.filter(|body| body.len() <= SPARSE_BYTES) {
            Some(body) => (SPARSE, body),
            None => (DENSE, self.dense()),
        };
        let mut text = [&MAGIC[..], &[form, 0, 0, 0], &self.estimate().to_le_bytes()].concat();
        text.extend(body);
        text.into()
    }

    fn dense(&self) -> Vec<u8> {
        let mut body = vec![0; REGISTERS * 6 / 8 + 1];
        for (index, register) in self.0.iter().enumerate() {
            let (at, shift) = (index * 6 / 8, index * 6 % 8);
            let bits = u16::from(*register) << shift;
            body[at] |= bits as u8;
            body[at + 1] |= (bits >> 8) as u8;
        }
        body.pop();
        body
    }

    /// Runs of equal registers. `None` if one is too great.
    fn sparse(&self) -> Option<Vec<u8>> {
        const LONG: usize = 1 << 14;
        let mut body = Vec::new();
        for run in self.0.chunk_by(|one, next| one == next) {
            let (value, mut left) = (run[0], run.len());
            if value > SPARSE_RANK {
                return None;
            }
            while left > 0 {
                let most = if value > 0 { 4 } else { LONG };
                let length = left.min(most);
                match value {
                    0 if length <= 64 => body.push(length as u8 - 1),
                    0 => body.extend((0x4000 | (length - 1) as u16).to_be_bytes()),
                    value => body.push(0x80 | (value - 1) << 2 | (length as u8 - 1)),
                }
                left -= length;
            }
        }
        Some(body)
    }

    /// Returns whether this has changed anything.
    fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur(element);
        let index = hash as usize & (REGISTERS - 1);
        // One more bit ends the count of zeros.
        let rest = hash >> INDEX_BITS | 1 << (64 - INDEX_BITS);
        let rank = rest.trailing_zeros() as u8 + 1;
        let grows = rank > self.0[index];
        if grows {
            self.0[index] = rank;
        }
        grows
    }

    fn merge(&mut self, other: &Registers) {
        let pairs = self.0.iter_mut().zip(other.0.iter());
        pairs.for_each(|(own, other)| *own = (*own).max(*other));
    }

    fn estimate(&self) -> u64 {
        let mut counts = [0_u32; 64];
        self.0.iter().for_each(|register| counts[usize::from(*register)] += 1);
        let all = REGISTERS as f64;
        let mut sum = all * tau((all - f64::from(counts[RANKS - 1])) / all);
        for count in counts[1..RANKS - 1].iter().rev() {
            sum = (sum + f64::from(*count)) * 0.5;
        }
        sum += all * sigma(f64::from(counts[0]) / all);
        (0.5 / std::f64::consts::LN_2 * all * all / sum).round() as u64
    }
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut power, mut sum) = (1.0, x);
    loop {
        x *= x;
        let before = sum;
        sum += x * power;
        power += power;
        if sum.to_bits() == before.to_bits() {
            return sum;
        }
    }
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut power, mut sum) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = sum;
        power *= 0.5;
        sum -= (1.0 - x).powi(2) * power;
        if sum.to_bits() == before.to_bits() {
            return sum / 3.0;
        }
    }
}

/// `MurmurHash64A` with the seed of Redis.
fn murmur(text: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    const SEED: u64 = 0xadc8_3b19;
    let mix = |word: u64| {
        let word = word.wrapping_mul(FACTOR);
        (word ^ word >> 47).wrapping_mul(FACTOR)
    };
    let mut hash = SEED ^ (text.len() as u64).wrapping_mul(FACTOR);
    let (words, rest) = text.as_chunks::<8>();
    for word in words {
        hash = (hash ^ mix(u64::from_le_bytes(*word))).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u64::from_le_bytes(last)).wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> 47).wrapping_mul(FACTOR);
    hash ^ hash >> 47
}

fn registers(state: &State<'_>, key: &[u8]) -> Result<Option<Registers>> {
    let Some(text) = state.string(key)? else { return Ok(None) };
    let is_known = text.len() >= HEAD && text.starts_with(MAGIC) && text[4] <= SPARSE;
    if !is_known {
        return refuse("WRONGTYPE Key is not a valid HyperLogLog string value.");
    }
    match Registers::decode(&text) {
        Some(registers) => Ok(Some(registers)),
        None => refuse("INVALIDOBJ Corrupted HLL object detected"),
    }
}

fn add(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_name(&call[1])?;
    let known = registers(state, &call[1])?;
    let mut has_changed = known.is_none();
    let mut registers = known.unwrap_or_else(Registers::new);
    for element in &call[2..] {
        has_changed |= registers.add(element);
    }
    if has_changed {
        change_text(state, &call[1], registers.encode())?;
    }
    Ok(Answer::Integer(has_changed.into()))
}

fn union(state: &State<'_>, keys: &[Bytes]) -> Result<Registers> {
    let mut all = Registers::new();
    for key in keys {
        if let Some(registers) = registers(state, key)? {
            all.merge(&registers);
        }
    }
    Ok(all)
}

fn count(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(union(state, &call[1..])?.estimate() as usize))
}

fn merge(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    check_name(&call[1])?;
    let all = union(state, &call[1..])?;
    change_text(state, &call[1], all.encode())?;
    Ok(Answer::OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_are_close_and_both_forms_hold_them() {
        let (mut registers, mut added) = (Registers::new(), 0);
        for wanted in [1, 100, 1_000, 30_000, 200_000] {
            for number in added..wanted {
                registers.add(&u64::to_be_bytes(number));
            }
            added = wanted;
            let (found, text) = (registers.estimate() as f64, registers.encode());
            let error = (found - wanted as f64).abs() / wanted as f64;
            assert!(error < 0.03, "{found} of {wanted}");
            assert_eq!(text[4], if wanted > 1_000 { DENSE } else { SPARSE });
            let read = Registers::decode(&text).expect("it was encoded");
            assert!(read.0 == registers.0, "{wanted}");
        }
    }

    #[test]
    fn a_cut_text_is_no_panic() {
        let mut registers = Registers::new();
        for number in 0..500_u64 {
            registers.add(&number.to_be_bytes());
        }
        let text = registers.encode();
        for length in HEAD..text.len() {
            assert!(Registers::decode(&text[..length]).is_none());
        }
    }
}

//! Blocks: stretches of a table's keys with about 32 rows each, which TABLESAMPLE SYSTEM selects.
//!
//! The bytes of a key are read as the digits of a number, and the numbers between the first and the
//! last key are divided evenly. Each position has the digits that some rows show there, so texts
//! and keys of several columns get dense numbers too. If a trial finds the blocks far from even,
//! the table has none, and its rows are selected singly.
//!
//! Invariant: each possible key lies in exactly one block, so each row has the same chance.

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, Direction};

use crate::catalog::storage_prefix;
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::hash_of_bytes;

const BLOCK_ROWS: u64 = 32;
/// A smaller table has no blocks, and a huge one has larger blocks.
const BLOCKS_MIN: u64 = 256;
const BLOCKS_MAX: u64 = 1 << 20;
/// Rows at each end of the table that tell the digits.
const END_ROWS: usize = 32;
/// Blocks of the trial, and rounds in which their rows may show further digits.
const TRIAL_BLOCKS: u128 = 12;
const ROUNDS: usize = 3;
/// The numbers of the keys stay below this.
const NUMBERS_MAX: u128 = 1 << 112;

pub(crate) struct Blocks {
    /// The least and the greatest byte at each position of a key.
    digits: Vec<[u8; 2]>,
    /// The number of the first key, the numbers of each block, and the number of blocks.
    first: u128,
    width: u128,
    count: u128,
}

impl Blocks {
    /// It follows from the table's rows alone.
    pub(crate) fn of(storage: u32, context: &mut Context) -> Result<Option<Self>> {
        let rows = context.transaction()?.estimate(storage)?.rows;
        let count = (rows / BLOCK_ROWS).next_power_of_two().min(BLOCKS_MAX);
        if count < BLOCKS_MIN {
            return Ok(None);
        }
        let table = Span::prefix(&storage_prefix(storage));
        let mut keys = keys_in(&table, Direction::Ascending, END_ROWS, context)?;
        keys.extend(keys_in(&table, Direction::Descending, END_ROWS, context)?);
        let expected = (rows / count) as usize;
        for _ in 0..ROUNDS {
            keys.sort();
            let Some(blocks) = Self::between(&keys, count.into()) else { return Ok(None) };
            let mut sizes = Vec::new();
            for trial in 0..TRIAL_BLOCKS {
                let block =
                    blocks.span((2 * trial + 1) * blocks.count / (2 * TRIAL_BLOCKS), &table);
                // The first rows behind an empty block may show further digits.
                let behind = Span { start: block.start.clone(), end: table.end.clone() };
                let found =
                    keys_in(&behind, Direction::Ascending, expected.min(END_ROWS), context)?;
                sizes.push(found.iter().filter(|key| block.contains(key)).count());
                keys.extend(found);
            }
            if 4 * sizes.iter().sum::<usize>() >= sizes.len() * expected.min(END_ROWS) {
                return Ok(Some(blocks));
            }
        }
        Ok(None)
    }

    /// `keys` ascend, from the table's first to its last one.
    fn between(keys: &[Bytes], count: u128) -> Option<Self> {
        let (mut digits, mut numbers) = (Vec::new(), 1);
        while numbers < NUMBERS_MAX >> 8 {
            let bytes = keys.iter().filter_map(|key| key.get(digits.len()).copied());
            let Some((least, most)) = bytes.clone().min().zip(bytes.max()) else { break };
            digits.push([least, most]);
            numbers *= radix([least, most]);
        }
        let mut blocks = Self { digits, first: 0, width: 1, count };
        let (first, last) = (blocks.number(keys.first()?), blocks.number(keys.last()?));
        (blocks.first, blocks.width) = (first, (last - first + 1).div_ceil(count));
        blocks.count = (last - first + 1).div_ceil(blocks.width);
        (2 * blocks.count >= count).then_some(blocks)
    }

    /// The greatest number whose key is not above this one, or zero.
    fn number(&self, key: &[u8]) -> u128 {
        let (mut number, mut rest) = (0, self.digits.iter().copied().map(radix).product::<u128>());
        for (position, &[least, most]) in self.digits.iter().enumerate() {
            match key.get(position) {
                Some(byte) if *byte > most => return number + rest - 1,
                Some(byte) if *byte >= least => {
                    rest /= radix([least, most]);
                    number += rest * u128::from(byte - least);
                }
                _ => return number.saturating_sub(1),
            }
        }
        number
    }

    fn key(&self, mut number: u128) -> Bytes {
        let mut key = vec![0; self.digits.len()];
        for (byte, digits) in key.iter_mut().zip(&self.digits).rev() {
            *byte = digits[0] + (number % radix(*digits)) as u8;
            number /= radix(*digits);
        }
        key.into()
    }

    fn span(&self, block: u128, table: &Span) -> Span {
        let start_of = |block| self.key(self.first + block * self.width);
        Span {
            start: if block == 0 { table.start.clone() } else { start_of(block) },
            end: if block + 1 == self.count { table.end.clone() } else { start_of(block + 1) },
        }
    }

    pub(crate) fn block_of(&self, key: &[u8]) -> [u8; 4] {
        let block = self.number(key).saturating_sub(self.first) / self.width;
        (block.min(self.count - 1) as u32).to_be_bytes()
    }

    /// The ascending spans of the selected blocks.
    pub(in crate::execute) fn selected(
        &self,
        storage: u32,
        percent: f64,
        seed: f64,
        context: &mut Context,
    ) -> Result<Vec<Span>> {
        context.charge(self.count as usize / 16)?;
        let table = Span::prefix(&storage_prefix(storage));
        let blocks = (0..self.count)
            .filter(|block| is_selected(&(*block as u32).to_be_bytes(), percent, seed));
        Ok(blocks.map(|block| self.span(block, &table)).collect())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let numbers = [self.first, self.width, self.count].map(u128::to_be_bytes);
        [numbers.as_flattened(), self.digits.as_flattened()].concat()
    }

    /// `None` for no bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (numbers, digits) = bytes.split_first_chunk::<48>()?;
        let number = |place: usize| u128::from_be_bytes(numbers.as_chunks().0[place]);
        Some(Self {
            digits: digits.as_chunks().0.to_vec(),
            first: number(0),
            width: number(1),
            count: number(2),
        })
    }
}

/// Whether a sample has the row or block that these bytes identify.
pub(crate) fn is_selected(identity: &[u8], percent: f64, seed: f64) -> bool {
    // Adding zero makes -0 and 0 one seed.
    let hash = hash_of_bytes(identity, (seed + 0.0).to_bits()) as u32;
    f64::from(hash) < percent / 100.0 * (f64::from(u32::MAX) + 1.0)
}

fn radix([least, most]: [u8; 2]) -> u128 {
    u128::from(most - least) + 1
}

fn keys_in(
    span: &Span,
    direction: Direction,
    limit: usize,
    context: &mut Context,
) -> Result<Vec<Bytes>> {
    let rows = context.scan_packed(span, direction, limit, Check::Never)?;
    Ok(rows.iter().map(|(key, _)| Bytes::copy_from_slice(key)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_lies_in_the_span_of_its_block() {
        let known = ["u100", "u1999", "u5x", "u87"].map(Bytes::from);
        let blocks = Blocks::decode(&Blocks::between(&known, 64).unwrap().encode()).unwrap();
        let table = Span { start: Bytes::from("t"), end: Bytes::from("w") };
        let numbers = (0..2000).map(|number| format!("u{number}"));
        for key in numbers.chain(["t", "u", "u!", "u3!", "u3~", "u~", "v"].map(String::from)) {
            let block = u32::from_be_bytes(blocks.block_of(key.as_bytes()));
            assert!(blocks.span(block.into(), &table).contains(key.as_bytes()), "{key}");
        }
    }
}

//! Spool: a list of records in a temporary file, but for its last block.

use std::borrow::Borrow;

use bytes::{Buf, Bytes};
use mutants::Threshold;

use super::{BLOCK_BYTES, BlockFile, SpillError, TempSpace};

const LENGTH_BYTES: usize = 4;

/// Takes the memory of one block. Its users keep short lists in memory themselves.
pub struct Spool {
    space: TempSpace,
    file: Option<BlockFile>,
    /// How many records lie in the file up to the end of each block.
    counts: Vec<usize>,
    last_block: Vec<u8>,
    length: usize,
}

impl Spool {
    #[must_use]
    pub fn new(space: TempSpace) -> Spool {
        Spool { space, file: None, counts: Vec::new(), last_block: Vec::new(), length: 0 }
    }

    /// Adds the record that `write` appends to its argument. After an error, it is not added.
    pub fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), SpillError> {
        if Threshold::SpillBlockBytes.is_reached(self.last_block.len(), BLOCK_BYTES) {
            let file = match &mut self.file {
                Some(file) => file,
                none => none.insert(BlockFile::create(&self.space)?),
            };
            file.append(&mut self.last_block)?;
            self.counts.push(self.length);
        }
        let start = self.last_block.len();
        self.last_block.extend_from_slice(&[0; LENGTH_BYTES]);
        write(&mut self.last_block);
        let Ok(length) = u32::try_from(self.last_block.len() - start - LENGTH_BYTES) else {
            self.last_block.truncate(start);
            return Err(SpillError::Failed("a row is too long for a temporary file".to_owned()));
        };
        self.last_block[start..start + LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        self.length += 1;
        Ok(())
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The rest of the block that has this record, beginning with it.
    fn block_from(&self, position: usize) -> Result<Bytes, SpillError> {
        let number = self.counts.partition_point(|count| *count <= position);
        let mut block = match &self.file {
            Some(file) if number < self.counts.len() => file.read(number)?,
            _ => Bytes::copy_from_slice(&self.last_block),
        };
        let first = number.checked_sub(1).map_or(0, |before| self.counts[before]);
        for _ in first..position {
            take_record(&mut block)?;
        }
        Ok(block)
    }
}

fn take_record(block: &mut Bytes) -> Result<Bytes, SpillError> {
    match block.try_get_u32() {
        Ok(length) if length as usize <= block.len() => Ok(block.split_to(length as usize)),
        _ => Err(SpillError::damaged()),
    }
}

/// Reads a spool in order. `S` owns, shares or borrows it. A record keeps its block in memory.
pub struct Records<S> {
    spool: S,
    position: usize,
    block: Bytes,
}

impl<S: Borrow<Spool>> Records<S> {
    /// Begins with the record at `position`.
    pub fn new(spool: S, position: usize) -> Records<S> {
        Records { spool, position, block: Bytes::new() }
    }

    fn read(&mut self) -> Result<Bytes, SpillError> {
        if self.block.is_empty() {
            self.block = self.spool.borrow().block_from(self.position)?;
        }
        self.position += 1;
        take_record(&mut self.block)
    }
}

impl<S: Borrow<Spool>> Iterator for Records<S> {
    type Item = Result<Bytes, SpillError>;

    fn next(&mut self) -> Option<Self::Item> {
        (self.position < self.spool.borrow().length).then(|| self.read())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mutants::ShrunkThresholds;

    #[test]
    fn records_of_any_length_are_read_from_any_position() {
        let _shrunk = ShrunkThresholds::new(&[(Threshold::SpillBlockBytes, 40)].into());
        let all: Vec<Bytes> =
            (0..60_u8).map(|one| vec![one; usize::from(one % 50)].into()).collect();
        let mut spool = Spool::new(TempSpace::default());
        all.iter().for_each(|record| spool.push(|out| out.extend_from_slice(record)).unwrap());
        assert!(spool.counts.len() > 10);
        for position in 0..=all.len() {
            let read: Result<Vec<Bytes>, _> = Records::new(&spool, position).collect();
            assert_eq!(read.unwrap(), all[position..]);
        }
    }
}

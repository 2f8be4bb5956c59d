//! A temporary file of numbered blocks, each followed by its checksum.

use bytes::Bytes;

use super::{ScratchFile, SpillError, TempSpace};

/// A good size for blocks that are read in order.
pub const BLOCK_BYTES: usize = 64 << 10;
const CHECKSUM_BYTES: usize = 4;

pub struct BlockFile {
    file: Box<dyn ScratchFile>,
    /// Where each block's checksum ends.
    ends: Vec<u64>,
    space: TempSpace,
    /// An append has failed, and may have left a part of its block.
    failure: Option<SpillError>,
}

impl BlockFile {
    pub fn create(space: &TempSpace) -> Result<BlockFile, SpillError> {
        let file = space.scratch.create(space.purpose)?;
        Ok(BlockFile { file, ends: Vec::new(), space: space.clone(), failure: None })
    }

    /// Moves `block` to the file, and returns its number. After an error, `block` is as it was.
    pub fn append(&mut self, block: &mut Vec<u8>) -> Result<usize, SpillError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let (start, length) = (self.bytes(), block.len());
        let stored = (length + CHECKSUM_BYTES) as u64;
        self.space.take(stored)?;
        block.extend_from_slice(&checksum(block, start));
        if let Err(failure) = self.file.append(block) {
            block.truncate(length);
            self.space.give_back(stored);
            return Err(self.failure.insert(failure).clone());
        }
        block.clear();
        self.ends.push(start + stored);
        Ok(self.ends.len() - 1)
    }

    /// # Panics
    /// If there is no such block.
    pub fn read(&self, number: usize) -> Result<Bytes, SpillError> {
        let start = number.checked_sub(1).map_or(0, |before| self.ends[before]);
        let mut block = vec![0; (self.ends[number] - start) as usize];
        self.file.read_at(&mut block, start)?;
        let length = block.len() - CHECKSUM_BYTES;
        if block[length..] != checksum(&block[..length], start) {
            return Err(SpillError::damaged());
        }
        block.truncate(length);
        Ok(block.into())
    }

    #[must_use]
    pub fn blocks(&self) -> usize {
        self.ends.len()
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

impl Drop for BlockFile {
    fn drop(&mut self) {
        self.space.give_back(self.bytes());
    }
}

/// Covers the block's place too.
fn checksum(block: &[u8], start: u64) -> [u8; CHECKSUM_BYTES] {
    crc32c::crc32c_append(crc32c::crc32c(&start.to_be_bytes()), block).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_count_against_the_limit_until_they_are_dropped() {
        let space = TempSpace { limit: Some(30), ..TempSpace::default() };
        let mut first = BlockFile::create(&space).unwrap();
        assert_eq!(first.append(&mut vec![7; 16]), Ok(0));
        let (mut second, mut block) = (BlockFile::create(&space).unwrap(), vec![8; 16]);
        assert_eq!(second.append(&mut block), Err(SpillError::OverLimit(30)));
        drop(first);
        assert_eq!(second.append(&mut block), Ok(0));
        assert_eq!(second.read(0), Ok(vec![8; 16].into()));
        assert_eq!(space.progress.temporary_bytes(), 20);
    }

    #[test]
    fn a_changed_or_misplaced_block_is_not_read() {
        let mut file = BlockFile::create(&TempSpace::default()).unwrap();
        (1..=2).for_each(|byte| _ = file.append(&mut vec![byte; 4]));
        let mut stored = vec![0; 16];
        file.file.read_at(&mut stored, 0).unwrap();
        stored.copy_within(..8, 8);
        stored[1] ^= 1;
        file.file = Box::new(stored);
        assert_eq!([0, 1].map(|number| file.read(number).is_err()), [true, true]);
    }
}

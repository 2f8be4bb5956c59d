//! Encodes and decodes the start of a segment: its header, and the records that repeat the state of
//! every group. The layout is in docs/internals/formats.md, "Segment header".

use crate::batch_codec;
use crate::record_codec::{self, Belonging, FoundRecord, u32_at, u64_at};
use crate::{Damage, FileId, limits};
use bytes::Bytes;

/// The format version that this build writes, and the only one that it reads.
pub(crate) const FORMAT_VERSION: u32 = 1;

/// Length of the header. It is one disk sector, which is written completely or not at all. The
/// first fields stay the same in every future version: magic, version, checksum of this sector,
/// incarnation.
pub(crate) const SEGMENT_HEADER_BYTES: usize = 512;

const MAGIC: [u8; 8] = *b"QUOR-WAL";

/// The end of the segment before this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PreviousEnd {
    pub(crate) segment: u64,
    /// Offset after its last batch. Later bytes were never acknowledged.
    pub(crate) end: u64,
    /// Sequence number of the last batch before this segment.
    pub(crate) sequence: u64,
}

/// The header of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    /// The number of the segment and of its file. It is never used again.
    pub(crate) incarnation: u64,
    /// Sequence number of the segment's first batch.
    pub(crate) base_sequence: u64,
    /// `None` in the first segment of the log.
    pub(crate) previous: Option<PreviousEnd>,
    /// Low-water mark: the oldest segment still needed.
    pub(crate) oldest: u64,
    /// Set while earlier damage is not repaired.
    pub(crate) damage: Option<Damage>,
    /// The newest batch before this segment that contains the state of a group, or 0.
    pub(crate) state_sequence: u64,
}

/// The start of a segment, as read from disk.
#[derive(Clone, Debug)]
pub(crate) struct Opening {
    pub(crate) header: SegmentHeader,
    /// The header's sector and the records after it.
    pub(crate) bytes: Bytes,
    /// The state and the released position of every group.
    pub(crate) records: Vec<FoundRecord>,
    /// Offset of the first batch.
    pub(crate) first_batch: u64,
}

/// The content of a file's first sector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sector {
    /// A segment header, with the length and the number of the records after it.
    Segment(SegmentHeader, u32, u32),
    /// A segment with another format version.
    UnknownVersion(u32),
    /// No valid header for this file. It was never written completely, is corrupt, or belongs to
    /// the segment that used the file before.
    Other,
}

impl SegmentHeader {
    /// The header and the `count` records in `opening`, in whole blocks. Adds the records'
    /// checksums.
    pub(crate) fn encode(&self, opening: &[u8], count: u32) -> Vec<u8> {
        let mut bytes = vec![0; SEGMENT_HEADER_BYTES];
        bytes[0..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        let previous = self.previous.unwrap_or(PreviousEnd { segment: 0, end: 0, sequence: 0 });
        let damage = self.damage.clone().unwrap_or(Damage { file: FileId(0), offset: 0 });
        let words = [
            self.incarnation,
            self.base_sequence,
            previous.segment,
            previous.end,
            previous.sequence,
            self.oldest,
            damage.file.0,
            damage.offset,
            self.state_sequence,
        ];
        for (word, at) in words.iter().zip((16..).step_by(8)) {
            bytes[at..at + 8].copy_from_slice(&word.to_le_bytes());
        }
        let opening_len = u32::try_from(opening.len()).expect("openings are below 4 GiB");
        bytes[88..92].copy_from_slice(&opening_len.to_le_bytes());
        bytes[92..96].copy_from_slice(&count.to_le_bytes());
        let checksum = sector_checksum(&bytes);
        bytes[12..16].copy_from_slice(&checksum.to_le_bytes());
        bytes.extend_from_slice(opening);
        record_codec::seal(&mut bytes, SEGMENT_HEADER_BYTES, &self.belonging());
        let len = limits::round_up_to_block(bytes.len() as u64);
        bytes.resize(usize::try_from(len).expect("openings are below 4 GiB"), 0);
        bytes
    }

    fn belonging(&self) -> Belonging {
        Belonging { incarnation: self.incarnation, sequence: self.base_sequence, base: 0 }
    }

    /// Reads the first sector of `file`.
    pub(crate) fn decode(bytes: &[u8], file: FileId) -> Sector {
        if bytes.len() < SEGMENT_HEADER_BYTES || bytes[0..8] != MAGIC {
            return Sector::Other;
        }
        let bytes = &bytes[..SEGMENT_HEADER_BYTES];
        if sector_checksum(bytes) != u32_at(bytes, 12) || u64_at(bytes, 16) != file.0 {
            return Sector::Other;
        }
        let version = u32_at(bytes, 8);
        if version != FORMAT_VERSION {
            return Sector::UnknownVersion(version);
        }
        let previous = PreviousEnd {
            segment: u64_at(bytes, 32),
            end: u64_at(bytes, 40),
            sequence: u64_at(bytes, 48),
        };
        let damage = Damage { file: FileId(u64_at(bytes, 64)), offset: u64_at(bytes, 72) };
        let header = SegmentHeader {
            incarnation: file.0,
            base_sequence: u64_at(bytes, 24),
            previous: (previous.segment != 0).then_some(previous),
            oldest: u64_at(bytes, 56),
            damage: (damage.file.0 != 0).then_some(damage),
            state_sequence: u64_at(bytes, 80),
        };
        // Numbers must grow from one segment to the next. Otherwise the walk back through the
        // segments might never end.
        let grows = header.previous.is_none_or(|previous| {
            previous.segment < file.0 && previous.sequence < header.base_sequence
        });
        let possible = (1..u64::MAX / 2).contains(&header.base_sequence);
        if !grows || !possible || header.oldest > file.0 {
            return Sector::Other;
        }
        Sector::Segment(header, u32_at(bytes, 88), u32_at(bytes, 92))
    }

    /// The records after the header. `bytes` must begin with the header.
    ///
    /// # Errors
    /// The offset of the first invalid record.
    pub(crate) fn opening(
        &self,
        bytes: &[u8],
        opening_len: u32,
        count: u32,
    ) -> Result<Vec<FoundRecord>, usize> {
        let end = SEGMENT_HEADER_BYTES + opening_len as usize;
        batch_codec::records(bytes, SEGMENT_HEADER_BYTES, end, count, &self.belonging())
    }
}

fn sector_checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[0..12]), &bytes[16..SEGMENT_HEADER_BYTES])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_codec::{RecordHeader, RecordKind};
    use clocks::GroupId;
    use proptest::prelude::*;

    fn header() -> SegmentHeader {
        SegmentHeader {
            incarnation: 5,
            base_sequence: 100,
            previous: Some(PreviousEnd { segment: 4, end: 65536, sequence: 99 }),
            oldest: 3,
            damage: Some(Damage { file: FileId(2), offset: 8192 }),
            state_sequence: 77,
        }
    }

    fn encoded() -> Vec<u8> {
        let mut opening = Vec::new();
        let record = RecordHeader::mark(RecordKind::State, GroupId(1), 0);
        record_codec::encode(&mut opening, &record, b"vote");
        header().encode(&opening, 1)
    }

    #[test]
    fn a_header_and_its_opening_are_read_back() {
        let bytes = encoded();
        let Sector::Segment(read, len, count) = SegmentHeader::decode(&bytes, FileId(5)) else {
            panic!("the header is not recognised");
        };
        assert_eq!(read, header());
        let records = read.opening(&bytes, len, count).expect("the opening is whole");
        assert_eq!(&bytes[records[0].payload.clone()], b"vote");
    }

    #[test]
    fn a_leftover_of_another_incarnation_is_no_header() {
        assert_eq!(SegmentHeader::decode(&encoded(), FileId(6)), Sector::Other);
    }

    #[test]
    fn a_version_from_the_future_is_recognised_as_one() {
        let mut bytes = encoded();
        bytes[8..12].copy_from_slice(&2u32.to_le_bytes());
        let torn = SegmentHeader::decode(&bytes, FileId(5));
        assert_eq!(torn, Sector::Other, "a flipped bit is no new version");
        let checksum = sector_checksum(&bytes);
        bytes[12..16].copy_from_slice(&checksum.to_le_bytes());
        assert_eq!(SegmentHeader::decode(&bytes, FileId(5)), Sector::UnknownVersion(2));
    }

    #[test]
    fn every_flipped_bit_is_found() {
        let bytes = encoded();
        for bit in 0..SEGMENT_HEADER_BYTES * 8 {
            let mut rotten = bytes.clone();
            rotten[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::decode(&rotten, FileId(5)), Sector::Other, "bit {bit}");
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_no_header(tail in proptest::collection::vec(any::<u8>(), 0..1024)) {
            prop_assert_eq!(SegmentHeader::decode(&tail, FileId(5)), Sector::Other);
            let mut bytes = MAGIC.to_vec();
            bytes.extend_from_slice(&tail);
            prop_assert_eq!(SegmentHeader::decode(&bytes, FileId(5)), Sector::Other);
        }
    }
}

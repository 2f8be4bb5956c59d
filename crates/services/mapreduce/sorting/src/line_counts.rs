//! Counts equal lines before they are sorted: a hash table with linear probing.
//!
//! A slot holds the first eight bytes of its line, so a short line is counted without a look into
//! the buffer. The table may miss a line: the buffer then keeps it twice, which costs only space.

/// Slots at the beginning.
const SLOTS_MIN: usize = 256;
/// Slots that one search looks at. Lines that collide on purpose cost no more than this.
const PROBES_MAX: usize = 16;
/// From so many distinct lines on, the table is given up unless a line in ten was a repetition.
const TRIAL_LINES: usize = 32 << 10;
/// 2^64 divided by the golden ratio (Knuth's multiplicative hashing).
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A line and its first eight bytes, little-endian and padded with zeros.
#[derive(Clone, Copy)]
pub(crate) struct Line<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) head: u64,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Slot {
    head: u64,
    /// Where the buffer has the line.
    pub(crate) offset: u32,
    length: u32,
    hash: u32,
    /// 0: the slot is free.
    pub(crate) count: u32,
}

pub(crate) struct LineCounts {
    /// Invariant: a power of two, or none once the table is given up.
    slots: Vec<Slot>,
    slots_max: usize,
    distinct: usize,
}

impl LineCounts {
    /// A table that grows to at most so many bytes.
    pub(crate) fn new(bytes_max: usize) -> LineCounts {
        let slots_max = bytes_max / size_of::<Slot>();
        LineCounts { slots: vec![Slot::default(); SLOTS_MIN], slots_max, distinct: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.slots.len() * size_of::<Slot>()
    }

    pub(crate) fn is_used(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Counts the line if it is known, and says so. Otherwise notes that `text` will have it at
    /// `offset`.
    #[inline]
    pub(crate) fn count(&mut self, line: Line<'_>, text: &[u8], offset: u32) -> bool {
        let (hash, length) = (hash(line), line.bytes.len());
        let mask = self.slots.len() - 1;
        for probe in 0..PROBES_MAX {
            let slot = &mut self.slots[(hash as usize + probe) & mask];
            if slot.count == 0 {
                if self.distinct <= mask / 2 {
                    *slot = Slot { head: line.head, offset, length: length as u32, hash, count: 1 };
                    self.distinct += 1;
                }
                return false;
            }
            if slot.head == line.head
                && slot.length as usize == length
                && (length <= 8 || text[slot.offset as usize..][..length] == *line.bytes)
            {
                slot.count += 1;
                return true;
            }
        }
        false
    }

    /// Grows a table that is half full. Returns false if it is not worth its time: of `seen` lines,
    /// the buffer had to keep `kept`.
    #[inline]
    pub(crate) fn adapt(&mut self, seen: usize, kept: usize) -> bool {
        if kept >= TRIAL_LINES && seen - kept < seen / 10 {
            return false;
        }
        if self.distinct >= self.slots.len() / 2 && 2 * self.slots.len() <= self.slots_max {
            self.grow();
        }
        true
    }

    #[cold]
    fn grow(&mut self) {
        let mut grown = vec![Slot::default(); 2 * self.slots.len()];
        let mask = grown.len() - 1;
        for slot in self.slots.iter().filter(|slot| slot.count != 0) {
            let mut place = slot.hash as usize & mask;
            while grown[place].count != 0 {
                place = (place + 1) & mask;
            }
            grown[place] = *slot;
        }
        self.slots = grown;
    }

    /// Gives the table up, and returns the lines that came more than once.
    pub(crate) fn take_repeated(&mut self) -> impl Iterator<Item = Slot> + use<> {
        std::mem::take(&mut self.slots).into_iter().filter(|slot| slot.count > 1)
    }
}

#[inline]
fn hash(line: Line<'_>) -> u32 {
    let mix = |state: u64, word: u64| {
        let product = u128::from(state ^ word) * u128::from(MULTIPLIER);
        product as u64 ^ (product >> 64) as u64
    };
    let mut state = mix(line.bytes.len() as u64, line.head.rotate_left(8));
    if let (true, Some(last)) = (line.bytes.len() > 8, line.bytes.last_chunk()) {
        for word in line.bytes[8..].as_chunks().0.iter().chain([last]) {
            state = mix(state, u64::from_le_bytes(*word));
        }
    }
    (state >> 32) as u32 ^ state as u32
}

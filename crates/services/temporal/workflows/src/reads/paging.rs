//! Paging: where a page of a list ends. A page can be short or empty although more follows.

use prost::Message;
use structures::frame;
use structures::limits::READ_FUEL;

/// Most bytes of a page, unless its first entry has more. Clients take 4 MiB in all.
pub(crate) const PAGE_BYTES: usize = 2 << 20;
/// Records that are looked at for one page that has an entry. Only fuel ends an empty one.
pub(crate) const SEEN_MAX: usize = 20_000;

/// Whether a read should end with what it has. It has used a quarter of its fuel.
pub(crate) fn has_read_much() -> bool {
    frame::fuel_left() < READ_FUEL / 4 * 3
}

/// The entries of a page so far.
pub(crate) struct Paging<M> {
    pub(crate) entries: Vec<M>,
    count_max: usize,
    bytes: usize,
    seen: usize,
}

impl<M: Message> Paging<M> {
    pub(crate) fn new(count_max: usize) -> Paging<M> {
        Paging { entries: Vec::new(), count_max, bytes: 0, seen: 0 }
    }

    /// Whether the next record is still looked at. The first one always is.
    pub(crate) fn goes_on(&mut self) -> bool {
        self.seen += 1;
        let is_late = self.seen > SEEN_MAX && !self.entries.is_empty();
        let is_full = self.entries.len() >= self.count_max || is_late;
        self.seen == 1 || !is_full && !has_read_much()
    }

    /// Adds an entry. Returns `false` if it has to begin the next page.
    pub(crate) fn takes(&mut self, entry: M) -> bool {
        self.bytes += entry.encoded_len();
        let fits = self.entries.is_empty() || self.bytes <= PAGE_BYTES;
        if fits {
            self.entries.push(entry);
        }
        fits
    }
}

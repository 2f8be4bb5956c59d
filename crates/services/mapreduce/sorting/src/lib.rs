//! What a batch job does for each byte and line: it decodes inputs, and sorts lines for the shuffle
//! with an external merge sort.
//!
//! ```text
//! bytes ─▶ whole_lines ─▶ buffer (counts, sorts) ─▶ run_file ─▶ run_set ─▶ merge ─▶ bytes
//!                         └──────────────── sorter ──────────────────┘
//! ```
//! Lines are ordered by partition, then by the bytes of their key, then by all their bytes
//! ([`order`]). Equal lines travel as one line with a count.
//!
//! Invariant: no public function is generic. `mapreduce_batch` is compiled without optimisation,
//! and a generic function would be compiled there.
//!
//! Not here: files and threads. The caller provides [`Scratch`] space, and sorts on several cores
//! with one [`Sorter`] on each.
#![forbid(unsafe_code)]

mod buffer;
pub mod copy_text;
pub mod decompression;
pub mod file_format;
pub mod limits;
mod line_counts;
pub mod line_filter;
mod merge;
pub mod order;
pub mod pieces;
mod run_file;
mod run_set;
mod sorter;
pub mod standard_error;
mod whole_lines;

pub use buffer::Buffer;
pub use run_file::{ReadAt, Run};
pub use run_set::{RunSet, Scratch, ScratchFile};
pub use sorter::Sorter;
pub use whole_lines::{LineSink, WholeLines};

/// An error that another attempt would meet too.
fn permanent(why: String) -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::InvalidData, why)
}

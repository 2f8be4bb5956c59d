//! External merge sort of lines, for the shuffle of batch jobs.
//!
//! ```text
//! bytes ─▶ whole_lines ─▶ buffer (counts, sorts) ─▶ run_file ─▶ run_set ─▶ merge ─▶ bytes
//!                         └──────────────── sorter ──────────────────┘
//! ```
//! Lines are ordered by partition, then by the bytes of their key, then by all their bytes
//! ([`order`]). Equal lines travel as one line with a count.
//!
//! Not here: files and threads. The caller provides [`Scratch`] space, and sorts on several cores
//! with one [`Sorter`] on each.
#![forbid(unsafe_code)]

mod buffer;
pub mod limits;
mod line_counts;
mod merge;
pub mod order;
mod run_file;
mod run_set;
mod sorter;
mod whole_lines;

pub use buffer::Buffer;
pub use run_file::{ReadAt, Run};
pub use run_set::{RunSet, Scratch, ScratchFile};
pub use sorter::Sorter;
pub use whole_lines::{LineSink, WholeLines};

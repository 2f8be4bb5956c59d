//! Cuts a value into chunks that fit one command.

use std::ops::ControlFlow;

use rdb::{FileReader, Item};

use crate::failure::Result;
use crate::limits::{CHUNK_BYTES, CHUNK_ITEMS};

/// Reads the value of the last key. No chunk is empty, and a large item has one of its own.
pub(super) fn each_chunk(
    reader: &mut FileReader<'_>,
    take: &mut dyn FnMut(Vec<Item>) -> Result<()>,
) -> Result<()> {
    let (mut chunk, mut bytes, mut taken) = (Vec::new(), 0, Ok(()));
    let read = reader.value(&mut |item| {
        let texts = if let Item::Entry { pairs, .. } = &item { pairs.len() } else { 1 };
        let more = item.bytes() + texts * size_of::<rdb::Text>();
        if chunk.len() == CHUNK_ITEMS || !chunk.is_empty() && bytes + more > CHUNK_BYTES {
            (taken, bytes) = (take(std::mem::take(&mut chunk)), 0);
        }
        bytes += more;
        chunk.push(item);
        if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    taken?;
    read?;
    if chunk.is_empty() { Ok(()) } else { take(chunk) }
}

pub(super) fn is_of_stream(item: &Item) -> bool {
    !matches!(
        item,
        Item::String(_)
            | Item::Element(_)
            | Item::Member(_)
            | Item::Field { .. }
            | Item::Scored { .. }
    )
}

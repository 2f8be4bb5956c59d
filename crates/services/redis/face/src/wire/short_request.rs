//! Takes a short request that has arrived whole, in one pass over its bytes. Nearly all are such.
//!
//! It refuses nothing: whatever else has arrived is left for `request_reader`.

use crate::limits::{SHORT_ARGUMENTS, SHORT_LENGTH_DIGITS};
use bytes::{Buf, Bytes, BytesMut};

/// The arguments of the first request. With `None`, nothing was taken.
pub(super) fn take(received: &mut BytesMut) -> Option<Vec<Bytes>> {
    let (count, head) = length_line(received, b'*')?;
    // For each argument, the bytes since the one before it, and its own.
    let mut places = [(0, 0); SHORT_ARGUMENTS];
    let places = places.get_mut(..count).filter(|places| !places.is_empty())?;
    let (mut rest, mut before) = (&received[head..], head);
    for place in &mut *places {
        let (length, line) = length_line(rest, b'$')?;
        *place = (before + line, length);
        (rest, before) = (rest.get(line + length + 2..)?, 2);
    }
    let argument = |&(skipped, length): &(usize, usize)| {
        received.advance(skipped);
        received.split_to(length).freeze()
    };
    let arguments = places.iter().map(argument).collect();
    received.advance(2);
    Some(arguments)
}

/// The number in a line such as `$12`, and the bytes of that line.
fn length_line(bytes: &[u8], kind: u8) -> Option<(usize, usize)> {
    let (mut rest, mut number) = (bytes.strip_prefix(&[kind])?, 0);
    for digits in 1..=SHORT_LENGTH_DIGITS {
        let [digit @ b'0'..=b'9', behind @ ..] = rest else { return None };
        (rest, number) = (behind, number * 10 + usize::from(digit - b'0'));
        if let [b'\r', b'\n', ..] = rest {
            return Some((number, digits + 3));
        }
    }
    None
}

//! Joins the two parts of a name for one look-up. Short names need no allocation.

use crate::limits::STACK_NAME_BYTES;

/// Calls `look` with the bytes of `head`, followed by those of `tail`.
pub fn with_joined<T>(head: &[u8], tail: &[u8], look: impl FnOnce(&[u8]) -> T) -> T {
    let mut buffer = [0; STACK_NAME_BYTES];
    let Some(name) = buffer.get_mut(..head.len() + tail.len()) else {
        return look(&[head, tail].concat());
    };
    let (first, last) = name.split_at_mut(head.len());
    first.copy_from_slice(head);
    last.copy_from_slice(tail);
    look(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_on_both_sides_of_the_limit_are_joined_alike() {
        for length in [0, STACK_NAME_BYTES - 2, STACK_NAME_BYTES - 1] {
            let tail = vec![7; length];
            assert_eq!(with_joined(b"ab", &tail, <[u8]>::to_vec), [b"ab", &tail[..]].concat());
        }
    }
}

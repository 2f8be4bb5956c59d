//! Cuts the lines of an output into the pieces that one transaction delivers, and counts lines.

use std::io::{self, BufRead, BufReader, Read, Write};

use crate::limits::{PIECE_BYTES, PIECE_LINES};

/// The next piece, and the number of its lines. It lacks its last newline if the input does.
pub fn read_piece(from: &mut dyn Read) -> io::Result<(Vec<u8>, u64)> {
    let (mut from, mut lines, mut count) = (BufReader::new(from), Vec::new(), 0);
    while count < PIECE_LINES && lines.len() < PIECE_BYTES {
        if from.read_until(b'\n', &mut lines)? == 0 {
            break;
        }
        count += 1;
    }
    Ok((lines, count as u64))
}

/// Counts the newlines that are written to it.
pub struct LineCount(pub u64);

impl Write for LineCount {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += memchr::memchr_iter(b'\n', bytes).count() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_ends_with_the_line_that_reaches_a_limit() {
        for (width, expected) in [(2, PIECE_LINES), (PIECE_BYTES / 2, 2), (PIECE_BYTES - 1, 2)] {
            let line = [&b"x".repeat(width - 1)[..], b"\n"].concat();
            let (lines, count) = read_piece(&mut &line.repeat(expected + 1)[..]).unwrap();
            let mut counted = LineCount(0);
            counted.write_all(&lines).unwrap();
            assert_eq!((lines.len(), count, counted.0), (width * expected, expected as u64, count));
        }
    }
}

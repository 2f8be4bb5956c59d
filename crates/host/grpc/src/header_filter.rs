//! Removes each invalid `:authority` from the header blocks of one connection (HPACK, RFC 7541).
//!
//! A removed field may have entered the client's dynamic table, and is then missing from the
//! library's. So later references to it are removed too, and those to older entries are renumbered.
//! Both tables count from their newest entry, and the library's has room for all that the client
//! still knows. The filter therefore needs two bits for each entry, and no names, values or sizes.
//!
//! Not here: frames (`lenient_authority`), and errors in a block, which the library finds.

use crate::huffman;
use crate::limits::AUTHORITY_BYTES_MAX;
use hyper::http::uri::Authority;

const NAME: &[u8] = b":authority";
/// Its entry in the static table, whose value is empty.
const STATIC_AUTHORITY: usize = 1;
const FIRST_DYNAMIC: usize = 62;

/// The first bits of a field (RFC 7541, section 6). With none of them, it is a literal that does
/// not enter the table.
const INDEXED: u8 = 0x80;
const ENTERS_TABLE: u8 = 0x40;
const SIZE_UPDATE: u8 = 0x20;
/// The first bit of a string.
const HUFFMAN: u8 = 0x80;

/// The library rejects a longer integer.
const INTEGER_BYTES_MAX: usize = 5;

#[derive(Default)]
pub(crate) struct HeaderFilter {
    next: Next,
    /// The start of a field that continues in the next frame: at most three integers, a short name
    /// and [`AUTHORITY_BYTES_MAX`].
    held: Vec<u8>,
    /// The client's entries that are named `:authority`. The newest has the lowest bit. A table of
    /// the default 4,096 bytes has at most 128 entries.
    authorities: u128,
    /// Those of them that the library has not seen.
    removed: u128,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Next {
    #[default]
    Field,
    /// So many bytes of a name that is not `:authority`, and then the length of its value.
    Name(usize),
    Value(usize),
    RemovedValue(usize),
}

/// An integer (RFC 7541, section 5.1), with the other bits of its first byte.
#[derive(Clone, Copy)]
struct Integer {
    flags: u8,
    mask: u8,
    value: usize,
}

impl HeaderFilter {
    /// Appends what remains of the next part of a block.
    pub(crate) fn filter(&mut self, fragment: &[u8], output: &mut Vec<u8>) {
        let joined;
        let mut rest = fragment;
        if !self.held.is_empty() {
            joined = [&std::mem::take(&mut self.held), fragment].concat();
            rest = &joined;
        }
        while let Some(later) = self.step(rest, output) {
            rest = later;
        }
        self.held.extend_from_slice(rest);
    }

    pub(crate) fn is_between_fields(&self) -> bool {
        self.next == Next::Field && self.held.is_empty()
    }

    /// Returns the bytes that are left. Changes nothing if it needs more of them.
    fn step<'a>(&mut self, bytes: &'a [u8], output: &mut Vec<u8>) -> Option<&'a [u8]> {
        let left = match self.next {
            Next::Field => return self.field(bytes, output),
            Next::Name(0) => {
                let (length, rest) = Integer::read(bytes, !HUFFMAN)?;
                length.write(output);
                self.next = Next::Value(length.value);
                return Some(rest);
            }
            Next::Value(0) | Next::RemovedValue(0) => {
                self.next = Next::Field;
                return Some(bytes);
            }
            _ if bytes.is_empty() => return None,
            Next::Name(left) | Next::Value(left) | Next::RemovedValue(left) => left,
        };
        let (piece, rest) = bytes.split_at(left.min(bytes.len()));
        let left = left - piece.len();
        self.next = match self.next {
            Next::Name(_) => Next::Name(left),
            Next::Value(_) => Next::Value(left),
            _ => Next::RemovedValue(left),
        };
        if self.next != Next::RemovedValue(left) {
            output.extend_from_slice(piece);
        }
        Some(rest)
    }

    fn field<'a>(&mut self, bytes: &'a [u8], output: &mut Vec<u8>) -> Option<&'a [u8]> {
        let first = *bytes.first()?;
        let kind = [INDEXED, ENTERS_TABLE, SIZE_UPDATE].into_iter().find(|bit| first & bit != 0);
        let (index, rest) = Integer::read(bytes, kind.map_or(0x0f, |bit| bit - 1))?;
        match kind {
            Some(SIZE_UPDATE) => index.write(output),
            Some(INDEXED) if index.value == STATIC_AUTHORITY => {}
            Some(INDEXED) if self.removed & entry_bit(index.value) != 0 => {}
            Some(INDEXED) => self.renumbered(index).write(output),
            _ => return self.literal(index, rest, output),
        }
        Some(rest)
    }

    /// `bytes` follow the index of the field's name. If that is 0, they begin with the name.
    fn literal<'a>(
        &mut self,
        index: Integer,
        bytes: &'a [u8],
        output: &mut Vec<u8>,
    ) -> Option<&'a [u8]> {
        if index.value == STATIC_AUTHORITY || self.authorities & entry_bit(index.value) != 0 {
            return self.authority(index, bytes, output);
        }
        let (name, rest) = match index.value {
            0 => Integer::read(bytes, !HUFFMAN).map(|(length, rest)| (Some(length), rest))?,
            _ => (None, bytes),
        };
        if let Some(length) = name.filter(|length| length.value <= NAME.len()) {
            let (name, value) = rest.split_at_checked(length.value)?;
            if length.decodes(name, |name| name == NAME) {
                return self.authority(index, value, output);
            }
        }
        self.renumbered(index).write(output);
        name.inspect(|length| length.write(output));
        self.next = Next::Name(name.map_or(0, |length| length.value));
        self.make_entry(index);
        Some(rest)
    }

    /// `bytes` begin with the field's value.
    fn authority<'a>(
        &mut self,
        index: Integer,
        bytes: &'a [u8],
        output: &mut Vec<u8>,
    ) -> Option<&'a [u8]> {
        let (length, rest) = Integer::read(bytes, !HUFFMAN)?;
        let is_valid = length.value <= AUTHORITY_BYTES_MAX
            && length.decodes(rest.get(..length.value)?, |text| Authority::try_from(text).is_ok());
        if is_valid {
            Integer { value: STATIC_AUTHORITY, ..index }.write(output);
            length.write(output);
        }
        self.next = if is_valid { Next::Value } else { Next::RemovedValue }(length.value);
        if self.make_entry(index) {
            self.authorities |= 1;
            self.removed |= u128::from(!is_valid);
        }
        Some(rest)
    }

    /// Returns whether the literal that begins with this index enters the table.
    fn make_entry(&mut self, index: Integer) -> bool {
        let enters = index.flags == ENTERS_TABLE;
        self.authorities <<= u32::from(enters);
        self.removed <<= u32::from(enters);
        enters
    }

    /// The index of the same entry in the library's table.
    fn renumbered(&self, index: Integer) -> Integer {
        let newer = entry_bit(index.value).saturating_sub(1);
        Integer { value: index.value - (self.removed & newer).count_ones() as usize, ..index }
    }
}

/// 0 unless the index can name an entry of the dynamic table.
fn entry_bit(index: usize) -> u128 {
    let place = index.checked_sub(FIRST_DYNAMIC).filter(|place| *place < u128::BITS as usize);
    place.map_or(0, |place| 1 << place)
}

impl Integer {
    /// `mask` has the bits of the first byte that belong to the value.
    fn read(bytes: &[u8], mask: u8) -> Option<(Integer, &[u8])> {
        let (first, mut rest) = bytes.split_first()?;
        let mut value = usize::from(first & mask);
        if first & mask == mask {
            for place in 0..INTEGER_BYTES_MAX - 1 {
                let byte;
                (byte, rest) = rest.split_first()?;
                value += usize::from(byte & 0x7f) << (7 * place);
                if byte & 0x80 == 0 {
                    break;
                }
            }
        }
        Some((Integer { flags: first & !mask, mask, value }, rest))
    }

    fn write(self, output: &mut Vec<u8>) {
        let Some(mut rest) = self.value.checked_sub(usize::from(self.mask)) else {
            return output.push(self.flags | self.value as u8);
        };
        output.push(self.flags | self.mask);
        while rest >= 0x80 {
            output.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        output.push(rest as u8);
    }

    /// Whether the string that has this length is a text that passes the test.
    fn decodes(self, string: &[u8], test: impl Fn(&[u8]) -> bool) -> bool {
        match self.flags {
            HUFFMAN => huffman::decode(string).is_some_and(|text| test(&text)),
            _ => test(string),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Literals that enter the table.
    const HOST: &[u8] = b"\x41\x03a:1";
    const LIST: &[u8] = b"\x41\x07a:1,b:2";
    const OTHER: &[u8] = b"\x40\x01k\x01v";

    /// Also if the block comes in two frames, or byte by byte.
    fn assert_becomes(sent: &[&[u8]], expected: &[&[u8]]) {
        let sent = sent.concat();
        let cuts = (0..sent.len()).map(|cut| vec![&sent[..cut], &sent[cut..]]);
        for fragments in cuts.chain([sent.chunks(1).collect()]) {
            let (mut filter, mut output) = (HeaderFilter::default(), Vec::new());
            fragments.iter().for_each(|fragment| filter.filter(fragment, &mut output));
            assert_eq!(output, expected.concat(), "{fragments:x?}");
            assert!(filter.is_between_fields());
        }
    }

    fn integer(flags: u8, mask: u8, value: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        Integer { flags, mask, value }.write(&mut bytes);
        bytes
    }

    #[test]
    fn the_examples_of_the_standard_stay_as_they_are() {
        // RFC 7541, appendix C.4, after an update of the table's size to 1,337 (C.1.2).
        let requests: [&[u8]; 4] = [
            b"\x3f\x9a\x0a",
            b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff",
            b"\x82\x86\x84\xbe\x58\x86\xa8\xeb\x10\x64\x9c\xbf",
            b"\x82\x87\x85\xbf\x40\x88\x25\xa8\x49\xe9\x5b\xa9\x7d\x7f\x89\x25\xa8\x49\xe9\x5b\xb8\
              \xe8\xb4\xbf",
        ];
        assert_becomes(&requests, &requests);
    }

    #[test]
    fn an_invalid_authority_is_removed_in_each_of_its_encodings() {
        // "http://127.0.0.1:29379" as Go writes it.
        let url = b"\x41\x91\x9d\x29\xae\xe3\x0c\x08\x9d\x5c\x0b\x81\x70\xdc\x13\x32\xeb\x2f\x3f";
        let huffman_name = b"\x40\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f\x01/";
        let others: [&[u8]; 5] =
            [b"\x81", b"\x41\x00", b"\x01\x01\xff", b"\x11\x01 ", b"\x40\x0a:authority\x01#"];
        for field in [LIST, url, huffman_name].into_iter().chain(others) {
            assert_becomes(&[b"\x83", field, OTHER], &[b"\x83", OTHER]);
        }
    }

    #[test]
    fn an_authority_beyond_the_limit_is_removed_unread() {
        let of = |bytes| [&[0x41], &integer(0, 0x7f, bytes)[..], &vec![b'a'; bytes]].concat();
        assert_becomes(&[&of(AUTHORITY_BYTES_MAX)], &[&of(AUTHORITY_BYTES_MAX)]);
        assert_becomes(&[&of(AUTHORITY_BYTES_MAX + 1), b"\xbe", OTHER], &[OTHER]);
    }

    #[test]
    fn references_follow_the_table_of_the_library() {
        // The client's table is then OTHER (62), LIST (63), HOST (64), OTHER (65).
        let (sent, kept) = ([OTHER, HOST, LIST, OTHER].concat(), [OTHER, HOST, OTHER].concat());
        let references: [(&[u8], &[u8]); 6] = [
            (b"\xbe\xbf\xc0\xc1", b"\xbe\xbf\xc0"),
            // By name: the older OTHER, the removed entry with a valid value, HOST with an invalid.
            (b"\x0f\x32\x01w", b"\x0f\x31\x01w"),
            (b"\x0f\x30\x01h", b"\x01\x01h"),
            (b"\x0f\x31\x01/", b""),
            // These enter the table, and move the others.
            (b"\x7f\x00\x01h\xbe\xc0\xc1", b"\x41\x01h\xbe\xc0"),
            (b"\x7f\x01\x01/\xbe\xbf\xc1", b"\xbe\xbf"),
        ];
        for (reference, expected) in references {
            assert_becomes(&[&sent, reference], &[&kept, expected]);
        }
    }

    #[test]
    fn the_oldest_entry_of_a_full_table_is_still_known() {
        let (newer, oldest) = (OTHER.repeat(127), integer(INDEXED, 0x7f, FIRST_DYNAMIC + 127));
        assert_becomes(&[LIST, &newer, &oldest], &[&newer]);
    }
}

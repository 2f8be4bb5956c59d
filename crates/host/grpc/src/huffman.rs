//! Decodes HPACK's Huffman code (RFC 7541, appendix B), as far as a host name needs it.

/// The code is canonical, so its symbols by the length of their codes define it. The first have
/// five bits. No symbol with a longer code than these occurs in a URL's authority.
const SYMBOLS: [&[u8]; 9] = [
    b"012aceiost",
    b" %-./3456789=A_bdfghlmnpru",
    b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    b"&*,;XZ",
    b"",
    b"!\"()?",
    b"'+|",
    b"#>",
    b"\0$@[]~",
];
const SHORTEST_BITS: usize = 5;

/// `None` if the string is malformed, or has another symbol.
pub(crate) fn decode(string: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::with_capacity(string.len() * 8 / SHORTEST_BITS);
    // The bits since the last symbol, and the first code of that length.
    let (mut code, mut length, mut first) = (0_usize, 0_usize, 0);
    for bit in string.iter().flat_map(|byte| (0..8).rev().map(move |place| byte >> place & 1)) {
        (code, length) = (code << 1 | usize::from(bit), length + 1);
        let Some(row) = length.checked_sub(SHORTEST_BITS) else { continue };
        let symbols = SYMBOLS.get(row)?;
        if let Some(symbol) = symbols.get(code - first) {
            text.push(*symbol);
            (code, length, first) = (0, 0, 0);
        } else {
            first = (first + symbols.len()) << 1;
        }
    }
    let is_padding = length < 8 && code + 1 == 1 << length;
    is_padding.then_some(text)
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn each_symbol_has_the_code_of_the_standard() {
        // As Python's package hpack encodes them.
        let string = b"\x00\x44\x32\x14\xc7\x42\x54\x55\x65\xd8\x65\xa6\xdc\x75\xe7\xe0\x86\x28\
            \xe4\x96\x69\xe8\xa6\xaa\xec\xb6\xe5\xdb\xd7\xf0\x61\xc5\x8f\x26\x5c\xd9\
            \xf4\x69\xd5\xaf\x66\xdd\xdb\xf8\x71\xe5\xcf\xa7\x5e\xdd\xfc\x79\xf5\xef\
            \xe3\xe7\xeb\xef\xf3\xf7\xf8\xfe\x7f\xaf\xef\xfc\xff\x5f\xef\xfe\x7f\xd7\
            \xfd\xff\xe3\xff\x3f\xfa\xff\xdf\xff\x3f\xfb";
        let symbols = super::SYMBOLS.concat();
        assert_eq!(decode(string), Some(symbols));
    }

    #[test]
    fn other_symbols_and_wrong_padding_are_not_decoded() {
        assert_eq!(decode(b"\x1f"), Some(b"a".to_vec()));
        for string in [b"\xff\xfd".as_slice(), b"\x1e", b"\x1f\xff"] {
            assert_eq!(decode(string), None, "{string:x?}");
        }
    }
}

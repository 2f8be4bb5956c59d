//! The part of the Distinguished Encoding Rules (X.690) that certificates and keys need.

/// Tags of X.680, and the context-specific ones of certificates (RFC 5280, section 4.1).
pub mod tag {
    pub const INTEGER: u8 = 0x02;
    pub const BIT_STRING: u8 = 0x03;
    pub const OCTET_STRING: u8 = 0x04;
    pub const OBJECT_IDENTIFIER: u8 = 0x06;
    pub const SEQUENCE: u8 = 0x30;
    pub const SET: u8 = 0x31;
    /// [0], explicit: a certificate's version, or a key's curve.
    pub const CONTEXT_0: u8 = 0xa0;
    /// [3], explicit: a certificate's extensions.
    pub const CONTEXT_3: u8 = 0xa3;
}

/// One element with its tag.
#[derive(Clone, Copy, Debug)]
pub struct Element<'a> {
    pub tag: u8,
    /// The content, without tag and length.
    pub content: &'a [u8],
    /// All bytes of the element.
    pub whole: &'a [u8],
}

/// Takes the next element (X.690, section 8.1); `None` if there is no complete one.
pub fn element<'a>(input: &mut &'a [u8]) -> Option<Element<'a>> {
    let all = *input;
    let (&[tag, first], mut rest) = all.split_first_chunk()?;
    let length = match first {
        0..=0x7f => usize::from(first),
        0x81..=0x84 => {
            let (digits, after) = rest.split_at_checked(usize::from(first & 0x7f))?;
            rest = after;
            digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit))
        }
        _ => return None,
    };
    let (content, after) = rest.split_at_checked(length)?;
    *input = after;
    Some(Element { tag, content, whole: &all[..all.len() - after.len()] })
}

/// Takes the next element and returns its content; `None` if it has another tag.
pub fn expect<'a>(input: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    element(input).filter(|element| element.tag == tag).map(|element| element.content)
}

/// Encodes an element with this content.
pub(crate) fn tagged(tag: u8, content: &[u8]) -> Vec<u8> {
    let digits = content.len().to_be_bytes();
    let digits = &digits[digits.iter().take_while(|digit| **digit == 0).count()..];
    let mut all = vec![tag];
    match content.len() {
        0..=0x7f => all.push(content.len() as u8),
        _ => {
            all.push(0x80 | digits.len() as u8);
            all.extend_from_slice(digits);
        }
    }
    all.extend_from_slice(content);
    all
}

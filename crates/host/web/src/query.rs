//! The parameters in a URL, as browsers encode them (URL Standard, section 5.1).

use crate::limits::QUERY_BYTES_MAX;
use crate::refusal::Refusal;
use std::collections::BTreeMap;

/// Of parameters with the same name, the last one counts.
pub(crate) fn parameters(query: &str) -> Result<BTreeMap<String, String>, Refusal> {
    if query.len() > QUERY_BYTES_MAX {
        return Err(Refusal::Invalid(format!("the parameters exceed {QUERY_BYTES_MAX} bytes")));
    }
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let malformed = || Refusal::Invalid(format!("{pair:?} is not percent-encoded UTF-8"));
        decoded(name).zip(decoded(value)).ok_or_else(malformed)
    };
    query.split('&').filter(|pair| !pair.is_empty()).map(pair).collect()
}

/// A part of a path, in which `+` is no blank.
pub(crate) fn path(text: &str) -> Option<String> {
    decoded(&text.replace('+', "%2B"))
}

fn decoded(text: &str) -> Option<String> {
    let (mut encoded, mut bytes) = (text.bytes(), Vec::new());
    while let Some(byte) = encoded.next() {
        let mut digit = || char::from(encoded.next()?).to_digit(16);
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => u8::try_from(digit()? * 16 + digit()?).ok()?,
            byte => byte,
        });
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded_and_malformed_ones_refused() {
        let read = parameters("key=a%2Fb+%C3%A4%3D&flag&&n=1&n=2").expect("well formed");
        let expected = [("flag", ""), ("key", "a/b ä="), ("n", "2")];
        assert_eq!(read, expected.map(|(name, value)| (name.into(), value.into())).into());
        assert_eq!(path("a+b%20c/d").as_deref(), Some("a+b c/d"));
        assert!(parameters(&"a".repeat(QUERY_BYTES_MAX)).is_ok());
        for query in ["a=%", "a=%4", "a=%zz", "%ff=1", &"a".repeat(QUERY_BYTES_MAX + 1)] {
            assert!(matches!(parameters(query), Err(Refusal::Invalid(_))), "{query}");
        }
    }
}

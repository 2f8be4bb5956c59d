//! Glob: the patterns of KEYS and SCAN, with `*`, `?`, `[a-z]`, `[^a]` and `\`.

/// Whether a text fits a pattern. Takes time in proportion to the product of their lengths at most.
#[must_use]
pub fn fits(pattern: &[u8], text: &[u8]) -> bool {
    fits_within(pattern, text, &mut { usize::MAX }).unwrap_or(false)
}

/// As [`fits`], but takes its steps from `steps`. `None` if there are too few.
pub fn fits_within(mut pattern: &[u8], mut text: &[u8], steps: &mut usize) -> Option<bool> {
    // The last star, and the text that it may still take.
    let mut star: Option<(&[u8], &[u8])> = None;
    loop {
        *steps = steps.checked_sub(1)?;
        if let [b'*', rest @ ..] = pattern {
            if rest.is_empty() {
                return Some(true);
            }
            star = Some((rest, text));
            pattern = rest;
            continue;
        }
        if let [first, others @ ..] = text {
            let (is_so, rest) = one(pattern, *first);
            // A class is as much work as it is long.
            *steps = steps.saturating_sub((pattern.len() - rest.len()).saturating_sub(1));
            if is_so {
                (pattern, text) = (rest, others);
                continue;
            }
        }
        if pattern.is_empty() && text.is_empty() {
            return Some(true);
        }
        // The star takes one more.
        let Some((after, [_, others @ ..])) = star else { return Some(false) };
        star = Some((after, others));
        (pattern, text) = (after, others);
    }
}

/// Whether the first element of the pattern fits the byte, and the pattern behind it.
fn one(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    match pattern {
        [b'?', rest @ ..] => (true, rest),
        [b'[', rest @ ..] => class(rest, byte),
        [b'\\', escaped, rest @ ..] => (*escaped == byte, rest),
        [first, rest @ ..] => (*first == byte, rest),
        [] => (false, pattern),
    }
}

/// A class without an end goes on to the end of the pattern.
fn class(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let (is_negated, mut rest) = match pattern {
        [b'^', rest @ ..] => (true, rest),
        _ => (false, pattern),
    };
    let mut is_in = false;
    loop {
        rest = match rest {
            [] => break,
            [b']', after @ ..] => {
                rest = after;
                break;
            }
            [b'\\', escaped, after @ ..] => {
                is_in |= *escaped == byte;
                after
            }
            [from, b'-', to, after @ ..] => {
                is_in |= (*from.min(to)..=*from.max(to)).contains(&byte);
                after
            }
            [first, after @ ..] => {
                is_in |= *first == byte;
                after
            }
        };
    }
    (is_in != is_negated, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_fit_as_in_redis() {
        let yes = [
            ("*", ""),
            ("h?llo", "hallo"),
            ("h*llo", "hllo"),
            ("h[ae]llo", "hello"),
            ("h[^e]llo", "hallo"),
            ("h[b-a]llo", "hallo"),
            ("a\\*b", "a*b"),
            ("*a*b*", "xaxxbx"),
            ("[\\]]", "]"),
            ("a[bc", "ab"),
        ];
        for (pattern, text) in yes {
            assert!(fits(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
        for (pattern, text) in
            [("", "a"), ("a", ""), ("h[^e]llo", "hello"), ("a\\*b", "axb"), ("?", "")]
        {
            assert!(!fits(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
    }

    #[test]
    fn many_stars_take_no_time() {
        assert!(!fits(&b"*a".repeat(1000), &[b'a'; 999]));
    }

    #[test]
    fn steps_are_counted() {
        let (mut steps, long) = (100_000, [b'a'; 10_000]);
        assert_eq!(fits_within(b"news.*", b"news.today", &mut steps), Some(true));
        assert!(steps > 99_990, "a usual pattern takes few steps");
        for slow in [&[b"*", &long[..5000], b"b"].concat()[..], &[b"*[", &long[..]].concat()] {
            assert_eq!(fits_within(slow, &[b'c'; 10_000], &mut 100), None);
            assert_eq!(fits_within(slow, &long, &mut 5000), None);
        }
    }
}

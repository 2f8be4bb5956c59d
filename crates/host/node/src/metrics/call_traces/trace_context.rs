//! The W3C's Trace Context, version 1: the position of a call in its caller's trace.

use tonic::codegen::http::HeaderMap;

/// A statement's comments are looked for in so many bytes at each of its ends.
const COMMENT_BYTES: usize = 1024;

/// A trace, a span in it, and the span's parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraceContext {
    pub(super) trace: [u8; 16],
    pub(super) parent: Option<[u8; 8]>,
    pub(super) span: [u8; 8],
}

/// The header `traceparent`: `00-` trace `-` span `-` flags, in lower-case hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    pub(super) trace: [u8; 16],
    pub(super) span: [u8; 8],
    /// Whether the caller records the trace.
    pub(super) sampled: bool,
}

impl TraceParent {
    /// From the headers of a call over HTTP or gRPC.
    #[must_use]
    pub fn of_headers(headers: &HeaderMap) -> Option<TraceParent> {
        TraceParent::parse(headers.get("traceparent")?.as_bytes())
    }

    /// From a comment before or behind a statement, as sqlcommenter writes it:
    /// `/*route='…',traceparent='00-…'*/`.
    #[must_use]
    pub fn of_statement(text: &str) -> Option<TraceParent> {
        let text = text.trim_start().trim_end_matches([' ', '\n', '\r', '\t', ';']);
        let head = &text[..text.floor_char_boundary(COMMENT_BYTES)];
        let tail = &text[text.ceil_char_boundary(text.len().saturating_sub(COMMENT_BYTES))..];
        let before = head.strip_prefix("/*").and_then(|rest| rest.split_once("*/"));
        let behind = tail.strip_suffix("*/").and_then(|rest| rest.rsplit_once("/*"));
        let comments = [behind.map(|(_, comment)| comment), before.map(|(comment, _)| comment)];
        comments.into_iter().flatten().find_map(|comment| {
            let (_, rest) = comment.split_once("traceparent='")?;
            TraceParent::parse(rest.split_once('\'')?.0.as_bytes())
        })
    }

    /// Parses the header. If it is malformed, a new trace begins here, as the recommendation says.
    fn parse(header: &[u8]) -> Option<TraceParent> {
        let mut parts = header.split(|byte| *byte == b'-');
        let [version] = hexadecimal(parts.next()?)?;
        let (trace, span) = (hexadecimal(parts.next()?)?, hexadecimal(parts.next()?)?);
        let [flags] = hexadecimal(parts.next()?)?;
        // Later versions may add fields after the flags.
        let well_formed = version != 0xff && (version > 0 || parts.next().is_none());
        if !well_formed || trace == [0; 16] || span == [0; 8] {
            return None;
        }
        Some(TraceParent { trace, span, sampled: flags & 1 == 1 })
    }
}

fn hexadecimal<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    if text.len() != 2 * N {
        return None;
    }
    let mut bytes = [0; N];
    for (byte, pair) in bytes.iter_mut().zip(text.as_chunks::<2>().0) {
        *byte = (digit(pair[0])? << 4) | digit(pair[1])?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    const SPAN: &str = "b7ad6b7169203331";

    #[test]
    fn a_parent_is_read_and_what_is_malformed_is_none() {
        let parse = |text: String| TraceParent::parse(text.as_bytes());
        let parent = parse(format!("00-{TRACE}-{SPAN}-01")).expect("well-formed");
        assert!(parent.sampled && parent.trace[0] == 0x0a && parent.span[7] == 0x31);
        assert!(!parse(format!("00-{TRACE}-{SPAN}-02")).expect("well-formed").sampled);
        assert!(parse(format!("01-{TRACE}-{SPAN}-01-more")).is_some(), "a later version");
        for malformed in [
            String::new(),
            format!("00-{TRACE}-{SPAN}"),
            format!("00-{TRACE}-{SPAN}-01-more"),
            format!("ff-{TRACE}-{SPAN}-01"),
            format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
            format!("00-{}-{SPAN}-01", "0".repeat(32)),
            format!("00-{TRACE}-{}-01", "0".repeat(16)),
            format!("00-{TRACE}-{}-01", &SPAN[1..]),
        ] {
            assert_eq!(parse(malformed.clone()), None, "{malformed}");
        }
    }

    #[test]
    fn only_a_comment_at_an_end_of_a_statement_names_its_parent() {
        let named = format!("traceparent='00-{TRACE}-{SPAN}-01'");
        let long = "é".repeat(COMMENT_BYTES);
        for text in [
            format!("select '{long}' /*route='a',{named}*/;\n"),
            format!(" /* {named} */ select '{long}'"),
        ] {
            assert!(TraceParent::of_statement(&text).is_some_and(|parent| parent.sampled));
        }
        for text in [format!("select $${named}$$"), format!("select $$/*{named}*/$$"), long] {
            assert_eq!(TraceParent::of_statement(&text), None, "{text}");
        }
    }
}

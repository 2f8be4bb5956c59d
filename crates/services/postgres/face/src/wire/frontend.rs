//! Messages from clients.

use bytes::{Buf, Bytes};
use sql::{Format, Request};

/// Why bytes are no message. The connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed(pub(crate) &'static str);

const TOO_SHORT: Malformed = Malformed("insufficient data left in message");

#[derive(Debug)]
pub(crate) enum FrontendMessage {
    /// A simple query or a fast-path call, whose answer ends with ReadyForQuery.
    Whole(Request),
    /// A message of the extended protocol, other than Sync.
    Extended(Request),
    Sync,
    Flush,
    Terminate,
    CopyData(Bytes),
    CopyDone,
    CopyFail(String),
    /// A password, or a message of SASL.
    Password(Bytes),
}

impl FrontendMessage {
    /// Reads the content of a message of this type.
    pub(crate) fn decode(kind: u8, mut body: Bytes) -> Result<FrontendMessage, Malformed> {
        let input = &mut body;
        let message = match kind {
            b'Q' => FrontendMessage::Whole(Request::Query { text: get_text(input)? }),
            b'P' => FrontendMessage::Extended(Request::Parse {
                statement: get_text(input)?,
                text: get_text(input)?,
                parameter_types: get_list(input, |input| get(input, Bytes::try_get_u32))?,
            }),
            b'B' => FrontendMessage::Extended(bind(input)?),
            b'D' => FrontendMessage::Extended(match named(input)? {
                (b'S', statement) => Request::DescribeStatement { statement },
                (_, portal) => Request::DescribePortal { portal },
            }),
            b'C' => FrontendMessage::Extended(match named(input)? {
                (b'S', statement) => Request::CloseStatement { statement },
                (_, portal) => Request::ClosePortal { portal },
            }),
            b'E' => FrontendMessage::Extended(Request::Execute {
                portal: get_text(input)?,
                // As in PostgreSQL, a negative limit is none.
                row_limit: u64::try_from(get(input, Bytes::try_get_i32)?).unwrap_or(0),
                sync_follows: false,
            }),
            b'S' => FrontendMessage::Sync,
            b'H' => FrontendMessage::Flush,
            b'X' => FrontendMessage::Terminate,
            b'd' => return Ok(FrontendMessage::CopyData(body)),
            b'c' => FrontendMessage::CopyDone,
            b'f' => FrontendMessage::CopyFail(get_text(input)?),
            b'p' => return Ok(FrontendMessage::Password(body)),
            b'F' => FrontendMessage::Whole(function_call(input)?),
            _ => return Err(Malformed("invalid frontend message type")),
        };
        if body.has_remaining() { Err(Malformed("invalid message format")) } else { Ok(message) }
    }
}

fn bind(input: &mut Bytes) -> Result<Request, Malformed> {
    let (portal, statement) = (get_text(input)?, get_text(input)?);
    let parameter_formats = get_list(input, get_format)?;
    let parameters = get_list(input, get_value)?;
    let result_formats = get_list(input, get_format)?;
    Ok(Request::Bind { portal, statement, parameters, parameter_formats, result_formats })
}

fn function_call(input: &mut Bytes) -> Result<Request, Malformed> {
    let (function, formats) = (get(input, Bytes::try_get_u32)?, get_list(input, get_format)?);
    let arguments = get_list(input, get_value)?;
    Ok(Request::function_call(function, arguments, formats, get_format(input)?))
}

/// `None` is NULL.
fn get_value(input: &mut Bytes) -> Result<Option<Bytes>, Malformed> {
    match usize::try_from(get(input, Bytes::try_get_i32)?) {
        Ok(length) if length > input.remaining() => Err(TOO_SHORT),
        Ok(length) => Ok(Some(input.split_to(length))),
        Err(_) => Ok(None),
    }
}

fn get<T, E>(
    input: &mut Bytes,
    read: impl FnOnce(&mut Bytes) -> Result<T, E>,
) -> Result<T, Malformed> {
    read(input).map_err(|_| TOO_SHORT)
}

fn get_format(input: &mut Bytes) -> Result<Format, Malformed> {
    match get(input, Bytes::try_get_u16)? {
        0 => Ok(Format::Text),
        1 => Ok(Format::Binary),
        _ => Err(Malformed("a format is neither text nor binary")),
    }
}

fn get_list<T>(
    input: &mut Bytes,
    mut read: impl FnMut(&mut Bytes) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let count = get(input, Bytes::try_get_u16)?;
    (0..count).map(|_| read(input)).collect()
}

/// A statement (`S`) or portal (`P`).
fn named(input: &mut Bytes) -> Result<(u8, String), Malformed> {
    let kind = get(input, Bytes::try_get_u8)?;
    if !matches!(kind, b'S' | b'P') {
        return Err(Malformed("neither a statement nor a portal is named"));
    }
    Ok((kind, get_text(input)?))
}

/// A text up to its zero byte.
pub(crate) fn get_text(input: &mut Bytes) -> Result<String, Malformed> {
    let end = input.iter().position(|byte| *byte == 0).ok_or(TOO_SHORT)?;
    let text = std::str::from_utf8(&input[..end]);
    let text = text.map_err(|_| Malformed("a text is not valid UTF-8"))?.to_owned();
    input.advance(end + 1);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bind_message_names_formats_and_parameters() {
        let body = b"p\0s\0\0\x01\0\x01\0\x02\0\0\0\x02ab\xff\xff\xff\xff\0\0";
        let message = FrontendMessage::decode(b'B', Bytes::from_static(body));
        let Ok(FrontendMessage::Extended(Request::Bind { parameters, parameter_formats, .. })) =
            message
        else {
            panic!("{message:?}")
        };
        assert_eq!(parameters, [Some(Bytes::from_static(b"ab")), None]);
        assert_eq!(parameter_formats, [Format::Binary]);
    }

    /// Any bytes are a message or malformed; no count or length makes us panic.
    #[test]
    fn every_cut_and_every_changed_byte_is_survived() {
        let whole = b"p\0s\0\0\x01\0\x01\0\x02\0\0\0\x02ab\xff\xff\xff\xff\0\0";
        for kind in 0..=u8::MAX {
            for cut in 0..=whole.len() {
                drop(FrontendMessage::decode(kind, Bytes::copy_from_slice(&whole[..cut])));
            }
            for place in 0..whole.len() {
                for byte in [0, 1, 127, 255] {
                    let mut bytes = whole.to_vec();
                    bytes[place] = byte;
                    drop(FrontendMessage::decode(kind, bytes.into()));
                }
            }
        }
        let cut = Bytes::copy_from_slice(&whole[..whole.len() - 1]);
        assert!(FrontendMessage::decode(b'B', cut).is_err());
    }
}

//! Accepts any `:authority`, as Go's gRPC server does. Clients send their whole target there, such
//! as `10.0.0.1:2379,10.0.0.2:2379`, `http://10.0.0.1:2379` or nothing. The HTTP/2 library resets a
//! stream unless that field is a host and a port, but it serves a request without the field.
//!
//! This module finds the frames with headers among a client's bytes, before the library reads them.
//! `header_filter` removes the field. A valid authority stays, because the defence against DNS
//! rebinding reads it.
//!
//! Invariant: at most one frame is held back. Bytes that are no sound HTTP/2 end the filtering, and
//! reach the library as they are.

use crate::header_filter::HeaderFilter;
use crate::limits::{HTTP2_FRAME_BYTES, IDLE_BUFFER_BYTES};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};

/// How a client opens an HTTP/2 connection (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Length (24 bits), type, flags, stream id.
const FRAME_HEADER_BYTES: usize = 9;
const PAYLOAD_BYTES_MAX: usize = HTTP2_FRAME_BYTES as usize;

/// Types of frames, and their flags (RFC 9113, sections 6.2 and 6.10).
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

/// Filters what the client of one connection sends.
#[derive(Default)]
pub(crate) struct LenientAuthority {
    state: State,
    /// What has arrived of the current frame.
    frame: Vec<u8>,
    /// The payload of that frame after filtering.
    payload: Vec<u8>,
    filter: HeaderFilter,
    /// Filtered bytes that the library has not read. The socket is read only while there are none.
    unread: Vec<u8>,
}

#[derive(Clone, Copy)]
enum State {
    /// The bytes of the preface that are still to come.
    Preface(&'static [u8]),
    FrameHeader,
    /// In a frame with headers, of so many bytes in all.
    Holding(usize),
    /// In another frame, of which so many bytes are left.
    Passing(usize),
    Off,
}

impl Default for State {
    fn default() -> State {
        State::Preface(PREFACE)
    }
}

impl LenientAuthority {
    /// Reads filtered bytes. `count` is told how many bytes each read of the socket yields.
    pub(crate) fn poll_read(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
        count: impl Fn(usize),
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        while self.unread.is_empty() && buffer.filled().len() == before {
            ready!(Pin::new(&mut *socket).poll_read(context, buffer))?;
            let read = &buffer.filled()[before..];
            if read.is_empty() {
                break;
            }
            count(read.len());
            let unchanged = self.take(read);
            buffer.set_filled(before + unchanged);
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..length]);
        self.unread.drain(..length);
        if self.unread.is_empty() {
            self.unread.shrink_to(IDLE_BUFFER_BYTES);
        }
        Poll::Ready(Ok(()))
    }

    /// Returns how many of the first bytes stay as they are, which is usually all. The output of
    /// the others goes to `unread`.
    fn take(&mut self, input: &[u8]) -> usize {
        let (mut position, mut unchanged) = (0, 0);
        while position < input.len() {
            let is_in_place = unchanged == position && self.unread.is_empty();
            let rest = &input[position..];
            let passed = self.pass(rest);
            let piece = &rest[..passed.unwrap_or_else(|| self.hold(rest))];
            position += piece.len();
            if is_in_place && (passed.is_some() || self.unread == piece) {
                self.unread.clear();
                unchanged = position;
            } else if passed.is_some() {
                self.unread.extend_from_slice(piece);
            }
        }
        unchanged
    }

    /// Takes the first bytes, if they need no filtering. Returns their number.
    fn pass(&mut self, bytes: &[u8]) -> Option<usize> {
        let length;
        (length, self.state) = match self.state {
            State::FrameHeader | State::Holding(_) => return None,
            State::Preface(left) if bytes.starts_with(left) => (left.len(), State::FrameHeader),
            State::Preface(left) if left.starts_with(bytes) => {
                (bytes.len(), State::Preface(&left[bytes.len()..]))
            }
            State::Preface(_) | State::Off => (bytes.len(), State::Off),
            State::Passing(left) if left <= bytes.len() => (left, State::FrameHeader),
            State::Passing(left) => (bytes.len(), State::Passing(left - bytes.len())),
        };
        Some(length)
    }

    /// Takes the first bytes into the current frame, and releases what is complete. Returns their
    /// number.
    fn hold(&mut self, bytes: &[u8]) -> usize {
        let mut taken = 0;
        loop {
            let wanted =
                if let State::Holding(all) = self.state { all } else { FRAME_HEADER_BYTES };
            let length = (wanted - self.frame.len()).min(bytes.len() - taken);
            self.frame.extend_from_slice(&bytes[taken..taken + length]);
            taken += length;
            if self.frame.len() < wanted {
                return taken;
            }
            self.state = match self.state {
                State::FrameHeader => state_after(&self.frame),
                _ => self.release_filtered().map_or(State::Off, |()| State::FrameHeader),
            };
            match self.state {
                State::Holding(_) => continue,
                State::FrameHeader => self.frame.clear(),
                _ => self.unread.append(&mut self.frame),
            }
            self.frame.shrink_to(IDLE_BUFFER_BYTES);
            return taken;
        }
    }

    /// Writes the current frame without its padding. Writes nothing if it is malformed.
    fn release_filtered(&mut self) -> Option<()> {
        let (header, mut fragment) = self.frame.split_at(FRAME_HEADER_BYTES);
        let (kind, flags, stream) = (header[3], header[4], &header[5..]);
        self.payload.clear();
        if kind == HEADERS && flags & PADDED != 0 {
            let (padding, padded) = fragment.split_first()?;
            fragment = &padded[..padded.len().checked_sub(usize::from(*padding))?];
        }
        if kind == HEADERS && flags & PRIORITY != 0 {
            let priority;
            (priority, fragment) = fragment.split_at_checked(PRIORITY_BYTES)?;
            self.payload.extend_from_slice(priority);
        }
        self.filter.filter(fragment, &mut self.payload);
        if flags & END_HEADERS != 0 && !self.filter.is_between_fields() {
            return None;
        }
        let mut write = |kind: u8, flags: u8, payload: &[u8]| {
            let length = (payload.len() as u32).to_be_bytes();
            for part in [&length[1..], &[kind, flags], stream, payload] {
                self.unread.extend_from_slice(part);
            }
        };
        // The start of a field that the previous frame has left can make this one too long.
        match self.payload.split_at_checked(PAYLOAD_BYTES_MAX) {
            Some((first, surplus @ [_, ..])) => {
                write(kind, flags & !PADDED & !END_HEADERS, first);
                write(CONTINUATION, flags & END_HEADERS, surplus);
            }
            _ => write(kind, flags & !PADDED, &self.payload),
        }
        self.payload.clear();
        self.payload.shrink_to(IDLE_BUFFER_BYTES);
        Some(())
    }
}

fn state_after(frame_header: &[u8]) -> State {
    let length = frame_header[..3].iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
    match frame_header[3] {
        _ if length > PAYLOAD_BYTES_MAX => State::Off,
        HEADERS | CONTINUATION => State::Holding(FRAME_HEADER_BYTES + length),
        _ => State::Passing(length),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    const DATA: u8 = 0;
    /// `:method: POST`, and `:authority: a,b:1,c:2` as a literal that enters the dynamic table.
    const POST: &[u8] = &[0x83];
    const LIST: &[u8] = b"\x41\x09a,b:1,c:2";

    fn frame(kind: u8, flags: u8, payload: &[&[u8]]) -> Vec<u8> {
        let payload = payload.concat();
        let length = u32::try_from(payload.len()).expect("short").to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, 1], &payload].concat()
    }

    fn connection(frames: &[Vec<u8>]) -> Vec<u8> {
        [PREFACE, &frames.concat()].concat()
    }

    /// What the library gets with reads of this size.
    fn filtered(mut socket: &[u8], read_bytes: usize) -> Vec<u8> {
        let (mut authority, mut all) = (LenientAuthority::default(), Vec::new());
        let (mut context, mut space) = (Context::from_waker(Waker::noop()), vec![0; read_bytes]);
        loop {
            let mut buffer = ReadBuf::new(&mut space);
            let polled = authority.poll_read(&mut socket, &mut context, &mut buffer, |_| {});
            assert!(matches!(polled, Poll::Ready(Ok(()))));
            if buffer.filled().is_empty() {
                return all;
            }
            all.extend_from_slice(buffer.filled());
        }
    }

    fn assert_becomes(sent: &[u8], expected: &[u8]) {
        for read_bytes in 1..=sent.len() {
            assert_eq!(filtered(sent, read_bytes), expected, "reads of {read_bytes}");
        }
    }

    #[test]
    fn only_frames_with_headers_change_wherever_the_reads_are_cut() {
        let (settings, data) = (frame(4, 0, &[]), frame(DATA, 0, &[LIST]));
        let around = |headers: Vec<u8>| {
            connection(&[settings.clone(), headers.clone(), data.clone(), headers, data.clone()])
        };
        let sent = around(frame(HEADERS, END_HEADERS, &[POST, LIST, POST]));
        assert_becomes(&sent, &around(frame(HEADERS, END_HEADERS, &[POST, POST])));
    }

    #[test]
    fn a_field_may_span_frames_with_padding_and_a_priority() {
        let (priority, (start, end)) = (&[0, 0, 0, 0, 7], LIST.split_at(4));
        let sent = connection(&[
            frame(HEADERS, PADDED | PRIORITY, &[&[2], priority, POST, start, &[0, 0]]),
            frame(CONTINUATION, 0, &[]),
            frame(CONTINUATION, END_HEADERS, &[end, POST]),
        ]);
        let expected = connection(&[
            frame(HEADERS, PRIORITY, &[priority, POST]),
            frame(CONTINUATION, 0, &[]),
            frame(CONTINUATION, END_HEADERS, &[POST]),
        ]);
        assert_becomes(&sent, &expected);
    }

    #[test]
    fn a_frame_that_grows_beyond_the_limit_is_split() {
        let (start, rest) = (b"\x01\x02a", vec![POST[0]; PAYLOAD_BYTES_MAX - 1]);
        let sent = [frame(HEADERS, 0, &[start]), frame(CONTINUATION, END_HEADERS, &[b"b", &rest])];
        let expected = [
            frame(HEADERS, 0, &[]),
            frame(CONTINUATION, 0, &[start, b"b", &rest[3..]]),
            frame(CONTINUATION, END_HEADERS, &[&rest[..3]]),
        ];
        assert!(filtered(&connection(&sent), 4096) == connection(&expected));
    }

    #[test]
    fn http_1_and_malformed_frames_reach_the_library_as_they_are() {
        let later = frame(HEADERS, END_HEADERS, &[LIST]);
        for malformed in [
            frame(HEADERS, END_HEADERS, &[POST, &LIST[..5]]),
            frame(HEADERS, END_HEADERS | PADDED, &[&[2], POST]),
            frame(HEADERS, END_HEADERS | PADDED, &[]),
            frame(HEADERS, END_HEADERS | PRIORITY, &[POST]),
            vec![1, 0, 1, HEADERS, 0, 0, 0, 0, 1],
        ] {
            let sent = connection(&[malformed, later.clone()]);
            assert_becomes(&sent, &sent);
        }
        let http_1 = [b"POST /v3/kv/put HTTP/1.1\r\n".as_slice(), &later].concat();
        assert_becomes(&http_1, &http_1);
    }

    #[test]
    fn no_damaged_byte_panics_or_makes_the_result_depend_on_the_reads() {
        let fields = [POST, LIST, b"\x40\x01k\x01v\xbf\x7f\x00\x81\x1f"];
        let sound = connection(&[frame(HEADERS, END_HEADERS, &fields), frame(DATA, 0, &[LIST])]);
        for place in PREFACE.len()..sound.len() {
            for byte in 0..=u8::MAX {
                let mut sent = sound.clone();
                sent[place] = byte;
                assert_eq!(filtered(&sent, 3), filtered(&sent, 4096), "{byte} at {place}");
            }
        }
    }
}

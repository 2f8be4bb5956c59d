//! Fragments: a large frame travels in pieces, so that small frames can pass between them.
//!
//! On a slow link, one entry of a megabyte would otherwise hold up heartbeats and all other groups.
//! Invariant: each direction of a connection has at most one unfinished frame.

use crate::frame::{FRAME_HEADER_BYTES, Frame, FrameError, decode_frame, encode_frame};
use crate::kind;
use crate::limits::FRAME_BYTES_MAX;
use bytes::BytesMut;

/// From this feature level on, all members join fragments.
pub const FRAGMENTS_LEVEL: u32 = 6;

/// Appends the next piece of an encoded frame.
pub fn encode_fragment(out: &mut BytesMut, piece: &[u8]) {
    encode_frame(out, kind::FRAGMENT, |out| out.extend_from_slice(piece));
}

/// The received pieces of the unfinished frame. Its header bounds them.
#[derive(Debug, Default)]
pub struct Fragments(BytesMut);

impl Fragments {
    /// Returns a frame that is no fragment, or the frame that this fragment completes.
    ///
    /// # Errors
    /// The pieces do not form exactly one valid frame. Close the connection.
    pub fn join(&mut self, frame: Frame) -> Result<Option<Frame>, FrameError> {
        if frame.kind != kind::FRAGMENT {
            return Ok(Some(frame));
        }
        if let Some(length) = frame.payload.first_chunk().filter(|_| self.0.is_empty()) {
            // Entries keep this buffer, so it must not be larger than its frame.
            let length = (u32::from_be_bytes(*length) as usize).min(FRAME_BYTES_MAX);
            self.0.reserve(FRAME_HEADER_BYTES + length);
        }
        self.0.extend_from_slice(&frame.payload);
        let whole = decode_frame(&mut self.0)?;
        if whole.is_some() && !std::mem::take(&mut self.0).is_empty() {
            return Err(FrameError::Fragment);
        }
        Ok(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fragment(piece: &[u8]) -> Frame {
        let mut out = BytesMut::new();
        encode_fragment(&mut out, piece);
        decode_frame(&mut out).unwrap().unwrap()
    }

    fn encoded() -> BytesMut {
        let mut out = BytesMut::new();
        encode_frame(&mut out, kind::PROPOSE, |out| out.extend(0..50_u8));
        out
    }

    #[test]
    fn pieces_of_any_size_give_the_frame_and_other_frames_pass_between_them() {
        let (mut fragments, bytes) = (Fragments::default(), encoded());
        let whole = decode_frame(&mut bytes.clone()).unwrap();
        let other = Frame { kind: kind::REMOVED, payload: "".into() };
        for size in 1..=bytes.len() {
            let mut joined = None;
            for piece in bytes.chunks(size) {
                assert_eq!(joined, None);
                assert_eq!(fragments.join(other.clone()), Ok(Some(other.clone())));
                joined = fragments.join(fragment(piece)).unwrap();
            }
            assert_eq!(joined, whole);
        }
    }

    #[test]
    fn pieces_that_are_not_one_frame_are_rejected() {
        let join = |piece: &[u8]| Fragments::default().join(fragment(piece));
        assert_eq!(join(&[&encoded()[..], b"x"].concat()), Err(FrameError::Fragment));
        assert_eq!(join(&[255; 9]), Err(FrameError::TooLong { length: u32::MAX }));
        assert_eq!(join(&[0; 9]), Err(FrameError::Checksum));
    }
}

//! The encoding `aws-chunked`: a payload in chunks, each with its length and perhaps a signature,
//! and trailers after the last one.
//!
//! The decoder holds at most one line, whatever length a chunk declares. So it passes bytes on
//! before their signature is checked, and the caller must commit nothing before
//! [`ChunkedBody::finish`].

use super::signature::ChunkSigner;
use crate::limits::{FRAMING_LINE_BYTES, TRAILERS_MAX};
use crate::refusal::{Refusal, Result, refuse};
use bytes::{Buf, Bytes};
use ring::digest::{Context, SHA256};

const TRAILER_SIGNATURE: &str = "x-amz-trailer-signature";

pub(crate) struct ChunkedBody {
    state: State,
    line: Vec<u8>,
    /// Checks the signature of each chunk. `None` if chunks are unsigned or authentication is off.
    signer: Option<ChunkSigner>,
    /// The signature and the hash of the current chunk.
    signature: String,
    hash: Context,
    trailers: Vec<(String, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Length,
    Payload(u64),
    ChunkEnd,
    Trailers,
}

impl ChunkedBody {
    pub(crate) fn new(signer: Option<ChunkSigner>) -> ChunkedBody {
        let (line, signature, hash) = (Vec::new(), String::new(), Context::new(&SHA256));
        ChunkedBody { state: State::Length, line, signer, signature, hash, trailers: Vec::new() }
    }

    /// Adds the payload in these bytes to `out`.
    pub(crate) fn feed(&mut self, mut input: Bytes, out: &mut Vec<Bytes>) -> Result<()> {
        while !input.is_empty() {
            if let State::Payload(left) = self.state {
                let payload = input.split_to(left.min(input.len() as u64) as usize);
                if self.signer.is_some() {
                    self.hash.update(&payload);
                }
                let left = left - payload.len() as u64;
                self.state = if left == 0 { State::ChunkEnd } else { State::Payload(left) };
                out.push(payload);
                continue;
            }
            match input.get_u8() {
                b'\n' => self.end_line()?,
                _ if self.line.len() >= FRAMING_LINE_BYTES => return Err(malformed("a long line")),
                byte => self.line.push(byte),
            }
        }
        Ok(())
    }

    /// The body has ended. Returns its trailers, with names in lower case.
    pub(crate) fn finish(mut self) -> Result<Vec<(String, String)>> {
        if self.state != State::Trailers {
            return refuse("IncompleteBody", "the body ends before its last chunk");
        }
        self.end_line()?;
        let signature = self.trailers.pop_if(|(name, _)| name == TRAILER_SIGNATURE);
        if let Some(signer) = self.signer.as_mut().filter(|_| !self.trailers.is_empty()) {
            let lines = self.trailers.iter().map(|(name, value)| [name, ":", value, "\n"].concat());
            signer.verify_trailers(&lines.collect::<String>(), &signature.unwrap_or_default().1)?;
        }
        Ok(self.trailers)
    }

    fn end_line(&mut self) -> Result<()> {
        let line = String::from_utf8(std::mem::take(&mut self.line))
            .map_err(|_| malformed("bytes in place of a line"))?;
        let line = line.strip_suffix('\r').unwrap_or(&line);
        match self.state {
            State::Length => {
                let (length, signature) =
                    line.split_once(";chunk-signature=").unwrap_or((line, ""));
                let length = u64::from_str_radix(length, 16).map_err(|_| malformed("no length"))?;
                signature.clone_into(&mut self.signature);
                self.state = State::Payload(length);
                if length == 0 {
                    self.verify_chunk()?;
                    self.state = State::Trailers;
                }
            }
            State::ChunkEnd if line.is_empty() => {
                self.verify_chunk()?;
                self.state = State::Length;
            }
            State::ChunkEnd | State::Payload(_) => {
                return Err(malformed("a chunk that is too long"));
            }
            State::Trailers if line.is_empty() => {}
            State::Trailers => {
                let trailer = line.split_once(':').filter(|_| self.trailers.len() < TRAILERS_MAX);
                let (name, value) = trailer.ok_or_else(|| malformed("bytes after its end"))?;
                self.trailers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
            }
        }
        Ok(())
    }

    fn verify_chunk(&mut self) -> Result<()> {
        let Some(signer) = &mut self.signer else { return Ok(()) };
        let hash = std::mem::replace(&mut self.hash, Context::new(&SHA256)).finish();
        signer.verify_chunk(hash.as_ref(), &self.signature)
    }
}

fn malformed(what: &str) -> Refusal {
    Refusal::new("InvalidRequest", format!("the chunked body has {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Trailers = Vec<(String, String)>;

    fn decode(body: &[u8], piece: usize) -> Result<(Vec<u8>, Trailers)> {
        let (mut decoder, mut out) = (ChunkedBody::new(None), Vec::new());
        body.chunks(piece).try_for_each(|part| decoder.feed(part.to_vec().into(), &mut out))?;
        Ok((out.concat(), decoder.finish()?))
    }

    #[test]
    fn framing_never_reaches_the_payload_wherever_the_body_is_cut() {
        let body = b"4\r\na\r\nb\r\n3;chunk-signature=00\r\n0\r\n\r\n0\r\nX-Sum: AA==\r\n\r\n";
        for piece in 1..=body.len() {
            let trailers = vec![("x-sum".to_owned(), "AA==".to_owned())];
            assert_eq!(decode(body, piece), Ok((b"a\r\nb0\r\n".to_vec(), trailers)));
        }
    }

    #[test]
    fn broken_framing_is_refused() {
        let long = [b'0'; FRAMING_LINE_BYTES + 1];
        let bodies: [&[u8]; 6] =
            [b"", b"3\r\nabc\r\n", b"2\r\nabc\r\n0\r\n", b"x\r\n", b"0\r\na:1\nb:2\nc:3\n", &long];
        bodies.iter().for_each(|body| assert!(decode(body, 3).is_err(), "{body:?}"));
    }
}

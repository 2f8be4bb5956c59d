//! Incoming: the body of a request, decoded and checked while it streams.
//!
//! Invariant: [`Payload::finish`] succeeds only if the payload has the announced length and every
//! hash, signature and checksum that the client has sent. Nothing is committed before that.

use crate::call::Call;
use crate::limits::{
    DRAIN_TIME, FRAMING_BYTES_MIN, FULL_FRAME_BYTES, HASHED_AT_ONCE, INLINE_BYTES, SILENCE,
    XML_BYTES_MAX, XML_GROWTH,
};
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::checksums;
use crate::wire::chunked_body::ChunkedBody;
use crate::wire::signature::from_hex;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body::Body;
use hyper::body::Incoming;
use md5::{Digest, Md5};
use s3_file_tasks::Writer;
use s3_files::checksum::{Algorithm, Checksum, Hasher, hex};
use std::future::poll_fn;
use std::pin::Pin;
use tokio::time::{Instant, timeout, timeout_at};

/// The bytes of a request as they arrive.
pub(crate) struct RequestBody {
    body: Incoming,
    /// The client waits for `100 Continue`, which hyper sends at the first read.
    is_held_back: bool,
    has_ended: bool,
}

impl RequestBody {
    pub(crate) fn new(body: Incoming, expects_continue: bool) -> RequestBody {
        RequestBody { has_ended: body.is_end_stream(), body, is_held_back: expects_continue }
    }

    /// Reads what a call has left. Returns whether the connection can serve another request. After
    /// an answer in place of `100 Continue`, client and server may disagree on where that begins.
    pub(crate) async fn settle(&mut self) -> bool {
        if self.is_held_back {
            return false;
        }
        let drained = async {
            while self.next().await?.is_some() {}
            Ok::<(), Refusal>(())
        };
        timeout(DRAIN_TIME, drained).await == Ok(Ok(()))
    }

    /// The next bytes; `None` at the end.
    pub(crate) async fn next_by(&mut self, give_up: Instant) -> Result<Option<Bytes>> {
        timeout_at(give_up, self.next()).await.map_err(|_| slow())?
    }

    async fn next(&mut self) -> Result<Option<Bytes>> {
        while !self.has_ended {
            self.is_held_back = false;
            let frame = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context));
            match frame.await.transpose().map_err(|_| short())? {
                Some(frame) => {
                    let unbuilt = |_| Refusal::unbuilt("trailers outside aws-chunked");
                    return frame.into_data().map(Some).map_err(unbuilt);
                }
                None => self.has_ended = true,
            }
        }
        Ok(None)
    }
}

/// What a file is known by.
pub(crate) struct Digests {
    pub(crate) md5: Bytes,
    pub(crate) checksum: Option<Checksum>,
}

impl Digests {
    /// Fails unless they are those that the client has sent.
    pub(crate) fn require<'a>(
        &self,
        md5: Option<&[u8]>,
        mut checksums: impl Iterator<Item = &'a Checksum>,
    ) -> Result<()> {
        let (expected, calculated) = if let Some(md5) = md5.filter(|md5| *md5 != self.md5) {
            (BASE64_STANDARD.encode(md5), BASE64_STANDARD.encode(&self.md5))
        } else if let Some(sum) = checksums.find(|sum| Some(*sum) != self.checksum.as_ref()) {
            (checksums::text(sum), self.checksum.as_ref().map(checksums::text).unwrap_or_default())
        } else {
            return Ok(());
        };
        Err(Refusal::new("BadDigest", "the body does not have the checksum that was sent with it")
            .with("ExpectedDigest", expected)
            .with("CalculatedDigest", calculated))
    }
}

/// Hashes the bytes of a file, and takes them out of their framing.
#[derive(Default)]
pub(crate) struct Digester {
    chunked: Option<ChunkedBody>,
    md5: Md5,
    sha256: Option<Hasher>,
    checksum: Option<Hasher>,
}

impl Digester {
    pub(crate) fn with(algorithm: Option<Algorithm>) -> Digester {
        Digester { checksum: algorithm.map(Hasher::new), ..Digester::default() }
    }

    /// Returns the payload in these bytes. Many are hashed on another thread.
    pub(crate) async fn feed(&mut self, input: Vec<Bytes>) -> Result<Vec<Bytes>> {
        if input.iter().map(Bytes::len).sum::<usize>() < INLINE_BYTES {
            return self.feed_here(input);
        }
        let mut moved = std::mem::take(self);
        let fed = tokio::task::spawn_blocking(move || (moved.feed_here(input), moved)).await;
        let (payload, back) = fed.or_else(|_| refuse("ServiceUnavailable", "the node stops"))?;
        *self = back;
        payload
    }

    fn feed_here(&mut self, mut pieces: Vec<Bytes>) -> Result<Vec<Bytes>> {
        if let Some(chunked) = &mut self.chunked {
            let framed = std::mem::take(&mut pieces);
            framed.into_iter().try_for_each(|bytes| chunked.feed(bytes, &mut pieces))?;
        }
        for piece in &pieces {
            self.md5.update(piece);
            self.sha256
                .iter_mut()
                .chain(&mut self.checksum)
                .for_each(|hasher| hasher.update(piece));
        }
        Ok(pieces)
    }

    pub(crate) fn finish(self) -> Digests {
        Digests {
            md5: self.md5.finalize().to_vec().into(),
            checksum: self.checksum.map(Hasher::finish),
        }
    }
}

/// The payload of a request, with what the client says about it.
pub(crate) struct Payload {
    pub(crate) bytes: u64,
    received: u64,
    /// Bytes that the body may still have, with its framing.
    allowance: u64,
    digester: Digester,
    md5: Option<Vec<u8>>,
    sha256: Option<Vec<u8>>,
    algorithm: Option<Algorithm>,
    checksum: Option<Checksum>,
    has_trailer: bool,
}

impl Payload {
    pub(crate) fn of(call: &mut Call<'_>) -> Result<Payload> {
        let head = &call.head;
        let (chunked, sha256) = match head.header("x-amz-content-sha256") {
            None | Some("UNSIGNED-PAYLOAD") => (None, None),
            Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => (Some(ChunkedBody::new(None)), None),
            Some(
                "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
            ) => (Some(ChunkedBody::new(call.signer.take())), None),
            Some(text) => {
                let hash = from_hex(text).filter(|hash| hash.len() == Algorithm::Sha256.length());
                (None, Some(hash.ok_or_else(|| Refusal::invalid("x-amz-content-sha256", text))?))
            }
        };
        let decoded: Option<u64> = head.header_number("x-amz-decoded-content-length")?;
        let plain = head.header_number("content-length")?.or(call.body.has_ended.then_some(0));
        let Some(bytes) = (if chunked.is_some() { decoded } else { plain }) else {
            return refuse("MissingContentLength", "the length of the payload must be announced");
        };
        let trailer = head.header("x-amz-trailer").map(|name| {
            checksums::of_header_name(&name.to_ascii_lowercase())
                .ok_or_else(|| Refusal::unbuilt(name))
        });
        let (trailer, checksum) = (trailer.transpose()?, checksums::in_headers(head)?);
        // Otherwise the framing would be stored as the file.
        if chunked.is_none()
            && (trailer.is_some() || decoded.is_some_and(|decoded| decoded != bytes))
        {
            return refuse(
                "InvalidRequest",
                "a chunked body needs x-amz-content-sha256: STREAMING-…",
            );
        }
        let named =
            head.header("x-amz-sdk-checksum-algorithm").map(checksums::named).transpose()?;
        let mut payload = Payload {
            bytes,
            received: 0,
            allowance: bytes.saturating_mul(2).saturating_add(FRAMING_BYTES_MIN),
            digester: Digester {
                chunked,
                sha256: sha256.as_ref().map(|_| Hasher::new(Algorithm::Sha256)),
                ..Digester::default()
            },
            md5: checksums::content_md5(head)?,
            sha256,
            algorithm: None,
            has_trailer: trailer.is_some(),
            checksum: None,
        };
        let sent = [named, trailer, checksum.as_ref().map(Checksum::algorithm)];
        sent.into_iter().flatten().try_for_each(|algorithm| payload.sum_with(algorithm))?;
        Ok(Payload { checksum, ..payload })
    }

    /// Has this checksum computed. Call it before the first read.
    pub(crate) fn sum_with(&mut self, algorithm: Algorithm) -> Result<()> {
        if let Some(other) = self.algorithm.replace(algorithm).filter(|other| *other != algorithm) {
            let text = format!("the checksum is to be {} and {}", other.name(), algorithm.name());
            return refuse("InvalidRequest", text);
        }
        self.digester.checksum = Some(Hasher::new(algorithm));
        Ok(())
    }

    /// The next bytes of the payload; `None` at the end of the body.
    async fn next(&mut self, body: &mut RequestBody) -> Result<Option<Vec<Bytes>>> {
        // Small frames are copied together, since each keeps the buffer that it was read into.
        let expected = self.allowance.min(self.bytes + 1).min(HASHED_AT_ONCE as u64) as usize;
        let (mut input, mut copied, mut gathered) = (Vec::new(), Vec::new(), 0);
        let mut last = None;
        let give_up = Instant::now() + SILENCE;
        while let Some(bytes) = body.next_by(give_up).await? {
            self.allowance = self.allowance.checked_sub(bytes.len() as u64).ok_or_else(long)?;
            if gathered + bytes.len() >= HASHED_AT_ONCE {
                last = Some(bytes);
                break;
            }
            let left = expected.saturating_sub(gathered);
            gathered += bytes.len();
            if bytes.len() >= FULL_FRAME_BYTES && copied.is_empty() {
                input.push(bytes);
            } else {
                copied.reserve_exact(left);
                copied.extend_from_slice(&bytes);
            }
        }
        if gathered == 0 && last.is_none() {
            return Ok(None);
        }
        input.extend([copied.into()].into_iter().chain(last));
        let payload = self.digester.feed(input).await?;
        self.received += payload.iter().map(|piece| piece.len() as u64).sum::<u64>();
        if self.received > self.bytes { Err(long()) } else { Ok(Some(payload)) }
    }

    fn finish(mut self) -> Result<Digests> {
        let trailers = self.digester.chunked.take().map(ChunkedBody::finish).transpose()?;
        if self.received < self.bytes {
            return Err(short());
        }
        let trailer = match (
            &trailers.unwrap_or_default()[..],
            self.algorithm.filter(|_| self.has_trailer),
        ) {
            ([], None) => None,
            ([(name, text)], Some(algorithm)) if *name == checksums::header_name(algorithm) => {
                Some(checksums::parse(algorithm, text)?)
            }
            _ => {
                return refuse("MalformedTrailerError", "the trailer is not that of x-amz-trailer");
            }
        };
        let sha256 = self.digester.sha256.take().map(|hasher| hasher.finish().value.to_vec());
        if sha256 != self.sha256 {
            return Err(Refusal::new("XAmzContentSHA256Mismatch", "the body has another SHA-256")
                .with("ClientComputedContentSHA256", hex(&self.sha256.unwrap_or_default()))
                .with("S3ComputedContentSHA256", hex(&sha256.unwrap_or_default())));
        }
        let digests = self.digester.finish();
        digests.require(self.md5.as_deref(), self.checksum.iter().chain(&trailer))?;
        Ok(digests)
    }

    /// Streams the payload to a writer, and waits until all of it is stored.
    pub(crate) async fn store(
        mut self,
        call: &mut Call<'_>,
        writer: &mut Writer,
    ) -> Result<Digests> {
        while let Some(pieces) = self.next(call.body).await? {
            call.check_again()?;
            for piece in pieces {
                writer.write(&piece).await?;
                call.connection.shared.meters.written.add(piece.len() as u64);
            }
        }
        let digests = self.finish()?;
        writer.flush().await?;
        call.check_again().map(|()| digests)
    }

    /// Reads a payload that is empty or XML, and parses it while its memory is counted.
    pub(crate) async fn parse<T: Send + 'static>(
        mut self,
        call: &mut Call<'_>,
        parse: impl FnOnce(&[u8], Digests) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        if self.bytes > XML_BYTES_MAX {
            let text = format!("a body has at most {XML_BYTES_MAX} bytes");
            let refusal = Refusal::new("MaxMessageLengthExceeded", text);
            return Err(refusal.with("MaxMessageLengthBytes", XML_BYTES_MAX));
        }
        // Only what has arrived counts, so an announcement takes nothing from other clients.
        let (mut text, mut memory) = (Vec::new(), Vec::new());
        let give_up = Instant::now() + SILENCE;
        while let Some(pieces) =
            timeout_at(give_up, self.next(call.body)).await.map_err(|_| slow())??
        {
            pieces.iter().for_each(|piece| text.extend_from_slice(piece));
            while text.len() > memory.len() * INLINE_BYTES {
                memory.push(call.connection.reserve(2 * INLINE_BYTES)?);
            }
        }
        let digests = self.finish()?;
        let _parsed = call.connection.reserve(text.len() * XML_GROWTH)?;
        if text.len() < INLINE_BYTES {
            return parse(&text, digests);
        }
        let parsed = tokio::task::spawn_blocking(move || parse(&text, digests)).await;
        parsed.or_else(|_| refuse("ServiceUnavailable", "the node stops"))?
    }
}

/// A body that trickles would hold its memory for ever.
fn slow() -> Refusal {
    Refusal::new("RequestTimeout", format!("less than {HASHED_AT_ONCE} bytes came in {SILENCE:?}"))
}

fn short() -> Refusal {
    Refusal::new("IncompleteBody", "the body is shorter than was announced")
}

fn long() -> Refusal {
    Refusal::new("InvalidRequest", "the body is longer than was announced")
}

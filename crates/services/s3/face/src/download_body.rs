//! The body of a download: reads a range piece by piece, as fast as its client takes it.
//!
//! A download keeps memory only for the bytes that its client has not taken yet. The less memory is
//! free, the shorter its reads become, so a thousand slow clients fit where a hundred fast ones do.

use crate::call::Call;
use crate::front_end::{Connection, Memory};
use crate::limits::{
    DownloadBounds, LONG_READ_BYTES, MEMORY_WAIT, PUBLIC_BOUNDS, SHORT_READ_BYTES, SIGNED_BOUNDS,
    SILENCE, SMALL_REPLY_BYTES,
};
use crate::outgoing::{Outflow, ReplyBody};
use crate::refusal::Result;
use bytes::Bytes;
use s3_file_tasks::Download;
use s3_files::File;
use std::ops::Range;
use std::time::Duration;

struct Source {
    connection: Connection,
    download: Download,
    file_bytes: u64,
    bounds: DownloadBounds,
}

/// Reads the first piece before the answer begins, so that most failures get a status.
pub(crate) async fn begin(call: &Call<'_>, file: &File, range: Range<u64>) -> Result<ReplyBody> {
    let (connection, bytes) = (call.connection.clone(), range.end - range.start);
    let download = call.store().download(file, range);
    let bounds = if call.visit.is_some() { PUBLIC_BOUNDS } else { SIGNED_BOUNDS };
    let mut source = Source { connection, download, file_bytes: file.bytes, bounds };
    let mut next = source.read(MEMORY_WAIT).await?;
    if source.download.is_done() && bytes < SMALL_REPLY_BYTES as u64 {
        return Ok(ReplyBody::whole(next.0.concat().into()));
    }
    let (outflow, body) = Outflow::new(call.connection, bytes);
    // A public file was judged with its name, and its download runs to the end.
    let login = call.visit.is_none().then(|| call.login.clone());
    let permission = call.permission.clone();
    tokio::spawn(async move {
        while outflow.send(next.0, next.1) && !source.download.is_done() {
            // Only long reads overlap with the sending of the one before.
            if !outflow.wait_for(1).await || source.is_tight() && !outflow.wait_for(0).await {
                return;
            }
            let node = &source.connection.node;
            if login.as_ref().is_some_and(|login| login.check(node, &permission).is_err()) {
                break;
            }
            next = match source.read(SILENCE).await {
                Ok(next) => next,
                Err(refusal) => {
                    let (bucket, error) = (&permission.bucket, &refusal.text);
                    tracing::warn!(%bucket, %error, "a download was broken off");
                    break;
                }
            };
        }
        outflow.finish().await;
    });
    Ok(body)
}

impl Source {
    /// The next bytes, and the memory that counts them. Waits so long for memory.
    async fn read(&mut self, timeout: Duration) -> Result<(Vec<Bytes>, Memory)> {
        let (connection, stride) = (&self.connection, self.stride());
        // A read takes the whole blocks that it lies in.
        let blocks = self.download.left() + 2 * self.block_bytes();
        let taken = stride.max(self.block_bytes()).min(blocks).min(self.file_bytes);
        let kept = taken.min(stride);
        let memory = connection.reserve_within(kept, self.bounds.unsent, timeout).await?;
        let _rest = connection.reserve_within(taken - kept, self.bounds.read, timeout).await?;
        let Some(blocks) = self.download.next_within(stride).await? else {
            return Ok((Vec::new(), memory));
        };
        connection.shared.meters.count_read(&blocks);
        Ok((blocks.bytes, memory))
    }

    /// The most bytes of the next read.
    fn stride(&self) -> u64 {
        match self.connection.sixteenths_taken() {
            0 | 1 => LONG_READ_BYTES,
            2 | 3 => self.block_bytes(),
            _ => SHORT_READ_BYTES,
        }
    }

    fn is_tight(&self) -> bool {
        self.stride() < LONG_READ_BYTES
    }

    fn block_bytes(&self) -> u64 {
        self.connection.store.limits().shape.block_bytes.into()
    }
}

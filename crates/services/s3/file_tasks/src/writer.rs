//! Writer: sends the bytes of one content to its chunks, and commits it.
//!
//! Invariant: a content is committed only after every block is acknowledged. Each block is a task
//! of its own, so a client that sends slowly holds no part of the window.

use crate::error::Error;
use crate::file_store::FileStore;
use crate::limits::{RENEWALS, RETRY_PAUSE, WINDOW_HELD};
use bytes::{Bytes, BytesMut};
use clocks::{GroupId, Monotonic};
use mutants::{Bug, planted};
use replica::RequestError;
use s3_chunks::Command;
use s3_files::checksum::Scheme;
use s3_files::exchange::{Answer, Call, Open, Purpose, Renew, Shorten};
use s3_files::{Content, Id};
use std::pin::pin;
use store::Refusal;
use tasks::Host;
use tasks::limits::CLUSTER_TIMEOUT;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

pub struct Writer {
    store: FileStore,
    content: Content,
    scheme: Option<Scheme>,
    block: BytesMut,
    /// Bytes in the blocks that were sent.
    sent: u64,
    unanswered: usize,
    /// Each block that is sent empties it.
    answers: UnboundedReceiver<Result<(), Error>>,
    answer: UnboundedSender<Result<(), Error>>,
    renewed: Monotonic,
    is_committed: bool,
}

impl FileStore {
    /// Begins a content of exactly so many bytes, or at most so many for [`Writer::end_here`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn open(&self, purpose: Purpose, bytes: u64) -> Result<Writer, Error> {
        let (bucket, limits) = (purpose.path.bucket.clone(), self.limits());
        if self.names_group().is_none() {
            self.read(&bucket, |_| Ok(())).await?;
        }
        let groups =
            self.willing(self.chunk_groups().await?).into_iter().map(|group| group.0).collect();
        let (shape, lifetime_ms) = (limits.shape, limits.open_lifetime.as_millis() as u64);
        let renewed = self.host.now();
        let opened = self.ask(Call::Open(Open { purpose, bytes, shape, groups, lifetime_ms }));
        let Answer { content, scheme, .. } = opened.await?;
        let content = content.ok_or(RequestError::OutcomeUnknown)?;
        let (answer, answers) = unbounded_channel();
        let (store, block) = (self.clone(), BytesMut::new());
        Ok(Writer {
            store,
            content,
            scheme,
            block,
            sent: 0,
            unanswered: 0,
            answers,
            answer,
            renewed,
            is_committed: false,
        })
    }
}

impl Writer {
    #[must_use]
    pub fn content(&self) -> Id {
        self.content.id
    }

    /// The checksums that the upload of this part asks for.
    #[must_use]
    pub fn scheme(&self) -> Option<Scheme> {
        self.scheme
    }

    /// Takes the next bytes. Waits while the window is full.
    ///
    /// # Errors
    /// An earlier block was not stored.
    ///
    /// # Panics
    /// If there are more bytes than the content was opened for.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        let taken = self.sent + (self.block.len() + bytes.len()) as u64;
        assert!(taken <= self.content.bytes, "more bytes than were announced");
        self.renew_if_due().await?;
        while !bytes.is_empty() {
            let left = self.content.bytes - self.sent;
            let length = left.min(self.content.shape.block_bytes.into()) as usize;
            self.block.reserve(length - self.block.len());
            let (part, rest) = bytes.split_at(bytes.len().min(length - self.block.len()));
            self.block.extend_from_slice(part);
            bytes = rest;
            if self.block.len() == length {
                let block = std::mem::take(&mut self.block).freeze();
                self.send(block).await?;
            }
        }
        Ok(())
    }

    /// Makes the bytes so far the whole content.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn end_here(&mut self) -> Result<(), Error> {
        let bytes = self.sent + self.block.len() as u64;
        if bytes == self.content.bytes {
            return Ok(());
        }
        self.store.ask(Call::Shorten(Shorten { content: self.content.id, bytes })).await?;
        self.content.bytes = bytes;
        let block = std::mem::take(&mut self.block).freeze();
        if block.is_empty() { Ok(()) } else { self.send(block).await }
    }

    /// Returns once every block is synced on a majority.
    ///
    /// # Errors
    /// A block was not stored.
    ///
    /// # Panics
    /// If bytes are missing.
    pub async fn flush(&mut self) -> Result<(), Error> {
        assert_eq!(self.sent, self.content.bytes, "fewer bytes than were announced");
        while self.unanswered > usize::from(planted(Bug::CommitBeforeLastBlock)) {
            self.unanswered -= 1;
            self.answers.recv().await.expect("the writer has a sender")?;
        }
        Ok(())
    }

    /// Flushes, and has the leader decide a call that commits the content.
    ///
    /// # Errors
    /// See [`Error`]. After [`Error::Cluster`], the call may have had its effect.
    pub async fn commit(mut self, call: Call) -> Result<Answer, Error> {
        self.flush().await?;
        let answer = self.store.ask(call).await?;
        self.is_committed = true;
        Ok(answer)
    }

    async fn send(&mut self, bytes: Bytes) -> Result<(), Error> {
        let room = self.store.shared.window.enter(bytes.len()).await;
        while let Ok(answer) = self.answers.try_recv() {
            self.unanswered -= 1;
            answer?;
        }
        let (group, chunk, index) = self.content.block_at(self.sent).ok_or(Error::Missing)?;
        self.sent += bytes.len() as u64;
        self.unanswered += 1;
        let (store, answer) = (self.store.clone(), self.answer.clone());
        self.store.host.spawn(Box::pin(async move {
            let mut storing =
                pin!(store_block(store.host(), group, Command::Put { chunk, index, bytes }));
            let soon = store.host().within(WINDOW_HELD, &mut storing).await;
            drop(room);
            let stored = if let Some(stored) = soon { stored } else { storing.await };
            let stored = stored.map_err(|error| store.avoid(group, error.into()));
            // The writer may have ended.
            let _ = answer.send(stored);
        }));
        Ok(())
    }

    async fn renew_if_due(&mut self) -> Result<(), Error> {
        let (now, lifetime) = (self.store.host.now(), self.store.limits().open_lifetime);
        if now.since(self.renewed) >= lifetime / RENEWALS {
            let renew =
                Renew { content: self.content.id, lifetime_ms: lifetime.as_millis() as u64 };
            self.store.ask(Call::Renew(renew)).await?;
            self.renewed = now;
        }
        Ok(())
    }
}

/// Gives up a content that is still open, so that its blocks go sooner. If that request is lost,
/// the content expires.
impl Drop for Writer {
    fn drop(&mut self) {
        if !self.is_committed {
            let (store, abandon) = (self.store.clone(), Call::Abandon(self.content.id));
            self.store.host.spawn(Box::pin(async move { drop(store.ask(abandon).await) }));
        }
    }
}

/// A block can be sent twice, so an unknown outcome need not end a long upload.
async fn store_block(host: &dyn Host, group: GroupId, put: Command) -> Result<(), RequestError> {
    use RequestError::{OutcomeUnknown, Overloaded, Refused};
    let give_up = host.now().after(CLUSTER_TIMEOUT);
    loop {
        match host.write(group, put.clone()).await {
            // A group that is new may not be open at this member yet.
            Err(Overloaded | OutcomeUnknown | Refused(Refusal::WRONG_GROUP))
                if host.now() < give_up =>
            {
                host.pause(RETRY_PAUSE).await;
            }
            answered => return answered,
        }
    }
}

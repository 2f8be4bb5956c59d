//! What a member uploads on a coordinator's order: pieces of a log, and bases.
//!
//! Invariant: names are random, so an upload replaces nothing. It counts once a manifest names it.

use crate::archiver::Identity;
use crate::calls::Answer;
use crate::entries::{self, Run};
use crate::limits::{
    BASE_ABANDONED, BASE_POLL, CALL_TIMEOUT, POLL_INTERVAL, UPLOAD_LANES, milliseconds,
};
use crate::{Archiver, Base, Chunks, Error, Position, Span, layout};
use bytes::{Bytes, BytesMut};
use clocks::{GroupId, Monotonic};
use mutants::{Bug, planted};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use store::codec::put_bytes;
use store::{Engine, SnapshotReader, StoreFailure};
use tasks::join::all;
use tasks::{Host, SharedHost};

/// Attempts at one piece of a base. After them, the coordinator orders the base from another
/// member.
const BASE_PIECE_ATTEMPTS: u32 = 30;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct LogOrder {
    pub(crate) identity: Identity,
    /// The manifest that will name the pieces.
    pub(crate) manifest: u64,
    pub(crate) group: u32,
    pub(crate) after: Position,
    /// `None`: up to the high-water mark.
    pub(crate) through: Option<Position>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct BaseOrder {
    pub(crate) identity: Identity,
    /// Tells a repeated order from a new one.
    pub(crate) id: u64,
    /// The last manifest. The base includes the group's `end` and `version` in it.
    pub(crate) manifest: u64,
    pub(crate) group: u32,
    pub(crate) kind: u8,
    pub(crate) end: Position,
    pub(crate) version: Vec<u8>,
}

pub(crate) struct BaseJob {
    order: u64,
    asked: Monotonic,
    result: Option<Result<Base, Error>>,
}

impl Archiver {
    /// Uploads the first pieces of an order. Few entries go into the answer instead.
    pub(crate) async fn upload_log(
        &self,
        host: &dyn Host,
        order: &LogOrder,
    ) -> Result<(Answer, Bytes), Error> {
        let LogOrder { group, mut after, through, .. } = *order;
        let (piece_bytes, mut runs) = (self.settings.limits.piece_bytes, Vec::new());
        while runs.len() < UPLOAD_LANES && Some(after) != through {
            match entries::read(host, group, after, through, piece_bytes).await? {
                Some(run) if run.bytes.is_empty() => break,
                Some(run) => {
                    after = run.through;
                    runs.push(run);
                }
                None => return Ok((Answer::EntriesLost, Bytes::new())),
            }
        }
        match self.store_runs(host, order, runs).await {
            Ok((spans, inline)) => Ok((Answer::Uploaded(spans), inline)),
            Err(Error::Unavailable(why)) => Ok((Answer::UploadFailed(why), Bytes::new())),
            Err(error) => Err(error),
        }
    }

    /// Makes each run a piece, but returns the bytes of a single small one for the manifest.
    pub(crate) async fn store_runs(
        &self,
        host: &dyn Host,
        order: &LogOrder,
        runs: Vec<Run>,
    ) -> Result<(Vec<Span>, Bytes), Error> {
        let (mut spans, mut uploads, is_single) = (Vec::new(), Vec::new(), runs.len() == 1);
        for Run { after, through, bytes } in runs {
            let span = Span { group: order.group, after, through, bytes: bytes.len(), piece: None };
            if is_single && bytes.len() <= self.settings.limits.inline_bytes {
                return Ok((vec![span], bytes.freeze()));
            }
            let name = layout::LOGS.unique_name(order.manifest, host.random());
            spans.push(Span { piece: Some(name.clone()), ..span });
            uploads.push(self.upload(host, name, bytes.freeze(), 1));
        }
        self.check_identity(&order.identity).await?;
        match all(uploads).await.into_iter().find_map(Result::err) {
            Some(error) if !planted(Bug::ManifestBeforePieces) => Err(error),
            _ => Ok((spans, Bytes::new())),
        }
    }

    pub(crate) async fn seal(
        &self,
        host: &dyn Host,
        name: &str,
        content: Bytes,
    ) -> Result<Bytes, Error> {
        let (archive, name, salt) = (self.archive().clone(), name.to_owned(), host.random());
        work(host, move |_| Ok(archive.seal(&name, salt, &content))).await
    }

    async fn upload(
        &self,
        host: &dyn Host,
        name: String,
        content: Bytes,
        mut attempts: u32,
    ) -> Result<(), Error> {
        let sealed = self.seal(host, &name, content).await?;
        loop {
            attempts -= 1;
            match self.archive().create(&name, sealed.clone()).await {
                Ok(true) => return Ok(()),
                Ok(false) => return Err(Error::Failed(format!("{name} exists already"))),
                Err(error) if attempts == 0 => return Err(error),
                Err(_) => host.pause(self.settings.limits.cut_interval).await,
            }
        }
    }

    /// Begins a base unless it is under way. Returns it if it is written within a moment.
    pub(crate) async fn poll_base(
        self: Arc<Self>,
        host: &SharedHost,
        order: BaseOrder,
    ) -> Result<Option<Base>, Error> {
        let asked = host.now();
        if self.with_job(&order, |job| job.asked = asked).is_none() {
            let job = BaseJob { order: order.id, asked, result: None };
            self.state().bases.insert(order.group, job);
            let (archiver, own, order) = (Arc::clone(&self), Arc::clone(host), order.clone());
            host.spawn(Box::pin(async move {
                let result = archiver.write_base(&*own, &order).await;
                archiver.with_job(&order, |job| job.result = Some(result));
            }));
        }
        while host.now().since(asked) < BASE_POLL {
            host.pause(POLL_INTERVAL).await;
            if let Some(result) = self.with_job(&order, |job| job.result.clone()).flatten() {
                return result.map(Some);
            }
        }
        Ok(None)
    }

    /// `None` if the group's job is not that of this order.
    fn with_job<T>(&self, order: &BaseOrder, with: impl FnOnce(&mut BaseJob) -> T) -> Option<T> {
        self.state().bases.get_mut(&order.group).filter(|job| job.order == order.id).map(with)
    }

    async fn write_base(&self, host: &dyn Host, order: &BaseOrder) -> Result<Base, Error> {
        self.check_identity(&order.identity).await?;
        let mut base = Base {
            folder: layout::base(order.group, order.manifest, host.random()),
            ordered: order.manifest,
            position: order.end,
            key: self.archive().keys.writing().id,
            ..Base::default()
        };
        let mut chunks = self.open_base(host, order, &mut base).await?;
        let piece_bytes = self.settings.limits.piece_bytes;
        loop {
            let asked = self.with_job(order, |job| job.asked);
            if asked.is_none_or(|asked| host.now().since(asked) > BASE_ABANDONED) {
                return Err(Error::Unavailable("the base was not asked for any more".to_owned()));
            }
            let reading = work(host, move |_| Ok((next_pieces(&mut chunks, piece_bytes)?, chunks)));
            let (pieces, rest) = reading.await?;
            if pieces.is_empty() {
                return Ok(base);
            }
            chunks = rest;
            let mut uploads = Vec::new();
            for piece in pieces {
                let name = layout::base_piece(&base.folder, base.pieces);
                (base.pieces, base.bytes) = (base.pieces + 1, base.bytes + piece.len() as u64);
                uploads.push(self.upload(host, name, piece, BASE_PIECE_ATTEMPTS));
            }
            all(uploads).await.into_iter().collect::<Result<(), _>>()?;
        }
    }

    /// Opens this member's own copy, and notes its position or time in `base`.
    async fn open_base(
        &self,
        host: &dyn Host,
        order: &BaseOrder,
        base: &mut Base,
    ) -> Result<Chunks, Error> {
        if let Some(state) = self.leaderless(order.group) {
            let (version, now, time_ms) = (order.version.clone(), host.now(), self.time_ms(host));
            let (chunks, age) = work(host, move |engine| state.base(engine, &version, now)).await?;
            base.time_ms = time_ms.saturating_sub(milliseconds(age));
            return Ok(chunks);
        }
        let (group, limits) = (GroupId(order.group), self.settings.store_limits);
        let no_copy = || Error::Unavailable(format!("it has no current replica of group {group}"));
        let kind = self.settings.kinds.iter().find(|kind| kind.code() == order.kind);
        let kind = kind.filter(|_| host.engine().holds(group)).cloned().ok_or_else(no_copy)?;
        let applied = host.applied_beyond(group, order.end.index.saturating_sub(1));
        host.within(CALL_TIMEOUT, applied).await;
        let open =
            move |engine: &Arc<dyn Engine>| SnapshotReader::open(engine, group, &kind, limits);
        let mut reader = work(host, open).await?;
        base.position = reader.position().into();
        if base.position < order.end || base.position.index == 0 {
            return Err(no_copy());
        }
        let chunks = (0..).map_while(move |number| reader.chunk(number).transpose());
        Ok(Box::new(chunks.map(|chunk| Ok(chunk?.data))))
    }
}

/// As many pieces as are uploaded at once; none after the last chunk.
fn next_pieces(chunks: &mut Chunks, piece_bytes: usize) -> Result<Vec<Bytes>, StoreFailure> {
    let (mut pieces, mut piece) = (Vec::new(), BytesMut::new());
    while pieces.len() < UPLOAD_LANES
        && let Some(chunk) = chunks.next()
    {
        put_bytes(&mut piece, &chunk?);
        if piece.len() >= piece_bytes {
            pieces.push(std::mem::take(&mut piece).freeze());
        }
    }
    pieces.extend((!piece.is_empty()).then(|| piece.freeze()));
    Ok(pieces)
}

/// Reads or computes where no other task waits for it.
pub(crate) async fn work<T: Send + 'static>(
    host: &dyn Host,
    job: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
) -> Result<T, Error> {
    Ok(host.read(job).await.ok_or_else(|| Error::Unavailable("the node stops".to_owned()))??)
}

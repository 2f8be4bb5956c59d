//! File Store: the files of a cluster, as the tasks of one member reach them.

use crate::error::Error;
use crate::limits::{GROUP_AVOIDED, GROUP_TIMEOUT, GROUPS_KNOWN, Limits};
use crate::window::Window;
use clocks::{GroupId, Monotonic};
use prost::Message;
use replica::RequestError;
use s3_files::exchange::{Answer, Ask, Call};
use s3_files::{Code, Failure, Reader, Refusal};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use store::Engine;
use tasks::{DecidedGroup, GroupKind, Host, SharedHost, found_groups, known_groups};

pub const NAME_GROUPS: GroupKind =
    GroupKind { code: s3_files::CODE, since: s3_chunks::FEATURE_LEVEL };
pub const CHUNK_GROUPS: GroupKind =
    GroupKind { code: s3_chunks::CODE, since: s3_chunks::FEATURE_LEVEL };

/// Cheap to clone.
#[derive(Clone)]
pub struct FileStore {
    pub(crate) host: SharedHost,
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) window: Window,
    names: DecidedGroup,
    /// The groups of chunks, and when they were looked up.
    groups: Mutex<Option<(Vec<GroupId>, Monotonic)>>,
    /// When each has last failed to take a block.
    failures: Mutex<BTreeMap<GroupId, Monotonic>>,
}

/// What all tasks of a member share, such as the window. It keeps no handle of the member.
#[derive(Clone)]
pub struct SharedStore(Arc<Shared>);

impl SharedStore {
    #[must_use]
    pub fn new(limits: Limits) -> SharedStore {
        let names = DecidedGroup::new(NAME_GROUPS.code, NAME_GROUPS.since);
        let window = Window::new(limits.window_bytes);
        SharedStore(Arc::new(Shared {
            limits,
            window,
            names,
            groups: Mutex::default(),
            failures: Mutex::default(),
        }))
    }

    #[must_use]
    pub fn through(&self, host: SharedHost) -> FileStore {
        FileStore { host, shared: Arc::clone(&self.0) }
    }
}

impl FileStore {
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.shared.limits
    }

    /// The group of the names, if this member knows of one.
    #[must_use]
    pub fn names_group(&self) -> Option<GroupId> {
        self.shared.names.known(self.host())
    }

    pub(crate) fn leads_names(&self) -> bool {
        self.names_group().and_then(|group| self.host.leads(group)).is_some()
    }

    /// Creates a bucket, and with the first one the groups.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn create_bucket(&self, name: &str) -> Result<(), Error> {
        self.shared.names.id(self.host()).await?;
        self.chunk_groups().await?;
        self.decide(name, Call::CreateBucket(name.to_owned())).await.map(drop)
    }

    /// Has the names' leader decide a call on this bucket, once.
    ///
    /// # Errors
    /// See [`Error`]. After [`Error::Cluster`], the call may have had its effect.
    pub async fn decide(&self, bucket: &str, call: Call) -> Result<Answer, Error> {
        self.existing_names().await?.ok_or_else(|| Refusal::no_bucket(bucket))?;
        self.ask(call).await
    }

    pub(crate) async fn ask(&self, call: Call) -> Result<Answer, Error> {
        if let Some((what, level)) = call.newer_feature()
            && self.host().cluster()?.feature_level() < level
        {
            let text = format!("{what} need feature level {level}: run quorate upgrade finalize");
            return Err(Refusal::new(Code::NotImplemented, text).into());
        }
        let (takes_space, date_ms) = (call.takes_space(), self.host.wall_ms().max(0) as u64);
        let body = Ask { date_ms, call: Some(call) }.encode_to_vec().into();
        let answer = self.shared.names.run(self.host(), takes_space, body).await?;
        let mut answer = Answer::decode(answer).map_err(|_| RequestError::OutcomeUnknown)?;
        answer.refusal.take().map_or(Ok(answer), |refusal| Err(refusal.into()))
    }

    /// Reads names that have everything that was acknowledged before the call. `None`: no bucket
    /// was ever created.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read_all<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Reader) -> Result<T, Failure> + Send + 'static,
    ) -> Result<Option<T>, Error> {
        if self.existing_names().await?.is_none() {
            return Ok(None);
        }
        self.shared.names.caught_up(self.host()).await?;
        self.read_here(read).await
    }

    /// As [`FileStore::read_all`], for a read that needs this bucket.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read<T: Send + 'static>(
        &self,
        bucket: &str,
        read: impl FnOnce(&Reader) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Error> {
        Ok(self.read_all(read).await?.ok_or_else(|| Refusal::no_bucket(bucket))?)
    }

    /// Reads the names as this member has them, also without a majority.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read_here<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Reader) -> Result<T, Failure> + Send + 'static,
    ) -> Result<Option<T>, Error> {
        let Some(group) = self.names_group() else { return Ok(None) };
        self.look(move |engine| Ok(Some(read(&Reader::open(engine, group)?)?))).await
    }

    /// The bytes of the blocks in this member's own copies.
    ///
    /// # Errors
    /// The engine failed.
    pub async fn stored_bytes(&self) -> Result<u64, Error> {
        let groups = known_groups(self.host(), CHUNK_GROUPS)?;
        let sum = move |engine: &Arc<dyn Engine>| {
            let own = groups.into_iter().filter(|group| engine.holds(*group));
            own.map(|group| Ok(s3_chunks::Reader::open(engine, group)?.bytes()?)).sum()
        };
        self.look(sum).await
    }

    /// Reads the engine on a thread that may wait for the disk or for another member.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.host().read(read).await.ok_or(RequestError::Stopping)?
    }

    /// One group of chunks for each voter, so that each new member adds room.
    pub(crate) async fn chunk_groups(&self) -> Result<Vec<GroupId>, Error> {
        let (host, now) = (self.host(), self.host.now());
        let cache = || self.shared.groups.lock().unwrap_or_else(PoisonError::into_inner);
        let known = cache().clone().filter(|(_, since)| now.since(*since) < GROUPS_KNOWN);
        if let Some((groups, _)) = known {
            return Ok(groups);
        }
        let voters = host.cluster()?.member_table()?.map_or(1, |table| table.voters.len());
        let known = known_groups(host, CHUNK_GROUPS)?;
        if !known.is_empty() {
            // Other writes do not wait for the founding.
            *cache() = Some((known.clone(), now));
        }
        let groups = match found_groups(host, CHUNK_GROUPS, voters as u32, GROUP_TIMEOUT).await {
            Ok(groups) => groups,
            // One is enough to go on with.
            Err(_) if !known.is_empty() => known,
            Err(error) => return Err(error.into()),
        };
        *cache() = Some((groups.clone(), host.now()));
        Ok(groups)
    }

    /// Notes that a group has not taken a block. Returns what the client hears: it gives up on a
    /// lack of space, so that is said only once no group is left to try.
    pub(crate) fn avoid(&self, group: GroupId, error: Error) -> Error {
        let now = self.host.now();
        self.shared.failures.lock().unwrap_or_else(PoisonError::into_inner).insert(group, now);
        let all = known_groups(self.host(), CHUNK_GROUPS).unwrap_or_default();
        let factor = self.host().cluster().and_then(|core| core.replication_factor());
        // With no more groups than copies, each member has all of them.
        let has_choice =
            all.len() > factor.unwrap_or_default().voters() && !self.willing(all).contains(&group);
        match error {
            Error::Cluster(RequestError::NoSpace) if has_choice => Error::GroupFull,
            other => other,
        }
    }

    /// Leaves out the groups that were full or silent a moment ago, unless all were.
    pub(crate) fn willing(&self, all: Vec<GroupId>) -> Vec<GroupId> {
        let now = self.host.now();
        let failures = self.shared.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let is_willing =
            |group: &GroupId| failures.get(group).is_none_or(|at| now.since(*at) >= GROUP_AVOIDED);
        let willing: Vec<GroupId> = all.iter().copied().filter(is_willing).collect();
        if willing.is_empty() { all } else { willing }
    }

    /// Founds nothing: a cluster without buckets has no groups for files.
    async fn existing_names(&self) -> Result<Option<GroupId>, Error> {
        if self.names_group().is_none() {
            self.host().barrier_within(GroupId::CONSISTENT_CORE, GROUP_TIMEOUT).await?;
        }
        Ok(self.names_group())
    }

    pub(crate) fn host(&self) -> &dyn Host {
        &*self.host
    }
}

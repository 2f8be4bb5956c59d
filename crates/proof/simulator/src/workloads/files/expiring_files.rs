//! A client whose files lie under lifecycle rules. It replaces and retags them while the leader
//! scans for expired ones, and abandons uploads. Like a form, it does not know a file's length when
//! it begins. What is checked is in `expiry_judge`.

use super::expiry_judge::{AGED, DAYS, ExpiryJudge, TAGGED, Written};
use super::file_calls::{Version, path};
use super::file_contents::FileJudge;
use super::{BUCKET, LIMITS, clocks_step, store_of};
use crate::client::{Action, Call, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::task_host::Lifetime;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::mark::Mark;
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use s3_file_tasks::{Error, FileStore};
use s3_files::exchange::{self, BeginUpload, Purpose, Put, SetTags};
use s3_files::{Code, File, Lifecycle, LifecycleRule, Setting, Tag};
use store::Parcel;

/// How often a client moves on to a new name.
const MOVES_ON: Chance = Chance::percent(6);

#[derive(Clone, Debug)]
enum Step {
    /// Creates the bucket with its rules.
    Prepare,
    /// The content is opened with `slack` more bytes than it gets.
    Write {
        version: Version,
        slack: u64,
        is_tagged: bool,
    },
    Retag {
        is_tagged: bool,
    },
    Read,
    AbandonUpload,
}

#[derive(Clone, Debug)]
struct ExpiryCall {
    name: String,
    step: Step,
}

#[derive(Clone, Debug)]
enum Outcome {
    Done,
    /// The file that was written or read.
    Found(File),
    /// There was no file by this date.
    Absent(u64),
    Unknown,
}

pub(super) struct ExpiryWorker {
    number: u64,
    rng: Rng,
    is_prepared: bool,
    /// Numbers its names and versions.
    counter: u64,
    name: String,
    /// The call, and the file that its name had before.
    asked: Option<(Step, Option<Written>)>,
}

impl ExpiryWorker {
    pub(super) fn new(number: u64, rng: Rng) -> ExpiryWorker {
        let name = String::new();
        ExpiryWorker { number, rng, is_prepared: false, counter: 0, name, asked: None }
    }

    fn draw(&mut self, has_file: bool) -> Step {
        let is_tagged = self.rng.flip();
        // Files that are often replaced never grow old.
        let writes = if self.name.starts_with(AGED) { 3 } else { 25 };
        match self.rng.between(0, 99) {
            _ if !self.is_prepared => Step::Prepare,
            drawn if drawn < writes || !has_file => {
                let number = (self.number << 20) | self.counter;
                let version = Version { number, is_multipart: false };
                Step::Write { version, slack: self.rng.between(0, 100), is_tagged }
            }
            ..60 => Step::Retag { is_tagged },
            60..62 => Step::AbandonUpload,
            _ => Step::Read,
        }
    }
}

impl Client for ExpiryWorker {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        self.counter += 1;
        if self.name.is_empty() || self.rng.chance(MOVES_ON) {
            let folder = self.rng.pick(&[TAGGED, TAGGED, AGED, "kept/"]);
            self.name = format!("{folder}{}-{}", self.number, self.counter);
        }
        let before = judges.of::<ExpiryJudge>().take(&self.name);
        let step = self.draw(before.is_some());
        if let Step::Write { version, .. } = step {
            judges.of::<FileJudge>().know(version);
        }
        self.asked = Some((step.clone(), before));
        let action = Action::call(ExpiryCall { name: self.name.clone(), step });
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action }
    }

    fn on_response(
        &mut self,
        heard: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let Some((step, before)) = self.asked.take() else { return Ok(()) };
        let (judge, name) = (judges.of::<ExpiryJudge>(), &self.name);
        match (step, heard.returned().unwrap_or(Outcome::Unknown), before) {
            (Step::Prepare, outcome, _) => self.is_prepared = matches!(outcome, Outcome::Done),
            (Step::Write { is_tagged, .. }, Outcome::Found(File { etag, date_ms, .. }), _) => {
                judge.set(name, Written { etag, date_ms, is_tagged });
            }
            (Step::Retag { is_tagged }, Outcome::Done, Some(before)) => {
                judge.set(name, Written { is_tagged, ..before });
            }
            (Step::Retag { .. } | Step::Read, Outcome::Absent(date_ms), Some(before)) => {
                judge.check_found(name, &before, None, date_ms)?;
                judges.marks.reach(Mark::FileExpired);
            }
            (Step::Read, Outcome::Found(file), Some(before)) => {
                judge.check_found(name, &before, Some(&file.etag), 0)?;
                judge.set(name, before);
            }
            (Step::Read | Step::AbandonUpload, _, Some(before)) => judge.set(name, before),
            // The change may still happen.
            _ => self.name.clear(),
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(if self.is_prepared { 60 } else { 300 } * MILLISECOND)
    }
}

impl Call for ExpiryCall {
    fn max_wait(&self, timeout: u64) -> u64 {
        4 * timeout + 5 * SECOND
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let (store, host) = (store_of(world, sent.slot), world.process(sent.slot).tasks.host());
        // Only the rule ends an upload, unless a clock can date it hours ahead.
        let lifetime_ms = match clocks_step(world) {
            true => LIMITS.upload_lifetime.as_millis() as u64,
            false => u32::MAX.into(),
        };
        world.begin_call(sent, Lifetime::OfClient, async move {
            Response::Returned(Parcel::new(match self.run(&store, lifetime_ms).await {
                Ok(outcome) => outcome,
                Err(Error::Refused(refusal)) if refusal.code() == Code::NoSuchKey => {
                    Outcome::Absent(host.wall_ms().max(0) as u64)
                }
                Err(_) => Outcome::Unknown,
            }))
        });
    }
}

impl ExpiryCall {
    async fn run(self, store: &FileStore, lifetime_ms: u64) -> Result<Outcome, Error> {
        let call = match self.step {
            Step::Prepare => {
                store.create_bucket(BUCKET).await?;
                exchange::Call::Configure(rules().for_bucket(BUCKET))
            }
            Step::Write { version, slack, is_tagged } => {
                let (path, bytes) = (path(self.name), version.bytes());
                let purpose = Purpose { path: path.clone(), ..Purpose::default() };
                let mut writer = store.open(purpose, bytes.len() as u64 + slack).await?;
                writer.write(&bytes).await?;
                writer.end_here().await?;
                let (content, etag) = (Some(writer.content()), version.etag());
                let file = File { content, etag, tags: tags(is_tagged), ..File::default() };
                let put = exchange::Call::Put(Put { path, file, ..Put::default() });
                return Ok(writer.commit(put).await?.file.map_or(Outcome::Unknown, Outcome::Found));
            }
            Step::Retag { is_tagged } => {
                exchange::Call::SetTags(SetTags { path: path(self.name), tags: tags(is_tagged) })
            }
            Step::Read => {
                let path = path(self.name);
                return store
                    .read(BUCKET, move |names| names.file(&path))
                    .await
                    .map(Outcome::Found);
            }
            Step::AbandonUpload => {
                let path = path(format!("{AGED}{}", self.name));
                exchange::Call::BeginUpload(BeginUpload { path, lifetime_ms, ..Default::default() })
            }
        };
        store.decide(BUCKET, call).await.map(|_| Outcome::Done)
    }
}

fn tags(is_tagged: bool) -> Vec<Tag> {
    Vec::from_iter(is_tagged.then(|| Tag { key: "state".to_owned(), value: "over".to_owned() }))
}

fn rules() -> Lifecycle {
    let under = |prefix: &str| LifecycleRule { prefix: prefix.to_owned(), ..Default::default() };
    let rules = vec![
        LifecycleRule { tags: tags(true), date_ms: Some(0), ..under(TAGGED) },
        LifecycleRule { days: Some(DAYS), upload_days: Some(DAYS), ..under(AGED) },
    ];
    Lifecycle { rules, day_ms: LIMITS.day.as_millis() as u64, ..Lifecycle::default() }
}

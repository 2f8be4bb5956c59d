//! A client of files. It works on the few names of the moment, so that clients meet.

use super::file_calls::{FileCall, Told, Version};
use super::file_contents::{FileJudge, NAMES, folder};
use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use checkers::history::OperationId;
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use s3_files::WriteCondition;
use std::time::Duration;

/// How often a writer stands still for about as long as its content lives.
const STALLS: Chance = Chance::percent(6);

pub(super) struct FileWorker {
    number: u64,
    rng: Rng,
    has_bucket: bool,
    writes: u64,
    /// The last name that it has found, with its ETag.
    seen: Option<(String, String)>,
    asked: Option<(FileCall, Vec<(String, OperationId)>)>,
}

impl FileWorker {
    pub(super) fn new(number: u64, rng: Rng) -> FileWorker {
        FileWorker { number, rng, has_bucket: false, writes: 0, seen: None, asked: None }
    }

    fn draw(&mut self, now: Instant) -> FileCall {
        let name = format!("{}{}", folder(now), self.rng.pick(&NAMES));
        let mut stall = |chance| {
            let most_ms = if self.rng.chance(chance) { 3_500 } else { 20 };
            Duration::from_millis(self.rng.between(0, most_ms))
        };
        let (stall, start) = (stall(STALLS), self.rng.between(0, 150));
        let unconditional = WriteCondition::default();
        let (name, condition) = match (self.rng.between(0, 99), self.seen.clone()) {
            (0..10, _) => return FileCall::Read { name, range: 0..u64::MAX },
            (10..22, _) => {
                return FileCall::Read { name, range: start..start + self.rng.between(1, 90) };
            }
            (22..28, Some((name, _))) => return FileCall::Read { name, range: 0..u64::MAX },
            (28..36, _) => return FileCall::List { prefix: folder(now) },
            (36..46, _) => return FileCall::Delete { name },
            (46..50, _) => return FileCall::BackUp { stall: Duration::from_millis(2 * start) },
            (50..60, Some((source, etag))) => return FileCall::Copy { source, etag, name },
            (60..74, Some((name, etag))) => {
                (name, WriteCondition { if_match: Some(etag), ..unconditional })
            }
            (74..84, _) => {
                (name, WriteCondition { if_none_match: Some("*".to_owned()), ..unconditional })
            }
            _ => (name, unconditional),
        };
        self.writes += 1;
        let number = (self.number << 20) | self.writes;
        let version = Version { number, is_multipart: self.rng.chance(Chance::percent(25)) };
        FileCall::Write { name, version, condition, stall }
    }
}

impl Client for FileWorker {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        let call = if self.has_bucket { self.draw(now) } else { FileCall::CreateBucket };
        self.asked = Some((call.clone(), judges.of::<FileJudge>().begin(self.number, &call, now)));
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action: Action::call(call) }
    }

    fn on_response(
        &mut self,
        heard: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let Some((call, operations)) = self.asked.take() else { return Ok(()) };
        let told = heard.returned().unwrap_or(Told::Unknown);
        match (&call, &told) {
            (FileCall::CreateBucket, Told::Done) => self.has_bucket = true,
            (FileCall::Write { version, .. }, Told::Done) if version.is_multipart => {
                judges.marks.reach(Mark::UploadCompleted);
            }
            (FileCall::BackUp { .. }, Told::Done) => judges.marks.reach(Mark::FilesBackedUp),
            (FileCall::Read { name, .. }, Told::Read { etag, .. }) => {
                self.seen = Some((name.clone(), etag.clone()));
            }
            _ => {}
        }
        judges.of::<FileJudge>().end(&call, &operations, told, span.answered)
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(if self.has_bucket { 60 } else { 300 } * MILLISECOND)
    }
}

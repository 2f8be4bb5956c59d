//! The rules of the names, with a leader that applies each decision at once.

use crate::exchange::*;
use crate::limits::MAINTENANCE_RECORDS;
use crate::listing::Query;
use crate::{
    Code, Content, File, Id, Lifecycle, LifecycleRule, Part, Policy, PublicAccessBlock, PublicRead,
    Reader, Setting, SettingKind, Shape, Tag,
};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, Monotonic, NodeId, Term};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use store::{
    Decider, Engine, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use structures::{Outcome, Request};

const LAKE: &str = "lake";
const SHAPE: Shape = Shape { block_bytes: 10, chunk_blocks: 4 };
const LIFETIME_MS: u64 = 1000;

struct Leader {
    machine: StateMachine,
    decider: Box<dyn Decider>,
    now: Monotonic,
    date_ms: u64,
}

fn path(name: &str) -> Path {
    Path { bucket: LAKE.to_owned(), name: name.to_owned() }
}

impl Leader {
    fn new() -> Leader {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let kind = crate::kind_with(|| crate::decider(None));
        let machine = StateMachine::open(engine, GroupId(16), kind, StoreLimits::default());
        let (machine, decider) = (machine.unwrap(), crate::decider(None));
        let mut leader = Leader { machine, decider, now: Monotonic(0), date_ms: 0 };
        leader.ask(Call::CreateBucket(LAKE.to_owned())).unwrap();
        leader
    }

    fn run(&mut self, body: Bytes) -> Result<Answer, Code> {
        let request = Request { takes_space: true, body }.to_bytes();
        let decision = self.decider.decide(&self.machine.view(), request, self.now).unwrap();
        let index = self.machine.applied().index + 1;
        let session = SessionId { member: NodeId(1), incarnation: index };
        let entries = [FrameCommand::OpenSession.encode(), decision].into_iter().zip(0..);
        let entries = entries.map(|(command, sequence)| {
            let envelope = Envelope { session, sequence, command, ..Envelope::default() };
            let position = LogPosition::new(Term(1), index + sequence);
            ToApply { position, content: store::Content::Command(envelope.encode()) }
        });
        let answered = self.machine.apply(entries.collect()).unwrap().answers.pop().unwrap();
        let store::Outcome::Done(outcome) = answered.outcome else { panic!("{answered:?}") };
        let Some(Outcome::Done(answer)) = outcome.open() else { panic!("it is lost") };
        let answer = Answer::decode(answer.clone()).unwrap();
        answer.refusal.as_ref().map(|refusal| refusal.code()).map_or(Ok(answer), Err)
    }

    fn ask(&mut self, call: Call) -> Result<Answer, Code> {
        self.run(Ask { date_ms: self.date_ms, call: Some(call) }.encode_to_vec().into())
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.after(Duration::from_millis(ms));
        self.run(Bytes::new()).unwrap();
    }

    fn names(&self) -> Reader {
        Reader::of(&self.machine.view()).unwrap()
    }

    fn open(&mut self, purpose: Purpose, bytes: u64) -> Content {
        let open =
            Open { purpose, bytes, shape: SHAPE, groups: vec![1, 2, 3], lifetime_ms: LIFETIME_MS };
        self.ask(Call::Open(open)).unwrap().content.unwrap()
    }

    fn commit(&mut self, name: &str, content: Option<Id>) -> Result<Answer, Code> {
        let file = File { content, ..File::default() };
        self.ask(Call::Put(Put { path: path(name), file, ..Put::default() }))
    }

    fn delete(&mut self, name: &str) {
        let files = vec![Deletion { name: name.to_owned(), if_match: None }];
        self.ask(Call::Delete(Delete { bucket: LAKE.to_owned(), files })).unwrap();
    }

    /// An upload with so many parts of ten bytes, and the group of each.
    fn upload(&mut self, parts: u32) -> (UploadPath, Vec<u32>) {
        let begin =
            BeginUpload { path: path("a"), lifetime_ms: LIFETIME_MS, ..BeginUpload::default() };
        let id = self.ask(Call::BeginUpload(begin)).unwrap().upload;
        let upload = UploadPath { path: path("a"), id: id.unwrap() };
        let send = |number| {
            let purpose =
                Purpose { path: path("a"), upload: id, part: number, ..Purpose::default() };
            let content = self.open(purpose, 10);
            let part = Part { number, content: content.id, ..Part::default() };
            self.ask(Call::PutPart(PutPart { upload: upload.clone(), part })).unwrap();
            content.groups[0]
        };
        let groups = (1..=parts).map(send).collect();
        (upload, groups)
    }

    /// Does what a collector does. Returns the number of contents whose chunks it would drop.
    fn collect(&mut self, delay_ms: u64) -> usize {
        let (mut next, mut dropped) = (Some(Bytes::new()), 0);
        while let Some(from) = next {
            let answer = self.ask(Call::Collect(Collect { delay_ms, from })).unwrap();
            (next, dropped) = (answer.next, dropped + answer.garbage.len());
            self.ask(Call::Forget(Forget { garbage: answer.garbage })).unwrap();
        }
        dropped
    }

    fn configure(&mut self, setting: &impl Setting) -> Result<(), Code> {
        self.ask(Call::Configure(setting.for_bucket(LAKE))).map(drop)
    }

    /// Asks to expire these files at a date, and returns how many were due.
    fn expire(&mut self, date_ms: u64, names: &[&str]) -> u64 {
        self.date_ms = date_ms;
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        self.ask(Call::ExpireFiles(ExpireFiles { bucket: LAKE.to_owned(), names })).unwrap().expired
    }

    fn is_public(&self, name: &str) -> bool {
        self.names().is_public(LAKE, &PublicRead::File(name.to_owned())).unwrap()
    }

    fn assert_empty(&self) {
        assert_eq!(self.names().contents().count(), 0);
        assert_eq!(self.names().census().unwrap().allotted.values().sum::<u64>(), 0);
    }
}

fn for_file(name: &str) -> Purpose {
    Purpose { path: path(name), ..Purpose::default() }
}

#[test]
fn a_content_is_collected_only_after_its_last_name_and_a_delay() {
    let mut leader = Leader::new();
    let content = leader.open(for_file("a"), 100);
    assert_eq!(content.groups, [1, 2, 3]);
    leader.commit("a", Some(content.id)).unwrap();
    let copy = CopyFile { source: path("a"), path: path("b"), ..CopyFile::default() };
    leader.ask(Call::Copy(copy)).unwrap();
    leader.delete("a");
    leader.pass(5000);
    assert_eq!(leader.collect(0), 0);
    leader.delete("b");
    leader.pass(499);
    assert_eq!(leader.collect(500), 0);
    leader.pass(1);
    assert_eq!(leader.collect(500), 1);
    leader.assert_empty();
}

#[test]
fn a_content_that_is_not_renewed_cannot_be_committed() {
    let mut leader = Leader::new();
    let [renewed, late] = ["a", "b"].map(|name| leader.open(for_file(name), 1).id);
    leader.pass(LIFETIME_MS - 1);
    leader.ask(Call::Renew(Renew { content: renewed, lifetime_ms: LIFETIME_MS })).unwrap();
    leader.pass(1);
    assert_eq!(leader.commit("b", Some(late)), Err(Code::Expired));
    leader.commit("a", Some(renewed)).unwrap();
    leader.ask(Call::Abandon(renewed)).unwrap();
    assert_eq!(leader.collect(0), 1);
}

#[test]
fn neighbouring_parts_share_a_group() {
    assert_eq!(Leader::new().upload(9).1, [1, 1, 1, 1, 2, 2, 2, 2, 3]);
}

#[test]
fn a_file_of_many_parts_is_collected_in_several_decisions() {
    let (mut leader, count) = (Leader::new(), MAINTENANCE_RECORDS as u32 + 2);
    let (upload, _) = leader.upload(count);
    let parts = (2..=count).map(|number| ChosenPart { number, ..ChosenPart::default() }).collect();
    let complete = Complete { upload, parts, ..Complete::default() };
    let short = Complete { part_bytes_min: 11, ..complete.clone() };
    assert_eq!(leader.ask(Call::Complete(short)), Err(Code::EntityTooSmall));
    let file = leader.ask(Call::Complete(complete)).unwrap().file.unwrap();
    assert_eq!((file.bytes, leader.collect(0)), (10 * u64::from(count - 1), 1));
    leader.delete("a");
    assert_eq!(leader.collect(0), count as usize - 1);
    leader.assert_empty();
}

#[test]
fn uploads_end_when_they_are_idle_or_their_bucket_goes() {
    let mut leader = Leader::new();
    leader.upload(2);
    leader.pass(LIFETIME_MS);
    let bucket = leader.names().bucket(LAKE).unwrap();
    assert_eq!((bucket.uploads, bucket.part_bytes, leader.collect(0)), (0, 0, 2));
    leader.upload(3);
    leader.ask(Call::DeleteBucket(LAKE.to_owned())).unwrap();
    leader.pass(0);
    assert_eq!(leader.collect(0), 3);
    leader.assert_empty();
}

#[test]
fn pages_agree_with_a_plain_listing() {
    let mut leader = Leader::new();
    let all = ["a", "a/", "a//b", "a/b", "a/b/c", "a0", "ab/c", "b", "é/a"];
    all.iter().for_each(|name| drop(leader.commit(name, None).unwrap()));
    let forms = [("", ""), ("", "/"), ("a", "/"), ("a/", "/"), ("", "/b"), ("c", "")];
    for ((prefix, delimiter), count) in
        (1..=all.len()).flat_map(|count| forms.map(|it| (it, count)))
    {
        let rolled_up = |name: &&'static str| {
            let found =
                name.strip_prefix(prefix)?.find(delimiter).filter(|_| !delimiter.is_empty());
            Some(&name[..found.map_or(name.len(), |at| prefix.len() + at + delimiter.len())])
        };
        let mut expected: Vec<&str> = all.iter().filter_map(rolled_up).collect();
        expected.dedup();
        let (bucket, prefix, delimiter) = (LAKE.into(), prefix.into(), delimiter.into());
        let (mut query, mut found) =
            (Query { bucket, prefix, delimiter, count, ..Query::default() }, Vec::new());
        loop {
            let page = leader.names().list_files(&query).unwrap();
            found.extend(page.entries.into_iter().map(|(name, _)| name));
            let Some(last) = found.last().filter(|_| page.has_more) else { break };
            query.after.clone_from(last);
        }
        assert_eq!(found, expected, "{query:?}");
    }
}

#[test]
fn a_shortened_content_gives_its_room_back() {
    let mut leader = Leader::new();
    let content = leader.open(for_file("a"), 100).id;
    let shorten = |bytes| Call::Shorten(Shorten { content, bytes });
    assert_eq!(leader.ask(shorten(101)), Err(Code::InvalidRequest));
    leader.ask(shorten(41)).unwrap();
    let allotted = leader.names().census().unwrap().allotted;
    assert_eq!(allotted.into_values().collect::<Vec<_>>(), [40, 1, 0]);
    assert_eq!(leader.commit("a", Some(content)).unwrap().file.unwrap().bytes, 41);
    assert_eq!(leader.ask(shorten(1)), Err(Code::Expired));
    leader.delete("a");
    assert_eq!(leader.collect(0), 1);
    leader.assert_empty();
}

fn lifecycle(rules: Vec<LifecycleRule>) -> Lifecycle {
    Lifecycle { rules, day_ms: 100, ..Lifecycle::default() }
}

#[test]
fn a_file_expires_at_midnight_unless_it_or_its_rule_has_changed() {
    let mut leader = Leader::new();
    let rule = LifecycleRule { prefix: "tmp/".into(), days: Some(2), ..LifecycleRule::default() };
    leader.configure(&lifecycle(vec![rule])).unwrap();
    leader.date_ms = 150;
    let all = ["tmp/a", "tmp/replaced", "tmp/late", "tmp"];
    let dates = all.map(|name| leader.commit(name, None).unwrap().expiry.map(|it| it.date_ms));
    assert_eq!(dates, [Some(400), Some(400), Some(400), None]);
    assert_eq!(leader.expire(399, &all), 0);
    leader.commit("tmp/replaced", None).unwrap();
    assert_eq!(leader.expire(400, &["tmp/a", "tmp/replaced", "tmp", "tmp/absent"]), 1);
    leader.ask(Call::Configure(Configure::removal(LAKE, SettingKind::Lifecycle))).unwrap();
    assert_eq!((leader.expire(9000, &all), leader.names().bucket(LAKE).unwrap().files), (0, 3));
}

#[test]
fn the_earliest_rule_whose_whole_filter_fits_counts() {
    let tag = |key: &str| Tag { key: key.to_owned(), value: "1".to_owned() };
    let rule = |prefix: &str, date_ms| LifecycleRule {
        prefix: prefix.to_owned(),
        date_ms: Some(date_ms),
        ..LifecycleRule::default()
    };
    let rules = lifecycle(vec![
        rule("a", 3),
        LifecycleRule { tags: vec![tag("x"), tag("y")], ..rule("ab", 1) },
        LifecycleRule { longer_than: Some(5), shorter_than: Some(7), ..rule("b", 2) },
    ]);
    for (name, bytes, tags, date) in [
        ("ab", 0, vec![tag("x")], Some(3)),
        ("ab", 0, vec![tag("x"), tag("y"), tag("z")], Some(1)),
        ("b", 5, Vec::new(), None),
        ("b", 6, Vec::new(), Some(2)),
        ("b", 7, Vec::new(), None),
    ] {
        let found = rules.of_file(name, &File { bytes, tags, ..File::default() });
        assert_eq!(found.map(|expiry| expiry.date_ms), date, "{name} {bytes}");
    }
    assert_eq!(rules.prefixes(|_| true), ["a", "b"]);
}

#[test]
fn a_rule_aborts_an_upload_when_it_is_due() {
    let mut leader = Leader::new();
    let rule = LifecycleRule { upload_days: Some(1), ..LifecycleRule::default() };
    leader.configure(&lifecycle(vec![rule])).unwrap();
    let (upload, _) = leader.upload(2);
    for (date_ms, expired) in [(99, 0), (100, 1), (101, 0)] {
        leader.date_ms = date_ms;
        assert_eq!(leader.ask(Call::ExpireUpload(upload.clone())).unwrap().expired, expired);
    }
    assert_eq!(leader.collect(0), 2);
    leader.assert_empty();
}

#[test]
fn copies_replacements_and_later_buckets_are_private() {
    let mut leader = Leader::new();
    leader.commit("a", None).unwrap();
    leader.ask(Call::SetPublic(SetPublic { path: path("a"), is_public: true })).unwrap();
    let copy = CopyFile { source: path("a"), path: path("b"), ..CopyFile::default() };
    leader.ask(Call::Copy(copy)).unwrap();
    assert_eq!(["a", "b", "c"].map(|name| leader.is_public(name)), [true, false, false]);
    leader.commit("a", None).unwrap();
    assert!(!leader.is_public("a"));
    leader.configure(&Policy { files: vec!["*".to_owned()], ..Policy::default() }).unwrap();
    assert!(leader.is_public("a"));
    ["a", "b"].into_iter().for_each(|name| leader.delete(name));
    leader.ask(Call::DeleteBucket(LAKE.to_owned())).unwrap();
    leader.ask(Call::CreateBucket(LAKE.to_owned())).unwrap();
    assert!(!leader.is_public("a"));
    assert_eq!(leader.names().document(LAKE, SettingKind::Policy), Ok(None));
}

#[test]
fn a_block_refuses_or_suspends_public_access() {
    let mut leader = Leader::new();
    let file = File { is_public: true, ..File::default() };
    let put = Call::Put(Put { path: path("acl"), file, ..Put::default() });
    let policy = Policy { files: vec!["policy".to_owned()], ..Policy::default() };
    leader.ask(put.clone()).unwrap();
    leader.configure(&policy).unwrap();
    let open = PublicAccessBlock::default;
    for (block, is_allowed) in [
        (PublicAccessBlock { blocks_acls: true, ..open() }, [false, true, true, true]),
        (PublicAccessBlock { blocks_policy: true, ..open() }, [true, false, true, true]),
        (PublicAccessBlock { ignores_acls: true, ..open() }, [true, true, false, true]),
        (PublicAccessBlock { ignores_policy: true, ..open() }, [true, true, true, false]),
    ] {
        leader.configure(&block).unwrap();
        let (takes_acl, takes_policy) =
            (leader.ask(put.clone()).is_ok(), leader.configure(&policy).is_ok());
        let found = [takes_acl, takes_policy, leader.is_public("acl"), leader.is_public("policy")];
        assert_eq!(found, is_allowed, "{block:?}");
    }
}

#[test]
fn a_setting_beyond_its_limit_is_refused() {
    let document = vec![b' '; crate::limits::SETTING_BYTES_MAX].into();
    let policy = Policy { document, ..Policy::default() };
    assert_eq!(Leader::new().configure(&policy), Err(Code::InvalidRequest));
}

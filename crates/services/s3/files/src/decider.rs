//! Decides requests at the names' leader, one after the other.
//!
//! Each runs in a frame (`structures::frame`). One that is refused or takes too much changes
//! nothing.

use crate::exchange::{Answer, Ask, Call};
use crate::records::Id;
use crate::refusal::{Code, Failure, Refusal, Result, refuse};
use crate::work::Work;
use crate::{buckets, contents, garbage, lifecycle, objects, settings, uploads};
use bytes::Bytes;
use clocks::{Monotonic, Term};
use mutants::{Bug, planted};
use prost::Message;
use store::{Allowance, Decider, Kind, Shortage, StateView, StoreFailure};
use structures::frame::{Budget, Clock};
use structures::{Decisions, Draft, Input, NewDecider, Reader};

/// The number of this kind of groups (`store::MachineKind::code`).
pub const CODE: u8 = 9;

/// The kind of the group that holds the names, with a host's [`decider`].
#[must_use]
pub fn kind_with(decider: NewDecider) -> Kind {
    structures::kind_with(CODE, Shortage::Tables, decider)
}

/// With a clock, the processor time of each decision is limited.
#[must_use]
pub fn decider(clock: Option<Clock>) -> Box<dyn Decider> {
    Box::new(NameDecider {
        term: Term(0),
        decisions: Decisions::default(),
        begun: None,
        clock,
        allowance: Allowance::default(),
    })
}

/// What the leader knows of one leadership.
struct NameDecider {
    term: Term,
    decisions: Decisions,
    /// The group's time and the leader's clock when this round of decisions began.
    begun: Option<(u64, Monotonic)>,
    clock: Option<Clock>,
    allowance: Allowance,
}

impl Decider for NameDecider {
    fn begin(&mut self, term: Term) {
        self.term = term;
    }

    fn allow(&mut self, allowance: &Allowance) {
        self.allowance.clone_from(allowance);
    }

    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> std::result::Result<Bytes, StoreFailure> {
        let reader = Reader::of(state)?;
        if self.decisions.begin(reader.progress()) {
            self.begun = None;
        }
        let (begun_ms, begun) = *self.begun.get_or_insert((reader.progress().time_ms, now));
        let now_ms = begun_ms + now.since(begun).as_millis() as u64;
        let term = if planted(Bug::ChunkIdsWithoutTerm) { 0 } else { self.term.0 };
        let id = Id { term, decision: self.decisions.number() };
        let ran = Budget::of_decision(&request, self.clock).run(|| {
            let draft = Draft::new(&reader, self.decisions.pending());
            let mut work = Work { draft, id, now_ms, date_ms: 0, budgets: &self.allowance.budgets };
            let answer = run(&mut work, Input::decode(request))?;
            Ok((work.draft.into_changes(), answer))
        });
        let (changes, answer) = match ran {
            Ok(Ok(decided)) => decided,
            Ok(Err(Failure::Refused(refusal))) => (Vec::new(), refused(refusal)),
            Ok(Err(Failure::Broken(failure))) => return Err(failure),
            Err(stopped) => (Vec::new(), too_much(&stopped.to_string())),
        };
        let too_large = || too_much("it is too large for the log").encode_to_vec().into();
        let answer = answer.encode_to_vec().into();
        Ok(self.decisions.log_or_refuse(now_ms, changes, answer, too_large).encode())
    }
}

fn refused(refusal: Refusal) -> Answer {
    Answer { refusal: Some(refusal), ..Answer::default() }
}

fn too_much(why: &str) -> Answer {
    refused(Refusal::new(Code::TooMuchWork, format!("the request was stopped: {why}")))
}

fn run(work: &mut Work<'_>, input: Input) -> Result<Answer> {
    let done = |()| Answer::default();
    let ask = match input {
        Input::DueTimers => return garbage::on_time(work).map(done),
        Input::Request(body) => Ask::decode(body).unwrap_or_default(),
        Input::Unreadable => Ask::default(),
    };
    work.date_ms = ask.date_ms;
    match ask.call {
        Some(Call::CreateBucket(name)) => buckets::create(work, name).map(done),
        Some(Call::DeleteBucket(name)) => buckets::delete(work, &name).map(done),
        Some(Call::SetQuota(call)) => buckets::set_quota(work, &call).map(done),
        Some(Call::Open(call)) => contents::open(work, &call),
        Some(Call::Renew(call)) => contents::renew(work, &call).map(done),
        Some(Call::Abandon(id)) => contents::abandon(work, id).map(done),
        Some(Call::Put(call)) => objects::put(work, call),
        Some(Call::Copy(call)) => objects::copy(work, call),
        Some(Call::Delete(call)) => objects::delete(work, &call),
        Some(Call::BeginUpload(call)) => uploads::begin(work, call),
        Some(Call::PutPart(call)) => uploads::put_part(work, call).map(done),
        Some(Call::Complete(call)) => uploads::complete(work, &call),
        Some(Call::Abort(path)) => uploads::abort(work, &path).map(done),
        Some(Call::Collect(call)) => garbage::collect(work, &call),
        Some(Call::Forget(call)) => garbage::forget(work, &call).map(done),
        Some(Call::Shorten(call)) => contents::shorten(work, &call).map(done),
        Some(Call::Configure(call)) => settings::configure(work, call).map(done),
        Some(Call::SetTags(call)) => objects::set_tags(work, call).map(done),
        Some(Call::SetPublic(call)) => objects::set_public(work, &call).map(done),
        Some(Call::ExpireFiles(call)) => lifecycle::expire_files(work, &call),
        Some(Call::ExpireUpload(path)) => lifecycle::expire_upload(work, &path),
        None => refuse(Code::NotImplemented, "the leader lacks this request; upgrade all nodes"),
    }
}

//! Linearizability of `lin-kv`: translates a history for the server's checker, and back.

use checkers::history::{self, History, Input, Outcome, Output};
use checkers::linearizability::{self, Verdict};
use protocol::{ErrorCode, Operation, Reply, Value};

use super::{Call, Checker, Finding};

pub(super) struct Linearizability;

/// The most operations that a finding quotes.
const QUOTED_MAX: usize = 6;

impl Checker for Linearizability {
    fn judge(&self, calls: &[Call]) -> Result<(), Finding> {
        match linearizability::check(&translate(calls)?) {
            Verdict::Linearizable => Ok(()),
            Verdict::Unknown { why } => Err(Finding::Undecided(why)),
            Verdict::Violation(violation) => Err(explain(calls, &violation.window)),
        }
    }
}

/// The calls on keys. Fails at a reply of the wrong kind.
pub(super) fn translate(calls: &[Call]) -> Result<History, Finding> {
    let mut history = History::new();
    for call in calls {
        let (Some(key), Some(input)) = (call.request.operation.key(), input(call)) else {
            continue;
        };
        let (client, key) = (call.request.id.client.number().into(), bytes(key));
        let mut operation =
            history::Operation { client, key, input, call: call.at.0, outcome: Outcome::Unknown };
        translate_reply(call, &mut operation)?;
        history.push(operation);
    }
    Ok(history)
}

fn bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}

fn input(call: &Call) -> Option<Input> {
    Some(match &call.request.operation {
        Operation::Read { .. } => Input::Get,
        Operation::Write { value, .. } => Input::Put { value: bytes(value) },
        Operation::Cas { from, to, .. } => {
            Input::CompareAndSet { expect: Some(bytes(from)), set: bytes(to) }
        }
        Operation::Delete { .. } => Input::Delete,
        _ => return None,
    })
}

fn translate_reply(call: &Call, operation: &mut history::Operation) -> Result<(), Finding> {
    let Some(end) = &call.end else { return Ok(()) };
    let output = match (&operation.input, &end.reply) {
        (Input::Get, Reply::Value(value)) => {
            Output::Get { value: value.as_ref().map(bytes), mod_revision: None }
        }
        (Input::Put { .. }, Reply::Done) => Output::Put,
        (Input::CompareAndSet { .. }, Reply::Done) => Output::CompareAndSet { succeeded: true },
        (Input::CompareAndSet { .. }, Reply::Error(ErrorCode::PRECONDITION_FAILED)) => {
            Output::CompareAndSet { succeeded: false }
        }
        (Input::Delete, Reply::Done) => Output::Delete { deleted: true },
        (Input::Get | Input::CompareAndSet { .. } | Input::Delete, Reply::Error(code))
            if *code == ErrorCode::KEY_DOES_NOT_EXIST =>
        {
            operation.input = Input::Get;
            Output::Get { value: None, mod_revision: None }
        }
        (_, Reply::Error(code)) => {
            operation.outcome = if code.is_definite() { Outcome::Failed } else { Outcome::Unknown };
            return Ok(());
        }
        _ => {
            let sentence = format!("{}, which is no reply to that operation", quote(call));
            return Err(Finding::Broken { sentence, witnesses: vec![call.request.id.client] });
        }
    };
    operation.outcome = Outcome::Ok { at: end.at.0, revision: None, output };
    Ok(())
}

/// Tells the operations that contradict each other in the order of their calls.
pub(super) fn explain(calls: &[Call], window: &[history::Operation]) -> Finding {
    let is_needed = |call: &&Call| window.iter().any(|it| it.call == call.at.0);
    let calls: Vec<&Call> = calls.iter().filter(is_needed).collect();
    let mut sentence = "No order explains this: ".to_owned();
    for (index, call) in calls.iter().enumerate().take(QUOTED_MAX) {
        if let Some(before) = index.checked_sub(1).map(|before| calls[before]) {
            let had_ended = before.end.as_ref().is_some_and(|end| end.at < call.at);
            sentence += if had_ended { "; then " } else { "; meanwhile " };
        }
        sentence += &quote(call);
    }
    if calls.len() > QUOTED_MAX {
        sentence += &format!("; and {} more operations", calls.len() - QUOTED_MAX);
    }
    let mut witnesses: Vec<_> = calls.iter().map(|call| call.request.id.client).collect();
    witnesses.sort();
    witnesses.dedup();
    Finding::Broken { sentence, witnesses }
}

fn quote(call: &Call) -> String {
    let (client, operation) = (call.request.id.client, &call.request.operation);
    match &call.end {
        Some(end) => format!("{client} got {} for \"{operation}\"", end.reply),
        None => format!("{client} began \"{operation}\""),
    }
}

#[cfg(test)]
mod tests {
    use determinism::Instant;
    use protocol::{NodeId, Request, RequestId};

    use super::*;
    use crate::promises::Judge;

    /// One client's operations, one after the other and all at the same instant.
    fn verdict(operations: &[(&str, Reply)]) -> String {
        let mut judge = Judge::new(&["linearizability"]).unwrap();
        for (number, (operation, reply)) in (1..).zip(operations) {
            let id = RequestId { client: NodeId::client(1), number };
            judge.call(Instant(0), Request { id, operation: operation.parse().unwrap() });
            judge.outcome(Instant(0), id, reply.clone());
        }
        judge.verdict().to_string()
    }

    #[test]
    fn a_lost_write_is_found_by_each_reply_that_denies_the_key() {
        let absent = Reply::Error(ErrorCode::KEY_DOES_NOT_EXIST);
        for later in
            [("read x", Reply::Value(None)), ("cas x 2 3", absent.clone()), ("delete x", absent)]
        {
            let verdict = verdict(&[("write x 1", Reply::Done), later]);
            assert!(verdict.contains("c1 got ok for \"write x 1\"; then c1 got"), "{verdict}");
        }
    }

    #[test]
    fn only_a_definite_error_rules_a_write_out() {
        let read = ("read x", Reply::Value(Some(1.into())));
        for (code, start) in [(0, "held"), (13, "held"), (1000, "held"), (11, "broken")] {
            let verdict = verdict(&[("write x 1", Reply::Error(ErrorCode(code))), read.clone()]);
            assert!(verdict.starts_with(start), "{code}: {verdict}");
        }
    }

    #[test]
    fn a_reply_of_the_wrong_kind_is_a_finding() {
        assert!(verdict(&[("read x", Reply::Done)]).ends_with("no reply to that operation"));
    }
}

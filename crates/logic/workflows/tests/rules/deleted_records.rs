//! A request costs what it touches. An engine passes deleted records until it has merged them away.

use crate::beginnings::query;
use crate::limited_queues::{order, steps, take_all};
use crate::operators::finish;
use crate::server::{Server, queue};
use crate::{complete, signal, timer};
use bytes::Bytes;
use clocks::GroupId;
use prost::Message;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use store::{Checkpoint, Engine, EngineError, EngineSnapshot, Gaps, Pair, WriteBatch};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, operator_reading};

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

/// Records and tombstones, and how many of the latter scans have passed. These tests read nothing
/// while they write, so a snapshot need not be a copy.
#[derive(Clone, Default)]
struct State {
    entries: Arc<Mutex<BTreeMap<Bytes, Option<Bytes>>>>,
    passed: Arc<AtomicUsize>,
}

/// An engine that never drops a tombstone.
struct NeverMerging {
    state: State,
    /// As a node has them. Without, the rules are on their own.
    gaps: Option<Gaps>,
}

impl State {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<Bytes, Option<Bytes>>> {
        self.entries.lock().expect("no test has panicked")
    }

    fn range(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Vec<(Bytes, Option<Bytes>)> {
        let entries = self.entries();
        entries
            .range::<[u8], _>((from, to))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    fn live(&self, (key, value): (Bytes, Option<Bytes>)) -> Option<Result<Pair, EngineError>> {
        self.passed.fetch_add(usize::from(value.is_none()), Ordering::Relaxed);
        Some(Ok((key, value?)))
    }
}

impl EngineSnapshot for State {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.entries().get(key).cloned().flatten())
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Box::new(self.range(from, to).into_iter().filter_map(|entry| self.live(entry)))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        Box::new(self.range(from, to).into_iter().rev().filter_map(|entry| self.live(entry)))
    }
}

impl Engine for NeverMerging {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let write = |batch: WriteBatch| {
            self.state.entries().extend(batch.changes);
            Ok(())
        };
        match &self.gaps {
            Some(gaps) => gaps.write(batch, write),
            None => write(batch),
        }
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let open = || self.state.clone();
        self.gaps.as_ref().map_or_else(|| Box::new(open()) as _, |gaps| gaps.snapshot(open))
    }

    fn flush(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn checkpoint_by(&self, _: GroupId, _: Checkpoint) {}

    fn disk_bytes(&self) -> u64 {
        0
    }
}

/// Tombstones that a round passes on average, in the last tenth of all rounds.
fn passed(gaps: Option<Gaps>, rounds: usize, mut round: impl FnMut(&mut Server, usize)) -> usize {
    let state = State::default();
    let passed = Arc::clone(&state.passed);
    let mut server = Server::on(Arc::new(NeverMerging { state, gaps }));
    for number in 0..rounds {
        if number == rounds - rounds / 10 {
            passed.store(0, Ordering::Relaxed);
        }
        round(&mut server, number);
    }
    passed.load(Ordering::Relaxed) / (rounds / 10)
}

#[test]
fn task_queues_and_deadlines_begin_at_their_live_part() {
    for has_limits in [false, true] {
        let passed = passed(None, 100, |server, number| {
            if has_limits {
                server.allow_one_activity();
            }
            order(server, &number.to_string(), [steps(1), vec![timer("t", 1)]].concat());
            let attempts = take_all(server, None);
            finish(server, &attempts[0]);
            server.pass(1);
            let task = server.poll().0.expect("there are news");
            assert_eq!(server.complete(&task, vec![complete()]).code, 0);
        });
        assert!(passed < 20, "{passed} for each workflow; limits: {has_limits}");
    }
}

/// Takes a task without its history.
fn take(server: &mut Server) -> PollWorkflowTaskQueueResponse {
    let (namespace, task_queue) = ("default".to_owned(), queue("q"));
    let poll = PollWorkflowTaskQueueRequest { namespace, task_queue, ..Default::default() };
    let given = server.ask(Call::PollWorkflowTask, &poll, Ask::default()).given;
    PollWorkflowTaskQueueResponse {
        task_token: given[0].encode_to_vec().into(),
        ..Default::default()
    }
}

#[test]
fn a_run_that_is_signaled_and_asked_for_long_costs_no_more() {
    let passed = passed(Some(Gaps::default()), 800, |server, number| {
        if number == 0 {
            order(server, "a", Vec::new());
        }
        server.done::<()>(Call::Signal, &signal("a", ""));
        let task = take(server);
        server.done::<()>(Call::Signal, &signal("a", ""));
        server.complete(&task, Vec::new());
        let task = take(server);
        server.complete(&task, Vec::new());
        server.ask(Call::Query, &query("a"), Ask::default());
        let task_token = take(server).task_token;
        let answer = RespondQueryTaskCompletedRequest { task_token, ..Default::default() };
        server.done::<()>(Call::AnswerQuery, &answer);
        operator_reading::queue(&server.reader(), "default", "q").expect("it is readable");
    });
    assert!(passed < 600, "{passed} in each round");
}

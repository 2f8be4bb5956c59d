//! One member with its rooms, on a clock that tests move. Its keys are those of `crdt_merging`.

use clocks::{Monotonic, NodeId, WallTime};
use crdt_available_tasks::{Clock, Databases, Notice, Pending, Words, check_answers};
use crdt_documents::limits::Sizes;
use crdt_documents::{DocumentId, Event, Host, Job, JobFailure, JobOutput, Rooms, StartTask};
use crdt_leaderless::Origin;
use crdt_merging::{Merger, Reader, Start};
use memory::Pool;
use redis_commands::{Answer, AvailableProgram, Call, Ending, Surroundings};
use std::future::{poll_fn, ready};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use store::{Engine, MemEngine};
use tokio::sync::broadcast;

pub(crate) const DATABASE: u8 = 8;

#[derive(Clone)]
pub(crate) struct Member {
    engine: Arc<dyn Engine>,
    memory: Arc<Pool>,
    notices: broadcast::Sender<Notice>,
    state: Arc<Mutex<State>>,
}

pub(crate) struct State {
    merger: Merger,
    now: Monotonic,
    tasks: Vec<(StartTask, Pending<()>)>,
    /// While this is set, changes take effect and are not answered.
    pub(crate) lacks_copies: bool,
    /// Whether a job ends its process.
    pub(crate) is_fatal: fn(&Job) -> bool,
    pub(crate) fatal_jobs: usize,
    pub(crate) skipped: usize,
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Member {
    pub(crate) fn start(sizes: Sizes) -> (Member, Arc<Rooms>) {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let start = Start { member: NodeId(1), origin: Origin(1), is_founder: true };
        let state = State {
            merger: Merger::open(Arc::clone(&engine), start, Monotonic(0)).expect("it is empty"),
            now: Monotonic(0),
            tasks: Vec::new(),
            lacks_copies: false,
            is_fatal: |_| false,
            fatal_jobs: 0,
            skipped: 0,
        };
        let (memory, notices) = (Arc::new(Pool::new(usize::MAX)), broadcast::Sender::new(64));
        let member = Member { engine, memory, notices, state: Arc::new(Mutex::new(state)) };
        (member.clone(), Rooms::new(member, sizes))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test has failed")
    }

    /// Runs the tasks until all of them wait.
    pub(crate) fn settle(&self) {
        let woken = Arc::new(Woken(AtomicBool::new(true)));
        let waker = Waker::from(Arc::clone(&woken));
        while woken.0.swap(false, Ordering::Relaxed) {
            let mut tasks = std::mem::take(&mut self.state().tasks);
            tasks.retain_mut(|(_, task)| {
                task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
            });
            self.state().tasks.append(&mut tasks);
        }
    }

    /// As a supervisor does after their panics.
    pub(crate) fn restart_tasks(&self) {
        let tasks = std::mem::take(&mut self.state().tasks);
        tasks.into_iter().for_each(|(start, _)| Host::spawn(self, start));
        self.settle();
    }

    pub(crate) fn pass(&self, seconds: u64) {
        for _ in 0..seconds {
            self.settle();
            let now = self.now();
            self.state().now = now.after(Duration::from_secs(1));
        }
        self.settle();
    }

    /// Runs commands, as a client of Redis does.
    pub(crate) fn write(&self, commands: Vec<Words>) -> Result<(), String> {
        let calls = commands.into_iter().map(|arguments| Call { database: DATABASE, arguments });
        let mut program = AvailableProgram::new(calls.collect()).chained();
        let merger = &mut self.state().merger;
        let ran = program.go_on(merger, WallTime(1)).expect("memory works");
        if let Some(batch) = merger.finish().expect("memory works") {
            let keys = batch.changed_keys(&self.engine, 100).expect("memory works");
            merger.publish(batch).expect("memory works");
            drop(self.notices.send(keys.map(Arc::new)));
        }
        check_answers(ran.expect("it takes one step").0)
    }

    pub(crate) fn answer(&self, arguments: Words) -> Answer {
        let reader = Reader::open(&self.engine, Monotonic(0)).expect("memory works");
        let calls = [Call { database: DATABASE, arguments }];
        match redis_commands::read_available(&reader, &calls, &Surroundings::default()) {
            Ok(Ending::Done(mut answers)) => answers.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// `settle` polls all tasks, so this needs no waker.
    fn until(&self, is_so: impl Fn(&State) -> bool + Send + 'static) -> Pending<()> {
        let member = self.clone();
        Box::pin(poll_fn(
            move |_| if is_so(&member.state()) { Poll::Ready(()) } else { Poll::Pending },
        ))
    }
}

impl Databases for Member {
    fn is_declared(&self, database: u8) -> Pending<bool> {
        Box::pin(ready(database == DATABASE))
    }

    fn read(&self, _: u8, command: Words) -> Pending<Result<Answer, String>> {
        Box::pin(ready(Ok(self.answer(command))))
    }

    fn change(&self, _: u8, commands: Vec<Words>) -> Pending<Result<(), String>> {
        let (written, copied) = (self.write(commands), self.until(|state| !state.lacks_copies));
        Box::pin(async {
            copied.await;
            written
        })
    }

    fn notices(&self) -> Pending<broadcast::Receiver<Notice>> {
        Box::pin(ready(self.notices.subscribe()))
    }
}

impl Clock for Member {
    fn now(&self) -> Monotonic {
        self.state().now
    }

    fn sleep(&self, length: Duration) -> Pending<()> {
        let until = self.now().after(length);
        self.until(move |state| state.now >= until)
    }
}

impl Host for Member {
    fn member(&self) -> NodeId {
        NodeId(1)
    }

    fn others(&self) -> Vec<NodeId> {
        vec![NodeId(2)]
    }

    fn databases(&self) -> &dyn Databases {
        self
    }

    fn memory(&self) -> &Arc<Pool> {
        &self.memory
    }

    fn spawn(&self, mut start: StartTask) {
        let task = start();
        self.state().tasks.push((start, task));
    }

    fn run(&self, job: Job) -> Pending<Result<JobOutput, JobFailure>> {
        let is_fatal = (self.state().is_fatal)(&job);
        self.state().fatal_jobs += usize::from(is_fatal);
        Box::pin(ready(if is_fatal { Err(JobFailure::Fatal) } else { Ok(job.run()) }))
    }

    fn report(&self, _: &DocumentId, event: Event<'_>) {
        self.state().skipped += usize::from(matches!(event, Event::Skipped { .. }));
    }
}

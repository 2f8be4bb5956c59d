//! One client's connection: requests come in, and answers go out in their order.
//!
//! What a client sends without waiting is answered together: consecutive calls that read share one
//! read barrier, and writes travel to the leader as one request (`pipeline`).

mod output;
pub(crate) mod pipeline;

use crate::available::Written;
use crate::available::group::has_moved;
use crate::blocking::tickets::Registration;
use crate::blocking::waiting_pops::{CLOSED, left};
use crate::client_commands::Replies;
use crate::clients::Entry;
use crate::front_end::Shared;
use crate::front_end::pool::{FrontEnd, Stay};
use crate::limits::{LOGIN_TIMEOUT, PIPELINED_KEPT, SHUTDOWN_GRACE, SLOW_REQUEST};
use crate::login::{Login, NOT_LOGGED_IN};
use crate::monitoring::call_spans;
use crate::own_commands::unknown_command;
use crate::sentinel::is_for_sentinel;
use crate::slots::Redirects;
use crate::structure_group::{may_share, share_for, wall_ms};
use crate::subscribing::is_for_subscribers;
use crate::subscriptions::census::Receivers;
use crate::subscriptions::{Heard, Listener};
use crate::thread_share::ThreadShare;
use crate::tracking::{Together, Tracking};
use crate::transaction::Transaction;
use crate::when_woken::WhenWoken;
use crate::wire::reply_writer::Protocol;
use crate::wire::request_reader::{ReadError, Received, RequestReader};
use bytes::{Bytes, BytesMut};
use memory::Share;
use node::{Access as _, ClientConnection, ListenerName, NodeHandle, SecureStream};
use pipeline::{Part, Pipeline};
use redis_commands::ranges::Route;
use redis_commands::{Access, Answer, Call, Command, Ending, Merging, Program, named};
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Why a connection ends.
#[derive(Debug)]
pub(crate) struct Ended(pub(crate) String);

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Ended {
        Ended(error.to_string())
    }
}

pub(crate) struct Connection {
    pub(crate) node: NodeHandle,
    pub(crate) shared: Arc<Shared>,
    pub(crate) thread: Arc<ThreadShare>,
    pub(crate) stream: SecureStream,
    pub(crate) from: SocketAddr,
    /// The listener by which the client came. It is sent to other nodes' listeners of that name.
    pub(crate) network: ListenerName,
    reader: RequestReader,
    pub(crate) out: BytesMut,
    /// Of the node's memory, for large answers until they are sent.
    pub(crate) share: Option<Share>,
    /// While the client is subscribed to something.
    pub(crate) listener: Option<Listener>,
    pub(crate) session: Session,
    /// Until then, a stranger must have logged in.
    pub(crate) login_by: Instant,
    /// What others see of this connection.
    pub(crate) entry: Entry,
    /// On the port of the cluster.
    pub(crate) redirects: Redirects,
    /// While the client waits at the leader.
    pub(crate) registration: Option<Registration>,
    pub(crate) receivers: Receivers,
}

/// What a client has chosen.
pub(crate) struct Session {
    pub(crate) id: u64,
    pub(crate) login: Login,
    pub(crate) database: u8,
    pub(crate) protocol: Protocol,
    pub(crate) name: Bytes,
    /// Name and version of the client's library, as it tells them.
    pub(crate) library: [Bytes; 2],
    pub(crate) transaction: Transaction,
    /// See `redis_commands::ranges::Stamp::since`.
    pub(crate) watched_since: u64,
    pub(crate) replies: Replies,
    /// While the client keeps copies of keys.
    pub(crate) tracking: Option<Tracking>,
    /// The last change in an available database.
    pub(crate) written: Option<Written>,
    pub(crate) is_leaving: bool,
}

impl Session {
    pub(crate) fn new(id: u64, login: Login) -> Session {
        Session {
            id,
            login,
            database: 0,
            protocol: Protocol::default(),
            name: Bytes::new(),
            library: [Bytes::new(), Bytes::new()],
            transaction: Transaction::default(),
            watched_since: 0,
            replies: Replies::default(),
            tracking: None,
            written: None,
            is_leaving: false,
        }
    }
}

/// Consecutive calls that run together.
#[derive(Default)]
struct Run {
    calls: Vec<Call>,
    /// Those of the calls.
    commands: Vec<&'static Command>,
    only_reads: bool,
}

impl Run {
    fn has(&self, is_so: impl Fn(&Command) -> bool) -> bool {
        self.commands.iter().any(|command| is_so(command))
    }
}

/// Empties a list for the next requests.
fn clear<T>(list: &mut Vec<T>) {
    list.clear();
    list.shrink_to(PIPELINED_KEPT);
}

impl Connection {
    pub(crate) fn new(
        node: NodeHandle,
        shared: Arc<Shared>,
        thread: Arc<ThreadShare>,
        ClientConnection { stream, from, listener: network, user: certified }: ClientConnection,
    ) -> Connection {
        let login = Login::new(&node, &shared, certified);
        let reader = RequestReader::new(shared.budget.clone());
        let session = Session::new(shared.next_client(&node), login);
        let (out, share, listener) = (BytesMut::new(), None, None);
        let entry = shared.clients.enter(session.id, [Some(from), stream.local()]);
        let login_by = Instant::now() + LOGIN_TIMEOUT;
        let connection = Connection {
            node,
            shared,
            thread,
            stream,
            from,
            network,
            reader,
            out,
            share,
            listener,
            session,
            login_by,
            entry,
            redirects: Redirects::default(),
            registration: None,
            receivers: Receivers::default(),
        };
        connection.show("");
        connection
    }

    /// Serves the client until it leaves, or moves to the front end that is returned.
    pub(crate) async fn serve(&mut self, stay: &mut Stay) -> Result<Option<Arc<FrontEnd>>, Ended> {
        let (node, client) = (self.node.clone(), Arc::clone(&self.entry.client));
        let ended = WhenWoken::new(async {
            tokio::select! {
                () = grace(&node) => Ok(None),
                () = client.killed.notified() => Err(Ended("another client ended it".to_owned())),
            }
        });
        let served = tokio::select! {
            biased;
            ended = ended => ended,
            served = self.requests(stay) => served,
        };
        self.leave_line().await;
        served
    }

    async fn requests(&mut self, stay: &mut Stay) -> Result<Option<Arc<FrontEnd>>, Ended> {
        let (node, client) = (self.node.clone(), Arc::clone(&self.entry.client));
        let mut stopping = WhenWoken::new(node.stopping());
        let mut redirected = WhenWoken::new(client.inbox.filled());
        let (mut requests, mut pipeline) = (Vec::new(), Pipeline::default());
        while !self.session.is_leaving {
            if let Some(next) = self.shared.front_ends.next_for(stay) {
                return Ok(Some(next));
            }
            self.reader.is_stranger = self.session.login.is_stranger(&self.node);
            // No timer is made unless it is needed.
            let login_by = self.login_by;
            let login_ends = async { sleep_until(login_by).await };
            let first = tokio::select! {
                biased;
                first = self.reader.next(&mut self.stream) => first,
                heard = hear(&mut self.listener) => {
                    let heard = heard.ok_or(Ended(TOO_SLOW.to_owned()))?;
                    self.put_heard(heard);
                    self.flush().await?;
                    continue;
                }
                () = &mut redirected => {
                    redirected = WhenWoken::new(client.inbox.filled());
                    self.put_redirected();
                    self.flush().await?;
                    continue;
                }
                () = &mut stopping => return Ok(None),
                () = login_ends, if self.reader.is_stranger => {
                    return Err(Ended("the client did not log in".to_owned()));
                }
            };
            let wrong = match first {
                Ok(None) => return Ok(None),
                Ok(Some(first)) => {
                    self.reader.add_pipelined(first, &mut self.stream, &mut requests).err()
                }
                Err(error) => Some(error),
            };
            if self.shared.slots.is_some() {
                Box::pin(self.choose_redirects(&requests)).await;
            }
            self.answer(&mut requests, &mut pipeline).await?;
            clear(&mut requests);
            self.receivers.clear();
            if self.shared.is_tracking.load(Ordering::Relaxed) {
                Box::pin(self.invalidate_copies()).await?;
            }
            match wrong {
                None => self.flush().await?,
                Some(ReadError::Lost(error)) => return Err(error.into()),
                Some(ReadError::Malformed(why)) => {
                    self.put(&Answer::Error(why.clone()));
                    self.flush().await?;
                    return Err(Ended(why));
                }
            }
        }
        Ok(None)
    }

    async fn answer(
        &mut self,
        all: &mut Vec<Received>,
        pipeline: &mut Pipeline,
    ) -> Result<(), Ended> {
        let mut shares = Vec::new();
        for Received { arguments, memory } in all.drain(..) {
            // Kept until all are answered.
            shares.extend(memory);
            if arguments.is_empty() {
                continue;
            }
            if [Replies::Skip, Replies::SkipNext].contains(&self.session.replies) {
                self.finish(pipeline).await?;
                let is_next = self.session.replies == Replies::SkipNext;
                self.session.replies = if is_next { Replies::Skip } else { Replies::All };
            }
            if self.only_listens() && !is_for_subscribers(&arguments[0]) {
                self.finish(pipeline).await?;
                let name = String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase();
                self.put(&Answer::Error(format!(
                    "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / \
                     QUIT / RESET are allowed in this context"
                )));
                continue;
            }
            let answer = match named(&arguments[0]) {
                _ if self.shared.sentinel.is_some() => match is_for_sentinel(&arguments[0]) {
                    true => Box::pin(self.own(arguments)).await,
                    false => Some(Answer::Error(unknown_command(&arguments))),
                },
                Some(command) if !self.session.transaction.is_open() => {
                    match self.admit(self.session.database, command, &arguments) {
                        Ok(()) if command.is_waiting(&arguments) => {
                            self.finish(pipeline).await?;
                            self.flush().await?;
                            // The client may wait for hours, and others need the room.
                            shares.clear();
                            Some(Box::pin(self.wait_traced(command, arguments)).await?)
                        }
                        Ok(()) => {
                            self.add(pipeline, command, arguments).await?;
                            continue;
                        }
                        Err(why) => Some(Answer::Error(why)),
                    }
                }
                Some(command) => Some(self.queue(command, arguments)),
                None => Box::pin(self.own_in_turn(pipeline, arguments)).await?,
            };
            match answer {
                Some(answer) if pipeline.is_empty() => self.put_and_send(answer).await?,
                Some(answer) => pipeline.add(Part::Answer(answer)),
                None => {}
            }
            if self.session.is_leaving {
                break;
            }
        }
        self.finish(pipeline).await
    }

    /// Answers a command that is not about keys. `None`: its answer is written already, or later.
    async fn own_in_turn(
        &mut self,
        pipeline: &mut Pipeline,
        arguments: Vec<Bytes>,
    ) -> Result<Option<Answer>, Ended> {
        if let Some(transaction) = self.take_transaction(&arguments) {
            pipeline.add(transaction);
            return Ok(None);
        }
        if !self.is_independent(&arguments[0]) {
            self.finish(pipeline).await?;
        }
        Ok(self.own(arguments).await)
    }

    /// Answers a command that waits for keys.
    async fn wait_traced(
        &mut self,
        command: &Command,
        arguments: Vec<Bytes>,
    ) -> Result<Answer, Ended> {
        let (database, trace) = (self.session.database, self.node.begin_trace(|| None));
        let call = self.call(database, command, arguments);
        let answer = trace.follow(pin!(self.wait_for(call))).await?;
        trace.end(|| call_spans::of_command(command.name, database, &answer));
        if self.session.tracking.is_some() {
            self.invalidate_copies().await?;
        }
        Ok(answer)
    }

    /// As `check`, and counts what is rejected.
    fn admit(&self, database: u8, command: &Command, arguments: &[Bytes]) -> Result<(), String> {
        let mut checked = self.check(database, command, arguments);
        if self.shared.slots.is_some() {
            checked = checked.and_then(|()| self.check_route(command, arguments));
        }
        if let Err(why) = &checked {
            self.shared.calls.reject(command.name);
            self.audit_error(command.name, why);
        }
        checked
    }

    /// Whether the client may do this in a database.
    pub(crate) fn check(
        &self,
        database: u8,
        command: &Command,
        arguments: &[Bytes],
    ) -> Result<(), String> {
        let is_guarded = self.node.is_guarded();
        if is_guarded && self.session.login.is_stranger(&self.node) {
            return Err(NOT_LOGGED_IN.to_owned());
        }
        command.check(arguments)?;
        self.check_available(database, command, arguments)?;
        if !is_guarded {
            return Ok(());
        }
        let database = (!command.spans_databases(arguments)).then_some(database);
        let writes = !command.only_reads(arguments);
        let reads = command.tells_contents(arguments);
        // A view shows the keys of another database.
        let shown = database.and_then(|database| self.shared.available.shown_by(database));
        for database in [Some(database), shown.map(Some)].into_iter().flatten() {
            self.session.login.check(&self.node, database, (reads, writes))?;
        }
        Ok(())
    }

    fn queue(&mut self, command: &Command, arguments: Vec<Bytes>) -> Answer {
        let database = self.session.transaction.database().unwrap_or(self.session.database);
        let checked = self.admit(database, command, &arguments);
        let call = self.call(database, command, arguments);
        let transaction = &mut self.session.transaction;
        if checked.is_ok()
            && self.shared.slots.is_some()
            && let Ok(Route::Keys(slot)) = Route::of(command, &call.arguments)
        {
            transaction.bind(slot);
        }
        let queued = match checked {
            Ok(()) => transaction.queue(call, &self.shared.transactions),
            Err(why) => {
                transaction.spoil();
                Err(why)
            }
        };
        match queued {
            Ok(()) => Answer::Status(Bytes::from_static(b"QUEUED")),
            Err(why) => Answer::Error(why),
        }
    }

    /// A script may reach no database that its client may not use.
    fn call(&self, mut database: u8, command: &Command, arguments: Vec<Bytes>) -> Call {
        // Settings belong to no database. That of a message only decides which users hear it, and a
        // leader of an older release refuses an available one.
        if command.name == "config"
            || command.merging == Merging::Apart
                && self.shared.available.is_available(database)
                && !self.node.is_guarded()
        {
            database = 0;
        }
        let may_all = || self.session.login.check(&self.node, None, (true, true)).is_ok();
        if command.is_scripting() && !may_all() {
            database |= Call::CONFINED;
        }
        Call { database, arguments }
    }

    /// Adds a call to those that run together, or begins another part if it does not fit.
    async fn add(
        &mut self,
        pipeline: &mut Pipeline,
        command: &'static Command,
        arguments: Vec<Bytes>,
    ) -> Result<(), Ended> {
        let only_reads = command.only_reads(&arguments);
        let call = self.call(self.session.database, command, arguments);
        let run = &pipeline.run;
        let is_other = run.calls.last().is_some_and(|last| {
            last.index() != call.index() || self.is_merged(last) != self.is_merged(&call)
        });
        // Later writes must run under the `maxmemory` that it sets.
        let follows_config = run.commands.last().is_some_and(|last| last.name == "config");
        if follows_config {
            Box::pin(self.finish(pipeline)).await?;
        } else if run.only_reads != only_reads || is_other {
            pipeline.end_run();
        }
        let run = &mut pipeline.run;
        run.only_reads = only_reads;
        run.calls.push(call);
        run.commands.push(command);
        Ok(())
    }

    /// Runs and answers what was gathered.
    async fn finish(&mut self, pipeline: &mut Pipeline) -> Result<(), Ended> {
        if !pipeline.parts.is_empty() {
            pipeline.end_run();
            Box::pin(self.finish_parts(&mut pipeline.parts)).await?;
            pipeline.parts.shrink_to(PIPELINED_KEPT);
        }
        self.finish_run(&mut pipeline.run).await
    }

    async fn finish_run(&mut self, run: &mut Run) -> Result<(), Ended> {
        if run.calls.is_empty() {
            return Ok(());
        }
        self.note_reads(&run.calls, Together::No);
        if !run.only_reads && run.has(|command| command.merging == Merging::Apart) {
            self.ask_for_receivers(&run.calls);
        }
        let (begun, trace) = (Instant::now(), self.node.begin_trace(|| None));
        let mut ending = trace.follow(pin!(self.run(run))).await;
        if run.has(|command| command.name == "config") {
            Box::pin(self.configure_budget(&run.calls, &mut ending)).await;
        }
        trace.end(|| call_spans::of_run(&run.commands, run.calls[0].index(), &ending));
        let ended = Instant::now();
        self.note_if_slow(run.commands[0].name, &run.calls[0], ended - begun);
        self.conclude(run, begun..ended, ending).await
    }

    /// Answers calls that have run. If the results are too large together, they run one by one.
    async fn conclude(
        &mut self,
        run: &mut Run,
        time: Range<Instant>,
        mut ending: Result<Ending, String>,
    ) -> Result<(), Ended> {
        // A client may be slow to take its answers.
        if run.only_reads {
            self.share = share_for(&self.node, &mut ending);
        }
        let begun = time.start;
        self.count(run, time, &ending);
        if !run.only_reads && run.has(|command| !command.is_plain()) {
            if let Ok(Ending::Done(answers)) = &mut ending {
                self.report_flushes(&run.calls, answers, begun);
                self.count_receivers(&run.calls, answers).await;
                Box::pin(self.declare_databases(&run.calls, answers)).await;
            }
            self.audit_calls(&run.calls, &ending);
        }
        match ending {
            Ok(Ending::TooLarge) if run.calls.len() > 1 => Box::pin(self.run_each(run)).await?,
            ending => self.put_ending(ending, run.calls.len()),
        }
        clear(&mut run.calls);
        clear(&mut run.commands);
        self.send_if_much().await
    }

    async fn run_each(&mut self, run: &mut Run) -> Result<(), Ended> {
        let only_reads = run.only_reads;
        for (call, command) in run.calls.drain(..).zip(&run.commands) {
            let alone = Run { calls: vec![call], commands: vec![command], only_reads };
            let begun = Instant::now();
            let mut ending = self.run(&alone).await;
            if let Ok(Ending::Done(answers)) = &mut ending {
                self.report_flushes(&alone.calls, answers, begun);
                self.count_receivers(&alone.calls, answers).await;
            }
            Box::pin(self.configure_budget(&alone.calls, &mut ending)).await;
            self.audit_calls(&alone.calls, &ending);
            if only_reads {
                self.share = share_for(&self.node, &mut ending);
            }
            self.put_ending(ending, 1);
            self.send_if_much().await?;
        }
        Ok(())
    }

    /// Counts calls with their commands and answers, those of a transaction among them.
    pub(crate) fn count_calls(
        &self,
        calls: &[Call],
        commands: &[&Command],
        time: Range<Instant>,
        answers: &[Answer],
    ) {
        let took = time.end - time.start;
        for (at, command) in commands.iter().enumerate() {
            self.shared.calls.add_command(command, took, answers.get(at));
        }
        self.shared.statistics.count(commands.len(), time.end.into_std());
        let resets = |call: &Call| {
            let is = |at: usize, word: &str| {
                call.arguments.get(at).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()))
            };
            is(0, "config") && is(1, "resetstat")
        };
        if commands.iter().any(|command| command.name == "config") && calls.iter().any(resets) {
            self.shared.calls.reset();
            self.shared.statistics.reset();
        }
    }

    /// Calls that run together take as long as all of them.
    fn count(&self, run: &Run, time: Range<Instant>, ending: &Result<Ending, String>) {
        let answers = match ending {
            Ok(Ending::Done(answers)) => &answers[..],
            _ => &[],
        };
        let now = time.end.into_std();
        self.count_calls(&run.calls, &run.commands, time, answers);
        if run.only_reads {
            self.shared.statistics.count_reads(&run.calls, &run.commands, answers);
        }
        self.show_at(run.commands.last().map_or("", |command| command.name), now);
    }

    /// `first` is the first of the calls that took so long together.
    fn note_if_slow(&self, name: &str, first: &Call, took: Duration) {
        self.node.tell_if_slow(took, || format!("Redis {name:?}"));
        if took >= SLOW_REQUEST {
            let client = self.entry.client.peer.map_or_else(String::new, |peer| peer.to_string());
            let name = &self.session.name;
            self.shared.slow_log.add(&first.arguments, took, client, name);
        }
    }

    async fn run(&mut self, run: &Run) -> Result<Ending, String> {
        let (Run { calls, only_reads, .. }, database) = (run, run.calls[0].index());
        if self.is_merged(&calls[0]) {
            return Box::pin(self.run_available(*only_reads, calls)).await;
        }
        let ending = match only_reads {
            _ if self.shared.slots.is_some() => {
                return Ok(Box::pin(self.run_in_slots(calls, *only_reads)).await);
            }
            true => {
                self.unless_left(pin!(self.shared.group.read(&self.node, &self.thread, calls)))
                    .await
            }
            false => self.write(run).await,
        };
        if !has_moved(&ending, database) {
            return ending;
        }
        Box::pin(self.run_after_events(*only_reads, calls)).await.unwrap_or(ending)
    }

    async fn write(&self, run: &Run) -> Result<Ending, String> {
        let (group, calls) = (&self.shared.group, &run.calls[..]);
        let takes_space = run.has(|command| command.access == Access::Write);
        let is_plain = !run.has(|command| !command.is_plain()) && !self.has_origin();
        let shared = match is_plain && may_share(&self.node) {
            true => self.thread.writes.run(takes_space, calls).await,
            false => None,
        };
        let ending = match shared {
            Some(ending) => ending,
            None => {
                let program = self.with_origin(Program::encode(wall_ms(), &[], calls));
                Box::pin(group.run(&self.node, takes_space, program)).await
            }
        };
        match (ending, calls) {
            (Ok(Ending::TooLarge), [call]) => Box::pin(group.run_divided(&self.node, call)).await,
            (ending, _) => ending,
        }
    }

    /// Gives a read up a moment after its client has left.
    pub(crate) async fn unless_left(
        &self,
        read: impl Future<Output = Result<Ending, String>>,
    ) -> Result<Ending, String> {
        tokio::select! {
            biased;
            ending = read => ending,
            () = left(&self.stream) => Err(CLOSED.to_owned()),
        }
    }
}

/// What a client is told of a call that reads or changes too much.
pub(crate) const TOO_LARGE: &str = "ERR too large for one command or transaction: it changes and \
     answers at most 15 MiB, or only reads, at most 256 MiB, and it runs for 1.5 s, its \
     scripts for 1 s";

/// Why the connection of a subscriber ends if it, or this node, is too far behind.
pub(crate) const TOO_SLOW: &str = "it has missed messages";

/// The next message for a subscriber.
pub(crate) async fn hear(listener: &mut Option<Listener>) -> Option<Heard> {
    match listener {
        Some(listener) => listener.next().await,
        None => std::future::pending().await,
    }
}

/// Returns a moment after the node begins to stop.
async fn grace(node: &NodeHandle) {
    node.stopping().await;
    tokio::time::sleep(SHUTDOWN_GRACE).await;
}

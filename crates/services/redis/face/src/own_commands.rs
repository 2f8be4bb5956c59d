//! Commands that concern the connection: its login, database, protocol and transaction.

use crate::administration::replica_counts::Blocking;
use crate::client_commands::{WRONG_NAME, is_name};
use crate::command_info;
use crate::connection::pipeline::Ran;
use crate::connection::{Connection, Session, TOO_LARGE};
use crate::information::{self, Facts};
use crate::limits::{
    LOGIN_TIMEOUT, NAMED_COMMANDS_MAX, OWN_ANSWER_BYTES_MAX, WATCHED_BYTES_MAX, WATCHED_MAX,
};
use crate::login::{DEFAULT_USER, Login, NOT_LOGGED_IN, WRONG};
use crate::own_table::OwnCommand;
use crate::structure_group::{self, wall_ms};
use crate::subscribing::is_subscription;
use crate::tracking::Together;
use crate::transaction::Queued;
use crate::wire::reply_writer::Protocol;
use bytes::Bytes;
use memory::Share;
use redis_commands::{
    Answer, Call, Ending, Program, Watched, find, limits::DATABASES, named, needs_one_order,
};
use std::sync::Arc;
use tokio::time::Instant;

pub(crate) fn error(text: impl Into<String>) -> Answer {
    Answer::Error(text.into())
}

pub(crate) fn text(text: impl Into<Bytes>) -> Answer {
    Answer::Text(text.into())
}

/// What the commands of a transaction have answered that are not about keys.
struct OwnAnswers {
    bytes: usize,
    share: Share,
}

impl Connection {
    /// Answers a command that is not about keys.
    /// `None`: the answer is written already.
    pub(crate) async fn own(&mut self, arguments: Vec<Bytes>) -> Option<Answer> {
        let name = String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase();
        let known = OwnCommand::find(&name);
        let is_right = known.is_some_and(|known| known.takes(arguments.len()));
        let may_now =
            !self.session.transaction.is_open() && !self.session.login.is_stranger(&self.node);
        if is_subscription(&name) && is_right && may_now {
            let subscribed = self.subscribe(&name, &arguments[1..]).await;
            self.show(known.map_or("", |known| known.name));
            return subscribed.err().inspect(|why| self.audit_error(&name, why)).map(error);
        }
        let (begun, trace) = (Instant::now(), self.node.begin_trace(|| None));
        let answer = trace.follow(std::pin::pin!(self.own_answer(arguments))).await;
        let counted_as = known.map_or("other", |known| known.name);
        trace.end(|| {
            crate::monitoring::call_spans::of_command(counted_as, self.session.database, &answer)
        });
        self.count_own(known.map(|known| known.name), &answer);
        match known {
            Some(known) if is_right => {
                self.shared.calls.add(known.name, begun.elapsed(), Some(&answer));
            }
            Some(known) => self.shared.calls.reject(known.name),
            None => {}
        }
        Some(answer)
    }

    /// Answers the EXEC of a transaction in a pipeline, and runs it unless it has run.
    pub(crate) async fn execute_part(&mut self, queued: Queued, ran: Option<Ran>) -> Answer {
        let begun = ran.as_ref().map_or_else(Instant::now, |ran| ran.begun);
        let trace = self.node.begin_trace(|| None);
        let answer = trace.follow(std::pin::pin!(self.execute_queued(queued, &[], ran))).await;
        trace.end(|| {
            crate::monitoring::call_spans::of_command("exec", self.session.database, &answer)
        });
        self.count_own(Some("exec"), &answer);
        self.shared.calls.add("exec", begun.elapsed(), Some(&answer));
        answer
    }

    fn count_own(&self, name: Option<&'static str>, answer: &Answer) {
        if let Answer::Error(why) = answer {
            self.audit_error(name.unwrap_or("other"), why);
        }
        self.show(name.unwrap_or_default());
        self.shared.statistics.count(1, Instant::now().into_std());
    }

    async fn own_answer(&mut self, arguments: Vec<Bytes>) -> Answer {
        let name = String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase();
        let known = OwnCommand::find(&name);
        if self.session.login.is_stranger(&self.node) && known.is_none_or(OwnCommand::needs_login) {
            return error(NOT_LOGGED_IN);
        }
        if ["post", "host:"].contains(&&*name) {
            return self.dismiss_browser();
        }
        let is_queueing = self.session.transaction.is_open();
        let refused = match known {
            None => Some(unknown_command(&arguments)),
            Some(known) if known.name == "sentinel" && self.shared.sentinel.is_none() => {
                Some(unknown_command(&arguments))
            }
            Some(known) if !known.takes(arguments.len()) => Some(wrong_number(&name)),
            Some(known) if is_queueing && !ENDING.contains(&&*name) && !known.can_be_queued() => {
                Some(format!("ERR '{name}' cannot be used between MULTI and EXEC here"))
            }
            Some(_) => None,
        };
        if let Some(why) = refused {
            self.session.transaction.spoil();
            return error(why);
        }
        match &*name {
            "multi" if is_queueing => error("ERR MULTI calls can not be nested"),
            "multi" => {
                self.session.transaction.begin();
                Answer::OK
            }
            "exec" => self.execute().await,
            "discard" if !is_queueing => error("ERR DISCARD without MULTI"),
            "discard" => {
                self.session.transaction.discard();
                Answer::OK
            }
            "watch" if is_queueing => error("ERR WATCH inside MULTI is not allowed"),
            "quit" => {
                self.session.is_leaving = true;
                Answer::OK
            }
            "reset" => {
                self.listener = None;
                let login = Login::new(&self.node, &self.shared, None);
                self.session = Session::new(self.session.id, login);
                self.login_by = Instant::now() + LOGIN_TIMEOUT;
                Answer::Status("RESET".into())
            }
            _ if is_queueing => self.queue_own(&name, arguments),
            _ => self.run_own(&name, &arguments[1..]).await,
        }
    }

    fn queue_own(&mut self, name: &str, arguments: Vec<Bytes>) -> Answer {
        let chosen = (name == "select").then(|| self.database_at(&arguments[1]).ok()).flatten();
        let budget = &self.shared.transactions;
        match self.session.transaction.queue_own(arguments, chosen, budget) {
            Ok(()) => Answer::Status("QUEUED".into()),
            Err(why) => error(why),
        }
    }

    /// Runs a command whose number of arguments is right, at once or in its place within EXEC.
    async fn run_own(&mut self, name: &str, arguments: &[Bytes]) -> Answer {
        match (name, arguments) {
            ("ping", said) if self.only_listens() => {
                let said = said.first().cloned().unwrap_or_default();
                Answer::List(vec![text("pong"), text(said)])
            }
            ("command" | "latency", [subcommand, named @ ..])
                if named.len() > NAMED_COMMANDS_MAX
                    && !subcommand.to_ascii_lowercase().starts_with(b"getkeys") =>
            {
                error(format!("ERR a call asks about at most {NAMED_COMMANDS_MAX} commands"))
            }
            ("ping", []) => Answer::Status("PONG".into()),
            ("ping" | "echo", [said]) => text(said.clone()),
            ("select", [index]) => match self.database_at(index) {
                Ok(index) => {
                    self.session.database = index;
                    Answer::OK
                }
                Err(why) => error(why),
            },
            ("watch", keys) => self.watch(keys).await,
            ("unwatch", []) => {
                self.session.transaction.watched.clear();
                Answer::OK
            }
            ("auth", [password]) => self.log_in(None, password).await,
            ("auth", [user, password]) => self.log_in(Some(user), password).await,
            ("auth", _) => error("ERR syntax error"),
            ("hello", options) => self.hello(options).await,
            ("client", [subcommand, rest @ ..]) if subcommand.eq_ignore_ascii_case(b"tracking") => {
                Box::pin(self.track(rest)).await
            }
            ("client", [subcommand, rest @ ..]) => Box::pin(self.client(subcommand, rest)).await,
            ("asking", []) if self.shared.slots.is_some() => Answer::OK,
            ("readonly" | "readwrite", []) => Answer::OK,
            ("time", []) => {
                let now = structure_group::now();
                let parts = [now.as_secs().to_string(), now.subsec_micros().to_string()];
                Answer::List(parts.map(text).into())
            }
            ("pubsub", arguments) => Box::pin(self.pubsub(arguments)).await,
            ("command", arguments) => command_info::command(arguments),
            ("cluster", [subcommand, rest @ ..]) if self.shared.slots.is_some() => {
                self.cluster_command(subcommand, rest).await
            }
            ("sentinel", arguments) => self.answer_as_sentinel(arguments),
            ("info", _) if self.shared.sentinel.is_some() => self.report_as_sentinel(),
            ("info", sections) => Box::pin(self.info(sections)).await,
            ("wait" | "waitaof", numbers) => self.wait_for_copies(numbers, Blocking::Allowed).await,
            (name, arguments) => self.administer(name, arguments),
        }
    }

    /// A web page can make browsers send requests here. What follows would be the body.
    fn dismiss_browser(&mut self) -> Answer {
        self.session.is_leaving = true;
        error("ERR this is no HTTP server")
    }

    async fn execute(&mut self) -> Answer {
        let (queued, watched) = match self.session.transaction.end() {
            Ok(ended) => ended,
            Err(why) => return error(why),
        };
        match self.check_queued(&queued.calls) {
            Ok(()) => self.execute_queued(queued, &watched, None).await,
            Err(why) => error(why),
        }
    }

    /// The client may have lost a right since the commands were queued.
    pub(crate) fn check_queued(&self, calls: &[Call]) -> Result<(), String> {
        let check =
            |call: &Call| self.check(call.index(), find(&call.arguments[0])?, &call.arguments);
        calls.iter().try_for_each(check)
    }

    async fn execute_queued(
        &mut self,
        mut queued: Queued,
        watched: &[Watched],
        ran: Option<Ran>,
    ) -> Answer {
        let Ran { begun, mut ending } = match ran {
            Some(ran) => ran,
            None => {
                self.note_reads(&queued.calls, Together::Yes);
                self.ask_for_receivers(&queued.calls);
                Ran { begun: Instant::now(), ending: self.run_queued(&queued, watched).await }
            }
        };
        Box::pin(self.configure_budget(&queued.calls, &mut ending)).await;
        // Others have changed something, which their clients must hear.
        if queued.calls.iter().all(Call::only_reads) {
            self.share = structure_group::share_for(&self.node, &mut ending);
        }
        let answers = match ending {
            Ok(Ending::Done(mut answers)) => {
                let commands = queued.calls.iter().filter_map(|call| named(&call.arguments[0]));
                let commands: Vec<_> = commands.collect();
                self.count_calls(&queued.calls, &commands, begun..Instant::now(), &answers);
                self.report_flushes(&queued.calls, &answers, begun);
                self.count_receivers(&queued.calls, &mut answers).await;
                self.declare_databases(&queued.calls, &mut answers).await;
                self.audit_answers(&queued.calls, &answers);
                answers
            }
            Ok(Ending::Changed) => return Answer::NullList,
            Ok(Ending::Unsure) => {
                tracing::warn!(
                    "EXEC did not run: a watched key does not exist, and the leader does not know \
                     all deletions since WATCH"
                );
                return Answer::NullList;
            }
            Ok(Ending::TooLarge) => return error(TOO_LARGE),
            Err(why) => {
                self.audit_calls(&queued.calls, &Err(why.clone()));
                return error(why);
            }
        };
        let mut all = Vec::with_capacity(answers.len() + queued.own.len());
        let mut answers = answers.into_iter();
        let mut own = OwnAnswers { bytes: 0, share: Share::new(Arc::clone(self.node.memory())) };
        loop {
            if queued.own.front().is_some_and(|(place, _)| *place == all.len()) {
                let (_, arguments) = queued.own.pop_front().expect("it was just seen");
                all.push(self.run_queued_own(&arguments, &mut own).await);
            } else {
                let Some(answer) = answers.next() else {
                    let all = Answer::List(all);
                    self.shared.calls.count_errors(&all);
                    return all;
                };
                all.push(answer);
            }
        }
    }

    /// Runs a command within EXEC that is not about keys. A short one can have a long answer, so
    /// none runs once the answers are too large.
    async fn run_queued_own(&mut self, arguments: &[Bytes], own: &mut OwnAnswers) -> Answer {
        if own.bytes > OWN_ANSWER_BYTES_MAX || own.share.resize(own.bytes).is_err() {
            return error("ERR the answers of this transaction are too large");
        }
        let name = String::from_utf8_lossy(&arguments[0]).to_ascii_lowercase();
        let answer = match &*name {
            "wait" | "waitaof" => self.wait_for_copies(&arguments[1..], Blocking::Denied).await,
            _ => self.run_own(&name, &arguments[1..]).await,
        };
        own.bytes += answer.weight();
        // Other clients of this thread get their turn.
        tokio::task::coop::consume_budget().await;
        answer
    }

    async fn run_queued(&mut self, queued: &Queued, watched: &[Watched]) -> Result<Ending, String> {
        if watched.is_empty() && queued.calls.is_empty() {
            return Ok(Ending::Done(Vec::new()));
        }
        if self.shared.slots.is_some() {
            return self.run_transaction_in_slots(queued, watched).await;
        }
        let is_available = |call: &Call| self.is_merged(call);
        if queued.calls.iter().any(is_available) {
            if !watched.is_empty() || !queued.calls.iter().all(is_available) {
                return Err(MIXED.to_owned());
            }
            let only_reads = queued.calls.iter().all(Call::only_reads);
            return self.run_available(only_reads, &queued.calls).await;
        }
        let group = &self.shared.group;
        if watched.is_empty() && queued.calls.iter().all(Call::only_reads) {
            return self
                .unless_left(group.read_transaction(&self.node, &self.thread, &queued.calls))
                .await;
        }
        let calls: Vec<Call> = queued.calls.iter().cloned().chain(queued.end_marker()).collect();
        let program = self.with_origin(Program::encode(wall_ms(), watched, &calls));
        drop(calls);
        queued.without_marker(group.run(&self.node, queued.takes_space, program).await?)
    }

    async fn watch(&mut self, keys: &[Bytes]) -> Answer {
        if let Err(why) = self.may_read() {
            return error(why);
        }
        if self.shared.available.is_available(self.session.database) {
            return error(needs_one_order("WATCH", self.session.database));
        }
        let watched = &self.session.transaction.watched;
        let known = watched.iter().map(|watched| &watched.key);
        let bytes = known.chain(keys).map(|key| key.len()).sum::<usize>();
        if watched.len() + keys.len() > WATCHED_MAX || bytes > WATCHED_BYTES_MAX {
            return error(format!(
                "ERR a client watches at most {WATCHED_MAX} keys of {WATCHED_BYTES_MAX} bytes"
            ));
        }
        let stamps = match self.shared.slots {
            Some(_) => self.stamps_in_slots(keys).await,
            None => self.shared.group.stamps(&self.node, self.session.database, keys).await,
        };
        match stamps {
            Ok(watched) => {
                self.session.transaction.watched.extend(watched);
                Answer::OK
            }
            Err(why) => error(why),
        }
    }

    fn database_at(&self, index: &[u8]) -> Result<u8, &'static str> {
        let index = std::str::from_utf8(index).ok().and_then(|index| index.parse::<i64>().ok());
        match index.map(u8::try_from) {
            Some(Ok(1..)) if self.shared.slots.is_some() => {
                Err("ERR SELECT is not allowed in cluster mode")
            }
            Some(Ok(index @ 0..DATABASES)) => Ok(index),
            Some(_) => Err("ERR DB index is out of range"),
            None => Err("ERR value is not an integer or out of range"),
        }
    }

    fn may_read(&self) -> Result<(), String> {
        self.session.login.check(&self.node, Some(self.session.database), (true, false))
    }

    async fn log_in(&mut self, user: Option<&Bytes>, password: &[u8]) -> Answer {
        match self.session.login.prove(&self.node, user.map(|user| &user[..]), password).await {
            Ok(()) => {
                if self.session.login.caller().is_some() {
                    self.actor().logged_in("login");
                }
                Answer::OK
            }
            Err(why) => {
                if why == WRONG {
                    let user = user.map_or(DEFAULT_USER.as_bytes(), |user| user);
                    self.claimed_actor(user).wrong_password();
                }
                error(why)
            }
        }
    }

    /// The first request of newer clients: version of the protocol, login and name.
    async fn hello(&mut self, options: &[Bytes]) -> Answer {
        let (protocol, mut options) = match options {
            [] => (self.session.protocol, options),
            [version, rest @ ..] => match &version[..] {
                b"2" => (Protocol::Two, rest),
                b"3" => (Protocol::Three, rest),
                _ => return error("NOPROTO unsupported protocol version"),
            },
        };
        let mut name = None;
        while let [option, rest @ ..] = options {
            options = match (&*option.to_ascii_lowercase(), rest) {
                (b"auth", [user, password, rest @ ..]) => {
                    if let refused @ Answer::Error(_) = self.log_in(Some(user), password).await {
                        return refused;
                    }
                    rest
                }
                (b"setname", [given, ..]) if !is_name(given) => return error(WRONG_NAME),
                (b"setname", [given, rest @ ..]) => {
                    name = Some(Bytes::copy_from_slice(given));
                    rest
                }
                _ => {
                    let option = String::from_utf8_lossy(option);
                    return error(format!("ERR Syntax error in HELLO option '{option}'"));
                }
            };
        }
        if self.session.login.is_stranger(&self.node) {
            return error(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the \
                 HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client \
                 and select the RESP protocol version at the same time",
            );
        }
        self.session.protocol = protocol;
        if protocol == Protocol::Two && self.redirect_id() == 0 {
            self.end_tracking();
        }
        self.session.name = name.unwrap_or_else(|| self.session.name.clone());
        information::greeting(self.session.id, protocol, information::mode(&self.shared))
    }

    async fn info(&self, sections: &[Bytes]) -> Answer {
        if let Err(why) = self.may_read() {
            return error(why);
        }
        let stored = match self.shared.slots {
            Some(_) => self.stored_in_slots().map_err(|error| format!("ERR {error}")),
            None => self.shared.group.stored(&self.node, self.shared.available.clone()).await,
        };
        match stored {
            Ok(stored) => {
                let port = self.stream.local().map_or(0, |address| address.port());
                let (node, shared) = (&self.node, &*self.shared);
                let is_asked = information::is_asked(sections, "stats");
                let topics = if is_asked { self.count_topics().await } else { [0; 3] };
                let facts = Facts { node, shared, stored, port, topics };
                text(information::report(&facts, sections))
            }
            Err(why) => error(why),
        }
    }
}

/// What a client is told of a transaction that one order of all writes would have to hold together.
const MIXED: &str =
    "ERR a transaction in an active-active database can use no other one, and no WATCH";

/// Commands that are answered at once between MULTI and EXEC.
const ENDING: [&str; 6] = ["discard", "exec", "multi", "quit", "reset", "watch"];

pub(crate) fn wrong_number(command: &str) -> String {
    format!("ERR wrong number of arguments for '{command}' command")
}

/// Names what the client has sent, up to a limit.
pub(crate) fn unknown_command(arguments: &[Bytes]) -> String {
    const SHOWN: usize = 128;
    let show = |text: &[u8], most: usize| {
        String::from_utf8_lossy(&text[..text.len().min(most)]).into_owned()
    };
    let mut shown = String::new();
    for argument in &arguments[1..] {
        if shown.len() >= SHOWN {
            break;
        }
        shown += &format!("'{}' ", show(argument, SHOWN - shown.len()));
    }
    let name = show(&arguments[0], SHOWN);
    format!("ERR unknown command '{name}', with args beginning with: {shown}")
}

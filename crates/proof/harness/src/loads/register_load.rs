//! The load on a protocol of the lab: registers, over Redis' protocol.
//!
//! Clients compete for a few keys, an open loop measures service, and an observer asks for each
//! node's role. In the end every key is read back. Invariant: an error leaves the outcome unknown.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use checkers::history::{Input, Operation, Outcome, Output};
use clients::redis_connection::{Answer, RedisConnection};
use load::seeded_choice::SeededChoice;
use tokio::task::{JoinHandle, JoinSet, spawn_local};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::loads::client_load::{Load, Mix};
use crate::loads::cluster_observer::{LOOK_INTERVAL, LOOK_TIMEOUT, Sightings, View};
use crate::loads::open_loop::{Level, OpenLoop, SERVED_WITHIN, Sample};

const CLIENTS_PER_MEMBER: u64 = 2;

/// Keys in use at a time.
const KEYS: u64 = 10;

/// Shortest time between two requests of a client.
const PACE: Duration = Duration::from_millis(20);

/// Time between two requests of the open loop to one member. Reads and writes alternate.
const INTERVAL: Duration = Duration::from_millis(40);

/// Client numbers of the open loop begin here. Each request has its own.
const FIRST_OPEN_CLIENT: u64 = 1_000;

/// Connections that read the keys back, and how long they try.
const READERS: usize = 24;
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(60);

/// What all tasks of the load share.
pub(crate) struct RegisterLoad {
    load: Rc<Load>,
    addresses: Vec<String>,
    /// Each member's connections that have no request in progress.
    idle: RefCell<Vec<Vec<RedisConnection>>>,
    /// Requests that were begun; it makes values unique.
    asked: Cell<u64>,
}

impl RegisterLoad {
    pub(crate) fn new(load: &Rc<Load>, addresses: &[String]) -> Rc<RegisterLoad> {
        Rc::new(RegisterLoad {
            load: Rc::clone(load),
            addresses: addresses.to_vec(),
            idle: RefCell::new(addresses.iter().map(|_| Vec::new()).collect()),
            asked: Cell::new(0),
        })
    }

    /// Starts local tasks, which end once the load is finished.
    pub(crate) fn start(
        self: &Rc<Self>,
        mix: Mix,
        seed: u64,
        open: &Rc<OpenLoop>,
        sightings: &Rc<Sightings>,
    ) -> Vec<JoinHandle<()>> {
        let mut tasks = Vec::new();
        for member in 0..self.addresses.len() {
            for nth in 0..CLIENTS_PER_MEMBER {
                let client = member as u64 * CLIENTS_PER_MEMBER + nth;
                tasks.push(spawn_local(Rc::clone(self).compete(member, client, mix, seed)));
            }
            tasks.push(spawn_local(Rc::clone(self).measure(member, Rc::clone(open))));
            tasks.push(spawn_local(Rc::clone(self).observe(member, Rc::clone(sightings))));
        }
        tasks
    }

    /// The values that the keys of `operations` have now. `None` if the cluster does not answer.
    pub(crate) async fn read_back(
        self: &Rc<Self>,
        operations: &[Operation],
    ) -> Option<BTreeMap<Vec<u8>, Vec<u8>>> {
        let keys: BTreeSet<Vec<u8>> = operations.iter().map(|it| it.key.clone()).collect();
        let unread = Rc::new(RefCell::new(keys));
        let mut readers = JoinSet::new();
        for reader in 0..READERS {
            readers.spawn_local(Rc::clone(self).read_keys(reader, Rc::clone(&unread)));
        }
        let found = timeout(READ_BACK_TIMEOUT, readers.join_all()).await.ok()?;
        Some(found.into_iter().flatten().collect())
    }

    async fn read_keys(
        self: Rc<Self>,
        mut turn: usize,
        unread: Rc<RefCell<BTreeSet<Vec<u8>>>>,
    ) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut found = BTreeMap::new();
        loop {
            let Some(key) = unread.borrow_mut().pop_first() else { return found };
            match self.perform(turn % self.addresses.len(), 0, &key, Input::Get).await {
                Some(Output::Get { value, .. }) => found.extend(value.map(|value| (key, value))),
                _ => {
                    unread.borrow_mut().insert(key);
                    turn += 1;
                    sleep(PACE).await;
                }
            }
        }
    }

    async fn compete(self: Rc<Self>, member: usize, client: u64, mix: Mix, seed: u64) {
        let mut choice = SeededChoice::new(seed, client);
        // The last value that this client knew, for each number of a key.
        let mut seen: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        while !self.load.finished.get() {
            let next = Instant::now() + PACE;
            let (number, percent) = (choice.below(KEYS), choice.below(100));
            let value = self.next_number().to_string().into_bytes();
            let input = match seen.get(&number) {
                _ if percent < mix.get_percent => Input::Get,
                Some(old) if percent >= mix.get_percent + mix.put_percent => {
                    Input::CompareAndSet { expect: Some(old.clone()), set: value.clone() }
                }
                _ => Input::Put { value: value.clone() },
            };
            let known = match self.perform(member, client, &self.load.key("", number), input).await
            {
                Some(Output::Get { value, .. }) => value,
                Some(Output::Put | Output::CompareAndSet { succeeded: true }) => Some(value),
                _ => None,
            };
            seen.extend(known.map(|value| (number, value)));
            sleep_until(next).await;
        }
    }

    /// The open loop. Each write has a key of its own, so that reading back shows its loss.
    async fn measure(self: Rc<Self>, member: usize, open: Rc<OpenLoop>) {
        let mut requests = JoinSet::new();
        let mut at = Instant::now();
        for level in [Level::Put, Level::LinearizableGet].into_iter().cycle() {
            if self.load.finished.get() {
                break;
            }
            let (this, open, number) = (Rc::clone(&self), Rc::clone(&open), self.next_number());
            let (key, input) = match level {
                Level::Put => (format!("o/{number}").into(), Input::Put { value: b"1".to_vec() }),
                _ => (self.load.key("", number % KEYS), Input::Get),
            };
            requests.spawn_local(async move {
                let output = this.perform(member, FIRST_OPEN_CLIENT + number, &key, input).await;
                let due = this.load.time_of(at.into_std());
                let is_served = output.is_some() && at.elapsed() <= SERVED_WITHIN;
                let took = is_served.then(|| this.load.now() - due);
                open.note(Sample { level, member, due, took, revision: None });
            });
            while requests.try_join_next().is_some() {}
            at += INTERVAL;
            sleep_until(at).await;
        }
        requests.join_all().await;
    }

    async fn observe(self: Rc<Self>, member: usize, sightings: Rc<Sightings>) {
        while !self.load.finished.get() {
            let next = Instant::now() + LOOK_INTERVAL;
            let role = async { self.ask(member, self.connection(member).await?, &["ROLE"]).await };
            let view = match timeout(LOOK_TIMEOUT, role).await {
                Ok(Some(Answer::List(words))) => view_of(member, words),
                _ => View::Silent,
            };
            sightings.note(self.load.now(), member, view);
            sleep_until(next).await;
        }
    }

    /// Records the operation, unless it could not be sent.
    async fn perform(
        &self,
        member: usize,
        client: u64,
        key: &[u8],
        input: Input,
    ) -> Option<Output> {
        let connection = self.connection(member).await?;
        let text = |bytes| std::str::from_utf8(bytes).expect("the load writes text");
        let words = match &input {
            Input::Get => vec!["GET", text(key)],
            Input::Put { value } => vec!["SET", text(key), text(value)],
            Input::CompareAndSet { expect: Some(old), set } => {
                vec!["SET", text(key), text(set), "IFEQ", text(old)]
            }
            _ => unreachable!("the load neither deletes nor creates by comparison"),
        };
        let call = self.load.now();
        let answer = self.ask(member, connection, &words).await;
        let output = answer.and_then(|answer| output_of(&input, answer));
        let outcome = output.clone().map_or(Outcome::Unknown, |output| Outcome::Ok {
            at: self.load.now(),
            revision: None,
            output,
        });
        self.load.record(Operation { client, key: key.to_vec(), input, call, outcome });
        output
    }

    async fn connection(&self, member: usize) -> Option<RedisConnection> {
        let idle = self.idle.borrow_mut()[member].pop();
        match idle {
            None => RedisConnection::open(&self.addresses[member]).await.ok(),
            idle => idle,
        }
    }

    async fn ask(
        &self,
        member: usize,
        mut over: RedisConnection,
        words: &[&str],
    ) -> Option<Answer> {
        let answer = over.ask(words).await.ok();
        let idle = &mut self.idle.borrow_mut()[member];
        match &answer {
            // The other connections may lead to the same dead process.
            None => idle.clear(),
            Some(_) => idle.push(over),
        }
        if let Some(Answer::Refused(why)) = &answer {
            self.load.note_refusal(why);
        }
        answer
    }

    fn next_number(&self) -> u64 {
        self.asked.replace(self.asked.get() + 1)
    }
}

fn output_of(input: &Input, answer: Answer) -> Option<Output> {
    let is_text = matches!(answer, Answer::Text(_));
    match input {
        _ if !is_text && answer != Answer::Nothing => None,
        Input::Get => {
            Some(Output::Get { value: answer.text().map(String::into_bytes), mod_revision: None })
        }
        Input::CompareAndSet { .. } => Some(Output::CompareAndSet { succeeded: is_text }),
        _ => is_text.then_some(Output::Put),
    }
}

/// `ROLE` answers with the role, then with name and value of each field. The first is the term.
fn view_of(member: usize, words: Vec<Answer>) -> View {
    let words: Vec<String> = words.into_iter().filter_map(Answer::text).collect();
    let is = |roles: &[&str]| words.first().is_some_and(|it| roles.iter().any(|x| it.contains(x)));
    let own = member as u64 + 1;
    let leader = match () {
        () if is(&["follow", "backup", "acceptor", "replica"]) => u64::MAX,
        () if is(&["leader", "leading", "primary"]) => own,
        () => 0,
    };
    let numbers = words.get(2).map(|term| term.split(|letter: char| !letter.is_ascii_digit()));
    let term = numbers.and_then(|mut numbers| numbers.find_map(|number| number.parse().ok()));
    View::Following { leader, term: term.unwrap_or(0), own }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_no_answer_and_a_failed_comparison_is_one() {
        let compare = Input::CompareAndSet { expect: Some(vec![1]), set: vec![2] };
        assert_eq!(output_of(&compare, Answer::Refused("TIMEOUT".to_owned())), None);
        let failed = Output::CompareAndSet { succeeded: false };
        assert_eq!(output_of(&compare, Answer::Nothing), Some(failed));
    }

    #[test]
    fn roles_and_ballots_of_any_protocol_are_understood() {
        let view = |words: [&str; 3]| view_of(1, words.map(|it| Answer::Text(it.into())).into());
        let following = |leader, term| View::Following { leader, term, own: 2 };
        assert_eq!(view(["primary", "view", "4"]), following(2, 4));
        assert_eq!(view(["candidate", "ballot", "7.n3"]), following(0, 7));
    }
}

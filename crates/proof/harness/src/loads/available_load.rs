//! The load on an available database in a chaos run: clients that stay at their member, whatever
//! becomes of it, and change a counter, a set and a hash there.
//!
//! A change without an answer may have taken effect or not. It is never repeated.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::redis_connection::{Answer, RedisConnection};
use tokio::task::{JoinHandle, spawn_local};

use crate::chaos::fault_effect::Window;
use crate::loads::client_load::Load;
use crate::loads::open_loop::{Level, SERVED_WITHIN, Sample};
use crate::verdicts::verdict::{Verdict, shortened};

const CLIENTS_PER_MEMBER: usize = 2;
const PACE: Duration = Duration::from_millis(10);
/// Pause before a member that did not answer is asked again.
const AGAIN_AFTER: Duration = Duration::from_millis(50);
/// How long the database may take to be declared, and the members to agree in the end.
const TIMEOUT: Duration = Duration::from_secs(60);

const DATABASE: &str = "8";
const COUNTER: &str = "chaos:counter";
const SET: &str = "chaos:set";
const HASH: &str = "chaos:hash";
/// All clients write it, so the members have to choose.
const SHARED: &str = "chaos:shared";

/// What clients were told.
#[derive(Debug, Default)]
struct Told {
    samples: Vec<Sample>,
    acknowledged: usize,
    own_reads: usize,
    /// What the counter must have at least, and what it may have in addition.
    counted: u64,
    maybe_counted: u64,
    /// Whether an element is there; `None` if that is not known.
    elements: BTreeMap<String, Option<bool>>,
    /// Of each field, the last acknowledged number and the last one that was sent.
    fields: BTreeMap<String, RangeInclusive<u64>>,
    wrong_reads: Vec<String>,
}

/// What a member has.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
struct State {
    counter: u64,
    elements: BTreeSet<String>,
    fields: BTreeMap<String, u64>,
    shared: Option<String>,
}

/// All clients.
pub(crate) struct AvailableLoad {
    members: Vec<String>,
    told: Rc<RefCell<Told>>,
    tasks: Vec<JoinHandle<()>>,
}

impl AvailableLoad {
    /// Declares the database, and starts the clients as local tasks. `members` are the addresses
    /// for Redis' clients.
    ///
    /// # Errors
    /// One sentence: the database cannot be declared.
    pub(crate) async fn start(
        load: &Rc<Load>,
        members: &[String],
    ) -> Result<AvailableLoad, String> {
        declare(&members[0], DATABASE).await?;
        let told: Rc<RefCell<Told>> = Rc::default();
        let clients = 0..members.len() * CLIENTS_PER_MEMBER;
        let start = |number: usize| {
            let member = number % members.len();
            let client = Client {
                name: format!("c{number}"),
                member,
                address: members[member].clone(),
                load: Rc::clone(load),
                told: Rc::clone(&told),
            };
            spawn_local(client.run())
        };
        let tasks = clients.map(start).collect();
        Ok(AvailableLoad { members: members.to_vec(), told, tasks })
    }

    /// Waits for the clients once the whole load is finished, and for the members to agree.
    pub(crate) async fn end(self) -> (Vec<Verdict>, Vec<Sample>) {
        let mut wrong = Vec::new();
        for task in self.tasks {
            wrong.extend(task.await.err().map(|why| format!("a client failed: {why}")));
        }
        let told = self.told.take();
        match agreed(&self.members).await {
            Ok(state) => wrong.extend(told.compare(&state)),
            Err(why) => wrong.push(why),
        }
        let verdicts = vec![
            Verdict::new(
                "merging",
                "all replicas of an active-active database end with the same state, with each \
                 acknowledged change, and without what was removed",
                told.acknowledged,
                shortened(wrong),
            ),
            Verdict::new(
                "own writes",
                "clients of an active-active database read their own writes at the same node",
                told.own_reads,
                shortened(told.wrong_reads),
            ),
        ];
        (verdicts, told.samples)
    }
}

/// Whether each member that was cut off took changes. Each cut has the members that it hit.
pub(crate) fn served_alone(samples: &[Sample], cuts: &[(&[usize], Window)]) -> Option<Verdict> {
    let mut silent = Vec::new();
    for (hit, window) in cuts {
        let served = |member: usize| {
            samples.iter().any(|sample| {
                sample.level == Level::Available
                    && sample.member == member
                    && sample.took.is_some()
                    && (window.began..window.ended).contains(&sample.due)
            })
        };
        let seconds = window.began / 1_000_000_000;
        silent.extend(hit.iter().filter(|member| !served(**member)).map(|member| {
            format!("node {} accepted no write while partitioned at {seconds} s", member + 1)
        }));
    }
    let promise = "partitioned nodes accept writes to an active-active database";
    (!cuts.is_empty()).then(|| Verdict::new("alone", promise, cuts.len(), shortened(silent)))
}

/// Makes the database with this number an available one.
pub(crate) async fn declare(address: &str, database: &str) -> Result<(), String> {
    let begun = Instant::now();
    loop {
        let declaring = async {
            let mut connection = RedisConnection::open(address).await?;
            let setting = format!("database-{database}");
            accepted(connection.ask(&["CONFIG", "SET", &setting, "available w=1"]).await?)
        };
        match declaring.await {
            Ok(_) => return Ok(()),
            Err(_) if begun.elapsed() < TIMEOUT => tokio::time::sleep(AGAIN_AFTER).await,
            Err(why) => return Err(format!("no active-active database can be declared: {why}")),
        }
    }
}

pub(crate) async fn open(address: &str, database: &str) -> Result<RedisConnection, String> {
    let mut connection = RedisConnection::open(address).await?;
    accepted(connection.ask(&["SELECT", database]).await?)?;
    Ok(connection)
}

fn accepted(answer: Answer) -> Result<Answer, String> {
    match answer {
        Answer::Refused(why) => Err(why),
        answer => Ok(answer),
    }
}

/// What all members have, once they have the same.
async fn agreed(members: &[String]) -> Result<State, String> {
    let begun = Instant::now();
    loop {
        let mut states = Vec::new();
        for address in members {
            states.push(look(address).await.map_err(|why| format!("{address}: {why}")));
        }
        if let Some(Ok(first)) = states.first()
            && states.iter().all(|state| state.as_ref() == Ok(first))
        {
            return Ok(first.clone());
        }
        if begun.elapsed() > TIMEOUT {
            return Err(format!("the nodes do not agree: {}", differences(members, &states)));
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

fn differences(members: &[String], states: &[Result<State, String>]) -> String {
    let told = |(address, state): (&String, &Result<State, String>)| match state {
        Ok(State { counter, elements, fields, shared }) => format!(
            "{address} has {counter}, {} elements, {fields:?} and {shared:?}",
            elements.len()
        ),
        Err(why) => why.clone(),
    };
    members.iter().zip(states).map(told).collect::<Vec<_>>().join("; ")
}

async fn look(address: &str) -> Result<State, String> {
    let mut connection = open(address, DATABASE).await?;
    let counter = number(connection.ask(&["GET", COUNTER]).await?)?;
    let elements = texts(connection.ask(&["SMEMBERS", SET]).await?)?.into_iter().collect();
    let mut fields = BTreeMap::new();
    for pair in texts(connection.ask(&["HGETALL", HASH]).await?)?.as_chunks::<2>().0 {
        fields.insert(pair[0].clone(), number(Answer::Text(pair[1].clone()))?);
    }
    let shared = accepted(connection.ask(&["GET", SHARED]).await?)?.text();
    Ok(State { counter, elements, fields, shared })
}

fn texts(answer: Answer) -> Result<Vec<String>, String> {
    match answer {
        Answer::List(answers) => Ok(answers.into_iter().filter_map(Answer::text).collect()),
        other => Err(format!("{other:?}")),
    }
}

/// Absent numbers are zero.
fn number(answer: Answer) -> Result<u64, String> {
    match answer {
        Answer::Text(digits) => digits.parse().map_err(|_| format!("{digits:?} is no number")),
        Answer::Nothing => Ok(0),
        other => Err(format!("{other:?}")),
    }
}

impl Told {
    /// What is wrong with the state that all members have in the end.
    fn compare(&self, state: &State) -> Vec<String> {
        let mut wrong = Vec::new();
        let counts = self.counted..=self.counted + self.maybe_counted;
        if !counts.contains(&state.counter) {
            wrong.push(format!("the counter is {}, not {counts:?}", state.counter));
        }
        for (element, is_there) in &self.elements {
            match (is_there, state.elements.contains(element)) {
                (Some(true), false) => wrong.push(format!("{element} was added, and is gone")),
                (Some(false), true) => wrong.push(format!("{element} was removed, and is back")),
                _ => {}
            }
        }
        for (field, numbers) in &self.fields {
            let found = state.fields.get(field).copied().unwrap_or(0);
            if !numbers.contains(&found) {
                wrong.push(format!("field {field} is {found}, not {numbers:?}"));
            }
        }
        wrong
    }
}

struct Client {
    /// Its field in the hash.
    name: String,
    member: usize,
    address: String,
    load: Rc<Load>,
    told: Rc<RefCell<Told>>,
}

impl Client {
    async fn run(self) {
        let (mut connection, mut turn) = (None, 0);
        while !self.load.finished.get() {
            turn += 1;
            let due = self.load.now();
            let opened = match connection.take() {
                Some(ready) => Ok(ready),
                None => open(&self.address, DATABASE).await,
            };
            let done = match opened {
                Ok(mut ready) => self.act(&mut ready, turn).await.map(|()| ready),
                Err(why) => {
                    self.note(due, false);
                    Err(why)
                }
            };
            let pause = if done.is_ok() { PACE } else { AGAIN_AFTER };
            connection = done.ok();
            tokio::time::sleep(pause).await;
        }
    }

    /// One request of the five kinds in turn.
    async fn act(&self, connection: &mut RedisConnection, turn: u64) -> Result<(), String> {
        let element = |turn: u64| format!("{}.{turn}", self.name);
        match turn % 5 {
            0 => {
                let amount = turn % 3 + 1;
                self.told.borrow_mut().maybe_counted += amount;
                self.change(connection, &["INCRBY", COUNTER, &amount.to_string()]).await?;
                let mut told = self.told.borrow_mut();
                told.maybe_counted -= amount;
                told.counted += amount;
            }
            1 => self.set_element(connection, "SADD", element(turn), true).await?,
            // Every other element goes again.
            2 if turn.is_multiple_of(2) => {
                self.set_element(connection, "SREM", element(turn - 1), false).await?;
            }
            2 => drop(self.change(connection, &["SET", SHARED, &element(turn)]).await?),
            3 => {
                let numbers = self.numbers();
                self.told.borrow_mut().fields.insert(self.name.clone(), *numbers.start()..=turn);
                self.change(connection, &["HSET", HASH, &self.name, &turn.to_string()]).await?;
                self.told.borrow_mut().fields.insert(self.name.clone(), turn..=turn);
            }
            _ => {
                let found = number(connection.ask(&["HGET", HASH, &self.name]).await?)?;
                let numbers = self.numbers();
                let mut told = self.told.borrow_mut();
                told.own_reads += 1;
                if !numbers.contains(&found) {
                    let name = &self.name;
                    told.wrong_reads.push(format!("{name} read {found}, not {numbers:?}"));
                }
            }
        }
        Ok(())
    }

    /// What this client's field may be.
    fn numbers(&self) -> RangeInclusive<u64> {
        self.told.borrow().fields.get(&self.name).cloned().unwrap_or(0..=0)
    }

    async fn set_element(
        &self,
        connection: &mut RedisConnection,
        command: &str,
        element: String,
        is_there: bool,
    ) -> Result<(), String> {
        self.told.borrow_mut().elements.insert(element.clone(), None);
        self.change(connection, &[command, SET, &element]).await?;
        self.told.borrow_mut().elements.insert(element, Some(is_there));
        Ok(())
    }

    async fn change(
        &self,
        connection: &mut RedisConnection,
        words: &[&str],
    ) -> Result<Answer, String> {
        let due = self.load.now();
        let answer = connection.ask(words).await.and_then(accepted);
        self.note(due, answer.is_ok());
        answer
    }

    fn note(&self, due: u64, is_acknowledged: bool) {
        let took = self.load.now() - due;
        let is_served = is_acknowledged && Duration::from_nanos(took) <= SERVED_WITHIN;
        let mut told = self.told.borrow_mut();
        told.acknowledged += usize::from(is_acknowledged);
        told.samples.push(Sample {
            level: Level::Available,
            member: self.member,
            due,
            took: is_served.then_some(took),
            revision: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told() -> Told {
        let elements = [("in", Some(true)), ("out", Some(false)), ("unknown", None)];
        Told {
            counted: 5,
            maybe_counted: 2,
            elements: elements.map(|(name, is_there)| (name.to_owned(), is_there)).into(),
            fields: [("c0".to_owned(), 3..=8)].into(),
            ..Told::default()
        }
    }

    fn state() -> State {
        State {
            counter: 7,
            elements: ["in".to_owned()].into(),
            fields: [("c0".to_owned(), 3)].into(),
            shared: None,
        }
    }

    #[test]
    fn a_change_without_an_answer_may_be_there_or_not() {
        assert!(told().compare(&state()).is_empty());
        let mut other = state();
        other.elements.insert("unknown".to_owned());
        other.fields.insert("c0".to_owned(), 8);
        other.counter = 5;
        assert!(told().compare(&other).is_empty());
    }

    #[test]
    fn what_is_lost_or_returns_is_named() {
        let wrong = told().compare(&State { elements: ["out".to_owned()].into(), ..state() });
        assert_eq!(wrong, ["in was added, and is gone", "out was removed, and is back"]);
        let wrong = told().compare(&State { counter: 8, fields: BTreeMap::new(), ..state() });
        assert_eq!(wrong, ["the counter is 8, not 5..=7", "field c0 is 0, not 3..=8"]);
    }

    #[test]
    fn a_member_that_is_cut_off_has_to_take_changes() {
        let window = Window { calm_from: 0, began: 10, ended: 20, recovered: 30, calm_until: 40 };
        let sample =
            |due, took| Sample { level: Level::Available, member: 1, due, took, revision: None };
        let judge = |samples: &[Sample]| served_alone(samples, &[(&[1], window)]);
        let complaints = |samples: &[Sample]| judge(samples).expect("there was a cut").complaints;
        assert!(complaints(&[sample(15, Some(1))]).is_empty());
        assert_eq!(complaints(&[sample(15, None), sample(25, Some(1))]).len(), 1);
        assert_eq!(served_alone(&[], &[]), None);
    }
}

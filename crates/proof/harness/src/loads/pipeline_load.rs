//! Clients of Redis that send writes, reads, a transaction and a script without waiting.
//!
//! Their history must be linearizable. It treats the commands of a pipeline as concurrent, so a key
//! of each client's own shows their order.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use checkers::history::{History, Input, OperationId, Output};
use clients::redis_connection::{Answer, RedisConnection};
use tokio::task::{JoinHandle, spawn_local};

use crate::loads::client_load::Load;
use crate::loads::structure_load::COUNTER;
use crate::verdicts::verdict::{Verdict, linearizable, shortened};

const PACE: Duration = Duration::from_millis(20);
const KEYS: u64 = 5;
const SETTING: &str = "return redis.call('set', KEYS[1], ARGV[1])";

#[derive(Default)]
struct Told {
    history: History,
    /// Pipelines that were answered to their end.
    whole: usize,
    wrong_order: Vec<String>,
}

/// One client for each member.
pub(super) struct PipelineLoad {
    told: Rc<RefCell<Told>>,
    tasks: Vec<JoinHandle<()>>,
}

impl PipelineLoad {
    pub(super) fn start(load: &Rc<Load>, members: &Rc<[String]>) -> PipelineLoad {
        let told: Rc<RefCell<Told>> = Rc::default();
        let start = |number| {
            let client = Client { number, load: Rc::clone(load), told: Rc::clone(&told), turn: 0 };
            spawn_local(client.run(Rc::clone(members)))
        };
        PipelineLoad { tasks: (0..members.len()).map(start).collect(), told }
    }

    pub(super) async fn end(self) -> [Verdict; 2] {
        let mut wrong = Vec::new();
        for task in self.tasks {
            wrong.extend(task.await.err().map(|why| format!("a client of Redis failed: {why}")));
        }
        let Told { history, whole, wrong_order } = self.told.take();
        wrong.extend(wrong_order);
        let promise = "the commands of a pipeline take effect in their order";
        [
            Verdict { checker: "pipelines", ..linearizable(&history) },
            Verdict::new("pipeline order", promise, whole, shortened(wrong)),
        ]
    }
}

struct Client {
    number: usize,
    load: Rc<Load>,
    told: Rc<RefCell<Told>>,
    turn: u64,
}

/// In the slot that moves.
pub(super) fn key_named(name: &str) -> String {
    format!("{{{COUNTER}}}:{name}")
}

/// Connects to a member, or to the one that it names for these keys.
pub(super) async fn connect(member: &str) -> Result<RedisConnection, String> {
    let mut connection = RedisConnection::open(member).await?;
    connection.ask_following(&["EXISTS", COUNTER]).await?;
    Ok(connection)
}

impl Client {
    async fn run(mut self, members: Rc<[String]>) {
        let mut member = self.number;
        while !self.load.finished.get() {
            let [one, other] = [0, 1].map(|next| &members[(member + next) % members.len()]);
            // After a failure, it goes on at the next member.
            drop(self.converse(one, other).await);
            member += 1;
            tokio::time::sleep(PACE).await;
        }
    }

    async fn converse(&mut self, member: &str, other: &str) -> Result<(), String> {
        let (mut connection, mut witness) = (connect(member).await?, connect(other).await?);
        // Writes of an earlier connection may still take effect.
        let own = key_named(&format!("own:{}.{}", self.number, self.turn));
        while !self.load.finished.get() {
            self.turn += 1;
            self.pipeline(&mut connection, &mut witness, &own).await?;
            tokio::time::sleep(PACE).await;
        }
        Ok(())
    }

    async fn pipeline(
        &self,
        connection: &mut RedisConnection,
        witness: &mut RedisConnection,
        own: &str,
    ) -> Result<(), String> {
        let key = |at| key_named(&format!("{}.{}", self.load.round.get(), (self.turn + at) % KEYS));
        let [a, b, c] = [0, 1, 2].map(key);
        let [one, two, three] = [1, 2, 3].map(|at| format!("{}.{}.{at}", self.number, self.turn));
        let put = |value: &str| Input::Put { value: value.into() };
        let operations = [
            (&a, put(&one)),
            (&b, Input::Get),
            (&b, put(&two)),
            (&c, Input::Get),
            (&c, put(&three)),
        ];
        let [first, get, set, queued_get, script] =
            operations.map(|(key, input)| self.begin(key, input));
        let commands: [&[&str]; 10] = [
            &["SET", &a, &one],
            &["GET", &b],
            &["SET", own, &one],
            &["MULTI"],
            &["SET", &b, &two],
            &["GET", &c],
            &["EXEC"],
            &["GET", own],
            &["SET", own, &two],
            &["EVAL", SETTING, "1", &c, &three],
        ];
        connection.send(&commands).await?;
        self.succeed(first, connection.answer().await?)?;
        // Another member must show a write as soon as it is answered.
        if self.turn.is_multiple_of(2) {
            let probe = self.begin(&a, Input::Get);
            self.succeed(probe, witness.ask(&["GET", &a]).await?)?;
        }
        self.succeed(get, connection.answer().await?)?;
        for _ in 0..4 {
            value_of(connection.answer().await?)?;
        }
        let Answer::List(answers) = connection.answer().await? else {
            return Err("no EXEC".into());
        };
        for (operation, answer) in [set, queued_get].into_iter().zip(answers) {
            self.succeed(operation, answer)?;
        }
        let read = value_of(connection.answer().await?)?;
        if read.as_ref() != Some(&one) {
            self.told.borrow_mut().wrong_order.push(format!("{read:?} was read behind SET {one}"));
        }
        value_of(connection.answer().await?)?;
        self.succeed(script, connection.answer().await?)?;
        self.told.borrow_mut().whole += 1;
        Ok(())
    }

    /// Returns the operation, and whether it reads.
    fn begin(&self, key: &str, input: Input) -> (OperationId, bool) {
        let (history, reads) = (&mut self.told.borrow_mut().history, input == Input::Get);
        (history.begin(self.number as u64, key.as_bytes(), input, self.load.now()), reads)
    }

    /// After an error, the outcome stays unknown.
    fn succeed(&self, (id, reads): (OperationId, bool), answer: Answer) -> Result<(), String> {
        let value = value_of(answer)?.map(String::into_bytes);
        let output = if reads { Output::Get { value, mod_revision: None } } else { Output::Put };
        self.told.borrow_mut().history.succeed(id, None, output, self.load.now());
        Ok(())
    }
}

fn value_of(answer: Answer) -> Result<Option<String>, String> {
    match answer {
        Answer::Refused(why) => Err(why),
        answer => Ok(answer.text()),
    }
}

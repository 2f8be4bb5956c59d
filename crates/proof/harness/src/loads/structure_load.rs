//! The load on Redis' structures in a chaos run: clients that raise a counter, read it, and use a
//! list as a queue. They talk to any member. Others send pipelines (`pipeline_load`) and block
//! (`waiting_load`).
//!
//! Counts are judged by the checker that judges simulated clusters, too (`checkers::tally`).

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::tally::Tally;
use clients::redis_connection::{Answer, RedisConnection};
use tokio::task::{JoinHandle, spawn_local};

use crate::loads::client_load::Load;
use crate::loads::pipeline_load::PipelineLoad;
use crate::loads::waiting_load::WaitingLoad;
use crate::verdicts::verdict::{Verdict, shortened};

/// Clients for each member. The first ones count, the others use the queue.
const CLIENTS_PER_MEMBER: usize = 4;
const PACE: Duration = Duration::from_millis(10);
/// How long the members may take to show what they have in the end.
const LOOK_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) const COUNTER: &str = "chaos:counter";
pub(super) const QUEUE: &str = "chaos:queue";

/// What clients were told.
#[derive(Debug, Default)]
struct Told {
    tally: Tally,
    /// Counts and reads of the counter that were answered.
    counted: usize,
    /// Elements that were put into the queue.
    put: BTreeSet<String>,
    taken: BTreeSet<String>,
    /// Requests to take one whose outcome is not known.
    open: usize,
    wrong_counts: Vec<String>,
    wrong_queue: Vec<String>,
}

/// All clients.
pub(crate) struct StructureLoad {
    members: Rc<[String]>,
    told: Rc<RefCell<Told>>,
    tasks: Vec<JoinHandle<()>>,
    pipelines: PipelineLoad,
    waiting: WaitingLoad,
}

impl StructureLoad {
    /// Starts the clients as local tasks. `members` are the addresses for Redis' clients.
    pub(crate) fn start(load: &Rc<Load>, members: &[String]) -> StructureLoad {
        let members: Rc<[String]> = members.into();
        let told: Rc<RefCell<Told>> = Rc::default();
        let clients = 0..members.len() * CLIENTS_PER_MEMBER;
        let start = |number| {
            let client = Client {
                number,
                load: Rc::clone(load),
                members: Rc::clone(&members),
                told: Rc::clone(&told),
                turn: 0,
            };
            spawn_local(client.run())
        };
        let tasks = clients.map(start).collect();
        let pipelines = PipelineLoad::start(load, &members);
        let waiting = WaitingLoad::start(load, &members);
        StructureLoad { members, told, tasks, pipelines, waiting }
    }

    /// Waits for the clients once the whole load is finished, looks at every member, and judges.
    pub(crate) async fn end(self) -> Vec<Verdict> {
        let mut failed = Vec::new();
        for task in self.tasks {
            failed.extend(task.await.err().map(|why| format!("a client of Redis failed: {why}")));
        }
        let mut told = self.told.take();
        told.wrong_counts.extend(failed);
        for address in &*self.members {
            match look(address).await {
                Ok((sum, queue)) => told.compare(address, sum, &queue),
                Err(why) => told.wrong_counts.push(format!("{address} shows nothing: {why}")),
            }
        }
        let Told { counted, put, wrong_counts, wrong_queue, .. } = told;
        let [pipelines, pipeline_order] = self.pipelines.end().await;
        vec![
            Verdict::new(
                "counters",
                "every increment counts once, and every read sees those before it",
                counted,
                shortened(wrong_counts),
            ),
            Verdict::new(
                "queues",
                "what was put into a queue is there until one client has taken it",
                put.len(),
                shortened(wrong_queue),
            ),
            pipelines,
            pipeline_order,
            self.waiting.end().await,
        ]
    }
}

impl Told {
    /// Holds what a member has in the end against what clients were told.
    fn compare(&mut self, member: &str, sum: u64, queue: &BTreeSet<String>) {
        if let Err(why) = self.tally.ended(sum) {
            self.wrong_counts.push(format!("{member}: {why}"));
        }
        let gone = self.put.difference(&self.taken).filter(|element| !queue.contains(*element));
        let gone: Vec<&String> = gone.collect();
        if gone.len() > self.open {
            let open = self.open;
            self.wrong_queue.push(format!("{member}: {gone:?} are gone, {open} may be taken"));
        }
    }

    fn took(&mut self, element: String) {
        if !self.taken.insert(element.clone()) {
            self.wrong_queue.push(format!("{element} was taken twice"));
        }
    }
}

/// The counter and the queue, as a member shows them.
async fn look(address: &str) -> Result<(u64, BTreeSet<String>), String> {
    let begun = Instant::now();
    loop {
        match look_once(address).await {
            Err(_) if begun.elapsed() < LOOK_TIMEOUT => tokio::time::sleep(PACE * 10).await,
            looked => return looked,
        }
    }
}

async fn look_once(address: &str) -> Result<(u64, BTreeSet<String>), String> {
    let mut connection = RedisConnection::open(address).await?;
    let sum = number(&connection.ask_following(&["GET", COUNTER]).await?)?;
    match connection.ask_following(&["LRANGE", QUEUE, "0", "-1"]).await? {
        Answer::List(elements) => {
            let texts = elements.into_iter().filter_map(Answer::text);
            Ok((sum, texts.collect()))
        }
        other => Err(format!("{other:?}")),
    }
}

/// A count: absent counters are zero.
fn number(answer: &Answer) -> Result<u64, String> {
    match answer {
        Answer::Integer(sum) => Ok(sum.unsigned_abs()),
        Answer::Text(sum) => sum.parse().map_err(|_| format!("{sum:?} is no count")),
        Answer::Nothing => Ok(0),
        other => Err(format!("{other:?}")),
    }
}

struct Client {
    number: usize,
    load: Rc<Load>,
    members: Rc<[String]>,
    told: Rc<RefCell<Told>>,
    turn: u64,
}

impl Client {
    async fn run(mut self) {
        let mut member = self.number % self.members.len();
        let mut connection = None;
        while !self.load.finished.get() {
            self.turn += 1;
            let mut ready = match connection.take() {
                Some(ready) => ready,
                None => match RedisConnection::open(&self.members[member]).await {
                    Ok(opened) => opened,
                    Err(_) => {
                        member = (member + 1) % self.members.len();
                        tokio::time::sleep(PACE).await;
                        continue;
                    }
                },
            };
            let counts = self.number / self.members.len() < CLIENTS_PER_MEMBER / 2;
            let done = match counts {
                true => self.count(&mut ready).await,
                false => self.queue(&mut ready).await,
            };
            // After a failure, it goes on at another member.
            match done {
                Ok(()) => connection = Some(ready),
                Err(_) => member = (member + 1) % self.members.len(),
            }
            tokio::time::sleep(PACE).await;
        }
    }

    async fn count(&self, connection: &mut RedisConnection) -> Result<(), String> {
        let known = self.told.borrow().tally.known();
        let checked = if self.turn.is_multiple_of(3) {
            let sum = number(&connection.ask_following(&["GET", COUNTER]).await?)?;
            self.told.borrow_mut().tally.read(known, sum)
        } else {
            let amount = self.turn % 5 + 1;
            let sum = connection.ask_following(&["INCRBY", COUNTER, &amount.to_string()]).await?;
            let sum = number(&sum)?;
            self.told.borrow_mut().tally.counted(known, sum.saturating_sub(amount), sum)
        };
        let mut told = self.told.borrow_mut();
        told.counted += 1;
        told.wrong_counts.extend(checked.err().map(|why| why.to_string()));
        Ok(())
    }

    async fn queue(&self, connection: &mut RedisConnection) -> Result<(), String> {
        if !self.turn.is_multiple_of(2) {
            let element = format!("{}.{}", self.number, self.turn);
            let pushed = connection.ask_following(&["RPUSH", QUEUE, &element]).await?;
            number(&pushed)?;
            self.told.borrow_mut().put.insert(element);
            return Ok(());
        }
        self.told.borrow_mut().open += 1;
        let taken = connection.ask_following(&["LPOP", QUEUE]).await?;
        if let Answer::Refused(why) = taken {
            return Err(why);
        }
        let mut told = self.told.borrow_mut();
        told.open -= 1;
        taken.text().into_iter().for_each(|element| told.took(element));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told() -> Told {
        let put = ["a", "b", "c"].map(str::to_owned).into();
        Told { put, taken: ["a".to_owned()].into(), ..Told::default() }
    }

    #[test]
    fn an_element_may_be_gone_only_if_it_may_have_been_taken() {
        let queue = BTreeSet::from(["c".to_owned()]);
        let mut unsure = Told { open: 1, ..told() };
        unsure.compare("n1", 0, &queue);
        assert!(unsure.wrong_queue.is_empty());
        let mut sure = told();
        sure.compare("n1", 0, &queue);
        assert_eq!(sure.wrong_queue.len(), 1);
        sure.took("a".to_owned());
        assert_eq!(sure.wrong_queue.len(), 2, "it was taken before");
    }

    #[test]
    fn a_member_with_less_than_was_acknowledged_is_named() {
        let mut told = Told::default();
        told.tally.counted(0, 0, 5).expect("the first one");
        told.compare("n1", 5, &BTreeSet::new());
        assert!(told.wrong_counts.is_empty());
        told.compare("n2", 4, &BTreeSet::new());
        assert!(told.wrong_counts[0].starts_with("n2: "), "{:?}", told.wrong_counts);
    }
}

//! The load on tables in a chaos run: a bank (Jepsen's test of that name) whose accounts lie in two
//! groups. Each transfer changes two balances and adds a line to a ledger, in one transaction.
//!
//! A transfer is never repeated. One without an answer may have been committed or not. Not here:
//! the checks (`table_verdict`).

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::ClientAccess;
use clients::sql_connection::{Row, SqlConnection, SqlError, SqlSettings};
use load::seeded_choice::SeededChoice;
use tokio::task::{JoinHandle, spawn_local};

use crate::loads::client_load::Load;
use crate::loads::service_log::ServiceLog;
use crate::verdicts::table_verdict::{ACCOUNTS, Bank, OPENING_BALANCE, SERVICE, Told, Transfer};
use crate::verdicts::verdict::Verdict;

const CLIENTS_PER_MEMBER: usize = 2;
const PACE: Duration = Duration::from_millis(30);
/// Time limit of a login and of a transaction.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the tables may take to be created, and to be read in the end.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The random streams of the clients begin here.
const FIRST_STREAM: u64 = 0x7ab1_0000;

/// All clients.
pub(crate) struct TableLoad {
    shared: Rc<Shared>,
    tasks: Vec<JoinHandle<()>>,
}

struct Shared {
    load: Rc<Load>,
    log: Rc<ServiceLog>,
    /// The addresses for PostgreSQL's clients.
    members: Vec<String>,
    told: RefCell<Told>,
}

impl TableLoad {
    /// Creates the tables, and starts the clients as local tasks.
    pub(crate) async fn start(
        load: &Rc<Load>,
        log: &Rc<ServiceLog>,
        members: Vec<String>,
        seed: u64,
    ) -> Result<TableLoad, SqlError> {
        create(&members).await?;
        let clients = 0..members.len() * CLIENTS_PER_MEMBER;
        let (load, log) = (Rc::clone(load), Rc::clone(log));
        let shared = Rc::new(Shared { load, log, members, told: RefCell::default() });
        let start = |number: usize| {
            let choice = SeededChoice::new(seed, FIRST_STREAM + number as u64);
            spawn_local(Client { shared: Rc::clone(&shared), number, choice }.run())
        };
        let tasks = clients.map(start).collect();
        Ok(TableLoad { shared, tasks })
    }

    /// Waits for the clients once the whole load is finished, looks at every member, and judges.
    pub(crate) async fn end(self) -> Vec<Verdict> {
        let mut missing = Vec::new();
        for task in self.tasks {
            missing.extend(task.await.err().map(|why| format!("a client failed: {why}")));
        }
        let mut told = self.shared.told.take();
        for address in &self.shared.members {
            match look(address).await {
                Ok(bank) => told.compare(address, &bank, &self.shared.log),
                Err(why) => missing.push(format!("{address} shows no tables: {why}")),
            }
        }
        told.judge(missing)
    }
}

/// `max_wait` is the time limit of the login, and of each query.
async fn connect(address: &str, max_wait: Duration) -> Result<SqlConnection, SqlError> {
    let settings = SqlSettings {
        database: "postgres",
        application: "chaos",
        login_within: max_wait,
        max_wait,
    };
    SqlConnection::open(&ClientAccess::default(), address, settings).await
}

async fn create(members: &[String]) -> Result<(), SqlError> {
    let mut connection = connect(&members[0], TIMEOUT).await?;
    // The ledger has no key, so that nothing but the server keeps a transfer from doubling.
    let tables = format!(
        "create table accounts (id int primary key, balance bigint not null); \
         create table ledger (id text, payer int, payee int, amount bigint); \
         insert into accounts select id, {OPENING_BALANCE} from generate_series(0, {}) id",
        ACCOUNTS - 1
    );
    connection.query(&tables).await?;
    if members.len() > 1 {
        let split = format!("alter table accounts split at values ({})", ACCOUNTS / 2);
        connection.query(&split).await?;
    }
    Ok(())
}

/// Both tables at one moment, as a member shows them.
async fn look(address: &str) -> Result<Bank, SqlError> {
    let both = "select null::text, id, 0, balance from accounts union all select * from ledger";
    let begun = Instant::now();
    loop {
        let reading = async { connect(address, TIMEOUT).await?.query(both).await };
        match reading.await {
            Ok(rows) => return Ok(bank(&rows)),
            Err(_) if begun.elapsed() < TIMEOUT => tokio::time::sleep(PACE * 10).await,
            Err(why) => return Err(why),
        }
    }
}

/// What is no number counts as -1, which no check accepts.
fn number(row: &Row, column: usize) -> i64 {
    row.get(column).and_then(|text| text.parse().ok()).unwrap_or(-1)
}

fn bank(rows: &[Row]) -> Bank {
    let mut bank = Bank::default();
    for row in rows {
        let (payer, payee, amount) = (number(row, 1), number(row, 2), number(row, 3));
        match row.first().filter(|id| !id.is_empty()) {
            Some(id) => bank.ledger.push(Transfer { id: id.clone(), payer, payee, amount }),
            None => drop(bank.balances.insert(payer, amount)),
        }
    }
    bank
}

struct Client {
    shared: Rc<Shared>,
    number: usize,
    choice: SeededChoice,
}

impl Client {
    /// After a failure, it goes on at the next member.
    async fn run(mut self) {
        let shared = Rc::clone(&self.shared);
        let mut turn = 0_u64;
        for address in shared.members.iter().cycle().skip(self.number) {
            if let Ok(mut connection) = connect(address, REQUEST_TIMEOUT).await {
                while !shared.load.finished.get() {
                    turn += 1;
                    let done = match turn.is_multiple_of(4) {
                        true => self.audit(&mut connection).await,
                        false => self.transfer(&mut connection, turn).await,
                    };
                    if done.is_err() {
                        break;
                    }
                    tokio::time::sleep(PACE).await;
                }
            }
            if shared.load.finished.get() {
                return;
            }
            shared.log.failed(SERVICE, shared.load.now());
            tokio::time::sleep(PACE).await;
        }
    }

    /// Moves money between the lower and the upper half of the accounts, and so between groups.
    async fn transfer(
        &mut self,
        connection: &mut SqlConnection,
        turn: u64,
    ) -> Result<(), SqlError> {
        let half = ACCOUNTS / 2;
        let (payer, payee) = (self.choice.below(half), half + self.choice.below(half));
        let (id, amount) = (format!("{}.{turn}", self.number), self.choice.below(99) + 1);
        let transaction = format!(
            "begin; update accounts set balance = balance - {amount} where id = {payer}; \
             update accounts set balance = balance + {amount} where id = {payee}; \
             insert into ledger values ('{id}', {payer}, {payee}, {amount}); commit"
        );
        match connection.query(&transaction).await {
            Ok(_) => {
                self.shared.log.acknowledged(SERVICE, Some(&id), self.shared.load.now());
                self.shared.told.borrow_mut().committed.push(id);
                Ok(())
            }
            Err(error) if error.is_conflict() => {
                self.shared.told.borrow_mut().rolled_back.push(id);
                connection.query("rollback").await.map(drop)
            }
            Err(error) => Err(error),
        }
    }

    async fn audit(&self, connection: &mut SqlConnection) -> Result<(), SqlError> {
        let committed_before = self.shared.told.borrow().committed.len();
        let sums = "select (select sum(balance) from accounts), (select count(*) from ledger)";
        let row = connection.query(sums).await?.pop().unwrap_or_default();
        self.shared.told.borrow_mut().read(number(&row, 0), number(&row, 1), committed_before);
        Ok(())
    }
}

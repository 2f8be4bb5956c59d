//! The load on files in a chaos run: clients that write a few names by compare-and-set, read them,
//! and add files that nothing replaces. They talk to any member.
//!
//! A file's bytes follow from its first line, so each read shows whether it is one version. The
//! names are judged as registers by the checker that judges keys.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use checkers::history::{History, Input, Output};
use clients::client_access::ClientAccess;
use clients::s3_connection::{AccessKey, S3Connection, S3Request, S3Response};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use crate::loads::client_load::Load;
use crate::loads::service_log::ServiceLog;
use crate::verdicts::verdict::{Verdict, linearizable, shortened};

const SERVICE: &str = "files";
const BUCKET: &str = "/chaos";
const CLIENTS_PER_MEMBER: usize = 2;
const NAMES: u64 = 4;
const PACE: Duration = Duration::from_millis(40);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the members may take to create the bucket, and to show a file in the end.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What clients were told.
#[derive(Default)]
struct Told {
    history: History,
    /// The files that nothing replaces, each named after its version.
    added: Vec<String>,
    reads: usize,
    torn: Vec<String>,
}

pub(crate) struct FileLoad {
    judge: Client,
    tasks: Vec<JoinHandle<()>>,
}

impl FileLoad {
    /// Starts the clients as local tasks. `members` are the addresses for S3's clients.
    pub(crate) async fn start(
        load: &Rc<Load>,
        log: &Rc<ServiceLog>,
        members: Vec<String>,
    ) -> Result<FileLoad, String> {
        if members.is_empty() {
            return Err("no node serves S3 clients".to_owned());
        }
        let (members, told): (Rc<[String]>, Rc<RefCell<Told>>) = (members.into(), Rc::default());
        let client = |number| Client {
            number,
            load: Rc::clone(load),
            log: Rc::clone(log),
            members: Rc::clone(&members),
            told: Rc::clone(&told),
            member: number % members.len(),
            connection: None,
        };
        let mut judge = client(0);
        let created = judge.with_retries(&S3Request::new("PUT", BUCKET)).await;
        created.filter(S3Response::is_success).ok_or("cannot create a bucket")?;
        let clients = 0..members.len() * CLIENTS_PER_MEMBER;
        Ok(FileLoad {
            judge,
            tasks: clients.map(|number| spawn_local(client(number).run())).collect(),
        })
    }

    /// Waits for the clients once the whole load is finished, reads every file, and judges.
    pub(crate) async fn end(mut self) -> Vec<Verdict> {
        let mut lost = Vec::new();
        for task in self.tasks {
            lost.extend(task.await.err().map(|why| format!("a client of S3 failed: {why}")));
        }
        for name in 0..NAMES {
            self.judge.read(&format!("register-{name}")).await;
        }
        let Told { history, added, reads, torn } = self.judge.told.take();
        let give_up = Instant::now() + 3 * TIMEOUT;
        for version in &added {
            let request = S3Request::new("GET", format!("{BUCKET}/{version}"));
            let found = if Instant::now() < give_up {
                self.judge.with_retries(&request).await
            } else {
                None
            };
            if found.is_none_or(|found| found.body != content(version)) {
                self.judge.log.lost(SERVICE, version);
                lost.push(format!("the object {version} is not as it was written"));
            }
        }
        let registers = linearizable(&history);
        vec![
            Verdict::new(
                "files",
                "every acknowledged object exists at the end",
                added.len(),
                shortened(lost),
            ),
            Verdict::new(
                "file versions",
                "every read returns one whole version",
                reads,
                shortened(torn),
            ),
            Verdict { checker: "file names", ..registers },
        ]
    }
}

/// Most are small. One in sixteen has several blocks.
fn content(version: &str) -> Vec<u8> {
    let sum = version.bytes().fold(0_usize, |sum, byte| (sum * 31 + usize::from(byte)) % 65_521);
    let lines = if sum.is_multiple_of(16) { 80_000 } else { 1 + sum % 400 };
    format!("{version}\n").repeat(lines).into_bytes()
}

struct Client {
    number: usize,
    load: Rc<Load>,
    log: Rc<ServiceLog>,
    members: Rc<[String]>,
    told: Rc<RefCell<Told>>,
    member: usize,
    connection: Option<S3Connection>,
}

impl Client {
    async fn run(mut self) {
        let mut turn = 0_u64;
        while !self.load.finished.get() {
            turn += 1;
            let (version, name) =
                (format!("{}.{turn}", self.number), format!("register-{}", turn / 3 % NAMES));
            let has_succeeded = match turn % 3 {
                0 => self.add(&version).await,
                _ => self.replace(&name, &version).await,
            };
            if has_succeeded {
                self.log.acknowledged(SERVICE, Some(&version), self.load.now());
            } else {
                self.log.failed(SERVICE, self.load.now());
            }
            sleep(PACE).await;
        }
    }

    async fn add(&mut self, version: &str) -> bool {
        let request = S3Request::new("PUT", format!("{BUCKET}/{version}")).body(content(version));
        let is_added = self.send(&request).await.is_some_and(|response| response.is_success());
        self.told.borrow_mut().added.extend(is_added.then(|| version.to_owned()));
        is_added
    }

    /// Reads a name, and writes it if it is still the same.
    async fn replace(&mut self, name: &str, version: &str) -> bool {
        let Some(found) = self.read(name).await else { return false };
        let request = S3Request::new("PUT", format!("{BUCKET}/{name}")).body(content(version));
        let (expect, request) = match found {
            Some((known, etag)) => (Some(known), request.header("if-match", etag)),
            None => (None, request.header("if-none-match", "*")),
        };
        let input = Input::CompareAndSet { expect, set: version.into() };
        let id = self.told.borrow_mut().history.begin(
            self.number as u64,
            name.as_bytes(),
            input,
            self.load.now(),
        );
        let Some(response) = self.send(&request).await.filter(|it| [200, 412].contains(&it.status))
        else {
            return false;
        };
        let output = Output::CompareAndSet { succeeded: response.is_success() };
        self.told.borrow_mut().history.succeed(id, None, output, self.load.now());
        true
    }

    /// The version of a name and its ETag, if it has a file. `None`: the read has failed.
    async fn read(&mut self, name: &str) -> Option<Option<(Vec<u8>, String)>> {
        let id = self.told.borrow_mut().history.begin(
            self.number as u64,
            name.as_bytes(),
            Input::Get,
            self.load.now(),
        );
        let response = self.send(&S3Request::new("GET", format!("{BUCKET}/{name}"))).await;
        let response = response.filter(|response| [200, 404].contains(&response.status))?;
        let version = response.body.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let found =
            response.is_success().then(|| (version.to_vec(), response.header("etag").to_owned()));
        let mut told = self.told.borrow_mut();
        told.reads += 1;
        if found.is_some() && response.body != content(&String::from_utf8_lossy(version)) {
            told.torn
                .push(format!("{name} has {} bytes of no single version", response.body.len()));
        }
        let value = found.clone().map(|(version, _)| version);
        told.history.succeed(id, None, Output::Get { value, mod_revision: None }, self.load.now());
        Some(found)
    }

    async fn with_retries(&mut self, request: &S3Request) -> Option<S3Response> {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            match self.send(request).await {
                None if Instant::now() < give_up => sleep(PACE).await,
                answered => return answered,
            }
        }
    }

    /// After a failure, it goes on at another member.
    async fn send(&mut self, request: &S3Request) -> Option<S3Response> {
        let (known, address) = (self.connection.take(), &self.members[self.member]);
        let sending = async {
            let mut connection = match known {
                Some(connection) => connection,
                None => S3Connection::open(&ClientAccess::default(), address).await.ok()?,
            };
            Some((connection.send(request, &AccessKey::any()).await.ok()?, connection))
        };
        match timeout(REQUEST_TIMEOUT, sending).await.ok().flatten() {
            Some((response, connection)) if response.status < 500 => {
                self.connection = (response.header("connection") != "close").then_some(connection);
                Some(response)
            }
            _ => {
                self.member = (self.member + 1) % self.members.len();
                None
            }
        }
    }
}

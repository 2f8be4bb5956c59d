//! Front End Pool: keeps the connections of a port on few front ends, until those are busy.
//!
//! Each front end gathers its own batches, so more of them make smaller batches and dearer writes.
//! Clients connect long before they send, so connections also move between requests.
//!
//! Invariant: a connection moves only when all its requests so far are answered, which keeps their
//! order. Not here: which connections move (`load`).

use super::load::{Sample, Transfer, first_open, plan};
use crate::connection::{Connection, Ended};
use crate::limits::{BUSY_LOAD, LOAD_WINDOW};
use crate::thread_share::ThreadShare;
use node::NodeHandle;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;
use tokio::runtime::Handle;
use tokio::sync::watch;

/// The front ends of one protocol, in the order in which they are filled.
#[derive(Default)]
pub(crate) struct FrontEndPool {
    members: Mutex<Vec<Member>>,
}

struct Member {
    front_end: Weak<FrontEnd>,
    load: u32,
    /// Only requests make a front end measure, so an idle one needs no timer.
    measured: Instant,
}

/// One thread that serves connections.
pub(crate) struct FrontEnd {
    place: usize,
    runtime: Handle,
    node: NodeHandle,
    thread: Arc<ThreadShare>,
    /// Only its own thread locks it.
    window: Mutex<Window>,
    /// Each connection that it serves holds a receiver.
    served: watch::Sender<()>,
}

/// The time since a front end has measured its load.
struct Window {
    begun: Sample,
    /// Connections that had a request.
    active: u32,
    /// What is still to be passed on.
    transfer: Option<Transfer>,
}

/// The stay of a connection at a front end.
pub(crate) struct Stay {
    front_end: Arc<FrontEnd>,
    /// The beginning of the last window in which it counted as active.
    counted: Option<Instant>,
    _served: watch::Receiver<()>,
}

impl FrontEndPool {
    /// Adds the calling thread.
    pub(super) fn join(&self, node: NodeHandle, thread: Arc<ThreadShare>) -> Arc<FrontEnd> {
        let window = Window { begun: Sample::of_this_thread(), active: 0, transfer: None };
        let (measured, mut members) = (window.begun.at, lock(&self.members));
        let front_end = Arc::new(FrontEnd {
            place: members.len(),
            runtime: Handle::current(),
            node,
            thread,
            window: Mutex::new(window),
            served: watch::Sender::new(()),
        });
        members.push(Member { front_end: Arc::downgrade(&front_end), load: 0, measured });
        front_end
    }

    /// Serves a connection that `home` has accepted, on one front end after the other.
    pub(super) async fn serve(
        &self,
        home: Arc<FrontEnd>,
        mut connection: Box<Connection>,
    ) -> Result<(), Ended> {
        let open = first_open(&loads(&lock(&self.members)));
        let mut last = home.place;
        let mut next = Some(open.and_then(|open| self.at(open)).unwrap_or(home));
        while let Some(front_end) = next {
            let has_moved = std::mem::replace(&mut last, front_end.place) != front_end.place;
            (connection.node, connection.thread) =
                (front_end.node.clone(), Arc::clone(&front_end.thread));
            let (runtime, _served) = (front_end.runtime.clone(), front_end.served.subscribe());
            let mut stay = Stay { front_end, counted: None, _served };
            let serving = runtime.spawn(async move {
                if has_moved && let Err(error) = connection.stream.move_here() {
                    tracing::debug!(%error, "a client's socket stays with another thread");
                }
                connection.serve(&mut stay).await.map(|next| (next, connection))
            });
            (next, connection) = match serving.await {
                Ok(served) => served?,
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Err(_) => return Err(Ended("the node stops".to_owned())),
            };
        }
        Ok(())
    }

    /// Call it between the requests of a connection. Returns the front end that it must move to.
    pub(crate) fn next_for(&self, stay: &mut Stay) -> Option<Arc<FrontEnd>> {
        let mut window = lock(&stay.front_end.window);
        if window.begun.at.elapsed() >= LOAD_WINDOW {
            let begun = Sample::of_this_thread();
            let load = begun.load_since(&window.begun);
            let transfer = self.publish(stay.front_end.place, load, window.active);
            *window = Window { begun, active: 0, transfer };
        }
        if let Some(Transfer { to, connections: left @ 1.. }) = &mut window.transfer {
            *left -= 1;
            return self.at(*to);
        }
        window.active += u32::from(stay.counted.replace(window.begun.at) != Some(window.begun.at));
        None
    }

    fn publish(&self, own: usize, load: u32, active: u32) -> Option<Transfer> {
        let mut members = lock(&self.members);
        members[own].set_load(load);
        let loads = loads(&members);
        let transfer = plan(&loads, own, active)?;
        // Otherwise all front ends would choose this receiver until it has measured.
        members[transfer.to].set_load(loads[transfer.to] + load * transfer.connections / active);
        tracing::debug!(own, load, ?transfer, "a front end passes connections on");
        Some(transfer)
    }

    fn at(&self, place: usize) -> Option<Arc<FrontEnd>> {
        let front_end = lock(&self.members)[place].front_end.upgrade();
        front_end.filter(|front_end| !front_end.node.is_stopping())
    }
}

impl FrontEnd {
    /// Waits until it serves no connection, whichever front end has accepted it.
    pub(super) async fn drained(&self) {
        self.served.closed().await;
    }

    /// Whether its thread sleeps, or has no connection that could keep it.
    fn is_free(&self) -> bool {
        self.served.is_closed() || self.runtime.metrics().worker_park_unpark_count(0) % 2 == 1
    }
}

impl Member {
    fn set_load(&mut self, load: u32) {
        (self.load, self.measured) = (load, Instant::now());
    }

    /// A front end that has not measured for long is idle, or held by one request.
    fn load(&self) -> u32 {
        match self.front_end.upgrade() {
            Some(_) if self.measured.elapsed() < 2 * LOAD_WINDOW => self.load,
            Some(front_end) if front_end.is_free() => 0,
            _ => BUSY_LOAD,
        }
    }
}

fn loads(members: &[Member]) -> Vec<u32> {
    members.iter().map(Member::load).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::front_end::RedisFace;
    use crate::{AvailableDatabases, PROTOCOLS, service_with};
    use node::{Node, Service, Settings};
    use std::io::{BufRead, BufReader, Write};
    use std::time::Duration;

    const TIMEOUT: Duration = Duration::from_secs(60);

    #[test]
    fn a_connection_keeps_its_session_and_a_half_read_request_when_it_moves() {
        let root = tempfile::tempdir().expect("a directory");
        let text = format!(
            "data-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
             redis = '127.0.0.1:0'\nfront-ends = 2\nreserve-mib = 0\n",
            root.path().join("n1").display(),
        );
        let config = Settings::from_file(&text, "test", PROTOCOLS).expect("sound").resolve();
        let databases = AvailableDatabases::default();
        let face = RedisFace::new(Arc::clone(&databases.0));
        let service = Service { faces: vec![Arc::new(face.clone())], ..service_with(databases) };
        let node = Node::start(&config.expect("consistent"), vec![service]).expect("it starts");
        let (pool, give_up) = (&face.shared.front_ends, Instant::now() + TIMEOUT);
        let address = loop {
            let core = node.handle().cluster().expect("the engine works");
            let addresses = core.addresses(node.handle().member_id()).expect("the engine works");
            match addresses.into_iter().find(|own| own.face == "redis") {
                Some(own) if lock(&pool.members).len() == 2 => break own.address,
                _ => assert!(Instant::now() < give_up, "the node does not listen"),
            }
            std::thread::sleep(Duration::from_millis(10));
        };
        let stream = std::net::TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
        let mut lines = BufReader::new(&stream).lines().map(|line| line.expect("an answer"));
        let send = |text: &str| (&stream).write_all(text.as_bytes()).expect("it is sent");
        let front_ends = [0, 1].map(|place| pool.at(place).expect("it runs"));
        send("multi\r\nincr");
        assert_eq!(lines.next().as_deref(), Some("+OK"));
        let mut queued = 0;
        for to in [1, 0, 1] {
            while front_ends[to].served.is_closed() {
                assert!(Instant::now() < give_up, "it does not move");
                lock(&front_ends[1 - to].window).transfer = Some(Transfer { to, connections: 1 });
                send(" n\r\nincr");
                assert_eq!(lines.next().as_deref(), Some("+QUEUED"));
                queued += 1;
            }
        }
        send(" n\r\nexec\r\n");
        assert_eq!(lines.nth(queued + 2), Some(format!(":{}", queued + 1)));
        node.stop().expect("it stops");
        assert_eq!(lines.next(), None);
    }
}

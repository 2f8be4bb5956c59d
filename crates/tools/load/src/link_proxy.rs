//! Link proxy: a proxy before each member. Together they can cut, delay, slow down or reset each
//! direction of each link, whatever program the members run.
//!
//! Each member has one proxy, at the only address that the others know. The proxy identifies the
//! caller by the process that owns the socket (`socket_owner`). The proxies run on their own
//! thread, so that they do not distort the clients' measurements.
//!
//! Invariants: bytes of one direction keep their order, and none are lost. A cut link holds them
//! back, as TCP does when it retransmits. The held bytes are bounded; beyond that, the sender
//! waits. Not here: the schedule of faults (`chaos_plan`).

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener as StdListener;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::seeded_choice::SeededChoice;
use crate::socket_owner;

/// Most bytes in one read.
const CHUNK_BYTES: usize = 16 << 10;

/// Most chunks that one direction of a connection holds.
const CHUNKS_ON_THE_WAY: usize = 64;

/// Delay of a segment that was lost and sent again: the shortest that Linux waits.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// What happens to data from one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkRule {
    pub is_cut: bool,
    /// Delay of all data …
    pub delay: Duration,
    /// … and the longest random delay in addition.
    pub jitter: Duration,
    /// One of this many chunks is lost and sent again; 0: none.
    pub lost_one_in: u64,
    /// 0: no limit.
    pub bytes_per_second: u64,
}

impl LinkRule {
    pub const CUT: LinkRule = LinkRule {
        is_cut: true,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        lost_one_in: 0,
        bytes_per_second: 0,
    };
}

/// How long messages take between regions; by default no time.
#[derive(Debug, Clone, Default)]
pub struct Distances {
    /// The region of each founding member.
    pub regions: Vec<usize>,
    pub one_way: Duration,
}

impl Distances {
    /// A member that joined later is far from all others.
    pub fn between(&self, from: usize, to: usize) -> Duration {
        match (self.regions.get(from), self.regions.get(to)) {
            (Some(from), Some(to)) if from == to => Duration::ZERO,
            _ => self.one_way,
        }
    }
}

/// Sender and receiver.
type Direction = (usize, usize);

#[derive(Debug, Clone, Default)]
struct Rules {
    /// Directions without a rule pass everything unchanged.
    links: BTreeMap<Direction, LinkRule>,
    /// Number of resets. Connections from before the last one are closed.
    resets: u64,
    /// The process of each member, while it runs.
    processes: Vec<Option<u32>>,
    /// Their delay is added to that of every rule.
    distances: Distances,
    /// Whether other processes than the members' may connect.
    admits_strangers: bool,
}

impl Rules {
    fn of(&self, direction: Direction) -> LinkRule {
        let rule = self.links.get(&direction).copied().unwrap_or_default();
        let distance = self.distances.between(direction.0, direction.1);
        LinkRule { delay: rule.delay + distance, ..rule }
    }
}

/// The proxies of one cluster. They end when this is dropped.
#[derive(Debug)]
pub struct LinkProxies {
    rules: watch::Sender<Rules>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl LinkProxies {
    /// Starts a proxy for each member, at a listener that does not block and with the member's
    /// address.
    ///
    /// # Errors
    /// One sentence.
    pub fn start(doors: Vec<(StdListener, String)>) -> Result<LinkProxies, String> {
        let rules = watch::Sender::new(Rules::default());
        let (stop, stopped) = oneshot::channel();
        let seen = rules.subscribe();
        let thread = std::thread::Builder::new()
            .name("links".to_owned())
            .spawn(move || carry_all(doors, &seen, stopped))
            .map_err(|error| format!("cannot start the links' thread: {error}"))?;
        Ok(LinkProxies { rules, stop: Some(stop), thread: Some(thread) })
    }

    /// Sets the members' processes. Call it after every start of a member.
    pub fn set_processes(&self, processes: Vec<Option<u32>>) {
        self.rules.send_modify(|rules| rules.processes = processes);
    }

    /// Delays all data between regions from now on, whatever the rules are.
    pub fn set_distances(&self, distances: Distances) {
        self.rules.send_modify(|rules| rules.distances = distances);
    }

    /// Lets unknown processes connect, such as a node that joins. They count as one more member.
    pub fn admit_strangers(&self) {
        self.rules.send_modify(|rules| rules.admits_strangers = true);
    }

    /// Replaces the rules of all directions.
    pub fn set(&self, links: BTreeMap<(usize, usize), LinkRule>) {
        self.rules.send_modify(|rules| rules.links = links);
    }

    /// Removes all rules. Held data arrives first.
    pub fn heal(&self) {
        self.set(BTreeMap::new());
    }

    /// Closes all current connections.
    pub fn reset(&self) {
        self.rules.send_modify(|rules| rules.resets += 1);
    }
}

impl Drop for LinkProxies {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // The panic hook reported it already.
            let _ = thread.join();
        }
    }
}

fn carry_all(
    doors: Vec<(StdListener, String)>,
    rules: &watch::Receiver<Rules>,
    stopped: oneshot::Receiver<()>,
) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime of one thread needs nothing that can be missing");
    runtime.block_on(async {
        let mut accepting = JoinSet::new();
        for (to, (listener, target)) in doors.into_iter().enumerate() {
            let listener = TcpListener::from_std(listener).expect("a listener that was bound");
            accepting.spawn(accept(listener, to, target, rules.clone()));
        }
        // Dropping the tasks closes their connections. An error means that the receiver has gone.
        let _ = stopped.await;
    });
}

async fn accept(listener: TcpListener, to: usize, target: String, rules: watch::Receiver<Rules>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.spawn(relay(stream, to, target.clone(), rules.clone()));
            }
            // The error concerns this connection, or the process is out of files. The next one may
            // succeed.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Relays one connection until it ends.
async fn relay(near: TcpStream, to: usize, target: String, mut rules: watch::Receiver<Rules>) {
    // A caller that cannot be identified is disconnected, and will connect again.
    let Some(from) = caller(&near, &rules).await else { return };
    let began = rules.borrow().resets;
    // The sender outlives this task.
    let _ = rules.wait_for(|rules| !rules.of((from, to)).is_cut).await;
    let Ok(far) = TcpStream::connect(&target).await else { return };
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let (near_reads, near_writes) = near.into_split();
    let (far_reads, far_writes) = far.into_split();
    let reset = rules.clone();
    tokio::select! {
        _ = carry(near_reads, far_writes, (from, to), rules.clone()) => {}
        _ = carry(far_reads, near_writes, (to, from), rules.clone()) => {}
        _ = async { { reset }.wait_for(|rules| rules.resets != began).await.map(drop) } => {}
    }
}

/// Reading `/proc` can take seconds on a busy machine, so it must not delay other connections.
async fn caller(stream: &TcpStream, rules: &watch::Receiver<Rules>) -> Option<usize> {
    let (caller, called) = (stream.peer_addr().ok()?, stream.local_addr().ok()?);
    let Rules { processes, admits_strangers, .. } = rules.borrow().clone();
    let stranger = admits_strangers.then_some(processes.len());
    let owner = move || socket_owner::owner(caller, called, &processes);
    tokio::task::spawn_blocking(owner).await.ok()?.or(stranger)
}

/// Relays one direction: each chunk is written when its delay is over.
async fn carry(
    mut source: impl AsyncRead + Unpin,
    mut sink: impl AsyncWrite + Unpin,
    direction: Direction,
    rules: watch::Receiver<Rules>,
) -> io::Result<()> {
    let (way, mut arriving) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_ON_THE_WAY);
    let departure = rules.clone();
    let reading = async move {
        let mut choice = SeededChoice::new(1, (direction.0 * 64 + direction.1) as u64);
        let mut last_due = Instant::now();
        loop {
            let mut chunk = vec![0; CHUNK_BYTES];
            let count = source.read(&mut chunk).await?;
            if count == 0 {
                return Ok::<(), io::Error>(());
            }
            chunk.truncate(count);
            let rule = departure.borrow().of(direction);
            last_due = last_due.max(Instant::now() + delay(&rule, &mut choice));
            if way.send((last_due, chunk)).await.is_err() {
                return Ok(());
            }
        }
    };
    let writing = async move {
        let mut rules = rules;
        while let Some((due, chunk)) = arriving.recv().await {
            tokio::time::sleep_until(due).await;
            let rule = rules.wait_for(|rules| !rules.of(direction).is_cut).await;
            let rule = rule.map_or_else(|_| LinkRule::default(), |rules| rules.of(direction));
            sink.write_all(&chunk).await?;
            if rule.bytes_per_second > 0 {
                let seconds = chunk.len() as f64 / rule.bytes_per_second as f64;
                tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
            }
        }
        sink.shutdown().await
    };
    tokio::try_join!(reading, writing).map(drop)
}

fn delay(rule: &LinkRule, choice: &mut SeededChoice) -> Duration {
    let jitter = u64::try_from(rule.jitter.as_micros()).unwrap_or(u64::MAX - 1);
    let mut delay = rule.delay + Duration::from_micros(choice.below(jitter + 1));
    if rule.lost_one_in > 0 && choice.below(rule.lost_one_in) == 0 {
        delay += RETRANSMISSION;
    }
    delay
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_secs(5);
    const A_WHILE: Duration = Duration::from_millis(150);

    /// A server that returns all data, and a proxy before it. This process plays both members.
    struct Pair {
        proxies: LinkProxies,
        address: String,
    }

    async fn pair() -> Pair {
        let member = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let target = member.local_addr().expect("its address").to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = member.accept().await {
                tokio::spawn(async move {
                    let (mut reads, mut writes) = stream.split();
                    tokio::io::copy(&mut reads, &mut writes).await.map(drop)
                });
            }
        });
        let free = StdListener::bind("127.0.0.1:0").expect("a free port");
        let address = free.local_addr().expect("its address").to_string();
        free.set_nonblocking(true).expect("it is a socket");
        let proxies = LinkProxies::start(vec![(free, target)]).expect("a thread");
        // This process is member 1 and connects to member 0.
        proxies.set_processes(vec![None, Some(std::process::id())]);
        Pair { proxies, address }
    }

    impl Pair {
        fn rule(&self, direction: (usize, usize), rule: LinkRule) {
            self.proxies.set(BTreeMap::from([(direction, rule)]));
        }

        async fn connect(&self) -> TcpStream {
            TcpStream::connect(&self.address).await.expect("the proxy listens")
        }
    }

    async fn echo(stream: &mut TcpStream, text: &[u8]) -> io::Result<()> {
        stream.write_all(text).await?;
        let mut heard = vec![0; text.len()];
        stream.read_exact(&mut heard).await?;
        assert_eq!(heard, text);
        Ok(())
    }

    #[tokio::test]
    async fn what_passes_a_healthy_link_is_what_was_sent() {
        let pair = pair().await;
        let mut stream = pair.connect().await;
        let text: Vec<u8> = (0..200_000_u32).map(|number| number as u8).collect();
        tokio::time::timeout(SOON, echo(&mut stream, b"hello")).await.expect("soon").expect("echo");
        let (mut reads, mut writes) = stream.split();
        let mut heard = vec![0; text.len()];
        let both = async { tokio::join!(writes.write_all(&text), reads.read_exact(&mut heard)) };
        tokio::time::timeout(SOON, both).await.expect("soon").0.expect("sent");
        assert!(heard == text, "order and content are kept");
    }

    #[tokio::test]
    async fn a_cut_holds_one_direction_back_until_it_is_healed() {
        for direction in [(1, 0), (0, 1)] {
            let pair = pair().await;
            let mut stream = pair.connect().await;
            echo(&mut stream, b"before").await.expect("echo");
            pair.rule(direction, LinkRule::CUT);
            let cut = tokio::time::timeout(A_WHILE, echo(&mut stream, b"during")).await;
            cut.expect_err("nothing arrives");
            pair.proxies.heal();
            let mut heard = [0; 6];
            let held = tokio::time::timeout(SOON, stream.read_exact(&mut heard)).await;
            held.expect("soon").expect("it was held, not lost");
            assert_eq!(&heard, b"during");
        }
    }

    #[tokio::test]
    async fn no_connection_comes_about_over_a_cut_link() {
        let pair = pair().await;
        pair.rule((1, 0), LinkRule::CUT);
        let mut stream = pair.connect().await;
        let cut = tokio::time::timeout(A_WHILE, echo(&mut stream, b"x")).await;
        cut.expect_err("nothing arrives");
    }

    #[tokio::test]
    async fn delay_and_bandwidth_take_their_time() {
        let pair = pair().await;
        let mut stream = pair.connect().await;
        echo(&mut stream, b"before").await.expect("echo");
        let slow = LinkRule { delay: Duration::from_millis(80), ..LinkRule::default() };
        pair.rule((0, 1), slow);
        let began = Instant::now();
        echo(&mut stream, b"x").await.expect("echo");
        assert!(began.elapsed() >= slow.delay, "{:?}", began.elapsed());
        pair.rule((1, 0), LinkRule { bytes_per_second: 100, ..LinkRule::default() });
        echo(&mut stream, &[7; 10]).await.expect("echo");
        let began = Instant::now();
        echo(&mut stream, b"x").await.expect("echo");
        assert!(began.elapsed() >= Duration::from_millis(60), "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn regions_stay_apart_when_links_are_healed_and_for_strangers() {
        let pair = pair().await;
        let one_way = Duration::from_millis(40);
        pair.proxies.set_distances(Distances { regions: vec![0, 1], one_way });
        pair.proxies.heal();
        for process in [std::process::id(), 1] {
            pair.proxies.set_processes(vec![None, Some(process)]);
            let (mut stream, began) = (pair.connect().await, Instant::now());
            echo(&mut stream, b"x").await.expect("echo");
            assert!(began.elapsed() >= 2 * one_way, "{:?}", began.elapsed());
            pair.proxies.admit_strangers();
        }
    }

    #[tokio::test]
    async fn a_reset_closes_what_there_is_and_nothing_later() {
        let pair = pair().await;
        let mut stream = pair.connect().await;
        echo(&mut stream, b"before").await.expect("echo");
        pair.proxies.reset();
        let ended = tokio::time::timeout(SOON, stream.read(&mut [0])).await.expect("soon");
        assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
        echo(&mut pair.connect().await, b"after").await.expect("echo");
    }

    #[tokio::test]
    async fn strangers_are_sent_off() {
        let pair = pair().await;
        pair.proxies.set_processes(vec![None, Some(1)]);
        let mut stream = pair.connect().await;
        let ended = tokio::time::timeout(SOON, stream.read(&mut [0])).await.expect("soon");
        assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
    }
}

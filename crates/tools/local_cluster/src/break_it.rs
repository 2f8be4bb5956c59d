//! Break It: a page on which a user kills a node, cuts it off or slows its disk, and watches what
//! becomes of a load.
//!
//! ```text
//! page ──▶ routes ──▶ experiment ──▶ `dev` (kill, start), the nodes' /faults
//!   ▲                     │ heals, then compares (comparison, ledger)
//!   └── scene ◀── board ◀─┴── load, observer
//! ```
//! `quorate dev` serves the page, so it survives the kill, and no node has a route that does harm.
//! Invariants: one fault runs at a time, and it ends without the page. While no page polls and no
//! fault runs, the nodes get no request from here.

mod board;
mod comparison;
mod experiment;
mod ledger;
mod limits;
mod load;
mod observer;
mod routes;
mod scene;
mod stage;
mod story;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use clients::client_access::ClientAccess;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::cluster_users::random_secret;
use crate::member_process::MemberSpec;
use limits::TICK;
pub use routes::ForeignPageCheck;
use stage::Stage;

/// What the page needs to know of the cluster.
pub(crate) struct Cast {
    /// In the order of `dev`, whose numbers the orders use.
    pub(crate) members: Vec<MemberSpec>,
    pub(crate) access: ClientAccess,
    /// The command that declares an available database, if a member serves Redis' clients.
    pub(crate) declaration: Option<String>,
    /// The URL of a member's console.
    pub(crate) console: Option<String>,
}

/// What only the owner of the processes can do.
pub(crate) enum Order {
    /// Kill a member, and start it again at `until`. The answer says why not.
    Kill { member: usize, until: Instant, done: oneshot::Sender<Result<(), String>> },
    /// Start a killed member now.
    Revive { member: usize },
}

/// The page's server, which ends when this is dropped.
pub(crate) struct BreakIt {
    url: String,
    orders: mpsc::Receiver<Order>,
    _tasks: JoinSet<()>,
}

impl BreakIt {
    /// Begins to serve on the loopback interface. The system chooses the port, so that it is never
    /// one that another local cluster needs.
    pub(crate) async fn open(cast: Cast, check: ForeignPageCheck) -> Result<BreakIt, String> {
        let cannot = |error| format!("cannot listen for the page that breaks the cluster: {error}");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(cannot)?;
        let key = random_secret()?;
        let url = format!("http://{}/#{key}", listener.local_addr().map_err(cannot)?);
        // One experiment gives one order at a time.
        let (sender, orders) = mpsc::channel(1);
        let stage = Arc::new(Stage::new(cast, sender));
        let routes = routes::all(Arc::clone(&stage), key, check);
        let mut tasks = JoinSet::new();
        // It never ends: it goes on after an error of the listener.
        tasks.spawn(async { drop(axum::serve(listener, routes).await) });
        tasks.spawn(run_what_is_wanted(stage));
        Ok(BreakIt { url, orders, _tasks: tasks })
    }

    /// The page's address. The key is in its fragment, which a browser sends to no server.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// The next order, if there is one.
    pub(crate) fn order(&mut self) -> Option<Order> {
        self.orders.try_recv().ok()
    }
}

/// Starts and stops the observers and the load, as the board wants them.
async fn run_what_is_wanted(stage: Arc<Stage>) {
    let (mut observers, mut writers) = (None, None);
    loop {
        let now = stage.now();
        let (is_watched, is_loaded) = {
            let mut board = stage.board();
            board.on_tick(now);
            (board.is_watched(now), board.is_loaded())
        };
        observers = is_watched.then(|| observers.unwrap_or_else(|| observer::start(&stage)));
        writers = is_loaded.then(|| writers.unwrap_or_else(|| load::start(&stage)));
        tokio::time::sleep(TICK).await;
    }
}

//! Remote reads: readers of a group that this node has no copy of use the state of another member.
//!
//! Each view of a group is a snapshot at one member. Readers block their thread while they wait, as
//! for a disk, so no front end may be one. Invariant: a view includes everything that this node
//! has told its clients.
//!
//! Not here: the messages and the batches (`peer`), and which members have a copy (`replica`).

mod copy;
mod line;
mod replica_choice;
mod server;

pub(crate) use copy::RemoteCopies;
pub(crate) use line::Asked;

use crate::NodeHandle;
use crate::peers::PeerNetwork;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// The thread that runs both sides. It cannot wait for a remote read itself.
pub(crate) const THREAD: &str = "reads";

/// How long a member may take to open a view: it may have to apply some entries first.
const OPENED_WITHIN: Duration = Duration::from_millis(1000);
/// How long it may take for any other answer.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// Serves both sides, until the connections to other members end.
pub(crate) async fn run(node: NodeHandle, network: PeerNetwork, asked: UnboundedReceiver<Asked>) {
    let (come, mut readers) = unbounded_channel();
    network.serve_readers(Box::new(move |member, stream, received| {
        // The node is ending if nobody takes it.
        let _ = come.send((member, stream, received));
    }));
    node.shared.streams.set_network(Some(network.clone()));
    let mut disconnecting = node.shared.disconnecting.subscribe();
    let serving = async {
        while let Some((member, stream, received)) = readers.recv().await {
            tokio::spawn(server::serve(node.clone(), member, stream, received));
        }
    };
    tokio::select! {
        () = serving => {}
        () = line::connect(asked, network) => {}
        _ = disconnecting.wait_for(|is_so| *is_so) => {}
    }
    node.shared.streams.set_network(None);
}

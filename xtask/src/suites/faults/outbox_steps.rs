//! Effects of SQL transactions on topics, keys and workflows, while nodes are killed.

use crate::suites::Context;
use crate::suites::client_cluster::{AnnouncedMember, ClientCluster};
use crate::suites::client_suites::{python_program, told};
use crate::suites::tally::Tally;

const TRANSACTIONS: &str = "10000";
const MESSAGES: &str = "200000";
/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5800";

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program(context, "postgres", "with_outbox.py")?;
        let cluster = ClientCluster::start(context, "outbox-data")?;
        let node = |member: &AnnouncedMember| {
            let (postgres, kafka) = (member.postgres.as_ref()?, member.kafka.as_ref()?);
            Some(format!("{postgres}={kafka}={}={}", member.etcd, member.process_id))
        };
        checks.arg(TRANSACTIONS).args(cluster.members.iter().filter_map(node));
        told(tally, "outbox", &mut checks)?;
        cluster.stop()
    };
    if let Err(why) = run() {
        tally.fail("outbox: the suite runs to its end", &why);
    }
}

/// Messages of mixed sizes, and ten kills of the leader while more wait than a relay reads at once.
pub(in crate::suites) fn kills(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program(context, "healing", "outbox_kills.py")?;
        let directory = context.scratch("outbox-kills")?;
        checks.arg(MESSAGES).arg(context.binary()).arg(&directory).arg(FIRST_PORT);
        told(tally, "outbox", &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("outbox: the kills of the leader run to their end", &why);
    }
}

//! All limits of this crate.

use std::time::Duration;

/// Largest message, as in Temporal.
pub(crate) const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// What a message may have grown to when a client reads it.
pub(crate) const ANSWER_BYTES_MAX: usize = 128 << 20;
/// Smaller answers are sent as they are: to compress one takes longer than all else about it.
pub(crate) const COMPRESSED_FROM: usize = 16 << 10;
/// Of an error's text, as in Temporal, and of its detail. Both travel in headers, which are encoded
/// on the thread that serves other clients too.
pub(crate) const ERROR_TEXT_BYTES: usize = 4000;
pub(crate) const ERROR_DETAIL_BYTES: usize = 64 << 10;

/// How long a worker waits for a task before it has to ask again. Clients wait for 70 s.
pub(crate) const POLL_TIME: Duration = Duration::from_secs(60);
/// Long calls are answered by so much before their deadline.
pub(crate) const BEFORE_DEADLINE: Duration = Duration::from_secs(1);
/// How long a caller waits for new events before it has to ask again.
pub(crate) const HISTORY_TIME: Duration = Duration::from_secs(20);
/// A worker's place is renewed this often, in case that it was lost with a member.
pub(crate) const RENEWAL: Duration = Duration::from_secs(20);

/// While workers wait here, the leader hears of this member so often.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// How often a member looks whether there is another leader, or whether others have gone.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// How often a new leader that does not know the date yet is asked again, and for how long.
pub(crate) const EARLY_INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const EARLY_TIME: Duration = Duration::from_secs(5);
/// How often a member without a copy of the group looks for events.
pub(crate) const REMOTE_INTERVAL: Duration = Duration::from_millis(200);

/// Most events of one page if the client does not say.
pub(crate) const PAGE_EVENTS: usize = 1000;
/// Most runs of one page of a list.
pub(crate) const PAGE_RUNS: usize = 1000;
/// Reads that take long and run at once. Each front end has more threads than that.
pub(crate) const LONG_READS: usize = 16;
/// Reads of one large run that run at once, beside those.
pub(crate) const LARGE_READS: usize = 4;
/// Reads that wait for another member at once.
pub(crate) const REMOTE_READS: usize = 16;
/// What a read may take on the thread that serves other clients too.
pub(crate) const SHORT_READ_FUEL: usize = 256 << 10;
/// Smaller messages need no share of the clients' memory.
pub(crate) const COUNTED_FROM: usize = 64 << 10;
/// Queues whose breakers a list of open workflows asks the leader for.
pub(crate) const BREAKERS_ASKED: usize = 100;

/// Time between two long counts of the histories' sizes, while no budget applies to them.
pub(crate) const SIZES_INTERVAL: Duration = Duration::from_secs(60);
/// Time between two censuses of open workflows, and the same while the console shows them.
pub(crate) const CENSUS_INTERVAL: Duration = Duration::from_secs(60);
pub(crate) const WATCHED_CENSUS_INTERVAL: Duration = Duration::from_secs(4);
/// A member that starts has other work first.
pub(crate) const FIRST_CENSUS_AFTER: Duration = Duration::from_secs(5);
/// A census rests so many times as long as it works: it takes 1 % of a processor.
pub(crate) const CENSUS_REST_FACTOR: u32 = 99;
/// How long a census waits for the leader's word on breakers.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the console waits for the first census, before it shows what is counted so far.
pub(crate) const FIRST_CENSUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Bytes of one of the console's lists, as JSON.
pub(crate) const LISTED_BYTES: usize = 512 << 10;
/// Namespaces and task queues with series of their own: the first ones by name.
pub(crate) const METERED_NAMESPACES: usize = 100;
pub(crate) const METERED_QUEUES: usize = 200;

/// Logins that are remembered, and for how long.
pub(crate) const LOGINS_MAX: usize = 1000;
pub(crate) const LOGIN_TIME: Duration = Duration::from_secs(300);
/// How long a request may take to arrive, once it has paused for the first time.
pub(crate) const ARRIVAL_TIME: Duration = Duration::from_secs(20);
/// A health check names a service, and needs no login.
pub(crate) const HEALTH_BYTES_MAX: usize = 1024;

/// Finished workflows that the console lists of one namespace, and of all together.
pub(crate) const FINISHED_OF_NAMESPACE: usize = 100;
pub(crate) const FINISHED_LISTED: usize = 1000;

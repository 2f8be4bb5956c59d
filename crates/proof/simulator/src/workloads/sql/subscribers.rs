//! Subscribers: clients copy a published table at the snapshot of a new slot, and then follow its
//! stream at any member. They store what they get only now and then, and confirm only that.
//!
//! Each change brings the whole old row, which must be the subscriber's. So a change that is
//! missing, repeated or out of order shows at once. The amounts must add up after each transaction.
//! In the end the subscriber confirms everything, and the log must become empty.

use super::connection::{Connection, Member};
use super::ledger::{SharedLedger, Stop};
use crate::cluster::witness::{Violation, violation};
use crate::mark::Mark;
use bytes::{Buf, Bytes};
use clocks::GroupId;
use determinism::{Chance, Rng};
use sql::{Error, state};
use sql_replication::{ChangeLog, Lsn, Message};
use sql_rows::Reader;
use sql_transactions::Direction;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const FOLLOWS: &str = "a subscriber gets each transaction once, whole and in order";

const HOLDINGS: u64 = 12;
const AMOUNT: i64 = 100;
/// How long one call follows the stream.
const VISIT: Duration = Duration::from_millis(1_500);
const RESUBSCRIBES: Chance = Chance::percent(25);
const STORES: Chance = Chance::percent(30);
const MOVES: Chance = Chance::percent(1);

/// By id: the version and the amount.
type Rows = BTreeMap<i64, (i64, i64)>;

#[derive(Default)]
pub(super) struct Subscribers {
    has_table: bool,
    /// How many slots were asked for.
    slots: u64,
    /// What the subscriber has on its disk.
    stored: Option<Copy>,
}

#[derive(Clone)]
struct Copy {
    slot: u64,
    position: Lsn,
    rows: Rows,
}

async fn create_table(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    if !ledger.lock().subscribers.has_table {
        let create = format!(
            "create table holdings (id int primary key, version int, amount int);
            alter table holdings replica identity full;
            create publication copies for table holdings;
            insert into holdings select id, 0, {AMOUNT} from generate_series(1, {HOLDINGS}) id"
        );
        match connection.query(&create).await {
            Err(error) if error.code != state::DUPLICATE_TABLE => return Err(error.into()),
            _ => ledger.lock().subscribers.has_table = true,
        }
    }
    Ok(())
}

/// Runs one transaction that keeps the sum of the amounts.
pub(super) async fn change_holdings(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_table(connection, ledger).await?;
    let add = |amount: i64, id: u64| {
        format!(
            "update holdings set amount = amount + {amount}, version = version + 1 where abs(id) \
             = {id}"
        )
    };
    let (from, to, amount) =
        (1 + rng.below(HOLDINGS), 1 + rng.below(HOLDINGS), rng.below(9) as i64);
    // At READ COMMITTED, an update may miss a row that was deleted and inserted meanwhile.
    let begin = format!("begin isolation level serializable; {}", add(-amount, from));
    let statements = match rng.below(8) {
        _ if rng.chance(MOVES) => vec!["alter table holdings move".to_owned()],
        0 => vec!["update holdings set version = version + 1".to_owned()],
        1 => vec![format!("update holdings set id = -id where abs(id) = {from}")],
        2 => vec![format!(
            "with gone as (delete from holdings where id = {from} returning *)
            insert into holdings select -id, version + 1, amount from gone"
        )],
        3 => {
            let undone = format!("savepoint s; {}; rollback to s", add(7, to));
            vec![begin, undone, add(amount, to) + "; commit"]
        }
        _ => vec![begin, add(amount, to) + "; commit"],
    };
    for statement in statements {
        connection.query(&statement).await?;
    }
    Ok(())
}

async fn read_rows(connection: &mut Connection) -> Result<Rows, Stop> {
    let rows = connection.query("select id, version, amount from holdings").await?.rows;
    let number = |text: &String| text.parse::<i64>().expect("it is a number");
    Ok(rows.iter().map(|row| (number(&row[0]), (number(&row[1]), number(&row[2])))).collect())
}

async fn read_position(connection: &mut Connection) -> Result<Lsn, Stop> {
    let rows = connection.query("select (pg_current_wal_lsn() - '0/0')::int8").await?.rows;
    Ok(Lsn(rows[0][0].parse().expect("it is a number")))
}

/// Makes the first copy, and drops the slots of earlier ones.
async fn subscribe(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    let slot = {
        let subscribers = &mut ledger.lock().subscribers;
        subscribers.slots += 1;
        subscribers.slots
    };
    connection.query("begin read only isolation level repeatable read").await?;
    connection
        .query(&format!("CREATE_REPLICATION_SLOT s{slot} LOGICAL pgoutput (SNAPSHOT 'use')"))
        .await?;
    let rows = read_rows(connection).await?;
    connection.query("commit").await?;
    ledger.lock().subscribers.store(Copy { slot, position: Lsn(0), rows });
    let drop = format!(
        "select pg_drop_replication_slot(slot_name) from pg_replication_slots
        where not active and substr(slot_name, 2)::int < {slot}"
    );
    match connection.query(&drop).await {
        // Another call has dropped one of them, or still reads it.
        Err(error) if [state::UNDEFINED_OBJECT, state::OBJECT_IN_USE].contains(&error.code) => {
            Ok(())
        }
        dropped => Ok(dropped.map(|_| ())?),
    }
}

impl Subscribers {
    /// A call that its client has given up may still be running.
    fn store(&mut self, copy: Copy) {
        if self.stored.as_ref().is_none_or(|it| (it.slot, it.position) < (copy.slot, copy.position))
        {
            self.stored = Some(copy);
        }
    }
}

/// Follows the stream for a while, or up to a position. Returns the rows by then.
async fn follow(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
    until: Option<Lsn>,
) -> Result<Rows, Stop> {
    let stored = || ledger.lock().subscribers.stored.clone().expect("it has subscribed");
    let copy = stored();
    let slot = copy.slot;
    match follow_slot(connection, ledger, rng, (copy, until)).await {
        // An earlier call still has the slot, or a later one has replaced it.
        Err(Stop::Failed(error)) if error.code == state::OBJECT_IN_USE || stored().slot != slot => {
            Err(Error::new(state::IO_ERROR, error.message.clone()).into())
        }
        followed => followed,
    }
}

async fn follow_slot(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
    (mut copy, until): (Copy, Option<Lsn>),
) -> Result<Rows, Stop> {
    let (slot, mut stored) = (format!("s{}", copy.slot), copy.position);
    let options = "proto_version '1', publication_names 'copies'";
    connection
        .query(&format!("START_REPLICATION SLOT {slot} LOGICAL {stored} ({options})"))
        .await?;
    let mut stream = connection.take_stream().expect("the command has opened it");
    let (leave, mut open) = (connection.host.now().after(VISIT), None);
    while until.map_or(connection.host.now() < leave, |until| stream.position() < until) {
        let messages = stream.read().await.map_err(|error| sql_tasks::slot_error(&slot, error))?;
        messages.into_iter().try_for_each(|message| copy.apply(&mut open, message))?;
        if open.is_none() && rng.chance(STORES) {
            stored = stream.position().max(copy.position);
            ledger.lock().subscribers.store(Copy { position: stored, ..copy.clone() });
            ledger.reach(Mark::ChangesFollowed);
        }
        stream.confirm(stored);
        stream.changed().await;
    }
    Ok(copy.rows)
}

impl Copy {
    /// `open` has the rows within a transaction.
    fn apply(
        &mut self,
        open: &mut Option<Rows>,
        Message { lsn, mut content }: Message,
    ) -> Result<(), Violation> {
        match (content.get_u8(), open.as_mut()) {
            (b'B', None) => *open = Some(self.rows.clone()),
            (b'R', Some(_)) => {}
            (b'I' | b'U' | b'D', Some(rows)) => {
                content.advance(4);
                while content.has_remaining() {
                    let (is_new, (id, values)) = (content.get_u8() == b'N', tuple(&mut content));
                    let before = if is_new { rows.insert(id, values) } else { rows.remove(&id) };
                    if before != (!is_new).then_some(values) {
                        return violation(
                            FOLLOWS,
                            format!(
                                "at {lsn}, row {id} is {before:?}, and its change has {values:?}"
                            ),
                        );
                    }
                }
            }
            (b'C', Some(rows)) => {
                let sum: i64 = rows.values().map(|(_, amount)| amount).sum();
                if sum != AMOUNT * HOLDINGS as i64 || lsn <= self.position {
                    return violation(
                        FOLLOWS,
                        format!("the sum is {sum} at {lsn}, after {}", self.position),
                    );
                }
                (self.rows, self.position) = (open.take().expect("it is open"), lsn);
            }
            (kind, _) => {
                return violation(
                    FOLLOWS,
                    format!("'{}' is out of place at {lsn}", char::from(kind)),
                );
            }
        }
        Ok(())
    }
}

fn tuple(content: &mut Bytes) -> (i64, (i64, i64)) {
    assert_eq!(content.get_u16(), 3, "the table has three columns");
    let [id, version, amount] = [(); 3].map(|()| {
        content.advance(1);
        let length = content.get_u32() as usize;
        String::from_utf8_lossy(&content.split_to(length)).parse().expect("it is a number")
    });
    (id, (version, amount))
}

/// Follows the changes for a while, perhaps after a new first copy.
pub(super) async fn follow_changes(
    (member, connection): (&Arc<Member>, &mut Connection),
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_table(connection, ledger).await?;
    let connection = &mut member.connect_for_replication().await?;
    if ledger.lock().subscribers.stored.is_none() || rng.chance(RESUBSCRIBES) {
        subscribe(connection, ledger).await?;
    }
    follow(connection, ledger, rng, None).await.map(drop)
}

/// Fails until the subscriber has reached the end of the log, where it must have the table's rows.
pub(super) async fn judge_subscriber(
    (member, connection): (&Arc<Member>, &mut Connection),
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    create_table(connection, ledger).await?;
    let replication = &mut member.connect_for_replication().await?;
    if ledger.lock().subscribers.stored.is_none() {
        subscribe(replication, ledger).await?;
    }
    let end = read_position(connection).await?;
    let rows = read_rows(connection).await?;
    let followed = follow(replication, ledger, rng, Some(end)).await?;
    if read_position(connection).await? != end {
        return Err(Error::new(state::IO_ERROR, "a writer is still at work").into());
    }
    if followed != rows {
        violation(FOLLOWS, format!("the subscriber has {followed:?}, the table {rows:?}"))?;
    }
    confirm_all(connection, ledger, (end, rows)).await?;
    for group in member.tables.routes().iter().flat_map(|routes| routes.groups()).copied() {
        let changes = member.host.read(move |engine| {
            Reader::open(engine, group).ok().and_then(|reader| count_changes(&reader))
        });
        check_deleted(group, changes.await.flatten())?;
    }
    Ok(())
}

async fn confirm_all(
    connection: &mut Connection,
    ledger: &SharedLedger,
    (position, rows): (Lsn, Rows),
) -> Result<(), Stop> {
    let slot = ledger.lock().subscribers.stored.as_ref().expect("it has subscribed").slot;
    ledger.lock().subscribers.store(Copy { slot, position, rows });
    let advance = format!(
        "select pg_replication_slot_advance(slot_name, '{position}') from pg_replication_slots
        where confirmed_flush_lsn < '{position}'"
    );
    match connection.query(&advance).await {
        Err(error) if [state::UNDEFINED_OBJECT, state::OBJECT_IN_USE].contains(&error.code) => {
            Err(Error::new(state::IO_ERROR, error.message.clone()).into())
        }
        advanced => Ok(advanced.map(|_| ())?),
    }
}

/// The packs of changes in a group's logs. `None` while they cannot be read.
fn count_changes(reader: &Reader) -> Option<usize> {
    let scan = |span| reader.scan(&span, Direction::Ascending, usize::MAX, reader.clock()).ok();
    let mut packs = 0;
    for (_, log) in scan(ChangeLog::all_keys())? {
        let rows = ChangeLog::decode(log).expect("memory does not fail").rows();
        if reader.shards().ok()?.has(&rows) {
            packs += scan(rows)?.iter().filter(|(key, _)| ChangeLog::weight(key) > 0).count();
        }
    }
    Some(packs)
}

fn check_deleted(group: GroupId, packs: Option<usize>) -> Result<(), Error> {
    match packs {
        Some(0) => Ok(()),
        _ => Err(Error::new(state::IO_ERROR, format!("{group} keeps {packs:?} confirmed packs"))),
    }
}

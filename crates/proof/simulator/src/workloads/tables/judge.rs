//! The judge of tables: at the end of a run, all members have the same rows, an index agrees with
//! its rows, and what clients saw was serializable.
//!
//! Not here: what clients check while they run (`accounts`), the rules of serializability
//! (`checkers`).

use crate::cluster::network::Slot;
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::workloads::tables::accounts::{ACCOUNTS, PAIRS};
use crate::workloads::tables::effects::{self, EFFECTS, Effects};
use crate::workloads::tables::groups::TableGroups;
use crate::workloads::tables::lists::{
    ELEMENTS, INDEX, SHARED_LISTS, WHOLE_LISTS, lists_of, numbers,
};
use crate::workloads::tables::sums::{ADDED_ROWS, Added, HOT_ROWS, SUMS};
use checkers::serializability::{self, Element, Isolation, List, Operation, Outcome, Transaction};
use clocks::GroupId;
use sql_rows::{Direction, Place, ReadError, Reader, Row, Span, Timestamp};
use sql_transactions::Route;
use std::collections::BTreeMap;

/// What clients were told of tables.
#[derive(Default)]
pub(crate) struct TableJudge {
    /// Transactions on lists. Invariant: each is here before it can take effect.
    pub(crate) history: Vec<Transaction>,
    /// What was added to each storage of sums.
    pub(crate) added: BTreeMap<u32, Added>,
    pub(crate) effects: Effects,
    /// How many transactions on lists there were when they were checked last.
    checked: usize,
}

/// So many new transactions are worth a check. A run that breaks something ends soon after it.
const CHECKED_AFTER: usize = 400;

impl TableJudge {
    /// Checks the history so far, once in a while.
    pub(crate) fn check_regularly(&mut self) -> Result<(), Violation> {
        if self.history.len() < self.checked + CHECKED_AFTER {
            return Ok(());
        }
        self.check()
    }

    fn check(&mut self) -> Result<(), Violation> {
        self.checked = self.history.len();
        match serializability::check(&self.history) {
            Ok(_) => Ok(()),
            Err(cycle) => violation("transactions are serializable", cycle.to_string()),
        }
    }
}

/// Earlier commits whose snapshots are compared, too.
const AGES: [u64; 4] = [0, 1, 10, 100];

/// All rows of a storage, in all groups. `None` if a horizon has passed the timestamp.
fn rows_of(groups: &TableGroups, storage: u32, at: Timestamp) -> Option<Vec<Row>> {
    let mut rows = Vec::new();
    for (piece, route) in groups.routes().cut(&Span::prefix(&storage.to_be_bytes())) {
        let (Route::In(group) | Route::MovingTo(group)) = route;
        let reader = groups.reader(group).expect("the first group knows all others");
        // A group whose last commit was earlier has the same rows since.
        let at = at.min(reader.clock());
        match reader.scan(&piece, Direction::Ascending, usize::MAX, at) {
            Ok(found) => rows.extend(found),
            Err(ReadError::TooOld) => return None,
            Err(error) => panic!("everything is settled, and memory does not fail: {error:?}"),
        }
    }
    Some(rows)
}

/// Whether no transaction over several groups, and no move of rows, is left unfinished.
pub(crate) fn tables_are_settled(world: &World) -> bool {
    let is_settled = |slot: Slot| {
        let state = world.state(slot)?;
        let is_settled =
            |groups: TableGroups| groups.are_settled() && effects::are_delivered(&groups);
        Some(TableGroups::open(&state).is_none_or(is_settled))
    };
    world.occupied().into_iter().all(|slot| is_settled(slot) == Some(true))
}

/// Judges the tables; all members have applied the same.
pub(crate) fn check_final(world: &mut World) -> Result<(), Violation> {
    let slots = world.occupied();
    let Some(groups) = tables(world, slots[0]) else { return Ok(()) };
    let checked = compare_rows(world, &slots);
    world.check(checked);
    let checked = check_places(&groups)
        .and_then(|()| check_index(&groups))
        .and_then(|()| check_counts(&groups));
    world.check(checked);
    check_sums(&groups, &world.judges.of::<TableJudge>().added)?;
    let state = world.state(slots[0]).expect("all are up");
    let rows = rows_of(&groups, EFFECTS, groups.clock()).expect("the present is kept");
    let effects = &world.judges.of::<TableJudge>().effects;
    effects.check(&state, &rows, &mut world.marks)?;
    check_history(world, &groups)
}

fn tables(world: &World, slot: Slot) -> Option<TableGroups> {
    TableGroups::open(&world.state(slot).expect("all are up"))
}

/// Compares the members' rows, now and at some earlier commits.
fn compare_rows(world: &World, slots: &[Slot]) -> Result<(), Violation> {
    let everything = |slot: &Slot| {
        let groups = tables(world, *slot).expect("all members know the same groups");
        let clocks: Vec<_> =
            groups.readers().iter().map(|(group, reader)| (*group, reader.clock())).collect();
        let at = AGES.map(|age| Timestamp(groups.clock().0.saturating_sub(age)));
        let storages =
            [SHARED_LISTS, WHOLE_LISTS, ELEMENTS, INDEX, ACCOUNTS, PAIRS, HOT_ROWS, ADDED_ROWS];
        (clocks, at.map(|at| storages.map(|storage| rows_of(&groups, storage, at))))
    };
    let expected = everything(&slots[0]);
    for slot in &slots[1..] {
        let found = everything(slot);
        if found != expected {
            let [one, other] = [slots[0], *slot].map(|slot| slot + 1);
            let clocks = (expected.0, found.0);
            let detail = format!("nodes {one} and {other} differ, with clocks {clocks:?}");
            return violation("every member has the same rows", detail);
        }
    }
    Ok(())
}

/// Adds a last transaction that reads all lists, and checks them all.
fn check_history(world: &mut World, groups: &TableGroups) -> Result<(), Violation> {
    let mut lists = current_lists(groups);
    let history = &mut world.judges.of::<TableJudge>().history;
    for operation in history.iter().flat_map(|transaction| &transaction.operations) {
        let (Operation::Read { list, .. } | Operation::Append { list, .. }) = operation;
        lists.entry(*list).or_default();
    }
    let read = |(list, elements)| Operation::Read { list, elements };
    let now = world.heap.now().0;
    history.push(Transaction {
        client: u64::MAX,
        isolation: Isolation::Serializable,
        begin: now,
        operations: lists.into_iter().map(read).collect(),
        outcome: Outcome::Committed(now),
    });
    world.judges.of::<TableJudge>().check()
}

fn current_lists(groups: &TableGroups) -> BTreeMap<List, Vec<Element>> {
    let current = |storage| rows_of(groups, storage, groups.clock()).expect("the present is kept");
    lists_of([SHARED_LISTS, WHOLE_LISTS, ELEMENTS].map(current).concat())
}

/// Each row is in one group, and no other one takes transactions on it.
fn check_places(groups: &TableGroups) -> Result<(), Violation> {
    let first = groups.routes().groups()[0];
    for storage in [WHOLE_LISTS, ELEMENTS, INDEX, ACCOUNTS, PAIRS, HOT_ROWS, ADDED_ROWS] {
        for (piece, route) in groups.routes().cut(&Span::prefix(&storage.to_be_bytes())) {
            for (group, reader) in groups.readers() {
                let table = reader.shards().expect("memory does not fail");
                let takes = |(_, place): &(Span, Option<Place>)| match place {
                    None => *group == first,
                    Some(place) => matches!(place, Place::Here { .. }),
                };
                let pieces = table.pieces(&piece);
                let is_right =
                    pieces.iter().all(|piece| takes(piece) == (route == Route::In(*group)));
                if !is_right {
                    let detail = format!("{piece:?} is {route:?}, and {group} has {pieces:?}");
                    return violation("each row is in one group", detail);
                }
            }
        }
    }
    Ok(())
}

/// Every element has an entry in the index, and every entry an element.
fn check_index(groups: &TableGroups) -> Result<(), Violation> {
    let index = rows_of(groups, INDEX, groups.clock()).expect("the present is kept");
    let entry = |(key, list): &Row| (numbers(&key[4..])[0], numbers(list)[0]);
    let index: BTreeMap<Element, List> = index.iter().map(entry).collect();
    let lists = current_lists(groups);
    let elements = lists.iter().flat_map(|(list, all)| all.iter().map(|one| (*one, *list)));
    let elements: BTreeMap<Element, List> = elements.collect();
    if index == elements {
        return Ok(());
    }
    let odd = index.iter().find(|(one, list)| elements.get(one) != Some(list));
    let missing = elements.iter().find(|(one, list)| index.get(one) != Some(list));
    violation("an index agrees with its rows", format!("too much: {odd:?}, missing: {missing:?}"))
}

/// What was acknowledged was added, and nothing was added twice.
fn check_sums(groups: &TableGroups, added: &BTreeMap<u32, Added>) -> Result<(), Violation> {
    for storage in SUMS {
        let Added { acknowledged, unknown } = added.get(&storage).copied().unwrap_or_default();
        let rows = rows_of(groups, storage, groups.clock()).expect("the present is kept");
        let sum: u64 = rows.iter().map(|(_, value)| numbers(value)[0]).sum();
        if !(acknowledged..=acknowledged + unknown).contains(&sum) {
            let told = format!("{acknowledged} were acknowledged, {unknown} are unknown");
            let detail = format!("storage {storage} has {sum}, and {told}");
            return violation("what is added is there once", detail);
        }
    }
    Ok(())
}

fn check_counts(groups: &TableGroups) -> Result<(), Violation> {
    for storage in [WHOLE_LISTS, ELEMENTS, INDEX, HOT_ROWS, ADDED_ROWS] {
        let rows = rows_of(groups, storage, groups.clock()).expect("the present is kept");
        let count = |(_, reader): &(GroupId, Reader)| reader.count(storage);
        let counts = groups.readers().iter().map(count);
        let counted: u64 = counts.map(|count| count.expect("memory does not fail").rows).sum();
        if counted != rows.len() as u64 {
            let detail = format!("storage {storage} has {} rows, not {counted}", rows.len());
            return violation("rows are counted", detail);
        }
    }
    Ok(())
}

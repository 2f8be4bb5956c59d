//! Builds a stream with its consumer groups from the payload of RESTORE.

use crate::data_types::streams::groups::{
    Group, Pending, consumer_or_new, create_group, now_ms, put_consumer, put_group, put_pending,
};
use crate::data_types::streams::{Id, Marks, create, entry_name, entry_record, put_marks};
use crate::failure::Result;
use crate::state::State;
use crate::value::{Structure, Value};
use bytes::Bytes;
use rdb::Item;
use std::iter::Peekable;

type Items = Peekable<std::vec::IntoIter<Item>>;

/// Stores the items of a stream under a key that does not exist.
pub(crate) fn put(state: &mut State<'_>, key: &Bytes, items: Vec<Item>) -> Result<()> {
    let (mut stream, mut items) = (create(state)?, items.into_iter().peekable());
    while let Some(item) = items.next() {
        match item {
            Item::Entry { id, pairs } => {
                let pairs: Vec<Bytes> = pairs.into_iter().map(Bytes::from).collect();
                let name = entry_name(state, &stream, own(id));
                state.records.put_new(name, entry_record(&pairs));
                stream.length += 1;
            }
            Item::Marks(rdb::StreamMarks { last, deleted, added, .. }) => {
                put_marks(state, &stream, Marks { last: own(last), deleted: own(deleted), added });
            }
            Item::Group { name, last, read } => {
                let group = create_group(state, &stream, &name.into(), (own(last), read))?;
                put_consumers(state, &stream, group, &mut items)?;
            }
            _ => assert!(matches!(item, Item::Omitted(_)), "consumers follow their group"),
        }
    }
    state.put(key, Value::Structure(stream), None)
}

fn put_consumers(
    state: &mut State<'_>,
    stream: &Structure,
    mut group: Group,
    items: &mut Items,
) -> Result<()> {
    while let Some(Item::Consumer { name, seen_ms, active_ms }) =
        items.next_if(|item| matches!(item, Item::Consumer { .. }))
    {
        let (mut consumer, _) = consumer_or_new(state, &group, &name.into())?;
        consumer.seen_ms = moment(state, seen_ms);
        consumer.active_ms = active_ms.map(|date_ms| moment(state, date_ms));
        while let Some(Item::Pending { id, delivered_ms, deliveries }) =
            items.next_if(|item| matches!(item, Item::Pending { .. }))
        {
            let (delivered_ms, owner) = (moment(state, delivered_ms), consumer.name.clone());
            let entry = Pending { id: own(id), delivered_ms, deliveries, consumer: owner };
            put_pending(state, &mut group, &mut consumer, &entry)?;
        }
        put_consumer(state, &group, &consumer);
    }
    put_group(state, stream, &group);
    Ok(())
}

fn own(id: rdb::Id) -> Id {
    Id(id.ms, id.sequence)
}

/// A date that has passed, in the group's time.
fn moment(state: &State<'_>, date_ms: i64) -> i64 {
    let since = state.wall_ms.saturating_sub(date_ms.max(0).cast_unsigned());
    now_ms(state).saturating_sub_unsigned(since)
}

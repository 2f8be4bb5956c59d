//! The keys of one slot, for CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. Keys are stored in the
//! order of their slots, so those of other slots are not read.

use super::SlotCall;
use crate::answer::Answer;
use crate::arguments::positive;
use crate::failure::Result;
use crate::keys::key_and_record;
use crate::state::State;
use crate::value::key_place;
use bytes::Bytes;
use structures::frame;

/// The name of both calls. No command has it.
pub(super) const NAME: &[u8] = b"keysinslot";

impl SlotCall {
    /// A call for [`super::read`] that lists up to `most` keys of a slot. Without, it counts them.
    #[must_use]
    pub fn keys_in_slot(slot: u16, most: Option<Bytes>) -> SlotCall {
        SlotCall::new(Some(slot), [Bytes::from_static(NAME)].into_iter().chain(most).collect())
    }
}

pub(super) fn read(state: &State<'_>, slot: u16, most: Option<&Bytes>) -> Result<Answer> {
    let start_of = |slot: u64| key_place(state.database.number, slot << u32::BITS);
    let (from, to) = (start_of(slot.into()), start_of(u64::from(slot) + 1));
    let keys = state.records.scan(&from, &to).map(|pair| -> Result<_> {
        let (_, key, record) = key_and_record(state, pair?)?;
        Ok((!state.is_over(&record)).then_some(Answer::Text(key)))
    });
    let keys = keys.filter_map(Result::transpose);
    frame::traversal(|| match most {
        Some(most) => keys.take(positive(most)? as usize).collect::<Result<_>>().map(Answer::List),
        None => keys.map(|key| key.map(|_| 1_usize)).sum::<Result<_>>().map(Answer::count),
    })
}

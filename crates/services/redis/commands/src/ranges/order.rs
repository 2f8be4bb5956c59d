//! Order: what members send to the leader of a group with ranges. It is never logged.

use super::record::{Attempt, Copied, Handover};
use super::{SLOTS, slots_of};
use crate::program::{Call, Program, Watched};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use structures::Change;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Each call gets its answer, or [`crate::Answer::Moved`].
    Run(SlotProgram),
    /// Steps for these ranges. Each gets a [`super::Stepped`].
    Steps(Vec<(u8, Step)>),
    /// Scripts of another group, from [`super::missing_scripts`].
    Scripts(Vec<Bytes>),
    /// Settings of another group, from [`super::missing_settings`].
    Settings(Bytes),
}

/// A call, and the slot of its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotCall {
    /// `None`: it uses no key, and any group can run it.
    pub slot: Option<u16>,
    pub call: Call,
}

impl AsRef<Call> for SlotCall {
    fn as_ref(&self) -> &Call {
        &self.call
    }
}

impl SlotCall {
    #[must_use]
    pub fn new(slot: Option<u16>, arguments: Vec<Bytes>) -> SlotCall {
        SlotCall { slot, call: Call { database: 0, arguments } }
    }

    /// A command on a whole database, such as DBSIZE, for one range.
    #[must_use]
    pub fn in_range(range: u8, arguments: Vec<Bytes>) -> SlotCall {
        SlotCall::new(Some(*slots_of(range).start()), arguments)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotProgram {
    /// See [`Program::wall_ms`].
    pub wall_ms: u64,
    /// Nothing is done if one of these keys has changed. They have the slot of all calls.
    pub watched: Vec<Watched>,
    /// Nor if their range has moved, see [`super::Stamp::since`].
    pub watched_since: u64,
    pub calls: Vec<SlotCall>,
}

/// A change of what a group has of a range. One that does not fit is refused, and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Only answers.
    Look,
    /// The source begins another attempt at this move.
    Leave { number: u64, to: GroupId },
    /// The target begins an empty copy, in place of one from an earlier attempt.
    Expect { attempt: Attempt },
    /// The target takes records of the source, if this part is the next one.
    Part { attempt: Attempt, part: u64, changes: Vec<Change> },
    /// The source stops serving.
    Fence { attempt: Attempt, copied: Copied },
    /// The target begins to serve, if it has exactly so many parts.
    Own { attempt: Attempt, parts: u64, handover: Handover },
    /// Deletes a copy that is older than this move or repair.
    Drop { number: u64, to: GroupId },
    /// Begins a repair: fences a complete copy, deletes another one, and ends all earlier moves.
    Seal { number: u64 },
    /// Ends a repair: serves the sealed copy, or an empty one if there is none.
    Reopen { number: u64 },
}

const RUN: u8 = 1;
const STEPS: u8 = 2;
const SCRIPTS: u8 = 3;
const SETTINGS: u8 = 4;
/// In place of a slot.
const NO_SLOT: u32 = u32::MAX;

impl Order {
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Order::Run(SlotProgram { wall_ms, watched, watched_since, calls }) => {
                out.put_u8(RUN);
                out.put_u64(watched_since);
                put_count(&mut out, calls.len());
                calls.iter().for_each(|call| out.put_u32(call.slot.map_or(NO_SLOT, u32::from)));
                let calls: Vec<Call> = calls.into_iter().map(|call| call.call).collect();
                out.put_slice(&Program::encode(wall_ms, &watched, &calls));
            }
            Order::Steps(steps) => {
                out.put_u8(STEPS);
                put_count(&mut out, steps.len());
                for (range, step) in steps {
                    out.put_u8(range);
                    step.encode(&mut out);
                }
            }
            Order::Settings(record) => {
                out.put_u8(SETTINGS);
                put_bytes(&mut out, &record);
            }
            Order::Scripts(scripts) => {
                out.put_u8(SCRIPTS);
                put_count(&mut out, scripts.len());
                scripts.iter().for_each(|script| put_bytes(&mut out, script));
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Order, DecodeError> {
        let input = &mut bytes;
        let order = match get_u8(input)? {
            RUN => return decode_program(bytes).map(Order::Run),
            STEPS => Order::Steps(list(input, |input| Ok((get_u8(input)?, Step::decode(input)?)))?),
            SCRIPTS => Order::Scripts(list(input, get_bytes)?),
            SETTINGS => Order::Settings(get_bytes(input)?),
            _ => return Err(DecodeError("its version is unknown")),
        };
        if bytes.is_empty() { Ok(order) } else { Err(DecodeError("bytes follow its end")) }
    }

    /// How many answers it gets.
    pub(crate) fn answers(&self) -> usize {
        match self {
            Order::Run(program) => program.calls.len(),
            Order::Steps(steps) => steps.len(),
            Order::Scripts(scripts) => scripts.len(),
            Order::Settings(_) => 1,
        }
    }
}

fn list<T>(
    input: &mut Bytes,
    one: impl Fn(&mut Bytes) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..get_u32(input)?).map(|_| one(input)).collect()
}

fn decode_program(mut input: Bytes) -> Result<SlotProgram, DecodeError> {
    let watched_since = get_u64(&mut input)?;
    let slots = list(&mut input, |input| match get_u32(input)? {
        NO_SLOT => Ok(None),
        slot if slot < u32::from(SLOTS) => Ok(Some(slot as u16)),
        _ => Err(DecodeError("a slot is unknown")),
    })?;
    let Program { wall_ms, watched, calls } = Program::decode(input)?;
    if slots.len() != calls.len() {
        return Err(DecodeError("a call has no slot"));
    }
    let calls = slots.into_iter().zip(calls).map(|(slot, call)| SlotCall { slot, call });
    Ok(SlotProgram { wall_ms, watched, watched_since, calls: calls.collect() })
}

impl Step {
    fn encode(&self, out: &mut BytesMut) {
        match self {
            Step::Look => out.put_u8(0),
            Step::Leave { number, to } | Step::Drop { number, to } => {
                out.put_u8(if matches!(self, Step::Leave { .. }) { 1 } else { 6 });
                out.put_u64(*number);
                out.put_u32(to.0);
            }
            Step::Expect { attempt } => {
                out.put_u8(2);
                attempt.encode(out);
            }
            Step::Part { attempt, part, changes } => {
                out.put_u8(3);
                attempt.encode(out);
                out.put_u64(*part);
                put_count(out, changes.len());
                for (name, value) in changes {
                    put_bytes(out, name);
                    out.put_u8(value.is_some().into());
                    value.iter().for_each(|value| put_bytes(out, value));
                }
            }
            Step::Fence { attempt, copied } => {
                out.put_u8(4);
                attempt.encode(out);
                copied.encode(out);
            }
            Step::Own { attempt, parts, handover } => {
                out.put_u8(5);
                attempt.encode(out);
                out.put_u64(*parts);
                handover.encode(out);
            }
            Step::Seal { number } | Step::Reopen { number } => {
                out.put_u8(if matches!(self, Step::Seal { .. }) { 7 } else { 8 });
                out.put_u64(*number);
            }
        }
    }

    fn decode(input: &mut Bytes) -> Result<Step, DecodeError> {
        let change = |input: &mut Bytes| {
            let (name, has_value) = (get_bytes(input)?, get_flags(input, 1)? == 1);
            Ok((name, has_value.then(|| get_bytes(input)).transpose()?))
        };
        Ok(match get_u8(input)? {
            0 => Step::Look,
            1 => Step::Leave { number: get_u64(input)?, to: GroupId(get_u32(input)?) },
            2 => Step::Expect { attempt: Attempt::decode(input)? },
            3 => {
                let (attempt, part) = (Attempt::decode(input)?, get_u64(input)?);
                Step::Part { attempt, part, changes: list(input, change)? }
            }
            4 => Step::Fence { attempt: Attempt::decode(input)?, copied: Copied::decode(input)? },
            5 => {
                let (attempt, parts) = (Attempt::decode(input)?, get_u64(input)?);
                Step::Own { attempt, parts, handover: Handover::decode(input)? }
            }
            6 => Step::Drop { number: get_u64(input)?, to: GroupId(get_u32(input)?) },
            7 => Step::Seal { number: get_u64(input)? },
            8 => Step::Reopen { number: get_u64(input)? },
            _ => return Err(DecodeError("a step of a move is unknown")),
        })
    }
}

//! The changes of the map of slots. One that comes too late changes nothing, and its sender finds
//! that out from the map.

use super::{RANGES, RangeMove, RangeWork, SLOTS_KIND, SlotMap, get_group, put, put_duties, read};
use crate::command::ClusterError;
use crate::group_table;
use crate::member_table::MembershipRefusal;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{Batch, DecodeError, Stop};

pub(crate) const SLOT_COMMAND: u8 = 60;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotCommand {
    /// Says where each range is to be, if the last plan had `replaces` shares. With 0, it creates
    /// the map.
    Plan { replaces: u32, shares: u32, wanted: Box<[GroupId; RANGES]> },
    /// The ranges from `first` to `last` are to be in this group, until the next plan.
    Want { first: u8, last: u8, to: GroupId },
    /// Begins to move a range to where it is wanted.
    Begin { range: u8 },
    /// The target of the move owns the range.
    Switch { range: u8, number: u64 },
    /// The source of the move has deleted its copy.
    End { range: u8, number: u64 },
    /// Begins to repair these ranges, under a higher number than `above`.
    Doubt { ranges: Vec<u8>, above: u64 },
    /// Ends a repair.
    Settle { number: u64, ranges: Vec<Settled> },
    /// An operator knows which ranges were lost.
    Acknowledge,
}

/// What a repair has made of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settled {
    pub range: u8,
    pub owner: GroupId,
    /// There was no copy.
    pub is_new: bool,
}

impl SlotCommand {
    pub(crate) fn run(&self, batch: &mut Batch) -> Result<(), Stop> {
        let groups = group_table::read(&batch.overlay, batch.layout)?;
        let has_slots = |id: &GroupId| groups.get(id).is_some_and(|one| one.kind == SLOTS_KIND);
        if !self.groups().iter().all(has_slots) {
            return Err(ClusterError::Membership(MembershipRefusal::GroupNotFound).into());
        }
        let map = match (read(&batch.overlay, batch.layout)?, self) {
            (None, SlotCommand::Plan { replaces: 0, shares, wanted }) => {
                SlotMap::new(&wanted[..], *shares)
            }
            (None, _) => return Ok(()),
            (Some(mut map), _) => {
                self.change(&mut map);
                map
            }
        };
        put_duties(batch, &map)?;
        put(batch, &map);
        Ok(())
    }

    /// The groups that it names.
    fn groups(&self) -> Vec<GroupId> {
        match self {
            SlotCommand::Plan { wanted, .. } => wanted.to_vec(),
            SlotCommand::Want { to, .. } => vec![*to],
            SlotCommand::Settle { ranges, .. } => ranges.iter().map(|one| one.owner).collect(),
            _ => Vec::new(),
        }
    }

    fn change(&self, map: &mut SlotMap) {
        match self {
            SlotCommand::Plan { replaces, .. } if *replaces != map.shares => {}
            SlotCommand::Plan { shares, wanted, .. } => {
                map.shares = *shares;
                map.places.iter_mut().zip(&wanted[..]).for_each(|(place, to)| place.wanted = *to);
            }
            SlotCommand::Want { first, last, to } => {
                (*first..=*last).for_each(|range| map.places[usize::from(range)].wanted = *to);
            }
            SlotCommand::Begin { range } => {
                let place = &mut map.places[usize::from(*range)];
                if place.work.is_none() && place.owner != place.wanted {
                    map.last_number = map.last_number.saturating_add(1);
                    let (number, from, to) = (map.last_number, place.owner, place.wanted);
                    place.work = Some(RangeWork::Move(RangeMove { number, from, to }));
                }
            }
            SlotCommand::Switch { range, number } | SlotCommand::End { range, number } => {
                let place = &mut map.places[usize::from(*range)];
                if let Some(moving) = place.moving().filter(|moving| moving.number == *number) {
                    (place.owner, place.since) = (moving.to, *number);
                    place.work = place.work.filter(|_| matches!(self, SlotCommand::Switch { .. }));
                }
            }
            SlotCommand::Doubt { ranges, above } => map.doubt(ranges.iter().copied(), *above),
            SlotCommand::Settle { number, ranges } => {
                for Settled { range, owner, is_new } in ranges {
                    let place = &mut map.places[usize::from(*range)];
                    if place.repair() == Some(*number) {
                        place.is_lost |= *is_new && place.since > 0;
                        (place.owner, place.since, place.work) = (*owner, *number, None);
                    }
                }
            }
            SlotCommand::Acknowledge => {
                map.places.iter_mut().for_each(|place| place.is_lost = false);
            }
        }
    }

    /// At least the bytes of its lists.
    pub(crate) fn weight(&self) -> usize {
        6 * RANGES
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(SLOT_COMMAND);
        match self {
            SlotCommand::Plan { replaces, shares, wanted } => {
                out.put_u8(1);
                out.put_u32(*replaces);
                out.put_u32(*shares);
                wanted.iter().for_each(|group| out.put_u32(group.0));
            }
            SlotCommand::Want { first, last, to } => {
                out.put_slice(&[2, *first, *last]);
                out.put_u32(to.0);
            }
            SlotCommand::Begin { range } => out.put_slice(&[3, *range]),
            SlotCommand::Switch { range, number } => {
                out.put_slice(&[4, *range]);
                out.put_u64(*number);
            }
            SlotCommand::End { range, number } => {
                out.put_slice(&[5, *range]);
                out.put_u64(*number);
            }
            SlotCommand::Doubt { ranges, above } => {
                out.put_u8(6);
                put_bytes(out, ranges);
                out.put_u64(*above);
            }
            SlotCommand::Settle { number, ranges } => {
                out.put_u8(7);
                out.put_u64(*number);
                put_count(out, ranges.len());
                for Settled { range, owner, is_new } in ranges {
                    out.put_u8(*range);
                    out.put_u32(owner.0);
                    out.put_u8((*is_new).into());
                }
            }
            SlotCommand::Acknowledge => out.put_u8(8),
        }
    }

    /// Reads a command after [`SLOT_COMMAND`].
    pub(crate) fn decode(input: &mut Bytes) -> Result<SlotCommand, DecodeError> {
        Ok(match get_u8(input)? {
            1 => {
                let (replaces, shares) = (get_u32(input)?, get_u32(input)?);
                let mut wanted = Box::new([GroupId(0); RANGES]);
                for group in wanted.iter_mut() {
                    *group = get_group(input)?;
                }
                SlotCommand::Plan { replaces, shares, wanted }
            }
            2 => {
                let (first, last) = (get_u8(input)?, get_u8(input)?);
                SlotCommand::Want { first, last, to: get_group(input)? }
            }
            3 => SlotCommand::Begin { range: get_u8(input)? },
            4 => SlotCommand::Switch { range: get_u8(input)?, number: get_u64(input)? },
            5 => SlotCommand::End { range: get_u8(input)?, number: get_u64(input)? },
            6 => SlotCommand::Doubt { ranges: get_bytes(input)?.to_vec(), above: get_u64(input)? },
            7 => {
                let (number, count) = (get_u64(input)?, get_u32(input)?);
                let ranges = (0..count).map(|_| {
                    let (range, owner) = (get_u8(input)?, get_group(input)?);
                    Ok(Settled { range, owner, is_new: get_flags(input, 1)? == 1 })
                });
                SlotCommand::Settle { number, ranges: ranges.collect::<Result<_, DecodeError>>()? }
            }
            8 => SlotCommand::Acknowledge,
            _ => return Err(DecodeError("its change of the map of slots is unknown")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: GroupId = GroupId(16);
    const OTHER: GroupId = GroupId(17);

    /// Each command and each map also passes through its encoding.
    fn run(map: &mut SlotMap, command: SlotCommand) {
        let mut out = BytesMut::new();
        command.encode(&mut out);
        let mut input = out.freeze().slice(1..);
        assert_eq!(SlotCommand::decode(&mut input).as_ref(), Ok(&command));
        assert!(input.is_empty());
        command.change(map);
        assert_eq!(SlotMap::decode(map.encode()).as_ref(), Ok(&*map));
    }

    fn settle(map: &mut SlotMap, number: u64, owner: GroupId, is_new: bool) {
        let ranges = (0..=u8::MAX).map(|range| Settled { range, owner, is_new }).collect();
        run(map, SlotCommand::Settle { number, ranges });
    }

    fn opened() -> SlotMap {
        let mut map = SlotMap::new(&[ONE; RANGES], 1);
        settle(&mut map, 1, ONE, true);
        assert!(map.places().all(|(_, place)| place.is_at_rest() && !place.is_lost));
        map
    }

    #[test]
    fn only_the_current_move_switches_a_range() {
        let mut map = opened();
        run(&mut map, SlotCommand::Want { first: 7, last: 8, to: OTHER });
        run(&mut map, SlotCommand::Begin { range: 7 });
        run(&mut map, SlotCommand::Begin { range: 7 });
        run(&mut map, SlotCommand::Begin { range: 9 });
        assert_eq!(map.place(7).moving(), Some(RangeMove { number: 2, from: ONE, to: OTHER }));
        assert!(map.place(9).is_at_rest());
        run(&mut map, SlotCommand::Switch { range: 7, number: 1 });
        assert_eq!(map.place(7).owner, ONE);
        run(&mut map, SlotCommand::Switch { range: 7, number: 2 });
        assert_eq!((map.place(7).owner, map.place(7).is_at_rest()), (OTHER, false));
        run(&mut map, SlotCommand::End { range: 7, number: 2 });
        assert_eq!((map.place(7).since, map.place(7).is_at_rest()), (2, true));
    }

    #[test]
    fn a_repair_ends_a_move_and_names_what_is_lost() {
        let mut map = opened();
        run(&mut map, SlotCommand::Want { first: 7, last: 7, to: OTHER });
        run(&mut map, SlotCommand::Begin { range: 7 });
        run(&mut map, SlotCommand::Doubt { ranges: vec![7], above: 40 });
        run(&mut map, SlotCommand::Switch { range: 7, number: 2 });
        assert_eq!((map.place(7).owner, map.place(7).repair()), (ONE, Some(41)));
        settle(&mut map, 41, OTHER, true);
        let lost = |map: &SlotMap| map.places().filter(|(_, place)| place.is_lost).count();
        assert_eq!((map.place(7).owner, map.place(8).owner, lost(&map)), (OTHER, ONE, 1));
        run(&mut map, SlotCommand::Acknowledge);
        assert_eq!(lost(&map), 0);
    }

    #[test]
    fn a_plan_replaces_only_the_one_that_it_knows() {
        let mut map = opened();
        for (replaces, wanted) in [(0, ONE), (1, OTHER)] {
            let all = Box::new([OTHER; RANGES]);
            run(&mut map, SlotCommand::Plan { replaces, shares: 2, wanted: all });
            assert_eq!((map.place(0).owner, map.place(0).wanted), (ONE, wanted));
        }
    }
}

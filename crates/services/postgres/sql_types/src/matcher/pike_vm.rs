//! Pike VM: runs all threads of an NFA in step, each with the positions of its groups (Cox, 2009,
//! "Regular Expression Matching: the Virtual Machine Approach").
//!
//! The library has one too, but nothing can interrupt it. This one charges for its steps.
//!
//! Invariant: threads are in the order of their priority, and a state has one thread at most.

use std::ops::Range;

use regex_automata::nfa::thompson::{NFA, State};
use regex_automata::util::primitives::StateID;

use super::{Length, too_complex};
use crate::work::{Meter, Result};

/// States that are visited for one unit of work, and positions that are copied for one such visit.
const STEPS_PER_UNIT: usize = 32;
pub(super) const SLOTS_PER_STEP: usize = 16;
/// Positions that the threads at one byte may have together.
const SLOTS_MAX: usize = 4 << 20;

/// Where a group begins or ends.
type Slot = Option<u32>;

/// Which match a search returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// The leftmost one, as a backtracking engine would find it.
    Leftmost,
    /// That one among those that begin at the start.
    First,
    /// Of those that begin at the start.
    Of(Length),
}

#[derive(Default)]
struct Threads {
    states: Vec<StateID>,
    /// The same number for each thread.
    slots: Vec<Slot>,
}

enum Frame {
    Visit(StateID),
    Restore(usize, Slot),
}

struct Search<'a> {
    nfa: &'a NFA,
    text: &'a [u8],
    /// For each state, one more than the last position at which it was visited.
    visited: Vec<usize>,
    stack: Vec<Frame>,
    /// Those of the thread at hand.
    slots: Vec<Slot>,
    steps: usize,
}

/// The groups of a match, with the whole match as the first one.
pub(super) fn search(
    nfa: &NFA,
    text: &str,
    start: usize,
    wanted: Wanted,
    meter: Meter<'_>,
) -> Result<Option<Vec<Option<Range<usize>>>>> {
    let width = nfa.group_info().slot_len();
    let (visited, slots) = (vec![0; nfa.states().len()], vec![None; width]);
    let mut search =
        Search { nfa, text: text.as_bytes(), visited, stack: Vec::new(), slots, steps: 0 };
    let (mut threads, mut next) = (Threads::default(), Threads::default());
    let mut best: Option<Vec<Slot>> = None;
    for at in start..=text.len() {
        let may_begin = best.is_none() && (at == start || wanted == Wanted::Leftmost);
        if may_begin && text.is_char_boundary(at) {
            search.slots.fill(None);
            search.add(nfa.start_anchored(), at, &mut threads)?;
        } else if !may_begin && threads.states.is_empty() {
            break;
        }
        for (state, slots) in threads.states.iter().zip(threads.slots.chunks_exact(width)) {
            if let Some(following) = search.following(*state, at) {
                search.slots.copy_from_slice(slots);
                search.add(following, at + 1, &mut next)?;
            } else if matches!(nfa.state(*state), State::Match { .. }) {
                slots.clone_into(best.get_or_insert_default());
                if wanted != Wanted::Of(Length::Longest) {
                    break;
                }
            }
        }
        if best.is_some() && wanted == Wanted::Of(Length::Shortest) {
            break;
        }
        meter(search.steps / STEPS_PER_UNIT)?;
        search.steps %= STEPS_PER_UNIT;
        std::mem::swap(&mut threads, &mut next);
        next.states.clear();
        next.slots.clear();
    }
    let range = |pair: &[Slot; 2]| Some(pair[0]? as usize..pair[1]? as usize);
    Ok(best.map(|slots| slots.as_chunks::<2>().0.iter().map(range).collect()))
}

impl Search<'_> {
    /// The state after the byte at a position, if this one takes it.
    fn following(&self, state: StateID, at: usize) -> Option<StateID> {
        match self.nfa.state(state) {
            State::ByteRange { trans } => trans.matches(self.text, at).then_some(trans.next),
            State::Sparse(transitions) => transitions.matches(self.text, at),
            State::Dense(transitions) => transitions.matches(self.text, at),
            _ => None,
        }
    }

    /// Adds a thread for each state that the thread at hand reaches without a byte.
    fn add(&mut self, first: StateID, at: usize, threads: &mut Threads) -> Result<()> {
        self.stack.push(Frame::Visit(first));
        while let Some(frame) = self.stack.pop() {
            let state = match frame {
                Frame::Visit(state) => state,
                Frame::Restore(slot, position) => {
                    self.slots[slot] = position;
                    continue;
                }
            };
            self.steps += 1;
            if std::mem::replace(&mut self.visited[state.as_usize()], at + 1) == at + 1 {
                continue;
            }
            match self.nfa.state(state) {
                State::Look { look, next } => {
                    let holds = self.nfa.look_matcher().matches(*look, self.text, at);
                    self.stack.extend(holds.then_some(Frame::Visit(*next)));
                }
                State::Union { alternates } => {
                    self.stack.extend(alternates.iter().rev().copied().map(Frame::Visit));
                }
                State::BinaryUnion { alt1, alt2 } => {
                    self.stack.extend([Frame::Visit(*alt2), Frame::Visit(*alt1)]);
                }
                State::Capture { next, slot, .. } => {
                    let position = u32::try_from(at).map_err(|_| too_complex())?;
                    let before = self.slots[slot.as_usize()].replace(position);
                    self.stack
                        .extend([Frame::Restore(slot.as_usize(), before), Frame::Visit(*next)]);
                }
                State::Fail => {}
                _ if threads.slots.len() > SLOTS_MAX => return Err(too_complex().into()),
                _ => {
                    threads.states.push(state);
                    threads.slots.extend_from_slice(&self.slots);
                    self.steps += self.slots.len() / SLOTS_PER_STEP;
                }
            }
        }
        Ok(())
    }
}

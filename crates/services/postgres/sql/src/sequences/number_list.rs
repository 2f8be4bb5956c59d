//! Number list: numbers of a sequence in their order. Those with equal steps take one entry.

use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct NumberList {
    runs: VecDeque<Run>,
    length: usize,
}

/// Has one number at least. Its arithmetic wraps, so any two numbers have a step.
#[derive(Debug)]
struct Run {
    first: i64,
    step: i64,
    count: i64,
}

impl NumberList {
    pub(super) fn len(&self) -> usize {
        self.length
    }

    pub(super) fn push(&mut self, number: i64) {
        self.push_run(Run { first: number, step: 0, count: 1 });
    }

    fn push_run(&mut self, new: Run) {
        self.length += new.count as usize;
        if let Some(last) = self.runs.back_mut().filter(|_| new.count == 1) {
            if last.count == 1 {
                last.step = new.first.wrapping_sub(last.first);
            }
            if last.first.wrapping_add(last.step.wrapping_mul(last.count)) == new.first {
                last.count += 1;
                return;
            }
        }
        self.runs.push_back(new);
    }

    pub(super) fn front(&self) -> Option<i64> {
        self.runs.front().map(|run| run.first)
    }

    pub(super) fn pop_front(&mut self) -> Option<i64> {
        let run = self.runs.front_mut()?;
        let number = run.first;
        (run.first, run.count) = (number.wrapping_add(run.step), run.count - 1);
        if run.count == 0 {
            self.runs.pop_front();
        }
        self.length -= 1;
        Some(number)
    }

    /// Keeps the first so many, and returns the others.
    pub(super) fn split_off(&mut self, kept: usize) -> NumberList {
        let mut later = NumberList::default();
        while self.length > kept {
            let last = self.runs.back_mut().expect("it has numbers");
            let count = last.count.min((self.length - kept) as i64);
            last.count -= count;
            let first = last.first.wrapping_add(last.step.wrapping_mul(last.count));
            later.runs.push_front(Run { first, step: last.step, count });
            if last.count == 0 {
                self.runs.pop_back();
            }
            self.length -= count as usize;
            later.length += count as usize;
        }
        later
    }

    /// Moves the numbers of `later` behind its own.
    pub(super) fn append(&mut self, later: &mut NumberList) {
        later.length = 0;
        later.runs.drain(..).for_each(|run| self.push_run(run));
    }

    /// Moves the numbers of `earlier` before its own.
    pub(super) fn prepend(&mut self, earlier: &mut NumberList) {
        self.length += std::mem::take(&mut earlier.length);
        earlier.runs.drain(..).rev().for_each(|run| self.runs.push_front(run));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_come_in_their_order_and_equal_steps_take_no_memory() {
        let numbers: Vec<i64> =
            (0..900).map(|at| 5 * at).chain([i64::MAX, i64::MIN, 7, 7]).collect();
        let (mut list, mut earlier) = (NumberList::default(), NumberList::default());
        numbers[..300].iter().for_each(|number| earlier.push(*number));
        numbers[300..].iter().for_each(|number| list.push(*number));
        list.prepend(&mut earlier);
        assert_eq!((list.len(), list.runs.len(), earlier.len()), (904, 4, 0));
        assert_eq!(std::iter::from_fn(|| list.pop_front()).collect::<Vec<_>>(), numbers);
    }
}

//! Merges one partition of several runs with a tree of losers (Knuth, volume 3, section 5.4.1).
//!
//! A line costs one comparison for each level of the tree, and most compare only prefixes.

use crate::order;
use crate::run_file::{Run, RunReader};
use std::io;

/// The prefix of a reader at its end.
const ENDED: u128 = u128::MAX;

/// Passes the lines of a partition on in order, each with a count. A line may come several times.
pub(crate) fn merge(
    runs: &[Run],
    partition: u32,
    mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
) -> io::Result<()> {
    if runs.is_empty() {
        return Ok(());
    }
    let readers = runs.iter().map(|run| run.reader(partition)).collect();
    let (prefixes, losers) = (vec![ENDED; runs.len()], vec![0; runs.len()]);
    let mut tree = LoserTree { readers, prefixes, losers };
    (0..runs.len()).try_for_each(|reader| tree.advance(reader))?;
    let mut winner = tree.play(1);
    while tree.prefixes[winner] != ENDED {
        take(tree.readers[winner].line(), tree.readers[winner].count)?;
        tree.advance(winner)?;
        winner = tree.replay(winner);
    }
    Ok(())
}

/// Node `n` has the children `2n` and `2n + 1`. The leaves follow the inner nodes.
struct LoserTree<'a> {
    readers: Vec<RunReader<'a>>,
    /// Of each reader's line.
    prefixes: Vec<u128>,
    /// The reader that lost at each inner node.
    losers: Vec<usize>,
}

impl LoserTree<'_> {
    fn advance(&mut self, reader: usize) -> io::Result<()> {
        self.prefixes[reader] = if self.readers[reader].advance()? {
            order::prefix(self.readers[reader].line(), 0).into()
        } else {
            ENDED
        };
        Ok(())
    }

    #[inline]
    fn beats(&self, a: usize, b: usize) -> bool {
        let (first, second) = (self.prefixes[a], self.prefixes[b]);
        if first != second || first == ENDED {
            return first < second;
        }
        order::compare(self.readers[a].line(), self.readers[b].line()).is_lt()
    }

    /// Plays all matches below a node, and returns their winner.
    fn play(&mut self, node: usize) -> usize {
        if let Some(reader) = node.checked_sub(self.readers.len()) {
            return reader;
        }
        let (a, b) = (self.play(2 * node), self.play(2 * node + 1));
        let (winner, loser) = if self.beats(a, b) { (a, b) } else { (b, a) };
        self.losers[node] = loser;
        winner
    }

    /// Plays the matches of the last winner again, which has a new line.
    fn replay(&mut self, mut winner: usize) -> usize {
        let mut node = (self.readers.len() + winner) / 2;
        while node > 0 {
            let other = self.losers[node];
            let has_lost = self.beats(other, winner);
            (winner, self.losers[node]) = if has_lost { (other, winner) } else { (winner, other) };
            node /= 2;
        }
        winner
    }
}

//! The workloads that only the course has: MapReduce jobs, and keys whose shards move.

use protocol::{NodeId, Operation, Reply, Rng, Value};

use super::lin_kv::LinKv;
use super::{Generator, Workload};

pub(super) const WORKLOADS: &[Workload] = &[
    Workload { name: "word-count", generator: |_| Box::new(WordCount) },
    Workload { name: "sharded-kv", generator: |shape| Box::new(ShardedKv(LinKv::new(shape))) },
];

const WORDS: [&str; 7] = ["ant", "bee", "cat", "dog", "eel", "fox", "gnu"];

/// `count "ant bee" "bee"` gives the list `"ant 1" "bee 2"`.
struct WordCount;

impl Generator for WordCount {
    fn next(&mut self, _: NodeId, random: &mut Rng) -> Operation {
        let documents = random.between(2, 5);
        let document = |_| {
            let words: Vec<_> = (0..random.between(1, 6)).map(|_| random.pick(&WORDS)).collect();
            Value::Text(words.join(" "))
        };
        Operation::Other {
            name: "count".to_owned(),
            arguments: (0..documents).map(document).collect(),
        }
    }
}

/// `lin-kv`, in which `move x 2` now and then gives a key to the first or the second group.
struct ShardedKv(LinKv);

impl Generator for ShardedKv {
    fn next(&mut self, client: NodeId, random: &mut Rng) -> Operation {
        let operation = self.0.next(client, random);
        match operation.key().filter(|_| random.below(5) == 0) {
            Some(key) => {
                let arguments = vec![key.clone(), random.pick(&[1, 2]).into()];
                Operation::Other { name: "move".to_owned(), arguments }
            }
            None => operation,
        }
    }

    fn observe(&mut self, client: NodeId, operation: &Operation, reply: &Reply) {
        self.0.observe(client, operation, reply);
    }

    fn closing(&mut self, client: NodeId) -> Option<Operation> {
        self.0.closing(client)
    }
}

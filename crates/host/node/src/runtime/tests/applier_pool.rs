//! The groups of one kind on several applier threads.

use super::*;

#[test]
fn groups_are_dealt_to_a_pool_of_any_size_and_keep_their_state() {
    let mut plan = Plan::new([24_003]);
    let kind = tasks::GroupKind { code: keyspace::kind().code(), since: 3 };
    // The keyspace is a fourth group of this kind.
    for (start, (setting, threads)) in (1..).zip([(2, 2), (8, 4), (1, 1)]) {
        plan = plan.with(&format!("appliers = {setting}"));
        let service = Service { kinds: vec![keyspace::kind()], ..Service::of_keys(PlainFace) };
        let node = Node::start(&plan.config(0), vec![service]).expect("the node starts");
        let handle = node.handle();
        for group in block_on(tasks::found_groups(handle, kind, 3, TIMEOUT)).expect("founded") {
            let written = block_on(handle.write(group, put("key", ""), TIMEOUT));
            let Ok(Outcome::Put { revision, .. }) = written else { panic!("{written:?}") };
            assert_eq!(revision, start + 1);
        }
        assert_eq!(handle.shared.appliers.of_kind(kind.code).len(), threads);
        node.stop().expect("stops");
    }
}

//! Which calls are traced, and that no call waits for a collector.

use super::*;

fn parent(sampled: bool) -> Option<TraceParent> {
    Some(TraceParent { trace: [1; 16], span: [0xb7; 8], sampled })
}

#[test]
fn callers_decide_about_traces_and_few_of_the_other_calls_are_sampled() {
    let (traces, _ended) = CallTraces::new(10_000, 7, Arc::default());
    let chosen = traces.begin(parent(true)).0.expect("its caller records it");
    assert_eq!(chosen.context.parent.expect("a parent")[0], 0xb7);
    assert!(traces.begin(parent(false)).0.is_none(), "its caller does not");
    let of_many = (0..100_000).filter_map(|_| traces.begin(None).0);
    let ids: std::collections::BTreeSet<_> = of_many.map(|call| call.context.trace).collect();
    assert!((800..1200).contains(&ids.len()), "{} of 100000", ids.len());
    let (never, _ended) = CallTraces::new(0, 7, Arc::default());
    assert!(never.begin(None).0.is_none());
}

#[test]
fn calls_for_which_there_is_no_room_are_counted() {
    let meters = Arc::new(Meters::default());
    let (traces, mut ended) = CallTraces::new(0, 7, Arc::clone(&meters));
    let call = || traces.begin(parent(true)).end(|| CallSummary::new("put"));
    (0..QUEUED_CALLS + 3).for_each(|_| call());
    assert_eq!(meters.traces_not_queued.get(), 3);
    assert!(ended.try_recv().is_ok());
    call();
    assert_eq!(meters.traces_not_queued.get(), 3, "there is room again");
}

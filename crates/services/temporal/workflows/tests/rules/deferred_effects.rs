//! A decision carries out 500 effects of runs on each other, and logs the rest for later ones.

use crate::callers::named;
use crate::dates::payload;
use crate::events_of;
use crate::server::Server;
use proptest::prelude::*;
use temporal_api::command::v1::SignalExternalWorkflowExecutionCommandAttributes;
use temporal_api::command::v1::command::Attributes;

fn signal_to_b(number: usize, bytes: usize) -> Attributes {
    let command = SignalExternalWorkflowExecutionCommandAttributes {
        execution: named("b"),
        signal_name: number.to_string(),
        input: payload(bytes),
        ..Default::default()
    };
    Attributes::SignalExternalWorkflowExecutionCommandAttributes(Box::new(command))
}

fn size() -> impl Strategy<Value = usize> {
    prop_oneof![30 => 0..50_usize, 1 => 0..40_000_usize]
}

fn received(server: &Server) -> Vec<String> {
    let signals = events_of!(server, "b", WorkflowExecutionSignaledEventAttributes);
    signals.into_iter().map(|signal| signal.signal_name).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3))]

    #[test]
    fn many_signals_of_one_task_arrive_once_and_in_order(
        sizes in prop::collection::vec(size(), 501..800),
        leader_changes in any::<[bool; 4]>(),
    ) {
        let mut server = Server::new();
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        server.start("b");
        let signals = sizes.iter().enumerate().map(|(number, bytes)| signal_to_b(number, *bytes));
        prop_assert_eq!(server.complete(&task, signals.collect()).code, 0);
        prop_assert!(received(&server).len() < sizes.len(), "one decision has sent all");
        for changes in leader_changes {
            if changes {
                server.change_leader();
            }
            server.pass(0);
        }
        let expected = Vec::from_iter((0..sizes.len()).map(|number| number.to_string()));
        prop_assert_eq!(received(&server), expected);
        let confirmed = events_of!(server, "a", ExternalWorkflowExecutionSignaledEventAttributes);
        prop_assert_eq!(confirmed.len(), sizes.len());
    }
}

//! The encoding of the consistent core's commands: they survive a round trip, invalid bytes are
//! refused, and version 1 stays readable.

use bytes::Bytes;
use clocks::NodeId;
use cluster::{Command, FaceAddress, Member, MembershipCommand, MembershipRefusal, QuorumView};
use proptest::prelude::*;
use store::{Envelope, Proposable, SessionId};

fn addresses() -> impl Strategy<Value = Vec<String>> {
    prop::collection::vec("[a-z]{0,4}:[0-9]{1,4}", 0..3)
}

fn id() -> impl Strategy<Value = NodeId> {
    any::<u64>().prop_map(NodeId)
}

fn member() -> impl Strategy<Value = Member> {
    (id(), "\\PC{0,5}", addresses(), addresses(), any::<u128>(), any::<u32>()).prop_map(
        |(id, name, peer_addresses, client_urls, directory_id, feature_level)| Member {
            id,
            name,
            peer_addresses,
            client_urls,
            directory_id,
            feature_level,
        },
    )
}

fn change() -> impl Strategy<Value = MembershipCommand> {
    prop_oneof![
        (id(), addresses(), any::<bool>()).prop_map(|(id, peer_addresses, learner)| {
            MembershipCommand::Add { id, peer_addresses, learner }
        }),
        id().prop_map(|id| MembershipCommand::Promote { id }),
        id().prop_map(|id| MembershipCommand::Remove { id }),
        (id(), addresses())
            .prop_map(|(id, peer_addresses)| MembershipCommand::Update { id, peer_addresses }),
        prop::collection::vec(member(), 0..3)
            .prop_map(|founders| MembershipCommand::Found { founders }),
        Just(MembershipCommand::Refuse { refusal: MembershipRefusal::Unhealthy }),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    let faces = ("[a-z]{1,5}", "[a-z]{0,4}:[0-9]{1,4}");
    let faces = prop::collection::btree_map(faces.0, faces.1, 0..3);
    prop_oneof![
        member().prop_map(Command::RegisterMember),
        any::<u32>().prop_map(|level| Command::RaiseFeatureLevel { level }),
        change().prop_map(Command::Membership),
        any::<(u8, u8, u8, [bool; 4])>().prop_map(
            |(index, copies, of, [is_regional, has_conditions, reads_all, writes_all])| {
                let view =
                    (of > 0).then_some(QuorumView { of, is_regional, reads_all, writes_all });
                Command::DeclareDatabase { index, copies, view, has_conditions }
            }
        ),
        any::<(u8, u32, u32)>().prop_map(|(kind, wanted, since)| Command::FoundGroup {
            kind,
            wanted,
            since
        }),
        (id(), faces).prop_map(|(id, faces)| {
            let faces = faces.into_iter().map(|(face, address)| FaceAddress { face, address });
            Command::RegisterAddresses { id, addresses: faces.collect() }
        }),
    ]
}

proptest! {
    #[test]
    fn what_is_written_is_read(command in command()) {
        prop_assert_eq!(Command::decode(command.to_bytes()), Ok(command));
    }

    #[test]
    fn every_shorter_and_every_longer_form_is_refused(command in command()) {
        let bytes = command.to_bytes();
        for length in 0..bytes.len() {
            prop_assert!(Command::decode(bytes.slice(..length)).is_err());
        }
        prop_assert!(Command::decode([&bytes[..], &[0]].concat().into()).is_err());
    }

    #[test]
    fn damaged_bytes_are_refused_or_read_never_a_panic(
        command in command(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
    ) {
        let mut bytes = command.to_bytes().to_vec();
        for (place, byte) in damage {
            let place = place.index(bytes.len());
            bytes[place] = byte;
        }
        if let Ok(read) = Command::decode(bytes.clone().into()) {
            prop_assert_eq!(&read.to_bytes()[..], &bytes[..], "two forms of one command");
        }
    }
}

/// Commands that contain every variant of every field once.
fn golden_commands() -> Vec<Command> {
    let member = Member {
        id: NodeId(9),
        name: "nine".to_owned(),
        peer_addresses: vec!["host:2380".to_owned()],
        client_urls: vec!["http://host:2379".to_owned(), "http://host:1".to_owned()],
        directory_id: 1 << 100,
        feature_level: 3,
    };
    let changes = [
        MembershipCommand::Add {
            id: NodeId(14),
            peer_addresses: vec!["host:2380".to_owned()],
            learner: true,
        },
        MembershipCommand::Promote { id: NodeId(15) },
        MembershipCommand::Remove { id: NodeId(16) },
        MembershipCommand::Update { id: NodeId(17), peer_addresses: vec!["other:2380".to_owned()] },
        MembershipCommand::Found { founders: vec![member.clone()] },
        MembershipCommand::Refuse { refusal: MembershipRefusal::LearnerNotReady },
    ];
    let first = [Command::RegisterMember(member), Command::RaiseFeatureLevel { level: 2 }];
    let addresses = vec![FaceAddress { face: "kafka".into(), address: "host:9092".into() }];
    let last = [
        Command::FoundGroup { kind: 3, wanted: 4, since: 5 },
        Command::RegisterAddresses { id: NodeId(18), addresses },
    ];
    first.into_iter().chain(changes.map(Command::Membership)).chain(last).collect()
}

#[test]
fn the_flags_of_a_view_are_refused_without_one() {
    let plain = Command::DeclareDatabase { index: 8, copies: 1, view: None, has_conditions: false };
    let is_read = |flags: &u8| {
        let mut bytes = plain.to_bytes().to_vec();
        *bytes.last_mut().unwrap() = *flags;
        Command::decode(bytes.into()).is_ok()
    };
    let conditions = 2;
    assert_eq!((0..=u8::MAX).filter(is_read).collect::<Vec<_>>(), [0, conditions]);
}

#[test]
fn version_1_is_read_for_ever() {
    let golden = include_str!("../golden/envelope_v1.txt");
    let lines: Vec<_> = golden.lines().filter(|line| !line.starts_with('#')).collect();
    let wrap = |command: &Command| Envelope {
        session: SessionId { member: NodeId(1), incarnation: 2 },
        sequence: 3,
        answered_below: 2,
        advisory_time_ms: 1_700_000_000_000,
        caller: None,
        command: command.to_bytes(),
    };
    let commands = golden_commands();
    let hex = |command: &Command| -> String {
        wrap(command).encode().iter().map(|byte| format!("{byte:02x}")).collect()
    };
    assert_eq!(lines, commands.iter().map(hex).collect::<Vec<_>>());
    for (line, command) in lines.iter().zip(commands) {
        let bytes: Vec<_> = (0..line.len())
            .step_by(2)
            .map(|place| u8::from_str_radix(&line[place..place + 2], 16).unwrap())
            .collect();
        let envelope = Envelope::decode(Bytes::from(bytes)).expect("an envelope");
        assert_eq!(Command::decode(envelope.command), Ok(command));
    }
}

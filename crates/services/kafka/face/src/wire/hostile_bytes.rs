//! Whatever a client sends is read or refused; what is written can be read.

use super::group_messages::*;
use super::messages::*;
use super::operator_messages::*;
use super::{Input, Output, Wire};
use crate::dispatch::Request;
use bytes::Bytes;
use proptest::prelude::*;

fn read<T: Wire>(bytes: &[u8], version: i16) {
    for is_flexible in [false, true] {
        let bytes = Bytes::copy_from_slice(bytes);
        let _ = T::read(&mut Input::new(bytes, version, is_flexible));
    }
}

fn again<T: Wire + PartialEq + std::fmt::Debug>(message: &T, version: i16, is_flexible: bool) {
    let mut out = Output::new(version, is_flexible);
    message.write(&mut out);
    let mut input = Input::new(out.bytes.freeze(), version, is_flexible);
    assert_eq!(T::read(&mut input).as_ref(), Ok(message));
    assert!(input.bytes.is_empty(), "{message:?}");
}

proptest! {
    #[test]
    fn no_bytes_end_the_process(bytes: Vec<u8>, version in 0..20_i16) {
        let _ = Request::read(Bytes::copy_from_slice(&bytes));
        read::<ProduceRequest>(&bytes, version);
        read::<FetchRequest>(&bytes, version);
        read::<MetadataRequest>(&bytes, version);
        read::<CreateTopicsRequest>(&bytes, version);
        read::<JoinGroupRequest>(&bytes, version);
        read::<SyncGroupRequest>(&bytes, version);
        read::<OffsetCommitRequest>(&bytes, version);
        read::<OffsetFetchRequest>(&bytes, version);
        read::<TxnOffsetCommitRequest>(&bytes, version);
        read::<ChangeAclsRequest>(&bytes, version);
        read::<ElectLeadersRequest>(&bytes, version);
        read::<ListTransactionsRequest>(&bytes, version);
    }
}

#[test]
fn tagged_fields_are_written_where_a_version_has_them() {
    let current_leader = LeaderAndEpoch { leader_id: 4, leader_epoch: 5 };
    let partition = FetchedPartition { index: 3, current_leader, ..FetchedPartition::default() };
    again(&partition, 12, true);
    let without = LeaderAndEpoch::default();
    let plain = FetchedPartition { current_leader: without, ..partition };
    again(&FetchedPartition { preferred_read_replica: 0, ..plain }, 5, false);
    let versions = ApiVersionsResponse { finalized_features_epoch: -1, ..Default::default() };
    again(&versions, 3, true);
}

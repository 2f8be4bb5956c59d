//! Ends a transaction in single partitions when an operator asks for it, as `kafka-transactions`
//! does with one that hangs.
//!
//! Not here: the markers of coordinators, which go to the partitions directly
//! (`kafka_coordinators::TransactionCall`).

use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::distinct::distinct;
use crate::error_code::ErrorCode;
use crate::limits::CALL_TIMEOUT;
use crate::wire::group_messages::{
    PartitionError, PartitionErrors, TxnMarker, TxnMarkerResult, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
};
use clocks::Term;
use keyspace::command::PermissionKind;
use topics::{Command, Marker, Producer, Reader};

impl Dispatch {
    pub(crate) async fn write_markers(
        &self,
        request: WriteTxnMarkersRequest,
        who: &Identity,
    ) -> WriteTxnMarkersResponse {
        let directory = self.directory();
        let mut markers = Vec::with_capacity(request.markers.len());
        for marker in request.markers {
            let mut topics = Vec::with_capacity(marker.topics.len());
            for asked in &marker.topics {
                let mut partitions = Vec::with_capacity(asked.partitions.len());
                for index in distinct(asked.partitions.clone()) {
                    let topic = (asked.name.as_str(), index);
                    let written = self.write_marker(&directory, topic, &marker, who).await;
                    let error_code = written.err().unwrap_or(ErrorCode::None).into();
                    partitions.push(PartitionError { index, error_code });
                }
                topics.push(PartitionErrors { name: asked.name.clone(), partitions });
            }
            markers.push(TxnMarkerResult { producer_id: marker.producer_id, topics });
        }
        WriteTxnMarkersResponse { markers }
    }

    async fn write_marker(
        &self,
        directory: &Directory,
        topic: (&str, i32),
        marker: &TxnMarker,
        who: &Identity,
    ) -> Result<(), ErrorCode> {
        let place = self.led(directory, topic, (who, PermissionKind::Write))?;
        if marker.committed {
            // Only the coordinator knows whether all partitions can commit.
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let reader = Reader::open(self.node.engine(), place.group);
        let known = reader.and_then(|reader| {
            reader.producer(place.id, &reader.partition(place.id)?, marker.producer_id)
        });
        let known = known.map_err(|_| ErrorCode::KafkaStorageError)?;
        let known = known.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if known.epoch > marker.producer_epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if known.coordinator > u64::try_from(marker.coordinator_epoch).unwrap_or(0) {
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        // Higher numbers would fence the producer and its coordinator.
        let abort = Command::EndTransaction(Marker {
            producer: Producer { id: known.id, epoch: known.epoch },
            is_commit: false,
            coordinator_epoch: marker.coordinator_epoch,
            term: Term(known.coordinator),
            partitions: vec![place.id],
            groups: Vec::new(),
            at_ms: node::wall_now().0 as i64,
        });
        let written = self.node.write(place.group, abort, CALL_TIMEOUT).await;
        written.map_err(|error| ErrorCode::from(&error))?;
        let action = format!("WriteTxnMarkers {}: abort of producer {}", topic.0, known.id);
        self.audit_change(who, &action, None);
        Ok(())
    }
}

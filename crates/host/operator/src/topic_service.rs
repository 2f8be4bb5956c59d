//! The Topics service: what operators see of Kafka's topics and consumer groups. A user sees the
//! topics that it may read or write, and the groups that Kafka's protocol opens to it.

use etcd::{Admitted, refusal};
use etcd_api::quorate::topics_server::Topics;
use etcd_api::quorate::{
    ConsumerGroup, DescribeGroupsRequest, DescribeGroupsResponse, DescribeTopicsRequest,
    DescribeTopicsResponse, Partition, Position, Topic,
};
use keyspace::command::PermissionKind;
use node::{Access, NodeHandle};
use store::{Caller, StoreFailure};
use tonic::{Request, Response, Status};
use topic_tasks::reports::{
    ConsumerGroupReport, ConsumerPosition, PartitionReport, TopicInspector, TopicReport,
};

pub(crate) struct TopicService {
    handle: NodeHandle,
}

impl TopicService {
    pub(crate) fn new(handle: NodeHandle) -> TopicService {
        TopicService { handle }
    }

    /// Reads on another thread, since there may be many partitions.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&TopicInspector) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<T, Status> {
        let handle = self.handle.clone();
        let reading = tokio::task::spawn_blocking(move || read(&TopicInspector::open(&handle)?));
        let read = reading.await;
        let read = read.map_err(|error| Status::internal(format!("quorate: a read died: {error}")));
        read?.map_err(|failure| refusal::failed_read(&failure))
    }
}

fn may_see(handle: &NodeHandle, caller: Option<&Caller>, topic: &str) -> bool {
    let resource = format!("topic:{topic}");
    let may = |kind| handle.may_use(caller, &resource, kind).is_ok();
    may(PermissionKind::Read) || may(PermissionKind::Write)
}

/// Removes the positions that a user may not see. A group that is granted to a role belongs to this
/// role's users. Any other one is open to the users who may read all its topics.
fn hide_positions(
    group: &mut ConsumerGroupReport,
    is_reserved: impl Fn(&str) -> bool,
    may_read: impl Fn(&str) -> bool,
) {
    let own = format!("group:{}", group.name);
    let is_readable = |position: &ConsumerPosition| may_read(&format!("topic:{}", position.topic));
    let is_open =
        if is_reserved(&own) { may_read(&own) } else { group.positions.iter().all(is_readable) };
    group.positions.retain(|position| is_open && is_readable(position));
}

#[tonic::async_trait]
impl Topics for TopicService {
    async fn describe(
        &self,
        request: Request<DescribeTopicsRequest>,
    ) -> Result<Response<DescribeTopicsResponse>, Status> {
        let (handle, caller) = (self.handle.clone(), Admitted::of(&request).caller());
        let names = request.into_inner().names;
        let topics = self.read(move |inspector| {
            let is_wanted = |name: &str| names.is_empty() || names.iter().any(|one| one == name);
            inspector.topics(|name| is_wanted(name) && may_see(&handle, caller.as_ref(), name))
        });
        let topics = topics.await?.into_iter().map(topic).collect();
        Ok(Response::new(DescribeTopicsResponse { topics }))
    }

    async fn describe_groups(
        &self,
        request: Request<DescribeGroupsRequest>,
    ) -> Result<Response<DescribeGroupsResponse>, Status> {
        let (handle, caller) = (self.handle.clone(), Admitted::of(&request).caller());
        let names = request.into_inner().names;
        let groups = self.read(move |inspector| {
            let is_wanted = |name: &str| names.is_empty() || names.iter().any(|one| one == name);
            let may_read =
                |what: &str| handle.may_use(caller.as_ref(), what, PermissionKind::Read).is_ok();
            let mut groups = inspector.consumer_groups(is_wanted, |_| true, node::wall_now().0)?;
            for group in &mut groups {
                hide_positions(group, |own| handle.accounts().is_reserved(own), may_read);
            }
            // Of the others, the user learns nothing.
            groups.retain(|group| !group.positions.is_empty());
            Ok(groups)
        });
        let groups = groups.await?.into_iter().map(|group| ConsumerGroup {
            name: group.name,
            positions: group.positions.into_iter().map(position).collect(),
        });
        Ok(Response::new(DescribeGroupsResponse { groups: groups.collect() }))
    }
}

fn topic(report: TopicReport) -> Topic {
    Topic {
        name: report.name,
        partitions: report.partitions.iter().map(partition).collect(),
        settings: report.settings.into_iter().collect(),
    }
}

fn partition(report: &PartitionReport) -> Partition {
    Partition {
        leader: report.leader.map_or(0, |leader| leader.0),
        replicas: report.replicas.iter().map(|node| node.0).collect(),
        in_sync: report.in_sync.iter().map(|node| node.0).collect(),
        start: report.start,
        end: report.end,
        stable_end: report.stable_end,
        bytes: report.bytes,
    }
}

fn position(position: ConsumerPosition) -> Position {
    let ConsumerPosition { topic, partition, committed, end, lag, lag_ms } = position;
    Position { topic, partition, committed, end, lag, lag_ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_needs_its_grant_or_all_its_topics() {
        let seen = |is_reserved: bool, rights: &[&str]| {
            let at = |topic: &str| {
                let topic = topic.to_owned();
                ConsumerPosition { topic, partition: 0, committed: 0, end: 0, lag: 0, lag_ms: 0 }
            };
            let positions = vec![at("a"), at("b")];
            let mut group = ConsumerGroupReport { name: "g".to_owned(), positions };
            hide_positions(&mut group, |_| is_reserved, |what| rights.contains(&what));
            group.positions.into_iter().map(|position| position.topic).collect::<String>()
        };
        assert_eq!(seen(false, &["topic:a", "topic:b"]), "ab");
        assert_eq!(seen(false, &["topic:a"]), "");
        assert_eq!(seen(true, &["topic:a", "topic:b"]), "");
        assert_eq!(seen(true, &["topic:a", "group:g"]), "a");
    }
}

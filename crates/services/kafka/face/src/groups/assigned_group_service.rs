//! Consumers whose partitions the coordinator shares out (`group.protocol=consumer`, KIP-848).

use crate::authorized_operations::{NO_OPERATIONS, OF_GROUP};
use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::distinct::distinct;
use crate::error_code::ErrorCode;
use crate::groups::group_access::{CONSUMER, new_member_id};
use crate::limits::PATTERN_SEARCH;
use crate::wire::assigned_group_messages::*;
use crate::wire::group_messages::ListedGroup;
use kafka_coordinators::{
    AssignedDescription, AssignedError, AssignedMember, Assignor, Beat, HEARTBEAT_INTERVAL, Heard,
    MIXED_GROUPS_LEVEL, Partitions, TopicPattern,
};
use keyspace::command::PermissionKind;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Kafka's epochs for members that leave, for good and for a moment.
const LEAVES: i32 = -1;
const COMES_BACK: i32 = -2;

/// Why a heartbeat is refused, for the client.
type Refused = (ErrorCode, String);

impl From<AssignedError> for ErrorCode {
    fn from(error: AssignedError) -> ErrorCode {
        match error {
            AssignedError::UnknownMember => ErrorCode::UnknownMemberId,
            AssignedError::Fenced => ErrorCode::FencedMemberEpoch,
            AssignedError::StaleEpoch => ErrorCode::StaleMemberEpoch,
            AssignedError::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
            AssignedError::FencedInstance => ErrorCode::FencedInstanceId,
            AssignedError::GroupFull => ErrorCode::GroupMaxSizeReached,
            AssignedError::NotConvertible(_) => ErrorCode::GroupIdNotFound,
        }
    }
}

fn refused(error: AssignedError) -> Refused {
    let why = match error {
        AssignedError::NotConvertible(why) => {
            format!("the classic group cannot change to group.protocol=consumer: {why}")
        }
        _ => String::new(),
    };
    (error.into(), why)
}

impl Dispatch {
    pub(crate) async fn hear_consumer(
        &self,
        request: ConsumerGroupHeartbeatRequest,
        client: (String, String),
        who: &Identity,
    ) -> ConsumerGroupHeartbeatResponse {
        match self.hear(request, client, who).await {
            Ok(heard) => ConsumerGroupHeartbeatResponse {
                member_id: Some(heard.member),
                member_epoch: heard.epoch,
                heartbeat_interval_ms: HEARTBEAT_INTERVAL.as_millis() as i32,
                assignment: heard.partitions.map(|partitions| by_topic(&partitions)),
                ..ConsumerGroupHeartbeatResponse::default()
            },
            Err((error, why)) => ConsumerGroupHeartbeatResponse {
                error_code: error.into(),
                error_message: Some(why).filter(|why| !why.is_empty()),
                ..ConsumerGroupHeartbeatResponse::default()
            },
        }
    }

    async fn hear(
        &self,
        request: ConsumerGroupHeartbeatRequest,
        client: (String, String),
        who: &Identity,
    ) -> Result<Heard, Refused> {
        let plain = |error: ErrorCode| (error, String::new());
        let (group, epoch) = (request.group_id.clone(), request.member_epoch);
        // Each change is written down before the next one.
        let _turn = self.shared.coordinator.lock_records(&group).await;
        if let LEAVES | COMES_BACK = epoch {
            return self.let_go(&group, request.member_id, epoch, who).await.map_err(plain);
        }
        let mut beat = plan_beat(request, client, who)?;
        let pattern = match &beat.pattern {
            Some(pattern) => pattern.clone(),
            None => {
                self.shared.coordinator.due_pattern(&group, &beat.member, node::monotonic_now())
            }
        };
        if let Some(pattern) = pattern {
            beat.found = Some(self.search(pattern, who).await?);
        }
        let may_read = |topics: &BTreeSet<String>| {
            topics.iter().all(|topic| self.may_use(who, topic, PermissionKind::Read))
        };
        let directory = self.directory();
        let member = beat.member.clone();
        // Only a member goes on in its own name.
        let own = [member.as_str()];
        let own = if epoch == 0 { &[][..] } else { &own[..] };
        let heard = self.as_members(&group, own, who, |led, now| {
            let known = led.coordinator.assigned().names_of(&group, &beat.member);
            match &beat.topics {
                Some(topics) if !may_read(topics) => {
                    return Err(plain(ErrorCode::TopicAuthorizationFailed));
                }
                None if !known.is_none_or(may_read) => {
                    // The right was revoked. The other members get its partitions.
                    led.coordinator.let_go(&group, &beat.member, false, now).map_err(refused)?;
                    return Err(plain(ErrorCode::TopicAuthorizationFailed));
                }
                _ => {}
            }
            if led.coordinator.has_classic_members(&group) {
                let why = "the group has classic members, and the upgrade is not finalized";
                self.check_mixing().map_err(|error| (error, why.to_owned()))?;
            }
            let find = |name: &str| directory.id_and_count(name);
            led.coordinator.hear(&group, beat, &find, now).map_err(refused)
        });
        let heard = heard.await.map_err(plain)?;
        let kept = self.shared.coordinator.keep(&self.node, &group).await;
        heard.and_then(|heard| kept.map(|()| heard).map_err(|error| plain(error.into())))
    }

    /// Whether a group may have members of both protocols. Until then, a member waits for those of
    /// the other protocol to leave: clients give up at any other answer.
    pub(crate) fn check_mixing(&self) -> Result<(), ErrorCode> {
        let is_on =
            self.node.cluster().is_ok_and(|core| core.feature_level() >= MIXED_GROUPS_LEVEL);
        if is_on { Ok(()) } else { Err(ErrorCode::CoordinatorLoadInProgress) }
    }

    async fn let_go(
        &self,
        group: &str,
        member: String,
        epoch: i32,
        who: &Identity,
    ) -> Result<Heard, ErrorCode> {
        let own = [member.as_str()];
        let left = self.as_members(group, &own, who, |led, now| {
            led.coordinator
                .let_go(group, &member, epoch == COMES_BACK, now)
                .map_err(ErrorCode::from)
        });
        left.await??;
        self.shared.coordinator.keep(&self.node, group).await?;
        Ok(Heard { member, epoch, partitions: None })
    }

    /// The topics that match a pattern, of those that the user may read.
    async fn search(
        &self,
        pattern: Arc<TopicPattern>,
        who: &Identity,
    ) -> Result<BTreeSet<String>, Refused> {
        let directory = self.directory();
        let search = move || {
            let (begun, mut found) = (Instant::now(), BTreeSet::new());
            for topic in directory.topics() {
                if begun.elapsed() > PATTERN_SEARCH {
                    return None;
                }
                if pattern.matches(&topic.name) {
                    found.insert(topic.name.clone());
                }
            }
            Some(found)
        };
        // There may be many topics.
        let found = tokio::task::spawn_blocking(search).await.unwrap_or_default();
        let why = "the pattern takes too long for so many topics";
        let mut found = found.ok_or((ErrorCode::InvalidRegularExpression, why.to_owned()))?;
        found.retain(|topic| self.may_use(who, topic, PermissionKind::Read));
        Ok(found)
    }

    /// The groups of this kind that the user may see.
    pub(crate) async fn assigned_groups(&self, who: &Identity) -> Vec<ListedGroup> {
        let mut groups = Vec::new();
        for group_id in self.shared.coordinator.assigned_names() {
            let known = self.at_coordinator(&group_id, who, |led, _| {
                led.coordinator.assigned().describe(&group_id)
            });
            // Others' groups are not even named.
            let Ok(Some(known)) = known.await else { continue };
            groups.push(ListedGroup {
                group_id,
                protocol_type: CONSUMER.to_owned(),
                group_state: state(known.is_stable).to_owned(),
                group_type: "consumer".to_owned(),
            });
        }
        groups
    }

    pub(crate) async fn describe_consumer_groups(
        &self,
        request: ConsumerGroupDescribeRequest,
        who: &Identity,
    ) -> ConsumerGroupDescribeResponse {
        let directory = self.directory();
        let mut groups = Vec::with_capacity(request.group_ids.len());
        for group_id in distinct(request.group_ids) {
            let known = self.at_coordinator(&group_id, who, |led, _| {
                led.coordinator.assigned().describe(&group_id)
            });
            let described = match known.await {
                Ok(Some(known)) => shown(&directory, known),
                Ok(None) => DescribedConsumerGroup {
                    error_code: ErrorCode::GroupIdNotFound.into(),
                    error_message: Some(format!("Group {group_id} is not a consumer group.")),
                    ..DescribedConsumerGroup::default()
                },
                Err(error) => DescribedConsumerGroup {
                    error_code: error.into(),
                    ..DescribedConsumerGroup::default()
                },
            };
            let has_operations = request.include_authorized_operations && described.error_code == 0;
            let authorized_operations = if has_operations { OF_GROUP } else { NO_OPERATIONS };
            groups.push(DescribedConsumerGroup { group_id, authorized_operations, ..described });
        }
        ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups }
    }
}

fn plan_beat(
    request: ConsumerGroupHeartbeatRequest,
    (client_id, host): (String, String),
    who: &Identity,
) -> Result<Beat, Refused> {
    let invalid = |why: &str| Err((ErrorCode::InvalidRequest, why.to_owned()));
    let joins = request.member_epoch == 0;
    let names = request.subscribed_topic_names;
    if request.group_id.is_empty() || request.member_epoch < 0 {
        return invalid("the heartbeat names no group, or an impossible epoch");
    }
    let says_topics = names.is_some() || request.subscribed_topic_regex.is_some();
    if joins && (request.rebalance_timeout_ms < 0 || !says_topics) {
        return invalid("a member that joins must say its topics and its rebalance timeout");
    }
    let pattern = request.subscribed_topic_regex.map(|text| match text.as_str() {
        "" => Ok(None),
        text => TopicPattern::new(text).map(|pattern| Some(Arc::new(pattern))),
    });
    let pattern = pattern.transpose();
    let pattern = pattern.map_err(|why| (ErrorCode::InvalidRegularExpression, why.to_owned()))?;
    let assignor = request.server_assignor.map(|name| {
        let known = Assignor::ALL.into_iter().find(|known| known.name() == name);
        let why = || format!("the assignor {name} is not supported: use uniform or range");
        known.ok_or_else(|| (ErrorCode::UnsupportedAssignor, why()))
    });
    let assignor = assignor.transpose()?;
    let random = node::random_bytes::<8>();
    let random = random.map_err(|_| (ErrorCode::UnknownServerError, String::new()))?;
    let member = match request.member_id {
        id if id.is_empty() && joins => new_member_id(&client_id, random, who),
        id => id,
    };
    let owned = request.topic_partitions.map(|topics| {
        let flat = |topic: AssignedTopic| {
            topic.partitions.into_iter().map(move |index| (topic.topic_id, index))
        };
        topics.into_iter().flat_map(flat).collect::<Partitions>()
    });
    Ok(Beat {
        member,
        epoch: request.member_epoch,
        instance: request.instance_id,
        rack: request.rack_id,
        client_id,
        host,
        rebalance_timeout: u64::try_from(request.rebalance_timeout_ms)
            .ok()
            .map(Duration::from_millis),
        topics: names.map(|names| names.into_iter().collect()),
        pattern,
        found: None,
        assignor,
        owned,
    })
}

fn by_topic(partitions: &Partitions) -> Assignment {
    let mut topics: BTreeMap<u128, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(*topic).or_default().push(*index);
    }
    let topic = |(topic_id, partitions)| AssignedTopic { topic_id, partitions };
    Assignment { topic_partitions: topics.into_iter().map(topic).collect() }
}

fn shown(directory: &Directory, known: AssignedDescription) -> DescribedConsumerGroup {
    let named = |partitions: &Partitions| NamedAssignment {
        topic_partitions: by_topic(partitions)
            .topic_partitions
            .into_iter()
            .map(|AssignedTopic { topic_id, partitions }| NamedAssignedTopic {
                topic_id,
                topic_name: directory
                    .topic_by_id(topic_id)
                    .map(|topic| topic.name.clone())
                    .unwrap_or_default(),
                partitions,
            })
            .collect(),
    };
    let member = |member: AssignedMember| DescribedConsumer {
        member_type: i8::from(!known.classic.contains(&member.id)),
        assignment: named(&member.has),
        target_assignment: named(&member.target),
        member_id: member.id,
        instance_id: member.instance,
        rack_id: member.rack,
        member_epoch: member.epoch,
        client_id: member.client_id,
        client_host: member.host,
        subscribed_topic_names: member.names.into_iter().collect(),
        subscribed_topic_regex: member.pattern.map(|pattern| pattern.text().to_owned()),
    };
    DescribedConsumerGroup {
        group_state: state(known.is_stable).to_owned(),
        group_epoch: known.epoch,
        assignment_epoch: known.epoch,
        assignor_name: known.assignor.name().to_owned(),
        members: known.members.into_iter().map(member).collect(),
        ..DescribedConsumerGroup::default()
    }
}

fn state(is_stable: bool) -> &'static str {
    if is_stable { "Stable" } else { "Reconciling" }
}

//! Workflow Starts: brings the group of workflows what transactions have started.

use crate::effects::relay::Interrupted;
use crate::limits::{CLUSTER_TIMEOUT, DELIVERY_TIMEOUT};
use clocks::GroupId;
use prost::Message;
use store::Proposal;
use structures::{Outcome, Request};
use tasks::{GroupKind, Host, found_groups};
use workflows::Answer;
use workflows::sql_starts::{Round, Started};

/// Has the leader start a round.
pub(crate) async fn run(host: &dyn Host, round: Round) -> Result<Started, Interrupted> {
    let group = group(host).await?;
    let body = round.ask().encode_to_vec().into();
    let request = Proposal::from(Request { takes_space: true, body });
    let answer = host.write_within::<Request>(None, group, request, DELIVERY_TIMEOUT).await?;
    let Outcome::Done(answer) = answer else {
        return Err(Interrupted("the leader of the workflows has changed".to_owned()));
    };
    let garbled = |error| Interrupted(format!("an answer about workflows: {error}"));
    let Answer { code, text, message, .. } = Answer::decode(answer).map_err(garbled)?;
    if code != 0 {
        return Err(Interrupted(text));
    }
    Started::decode(message).map_err(garbled)
}

/// The group of workflows, which is founded for the first one.
async fn group(host: &dyn Host) -> Result<GroupId, Interrupted> {
    let kind = GroupKind { code: workflows::CODE, since: workflows::FEATURE_LEVEL };
    Ok(found_groups(host, kind, 1, CLUSTER_TIMEOUT).await?[0])
}

//! The groups with slots, and single requests to them and to the map.

use crate::limits::{FOLLOWED_FOR, MAP_TIMEOUT};
use clocks::GroupId;
use cluster::{Command, SLOTS_KIND, SLOTS_LEVEL, SlotCommand, SlotMap};
use redis_commands::ranges::{Order, Step, Stepped};
use redis_commands::{Answer, Ending};
use replica::RequestError;
use std::fmt;
use store::Decider;
use store::{Kind, StoreFailure};
use tasks::{DecidedGroup, DirectHost, GroupKind, Host, known_groups};

/// The protocol that the leaders of these groups should serve, named as in the settings.
pub const FACE: &str = "redis-cluster";

pub(crate) const KIND: GroupKind = GroupKind { code: SLOTS_KIND, since: SLOTS_LEVEL };
pub(crate) const CORE: GroupId = GroupId::CONSISTENT_CORE;

/// The kind of the groups. `decider` returns `redis_commands::range_decider`.
#[must_use]
pub fn kind(decider: impl Fn() -> Box<dyn Decider> + Send + Sync + 'static) -> Kind {
    structures::watched_kind(SLOTS_KIND, Some(FACE), decider)
}

/// Why a call has no answer, or a task has not ended its work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unserved {
    /// The error tells whether a write may have taken effect.
    Request(RequestError),
    /// Nothing was done: no group served the range in time.
    Moving,
    /// Nothing was done: a watched key may have changed.
    Changed,
    /// Nothing was done: the calls for one group are too large together.
    TooLarge,
    /// Another mover or a repair has taken over the range.
    Superseded,
    /// One sentence.
    Failed(String),
}

impl fmt::Display for Unserved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unserved::Request(error) => error.fmt(f),
            Unserved::Moving => write!(
                f,
                "nothing was done: no group has served this slot for {} s; see quorate slots",
                FOLLOWED_FOR.as_secs()
            ),
            Unserved::Changed => f.write_str("a watched key has changed"),
            Unserved::TooLarge => f.write_str("it is too large for one entry of the log"),
            Unserved::Superseded => f.write_str("a later attempt has begun"),
            Unserved::Failed(why) => f.write_str(why),
        }
    }
}

impl From<RequestError> for Unserved {
    fn from(error: RequestError) -> Unserved {
        Unserved::Request(error)
    }
}

impl From<StoreFailure> for Unserved {
    fn from(failure: StoreFailure) -> Unserved {
        Unserved::Failed(failure.to_string())
    }
}

/// The groups that this member knows, ascending.
///
/// # Errors
/// The engine failed.
pub fn slot_groups(host: &dyn Host) -> Result<Vec<GroupId>, StoreFailure> {
    known_groups(host, KIND)
}

/// Has the leader of a group decide an order, once. It is repeated at this group alone.
///
/// # Errors
/// See [`Unserved`].
pub async fn decide(
    host: &(impl DirectHost + ?Sized),
    group: GroupId,
    takes_space: bool,
    order: Order,
) -> Result<Ending, Unserved> {
    let ending = DecidedGroup::existing(KIND, group).run(host, takes_space, order.encode()).await?;
    Ending::decode(ending).map_err(|error| Unserved::Failed(error.to_string()))
}

/// Returns once this member has everything that the group acknowledged before the call.
///
/// # Errors
/// Too few members of the group answer.
pub async fn catch_up(host: &(impl DirectHost + ?Sized), group: GroupId) -> Result<(), Unserved> {
    DecidedGroup::existing(KIND, group).caught_up(host).await?;
    Ok(())
}

/// The answers to so many calls or steps.
///
/// # Errors
/// The ending has none, or another number of them.
pub fn answers(ending: Ending, expected: usize) -> Result<Vec<Answer>, Unserved> {
    match ending {
        Ending::Done(answers) if answers.len() == expected => Ok(answers),
        // The leader could not read the order, and says so once.
        Ending::Done(answers) => Err(unexpected(answers.first())),
        Ending::Changed | Ending::Unsure => Err(Unserved::Changed),
        Ending::TooLarge => Err(Unserved::TooLarge),
    }
}

fn unexpected(answer: Option<&Answer>) -> Unserved {
    Unserved::Failed(match answer {
        Some(Answer::Error(why)) => why.trim_start_matches("ERR ").to_owned(),
        _ => "a leader's answer does not fit the request".to_owned(),
    })
}

/// Takes steps for several ranges in one decision.
pub(crate) async fn take_steps(
    host: &dyn Host,
    group: GroupId,
    takes_space: bool,
    steps: Vec<(u8, Step)>,
) -> Result<Vec<Stepped>, Unserved> {
    let expected = steps.len();
    let ending = decide(host, group, takes_space, Order::Steps(steps)).await?;
    let stepped = |answer| Stepped::of(answer).ok_or_else(|| unexpected(Some(answer)));
    answers(ending, expected)?.iter().map(stepped).collect()
}

/// The map as this member has it.
pub(crate) fn map(host: &dyn Host) -> Result<Option<SlotMap>, StoreFailure> {
    host.cluster()?.slot_map()
}

/// Returns once this member has applied the change.
pub(crate) async fn change_map(host: &dyn Host, command: SlotCommand) -> Result<(), RequestError> {
    let command = Command::Slots(command).into();
    host.write_within::<Command>(None, CORE, command, MAP_TIMEOUT).await.map(drop)
}

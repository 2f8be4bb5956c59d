//! Finds the member that an operator names, by its name or its id in hexadecimal.

use etcd_api::etcdserverpb::Member;

use crate::command_error::CommandError;

/// The one member with this name or id.
pub(crate) fn named<'a>(members: &'a [Member], name: &str) -> Result<&'a Member, CommandError> {
    let mut called = members.iter().filter(|member| is_called(member, name));
    let sentence = match (called.next(), called.next()) {
        (Some(one), None) => return Ok(one),
        (Some(_), Some(_)) => format!("more than one node is called {name}, so give an id"),
        (None, _) => format!("no node is called {name}"),
    };
    Err(CommandError::Refused(format!("{sentence}: the nodes are {}", names(members))))
}

pub(crate) fn is_called(member: &Member, name_or_id: &str) -> bool {
    let is_name = !member.name.is_empty() && member.name == name_or_id;
    is_name || format!("{:x}", member.id) == name_or_id.to_ascii_lowercase()
}

/// All members with their ids, for a sentence.
pub(crate) fn names(members: &[Member]) -> String {
    let shown = members.iter().map(|member| match member.name.as_str() {
        "" => format!("{:x} (not started)", member.id),
        name => format!("{name} ({:x})", member.id),
    });
    shown.collect::<Vec<_>>().join(", ")
}

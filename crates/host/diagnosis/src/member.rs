//! Member: one entry of the cluster's list, with what came of asking it.

use crate::report::Report;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// In hexadecimal.
    pub id: String,
    pub name: String,
    pub is_voter: bool,
    pub contact: Contact,
}

/// What came of asking a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contact {
    /// It was added and has never started.
    Joining,
    Unreachable,
    /// It runs, and refuses the caller.
    Refused,
    Answered(Box<Answer>),
}

/// A member's status of etcd's keys, and its report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    pub term: u64,
    /// The id of its leader.
    pub leader: Option<String>,
    /// The errors that it names; empty if there are none.
    pub complaint: String,
    /// `None` for etcd, for older versions, and if the report did not arrive.
    pub report: Option<Report>,
}

impl Member {
    pub(crate) fn answer(&self) -> Option<&Answer> {
        match &self.contact {
            Contact::Answered(answer) => Some(answer),
            _ => None,
        }
    }

    pub(crate) fn report(&self) -> Option<&Report> {
        self.answer()?.report.as_ref()
    }

    pub(crate) fn runs(&self) -> bool {
        matches!(self.contact, Contact::Refused | Contact::Answered(_))
    }

    pub(crate) fn has_parked(&self, group: Option<u32>) -> bool {
        self.report().zip(group).is_some_and(|(report, group)| report.panics.has_parked(group))
    }

    /// Whether the messages of `other` arrive here; `None` if this member does not report.
    pub(crate) fn hears(&self, other: &Member) -> Option<bool> {
        self.report().map(|report| report.hears.contains(&other.id))
    }
}

pub(crate) fn with_id<'a>(members: &'a [Member], id: &str) -> Option<&'a Member> {
    members.iter().find(|member| member.id == id)
}

/// The name of a member, or its id if the list lacks it.
pub(crate) fn name_of(members: &[Member], id: &str) -> String {
    with_id(members, id).map_or(id, |member| &member.name).to_owned()
}

/// The names of members, separated by commas.
pub(crate) fn names<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    members.into_iter().map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
}

//! `quorate member`: lists and changes the members, and moves the leader.

use admin::members::{self, NewMember};
use admin::topic_lists::to_json;

use super::{Failure, at_cluster, say};
use crate::arguments::{MemberOptions, MemberTask};

pub(super) fn run(options: MemberOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        match options.task {
            MemberTask::List { json } => {
                let listed = members::list(cluster).await?;
                say(if json { to_json(&listed) } else { members::show(&listed) }.trim_end());
            }
            MemberTask::Add { name, peer, learner } => {
                let new = NewMember { name: name.clone(), peer, learner };
                let tell = |sentence: &str| eprintln!("quorate: {sentence}");
                let added = members::add(cluster, new, tell).await?;
                say(format!(
                    "added {name} as {:x}; start it with its folder from quorate init, or else \
                     with an empty directory, its certificates, its addresses for clients and \
                     these options:",
                    added.id
                ));
                say(format!(
                    "quorate start --name {name} --initial-cluster-state existing \
                     --initial-cluster {}",
                    added.initial_cluster
                ));
            }
            MemberTask::Promote { member } => {
                members::promote(cluster, &member).await?;
                say(format!("{member} is a voter"));
            }
            MemberTask::Update { member, peer } => {
                let urls = members::update(cluster, &member, &peer).await?;
                say(format!("the others reach {member} at {}: start it there", urls.join(",")));
            }
            MemberTask::Remove { member } => {
                members::remove(cluster, &member).await?;
                say(format!("removed {member}"));
            }
            MemberTask::Shrink { to } => {
                let left = admin::shrinking::shrink(cluster, to.into(), say).await?;
                say(format!("the nodes are {}", left.join(", ")));
            }
            MemberTask::MoveLeader { member } => {
                members::move_leader(cluster, &member).await?;
                say(format!("{member} leads the keys"));
            }
        }
        Ok(())
    })
}

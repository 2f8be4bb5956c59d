//! Hosted Groups: the groups that a node hosts, and the initial state of each.
//!
//! The groups in [`CoreConfig`] exist from the first start on, with the founding members as voters.
//! All others were created by an entry in the consistent core, which names their first voters.

use crate::CoreConfig;
use clocks::{GroupId, LogPosition, NodeId, Term};
use cluster::{FoundedGroup, GroupTable};
use consensus::{HardState, Membership};
use mutants::{Bug, planted};
use std::collections::BTreeSet;
use std::sync::Arc;
use store::Kind;

/// Terms after the last one that a state shows. The older cluster may have reached them.
const TERMS_SKIPPED: u64 = 1000;

/// A group, and the initial state of its log at this node.
pub(crate) struct HostedGroup {
    pub(crate) id: GroupId,
    pub(crate) kind: Kind,
    pub(crate) initial: HardState,
}

impl CoreConfig {
    /// All groups of a cluster with this group table.
    ///
    /// # Errors
    /// A message for the operator: this build does not support the kind of a group.
    pub(crate) fn hosted(&self, table: &GroupTable) -> Result<Vec<HostedGroup>, String> {
        let of_all = self.groups.iter().map(|(id, kind)| {
            let initial = self.initial(self.initial_voters.iter().copied().collect());
            HostedGroup { id: *id, kind: Arc::clone(kind), initial }
        });
        let mut hosted: Vec<HostedGroup> = of_all.collect();
        for group in table.values() {
            hosted.push(self.founded(group)?);
        }
        Ok(hosted)
    }

    /// A group that was created while the cluster ran.
    ///
    /// # Errors
    /// As [`CoreConfig::hosted`].
    pub(crate) fn founded(&self, group: &FoundedGroup) -> Result<HostedGroup, String> {
        let kind = self.kinds.iter().find(|kind| kind.code() == group.kind).ok_or_else(|| {
            format!(
                "the cluster has a group of kind {}, which this build does not have: start a newer \
                 quorate",
                group.kind
            )
        })?;
        let voters = if planted(Bug::FoundersVote) {
            self.initial_voters.iter().copied().collect()
        } else if group.voters.contains(&self.node) {
            group.voters.clone()
        } else {
            // A member that is not a first voter learns the membership from the leader.
            BTreeSet::new()
        };
        Ok(HostedGroup { id: group.id, kind: Arc::clone(kind), initial: self.initial(voters) })
    }

    /// The term in which a group begins whose state came without a log.
    pub(crate) fn first_term_after(&self, applied: LogPosition) -> Term {
        let restarts = planted(Bug::RestoredTermsRepeated);
        if applied.index == 0 || self.first_inherited_term == Term::ZERO || restarts {
            return Term::ZERO;
        }
        // Also if the clock that the setting came from is wrong.
        self.first_inherited_term.max(Term(applied.term.0 + TERMS_SKIPPED))
    }

    /// The initial hard state. A member that joins may have been a member before and lost its data
    /// directory. So it is treated like a member that lost part of its log: it becomes a full voter
    /// only once it holds everything that it may have acknowledged.
    fn initial(&self, voters: BTreeSet<NodeId>) -> HardState {
        let damaged = voters.is_empty();
        let membership = Membership::of_voters(voters);
        HardState { membership, damaged, ..HardState::default() }
    }
}

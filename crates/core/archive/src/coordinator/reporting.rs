//! Tells every member how far the archive has come, and hears their clocks, keys and problems.
//!
//! The cluster's clock is the median of the members' wall clocks. It only names cuts.

use super::{Activity, Coordinator, fence_of};
use crate::Error;
use crate::archiver::Report;
use crate::calls::{Answer, Call, call, members, no_response};
use crate::limits::CALL_TIMEOUT;
use clocks::NodeId;
use cluster::WriteFence;
use std::collections::BTreeMap;
use std::time::Duration;
use tasks::join::all;

/// A member that has missed so many reports in a row is not waited for.
const MISSED_REPORTS_MAX: u32 = 2;

impl Coordinator<'_> {
    pub(super) async fn report(&self) {
        // How far each member's clock is ahead of this one's. At first, the last coordinator's
        // word.
        let (mut skews, mut median) = (BTreeMap::new(), self.archiver.state().clock_offset_ms);
        loop {
            let next = self.host.now().after(self.limits.cut_interval);
            let reported = self.report_to_all(&mut skews, median).await;
            self.outcome(Activity::Reporting, reported);
            let mut sorted: Vec<i64> = skews.values().copied().collect();
            sorted.sort_unstable();
            // Of two clocks in the middle, the one that is closer to the time so far.
            let middle = [sorted.len().saturating_sub(1) / 2, sorted.len() / 2];
            let middle = middle.into_iter().filter_map(|at| sorted.get(at).copied());
            median = middle.min_by_key(|skew| skew.abs_diff(median)).unwrap_or(median);
            self.archiver.state().clock_offset_ms = median;
            if fence_of(self.host) == WriteFence::Temporary {
                self.has_fence.notify_one();
            }
            self.host.sleep(next).await;
        }
    }

    pub(super) fn is_unreachable(&self, member: NodeId) -> bool {
        let missed = self.state().missed_reports.get(&member).copied();
        member != self.host.member() && missed >= Some(MISSED_REPORTS_MAX)
    }

    /// Waits until a member does not answer any more.
    pub(super) async fn unreachable(&self, member: NodeId) -> Error {
        while !self.is_unreachable(member) {
            self.host.pause(self.limits.cut_interval).await;
        }
        no_response(self.host, member)
    }

    async fn report_to_all(
        &self,
        skews: &mut BTreeMap<NodeId, i64>,
        median: i64,
    ) -> Result<(), Error> {
        let (members, report, mut calls) = (members(self.host)?, self.own_report(), Vec::new());
        skews.retain(|member, _| members.contains(member));
        skews.insert(self.host.member(), 0);
        for member in members {
            let clock_offset_ms = skews.get(&member).map(|skew| median.saturating_sub(*skew));
            let report = Call::Report(Report { clock_offset_ms, ..report.clone() });
            calls.push(async move {
                let sent = self.host.wall_ms();
                let answer = call(self.host, member, &report, CALL_TIMEOUT).await;
                (member, sent..=self.host.wall_ms().max(sent), answer)
            });
        }
        let (answers, mut problems) = (all(calls).await, Vec::new());
        let mut state = self.state();
        let missed = std::mem::take(&mut state.missed_reports);
        state.is_key_agreed = true;
        for (member, during, answer) in answers {
            let mut key = None;
            match answer {
                Ok((Answer::Reported { wall_ms, key: used }, _)) => {
                    let nearest = wall_ms.clamp(*during.start(), *during.end());
                    skews.insert(member, wall_ms.saturating_sub(nearest));
                    key = Some(used);
                }
                Err(Error::Failed(problem)) => problems.push(problem),
                _ => {
                    state.missed_reports.insert(member, missed.get(&member).unwrap_or(&0) + 1);
                }
            }
            state.is_key_agreed &= key == Some(self.archiver.archive().keys.writing().id);
        }
        problems.sort();
        if problems.is_empty() { Ok(()) } else { Err(Error::Failed(problems.join("; "))) }
    }

    fn own_report(&self) -> Report {
        let mut report = Report { problems: self.problems(), ..Report::default() };
        let Some(head) = self.head() else { return report };
        (report.identity, report.last_cut) = (Some(head.identity.clone()), head.manifest.last_cut);
        for (group, stream) in &head.manifest.streams {
            report.archived.insert(*group, stream.end.index);
            report.leaderless_version.extend(&stream.version);
        }
        let time_ms = self.archiver.time_ms(self.host);
        let since_cut = report.last_cut.map(|cut| time_ms.saturating_sub(cut.time_ms));
        let since_complete = self.state().complete_until.map(|until| self.host.now().since(until));
        report.age = since_complete.or(since_cut.map(Duration::from_millis));
        report
    }
}

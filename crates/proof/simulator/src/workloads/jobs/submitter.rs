//! Submits one job after the other until the faults end, cancels a few, and has each judged.

use super::Site;
use super::job_output::{self, End, Outcome};
use super::random_job::Job;
use super::workflow_calls::{self, NAMESPACE, WorkflowCalls, execution};
use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use mapreduce_jobs::driver::start_request;
use mapreduce_jobs::outline::Outline;
use temporal_api::workflowservice::v1::RequestCancelWorkflowExecutionRequest;
use workflows::{Ask, Call};

/// At each look at its job.
const CANCELS: Chance = Chance(3_000);

pub(super) struct Submitter {
    calls: WorkflowCalls,
    rng: Rng,
    job: Option<String>,
    /// Whether its last look has found the job's workflow.
    is_started: bool,
    has_asked: bool,
}

impl Submitter {
    pub(super) fn new(number: u64, rng: Rng) -> Submitter {
        let calls = WorkflowCalls::new(number);
        Submitter { calls, rng, job: None, is_started: false, has_asked: false }
    }
}

impl Client for Submitter {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        if let Some(founding) = self.calls.founding() {
            return founding;
        }
        let site = judges.of::<Site>();
        if self.job.is_none() && site.answers_since_healing.is_none() {
            let id = format!("job-{}", site.jobs.len());
            site.jobs.insert(id.clone(), Job::draw(&mut self.rng));
            (self.job, self.is_started) = (Some(id), false);
        }
        let action = match &self.job {
            _ if std::mem::take(&mut self.has_asked) => Action::LookAfter,
            Some(id) if !self.is_started => {
                let timeout_ms = site.timeout_ms;
                let outline = Outline { timeout_ms, ..site.jobs[id].plan.outline() };
                let start = start_request(NAMESPACE, id, &outline);
                self.has_asked = true;
                self.calls.propose(now, Call::StartWorkflow, &start, Ask::default())
            }
            Some(id) if self.rng.chance(CANCELS) => {
                let cancel = RequestCancelWorkflowExecutionRequest {
                    namespace: NAMESPACE.to_owned(),
                    workflow_execution: Some(execution(id)),
                    ..Default::default()
                };
                self.calls.propose(now, Call::RequestCancel, &cancel, Ask::default())
            }
            _ => Action::LookAfter,
        };
        self.calls.request(action)
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        self.calls.hear(&response);
        let Some((reader, id)) = workflow_calls::reader(&response).zip(self.job.clone()) else {
            return Ok(());
        };
        let events = workflow_calls::history(&reader, &id);
        self.is_started = !events.is_empty();
        let Some(end) = End::of(&events) else { return Ok(()) };
        self.job = None;
        if end.outcome == Outcome::Completed {
            judges.marks.reach(Mark::JobCompleted);
        }
        let job = judges.of::<Site>().jobs.get_mut(&id).expect("jobs are kept");
        job.end = Some(end);
        job_output::check(job)
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(80 * MILLISECOND)
    }
}

//! `quorate status`: shows the state of every member.

use admin::status_report;

use super::Failure;
use crate::arguments::StatusOptions;

/// Prints a table or JSON. If a member does not answer, that is a failure.
pub(super) fn run(options: &StatusOptions) -> Result<(), Failure> {
    let access = options.access.access()?;
    let report = super::on_one_thread(status_report::diagnose(&access, &options.endpoints))?;
    if options.json {
        super::say(report.to_json());
    } else {
        super::say(report.to_string().trim_end());
    }
    report.shortcoming().map_or(Ok(()), |_| Err(Failure::Told))
}

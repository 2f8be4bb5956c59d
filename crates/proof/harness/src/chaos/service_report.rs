//! What the report and the summary of a chaos run say of services: RTO and RPO for each fault, and
//! what an application has observed. Not here: the rest of the page (`chaos_report`).

use crate::chaos::journal::{FaultRecord, Journal};
use crate::chaos::service_chart;
use crate::chaos::service_effect::{ServiceEffect, ServiceTotals};
use crate::chaos::timeline_chart::escape;
use crate::loads::region_probe::AVAILABLE;
use crate::verdicts::verdict::Outcome;

/// A section of the page; empty if the run had no services.
pub(crate) fn section(journal: &Journal) -> String {
    if journal.services.is_empty() {
        return String::new();
    }
    let names = journal.services.keys().map(|name| format!("<th>{}</th>", escape(name)));
    let rows: String = journal.faults.iter().map(|fault| row(journal, fault)).collect();
    let total = |of: &ServiceTotals| {
        format!(
            "<td>{} acknowledged<br>{} lost, {} duplicated</td>",
            of.acknowledged, of.lost, of.doubled
        )
    };
    let said = journal.application.iter().flat_map(|application| &application.check_said);
    let said = said.map(|line| escape(line)).collect::<Vec<_>>().join("\n");
    format!(
        "<h2>Services under faults</h2>\n<p>Operations that <i class=\"key good\"></i> succeeded \
         and that <i class=\"key bad\"></i> failed. Blank: none completed. Shaded: a fault.</p>\n\
         <figure>{}</figure>\n\
         <table class=\"services\"><tr><th>Fault</th>{}</tr>\n{rows}<tr><td>Whole run</td>{}</tr>\n\
         </table>\n<p class=\"small\">RTO: the longest time between two successful operations. \
         RPO: how far back acknowledged operations are lost.</p>\n{}",
        service_chart::draw(journal),
        names.collect::<String>(),
        journal.services.values().map(total).collect::<String>(),
        if said.is_empty() {
            said
        } else {
            format!("<h3>Output of the check</h3><pre>{said}</pre>\n")
        }
    )
}

fn row(journal: &Journal, fault: &FaultRecord) -> String {
    let cell = |name: &String| match fault.services.get(name) {
        Some(effect) => {
            let class = if effect.lost > 0 { " class=\"lost\"" } else { "" };
            format!("<td{class}>RTO <b>{}</b><br>RPO {}</td>", rto(effect), rpo(effect))
        }
        None => "<td>-</td>".to_owned(),
    };
    format!(
        "<tr><td title=\"{}\"><b>{}</b> at {} s<br>{}</td>{}</tr>\n",
        escape(&fault.description),
        fault.fault,
        fault.began_ms / 1000,
        escape(&fault.hit.join(", ")),
        journal.services.keys().map(cell).collect::<String>()
    )
}

/// Lines for a terminal, to follow that of the fault.
pub(crate) fn fault_lines(fault: &FaultRecord) -> impl Iterator<Item = String> {
    let line = |(name, effect)| format!("  {name:16}  RTO {:>8}  RPO {}", rto(effect), rpo(effect));
    fault.services.iter().map(line)
}

/// Lines for a terminal: the application's states, gauges and check.
pub(crate) fn application_lines(journal: &Journal) -> Vec<String> {
    let Some(application) = &journal.application else { return Vec::new() };
    let mut lines = Vec::new();
    for (name, changes) in &application.observations.states {
        let changes = changes.iter().map(|it| format!("{} at {} s", it.value, it.at_ms / 1000));
        lines.push(format!("{name}: {}", changes.collect::<Vec<_>>().join(", ")));
    }
    for (name, gauge) in &application.observations.gauges {
        let highest = gauge.readings.iter().map(|reading| reading.value).fold(f64::MIN, f64::max);
        let alert = gauge.alert.map(|alert| format!(", alert at {alert}")).unwrap_or_default();
        lines.push(format!("{name}: highest {highest:.1}{alert}"));
    }
    lines.extend(application.check_said.iter().cloned());
    lines
}

/// The result of an application in one line; `None` if the run had none.
pub(crate) fn conclusion(journal: &Journal) -> Option<String> {
    journal.application.as_ref()?;
    // What the probe misses comes back with its region.
    let services = journal.services.iter().filter(|(name, _)| *name != AVAILABLE);
    let lost: usize = services.clone().map(|(_, totals)| totals.lost).sum();
    let doubled: usize = services.map(|(_, totals)| totals.doubled).sum();
    let failed = journal.verdicts.iter().filter(|verdict| verdict.outcome != Outcome::Held);
    let failed: Vec<&str> = failed.map(|verdict| verdict.checker).collect();
    Some(match (failed.is_empty(), lost + doubled) {
        (false, 0) => format!("failed: {}", failed.join(", ")),
        _ => format!("{lost} lost, {doubled} doubled"),
    })
}

fn rto(effect: &ServiceEffect) -> String {
    effect.rto_ms.map_or("-".to_owned(), time)
}

fn rpo(effect: &ServiceEffect) -> String {
    match effect.lost {
        0 => "0".to_owned(),
        lost => format!("{} ({lost} lost)", time(effect.rpo_ms)),
    }
}

fn time(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", ms as f64 / 1000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::journal::{self, ApplicationRecord};
    use crate::loads::application_lines::Transcript;
    use crate::loads::service_log::ServiceLog;

    fn with_application(lost: usize) -> Journal {
        let mut transcript = Transcript::default();
        for line in [
            r#"{"state": "breaker", "value": "<open>"}"#,
            r#"{"gauge": "lag", "value": 2.5, "alert": 600}"#,
        ] {
            transcript.read(line, 0, &ServiceLog::default());
        }
        let mut journal = journal::tests::example();
        let check_said = vec!["1 < 2".to_owned()];
        journal.application =
            Some(ApplicationRecord { observations: transcript.observations, check_said });
        let totals =
            ServiceTotals { acknowledged: 9, failed: 1, lost, doubled: 0, timeline: Vec::new() };
        journal.services.insert("<orders>".to_owned(), totals);
        let effect = ServiceEffect { rto_ms: Some(1300), lost, rpo_ms: 40 };
        journal.faults[0].services.insert("<orders>".to_owned(), effect);
        journal
    }

    #[test]
    fn the_section_has_every_figure_and_escapes_the_application_s_words() {
        assert_eq!(section(&journal::tests::example()), "");
        let section = section(&with_application(2));
        for part in [
            "RTO <b>1.3 s</b><br>RPO 40 ms (2 lost)",
            "highest 2.5, alert at 600",
            "&lt;open&gt;",
            "<pre>1 &lt; 2</pre>",
        ] {
            assert!(section.contains(part), "{part} is missing: {section}");
        }
        assert!(!section.contains("<orders>"), "{section}");
    }

    #[test]
    fn a_run_that_failed_never_concludes_that_nothing_was_lost() {
        assert_eq!(conclusion(&journal::tests::example()), None);
        assert_eq!(conclusion(&with_application(2)).as_deref(), Some("2 lost, 0 doubled"));
        let mut journal = with_application(0);
        assert_eq!(conclusion(&journal).as_deref(), Some("failed: durability, durability"));
        journal.verdicts.truncate(1);
        assert_eq!(conclusion(&journal).as_deref(), Some("0 lost, 0 doubled"));
    }
}

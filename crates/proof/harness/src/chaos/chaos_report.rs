//! The report of a chaos run: a single HTML page without external files, for readers who have never
//! seen one.

use std::fmt::Write;

use crate::chaos::chaos_plan::Fault;
use crate::chaos::journal::{FaultRecord, Journal};
use crate::chaos::latency_chart;
use crate::chaos::service_report;
use crate::chaos::timeline_chart::{self, escape};
use crate::loads::open_loop::Level;
use crate::verdicts::verdict::{Outcome, Verdict};

const STYLE: &str = include_str!("chaos_report.css");

pub(crate) fn page(journal: &Journal) -> String {
    let title = match journal.green {
        true => "Chaos report: every guarantee held",
        false => "Chaos report: guarantees were violated",
    };
    let sections = [
        headline(journal, title),
        service_report::section(journal),
        numbers(journal),
        verdicts(&journal.verdicts),
        timeline(journal),
        faults(journal),
        latencies(journal),
        reading(journal),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n{}</body>\n</html>\n",
        sections.concat()
    )
}

fn headline(journal: &Journal, title: &str) -> String {
    let class = if journal.green { "held" } else { "broken" };
    // Quorate's nodes report the version of etcd whose API they serve.
    let reported = escape(&journal.server_version);
    let subject = match journal.target {
        "quorate" => format!("Quorate {}, started for this run", journal.version),
        "lab" => format!("the lab's {reported}, started for this run"),
        "etcd" => format!("stock etcd {reported}, started for this run for comparison"),
        _ => format!("a cluster that was running already, with the API of etcd {reported}"),
    };
    let subject = match journal.regions {
        Some(of) => format!("{subject}, in {} regions {} ms apart", of.count, of.round_trip_ms),
        None => subject,
    };
    let broken = journal.verdicts.iter().filter(|verdict| verdict.outcome != Outcome::Held);
    let sentence = match broken.count() {
        0 if journal.application.is_some() => format!(
            "{} faults were injected under the application's load, and its check passed: {}.",
            journal.faults.len(),
            service_report::conclusion(journal).unwrap_or_default()
        ),
        0 => format!(
            "{} faults were injected under load; afterwards every acknowledged write was there, \
             every response was consistent, and every node {}.",
            journal.faults.len(),
            if journal.target == "lab" { "was up again" } else { "had the same history" }
        ),
        broken => format!(
            "{broken} of {} checks did not pass. Their findings are below, in red.",
            journal.verdicts.len()
        ),
    };
    format!(
        "<header class=\"{class}\"><h1>{title}</h1><p>{sentence}</p>\n\
         <p class=\"small\">{} nodes of {subject}; workload {}, seed {}, \
         {} seconds; by quorate {}.</p></header>\n",
        journal.members.len(),
        journal.workload,
        journal.seed,
        journal.duration_ms / 1000,
        journal.version
    )
}

fn numbers(journal: &Journal) -> String {
    let totals = &journal.totals;
    let longest = journal.faults.iter().filter_map(|fault| fault.rto_ms).max();
    let tiles = [
        (totals.completed.to_string(), "operations completed"),
        (totals.acknowledged_writes.to_string(), "writes acknowledged"),
        (totals.rpo_acked_lost.to_string(), "of them lost (RPO)"),
        (journal.faults.len().to_string(), "faults injected"),
        (milliseconds(longest), "longest time without a write"),
        (totals.unknown.to_string(), "operations of unknown outcome"),
    ];
    let tile = |(number, words): &(String, &str)| {
        format!("<div><b>{number}</b><span>{words}</span></div>\n")
    };
    let heading = if journal.services.is_empty() { "" } else { "<h2>etcd keys</h2>\n" };
    let tiles: String = tiles.iter().map(tile).collect();
    format!("{heading}<div class=\"tiles\">\n{tiles}</div>\n")
}

fn verdicts(verdicts: &[Verdict]) -> String {
    let mut rows = String::new();
    for verdict in verdicts {
        let (class, word) = match verdict.outcome {
            Outcome::Held => ("held", "held"),
            Outcome::Broken => ("broken", "BROKEN"),
            Outcome::Undecided => ("broken", "undecided"),
        };
        let complaints = verdict.complaints.iter();
        let complaints = complaints.map(|text| format!("<pre>{}</pre>", escape(text)));
        put(
            &mut rows,
            format_args!(
                "<tr class=\"{class}\"><td>{}</td><td>{}{}</td><td class=\"number\">{}</td>\
             <td>{word}</td></tr>",
                escape(verdict.checker),
                escape(verdict.promise),
                complaints.collect::<String>(),
                verdict.checked
            ),
        );
    }
    format!(
        "<h2>Guarantees</h2>\n<p>Each checker uses only the responses that clients received and \
         the data that nodes return afterwards. A checker that cannot decide counts as a \
         failure.</p>\n<table><tr><th>Checker</th><th>Guarantee</th><th>Checked</th><th>Verdict\
         </th></tr>\n{rows}</table>\n"
    )
}

fn timeline(journal: &Journal) -> String {
    format!(
        "<h2>Timeline</h2>\n<p>Shaded: a fault, from its start until every node was up again. \
         Top: the share of requests, across all nodes, that were served in time. Middle: write \
         latency, <i class=\"key line50\"></i> p50 and <i class=\"key line99\"></i> p99. \
         Bottom: the role that each node reported. The \
         slider steps through the changes.</p>\n<figure>{}</figure>\n",
        timeline_chart::draw(journal)
    )
}

fn faults(journal: &Journal) -> String {
    if journal.faults.is_empty() {
        return "<h2>Faults</h2>\n<p>None was injected.</p>\n".to_owned();
    }
    let rows: String = journal.faults.iter().map(fault_row).collect();
    let mut kinds: Vec<Fault> = journal.faults.iter().map(|fault| fault.fault).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let of_topics = match journal.totals.topics {
        Some(_) => "<th>Produce outage, worst partition</th>",
        None => "",
    };
    let of_available = match journal.faults[0].available_rto_ms {
        Some(_) => "<th>Active-active outage, worst unaffected node</th>",
        None => "",
    };
    let kind = |fault: &Fault| format!("<li><b>{fault}</b>: {}</li>\n", fault.explanation());
    format!(
        "<h2>Faults</h2>\n<table><tr><th>At</th><th>Fault</th><th>What was done</th>\
         <th>Detection time</th><th>Write outage (RTO)</th><th>Lost (RPO)</th>\
         <th>Availability, unaffected nodes</th><th>Availability, all nodes</th>\
         <th>Recovery time</th>{of_topics}{of_available}</tr>\n{rows}\
         </table>\n<ul>\n{}</ul>\n",
        kinds.iter().map(kind).collect::<String>()
    )
}

fn fault_row(fault: &FaultRecord) -> String {
    let percent = |share: f64| format!("{:.1} %", share * 100.0);
    let mut cells = vec![
        format!("{}.{} s", fault.began_ms / 1000, fault.began_ms % 1000 / 100),
        fault.fault.to_string(),
        escape(&fault.description),
        milliseconds(fault.detection_ms),
        milliseconds(fault.rto_ms),
        fault.rpo_acked_lost.to_string(),
        fault.availability.elsewhere.map_or("-".to_owned(), percent),
        percent(fault.availability.all),
        milliseconds(Some(fault.recovered_ms - fault.ended_ms)),
    ];
    cells.extend(fault.records_rto_ms.map(milliseconds));
    cells.extend(fault.available_rto_ms.map(milliseconds));
    let cell = |(nth, text): (usize, &String)| match nth {
        1 | 2 => format!("<td>{text}</td>"),
        _ => format!("<td class=\"number\">{text}</td>"),
    };
    format!("<tr>{}</tr>\n", cells.iter().enumerate().map(cell).collect::<String>())
}

fn latencies(journal: &Journal) -> String {
    let levels = [
        Level::Put,
        Level::Txn,
        Level::LinearizableGet,
        Level::SerializableGet,
        Level::Watch,
        Level::Produce,
        Level::Available,
    ];
    let mut charts = String::new();
    for level in levels {
        if let Some(svg) = latency_chart::draw(level, &journal.faults) {
            put(&mut charts, format_args!("<h3>{}</h3>\n<figure>{svg}</figure>", level.name()));
        }
    }
    if charts.is_empty() {
        return String::new();
    }
    format!(
        "<h2>Latency</h2>\n<p>By consistency level: \
         <i class=\"key before\"></i> before, <i class=\"key during\"></i> during and \
         <i class=\"key after\"></i> after each fault, across all nodes. Dark: p50; light: p99. \
         The scale is logarithmic. Latency counts from a request's scheduled start, and only \
         for requests served within a second. If a fault occurred more than once, its worst \
         latency is shown.</p>\n{charts}"
    )
}

fn reading(journal: &Journal) -> String {
    format!(
        "<h2>Glossary</h2>\n<dl>\n\
         <dt>RPO</dt><dd>Acknowledged writes that are missing on any node at the end. It must be \
         0.</dd>\n\
         <dt>RTO</dt><dd>The longest gap between two successful writes, by any client at any \
         node, that overlaps with the fault. Without a fault it is a few milliseconds. A full \
         disk rejects writes for as long as it is full, by design.</dd>\n\
         <dt>Detection time</dt><dd>From the start of the fault until an unaffected node \
         reported another leader or term. Nodes are polled every 20 ms. A dash means that none \
         reported a change, as when a follower fails.</dd>\n\
         <dt>Availability</dt><dd>The share of requests that got a valid response within a \
         second of their scheduled start, from the start of the fault until every node was up \
         again.</dd>\n\
         <dt>Linearizable, serializable</dt><dd>A linearizable read sees every write that was \
         acknowledged before it began. A serializable read returns one node's local data, which \
         may be stale.</dd>\n</dl>\n\
         <h2>Repeating the run</h2>\n<p>Real processes are not deterministic. The seed repeats \
         the order of faults, their targets (except leaders) and the mix of requests. \
         All numbers on this page are in <code>journal.json</code> beside \
         it.</p>\n<pre>{}</pre>\n",
        escape(&journal.command)
    )
}

fn milliseconds(time: Option<u64>) -> String {
    time.map_or("-".to_owned(), |ms| format!("{ms} ms"))
}

fn put(text: &mut String, row: std::fmt::Arguments<'_>) {
    writeln!(text, "{row}").expect("writing to a string does not fail");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::journal;

    #[test]
    fn a_red_report_names_what_was_broken_as_text() {
        let page = page(&journal::tests::example());
        assert!(page.contains("<title>Chaos report: guarantees were violated</title>"));
        assert!(page.contains("2 of 3 checks did not pass"));
        assert!(page.contains("<pre>&lt;lost&gt; &amp; gone</pre>"), "what was found is escaped");
        assert!(page.contains("undecided"));
    }

    #[test]
    fn only_etcd_has_the_version_of_etcd() {
        let mut journal = journal::tests::example();
        journal.target = "quorate";
        assert!(!page(&journal).contains(&journal.server_version));
        journal.target = "etcd";
        assert!(page(&journal).contains(&format!("stock etcd {}", journal.server_version)));
    }

    #[test]
    fn a_green_report_says_so() {
        let mut journal = journal::tests::example();
        journal.verdicts.truncate(1);
        journal.green = true;
        let page = page(&journal);
        assert!(page.contains("every guarantee held") && !page.contains("BROKEN"));
    }

    #[test]
    fn every_number_of_a_fault_is_in_its_row() {
        let page = page(&journal::tests::example());
        for cell in ["1.5 s", "kill", "40 ms", "187 ms", "97.0 %", "66.0 %", "300 ms"] {
            assert!(page.contains(&format!(">{cell}</td>")), "{cell} is missing");
        }
        assert!(page.contains("<h3>put</h3>") && !page.contains("<h3>transaction</h3>"));
    }

    #[test]
    fn a_run_with_topics_shows_their_outages() {
        let mut journal = journal::tests::example();
        assert!(!page(&journal).contains("Produce outage"));
        journal.totals.topics = Some(journal::TopicTotals::default());
        journal.faults[0].records_rto_ms = Some(Some(1234));
        let page = page(&journal);
        assert!(page.contains("<th>Produce outage") && page.contains(">1234 ms</td></tr>"));
    }

    #[test]
    fn the_page_needs_nothing_from_elsewhere() {
        let page = page(&journal::tests::example()).replace("http://www.w3.org/2000/svg", "");
        for outside in ["http://", "https://", "src=", "@import", "url("] {
            assert!(!page.contains(outside), "{outside} is not ours");
        }
        for element in ["table", "tr", "td", "figure", "svg", "ul", "dl", "header", "div"] {
            let opened = page.matches(&format!("<{element}>")).count()
                + page.matches(&format!("<{element} ")).count();
            let closed = page.matches(&format!("</{element}>")).count();
            assert_eq!(opened, closed, "{element}");
        }
    }
}

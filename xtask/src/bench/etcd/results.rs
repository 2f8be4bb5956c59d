//! The results of all measurements of a run, or why they have none.

use std::collections::BTreeMap;
use std::io::Write;

use serde_json::{Value, json};

use super::contestant::Contestant;
use super::measurement::Measurement;
use super::rows::Row;
use crate::bench::statistics::{Summary, summarize};

/// Identifies a measurement, which is repeated in every round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::bench) struct Place {
    /// Name of the row. For the null baseline, the name that its rows share.
    pub(in crate::bench) row: &'static str,
    pub(in crate::bench) contestant: Contestant,
    /// Number of nodes; 1 for the null baseline.
    pub(in crate::bench) nodes: usize,
}

impl Place {
    pub(in crate::bench) fn of(row: &'static Row, contestant: Contestant, nodes: usize) -> Place {
        let shared = row.null.filter(|_| contestant.is_null());
        Place { row: shared.unwrap_or(row.name), contestant, nodes }
    }
}

/// The results of each measurement, in the order of rounds.
#[derive(Debug, Default)]
pub(in crate::bench) struct Results {
    measured: BTreeMap<Place, Vec<Measurement>>,
    failures: Vec<String>,
}

impl Results {
    /// Adds a result and saves its JSON in `cells`. Returns a line for the log.
    pub(in crate::bench) fn add(
        &mut self,
        round: usize,
        place: Place,
        cell: Result<String, String>,
        cells: &mut impl Write,
    ) -> String {
        let Place { row, contestant, nodes } = place;
        let found = match &cell {
            Ok(report) => ("report", serde_json::from_str(report).unwrap_or(Value::Null)),
            Err(why) => ("error", Value::from(why.as_str())),
        };
        let mut line = json!({
            "round": round + 1, "row": row, "server": contestant.name(), "nodes": nodes,
        });
        line[found.0] = found.1;
        if let Err(error) = writeln!(cells, "{line}") {
            self.complain(format!("round {}: the cell could not be kept: {error}", round + 1));
        }
        let name = format!("{row}, {} on {nodes}", contestant.name());
        match cell.and_then(|report| Measurement::parse(&report)) {
            Ok(measurement) => {
                if let Some((count, why)) = &measurement.failed {
                    let round = round + 1;
                    self.complain(format!("round {round}, {name}: {count} failed, as in: {why}"));
                }
                let said = format!("{name}: {:.0} a second", measurement.per_second);
                self.measured.entry(place).or_default().push(measurement);
                said
            }
            Err(why) => {
                self.complain(format!("round {}, {name}: FAILED: {why}", round + 1));
                format!("{name}: FAILED: {why}")
            }
        }
    }

    /// Adds a failure.
    pub(in crate::bench) fn complain(&mut self, what: String) {
        self.failures.push(what);
    }

    /// All failures, in order.
    pub(in crate::bench) fn failures(&self) -> &[String] {
        &self.failures
    }

    /// Number of rounds with a result.
    pub(in crate::bench) fn rounds(&self, place: Place) -> usize {
        self.measured.get(&place).map_or(0, Vec::len)
    }

    /// The values of all rounds with a result.
    pub(in crate::bench) fn summary(
        &self,
        place: Place,
        value: impl Fn(&Measurement) -> f64,
    ) -> Option<Summary> {
        summarize(self.measured.get(&place).into_iter().flatten().map(value))
    }

    /// The null baseline of a row: the variant that needs less processor time.
    pub(in crate::bench) fn null(&self, row: &'static Row) -> Option<Place> {
        let runtimes = [Contestant::NullCurrentThread, Contestant::NullMultiThread];
        let places = runtimes.map(|contestant| Place::of(row, contestant, 1));
        let measured = places.into_iter().filter_map(|place| {
            row.null?;
            Some((self.summary(place, |cell| cell.per_cpu_second)?.median, place))
        });
        measured.max_by(|(one, _), (other, _)| one.total_cmp(other)).map(|(_, place)| place)
    }
}

#[cfg(test)]
mod tests {
    use super::super::measurement::tests::json;
    use super::super::rows;
    use super::*;

    #[test]
    fn what_fails_is_named_and_leaves_the_other_rounds() {
        let (mut results, mut cells) = (Results::default(), Vec::new());
        let row = rows::named("put-1").expect("it is there");
        let place = Place::of(row, Contestant::Etcd, 3);
        results.add(0, place, Ok(json(10.0, "{}")), &mut cells);
        let said = results.add(1, place, Err("it died".to_owned()), &mut cells);
        assert_eq!(said, "put-1, etcd on 3: FAILED: it died");
        results.add(2, place, Ok(json(30.0, r#"{"slow":4}"#)), &mut cells);
        assert_eq!(results.rounds(place), 2);
        let summary = results.summary(place, |cell| cell.per_second).expect("two rounds");
        assert_eq!((summary.min, summary.median, summary.max), (10.0, 20.0, 30.0));
        assert_eq!(
            results.failures(),
            [
                "round 2, put-1, etcd on 3: FAILED: it died",
                "round 3, put-1, etcd on 3: 4 failed, as in: slow"
            ]
        );
        let kept = String::from_utf8(cells).expect("JSON is text");
        assert_eq!(kept.lines().count(), 3, "{kept}");
        assert!(kept.contains(r#""error":"it died""#), "{kept}");
    }

    #[test]
    fn null_is_the_better_runtime_and_shared_by_all_gets() {
        let (mut results, mut cells) = (Results::default(), Vec::new());
        let get = rows::named("get-restarted").expect("it is there");
        assert_eq!(results.null(get), None);
        let written = rows::named("get-written").expect("it is there");
        for (contestant, per_cpu) in
            [(Contestant::NullCurrentThread, "70.0"), (Contestant::NullMultiThread, "40.0")]
        {
            let report = json(10.0, "{}").replace("40.0", per_cpu);
            results.add(0, Place::of(written, contestant, 1), Ok(report), &mut cells);
        }
        let null = results.null(get).expect("two were measured");
        assert_eq!((null.row, null.contestant), ("get", Contestant::NullCurrentThread));
        let watch = rows::named("watch-1000").expect("it is there");
        assert_eq!(results.null(watch), None);
    }
}

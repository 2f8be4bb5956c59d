//! The writer of Prometheus' text format (version 0.0.4), for the node and all services.
//!
//! Invariant: a label's value is escaped, so a name that a client chose cannot add a sample.

use std::fmt::{Display, Write};

/// The names and values of a sample's labels. The values may be any text.
pub type Labels<'a> = [(&'a str, &'a str)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Only grows.
    Counter,
    Gauge,
    Histogram,
}

/// Appends the samples of one metric.
pub struct MetricFamily<'a> {
    name: &'a str,
    text: &'a mut String,
}

impl<'a> MetricFamily<'a> {
    /// Appends the metric's HELP and TYPE, which it has without samples too.
    pub fn new(text: &'a mut String, kind: MetricKind, name: &'a str, help: &str) -> Self {
        let kind = match kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Histogram => "histogram",
        };
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        MetricFamily { name, text }
    }

    pub fn counter(text: &'a mut String, name: &'a str, help: &str) -> Self {
        MetricFamily::new(text, MetricKind::Counter, name, help)
    }

    pub fn gauge(text: &'a mut String, name: &'a str, help: &str) -> Self {
        MetricFamily::new(text, MetricKind::Gauge, name, help)
    }

    pub fn histogram(text: &'a mut String, name: &'a str, help: &str) -> Self {
        MetricFamily::new(text, MetricKind::Histogram, name, help)
    }

    /// Appends a sample of a counter or gauge.
    pub fn sample(&mut self, labels: &Labels, value: impl Display) {
        self.line("", labels, &value);
    }

    /// Appends a series of a histogram. Each bucket has its upper bound and its own count, without
    /// those below it. The last bound is infinite.
    pub(crate) fn series(&mut self, labels: &Labels, buckets: &[(f64, u64)], sum: impl Display) {
        assert!(buckets.last().is_some_and(|(bound, _)| bound.is_infinite()), "a last bucket");
        let mut counted = 0;
        for (bound, count) in buckets {
            counted += count;
            let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_owned() };
            self.line("_bucket", &[labels, &[("le", &bound)]].concat(), &counted);
        }
        self.line("_sum", labels, &sum);
        self.line("_count", labels, &counted);
    }

    fn line(&mut self, suffix: &str, labels: &Labels, value: &dyn Display) {
        let _ = write!(self.text, "{}{suffix}", self.name);
        for (at, (name, value)) in labels.iter().enumerate() {
            let _ = write!(self.text, "{}{name}=\"", if at == 0 { '{' } else { ',' });
            for letter in value.chars() {
                match letter {
                    '\n' => self.text.push_str("\\n"),
                    '\\' | '"' => self.text.extend(['\\', letter]),
                    _ => self.text.push(letter),
                }
            }
            self.text.push('"');
        }
        let _ = writeln!(self.text, "{} {value}", if labels.is_empty() { "" } else { "}" });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_a_client_chose_stays_within_its_label() {
        let mut text = String::new();
        let mut gauge = MetricFamily::gauge(&mut text, "g", "Help.");
        gauge.sample(&[], 1.0);
        gauge.sample(&[("a", "\"} 1\n\\"), ("b", "x")], 0.5);
        let samples: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(samples, ["g 1", r#"g{a="\"} 1\n\\",b="x"} 0.5"#]);
    }

    #[test]
    fn the_buckets_of_a_histogram_are_cumulative() {
        let mut text = String::new();
        let buckets = [(0.5, 2), (f64::INFINITY, 1)];
        MetricFamily::histogram(&mut text, "h", "Help.").series(&[("a", "b")], &buckets, 7.25);
        let expected = [
            "# HELP h Help.",
            "# TYPE h histogram",
            r#"h_bucket{a="b",le="0.5"} 2"#,
            r#"h_bucket{a="b",le="+Inf"} 3"#,
            r#"h_sum{a="b"} 7.25"#,
            r#"h_count{a="b"} 3"#,
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}

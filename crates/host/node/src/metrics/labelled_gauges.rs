//! Gauges with labels, as Prometheus text, for the metrics of services.

use std::fmt::Write;

/// Appends the samples of one gauge.
pub struct LabelledGauge<'a> {
    name: &'static str,
    text: &'a mut String,
}

impl<'a> LabelledGauge<'a> {
    /// Appends the gauge's HELP and TYPE, which it has without samples too.
    pub fn begin(text: &'a mut String, name: &'static str, help: &str) -> LabelledGauge<'a> {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
        LabelledGauge { name, text }
    }

    /// As [`LabelledGauge::begin`], for values that only grow.
    pub fn counter(text: &'a mut String, name: &'static str, help: &str) -> LabelledGauge<'a> {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} counter");
        LabelledGauge { name, text }
    }

    /// Appends a sample. The labels' values may be any text.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: f64) {
        let pair = |(name, value): &(&str, &str)| {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            format!("{name}=\"{value}\"")
        };
        let labels: Vec<String> = labels.iter().map(pair).collect();
        let _ = if labels.is_empty() {
            writeln!(self.text, "{} {value}", self.name)
        } else {
            writeln!(self.text, "{}{{{}}} {value}", self.name, labels.join(","))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_a_client_chose_stays_within_its_label() {
        let mut text = String::new();
        let mut gauge = LabelledGauge::begin(&mut text, "g", "Help.");
        gauge.sample(&[], 1.0);
        gauge.sample(&[("a", "\"} 1\n\\"), ("b", "x")], 0.5);
        let samples: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(samples, ["g 1", r#"g{a="\"} 1\n\\",b="x"} 0.5"#]);
    }
}

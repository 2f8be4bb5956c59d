//! Draws services, states and gauges over the time of a chaos run as inline SVG, one below the
//! other, with the faults behind them.
//!
//! Gauges have a logarithmic scale, so that small values show beside a far higher alert threshold.

use std::fmt::Write;

use crate::chaos::journal::{BUCKET_MS, Journal};
use crate::chaos::service_effect::ServiceTotals;
use crate::chaos::timeline_chart::escape;
use crate::loads::application_lines::{Gauge, Reading};

const WIDTH: f64 = 960.0;
const LEFT: f64 = 110.0;
const TOP: f64 = 32.0;
const LANE: f64 = 19.0;
const BAR: f64 = 14.0;
const GAUGE: f64 = 62.0;
/// About the width of a letter.
const LETTER: f64 = 6.0;
/// Shorter pauses between successes are the load's pace, and are not shown.
const PAUSE_MS: u64 = 750;

pub(crate) fn draw(journal: &Journal) -> String {
    let mut chart = Chart { svg: String::new(), end_ms: journal.duration_ms.max(1), top: TOP };
    for (name, totals) in &journal.services {
        chart.service(name, totals);
    }
    if let Some(application) = &journal.application {
        for (name, changes) in &application.observations.states {
            chart.state(name, changes);
        }
        for (name, gauge) in &application.observations.gauges {
            chart.gauge(name, gauge);
        }
    }
    let lanes = std::mem::take(&mut chart.svg);
    chart.background(journal);
    format!(
        "<svg viewBox=\"0 0 {WIDTH} {}\" role=\"img\" aria-label=\"services over time\">\n\
         {}{lanes}</svg>\n",
        chart.top + 18.0,
        chart.svg
    )
}

struct Chart {
    svg: String,
    end_ms: u64,
    /// Where the next lane begins.
    top: f64,
}

impl Chart {
    fn background(&mut self, journal: &Journal) {
        let (top, height) = (TOP - 4.0, self.top - TOP + 4.0);
        for (nth, fault) in journal.faults.iter().enumerate() {
            let x = self.x(fault.began_ms);
            let width = (self.x(fault.recovered_ms) - x).max(1.5);
            self.put(format_args!(
                "<rect class=\"fault\" x=\"{x:.1}\" y=\"{top}\" width=\"{width:.1}\" \
                 height=\"{height}\"/>"
            ));
            // Alternate between two lines, so that neighbours do not overlap.
            self.text("name", x, if nth % 2 == 0 { 11.0 } else { 23.0 }, fault.fault.name());
        }
        let step_s = (self.end_ms / 1000).div_ceil(150).max(1) * 10;
        for second in (0..self.end_ms / 1000).step_by(step_s as usize) {
            self.text("second", self.x(second * 1000), self.top + 12.0, &format!("{second} s"));
        }
    }

    fn service(&mut self, name: &str, totals: &ServiceTotals) {
        let good = totals.timeline.iter().filter(|bucket| bucket.acknowledged > 0);
        let good: Vec<u64> = good.map(|bucket| bucket.from_ms).collect();
        for stretch in good.chunk_by(|earlier, later| later - earlier <= PAUSE_MS) {
            self.bar("good", stretch[0], stretch[stretch.len() - 1] + BUCKET_MS);
        }
        for bucket in totals.timeline.iter().filter(|bucket| bucket.failed > 0) {
            self.bar("bad", bucket.from_ms, bucket.from_ms + BUCKET_MS);
        }
        self.end_lane(name, LANE);
    }

    /// The first value counts as the usual one.
    fn state(&mut self, name: &str, changes: &[Reading<String>]) {
        for (nth, Reading { at_ms, value }) in changes.iter().enumerate() {
            let until_ms = changes.get(nth + 1).map_or(self.end_ms, |next| next.at_ms);
            let class = if *value == changes[0].value { "usual" } else { "unusual" };
            self.bar(class, *at_ms, until_ms);
            if self.x(until_ms) - self.x(*at_ms) > LETTER * value.len() as f64 {
                self.text("value", self.x(*at_ms) + 3.0, self.top + 10.5, value);
            }
        }
        self.end_lane(name, LANE);
    }

    fn gauge(&mut self, name: &str, gauge: &Gauge) {
        let highest = gauge.readings.iter().map(|reading| reading.value).fold(0.0, f64::max);
        let scale = highest.max(gauge.alert.unwrap_or(0.0)).max(1.0).ln_1p();
        let bottom = self.top + GAUGE - 4.0;
        let y = |value: f64| bottom - (GAUGE - 18.0) * value.max(0.0).ln_1p() / scale;
        let shown = gauge.readings.iter().filter(|reading| reading.at_ms <= self.end_ms);
        let point = |it: &Reading<f64>| format!("{:.1},{:.1}", self.x(it.at_ms), y(it.value));
        let points = shown.map(point).collect::<Vec<_>>().join(" ");
        self.put(format_args!("<polyline class=\"gauge\" points=\"{points}\"/>"));
        let mut words = format!("highest {highest:.1}");
        if let Some(alert) = gauge.alert {
            let y = y(alert);
            self.put(format_args!(
                "<line class=\"alert\" x1=\"{LEFT}\" x2=\"{WIDTH}\" y1=\"{y:.1}\" y2=\"{y:.1}\"/>"
            ));
            words += &format!(", alert at {alert}");
        }
        self.text("tick", WIDTH, self.top + 10.0, &words);
        self.end_lane(name, GAUGE);
    }

    fn bar(&mut self, class: &str, from_ms: u64, until_ms: u64) {
        let (x, y) = (self.x(from_ms), self.top);
        let width = self.x(until_ms) - x;
        self.put(format_args!(
            "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y}\" width=\"{width:.2}\" height=\"{BAR}\"/>"
        ));
    }

    fn end_lane(&mut self, name: &str, height: f64) {
        self.text("tick", LEFT - 6.0, self.top + height / 2.0 + 1.0, name);
        self.top += height;
    }

    fn text(&mut self, class: &str, x: f64, y: f64, words: &str) {
        let words = escape(words);
        self.put(format_args!("<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{words}</text>"));
    }

    fn x(&self, ms: u64) -> f64 {
        LEFT + (WIDTH - LEFT) * ms.min(self.end_ms) as f64 / self.end_ms as f64
    }

    fn put(&mut self, element: std::fmt::Arguments<'_>) {
        writeln!(self.svg, "{element}").expect("writing to a string does not fail");
    }
}

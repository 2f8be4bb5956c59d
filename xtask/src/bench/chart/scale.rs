//! The chart of `scale`: the busiest node's CPU time, relative to the smallest cluster.

use serde_json::Value;

use super::{WIDTH, missing, picture, rectangle, text};

const TITLE: &str = "CPU time of the busiest node for each request (shorter is better)";
/// The nodes of each cluster, and its colour.
const CLUSTERS: [(&str, &str); 3] = [("3", "#9aa5b1"), ("6", "#4a90c2"), ("9", "#17497a")];
const LOADS: [&str; 16] = [
    "SQL point read",
    "SQL page of four statements",
    "Redis GET",
    "SQL insert",
    "SQL update",
    "Redis SET",
    "SQL update, split table",
    "Redis Cluster SET",
    "Kafka produce, 1 KB",
    "Tenants in one group: update",
    "Tenants in one group: order",
    "Tenants spread: update",
    "Tenants spread: order",
    "One database: order",
    "Split by tenant: order",
    "Split by tenant: pooled order",
];

const LEFT: f64 = 210.0;
/// Room for the figure behind the longest bar.
const RIGHT_MARGIN: f64 = 110.0;
const TOP: f64 = 58.0;
const BAR: f64 = 13.0;
const BARS: f64 = 3.0 * BAR;
const ROW: f64 = BARS + 12.0;

pub(super) fn chart(kept: &Value) -> Result<String, String> {
    let rows = LOADS.iter().map(|load| microseconds(kept, load).ok_or_else(|| missing(load)));
    let rows = rows.collect::<Result<Vec<_>, _>>()?;
    let ratios = rows.iter().flat_map(|row| row.iter().map(|figure| figure / row[0]));
    let unit = (WIDTH - LEFT - RIGHT_MARGIN) / ratios.fold(1.0, f64::max);

    let mut parts = Vec::new();
    for ((nodes, colour), left) in CLUSTERS.into_iter().zip([LEFT, LEFT + 90.0, LEFT + 180.0]) {
        parts.push(rectangle((left, 33.0), (BAR, BAR - 2.0), colour));
        parts.push(text((left + 18.0, 43.0), &format!("{nodes} nodes"), ""));
    }
    let mut top = TOP;
    for (load, row) in LOADS.iter().zip(&rows) {
        parts.push(text((LEFT - 10.0, top + BARS / 2.0 + 3.0), load, r#"text-anchor="end""#));
        for (rank, (figure, (_, colour))) in (0..).zip(row.iter().zip(CLUSTERS)) {
            let (ratio, top) = (figure / row[0], top + BAR * f64::from(rank));
            let growth = if rank == 0 { String::new() } else { format!(" (×{ratio:.2})") };
            let label = format!("{figure:.0} µs{growth}");
            parts.push(rectangle((LEFT, top), (unit * ratio, BAR - 2.0), colour));
            parts.push(text((LEFT + unit * ratio + 5.0, top + 10.0), &label, r#"font-size="11""#));
        }
        top += ROW;
    }
    Ok(picture(TITLE, top, parts))
}

/// The figures of a load in each of the `CLUSTERS`.
fn microseconds(kept: &Value, load: &str) -> Option<Vec<f64>> {
    let figures = &kept["scale"]["busiest_node_microseconds"][load];
    CLUSTERS.iter().map(|(nodes, _)| figures[nodes].as_f64().filter(|it| *it > 0.0)).collect()
}

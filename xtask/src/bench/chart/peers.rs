//! The chart of three nodes: each load as a ratio to the system that Quorate replaces.

use serde_json::Value;

use super::{missing, picture, rectangle, text};

const TITLE: &str = "Three Quorate nodes as a multiple of each peer (right is better)";
/// The name of each bar of a row, its colour, and where its legend begins.
const MEASURES: [(&str, &str, f64); 3] = [
    ("throughput", "#17497a", 12.0),
    ("per CPU second", "#8db4d6", 112.0),
    ("per CPU second of the busiest node", "#d9822b", 242.0),
];

const LABELS_END: f64 = 250.0;
/// Where a ratio of 1 lies.
const PARITY: f64 = 465.0;
/// The width of a factor of two.
const OCTAVE: f64 = 56.0;
const TOP: f64 = 72.0;
const BAR: f64 = 11.0;
const ROW_GAP: f64 = 8.0;

/// Where the figures of a load are kept.
#[derive(Clone, Copy)]
enum Source {
    /// A load of a benchmark, and the peer's name there.
    Load(&'static str, &'static str, &'static str),
    /// A row of `etcd --brief`.
    Etcd(&'static str),
    /// A figure of `files`, which measures CPU time only.
    Files(&'static str),
}

const fn postgres(load: &'static str) -> Source {
    Source::Load("postgres-brief", load, "PostgreSQL, two standbys")
}

const fn redis(load: &'static str) -> Source {
    Source::Load("redis-brief", load, "Redis, two synced replicas")
}

const ROWS: [(&str, Source); 14] = [
    ("PostgreSQL: ORM request", postgres("ORM request")),
    ("PostgreSQL: select-only", postgres("select-only")),
    ("PostgreSQL: tpcb-like", postgres("tpcb-like")),
    ("Redis: GET", redis("GET")),
    ("Redis: SET", redis("majority SET")),
    ("Redis: SET, pipelined", redis("majority SET, 16 at once")),
    ("one Redis: BullMQ jobs", Source::Load("bullmq", "run, 10 at once", "Redis, always synced")),
    ("Kafka: produce", Source::Load("kafka-brief", "small", "Kafka")),
    ("Kafka: consume", Source::Load("kafka-brief", "catch-up", "Kafka")),
    ("etcd: puts, 64 clients", Source::Etcd("put-64x9")),
    ("etcd: linearizable gets", Source::Etcd("get-written")),
    ("Garage: S3 uploads", Source::Files("upload MB per CPU second")),
    ("Garage: S3 downloads", Source::Files("download MB per CPU second")),
    (
        "Temporal dev server: workflows",
        Source::Load("workflows", "one activity", "Temporal, in memory"),
    ),
];

impl Source {
    /// Quorate's figure over the peer's, for each of the `MEASURES`.
    fn ratios(self, kept: &Value) -> [Option<f64>; 3] {
        let ratio = |ours: &Value, peer: &Value| Some(ours.as_f64()? / peer.as_f64()?);
        match self {
            Source::Load(benchmark, load, peer) => {
                let find = |server: &str| cell(&kept[benchmark]["loads"], ("load", load), server);
                let ours = ["Quorate, three nodes, round robin", "Quorate, three nodes", "Quorate"];
                let ours = ours.into_iter().find_map(find);
                // Round robin passes a proxy, so its counterpart is the peer behind one.
                let peer = find(&format!("{peer}, behind a proxy")).or_else(|| find(peer));
                ["per_second", "per_server_second", "per_busiest_second"].map(|name| {
                    ratio(&ours?["figures"][name]["median"], &peer?["figures"][name]["median"])
                })
            }
            Source::Etcd(row) => {
                let find = |server| cell(&kept["etcd-brief"]["cells"], ("row", row), server);
                let of = |name: &str| {
                    ratio(&find("Quorate")?[name]["median"], &find("etcd")?[name]["median"])
                };
                [of("A second"), of("Per server-CPU-second"), None]
            }
            Source::Files(name) => {
                let files = &kept["files"];
                [None, ratio(&files["quorate"][name], &files["garage"][name]), None]
            }
        }
    }
}

fn cell<'a>(cells: &'a Value, (field, load): (&str, &str), server: &str) -> Option<&'a Value> {
    cells.as_array()?.iter().find(|cell| cell[field] == load && cell["server"] == server)
}

pub(super) fn chart(kept: &Value) -> Result<String, String> {
    let (mut rows, mut top, mut most_bars) = (Vec::new(), TOP, 0);
    for (label, source) in ROWS {
        let ratios = source.ratios(kept);
        if ratios == [None; 3] {
            return Err(missing(label));
        }
        // Only some benchmarks measure the busiest node.
        let bars: u8 = if ratios[2].is_some() { 3 } else { 2 };
        let height = BAR * f64::from(bars);
        rows.push(text((LABELS_END, top + height / 2.0 + 3.0), label, r#"text-anchor="end""#));
        for (rank, (ratio, (_, colour, _))) in (0..).zip(ratios.into_iter().zip(MEASURES)) {
            rows.extend(ratio.map(|ratio| ratio_bar(ratio, top + BAR * f64::from(rank), colour)));
        }
        top += height + ROW_GAP;
        most_bars = usize::from(bars).max(most_bars);
    }
    Ok(picture(TITLE, top, [frame(top, most_bars), rows].concat()))
}

/// The legend of the first `bars` measures, and the axis.
fn frame(bottom: f64, bars: usize) -> Vec<String> {
    let mut parts = Vec::new();
    for (name, colour, left) in MEASURES.into_iter().take(bars) {
        parts.push(rectangle((left, 33.0), (BAR, BAR), colour));
        parts.push(text((left + 16.0, 43.0), name, ""));
    }
    for (octaves, tick) in (-3..).zip(["1/8", "1/4", "1/2", "1", "2", "4", "8"]) {
        let x = PARITY + OCTAVE * f64::from(octaves);
        let colour = if octaves == 0 { "#333" } else { "#e4e7eb" };
        parts.push(rectangle((x, TOP - 6.0), (1.0, bottom - TOP + 2.0), colour));
        parts.push(text((x, TOP - 11.0), tick, r#"text-anchor="middle""#));
    }
    parts
}

/// The scale is logarithmic, so that a loss is as long as a win by the same factor.
fn ratio_bar(ratio: f64, top: f64, colour: &str) -> String {
    let length = OCTAVE * ratio.log2().clamp(-3.2, 3.8);
    let bar = rectangle((PARITY + length.min(0.0), top), (length.abs(), BAR - 1.0), colour);
    let (gap, anchor) = if length < 0.0 { (-4.0, "end") } else { (5.0, "start") };
    let figure = if ratio < 1.0 { format!("{ratio:.2}") } else { format!("{ratio:.1}") };
    let attributes = format!(r#"font-size="11" text-anchor="{anchor}""#);
    bar + &text((PARITY + length + gap, top + BAR - 2.0), &figure, &attributes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_ratio_is_that_of_round_robin_to_the_peer_behind_a_proxy() {
        let cell = |server: &str, rate: f64, per_cpu: f64| {
            let figures = json!({
                "per_second": { "median": rate }, "per_server_second": { "median": per_cpu },
                "per_busiest_second": { "median": rate + per_cpu },
            });
            json!({ "load": "tpcb-like", "server": server, "figures": figures })
        };
        let kept = json!({ "postgres-brief": { "loads": [
            cell("Quorate, three nodes, at the leader", 900.0, 900.0),
            cell("Quorate, three nodes, round robin", 400.0, 50.0),
            cell("PostgreSQL, two standbys", 999.0, 999.0),
            cell("PostgreSQL, two standbys, behind a proxy", 800.0, 400.0),
        ]}});
        assert_eq!(postgres("tpcb-like").ratios(&kept), [Some(0.5), Some(0.125), Some(0.375)]);
    }

    #[test]
    fn a_loss_points_left_as_far_as_a_win_points_right() {
        assert!(ratio_bar(0.5, 0.0, "red").starts_with(r#"<rect x="409" y="0" width="56" "#));
        assert!(ratio_bar(2.0, 0.0, "red").starts_with(r#"<rect x="465" y="0" width="56" "#));
    }
}

//! Metrics of admission control: the writes of this member's clients that wait, by group and cause.

use crate::NodeHandle;
use replica::{AdmissionStatus, Bottleneck, NodeStatus};
use std::fmt::Write;

/// Further labels, each with a leading comma, and the value.
type Sample = (String, f64);

struct Family {
    /// After `quorate_admission_`. Counters end in `_total`.
    name: &'static str,
    help: &'static str,
    samples: fn(&AdmissionStatus) -> Vec<Sample>,
}

const FAMILIES: [Family; 7] = [
    Family {
        name: "queued_bytes",
        help: "Bytes of writes that wait for admission.",
        samples: |status| only(status.queued_bytes as f64),
    },
    Family {
        name: "window_bytes",
        help: "Bytes of bulk writes that may be in flight.",
        samples: |status| only(status.window_bytes as f64),
    },
    Family {
        name: "delayed_total",
        help: "Writes that were admitted after a wait.",
        samples: |status| only(status.delayed as f64),
    },
    Family {
        name: "delay_seconds_total",
        help: "The sum of those waits.",
        samples: |status| only(status.delay.as_secs_f64()),
    },
    Family {
        name: "rejected_total",
        help: "Writes that were rejected and changed nothing.",
        samples: |status| {
            let counts = [("deadline", status.expired), ("queue_full", status.overflowed)];
            counts.map(|(reason, count)| (format!(",reason=\"{reason}\""), count as f64)).into()
        },
    },
    Family {
        name: "throttled",
        help: "1 for the cause that writes have waited for during most of the last second.",
        samples: |status| status.throttle.iter().map(|it| (cause(it.bottleneck), 1.0)).collect(),
    },
    Family {
        name: "unpaced",
        help: "1 for a replica that is so slow that bulk writes no longer wait for it.",
        samples: |status| status.unpaced.iter().map(|id| (format!(",To=\"{id}\""), 1.0)).collect(),
    },
];

impl NodeHandle {
    pub(super) fn render_admission(&self, status: &NodeStatus, text: &mut String) {
        // If the engine fails, the node is stopping.
        let founded = self.cluster().and_then(|core| core.groups()).unwrap_or_default();
        for Family { name, help, samples } in FAMILIES {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("quorate_admission_{name}");
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for group in &status.groups {
                let service = self.service_of(group.group, founded.get(&group.group));
                let labels = format!("group=\"{}\",service=\"{service}\"", group.group.0);
                for (more, value) in samples(&group.admission) {
                    let _ = writeln!(text, "{name}{{{labels}{more}}} {value}");
                }
            }
        }
    }
}

fn only(value: f64) -> Vec<Sample> {
    vec![(String::new(), value)]
}

fn cause(bottleneck: Option<Bottleneck>) -> String {
    match bottleneck {
        Some(Bottleneck { member, stage }) => {
            format!(",cause=\"{}\",To=\"{member}\"", stage.name())
        }
        None => ",cause=\"majority\"".to_owned(),
    }
}

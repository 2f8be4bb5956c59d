//! Metrics of admission control: the writes of this member's clients that wait, by group and cause.

use crate::NodeHandle;
use crate::metrics::metric_family::{MetricFamily, MetricKind};
use replica::{AdmissionStatus, Bottleneck, NodeStatus};

/// Labels beside those of the group.
type OwnLabels = Vec<(&'static str, String)>;
type Sample = (OwnLabels, f64);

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
            counts.map(|(reason, count)| (vec![("reason", reason.to_owned())], count as f64)).into()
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
        samples: |status| {
            status.unpaced.iter().map(|id| (vec![("To", id.to_string())], 1.0)).collect()
        },
    },
];

impl NodeHandle {
    pub(super) fn render_admission(&self, status: &NodeStatus, text: &mut String) {
        // If the engine fails, the node is stopping.
        let founded = self.cluster().and_then(|core| core.groups()).unwrap_or_default();
        for Family { name, help, samples } in FAMILIES {
            let kind =
                if name.ends_with("_total") { MetricKind::Counter } else { MetricKind::Gauge };
            let name = format!("quorate_admission_{name}");
            let mut family = MetricFamily::new(text, kind, &name, help);
            for group in &status.groups {
                let service = self.service_of(group.group, founded.get(&group.group));
                let id = group.group.0.to_string();
                for (more, value) in samples(&group.admission) {
                    let mut labels = vec![("group", id.as_str()), ("service", service)];
                    labels.extend(more.iter().map(|(name, value)| (*name, value.as_str())));
                    family.sample(&labels, value);
                }
            }
        }
    }
}

fn only(value: f64) -> Vec<Sample> {
    vec![(Vec::new(), value)]
}

fn cause(bottleneck: Option<Bottleneck>) -> OwnLabels {
    match bottleneck {
        Some(Bottleneck { member, stage }) => {
            vec![("cause", stage.name().to_owned()), ("To", member.to_string())]
        }
        None => vec![("cause", "majority".to_owned())],
    }
}

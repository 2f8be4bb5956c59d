//! SWIM's load does not grow with the group, and Lifeguard keeps a slow member from accusing
//! others. Phi's timeout follows the regularity of a member's heartbeats.

use std::time::Duration;

use protocol::NodeId;
use runner::{Crash, Cut, Experiment, Incident, Measurement, Step, Target};

use super::{SECOND, elapsed, facts, figures, quiet};
use crate::failure::Failure;
use crate::protocols::Protocols;
use crate::results::{Claim, measured, time};

/// The member that is slow, irregular or crashed.
const AILING: NodeId = NodeId::server(2);

pub(super) fn reproduce_swim(protocols: &Protocols) -> Result<Vec<Claim>, Failure> {
    let length = 6 * SECOND;
    let load = |name, nodes| -> Result<f64, Failure> {
        let run = measured(protocols, name, nodes, &[], &quiet(length))?;
        Ok(run.messages as f64 / f64::from(nodes) / length.as_secs_f64())
    };
    let swim = [load("swim", 4)?, load("swim", 16)?, load("swim", 64)?];
    let phi = [load("phi", 4)?, load("phi", 16)?];

    // A slow node of the lab is late with its timers too, which hides the effect. Here the member
    // keeps its schedule and reads no message for four seconds.
    let others = (1..=16).map(NodeId::server).filter(|node| *node != AILING).collect();
    let deafness = Step::Partition(Cut { left: others, right: [AILING].into(), one_way: true });
    let incidents =
        vec![(SECOND, Incident::Step(deafness)), (5 * SECOND, Incident::Step(Step::Reconnect))];
    let experiment = Experiment { incidents, ..quiet(length) };
    let wronged = |lifeguard| -> Result<usize, Failure> {
        let run = measured(protocols, "swim", 16, &[("lifeguard", lifeguard)], &experiment)?;
        Ok(facts(&run, "declared dead").filter(|(_, dead)| **dead != AILING.to_string()).count())
    };
    let (plain, guarded) = (wronged("off")?, wronged("on")?);
    Ok(vec![
        Claim {
            expected: "a member's load does not vary with the size of the group (Das et al.)"
                .into(),
            here: format!(
                "{} messages a second among 4, 16 and 64 nodes; with heartbeats to all, \
                 {} among 4 and 16",
                figures(&swim, 1),
                figures(&phi, 0)
            ),
            holds: swim.iter().all(|load| (load / swim[0] - 1.0).abs() < 0.1) && phi[1] > phi[0],
        },
        Claim {
            expected: "a member that reads no message for 4 s declares healthy ones dead, less so \
                with Lifeguard"
                .into(),
            here: format!("{plain} times without Lifeguard and {guarded} with it, among 16 nodes"),
            holds: guarded < plain,
        },
    ])
}

pub(super) fn reproduce_phi(protocols: &Protocols) -> Result<Vec<Claim>, Failure> {
    let (target, crash_at) = (Target::Node(AILING), 20 * SECOND);
    let crash = (crash_at, Incident::Crash { target, how: Crash::Kill, length: crash_at });
    // Twice a second the member stands still, for 100 to 400 ms.
    let pause = |number: u32| {
        let length = SECOND / 10 * (number % 4 + 1);
        (SECOND / 2 * number, Incident::Pause { target, length })
    };
    let punctual = Experiment { incidents: vec![crash.clone()], ..quiet(crash_at) };
    let irregular =
        Experiment { incidents: (0..40).map(pause).chain([crash]).collect(), ..quiet(crash_at) };
    let detect = |detector, experiment| -> Result<Detection, Failure> {
        let run = measured(protocols, "phi", 2, &[("detector", detector)], experiment)?;
        Ok(Detection::of(&run, crash_at))
    };
    let (calm, phi) = (detect("phi", &punctual)?, detect("phi", &irregular)?);
    let fixed = detect("fixed", &irregular)?;
    Ok(vec![
        Claim {
            expected: "phi waits longer for a member whose heartbeats are irregular".into(),
            here: format!(
                "it detects a crash after {}, and with irregular heartbeats after {}",
                time(calm.delay),
                time(phi.delay)
            ),
            holds: calm.mistakes == 0 && calm.delay.is_some() && calm.delay < phi.delay,
        },
        Claim {
            expected: "so it errs less often than a fixed timeout".into(),
            here: format!(
                "{} mistakes in 20 s; a timeout of 350 ms {}",
                phi.mistakes, fixed.mistakes
            ),
            holds: phi.mistakes < fixed.mistakes,
        },
    ])
}

struct Detection {
    /// How often the member was declared dead before its crash.
    mistakes: usize,
    delay: Option<Duration>,
}

impl Detection {
    fn of(run: &Measurement, crash_at: Duration) -> Detection {
        let deaths = facts(run, "declared dead").filter(|(_, dead)| **dead == AILING.to_string());
        let times: Vec<_> = deaths.map(|(reported, _)| elapsed(run, reported.at)).collect();
        Detection {
            mistakes: times.iter().filter(|time| **time < crash_at).count(),
            delay: times.iter().find_map(|time| time.checked_sub(crash_at)),
        }
    }
}

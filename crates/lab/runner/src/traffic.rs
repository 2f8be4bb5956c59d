//! Traffic: the latency and the rate that a user asks for, and the figures that a run then shows.
//!
//! The terms are Maelstrom's. Latency delays messages between servers, and not those of clients.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use protocol::{Operation, Reply, Rng, SyntaxError};

use crate::nanos;
use crate::promises::Call;

/// What a run gets in place of its usual network and load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The mean time of a message between two servers.
    pub latency: Duration,
    /// How single messages differ from that mean.
    pub distribution: Distribution,
    /// Operations a second, of all clients together.
    pub rate: Option<u64>,
}

/// The distribution of latencies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    /// Each is the mean.
    #[default]
    Constant,
    /// From zero to twice the mean.
    Uniform,
    /// Most are below the mean, and a few far above.
    Exponential,
}

impl Traffic {
    /// The latency of one message.
    pub fn draw_latency(&self, random: &mut Rng) -> Duration {
        let mean = nanos(self.latency);
        Duration::from_nanos(match self.distribution {
            _ if mean == 0 => 0,
            Distribution::Constant => mean,
            Distribution::Uniform => random.below(2 * mean),
            Distribution::Exponential => random.exponential(mean),
        })
    }
}

impl FromStr for Distribution {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Distribution, SyntaxError> {
        match text {
            "constant" => Ok(Distribution::Constant),
            "uniform" => Ok(Distribution::Uniform),
            "exponential" => Ok(Distribution::Exponential),
            _ => Err(SyntaxError::new("constant, uniform or exponential", text)),
        }
    }
}

/// What a run has cost.
#[derive(Clone, Debug, PartialEq)]
pub struct Figures {
    /// Messages between servers, for each operation that a client began.
    pub messages_per_operation: f64,
    /// From a call to its answer, ascending.
    pub latencies: Vec<Duration>,
    /// For each acknowledged broadcast: the time until the last read that missed it, ascending.
    pub stable_latencies: Vec<Duration>,
}

impl Figures {
    /// The figures of a run in which servers sent each other so many messages.
    #[must_use]
    pub fn of(history: &[Call], messages: u64) -> Figures {
        let answered = || history.iter().filter(|call| call.answer().is_some());
        let since = |from: &Call, to: u64| Duration::from_nanos(to.saturating_sub(from.at.0));
        let latency = |call: &Call| Some(since(call, call.end.as_ref()?.at.0));
        let stable_latency = |call: &Call| {
            let Operation::Broadcast(message) = &call.request.operation else { return None };
            let misses = |read: &&Call| match read.answer() {
                Some(Reply::Values(all)) => !all.contains(message),
                _ => false,
            };
            Some(history.iter().rfind(misses).map_or(Duration::ZERO, |it| since(call, it.at.0)))
        };
        let sorted = |mut times: Vec<Duration>| {
            times.sort_unstable();
            times
        };
        Figures {
            messages_per_operation: messages as f64 / history.len().max(1) as f64,
            latencies: sorted(answered().filter_map(latency).collect()),
            stable_latencies: sorted(answered().filter_map(stable_latency).collect()),
        }
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1} messages between servers per operation", self.messages_per_operation)?;
        for (name, times) in
            [("latency", &self.latencies), ("stable latency", &self.stable_latencies)]
        {
            if !times.is_empty() {
                let at =
                    |percent: usize| times[(times.len() - 1) * percent / 100].as_secs_f64() * 1e3;
                let (median, p99, most) = (at(50), at(99), at(100));
                write!(
                    f,
                    "\n{name}: median {median:.1} ms, p99 {p99:.1} ms, maximum {most:.1} ms"
                )?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use determinism::{Instant, MILLISECOND};
    use protocol::{NodeId, Request, RequestId};

    use super::*;
    use crate::promises::Judge;

    #[test]
    fn a_broadcast_is_stable_after_the_last_read_that_misses_it() {
        let mut judge = Judge::new(&[]).unwrap();
        let [with, without] = [vec![1.into()], vec![]].map(Reply::Values);
        let calls = [
            ("broadcast 1", Reply::Done),
            ("read", with.clone()),
            ("read", without),
            ("read", with),
        ];
        for (number, (text, reply)) in (1..).zip(calls) {
            let (id, at) =
                (RequestId { client: NodeId::client(1), number }, 10 * number * MILLISECOND);
            judge.call(Instant(at), Request { id, operation: text.parse().unwrap() });
            judge.outcome(Instant(at + number * MILLISECOND), id, reply);
        }
        assert_eq!(
            Figures::of(judge.history(), 10).to_string(),
            "2.5 messages between servers per operation\n\
             latency: median 2.0 ms, p99 3.0 ms, maximum 4.0 ms\n\
             stable latency: median 20.0 ms, p99 20.0 ms, maximum 20.0 ms"
        );
    }
}

//! Commands for those who look after a server: ACL, SLOWLOG, LATENCY, and others that have little
//! to do here.

mod audit;
mod flushes;
pub(crate) mod maintenance;
pub(crate) mod maxmemory;
pub(crate) mod replica_counts;

use crate::command_info::{categories, in_category, unknown_subcommand};
use crate::connection::Connection;
use crate::monitoring::call_statistics::Called;
use crate::own_commands::{error, text, wrong_number};
use crate::structure_group::now;
use bytes::Bytes;
use node::Access;
use redis_commands::Answer;

fn status(text: &'static str) -> Answer {
    Answer::Status(Bytes::from_static(text.as_bytes()))
}

impl Connection {
    /// Answers a command of this module. The number of arguments is right.
    pub(crate) fn administer(&mut self, name: &str, arguments: &[Bytes]) -> Answer {
        match (name, arguments) {
            ("acl", [subcommand, rest @ ..]) => self.rights(subcommand, rest),
            ("slowlog", [subcommand, rest @ ..]) => self.slow_log(subcommand, rest),
            ("latency", [subcommand, rest @ ..]) => self.latency(subcommand, rest),
            ("role", []) => {
                // Every node takes writes.
                Answer::List(vec![text("master"), Answer::Integer(0), Answer::List(Vec::new())])
            }
            // Whatever is acknowledged is on disk.
            ("lastsave", []) => Answer::Integer(now().as_secs().cast_signed()),
            ("save", []) => Answer::OK,
            ("bgsave" | "bgrewriteaof", _) => status("Every write is saved already"),
            ("module", [subcommand]) if subcommand.eq_ignore_ascii_case(b"list") => {
                Answer::List(Vec::new())
            }
            ("module", _) => error("ERR modules are not supported"),
            ("cluster", _) | ("asking", []) => {
                error("ERR This instance has cluster support disabled")
            }
            ("debug", _) => error(
                "ERR DEBUG command not allowed. It exists for tests of Redis itself, and there is \
                 no setting that allows it here.",
            ),
            _ => error(wrong_number(name)),
        }
    }

    fn rights(&self, subcommand: &Bytes, rest: &[Bytes]) -> Answer {
        let user = self.session.login.user().to_owned();
        match (&*subcommand.to_ascii_lowercase(), rest) {
            (b"whoami", []) => text(user),
            (b"cat", []) => Answer::List(categories().into_iter().map(text).collect()),
            (b"cat", [category]) => {
                let category = String::from_utf8_lossy(category).to_ascii_lowercase();
                if !categories().contains(&*category) {
                    return error(format!("ERR Unknown category '{category}'"));
                }
                Answer::List(in_category(&category).into_iter().map(text).collect())
            }
            // Users are those of the cluster, and others' rights are not told here.
            (b"users", []) => Answer::List(vec![text(user)]),
            (b"list", []) => {
                let is_free = !self.node.is_guarded();
                let rights = if is_free { "nopass sanitize-payload ~* &* +@all" } else { "+@all" };
                Answer::List(vec![text(format!("user {user} on {rights}"))])
            }
            (b"setuser" | b"deluser" | b"load" | b"save" | b"getuser" | b"dryrun", _) => error(
                "ERR users and their permissions are those of the cluster: see quorate user and \
                 quorate role",
            ),
            (b"whoami" | b"cat" | b"users" | b"list", _) => {
                let subcommand = String::from_utf8_lossy(subcommand).to_ascii_lowercase();
                error(wrong_number(&format!("acl|{subcommand}")))
            }
            _ => error(unknown_subcommand("ACL", subcommand)),
        }
    }

    /// Redis watches events only if it is told to, and answers like this otherwise.
    fn latency(&self, subcommand: &Bytes, rest: &[Bytes]) -> Answer {
        match (&*subcommand.to_ascii_lowercase(), rest) {
            (b"latest", []) | (b"history", [_]) => Answer::List(Vec::new()),
            (b"reset", _) => Answer::Integer(0),
            (b"histogram", wanted) => {
                let is_wanted = |called: &Called| {
                    let is = |name: &Bytes| name.eq_ignore_ascii_case(called.name.as_bytes());
                    called.calls > 0 && (wanted.is_empty() || wanted.iter().any(is))
                };
                let called = self.shared.calls.called();
                Answer::Map(
                    called.iter().filter(|one| is_wanted(one)).flat_map(histogram).collect(),
                )
            }
            (b"doctor", []) => text(
                "Events are not watched here. LATENCY HISTOGRAM and the metrics of each node have \
                 the times of all calls.",
            ),
            _ => error(unknown_subcommand("LATENCY", subcommand)),
        }
    }

    /// The slow log holds arguments of other clients.
    fn slow_log(&self, subcommand: &Bytes, rest: &[Bytes]) -> Answer {
        if let Err(why) = self.session.login.check(&self.node, None, (true, false)) {
            return error(why);
        }
        let log = &self.shared.slow_log;
        match (&*subcommand.to_ascii_lowercase(), rest) {
            (b"get", []) => log.last(10),
            (b"get", [count]) => match number(count) {
                Some(-1) => log.last(usize::MAX),
                Some(count @ 0..) => log.last(count as usize),
                _ => error("ERR count should be greater than or equal to -1"),
            },
            (b"len", []) => Answer::count(log.length()),
            (b"reset", []) => {
                log.clear();
                Answer::OK
            }
            _ => error(unknown_subcommand("SLOWLOG", subcommand)),
        }
    }
}

/// The name of a command, and how many of its calls took at most so many microseconds.
fn histogram(called: &Called) -> [Answer; 2] {
    let mut counted = 0;
    let mut bounds = Vec::new();
    for (bound, calls) in called.durations.iter().filter(|(_, calls)| *calls > 0) {
        counted += calls;
        let micros = bound.as_nanos().div_ceil(1000);
        bounds.extend([Answer::count(micros as usize), Answer::Integer(counted.cast_signed())]);
    }
    let parts = vec![
        text("calls"),
        Answer::Integer(called.calls.cast_signed()),
        text("histogram_usec"),
        Answer::Map(bounds),
    ];
    [text(called.name), Answer::Map(parts)]
}

pub(crate) fn number(text: &Bytes) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

//! The audit events of Redis' commands. They name no key, and no argument but those of settings.

use crate::connection::Connection;
use node::audit::{self, Actor, Outcome};
use redis_commands::{Answer, Call, Ending};

/// Settings of one CONFIG SET that its event shows.
const SETTINGS_MAX: usize = 64;

impl Connection {
    pub(crate) fn actor(&self) -> Actor {
        Actor::of("redis", self.session.login.caller(), Some(self.from))
    }

    pub(crate) fn claimed_actor(&self, user: &[u8]) -> Actor {
        Actor::new("redis", &String::from_utf8_lossy(user), Some(self.from))
    }

    /// Writes an event if the error that a command is answered with is a denial.
    pub(crate) fn audit_error(&self, command: &str, error: &str) {
        if is_denial(error) {
            self.actor().denied(&command.to_ascii_uppercase(), error);
        }
    }

    /// Writes the events of calls that went to the leader, with their final answers.
    pub(crate) fn audit_calls(&self, calls: &[Call], ending: &Result<Ending, String>) {
        match ending {
            Ok(Ending::Done(answers)) => self.audit_answers(calls, answers),
            Ok(_) => {}
            Err(why) => {
                for call in calls {
                    if let Some(action) = describe_change(call) {
                        self.actor().administered(&action, Outcome::Unknown, why);
                    } else if let Some(action) = self.describe_flush(call) {
                        self.actor().attempts_to_destroy(&action).end(Outcome::Unknown, why);
                    }
                }
            }
        }
    }

    pub(crate) fn audit_answers(&self, calls: &[Call], answers: &[Answer]) {
        for (call, answer) in calls.iter().zip(answers) {
            match (describe_change(call), answer) {
                (Some(action), _) => self.audit_change(&action, answer),
                (None, Answer::Error(why)) => {
                    self.audit_error(&String::from_utf8_lossy(&call.arguments[0]), why);
                }
                (None, _) => {}
            }
        }
    }

    pub(crate) fn audit_change(&self, action: &str, answer: &Answer) {
        let (outcome, reason) = match answer {
            Answer::Error(why) if is_denial(why) => (Outcome::Denied, why.as_str()),
            // Its text may repeat an argument.
            Answer::Error(_) => (Outcome::Failed, ""),
            _ => (Outcome::Ok, ""),
        };
        self.actor().administered(action, outcome, reason);
    }
}

fn is_denial(error: &str) -> bool {
    error.starts_with("NOPERM") || error.starts_with("NOAUTH")
}

/// `None` unless the call changes settings or functions, or deletes all scripts.
fn describe_change(call: &Call) -> Option<String> {
    let [name, subcommand, rest @ ..] = &call.arguments[..] else { return None };
    let is = |command: &str, word: &str| {
        name.eq_ignore_ascii_case(command.as_bytes())
            && subcommand.eq_ignore_ascii_case(word.as_bytes())
    };
    if is("script", "flush") {
        return Some("SCRIPT FLUSH".to_owned());
    }
    let changes = ["LOAD", "DELETE", "FLUSH", "RESTORE"];
    if let Some(change) = changes.into_iter().find(|change| is("function", change)) {
        return Some(format!("FUNCTION {change}"));
    }
    is("config", "set").then(|| {
        let settings = rest.as_chunks::<2>().0.iter().take(SETTINGS_MAX).map(|pair| {
            let [name, value] = [&pair[0], &pair[1]].map(|text| String::from_utf8_lossy(text));
            audit::setting(&name, &value)
        });
        format!("CONFIG SET {}", Vec::from_iter(settings).join(" "))
    })
}

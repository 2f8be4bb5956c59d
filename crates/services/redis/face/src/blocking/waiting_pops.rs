//! Commands that wait until a key has something to take.
//!
//! On the plain port they wait at the leader (`tickets`). Elsewhere, and while the leader takes no
//! writes, they wait at their node and try again when a key has something.

use crate::blocking::waiting_line::Place;
use crate::change_watch;
use crate::clients::Shown;
use crate::connection::{Connection, Ended, TOO_LARGE, TOO_SLOW, hear};
use crate::limits::{AWAITED_BYTES_MAX, AWAITED_MAX, LEFT_CLIENT};
use crate::structure_group::wall_ms;
use bytes::Bytes;
use node::SecureStream;
use redis_commands::{Access, Answer, Call, Ending, Program, find};
use std::sync::Arc;
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) const CLOSED: &str = "ERR the client has closed its side";

pub(super) fn begin_waiting(shown: &mut Shown) {
    (shown.is_waiting, shown.unblocked_with_error) = (true, None);
}

fn unblocked() -> Answer {
    Answer::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK".to_owned())
}

fn gone() -> Ended {
    Ended("the client left while it waited".to_owned())
}

impl Connection {
    /// Answers once something was taken, or the client has waited long enough.
    pub(crate) async fn wait_for(&mut self, mut call: Call) -> Result<Answer, Ended> {
        let bytes = call.arguments.iter().map(Bytes::len).sum::<usize>();
        if bytes > AWAITED_BYTES_MAX || call.looks().len() > AWAITED_MAX {
            return Ok(Answer::Error(format!(
                "ERR a client waits for at most {AWAITED_MAX} keys, with {AWAITED_BYTES_MAX} bytes"
            )));
        }
        // Copies, because the arguments are parts of a larger request.
        let copied = call.arguments.iter().map(|argument| Bytes::copy_from_slice(argument));
        call.arguments = copied.collect();
        let until = match call.max_wait() {
            Ok(max_wait) => max_wait.map(|max_wait| Instant::now() + max_wait),
            Err(why) => return Ok(Answer::Error(why.to_owned())),
        };
        if let Err(why) = call.check_words() {
            return Ok(Answer::Error(why));
        }
        for (place, find) in call.moving_ids() {
            let last = self.read_keys(&[find]).await;
            let id = match &last {
                // On the port of the cluster, a call that was not served has such an answer.
                Ok(Ending::Done(answers)) if let [failed @ Answer::Error(_)] = &answers[..] => {
                    return Ok(failed.clone());
                }
                Ok(Ending::Done(answers)) => answers.first().and_then(Answer::first_id),
                Ok(_) => return Ok(Answer::Error(TOO_LARGE.to_owned())),
                // Any other id could be that of an old entry.
                Err(why) => return Ok(Answer::Error(why.clone())),
            };
            call.arguments[place] = id.unwrap_or_else(|| "0-0".into());
        }
        if self.may_wait_at_leader()
            && let Some(ended) = self.wait_at_leader(&call, until).await
        {
            return ended;
        }
        // The place in the line comes first, so that nothing is missed in between.
        let place = self.shared.waiting.join(&call, None);
        if let Some(answer) = self.take_now(&call).await {
            return Ok(answer);
        }
        change_watch::begin(&self.node, &self.shared);
        let client = Arc::clone(&self.entry.client);
        begin_waiting(&mut client.shown());
        let answer = loop {
            if let Some(ended) = self.await_call(&place, &call, until).await {
                break ended;
            }
            if let Some(answer) = self.take(&call).await {
                break Ok(answer);
            }
        };
        client.shown().is_waiting = false;
        answer
    }

    /// Returns `None` when the client is called, and otherwise how its waiting has ended.
    pub(super) async fn await_call(
        &mut self,
        place: &Place,
        call: &Call,
        until: Option<Instant>,
    ) -> Option<Result<Answer, Ended>> {
        let client = Arc::clone(&self.entry.client);
        loop {
            let ended = tokio::select! {
                () = self.stream.ended() => Some(Err(gone())),
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {
                    Some(Ok(Answer::NullList))
                }
                () = client.unblocked.notified() => {
                    // It may have been meant for an earlier command.
                    match client.shown().unblocked_with_error.take() {
                        Some(true) => Some(Ok(unblocked())),
                        Some(false) => Some(Ok(Answer::NullList)),
                        None => continue,
                    }
                }
                heard = hear(&mut self.listener) => match heard {
                    Some(heard) => {
                        self.put_heard(heard);
                        let Err(ended) = self.flush().await else { continue };
                        Some(Err(ended))
                    }
                    None => Some(Err(Ended(TOO_SLOW.to_owned()))),
                },
                () = client.inbox.filled() => {
                    self.put_redirected();
                    let Err(ended) = self.flush().await else { continue };
                    Some(Err(ended))
                }
                // What is taken for a client that has left is lost.
                () = place.called.notified() => has_left(&self.stream).await.then(|| Err(gone())),
            };
            if let Some(Ok(answer)) = &ended {
                // Waiting is no work.
                self.count_attempt(call, Instant::now(), answer);
            }
            return ended;
        }
    }

    async fn read_keys(&self, calls: &[Call]) -> Result<Ending, String> {
        match self.shared.slots {
            Some(_) => Ok(self.run_in_slots(calls, true).await),
            None => self.shared.group.read(&self.node, &self.thread, calls).await,
        }
    }

    /// As `take`, but logs nothing if nothing is there.
    pub(super) async fn take_now(&self, call: &Call) -> Option<Answer> {
        if let Err(why) = self.may_take(call) {
            return Some(Answer::Error(why));
        }
        let looks = call.looks();
        if !looks.iter().all(Call::only_reads) {
            // A consumer group remembers who has asked.
            return self.take(call).await;
        }
        let nothing = |answer: &Answer| answer.found() == 0 && !matches!(answer, Answer::Error(_));
        match self.unless_left(self.read_keys(&looks)).await {
            Ok(Ending::Done(found)) if !looks.is_empty() && found.iter().all(nothing) => None,
            Err(why) => Some(Answer::Error(why)),
            // It may also be wrong, and then its answer says so.
            _ => self.take(call).await,
        }
    }

    /// The client may have lost its right or its login while it waited.
    pub(super) fn may_take(&self, call: &Call) -> Result<(), String> {
        self.check(call.index(), find(&call.arguments[0])?, &call.arguments)
    }

    /// Counts the call with its last attempt, which ended it.
    pub(super) fn count_attempt(&self, call: &Call, begun: Instant, answer: &Answer) {
        if let Ok(command) = find(&call.arguments[0]) {
            let (calls, answers) = (std::slice::from_ref(call), std::slice::from_ref(answer));
            self.count_calls(calls, &[command], begun..Instant::now(), answers);
        }
    }

    async fn take(&self, call: &Call) -> Option<Answer> {
        let begun = Instant::now();
        let taken = self.try_to_take(call).await;
        if let Some(answer) = &taken {
            self.count_attempt(call, begun, answer);
        }
        taken
    }

    async fn try_to_take(&self, call: &Call) -> Option<Answer> {
        if let Err(why) = self.may_take(call) {
            return Some(Answer::Error(why));
        }
        // It may have given up while its node was paused or had no leader.
        if !call.only_reads() && has_left(&self.stream).await {
            return Some(Answer::Error(CLOSED.to_owned()));
        }
        let (group, calls) = (&self.shared.group, std::slice::from_ref(call));
        let ending = match call.only_reads() {
            true => self.read_keys(calls).await,
            false if self.shared.slots.is_some() => Ok(self.run_in_slots(calls, false).await),
            false => {
                // What only takes is also for clients of a node that is short of space.
                let takes_space =
                    find(&call.arguments[0]).is_ok_and(|command| command.access == Access::Write);
                group.run(&self.node, takes_space, Program::encode(wall_ms(), &[], calls)).await
            }
        };
        match ending {
            Ok(Ending::Done(answers)) => {
                answers.into_iter().next().filter(|answer| !answer.is_null())
            }
            Ok(_) => Some(Answer::Error(TOO_LARGE.to_owned())),
            Err(why) => Some(Answer::Error(why)),
        }
    }
}

/// Looks once. A wait for the end of a connection with unread bytes notices it only after a pause.
pub(super) async fn has_left(stream: &SecureStream) -> bool {
    tokio::select! {
        biased;
        () = tokio::task::coop::unconstrained(stream.ended()) => true,
        () = std::future::ready(()) => false,
    }
}

/// Returns a moment after the client has left.
pub(crate) async fn left(stream: &SecureStream) {
    stream.ended().await;
    sleep(LEFT_CLIENT).await;
}

//! Carries out what a node asks for.

use determinism::Monotonic;
use protocol::host::{Effect, Event};
use protocol::{NodeId, Report, digest};

use super::machine::Timer;
use super::{Detail, SchedulerEvent, World};
use crate::journal::Write;
use crate::network::{Content, Link};
use crate::promises::NO_PANIC;
use crate::subject::{Panic, guarded};
use crate::{Reported, Verdict, Violation, nanos};

impl World {
    pub(super) fn handle(&mut self, node: NodeId, event: Event) {
        let now = self.now;
        let machine = self.machine_mut(node);
        let now = machine.read_clocks(now);
        let Some(process) = &mut machine.process else { return };
        let mut effects = Vec::new();
        match guarded(|| process.handle(now, event, &mut effects)) {
            Ok(()) => self.carry_out(node, effects),
            Err(panic) => self.panicked(node, &panic),
        }
    }

    pub(super) fn panicked(&mut self, node: NodeId, panic: &Panic) {
        self.machine_mut(node).process = None;
        let names_node = panic.0.starts_with(&format!("{node} "));
        let sentence =
            if names_node { panic.0.clone() } else { format!("{node} panicked: {}", panic.0) };
        let violation = Violation { promise: NO_PANIC, sentence, witnesses: vec![node] };
        self.judge.stop(Verdict::Broken(violation));
    }

    pub(super) fn carry_out(&mut self, node: NodeId, effects: Vec<Effect>) {
        for effect in effects {
            if self.detail >= Detail::Hashes {
                self.hash.number(digest(&effect));
            }
            let now = self.now;
            let machine = self.machine_mut(node);
            match effect {
                Effect::Send { to, message } => {
                    self.send(node, to, Content::Message(message));
                }
                Effect::Reply { request, reply } if request.client == node => {
                    self.receive_reply(node, request, reply);
                }
                Effect::Reply { request, reply } => {
                    let link = Link { from: node, to: request.client };
                    self.post(link, Content::Reply(request, reply));
                }
                Effect::SetTimer { timer, after } => {
                    machine.timers_set += 1;
                    let (name, serial) = (timer.name(), machine.timers_set);
                    let due = Monotonic(machine.clock.monotonic(now).0 + nanos(after));
                    machine.timers.insert(name.clone(), Timer { datum: timer, due, serial });
                    self.announce(|| SchedulerEvent::TimerSet { node, name, serial });
                }
                Effect::CancelTimer(timer) => drop(machine.timers.remove(&timer.name())),
                Effect::Append(record) => machine.journal.write(Write::Append(record)),
                Effect::Rewrite(records) => machine.journal.write(Write::Rewrite(records)),
                Effect::Sync => {
                    machine.journal.begin_sync();
                    self.traffic.syncs += 1;
                    self.announce(|| SchedulerEvent::SyncBegun(node));
                }
                Effect::Report(report) => self.report(node, report),
            }
        }
    }

    fn report(&mut self, node: NodeId, report: Report) {
        match report {
            Report::Leads { .. } => self.leader = Some(node.identity()),
            Report::Recovered => {
                let machine = self.machine_mut(node);
                (machine.is_recovering, machine.is_wiped) = (false, false);
            }
            _ => {}
        }
        self.draw_report(node, &report);
        if !self.plan.is_byzantine(node) {
            self.judge.set_time(self.now);
            self.judge.report(node, &report);
        }
        self.reports.push(Reported { at: self.now, node, report });
    }
}

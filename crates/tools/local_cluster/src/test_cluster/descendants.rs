//! The processes below this one, as `/proc` shows them.
//!
//! This process is a *child subreaper* (prctl(2)): an orphan below it becomes its child. So no
//! descendant escapes, not even a daemon in a session of its own.

use std::time::{Duration, Instant};

use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid,
};

/// A process of another user, or one that waits for a dead disk, may never end.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
const KILL_INTERVAL: Duration = Duration::from_millis(2);

struct Process {
    id: u32,
    parent: u32,
    is_zombie: bool,
}

pub(super) fn adopt_orphans() -> Result<(), String> {
    set_child_subreaper(Some(getpid())).map_err(|error| format!("cannot adopt orphans: {error}"))
}

pub(super) fn pid(id: u32) -> Option<Pid> {
    i32::try_from(id).ok().and_then(Pid::from_raw)
}

pub(super) fn children() -> Vec<u32> {
    own_children().map(|process| process.id).collect()
}

/// Collects the children that have ended, apart from those that other code waits for.
pub(super) fn reap_orphans(awaited: &[u32]) {
    let ended = own_children().filter(|one| one.is_zombie && !awaited.contains(&one.id));
    ended.for_each(|one| reap(one.id));
}

/// Kills and collects children until none is left but `spared`. Those of a killed child are next.
/// Only children get the signal, because no other process can have their ids meanwhile.
pub(super) fn kill_all(spared: &[u32]) {
    let give_up = Instant::now() + KILL_TIMEOUT;
    loop {
        let left: Vec<u32> = children().into_iter().filter(|id| !spared.contains(id)).collect();
        let killed = left.iter().filter_map(|id| kill_process(pid(*id)?, Signal::KILL).ok());
        if killed.count() == 0 || Instant::now() > give_up {
            return;
        }
        std::thread::sleep(KILL_INTERVAL);
        left.into_iter().for_each(reap);
    }
}

fn reap(id: u32) {
    // An error means that another thread has collected it.
    let _ = pid(id).map(|id| waitpid(Some(id), WaitOptions::NOHANG));
}

fn own_children() -> impl Iterator<Item = Process> {
    let read = |id| parse(id, &std::fs::read(format!("/proc/{id}/stat")).ok()?);
    let all = crate::running_process::processes().filter_map(read);
    all.filter(|process| process.parent == std::process::id())
}

/// The state and the parent follow the name, which may hold any byte.
fn parse(id: u32, stat: &[u8]) -> Option<Process> {
    let stat = String::from_utf8_lossy(stat);
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let is_zombie = fields.next()? == "Z";
    Some(Process { id, parent: fields.next()?.parse().ok()?, is_zombie })
}

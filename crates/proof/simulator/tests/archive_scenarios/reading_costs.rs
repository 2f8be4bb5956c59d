//! What a restore and a verification download.

use crate::model::{CORE, KEYS, Model, Reads, keys_in, kinds};
use archive::{Error, Limits, Rehearsal, Target, Workspace};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, MemEngine, Proposable, StoreLimits};

/// Group 0 logs an entry each second, and the keyspace at each `quiet_interval`.
fn run_busy(model: &Model, seconds: std::ops::Range<u64>, quiet_interval: u64) {
    model.state().tick = Duration::from_millis(500);
    for second in seconds {
        let drain = cluster::Command::DrainMember { id: clocks::NodeId(3), drains: false };
        model.state().commit(CORE, drain.to_bytes());
        if second % quiet_interval == 0 {
            model.state().put(KEYS, &format!("{second:07},"));
        }
        model.run(1);
    }
}

/// Restores the newest cut, checks the number of keys, and returns the requests.
fn requests_of_restore(model: &Model, keys: u64) -> u64 {
    model.state().reads = Reads::default();
    let restored = model.restored_keys(KEYS, &Target::Latest);
    assert_eq!(restored.matches(',').count() as u64, keys);
    model.state().reads.requests
}

/// It runs for a 1,000th of a week, with a 1,000th of each limit. With `seconds=N` it runs
/// that long with the shipped limits; `cargo xtask deep archive week` sets a whole week.
#[test]
fn a_week_with_a_quiet_group_restores_in_few_requests() {
    let asked = std::env::args().find_map(|word| word.strip_prefix("seconds=")?.parse().ok());
    let (seconds, scale): (u64, u64) = asked.map_or((604, 1_000), |seconds| (seconds, 1));
    let rebase_manifests = Limits::default().rebase_manifests / scale;
    let model = Model::new(None, Limits { rebase_manifests, ..Limits::default() });
    model.run(3);
    // The quiet group has too many spans to search for, and too few to weigh much.
    let (step, mut most) = (seconds / 60, 0);
    for end in (1..=60).map(|steps| steps * step) {
        run_busy(&model, end - step..end, 30);
        most = most.max(requests_of_restore(&model, end.div_ceil(30)));
    }
    println!("{} manifests; a restore needs at most {most} requests", model.head().number);
    assert!(model.head().number > 59 * step);
    // Some requests find the cut, however short the log is.
    assert!(most < (20_000 / scale).max(rebase_manifests + 20), "{most}");
}

/// A large group gets a new base seldom, so its few spans are searched for.
#[test]
fn a_restore_skips_the_manifests_between_rare_writes() {
    let model = Model::archiving();
    run_busy(&model, 0..500, 110);
    let (archive, engine): (_, Arc<dyn Engine>) = (model.archive(), Arc::new(MemEngine::new()));
    let point = model.finish(archive.find(&Target::Latest)).unwrap();
    let restore = archive::Restore {
        archive: &archive,
        point: &point,
        groups: [KEYS.0].into(),
        engine: &engine,
        kinds: &kinds(),
        leaderless: None,
        store_limits: StoreLimits::default(),
    };
    model.state().reads = Reads::default();
    model.finish(restore.run(&mut |_| Ok(()), &mut || Ok(()))).unwrap();
    assert_eq!(keys_in(&engine, KEYS), "0000000,0000110,0000220,0000330,0000440,");
    let requests = model.state().reads.requests;
    assert!(point.manifest.number > 490 && requests < 60, "{requests}");
}

#[derive(Default)]
struct InMemory {
    records: BTreeMap<u32, VecDeque<Bytes>>,
    engines: Vec<Arc<dyn Engine>>,
}

impl Workspace for InMemory {
    fn append(&mut self, group: u32, record: &[u8]) -> Result<(), Error> {
        self.records.entry(group).or_default().push_back(Bytes::copy_from_slice(record));
        Ok(())
    }

    fn take(&mut self, group: u32) -> Result<Option<Bytes>, Error> {
        Ok(self.records.entry(group).or_default().pop_front())
    }

    fn engine(&mut self) -> Result<Arc<dyn Engine>, Error> {
        self.engines.push(Arc::new(MemEngine::new()));
        Ok(Arc::clone(&self.engines[self.engines.len() - 1]))
    }
}

/// Without the cache of the command, which would hold all of this archive.
#[test]
fn a_verification_with_a_replay_downloads_each_object_about_once() {
    for inline_bytes in [0, 1 << 20] {
        let model = Model::new(None, Limits { inline_bytes, ..Limits::default() });
        model.run(3);
        run_busy(&model, 0..60, 2);
        let (archive, mut workspace) = (model.archive(), InMemory::default());
        let plain = model.finish(archive.verify(&kinds(), &mut |_| {})).unwrap();
        model.state().reads = Reads::default();
        let point = model.finish(archive.find(&Target::Latest)).unwrap();
        let rehearsal = Rehearsal {
            point: &point,
            workspace: &mut workspace,
            leaderless: Some(&crdt_available_tasks::Archiving::default()),
            store_limits: StoreLimits::default(),
            on_progress: &mut |_| Ok(()),
        };
        let verdict = model.finish(archive.audit(&kinds(), Some(rehearsal), &mut |_| Ok(()), 7));
        assert_eq!(verdict.unwrap().verified, plain);
        assert_eq!(keys_in(&workspace.engines[KEYS.0 as usize], KEYS).matches(',').count(), 30);
        let stored: usize = model.store.objects().values().map(Bytes::len).sum();
        let times = model.state().reads.bytes as f64 / stored as f64;
        println!("verify --replay has downloaded {times:.2} times the archive");
        assert!((0.9..1.1).contains(&times), "{times}");
    }
}

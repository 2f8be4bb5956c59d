//! A standby meets gaps, expired logs and a store that was set back. The cluster meets promotions.

use crate::model::{CORE, KEYS, Model, StoreFault, keys_in, kinds};
use archive::{Error, Limits, Stage, Standby, StandbySettings, Step, Takeover, Target};
use clocks::{GroupId, Monotonic, NodeId, Term};
use cluster::{Command, FenceChange, WriteFence};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, MemEngine, Outcome, Proposable, StateMachine, StoreLimits};
use tasks::Host;

const WEST: u64 = 7;
const NORTH: u64 = 8;

/// The disk of a node of the standby `WEST`. Each use is a new process.
struct Node {
    engine: Arc<dyn Engine>,
    level: u32,
}

impl Node {
    fn new() -> Node {
        Node { engine: Arc::new(MemEngine::new()), level: archive::FEATURE_LEVEL }
    }

    fn run<T>(&self, model: &Model, work: impl FnOnce(Standby<'_>) -> T) -> T {
        let settings = StandbySettings {
            archive: &model.archive(),
            cluster: WEST,
            members: &[1, 2, 3].map(NodeId).into(),
            member: NodeId(1),
            kinds: &kinds(),
            leaderless: None,
            store_limits: StoreLimits { feature_level: self.level, ..StoreLimits::default() },
        };
        work(Standby::open(settings, Arc::clone(&self.engine), 0).unwrap())
    }

    fn step(&self, model: &Model) -> Result<Step, Error> {
        self.run(model, |mut standby| model.finish(standby.step()))
    }

    fn keys(&self, model: &Model, group: GroupId) -> String {
        self.step(model).unwrap();
        keys_in(&self.engine, group)
    }

    /// Takes over without the store, and returns the keys.
    fn force(&self, model: &Model) -> Result<String, Error> {
        model.store.objects().clear();
        self.run(model, |mut standby| {
            let (last, takeover) = model.finish(standby.last_copy())?;
            assert_eq!(takeover, Takeover::Alone);
            standby.promote(&last, &mut |_, _| Ok(()))
        })?;
        Ok(keys_in(&self.engine, KEYS))
    }
}

fn fence(model: &Model) -> WriteFence {
    cluster::Reader::open(&model.engine()).unwrap().write_fence().unwrap()
}

fn stage(model: &Model) -> Stage {
    model.head().promotion.unwrap().stage
}

#[test]
fn a_restarted_standby_needs_no_base_and_takes_up_new_groups() {
    let model = Model::new(None, Limits { rebase_bytes: 0, ..Limits::default() });
    let node = Node::new();
    assert!(matches!(node.step(&model), Err(Error::NoSuchPoint(_))));
    model.archive_key("a");
    assert_eq!(node.keys(&model, KEYS), "a");
    let first = model.head().streams[&KEYS.0].base.clone();
    model.archive_key("b");
    model.run(5);
    let group = model.state().found();
    model.state().put(group, "new");
    model.archive_key("c");
    assert_ne!(model.head().streams[&KEYS.0].base, first);
    model.store.objects().retain(|name, _| !name.contains("/base/1/"));
    assert_eq!([KEYS, group].map(|group| node.keys(&model, group)), ["abc", "new"]);
}

#[test]
fn after_a_gap_a_standby_drops_what_the_cluster_has_lost() {
    let (model, node) = (Model::archiving(), Node::new());
    let _ = ["a", "b", "c"].map(|key| model.archive_key(key));
    assert_eq!(node.keys(&model, KEYS), "abc");
    model.state().revive(2);
    model.archive_key("d");
    assert_eq!(node.keys(&model, KEYS), "ad");
}

#[test]
fn a_standby_whose_log_has_expired_takes_a_newer_base() {
    let (model, node) = (Model::new(Some(Duration::from_secs(2)), Limits::default()), Node::new());
    model.archive_key("a");
    node.step(&model).unwrap();
    ('b'..='z').for_each(|key| _ = model.archive_key(&key.to_string()));
    node.run(&model, |mut standby| {
        assert!(matches!(model.finish(standby.step()), Err(Error::Missing { .. })));
        model.finish(standby.step()).unwrap();
    });
    assert_eq!(keys_in(&node.engine, KEYS), String::from_iter('a'..='z'));
}

#[test]
fn a_standby_goes_back_with_its_store() {
    let (model, node) = (Model::archiving(), Node::new());
    model.archive_key("a");
    let earlier = model.store.objects().clone();
    model.archive_key("b");
    assert_eq!(node.keys(&model, KEYS), "ab");
    *model.store.objects() = earlier;
    model.finish(model.archive().promote(WEST, 0)).unwrap();
    assert_eq!(node.keys(&model, KEYS), "a");
}

#[test]
fn a_standby_that_cannot_reach_the_next_cut_takes_over_at_its_last_one() {
    for lost in ["/log/", "/base/1/"] {
        let model = Model::new(None, Limits { inline_bytes: 0, ..Limits::default() });
        let node = Node::new();
        let _ = ["a", "b"].map(|key| model.archive_key(key));
        assert_eq!(node.keys(&model, KEYS), "ab");
        if lost == "/base/1/" {
            model.state().revive(1);
        }
        let _ = ["c", "d"].map(|key| model.archive_key(key));
        let newest = model.store.objects().keys().rfind(|name| name.contains(lost)).cloned();
        model.store.objects().remove(&newest.unwrap());
        assert!(matches!(node.step(&model), Err(Error::Missing { .. })), "{lost}");
        assert_eq!(node.force(&model).unwrap(), "ab", "{lost}");
        assert!(node.step(&model).unwrap_err().to_string().contains("once more"));
        assert_eq!(node.force(&model).unwrap(), "ab", "it can be repeated");
    }
    let no_copy = Node::new().force(&Model::archiving());
    assert!(no_copy.unwrap_err().to_string().contains("no complete copy"));
}

#[test]
fn a_standby_that_loses_power_at_any_write_takes_over_at_a_cut() {
    let (model, disk) = (Model::archiving(), MemEngine::new());
    let node = Node { engine: Arc::new(disk.clone()), ..Node::new() };
    let _ = ["a", "b"].map(|key| model.archive_key(key));
    node.step(&model).unwrap();
    disk.flush().unwrap();
    let _ = ["c", "d"].map(|key| model.archive_key(key));
    node.step(&model).unwrap();
    let after_crash = |kept| Node { engine: Arc::new(disk.crash(kept)), ..Node::new() };
    let mut found: Vec<_> =
        (0..=disk.unflushed()).map(|kept| after_crash(kept).force(&model).unwrap()).collect();
    found.dedup();
    assert_eq!(found, ["ab", "abcd"]);
}

#[test]
fn a_starting_member_finds_the_seal_of_its_own_cluster_only() {
    let model = Model::archiving();
    let is_sealed =
        |directory| model.finish(model.archiver().look_for_seal(&[(1, directory)].into())).unwrap();
    assert!(!is_sealed(11));
    model.finish(model.archive().promote(WEST, 0)).unwrap();
    assert!(!is_sealed(21) && is_sealed(11));
}

#[test]
fn an_older_standby_waits_before_a_cut_of_a_newer_level() {
    let (model, node) = (Model::archiving(), Node { level: 5, ..Node::new() });
    model.archive_key("a");
    assert!(node.step(&model).unwrap_err().to_string().contains("needs feature level 6"));
    assert_eq!(Node { level: 6, ..node }.keys(&model, KEYS), "a");
}

#[test]
fn an_interrupted_conversion_leaves_nothing_and_a_finished_one_is_not_repeated() {
    let (model, node) = (Model::archiving(), Node::new());
    model.finish(model.archive().promote(WEST, 0)).unwrap();
    let killed = Err(Error::Failed("killed".to_owned()));
    let revisions = [killed, Ok(()), Ok(())].map(|ending| {
        let promoted = node.run(&model, |mut standby| {
            let Ok(Step::Chosen { last, .. }) = model.finish(standby.step()) else { panic!() };
            standby.promote(&last, &mut |restore, _| {
                let (engine, kind) = (Arc::clone(restore.engine), keyspace::kind());
                let mut machine = StateMachine::open(engine, KEYS, kind, restore.store_limits)?;
                let bump = keyspace::Refounding { bump_revision: 100, mark_compacted: false };
                keyspace::refound(&mut machine, bump, keyspace::command::TokenSecret([0; 32]))?;
                ending.clone()
            })
        });
        assert_eq!(promoted, ending);
        keyspace::Reader::open(&node.engine, KEYS).unwrap().revision()
    });
    assert_eq!(revisions, [1, 101, 101]);
}

#[test]
fn a_seal_whose_answer_is_lost_counts_and_fences_an_idle_cluster() {
    let model = Model::archiving();
    let promote = |standby| model.finish(model.archive().promote(standby, 0));
    model.archive_key("a");
    model.state().store_fault = Some(StoreFault::LosesAnswers);
    assert!(matches!(promote(NORTH), Err(Error::Unavailable(_))));
    assert!(promote(WEST).unwrap_err().to_string().contains("another standby"));
    assert!(matches!(Node::new().step(&model), Ok(Step::Superseded(NORTH))));
    let sealed = promote(NORTH).unwrap();
    model.run(15);
    assert_eq!(fence(&model), WriteFence::Permanent);
    model.run(120);
    assert_eq!(model.head(), sealed);
    model.verify().unwrap();
}

/// A planned promotion that waits for writes under way.
fn handing_over() -> Model {
    let model = Model::archiving();
    model.state().has_writes = true;
    model.finish(model.archive().request_handover(WEST, 0)).unwrap();
    model.run(15);
    assert_eq!((fence(&model), stage(&model)), (WriteFence::Temporary, Stage::Requested));
    model
}

#[test]
fn a_planned_promotion_waits_for_the_last_write_and_survives_an_election() {
    let model = handing_over();
    assert!(model.finish(model.archive().request_handover(NORTH, 0)).is_err());
    model.state().group(CORE).term += 1;
    model.run(3);
    model.state().put(KEYS, "last");
    model.state().has_writes = false;
    model.run(5);
    assert_eq!((fence(&model), stage(&model)), (WriteFence::Permanent, Stage::HandedOver));
    assert_eq!(Node::new().keys(&model, KEYS), "last");
}

#[test]
fn a_planned_promotion_without_a_node_is_canceled_and_the_cluster_continues() {
    let model = handing_over();
    model.state().has_writes = false;
    model.state().silent.insert(3);
    model.run(30);
    let canceled = Stage::Canceled("node n3 does not answer".to_owned());
    assert_eq!((fence(&model), stage(&model)), (WriteFence::Open, canceled));
    model.archive_key("a");
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "a");
    model.verify().unwrap();
}

#[test]
fn late_commands_lift_no_fence() {
    let model = Model::new(None, Limits::default());
    let counts = |fence, term, made| {
        let change = Command::Fence(FenceChange { fence, term: Term(term), made: Monotonic(made) });
        matches!(model.state().try_commit(CORE, change.to_bytes()), Outcome::Done(_))
    };
    assert!(counts(WriteFence::Temporary, 1, 5) && !counts(WriteFence::Open, 1, 4));
    model.state().group(CORE).term = 2;
    assert!(!counts(WriteFence::Open, 1, 6) && counts(WriteFence::Open, 2, 1));
    assert!(counts(WriteFence::Permanent, 2, 2) && !counts(WriteFence::Open, 2, 3));
}

//! The store loses objects or is full, and the archive recovers.

use crate::model::{KEYS, Model, StoreFault, kinds};
use archive::{Error, Limits, Target, Verdict};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

fn audit(model: &Model) -> Result<Verdict, Error> {
    model.finish(model.archive().audit(&kinds(), None, &mut |_| Ok(()), 7))
}

/// Its log has pieces, and its base several. Returns the name of one in the middle of a folder.
fn with_keys(folder: &str) -> (Model, String) {
    let limits = Limits { inline_bytes: 0, piece_bytes: 1, ..Limits::default() };
    let model = Model::new(None, limits);
    model.run(3);
    ["a", "b", "c", "d"].iter().for_each(|key| _ = model.archive_key(key));
    let name = model.store.objects().keys().filter(|it| it.contains(folder)).nth_back(1).cloned();
    (model, name.unwrap())
}

#[test]
fn a_mark_after_the_loss_of_any_object_can_be_restored() {
    for folder in ["/manifest/", "/log/", "/base/"] {
        let (model, name) = with_keys(folder);
        model.store.objects().remove(&name);
        assert!(model.restore(&Target::Latest).is_err(), "{name}");
        let problem = model.finish(model.archive().inspect()).unwrap().unwrap().problem().unwrap();
        assert!(
            problem.contains(&name) && problem.ends_with("quorate archive repair"),
            "{problem}"
        );

        model.finish(model.archiver().mark(&model, "v2", "root", TIMEOUT)).unwrap();
        assert_eq!(model.restored_keys(KEYS, &Target::Mark("v2".to_owned())), "abcd");
        assert_eq!(model.head().gaps, []);
        let (_, damage) = audit(&model).unwrap().earlier_damage.unwrap();
        assert_eq!(damage, Error::Missing { object: name });
    }
}

#[test]
fn the_coordinator_finds_a_loss_by_itself() {
    let (model, name) = with_keys("/manifest/");
    model.store.objects().remove(&name);
    model.state().now.0 += 16 * 60 * 1_000_000_000;
    model.run(10);
    assert_eq!(model.restored_keys(KEYS, &Target::Latest), "abcd");
}

#[test]
fn what_verify_finds_is_a_problem_until_new_bases_exist() {
    let (model, name) = with_keys("/base/");
    model.store.objects().get_mut(&name).unwrap().truncate(40);
    assert!(matches!(audit(&model), Err(Error::Corrupt { .. })));
    model.state().store_fault = Some(StoreFault::RejectsBases);
    model.run(65);
    assert!(model.archiver().health(&model).is_damaged());
    let refused = model.finish(model.archiver().mark(&model, "v2", "", Duration::from_secs(3)));
    assert!(refused.unwrap_err().to_string().contains(&name));

    model.state().store_fault = None;
    let damage = model.finish(model.archiver().repair(&model, "root", TIMEOUT)).unwrap();
    assert_eq!(model.restored_keys(KEYS, &Target::Cut(damage.repaired.unwrap().number)), "abcd");
    model.run(2);
    assert_eq!(model.archiver().health(&model).problems, [""; 0]);
    assert!(audit(&model).unwrap().earlier_damage.is_some());

    // The first repair excuses no later damage.
    let newest = model.head().streams[&KEYS.0].base.clone().unwrap().folder;
    model.store.objects().retain(|name, _| !name.contains(&newest));
    assert!(matches!(audit(&model), Err(Error::Missing { .. })));
}

#[test]
fn a_repair_of_a_sound_archive_keeps_all_cuts() {
    let model = Model::archiving();
    let before = model.archive_key("a");
    let damage = model.finish(model.archiver().repair(&model, "root", TIMEOUT)).unwrap();
    assert!(damage.repaired.unwrap().number > before.number);
    let verdict = audit(&model).unwrap();
    assert_eq!(verdict.earlier_damage, None);
    assert_eq!(verdict.verified.cuts, model.head().last_cut.unwrap().number);
}

#[test]
fn a_full_store_is_freed_also_if_the_first_attempt_cannot_mark_its_deletions() {
    for is_interrupted in [false, true] {
        let model = Model::new(None, Limits { rebase_manifests: 3, ..Limits::default() });
        let [first, ..] = ["a"; 20].map(|key| model.archive_key(key));
        let (archive, keep) = (model.archive(), Duration::from_secs(2));
        let full = model.store.objects().len();
        model.state().store_fault = Some(StoreFault::Holds(full));
        model.state().put(KEYS, "b");
        model.run(3);
        assert!(model.finish(archive.expire(keep, Duration::ZERO, 7)).is_err());
        if is_interrupted {
            model.state().store_fault = Some(StoreFault::Holds(0));
            assert!(model.finish(archive.expire_now(keep, 7)).is_err());
            assert_eq!(model.restored_keys(KEYS, &Target::Latest), "a");
            model.finish(archive.extent()).unwrap();
            model.state().store_fault = Some(StoreFault::Holds(full));
        }
        model.finish(archive.expire_now(keep, 7)).unwrap();
        assert!(model.store.objects().len() < full / 2);
        model.run(3);
        assert_eq!(model.restored_keys(KEYS, &Target::Latest), "ab");
        assert!(matches!(model.restore(&Target::Cut(first.number)), Err(Error::NoSuchPoint(_))));
        model.verify().unwrap();
    }
}

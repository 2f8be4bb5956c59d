//! Operators ask for times, numbers and marks, also after wrong clocks, gaps and damage.

use crate::model::{KEYS, Model, YEAR_MS};
use archive::{CutName, Error, Limits, Target};
use std::time::Duration;

fn refusal(model: &Model, target: &Target) -> String {
    model.restore(target).err().expect("it is refused").to_string()
}

fn truncate_manifest(model: &Model, cut: CutName) {
    let name = format!("{:016x}/manifest/{:013}/{:013}", 1, 0, cut.manifest);
    model.store.objects().get_mut(&name).unwrap().truncate(50);
}

#[test]
fn cuts_are_found_by_time_number_and_mark() {
    let model = Model::archiving();
    let [a, b] = ["a", "b"].map(|key| model.archive_key(key));
    model.state().put(KEYS, "c");
    model.finish(model.archiver().mark(&model, "v2", "root", Duration::from_secs(5))).unwrap();
    model.archive_key("d");
    for (target, keys) in [
        (Target::Time(a.time_ms - 1), ""),
        (Target::Time(a.time_ms), "a"),
        (Target::Time(b.time_ms - 1), "a"),
        (Target::Cut(b.number), "ab"),
        (Target::Mark("v2".to_owned()), "abc"),
        (Target::Latest, "abcd"),
    ] {
        assert_eq!(model.restored_keys(KEYS, &target), keys, "{target:?}");
    }
    assert_eq!(refusal(&model, &Target::Mark("v3".to_owned())), "the archive has no mark \"v3\"");
}

#[test]
fn an_event_names_the_last_cut_before_it() {
    let model = Model::archiving();
    let before = model.archive_key("a");
    model.archiver().note_event(before.time_ms + 500, "app", "DROP TABLE orders");
    model.archive_key("b");
    let events = model.finish(model.archive().events(0, 10)).unwrap();
    assert_eq!(events.iter().map(|event| event.cut).collect::<Vec<_>>(), [Some(before.number)]);
}

#[test]
fn what_is_outside_the_archive_or_has_expired_is_refused() {
    let model = Model::new(Some(Duration::from_secs(4)), Limits::default());
    assert_eq!(refusal(&model, &Target::Latest), "the archive has no restorable cut yet");
    let [old, .., last] = ["a"; 12].map(|key| model.archive_key(key));
    let times = [0, old.time_ms, last.time_ms + 1, u64::MAX].map(Target::Time);
    for target in [times, [0, old.number, last.number + 1, u64::MAX].map(Target::Cut)].concat() {
        let why = refusal(&model, &target);
        assert!(why.contains("outside the archive") && why.ends_with(&last.to_string()), "{why}");
    }
    assert_eq!(model.restored_keys(KEYS, &Target::Time(last.time_ms - 4_000)), "a");
}

#[test]
fn a_time_in_a_gap_is_refused_with_the_cuts_around_it() {
    let model = Model::archiving();
    let before = model.archive_key("a");
    model.state().put(KEYS, "b");
    model.state().release_log(&[1, 2, 3]);
    let after = model.archive_key("c");
    let expected = format!("that time is in a gap of the archive; restore {before} or {after}");
    assert_eq!(refusal(&model, &Target::Time(before.time_ms + 1)), expected);
    assert_eq!(model.restored_keys(KEYS, &Target::Time(before.time_ms)), "a");
    assert_eq!(model.restored_keys(KEYS, &Target::Time(after.time_ms)), "abc");
}

#[test]
fn a_clock_a_year_ahead_expires_nothing_and_times_work_once_it_is_set_back() {
    let limits = Limits { grace: Duration::ZERO, ..Limits::default() };
    let model = Model::new(Some(Duration::from_secs(40)), limits);
    let [a, _] = ["a", "b"].map(|key| model.archive_key(key));
    model.state().epoch_ms += YEAR_MS;
    let ahead = model.archive_key("c");
    model.run(25);
    model.state().epoch_ms -= YEAR_MS;
    let [d, _] = ["d", "e"].map(|key| model.archive_key(key));
    assert!(d.time_ms < a.time_ms + 40_000 && d.time_ms < ahead.time_ms);
    assert_eq!(model.restored_keys(KEYS, &Target::Time(a.time_ms + 1)), "a");
    assert_eq!(model.restored_keys(KEYS, &Target::Cut(ahead.number)), "abc");
    assert_eq!(model.restored_keys(KEYS, &Target::Time(d.time_ms + 1)), "abcd");
    model.verify().unwrap();
}

#[test]
fn a_damaged_manifest_hides_neither_earlier_cuts_nor_those_with_newer_bases() {
    for damaged in 0..8 {
        let model = Model::new(None, Limits { rebase_bytes: 0, ..Limits::default() });
        let cuts = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|key| model.archive_key(key));
        truncate_manifest(&model, cuts[damaged]);
        assert!(matches!(model.verify(), Err(Error::Corrupt { .. })));
        assert!(refusal(&model, &Target::Cut(cuts[damaged].number)).ends_with("it is truncated"));
        for at in (0..damaged).chain(damaged + 3..8) {
            assert_eq!(model.restored_keys(KEYS, &Target::Cut(cuts[at].number)), "abcdefgh"[..=at]);
        }
    }
}

#[test]
fn no_earlier_cut_stands_in_for_a_damaged_newest_one() {
    let model = Model::archiving();
    let [_, last] = ["a", "b"].map(|key| model.archive_key(key));
    truncate_manifest(&model, last);
    for target in [Target::Latest, Target::Time(last.time_ms)] {
        assert!(refusal(&model, &target).ends_with("it is truncated"));
    }
}

#[test]
fn verify_reads_marks_events_and_starts() {
    let model = Model::new(Some(Duration::from_secs(4)), Limits::default());
    let [.., last] = ["a"; 8].map(|key| model.archive_key(key));
    model.archiver().note_event(last.time_ms, "app", "FLUSHALL");
    model.finish(model.archiver().mark(&model, "v2", "root", Duration::from_secs(5))).unwrap();
    let whole = model.store.objects().clone();
    for folder in ["/mark/", "/event/", "/start/"] {
        let name = whole.keys().find(|name| name.contains(folder)).unwrap();
        model.store.objects().clone_from(&whole);
        model.store.objects().get_mut(name).unwrap().truncate(40);
        assert!(model.verify().unwrap_err().to_string().starts_with(name));
    }
}

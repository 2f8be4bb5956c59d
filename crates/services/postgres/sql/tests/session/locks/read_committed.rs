//! At READ COMMITTED, only a lost lock or a schema change refuses a commit.

use mutants::{ShrunkThresholds, Threshold};

use super::{clusters, nodes};
use crate::isolation::concurrency::{fails, run};
use crate::schema_changes::migrations::{is_done, works};

const JOBS: &str = "
    create table jobs (id int primary key, name text unique, n int);
    insert into jobs select g, g, 0 from generate_series(1, 5) g;
    create table notes (id int primary key, job int references jobs on delete cascade, n int);
    insert into notes values (1, 1), (2, 2), (3, 3);
    create table tags (job varchar references jobs (name) deferrable);
    create table rooms (during int4range, exclude using gist (during with &&));
    insert into rooms values ('[3,4)');
    create table log (n int);
    create function one() returns int language plpgsql as 'begin return 1; end'";
const TOUCH: &str = "update jobs set n = n + 1 where id = 1";
const DELETE: &str = "delete from jobs where id = 1";
const SEARCH: &str = "select from jobs where id = 1 for update; select from notes where job = 1";
const BOOK: &str = "insert into rooms values ('[5,6)')";

fn both_commit(own: &str, others: &str) {
    for [mut first, mut second] in clusters(JOBS) {
        works(&mut first, &format!("begin; {own}; insert into log values (1)"));
        works(&mut second, others);
        assert_eq!(first.query("commit", ""), "COMMIT\n", "{own}; {others}");
        run(&mut second, "select n from log", "n\n1");
    }
}

#[test]
fn rows_that_a_transaction_has_left_alone_may_change() {
    both_commit("insert into jobs values (1) on conflict do nothing", TOUCH);
    both_commit(
        "insert into jobs values (9, 1) on conflict do nothing",
        "insert into jobs values (9)",
    );
    both_commit(&format!("savepoint s; {TOUCH}; rollback to s"), TOUCH);
    both_commit(
        &format!("savepoint s; {DELETE}; rollback to s"),
        "insert into notes values (9, 1)",
    );
    both_commit("select from notes for key share", "update notes set n = 1");
}

#[test]
fn rows_that_a_constraint_has_passed_over_may_change() {
    both_commit(DELETE, "delete from jobs where id = 2");
    both_commit(&format!("set constraints all deferred; {DELETE}"), "insert into tags values (2)");
    both_commit(SEARCH, "insert into notes values (9, 2); update notes set n = 1");
    both_commit("insert into tags values (1)", TOUCH);
    both_commit(BOOK, "delete from rooms");
}

#[test]
fn privileges_and_comments_may_change() {
    both_commit(TOUCH, "grant select on jobs to public");
    both_commit(TOUCH, "comment on table jobs is 'a'; comment on column jobs.n is 'b'");
    both_commit(TOUCH, "grant select on jobs to public; revoke select on jobs from public");
    both_commit(TOUCH, "comment on table jobs is null");
    both_commit(
        "select one()",
        "revoke all on function one from public; comment on function one is 'c'",
    );
}

#[test]
fn a_temporary_table_is_no_schema_change() {
    for on_commit in ["preserve rows", "delete rows", "drop"] {
        let create = format!("create temp table own (n int primary key) on commit {on_commit}");
        for [mut first, mut second] in clusters(JOBS) {
            works(&mut first, &format!("begin; {create}; insert into own values (7); {DELETE}"));
            works(&mut second, "insert into notes values (9, 2); create table other ()");
            assert_eq!(first.query("commit", ""), "COMMIT\n", "{on_commit}");
            run(&mut second, "select min(id) from jobs", "min\n2");
            let left = "select count(*) from own";
            match on_commit {
                "drop" => fails(&first.query(left, ""), "42P01"),
                "delete rows" => run(&mut first, left, "count\n0"),
                _ => run(&mut first, left, "count\n1"),
            }
        }
        is_refused_without_locks(&format!("{create}; {DELETE}"), "insert into notes values (9, 1)");
    }
}

#[test]
fn a_table_that_was_only_read_may_get_an_index() {
    for own in
        ["insert into notes values (9, 1)", "insert into notes select 9, null, max(n) from jobs"]
    {
        both_commit(own, "create index on jobs (n)");
        for [mut first, mut second] in clusters(JOBS) {
            works(&mut first, &format!("begin; {own}"));
            let built = second.query("create index concurrently on jobs (n)", "");
            assert_eq!(first.query("commit", ""), "COMMIT\n", "{own}");
            is_done(&if built == "waits\n" { second.resume() } else { built }, "the build");
        }
    }
}

#[test]
fn other_changes_of_indexes_refuse_a_commit_that_has_lost_its_locks() {
    let refer = "insert into notes values (9, 1)";
    for (own, others) in [
        (TOUCH, "create index on jobs (n)"),
        (DELETE, "create index on notes (n)"),
        (
            "update jobs set n = 1 where false; insert into log values (1)",
            "create index on jobs (n)",
        ),
        (refer, "begin; lock table jobs; create index on jobs (n); commit"),
        (refer, "create index on jobs (n); alter table jobs drop n"),
        (refer, "reindex table jobs"),
    ] {
        is_refused_without_locks(own, others);
    }
}

#[test]
fn the_holder_of_a_table_lock_undoes_no_change_that_comes_before_its_commit() {
    let is_granted = "select has_table_privilege('public', 'jobs', 'select') as kept";
    let has_index = "select to_regclass('jobs_n_idx') is not null as kept";
    for (change, is_kept, loses_locks) in [
        ("grant select on jobs to public", is_granted, false),
        ("create index on jobs (n)", has_index, true),
    ] {
        let (host, [mut first, mut second, mut third]) = nodes(JOBS);
        works(
            &mut first,
            "begin; lock table jobs in share mode; insert into log select n from jobs",
        );
        if loses_locks {
            host.lose_locks();
        }
        first.competitor = Some(Box::new(move || works(&mut second, change)));
        let answer = first.query("commit", "");
        assert!(
            answer.contains(if loses_locks { "40001" } else { "COMMIT" }),
            "{change}: {answer}"
        );
        run(&mut third, is_kept, "kept\nt");
    }
}

#[test]
fn a_staged_commit_is_checked_again() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::StagedKeys, 1)].into());
    both_commit(DELETE, "delete from jobs where id = 2");
    both_commit(TOUCH, "grant select on jobs to public");
    is_refused_without_locks(DELETE, "insert into notes values (9, 1)");
    is_refused_without_locks(DELETE, TOUCH);
}

#[test]
fn a_spill_does_not_make_the_reads_of_a_check_final() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::SpilledWriteBytes, 1)].into());
    both_commit("insert into jobs values (9), (1) on conflict do nothing", TOUCH);
    both_commit(DELETE, "delete from jobs where id = 2");
}

#[test]
fn its_own_prepared_part_does_not_refuse_a_commit() {
    for thresholds in [[].into(), [(Threshold::StagedKeys, 1)].into()] {
        let _shrunk = ShrunkThresholds::new(&thresholds);
        for [mut first, mut second] in clusters(JOBS) {
            first.stays_prepared = true;
            works(&mut first, &format!("begin; {DELETE}"));
            works(&mut second, "delete from jobs where id = 2");
            assert_eq!(first.query("commit", ""), "COMMIT\n");
        }
    }
}

fn is_refused_without_locks(own: &str, others: &str) {
    let (host, [mut first, mut second]) = nodes(JOBS);
    works(&mut first, &format!("begin; {own}"));
    host.lose_locks();
    works(&mut second, others);
    assert!(first.query("commit", "").contains("40001"), "{own}; {others}");
    assert!(first.session.is_retryable());
}

#[test]
fn constraints_and_updates_survive_lost_locks() {
    for (own, others) in [
        (DELETE, "insert into notes values (9, 1)"),
        (DELETE, "insert into tags values (1)"),
        (DELETE, "update notes set job = 2 where id = 1"),
        (SEARCH, "update notes set job = 1 where id = 2"),
        ("insert into tags values (1)", DELETE),
        (BOOK, "delete from rooms; insert into rooms values ('[1,9)')"),
        ("insert into jobs values (9, 9) on conflict do nothing", "insert into jobs values (8, 9)"),
        ("insert into jobs values (1) on conflict (id) do update set n = 7", TOUCH),
        (&format!("{TOUCH}; savepoint s; {TOUCH}; rollback to s"), TOUCH),
        (TOUCH, "grant select on jobs to public; alter table jobs add check (n = 0)"),
        ("insert into log values (one())", "drop function one"),
        (TOUCH, "begin; lock table jobs; insert into log values (1); commit"),
    ] {
        is_refused_without_locks(own, others);
    }
}

#[test]
fn a_commit_that_is_sent_again_depends_on_its_new_search() {
    let (host, [mut first, mut second]) = nodes(JOBS);
    works(&mut first, &format!("begin; {DELETE}"));
    works(&mut second, "insert into notes values (8, 2)");
    host.lose_locks();
    first.competitor =
        Some(Box::new(move || works(&mut second, "insert into notes values (9, 1)")));
    first.competitor_delay = 1;
    fails(&first.query("commit", ""), "40001");
    assert!(first.competitor.is_none());
}

#[test]
fn a_child_that_commits_between_snapshot_and_lock_is_found() {
    let claim = "delete from jobs where id = (select id from jobs limit 1 for update skip locked)";
    for delete in [DELETE, claim] {
        for [mut first, mut second] in clusters(JOBS) {
            works(&mut first, "begin; delete from jobs where id = 5");
            let child = move || works(&mut second, "insert into notes values (9, 1)");
            first.guesses = false;
            first.after_snapshot = Some(Box::new(child));
            works(&mut first, &format!("{delete}; commit"));
            run(&mut first, "select id from notes", "id\n2\n3");
        }
    }
}

#[test]
fn a_copy_commits_after_its_trigger_has_waited() {
    let schema = format!(
        "{JOBS}; create function tally() returns trigger language plpgsql as $$ begin
            insert into jobs values (1) on conflict (id) do update set n = jobs.n + 1;
            return null; end $$;
        create trigger tally after insert on log for each row execute function tally()"
    );
    for [mut first, mut second, mut third] in clusters(&schema) {
        works(&mut first, &format!("begin; {TOUCH}"));
        assert_eq!(second.query("copy log from stdin", "1\n1\n"), "waits\n");
        works(&mut third, "grant select on log to public");
        works(&mut first, "commit");
        is_done(&second.resume(), "copy");
        run(&mut first, "select n from jobs where id = 1", "n\n3");
    }
}

#[test]
fn nothing_is_replayed_after_an_advisory_lock_has_ended_or_a_temporary_table_has_changed() {
    for (before, is_retryable) in [
        ("select pg_advisory_lock(1)", true),
        ("select pg_advisory_xact_lock(1)", false),
        ("select pg_advisory_lock(1), pg_advisory_unlock(1)", false),
        ("insert into own values (1); commit and chain", false),
    ] {
        let (_, [mut first, mut second]) = nodes(JOBS);
        works(&mut first, "create temp table own (n int)");
        first.session.begin_history();
        works(&mut first, &format!("begin isolation level serializable; {before}"));
        works(&mut first, "insert into log select n from jobs");
        works(&mut second, TOUCH);
        fails(&first.query("commit", ""), "40001");
        assert_eq!(first.session.is_retryable(), is_retryable, "{before}");
    }
}

#[test]
fn an_upsert_that_finds_a_row_after_all_waits_without_its_new_keys() {
    let (_, [mut first, mut second]) = nodes(JOBS);
    works(&mut first, "begin; insert into jobs values (8, 'c')");
    let upsert = "insert into jobs values (9, 'c') on conflict (name) do update set n = 1";
    assert_eq!(second.query(upsert, ""), "waits\n");
    works(&mut first, "commit; begin; delete from jobs where name = 'c'");
    assert_eq!(second.resume(), "waits\n");
    works(&mut first, "insert into jobs values (9, 'd')");
}

#[test]
fn a_commit_whose_deferred_check_had_an_old_snapshot_reports_its_failure() {
    for [mut first, mut second] in clusters(JOBS) {
        works(&mut first, "create table links (job text references jobs (name) deferrable)");
        works(&mut first, "begin; create table other (); set constraints all deferred");
        works(&mut first, "insert into links values (1)");
        let rename = "update jobs set name = 'new' where id = 1";
        first.after_snapshot = Some(Box::new(move || works(&mut second, rename)));
        let answer = first.query("commit", "");
        assert!(answer.contains("ERROR"), "{answer}");
    }
}

#[test]
fn a_block_whose_error_is_caught_keeps_only_the_locks_of_other_work() {
    let fail = |id| {
        format!(
            "begin update jobs set n = 1 where id = {id}; raise 'no';
        exception when others then end;"
        )
    };
    let [one, two, three, four] = [1, 2, 3, 4].map(fail);
    for [mut first, mut second] in clusters(JOBS) {
        works(&mut first, &format!("begin; {TOUCH}"));
        let lock = "perform from jobs where id =";
        let program =
            format!("{one} {lock} 2 for update; {two} {three} {lock} 3 for update; {four}");
        works(&mut first, &format!("do $$ begin {program} end $$"));
        run(&mut second, "select id from jobs for no key update skip locked", "id\n4\n5");
    }
}

//! Schema changes read no rows where the definitions prove enough, and find bad rows elsewhere.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

fn client(before: &str) -> Client {
    let mut client = MemoryHost::default().connect();
    works(
        &mut client,
        "create domain plain as int; create domain positive as int check (value > 0);
         create table p (id int primary key, n int, unique (id, n));
         create table t (id int primary key, a int, empty int, d positive, s varchar(9),
             f float8, at timestamp, zoned timestamptz, tod time(3), bits varbit(4));
         insert into t select g, g, null, g, 'a', g + 0.25, '2026-03-01 12:00:00.75', '2026-03-01'
             from generate_series(1, 40) g",
    );
    works(&mut client, before);
    client
}

/// Pairs of a preparation and a change.
#[track_caller]
fn read_no_rows(changes: &[(&str, &str)]) {
    for (before, change) in changes {
        let (_, reads) = client(before).measure(change);
        assert!(reads.rows < 20, "{before}; {change}: {reads:?}");
    }
}

#[track_caller]
fn are_refused(code: &str, changes: &[(&str, &str)]) {
    for (before, change) in changes {
        let answer = client(before).query(change, "");
        assert!(answer.contains(&format!("ERROR:  {code}")), "{before}; {change}: {answer}");
    }
}

#[test]
fn a_valid_check_proves_that_a_column_has_no_nulls() {
    let set = "alter table t alter a set not null";
    read_no_rows(&[
        ("alter table t add check (a is not null)", set),
        ("alter table t add check (id > 0 and not (a is null))", set),
        (set, set),
        ("alter domain positive set not null", "alter domain positive set not null"),
        ("alter table t add constraint c check (a > 0)", "alter table t validate constraint c"),
    ]);
    let set = "alter table t alter empty set not null";
    are_refused(
        "23502",
        &[
            ("alter table t add check (empty is not null) not valid", set),
            ("alter table t add check (empty is not null or a > 0)", set),
            ("alter table t add check (empty > 0 and a is not null)", set),
            ("alter table t add check (empty is null)", set),
            ("", "alter table t add check (empty is not null), alter empty set not null"),
            ("", "alter table t add y int not null default nullif(1, 1)"),
            (
                "alter table t add check (a is not null)",
                "alter table t alter a set not null, alter a type int using null",
            ),
        ],
    );
}

#[test]
fn a_new_column_of_nulls_refers_to_nothing() {
    read_no_rows(&[
        ("", "alter table t add y int references p"),
        ("", "alter table t add y int default null references t"),
        ("", "alter table t add y int, add foreign key (a, y) references p (id, n)"),
    ]);
    are_refused(
        "23503",
        &[
            ("", "alter table t add y int default 7 references p"),
            ("", "alter table t add y serial references p"),
            ("", "alter table t add y int generated always as (a) stored references p"),
            ("", "alter table t add y int references p, add foreign key (a) references p"),
            ("", "alter table t add y int, add foreign key (a, y) references p (id, n) match full"),
        ],
    );
}

#[test]
fn a_type_that_keeps_all_values_leaves_the_rows_alone() {
    let changes = [
        "a type int",
        "a type plain",
        "d type positive",
        "s type varchar(20)",
        "s type text",
        "f type float8 using f::float8",
        "at type timestamp(6)",
        "at type timestamptz",
        "zoned type timestamp",
        "tod type time",
        "bits type varbit(8)",
    ];
    for change in changes {
        read_no_rows(&[("", &format!("alter table t alter {change}"))]);
    }
    are_refused("23514", &[("update t set a = 0", "alter table t alter a type positive")]);
    let referred = "create table q (f float8 primary key); insert into q select f from t;
                    alter table t add foreign key (f) references q";
    are_refused("23503", &[(referred, "alter table t alter f type float8 using f::int")]);
}

#[test]
fn times_are_converted_unless_the_zone_is_utc() {
    for (zone, to, time) in [
        ("UTC", "timestamptz", "12:00:00.75"),
        ("UTC", "timestamptz(0)", "12:00:01"),
        ("Europe/Berlin", "timestamptz", "11:00:00.75"),
    ] {
        let mut client = client(&format!("create index on t (at); set timezone = '{zone}'"));
        works(&mut client, &format!("alter table t alter at type {to}"));
        let count = format!("select count(*) from t where at = '2026-03-01 {time}+00'");
        run(&mut client, &count, "count\n40");
    }
}

const BY_RANGE: &str = "create table whole (like t) partition by range (a)";
const BY_LIST: &str = "create table whole (like t) partition by list (s)";
const BY_TIME: &str = "create table whole (like t) partition by range (zoned)";
const RANGE: &str = "from (1) to (41)";

fn attachment(parent: &str, check: &str, bound: &str) -> (String, String) {
    (
        format!("{parent}; alter table t add {check}"),
        format!("alter table whole attach partition t for values {bound}"),
    )
}

#[test]
fn a_valid_check_proves_the_bound_of_a_partition() {
    for (parent, check, bound) in [
        (BY_RANGE, "check (a is not null and a >= 1 and a < 41)", RANGE),
        (BY_RANGE, "check (a between 1 and 40), alter a set not null", RANGE),
        (BY_RANGE, "check (a is not null and 41 > a)", "from (minvalue) to (41)"),
        (BY_LIST, "check (s is not null and s in ('a', 'b'))", "in ('c', 'b', 'a')"),
        (BY_LIST, "check (s = 'a')", "in ('a', null)"),
        (
            BY_TIME,
            "check (zoned is not null and zoned >= '2026-01-01' and zoned < '2027-01-01')",
            "from ('2026-01-01') to ('2027-01-01')",
        ),
    ] {
        let (before, change) = attachment(parent, check, bound);
        read_no_rows(&[(&before, &change)]);
    }
    let nested = "create table top (like t) partition by range (id);
        create table whole partition of top for values from (1) to (9) partition by range (a)";
    let with_null = format!("{BY_RANGE}; update t set a = null where id = 1");
    for (parent, check, bound) in [
        (&with_null[..], "check (a >= 1 and a < 41)", RANGE),
        (nested, "check (a is not null and a >= 1 and a < 41)", RANGE),
        (BY_RANGE, "check (a is not null and a >= 1 and a <= 40)", "from (1) to (40)"),
        (BY_RANGE, "check (a is not null and a > 0 and a < 41)", "from (2) to (41)"),
        (BY_RANGE, "check (a is not null and (a = 1 or id > 0))", "from (1) to (2)"),
        (BY_RANGE, "check (a is not null and a = 1) not valid", "from (1) to (2)"),
        (BY_LIST, "check (s is not null and s in ('a', 'b'))", "in ('b')"),
        (BY_LIST, "check (s is not null and s in ('b', null))", "in ('b')"),
    ] {
        let (before, change) = attachment(parent, check, bound);
        are_refused("23514", &[(&before, &change)]);
    }
}

#[test]
fn a_valid_check_proves_that_the_default_partition_has_no_rows_of_a_new_one() {
    let before = |check: &str| {
        format!(
            "{BY_RANGE}; alter table whole attach partition t default; alter table t add {check}"
        )
    };
    let new =
        |from: u32| format!("create table u partition of whole for values from ({from}) to (50)");
    for check in ["check (a <= 40)", "check (a < 41 or a >= 50)", "check (a not between 41 and 50)"]
    {
        read_no_rows(&[(&before(check), &new(41))]);
        are_refused("23514", &[(&before(check), &new(40))]);
    }
}

#[test]
fn nothing_unproved_makes_a_column_not_null() {
    are_refused(
        "23502",
        &[
            ("", "alter table t alter empty add generated by default as identity"),
            ("create domain known as int not null", "alter table t add y known"),
        ],
    );
    are_refused("23514", &[("", "alter table t add y positive default -1")]);
}

#[test]
fn older_rows_get_the_default_of_a_new_column_s_domain() {
    let mut client = client(
        "create domain seven as int default 7 check (value > 0);
         alter table t add check (a > 20) not valid",
    );
    works(&mut client, "alter table t add y seven, add z seven default null");
    run(&mut client, "select sum(y), count(z) from t", "sum|count\n280|0");
}

#[test]
fn columns_are_found_in_expressions_however_they_were_typed() {
    let mut client = client(
        "set timezone = 'UTC'; create table u (id int primary key, created timestamp, n int);
         insert into u values (1, '2026-01-01 12:00', 1);
         create unique index on u ((Created at time zone 'Europe/Berlin'));
         alter table u add check (case when N > 0 then true else false end)",
    );
    works(&mut client, "alter table u alter created type timestamptz");
    works(&mut client, "alter table u rename n to m");
    fails(&client.query("insert into u values (2, '2026-01-01 12:00', 1)", ""), "23505");
    fails(&client.query("insert into u values (2, null, 0)", ""), "23514");
}

"""Changefeeds on real nodes: topics, permissions, large records and restores."""

import subprocess

from feeds import Replay, await_state, code_of, query, url
from report import equal
from scene import BINARY, folder, quorate, run

TABLE = "create table t (id int primary key, v text); insert into t values (1, 'a')"


def topics(cluster, *arguments):
    return cluster.run("topics", *arguments, "--endpoints", cluster.all("etcd"))


def writes_go_on_without_the_topic_and_a_new_topic_gets_nothing():
    with quorate(3) as cluster:
        at = url(cluster)
        query(at, f"{TABLE}; create changefeed f for table t with (partitions = 2)")
        replay = Replay(cluster, "f")
        equal((len(replay.places), replay.take(1)[0][1]["op"]), (2, "r"))
        equal(code_of(at, "create changefeed g for table t into 'a b'"), "22023")
        topics(cluster, "delete", "f")
        await_state(at, "f", "topic deleted")
        topics(cluster, "create", "f")
        query(at, "update t set v = 'b'")
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        equal((replay.rows, query(at, "select count(*) from quorate_dead_letters")), ({}, [(0,)]))
        equal(code_of(at, "drop changefeed f; create changefeed f for table t"), "42710")


def a_topic_is_continued_through_a_changed_type_and_its_stamps_grow():
    with quorate(3) as cluster:
        at = url(cluster)
        query(at, f"{TABLE}; create changefeed f for table t with (partitions = 1)")
        replay = Replay(cluster, "f")
        replay.apply = lambda *_: None
        records = replay.take(1)
        query(at, """drop changefeed f; alter table t alter v type int using 7;
            create changefeed g for table t into 'f'""")
        records += replay.take(1)
        query(at, "update t set v = 8; update t set v = 9; alter table t add n int default 1; alter changefeed g snapshot")
        changes = [change for _, change in records + replay.take(3)]
        equal([(it["op"], *it["after"].values()) for it in changes],
              [("r", 1, "a"), ("r", 1, 7), ("u", 1, 8), ("u", 1, 9), ("r", 1, 9, 1)])
        times, commits, numbers = ([it["source"][field] for it in changes] for field in ("ts_ms", "txId", "lsn"))
        equal((times, commits, len(set(commits)), numbers), (sorted(times), sorted(commits), 4, [1, 2, 3, 4, 5]))


def a_full_budget_stops_inserts_and_the_copy_but_no_deletion():
    with quorate(1) as cluster:
        at, endpoints = url(cluster), ("--endpoints", cluster.all("etcd"))
        cluster.run("budget", "set", "topic:f", "1MiB", *endpoints)
        query(at, f"{TABLE}; insert into t select n, 'a' from generate_series(2, 200000) n")
        query(at, "create changefeed f for table t")
        await_state(at, "f", "blocked")
        equal(code_of(at, "insert into t values (200001)"), "53100")
        query(at, "delete from t where id < 190000")
        cluster.run("budget", "set", "topic:f", "1GiB", *endpoints)
        await_state(at, "f", "live")
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        replay.assert_equals(at, "t")


def a_record_of_seven_megabytes_arrives():
    with quorate(3) as cluster:
        at = url(cluster)
        query(at, f"{TABLE}; create changefeed f for table t")
        await_state(at, "f", "live")
        query(at, "insert into t values (2, repeat('x', 3500000)); update t set v = v || 'y'")
        equal(code_of(at, "update t set v = v || v"), "54000")
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        replay.assert_equals(at, "t")


def a_copy_right_after_the_statement_succeeds_and_a_dropped_database_stops_nothing():
    with quorate(3) as cluster:
        at, other = url(cluster), url(cluster).removesuffix("postgres") + "other"
        query(at, "create database other")
        query(other, f"{TABLE}; create changefeed gone for table t")
        query(at, "drop database other")
        query(at, f"{TABLE}; create changefeed f for table t")
        lines = "".join(f"{number}\tv\n" for number in range(-100_000, 0))
        subprocess.run(["psql", "-Xq", at, "-c", "copy t from stdin"], input=lines, text=True, check=True)
        await_state(at, "f", "live", 120)
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        replay.assert_equals(at, "t")


def a_feed_goes_on_after_a_restore_from_the_middle_of_its_copy():
    with quorate(3) as cluster:
        at, backup = url(cluster), folder("backup") / "cluster"
        query(at, f"{TABLE}; insert into t select n, 'a' from generate_series(2, 200000) n")
        query(at, "create changefeed f for table t")
        Replay(cluster, "f").take(1)
        cluster.run("snapshot", "save", backup, "--endpoints", cluster.all("etcd"))
        cluster.restore(backup)
        equal(query(at, "update t set v = 'b' where id % 1000 = 0; select count(*) from t"), [(200_000,)])
        await_state(at, "f", "live", 120)
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        replay.assert_equals(at, "t")


def the_creator_needs_the_topic_and_the_rows_but_writers_need_no_topic():
    with quorate(1) as cluster:
        def admin(*arguments):
            subprocess.run([BINARY, *arguments, "--endpoints", cluster.all("etcd")], input="secret\n",
                           text=True, check=True, capture_output=True)

        admin("user", "add", "root")
        for user in ("ann", "bob"):
            admin("role", "add", user)
            admin("role", "grant", user, "database:postgres", "readwrite")
            admin("user", "add", user)
            admin("user", "grant-role", user, user)
        admin("role", "grant", "ann", "topic:ann*", "readwrite")
        admin("auth", "enable")
        root, ann, bob = (url(cluster, f"{user}:secret") for user in ("root", "ann", "bob"))
        query(root, TABLE)
        equal(code_of(bob, "create changefeed ann_1 for table t"), "42501")
        query(ann, "create changefeed ann_1 for table t")
        await_state(ann, "ann_1", "live")
        query(bob, "update t set v = 'b'")
        query(root, "alter table t enable row level security")
        equal(code_of(ann, "create changefeed ann_2 for table t"), "42501")


run([writes_go_on_without_the_topic_and_a_new_topic_gets_nothing,
     a_topic_is_continued_through_a_changed_type_and_its_stamps_grow,
     a_full_budget_stops_inserts_and_the_copy_but_no_deletion,
     a_record_of_seven_megabytes_arrives,
     a_copy_right_after_the_statement_succeeds_and_a_dropped_database_stops_nothing,
     a_feed_goes_on_after_a_restore_from_the_middle_of_its_copy,
     the_creator_needs_the_topic_and_the_rows_but_writers_need_no_topic])

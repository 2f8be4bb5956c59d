//! Conditions that must use an index. Comparing rows cannot notice a lost one.

use mutants::{Assertions, Bug, plant};

use crate::memory_host::{Client, MemoryHost};

const ROWS: usize = 300;

/// A table `t` whose column `k` has an index, and a value of `g` in each row.
fn table(kind: &str, value: &str, index: &str) -> Client {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    client.measure(&format!(
        "set timezone = 'Europe/Berlin'; create extension pg_trgm;
         create table t (id int primary key, k {kind}, note text); create index on t {index};
         insert into t select g, {value} from generate_series(1, {ROWS}) g;
         insert into t values (0, null)"
    ));
    client
}

fn found(client: &mut Client, plan: &str, condition: &str) -> (String, usize) {
    client.measure(&format!("set quorate.plan = {plan}"));
    let query = format!("select array_agg(id order by id), max(note) from t where {condition}");
    let (answer, reads) = client.measure(&query);
    (answer, reads.rows)
}

/// Each condition finds some rows, the same as a table scan, and reads few.
fn check(client: &mut Client, conditions: &[&str]) {
    for condition in conditions {
        let (answer, reads) = found(client, "cheapest", condition);
        assert!(answer.contains('{'), "{condition} finds no row");
        assert_eq!(answer, found(client, "plain", condition).0, "{condition}");
        assert!(reads < ROWS / 2, "{condition} reads {reads} rows and entries");
    }
}

#[test]
fn numbers_of_other_types_use_an_index() {
    let integers = [
        "k in (5, 7)",
        "k in (5::bigint, 3000000000, null)",
        "k = any ('{5,7}'::bigint[])",
        "k in (5.0, 7)",
        "k = 5.00",
        "k::bigint < 4",
        "id in (5::bigint, 77::bigint)",
        "not (k between 3 and 298)",
        "not (k > 3 or k is null)",
        "k < any (array[3, null, 5])",
        "k >= any ('{299,297}'::bigint[])",
    ];
    check(&mut table("smallint", "g", "(k)"), &integers);
    let fractions = ["k = 2", "k = 2.5", "k < 1.75", "k in (1, 2.5)", "k > 149::bigint"];
    for kind in ["real", "float8", "numeric"] {
        check(&mut table(kind, "g / 2.0", "(k desc)"), &fractions);
    }
    check(&mut table("real", "g / 10.0", "(k)"), &["k in (0.5::float8, 0.1::float8)"]);
}

#[test]
fn times_of_other_types_use_an_index() {
    for kind in ["date", "timestamp(6)", "timestamptz"] {
        let mut client = table(kind, "date '2024-01-01' + g", "(k)");
        client.measure("insert into t values (-1, '-infinity'), (-2, 'infinity')");
        for other in ["date", "timestamp", "timestamptz"] {
            let conditions = [
                "k > '2024-10-24'::T",
                "'2024-01-05'::T >= k",
                "k = '2024-03-31'::T",
                "k in ('2024-03-31'::T, '2024-10-27'::T, null)",
                "k > any (array['2024-10-24'::T, '2024-10-22'::T])",
                "k between '2024-03-30'::T and '2024-04-01'::T",
                "k < '2024-01-05'::T or k >= 'infinity'::T",
            ];
            let conditions = conditions.map(|one| one.replace('T', other));
            check(&mut client, &conditions.each_ref().map(String::as_str));
        }
        check(&mut client, &["k > now() + interval '100 years'", "k < now() - interval '100 y'"]);
    }
}

/// The first comparison near a change of clocks for which an index finds other rows than a scan.
fn difference_at_a_change_of_clocks() -> Option<String> {
    for (zone, change, step) in [
        ("Europe/Berlin", "2024-10-27 01:00Z", "30 min"),
        ("Europe/Berlin", "2024-03-31 01:00Z", "30 min"),
        ("America/Havana", "2024-11-03 05:00Z", "30 min"),
        // It left out a whole day.
        ("Pacific/Apia", "2011-12-30 10:00Z", "12 hours"),
    ] {
        let mut client = MemoryHost::default().connect();
        client.measure(&format!(
            "set timezone = '{zone}';
             create table v as select g, timestamptz '{change}' + g * interval '{step}' v
             from generate_series(-4, 4) g;
             create table t as
             select g id, timestamptz '{change}'::timestamp + g * interval '{step}' k
             from generate_series(-6, 4) g;
             alter table t add d date; update t set d = k;
             create index on t (k desc); create index on t (d)"
        ));
        for key in ["k", "d"] {
            for comparison in ["<", "<=", "=", ">=", ">"] {
                let query = format!(
                    "select g, (select sum(2 ^ id) from t where {key} {comparison} v) from v"
                );
                let [plain, cheapest] = ["plain", "cheapest"]
                    .map(|plan| client.measure(&format!("set quorate.plan = {plan}; {query}")).0);
                if plain != cheapest {
                    return Some(format!("{zone} {change}: {query}\n{cheapest}\n{plain}"));
                }
            }
        }
    }
    None
}

#[test]
fn bounds_are_widened_where_clocks_change() {
    assert_eq!(difference_at_a_change_of_clocks(), None);
    let _planting = plant(Some(Bug::BoundNotWidened), Assertions::On);
    assert!(difference_at_a_change_of_clocks().is_some());
}

#[test]
fn a_kept_plan_converts_its_bound_in_the_zone_of_each_run() {
    let mut client = table("timestamp", "timestamp '2024-01-01' + g * interval '1 hour'", "(k)");
    client.measure("prepare q (timestamptz) as select count(*) from t where k < $1");
    for (zone, count) in [("UTC", 9), ("Asia/Tokyo", 18), ("America/New_York", 4)] {
        client.measure(&format!("set timezone = '{zone}'"));
        assert_eq!(
            client.measure("execute q ('2024-01-01 10:00Z')").0,
            format!("count\n{count}\n")
        );
    }
}

#[test]
fn a_time_of_another_type_prunes_partitions() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int, k timestamp, note text) partition by range (k);
         create table old partition of t for values from (minvalue) to ('2024-01-01');
         create table new partition of t default;
         insert into t select g, date '2024-01-05' - g from generate_series(1, 300) g",
    );
    check(&mut client, &["k > timestamptz '2024-01-02 00:00Z'"]);
}

#[test]
fn several_lists_use_an_index() {
    let mut client = table("text", "'k' || g % 2", "(k collate \"C\" desc, (id / 2), id)");
    let many = Vec::from_iter((1000..6000).map(|id| id.to_string())).join(",");
    check(
        &mut client,
        &[
            "k in ('k0', 'k1') and id / 2 in (5, 6, 7)",
            "k in ('k0') and id / 2 in (5, null)",
            "k in ('k0', 'k1', 'k0') and id / 2 in (5, 6) and id in (10, 13, 99)",
            "k in ('k0', 'k1') and id / 2 in (5, 6) and id < 13",
        ],
    );
    // Beyond the limit, the later list only filters.
    let beyond = format!("k in ('k0', 'k1', 'k2') and id / 2 = any ('{{5,{many}}}')");
    for plan in ["cheapest", "1", "2", "3"] {
        assert!(found(&mut client, plan, &beyond).0.contains("{10,11}"), "{plan}");
    }
}

#[test]
fn networks_use_an_index() {
    let within = ["k << '10.0.5.0/24'", "k <<= '10.0.4.1/23'", "'10.0.5.0/24' >>= k"];
    check(&mut table("inet", "'10.0.0.0'::inet + 51 * g", "(k)"), &within);
    let mut client = table("cidr", "set_masklen('10.0.0.0'::cidr + 64 * g, 26)", "(k)");
    client.measure("insert into t values (-1, '0.0.0.0/0'), (-2, '10.0.0.0/8'), (-3, '::/0')");
    check(&mut client, &within);
    let around = ["k >> '10.0.5.7'", "'10.0.5.0/26' <<= k", "k && '10.0.5.0/24'", "k >>= '::/4'"];
    check(&mut client, &around);
    check(&mut client, &["k = '10.0.0.0/8'::inet"]);
}

#[test]
fn beginnings_of_texts_use_an_index() {
    let conditions = ["k like 'n25%'", "k similar to 'n25[0-9]?%'", "k similar to 'n257?%'"];
    check(&mut table("varchar(8)", "'n' || g", "(k)"), &conditions);
    let mut client = table("char(8)", "'n' || g", "(k)");
    check(&mut client, &conditions);
    check(&mut client, &["k like 'n25 %'"]);
    check(&mut table("bool", "g > 3", "(k)"), &["k <> true", "k is false"]);
}

#[test]
fn documents_and_arrays_use_an_index() {
    let document = "jsonb_build_object('a', g, 'b', jsonb_build_array(jsonb_build_object('c', \
                    'v' || g, 'd', nullif(g, 7))))";
    for class in ["", "jsonb_path_ops"] {
        check(
            &mut table("jsonb", document, &format!("using gin (k {class})")),
            &[
                "k @@ '$.a == 5.0'",
                "k @@ '5 == $.a || $.b.c == \"v6\" && $.a > 1'",
                "k @@ 'exists($.b[*] ? (@.d == null))'",
                "k @? '$.b[0] ? (@.c == \"v5\").d'",
                "k @? 'strict $.* ? ($.a == 5)'",
            ],
        );
    }
    let mut client = table("jsonb", document, "using gin (k)");
    // These hold without the leaf that they name.
    for condition in
        ["k @? '$.a == 0'", "k @@ '!($.a == 0)'", "k @@ '$.a.abs().type() == \"number\"'"]
    {
        assert!(found(&mut client, "cheapest", condition).0.contains(",300}"), "{condition}");
    }
    check(&mut table("int[]", "array[g, g + 1]", "using gin (k)"), &["k = '{5,6}'"]);
}

#[test]
fn patterns_and_similar_words_use_an_index_of_trigrams() {
    let mut client = table("text", "left(md5(g::text), 6)", "using gin (k gin_trgm_ops)");
    client.measure("insert into t values (-1, 'Old Harbour-Street'), (-2, 'MESSY ΟΔΟΣ')");
    check(
        &mut client,
        &[
            "k ~ 'Harbou?r'",
            "k ~* '^old.*(street|road)$'",
            "k ~* 'meſſy' and k ~* 'οδοσ'",
            "k similar to '%(Harbour|Meadow)%'",
            "k like 'Ol%'",
            "k ilike any (array['%HARB%', '%οδος', null])",
            "k % 'old harbor'",
            "'harbor' <% k",
            "k %> 'stree'",
            "'harbour' <<% k",
        ],
    );
}

#[test]
fn a_list_in_a_partial_index_is_found_in_the_query() {
    for (kind, value, predicate, narrower) in [
        ("text", "'s' || g", "k in ('s5', 's7')", "k = 's7'"),
        ("varchar(9)", "'s' || g", "k in ('s5', 's7')", "k = 's5'"),
        ("int", "g", "k in (5, 7)", "k = 5"),
        ("numeric", "g - 295", "k > 0", "k > 0 and k < 3"),
    ] {
        check(
            &mut table(kind, value, &format!("(note) where {predicate}")),
            &[predicate, narrower],
        );
    }
}

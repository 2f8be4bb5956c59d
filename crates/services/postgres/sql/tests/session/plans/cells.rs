//! GiST indexes on ranges and points: what their searches read, and what depends on these reads.

use crate::memory_host::MemoryHost;

const BOOKINGS: &str =
    "create table bookings (id int primary key, room int, during int8range, place point);
    insert into bookings select g, g % 20, int8range(g, g + 9), point(g % 40 - 20, g / 40 - 20)
        from generate_series(1, 1600) g";

const SEARCHES: [&str; 6] = [
    "where during && '[700,703)' order by id",
    "where during @> 700::int8 order by id",
    "where room = 3 and during <@ '[600,800)' order by id",
    "where place <@ box '(-1,-1),(1,1)' order by id",
    "where circle '<(5,5),1.5>' @> place order by id",
    "order by place <-> point(0.1, -0.27) limit 5",
];

fn host() -> MemoryHost {
    let host = MemoryHost::default();
    host.set_feature_level(8);
    host
}

#[test]
fn searches_read_few_rows_once_the_index_is_built() {
    let mut host = host();
    host.set_feature_level(7);
    let mut client = host.connect();
    client.measure("create extension btree_gist");
    client.measure(BOOKINGS);
    client.measure(
        "create index on bookings using gist (room, during); \
         create index on bookings using gist (place)",
    );
    let searches = SEARCHES.map(|search| format!("select id from bookings {search}"));
    let unbuilt = searches.each_ref().map(|search| client.measure(search));
    host.raise_feature_level(8);
    client.measure("reindex table bookings");
    client.measure("analyze");
    for (search, (expected, all)) in searches.iter().zip(unbuilt) {
        let (answer, reads) = client.measure(search);
        assert_eq!(answer, expected, "{search}");
        assert!(
            answer.lines().count() > 3 && all.rows >= 1600 && reads.rows < 200,
            "{search}: {reads:?}"
        );
    }
}

#[test]
fn an_exclusion_constraint_serves_queries_and_checks_only_nearby_shapes() {
    let mut client = host().connect();
    client.measure("create extension btree_gist");
    client.measure(BOOKINGS);
    client.measure(
        "alter table bookings add exclude using gist (room with =, during with &&);
         alter table bookings add exclude using gist (circle(place, 0.4) with &&)",
    );
    let (answer, reads) =
        client.measure("select id from bookings where room = 3 and during @> 705::int8");
    assert!(answer == "id\n703\n" && reads.rows < 30, "{answer} {reads:?}");
    let reads = client.measure("insert into bookings values (0, 30, '[1,2)', '(50,0)')").1;
    assert!(reads.rows < 50, "{reads:?}");
    assert!(
        client
            .query("insert into bookings values (-1, 31, '[1,2)', '(3.3,3.3)')", "")
            .contains("23P01")
    );
}

#[test]
fn a_serializable_search_conflicts_with_a_range_of_a_new_length() {
    let mut host = host();
    let (mut reader, mut writer) = (host.connect(), host.connect());
    reader.measure(BOOKINGS);
    reader.measure("create index on bookings using gist (during); create table log (n int)");
    for (id, range, conflicts) in
        [(-1, "[1200,1209)", false), (-2, "[0,90000)", true), (-3, "(,)", true)]
    {
        reader.measure("begin isolation level serializable");
        reader.measure("insert into log select count(*) from bookings where during @> 50::int8");
        writer.measure(&format!("insert into bookings values ({id}, 1, '{range}')"));
        assert_eq!(reader.query("commit", "").contains("40001"), conflicts, "{range}");
    }
}

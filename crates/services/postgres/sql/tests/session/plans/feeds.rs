//! Feeds and skew: the rows that a plan reads when a few keys have most of the rows.

use crate::memory_host::{Client, MemoryHost};

/// Of 3,000 posts, the authors 0 to 2 wrote half. Reader 1 follows them, and reader 2 quiet ones.
fn network(index: &str) -> Client {
    let mut client = MemoryHost::default().connect();
    client.measure(&format!(
        "create table follows (reader int, author int, primary key (reader, author));
         create table posts (id int primary key, author int, at int);
         insert into posts select g, case when g % 2 = 0 then g % 3 else g % 500 end, 3 * g
             from generate_series(1, 3000) g;
         insert into follows select 1, generate_series(0, 9);
         insert into follows select g / 4, 2 * g + 1 from generate_series(8, 200) g;
         create index on posts {index}; create index on posts (at)"
    ));
    client.measure("analyze");
    client
}

const FEEDS: [&str; 4] = [
    "select id from posts where author in (select author from follows where reader = $)",
    "select id from posts join follows using (author) where reader = $",
    "select id from posts p \
     where exists (select from follows f where f.author = p.author and reader = $)",
    "select id from posts where author = any (array(select author from follows where reader = $))",
];

#[test]
fn a_feed_reads_few_rows_whether_its_authors_are_busy_or_quiet() {
    for (index, order) in [("(author)", "id desc"), ("(author, at)", "at"), ("(author)", "at desc")]
    {
        let mut client = network(index);
        for (feed, reader) in FEEDS.into_iter().flat_map(|feed| [(feed, "1"), (feed, "2")]) {
            let feed = format!("{} order by {order} limit 5", feed.replace('$', reader));
            client.measure(&feed);
            let (answer, reads) = client.measure(&feed);
            assert!(reads.rows < 200, "{index}: {feed}: {reads:?}");
            let plain = format!("set quorate.plan = plain; {feed}; reset quorate.plan");
            assert_eq!(client.query(&plain, ""), format!("SET\n{answer}RESET\n"), "{feed}");
        }
    }
}

#[test]
fn a_list_of_quiet_authors_is_merged() {
    let feed = "select id from posts where author in (5, 7, 9) order by at desc limit 2";
    let mut client = network("(author, at)");
    let plan = client.measure(&format!("explain {feed}")).0;
    assert!(plan.contains("merging ranges") && !plan.contains("Sort"), "{plan}");
    assert_eq!(client.measure(feed).0, "id\n2509\n2507\n");
}

fn estimate(client: &mut Client, query: &str) -> usize {
    let plan = client.measure(&format!("explain {query}")).0;
    plan.split("rows=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn samples_tell_common_values_and_are_renewed_without_analyze() {
    let (mut client, query) = (network("(author)"), "select * from posts where at % 2 = 0");
    assert!((1000..2200).contains(&estimate(&mut client, query)));
    let pairs = estimate(&mut client, "select * from posts a join posts b using (author)");
    assert!((500_000..1_200_000).contains(&pairs), "{pairs}");
    client.measure("update posts set at = 1");

    (0..5).for_each(|_| _ = estimate(&mut client, query));
    assert!(estimate(&mut client, query) < 10);
}

#[test]
fn a_sample_shows_nothing_of_the_rows_that_a_policy_hides() {
    let mut client = network("(author)");
    client.measure(
        "create role reader; grant select on posts to reader;
         alter table posts enable row level security; create policy few on posts using (id = 1);
         create function tell(int) returns bool immutable language plpgsql as
             $$ begin raise notice '%', $1; return true; end $$",
    );
    client.measure("set role reader");
    for column in ["author", "at"] {
        let mut rows =
            |value| estimate(&mut client, &format!("select * from posts where {column} = {value}"));
        assert_eq!(rows(0), rows(777), "{column}");
    }
    let query = "select id from posts where 6 / author = 6 and tell(author)";
    assert_eq!(client.query(query, "").matches("NOTICE").count(), 1);
}

/// Trap: a cast to a domain ran its condition for every sampled row.
#[test]
fn no_condition_of_a_domain_sees_a_sampled_row() {
    let mut client = network("(author)");
    client.measure(
        "create function tell(int) returns bool immutable language plpgsql as
             $$ begin raise notice '%', $1; return true; end $$;
         create domain told as int check (tell(value)); create type pair as (a told, b int)",
    );
    for value in [
        "at::told",
        "(row(at, 1)::pair).a",
        "(jsonb_populate_record(null::pair, jsonb_build_object('a', at))).a",
    ] {
        let plan = client.query(&format!("explain select id from posts where {value} = 7"), "");
        assert!(plan.contains("on posts") && !plan.contains("NOTICE"), "{plan}");
    }
}

#[test]
fn the_first_rows_of_a_cursor_and_a_sample_of_blocks_cost_what_they_return() {
    let mut client = network("(author)");
    client.measure("begin");
    let declared = client.measure("declare c cursor for select * from posts order by author").1;
    assert!(declared.rows + client.measure("fetch 10 from c").1.rows < 100, "{declared:?}");
    client.measure("commit; create table words (word text primary key)");
    client.measure("insert into words select 'w' || g from generate_series(10000, 29999) g");
    let sample = "select count(*) from words tablesample system (5) repeatable (1)";
    let (answer, reads) = client.measure(sample);
    let rows: usize = answer.lines().last().unwrap().parse().unwrap();
    assert!((400..2000).contains(&rows) && reads.rows < rows + 1300, "{rows}: {reads:?}");
    client.measure("set quorate.plan = plain");
    assert_eq!(client.measure(sample).0, answer);
}

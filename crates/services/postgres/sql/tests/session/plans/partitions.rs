//! Partitions: a plan has those that its values reach, and is replaced when others are wanted.

use crate::memory_host::MemoryHost;

#[test]
fn a_prepared_statement_finds_the_rows_of_each_partition() {
    let mut client = MemoryHost::default().connect();
    client.measure("create table t (day int, n int) partition by range (day)");
    for day in 0..8 {
        client.measure(&format!(
            "create table t{day} partition of t for values from ({day}) to ({day} + 1)"
        ));
    }
    client.measure("create table rest partition of t default");
    client.measure("insert into t select g, g from generate_series(-1, 8) g");
    let plan = client.measure("explain delete from t where day >= 2 and day < 4").0;
    assert_eq!(plan.matches("Seq Scan").count(), 3, "two days and the default: {plan}");
    client.measure("prepare one (int) as update t set n = n + 1 where day = $1 returning n");
    for day in (-1..9).chain(-1..9) {
        assert_eq!(client.measure(&format!("execute one ({day})")).0.lines().count(), 3, "{day}");
    }
    assert_eq!(client.measure("select count(*) from t where n = day + 2").0, "count\n10\n");
}

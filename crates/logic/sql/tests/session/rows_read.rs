//! Writes and locks read what they touch, however many rows there are.

use crate::memory_host::MemoryHost;

#[test]
fn a_deferred_foreign_key_reads_no_siblings() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table shops (id int primary key); insert into shops values (1);
         create table sales (id int primary key, shop int);
         insert into sales select g, 1 from generate_series(1, 300) g;
         alter table sales add foreign key (shop) references shops deferrable initially deferred",
    );
    let (_, reads) = client.measure("insert into sales values (0, 1)");
    assert!(reads.rows < 5, "{reads:?}");
    client.measure("insert into sales values (-1, 2); delete from sales where id = -1");
    assert!(client.query("insert into sales values (-1, 2)", "").contains("23503"));
}

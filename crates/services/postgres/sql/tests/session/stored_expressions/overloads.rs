//! No role changes the policy of another one by a new function, before or after finalizing.

use super::all;
use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

const OVERLOAD: &str = "create function digest(varchar, text) returns bytea language sql immutable
    as $$ select decode(md5('guest'), 'hex') $$";

fn guest_beside_a_policy(host: &mut MemoryHost, level: u32) -> Client {
    host.set_feature_level(level);
    let mut client = host.connect();
    all(
        &mut client,
        &[
            "create role guest; create extension pgcrypto; grant create on schema public to guest",
            "create table letters (owner varchar(10)); grant select on letters to guest",
            "insert into letters values ('guest'), ('other')",
            "alter table letters enable row level security",
            "create policy own on letters using (digest(owner, 'md5') = digest('guest', 'md5'))",
            "set role guest",
        ],
    );
    client
}

#[test]
fn a_policy_keeps_the_function_of_an_extension() {
    for created_at in [7, 8] {
        let mut host = MemoryHost::default();
        let mut guest = guest_beside_a_policy(&mut host, created_at);
        host.set_feature_level(8);
        all(&mut guest, &[OVERLOAD]);
        run(&mut guest, "select owner from letters", "owner\nguest");
        all(&mut guest, &["reset role"]);
        fails(&guest.query("drop extension pgcrypto", ""), "2BP01");
    }
}

#[test]
fn the_overload_is_rejected_until_the_upgrade_is_finalized() {
    let mut guest = guest_beside_a_policy(&mut MemoryHost::default(), 7);
    fails(&guest.query(OVERLOAD, ""), "42501");
}

#[test]
fn a_policy_or_check_that_has_lost_its_function_fails_and_gets_no_other() {
    let mut host = MemoryHost::default();
    let mut guest = guest_beside_a_policy(&mut host, 7);
    all(&mut guest, &["reset role; alter table letters add check (digest(owner, 'md5') <> '')"]);
    host.edit_descriptors("public.digest", "public.lost");
    host.set_feature_level(8);
    let mut guest = host.connect();
    fails(&guest.query("insert into letters values ('a')", ""), "42883");
    all(&mut guest, &["set role guest"]);
    fails(&guest.query("select owner from letters", ""), "42883");
    fails(&guest.query(&OVERLOAD.replace("digest", "lost"), ""), "42501");
}

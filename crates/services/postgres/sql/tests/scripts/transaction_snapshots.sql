-- Needs feature level 8
select '10:20:10,14,14,15'::pg_snapshot, '5:5:'::txid_snapshot, '{"3:4:3"}'::pg_snapshot[];
select '20:10:'::pg_snapshot;
select '0:1:'::pg_snapshot;
select '10:20:15,14'::pg_snapshot;
select '10:20:20'::txid_snapshot;
select '10:20'::pg_snapshot;
create table cursors (seen pg_snapshot, older txid_snapshot);
insert into cursors values ('5000000010:5000000020:5000000010,5000000014', '10:20:12');
select pg_snapshot_xmin(seen), pg_snapshot_xmax(seen), txid_snapshot_xmin(older), txid_snapshot_xmax(older) from cursors;
select pg_typeof(pg_snapshot_xmin(seen)), pg_typeof(txid_snapshot_xmin(older)) from cursors;
select pg_snapshot_xip(seen) from cursors;
select id, pg_typeof(id) from cursors, txid_snapshot_xip(older) id;
select id, pg_visible_in_snapshot((5000000000 + id)::text::xid8, seen), txid_visible_in_snapshot(id, older)
from cursors, unnest(array[9, 10, 12, 14, 19, 20]) id;
select seen::text::txid_snapshot from cursors;
select seen = seen from cursors;
select pg_current_xact_id_if_assigned(), txid_current_if_assigned();
select pg_snapshot_xmin(s) <= pg_snapshot_xmax(s) from pg_current_snapshot() s;

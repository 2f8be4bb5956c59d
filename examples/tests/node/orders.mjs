// quorate dev -- npm test
import assert from "node:assert/strict";
import test from "node:test";

import pg from "pg";

test("an order gets the first id", async (t) => {
  // The driver reads PGHOST, PGPORT and PGUSER.
  const pool = new pg.Pool();
  t.after(() => pool.end());
  await pool.query("create table orders (id serial primary key, item text)");
  const added = await pool.query("insert into orders (item) values ($1) returning id", ["tea"]);
  assert.deepEqual(added.rows, [{ id: 1 }]);
});

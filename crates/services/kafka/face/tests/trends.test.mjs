// The page Topics takes rates from counters. A counter that restarts gives no negative rate.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

// Node would not take a .js file outside a package for a module.
const source = readFileSync(new URL("../page/trends.js", import.meta.url), "utf8");
const { Trends, byGroup } = await import(`data:text/javascript,${encodeURIComponent(source)}`);

/** The rate after each sample, which is a second and a counter. */
function rates(...samples) {
  const trends = new Trends(["end"]);
  return samples.map(([second, end]) => {
    trends.add(1000 * second, [{ end }], () => "orders");
    return trends.rate("orders", "end");
  });
}

test("a shared answer that comes twice is one sample", () => {
  assert.deepEqual(rates([0, 100], [0, 100], [2, 120], [2, 120]), [null, null, 10, 10]);
});

test("a counter or a clock that goes back begins a new series", () => {
  assert.deepEqual(rates([0, 100], [2, 120], [4, 5], [6, 9], [1, 11]), [null, 10, null, 2, null]);
});

test("a rate spans the last half minute", () => {
  assert.equal(rates([0, 0], [10, 9000], [40, 9030]).at(-1), 1);
});

test("a group's lag in a topic is that of all its partitions", () => {
  const one = { topic: "t", committed: 1 };
  const at = (group, lag, lag_ms) => ({ ...one, group, lag, lag_ms, end: 1 + lag });
  assert.deepEqual(byGroup([at("a", 5, 900), at("b", 1, 10), at("a", 2, 40)]), [
    { group: "a", topic: "t", lag: 7, lag_ms: 900, committed: 2, end: 9 },
    at("b", 1, 10),
  ]);
});

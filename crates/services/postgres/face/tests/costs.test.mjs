// The page SQL sums statements up over members. A restart or a missing member makes no cost
// negative.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

// Node would not take a .js file outside a package for a module.
const source = readFileSync(new URL("../page/costs.js", import.meta.url), "utf8");
const { Costs } = await import(`data:text/javascript,${encodeURIComponent(source)}`);

/** A member's answer, with the calls of each statement. Each call takes 2 ms. */
function answer(member, calls, { started_ms = 1, is_cut = false } = {}) {
  const cost = (count) => ({ calls: count, errors: 0, total_ms: 2 * count, max_ms: 2 });
  const top = Object.entries(calls).map(([text, count]) => ({ text, ...cost(count) }));
  const all = cost(top.reduce((sum, one) => sum + one.calls, 0));
  return { member, started_ms, answer: { statements: { ...all, top, is_cut } } };
}

const calls = ({ statements }) => statements.map((one) => `${one.text} ${one.calls}`);

test("the costliest statement of all members leads", () => {
  const sum = new Costs().sum([answer("n1", { a: 5, b: 4 }), answer("n3", { b: 3 })], "start");
  assert.deepEqual(calls(sum), ["b 7", "a 5"]);
  assert.deepEqual([sum.all.total_ms, [...sum.statements[0].members]], [24, ["n1", "n3"]]);
});

test("recent cost counts a restarted member from zero, and leaves out a missing one", () => {
  const costs = new Costs();
  assert.deepEqual(
    calls(costs.sum([answer("n1", { a: 50 }), answer("n2", { a: 90 })], "page")),
    [],
  );
  assert.deepEqual(calls(costs.sum([answer("n1", { a: 53 })], "page")), ["a 3"]);
  const restarted = answer("n2", { a: 4 }, { started_ms: 2 });
  assert.deepEqual(calls(costs.sum([answer("n1", { a: 53 }), restarted], "page")), ["a 7"]);
});

test("a statement that enters a cut list brings no earlier cost", () => {
  const costs = new Costs();
  const recent = (all) => calls(costs.sum([answer("n1", all, { is_cut: true })], "page"));
  assert.deepEqual([{ a: 9 }, { b: 10 }, { b: 12 }].map(recent), [[], [], ["b 2"]]);
});

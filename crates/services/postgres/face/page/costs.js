// Costs: what statements have cost at all members together.
//
// Members count since their start. Recent cost is the difference from the first answer that the
// page got, member by member, so neither a restart nor a missing member makes it negative.

/**
 * @typedef {{calls: number, errors: number, total_ms: number}} Cost
 * @typedef {Cost & {text: string, max_ms: number}} Statement
 * @typedef {Cost & {top: Statement[], is_cut: boolean}} Statements
 * @typedef {{member: string, started_ms: number, answer: {statements?: Statements}}} Answer
 * @typedef {{started_ms: number, all: Cost, byText: Map<string, Cost>, isCut: boolean}} Baseline
 */

const NOTHING = { calls: 0, errors: 0, total_ms: 0 };

/** @type {(sum: Cost, now: Cost, before: Cost) => void} */
function addDifference(sum, now, before) {
  sum.calls += Math.max(0, now.calls - before.calls);
  sum.errors += Math.max(0, now.errors - before.errors);
  sum.total_ms += Math.max(0, now.total_ms - before.total_ms);
}

export class Costs {
  /** @type {Map<string, Baseline>} */
  #baselines = new Map();

  /**
   * The sums, and the statements with the most expensive first.
   * @param {Answer[]} answers
   * @param {"start" | "page"} since
   */
  sum(answers, since) {
    const all = { ...NOTHING };
    /** @type {Map<string, Statement & {members: Set<string>}>} */
    const byText = new Map();
    for (const {
      member,
      started_ms,
      answer: { statements },
    } of answers) {
      if (!statements) continue;
      const baseline = this.#baseline(member, started_ms, statements);
      addDifference(all, statements, since === "page" ? baseline.all : NOTHING);
      for (const one of statements.top) {
        const sum = byText.get(one.text) ?? {
          ...NOTHING,
          text: one.text,
          max_ms: 0,
          members: new Set(),
        };
        const calls = sum.calls;
        addDifference(sum, one, (since === "page" && baseline.byText.get(one.text)) || NOTHING);
        if (sum.calls === calls) continue;
        sum.max_ms = Math.max(sum.max_ms, one.max_ms);
        sum.members.add(member);
        byText.set(one.text, sum);
      }
    }
    return { all, statements: [...byText.values()].sort((a, b) => b.total_ms - a.total_ms) };
  }

  /** @type {(member: string, started_ms: number, now: Statements) => Baseline} */
  #baseline(member, started_ms, now) {
    let known = this.#baselines.get(member);
    if (!known) {
      const byText = new Map(now.top.map((one) => [one.text, one]));
      known = { started_ms, all: now, byText, isCut: now.is_cut };
    } else if (known.started_ms !== started_ms) {
      known = { started_ms, all: NOTHING, byText: new Map(), isCut: false };
    }
    // A statement that enters a cut list may have run before.
    for (const one of known.isCut ? now.top : []) {
      if (!known.byText.has(one.text)) known.byText.set(one.text, one);
    }
    this.#baselines.set(member, known);
    return known;
  }
}

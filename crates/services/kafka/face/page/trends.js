// Trends: rates and curves from the counters in successive answers.

/** Consumers commit every few seconds, so a rate spans several commits. */
const RATE_MS = 30e3;
/** Samples that are kept of each series. */
const SAMPLES_MAX = 60;

/** @typedef {Record<string, any>} Row */

/**
 * Sums up each group's positions in the partitions of one topic. Its delay is the longest one.
 * @type {(positions: Row[]) => any[]}
 */
export function byGroup(positions) {
  const groups = new Map();
  for (const { group, topic, ...own } of positions) {
    const all = groups.get(group) ?? { group, topic, lag: 0, lag_ms: 0, committed: 0, end: 0 };
    for (const field of ["lag", "committed", "end"]) all[field] += own[field];
    all.lag_ms = Math.max(all.lag_ms, own.lag_ms);
    groups.set(group, all);
  }
  return [...groups.values()];
}

export class Trends {
  /** @type {Map<string, {at: number, row: Row}[]>} */
  #series = new Map();
  #counters;

  /** @param {string[]} counters Fields that only grow. If one falls, its series restarts. */
  constructor(counters) {
    this.#counters = counters;
  }

  /**
   * Takes the rows of an answer, and forgets those that it lacks.
   * @param {number} at When the answer was made, in milliseconds.
   * @param {Row[]} rows
   * @param {(row: any) => string} key
   */
  add(at, rows, key) {
    this.#series = new Map(
      rows.map((row) => {
        const known = this.#series.get(key(row)) ?? [];
        const last = known.at(-1);
        if (last?.at === at) return [key(row), known];
        const hasFallen =
          last && (at < last.at || this.#counters.some((it) => row[it] < last.row[it]));
        return [key(row), [...(hasFallen ? [] : known.slice(1 - SAMPLES_MAX)), { at, row }]];
      }),
    );
  }

  /**
   * Growth per second, or null before the second sample.
   * @type {(key: string, field: string) => number | null}
   */
  rate(key, field) {
    const [first, last] = this.#window(key);
    return first === last
      ? null
      : (1000 * (last.row[field] - first.row[field])) / (last.at - first.at);
  }

  /** The time that a rate spans. @param {string} key */
  spanMs(key) {
    const [first, last] = this.#window(key);
    return first === last ? 0 : last.at - first.at;
  }

  /** @type {(key: string, field: string) => number[]} */
  values(key, field) {
    return (this.#series.get(key) ?? []).map(({ row }) => row[field]);
  }

  /**
   * The growth per second from each sample to the next.
   * @type {(key: string, field: string) => number[]}
   */
  rates(key, field) {
    const all = this.#series.get(key) ?? [];
    return all.slice(1).map(({ at, row }, n) => {
      return (1000 * (row[field] - all[n].row[field])) / (at - all[n].at);
    });
  }

  /** @param {string} key */
  #window(key) {
    const all = this.#series.get(key) ?? [];
    const last = all[all.length - 1];
    return [all.find(({ at }) => last.at - at <= RATE_MS) ?? last, last];
  }
}

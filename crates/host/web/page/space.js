// Storage: what uses the disk, and how long will it last?

import {
  Table, card, el, figures, fill, meter, sparkline, tag, verdict,
} from "./components.js";
import { bytes, count, duration, percent } from "./format.js";

/**
 * Sizes are bytes, and growth is bytes a day.
 * @typedef {object} Forecast
 * @property {number} seen_ms
 * @property {number} state_growth
 * @property {{kind: string, room: number, growth: number, full_in_ms: number} | null} limit
 *
 * @typedef {object} Space
 * @property {string} member
 * @property {{total: number, free: number, short_below: number, reserve: number} | null} disk
 * @property {number} state
 * @property {number} log
 * @property {number} quota
 * @property {boolean} is_full
 * @property {(number | null)[]} trend
 * @property {Forecast | null} forecast
 *
 * @typedef {{kind: string, name: string, bytes: number | null, count?: number}} Item
 *
 * @typedef {object} Budget
 * @property {string} name
 * @property {number} used
 * @property {number | null} limit
 * @property {string} policy
 * @property {boolean} is_counting
 * @property {number} rejected
 * @property {number} evicted
 * @property {import("./components.js").Tone} tone
 */

const DAY_MS = 86_400e3;
/** A disk that is full sooner is a warning; one that lasts longer is not given a date. */
const [SOON_MS, FAR_MS] = [14 * DAY_MS, 365 * DAY_MS];

/** @param {import("./frame.js").Page} page */
export function open(page) {
  const [top, nodes, more] = [el("div.stack"), nodeTable(), el("p.faint", { hidden: true })];
  /** By the question that has given them. @type {Map<string, {items: Item[], more: boolean}>} */
  const lists = new Map();
  let total = 0;
  const items = itemTable(() => total);
  const budgets = budgetTable();
  page.root.append(
    top,
    card("Nodes", "The state holds the data; the log holds recent changes", nodes.element),
    card("Services and budgets", "Set limits with quorate budget", budgets.element),
    card("What uses the space", "Sizes of one replica", items.element, more),
  );
  page.poll("disk", {}, ({ answers }) => {
    const rows = answers.map(({ member, answer }) => ({ member, ...answer }));
    if (rows.length > 0) fill(top, headline(rows), totals(rows));
    nodes.update(rows);
  });
  page.poll("budgets", {}, ({ answer }) => budgets.update(answer?.budgets ?? []));
  for (const question of page.session.questions.filter((name) => name.endsWith(".space"))) {
    page.poll(question, {}, ({ answer }) => {
      lists.set(question, answer ?? { items: [], more: false });
      const all = [...lists.values()].flatMap((list) => list.items);
      total = sum(all.map((item) => item.bytes ?? 0));
      items.update(all.sort((one, other) => (other.bytes ?? -1) - (one.bytes ?? -1)));
      more.hidden = ![...lists.values()].some((list) => list.more);
      fill(more, "Smaller ones are not listed.");
    });
  }
}

/** @type {(values: number[]) => number} */
const sum = (values) => values.reduce((a, b) => a + b, 0);

/** @type {(space: Space) => number} */
const timeLeft = ({ is_full, forecast }) => {
  return is_full ? 0 : forecast?.limit?.full_in_ms ?? Infinity;
};

/** @type {(space: Space) => import("./components.js").Tone} */
const toneOf = (space) => (space.is_full ? "bad" : timeLeft(space) < SOON_MS ? "warn" : "well");

/** @type {(perDay: number | undefined) => string} */
const growth = (perDay) => {
  return perDay === undefined ? "–" : `${perDay < 0 ? "−" : "+"}${bytes(Math.abs(perDay))}/day`;
};

/** @param {Space[]} rows */
function headline(rows) {
  const first = rows.reduce((one, other) => (timeLeft(other) < timeLeft(one) ? other : one));
  const { member, forecast } = first.forecast ? first : rows.find((row) => row.forecast) ?? first;
  if (first.is_full) {
    const detail = "Delete data, or enlarge its disk or quota.";
    return verdict("bad", `${first.member} is out of space, and writes are rejected.`, { detail });
  }
  if (!forecast) {
    const detail = "A forecast needs an hour of a node's history.";
    return verdict("idle", "It is too early to say how long the space will last.", { detail });
  }
  const detail = reasoning(member, forecast);
  if (timeLeft(first) > FAR_MS) {
    return verdict("well", "The space will last for more than a year at this rate.", { detail });
  }
  const sentence = `${first.member} will be full in ${duration(timeLeft(first))} at this rate.`;
  return verdict(toneOf(first), sentence, { detail });
}

/** The figures from which a forecast follows. @type {(member: string, it: Forecast) => string} */
function reasoning(member, { seen_ms, limit }) {
  const seen = `the last ${duration(seen_ms)}`;
  if (!limit) return `The state of ${member} has not grown in ${seen}.`;
  const left = `${member} has ${bytes(limit.room)} of its ${limit.kind} left for writes.`;
  return `${left} Over ${seen}, its state grew by ${bytes(limit.growth)} a day.`;
}

/** @param {Space[]} rows */
function totals(rows) {
  const disks = rows.flatMap(({ member, disk }) => (disk ? [{ member, ...disk }] : []));
  const [least] = disks.sort((one, other) => one.free - other.free);
  const note = `at ${rows.map(({ member }) => member).join(", ")} together`;
  return figures([
    { title: "State", value: bytes(sum(rows.map(({ state }) => state))), note },
    { title: "Log", value: bytes(sum(rows.map(({ log }) => log))), note },
    { title: "Least free", value: bytes(least?.free), note: least && `at ${least.member}` },
    {
      title: "The largest services stop at",
      value: least ? `${bytes(least.short_below)} free` : "–",
      note: least && `all writes stop at ${bytes(least.reserve)} free`,
    },
  ]);
}

/** @returns {Table<Space>} */
function nodeTable() {
  /** @param {Space} space */
  const used = (space) => {
    if (!space.disk) return "–";
    const share = 1 - space.disk.free / space.disk.total;
    return meter(share, `${percent(share)} of ${bytes(space.disk.total)}`, toneOf(space));
  };
  /** @param {Space} space */
  const lasts = (space) => {
    if (space.is_full) return "full";
    if (!space.forecast) return "–";
    return timeLeft(space) > FAR_MS ? "over a year" : duration(timeLeft(space));
  };
  /** @param {Space} space */
  const stored = ({ state, quota }) => bytes(state) + (quota ? ` of ${bytes(quota)}` : "");
  return new Table({
    label: "Storage by node",
    key: ({ member }) => member,
    tone: toneOf,
    empty: "No node has responded.",
    columns: [
      { title: "Node", kind: "short", cell: ({ member }) => el("span.strong", member) },
      { title: "Disk", kind: "short", cell: used },
      { title: "Free", kind: "number", cell: ({ disk }) => bytes(disk?.free) },
      { title: "Log", kind: "number", cell: ({ log }) => bytes(log) },
      { title: "State", kind: "number", cell: stored },
      { title: "Trend", kind: "short", cell: ({ trend }) => sparkline(trend, "Size of the state") },
      { title: "Growth", kind: "number", cell: ({ forecast }) => growth(forecast?.state_growth) },
      { title: "Full in", kind: "number", cell: lasts },
    ],
  });
}

/** @returns {Table<Budget>} */
function budgetTable() {
  /** @param {Budget} budget */
  const size = ({ used, is_counting }) => bytes(used) + (is_counting ? " (counting)" : "");
  /** @param {Budget} budget */
  const share = ({ used, limit, tone }) => {
    if (limit === null) return "none";
    const part = limit > 0 ? used / limit : 1;
    return meter(Math.min(part, 1), `${percent(part)} of ${bytes(limit)}`, tone);
  };
  /** @param {Budget} budget */
  const action = ({ limit, policy }) => {
    return limit === null ? "–" : tag(policy === "noeviction" ? "reject" : policy);
  };
  return new Table({
    label: "Services and budgets",
    key: ({ name }) => name,
    empty: "Nothing has been measured yet.",
    columns: [
      { title: "Name", cell: ({ name }) => name },
      { title: "Size", kind: "number", cell: size },
      { title: "Budget", kind: "short", cell: share },
      { title: "When full", kind: "short", cell: action },
      { title: "Rejected", kind: "number", cell: ({ rejected }) => count(rejected) },
      { title: "Evicted", kind: "number", cell: ({ evicted }) => count(evicted) },
    ],
  });
}

/** @type {(total: () => number) => Table<Item>} */
function itemTable(total) {
  /** @param {Item} item */
  const size = (item) => (item.bytes === null ? "not measured" : bytes(item.bytes));
  /** @param {Item} item */
  const share = (item) => {
    return item.bytes ? meter(item.bytes / total(), percent(item.bytes / total())) : "";
  };
  return new Table({
    label: "What uses the space",
    key: ({ kind, name }) => `${kind} ${name}`,
    empty: "There is no data that you have permission to see.",
    columns: [
      { title: "Name", cell: ({ name }) => name },
      { title: "Kind", kind: "short", cell: ({ kind }) => tag(kind) },
      { title: "Items", kind: "number", cell: (item) => count(item.count) },
      { title: "Size", kind: "number", cell: size },
      { title: "Share", kind: "short", cell: share },
    ],
  });
}

// Topics: is my consumer catching up?

import { searchForm } from "./browser.js";
import {
  Table,
  card,
  el,
  figures,
  fill,
  notice,
  sparkline,
  state,
  tag,
  verdict,
} from "./components.js";
import { bytes, count, duration, plural, quoted, rate } from "./format.js";
import { Trends, byGroup } from "./trends.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {import("./components.js").Tone} Tone
 * @typedef {{group: string, topic: string, partition?: number}} Reader
 * @typedef {Reader & {lag: number, lag_ms: number}} Position
 * @typedef {{tone: Tone, word: string, inflow: number | null, read: number | null}} Progress
 * @typedef {Position & Progress} Consumer
 * @typedef {import("./components.js").Column<Consumer>} Column
 */

/** A consumer is behind once its oldest unread record is so old. */
const BEHIND_MS = 30e3;
/** Consumers commit every five seconds: a shorter look cannot tell that one has stopped. */
const JUDGED_AFTER_MS = 7e3;
const UNJUDGED = "behind, no trend yet";
const CUT = "There is more than this page can list. Search by name, or use quorate topics.";

/** @type {(row: Position) => string} */
const keyOf = (row) => JSON.stringify([row.group, row.topic, row.partition]);
/** @type {(rows: any[], of: (row: any) => number | null) => number} */
const sum = (rows, of) => rows.reduce((all, row) => all + (of(row) ?? NaN), 0);

/** @param {Page} page */
export function open(page) {
  const topic = page.query.get("topic");
  return topic ? showTopic(page, topic) : showAll(page);
}

/** @param {Page} page */
function showAll(page) {
  const [growth, reading] = [new Trends(["appended"]), new Trends(["committed", "end"])];
  const [top, topics] = [el("div.stack"), topicTable(page, growth)];
  const consumers = consumerTable(reading, {
    title: "Topic",
    cell: (row) => link(page, row.topic),
  });
  const form = searchForm(page, [{ name: "contains", label: "Topic contains" }], {});
  page.root.append(
    top,
    card("Consumer groups", "from committed offsets and assignments", consumers.element),
    card("Topics", "", form, topics.element),
  );
  page.poll("topics", { contains: page.query.get("contains") || null }, ({ answer, answers }) => {
    growth.add(answers[0].at_ms, answer.topics, (row) => row.name);
    reading.add(answers[0].at_ms, answer.consumers, keyOf);
    const rows = answer.consumers.map((/** @type {Position} */ row) => judged(row, reading));
    const behind = rows.filter((/** @type {Consumer} */ row) => row.lag_ms >= BEHIND_MS).length;
    const inflow = (/** @type {string} */ it) =>
      sum(answer.topics, (row) => growth.rate(row.name, it));
    fill(
      top,
      verdictOn(page, answer.topics, rows),
      answer.is_cut && notice("idle", CUT),
      figures([
        {
          title: "Topics",
          value: count(answer.topics.length),
          note: plural(
            sum(answer.topics, (row) => row.partitions),
            "partition",
          ),
        },
        {
          title: "Records in",
          value: rate(inflow("appended")),
          note: `${bytes(inflow("appended_bytes"))}/s`,
        },
        {
          title: "Stored",
          value: bytes(sum(answer.topics, (row) => row.bytes)),
          note: "per replica",
        },
        {
          title: "Consumers behind",
          value: count(behind),
          note: `of ${count(rows.length)}`,
          tone: behind > 0 ? "warn" : "idle",
        },
      ]),
    );
    consumers.update(rows);
    topics.update(answer.topics);
  });
}

/** @type {(page: Page, name: string) => void} */
function showTopic(page, name) {
  const [reading, top, settings] = [new Trends(["committed", "end"]), el("div.stack"), el("div")];
  const consumers = consumerTable(reading, {
    title: "Partition",
    kind: "number",
    cell: (row) => row.partition,
  });
  const partitions = partitionTable(page, name);
  const links = [
    el("a", { href: page.link({}) }, "All topics"),
    " · ",
    el("a", { href: page.link({ topic: name }, "data/topics") }, "Records"),
  ];
  page.root.append(
    top,
    card(name, links, settings, partitions.element),
    card("Consumer groups", "from committed offsets and assignments", consumers.element),
  );
  page.poll("topics.partitions", { topic: name }, ({ answer: { topic }, answers }) => {
    /** @type {Position[]} */
    const positions = topic?.positions ?? [];
    const groups = byGroup(positions);
    reading.add(answers[0].at_ms, [...positions, ...groups], keyOf);
    const [rows, sums] = [positions, groups].map((all) => all.map((row) => judged(row, reading)));
    const unknown = notice("idle", "There is no such topic, or you lack permission to read it.");
    fill(
      top,
      topic ? verdictOn(page, [topic], sums) : unknown,
      topic?.is_cut && notice("idle", CUT),
    );
    fill(
      settings,
      Object.entries(topic?.settings ?? {}).map((pair) => tag(pair.join(" = "))),
    );
    settings.hidden = !settings.hasChildNodes();
    partitions.update(topic?.places ?? []);
    consumers.update(rows);
  });
}

/**
 * A position with its rates, and whether the consumer gets on.
 * @param {Position} row
 * @param {Trends} trends
 */
function judged(row, trends) {
  const [inflow, read] = ["end", "committed"].map((field) => trends.rate(keyOf(row), field));
  const gain = (read ?? 0) - (inflow ?? 0);
  /** @type {(tone: Tone, word: string) => Consumer} */
  const is = (tone, word) => ({ ...row, inflow, read, tone, word });
  if (row.lag_ms < BEHIND_MS) return is("well", "keeps up");
  if (trends.spanMs(keyOf(row)) < JUDGED_AFTER_MS) return is("warn", UNJUDGED);
  if (read === 0) return is("bad", "is stalled");
  if (gain <= 0) return is("bad", "falls behind");
  return is("warn", `catches up in ${duration((1000 * row.lag) / gain)}`);
}

/** @type {(page: Page, topics: any[], consumers: Consumer[]) => Node} */
function verdictOn(page, topics, consumers) {
  const endpoints = `--endpoints ${page.session.addresses.etcd}`;
  const leaderless = topics.find((topic) => topic.leaderless > 0);
  if (leaderless) {
    const partitions = plural(leaderless.leaderless, "partition");
    return verdict("bad", `${leaderless.name} has ${partitions} without a leader.`, {
      detail: "Clients can neither write nor read there.",
      command: `quorate status ${endpoints}`,
    });
  }
  const [worst] = [...consumers].sort((one, other) => other.lag_ms - one.lag_ms);
  if (worst?.lag_ms >= BEHIND_MS) {
    const trend = worst.word === UNJUDGED ? "; its trend shows in a moment" : `, and ${worst.word}`;
    const rates = worst.read === null ? "" : `; ${rate(worst.inflow)} in, ${rate(worst.read)} read`;
    const { group, topic, lag_ms } = worst;
    const sentence = `${group} on ${topic} is ${duration(lag_ms)} behind${trend}.`;
    return verdict(worst.tone, sentence, {
      detail: `${plural(worst.lag, "record")} unread${rates}.`,
      command: `quorate groups describe ${endpoints} -- ${quoted(worst.group)}`,
    });
  }
  const thin = sum(topics, (topic) => topic.under_replicated);
  if (thin > 0) {
    return verdict("warn", `A replica is behind in ${plural(thin, "partition")}.`, {
      detail: "Clients are served, and no consumer is behind.",
      command: `quorate status ${endpoints}`,
    });
  }
  if (topics.length === 0) {
    const command = `quorate topics create ${endpoints} orders`;
    return verdict("idle", "There is no topic to show.", { command });
  }
  return verdict("well", worst ? "All consumers keep up." : "All partitions are available.");
}

/** @type {(page: Page, topic: string) => Node} */
const link = (page, topic) => el("a", { href: page.link({ topic }) }, topic);

/** @type {(trends: Trends, place: Column) => Table<Consumer>} */
function consumerTable(trends, place) {
  return new Table({
    label: "Consumer groups",
    key: keyOf,
    tone: (row) => row.tone,
    empty: "No consumer group has offsets or partitions.",
    columns: [
      { title: "Consumer group", cell: (row) => el("span.strong", row.group) },
      place,
      { title: "State", kind: "short", cell: (row) => state(row.tone, row.word) },
      {
        title: "Behind",
        kind: "number",
        cell: (row) => (row.lag > 0 ? duration(row.lag_ms) : "–"),
      },
      { title: "Lag", kind: "number", cell: (row) => count(row.lag) },
      {
        title: "Trend",
        kind: "short",
        cell: (row) => sparkline(trends.values(keyOf(row), "lag"), "Lag in records", row.tone),
      },
      { title: "In", kind: "number", cell: (row) => rate(row.inflow) },
      { title: "Read", kind: "number", cell: (row) => rate(row.read) },
    ],
  });
}

/** @type {(page: Page, trends: Trends) => Table<any>} */
function topicTable(page, trends) {
  /** @type {(row: any) => Node} */
  const health = (row) => {
    if (row.leaderless > 0) return state("bad", `${count(row.leaderless)} without a leader`);
    return row.under_replicated > 0 ? state("warn", "replica behind") : state("well", "in sync");
  };
  return new Table({
    label: "Topics",
    key: (row) => row.name,
    tone: (row) => (row.leaderless > 0 ? "bad" : undefined),
    empty: "There is no topic to show.",
    columns: [
      { title: "Topic", cell: (row) => link(page, row.name) },
      { title: "Replicas", kind: "short", cell: health },
      { title: "Partitions", kind: "number", cell: (row) => count(row.partitions) },
      { title: "Records", kind: "number", cell: (row) => count(row.records) },
      { title: "Size", kind: "number", cell: (row) => bytes(row.bytes) },
      { title: "In", kind: "number", cell: (row) => rate(trends.rate(row.name, "appended")) },
      {
        title: "Trend",
        kind: "short",
        cell: (row) => sparkline(trends.rates(row.name, "appended"), "Records per second"),
      },
    ],
  });
}

/** @type {(page: Page, topic: string) => Table<any>} */
function partitionTable(page, topic) {
  /** @type {(row: any) => string} */
  const records = (row) => page.link({ topic, partition: String(row.index) }, "data/topics");
  return new Table({
    label: "Partitions",
    key: (row) => String(row.index),
    tone: (row) => (row.leader ? undefined : "bad"),
    empty: "There is no partition to show.",
    columns: [
      {
        title: "Partition",
        cell: (row) => el("a", { href: records(row) }, `Partition ${row.index}`),
      },
      { title: "Leader", kind: "short", cell: (row) => row.leader ?? state("bad", "none") },
      { title: "In sync", cell: (row) => row.in_sync.map(tag) },
      {
        title: "Behind",
        cell: (row) => row.behind.length > 0 && state("warn", row.behind.join(", ")),
      },
      { title: "First offset", kind: "number", cell: (row) => count(row.start) },
      { title: "Next offset", kind: "number", cell: (row) => count(row.end) },
      { title: "Size", kind: "number", cell: (row) => bytes(row.bytes) },
    ],
  });
}

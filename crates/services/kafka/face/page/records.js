// Data, tab Topics: the committed records of a topic.

import { browse, excerpt, pairs, searchForm } from "./browser.js";
import { el } from "./components.js";
import { clock, count, quoted } from "./format.js";

/** @typedef {import("./frame.js").Page} Page */

/** @param {Page} page */
export function open(page) {
  const topic = page.query.get("topic");
  if (topic) return showRecords(page, topic);
  page.root.append(searchForm(page, [{ name: "contains", label: "Name contains" }], {}));
  browse(page, {
    question: "topics.names",
    title: "Topics",
    noun: "topic",
    columns: () => [
      { title: "Topic", cell: ({ name }) => el("a", { href: page.link({ topic: name }) }, name) },
      { title: "Partitions", kind: "number", cell: (row) => count(row.partitions) },
    ],
  });
}

/** @type {(page: Page, topic: string) => void} */
function showRecords(page, topic) {
  const fields = [
    { name: "contains", label: "Contains" },
    { name: "partition", label: "Partition", type: "number" },
    { name: "offset", label: "From offset", type: "number" },
  ];
  const { kafka } = page.session.addresses;
  const copied =
    kafka && `quorate topics consume --kafka ${kafka} --from-start -- ${quoted(topic)}`;
  page.root.append(searchForm(page, fields, { topic }, copied));
  const isSearch = fields.some(({ name }) => page.query.get(name));
  browse(page, {
    question: "topics.records",
    title: topic,
    note: [
      el("a", { href: page.link({}) }, "All topics"),
      " · ",
      el("a", { href: page.link({ topic }, "topics") }, "Partitions and consumers"),
    ],
    noun: "record",
    order: isSearch ? undefined : (a, b) => b.time_ms - a.time_ms || b.offset - a.offset,
    summary: ({ newest }) => {
      if (!newest) return undefined;
      const { read, partitions } = newest;
      const which = read < partitions ? `${read} of ${partitions} partitions` : "each partition";
      return `The newest committed records of ${which}. Search for older ones.`;
    },
    columns: () => [
      { title: "Time", kind: "short", cell: (row) => clock(row.time_ms) },
      { title: "Partition", kind: "number", cell: (row) => row.partition },
      { title: "Offset", kind: "number", cell: (row) => count(row.offset) },
      { title: "Key", cell: (row) => excerpt(row.key, "") },
      { title: "Value", cell: (row) => excerpt(row.value, row.unreadable) },
      { title: "Headers", cell: (row) => pairs(row.headers ?? []) },
    ],
  });
}

// Data, tab Redis: keys, and the elements of one.

import { browse, excerpt, pairs, searchForm } from "./browser.js";
import { el, tag } from "./components.js";
import { bytes, count, duration, plural } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {import("./browser.js").Column} Column
 */

/** @type {(title: string, field: string) => Column} */
const stored = (title, field) => ({ title, cell: (row) => excerpt(row[field]) });

/** The columns of elements, by the key's type. @type {Record<string, Column[]>} */
const COLUMNS = {
  string: [stored("Value", "value")],
  hash: [stored("Field", "name"), stored("Value", "value")],
  list: [{ title: "Index", kind: "short", cell: (row) => row.id }, stored("Value", "value")],
  set: [stored("Member", "value")],
  zset: [stored("Member", "name"), stored("Score", "value")],
  stream: [
    { title: "Id", kind: "short", cell: (row) => row.id },
    { title: "Fields", cell: (row) => pairs(row.fields) },
  ],
};

/** @type {(key: any) => string} */
const size = (key) => (key.type === "string" ? bytes(key.length) : plural(key.length, "element"));

/** @param {Page} page */
export async function open(page) {
  if (page.query.has("key")) return showKey(page, page.query.get("database") ?? "0");
  const holder = page.root.appendChild(el("div.stack"));
  /** @type {{name: string, count: number}[]} */
  const used = await page.ask("redis.space", {}).then(
    ({ answer }) => answer.items,
    () => [],
  );
  if (!holder.isConnected) return;
  const database = page.query.get("database") ?? used[0]?.name ?? "0";
  const choices = used.map((it) => [it.name, `${it.name} (${count(it.count)})`]);
  if (!used.some((it) => it.name === database)) choices.unshift([database, database]);
  const fields = [
    { name: "database", label: "Database", choices },
    { name: "pattern", label: "Pattern" },
  ];
  holder.append(searchForm(page, fields, {}));
  /** @type {(row: any) => Node} */
  const link = ({ key, hex }) => {
    return hex === null
      ? excerpt(key)
      : el("a.mono", { href: page.link({ database, key: hex }) }, key.text || '""');
  };
  browse(page, {
    question: "redis.keys",
    defaults: { database },
    title: "Keys",
    note: "in the order of SCAN; patterns look like user:*",
    noun: "key",
    columns: () => [
      { title: "Key", cell: link },
      { title: "Type", kind: "short", cell: (row) => tag(row.type) },
      { title: "Value", cell: (row) => excerpt(row.value, "") },
      { title: "Size", kind: "number", cell: size },
      { title: "TTL", kind: "number", cell: (row) => duration(row.ttl_ms) },
    ],
  });
}

/** @type {(page: Page, database: string) => void} */
function showKey(page, database) {
  const about = el("span");
  browse(page, {
    question: "redis.elements",
    title: "Key",
    note: [about, el("a", { href: page.link({ database }) }, `All keys of database ${database}`)],
    noun: "element",
    summary: (first) => (first.about.type === "string" ? "" : undefined),
    columns: ({ about: key }) => {
      const expiry = key.ttl_ms === null ? "" : `, expires in ${duration(key.ttl_ms)}`;
      about.append(el("code.strong", key.key.text), ` · ${key.type}, ${size(key)}${expiry} · `);
      return COLUMNS[key.type] ?? [];
    },
  });
}

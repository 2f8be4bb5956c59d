// Browser: the search form and the growing table that all tabs of Data share.
//
// Data is read when the user asks for it, never by polling. Each page says how much it has read, so
// a search that stops early does not look like one without results.

import { Table, card, command, el, fill, notice, tag } from "./components.js";
import { bytes, count, plural } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {import("./components.js").Content} Content
 * @typedef {import("./components.js").Column<any>} Column
 * @typedef {{text: string, shown: number, bytes: number, is_binary: boolean}} Excerpt
 * @typedef {{rows: any[], read: number, next: string | null, [more: string]: any}} DataPage
 * @typedef {{name: string, label: string, type?: string, choices?: string[][]}} Field
 */

/** Longer values are folded. */
const PREVIEW_LENGTH = 80;
/** Shorter ones stay on one line. */
const BRIEF_LENGTH = 40;

/**
 * A stored value, or the word for a missing one.
 * @type {(it: Excerpt | null, none?: string) => Node}
 */
export function excerpt(it, none = "null") {
  if (!it) return el("span.faint", none);
  const isCut = it.shown < it.bytes;
  if (!isCut && it.text.length <= PREVIEW_LENGTH && !it.text.includes("\n")) {
    const name = it.text.length < BRIEF_LENGTH ? "span.excerpt.brief" : "span.excerpt";
    return el(name, it.text, it.is_binary && [" ", tag("binary")]);
  }
  const size = isCut ? `first ${bytes(it.shown)} of ${bytes(it.bytes)}` : bytes(it.bytes);
  const preview = el("span.preview", `${it.text.slice(0, PREVIEW_LENGTH)}… `);
  const summary = el("summary", preview, tag(size), it.is_binary && tag("binary"));
  return el("details.excerpt", summary, el("pre", it.text));
}

/** Names with values. @type {(all: [Excerpt, Excerpt | null][]) => Node[]} */
export const pairs = (all) => all.map(([name, it]) => el("div", excerpt(name), ": ", excerpt(it)));

/**
 * A form that puts its fields into the address.
 * @param {Page} page
 * @param {Field[]} fields
 * @param {Record<string, string>} kept Parameters that stay.
 * @param {string} [copied] The command that reads the same.
 */
export function searchForm(page, fields, kept, copied) {
  const inputs = fields.map(({ name, label, type = "search", choices }) => {
    const value = page.query.get(name) ?? "";
    const options = choices?.map(([own, text]) => {
      return el("option", { value: own, selected: own === value }, text);
    });
    const input = options
      ? el("select", { name, onchange: () => form.requestSubmit() }, options)
      : el("input", { name, type, value, min: type === "number" && 0, spellcheck: "false" });
    return el("label", label, input);
  });
  const parts = [inputs, el("button", "Search"), copied && command(copied)];
  const form = /** @type {HTMLFormElement} */ (el("form.controls", { role: "search" }, ...parts));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const all = [...new FormData(form)].map(([name, value]) => [name, String(value)]);
    const filled = all.filter(([, value]) => value !== "");
    page.go({ ...kept, ...Object.fromEntries(filled) });
  });
  return form;
}

/**
 * Appends a card with the first page of a question, and a button for further ones.
 * @param {Page} page
 * @param {object} options
 * @param {string} options.question Asked with the parameters of the address.
 * @param {Record<string, string>} [options.defaults]
 * @param {string} options.title
 * @param {Content} [options.note]
 * @param {string} options.noun What a row is.
 * @param {(first: DataPage) => Column[]} options.columns
 * @param {(first: DataPage) => string | undefined} [options.summary] Replaces the usual one.
 * @param {(one: any, other: any) => number} [options.order]
 */
export async function browse(page, options) {
  const { question, title, noun } = options;
  const parameters = { ...options.defaults, ...Object.fromEntries(page.query) };
  const [status, problem] = [el("span.faint", { role: "status" }, "Reading…"), el("div.stack")];
  const more = el("button", { type: "button", hidden: true });
  const footer = el("div.controls", status, more);
  const section = card(title, options.note, problem, footer);
  section.classList.add("browser");
  page.root.append(section);
  /** @type {Table<any> | undefined} */
  let table;
  /** @type {any[]} */
  const rows = [];
  let [read, from] = [0, ""];

  const load = async () => {
    /** @type {DataPage} */
    const found = (await page.ask(question, from ? { ...parameters, from } : parameters)).answer;
    table ??= new Table({
      label: title,
      columns: options.columns(found),
      key: (row) => String(row.place),
      empty: "Nothing to show.",
      rowsAtOnce: Infinity,
    });
    if (!table.element.isConnected) problem.before(table.element);
    for (const row of found.rows) rows.push({ ...row, place: rows.length });
    table.update(options.order ? [...rows].sort(options.order) : rows);
    [read, from] = [read + found.read, found.next ?? ""];
    const isSearch = read > rows.length;
    const shown = isSearch
      ? `Found ${count(rows.length)} among ${plural(read, noun)}`
      : plural(read, noun);
    const rest = from
      ? `. ${isSearch ? "The rest is not searched yet." : "There are more."}`
      : " in all.";
    fill(status, options.summary?.(found) ?? shown + rest);
    fill(more, isSearch ? "Search further" : "Show more");
    more.hidden = !from;
  };
  let isLoading = false;
  const attempt = async () => {
    if (isLoading) return;
    isLoading = true;
    await load().then(
      () => fill(problem),
      (error) => {
        fill(problem, notice("warn", error.message));
        if (!table) fill(status);
      },
    );
    isLoading = false;
  };
  more.addEventListener("click", attempt);
  await attempt();
  return section;
}

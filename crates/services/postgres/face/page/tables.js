// Data, tab Tables: the stored rows of a table.

import { browse, excerpt, searchForm } from "./browser.js";
import { el, notice } from "./components.js";
import { bytes, count, plural } from "./format.js";
import { psql } from "./sql.js";

/** @typedef {import("./frame.js").Page} Page */

/** @param {Page} page */
export async function open(page) {
  const [database, table] = [page.query.get("database"), page.query.get("table")];
  if (database && table) return showRows(page, database, table);
  const holder = page.root.appendChild(el("div.stack"));
  const reply = await page.ask("tables.databases", {}).catch((error) => {
    holder.append(notice("warn", error.message));
  });
  /** @type {string[]} */
  const names = reply?.answer.databases ?? [];
  if (!reply || !holder.isConnected) return;
  if (names.length === 0) return holder.append(notice("idle", "There is no database to show."));
  const chosen = database ?? names[0];
  holder.append(
    searchForm(
      page,
      [
        { name: "database", label: "Database", choices: names.map((name) => [name, name]) },
        { name: "contains", label: "Name contains" },
      ],
      {},
    ),
  );
  /** @type {(row: any) => Node} */
  const link = ({ name }) => el("a", { href: page.link({ database: chosen, table: name }) }, name);
  browse(page, {
    question: "tables.names",
    defaults: { database: chosen },
    title: "Tables",
    noun: "table",
    columns: () => [
      { title: "Table", cell: link },
      { title: "Rows", kind: "number", cell: (row) => count(row.rows) },
      { title: "Size with indexes", kind: "number", cell: (row) => bytes(row.bytes) },
    ],
  });
}

/** @type {(page: Page, database: string, table: string) => Promise<void>} */
async function showRows(page, database, table) {
  const [holder, total] = [page.root.appendChild(el("div.stack")), el("span")];
  /** @type {(copied?: string) => void} */
  const showForm = (copied) => {
    const fields = [{ name: "contains", label: "Contains" }];
    holder.replaceChildren(searchForm(page, fields, { database, table }, copied));
  };
  showForm();
  const section = await browse(page, {
    question: "tables.rows",
    title: table,
    note: [total, el("a", { href: page.link({ database }) }, `All tables of ${database}`)],
    noun: "row",
    columns: (first) => {
      // Only now is the name known to be a table's, and no SQL from a foreign link.
      const { postgres } = page.session.addresses;
      showForm(postgres && psql(postgres, database, `select * from ${table} limit 100`));
      total.append(`${plural(first.total, "row")}, times in UTC · `);
      return first.columns.map((/** @type {string} */ title, /** @type {number} */ n) => ({
        title,
        cell: (/** @type {any} */ row) =>
          excerpt(row.values?.[n], row.values ? "NULL" : "too long"),
      }));
    },
  });
  section.classList.add("as-written");
}

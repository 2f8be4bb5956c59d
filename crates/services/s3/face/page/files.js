// Files: what do the buckets hold, and is one near its quota?

import { Table, card, el, figures, fill, meter, notice, verdict } from "./components.js";
import { bytes, count, plural } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {import("./components.js").Content} Content
 * @typedef {object} Bucket
 * @property {string} name
 * @property {number} files
 * @property {number} bytes
 * @property {number} uploads
 * @property {number} part_bytes
 * @property {number | null} quota
 * @property {boolean} is_nearly_full
 * @typedef {{name: string, is_folder?: boolean, bytes?: number, date_ms?: number}} Entry
 */

/** @param {Page} page */
export function open(page) {
  const bucket = page.query.get("bucket");
  if (bucket) showFolder(page, bucket);
  else showBuckets(page);
}

/** @param {Page} page */
function showBuckets(page) {
  const [top, table] = [el("div.stack"), bucketTable(page)];
  page.root.append(top, card("Buckets", "the largest first", table.element));
  page.poll("files", {}, ({ answer }) => {
    /** @type {Bucket[]} */
    const buckets = answer.buckets;
    /** @type {(of: (bucket: Bucket) => number) => number} */
    const sum = (of) => buckets.reduce((all, it) => all + of(it), 0);
    fill(
      top,
      verdictOn(buckets),
      answer.is_cut && notice("idle", "Not all are listed. Use quorate buckets."),
      figures([
        { title: "Objects", value: count(sum((it) => it.files)) },
        { title: "Size", value: bytes(sum((it) => it.bytes + it.part_bytes)) },
        { title: "Incomplete uploads", value: count(sum((it) => it.uploads)) },
      ]),
    );
    table.update(buckets);
  });
}

/** @param {Bucket[]} buckets */
function verdictOn(buckets) {
  const full = buckets.find((it) => it.is_nearly_full);
  if (full) {
    const command = `quorate buckets quota ${full.name} none`;
    return verdict("warn", `The bucket ${full.name} is near its quota.`, { command });
  }
  if (buckets.length === 0)
    return verdict("idle", "There is no bucket to show.", { detail: "S3 clients create them." });
  return verdict("well", `${plural(buckets.length, "bucket")}, and none is near a quota.`);
}

/** @param {Page} page @returns {Table<Bucket>} */
function bucketTable(page) {
  /** @type {(bucket: Bucket) => Content} */
  const quota = (it) => {
    if (it.quota === null) return "none";
    const share = Math.min(1, (it.bytes + it.part_bytes) / Math.max(1, it.quota));
    return meter(share, bytes(it.quota), it.is_nearly_full ? "warn" : "well");
  };
  return new Table({
    label: "Buckets",
    key: (it) => it.name,
    empty: "There is no bucket to show.",
    columns: [
      { title: "Bucket", cell: ({ name }) => el("a", { href: page.link({ bucket: name }) }, name) },
      { title: "Objects", kind: "number", cell: (it) => count(it.files) },
      { title: "Size", kind: "number", cell: (it) => bytes(it.bytes) },
      { title: "Quota", cell: quota },
      { title: "Incomplete uploads", kind: "number", cell: (it) => count(it.uploads) },
    ],
  });
}

/** @param {Page} page @param {string} bucket */
function showFolder(page, bucket) {
  const [prefix, after] = [page.query.get("prefix") ?? "", page.query.get("after") ?? ""];
  /** @type {(text: string, folder: string, from?: string) => HTMLElement} */
  const link = (text, folder, from = "") =>
    el("a", { href: page.link({ bucket, prefix: folder, after: from }) }, text);
  /** @type {(entry: Entry) => Content} */
  const name = (it) => {
    const short = it.name.slice(prefix.length) || ".";
    return it.is_folder ? link(short, it.name) : short;
  };
  /** @type {(entry: Entry) => string} */
  const date = (it) => (it.date_ms ? new Date(it.date_ms).toLocaleString() : "");
  /** @type {Table<Entry>} */
  const table = new Table({
    label: "Objects",
    key: (it) => it.name,
    empty: "There are no objects here.",
    columns: [
      { title: "Key", kind: "code", cell: name },
      { title: "Size", kind: "number", cell: (it) => (it.is_folder ? "" : bytes(it.bytes)) },
      { title: "Last modified", kind: "short", cell: date },
    ],
  });
  const buckets = el("a", { href: page.link({}) }, "All buckets");
  const [up, more] = [prefix ? link("Up", prefix.replace(/[^/]*\/?$/, "")) : buckets, el("p")];
  page.root.append(card(`s3://${bucket}/${prefix}`, up, table.element, more));
  page.poll("files.names", { bucket, prefix, after }, ({ answer }) => {
    table.update(answer.rows);
    fill(more, answer.next && link("Next page", prefix, answer.next));
  });
}

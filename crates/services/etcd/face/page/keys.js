// Data, tab Keys: the keys of etcd's clients that the user may read.

import { browse, excerpt, searchForm } from "./browser.js";
import { count, quoted } from "./format.js";

/** @param {import("./frame.js").Page} page */
export function open(page) {
  const prefix = quoted(page.query.get("prefix") ?? "");
  const copied = `quorate get --endpoints ${page.session.addresses.etcd} --prefix -- ${prefix}`;
  const fields = [
    { name: "prefix", label: "Prefix" },
    { name: "contains", label: "Contains" },
  ];
  page.root.append(searchForm(page, fields, {}, copied));
  browse(page, {
    question: "keys",
    title: "Keys",
    note: `etcd keys, read from the replica on ${page.session.node}`,
    noun: "key",
    columns: () => [
      { title: "Key", cell: (row) => excerpt(row.key) },
      { title: "Value", cell: (row) => excerpt(row.value) },
      { title: "Version", kind: "number", cell: (row) => count(row.version) },
      { title: "Revision", kind: "number", cell: (row) => count(row.revision) },
      { title: "Lease", kind: "short", cell: (row) => row.lease },
    ],
  });
}

// Slots: which group has which slots of Redis Cluster, and the command that moves them.

import { Table, card, command, el, figures, fill, meter, verdict } from "./components.js";
import { count } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {object} Group
 * @property {number} group
 * @property {string | null} leader
 * @property {number} ranges
 * @property {string} slots
 * @property {number | null} keys Null if the group does not answer.
 * @property {{slots: string, to: number}[]} moving
 * @typedef {{groups: Group[], lost: string, repaired: string}} Report
 */

const RANGES = 256;
const RANGE_SLOTS = 64;

/** @type {(slots: string) => string} */
const spaced = (slots) => slots.replaceAll(",", ", ");

/** @param {Page} page */
export function open(page) {
  const [top, table, mover] = [el("div.stack"), groupTable(), new Mover()];
  page.root.append(
    top,
    card("Raft groups", "each is led by one node", table.element),
    card("Move slots", "until the number of nodes changes", mover.element),
  );
  page.poll("slots.groups", {}, ({ answer }) => {
    fill(top, summary(answer), totals(answer.groups));
    table.update(answer.groups);
    mover.offer(answer.groups);
  });
}

/** @param {Report} report */
function summary({ groups, lost, repaired }) {
  if (groups.length === 0) return verdict("well", "No slots to show");
  if (lost) {
    const detail = `Slots ${spaced(lost)} were reset and are empty.`;
    return verdict("warn", "Keys were lost", { detail, command: "quorate slots forget-losses" });
  }
  const silent = groups.filter((row) => row.keys === null).map((row) => row.group);
  if (silent.length > 0) return verdict("warn", `Unreachable Raft groups: ${silent.join(", ")}`);
  if (repaired) return verdict("warn", "Slot recovery is waiting for all Raft groups", { detail: spaced(repaired) });
  const moves = groups.some((row) => row.moving.length > 0);
  return verdict("well", moves ? "Slots are moving" : "All slots are in their groups");
}

/** @param {Group[]} groups */
function totals(groups) {
  return figures([
    { title: "Keys", value: count(groups.reduce((sum, row) => sum + (row.keys ?? 0), 0)) },
    { title: "Raft groups with slots", value: count(groups.filter((row) => row.ranges > 0).length) },
  ]);
}

/** @returns {Table<Group>} */
function groupTable() {
  /** @type {(row: Group) => Node} */
  const share = (row) => meter(row.ranges / RANGES, count(row.ranges * RANGE_SLOTS));
  /** @type {(row: Group) => string} */
  const moving = (row) => row.moving.map((it) => `${spaced(it.slots)} to ${it.to}`).join("; ");
  return new Table({
    label: "Raft groups with slots",
    key: (row) => String(row.group),
    tone: (row) => (row.keys === null ? "warn" : undefined),
    empty: "The first Redis Cluster client creates the Raft groups. Viewers need slots:*.",
    columns: [
      { title: "Group", kind: "short", cell: (row) => String(row.group) },
      { title: "Leader", kind: "short", cell: (row) => row.leader ?? "none" },
      { title: "Share", cell: share },
      { title: "Slots", cell: (row) => spaced(row.slots) },
      { title: "Keys", kind: "number", cell: (row) => (row.keys === null ? "?" : count(row.keys)) },
      { title: "Moving", cell: moving },
    ],
  });
}

/** Makes the command for a move. The console itself changes nothing. */
class Mover {
  #first = /** @type {HTMLInputElement} */ (el("input", { type: "number", min: 0, value: 0 }));
  #last = /** @type {HTMLInputElement} */ (el("input", { type: "number", min: 0, value: 63 }));
  #group = /** @type {HTMLSelectElement} */ (el("select"));
  #command = el("p");
  element = el("div.stack");

  constructor() {
    const fields = [
      el("label", "First slot", this.#first),
      el("label", "Last slot", this.#last),
      el("label", "To group", this.#group),
    ];
    const form = el("form.controls", fields);
    form.addEventListener("input", () => this.#show());
    form.addEventListener("submit", (event) => event.preventDefault());
    this.element.append(form, this.#command);
  }

  /** @param {Group[]} groups */
  offer(groups) {
    const offered = [...this.#group.options].map((option) => option.value);
    const missing = groups.map((row) => String(row.group)).filter((id) => !offered.includes(id));
    this.#group.append(...missing.map((id) => el("option", id)));
    this.#show();
  }

  #show() {
    const ranges = [this.#first, this.#last].map((input) => {
      return Math.min(RANGES - 1, Math.max(0, Math.floor(Number(input.value) / RANGE_SLOTS)));
    });
    const first = Math.min(...ranges) * RANGE_SLOTS;
    const last = (Math.max(...ranges) + 1) * RANGE_SLOTS - 1;
    const text = `quorate slots move ${first}-${last} --to-group ${this.#group.value}`;
    fill(this.#command, this.#group.value ? command(text) : "");
  }
}

// Cluster: is all well, what should I do, and may I restart this node?

import {
  Table, card, command, el, figures, fill, foldButton, meter, sparkline, state, tag, unfolded,
  verdict,
} from "./components.js";
import { bytes, count, duration, percent, plural, quoted, rate, sentence } from "./format.js";

/**
 * @typedef {import("./components.js").Tone} Tone
 * @typedef {{total: number, free: number}} Disk
 *
 * @typedef {object} Load
 * @property {string} version
 * @property {Disk | null} disk
 * @property {number | null} memory_bytes
 * @property {number | null} sync_p99_ms
 * @property {number | null} p99_ms
 * @property {number | null} calls
 * @property {number | null} errors
 * @property {(number | null)[]} calls_trend
 * @property {number | null} cores
 *
 * @typedef {object} Member
 * @property {string} id
 * @property {string} name
 * @property {boolean} is_voter
 * @property {"answers" | "silent" | "joining" | "unknown"} contact
 * @property {string | null} reason
 * @property {number | null} silent_ms
 * @property {number | null} up_ms
 * @property {Load | null} load
 *
 * @typedef {{name: string, voter: boolean, copy?: boolean, lag: number | null,
 *   caught_up: boolean | null}} Copy
 * @typedef {{group: number | null, service: string, leader: string | null, members: Copy[]}} Group
 * @typedef {{problem: string, members: string[], cause: string, remedy: string}} Finding
 * @typedef {{may_restart: "yes" | "no" | "unknown", reason: string}} Restart
 * @typedef {{tone: Tone, subject: string, cause: string, remedy?: string}} Note
 * @typedef {Member & {restart: Restart, leads: string[], waits: boolean, findings: Finding[]}} Row
 *
 * @typedef {object} State
 * @property {Member[]} members
 * @property {Group[]} groups
 * @property {Finding[]} findings
 * @property {Restart[]} restarts
 * @property {string} verdict
 * @property {number} feature_level
 * @property {{advice: string} | null} upgrade
 * @property {{age_seconds: number, last_cut: number | null}} [archive]
 */

/** A word for each kind of finding. @type {Record<string, string>} */
const PROBLEMS = {
  no_leader: "no leader",
  down: "down",
  short_of_space: "low on space",
  parked: "parked",
  task_panic: "a task panicked",
  log_loss: "loses log lines",
  damage: "corruption",
  link_down: "link down",
  alarm: "alarm",
  behind: "behind",
  clock_skew: "wrong clock",
  archive: "archive",
  joining: "joining",
  unreported: "no report",
};

/** @param {import("./frame.js").Page} page */
export function open(page) {
  const [top, nodes, groups, notes] = [el("div.stack"), nodeTable(), groupCard(), noteTable()];
  const findings = card("Findings", "", notes.element);
  /** By the question that has given them. @type {Map<string, Note[]>} */
  const found = new Map();
  /** @type {(question: string, list: Note[]) => void} */
  const note = (question, list) => {
    const all = [...found.set(question, list)].sort(([one], [other]) => one.localeCompare(other));
    const listed = all.flatMap(([, some]) => some);
    notes.update(listed.sort((one, other) => +(one.tone === "well") - +(other.tone === "well")));
    findings.hidden = listed.length === 0;
  };
  findings.hidden = true;
  page.root.append(
    top,
    card("Nodes", "Rates of the last 10 seconds, worst latency of the last minute", nodes.element),
    findings,
    el("div.columns", groups.element, connect(page)),
  );
  page.poll("cluster", {}, ({ answer, node }) => {
    const rows = rowsOf(answer);
    fill(top, headline(answer, node, page.session.addresses.etcd), totals(answer));
    nodes.update(rows);
    groups.update(answer.groups);
    note("", answer.findings.map(noteOf));
  });
  for (const question of page.session.questions.filter((name) => name.endsWith(".findings"))) {
    page.poll(question, {}, ({ answers }) => {
      note(question, answers.flatMap(({ answer }) => answer?.findings ?? []));
    });
  }
}

/** @type {(cluster: State) => Row[]} */
function rowsOf({ members, restarts, groups, findings }) {
  return members.map((member, place) => {
    const led = groups.filter(({ leader }) => leader === member.name);
    const own = findings.filter((finding) => finding.members.includes(member.name));
    const leads = [...new Set(led.map(({ service }) => service))];
    const copies = groups.flatMap(({ group, members }) => {
      return members.filter(({ name }) => group !== null && name === member.name);
    });
    const waits = copies.length > 0 && copies.every(({ caught_up }) => caught_up === false);
    return { ...member, restart: restarts[place], leads, waits, findings: own };
  });
}

/** @type {(finding: Finding) => Note} */
function noteOf({ problem, cause, remedy }) {
  const tone = ["no_leader", "down"].includes(problem) ? "bad" : "warn";
  const word = PROBLEMS[problem] ?? problem;
  return { tone, subject: word[0].toUpperCase() + word.slice(1), cause, remedy };
}

/** @type {(cluster: State, node: string, endpoint: string | undefined) => HTMLElement} */
function headline({ verdict: said, feature_level, upgrade }, node, endpoint) {
  const leader = said.match(/, leader ([^\s,;]+)/)?.[1];
  const leads = leader ? ` ${leader} leads the Raft group of etcd keys.` : "";
  const tone = said.startsWith("healthy") ? "well" : said.startsWith("no ") ? "bad" : "warn";
  const level = upgrade ? `Upgrade: ${upgrade.advice}.` : `Feature level ${feature_level}.`;
  return verdict(tone, sentence(said), {
    detail: `As ${node} sees it.${leads} ${level}`,
    command: endpoint && `quorate status --endpoints ${quoted(endpoint)}`,
  });
}

/** @type {(disk: Disk) => number} */
const usedShare = ({ total, free }) => 1 - free / total;

/** @type {(share: number) => Tone} */
const diskTone = (share) => (share >= 0.9 ? "warn" : "well");

/** @param {State} cluster */
function totals({ members, groups, archive, findings }) {
  const loads = members.flatMap(({ load }) => load ?? []);
  /** @type {(pick: (load: Load) => number | null) => number[]} */
  const known = (pick) => loads.flatMap((load) => pick(load) ?? []);
  /** @type {(values: number[]) => number} */
  const sum = (values) => (values.length > 0 ? values.reduce((a, b) => a + b) : NaN);
  const led = groups.filter(({ group }) => group !== null);
  const unled = led.filter(({ leader }) => leader === null).length;
  const fullest = Math.max(...known(({ disk }) => disk && usedShare(disk)));
  const leastFree = Math.min(...known(({ disk }) => disk && disk.free));
  const absent = members.filter(({ load }) => !load).map(({ name }) => name);
  /** @type {Parameters<typeof figures>[0]} */
  const backup = archive ? [{
    title: "Archive age",
    value: archive.last_cut === null ? "none yet" : `${count(archive.age_seconds)} s`,
    note: archive.last_cut === null ? "no cut is known" : `last cut ${archive.last_cut}`,
    tone: findings.some(({ problem }) => problem === "archive") ? "warn" : "well",
  }] : [];
  return figures([
    {
      title: "Nodes",
      value: `${loads.length} of ${members.length}`,
      note: absent.length > 0 ? `unreachable: ${absent.join(", ")}` : "all up",
      tone: absent.length > 0 ? "warn" : "well",
    },
    {
      title: "Raft groups",
      value: count(led.length),
      note: unled > 0 ? `${unled} without a leader` : "each has a leader",
      tone: unled > 0 ? "bad" : "well",
    },
    {
      title: "Requests",
      value: rate(sum(known(({ calls }) => calls))),
      note: `${rate(sum(known(({ errors }) => errors)))} fail`,
    },
    {
      title: "Latency",
      value: duration(Math.max(...known(({ p99_ms }) => p99_ms))),
      note: el("a", { href: "#/time" }, "worst p99 of the last minute"),
    },
    {
      title: "Fullest disk",
      value: percent(fullest),
      note: el("a", { href: "#/space" }, `${bytes(leastFree)} free`),
      tone: diskTone(fullest),
    },
    ...backup,
  ]);
}

/** @type {(row: Row) => [Tone, string]} */
function condition({ contact, silent_ms, reason, findings, waits, is_voter }) {
  if (contact === "silent") {
    return ["bad", silent_ms ? `unreachable for ${duration(silent_ms)}` : "unreachable"];
  }
  if (contact === "joining") return ["warn", "has not joined"];
  if (contact === "unknown") return ["warn", `unknown: ${reason}`];
  if (findings.length > 0) return ["warn", PROBLEMS[findings[0].problem] ?? findings[0].problem];
  if (waits) return ["warn", "up, without a majority"];
  return ["well", is_voter ? "up" : "learner"];
}

/** @param {Row} row */
function restartCell({ contact, restart: { may_restart, reason } }) {
  if (contact === "silent") return "start it";
  return may_restart === "yes" ? "yes" : [el("span.strong", may_restart), `: ${reason}`];
}

/** @returns {Table<Row>} */
function nodeTable() {
  /** @type {(cell: (load: Load) => import("./components.js").Content) => (row: Row) => any} */
  const of = (cell) => ({ load }) => load && cell(load);
  const calls = of(({ calls, calls_trend }) => {
    return [sparkline(calls_trend, "Requests in the last five minutes"), " ", rate(calls)];
  });
  const disk = of(({ disk }) => {
    return disk && meter(usedShare(disk), percent(usedShare(disk)), diskTone(usedShare(disk)));
  });
  return new Table({
    label: "Nodes",
    key: ({ id }) => id,
    tone: (row) => condition(row)[0],
    empty: "No node is known.",
    columns: [
      { title: "Node", kind: "short", cell: (row) => el("b", { title: row.id }, row.name) },
      { title: "State", cell: (row) => state(...condition(row)) },
      { title: "Leads", cell: ({ leads }) => leads.map(tag) },
      { title: "Restart now?", cell: restartCell },
      { title: "Requests", kind: "short", cell: calls },
      { title: "fsync p99", kind: "number", cell: of((load) => duration(load.sync_p99_ms)) },
      { title: "CPU", kind: "number", cell: of(({ cores }) => percent(cores)) },
      { title: "Memory", kind: "number", cell: of((load) => bytes(load.memory_bytes)) },
      { title: "Disk", kind: "short", cell: disk },
      { title: "Uptime", kind: "number", cell: ({ load, up_ms }) => load && duration(up_ms) },
      { title: "Version", kind: "short", cell: of(({ version }) => version) },
    ],
  });
}

/** @param {Copy} copy */
function copyState({ name, voter, copy, lag, caught_up }) {
  const title = voter ? name : `${name} (${copy ? "non-voting copy" : "learner"})`;
  if (caught_up === null) return state("idle", `${title} unknown`);
  if (caught_up) return state("well", title);
  return state("warn", `${title} ${lag ? `lags ${plural(lag, "entry", "entries")}` : "waiting"}`);
}

/** @param {Group} group */
const isUnled = ({ group, leader }) => group !== null && leader === null;

/** @param {Group} group */
const isHealthy = (group) => !isUnled(group) && group.members.every(({ caught_up }) => caught_up);

/** Healthy groups are folded away. */
function groupCard() {
  /** @type {Group[]} */
  let groups = [];
  const [table, summary, button] = [groupTable(), el("p"), foldButton(() => update(groups))];
  /** @type {(latest: Group[]) => void} */
  const update = (latest) => {
    groups = latest;
    const shown = unfolded(button, groups, isHealthy, "healthy group");
    table.update(shown);
    table.element.hidden = shown.length === 0 && groups.length > 0;
    summary.hidden = groups.length === 0 || !groups.every(isHealthy);
    fill(summary, state("well", "All replicas are caught up."));
  };
  const note = "Each has its own log and leader";
  return { element: card("Raft groups", note, summary, button, table.element), update };
}

/** @returns {Table<Group>} */
function groupTable() {
  /** @param {Group} group */
  const leader = (group) => (isUnled(group) ? state("bad", "none") : group.leader ?? "leaderless");
  return new Table({
    label: "Raft groups",
    key: ({ group }) => String(group),
    tone: (group) => (isUnled(group) ? "bad" : undefined),
    empty: "No node has reported its Raft groups.",
    columns: [
      { title: "Service", kind: "short", cell: ({ service }) => service },
      { title: "Group", kind: "number", cell: ({ group }) => group },
      { title: "Leader", kind: "short", cell: leader },
      { title: "Replicas", cell: ({ members }) => el("span.controls", members.map(copyState)) },
    ],
  });
}

/** @returns {Table<Note>} */
function noteTable() {
  return new Table({
    label: "Findings",
    key: ({ subject, cause }) => `${subject} ${cause}`,
    empty: "",
    columns: [
      { title: "Subject", kind: "short", cell: ({ tone, subject }) => state(tone, subject) },
      { title: "Finding", cell: ({ cause }) => cause },
      { title: "What to do", cell: ({ remedy }) => remedy && sentence(remedy) },
    ],
  });
}

/** @param {import("./frame.js").Page} page */
function connect({ session: { addresses, node } }) {
  /** @type {Table<[string, string]>} */
  const table = new Table({
    label: "Addresses",
    key: ([protocol]) => protocol,
    empty: "The node has not announced its addresses yet.",
    columns: [
      { title: "Protocol", kind: "short", cell: ([protocol]) => protocol },
      { title: "Address", cell: ([, address]) => command(address) },
    ],
  });
  table.update(Object.entries(addresses).filter(([protocol]) => protocol !== "web"));
  return card("Connect", `Addresses of ${node}`, table.element);
}

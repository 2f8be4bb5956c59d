// Workflows: which are stuck and why, is a breaker open, and how did the last ones end?

import {
  Table,
  card,
  command,
  copyButton,
  el,
  figures,
  fill,
  notice,
  state,
  tag,
  verdict,
} from "./components.js";
import { clock, count, duration, percent, plural, quoted, rate } from "./format.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {import("./components.js").Content} Content
 * @typedef {{open: number, stuck: number, is_whole: boolean, age_ms: number}} Census
 * @typedef {Census & {name: string}} Namespace
 * @typedef {{running: number, troubled: number, isCounting: boolean}} Sums
 */

/** The statuses of closed runs. @type {Record<string, import("./components.js").Tone>} */
const STATUSES = {
  Completed: "well",
  Failed: "bad",
  TimedOut: "bad",
  Terminated: "warn",
  Canceled: "idle",
  ContinuedAsNew: "idle",
};

/** @type {(rows: any[], of: (row: any) => number) => number} */
const sum = (rows, of) => rows.reduce((all, row) => all + of(row), 0);
/** @type {(queue: any) => any[]} */
const openBreakers = (queue) => queue.activities.filter((/** @type {any} */ it) => it.is_open);
/** @type {(queue: any) => boolean} */
const isSick = (queue) => queue.without_worker > 0 || openBreakers(queue).length > 0;

/** @param {Page} page */
export function open(page) {
  const only = page.query.get("namespace");
  const [top, stuck, queues] = [el("div.stack"), stuckTable(page), queueTable()];
  const [namespaces, counted] = [namespaceTable(page), el("span")];
  const all = only && [" · ", el("a", { href: page.link({}) }, "All namespaces")];
  const finished = finishedTable(page);
  page.root.append(
    top,
    card(
      "Stuck workflows",
      "after four failures, a minute without a worker, or at an open circuit breaker",
      stuck.element,
    ),
    card("Task queues", "those with limits or open workflows", queues.element),
    card("Finished workflows", "the latest of each namespace", statuses(page), finished.element),
    card("Namespaces", [counted, all].flat(), namespaces.element),
  );
  page.poll("workflows", only ? { namespace: only } : {}, ({ answer }) => {
    /** @type {Namespace[]} */
    const shown = answer.namespaces.filter(
      (/** @type {Namespace} */ it) => !only || it.name === only,
    );
    const [running, troubled] = [sum(shown, (it) => it.open), sum(shown, (it) => it.stuck)];
    const breakers = sum(answer.queues, (it) => openBreakers(it).length);
    const isCounting = answer.is_counting || shown.some((it) => !it.is_whole);
    const isCut = answer.is_cut || troubled > answer.stuck.length;
    fill(
      top,
      verdictOn(page, answer, { running, troubled, isCounting }),
      isCounting &&
        notice("idle", `Still counting: ${plural(running, "open workflow")} read so far.`),
      isCut &&
        notice("idle", "Not all are listed. Choose a namespace, or use quorate workflows --stuck."),
      figures([
        { title: "Running", value: count(running) },
        { title: "Stuck", value: count(troubled), tone: troubled > 0 ? "warn" : "idle" },
        { title: "Tasks waiting", value: count(sum(answer.queues, (it) => it.tasks)) },
        { title: "Open breakers", value: count(breakers), tone: breakers > 0 ? "warn" : "idle" },
      ]),
    );
    fill(
      counted,
      shown.length > 0 && `counted ${duration(Math.max(...shown.map((it) => it.age_ms)))} ago`,
    );
    const named = (/** @type {any} */ it) => ({ ...it, isQualified: shown.length > 1 });
    stuck.update(answer.stuck.map(named));
    queues.update(
      answer.queues.map(named).sort((/** @type {any} */ a, /** @type {any} */ b) => {
        return Number(isSick(b)) - Number(isSick(a)) || b.tasks - a.tasks;
      }),
    );
    namespaces.update(shown);
  });
  const status = page.query.get("status");
  page.poll("workflows.finished", { namespace: only, status }, ({ answer }) => {
    /** @type {any[]} */
    const rows = answer.finished;
    const isQualified = !only && rows.some((it) => it.namespace !== "default");
    finished.update(rows.map((it) => ({ ...it, isQualified })));
  });
}

/** @type {(page: Page, answer: any, sums: Sums) => Node} */
function verdictOn(page, answer, { running, troubled, isCounting }) {
  const [first] = answer.stuck;
  const broken = answer.queues.find((/** @type {any} */ it) => openBreakers(it).length > 0);
  if (first) {
    const waits = first.waits_for.startsWith("its ") ? ":" : " waits for";
    const copied =
      first.obstacle === "failing"
        ? showWorkflow(page, first)
        : showQueue(page, first.namespace, first.queue);
    const verb = troubled === 1 ? "is" : "are";
    const sentence = `${count(troubled)} of ${plural(running, "running workflow")} ${verb} stuck.`;
    return verdict("warn", sentence, {
      detail: `${first.id}${waits} ${first.waits_for}`,
      command: copied,
    });
  }
  if (broken) {
    const [{ type }] = openBreakers(broken);
    const sentence = `The circuit breaker for ${type} is open in queue ${broken.name}.`;
    return verdict("warn", sentence, { command: showQueue(page, broken.namespace, broken.name) });
  }
  if (isCounting) return verdict("idle", "No stuck workflow is found so far.");
  if (running === 0) return verdict("idle", "No workflow is running.");
  return verdict("well", `${plural(running, "workflow")} running, none stuck.`);
}

/**
 * Options that name the server and a namespace.
 * @type {(page: Page, option: string, namespace: string) => string}
 */
function where(page, option, namespace) {
  const { temporal } = page.session.addresses;
  const named = namespace === "default" ? "" : ` --namespace=${quoted(namespace)}`;
  return (temporal ? ` ${option} ${temporal}` : "") + named;
}

/** @type {(page: Page, it: any) => string} */
const showWorkflow = (page, it) => {
  const server = where(page, "--address", it.namespace);
  const run = it.closed_ms ? ` --run-id=${it.run_id}` : "";
  return `temporal workflow show${server} --workflow-id=${quoted(it.id)}${run}`;
};

/** @type {(page: Page, namespace: string, queue: string) => string} */
const showQueue = (page, namespace, queue) => {
  return `quorate queue show${where(page, "--temporal", namespace)} -- ${quoted(queue)}`;
};

/**
 * A link into Temporal's own UI, if there is one.
 * @type {(page: Page, text: string, ...path: string[]) => Node | "" | undefined}
 */
function uiLink(page, text, ...path) {
  const base = page.session.temporal_ui?.replace(/\/+$/, "");
  const href = `${base}/namespaces/${path.map(encodeURIComponent).join("/")}`;
  return base && el("a", { href, target: "_blank", rel: "noreferrer" }, text);
}

/** @type {(it: any, name: string) => Content} */
const qualified = (it, name) => [
  it.isQualified && el("span.faint", `${it.namespace} / `),
  el("span.strong", name),
];

/** @type {(page: Page) => import("./components.js").Column<any>} */
function historyColumn(page) {
  /** @type {(it: any) => Content} */
  const history = (it) => {
    const link = uiLink(page, "Open", it.namespace, "workflows", it.id, it.run_id, "history");
    return link || [el("code.unseen", showWorkflow(page, it)), copyButton(showWorkflow(page, it))];
  };
  return { title: page.session.temporal_ui ? "History" : "Command", kind: "short", cell: history };
}

/** @type {(page: Page) => Node} */
function statuses(page) {
  const options = ["", ...Object.keys(STATUSES)].map((value) => {
    return el("option", { value, selected: value === page.query.get("status") }, value || "all");
  });
  const select = /** @type {HTMLSelectElement} */ (el("select", options));
  const namespace = page.query.get("namespace");
  select.onchange = () => page.go({ namespace, status: select.value || null });
  return el("div.controls", el("label", "Status", select));
}

/** @type {(page: Page) => Table<any>} */
function finishedTable(page) {
  return new Table({
    label: "Finished workflows",
    key: (it) => `${it.run_id} ${it.namespace}`,
    empty: "None within the retention period.",
    rowsAtOnce: 10,
    columns: [
      { title: "Workflow", cell: (it) => qualified(it, it.id) },
      { title: "Type", cell: (it) => it.type },
      { title: "Status", kind: "short", cell: (it) => state(STATUSES[it.status], it.status) },
      { title: "Finished", kind: "short", cell: (it) => clock(it.closed_ms) },
      { title: "Duration", kind: "number", cell: (it) => duration(it.closed_ms - it.started_ms) },
      historyColumn(page),
    ],
  });
}

/** @type {(page: Page) => Table<any>} */
function stuckTable(page) {
  return new Table({
    label: "Stuck workflows",
    key: (it) => `${it.run_id} ${it.namespace}`,
    empty: "No workflow is stuck.",
    columns: [
      { title: "Workflow", cell: (it) => qualified(it, it.id) },
      { title: "Type", cell: (it) => it.type },
      { title: "Cause", kind: "short", cell: (it) => state("warn", it.obstacle) },
      { title: "Waits for", cell: (it) => it.waits_for },
      {
        title: "Age",
        kind: "number",
        cell: (it) => duration(Math.max(0, Date.now() - it.started_ms)),
      },
      historyColumn(page),
    ],
  });
}

/** @type {(parts: (Node | false)[]) => Content} */
const orNone = (parts) => (parts.some(Boolean) ? parts : el("span.faint", "none"));

/** @returns {Table<any>} */
function queueTable() {
  /** @type {(queue: any) => Node} */
  const health = (queue) => {
    if (openBreakers(queue).length > 0) return state("bad", "breaker open");
    if (queue.without_worker > 0) return state("warn", "no worker");
    return queue.polls > 0
      ? state("well", "served")
      : state("idle", queue.tasks > 0 ? "backlog" : "no poller");
  };
  /** @type {(queue: any) => Content} */
  const limits = ({ limits: it }) => orNone([
    it.in_flight > 0 && tag(`${count(it.in_flight)} concurrent`),
    it.rate > 0 && tag(rate(it.rate)),
    it.breaker > 0 && tag(`breaker at ${it.breaker} %`),
    it.retry_budget > 0 && tag(`${it.retry_budget} % retries`),
  ]);
  /** @type {(it: any) => Node} */
  const activity = (it) => {
    // A breaker forgets the attempts that have opened it.
    const isKnown = it.failed_percent > 0 || !it.is_open;
    const failed = isKnown && `${percent(it.failed_percent / 100)} failed`;
    const parts = [it.is_open && "breaker open", failed, `${count(it.in_flight)} in flight`];
    return el("div", `${it.type}: ${parts.filter(Boolean).join(", ")}`);
  };
  return new Table({
    label: "Task queues",
    key: (it) => JSON.stringify([it.namespace, it.name]),
    tone: (it) => (isSick(it) ? "warn" : undefined),
    empty: "No queue is in use.",
    columns: [
      { title: "Queue", cell: (it) => qualified(it, it.name) },
      { title: "State", kind: "short", cell: health },
      { title: "Tasks waiting", kind: "number", cell: (it) => count(it.tasks) },
      { title: "Worker polls", kind: "number", cell: (it) => count(it.polls) },
      { title: "Limits", cell: limits },
      { title: "Activities", cell: (it) => orNone(it.activities.map(activity)) },
    ],
  });
}

/** @type {(page: Page) => Table<Namespace>} */
function namespaceTable(page) {
  /** @type {(it: Namespace) => Content} */
  const schedules = ({ name }) => {
    if (!page.session.temporal_ui)
      return command(`temporal schedule list${where(page, "--address", name)}`);
    return [
      uiLink(page, "Schedules", name, "schedules"),
      " · ",
      uiLink(page, "All workflows", name, "workflows"),
    ];
  };
  return new Table({
    label: "Namespaces",
    key: (it) => it.name,
    empty: "There is no namespace to show.",
    columns: [
      {
        title: "Namespace",
        cell: ({ name }) => el("a", { href: page.link({ namespace: name }) }, name),
      },
      { title: "Running", kind: "number", cell: (it) => count(it.open) },
      { title: "Stuck", kind: "number", cell: (it) => count(it.stuck) },
      { title: "Schedules", cell: schedules },
    ],
  });
}

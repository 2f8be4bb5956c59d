// SQL: which statements cost most, and which sessions hold others up?

import { Table, card, el, figures, fill, meter, state, verdict } from "./components.js";
import { Costs } from "./costs.js";
import { count, duration, percent, plural, quoted } from "./format.js";
import { Plans } from "./plans.js";

/**
 * @typedef {import("./frame.js").Page} Page
 * @typedef {object} Session
 * @property {string} member
 * @property {string | null} address The member's, for PostgreSQL's clients.
 * @property {number} pid
 * @property {string} user
 * @property {string} database
 * @property {string} application
 * @property {string} state
 * @property {number} state_ms
 * @property {number} transaction_ms
 * @property {number[]} [blocked_by] The pids of the sessions that it waits for.
 * @property {string} text
 */

/** A transaction that is open for so long may hold others up; so does a wait for a lock. */
const LONG_TRANSACTION_MS = 30e3;
const LONG_WAIT_MS = 2e3;
/** A statement is slow if it takes so long on average. */
const SLOW_MS = 500;

/** @type {(session: Session) => boolean} */
const isLate = (it) => {
  return (
    it.transaction_ms >= LONG_TRANSACTION_MS ||
    (it.state === "waiting" && it.state_ms >= LONG_WAIT_MS)
  );
};

/** A psql command. @type {(address: string, database: string, statement: string) => string} */
export function psql(address, database, statement) {
  const [, host, port] = address.match(/^\[?(.*?)\]?:(\d+)$/) ?? ["", address, "5432"];
  // With -d, psql would read a name with = in it as settings of the connection.
  const rest = `-h ${quoted(host)} -p ${port} -c ${quoted(statement)}`;
  const isPlain = /^\w+$/.test(database);
  return isPlain ? `psql -d ${database} ${rest}` : `PGDATABASE=${quoted(database)} psql ${rest}`;
}

/** @param {Page} page */
export function open(page) {
  const plans = new Plans(page);
  const [top, costs, sessions, statements] = [
    el("div.stack"),
    new Costs(),
    sessionTable(),
    statementTable(plans),
  ];
  /** @type {"start" | "page"} */
  let since = "start";
  /** @type {any[]} */
  let answers = [];
  const show = () => {
    const { all, statements: found } = costs.sum(answers, since);
    /** @type {Session[]} */
    const busy = answers
      .flatMap(({ member, answer: { sessions, address } }) => {
        return sessions.map((/** @type {Session} */ it) => ({ ...it, member, address }));
      })
      .sort((one, other) => other.transaction_ms - one.transaction_ms);
    const rows = found.map((it) => ({ ...it, share: it.total_ms / all.total_ms }));
    const seesAll = answers.some(({ answer }) => answer.statements);
    fill(top, verdicts(busy, rows, seesAll), summary(answers, seesAll && all));
    sessions.update(busy);
    statements.update(rows);
    costly.hidden = !seesAll;
    buttons.forEach((it) => it.setAttribute("aria-pressed", String(it.dataset.since === since)));
  };
  /** @type {(own: "start" | "page", text: string) => HTMLElement} */
  const button = (own, text) => {
    return el(
      "button",
      { type: "button", "data-since": own, onclick: () => ((since = own), show()) },
      text,
    );
  };
  const buttons = [
    button("start", "Since the nodes started"),
    button("page", "Since this page opened"),
  ];
  const note = "by total time, without their literals";
  const costly = card("Statements", note, el("div.controls", buttons), statements.element);
  page.root.append(
    top,
    card("Busy sessions", "oldest transaction first", sessions.element),
    plans.element,
    costly,
  );
  page.poll("sql", {}, (reply) => ((answers = reply.answers), show()));
}

/** @type {(answers: any[], all: import("./costs.js").Cost | false) => Node} */
function summary(answers, all) {
  const counts = answers.flatMap(({ answer }) => answer.counts);
  /** @type {(state?: string) => number} */
  const sessions = (state) => {
    return counts.reduce((sum, it) => sum + (!state || it.state === state ? it.count : 0), 0);
  };
  const members = answers.map(({ member }) => member).join(", ");
  return figures([
    { title: "Open sessions", value: count(sessions()), note: `total on ${members}` },
    {
      title: "In a transaction",
      value: count(sessions() - sessions("idle")),
      note: `${count(sessions("idle in transaction"))} of them idle`,
    },
    {
      title: "Waiting for a lock",
      value: count(sessions("waiting")),
      tone: sessions("waiting") > 0 ? "warn" : "idle",
    },
    ...(all
      ? [
          {
            title: "Statements",
            value: count(all.calls),
            note: `mean ${duration(all.total_ms / all.calls)}, ${plural(all.errors, "error")}`,
          },
        ]
      : []),
  ]);
}

/** @type {(busy: Session[], statements: any[], seesAll: boolean) => (Node | undefined)[]} */
function verdicts(busy, [first], seesAll) {
  const held = verdictOnSessions(busy);
  if (!first) {
    const own = "You see your own sessions. Others need the readwrite permission on database:*.";
    return [held ?? verdict("well", "No session blocks others.", { detail: !seesAll && own })];
  }
  const mean = first.total_ms / first.calls;
  const costs = `takes ${percent(first.share)} of all time, ${duration(mean)} a call`;
  const detail = el("code", first.text.slice(0, 200));
  if (mean >= SLOW_MS) return [held, verdict("warn", `A slow statement ${costs}.`, { detail })];
  const sentence = `No session blocks others. The costliest statement ${costs}.`;
  return [held ?? verdict("well", sentence, { detail })];
}

/**
 * The pids at the head of the chains in which a session waits: they wait for no other session.
 * @type {(session: Session, byPid: Map<number, Session>) => number[]}
 */
function rootBlockers(session, byPid) {
  const reached = new Set(session.blocked_by);
  for (const pid of reached) byPid.get(pid)?.blocked_by?.forEach((next) => reached.add(next));
  return [...reached].filter((pid) => !byPid.get(pid)?.blocked_by?.length);
}

/** Names the session that blocks most others, or else a long transaction. @param {Session[]} busy */
function verdictOnSessions(busy) {
  const byPid = new Map(busy.map((it) => [it.pid, it]));
  const waiting = busy.filter((it) => it.state === "waiting" && isLate(it));
  /** @type {Map<number, number>} */
  const blocked = new Map();
  for (const pid of waiting.flatMap((it) => rootBlockers(it, byPid))) {
    blocked.set(pid, (blocked.get(pid) ?? 0) + 1);
  }
  const [[pid, victims] = [0, 0]] = [...blocked].sort((one, other) => other[1] - one[1]);
  const blocker = byPid.get(pid);
  if (blocker) {
    const { user, member, address, database, state, state_ms } = blocker;
    const sentence = `${user} at ${member} (PID ${pid}) blocks ${plural(victims, "session")}.`;
    return verdict("warn", sentence, {
      detail: `It is ${state} for ${duration(state_ms)}.`,
      command: address ? psql(address, database, `select pg_terminate_backend(${pid})`) : undefined,
    });
  }
  if (waiting.length > 0) {
    const detail = pid ? `PID ${pid} holds it, and is not listed here.` : undefined;
    return verdict("warn", `Waiting for a lock: ${plural(waiting.length, "session")}.`, { detail });
  }
  const oldest = busy.find(isLate);
  if (!oldest) return undefined;
  const { user, member, address, database, transaction_ms } = oldest;
  const sentence = `${user} at ${member}: ${oldest.state} for ${duration(oldest.state_ms)}.`;
  const stop = `select pg_terminate_backend(${oldest.pid})`;
  return verdict("warn", sentence, {
    detail: `Its transaction is open for ${duration(transaction_ms)}. It blocks no session.`,
    command: address ? psql(address, database, stop) : undefined,
  });
}

/** @returns {Table<Session>} */
function sessionTable() {
  return new Table({
    label: "Busy sessions",
    key: (it) => `${it.member} ${it.pid}`,
    tone: (it) => (isLate(it) ? "warn" : undefined),
    empty: "No session is in a transaction.",
    columns: [
      {
        title: "User",
        cell: (it) => [el("span.strong", it.user), el("span.faint", ` ${it.application}`)],
      },
      { title: "Node", kind: "short", cell: (it) => it.member },
      { title: "Database", cell: (it) => it.database },
      { title: "PID", kind: "number", cell: (it) => it.pid },
      {
        title: "State",
        kind: "short",
        cell: (it) =>
          state(
            isLate(it) ? "warn" : "well",
            it.state === "waiting" ? "waiting for a lock" : it.state,
          ),
      },
      { title: "Blocked by", kind: "number", cell: (it) => it.blocked_by?.join(", ") || "–" },
      { title: "Open for", kind: "number", cell: (it) => duration(it.transaction_ms) },
      { title: "Last statement", kind: "code", cell: (it) => it.text },
    ],
  });
}

/** @type {(plans: Plans) => Table<any>} */
function statementTable(plans) {
  /** @type {(it: any) => "warn" | "well"} */
  const tone = (it) => (it.total_ms / it.calls >= SLOW_MS ? "warn" : "well");
  return new Table({
    label: "Statements",
    key: (it) => it.text,
    tone,
    empty: "No statement has run.",
    columns: [
      { title: "Statement", kind: "code", cell: (it) => it.text },
      { title: "Share", kind: "short", cell: (it) => meter(it.share, percent(it.share), tone(it)) },
      { title: "Calls", kind: "number", cell: (it) => count(it.calls) },
      { title: "Mean", kind: "number", cell: (it) => duration(it.total_ms / it.calls) },
      { title: "Max since start", kind: "number", cell: (it) => duration(it.max_ms) },
      { title: "Errors", kind: "number", cell: (it) => (it.errors > 0 ? count(it.errors) : "–") },
      { title: "Nodes", kind: "short", cell: (it) => [...it.members].sort().join(", ") },
      { title: "Plan", kind: "short", cell: (it) => plans.button(it.text) },
    ],
  });
}

// Story: what a step did, in words.

import { removedEntries } from "./run.js";

/**
 * @typedef {import("./run.js").Run} Run
 * @typedef {import("./run.js").Step} Step
 * @typedef {import("./run.js").State} State
 * @typedef {import("./run.js").Entry} Entry
 * @typedef {object} Phrase
 * @property {string} subject A lane, or empty.
 * @property {string} text
 * @property {"plain" | "key" | "fault"} weight The short story leaves out steps that are all plain.
 */

export const CRASHES = { kill: "is killed", power_loss: "loses power", wipe: "loses its disk" };

/** Entries that a phrase names one by one. */
const ENTRIES_NAMED = 3;

/** @type {(run: Run, step: Step) => Phrase[]} */
export function phrases(run, step) {
  /** @type {Phrase[]} */
  const all = [];
  /** @type {(subject: string, text: string, weight?: Phrase["weight"]) => void} */
  const say = (subject, text, weight = "plain") => void all.push({ subject, text, weight });
  /** @type {Map<string, {from: string, name: string, to: string[]}>} */
  const sends = new Map();
  for (const event of step.events) {
    if (event.kind === "send") {
      // The step tells its arrival already.
      if (run.messages.get(event.message)?.arrivals[0] === step) continue;
      const key = `${event.from} ${event.name}`;
      sends.set(key, { ...event, to: [...new Set([...(sends.get(key)?.to ?? []), event.to])] });
    } else if (event.kind === "deliver") {
      const send = run.messages.get(event.message)?.send;
      if (send) say(send.to, `gets ${send.name} from ${send.from}`);
    } else if (event.kind === "reply") {
      const verb = { answered: "gets the response", failed: "is rejected:" }[event.outcome];
      say(event.client, verb ? `${verb} ${event.result}` : "does not learn the outcome", "key");
    } else if (event.kind === "call") say(event.client, `requests ${event.operation}`, "key");
    else if (event.kind === "start") say(event.node, "starts", "key");
    else if (event.kind === "crash") say(event.node, CRASHES[event.how], "fault");
    else if (event.kind === "pause") say(event.node, "pauses", "fault");
    else if (event.kind === "resume") say(event.node, "resumes", "key");
    else if (event.kind === "fault") say("", event.text, "fault");
    else if (event.kind === "fault_end") say("", `over: ${run.faults.get(event.number)}`, "key");
    else if (event.kind === "timer") say(event.node, `times out (${event.name})`);
    else if (event.kind === "sync") say(event.node, "completes an fsync");
    else if (event.kind === "note") say(event.node ?? "", event.text, "key");
  }
  for (const [node, state] of step.states) all.push(...changes(node, state));
  for (const event of step.events) if (event.kind === "report") say(event.node, event.text, "key");
  for (const { from, name, to } of sends.values()) say(from, `sends ${name} to ${to.join(", ")}`);
  return all;
}

/**
 * What a state's log has that the one before lacked, and the reverse.
 * @param {State} state
 */
export function logChanges({ log, before }) {
  const old = new Map(before?.log.map((entry) => [entry.position, entry]));
  /** @param {Entry} entry */
  const earlier = ({ position, text }) => {
    return old.get(position)?.text === text ? old.get(position) : undefined;
  };
  const committed = log.filter((entry) => entry.progress === "committed");
  return {
    removed: removedEntries(before?.log ?? [], log),
    added: log.filter((entry) => earlier(entry)?.term !== entry.term),
    committed: committed.filter((entry) => earlier(entry)?.progress !== "committed"),
  };
}

/**
 * The role with the term, view or ballot, such as `leader, term 3`.
 * @param {State} state
 */
export function standing({ role, fields: [first] }) {
  return first ? `${role}, ${first.name} ${first.value}` : role;
}

/** @type {(subject: string, state: State) => Phrase[]} */
function changes(subject, state) {
  /** @type {Phrase[]} */
  const all = [];
  if (state.before && standing(state) !== standing(state.before)) {
    const weight = state.role === state.before.role ? "plain" : "key";
    all.push({ subject, text: `is now ${standing(state)}`, weight });
  }
  if (!state.before) return all;
  const { removed, added, committed } = logChanges(state);
  if (removed.length > 0) all.push({ subject, text: `drops ${listed(removed)}`, weight: "fault" });
  if (added.length > 0) all.push({ subject, text: `stores ${listed(added)}`, weight: "key" });
  if (committed.length > 0) {
    all.push({ subject, text: `commits ${listed(committed)}`, weight: "key" });
  }
  return all;
}

/** @param {Entry[]} entries */
function listed(entries) {
  if (entries.length > ENTRIES_NAMED) {
    return `positions ${entries[0].position} to ${entries[entries.length - 1].position}`;
  }
  return entries.map(({ text, position }) => `[${text}] at ${position}`).join(", ");
}

// Run: the trace's events grouped into steps, with messages, states and the causal past.
//
// The types are those of ../src/event.rs and ../src/trace.rs. Not here: words and pictures.

/**
 * @typedef {{name: string, value: string}} Field
 * @typedef {{position: string, term: string, text: string, progress: string}} Entry
 * @typedef {{role: string, fields: Field[], unsynced: number | null}} Summary
 *
 * @typedef {{kind: "start" | "pause" | "resume" | "sync", node: string}
 *   | {kind: "crash", node: string, how: "kill" | "power_loss" | "wipe"}
 *   | {kind: "fault", number: string, text: string}
 *   | {kind: "fault_end", number: string}
 *   | {kind: "send", message: string, from: string, to: string, name: string, body: unknown,
 *      heartbeat: boolean}
 *   | {kind: "deliver", message: string}
 *   | {kind: "timer", node: string, name: string}
 *   | {kind: "state", node: string, state: Summary & {log: (Entry | [number, number])[]}}
 *   | {kind: "call", client: string, operation: string}
 *   | {kind: "reply", client: string, outcome: string, result: string}
 *   | {kind: "report", node: string, text: string}
 *   | {kind: "note", node: string | null, text: string}} Happening
 *
 * @typedef {object} Trace
 * @property {string} title
 * @property {Field[]} facts
 * @property {{promise: string, sentence: string, source: string, replay: string,
 *   witnesses: string[]} | null} violation
 * @property {{header: string, steps: string[]} | null} script
 * @property {{text: string, call: string, returned: string | null}[]} contradiction
 * @property {{title: string, scale: import("./timeline.js").Scale,
 *   curves: {t: string, value: number | null}[][]}[]} series
 * @property {{heading: string, text: string}[]} sections
 * @property {number} dropped
 * @property {(Happening & {step: number, t: string})[]} events
 *
 * @typedef {object} StateProper
 * @property {Entry[]} log
 * @property {Step} since
 * @property {State | undefined} before
 * @property {Map<string, Entry>} lost The last entry that was removed or replaced at a position.
 * @typedef {Summary & StateProper} State
 *
 * @typedef {object} Message
 * @property {Extract<Happening, {kind: "send"}>} send
 * @property {Step} sent
 * @property {Step[]} arrivals
 * @property {boolean} routine A heartbeat that changed nothing.
 *
 * @typedef {object} Step
 * @property {number} number
 * @property {number} time
 * @property {Happening[]} events
 * @property {Map<string, State>} states Those that it changed.
 * @property {Set<string>} lanes Where it happens.
 * @property {boolean} routine Only heartbeats, or a timer without effect.
 * @property {boolean} causal In the causal past of the violation.
 *
 * @typedef {{node: string, entry: Entry, step: Step}} Commit
 */

/** Lanes that the page shows. */
const LANES_MAX = 16;

export class Run {
  /** @type {Step[]} */
  steps = [];
  /** @type {Map<string, Message>} */
  messages = new Map();
  /** Each node's states in order. @type {Map<string, State[]>} */
  states = new Map();
  /** The different entries that were committed at a position. @type {Map<string, Commit[]>} */
  commits = new Map();
  /** @type {Map<string, string>} */
  faults = new Map();
  /** @type {Set<string>} */
  clients = new Set();

  /** @param {Trace} trace */
  constructor(trace) {
    this.trace = trace;
    for (const event of trace.events) {
      if (this.steps.at(-1)?.number !== event.step) this.#begin(event.step, Number(event.t));
      this.#add(event, this.steps[this.steps.length - 1]);
    }
    if (this.steps.length === 0) this.#begin(0, 0);
    const names = [...new Set(this.steps.flatMap((step) => [...step.lanes]))];
    const words = new Set(trace.violation?.sentence.split(/[^\w-]+/));
    const given = trace.violation?.witnesses ?? [];
    /** The nodes and clients that contradict each other. */
    this.witnesses = given.length > 0 ? given : names.filter((name) => words.has(name));
    /** @type {(a: string, b: string) => number} */
    const inOrder = (a, b) =>
      Number(this.clients.has(a)) - Number(this.clients.has(b)) ||
      a.localeCompare(b, "en", { numeric: true });
    const wanted = new Set([...this.witnesses, ...names.sort(inOrder)]);
    this.lanes = [...wanted].slice(0, LANES_MAX).sort(inOrder);
    this.lanesLeftOut = wanted.size - this.lanes.length;
    this.#findRoutine();
    this.#findCausalPast();
  }

  /**
   * A node's state after a step.
   * @type {(node: string, step: Step) => State | undefined}
   */
  stateAt(node, step) {
    return this.states.get(node)?.filter((state) => state.since.number <= step.number).at(-1);
  }

  /**
   * Whether a node is `down`, `paused` or `up` after a step.
   * @type {(node: string, step: Step) => string}
   */
  conditionAt(node, step) {
    for (let n = this.steps.indexOf(step); n >= 0; n--) {
      if (!this.steps[n].lanes.has(node)) continue;
      for (const event of [...this.steps[n].events].reverse()) {
        if (!("node" in event) || event.node !== node) continue;
        if (event.kind === "crash") return "down";
        if (event.kind === "pause") return "paused";
        if (event.kind === "start" || event.kind === "resume") return "up";
      }
    }
    return "up";
  }

  /** @type {(number: number, time: number) => void} */
  #begin(number, time) {
    const [states, lanes] = [new Map(), new Set()];
    this.steps.push({ number, time, events: [], states, lanes, routine: false, causal: true });
  }

  /** @type {(event: Happening, step: Step) => void} */
  #add(event, step) {
    if (event.kind === "deliver") {
      // Its sending may be older than the trace.
      const message = this.messages.get(event.message);
      if (!message) return;
      message.arrivals.push(step);
      step.lanes.add(message.send.to);
    } else if (event.kind === "send") {
      this.messages.set(event.message, { send: event, sent: step, arrivals: [], routine: false });
      step.lanes.add(event.from);
    } else if (event.kind === "state") {
      this.#addState(event, step);
    } else if (event.kind === "fault") {
      this.faults.set(event.number, event.text);
    } else if ("client" in event) {
      this.clients.add(event.client);
      step.lanes.add(event.client);
    }
    if ("node" in event && event.node !== null) step.lanes.add(event.node);
    step.events.push(event);
  }

  /** @type {(event: Extract<Happening, {kind: "state"}>, step: Step) => void} */
  #addState({ node, state: packed }, step) {
    const states = this.states.get(node) ?? [];
    const last = states.at(-1);
    // A pair of numbers stands for a stretch of the last state's log.
    const log = packed.log.flatMap((it) => (Array.isArray(it) ? last?.log.slice(...it) : it) ?? []);
    const removed = last ? removedEntries(last.log, log) : [];
    const lost = removed.length > 0 || !last ? new Map(last?.lost) : last.lost;
    removed.forEach((entry) => lost.set(entry.position, entry));
    const before = last?.since === step ? last.before : last;
    const state = { ...packed, log, since: step, before, lost };
    states.push(state);
    this.states.set(node, states);
    step.states.set(node, state);
    for (const entry of log.filter((entry) => entry.progress === "committed")) {
      const known = this.commits.get(entry.position) ?? [];
      if (known.some((commit) => commit.entry.text === entry.text)) continue;
      this.commits.set(entry.position, [...known, { node, entry, step }]);
    }
  }

  #findRoutine() {
    for (const message of this.messages.values()) {
      const changes = message.arrivals.some((step) => step.states.size > 0);
      message.routine = message.send.heartbeat && !changes;
    }
    /** @param {Happening} event */
    const isRoutine = (event) =>
      event.kind === "timer" || ("message" in event && this.messages.get(event.message)?.routine);
    for (const step of this.steps.slice(1, -1)) step.routine = step.events.every(isRoutine);
  }

  /** Walks back from the witnesses along their lanes and the messages that they received. */
  #findCausalPast() {
    if (this.witnesses.length === 0) return;
    const lanes = new Set([...this.witnesses, ...this.steps[this.steps.length - 1].lanes]);
    const senders = new Set();
    for (const step of [...this.steps].reverse()) {
      const touches = [...step.lanes].some((lane) => lanes.has(lane));
      const isCause = touches || senders.has(step);
      // A fault acts through what does not happen, and an answer shows what was promised.
      const isNotable = step.events.some(({ kind }) => ["crash", "pause", "reply"].includes(kind));
      step.causal = isCause || isNotable || step.lanes.size === 0;
      if (!isCause) continue;
      step.lanes.forEach((lane) => lanes.add(lane));
      for (const event of step.events) {
        if (event.kind === "deliver") senders.add(this.messages.get(event.message)?.sent);
      }
    }
  }
}

/**
 * Entries that a log has lost or replaced. Committed ones before its first entry were compacted.
 * @type {(before: Entry[], after: Entry[]) => Entry[]}
 */
export function removedEntries(before, after) {
  const now = new Map(after.map((entry) => [entry.position, entry]));
  const first = after.length > 0 ? Number(after[0].position) : Infinity;
  return before.filter((entry) => {
    const other = now.get(entry.position);
    if (other) return other.text !== entry.text;
    return entry.progress !== "committed" || Number(entry.position) > first;
  });
}

/** @param {string} role */
export function leads(role) {
  return /^(leader|leading|primary)/i.test(role);
}

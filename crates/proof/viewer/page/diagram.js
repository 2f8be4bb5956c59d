// Diagram: turns a run into the items that the timeline draws.

import { leads } from "./run.js";
import { CRASHES, logChanges, standing } from "./story.js";

/**
 * @typedef {import("./run.js").Run} Run
 * @typedef {import("./run.js").Step} Step
 * @typedef {import("./timeline.js").Drawing} Drawing
 * @typedef {import("./timeline.js").Span} Span
 * @typedef {import("./timeline.js").Point} Point
 */

/** Classes `hue-0` and so on that the style sheet has. */
export const HUES = 8;

export class Diagram {
  /** The class of each kind of message. @type {Map<string, string>} */
  hues = new Map();
  /** Spans that have not ended, by lane or fault. @type {Map<string, Span>} */
  #open = new Map();
  /** @type {Map<string, import("./run.js").State>} */
  #states = new Map();
  /** Nodes that are down or paused. @type {Set<string>} */
  #still = new Set();

  /**
   * @param {Run} run
   * @param {Step[]} steps Those to show; each is a moment.
   * @param {{heartbeats: boolean}} options
   */
  constructor(run, steps, { heartbeats }) {
    const { series, violation } = run.trace;
    /** @type {Drawing} */
    this.drawing = {
      moments: steps.map(({ time, number }) => ({ time, caption: `step ${number}` })),
      axis: series.length > 0 ? "time" : "steps",
      lanes: [],
      spans: [],
      points: [],
      arrows: [],
      curves: [],
    };
    series.forEach(({ title, scale, curves }, n) => {
      const lane = `series ${n}`;
      this.drawing.lanes.push({ id: lane, label: title, kind: "series", scale });
      curves.forEach((curve, nth) => {
        const samples = curve.map(({ t, value }) => ({ time: Number(t), value }));
        this.drawing.curves.push({ lane, look: `curve-${nth}`, samples });
      });
    });
    for (const id of run.lanes) {
      this.drawing.lanes.push({ id, label: id, kind: run.clients.has(id) ? "bars" : "process" });
    }
    steps.forEach((step, at) => {
      step.events.forEach((event) => this.#addEvent(event, at, step.causal ? "" : " dim"));
      step.states.forEach((state, node) => this.#addState(node, state, at));
    });
    // Backdrops lie behind the lanes' spans.
    this.drawing.spans.sort((a, b) => Number(b.lane === null) - Number(a.lane === null));
    this.#addArrows(run, steps, heartbeats);
    const [at, title] = [steps.length - 1, violation?.sentence ?? ""];
    const pinned = run.witnesses.length > 0 ? run.witnesses : [...steps[at].lanes];
    for (const lane of violation ? pinned : []) {
      this.drawing.points.push({ lane, at, shape: "flag", look: "violation", title });
    }
  }

  /** @type {(event: import("./run.js").Happening, at: number, dim: string) => void} */
  #addEvent(event, at, dim) {
    /** @type {(lane: string, shape: Point["shape"], title: string, label?: string) => void} */
    const point = (lane, shape, title, label) => {
      this.drawing.points.push({ lane, at, shape, look: event.kind + dim, title, label });
    };
    if (event.kind === "start" || event.kind === "resume") {
      this.#still.delete(event.node);
      this.#addRole(event.node, at);
      if (at > 0) point(event.node, "triangle", `${event.node} ${event.kind}s`);
    } else if (event.kind === "crash") {
      this.#still.add(event.node);
      this.#begin(event.node, at, "down", CRASHES[event.how]);
      point(event.node, "cross", `${event.node} ${CRASHES[event.how]}`);
    } else if (event.kind === "pause") {
      this.#still.add(event.node);
      this.#begin(event.node, at, "paused", "paused");
    } else if (event.kind === "fault") {
      const span = { lane: null, from: at, to: null, look: "trouble", label: event.text };
      this.#open.set(`fault ${event.number}`, span);
      this.drawing.spans.push(span);
    } else if (event.kind === "fault_end") {
      this.#end(`fault ${event.number}`, at);
    } else if (event.kind === "call") {
      this.#begin(event.client, at, `operation unknown${dim}`, event.operation);
    } else if (event.kind === "reply") {
      const span = this.#end(event.client, at);
      if (!span) return;
      span.look = `operation ${event.outcome}${dim}`;
      span.label += ` → ${event.result || event.outcome}`;
    } else if (event.kind === "timer") {
      point(event.node, "ring", `timer ${event.name}`);
    } else if (event.kind === "sync") {
      point(event.node, "square", "fsync completed");
    } else if ((event.kind === "report" || event.kind === "note") && event.node !== null) {
      point(event.node, "diamond", event.text);
    }
  }

  /** @type {(lane: string, state: import("./run.js").State, at: number) => void} */
  #addState(lane, state, at) {
    this.#states.set(lane, state);
    if (!this.#still.has(lane)) this.#addRole(lane, at);
    if (!state.before) return;
    const { removed, added, committed } = logChanges(state);
    const change = [
      { entry: committed.at(-1), sign: "✓", look: "commits" },
      { entry: added.at(-1), sign: "+", look: removed.length > 0 ? "drops" : "stores" },
      { entry: removed.at(-1), sign: "−", look: "drops" },
    ].find(({ entry }) => entry);
    if (!change?.entry) return;
    const { entry, sign, look } = change;
    const label = `${sign}${entry.text}`;
    const title = `${label} at position ${entry.position}`;
    this.drawing.points.push({ lane, at, shape: "diamond", look, title, label });
  }

  /** @type {(node: string, at: number) => void} */
  #addRole(node, at) {
    const state = this.#states.get(node);
    const label = state ? standing(state) : "";
    if (this.#open.get(node)?.label !== label) this.#begin(node, at, roleLook(label), label);
  }

  /** @type {(run: Run, steps: Step[], heartbeats: boolean) => void} */
  #addArrows(run, steps, heartbeats) {
    const moments = new Map(steps.map((step, at) => [step, at]));
    for (const [key, { send, sent, arrivals, routine }] of run.messages) {
      const { from, to, name } = send;
      const start = moments.get(sent);
      if (start === undefined || (routine && !heartbeats)) continue;
      const hue = this.hues.get(name) ?? `hue-${this.hues.size % HUES}`;
      this.hues.set(name, hue);
      for (const arrival of arrivals.length > 0 ? arrivals : [null]) {
        const arrived = (arrival && moments.get(arrival)) ?? null;
        const look = (arrival ?? sent).causal ? hue : `${hue} dim`;
        this.drawing.arrows.push({ key, from, to, sent: start, arrived, look, label: name });
      }
    }
  }

  /** @type {(lane: string, from: number, look: string, label: string) => void} */
  #begin(lane, from, look, label) {
    const ended = this.#end(lane, from);
    if (ended?.from === from) this.drawing.spans.splice(this.drawing.spans.lastIndexOf(ended), 1);
    const span = { lane, from, to: null, look, label };
    this.#open.set(lane, span);
    this.drawing.spans.push(span);
  }

  /** @type {(key: string, at: number) => Span | undefined} */
  #end(key, at) {
    const span = this.#open.get(key);
    if (span) span.to = at;
    this.#open.delete(key);
    return span;
  }
}

/**
 * The class for a role.
 * @param {string} role
 */
export function roleLook(role) {
  if (leads(role)) return "leads";
  if (/^(silent|down)/.test(role)) return "down";
  const seeks = /candidate|chang|elect|looking|recover|prepar|discover|no leader|paused/i;
  return seeks.test(role.split(",")[0]) ? "seeks" : "follows";
}

/**
 * The operations that no order explains, each as a bar from its call to its answer.
 * @type {(operations: import("./run.js").Trace["contradiction"]) => Drawing}
 */
export function contradiction(operations) {
  const ends = operations.flatMap(({ call, returned }) => [call, returned ?? call].map(Number));
  const times = [...new Set(ends)].sort((a, b) => a - b);
  return {
    moments: times.map((time) => ({ time, caption: "" })),
    axis: "time",
    lanes: operations.map((_, n) => ({ id: String(n), label: `${n + 1}.`, kind: "bars" })),
    spans: operations.map(({ text, call, returned }, n) => ({
      lane: String(n),
      from: times.indexOf(Number(call)),
      to: returned === null ? null : times.indexOf(Number(returned)),
      look: `operation ${returned === null ? "unknown" : "answered"}`,
      label: text,
    })),
    points: [],
    arrows: [],
    curves: [],
  };
}
